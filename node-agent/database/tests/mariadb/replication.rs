//! The shipped programs `deploy/replication/mariadb` and `mysql`, on a primary and its replica.

use super::bed::{Server, engine, pick};
use crate::steps::wait_for;
use std::{fs, process::Command};

const LINKS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/replication");

#[test]
fn a_replica_runs_dry_and_is_on_when_it_holds_what_its_primary_holds() {
    let home = tempfile::tempdir().unwrap();
    let files = ["primary", "replica"].map(|name| home.path().join(name));
    let gtids = pick(&[][..], &["--gtid-mode=ON", "--enforce-gtid-consistency=ON"][..]);
    let [primary, replica] = ["--server-id=1", "--server-id=2"]
        .map(|id| Server::start(&[&["--log-bin=bin", id][..], gtids].concat()));
    for (file, server) in files.iter().zip([&primary, &replica]) {
        let dba = "create user dba identified by 'dba-secret'; grant all on *.* to dba";
        server.sql("", &format!("set sql_log_bin = 0; {dba}"));
        let login = format!("host=127.0.0.1\nport={}\nuser=dba\npassword=dba-secret\n", server.port);
        fs::write(file, format!("[client]\n{login}")).unwrap();
    }
    // What it prints, or says when it fails.
    let link = |verb: &str| {
        let output = Command::new(format!("{LINKS}/{}", engine())).arg(verb).args(&files).output().unwrap();
        let text = if output.status.success() { output.stdout } else { output.stderr };
        String::from_utf8(text).unwrap().trim().to_owned()
    };
    let rows = || replica.sql("app", "select count(*) from record");
    primary.sql("", "create database app; create table app.record (id int primary key)");
    let (change, side, more) = pick(
        ("change master", "master", "master_use_gtid = slave_pos"),
        ("change replication source", "source", "source_auto_position = 1, source_ssl = 1"),
    );
    let source = format!("{side}_host = '127.0.0.1', {side}_port = {}, {more}", primary.port);
    let login = format!("{side}_user = 'dba', {side}_password = 'dba-secret'");
    replica.sql("", &format!("{change} to {source}, {login}; start replica"));
    wait_for("it replicates", || link("read") == "on");
    assert_eq!(link("ready"), "on");

    primary.sql("app", "insert into record select seq from seq_1_to_5000");
    assert_eq!(link("off"), "");
    assert_eq!((link("read").as_str(), rows().as_str()), ("off", "5000"));
    assert_eq!(link("ready"), "off");
    primary.sql("app", "insert into record values (5001)");
    assert_eq!((link("off").as_str(), rows().as_str()), ("", "5000"));

    replica.sql("app", "set sql_log_bin = 0; delete from record where id = 1");
    let lost = link("on");
    assert!(lost.contains("app.record has 5000 rows, not 5001"), "{lost}");
    assert_ne!(link("read"), "on");
    replica.sql("app", "set sql_log_bin = 0; insert into record values (1)");
    assert_eq!(link("on"), "");
    assert_eq!((link("read").as_str(), rows().as_str()), ("on", "5001"));

    // A restore beside, after which tables change places: the replica follows it like everything else.
    assert_eq!(link("off"), "");
    primary.sql("app", "create database beside; create table beside.record (id int primary key)");
    primary.sql("app", "insert into beside.record select seq from seq_1_to_4000; create database failed");
    primary.sql("app", "rename table app.record to failed.record, beside.record to app.record");
    assert_eq!(link("on"), "");
    assert_eq!((link("read").as_str(), rows().as_str()), ("on", "4000"));
}
