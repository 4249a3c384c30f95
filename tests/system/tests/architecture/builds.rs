//! Dependencies are not compiled more often than they have to be.

#![allow(clippy::unwrap_used, reason = "tests")]

use super::root;
use serde_json::Value;
use std::{
    collections::BTreeSet,
    hash::{DefaultHasher, Hash, Hasher},
    process::Command,
};

/// Every dependency that is built for a selection of packages, with its features.
fn features(selection: &[&str]) -> BTreeSet<String> {
    let mut tree = Command::new(env!("CARGO"));
    tree.args(["tree", "--offline", "--prefix=none", "--format={p} {f}"]).args(selection);
    let out = tree.current_dir(root()).output().unwrap();
    assert!(out.status.success(), "cargo tree: {}", String::from_utf8_lossy(&out.stderr));
    let lines = String::from_utf8(out.stdout).unwrap();
    let others = lines.lines().filter(|line| !line.is_empty() && !line.starts_with("lockkeeper"));
    others.map(|line| line.trim_end_matches(" (*)").to_owned()).collect()
}

/// Otherwise `tests/quick` builds dependencies again for each package.
#[test]
fn one_feature_set_serves_every_package() {
    let (all, ours) = (features(&["--workspace"]), features(&["--package=lockkeeper-features"]));
    assert!(all.len() > 100, "{all:?}");
    assert_eq!(
        all.difference(&ours).collect::<Vec<_>>(),
        [""; 0],
        "add them to tests/runner/features/Cargo.toml"
    );
}

/// A number for a unit of Cargo's plan. It is the same for two units if Cargo compiles them once: if their settings are, and those
/// of all that they depend on.
fn identity(units: &[Value], index: usize, known: &mut [Option<u64>]) -> u64 {
    if let Some(identity) = known[index] {
        return identity;
    }
    let mut unit = units[index].clone();
    unit["profile"]["name"].take();
    let needs = unit["dependencies"].take();
    let needs = needs.as_array().unwrap().iter().map(|need| need["index"].as_u64().unwrap() as usize);
    let needs: BTreeSet<_> = needs.map(|need| identity(units, need, known)).collect();
    let mut hasher = DefaultHasher::new();
    (unit.to_string(), needs).hash(&mut hasher);
    *known[index].insert(hasher.finish())
}

/// The libraries that a command of Cargo would compile in an empty directory.
fn libraries(command: &[&str]) -> BTreeSet<u64> {
    let mut cargo = Command::new(env!("CARGO"));
    // Stable Cargo prints its plan only with RUSTC_BOOTSTRAP.
    cargo.args(command).args(["--offline", "--unit-graph", "-Zunstable-options"]).env("RUSTC_BOOTSTRAP", "1");
    let out = cargo.current_dir(root()).output().unwrap();
    assert!(out.status.success(), "cargo {command:?}: {}", String::from_utf8_lossy(&out.stderr));
    let plan: Value = serde_json::from_slice(&out.stdout).unwrap();
    let units = plan["units"].as_array().unwrap();
    let mut known = vec![None; units.len()];
    let libraries = (0..units.len()).filter(|index| units[*index]["target"]["kind"][0] != "custom-build");
    libraries.map(|index| identity(units, index, &mut known)).collect()
}

/// One setting of a profile, or one more feature of a crate that all use, makes the tests compile everything again.
#[test]
fn the_tests_reuse_most_of_the_first_build() {
    let (first, tests) = (libraries(&["build"]), libraries(&["test", "--workspace", "--lib", "--bins"]));
    let reused = first.intersection(&tests).count();
    assert!(reused * 4 > first.len() * 3, "only {reused} of {} crates are reused", first.len());
}
