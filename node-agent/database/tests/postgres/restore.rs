//! Rollback after the point of no return: the verified backup takes the name, the failed database is kept and closed,
//! the fencing table continues, and only this rollout's backup is ever restored. Also the same procedure by hand.

use crate::contract::{
    cycle::upgrade,
    restore::{half_way, plan, touched},
};
use crate::engine::*;
use lockkeeper_agent::host::Precheck;
use lockkeeper_database::{DatabaseAdapter, dispatch::by_hand};
use secrecy::ExposeSecret;
use serde_json::Value;
use std::{
    path::PathBuf,
    process::{Command, Stdio},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

fn databases(bed: &Bed) -> String {
    bed.server.sql("postgres", "select string_agg(datname, ',' order by datname) from pg_database where datname like '%appdb%' or datname like 'lk%'")
}

#[tokio::test(flavor = "multi_thread")]
async fn a_touched_database_is_what_it_was_and_the_failed_one_is_kept() {
    let (bed, mut rollout, _set, before) = touched().await;
    let executor = bed.adapter("n1");
    rollout.step(&executor, "n1", Do::Quiet, token(31)).await;
    rollout.step(&executor, "n1", Do::LockOut, token(32)).await;
    let done = rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert!(done.evidence.contains("appdb_failed_set-7"), "{}", done.evidence);
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
    assert_eq!(bed.server.sql("appdb", "select count(*) from recent"), "100");
    assert_eq!(databases(&bed), "appdb,appdb_failed_set-7");
    let kept = "select datallowconn::text || ' ' || (select datconnlimit || ' ' || shobj_description(oid, 'pg_database')
                from pg_database where datname = 'appdb') from pg_database where datname = 'appdb_failed_set-7'";
    assert_eq!(bed.server.sql("postgres", kept), "false 70 the application");
    assert!(!bed.can_enter("app"), "the door is still shut");
    // Said again, as after a crash: nothing is done twice.
    let work = rollout.work("n1", Do::Restore, token(33));
    executor.perform(&work).await.unwrap();
    assert!(matches!(executor.precheck(&work).await, Precheck::AlreadyDone(_)));
    assert_eq!(databases(&bed), "appdb,appdb_failed_set-7");
    // The stored token was raised: an executor that slept through it can neither unlock nor restore.
    for what in [Do::Open, Do::Restore] {
        assert_eq!(
            act_refused(&executor, &rollout.work("n1", what, token(32))).await.code,
            "LK5201",
            "{what:?}"
        );
    }
    rollout.step(&executor, "n1", Do::Open, token(34)).await;
    assert!(bed.can_enter("app") && bed.can_enter("reporting"));
    let inside = "select count(*) from pg_stat_activity where usename in ('app', 'reporting')";
    wait_for("both have left", || bed.server.sql("postgres", inside) == "0");
    assert_eq!(executor.facts(SCHEMA).await.unwrap().schema, "23");
    // Another restore of the same set keeps the second failed database beside the first.
    bed.server.sql("appdb", "update metadata set value = '25' where name = 'schema_version'");
    rollout.step(&executor, "n1", Do::LockOut, token(40)).await;
    rollout.step(&executor, "n1", Do::Restore, token(41)).await;
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
    assert_eq!(databases(&bed), "appdb,appdb_failed_set-7,appdb_failed_set-7_2");
}

