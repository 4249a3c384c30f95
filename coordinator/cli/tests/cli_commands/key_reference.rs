//! The key references and the JSON Schema describe what this program reads. The checks are in `tests/key-reference`.

use std::process::Command;

fn check(class: &str) {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/key-reference/check.py");
    let output = Command::new("/usr/bin/python3")
        .args(["-B", script, class])
        .env("LOCKKEEPER", env!("CARGO_BIN_EXE_lockkeeper"))
        .output()
        .unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

#[test]
fn pages_and_samples_are_current() {
    check("Pages");
}

#[test]
fn readers_accept_exactly_what_is_described() {
    check("Readers");
}

#[test]
fn the_schema_accepts_samples_and_refuses_typos() {
    check("Schema");
}
