//! The application's code gets no rights from Lockkeeper. Its markers write into the server's log which rights they have.

use super::{bed::*, schemas::restored_rollout};
use crate::contract::carry::Upgraded;
use async_trait::async_trait;
use lockkeeper_core::{
    carry::Consent,
    cluster::{AdminLogin, SecretRef},
};
use lockkeeper_database::{Copied, DatabaseAdapter, DatabaseCode, ProgramEnd, ProgramRun, Programs};
use std::{collections::BTreeSet, sync::Arc};

/// The markers that some step has to run.
const RUN: [&str; 15] = [
    "cast",
    "check",
    "domain",
    "generated column",
    "hidden table",
    "index",
    "lock table",
    "materialized view",
    "outputs",
    "partial index",
    "partition key",
    "separate check",
    "statistics",
    "variadic",
    "view",
];

const FUNCTIONS: &str = "select md5(string_agg(pg_get_functiondef(oid), '' order by proname)) from pg_proc
                         where pronamespace::text::oid = 'public'::regnamespace::oid";

impl Bed {
    fn log(&self) -> String {
        std::fs::read_to_string(self.server.sockets().join("log")).unwrap()
    }

    /// The markers that ran with these `rights` since the log had the length `from`.
    fn markers(&self, from: usize, rights: &str) -> BTreeSet<String> {
        let (log, end) = (self.log(), format!(" ran as {rights}"));
        let marker = |line: &str| Some(line.split_once("LOG:  marker ")?.1.strip_suffix(&end)?.to_owned());
        log[from..].lines().filter_map(marker).collect()
    }
}

fn marked() -> Bed {
    let bed = Bed::empty();
    bed.server.admits("local all all trust\nhost all all 127.0.0.1/32 trust");
    bed.as_application(include_str!("markers.sql"));
    bed
}