/// A declared session stays all the while, and whoever ended it finds it there again.
#[tokio::test(flavor = "multi_thread")]
async fn a_monitor_that_comes_back_is_not_in_the_way_of_the_names() {
    let (bed, mut rollout, _set, before) = touched().await;
    let over = Arc::new(AtomicBool::new(false));
    let monitor = std::thread::spawn({
        let (over, mut psql) = (over.clone(), bed.server.psql("postgres", "appdb"));
        psql.args(["-q", "-c", "select pg_sleep(600)"]).stdout(Stdio::null()).stderr(Stdio::null());
        move || {
            while !over.load(Ordering::Relaxed) {
                psql.status().unwrap();
            }
        }
    });
    let inside = "from pg_stat_activity where datname = 'appdb' and backend_type = 'client backend'";
    let is_there = || bed.server.sql("postgres", &format!("select count(*) {inside}")) != "0";
    wait_for("the monitor is there", is_there);
    let executor = bed.adapter("n1");
    for (what, index) in [(Do::Quiet, 31), (Do::LockOut, 32), (Do::Restore, 33)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    assert_eq!(databases(&bed), "appdb,appdb_failed_set-7");
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
    wait_for("the monitor is back", is_there);
    over.store(true, Ordering::Relaxed);
    wait_for("the monitor ends", || {
        bed.server.sql("postgres", &format!("select count(pg_terminate_backend(pid)) {inside}"));
        monitor.is_finished()
    });
}

/// Between two attempts: the backup is restored, reads as before, and another node migrates it, with no unlock in between.
#[tokio::test(flavor = "multi_thread")]
async fn after_the_set_is_back_another_grant_upgrades_it() {
    let (bed, mut rollout, _set, _before) = touched().await;
    let executor = bed.adapter("n1");
    let captured = rollout.captured.clone();
    rollout.inputs.insert("schema.main.query".into(), SCHEMA.into());
    for (what, index) in [(Do::Quiet, 31), (Do::LockOut, 32)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
    let restored = rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert_eq!(restored.outputs["judge.main"], "23", "{}", restored.evidence);
    assert!(!bed.can_enter("app"));
    let mut rollout = rollout.granted("n3", token(40));
    let migrator = bed.adapter("n3");
    rollout.step(&migrator, "n3", Do::CreateLogin, token(40)).await;
    // The restore raised the stored token, so the lost migrating node stays out, whatever wakes up.
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await.code, "LK5201");
    rollout.step(&executor, "n1", Do::Admit, token(40)).await;
    upgrade(&migrator, &rollout.work("n3", Do::CreateLogin, token(40))).await;
    let closed = rollout.step(&executor, "n1", Do::Close, token(40)).await;
    assert_eq!(closed.outputs["judge.main"], "26");
    assert!(!bed.can_enter("app"), "the door was shut all the time");
    rollout.captured = captured;
    let opened = rollout.step(&executor, "n1", Do::Open, token(50)).await;
    assert_eq!(opened.read_back, rollout.captured);
    assert!(bed.can_enter("app") && bed.can_enter("reporting"));
    assert_eq!(databases(&bed), "appdb,appdb_failed_set-7");
}

/// The next lockout counts what the application wrote after the unlock.
#[tokio::test(flavor = "multi_thread")]
async fn rows_written_since_the_unlock_are_counted() {
    let (bed, mut rollout, _set, _before) = touched().await;
    let executor = bed.adapter("n1");
    let before = rollout.clone().step(&executor, "n1", Do::Quiet, token(30)).await;
    assert!(before.outputs.is_empty(), "nothing to compare with: {before:?}");
    rollout.step(&executor, "n1", Do::Open, token(31)).await;
    let none = rollout.clone().step(&executor, "n1", Do::Quiet, token(32)).await;
    assert_eq!(none.outputs["loss.main"], "0");
    bed.server.sql("appdb", "insert into record (body) select 'new' from generate_series(1, 17)");
    let some = rollout.clone().step(&executor, "n1", Do::Quiet, token(33)).await;
    assert_eq!(some.outputs["loss.main"], "17");
    bed.server.sql("appdb", "select pg_stat_reset()");
    let unknown = rollout.step(&executor, "n1", Do::Quiet, token(34)).await;
    assert_eq!(unknown.outputs["loss.main"], "uncounted");
}

/// Pastes a line of the sheet into a shell where the password is known. Those with `#` are for the reader.
fn paste(line: &str) {
    if line.starts_with('#') {
        return;
    }
    let mut shell = Command::new("sh");
    shell.args(["-c", line]).env_clear().env("PATH", format!("{}:/usr/bin:/bin", bin().display()));
    let output = shell.env("PGPASSWORD", "lockkeeper-secret").stdin(Stdio::null()).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
}

/// No adapter acts after the migration broke: what `emergency show` prints is enough.
#[tokio::test(flavor = "multi_thread")]
async fn the_lines_of_the_sheet_alone_bring_a_touched_database_back() {
    let (bed, rollout, set, before) = half_way().await;
    let values =
        bed.adapter("n2").migration_values(&rollout.work("n2", Do::CreateLogin, token(20))).await.unwrap();
    let migrator = |sql: &str| {
        let mut psql = bed.server.psql("lk_main_1_20", "appdb");
        psql.env("PGPASSWORD", values["credential.password"].expose_secret()).args(["-c", sql]);
        psql.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
    };
    let mut lost = migrator("select pg_sleep(600)");
    let there = "select count(*) from pg_stat_activity where usename = 'lk_main_1_20'";
    wait_for("the holder works", || bed.server.sql("postgres", there) == "1");

    let plan = plan(&bed.spec);
    for line in by_hand::lock_out_migration(&plan, &main_database(), token(20)) {
        paste(&line);
    }
    wait_for("the holder's session ends", || lost.try_wait().unwrap().is_some());
    assert!(!migrator("select 1").wait().unwrap().success(), "the holder is out");

    let manifest: Value = serde_json::from_slice(&std::fs::read(set.join("manifest.json")).unwrap()).unwrap();
    for mut line in by_hand::restore(&plan, &main_database(), set.to_str().unwrap()) {
        // What the lines leave to the reader, from where they say.
        if line.contains("create database") {
            for word in ["OWNER", "ENCODING", "COLLATE", "CTYPE"] {
                assert!(line.contains(word), "{word} is not asked for: {line}");
                line = line.replace(word, manifest["make"][word.to_lowercase()].as_str().unwrap());
            }
        }
        if line.contains("each statement under \"properties\"") {
            for statement in manifest["properties"].as_array().unwrap() {
                let statement = statement.as_str().unwrap().replace("{database}", "appdb_restored");
                bed.server.sql("postgres", &statement);
            }
        }
        paste(&line);
    }
    assert_eq!(databases(&bed), "appdb,appdb_failed");
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
    assert_eq!(bed.server.sql("appdb", "show work_mem"), "5MB");
    assert!(!bed.can_enter("app"), "the door is still shut");

    for line in by_hand::open(&plan, &main_database(), rollout.captured.as_deref()) {
        paste(&line);
    }
    let asked =
        bed.server.psql("app", "appdb").args(["-Atc", "select count(*) from record"]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&asked.stdout).trim(), "500", "the application works again");
    assert!(bed.can_enter("reporting"));
    assert!(!migrator("select 1").wait().unwrap().success(), "the holder stays out");
}

