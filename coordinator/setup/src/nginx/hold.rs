//! The read time-outs that would end a hold: finding them, raising them, and undoing that. A comment marks every change.

use super::{
    Configuration, passes_to,
    plain::{Placed, source},
};
use lockkeeper_core::spec::Hold;
use std::collections::{BTreeMap, BTreeSet};

/// Follows the mark where the site had a directive of its own, and precedes that.
const INSTEAD: &str = ", instead of ";

/// What [`passes_to`] gives for a target that begins with a variable.
const VARIABLE: &str = "";

/// The directive `name` with a value that covers `hold = "auto"` and the release of the requests.
pub fn hold_line(name: &str) -> String {
    format!("{name} {}s;", (Hold::AUTO_MAX.0 + Hold::AUTO_PACE_MAX.0) / 1000 + 5)
}

fn mark(upstream: &str) -> String {
    format!(" # added by Lockkeeper for {upstream}")
}

/// A place where requests are passed to an upstream.
struct Pass<'c> {
    /// Of the directive that sets its read time-out.
    name: String,
    /// The innermost one.
    location: Placed<'c>,
    /// None if the value is not understood.
    seconds: Option<u64>,
}

impl Pass<'_> {
    fn is_short(&self) -> bool {
        self.seconds.is_some_and(|seconds| seconds <= Hold::AUTO_MAX.0 / 1000)
    }
}

fn seconds(value: &str) -> Option<u64> {
    let digits = value.trim_end_matches(char::is_alphabetic);
    let units = [("ms", 1), ("", 1000), ("s", 1000), ("m", 60_000), ("h", 3_600_000), ("d", 86_400_000)];
    let (_, factor) = units.into_iter().find(|(unit, _)| *unit == &value[digits.len()..])?;
    Some(digits.parse::<u64>().ok()?.checked_mul(factor)? / 1000)
}

