//! nginx's configuration as text: finding upstreams in the output of `nginx -T`, and editing their server lines.

pub mod edit;
mod hold;
mod plain;
mod syntax;
#[cfg(test)]
mod tests;

use crate::entrance::Entrance;
pub use hold::{WorkerLimits, hold_line};
pub use plain::{Conversion, Replacement};
use std::{collections::BTreeSet, ops::Range};
pub use syntax::{Directive, parse};

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Upstream {
    pub name: String,
    pub file: String,
    /// Its servers, also those of included files.
    pub servers: Vec<UpstreamServer>,
}

/// A `server` line of an upstream.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpstreamServer {
    /// As it is written.
    pub address: String,
    pub down: bool,
    pub backup: bool,
    pub file: String,
    pub span: Range<usize>,
}

impl UpstreamServer {
    fn of(file: &str, directive: &Directive) -> Option<Self> {
        let has = |parameter: &str| directive.words.iter().skip(2).any(|(word, _)| word == parameter);
        (directive.word(0) == "server").then(|| Self {
            address: directive.word(1).to_owned(),
            down: has("down"),
            backup: has("backup"),
            file: file.to_owned(),
            span: directive.span.clone(),
        })
    }

    pub fn is(&self, address: &str) -> bool {
        with_port(&self.address).eq_ignore_ascii_case(&with_port(address))
    }
}

/// `HOST:PORT`, where nginx lets port 80 be left out.
pub fn with_port(address: &str) -> String {
    if address.ends_with(']') || !address.contains(':') {
        format!("{address}:80")
    } else {
        address.to_owned()
    }
}

/// The servers of a file that an upstream includes.
pub fn servers(text: &str) -> Vec<UpstreamServer> {
    parse(text).iter().filter_map(|directive| UpstreamServer::of("", directive)).collect()
}

pub fn upstreams(dump: &str) -> Vec<Upstream> {
    Configuration::read(dump).upstreams()
}

#[derive(Debug)]
pub struct File {
    pub path: String,
    pub text: String,
    directives: Vec<Directive>,
}

/// The output of `nginx -T`.
#[derive(Debug)]
pub struct Configuration {
    /// The main file comes first.
    pub files: Vec<File>,
}

impl Configuration {
    /// Lines before the first file, such as nginx's verdict, are skipped.
    pub fn read(dump: &str) -> Self {
        let mut files: Vec<File> = Vec::new();
        for line in dump.split_inclusive('\n') {
            if let Some(path) =
                line.trim_end().strip_prefix("# configuration file ").and_then(|l| l.strip_suffix(':'))
            {
                files.push(File { path: path.to_owned(), text: String::new(), directives: Vec::new() });
            } else if let Some(file) = files.last_mut() {
                file.text += line;
            }
        }
        for file in &mut files {
            // nginx adds one after each file.
            if file.text.ends_with('\n') {
                file.text.pop();
            }
            file.directives = parse(&file.text);
        }
        Self { files }
    }

    /// Every directive at any depth, with its file.
    pub fn directives(&self) -> Vec<(&File, &Directive)> {
        let mut all = Vec::new();
        for file in &self.files {
            let mut open: Vec<&Directive> = file.directives.iter().rev().collect();
            while let Some(directive) = open.pop() {
                all.push((file, directive));
                open.extend(directive.block.iter().rev());
            }
        }
        all
    }

    /// Every upstream, of `http` and of `stream`.
    pub fn upstreams(&self) -> Vec<Upstream> {
        let blocks =
            self.directives().into_iter().filter(|(_, d)| d.word(0) == "upstream" && !d.block.is_empty());
        let upstream = |(file, directive): (&File, &Directive)| Upstream {
            name: directive.word(1).to_owned(),
            file: file.path.clone(),
            servers: self
                .content(file, directive)
                .iter()
                .filter_map(|(file, d)| UpstreamServer::of(&file.path, d))
                .collect(),
        };
        blocks.map(upstream).collect()
    }