/// Objects that every version of the server prints in the same words.
const STEADY: &str = "
    set role appowner;
    create type mood as enum ('calm', 'storm');
    create sequence number start 7;
    create table record (id int default nextval('number') check (id > 0), m mood default 'calm', x float8, gone int);
    alter table record drop column gone;
    create index record_x on record (x);
    insert into record (x) select n / 7.0 from generate_series(1, 50) n;
    create function twice(n int) returns int language sql immutable as 'select n * 2';
    comment on table record is 'what users keep';
    grant select on record to reporting;
    select lo_from_bytea(4711, decode(repeat('00ff', 3000), 'hex'))";

/// Agents are upgraded while a rollout is under way: the set and its proof were made by the build before.
#[tokio::test(flavor = "multi_thread")]
async fn a_proof_of_the_first_builds_still_leads_back() {
    leads_back(None).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_proof_of_0_2_0_still_leads_back() {
    leads_back(Some("dafd9c0e58a4e405392874ae51fe2d2d")).await;
}

/// With what those releases wrote for this very database. Only 0.2.0 said what is `inside`.
async fn leads_back(inside: Option<&str>) {
    let bed = Bed::empty();
    for sql in ["drop database appdb", "create database appdb owner appowner"] {
        bed.server.sql("postgres", sql);
    }
    bed.server.sql("appdb", STEADY);
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    let file = PathBuf::from(&done.outputs["backup.main.set"]).join("proof.json");
    let mut proof: Value = serde_json::from_slice(&std::fs::read(&file).unwrap()).unwrap();
    proof["content"] = "106dde50e02afdfd4c85952bea191dba".into();
    assert!(proof.as_object_mut().unwrap().remove("reprinted").is_some());
    if let Some(inside) = inside {
        proof["reprinted"] = serde_json::json!({ "copy": inside, "live": inside });
    }
    std::fs::write(&file, serde_json::to_vec(&proof).unwrap()).unwrap();
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    bed.server.sql("appdb", "delete from record");
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    assert_eq!(bed.server.sql("appdb", "select count(*) from record"), "50");
}

/// Another agent tries whether an upgrade's login gets in, at the moment in which this one reads the database.
#[tokio::test(flavor = "multi_thread")]
async fn the_login_of_a_check_is_no_part_of_a_backup() {
    let bed = Bed::new();
    bed.server.sql(
        "postgres",
        "create role lk_main_0_7; comment on role lk_main_0_7 is 'lockkeeper check 99999999999';
         alter role lk_main_0_7 in database appdb set role to appowner; grant connect on database appdb to lk_main_0_7",
    );
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    bed.server.sql("postgres", "revoke connect on database appdb from lk_main_0_7; drop role lk_main_0_7");
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    let set = PathBuf::from(&done.outputs["backup.main.set"]);
    let manifest = std::fs::read_to_string(set.join("manifest.json")).unwrap();
    assert!(manifest.contains("grant CONNECT") && !manifest.contains("lk_main_0_7"), "{manifest}");
}