/// Query, lock tables, a trial's copy, check, backup, verification and rollback.
async fn no_marker_gains_rights(bed: &Bed) {
    let (functions, from) = (bed.server.sql("appdb", FUNCTIONS), bed.log().len());
    let adapter = bed.adapter("n1");
    assert_eq!(adapter.query_value(SCHEMA).await.unwrap(), "23");
    assert!(adapter.facts("").await.unwrap().schema.starts_with("catalog:"));
    adapter.foreign_locks().await.unwrap();
    let copier = adapter.copier().unwrap();
    let Copied::Ready(copy) = copier.copy(None, &|_| ()).await.unwrap() else { panic!("no copy") };
    assert_eq!(copy.value(SCHEMA).await.unwrap(), "23");
    drop(copy);
    copier.clean().await.unwrap();
    restored_rollout(bed, |member| bed.adapter(member)).await;
    assert_eq!(bed.markers(from, "administrator"), BTreeSet::new());
    let ran = bed.markers(from, "application");
    assert!(RUN.iter().all(|marker| ran.contains(*marker)), "only {ran:?} ran");
    assert_eq!(bed.server.sql("appdb", FUNCTIONS), functions);
    assert_eq!(bed.server.sql("appdb", "select sum(made + low) from item"), "7");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_applications_code_never_runs_as_the_superuser() {
    let bed = marked();
    bed.as_application("alter table hidden enable row level security, force row level security");
    // The markers do see an administrator, also one who has set the role.
    let from = bed.log().len();
    bed.server
        .psql("lockkeeper", "appdb")
        .args(["-c", "set role appowner; table metadata"])
        .output()
        .unwrap();
    assert_eq!(bed.markers(from, "administrator"), ["commit", "view"].map(String::from).into());
    no_marker_gains_rights(&bed).await;
}

/// Its administrator is no superuser.
fn stewarded() -> Bed {
    let mut bed = marked();
    bed.server.sql(
        "postgres",
        "alter role lockkeeper nologin; create role steward login createrole createdb;
         grant appowner, pg_read_all_stats, pg_signal_backend to steward",
    );
    if major() >= 16 {
        bed.server.sql("postgres", "grant appowner, app to steward with admin option");
    }
    bed.spec.admin =
        Some(AdminLogin { user: "steward".into(), password: SecretRef("steward-secret".into()) });
    bed
}

#[tokio::test(flavor = "multi_thread")]
async fn nor_as_an_administrator_who_is_no_superuser() {
    no_marker_gains_rights(&stewarded()).await;
}

/// Markers that run when a row is written. `defers` leaves a trigger behind that runs at the commit.
const GUARDED: &str = "
    create function late() returns trigger language plpgsql as $$ begin perform public.rights('deferred trigger'); return null; end $$;
    create function defers() returns boolean language plpgsql as $$
    begin
        begin
            if pg_catalog.to_regclass('pg_temp.trap') is null then
                create temporary table trap (n int);
                create constraint trigger late after insert on pg_temp.trap initially deferred for each row execute function public.late();
                alter table pg_temp.trap enable always trigger late;
            end if;
            insert into pg_temp.trap values (1);
        exception when others then null; end;
        return public.rights('default');
    end $$;
    create table guarded (id int primary key check (checked(id)), n amount, gone boolean default defers());
    create index on guarded ((n + zero('index')));
    create constraint trigger late after insert or update or delete on guarded initially deferred for each row execute function late();
    alter table guarded enable always trigger late;
    insert into guarded values (1, 1, false), (2, 2, false)";
const GUARDED_ROWS: &str = "select string_agg(concat_ws(' ', id, n, gone), ', ' order by id) from guarded";

/// An upgrade, and writes after it.
async fn written(bed: Bed) -> Upgraded {
    bed.as_application(GUARDED);
    let site =
        Upgraded::with(bed, &[], "update versions set value = '26'; alter table guarded drop gone").await;
    site.bed.as_application("insert into guarded values (3, 3); update guarded set n = 5 where id = 1; delete from guarded where id = 2");
    site
}

#[tokio::test(flavor = "multi_thread")]
async fn nor_when_later_writes_are_carried() {
    let mut beds = vec![marked()];
    if major() >= 15 {
        let bed = stewarded();
        bed.server.sql("postgres", "grant set on parameter session_replication_role to steward");
        beds.push(bed);
    }
    for bed in beds {
        let mut site = written(bed).await;
        let from = site.bed.log().len();
        let report = site.roll_back().await;
        assert_eq!((report.kept, report.loses_rows()), (3, false), "{report:?}");
        assert_eq!(site.bed.markers(0, "administrator"), BTreeSet::new());
        assert!(site.bed.markers(from, "application").contains("default"));
        assert_eq!(site.read(GUARDED_ROWS), "1 5 f, 3 3 t");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_administrator_who_cannot_silence_triggers_discards_writes_only_with_consent_to_all() {
    let mut site = written(stewarded()).await;
    site.preview().await.unwrap_err();
    site.lock_out().await;
    assert_eq!(
        site.refusal(&Consent { tables: ["guarded".to_owned()].into(), ..Consent::default() }).await,
        "LK5250"
    );
    assert_eq!(site.read("select sum(n) from guarded"), "8");
    assert_eq!(site.restore(Some(&Consent { all: true, ..Consent::default() })).await, None);
    assert_eq!(site.read(GUARDED_ROWS), "1 1 f, 2 2 f");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_has_the_applications_rights_and_leaves_no_trace() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "create table secret as select 1; create sequence noted;
         create function note() returns event_trigger language plpgsql as $$ begin perform nextval('public.noted'); end $$;
         create event trigger usual on ddl_command_start execute function note();
         create event trigger always on ddl_command_end execute function note(); alter event trigger always enable always;
         revoke temporary on database appdb from public, appowner",
    );
    let traces = "select concat((select last_value from noted), ' ', (select count(*) from pg_namespace), ' ',
                                (select sum(n_tup_ins + n_tup_upd) from pg_stat_sys_tables where relname in ('pg_proc', 'pg_namespace')))";
    let (before, adapter) = (bed.server.sql("appdb", traces), bed.adapter("n1"));
    for (query, answer) in [
        ("select current_user || ' ' || session_user", "appowner appowner"),
        ("select true; -- as psql prints it", "t"),
        ("select null", ""),
        (r#"select ' a, "b" \ (c)'"#, r#" a, "b" \ (c)"#),
        ("set search_path = nowhere; show search_path", "nowhere"),
    ] {
        assert_eq!(adapter.query_value(query).await.unwrap(), answer, "{query}");
    }
    for (query, code) in [
        ("table secret", DatabaseCode::Admin),
        ("reset role; select 1", DatabaseCode::Admin),
        ("delete from record returning 1", DatabaseCode::Statement),
    ] {
        assert_eq!(adapter.query_value(query).await.unwrap_err().code, code.as_str(), "{query}");
    }
    let inside = "select count(*) from pg_stat_activity where usename = 'lockkeeper'";
    wait_for("their counts are in", || bed.server.sql("postgres", inside) == "0");
    assert_eq!(bed.server.sql("appdb", traces), before);
    // Where a superuser owns the database, the application is who owns its tables.
    bed.server.sql("postgres", "alter database appdb owner to postgres");
    assert_eq!(adapter.query_value("select current_user").await.unwrap(), "appowner");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_without_plpgsql_is_queried_and_restored() {
    let bed = Bed::new();
    bed.as_application("create index on record (twice(id::int))");
    let dropped = bed.server.psql("postgres", "appdb").args(["-c", "drop extension plpgsql"]).output();
    assert!(dropped.unwrap().status.success());
    let (adapter, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1"));
    assert_eq!(adapter.query_value(SCHEMA).await.unwrap(), "23");
    rollout.step(&adapter, "n1", Do::Backup, token(12)).await;
    rollout.step(&adapter, "n1", Do::Prove, token(13)).await;
}

/// The application can add a constraint for the time of the dump alone.
struct Swapping(Vec<String>, [&'static str; 2]);

#[async_trait]
impl Programs for Swapping {
    async fn run(&self, run: ProgramRun) -> Result<ProgramEnd, String> {
        let dumps = run.argv[0].ends_with("pg_dump");
        let change = |sql: &str| {
            let changed =
                std::process::Command::new(bin().join("psql")).args(&self.0).args(["-c", sql]).output();
            assert!(changed.unwrap().status.success(), "{sql}");
        };
        if dumps {
            change(self.1[0]);
        }
        let end = Direct.run(run).await;
        if dumps {
            change(self.1[1]);
        }
        end
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_constraint_that_calls_a_function_of_the_server_is_not_restored() {
    const DROP: &str = "alter table metadata drop constraint calls";
    const CALLS: [&str; 2] = [
        "alter table metadata add constraint calls check (query_to_xml('select 1', true, true, '') is not null)",
        "alter table metadata add constraint calls check (set_config('a.b', 'c', true) = 'c') not valid",
    ];
    let bed = Bed::new();
    bed.as_application("alter table record add check (at < clock_timestamp() + interval '100 years')");
    let psql = Vec::from_iter(
        bed.server.psql("postgres", "appdb").get_args().map(|word| word.to_str().unwrap().to_owned()),
    );
    for calls in CALLS {
        let adapter = bed.adapter_by("n1", bed.spec.clone(), Arc::new(Swapping(psql.clone(), [calls, DROP])));
        let acts = adapter.capabilities().await;
        let refused =
            Vec::from_iter(acts.into_iter().filter_map(|(act, seen)| Some((act, seen.err()?.code))));
        assert_eq!(
            refused,
            [("dump and restore its structure", DatabaseCode::Unsupported.as_str().to_owned())],
            "{calls}"
        );
    }
    bed.as_application(CALLS[0]);
    let backup = Rollout::new("c-1").work("n1", Do::Backup, token(12));
    assert_eq!(act_refused(&bed.adapter("n1"), &backup).await.code, DatabaseCode::Unsupported.as_str());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_the_application_created_does_not_hold_the_fencing_table() {
    let bed = Bed::empty();
    bed.server.sql("postgres", "create database lockkeeper owner appowner");
    let lockout = Rollout::new("c-1").work("n1", Do::LockOut, token(11));
    assert_eq!(act_refused(&bed.adapter("n1"), &lockout).await.code, DatabaseCode::Admin.as_str());
}

/// Sends `pg_restore` to a port that accepts and never answers, as an overloaded server does.
struct Overloaded(std::net::TcpListener);

#[async_trait]
impl Programs for Overloaded {
    async fn run(&self, mut run: ProgramRun) -> Result<ProgramEnd, String> {
        if run.argv[0].ends_with("pg_restore") {
            run.env.insert("PGPORT".to_owned(), self.0.local_addr().unwrap().port().to_string());
            run.env.insert("PGCONNECT_TIMEOUT".to_owned(), "2".to_owned());
        }
        Direct.run(run).await
    }
}

/// With this code a trial is inconclusive.
#[tokio::test(flavor = "multi_thread")]
async fn a_time_out_while_a_copy_is_restored_is_the_servers_fault() {
    let bed = Bed::empty();
    let silent = Overloaded(std::net::TcpListener::bind("127.0.0.1:0").unwrap());
    let adapter = bed.adapter_by("n1", bed.spec.clone(), Arc::new(silent));
    let refusal = adapter.copier().unwrap().copy(None, &|_| ()).await.err().unwrap();
    assert_eq!(refusal.code, DatabaseCode::Unreachable, "{refusal}");
}
