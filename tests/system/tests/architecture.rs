//! The shape of the repository, checked: edges between crates, purity of crates, rooms of libraries, sizes of
//! files, pages of error codes, and that every test is built.

#![allow(clippy::disallowed_methods, reason = "a test of the repository reads it")]

#[path = "architecture/builds.rs"]
mod builds;
#[path = "architecture/docs.rs"]
mod docs;
#[path = "architecture/layers.rs"]
mod layers;
#[path = "architecture/packages.rs"]
mod packages;
#[path = "architecture/platform.rs"]
mod platform;
#[path = "architecture/purity.rs"]
mod purity;

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::{Path, PathBuf},
    process::Command,
};

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).ancestors().nth(2).unwrap().to_path_buf()
}

fn metadata() -> serde_json::Value {
    let out = Command::new(env!("CARGO"))
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(out.status.success(), "cargo metadata: {}", String::from_utf8_lossy(&out.stderr));
    serde_json::from_slice(&out.stdout).unwrap()
}

/// Package -> its dependencies, without those of tests.
fn dependencies(metadata: &serde_json::Value) -> BTreeMap<String, BTreeSet<String>> {
    let packages = metadata["packages"].as_array().unwrap();
    let edges = |p: &serde_json::Value| {
        let all = p["dependencies"].as_array().unwrap().iter();
        all.filter(|d| d["kind"] != "dev").map(|d| d["name"].as_str().unwrap().to_owned()).collect()
    };
    packages.iter().map(|p| (p["name"].as_str().unwrap().to_owned(), edges(p))).collect()
}

/// All Rust files below a folder, with their text.
fn sources(folder: &str) -> Vec<(PathBuf, String)> {
    let mut found = Vec::new();
    let mut open = vec![root().join(folder)];
    while let Some(dir) = open.pop() {
        for entry in fs::read_dir(&dir).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() && path.file_name().is_some_and(|n| n != "target") {
                open.push(path);
            } else if path.extension().is_some_and(|e| e == "rs") {
                let text = fs::read_to_string(&path).unwrap();
                found.push((path.strip_prefix(root()).unwrap().to_path_buf(), text));
            }
        }
    }
    assert!(!found.is_empty(), "{folder} holds no Rust file: the rule would hold for nothing");
    found
}

/// The code of a file: without comments and without what is below `#[cfg(test)]`.
fn code(text: &str) -> String {
    let shipped = text.split("#[cfg(test)]\nmod ").next().unwrap_or_default();
    shipped.lines().filter(|l| !l.trim_start().starts_with("//")).collect::<Vec<_>>().join("\n")
}

fn is_test_file(path: &Path) -> bool {
    path.components().any(|c| c.as_os_str() == "tests") || path.file_name().is_some_and(|n| n == "tests.rs")
}

#[test]
fn only_the_designed_edges_exist() {
    let ours = [
        ("lockkeeper-platform", vec![]),
        ("lockkeeper-library", vec![]),
        ("lockkeeper-kit", vec![]),
        ("lockkeeper-core", vec![]),
        ("lockkeeper-setup", vec!["lockkeeper-core"]),
        ("lockkeeper-discover", vec!["lockkeeper-core", "lockkeeper-setup"]),
        ("lockkeeper-pages", vec!["lockkeeper-core"]),
        ("lockkeeper-proto", vec!["lockkeeper-core"]),
        (
            "lockkeeper-coordinator",
            vec!["lockkeeper-platform", "lockkeeper-core", "lockkeeper-pages", "lockkeeper-proto"],
        ),
        ("lockkeeper-agent", vec!["lockkeeper-platform", "lockkeeper-core", "lockkeeper-proto"]),
        ("lockkeeper-database", vec!["lockkeeper-platform", "lockkeeper-core", "lockkeeper-agent"]),
        (
            "lockkeeper-adapters",
            vec![
                "lockkeeper-platform",
                "lockkeeper-core",
                "lockkeeper-setup",
                "lockkeeper-discover",
                "lockkeeper-agent",
                "lockkeeper-database",
            ],
        ),
        ("lockkeeper-features", vec!["lockkeeper-chaos", "lockkeeper-demo", "lockkeeper-tests"]),
        (
            "lockkeeper-demo",
            vec![
                "lockkeeper-core",
                "lockkeeper-proto",
                "lockkeeper-coordinator",
                "lockkeeper-agent",
                "lockkeeper-adapters",
                "lockkeeper-database",
            ],
        ),
        (
            "lockkeeper",
            vec![
                "lockkeeper-platform",
                "lockkeeper-core",
                "lockkeeper-setup",
                "lockkeeper-discover",
                "lockkeeper-pages",
                "lockkeeper-proto",
                "lockkeeper-coordinator",
                "lockkeeper-agent",
                "lockkeeper-adapters",
                "lockkeeper-database",
                "lockkeeper-demo",
            ],
        ),
        (
            "lockkeeper-tests",
            vec![
                "lockkeeper-kit",
                "lockkeeper-core",
                "lockkeeper-proto",
                "lockkeeper-coordinator",
                "lockkeeper-agent",
                "lockkeeper-adapters",
            ],
        ),
        (
            "lockkeeper-chaos",
            vec!["lockkeeper-core", "lockkeeper-proto", "lockkeeper-coordinator", "lockkeeper-agent"],
        ),
    ];
    let found = dependencies(&metadata());
    let names: BTreeSet<&str> = ours.iter().map(|(n, _)| *n).collect();
    let present: BTreeSet<&str> = found.keys().map(String::as_str).collect();
    assert_eq!(names, present, "every package needs its allowed edges here");
    for (name, allowed) in ours {
        let ours: BTreeSet<&str> =
            found[name].iter().map(String::as_str).filter(|d| present.contains(d)).collect();
        let forbidden: Vec<_> = ours.iter().filter(|d| !allowed.contains(d)).collect();
        assert!(forbidden.is_empty(), "{name} may not depend on {forbidden:?}");
    }
}

