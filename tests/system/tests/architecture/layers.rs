//! The layers of the adapters: a module uses only those below it.

use super::{code, is_test_file, parts_named, sources};
use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

const SOURCE: &str = "node-agent/adapters/src";

/// Every top-level module, from the bottom up.
const ORDER: &str = "
    clock code template mountinfo trusted service_state tls
    spawn http
    systemd exec compose secret notify mail database_means isolation windows files probe
    steps service release balancer by_hand
    sandbox migration trial
    survey facts
    system runner";

fn rank(module: &str) -> Option<usize> {
    ORDER.split_whitespace().position(|listed| listed == module)
}

/// The top-level module of a file, and how many `super::` lead from it to the crate.
fn place(file: &Path) -> (String, usize) {
    let file = file.with_extension("");
    let parts = Vec::from_iter(file.iter().filter(|part| *part != "mod"));
    (parts[0].to_string_lossy().into_owned(), parts.len())
}

/// What a file names at the top of the crate.
fn imports(file: &Path, code: &str) -> BTreeSet<String> {
    let mut named = parts_named(&code.replace(&"super::".repeat(place(file).1), "crate::"));
    named.retain(|name| !["", "HostCode"].contains(&name.as_str()));
    named
}

/// The `impl Steps` blocks of a file. Their methods reach each other without an import.
fn steps(code: &str) -> String {
    code.split("impl Steps {").skip(1).filter_map(|rest| rest.split("\n}").next()).collect()
}

/// The names that follow `before` and begin a call or a declaration.
fn names<'a>(code: &'a str, before: &'a str) -> impl Iterator<Item = &'a str> {
    let is_name = |name: &&str| name.chars().all(|c| c.is_alphanumeric() || c == '_');
    code.split(before).skip(1).filter_map(|rest| rest.split(['(', '<']).next()).filter(is_name)
}

fn violations(files: &[(PathBuf, String)]) -> Vec<String> {
    let methods = Vec::from_iter(files.iter().map(|(file, code)| (place(file).0, steps(code))));
    let mut found = Vec::new();
    for ((file, code), (module, own_methods)) in files.iter().zip(&methods) {
        let Some(own) = rank(module) else {
            found.push(format!("{module} is not in the order"));
            continue;
        };
        let mut used = imports(file, code);
        let calls: String = own_methods.split_whitespace().collect();
        let called = BTreeSet::from_iter(names(&calls, "self."));
        let owners = methods.iter().filter(|(_, code)| names(code, "fn ").any(|name| called.contains(name)));
        used.extend(owners.map(|(owner, _)| owner.clone()));
        let above = used.iter().filter(|used| rank(used).is_none_or(|rank| rank > own));
        found.extend(above.map(|above| format!("{} uses {above}", file.display())));
    }
    found
}

#[test]
fn no_adapter_module_uses_one_above_it() {
    let shipped =
        sources(SOURCE).into_iter().filter(|(path, _)| !is_test_file(path) && !path.ends_with("lib.rs"));
    let files = shipped.map(|(path, text)| {
        let text = text.split("\nmod tests {").next().unwrap_or_default();
        (path.strip_prefix(SOURCE).unwrap().to_owned(), code(text))
    });
    assert_eq!(violations(&Vec::from_iter(files)), [""; 0]);
}

#[test]
fn planted_upward_uses_are_found() {
    let planted = [
        ("spawn/a.rs", "use crate::{HostCode, clock::{boot, wall_ms}, systemd::{self, Units}};"),
        ("exec/mod.rs", "use super::{files, spawn};"),
        ("exec/b.rs", "use super::files; fn f() { super::super::probe::look(); crate::SystemHost::new() }"),
        ("steps/c.rs", "impl Steps {\n    fn low(&self) { self\n.high() }\n}"),
        ("trial/d.rs", "impl Steps {\n    fn high(&self) { self.low() }\n}"),
        ("new.rs", ""),
    ];
    assert_eq!(
        violations(&planted.map(|(file, code)| (file.into(), code.to_owned()))),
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
fn few_modules_start_processes() {
    let allowed =
        ["spawn", "exec", "service/detach", "sandbox", "runner"].map(|at| Path::new(SOURCE).join(at));
    let folders = ["coordinator/src", "node-agent/src", SOURCE, "node-agent/database/src", "proto/src"];
    for (path, text) in folders.into_iter().flat_map(sources) {
        if is_test_file(&path) || allowed.iter().any(|place| path.starts_with(place)) {
            continue;
        }
        for word in ["process::Command", "Command::new(", "process_wrap"] {
            assert!(!code(&text).contains(word), "{} starts a process ({word})", path.display());
        }
    }
}
