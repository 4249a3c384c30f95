//! The read time-outs and limits that would end a hold: finding them, raising them, and undoing that. A comment marks every change.

use super::{
    Configuration, Directive, File, passes_to,
    plain::{Placed, source},
};
use lockkeeper_core::spec::Hold;
use std::collections::{BTreeMap, BTreeSet};

/// Follows the mark where the site had a directive of its own, and precedes that.
const INSTEAD: &str = ", instead of ";

/// What [`passes_to`] gives for a target that begins with a variable.
const VARIABLE: &str = "";

/// Marks the limits, which all upstreams share.
const SHARED: &str = "all upstreams";

const CONNECTIONS: &str = "worker_connections";
const FILES: &str = "worker_rlimit_nofile";

/// What one worker may have open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct WorkerLimits {
    pub connections: u64,
    pub files: u64,
}

impl WorkerLimits {
    /// For over 13,000 waiting requests. A worker allocates about 450 bytes for each connection at its start.
    pub fn for_hold(workers: u64) -> Self {
        let connections = (32_768 / workers.max(1)).next_power_of_two().max(4096);
        Self { connections, files: 2 * connections }
    }

    /// How many requests can wait. Each takes two connections, and a fifth is left for refusing further ones.
    pub fn capacity(self, workers: u64) -> u64 {
        self.connections.min(self.files).saturating_mul(workers) / 5 * 2
    }
}

/// The directive `name` with a value that covers `hold = "auto"` and the release of the requests.
pub fn hold_line(name: &str) -> String {
    format!("{name} {}s;", Hold::TIMEOUT_SECONDS)
}

fn mark(upstream: &str) -> String {
    format!(" # added by Lockkeeper for {upstream}")
}

/// What follows the mark of a directive that was added for this upstream.
fn behind_mark<'c>((file, directive): (&'c File, &Directive), upstream: &str) -> Option<&'c str> {
    file.text[directive.span.end..].strip_prefix(&mark(upstream))
}

/// By file, start, end and directive: the new text.
#[derive(Default)]
struct Edits<'c>(BTreeMap<(&'c str, usize, usize, String), (&'c File, String)>);

impl<'c> Edits<'c> {
    /// Puts `line` in the place of the site's `own` directive, since nginx takes no second one. Without one it goes to `start`.
    fn set(&mut self, line: String, own: Option<Placed<'c>>, (file, start): (&'c File, usize)) {
        let (file, span) = own.map_or((file, start..start), |(file, own)| (file, own.span.clone()));
        let newline = if file.text.contains("\r\n") { "\r\n" } else { "\n" };
        let new = match own.map(source) {
            Some(old) if old.contains('\n') => return,
            Some(old) => format!("{line}{INSTEAD}{old}{newline}"),
            None => {
                let before = file.text[..start].rsplit('\n').next().unwrap_or_default();
                format!("{line}{newline}{}", &before[..before.len() - before.trim_start().len()])
            }
        };
        self.0.insert((&file.path, span.start, span.end, line), (file, new));
    }

    fn texts(self) -> BTreeMap<String, String> {
        let mut texts = BTreeMap::new();
        for ((path, start, end, _), (file, new)) in self.0.into_iter().rev() {
            texts.entry(path.to_owned()).or_insert_with(|| file.text.clone()).replace_range(start..end, &new);
        }
        texts
    }
}

