//! Twins, races for the lock, and lists of servers.

use super::bed::*;
use lockkeeper_core::cluster::DatabaseSpec;
use lockkeeper_database::DatabaseAdapter;
use std::process::Stdio;

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_of_the_servers_files_is_a_twin() {
    let mut bed = Bed::new();
    Rollout::new("c-1").step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    let copy = Server::copy_of(&mut bed.server);
    let mut spec = bed.spec.clone();
    spec.instances = vec![format!("127.0.0.1:{}", copy.port)];
    let adapter = bed.adapter_for("n1", spec);
    let work = Rollout::new("c-1").work("n1", Do::Open, token(15));
    assert_eq!(refused(&adapter, &work).await, "LK5204");
    assert_eq!(act_refused(&adapter, &work).await.code, "LK5204");
    assert_eq!(adapter.before_start("").await.unwrap_err().code, "LK5204");
}

/// An executor that froze inside an act loses its connection, and with it the lock.
#[tokio::test(flavor = "multi_thread")]
async fn who_holds_the_lock_for_too_long_is_waited_for_and_no_longer() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    let mut keeper = bed
        .server
        .client("lockkeeper", "")
        .args(["-e", "select get_lock('lockkeeper', 0); select sleep(600)"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    wait_for("the lock is held", || {
        bed.server.sql("", "select is_used_lock('lockkeeper') is not null") == "1"
    });
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Open, token(15))).await.code, "LK5231");
    bed.server.sql("", "kill user lockkeeper");
    keeper.wait().unwrap();
    rollout.step(&executor, "n1", Do::Open, token(15)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_instance_and_a_replica_are_refused() {
    let bed = Bed::new();
    let instances = vec![bed.spec.instances[0].clone(), "127.0.0.1:1".into()];
    let two = bed.adapter_for("n1", DatabaseSpec { instances, ..bed.spec.clone() });
    assert_eq!(two.facts(SCHEMA).await.unwrap_err().code, "LK5228");
    // A replica takes no writes, and its accounts are its primary's.
    bed.server.sql("", "set global read_only = on");
    assert_eq!(bed.adapter("n1").facts(SCHEMA).await.unwrap_err().code, "LK5216");
}
