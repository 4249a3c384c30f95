//! The temporary login migrates in the application's place, and leaves what a migration by that account would.

use super::bed::*;
use lockkeeper_core::cluster::Infrastructure;
use std::process::{Command, Stdio};

const BEFORE: &str = "create view mine as select id from record;
    create trigger last before insert on record for each row set new.body = concat(new.body, '!')";

const MIGRATION: &str = r#"
    alter view mine as select id, body from record;
    create definer = app@'%' view named as select 1 one;
    create function thrice(n int) returns int deterministic comment 'größer' return n * 3;
    create algorithm = merge view inner_view as select thrice(id) n, 'it''s \\ ü' t from record;
    create sql security invoker view a_outer as select * from inner_view;
    create trigger if not exists second before insert on record for each row precedes last set new.body = concat(new.body, 'it''s \\');
    create trigger first before insert on record for each row precedes tidy set new.body = concat('ä', new.body);
    set time_zone = '+02:00';
    create event nightly on schedule every 1 day starts '2037-01-01 03:00:00' disable do delete from part;
    set names latin1, sql_mode = 'ANSI_QUOTES,NO_BACKSLASH_ESCAPES';
    create procedure "odd name"() select '\' from "record""#;

fn client(bed: &Bed, [login, password]: &[String; 2], sql: &str) -> Command {
    let mut client = bed.server.client(login, "appdb");
    client.env("MYSQL_PWD", password).args(["-e", sql]);
    client
}

fn run(bed: &Bed, login: &[String; 2], sql: &str) {
    let ran = client(bed, login, sql).output().unwrap();
    assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
}

fn application() -> [String; 2] {
    ["app", "app-secret"].map(str::to_owned)
}

/// Every object with its definer and settings, every account, and what the objects do.
fn outcome(bed: &Bed) -> String {
    bed.server.sql("appdb", "select * from information_schema.views where table_schema = 'appdb' order by table_name;
        select name, definer, body, comment, sql_mode, character_set_client, collation_connection from mysql.proc where db = 'appdb';
        select name, definer, body, starts, status, time_zone from mysql.event;
        select trigger_name, definer, action_order, sql_mode from information_schema.triggers where trigger_schema = 'appdb' order by 3;
        select user from mysql.global_priv order by 1; select user, routine_name from mysql.procs_priv;
        insert into record (id, body) values (9000, ' x '); select body from record where id = 9000; select max(n), t from a_outer")
}

async fn migrated(bed: &Bed, sql: &str) {
    let (executor, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1").granted("n2", token(20)));
    run(bed, &rollout.admitted(&executor, &bed.adapter("n2")).await, sql);
    for (what, index) in [(Do::Close, 20), (Do::Open, 30)] {
        rollout.step(&executor, "n1", what, token(index)).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_outcome_is_that_of_a_migration_by_the_application() {
    let (by_hand, bed) = (Bed::new(), Bed::new());
    run(&by_hand, &application(), &format!("{BEFORE}; {MIGRATION}"));
    run(&bed, &application(), BEFORE);
    migrated(&bed, MIGRATION).await;
    assert_eq!(outcome(&bed), outcome(&by_hand));
}

#[tokio::test(flavor = "multi_thread")]
async fn it_reaches_the_applications_other_database() {
    let bed = Bed::new();
    bed.server.sql("elsewhere", "create table rates (n int); grant select on elsewhere.* to app@'%'");
    migrated(&bed, "create view a as select n from elsewhere.rates; create view b as select n from a").await;
    assert_eq!(
        bed.server
            .sql("", "select distinct definer from information_schema.views where table_name in ('a', 'b')"),
        "app@%"
    );
    run(&bed, &application(), "select * from b");
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_accounts_only_a_named_one_inherits() {
    for (named, definer) in [("", "lk_main_1_20@%"), ("other", "other@%")] {
        let mut bed = Bed::new();
        bed.server.sql("", "grant all on appdb.* to other@'%'");
        bed.spec.access.application = named.into();
        migrated(&bed, "create view a as select id from record").await;
        assert_eq!(
            bed.server.sql("", "select definer from information_schema.views where table_name = 'a'"),
            definer
        );
        run(&bed, &application(), "select * from a");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_start_that_will_serve_users_cannot_name_a_definer() {
    let (bed, mut rollout) = (Bed::new(), Rollout::new("c-1").granted("n2", token(20)));
    rollout.inputs.insert("stay.main.planned".into(), "true".into());
    let login = rollout.admitted(&bed.adapter("n1"), &bed.adapter("n2")).await;
    let refused = client(&bed, &login, "create definer = other@'%' view a as select 1").output().unwrap();
    assert!(String::from_utf8_lossy(&refused.stderr).contains("ERROR 1227"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_session_that_blocks_a_migration_is_named() {
    let mut bed = Bed::new();
    bed.spec.infrastructure.push(Infrastructure {
        login: "reporting".into(),
        host: String::new(),
        program: String::new(),
    });
    bed.server.sql("elsewhere", "create table record (id int primary key); insert into record values (1)");
    let (migrator, mut rollout) = (bed.adapter("n2"), Rollout::new("c-1").granted("n2", token(20)));
    let login = rollout.admitted(&bed.adapter("n1"), &migrator).await;
    let hold = |user, database| {
        let sql =
            "begin; select count(*) from record force index (primary) lock in share mode; do sleep(600)";
        let child = bed
            .server
            .client(user, database)
            .args(["-e", sql])
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let sleeps = format!(
            "select count(*) from information_schema.processlist where user = '{user}' and state = 'User sleep'"
        );
        wait_for("its lock", || bed.server.sql("", &sleeps) == "1");
        child
    };
    let mut neighbour = hold("other", "elsewhere");
    for sql in ["alter table record add more int", "update record set more = 1"] {
        let mut monitor = hold("reporting", "appdb");
        crate::lock_wait::is_named_and_ended_as_advised(
            &rollout,
            &migrator,
            &mut client(&bed, &login, sql),
            |sql| bed.server.sql("", sql),
        )
        .await;
        monitor.wait().unwrap();
    }
    assert!(neighbour.try_wait().unwrap().is_none());
    neighbour.kill().unwrap();
    neighbour.wait().unwrap();
}