/// What stands behind `crate::`, alone or as a list in braces.
fn parts_named(code: &str) -> BTreeSet<String> {
    let word = |text: &str| -> String {
        text.trim_start().chars().take_while(|c| c.is_alphanumeric() || *c == '_').collect()
    };
    let mut named = BTreeSet::new();
    for (at, path) in code.match_indices("crate::") {
        let rest = &code[at + path.len()..];
        let mut depth = 0;
        for (at, c) in rest.char_indices() {
            match c {
                '{' => depth += 1,
                '}' => depth -= 1,
                _ => {}
            }
            if depth == 1 && (c == '{' || c == ',') {
                named.insert(word(&rest[at + 1..]));
            }
            if depth == 0 {
                break;
            }
        }
        named.insert(word(rest));
    }
    named
}

/// Parts that import each other in a circle, and those that need them.
fn circles(mut imports: BTreeMap<String, BTreeSet<String>>) -> BTreeMap<String, BTreeSet<String>> {
    loop {
        let left: BTreeSet<String> = imports.keys().cloned().collect();
        imports.values_mut().for_each(|needs| needs.retain(|part| left.contains(part)));
        imports.retain(|_, needs| !needs.is_empty());
        if imports.len() == left.len() {
            return imports;
        }
    }
}

#[test]
fn parts_of_the_core_import_each_other_in_no_circle() {
    let mut imports: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
    for (path, text) in sources("coordinator/core/src").into_iter().filter(|(path, _)| !is_test_file(path)) {
        let place = path.strip_prefix("coordinator/core/src").unwrap().with_extension("");
        let part = place.components().next().unwrap().as_os_str().to_string_lossy().into_owned();
        let named = parts_named(&code(&text)).into_iter().filter(|named| *named != part);
        imports.entry(part.clone()).or_default().extend(named);
    }
    assert!(imports["rollout"].contains("plan"), "no import was read: {imports:?}");
    assert_eq!(circles(imports), BTreeMap::new());
    let planted = [("a", "use crate::{ids, b::{c, d}};"), ("b", "use crate::a::X;"), ("ids", "")];
    let planted = planted.map(|(part, code)| (part.to_owned(), parts_named(code)));
    assert_eq!(circles(planted.into()).into_keys().collect::<Vec<_>>(), ["a", "b"]);
}

#[test]
fn libraries_stay_in_their_rooms() {
    // library -> folders and files that may name it
    let rooms: [(&str, &[&str]); 8] = [
        ("openraft", &["coordinator/src/raft/", "coordinator/src/raft.rs", "coordinator/tests/", "chaos/"]),
        ("prost", &["proto/", "tests/"]),
        (
            "rustls",
            &[
                "proto/src/transport/",
                "proto/tests/",
                "node-agent/adapters/",
                "node-agent/database/",
                "tests/",
            ],
        ),
        ("tokio_postgres", &["node-agent/database/", "tests/system/scripts/windows/"]),
        ("mysql_async", &["node-agent/database/"]),
        ("tiberius", &["node-agent/database/"]),
        (
            "rusqlite",
            &[
                "node-agent/database/",
                "node-agent/adapters/tests/",
                "coordinator/demo/",
                "coordinator/cli/tests/",
            ],
        ),
        ("redb", &["coordinator/src/raft/", "coordinator/tests/", "chaos/", "coordinator/src/raft.rs"]),
    ];
    for folder in ["proto", "coordinator", "node-agent", "chaos", "tests"] {
        for (path, text) in sources(folder) {
            let place = path.display().to_string();
            if place == "tests/system/tests/architecture.rs" {
                continue;
            }
            for (library, allowed) in rooms {
                let uses = [format!("{library}::"), format!("use {library}")];
                if uses.iter().any(|u| contains_word(&code(&text), u)) {
                    assert!(allowed.iter().any(|a| place.starts_with(a)), "{place} names {library}");
                }
            }
        }
    }
}

