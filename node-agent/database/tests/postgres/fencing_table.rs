//! Twins, races for the lock, and lists of servers.

use super::bed::*;
use lockkeeper_agent::host::Precheck;
use lockkeeper_core::cluster::DatabaseSpec;
use lockkeeper_database::DatabaseAdapter;

#[tokio::test(flavor = "multi_thread")]
async fn a_physical_copy_of_the_server_is_a_twin() {
    let bed = Bed::new();
    let mut rollout = Rollout::new("c-1");
    rollout.step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    bed.server.stop();
    let copy = Server::copy_of(&bed.server);
    let mut spec = bed.spec.clone();
    spec.instances = vec![format!("127.0.0.1:{}", copy.port)];
    let twin = bed.adapter_for("n1", spec);
    for what in [Do::Quiet, Do::LockOut, Do::Open] {
        let Precheck::Blocked(blocked) = twin.precheck(&rollout.work("n1", what, token(15))).await else {
            panic!("{what:?} was not blocked")
        };
        assert_eq!(blocked.code, "LK5204", "{what:?}: {}", blocked.text);
    }
    let work = rollout.work("n1", Do::Open, token(15));
    assert_eq!(act_refused(&twin, &work).await.code, "LK5204");
}

/// Two executors lock the database at once, on a server without a fencing table: one follows the other, and
/// they never interleave.
#[tokio::test(flavor = "multi_thread")]
async fn two_executors_at_once_leave_one_lockout() {
    let bed = Bed::new();
    let (first, second) = (bed.adapter("n1"), bed.adapter("n3"));
    let rollout = Rollout::new("c-1");
    let (low, high) =
        (rollout.work("n1", Do::LockOut, token(14)), rollout.work("n3", Do::LockOut, token(15)));
    let (a, b) = tokio::join!(first.perform(&low), second.perform(&high));
    assert!(b.is_ok(), "{b:?}");
    assert!(
        a.as_ref().is_ok_and(|()| true) || a.as_ref().is_err_and(|failure| failure.code == "LK5201"),
        "{a:?}"
    );
    let lockouts = "select string_agg(idx || ' ' || state || ' ' || captured, ';') from ledger_1.door";
    assert_eq!(
        bed.server.sql("lockkeeper", lockouts),
        r#"15 shut {"connect":["appowner","public"],"template":false}"#
    );
}

/// The wait for the fencing table's lock has a limit.
#[tokio::test(flavor = "multi_thread")]
async fn a_lock_that_is_never_let_go_has_a_code() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    let mut keeper = bed
        .server
        .psql("lockkeeper", "lockkeeper")
        .args(["-c", "begin; select 1 from ledger_1.target for update; select pg_sleep(600)"])
        .stdout(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let asleep =
        "select count(*) from pg_stat_activity where datname = 'lockkeeper' and query like '%pg_sleep%'";
    wait_for("the lock is kept", || bed.server.sql("postgres", asleep) == "1");
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Open, token(15))).await.code, "LK5231");
    keeper.kill().unwrap();
    keeper.wait().unwrap();
    bed.server.sql("postgres", "select pg_terminate_backend(pid) from pg_stat_activity where query like '%pg_sleep%' and pid <> pg_backend_pid()");
    rollout.step(&executor, "n1", Do::Open, token(15)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_primary_may_be_listed_twice_but_two_are_refused() {
    let (bed, other) = (Bed::new(), Bed::new());
    let with = async |second: &Bed| {
        let instances = [bed.spec.instances.clone(), second.spec.instances.clone()].concat();
        bed.adapter_for("n1", DatabaseSpec { instances, ..bed.spec.clone() }).facts(SCHEMA).await
    };
    with(&bed).await.unwrap();
    assert_eq!(with(&other).await.unwrap_err().code, "LK5216");
}
