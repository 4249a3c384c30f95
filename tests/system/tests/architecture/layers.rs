//! The layers of the adapters and of the database crate: a module uses only those below it.

use super::{code, is_test_file, sources};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

struct Layers {
    source: &'static str,
    /// Every top-level module, from the bottom up. Those that `|` joins stand side by side, and may not use each other.
    order: &'static str,
}

const ADAPTERS: Layers = Layers {
    source: "node-agent/adapters/src",
    order: "
        clock code template mountinfo trusted service_state tls
        spawn http
        systemd exec compose secret notify mail database_means isolation windows files probe
        steps service release balancer by_hand
        sandbox migration trial
        survey facts
        system runner",
};

const DATABASE: Layers = Layers {
    source: "node-agent/database/src",
    order: "
        shared
        lockout backup carry trial
        adapter acts advisory self_test
        engines/postgres|engines/mariadb|engines/sqlite|engines/sqlserver engines
        dispatch",
};

/// The segments of a path, and the name under which it is imported.
type Import<'a> = (Vec<&'a str>, &'a str);

fn is_in_name(c: char) -> bool {
    c.is_alphanumeric() || c == '_'
}

/// The name at the start of `text`, and what follows it.
fn split_name(text: &str) -> (&str, &str) {
    let text = text.trim_start();
    text.split_at(text.find(|c| !is_in_name(c)).unwrap_or(text.len()))
}

/// Expands the path or `use` tree at the start of `text`, and returns what follows it.
fn expand<'a>(text: &'a str, prefix: &[&'a str], found: &mut Vec<Import<'a>>) -> &'a str {
    if let Some(mut rest) = text.strip_prefix('{') {
        loop {
            rest = rest.trim_start_matches(|c: char| c == ',' || c.is_whitespace());
            if let Some(after) = rest.strip_prefix('}') {
                return after;
            }
            let after = expand(rest, prefix, found);
            assert!(after.len() < rest.len(), "cannot read the import at {rest:.40}");
            rest = after;
        }
    }
    let (name, rest) = text.strip_prefix('*').map_or_else(|| split_name(text), |rest| ("*", rest));
    let path = if ["", "self"].contains(&name) { prefix.to_vec() } else { [prefix, &[name]].concat() };
    if let Some(rest) = rest.strip_prefix("::") {
        return expand(rest, &path, found);
    }
    let last = path.last().copied().unwrap_or_default();
    let (name, rest) = rest.strip_prefix(" as ").map_or((last, rest), split_name);
    found.push((path, name));
    rest
}

fn module(file: &Path) -> Vec<&str> {
    let parts = file.iter().map(|part| part.to_str().unwrap().trim_end_matches(".rs"));
    parts.filter(|part| *part != "mod").collect()
}

