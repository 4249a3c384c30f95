//! What `check` says about replication other than Galera's.

use super::bed::*;
use lockkeeper_agent::host::Failure;
use lockkeeper_database::DatabaseAdapter;

async fn last_check(bed: &Bed) -> Result<String, Failure> {
    bed.adapter("n1").own_capabilities().await.pop().unwrap().1
}

#[tokio::test(flavor = "multi_thread")]
async fn a_source_is_served_and_its_writable_replica_is_refused() {
    let [source, replica] = ["--server-id=1", "--server-id=2"].map(|id| Bed::with(&["--log-bin=bin", id]));
    source.server.sql("", "flush binary logs");
    let logs = source.server.sql("", "show binary logs");
    let file = logs.lines().last().unwrap().split('\t').next().unwrap();
    let link = format!(
        "master_host = '127.0.0.1', master_port = {}, master_user = 'lockkeeper', master_password = 'lockkeeper-secret', \
         master_log_file = '{file}', master_log_pos = 4; start replica",
        source.server.port
    );
    let mysql = format!(
        "change replication source to get_source_public_key = 1, {}",
        link.replace("master_", "source_")
    );
    replica.server.sql("", &pick(format!("change master to {link}"), mysql));
    wait_for("it is connected", || source.server.sql("", "show processlist").contains("Binlog Dump"));
    assert_eq!(last_check(&replica).await.unwrap_err().code, "LK5228");
    let told = last_check(&source).await.unwrap();
    assert!(told.contains("replicas at 127.0.0.1"), "{told}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by tests/mysql"]
async fn group_replication_is_refused_and_still_read() {
    let port = lockkeeper_kit::ports::free();
    let bed = Bed::with(&[
        "--gtid-mode=ON",
        "--enforce-gtid-consistency=ON",
        "--report-host=127.0.0.1",
        "--plugin-load-add=group_replication.so",
        "--group-replication-start-on-boot=OFF",
        "--group-replication-group-name=aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa",
        &format!("--group-replication-local-address=127.0.0.1:{port}"),
    ]);
    last_check(&bed).await.unwrap();
    bed.server.sql("", "set global group_replication_bootstrap_group = ON; start group_replication");
    wait_for("it is the primary", || bed.server.sql("", "select @@read_only") == "0");
    let failure = last_check(&bed).await.unwrap_err();
    assert!(failure.code == "LK5228" && failure.text.contains("Group Replication"), "{failure}");
    assert_eq!(bed.adapter("n1").facts(SCHEMA).await.unwrap().schema, "23");
}
