//! Other clients during the lockout: timers that are turned away, and a monitor that holds a lock.

use super::bed::*;
use lockkeeper_core::cluster::Infrastructure;
use std::{
    path::Path,
    process::Stdio,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

#[tokio::test(flavor = "multi_thread")]
async fn a_timer_cannot_make_the_backup_stale_and_is_named() {
    let bed = Bed::new();
    bed.server.sql("postgres", "alter system set logging_collector = on");
    bed.server.sql("postgres", "alter system set log_line_prefix = '%m %u@%d '");
    bed.server.restart();
    let (executor, mut rollout, privileges) = (bed.adapter("n1"), Rollout::new("c-1"), bed.privileges());
    let mut timer = bed.server.psql("app", "appdb");
    assert!(
        timer.args(["-c", "insert into record (body) values ('timer')"]).output().unwrap().status.success()
    );
    wait_for("its session's end", || {
        bed.server.sql("postgres", "select count(*) from pg_stat_activity where usename = 'app'") == "0"
    });
    rollout.step(&executor, "n1", Do::LockOut, token(11)).await;
    let over = Arc::new(AtomicBool::new(false));
    let stop = over.clone();
    let timer = std::thread::spawn(move || {
        wait_for("the backup", || timer.output().is_ok() && stop.load(Ordering::Relaxed))
    });
    let backup = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    over.store(true, Ordering::Relaxed);
    timer.join().unwrap();
    let opened = rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert!(opened.evidence.contains("app@appdb"), "{}", opened.evidence);

    // Whoever has only the backup gets the privileges from before the lockout.
    executor
        .restore_beside(Path::new(&backup.outputs["backup.main.set"]), "again", &rollout.cluster)
        .await
        .unwrap();
    bed.server.sql("postgres", "drop database appdb with (force)");
    bed.server.sql("postgres", "alter database again rename to appdb");
    assert_eq!(bed.privileges(), privileges);
    assert_eq!(bed.server.sql("appdb", "select count(*) from record"), "501");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rollback_tells_its_loss_by_table_and_leaves_planner_statistics() {
    let bed = Bed::new();
    let (executor, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1").granted("n2", token(20)));
    for (what, index) in [(Do::LockOut, 8), (Do::Backup, 9), (Do::Prove, 10)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    rollout.admitted(&executor, &bed.adapter("n2")).await;
    for (what, index) in [(Do::Close, 20), (Do::Open, 30)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    bed.server.sql("appdb", "delete from record where id <= 7");
    wait_for("its session's end", || {
        bed.server.sql("postgres", "select count(*) from pg_stat_activity where datname = 'appdb'") == "0"
    });
    let lost = lockkeeper_database::DatabaseAdapter::written_rows(&executor, &rollout.inputs).await.unwrap();
    assert_eq!((lost.rows, lost.tables), (Some(7), [("public.record".to_owned(), 7)].into()));
    assert_eq!(rollout.step(&executor, "n1", Do::LockOut, token(40)).await.outputs["loss.main"], "7");
    rollout.step(&executor, "n1", Do::Restore, token(41)).await;
    // Autovacuum never analyzes a partitioned table.
    assert_eq!(bed.server.sql("appdb", "select count(*) from pg_stats where tablename = 'part'"), "2");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_that_blocks_a_migration_is_named() {
    let mut bed = Bed::new();
    bed.spec.infrastructure.push(Infrastructure {
        login: "reporting".into(),
        host: String::new(),
        program: String::new(),
    });
    let (migrator, mut rollout) = (bed.adapter("n2"), Rollout::new("c-1").granted("n2", token(20)));
    let [login, password] = rollout.admitted(&bed.adapter("n1"), &migrator).await;
    let mut monitor = bed.server.psql("reporting", "appdb");
    let mut monitor =
        monitor.args(["-c", "select pg_sleep(600) from record"]).stderr(Stdio::null()).spawn().unwrap();
    wait_for("its lock", || {
        bed.server.sql("postgres", "select count(*) from pg_stat_activity where wait_event = 'PgSleep'")
            == "1"
    });
    let mut migration = bed.server.psql(&login, "appdb");
    migration.env("PGPASSWORD", password).args(["-c", "alter table record add more int"]);
    crate::lock_wait::is_named_and_ended_as_advised(&rollout, &migrator, &mut migration, |sql| {
        bed.server.sql("postgres", sql)
    })
    .await;
    assert!(!monitor.wait().unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_login_that_passed_its_check_before_the_lockout_is_ended() {
    let bed = Bed::new();
    let mut psql = bed.server.psql("app", "appdb");
    psql.env("PGOPTIONS", "-c post_auth_delay=10").stderr(Stdio::null());
    let mut late = psql.args(["-c", "select pg_sleep(20); delete from record"]).spawn().unwrap();
    let logging_in = "select count(*) from pg_locks where classid = 'pg_database'::regclass";
    wait_for("its login", || bed.server.sql("postgres", logging_in) == "1");
    Rollout::new("c-1").step(&bed.adapter("n1"), "n1", Do::LockOut, token(11)).await;
    assert!(!late.wait().unwrap().success());
    assert_eq!(bed.server.sql("appdb", "select count(*) from record"), "500");
}
