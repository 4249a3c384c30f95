//! Sets that are damaged, stale or not equal are refused, and scratch databases never stay.

use super::bed::*;
use crate::contract::backup::{prove, with_set};
use lockkeeper_core::{
    ids::{Digest, RolloutId},
    plan::Action,
};
use lockkeeper_database::DatabaseAdapter;
use serde_json::Value;
use std::path::Path;

fn manifest(set: &Path) -> Value {
    serde_json::from_slice(&std::fs::read(set.join("manifest.json")).unwrap()).unwrap()
}

/// Writes a manifest, whose digest it answers.
fn keep(set: &Path, manifest: &Value) -> String {
    let bytes = serde_json::to_vec(manifest).unwrap();
    std::fs::write(set.join("manifest.json"), &bytes).unwrap();
    Digest::of(&bytes).0
}

/// Makes the manifest agree with a damaged dump, so that only the restore can notice.
fn agree(set: &Path) -> String {
    let mut value = manifest(set);
    let dump = std::fs::read(set.join("tables.sql")).unwrap();
    value["files"]["tables.sql"]["bytes"] = dump.len().into();
    value["files"]["tables.sql"]["blake3"] = Digest::of(&dump).0.into();
    keep(set, &value)
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_and_flipped_dumps_are_refused() {
    let (bed, mut rollout, set) = with_set().await;
    let dump = set.join("tables.sql");
    let whole = std::fs::read(&dump).unwrap();
    std::fs::write(&dump, &whole[..whole.len() * 6 / 10]).unwrap();
    assert_eq!(prove(&bed, &rollout).await, "LK5235");
    // A truncated dump whose manifest was written over it: in the middle of a statement its end fails, between two of them
    // the comparison misses the rest.
    let cut = String::from_utf8(whole.clone()).unwrap().find("INSERT INTO `record`").unwrap();
    for (length, code) in [(cut + 20, "LK5220"), (cut, "LK5222")] {
        std::fs::write(&dump, &whole[..length]).unwrap();
        rollout.inputs.insert("backup.main.digest".into(), agree(&set));
        assert_eq!(prove(&bed, &rollout).await, code, "cut at {length}");
    }
    let mut flipped = whole.clone();
    *flipped.last_mut().unwrap() ^= 1;
    std::fs::write(&dump, &whole).unwrap();
    rollout.inputs.insert("backup.main.digest".into(), agree(&set));
    std::fs::write(&dump, &flipped).unwrap();
    assert_eq!(prove(&bed, &rollout).await, "LK5236");
    std::fs::remove_file(&dump).unwrap();
    assert_eq!(prove(&bed, &rollout).await, "LK5221");
    assert_eq!(bed.databases("lk"), "");
}

/// The server keeps the time of a write to the second: one in the same second as the reading must show.
#[tokio::test(flavor = "multi_thread")]
async fn two_writes_in_one_second_are_told_apart() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    for round in 0..3 {
        bed.server.sql("appdb", "update record set body = 'before' where id = 7");
        let mut rollout = Rollout::new("c-1");
        rollout.step(&executor, "n1", Do::Backup, token(12 + round)).await;
        bed.server.sql("appdb", "update record set body = 'after' where id = 7");
        assert_eq!(prove(&bed, &rollout).await, "LK5223", "round {round}");
    }
}

/// A dump of another state, with a manifest of this one: what a broken dump program would leave. Every kind of difference
/// must be seen by the comparison.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_differs_in_anything_is_refused() {
    let changes = [
        ("update record set body = 'other' where id = 7", "update record set body = 'row 7' where id = 7"),
        ("do nextval(ticket), setval(ticket, 9000)", ""),
        ("drop index record_body on record", "create index record_body on record (body)"),
        (
            "alter table part add check (id > 0)",
            pick("alter table part drop constraint CONSTRAINT_1", "alter table part drop check part_chk_1"),
        ),
        ("create or replace view recent as select * from record where id > 300", ""),
        ("drop trigger tidy", ""),
        ("create or replace function twice(n int) returns int deterministic return n * 3", ""),
    ];
    let (bed, mut rollout, set) = with_set().await;
    let good = manifest(&set);
    let executor = bed.adapter("n1");
    for (change, back) in changes {
        bed.server.sql("appdb", change);
        // The set was taken before the change; what it says was written is made to agree with now.
        let mut other = rollout.clone();
        other.id = RolloutId(8);
        let mut work = other.work("n1", Do::Backup, token(50));
        let Action::Backup(action) = &mut work.action else { unreachable!() };
        action.set = "now".into();
        let now = set.with_file_name("now");
        std::fs::remove_dir_all(&now).ok();
        executor.perform(&work).await.unwrap();
        let mut value = good.clone();
        value["after"]["counter"] = manifest(&now)["after"]["counter"].clone();
        rollout.inputs.insert("backup.main.digest".into(), keep(&set, &value));
        assert_eq!(prove(&bed, &rollout).await, "LK5222", "{change}");
        if !back.is_empty() {
            bed.server.sql("appdb", back);
        }
    }
    assert_eq!(bed.databases("lk"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_password_is_in_no_file_afterwards() {
    let (bed, mut rollout, _set) = with_set().await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Prove, token(13)).await;
    let mut open = vec![bed.home().to_owned()];
    while let Some(directory) = open.pop() {
        for entry in std::fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                open.push(path);
            } else {
                let bytes = std::fs::read(&path).unwrap();
                assert!(!String::from_utf8_lossy(&bytes).contains("lockkeeper-secret"), "{}", path.display());
            }
        }
    }
}

/// The server has no time of a write for an empty table, before or after.
#[tokio::test(flavor = "multi_thread")]
async fn a_truncation_after_the_backup_voids_it() {
    let (bed, mut rollout) = (Bed::new(), Rollout::new("c-1"));
    bed.server.sql("appdb", "create table unwritten (n int)");
    rollout.step(&bed.adapter("n1"), "n1", Do::Backup, token(12)).await;
    bed.server.sql("appdb", "truncate unwritten");
    assert_eq!(prove(&bed, &rollout).await, "LK5223");
}
