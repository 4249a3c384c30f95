//! Steps that follow each other share their sessions, and nothing of one shows in the next.

use super::{bed::*, copied::CONTENT};
use lockkeeper_core::cluster::BackupMethod;
use lockkeeper_database::{
    DatabaseAdapter, Means, engines::postgres::Postgres, shared::recent::RecentSessions,
};
use std::time::Duration;

/// Longer than any test.
const LONG: Duration = Duration::from_secs(3600);

const KEPT: &str = "select pid from pg_stat_activity where datname = 'lockkeeper' and usename = 'lockkeeper'";

const INSIDE: &str = "select pid from pg_stat_activity where datname = 'appdb' and usename = 'lockkeeper'";

/// An agent that keeps sessions so long.
fn keeping(bed: &Bed, member: &str, fresh: Duration) -> Postgres {
    let means = Means { recent: Some(RecentSessions::fresh_for(fresh)), ..bed.means(member) };
    Postgres::new(main_database(), bed.spec.clone(), means)
}

/// Such an agent after a lockout, so the fencing table exists.
async fn with_lockout(bed: &Bed, fresh: Duration) -> (Postgres, Rollout) {
    let executor = keeping(bed, "n1", fresh);
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    (executor, rollout)
}

#[tokio::test(flavor = "multi_thread")]
async fn steps_share_one_session_and_none_is_left_in_the_applications_database() {
    let bed = Bed::new();
    let (executor, mut rollout) = with_lockout(&bed, LONG).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    for step in [Do::Admit, Do::Close] {
        rollout.step(&executor, "n1", step, token(20)).await;
    }
    rollout.step(&executor, "n1", Do::Open, token(30)).await;
    let sessions = "select count(distinct backend_start), count(*) > 2 from ledger_1.audit where idx > 14";
    assert_eq!(bed.server.sql("lockkeeper", sessions), "1|t");
    let ours = "select datname, state from pg_stat_activity where usename = 'lockkeeper'";
    wait_for("one idle session is left", || bed.server.sql("postgres", ours) == "lockkeeper|idle");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_session_looks_into_the_database_until_the_upgrader_is_let_in() {
    let bed = Bed::new();
    let (executor, migrator) = (keeping(&bed, "n1", LONG), keeping(&bed, "n2", LONG));
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    wait_for("one session is left", || bed.server.sql("postgres", INSIDE).lines().count() == 1);
    let kept = bed.server.sql("postgres", INSIDE);
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    wait_for("it is the same", || bed.server.sql("postgres", INSIDE) == kept);
    rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    wait_for("the upgrader would be alone", || bed.server.sql("postgres", INSIDE).is_empty());
    migrator.watch(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    wait_for("it still would", || bed.server.sql("postgres", INSIDE).is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_was_kept_sees_what_is_written_after_the_backup() {
    let bed = Bed::new();
    let executor = keeping(&bed, "n1", LONG);
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    bed.server.sql("appdb", "delete from record where id > 300");
    let gone = "select count(*) from pg_stat_activity where datname = 'appdb' and usename = 'postgres'";
    wait_for("the writer is counted", || bed.server.sql("postgres", gone) == "0");
    let failure = act_refused(&executor, &rollout.work("n1", Do::Prove, token(13))).await;
    assert!(failure.text.contains("the backup was taken at write counter"), "{failure}");
}

#[tokio::test(flavor = "multi_thread")]
async fn no_kept_session_is_in_the_way_of_a_copy_or_a_restore() {
    let mut bed = Bed::new();
    bed.spec.backup_method = BackupMethod::Copy;
    let before = bed.server.sql("appdb", CONTENT);
    let executor = keeping(&bed, "n1", LONG);
    let mut rollout = Rollout::new("c-1");
    for (step, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", step, token(index)).await;
    }
    bed.server.sql("appdb", "delete from record where id > 300");
    rollout.step(&executor, "n1", Do::Restore, token(30)).await;
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_session_ends_by_itself_and_the_next_step_logs_in() {
    let bed = Bed::new();
    let (executor, rollout) = with_lockout(&bed, Duration::from_millis(300)).await;
    wait_for("no session is left", || bed.server.sql("postgres", KEPT).is_empty());
    bed.server.sql("postgres", "alter role lockkeeper nologin");
    let failure = act_refused(&executor, &rollout.work("n1", Do::Open, token(30))).await;
    assert!(failure.text.contains("not permitted to log in"), "{failure}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_was_restarted_fails_no_step() {
    let bed = Bed::new();
    let (executor, rollout) = with_lockout(&bed, LONG).await;
    assert_ne!(bed.server.sql("postgres", KEPT), "");
    bed.server.restart();
    executor.perform(&rollout.work("n1", Do::Open, token(30))).await.unwrap();
    assert!(bed.can_enter("app"));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_act_that_was_refused_holds_no_lock() {
    let bed = Bed::new();
    let (executor, mut rollout) = with_lockout(&bed, LONG).await;
    let kept = bed.server.sql("postgres", KEPT);
    // An old token is refused under the fencing table's lock.
    act_refused(&executor, &rollout.work("n1", Do::Open, token(3))).await;
    // The server would end it too, after some seconds, and say so.
    wait_for("its session is gone", || bed.server.sql("postgres", KEPT) != kept);
    let log = std::fs::read_to_string(bed.server.sockets().join("log")).unwrap();
    assert!(!log.contains("idle-in-transaction"), "{log}");
    rollout.step(&bed.adapter("n2"), "n2", Do::Open, token(30)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_look_that_was_given_up_while_it_waits_is_not_in_the_way_of_the_next() {
    let bed = Bed::new();
    let (executor, rollout) = with_lockout(&bed, LONG).await;
    let work = rollout.work("n1", Do::Open, token(30));
    let kept = bed.server.sql("postgres", KEPT);
    bed.server.sql("lockkeeper", "begin; lock ledger_1.door; prepare transaction 'in the way'");
    let waits = format!("{KEPT} and wait_event_type = 'Lock'");
    let waiting = async {
        while bed.server.sql("postgres", &waits).is_empty() {
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        look = executor.precheck(&work) => panic!("it has not waited: {look:?}"),
        () = waiting => {}
    }
    // This query does not read the fencing table, so only the previous one's statement could hold it up.
    assert_eq!(executor.query_value(SCHEMA).await.unwrap(), "23");
    assert_eq!(bed.server.sql("postgres", &waits), kept);
    bed.server.sql("lockkeeper", "rollback prepared 'in the way'");
}
