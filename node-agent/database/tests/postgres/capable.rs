//! `check` tries real acts: what they find, and that they leave nothing.

use super::bed::*;
use lockkeeper_core::cluster::{AdminLogin, SecretRef};
use lockkeeper_database::DatabaseAdapter;

impl Bed {
    /// Every role and database, as the catalog has them.
    pub fn everything(&self) -> String {
        self.server.sql(
            "postgres",
            "select string_agg(name, ',' order by name) from (
                 select 'role ' || rolname from pg_roles union all select 'database ' || datname from pg_database
             ) everything (name)",
        )
    }
}

/// The structure alone would come back, and no dump with rows.
#[tokio::test(flavor = "multi_thread")]
async fn a_row_that_would_not_be_taken_back_is_found_by_day() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "create table yearly (id int, year int, primary key (id, year)) partition by range (year);
         create table yearly_1 partition of yearly for values from (1) to (2000);
         create table yearly_2 partition of yearly for values from (2000) to (3000);
         create table line (id int, year int, foreign key (id, year) references yearly);
         insert into yearly values (1, 1999), (1, 2026); insert into line values (1, 1999), (1, 2026), (7, null);
         create table plan (until timestamptz constraint ahead check (until > now()), what text check (length(what) < 9));
         insert into plan values (now() + interval '1 day', 'x')",
    );
    let executor = bed.adapter("n1");
    let refused = async || {
        let acts = executor.capabilities().await;
        acts.into_iter().find_map(|(act, seen)| Some(format!("{act}: {}", seen.err()?))).unwrap_or_default()
    };
    assert_eq!(refused().await, "");
    for (broken, mended, told) in [
        (
            "set session_replication_role = replica; insert into line values (2, 2026)",
            "delete from line where id = 2",
            "foreign key line_id_year_fkey of public.line",
        ),
        (
            // As if a day had passed.
            "alter table plan drop constraint ahead; update plan set until = until - interval '2 days';
             alter table plan add constraint ahead check (until > now()) not valid;
             update pg_constraint set convalidated = true where conname = 'ahead'",
            "delete from plan",
            "check ahead of public.plan",
        ),
    ] {
        bed.server.sql("appdb", broken);
        let refused = refused().await;
        assert!(refused.contains(told) && refused.contains("backup_method"), "{refused}");
        bed.server.sql("appdb", mended);
    }
    assert_eq!(refused().await, "");
}

/// The end of a database is a checkpoint for everybody on the server.
#[tokio::test]
async fn a_check_makes_one_database_and_whoever_is_spared_makes_none() {
    let bed = Bed::new();
    bed.server.sql("postgres", "alter system set log_statement = 'ddl'");
    bed.server.sql("postgres", "select pg_reload_conf()");
    wait_for("the server to log statements", || bed.server.sql("postgres", "show log_statement") == "ddl");
    let made = || {
        let log = std::fs::read_to_string(bed.server.sockets().join("log")).unwrap();
        log.matches("statement: create database").count()
    };
    for (act, seen) in bed.adapter("n1").own_capabilities().await {
        assert!(seen.is_ok() && !act.contains("restore"), "{act}: {seen:?}");
    }
    assert_eq!(made(), 0);
    bed.adapter("n1").capabilities().await;
    assert_eq!(made(), 1);
}

#[tokio::test]
async fn each_thing_that_an_administrator_cannot_do_is_named() {
    let bed = Bed::new();
    bed.server.sql(
        "postgres",
        "create role weak login password 'weak-secret'; grant connect on database appdb to weak",
    );
    let before = bed.everything();
    let mut spec = bed.spec.clone();
    spec.admin = Some(AdminLogin { user: "weak".into(), password: SecretRef("weak-secret".into()) });
    spec.backups = "/proc/backups".into();
    let acts = bed.adapter_for("n1", spec).capabilities().await;
    let refused: Vec<(&str, String)> =
        acts.into_iter().filter_map(|(act, seen)| Some((act, seen.err()?.code))).collect();
    let wanted = [
        "rights of the login",
        "create and drop a login",
        "lock out all clients",
        "dump and restore a table",
        "dump and restore its structure",
        "disk space for two copies",
    ];
    assert_eq!(refused.iter().map(|(act, _)| *act).collect::<Vec<_>>(), wanted, "{refused:?}");
    assert_eq!(bed.everything(), before);
}

/// Every server has one, and no lockout keeps it out: its owner has to know before the outage begins.
#[tokio::test]
async fn a_superuser_that_nobody_declared_is_told_by_day() {
    let bed = Bed::new();
    let mut spec = bed.spec.clone();
    spec.infrastructure.clear();
    let acts = bed.adapter_for("n1", spec).own_capabilities().await;
    let refused: Vec<_> = acts.into_iter().filter_map(|(act, seen)| Some((act, seen.err()?))).collect();
    let [("lock out all clients", failure)] = refused.as_slice() else { panic!("{refused:?}") };
    assert!(failure.code == "LK5209" && failure.text.contains("superusers postgres"), "{failure}");
}

#[tokio::test]
async fn a_structure_that_cannot_be_restored_is_found_by_day() {
    let bed = Bed::new();
    // The index needs a function that is named without its schema, and not even the application's search path leads there.
    bed.server.sql(
        "appdb",
        "create schema far; grant usage on schema far to public; set search_path = public, far; create function far.folded(text) returns text language sql immutable as 'select upper($1)';
         create function sortable(text) returns text language sql immutable as 'select folded($1)';
         create index on record (sortable(body))",
    );
    let before = bed.everything();
    let acts = bed.adapter("n1").capabilities().await;
    let refused: Vec<_> = acts.into_iter().filter_map(|(act, seen)| Some((act, seen.err()?))).collect();
    let [("dump and restore its structure", failure)] = refused.as_slice() else { panic!("{refused:?}") };
    assert!(
        failure.code == "LK5228" && failure.text.contains("function folded(text) does not exist"),
        "{failure}"
    );
    assert_eq!(bed.everything(), before);
}