impl Configuration {
    fn passes(&self, upstream: &str) -> Vec<Pass<'_>> {
        let mut found = Vec::new();
        let http = self.directives().into_iter().filter(|(_, directive)| directive.word(0) == "http");
        let mut open: Vec<_> = http.map(|block| (block, block, BTreeMap::new())).collect();
        while let Some((block, outer, mut inherited)) = open.pop() {
            let location = if block.1.word(0) == "location" { block } else { outer };
            let content = self.content(block.0, block.1);
            let own = content.iter().filter(|(_, directive)| directive.word(0).ends_with("_read_timeout"));
            inherited.extend(own.map(|(_, directive)| (directive.word(0), directive.word(1))));
            for (file, directive) in content {
                if passes_to(directive) == Some(upstream) {
                    let name = directive.word(0).replace("_pass", "_read_timeout");
                    let seconds = seconds(inherited.get(name.as_str()).copied().unwrap_or("60"));
                    found.push(Pass { name, location, seconds });
                } else if !directive.block.is_empty() {
                    open.push(((file, directive), location, inherited.clone()));
                }
            }
        }
        found
    }

    /// Whether a location passes requests to an upstream, which it cannot to one of `stream`.
    pub fn passes_http_to(&self, upstream: &str) -> bool {
        !self.passes(upstream).is_empty()
    }

    /// The read time-outs in force where requests are passed to an upstream: the directive's name, and seconds. If no location
    /// names it, those of the locations that take their target from a variable.
    pub fn read_timeouts(&self, upstream: &str) -> BTreeSet<(String, u64)> {
        let passes = self.passes(if self.passes_http_to(upstream) { upstream } else { VARIABLE });
        passes.into_iter().filter_map(|pass| Some((pass.name, pass.seconds?))).collect()
    }

    /// Why [`Self::with_hold`] does not suffice. A variable may lead to other upstreams too, so its locations are left alone.
    pub fn hold_obstacle(&self, upstream: &str) -> Option<String> {
        if self.passes_http_to(upstream) {
            return None;
        }
        let passes = self.passes(VARIABLE);
        if passes.is_empty() {
            return Some("no location passes requests to it".to_owned());
        }
        let line = hold_line(&passes.iter().find(|pass| pass.is_short())?.name);
        Some(format!(
            "no location names it. Write `{line}` in each location that takes its target from a variable"
        ))
    }

    /// The new text of each file in which a read time-out is too short for `hold = "auto"`.
    pub fn with_hold(&self, upstream: &str) -> BTreeMap<String, String> {
        // By file, start and directive: the end, and the new text.
        let mut edits = BTreeMap::new();
        for Pass { name, location: (file, location), .. } in
            self.passes(upstream).into_iter().filter(Pass::is_short)
        {
            // nginx takes no second one in a block.
            let own =
                self.content(file, location).into_iter().find(|(_, directive)| directive.word(0) == name);
            let Some((file, next)) = own.or(location.block.first().map(|first| (file, first))) else {
                continue;
            };
            let (start, line) = (next.span.start, hold_line(&name) + &mark(upstream));
            let newline = if file.text.contains("\r\n") { "\r\n" } else { "\n" };
            let edit = match own.map(source) {
                Some(old) if old.contains('\n') => continue,
                Some(old) => (next.span.end, format!("{line}{INSTEAD}{old}{newline}")),
                None => {
                    let before = file.text[..start].rsplit('\n').next().unwrap_or_default();
                    (start, format!("{line}{newline}{}", &before[..before.len() - before.trim_start().len()]))
                }
            };
            edits.insert((file.path.as_str(), start, edit.0, name), (file, edit.1));
        }
        let mut texts = BTreeMap::new();
        for ((path, start, end, _), (file, new)) in edits.into_iter().rev() {
            texts.entry(path.to_owned()).or_insert_with(|| file.text.clone()).replace_range(start..end, &new);
        }
        texts
    }

    /// The reverse of [`Self::with_hold`].
    pub fn without_hold(&self, upstream: &str) -> BTreeMap<String, String> {
        let mut texts = BTreeMap::new();
        for (file, directive) in self.directives().into_iter().rev() {
            let Some(rest) = file.text[directive.span.end..].strip_prefix(&mark(upstream)) else { continue };
            let (comment, following) = rest.split_once('\n').unwrap_or((rest, ""));
            let (old, following) = match comment.trim_end().strip_prefix(INSTEAD) {
                Some(old) => (old, following),
                None if comment.trim().is_empty() => ("", following.trim_start_matches([' ', '\t'])),
                None => continue,
            };
            let text = texts.entry(file.path.clone()).or_insert_with(|| file.text.clone());
            text.replace_range(directive.span.start..file.text.len() - following.len(), old);
        }
        texts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Configuration {
        Configuration::read(&format!("# configuration file /n.conf:\n{text}\n"))
    }

    #[test]
    fn short_time_outs_are_raised_once_and_come_back_byte_for_byte() {
        for (server, raised) in [
            ("location / { proxy_pass http://app; } location /b { proxy_pass http://app2; }", 1),
            (
                "location / {\r\n\t# first\r\n\tif ($a) { proxy_pass http://app; }\r\n\tproxy_pass http://app;\r\n}",
                1,
            ),
            (
                "location / {\n  proxy_read_timeout  30; # ours\n  proxy_pass http://app;\n  location /p { fastcgi_pass app; }\n}",
                2,
            ),
            (
                "proxy_read_timeout 1h; location / { proxy_pass http://app; } location /b { proxy_read_timeout 5m; proxy_pass http://app; }",
                1,
            ),
        ] {
            let before = format!("http {{ server {{ {server} }} }}");
            let after = read(&before).with_hold("app").remove("/n.conf").unwrap();
            assert_eq!(after.matches("425s").count(), raised, "{after}");
            let after = read(&after);
            assert!(after.read_timeouts("app").iter().all(|(_, seconds)| *seconds >= 425));
            assert!(after.with_hold("app").is_empty() && after.without_hold("ap").is_empty());
            assert_eq!(after.without_hold("app")["/n.conf"], before);
        }
    }
}