    /// The directives of a block; each `include` is followed by what it includes.
    pub fn content<'a>(&'a self, file: &'a File, block: &'a Directive) -> Vec<(&'a File, &'a Directive)> {
        let (mut all, mut entered) = (Vec::new(), vec![&file.path]);
        let mut open: Vec<_> = block.block.iter().rev().map(|directive| (file, directive)).collect();
        while let Some((file, directive)) = open.pop() {
            all.push((file, directive));
            for other in self.files.iter().rev().filter(|other| self.includes(directive, &other.path)) {
                if !entered.contains(&&other.path) {
                    entered.push(&other.path);
                    open.extend(other.directives.iter().rev().map(|directive| (other, directive)));
                }
            }
        }
        all
    }

    /// The files of the `access_log` directives in force where requests are passed to an upstream.
    pub fn access_logs(&self, upstream: &str) -> BTreeSet<String> {
        let mut found = BTreeSet::new();
        let http = self.directives().into_iter().filter(|(_, directive)| directive.word(0) == "http");
        let mut open: Vec<_> = http.map(|(file, block)| (file, block, Vec::new())).collect();
        while let Some((file, block, inherited)) = open.pop() {
            let content = self.content(file, block);
            let own: Vec<_> = content.iter().map(|(_, d)| *d).filter(|d| d.word(0) == "access_log").collect();
            let logs = if own.is_empty() { inherited } else { own };
            for (file, directive) in content {
                if passes_to(directive) == Some(upstream) {
                    // A log with a condition may hold only the errors, and a second one holds the same requests.
                    let whole = |log: &&&Directive| (2..6).all(|at| !log.word(at).starts_with("if="));
                    let mut paths = logs.iter().filter(whole).map(|log| log.word(1));
                    found.extend(
                        paths.find(|path| path.starts_with('/') && !path.contains('$')).map(str::to_owned),
                    );
                } else if !directive.block.is_empty() {
                    open.push((file, directive, logs.clone()));
                }
            }
        }
        found
    }

    /// Where the servers listen that pass requests to an upstream.
    pub fn entrances(&self, upstream: &str) -> Vec<Entrance> {
        let http = self.directives().into_iter().filter(|(_, directive)| directive.word(0) == "http");
        let servers = http.flat_map(|(file, block)| self.content(file, block));
        let servers =
            servers.filter(|(file, block)| block.word(0) == "server" && self.leads_to(file, block, upstream));
        let mut found = Vec::new();
        for (file, server) in servers {
            let content = self.content(file, server);
            let arguments = |name: &str| {
                let named = content.iter().filter(|(_, directive)| directive.word(0) == name);
                Vec::from_iter(named.map(|(_, directive)| {
                    Vec::from_iter((1..).map(|at| directive.word(at)).take_while(|word| !word.is_empty()))
                }))
            };
            let is_plain = |name: &&str| {
                name.chars().all(|c| c.is_ascii_alphanumeric() || ".-".contains(c))
                    && name.contains(char::is_alphabetic)
            };
            let name = arguments("server_name").into_iter().flatten().find(is_plain).unwrap_or_default();
            let mut listens = arguments("listen");
            if listens.is_empty() {
                listens.push(vec!["80"]);
            }
            found
                .extend(listens.iter().filter_map(|words| Entrance::of(words, name.trim_start_matches('.'))));
        }
        found
    }

    fn leads_to(&self, file: &File, block: &Directive, upstream: &str) -> bool {
        self.content(file, block).into_iter().any(|(file, directive)| {
            passes_to(directive) == Some(upstream) || self.leads_to(file, directive, upstream)
        })
    }

    /// Whether nginx speaks TLS to the servers of an upstream.
    pub fn encrypts_to(&self, upstream: &str) -> bool {
        let is_secure = |target: &str| {
            ["https://", "grpcs://", "suwsgi://"].iter().any(|scheme| target.starts_with(scheme))
        };
        self.directives().iter().any(|(_, pass)| passes_to(pass) == Some(upstream) && is_secure(pass.word(1)))
    }

    /// The argument of an upstream's `keepalive`, if it has one.
    pub fn keepalive(&self, upstream: &str) -> Option<&str> {
        let mut all = self.directives().into_iter();
        let (file, block) =
            all.find(|(_, block)| (block.word(0), block.word(1)) == ("upstream", upstream))?;
        let own =
            self.content(file, block).into_iter().find(|(_, directive)| directive.word(0) == "keepalive");
        own.map(|(_, directive)| directive.word(1))
    }

    /// The ports that the servers of `http` name.
    pub fn http_ports(&self) -> BTreeSet<u16> {
        let mut found = self.directives();
        found.retain(|(_, directive)| directive.word(0) == "http");
        for name in ["server", "listen"] {
            found = found.into_iter().flat_map(|(file, block)| self.content(file, block)).collect();
            found.retain(|(_, directive)| directive.word(0) == name);
        }
        let port = |listen: &Directive| listen.word(1).rsplit(':').next()?.parse().ok();
        found.into_iter().map(|(_, listen)| port(listen).unwrap_or(80)).collect()
    }

    /// The prefix of each `location` that passes requests on, with where it passes them. A path in the target replaces the prefix.
    pub fn locations(&self) -> Vec<(String, &str)> {
        let blocks = self.directives().into_iter().filter(|(_, directive)| directive.word(0) == "location");
        let passing = blocks.flat_map(|(file, block)| {
            let prefix = block.word(if block.word(1) == "^~" { 2 } else { 1 });
            self.content(file, block).into_iter().filter_map(move |(_, directive)| {
                let own =
                    directive.word(1).split_once("://").and_then(|(_, rest)| Some(&rest[rest.find('/')?..]));
                let path = own.filter(|_| !directive.word(1).contains("unix:")).unwrap_or(prefix);
                (prefix.starts_with('/') && !path.contains('$'))
                    .then_some((path.to_owned(), passes_to(directive)?))
            })
        });
        passing.collect()
    }

    /// Whether a directive is an `include` of this file.
    pub fn includes(&self, directive: &Directive, path: &str) -> bool {
        if directive.word(0) != "include" {
            return false;
        }
        let base =
            self.files.first().and_then(|main| main.path.rsplit_once('/')).map_or("", |(base, _)| base);
        let written = directive.word(1);
        let pattern = if written.starts_with('/') { written.to_owned() } else { format!("{base}/{written}") };
        let options = glob::MatchOptions { require_literal_separator: true, ..glob::MatchOptions::new() };
        glob::Pattern::new(&pattern).is_ok_and(|pattern| pattern.matches_with(path, options))
    }
}

/// The authority that a `proxy_pass` or one of its kind names: an upstream or an address.
pub fn passes_to(directive: &Directive) -> Option<&str> {
    let target = directive.word(0).ends_with("_pass").then(|| directive.word(1))?;
    target.split_once("://").map_or(target, |(_, rest)| rest).split(['/', '$']).next()
}
