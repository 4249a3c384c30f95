//! The migration's login: what it can do, what is left of it afterwards, and that a frozen migration writes nothing.

use super::bed::*;
use crate::contract::fence::open_grant;
use lockkeeper_database::DatabaseAdapter;
use rustix::process::{Pid, Signal, kill_process};
use secrecy::ExposeSecret;
use std::{
    io::Write,
    process::{Child, Stdio},
};

/// A psql with the migration's login that is sent statements one by one.
struct Tool {
    child: Child,
}

impl Tool {
    async fn start(bed: &Bed, migrator: &dyn DatabaseAdapter, work: &lockkeeper_agent::host::Work) -> Self {
        let values = migrator.migration_values(work).await.unwrap();
        let value = |key: &str| values[&format!("credential.{key}")].expose_secret().to_owned();
        let child = bed
            .server
            .psql(&value("user"), &value("database"))
            .env("PGPASSWORD", value("password"))
            .args(["-q", "-h", &value("host"), "-p", &value("port")])
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        Self { child }
    }

    fn tell(&mut self, sql: &str) {
        // A tool whose connection was cut may have gone already; that is what the tests look for.
        let _gone = writeln!(self.child.stdin.as_mut().unwrap(), "{sql}");
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_raw(i32::try_from(self.child.id()).unwrap()).unwrap(), signal).unwrap();
    }

    fn ends(&mut self) {
        drop(self.child.stdin.take());
        wait_for("the tool ends", || self.child.try_wait().unwrap().is_some());
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        self.child.kill().unwrap();
        self.child.wait().unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_frozen_migrating_node_thawed_after_the_close_writes_nothing() {
    let bed = Bed::new();
    let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
    let mut rollout = open_grant(&bed, 20).await;
    let work = rollout.work("n2", Do::CreateLogin, token(20));
    let mut tool = Tool::start(&bed, &migrator, &work).await;
    tool.tell("create table committed (n int);");
    tool.tell(
        "begin; create table half (n int); update metadata set value = '25' where name = 'schema_version';",
    );
    let waiting = "select count(*) from pg_stat_activity where usename = 'lk_main_1_20' and state = 'idle in transaction'";
    wait_for("the tool is inside its transaction", || bed.server.sql("appdb", waiting) == "1");
    tool.signal(Signal::STOP);
    tool.tell(
        "update metadata set value = '99' where name = 'schema_version'; commit; create table late (n int);",
    );
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    // Another node migrates before the first one wakes up.
    let mut next = Rollout::new("c-1").granted("n3", token(40));
    next.step(&bed.adapter("n3"), "n3", Do::CreateLogin, token(40)).await;
    next.step(&executor, "n1", Do::Admit, token(40)).await;
    tool.signal(Signal::CONT);
    tool.ends();
    assert_eq!(bed.server.sql("appdb", SCHEMA), "23");
    let tables = "select string_agg(relname, ',' order by relname) from pg_class where relname in ('committed', 'half', 'late')";
    assert_eq!(bed.server.sql("appdb", tables), "committed");
    next.step(&executor, "n1", Do::Close, token(40)).await;
}

/// The owner may drop or rename its database from any other; so must a member of it, until it is out.
#[tokio::test(flavor = "multi_thread")]
async fn sessions_of_the_migration_end_in_every_database() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = open_grant(&bed, 20).await;
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    let mut elsewhere = bed
        .server
        .psql("lk_main_1_20", "postgres")
        .env("PGPASSWORD", values["credential.password"].expose_secret())
        .args(["-c", "select pg_sleep(600)"])
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let there = "select count(*) from pg_stat_activity where usename = 'lk_main_1_20'";
    wait_for("the session is there", || bed.server.sql("postgres", there) == "1");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    wait_for("it is ended", || elsewhere.try_wait().unwrap().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_migration_acts_as_the_owner_and_cannot_unlock() {
    let bed = Bed::new();
    let rollout = open_grant(&bed, 20).await;
    let migrator = bed.adapter("n2");
    let values = migrator.migration_values(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    let password = values["credential.password"].expose_secret().to_owned();
    let tries = |sql: &str| {
        bed.server
            .psql("lk_main_1_20", "appdb")
            .env("PGPASSWORD", &password)
            .args(["-Atqc", sql])
            .output()
            .unwrap()
    };
    assert_eq!(String::from_utf8_lossy(&tries("select current_user").stdout).trim(), "appowner");
    for forbidden in
        ["alter role app login", "create role friend login", "alter role lk_main_1_20 connection limit -1"]
    {
        assert!(!tries(forbidden).status.success(), "{forbidden}");
    }
    let fencing_table = bed
        .server
        .psql("lk_main_1_20", "lockkeeper")
        .env("PGPASSWORD", &password)
        .args(["-c", "select 1"])
        .output()
        .unwrap();
    assert!(!fencing_table.status.success(), "the holder may not enter the ledger");
    // Only the migrating node has the password: the fencing table and the server's log have the verifier at most.
    let log = std::fs::read_to_string(bed.server.sockets().join("log")).unwrap();
    assert!(!log.contains(&password));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_login_that_owns_objects_is_kept_without_log_in() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = open_grant(&bed, 20).await;
    bed.server.sql("appdb", "create table stray (n int); alter table stray owner to lk_main_1_20");
    // A schema that cannot be read does not keep the grant open; it is told and leaves no verdict.
    rollout.inputs.insert("schema.main.query".into(), "select nothing".into());
    let closed = rollout.step(&executor, "n1", Do::Close, token(20)).await;
    assert!(closed.evidence.contains("kept, cannot log in"), "{}", closed.evidence);
    assert!(closed.evidence.contains("the schema cannot be read"), "{}", closed.evidence);
    assert!(closed.outputs.is_empty());
    let member = "select pg_has_role('lk_main_1_20', 'appowner', 'MEMBER')";
    assert_eq!(bed.server.sql("postgres", member), "f");
    rollout.step(&executor, "n1", Do::Open, token(30)).await;
    assert_eq!(bed.logins(), "app,lockkeeper,postgres,reporting");
}

/// The boot guard asks while a migration has taken away what the schema's version is read from.
#[tokio::test(flavor = "multi_thread")]
async fn an_open_grant_is_seen_although_the_schema_cannot_be_read() {
    let bed = Bed::new();
    open_grant(&bed, 20).await;
    let seen = bed.adapter("n1").before_start("select version from nowhere").await.unwrap();
    assert_eq!(seen.busy.len(), 2, "the grant and the door: {:?}", seen.busy);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_owner_who_may_create_roles_is_refused() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    bed.server.sql("postgres", "alter role appowner createrole");
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5214");
}