/// The path from the top of the crate.
fn absolute<'a>(module: &[&'a str], path: &[&'a str]) -> Vec<&'a str> {
    match path {
        ["crate", rest @ ..] => rest.to_vec(),
        ["super", rest @ ..] => absolute(&module[..module.len().saturating_sub(1)], rest),
        _ => [module, path].concat(),
    }
}

/// All that a file names through `crate::` or `super::`, in imports and elsewhere.
fn paths<'a>(file: &'a Path, code: &'a str) -> Vec<Vec<&'a str>> {
    let mut found = Vec::new();
    for (at, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        if !code[..at].ends_with(is_in_name) && !code[..at].ends_with("super::") {
            expand(&code[at..], &[], &mut found);
        }
    }
    found.iter().map(|(path, _)| absolute(&module(file), path)).collect()
}

/// What the names that `lib.rs` imports or re-exports stand for.
fn re_exports(lib: &str) -> BTreeMap<&str, Vec<&str>> {
    let mut found = Vec::new();
    for tree in lib.split("use ").skip(1) {
        expand(tree, &[], &mut found);
    }
    found.into_iter().map(|(path, name)| (name, absolute(&[], &path))).collect()
}

/// The `impl Steps` blocks of a file. Their methods reach each other without an import.
fn steps(code: &str) -> String {
    code.split("impl Steps {").skip(1).filter_map(|rest| rest.split("\n}").next()).collect()
}

/// The names that follow `before` and begin a call or a declaration.
fn names<'a>(code: &'a str, before: &'a str) -> impl Iterator<Item = &'a str> {
    let is_name = |name: &&str| name.chars().all(is_in_name);
    code.split(before).skip(1).filter_map(|rest| rest.split(['(', '<']).next()).filter(is_name)
}

impl Layers {
    fn rank(&self, layer: &str) -> Option<usize> {
        self.order.split_whitespace().position(|listed| listed.split('|').any(|listed| listed == layer))
    }

    /// The first segment of a path, with the second if the order names parts of that module.
    fn layer(&self, path: &[&str]) -> String {
        match path {
            [top, part, ..] if self.order.contains(&format!(" {top}/")) => format!("{top}/{part}"),
            _ => path.first().unwrap_or(&"crate").to_string(),
        }
    }

    fn shipped(&self) -> Vec<(PathBuf, String)> {
        let shipped = sources(self.source).into_iter().filter(|(path, _)| !is_test_file(path));
        let files = shipped.map(|(path, text)| {
            let text = text.split("\nmod tests {").next().unwrap_or_default();
            (path.strip_prefix(self.source).unwrap().to_owned(), code(text))
        });
        files.collect()
    }

    fn violations(&self, files: &[(PathBuf, String)]) -> Vec<String> {
        let (lib, files): (Vec<_>, Vec<_>) = files.iter().partition(|(file, _)| file == Path::new("lib.rs"));
        let re_exports = re_exports(&lib[0].1);
        let methods =
            Vec::from_iter(files.iter().map(|(file, code)| (self.layer(&module(file)), steps(code))));
        let mut found = Vec::new();
        for ((file, code), (layer, own_methods)) in files.iter().zip(&methods) {
            let Some(own) = self.rank(layer) else {
                found.push(format!("{layer} is not in the order"));
                continue;
            };
            let mut used = BTreeSet::from_iter(paths(file, code).iter().map(|path| {
                match path.first().and_then(|name| re_exports.get(name)) {
                    Some(origin) => self.layer(&[origin, &path[1..]].concat()),
                    None => self.layer(path),
                }
            }));
            let calls: String = own_methods.split_whitespace().collect();
            let called = BTreeSet::from_iter(names(&calls, "self."));
            let owners =
                methods.iter().filter(|(_, code)| names(code, "fn ").any(|name| called.contains(name)));
            used.extend(owners.map(|(owner, _)| owner.clone()));
            used.remove(layer);
            let above = used.iter().filter(|used| self.rank(used).is_none_or(|rank| rank >= own));
            found.extend(above.map(|above| format!("{} uses {above}", file.display())));
        }
        found
    }
}

#[test]
fn no_adapter_module_uses_one_above_it() {
    assert_eq!(ADAPTERS.violations(&ADAPTERS.shipped()), [""; 0]);
}

#[test]
fn no_database_module_uses_one_above_it() {
    assert_eq!(DATABASE.violations(&DATABASE.shipped()), [""; 0]);
}

#[test]
fn planted_upward_uses_are_found() {
    let planted = [
        ("lib.rs", "pub use code::HostCode;"),
        ("spawn/a.rs", "use crate::{HostCode, clock::{boot, wall_ms}, systemd::{self, Units}};"),
        ("exec/mod.rs", "use super::{files, spawn};"),
        ("exec/b.rs", "use super::files; fn f() { super::super::probe::look(); crate::SystemHost::new() }"),
        ("steps/c.rs", "impl Steps {\n    fn low(&self) { self\n.high() }\n}"),
        ("trial/d.rs", "impl Steps {\n    fn high(&self) { self.low() }\n}"),
        ("new.rs", ""),
    ];
    assert_eq!(
        ADAPTERS.violations(&planted.map(|(file, code)| (file.into(), code.to_owned()))),
        [
            "spawn/a.rs uses systemd",
            "exec/mod.rs uses files",
            "exec/b.rs uses SystemHost",
            "exec/b.rs uses probe",
            "steps/c.rs uses trial",
            "new is not in the order"
        ]
    );
}

#[test]
fn planted_uses_are_found_behind_re_exports_and_between_engines() {
    let planted = [
        ("lib.rs", "pub use {shared::refusal::Answer, trial::{disks::Disks, relay::serve as pass}};"),
        ("shared/a.rs", "use crate::{Answer, Disks};"),
        ("shared/b.rs", "fn f() { crate::pass::<u8>() }"),
        ("backup/mod.rs", "use super::*;"),
        ("trial/c/d.rs", "use super::{disks, super::{relay, super::{lockout, acts::{self as a, Reach}}}};"),
        (
            "engines/mariadb/e.rs",
            "use crate::{advisory, engines::{\n    mariadb::sql,\n    postgres::sql as pg,\n}};",
        ),
        ("engines/sqlite/mod.rs", "fn f() { super::sqlserver::sql::name() }"),
        ("engines/sqlite/g.rs", "use crate::engines;"),
        ("engines/new/mod.rs", ""),
        ("dispatch/mod.rs", "use crate::{Disks, engines::{self, mariadb, postgres}};"),
    ];
    assert_eq!(
        DATABASE.violations(&planted.map(|(file, code)| (file.into(), code.to_owned()))),
        [
            "shared/a.rs uses trial",
            "shared/b.rs uses trial",
            "backup/mod.rs uses *",
            "trial/c/d.rs uses acts",
            "engines/mariadb/e.rs uses engines/postgres",
            "engines/sqlite/mod.rs uses engines/sqlserver",
            "engines/sqlite/g.rs uses engines",
            "engines/new is not in the order"
        ]
    );
}

#[test]
fn few_modules_start_processes() {
    let allowed = ["spawn", "exec", "service/detach", "sandbox", "runner"]
        .map(|at| Path::new(ADAPTERS.source).join(at));
    let folders = ["coordinator/src", "node-agent/src", ADAPTERS.source, DATABASE.source, "proto/src"];
    for (path, text) in folders.into_iter().flat_map(sources) {
        if is_test_file(&path) || allowed.iter().any(|place| path.starts_with(place)) {
            continue;
        }
        for word in ["process::Command", "Command::new(", "process_wrap"] {
            assert!(!code(&text).contains(word), "{} starts a process ({word})", path.display());
        }
    }
}
