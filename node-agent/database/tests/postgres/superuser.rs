//! The application is the server's first superuser and owns its database, as with the usual container image.

use super::relay;
use crate::{contract::other_writes::Watched, engine::*, self_test};
use lockkeeper_core::{
    cluster::BackupMethod,
    rollout::{
        assignment::SOLE_AGENT,
        other_writes::{OtherWrites, WATCH, WATCH_UNTIL_UNLOCK},
    },
};
use lockkeeper_database::{DatabaseAdapter, dispatch::by_hand};

const TABLES: &str = "
    create extension hstore; create extension dblink; create schema more; create type mood as enum ('calm');
    create type pair as (a int); create domain positive as int check (value > 0); create type span as range (subtype = int);
    create table metadata (name text primary key, value text); insert into metadata values ('schema_version', '23');
    create table record (id serial primary key, body text, tags hstore); insert into record (body) values ('one');
    create table more.part (id int generated always as identity) partition by range (id);
    create table more.part_1 partition of more.part default; create sequence free;
    create view recent as table record; select lo_from_bytea(0, 'a picture');
    create function who() returns text language sql security definer as 'select current_setting(''is_superuser'') || current_user'";

fn run(bed: &Bed, user: &str, database: &str, sql: &str) -> String {
    let ran = bed.server.psql(user, database).args(["-Atq", "-c", sql]).output().unwrap();
    assert!(ran.status.success(), "{sql}: {ran:?}");
    String::from_utf8(ran.stdout).unwrap().trim().to_owned()
}

/// No role is called `postgres`, and nothing is declared.
fn bed() -> Bed {
    let mut bed = Bed::empty();
    for sql in [
        "drop database appdb",
        "drop role app, appowner; alter role postgres rename to app; alter role app password 'app-secret'",
        "create database appdb owner app",
    ] {
        run(&bed, "lockkeeper", "postgres", sql);
    }
    run(&bed, "app", "appdb", TABLES);
    bed.spec.infrastructure.clear();
    (bed.spec.access.application, bed.spec.access.accept_sysadmin) = ("app".into(), "a test".into());
    bed
}

#[tokio::test(flavor = "multi_thread")]
async fn checks_pass_only_with_both_keys() {
    let mut bed = bed();
    let adapter = bed.adapter("n1");
    assert!(adapter.capabilities().await.iter().all(|(_, seen)| seen.is_ok()));
    adapter.enter_as_upgrader().await.unwrap().unwrap();
    assert_eq!(adapter.query_value(SCHEMA).await.unwrap(), "23");
    let mut session = bed
        .server
        .psql("app", "appdb")
        .args(["-c", SLEEP])
        .stderr(std::process::Stdio::null())
        .spawn()
        .unwrap();
    let sessions = "select count(*) from pg_stat_activity where usename = 'app' and datname = 'appdb'";
    wait_for("the session", || run(&bed, "lockkeeper", "postgres", sessions) == "1");
    let seen = adapter.foreign_locks().await.unwrap();
    assert!(seen.unstoppable.is_empty() && seen.unwatched.is_empty(), "{seen:?}");
    self_test::assert_passed(&self_test::run(&bed.spec, bin()).await);
    let mut rollout = Rollout::new("c-1");
    adapter.perform(&rollout.work("n1", Do::LockOut, token(11))).await.unwrap();
    assert!(!session.wait().unwrap().success(), "the lockout ends it");
    rollout.step(&adapter, "n1", Do::Open, token(12)).await;

    bed.spec.access.accept_sysadmin.clear();
    assert_eq!(relay::unmet(&bed).await, ["LK5209"]);
    assert_eq!(bed.adapter("n1").enter_as_upgrader().await.unwrap().unwrap_err().code, "LK5214");
}

