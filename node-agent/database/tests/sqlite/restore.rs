//! Rollback of one file: the backup's copy becomes the live file, and the failed one is kept as fenced.

use super::bed::*;
use lockkeeper_agent::host::Precheck;
use lockkeeper_database::DatabaseAdapter;
use std::path::PathBuf;

async fn touched() -> (Bed, Rollout, PathBuf) {
    let bed = Bed::new();
    let adapter = bed.adapter();
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&adapter, "n1", Do::LockOut, token(11)).await;
    let done = rollout.step(&adapter, "n1", Do::Backup, token(12)).await;
    rollout.step(&adapter, "n1", Do::Prove, token(13)).await;
    let admitted = rollout.step(&adapter, "n1", Do::Admit, token(20)).await;
    let mut tool = SqlProcess::open(admitted.outputs["database.main.path"].as_ref());
    tool.run("delete from record");
    drop(tool);
    rollout.step(&adapter, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    (bed, rollout, PathBuf::from(&done.outputs["backup.main.set"]))
}

#[tokio::test]
async fn a_touched_file_gives_way_to_the_set() {
    let (bed, mut rollout, _set) = touched().await;
    let adapter = bed.adapter();
    let work = rollout.work("n1", Do::Restore, token(33));
    rollout.step(&adapter, "n1", Do::Restore, token(33)).await;
    adapter.perform(&work).await.unwrap();
    assert!(matches!(adapter.precheck(&work).await, Precheck::AlreadyDone(_)));
    assert_eq!(bed.value("main-1-33.restored.db", "select count(*) from record"), "Integer(3)");
    assert!(bed.file("main-1-20.db.fenced").exists(), "the failed file is kept");
    assert_eq!(bed.current(), None, "the door is still shut");
    for what in [Do::Open, Do::Restore] {
        let late = rollout.work("n1", what, token(32));
        assert_eq!(adapter.perform(&late).await.unwrap_err().code, "LK5201", "{what:?}");
    }
    let opened = rollout.step(&adapter, "n1", Do::Open, token(34)).await;
    assert_eq!(opened.read_back, rollout.captured);
    assert_eq!(bed.current().as_deref(), Some("main-1-33.restored.db"));
    assert_eq!(adapter.facts(SCHEMA).await.unwrap().schema, "1");
    let same = rollout.clone().step(&adapter, "n1", Do::Quiet, token(35)).await;
    assert_eq!(same.outputs["loss.main"], "0");
    bed.sql("current", "insert into record (body) values ('later')");
    let more = rollout.step(&adapter, "n1", Do::Quiet, token(36)).await;
    assert_eq!(more.outputs["loss.main"], "uncounted");
}

/// Between two attempts: the backup is restored, reads as before, and another migration gets a file of its own.
#[tokio::test]
async fn after_the_set_is_back_another_grant_upgrades_it() {
    let (bed, mut rollout, _set) = touched().await;
    let adapter = bed.adapter();
    let captured = rollout.captured.clone();
    rollout.inputs.insert("schema.main.query".into(), SCHEMA.into());
    for (what, index) in [(Do::Quiet, 31), (Do::LockOut, 32)] {
        rollout.step(&adapter, "n1", what, token(index)).await;
    }
    let restored = rollout.step(&adapter, "n1", Do::Restore, token(33)).await;
    assert_eq!(restored.outputs["judge.main"], "1", "{}", restored.evidence);
    let mut rollout = rollout.granted("n3", token(40));
    let admitted = rollout.step(&adapter, "n1", Do::Admit, token(40)).await;
    let mut tool = SqlProcess::open(admitted.outputs["database.main.path"].as_ref());
    tool.run("update schema set version = '2'");
    drop(tool);
    let closed = rollout.step(&adapter, "n1", Do::Close, token(40)).await;
    assert_eq!(closed.outputs["judge.main"], "2");
    assert_eq!(bed.current(), None, "the door was shut all the time");
    rollout.captured = captured;
    let opened = rollout.step(&adapter, "n1", Do::Open, token(50)).await;
    assert_eq!(opened.read_back, rollout.captured);
    assert_eq!(
        bed.value("current", "select count(*) from record"),
        "Integer(3)",
        "what the lost one deleted is there"
    );
}

#[tokio::test]
async fn a_damaged_or_unproven_set_is_not_restored() {
    let (bed, rollout, set) = touched().await;
    let work = rollout.work("n1", Do::Restore, token(33));
    let file = set.join("database.db");
    let bytes = std::fs::read(&file).unwrap();
    let mut flipped = bytes.clone();
    flipped[bytes.len() / 2] ^= 1;
    for (damaged, code) in [(bytes[..bytes.len() / 2].to_vec(), "LK5235"), (flipped, "LK5236")] {
        std::fs::write(&file, damaged).unwrap();
        assert_eq!(bed.adapter().perform(&work).await.unwrap_err().code, code);
    }
    std::fs::write(&file, &bytes).unwrap();
    std::fs::remove_file(set.join("proof.json")).unwrap();
    assert_eq!(bed.adapter().perform(&work).await.unwrap_err().code, "LK5238");
    assert!(bed.file("main-1-20.db").exists(), "the failed file keeps its place");
}

#[tokio::test]
async fn a_write_directly_after_the_unlock_counts() {
    let (bed, mut rollout, _set) = touched().await;
    let adapter = bed.adapter();
    rollout.step(&adapter, "n1", Do::Open, token(21)).await;
    assert_eq!(adapter.written_rows(&rollout.inputs).await.unwrap().rows, Some(0));
    bed.sql("current", "insert into record (body) values ('job')");
    for attempt in [21, 22] {
        rollout.step(&adapter, "n1", Do::Open, token(attempt)).await;
        assert_eq!(adapter.written_rows(&rollout.inputs).await.unwrap().rows, None);
    }
}
