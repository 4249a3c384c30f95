//! Sets that the server keeps: its own copy of the database's files leads back as a dump does, as often as it is needed.

use super::bed::*;
use lockkeeper_core::{cluster::BackupMethod, ids::RolloutId};
use lockkeeper_database::{
    DatabaseAdapter, FailedDatabase, backup::set::BackupSet, engines::postgres::Postgres,
};
use std::{path::PathBuf, process::Stdio};

/// Everything the application holds, as one text, without our code.
pub const CONTENT: &str = "select md5(string_agg(r::text, ',' order by r.id)) || (select value from metadata where name = 'schema_version')
    || (select last_value from record_id_seq) from record r";

pub fn databases(bed: &Bed) -> String {
    bed.server.sql(
        "postgres",
        "select string_agg(datname, ',' order by datname) from pg_database where datname like '%appdb%' or datname like 'lk%'",
    )
}

/// What the server keeps of a database outside of it.
pub fn frame(bed: &Bed) -> String {
    bed.server.sql(
        "postgres",
        "select pg_get_userbyid(datdba) || ' ' || datconnlimit || ' ' || coalesce(shobj_description(oid, 'pg_database'), '-') || ' '
             || (select string_agg(setconfig::text, ' ' order by 1) from pg_db_role_setting where setdatabase = d.oid)
         from pg_database d where datname = 'appdb'",
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn the_servers_own_copy_leads_back_as_often_as_it_is_needed() {
    let mut bed = Bed::new();
    bed.spec.backup_method = BackupMethod::Copy;
    bed.server.sql(
        "postgres",
        "alter database appdb connection limit 70; comment on database appdb is 'the application'",
    );
    // The system sorts in another way since its last upgrade, and nobody told the database.
    bed.server.sql("postgres", "update pg_database set datcollversion = '1.0' where datname = 'appdb'");
    let (before, outside) = (bed.server.sql("appdb", CONTENT), frame(&bed));
    // A declared session is in the way of the copy, and has to go for that.
    let mut monitor = bed.server.psql("postgres", "appdb");
    let mut monitor = monitor.args(["-c", "select pg_sleep(600)"]).stderr(Stdio::null()).spawn().unwrap();
    wait_for("the monitor is there", || {
        bed.server.sql("postgres", "select count(*) from pg_stat_activity where query like '%sleep(600)'")
            == "1"
    });
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(11)).await;
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    let set = PathBuf::from(&done.outputs["backup.main.set"]);
    assert!(!monitor.wait().unwrap().success());
    let proven = rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    assert!(proven.evidence.contains("own copy lk_copy_main_1_12 is equal in"), "{}", proven.evidence);
    assert!(
        !bed.server
            .psql("postgres", "lk_copy_main_1_12")
            .args(["-c", "select 1"])
            .output()
            .unwrap()
            .status
            .success()
    );
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    let harm = "update metadata set value = '24' where name = 'schema_version'; delete from record where id > 300; drop view recent";
    bed.server.sql("appdb", harm);
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();

    for (round, failed) in [(30, "appdb_failed_set-7"), (40, "appdb_failed_set-7,appdb_failed_set-7_2")] {
        rollout.step(&executor, "n1", Do::Quiet, token(round + 1)).await;
        rollout.step(&executor, "n1", Do::LockOut, token(round + 2)).await;
        let done = rollout.step(&executor, "n1", Do::Restore, token(round + 3)).await;
        assert!(done.evidence.contains("as verified"), "{}", done.evidence);
        assert_eq!(bed.server.sql("appdb", CONTENT), before);
        assert_eq!(databases(&bed), format!("appdb,{failed},lk_copy_main_1_12"));
        assert!(!bed.can_enter("app"), "the door is still shut");
        rollout.step(&executor, "n1", Do::Open, token(round + 4)).await;
        assert_eq!(frame(&bed), outside);
        assert!(bed.can_enter("app") && bed.can_enter("reporting"));
        bed.server.sql("appdb", harm);
    }

    let work = rollout.work("n1", Do::Backup, token(50));
    let set = BackupSet::open(&set).unwrap().unwrap();
    for _again in 0..2 {
        executor.forget_set(&work, &set).await.unwrap();
        assert_eq!(databases(&bed), "appdb,appdb_failed_set-7,appdb_failed_set-7_2");
    }

    // Only what this restore put aside is dropped, and only while it is as the restore left it.
    let failed = FailedDatabase { set: "set-7", rollout: work.rollout, token: token(43) };
    let other_rollout = FailedDatabase { rollout: RolloutId(work.rollout.0 + 1), ..failed };
    for other in [other_rollout, FailedDatabase { set: "set-8", ..failed }] {
        executor.drop_failed(other).await.unwrap();
    }
    assert_eq!(executor.find_failed(failed).await.unwrap().len(), 2);
    bed.server.sql("postgres", r#"alter database "appdb_failed_set-7" allow_connections true"#);
    for _again in 0..2 {
        executor.drop_failed(failed).await.unwrap();
        assert_eq!(databases(&bed), "appdb,appdb_failed_set-7");
    }
}

/// Whoever changed the copy, or what its proof says, is found before it takes the live database's place.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_was_changed_is_refused() {
    for harm in [
        "drop index record_body",
        "insert into record (body) select repeat('x', 900) from generate_series(1, 300)",
        "truncate record cascade",
        "delete from record where id = 500",
        "select lo_from_bytea(0, 'a file')",
    ] {
        let mut bed = Bed::new();
        bed.spec.backup_method = BackupMethod::Copy;
        let executor = bed.adapter("n1");
        let (rollout, copy) = backed_up(&bed, &executor).await;
        bed.server.sql(copy, harm);
        let refused = act_refused(&executor, &rollout.work("n1", Do::Prove, token(13))).await;
        assert_eq!(refused.code, "LK5222", "{harm}: {refused}");
    }
}

/// On a promoted standby sequences stand further on, and the copy may be missing.
#[tokio::test(flavor = "multi_thread")]
async fn a_copy_is_restored_with_sequences_ahead_but_not_behind() {
    let mut bed = Bed::new();
    bed.spec.backup_method = BackupMethod::Copy;
    let (executor, mut rollout, copy) = (bed.adapter("n1"), Rollout::new("c-1"), "lk_copy_main_1_12");
    rollout.step(&executor, "n1", Do::LockOut, token(11)).await;
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    bed.server.sql("postgres", &format!("alter database {copy} allow_connections true"));
    bed.server.sql(copy, "select setval('record_id_seq', last_value - 1) from record_id_seq");
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Restore, token(30))).await.code, "LK5222");
    let ahead = bed.server.sql(copy, "select setval('record_id_seq', last_value + 33) from record_id_seq");
    rollout.step(&executor, "n1", Do::Restore, token(31)).await;
    assert_eq!(bed.server.sql("appdb", "select last_value from record_id_seq"), ahead);

    let set = BackupSet::open(&PathBuf::from(&done.outputs["backup.main.set"])).unwrap().unwrap();
    executor.check_set(&set).await.unwrap();
    bed.server.sql("postgres", &format!("drop database {copy}"));
    let refusal = executor.check_set(&set).await.unwrap_err();
    assert_eq!(refusal.code, lockkeeper_database::DatabaseCode::BackupDamaged);
}

