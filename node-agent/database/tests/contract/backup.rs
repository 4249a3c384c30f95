//! A write makes a backup stale, and scratch databases never stay.

use crate::engine::*;
use lockkeeper_agent::host::Precheck;
use lockkeeper_database::DatabaseAdapter;
use std::path::PathBuf;

/// A database, and the directory of its backup.
pub async fn with_set() -> (Bed, Rollout, PathBuf) {
    let bed = Bed::new();
    let mut rollout = Rollout::new("c-1");
    let done = rollout.step(&bed.adapter("n1"), "n1", Do::Backup, token(12)).await;
    let set = PathBuf::from(&done.outputs["backup.main.set"]);
    (bed, rollout, set)
}

/// The code with which verification fails.
pub async fn prove(bed: &Bed, rollout: &Rollout) -> String {
    act_refused(&bed.adapter("n1"), &rollout.work("n1", Do::Prove, token(13))).await.code
}

#[tokio::test(flavor = "multi_thread")]
async fn an_executor_that_was_overtaken_finishes_no_backup() {
    let (bed, mut rollout) = (Bed::new(), Rollout::new("c-1"));
    for (what, index) in [(Do::LockOut, 11), (Do::Open, 13)] {
        rollout.step(&bed.adapter("n2"), "n2", what, token(index)).await;
    }
    let (executor, late) = (bed.adapter("n1"), rollout.work("n1", Do::Backup, token(12)));
    assert_eq!(act_refused(&executor, &late).await.code, lockkeeper_database::DatabaseCode::StaleToken.as_str());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_write_after_the_backup_voids_it() {
    let (bed, mut rollout, set) = with_set().await;
    bed.server.sql("appdb", "update record set body = 'changed' where id = 7");
    assert_eq!(prove(&bed, &rollout).await, "LK5223");
    let executor = bed.adapter("n1");
    let work = rollout.work("n1", Do::LockOut, token(14));
    executor.perform(&work).await.unwrap();
    let after = format!("{:?}", executor.postcheck(&work).await);
    assert!(after.contains("LK5223"), "{after}");
    let again = executor.precheck(&rollout.work("n1", Do::Backup, token(15))).await;
    assert!(matches!(again, Precheck::Ready { .. }), "{again:?}");
    rollout.step(&executor, "n1", Do::Backup, token(15)).await;
    rollout.step(&executor, "n1", Do::Prove, token(16)).await;
    assert!(set.with_file_name("set-7.aside-1-15").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_scratch_database_of_a_crashed_proof_is_swept_and_a_foreign_one_is_not() {
    let (bed, mut rollout, _set) = with_set().await;
    // Several databases of one server are proven at the same time.
    for (name, from) in [("lk_scratch_main_1_9", "main"), ("lk_scratch_site_1_10", "site")] {
        bed.create_database(name, &format!("restored by lockkeeper for group c-1 from {from}"));
    }
    bed.create_database("lk_scratch_theirs", "");
    rollout.step(&bed.adapter("n1"), "n1", Do::Prove, token(13)).await;
    assert_eq!(bed.databases("lk"), "lk_scratch_site_1_10,lk_scratch_theirs");
}
