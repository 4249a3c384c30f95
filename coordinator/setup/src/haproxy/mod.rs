//! HAProxy's configuration as text: what a backend lacks to hold requests, and adding and removing those lines.

pub mod edit;
#[cfg(test)]
mod tests;
mod uploads;

use crate::entrance::Entrance;
pub use uploads::OUTAGE_MARK;

/// The server at which requests wait.
pub const SERVER_LINE: &str = "server hold 127.0.0.1:1 backup disabled no-check";

/// Tells clients when to come back once a hold is spent.
pub const RETRY_AFTER_LINE: &str = "http-after-response set-header Retry-After 30 if { status 503 }";

const ABORT_LINE: &str = "option abortonclose";

/// HAProxy's default. Any other value repeats a request that a member has received, once for each of the `retries`.
pub const RETRY_ON_LINE: &str = "retry-on conn-failure";

/// The words that begin a section.
const SECTIONS: &str = "global defaults frontend backend listen resolvers peers ring userlist cache program mailers \
                        http-errors log-forward log-profile fcgi-app crt-store traces acme";

/// Held requests retry in no order. With this line they are queued by the second in which they came, before all new ones.
pub fn oldest_first(backend: &str) -> String {
    format!("http-request set-priority-class date,mod(2000),sub(2047) if {{ srv_is_up({backend}/hold) }}")
}

/// Any section but another backend counts, because a frontend can add the header too.
pub fn names_retry_after(files: &[String], backend: &str) -> bool {
    let mut is_other = false;
    lines(files).any(|line| {
        if line.begins_section() {
            is_other = line.begins_backend() && line.word(1) != backend;
        }
        !is_other && line.words().any(|word| word.eq_ignore_ascii_case("retry-after"))
    })
}

fn is_before(version: &str, (major, minor): (u32, u32)) -> bool {
    let mut numbers = version.split(['.', '-']).map(|number| number.parse::<u32>().unwrap_or(0));
    (numbers.next(), numbers.next()) < (Some(major), Some(minor))
}

/// A decision of the site that rules out a hold.
#[derive(Debug, Clone, Copy)]
pub struct Obstacle {
    /// What the backend has.
    pub why: &'static str,
    /// The change that would remove it.
    pub remedy: &'static str,
}

/// A line that is not empty, with single spaces and without its comment.
#[derive(Debug, Clone)]
struct Line {
    file: usize,
    number: usize,
    text: String,
}

impl Line {
    fn words(&self) -> impl Iterator<Item = &str> {
        self.text.split(' ')
    }

    fn word(&self, nth: usize) -> &str {
        self.words().nth(nth).unwrap_or_default()
    }

    fn begins_section(&self) -> bool {
        SECTIONS.split(' ').any(|word| word == self.word(0))
    }

    fn begins_backend(&self) -> bool {
        matches!(self.word(0), "backend" | "listen")
    }

    /// Whether it sets `key`, or turns it off.
    fn is_about(&self, key: &str) -> bool {
        self.text.trim_start_matches("no ").starts_with(key)
    }
}

fn lines(files: &[String]) -> impl Iterator<Item = Line> {
    let all = files.iter().enumerate().flat_map(|(file, text)| {
        text.lines().enumerate().map(move |(number, line)| {
            let words: Vec<&str> = line.split('#').next().unwrap_or_default().split_whitespace().collect();
            Line { file, number, text: words.join(" ") }
        })
    });
    all.filter(|line| !line.text.is_empty())
}

/// Where requests go to `backend` unless a rule says otherwise.
pub fn entrances(files: &[String], backend: &str) -> Vec<Entrance> {
    let lines = Vec::from_iter(lines(files));
    let leads_there = |section: &&[Line]| {
        section
            .iter()
            .any(|line| matches!(line.word(0), "listen" | "default_backend") && line.word(1) == backend)
    };
    let sections = lines.chunk_by(|_, next| !next.begins_section()).filter(leads_there);
    let binds = sections.flatten().filter(|line| line.word(0) == "bind");
    binds.filter_map(|bind| Entrance::of(&Vec::from_iter(bind.words().skip(1)), "")).collect()
}

/// The lines that apply to a backend. Each section's begin with its header.
#[derive(Debug, Default)]
pub struct Backend {
    defaults: Vec<Line>,
    own: Vec<Line>,
}

impl Backend {
    /// `files` are the texts of the configuration, in the order in which HAProxy reads them.
    pub fn of(files: &[String], name: &str) -> Option<Self> {
        Self::all(files).find(|backend| backend.name() == name)
    }

    pub fn name(&self) -> &str {
        self.own.first().map_or("", |head| head.word(1))
    }

    /// The words of each line that applies, those of `defaults` first.
    pub fn lines(&self) -> impl Iterator<Item = Vec<&str>> {
        self.defaults
            .iter()
            .chain(&self.own)
            .map(|line| line.words().map(|word| word.trim_matches('"')).collect())
    }