/// The server's own cleaning is kept out while it copies, so it sets in at the very moment at which the copy is there.
#[tokio::test(flavor = "multi_thread")]
async fn a_vacuum_between_the_copy_and_its_proof_changes_nothing() {
    for in_copy in [false, true] {
        let mut bed = Bed::new();
        bed.spec.backup_method = BackupMethod::Copy;
        bed.server.sql(
            "appdb",
            "create table emptied with (autovacuum_enabled = off) as select generate_series(1, 5000) n; delete from emptied",
        );
        let executor = bed.adapter("n1");
        let (mut rollout, copy) = backed_up(&bed, &executor).await;
        let cleaned = if in_copy { copy } else { "appdb" };
        bed.server.sql(cleaned, "vacuum (freeze, analyze)");
        assert_eq!(bed.server.sql(cleaned, "select pg_relation_size('emptied')"), "0");
        rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    }
}

/// A rollout that has its copy, and the name of that. The test may enter it.
async fn backed_up(bed: &Bed, executor: &Postgres) -> (Rollout, &'static str) {
    let (mut rollout, copy) = (Rollout::new("c-1"), "lk_copy_main_1_12");
    rollout.step(executor, "n1", Do::Backup, token(12)).await;
    bed.server.sql("postgres", &format!("alter database {copy} allow_connections true"));
    (rollout, copy)
}
