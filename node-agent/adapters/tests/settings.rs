//! Settings as steps: by plain files, and the replication of a real PostgreSQL by `deploy/replication/postgres`.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]
#![allow(dead_code, unused_imports, reason = "the helpers are those of the host's and the database's tests")]

#[path = "../../database/tests/support/steps.rs"]
mod steps;
#[path = "host/support.rs"]
mod support;

use lockkeeper_agent::host::{FactsQuery, Host, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::{DatabaseName, SettingName, StepId},
    plan::{
        Action,
        action::{CommandSpec, Probe, RunCommand, Setting},
    },
    time::Millis,
};
use lockkeeper_kit::postgres::Server;
use std::{
    collections::BTreeMap,
    fs,
    path::{Path, PathBuf},
    process::Command,
};
use steps::wait_for;
use support::{again, carry_out, command, host, script, work};

fn setting(read: CommandSpec, write: CommandSpec, value: &str) -> Setting {
    let name = SettingName::new("thing").unwrap();
    Setting {
        name,
        read,
        write,
        value: value.into(),
        before: String::new(),
        by_hand: Vec::new(),
        loses_writes: false,
        built_in: None,
    }
}

/// A setting that stands in a file.
fn in_file(file: &Path) -> Setting {
    let file = file.display();
    setting(command(&["cat", &file.to_string()]), script(&format!("echo '{{setting.value}}' >{file}")), "off")
}

fn step(id: u32, action: Action, captured: Option<&str>) -> Work {
    Work { step: StepId(id), captured: captured.map(str::to_owned), ..work(action) }
}

#[tokio::test]
async fn a_setting_is_captured_changed_and_given_back() {
    let root = tempfile::tempdir().unwrap();
    let (host, file) = (host(root.path()), root.path().join("thing"));
    let (thing, now) = (in_file(&file), || fs::read_to_string(&file).unwrap());
    fs::write(&file, "on, and more\n").unwrap();
    let change = step(1, Action::ChangeSetting(thing.clone()), None);
    assert_eq!(host.precheck(&change).await, Precheck::Ready { captured: "on, and more".into() });
    carry_out(&host, &change).await.unwrap();
    assert_eq!(now(), "off\n");
    let back = step(2, Action::RestoreSetting(thing.clone()), Some("on, and more"));
    assert_eq!(carry_out(&host, &back).await.unwrap().read_back.as_deref(), Some("on, and more"));
    assert_eq!(now(), "on, and more\n");
    // Somebody had switched it off before: that is how it stays.
    fs::write(&file, "off\n").unwrap();
    let change = step(3, Action::ChangeSetting(thing.clone()), None);
    assert!(matches!(host.precheck(&change).await, Precheck::AlreadyDone(_)));
    let back = step(4, Action::RestoreSetting(thing.clone()), None);
    assert!(matches!(host.precheck(&back).await, Precheck::AlreadyDone(_)));
    // An upgrade may have got there without a step of its own; then the plan says what it was.
    let planned = Setting { before: "old".into(), ..thing.clone() };
    carry_out(&host, &step(5, Action::RestoreSetting(planned), None)).await.unwrap();
    assert_eq!(now(), "old\n");
    let kept = carry_out(&host, &step(6, Action::KeepSetting(thing), Some("on"))).await.unwrap();
    assert_eq!((kept.evidence.as_str(), kept.read_back), ("thing stays old", None));
}

#[tokio::test]
async fn what_cannot_be_read_is_not_changed_and_what_does_not_change_is_not_done() {
    let root = tempfile::tempdir().unwrap();
    let (host, file) = (host(root.path()), root.path().join("thing"));
    fs::write(&file, "\n").unwrap();
    let change = step(1, Action::ChangeSetting(in_file(&file)), None);
    let Precheck::Unknown(why) = host.precheck(&change).await else { panic!() };
    assert!(why.contains("LK5355"), "{why}");
    fs::write(&file, "on\n").unwrap();
    let lies = Setting { write: command(&["true"]), ..in_file(&file) };
    let change = step(2, Action::ChangeSetting(lies), None);
    host.perform(&change, &|_| {}).await.unwrap();
    assert_eq!(host.postcheck(&change).await, Postcheck::NotYet("thing is on, not off".into()));
}

/// Only `sc.exe qc` has its answer read; what another program prints is the value, whatever it looks like.
#[tokio::test]
async fn the_command_and_not_the_answer_says_how_it_is_read() {
    let root = tempfile::tempdir().unwrap();
    let (host, file) = (host(root.path()), root.path().join("thing"));
    let answer =
        "[SC] QueryServiceConfig SUCCESS\n\nSERVICE_NAME: AppLog\n  TYPE : 10\n  START_TYPE : 4   DISABLED";
    fs::write(&file, format!("{answer}\n")).unwrap();
    let change = step(1, Action::ChangeSetting(in_file(&file)), None);
    assert_eq!(host.precheck(&change).await, Precheck::Ready { captured: answer.into() });
    let odd = Setting { read: command(&["echo", "sc", "qc", "AppLog"]), ..in_file(&file) };
    let Precheck::Unknown(why) = host.precheck(&step(2, Action::ChangeSetting(odd), None)).await else {
        panic!()
    };
    assert!(why.contains("LK5355") && why.contains("reported no start type"), "{why}");
}

