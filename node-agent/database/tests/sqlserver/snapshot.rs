//! A database snapshot as the backup method.

use super::{
    bed::Bed,
    restore::{before, database, touch},
    shelf::Database,
};
use crate::steps::*;
use lockkeeper_agent::host::Precheck;
use lockkeeper_core::cluster::BackupMethod;
use lockkeeper_database::DatabaseAdapter as _;

pub fn by_snapshot() -> Bed {
    let mut bed = Bed::new();
    bed.spec.backup_method = BackupMethod::Snapshot;
    bed
}

fn somebody_makes_a_snapshot(bed: &Bed) {
    let theirs = Database { source: Some("appdb".into()), ..Database::default() };
    bed.world().shelf.databases.insert("reports".into(), theirs);
}

#[tokio::test(flavor = "multi_thread")]
pub async fn a_touched_database_is_reverted_and_nothing_is_copied() {
    let (bed, mut rollout, set) = touch(by_snapshot()).await;
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert_eq!(database(&bed, "appdb"), before());
    assert_eq!(bed.logins(), "lockkeeper", "the door is still shut");
    assert!(bed.world().shelf.backups.is_empty());
    let made = r"create database [lk_snapshot_main_1_12] on (name = [appdb], filename = N'D:\data\lk_snapshot_main_1_12_0.mdf') as snapshot of [appdb]";
    assert!(bed.world().asked.iter().any(|sql| sql == made));
    let stale = act_refused(&executor, &rollout.work("n1", Do::Restore, token(32))).await;
    assert_eq!(stale.code, "LK5201");
    rollout.step(&executor, "n1", Do::Open, token(34)).await;

    // Only one may be there when the next one is needed.
    std::fs::remove_dir_all(set).unwrap();
    Rollout::new("c-1").step(&executor, "n1", Do::Backup, token(40)).await;
    assert_eq!(bed.world().shelf.names(), "appdb,lk_snapshot_main_1_40");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_revert_whose_connection_was_lost_is_finished_by_its_repetition() {
    let (bed, mut rollout, _set) = touch(by_snapshot()).await;
    let executor = bed.adapter("n1");
    for (words, at) in [("set single_user", 50), ("from database_snapshot", 51), ("alter authorization", 52)]
    {
        bed.world().shelf.write("appdb", "broken again");
        bed.world().shelf.cut = Some(words.into());
        assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Restore, token(at))).await.code, "LK5215");
        rollout.step(&executor, "n1", Do::Restore, token(at)).await;
        assert_eq!(database(&bed, "appdb"), before(), "{words}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_of_somebody_else_is_named_and_stays() {
    let bed = by_snapshot();
    somebody_makes_a_snapshot(&bed);
    let seen = bed.adapter("n1").precheck(&Rollout::new("c-1").work("n1", Do::Backup, token(12))).await;
    assert!(matches!(&seen, Precheck::Unknown(why) if why.contains("the snapshot reports")), "{seen:?}");

    let (bed, rollout, _set) = touch(by_snapshot()).await;
    somebody_makes_a_snapshot(&bed);
    let refused = act_refused(&bed.adapter("n1"), &rollout.work("n1", Do::Restore, token(33))).await;
    assert!(refused.text.contains("the snapshot reports too"), "{refused}");
    assert_eq!(bed.world().shelf.names(), "appdb,lk_snapshot_main_1_12,reports");
    assert_eq!(database(&bed, "appdb").0, "half migrated");
}