#[tokio::test(flavor = "multi_thread")]
async fn it_is_locked_out_until_the_backup_is_restored_although_the_server_restarts() {
    for backup_method in [BackupMethod::Dump, BackupMethod::Copy] {
        let mut bed = bed();
        bed.spec.backup_method = backup_method;
        let mut site = Watched::backed_up(bed, &[WATCH, WATCH_UNTIL_UNLOCK]).await;
        site.migrate(20, "update metadata set value = '24'; create table half (); create extension file_fdw")
            .await;
        assert_eq!(
            run(
                &site.bed,
                "lockkeeper",
                "appdb",
                "select tableowner from pg_tables where tablename = 'half'"
            ),
            "app"
        );
        site.bed.server.restart();
        for (what, index) in [(Do::Close, 20), (Do::LockOut, 30), (Do::Restore, 31), (Do::Open, 32)] {
            assert!(!site.bed.can_enter("app"), "before {what:?}");
            assert_eq!(site.others(what, index).await, OtherWrites::None, "{what:?}");
        }
        assert_eq!(site.rollout.inputs["loss.main"], "0");
        assert_eq!(run(&site.bed, "app", "appdb", SCHEMA), "23");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_single_agent_closes_its_attempt_once_a_crashed_server_is_back() {
    let mut site = Watched::backed_up(bed(), &[WATCH, WATCH_UNTIL_UNLOCK]).await;
    site.rollout = site.rollout.granted("n1", token(20));
    site.step(Do::CreateLogin, 20).await;
    let adapter = site.bed.adapter("n1");
    assert_eq!(act_refused(&adapter, &site.rollout.work("n1", Do::Admit, token(20))).await.code, "LK5233");
    site.rollout.inputs.insert(SOLE_AGENT.into(), String::new());
    site.step(Do::Admit, 20).await;
    let login = credential(&adapter, &site.rollout.work("n1", Do::CreateLogin, token(20))).await;
    assert!(client(&login, "update metadata set value = '24'").output().unwrap().status.success());
    site.bed.server.stop();
    let close = site.rollout.work("n1", Do::Close, token(20));
    let (closed, ()) = tokio::join!(adapter.perform(&close), async {
        tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        site.bed.server.restart();
    });
    closed.unwrap();
    for (what, index) in [(Do::Close, 20), (Do::LockOut, 30), (Do::Restore, 31), (Do::Open, 32)] {
        assert_eq!(site.others(what, index).await, OtherWrites::None, "{what:?}");
    }
    assert_eq!(run(&site.bed, "app", "appdb", SCHEMA), "23");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_migration_that_lets_it_in_is_noticed() {
    let mut site = Watched::backed_up(bed(), &[WATCH]).await;
    site.migrate(20, "alter role app login").await;
    assert!(matches!(site.others(Do::Close, 20).await, OtherWrites::Unknown(_)));
    assert!(!site.bed.can_enter("app"));
    site.step(Do::Open, 21).await;
    assert!(site.bed.can_enter("app"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_runbook_gives_its_login_back() {
    let site = Watched::backed_up(bed(), &[]).await;
    let plan = crate::contract::restore::plan(&site.bed.spec);
    for line in by_hand::open(&plan, &main_database(), site.rollout.captured.as_deref()) {
        if line.starts_with("psql") {
            let mut shell = std::process::Command::new("sh");
            shell.args(["-c", &format!("{}/{line}", bin().display())]).env("PGPASSWORD", "lockkeeper-secret");
            assert!(shell.output().unwrap().status.success(), "{line}");
        }
    }
    assert!(site.bed.can_enter("app"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trial_changes_its_objects_without_becoming_it() {
    let bed = bed();
    let copy = relay::copied(&bed).await;
    assert!(copy.differences().iter().any(|lack| lack.contains("rights of the role app")));
    let migration = "alter table record add tag int; insert into record (body) values ('two'); alter type mood add value 'storm';
        alter type pair add attribute b int; drop domain positive; drop type span; drop view recent; alter sequence free restart;
        alter table more.part add n int; create table more.added (); create table added (); create extension pg_trgm;
        select lo_unlink(oid) from pg_largeobject_metadata; update metadata set value = '26'";
    relay::tool(&*copy, migration).await.unwrap();
    assert_eq!(copy.value(SCHEMA).await.unwrap(), "26");
    copy.admit_application();
    let who = relay::client(&*copy, ["app", "app-secret"], "select who()").await.unwrap();
    assert!(who.starts_with("offlk_trial_owner"), "{who}");
    for beyond in [
        "alter role lockkeeper nologin",
        "select pg_read_file('PG_VERSION')",
        "select dblink_connect('dbname=appdb')",
    ] {
        relay::tool(&*copy, beyond).await.unwrap_err();
    }
    let members = "select count(*) from pg_roles where rolname ~ '^lk_trial' and (rolsuper or pg_has_role(oid, 'app', 'member'))";
    assert_eq!(run(&bed, "app", "appdb", members), "0");
    assert_eq!(run(&bed, "app", "appdb", SCHEMA), "23");
    drop(copy);
    bed.adapter("n1").copier().unwrap().clean().await.unwrap();
}