/// Lockkeeper made room for an installer, and somebody put back what stood there.
#[tokio::test]
async fn an_installer_waits_while_a_setting_is_changed_back() {
    let root = tempfile::tempdir().unwrap();
    let (host, file, installed) =
        (host(root.path()), root.path().join("thing"), root.path().join("installed"));
    fs::write(&file, "off\n").unwrap();
    fs::write(&installed, "1.0\n").unwrap();
    let installer = Setting { value: "2.0".into(), ..in_file(&installed) };
    let install = Work { held: vec![in_file(&file)], ..step(1, Action::ChangeSetting(installer), None) };
    let ready = Precheck::Ready { captured: "1.0".into() };
    assert_eq!(host.precheck(&install).await, ready);
    fs::write(&file, "on\n").unwrap();
    let Precheck::Blocked(blocked) = host.precheck(&install).await else { panic!() };
    assert_eq!(blocked.code, "LK5356");
    assert!(blocked.text.starts_with("thing is on, not off"), "{}", blocked.text);
    assert!(blocked.remedy.contains("echo 'off'"), "{}", blocked.remedy);
    // Nobody knows, so it waits, however often it was tried.
    fs::remove_file(&file).unwrap();
    let Precheck::Blocked(blocked) = host.precheck(&install).await else { panic!() };
    assert_eq!(blocked.code, "LK5355");
    assert!(blocked.text.contains("whether thing is still off"), "{}", blocked.text);
    assert!(matches!(host.precheck(&again(&install)).await, Precheck::Blocked(_)));
    // An installer that ran took it away with the old release, and then it is in nobody's way.
    fs::write(&file, "off\n").unwrap();
    host.perform(&install, &|_| {}).await.unwrap();
    fs::remove_file(&file).unwrap();
    fs::write(&installed, "1.0\n").unwrap();
    assert_eq!(host.precheck(&again(&install)).await, ready);
    // What is installed needs no room.
    fs::write(&file, "on\n").unwrap();
    fs::write(&installed, "2.0\n").unwrap();
    assert!(matches!(host.precheck(&again(&install)).await, Precheck::AlreadyDone(_)));
}

/// It is asked before users are out, and goes on by itself when people there have let go.
#[tokio::test]
async fn a_site_that_holds_on_is_waited_for() {
    let root = tempfile::tempdir().unwrap();
    let (host, held) = (host(root.path()), root.path().join("held"));
    fs::write(&held, "site C holds on\n").unwrap();
    let ready = script(&format!("! cat {} >&2", held.display()));
    let done = vec![Probe::Command { command: ready.clone(), contains: String::new() }];
    let ask = step(1, Action::Run(RunCommand { command: ready, done, until: None, reboot: None }), None);
    let Precheck::Blocked(blocked) = host.precheck(&ask).await else { panic!() };
    assert_eq!(blocked.code, "by-hand");
    assert!(blocked.text.contains("site C holds on"), "{}", blocked.text);
    fs::remove_file(&held).unwrap();
    assert!(matches!(host.precheck(&ask).await, Precheck::AlreadyDone(_)));
}

const LINK: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/replication/postgres");

/// A publisher and its subscriber whose tables are empty, and the services that the program knows them by.
fn linked(root: &Path) -> (Server, PathBuf) {
    let (server, services) = (Server::start(), root.join("services"));
    server.sql("postgres", "alter system set wal_retrieve_retry_interval = 100");
    server.sql("postgres", "select pg_reload_conf()");
    let at = format!("host={}\nport={}\nuser=postgres\ndbname=", server.sockets().display(), server.port);
    fs::write(&services, format!("[main]\n{at}here\n[site]\n{at}there\n")).unwrap();
    for database in ["here", "there"] {
        server.sql("postgres", &format!("create database {database}"));
        server.sql(database, "create table record (id int primary key)");
    }
    server.sql("here", "create publication p for all tables");
    server.sql("here", "select pg_create_logical_replication_slot('s', 'pgoutput')");
    let (from, with) = (at.replace('\n', " "), "create_slot = false, slot_name = 's', copy_data = false");
    server
        .sql("there", &format!("create subscription s connection '{from}here' publication p with ({with})"));
    (server, services)
}

