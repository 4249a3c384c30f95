//! The packages hold every script that a sample, a profile or the manual calls.

use super::root;
use std::{collections::BTreeSet, fs, path::Path, process::Command};

/// Where samples and the manual put the scripts that come with Lockkeeper.
const INSTALLED: [&str; 3] =
    ["/usr/local/lib/lockkeeper/", "/opt/lockkeeper/", r"C:\ProgramData\Lockkeeper\"];

fn files(directory: &Path, all: &mut Vec<String>) {
    for path in fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path()) {
        if path.is_dir() {
            files(&path, all);
        } else {
            all.push(path.display().to_string());
        }
    }
}

/// The scripts that a text names, each below its directory.
fn called(text: &str) -> impl Iterator<Item = &str> {
    let words = text
        .split(|c: char| c.is_whitespace() || "\"'`(),".contains(c))
        .map(|word| word.trim_end_matches(['.', ':', ';']));
    words.filter_map(|word| {
        let (at, name) =
            INSTALLED.iter().enumerate().find_map(|(at, place)| Some((at, word.strip_prefix(place)?)))?;
        // On Windows the site's own settings are there too.
        (!name.is_empty() && (at < 2 || name.ends_with(".ps1"))).then_some(name)
    })
}

#[test]
fn packages_hold_every_script_that_is_called() {
    let staged = tempfile::tempdir().unwrap();
    assert!(
        Command::new(root().join("deploy/package/examples")).arg(staged.path()).status().unwrap().success()
    );
    let (mut held, mut texts) = (Vec::new(), Vec::new());
    files(staged.path(), &mut held);
    for directory in ["deploy/sample", "coordinator/core/profiles", "docs/products", "docs/how-to"] {
        files(&root().join(directory), &mut texts);
    }
    let texts: Vec<String> = texts.iter().filter_map(|file| fs::read_to_string(file).ok()).collect();
    let mut scripts: BTreeSet<&str> = texts.iter().flat_map(|text| called(text)).collect();
    assert!(scripts.contains("uwm.ps1") && scripts.contains("replication/postgres"), "{scripts:?}");
    scripts.retain(|script| !held.iter().any(|file| file.ends_with(&format!("/{script}"))));
    assert_eq!(scripts, BTreeSet::new());
}
