//! An executor that freezes inside an act.

use super::bed::*;
use lockkeeper_database::DatabaseAdapter;
use std::pin::pin;

/// An executor that froze inside an act holds the lock, and what it would do next is to let everybody in. The server ends its
/// connection, another one acts, and the thawed one finds nothing to go on with.
#[tokio::test(flavor = "multi_thread")]
async fn an_executor_that_froze_inside_an_act_opens_nothing_when_it_thaws() {
    let bed = Bed::new();
    let (frozen, other) = (bed.adapter("n1"), bed.adapter("n2"));
    let mut rollout = Rollout::new("c-1");
    rollout.step(&other, "n2", Do::LockOut, token(14)).await;
    let work = rollout.work("n1", Do::Open, token(15));
    let mut act = pin!(frozen.perform(&work));
    while bed.server.sql("", "select is_used_lock('lockkeeper') is not null") != "1" {
        assert!(futures::poll!(act.as_mut()).is_pending(), "it was over before it could freeze");
    }
    rollout.step(&other, "n2", Do::LockOut, token(17)).await;
    // Its session was ended. It connects again, as after a restart of the server, and finds its token stale.
    assert_eq!(act.await.unwrap_err().code, "LK5201");
    assert!(!bed.can_enter("app"));
    assert_eq!(bed.server.sql("lockkeeper", "select concat(state, ' ', idx) from door_1"), "shut 17");
}

/// So many tables change places in several statements. With a binary log they would be loaded in place.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_that_died_between_two_renames_is_finished_by_the_same_or_a_later_attempt() {
    let bed = Bed::with(&["--skip-log-bin", "--table-definition-cache=4000", "--max-allowed-packet=65536"]);
    let table =
        |n| format!("create table t{n} (id bigint primary key, foreign key (id) references record (id));");
    bed.server.sql("appdb", &String::from_iter((100..620).map(table)));
    bed.server
        .sql("appdb", "create table `line\nend\\` (id int primary key, x float) select 1 id, 1234567 x");
    let (executor, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1"));
    for (act, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&executor, "n1", act, token(index)).await;
    }
    let data = std::path::PathBuf::from(bed.server.sql("", "select @@datadir"));
    let has = |database: &str, table: &str| data.join(format!("{database}/{table}.ibd")).exists();
    let rows = |database: &str| {
        bed.server.sql(database, "select count(*) from t100 union all select count(*) from t619")
    };
    for (dying, finishing, moving_in) in [(20, 20, false), (30, 31, true)] {
        bed.server.sql("appdb", "insert into t100 values (1); insert into t619 values (1)");
        let (work, failed) =
            (rollout.work("n1", Do::Restore, token(dying)), format!("appdb__failed_1_{dying}"));
        let mut act = Box::pin(executor.perform(&work));
        std::future::poll_fn(|context| {
            if has(&failed, "t100") && has("appdb", "t100") == moving_in {
                return std::task::Poll::Ready(());
            }
            act.as_mut().poll(context).map(|ended| panic!("it was not interrupted: {ended:?}"))
        })
        .await;
        drop(act);
        assert_ne!(has("appdb", "t100"), has("appdb", "t619"));
        rollout.step(&executor, "n1", Do::Restore, token(finishing)).await;
        assert_eq!([rows("appdb"), rows(&failed)], ["0\n0", "1\n1"]);
        assert_eq!(bed.databases("lk\\_restore"), "");
    }
}