/// The shipped program: no row is lost before, while and after it is off, and a lost one is noticed.
#[tokio::test]
async fn replication_of_a_real_database_is_off_and_on_again() {
    let root = tempfile::tempdir().unwrap();
    let (server, services) = linked(root.path());
    let host = host(root.path());
    let rows = |table: &str| server.sql("there", &format!("select count(*) from {table}"));
    let link = |verb: &str| {
        let mut spec = command(&[LINK, verb, "main", "site", "s"]);
        spec.env.insert("PGSERVICEFILE".into(), services.display().to_string());
        spec
    };
    let replication = setting(link("read"), link("{setting.value}"), "off");
    let off = step(1, Action::ChangeSetting(replication.clone()), None);
    let on = |id: u32| step(id, Action::RestoreSetting(replication.clone()), Some("on"));
    // As `check` asks.
    let ready = async |limit: u64| {
        let command = CommandSpec { timeout: Millis::from_secs(limit), ..link("ready") };
        let looks = BTreeMap::from([(SettingName::new("thing").unwrap(), command)]);
        let settings = BTreeMap::from([(DatabaseName::new("site").unwrap(), looks)]);
        let query = FactsQuery { prove: Some(BTreeMap::new()), settings, ..FactsQuery::default() };
        let mut proofs = host.facts(&query).await.proofs;
        assert_eq!((proofs.len(), proofs[0].act.as_str()), (1, "check thing"));
        proofs.remove(0).seen
    };

    // A row that the subscriber refuses is on its way for ever: it has not run dry, and who waits for it is killed.
    server.sql("there", "insert into record values (1)");
    server.sql("here", "insert into record select generate_series(1, 5000)");
    let said = root.path().join("said");
    let mut waits = Command::new(LINK)
        .args(["off", "main", "site", "s"])
        .env("PGSERVICEFILE", &services)
        .stderr(fs::File::create(&said).unwrap())
        .spawn()
        .unwrap();
    wait_for("it waits", || fs::read_to_string(&said).unwrap().contains("has not yet replicated"));
    waits.kill().unwrap();
    waits.wait().unwrap();
    assert_eq!(host.precheck(&off).await, Precheck::Ready { captured: "on".into() });
    // It says so within its limit, if that is long enough for this machine to get there.
    let mut limit = 2;
    while !ready(limit).await.unwrap_err().contains("has not yet replicated") {
        limit *= 2;
        assert!(limit < 60, "it does not say what it waits for");
    }
    server.sql("there", "delete from record");
    assert_eq!(ready(60).await.unwrap(), "it is on");
    carry_out(&host, &off).await.unwrap();
    assert_eq!(rows("record"), "5000");

    // The upgrade makes a table, and the subscriber is restored, which leaves its subscription behind.
    server.sql("here", "create table made (id int primary key)");
    server.sql("here", "insert into made values (1)");
    server.sql("here", "insert into record values (5001)");
    server.sql("postgres", "alter database there rename to failed");
    server.sql("postgres", "create database there template failed");
    server.sql("there", "create table made (id int primary key)");
    assert_eq!(rows("record"), "5000");

    server.sql("there", "delete from record where id < 3");
    let lost = carry_out(&host, &on(2)).await.unwrap_err();
    assert!(lost.message().contains("record has 4999 rows and had 5000"), "{lost}");
    let Precheck::Ready { captured } = host.precheck(&on(3)).await else { panic!() };
    assert_eq!(captured, "between");
    server.sql("there", "insert into record values (1), (2)");
    carry_out(&host, &on(3)).await.unwrap();
    assert_eq!((rows("record").as_str(), rows("made").as_str()), ("5001", "1"));
}

/// A restore gives a database's name to another one, and the slot stays with the failed one.
#[test]
fn a_restored_publisher_is_followed_when_its_subscriber_holds_the_same_rows() {
    let root = tempfile::tempdir().unwrap();
    let (server, services) = linked(root.path());
    // What it says when it fails.
    let link = |verb: &str| {
        let mut program = Command::new(LINK);
        program.args([verb, "main", "site", "s"]).env("PGSERVICEFILE", &services);
        let output = program.output().unwrap();
        if output.status.success() { String::new() } else { String::from_utf8(output.stderr).unwrap() }
    };
    // The set is older than the last rows.
    let restore = |database: &str, failed: &str| {
        server.sql("postgres", &format!("alter database {database} rename to {failed}"));
        server.sql("postgres", &format!("create database {database} template {failed}"));
        server.sql("postgres", &format!("alter database {failed} allow_connections false"));
        server.sql(database, "delete from record where id > 4000");
    };
    let rows = || server.sql("there", "select count(*) from record");
    let home = || server.sql("postgres", "select database from pg_replication_slots where slot_name = 's'");

    server.sql("here", "insert into record select generate_series(1, 5000)");
    assert_eq!(link("off"), "");
    restore("here", "failed");
    restore("there", "site_failed");
    assert_eq!(link("renew"), "");
    // A service that writes before replication is on.
    server.sql("here", "insert into record values (4001)");
    assert_eq!(link("on"), "");
    assert_eq!((rows().as_str(), home().as_str()), ("4001", "here"));

    // The subscriber alone has a row that was given up; then as many rows as the publisher, but not the same.
    assert_eq!(link("off"), "");
    restore("here", "failed_again");
    for mended in ["delete from record where id = 1", "update record set id = 1 where id = 4001"] {
        let refused = link("on");
        assert!(
            refused.contains("other rows than these tables there: public.record (4000 rows)"),
            "{refused}"
        );
        assert_eq!(home(), "failed_again");
        server.sql("there", mended);
    }
    assert_eq!(link("on"), "");
    server.sql("here", "insert into record values (4002)");
    assert_eq!(link("ready"), "");
    assert_eq!((rows().as_str(), home().as_str()), ("4001", "here"));
}