    pub fn all(files: &[String]) -> impl Iterator<Item = Self> {
        let mut sections: Vec<(Line, Self)> = Vec::new();
        for line in lines(files) {
            if line.begins_section() {
                let from = line.words().skip_while(|word| *word != "from").nth(1);
                let is_parent = |head: &Line| {
                    head.word(0) == "defaults"
                        && from.map_or(line.word(0) != "defaults", |from| head.word(1) == from)
                };
                let parent = sections.iter().rfind(|(head, _)| is_parent(head));
                let defaults = parent
                    .map(|(_, parent)| [&parent.defaults[..], &parent.own].concat())
                    .unwrap_or_default();
                sections.push((line.clone(), Self { defaults, own: vec![line] }));
            } else if let Some((_, section)) = sections.last_mut() {
                section.own.push(line);
            }
        }
        sections.into_iter().filter(|(head, _)| head.begins_backend()).map(|(_, backend)| backend)
    }

    fn last(&self, key: &str) -> Option<&Line> {
        self.defaults.iter().chain(&self.own).rfind(|line| line.is_about(key))
    }

    fn value(&self, key: &str) -> Option<&str> {
        self.last(key)?.text.strip_prefix(key).map(str::trim)
    }

    /// A count, or a time in milliseconds. None for a value that comes from a variable.
    fn number(&self, key: &str) -> Option<u64> {
        let value = self.value(key).unwrap_or("0");
        let digits = value.trim_end_matches(char::is_alphabetic);
        let units = [("", 1), ("ms", 1), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
        let (_, factor) = units.into_iter().find(|(unit, _)| *unit == &value[digits.len()..])?;
        digits.parse::<u64>().ok()?.checked_mul(factor)
    }

    /// The keys whose values are too low for a hold of so many seconds, each with the value that it needs.
    fn too_low(&self, seconds: u64) -> impl Iterator<Item = (&'static str, String)> {
        let within =
            |key, range: std::ops::Range<u64>| self.number(key).is_some_and(|found| range.contains(&found));
        let all = [
            (within("retries", 0..seconds), "retries", (seconds + 5).to_string()),
            (self.value("option redispatch") != Some("1"), "option redispatch", "1".to_owned()),
            (within("timeout queue", 0..seconds * 1000), "timeout queue", format!("{}s", seconds + 5)),
            // A shorter one would shorten the pause between retries.
            (within("timeout connect", 1..1000), "timeout connect", "1s".to_owned()),
        ];
        all.into_iter().filter_map(|(is_low, key, value)| is_low.then_some((key, value)))
    }

    /// The lines that it needs for a hold of so many seconds, for people. Servers and mode are not among them.
    pub fn missing(&self, seconds: u64, version: &str) -> Vec<String> {
        let mut all: Vec<String> =
            self.too_low(seconds).map(|(key, value)| format!("`{key} {value}`")).collect();
        if self.replays().is_some() && self.too_low(seconds).any(|(key, _)| key == "retries") {
            all.push(format!("`{RETRY_ON_LINE}` instead of its `retry-on`"));
        }
        all.extend(self.value("option allbackups").map(|_| "`no option allbackups`".to_owned()));
        if self.keeps_abandoned() {
            all.push(format!("`{ABORT_LINE}` instead of `no {ABORT_LINE}`"));
        } else if self.lacks_abort(version) {
            all.push(format!("`{ABORT_LINE}` in defaults"));
        }
        all
    }

    /// The same of a backend whose files cannot be read.
    pub fn unseen(seconds: u64, version: &str) -> Vec<String> {
        let mut all = Self::default().missing(seconds, version);
        all.push(format!("`{RETRY_ON_LINE}` (the default)"));
        all
    }

    fn keeps_abandoned(&self) -> bool {
        self.last(ABORT_LINE).is_some_and(|line| line.word(0) == "no")
    }

    /// Whether HAProxy would keep the held requests of clients that gave up. From 3.3 on it drops them by default.
    fn lacks_abort(&self, version: &str) -> bool {
        is_before(version, (3, 3)) && !self.defaults.iter().any(|line| line.text == ABORT_LINE)
    }

    fn replays(&self) -> Option<String> {
        let events = self.value("retry-on").filter(|events| *events != "conn-failure")?;
        Some(format!("`retry-on {events}` with so many retries can repeat requests; use `conn-failure`"))
    }

    /// What does not prevent a hold of so many seconds, but can do harm.
    pub fn warnings(&self, seconds: u64) -> Vec<String> {
        let long = self.number("retries").filter(|retries| *retries > 2 * seconds + 5);
        let long = long.map(|retries| {
            format!("if all agents die, requests wait {retries} s; write `retries {}`", seconds + 5)
        });
        self.replays().into_iter().chain(long).collect()
    }

    /// Why the lines cannot be added without overruling a decision of the site.
    pub fn obstacle(&self) -> Option<Obstacle> {
        let is_foreign =
            |line: &Line| line.text.starts_with("server hold ") && !line.words().any(|word| word == "backup");
        let all = [
            (self.value("mode") != Some("http"), "it is not in `mode http`", "write `mode http`"),
            (self.value("option allbackups").is_some(), "it has `option allbackups`", "remove that line"),
            (self.keeps_abandoned(), "it has `no option abortonclose`", "remove that line"),
            (
                self.replays().is_some(),
                "its `retry-on` would repeat a request hundreds of times",
                "write `retry-on conn-failure`",
            ),
            (self.own.iter().any(is_foreign), "one of its servers is called hold", "rename that server"),
        ];
        all.into_iter().find(|(applies, ..)| *applies).map(|(_, why, remedy)| Obstacle { why, remedy })
    }
}