/// Whether `needle` stands in `text` as a word: neither `tokio_rustls::` nor `use rustls_pki_types` names rustls.
fn contains_word(text: &str, needle: &str) -> bool {
    let part = |c: char| c.is_alphanumeric() || c == '_';
    text.match_indices(needle).any(|(at, _)| {
        let (before, after) = (&text[..at], &text[at + needle.len()..]);
        !before.ends_with(part) && (needle.ends_with(':') || !after.starts_with(part))
    })
}

#[test]
fn generated_types_stop_at_the_wire() {
    let allowed = [
        "proto/",
        "coordinator/src/raft/",
        "coordinator/src/api/",
        "coordinator/src/pki/enrol/",
        "coordinator/src/pki/renew/",
    ];
    for folder in ["coordinator", "node-agent", "chaos"] {
        for (path, text) in sources(folder) {
            let place = path.display().to_string();
            if is_test_file(&path) || allowed.iter().any(|a| place.starts_with(a)) {
                continue;
            }
            assert!(!code(&text).contains("lockkeeper_proto::pb"), "{place} names generated types");
        }
    }
}

/// Products are profiles: code that names one does for it what a profile of somebody's own cannot say. Stand-ins and
/// the simulation may; they are no part of what ships.
#[test]
fn products_are_data() {
    let products = ["alfresco", "profisee", "prysm", "synthesis", "appsense", "ivanti", "uwm"];
    // Alfresco's marker table is a lock of a migration like Flyway's and Liquibase's. All of them are looked for in every
    // database, whatever the cluster's profile: an unknown client may be migrating there.
    let excepted = [
        "coordinator/core/src/observe/foreign.rs",
        "node-agent/database/src/shared/foreign/alfresco.rs",
        "node-agent/database/src/shared/foreign/mod.rs",
    ];
    let mut named = BTreeSet::new();
    for folder in ["proto", "coordinator", "node-agent"] {
        for (path, text) in sources(folder) {
            let code = code(&text).to_lowercase();
            if !is_test_file(&path)
                && !path.starts_with("coordinator/core/profiles")
                && products.iter().any(|product| code.contains(product))
            {
                named.insert(path.display().to_string());
            }
        }
    }
    assert_eq!(named, excepted.map(str::to_owned).into());
}

#[test]
fn no_file_is_too_long() {
    let mut lengths = Vec::new();
    for folder in ["proto", "coordinator", "node-agent", "chaos", "tests"] {
        for (path, text) in sources(folder) {
            let lines = text.lines().count();
            assert!(lines <= 500, "{} has {lines} lines; one concept a file, 500 at most", path.display());
            lengths.push(lines);
        }
    }
    lengths.sort_unstable();
    let median = lengths[lengths.len() / 2];
    assert!(median <= 200, "the median file has {median} lines, about 150 are wanted");
}

#[test]
fn every_code_has_a_page_and_every_page_a_code() {
    let mut used = BTreeSet::new();
    for folder in ["proto", "coordinator", "node-agent"] {
        for (path, text) in sources(folder) {
            if is_test_file(&path) {
                continue;
            }
            let text = code(&text);
            for (at, _) in text.match_indices("LK") {
                let code: String = text[at..].chars().take(6).collect();
                if code != "LK0000" && code.len() == 6 && code[2..].bytes().all(|b| b.is_ascii_digit()) {
                    used.insert(code);
                }
            }
        }
    }
    let pages: BTreeSet<String> = fs::read_dir(root().join("deploy/errors"))
        .unwrap()
        .map(|e| e.unwrap().path().file_stem().unwrap().to_str().unwrap().to_owned())
        .filter(|n| n.starts_with("LK"))
        .collect();
    let missing: Vec<_> = used.difference(&pages).collect();
    let stale: Vec<_> = pages.difference(&used).collect();
    assert!(
        missing.is_empty() && stale.is_empty(),
        "codes without a page: {missing:?}; pages without a code: {stale:?}"
    );
}