/// Where a new first directive of a block goes.
fn inside<'c>((file, block): Placed<'c>) -> (&'c File, usize) {
    let rest = file.text[block.span.end..].trim_start_matches([' ', '\t']);
    (file, block.block.first().map_or(file.text.len() - rest.len(), |first| first.span.start))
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

    fn named(&self, name: &str) -> Option<Placed<'_>> {
        self.directives().into_iter().find(|(_, directive)| directive.word(0) == name)
    }

    /// `files` is what the workers inherit.
    pub fn worker_limits(&self, files: u64) -> WorkerLimits {
        let number = |name| self.named(name)?.1.word(1).parse().ok();
        WorkerLimits {
            connections: number(CONNECTIONS).unwrap_or(512),
            files: number(FILES).unwrap_or(files),
        }
    }

    /// The new text of each file in which a read time-out is too short for `hold = "auto"`, or a limit below `wanted`.
    pub fn with_hold(
        &self,
        upstream: &str,
        found: WorkerLimits,
        wanted: WorkerLimits,
    ) -> BTreeMap<String, String> {
        let mut edits = Edits::default();
        for Pass { name, location, .. } in self.passes(upstream).into_iter().filter(Pass::is_short) {
            let own = self.content(location.0, location.1).into_iter().find(|(_, own)| own.word(0) == name);
            edits.set(hold_line(&name) + &mark(upstream), own, inside(location));
        }
        let Some(events) = self.named("events") else { return edits.texts() };
        for (name, found, wanted, place) in [
            (CONNECTIONS, found.connections, wanted.connections, inside(events)),
            (FILES, found.files, wanted.files, (events.0, events.1.span.start)),
        ] {
            let own = self.named(name);
            // A second mark on the line could not be undone.
            if found < wanted && own.is_none_or(|own| behind_mark(own, SHARED).is_none()) {
                edits.set(format!("{name} {wanted};{}", mark(SHARED)), own, place);
            }
        }
        edits.texts()
    }

    /// The reverse of [`Self::with_hold`]. The limits go with the last upstream.
    pub fn without_hold(&self, upstream: &str) -> BTreeMap<String, String> {
        let (mut texts, all) = (BTreeMap::new(), self.directives());
        let is_for =
            |placed, name| behind_mark(placed, name).is_some_and(|rest| rest.starts_with([',', '\r', '\n']));
        let is_for_another = |placed| {
            behind_mark(placed, "").is_some() && !is_for(placed, upstream) && !is_for(placed, SHARED)
        };
        let is_known = self.upstreams().iter().any(|known| known.name == upstream)
            || all.iter().any(|placed| is_for(*placed, upstream));
        let is_last = is_known && !all.iter().copied().any(is_for_another);
        for (file, directive) in all.into_iter().rev() {
            let behind = |name| behind_mark((file, directive), name);
            let Some(rest) = behind(SHARED).filter(|_| is_last).or(behind(upstream)) else { continue };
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

    const ENOUGH: WorkerLimits = WorkerLimits { connections: 16_384, files: 32_768 };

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
            let after = read(&before).with_hold("app", ENOUGH, ENOUGH).remove("/n.conf").unwrap();
            assert_eq!(after.matches("425s").count(), raised, "{after}");
            let after = read(&after);
            assert!(after.read_timeouts("app").iter().all(|(_, seconds)| *seconds >= 425));
            assert!(after.with_hold("app", ENOUGH, ENOUGH).is_empty() && after.without_hold("ap").is_empty());
            assert_eq!(after.without_hold("app")["/n.conf"], before);
        }
    }

    #[test]
    fn low_limits_are_raised_once_and_go_with_the_last_upstream() {
        let raised = |text: &str, upstream| {
            let configuration = read(text);
            configuration.with_hold(upstream, configuration.worker_limits(1024), ENOUGH).remove("/n.conf")
        };
        let http = "http { upstream a { server a; } upstream b { server b; }\n\
                    server { location /a { proxy_pass http://a; } location /b { proxy_pass http://b; } } }";
        for top in [
            "events {}",
            "events { }",
            "events {\r\n}",
            "events {\n\tworker_connections 768;\n\t# multi_accept on;\n}",
            "worker_rlimit_nofile 2000; events { use epoll; }",
        ] {
            let before = format!("{top}\n{http}");
            let one = raised(&before, "a").unwrap();
            assert_eq!((read(&one).worker_limits(1024), raised(&one, "a")), (ENOUGH, None), "{one}");
            let both = read(&raised(&one, "b").unwrap());
            assert!(both.without_hold("c").is_empty());
            assert_eq!(both.without_hold("b")["/n.conf"], one);
            assert_eq!(read(&one).without_hold("a")["/n.conf"], before);
        }
    }
}
