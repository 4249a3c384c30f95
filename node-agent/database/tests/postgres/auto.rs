//! `backup_method = "auto"`, and the rollback that renames the server's copy.

use super::{
    bed::*,
    copied::{CONTENT, databases, frame},
};
use lockkeeper_core::{
    cluster::BackupMethod, observe::BACKUP_ADVICE, plan::trial::BackupChoice, rollout::files::GOES_BACK,
};
use lockkeeper_database::{DatabaseAdapter as _, backup::set::BackupSet, engines::postgres::Postgres};
use std::path::{Path, PathBuf};

const COPY: &str = "lk_copy_main_1_12";

#[tokio::test(flavor = "multi_thread")]
async fn a_trial_keeps_a_dump_that_brings_the_database_back_without_lockkeeper() {
    let mut bed = Bed::new();
    assert_eq!(choice(&bed.adapter("n1")).await, None);
    bed.spec.backup_method = BackupMethod::Auto;
    choice(&bed.adapter("n1")).await;
    bed.server.sql("appdb", "insert into record (body) values ('after the first trial')");
    let before = bed.server.sql("appdb", CONTENT);
    let Some(BackupChoice::Copy { dump }) = choice(&bed.adapter("n1")).await else {
        panic!("the server can copy")
    };
    assert_eq!(std::fs::read_dir(&bed.spec.backups).unwrap().count(), 1);

    bed.server.sql("postgres", "drop database appdb with (force)");
    let mut script = std::process::Command::new(bin().join("pg_restore"));
    let script = script.args(["--create", "--file=-"]).arg(Path::new(&dump).join("database.dump"));
    let script = script.stdout(std::process::Stdio::piped()).spawn().unwrap().wait_with_output().unwrap();
    let file = bed.home().join("restore.sql");
    std::fs::write(&file, script.stdout).unwrap();
    let mut restore = bed.server.psql("postgres", "postgres");
    assert!(restore.stdin(std::fs::File::open(file).unwrap()).output().unwrap().status.success());
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn check_advises_it_only_where_a_large_database_is_dumped() {
    let mut bed = Bed::new();
    let advises = async |bed: &Bed| {
        bed.adapter("n1")
            .own_capabilities()
            .await
            .iter()
            .any(|(act, seen)| *act == BACKUP_ADVICE && seen.is_ok())
    };
    assert!(!advises(&bed).await);
    bed.server.sql(
        "appdb",
        "create unlogged table large (n integer) with (fillfactor = 10); insert into large select generate_series(1, 300000)",
    );
    for (method, advised) in
        [(BackupMethod::Dump, true), (BackupMethod::Auto, false), (BackupMethod::Copy, false)]
    {
        bed.spec.backup_method = method;
        assert_eq!(advises(&bed).await, advised);
    }
}

/// A rollout whose migration has failed, and that goes back. With its backup.
async fn going_back(bed: &Bed, executor: &Postgres) -> (Rollout, BackupSet) {
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(executor, "n1", Do::LockOut, token(11)).await;
    let done = rollout.step(executor, "n1", Do::Backup, token(12)).await;
    rollout.step(executor, "n1", Do::Prove, token(13)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(executor, "n1", Do::Admit, token(20)).await;
    bed.server.sql("appdb", "delete from record where id > 300; drop view recent");
    rollout.step(executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    rollout.inputs.insert(GOES_BACK.to_owned(), String::new());
    (rollout, BackupSet::open(&PathBuf::from(&done.outputs["backup.main.set"])).unwrap().unwrap())
}

fn number(bed: &Bed, database: &str) -> String {
    bed.server.sql("postgres", &format!("select oid from pg_database where datname = '{database}'"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_renames_the_copy_wherever_its_attempts_are_cut_off() {
    let mut bed = Bed::new();
    bed.spec.backup_method = BackupMethod::Copy;
    bed.server
        .sql("postgres", "alter database appdb connection limit 70; comment on database appdb is 'ours'");
    let (before, outside, executor) = (bed.server.sql("appdb", CONTENT), frame(&bed), bed.adapter("n1"));
    let (mut rollout, set) = going_back(&bed, &executor).await;
    let copy = number(&bed, COPY);
    // Each attempt gets a little further, also after one of them has exchanged the names.
    let mut attempt = 30;
    while !dies_after(&executor, &rollout.work("n1", Do::Restore, token(attempt)), (attempt as u32 - 29) * 5)
        .await
    {
        attempt += 1;
    }
    assert!(attempt > 33, "it was hardly cut off");
    rollout.step(&executor, "n1", Do::Restore, token(attempt + 1)).await;
    assert_eq!([number(&bed, "appdb"), bed.server.sql("appdb", CONTENT)], [copy, before]);
    executor.check_set(&set).await.unwrap();
    executor.forget_set(&rollout.work("n1", Do::Backup, token(attempt + 2)), &set).await.unwrap();
    assert_eq!(databases(&bed), "appdb,appdb_failed_set-7");
    assert!(!bed.can_enter("app"));
    rollout.step(&executor, "n1", Do::Open, token(attempt + 3)).await;
    assert_eq!(frame(&bed), outside);
    assert!(bed.can_enter("app") && bed.can_enter("reporting"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_was_written_is_refused_before_and_after_it_is_renamed() {
    for is_renamed in [false, true] {
        let mut bed = Bed::new();
        bed.spec.backup_method = BackupMethod::Copy;
        let executor = bed.adapter("n1");
        let (mut rollout, _) = going_back(&bed, &executor).await;
        if is_renamed {
            rollout.step(&executor, "n1", Do::Restore, token(30)).await;
        } else {
            bed.server.sql("postgres", &format!("alter database {COPY} allow_connections true"));
        }
        bed.server.sql(if is_renamed { "appdb" } else { COPY }, "delete from record where id = 500");
        let names = databases(&bed);
        assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Restore, token(31))).await.code, "LK5222");
        assert_eq!(databases(&bed), names);
    }
}