/// As `coordinator/core/tests/all/facts.md` is held to it beside its facts. Whatever looks like a test's name there is one, or an invariant of the
/// simulation, which is a file.
#[test]
fn pages_of_proofs_name_tests_that_exist() {
    let folders = ["coordinator", "node-agent", "chaos", "tests"].into_iter();
    let code: String = folders.flat_map(sources).map(|(_, text)| text).collect();
    let named = |word: &&str| {
        word.contains('_') && word.bytes().all(|b| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'_')
    };
    let text = fs::read_to_string(root().join("docs/internals/matrix.md")).unwrap();
    let names: BTreeSet<&str> = text.split('`').skip(1).step_by(2).filter(named).collect();
    assert!(names.len() >= 25, "docs/internals/matrix.md names {names:?}: the rule would hold for nothing");
    for name in names {
        let there = [format!("fn {name}("), format!("mod {name};")].iter().any(|is| code.contains(is));
        assert!(there, "docs/internals/matrix.md: there is no test {name}");
    }
}

/// A target that is switched off saves a test program, and must hold no test.
#[test]
fn no_test_is_left_out_of_the_build() {
    let metadata = metadata();
    let targets =
        metadata["packages"].as_array().unwrap().iter().flat_map(|p| p["targets"].as_array().unwrap());
    for target in targets.filter(|target| target["test"] == false && target["kind"][0] != "example") {
        let path = Path::new(target["src_path"].as_str().unwrap());
        let has_test = |source: &str| source.contains("test]") || source.contains("::test(");
        let may_hold_tests = if target["kind"][0] == "lib" {
            sources(path.parent().unwrap().to_str().unwrap()).iter().any(|(_, source)| has_test(source))
        } else {
            let source = fs::read_to_string(path).unwrap();
            has_test(&source) || source.lines().any(|line| line.starts_with("mod ") && line.ends_with(';'))
        };
        assert!(!may_hold_tests, "{} is not tested", path.display());
    }
}

#[test]
fn no_stored_name_is_lost() {
    assert!(Command::new(root().join("tests/stored-names.py")).arg("--check").status().unwrap().success());
}

#[test]
fn every_field_in_the_log_has_a_feature() {
    assert!(Command::new(root().join("tests/stored-fields.py")).arg("--check").status().unwrap().success());
}

#[test]
fn a_next_build_can_be_made() {
    let tool = root().join("tests/runner/next-build.py");
    let out = Command::new("python3").arg(tool).arg("--check").arg(root()).output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
}

#[test]
fn no_registry_and_no_path_of_this_machine_is_named() {
    let hosts = [
        "crates".to_owned() + ".io/",
        "pypi".to_owned() + ".org",
        "npmjs".to_owned() + ".org",
        "deb.debian".to_owned() + ".org",
    ];
    let made = ["target", ".git", "Cargo.lock"];
    let mut folders = vec![root()];
    while let Some(path) = folders.pop() {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if made.contains(&name.as_str()) {
            continue;
        }
        if path.is_dir() && !path.is_symlink() {
            folders.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        let (file, Ok(text)) = (path.display(), fs::read_to_string(&path)) else { continue };
        for word in hosts.iter().map(String::as_str).chain([concat!("/wo", "rk/"), concat!("/ro", "ot/")]) {
            assert!(!text.contains(word), "{file} names {word}");
        }
    }
}

/// The groups that `tests/run --changed` selects for these paths, or with `None` all groups.
fn selected_groups(paths: Option<&str>) -> BTreeSet<String> {
    let mut command = Command::new("bash");
    match paths {
        Some(paths) => {
            command.args(["-c", ". tests/runner/groups.sh; git ls-files -- $1 | groups_of_paths", "-", paths])
        }
        None => command.args(["tests/run", "--all", "--dry-run"]),
    };
    let out = command.current_dir(root()).output().unwrap();
    assert!(out.status.success() && out.stderr.is_empty(), "{out:?}");
    String::from_utf8(out.stdout).unwrap().split_whitespace().map(str::to_owned).collect()
}

#[test]
fn changed_sources_can_select_every_group_and_an_unknown_file_selects_all() {
    let all = selected_groups(None);
    assert_eq!(selected_groups(Some("coordinator node-agent")), all);
    assert_eq!(selected_groups(Some("docs/README.md")), ["lint", "unit"].map(str::to_owned).into());
    for name in ["lib", "hold", "trial", "compose", "failover", "assembly", "managed", "writes"] {
        let script = format!(". tests/runner/groups.sh; echo new/src/{name}.rs | groups_of_paths");
        let unknown = Command::new("bash").args(["-c", &script]).current_dir(root()).output().unwrap().stdout;
        assert_eq!(String::from_utf8(unknown).unwrap().lines().count(), all.len(), "{name}");
    }
}
