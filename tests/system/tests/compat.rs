//! Everything that earlier releases stored opens, and everything that they offered is there. The checker is a program that links
//! nothing of Lockkeeper: `tests/compat/check.py`.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use lockkeeper_tests::loopback::binary;
use std::{fs, process::Command};

#[test]
fn what_earlier_releases_stored_opens() {
    let checker = concat!(env!("CARGO_MANIFEST_DIR"), "/../compat/check.py");
    let out = Command::new(checker).env("LOCKKEEPER_BIN", binary().unwrap()).output().unwrap();
    let told = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success(), "{told}{}", String::from_utf8_lossy(&out.stderr));
    for release in ["885302f", "de6231d", "6dea549", "dd8ba61", "b047769", "885302f-updated"] {
        assert!(told.contains(&format!("--- {release}")), "{release} was not tried: {told}");
    }
}

/// The log of four hosts that joined and voted, some of it refused, up to a rollout that halted. What an earlier release wrote into
/// databases about its group is recognised only if a later one makes the same history of the same log.
#[test]
fn an_earlier_releases_log_has_the_same_history() {
    let stored = concat!(env!("CARGO_MANIFEST_DIR"), "/../compat/885302f-joined.record.zst");
    let unpacked = Command::new("zstd").args(["-dcq", stored]).output().unwrap();
    let directory = tempfile::tempdir().unwrap();
    let record = directory.path().join("joined.record");
    fs::write(&record, unpacked.stdout).unwrap();
    let out = Command::new(binary().unwrap()).arg("replay").arg(&record).output().unwrap();
    let told = String::from_utf8_lossy(&out.stdout);
    assert!(out.status.success(), "{told}{}", String::from_utf8_lossy(&out.stderr));
    assert!(told.contains("85 commands"), "{told}");
}
