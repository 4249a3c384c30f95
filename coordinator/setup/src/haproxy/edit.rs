//! Adding the lines of a hold, and taking them out again. Every change is marked by a comment, and no other byte changes.

use super::{
    ABORT_LINE, Backend, Line, RETRY_AFTER_LINE, SERVER_LINE, lines, names_retry_after, oldest_first, uploads,
};
use lockkeeper_core::spec::Hold;

/// Ends a line that all backends share.
const SHARED: &str = "  # added by Lockkeeper";

/// A version of HAProxy that takes all lines.
const RECENT: &str = "2.4";

fn added(backend: &str) -> String {
    format!("{SHARED} for {backend}")
}

/// Begins a line of the site whose value was too low. HAProxy warns of a time-out that is set twice.
fn replaced(backend: &str) -> String {
    format!("# replaced by Lockkeeper for {backend}: ")
}

/// The lines that a backend gets if it has none of them.
pub fn all_lines(backend: &str) -> Vec<String> {
    let bare = Backend::default();
    let values = bare.too_low(Hold::AUTO_MAX.0 / 1000).map(|(key, value)| format!("{key} {value}"));
    let rules = [RETRY_AFTER_LINE.to_owned(), oldest_first(backend)]
        .into_iter()
        .chain(uploads::rules(backend, RECENT));
    let last = [SERVER_LINE.to_owned(), uploads::server_line(), format!("{ABORT_LINE}   (in defaults)")];
    values.chain(rules).chain(uploads::route(RECENT)).chain(last).collect()
}

/// The files, line by line with the line ends. What is inserted joins its neighbour, so that the numbers stay.
struct Texts(Vec<Vec<String>>);

impl Texts {
    fn edit(&mut self, line: &Line, change: impl FnOnce(&str, &str) -> String) {
        let Some(file) = self.0.get_mut(line.file) else { return };
        let newline = if file.iter().any(|line| line.ends_with("\r\n")) { "\r\n" } else { "\n" };
        if let Some(text) = file.get_mut(line.number) {
            *text = change(text, newline);
        }
    }

    fn before(&mut self, line: &Line, new: &str) {
        self.edit(line, |old, newline| {
            let (earlier, own) = old.split_at(old.trim_end().rfind('\n').map_or(0, |end| end + 1));
            format!("{earlier}{new}{newline}{own}")
        });
    }

    fn after(&mut self, line: &Line, new: &str) {
        self.edit(line, |old, newline| {
            if old.ends_with('\n') { format!("{old}{new}{newline}") } else { format!("{old}{newline}{new}") }
        });
    }

    fn indent(&self, line: &Line) -> String {
        let text = self.0.get(line.file).and_then(|file| file.get(line.number));
        text.into_iter().flat_map(|text| text.chars().take_while(|c| matches!(c, ' ' | '\t'))).collect()
    }
}

/// The files with what the backend `name` lacks for `hold = "auto"`, or why that is left to a person.
pub fn add(files: &[String], name: &str, version: &str) -> Result<Vec<String>, String> {
    let backend = Backend::of(files, name).ok_or("it is in none of HAProxy's files")?;
    let (Some(last), None) = (backend.own.last(), backend.obstacle()) else {
        return Err(backend.obstacle().map(|obstacle| obstacle.why.to_owned()).unwrap_or_default());
    };
    let mut texts =
        Texts(files.iter().map(|text| text.split_inclusive('\n').map(str::to_owned).collect()).collect());
    let (indent, mark) = (texts.indent(last), added(name));
    let first = |is: &dyn Fn(&Line) -> bool| backend.own.iter().find(|line| is(line));

    // Each with the line that it must precede, if there is one.
    let mut new: Vec<(String, Option<&Line>)> = Vec::new();
    for (key, value) in backend.too_low(Hold::AUTO_MAX.0 / 1000) {
        for old in backend.own.iter().filter(|line| line.is_about(key)) {
            texts.edit(old, |old, _| replaced(name) + old);
        }
        new.push((format!("{key} {value}"), None));
    }
    if !names_retry_after(files, name) {
        new.push((RETRY_AFTER_LINE.to_owned(), None));
    }
    let routes = first(&|line| matches!(line.word(0), "redirect" | "use_backend" | "use-server"));
    if first(&|line| line.text.contains("set-priority-class")).is_none() {
        new.push((oldest_first(name), routes));
    }
    let has_server = |name: &str| first(&|line| (line.word(0), line.word(1)) == ("server", name)).is_some();
    let is_limited = backend.lines().any(|words| words[0] == "default-server" && words.contains(&"maxconn"));
    let unlimited = if is_limited { " maxconn 0" } else { "" };
    // As late as possible: the numbers of the other servers decide where a hash leads.
    if !has_server(Hold::SERVER) {
        let is_backup =
            |line: &Line| line.word(0).starts_with("server") && line.words().any(|word| word == "backup");
        new.push((format!("{SERVER_LINE}{unlimited}"), first(&is_backup)));
    }
    // A backend with conditional blocks that already holds requests is left as it is.
    let is_conditional = first(&|line| line.text.starts_with('.')).is_some();
    if !has_server(Hold::UPLOADS) && !is_conditional {
        new.push((format!("{}{unlimited}", uploads::server_line()), None));
        new.extend(uploads::rules(name, version).into_iter().map(|rule| (rule, routes)));
        new.extend(uploads::route(version).map(|route| (route, first(&|line| line.word(0) == "use-server"))));
    }
    if !new.is_empty() && is_conditional {
        return Err("it has conditional blocks".to_owned());
    }
    // What follows the last line comes last, since other lines may have to precede that one.
    new.sort_by_key(|(_, next)| next.is_none());
    for (line, next) in new {
        let line = format!("{indent}{line}{mark}");
        match next {
            Some(next) => texts.before(next, &line),
            None => texts.after(last, &line),
        }
    }

    if backend.lacks_abort(version) {
        let line = format!("{indent}{ABORT_LINE}{SHARED}");
        let is_proxy = |line: &Line| matches!(line.word(0), "frontend" | "backend" | "listen");
        if let Some(header) = backend.defaults.iter().rfind(|line| line.word(0) == "defaults") {
            texts.after(header, &line);
        } else if let Some(proxy) = lines(files).find(is_proxy) {
            texts.edit(&proxy, |old, newline| format!("defaults{SHARED}{newline}{line}{newline}{old}"));
        }
    }
    Ok(texts.0.iter().map(|lines| lines.concat()).collect())
}

/// The reverse of [`add`]. What backends share goes with the last of them.
pub fn remove(files: &[String], name: &str) -> Vec<String> {
    let without = |text: &String, mark: &str| {
        let kept = text.split_inclusive('\n').filter(|line| !line.trim_end().ends_with(mark));
        let rest: String = kept.map(|line| line.strip_prefix(&replaced(name)).unwrap_or(line)).collect();
        let ended = rest.strip_suffix("\r\n").or(rest.strip_suffix('\n')).filter(|_| !text.ends_with('\n'));
        ended.unwrap_or(&rest).to_owned()
    };
    let rest: Vec<String> = files.iter().map(|text| without(text, &added(name))).collect();
    if rest.iter().any(|text| text.contains(&added(""))) {
        return rest;
    }
    rest.iter().map(|text| without(text, SHARED)).collect()
}
