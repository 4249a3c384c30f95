//! Rollback after the point of no return: the verified backup is restored, the failed database is kept, and nothing is
//! restored from a backup that the server or the agent refuses.

use super::bed::Bed;
use crate::steps::*;
use lockkeeper_agent::host::Postcheck;
use lockkeeper_database::DatabaseAdapter;
use serde_json::Value;
use std::path::PathBuf;

/// A rollout whose migration broke half-way, and whose grant is closed.
async fn touched() -> (Bed, Rollout, PathBuf) {
    touch(Bed::new()).await
}

pub async fn touch(bed: Bed) -> (Bed, Rollout, PathBuf) {
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(11)).await;
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    bed.world().shelf.write("appdb", "half migrated");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    (bed, rollout, PathBuf::from(&done.outputs["backup.main.set"]))
}

/// What a database holds, whose it is, and whether it takes one session only.
pub fn database(bed: &Bed, name: &str) -> (String, String, bool) {
    let database = bed.world().shelf.databases[name].clone();
    (database.content, database.owner, database.single)
}

pub fn before() -> (String, String, bool) {
    ("before".to_owned(), "app_owner".to_owned(), false)
}

#[tokio::test(flavor = "multi_thread")]
pub async fn a_touched_database_is_what_it_was_and_the_failed_one_is_kept() {
    let (bed, mut rollout, _set) = touched().await;
    let executor = bed.adapter("n1");
    bed.world().asked.clear();
    let done = rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert!(done.evidence.ends_with("kept: appdb__failed_1_33"), "{}", done.evidence);
    assert_eq!(bed.world().shelf.names(), "appdb,appdb__failed_1_33");
    assert_eq!(database(&bed, "appdb"), before());
    assert_eq!(database(&bed, "appdb__failed_1_33").0, "half migrated");
    assert!(!database(&bed, "appdb__failed_1_33").2);
    let broker = |name: &str| bed.world().shelf.databases[name].broker;
    assert!(broker("appdb") && !broker("appdb__failed_1_33"), "its messages go on in one of both");
    assert_eq!(bed.logins(), "lockkeeper", "the door is still shut");
    {
        let world = bed.world();
        let at = |words: &str| world.asked.iter().position(|sql| sql.contains(words)).expect(words);
        let order = [
            at("restore labelonly"),
            at("restore database [lk_restore_main_1_33]"),
            at("dbcc checkdb (N'lk_restore_main_1_33')"),
            at("alter database [appdb] set auto_update_statistics_async off"),
            at("alter database [appdb] set single_user with rollback immediate"),
            at("alter database [lk_restore_main_1_33] modify name = [appdb]"),
            at("alter database [appdb] set multi_user"),
            at("alter authorization on database::[appdb] to [app_owner]"),
            at("alter database [appdb] set auto_update_statistics_async on"),
        ];
        assert!(order.is_sorted(), "{order:?}");
    }
    // The stored token was raised: an executor that slept through it can neither unlock nor restore.
    for what in [Do::Open, Do::Restore] {
        let stale = act_refused(&executor, &rollout.work("n1", what, token(32))).await;
        assert_eq!(stale.code, "LK5201", "{what:?}");
    }
    rollout.step(&executor, "n1", Do::Open, token(34)).await;
    assert_eq!(bed.logins(), "app,lockkeeper,reporting");
}

/// Whatever is wrong with the backup or the lockout, the failed database stays as it is and nothing is left beside it.
#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_restored_from_a_refused_backup() {
    let (bed, rollout, set) = touched().await;
    let executor = bed.adapter("n1");
    let restore = rollout.work("n1", Do::Restore, token(33));
    let refusals = [
        ("restore labelonly", 3201, "LK5221"),
        ("restore labelonly", 3258, "LK5221"),
        ("restore database", 3189, "LK5221"),
        ("dbcc checkdb", 8928, "LK5221"),
    ];
    for (words, number, code) in refusals {
        bed.world().errors = vec![(words.into(), number)];
        assert_eq!(act_refused(&executor, &restore).await.code, code, "{words}: {number}");
        assert_eq!(bed.world().shelf.names(), "appdb", "{words}: {number}");
    }
    bed.world().errors.clear();
    let (receipt, proof) = (set.join("receipt.txt"), set.join("proof.json"));
    let whole = std::fs::read(&receipt).unwrap();
    std::fs::write(&receipt, &whole[..9]).unwrap();
    assert_eq!(act_refused(&executor, &restore).await.code, "LK5235");
    std::fs::write(&receipt, &whole).unwrap();
    let text = std::fs::read_to_string(&proof).unwrap();
    let mut value: Value = serde_json::from_str(&text).unwrap();
    for (found, code) in [("", "LK5238"), ("0123", "LK5222")] {
        value["content"] = found.into();
        std::fs::write(&proof, serde_json::to_vec(&value).unwrap()).unwrap();
        assert_eq!(act_refused(&executor, &restore).await.code, code, "content {found:?}");
    }
    std::fs::write(&proof, &text).unwrap();
    let mut open = rollout.clone().granted("n2", token(35));
    open.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(35)).await;
    open.step(&executor, "n1", Do::Admit, token(35)).await;
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Restore, token(36))).await.code, "LK5206");
    assert_eq!(bed.world().shelf.names(), "appdb");
    assert_eq!(database(&bed, "appdb").0, "half migrated");
    assert!(!bed.world().asked.iter().any(|sql| sql.contains("modify name")));
}

/// Nobody heard whether it was done, so it is not done; and a database that was left with one place takes everybody again.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_whose_connection_was_lost_anywhere_is_finished_by_its_repetition() {
    let (bed, mut rollout, _set) = touched().await;
    let executor = bed.adapter("n1");
    let cuts = [
        "restore database [lk_restore",
        "dbcc checkdb",
        "alter database [appdb] set single_user",
        "alter database [appdb] modify name",
        "alter database [lk_restore_main_1_54] set single_user",
        "modify name = [appdb]",
        "alter authorization",
    ];
    for (at, words) in cuts.into_iter().enumerate() {
        let at = token(50 + at as u64);
        bed.world().shelf.write("appdb", "broken again");
        bed.world().shelf.cut = Some(words.into());
        let work = rollout.work("n1", Do::Restore, at);
        assert_eq!(act_refused(&executor, &work).await.code, "LK5215", "{words}");
        let after = executor.postcheck(&work).await;
        assert!(matches!(after, Postcheck::NotYet(_)), "{words}: {after:?}");
        rollout.step(&executor, "n1", Do::Restore, at).await;
        assert_eq!(database(&bed, "appdb"), before(), "{words}");
        assert!(!bed.world().shelf.names().contains("lk_"), "{words}");
        assert_eq!(bed.world().shelf.cut, None, "{words}");
    }
    let failed = bed.world().shelf.names().matches("__failed_").count();
    assert_eq!(failed, cuts.len(), "every failed database is kept, once");
}
