//! A trial whose copy lies on a second server.

use super::bed::*;
use crate::certificates::certificates;
use lockkeeper_core::cluster::{AdminLogin, BackupMethod, DatabaseTls, SecretRef, TrialServer};
use lockkeeper_database::{Copied, DatabaseAdapter as _, TrialCopy, engines::postgres::Postgres};
use secrecy::ExposeSecret as _;
use std::path::PathBuf;

/// All that a server has beside what is in its databases.
const SERVER: &str = "
    select string_agg(line, E'\\n' order by line) from (
        select 'database ' || datname || ' ' || coalesce(datacl::text, '-') as line from pg_database
        union all select 'role ' || r::text from pg_authid r
        union all select 'member ' || roleid::regrole || ' ' || member::regrole from pg_auth_members
        union all select 'setting ' || setrole || ' ' || setconfig::text from pg_db_role_setting) all_of_it";

/// It grows with every write of anybody, but not with the server's own notes in its log.
const NEXT_TRANSACTION: &str = "select pg_snapshot_xmax(pg_current_snapshot())";

/// Gives the bed's database a trial server, which has another administrator and none of its roles.
pub fn give_trial_server(bed: &mut Bed) -> Server {
    let server = Server::start();
    server.sql("postgres", "create role tester superuser login password 'tester-secret'");
    bed.spec.trial_server = Some(named(&server, "tester"));
    server
}

fn named(server: &Server, user: &str) -> TrialServer {
    let admin = AdminLogin { user: user.into(), password: SecretRef(format!("{user}-secret")) };
    TrialServer { instance: format!("127.0.0.1:{}", server.port), admin, tls: None, standby: None }
}

async fn copied(adapter: &Postgres, rate: Option<u32>) -> Result<Box<dyn TrialCopy>, String> {
    match adapter.copier().unwrap().copy(rate, &|_| {}).await.map_err(|refusal| refusal.to_string())? {
        Copied::Ready(copy) => Ok(copy),
        Copied::Occupied(server) => Err(format!("occupied {server}")),
        Copied::Elsewhere | Copied::NotApart(_) | Copied::Checked { .. } => Err("not made".to_owned()),
    }
}

async fn cleaned(adapter: &Postgres) {
    adapter.copier().unwrap().clean().await.unwrap();
}

/// What the trial's login is told in the copy.
fn as_tool(server: &Server, copy: &dyn TrialCopy, sql: &str) -> String {
    let values = copy.values();
    let [user, password] = ["credential.user", "credential.password"].map(|key| values[key].expose_secret());
    let ran = server.psql(user, user).env("PGPASSWORD", password).args(["-Atqc", sql]).output().unwrap();
    String::from_utf8([ran.stdout, ran.stderr].concat()).unwrap().trim().to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_live_server_is_only_read_and_the_trial_server_is_left_as_it_was() {
    let mut bed = Bed::new();
    let there = give_trial_server(&mut bed);
    bed.server.sql(
        "appdb",
        "create extension pg_trgm; create role \"odd \"\"name\" noinherit;
         create role readers; create role team in role readers; grant team to appowner;
         create table others as select 7 as n; grant select on others to readers;
         create function noted() returns event_trigger language plpgsql as 'begin end';
         alter function noted owner to lockkeeper; create event trigger noted on sql_drop execute function noted();
         alter event trigger noted owner to lockkeeper; grant connect on database appdb to reporting;
         create schema own authorization appowner; create table own.version as select 23 as n;
         alter table own.version owner to appowner; alter role lockkeeper set search_path = public, own",
    );
    bed.server.sql("postgres", "alter system set autovacuum = off");
    bed.server.restart();
    there.sql("postgres", "create role reporting login password 'of-its-own' createdb");
    let (before, written) = (there.sql("postgres", SERVER), bed.server.sql("postgres", NEXT_TRANSACTION));
    for (backup_method, rate) in
        [(BackupMethod::Dump, None), (BackupMethod::Dump, Some(50)), (BackupMethod::Copy, None)]
    {
        bed.spec.backup_method = backup_method;
        let adapter = bed.adapter("n1");
        let copy = copied(&adapter, rate).await.unwrap();
        assert_eq!(copy.value("select n from version").await.unwrap(), "23");
        let port = copy.values()["credential.port"].expose_secret().to_owned();
        assert_eq!(port, bed.server.port.to_string(), "the tool is set up as at night");
        let migration = "alter table record add note text; grant select on record to \"odd \"\"name\";
                         select count(*) + (select n from others) from record";
        assert_eq!(as_tool(&there, copy.as_ref(), migration), "507");
        let logins = "select string_agg(rolname, ' ' order by rolname) from pg_roles where rolcanlogin and rolname !~ '^lk_trial_'";
        assert_eq!(there.sql("postgres", logins), "postgres reporting tester");
        drop(copy);
        cleaned(&adapter).await;
        assert_eq!(there.sql("postgres", SERVER), before);
    }
    // Rows are read through a temporary function, which is rolled back.
    let committed = format!(
        "select count(*) from generate_series({written}, ({NEXT_TRANSACTION})::text::bigint - 1) id
         where pg_xact_status(id::text::xid8) <> 'aborted'"
    );
    assert_eq!(bed.server.sql("postgres", &committed), "0", "something was written there");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_role_that_means_something_else_there_is_not_given_to_the_tool() {
    let mut bed = Bed::new();
    let there = give_trial_server(&mut bed);
    bed.server.sql("postgres", "create role team; create role staff; create role all_staff role staff");
    bed.server.sql("postgres", "grant team, staff to appowner");
    there.sql("postgres", "create role team; create role all_staff superuser");
    there.sql("postgres", "create database staging owner team");
    let adapter = bed.adapter("n1");
    let copy = copied(&adapter, None).await.unwrap();
    let acts_as = "select string_agg(rolname, ' ') from pg_roles where pg_has_role(oid, 'member') and rolname !~ '^(lk|pg)_'";
    assert_eq!(as_tool(&there, copy.as_ref(), acts_as), "staff");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_cannot_hold_the_copy_is_named_with_its_fault() {
    let mut bed = Bed::new();
    let there = give_trial_server(&mut bed);
    there.sql("postgres", "create role modest login createdb createrole password 'modest-secret'");
    let standby = Server::standby_of(&bed.server);
    bed.server.sql("postgres", "alter system set shared_preload_libraries = pg_stat_statements");
    bed.server.restart();
    // Both servers have the same files here, so the extension that only one has is renamed into being.
    bed.server.sql(
        "appdb",
        "create extension pg_stat_statements; create extension pg_trgm;
         update pg_extension set extname = 'vendors' where extname = 'pg_trgm'",
    );
    let lacks = "lacks what the database needs: collation rare, extension vendors, \
                 pg_stat_statements in shared_preload_libraries, tablespace fast";
    let space = bed.server.sockets().join("space");
    std::fs::create_dir(&space).unwrap();
    give_away(&space);
    bed.server.sql("postgres", &format!("create tablespace fast location '{}'", space.display()));
    bed.server.sql(
        "appdb",
        "create collation pg_catalog.rare from \"C\"; create table placed (name text collate rare) tablespace fast",
    );
    let before = [&bed.server, &there].map(|server| server.sql("postgres", SERVER));
    for (server, why) in [
        (named(&bed.server, "lockkeeper"), "is the live server itself"),
        (named(&standby, "lockkeeper"), "is a standby"),
        (named(&there, "modest"), "needs a superuser"),
        (named(&there, "nobody"), "refused nobody"),
        (named(&there, "tester"), lacks),
    ] {
        bed.spec.trial_server = Some(server);
        let refused = copied(&bed.adapter("n1"), None).await.err().unwrap();
        assert!(refused.contains("LK5240") && refused.contains(why), "{why}: {refused}");
        // As the agent does; where nobody gets in, it fails too.
        bed.adapter("n1").copier().unwrap().clean().await.ok();
    }
    assert_eq!([&bed.server, &there].map(|server| server.sql("postgres", SERVER)), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_restore_nor_upgrade_is_blamed_for_a_trial_server_that_was_restarted() {
    let mut bed = Bed::new();
    let there = give_trial_server(&mut bed);
    bed.server.sql(
        "appdb",
        "create function slow() returns boolean language sql as
           $$ select current_database() = 'appdb' or pg_sleep(600) is not null $$;
         create table held (n integer check (public.slow())); insert into held values (1)",
    );
    let adapter = bed.adapter("n1");
    let refused = std::thread::scope(|scope| {
        let (runtime, adapter) = (tokio::runtime::Handle::current(), &adapter);
        let copy = scope.spawn(move || runtime.block_on(copied(adapter, None)));
        let sleeps = "select count(*) from pg_stat_activity where wait_event = 'PgSleep'";
        wait_for("the rows are loaded", || there.sql("postgres", sleeps) == "1");
        there.restart();
        copy.join().unwrap().err().unwrap()
    });
    assert!(refused.contains("LK5240") && refused.contains("during the trial"), "{refused}");

    // If the server stays up, a restore that fails would fail in the upgrade too.
    let fails = "create or replace function slow() returns boolean language sql as $$ select current_database() = 'appdb' $$";
    bed.server.sql("appdb", fails);
    cleaned(&adapter).await;
    let refused = copied(&adapter, None).await.err().unwrap();
    assert!(!refused.contains("LK5240") && refused.contains("held"), "{refused}");

    bed.server.sql("appdb", "drop table held");
    cleaned(&adapter).await;
    let copy = copied(&adapter, None).await.unwrap();
    assert!(copy.lost().await.is_none());
    there.restart();
    assert!(copy.lost().await.unwrap().text.contains("during the trial"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_is_read_in_the_place_of_the_live_server_once_it_has_caught_up() {
    let mut bed = Bed::new();
    let _there = give_trial_server(&mut bed);
    let (standby, unknown) = (Server::standby_of(&bed.server), Bed::empty());
    // All servers of the tests are clones of one. This one has written more since.
    unknown.server.sql("appdb", "select pg_logical_emit_message(true, 'users', repeat('x', 50000000))");
    let of_unknown_client = Server::standby_of(&unknown.server);
    let reading = |server: &Server| {
        let mut spec = bed.spec.clone();
        spec.trial_server.as_mut().unwrap().standby = Some(format!("127.0.0.1:{}", server.port));
        bed.adapter_for("n1", spec)
    };
    let refuses = async |server: &Server, why: &str| {
        let refused = copied(&reading(server), None).await.err().unwrap();
        assert!(refused.contains("LK5240") && refused.contains(why), "{why}: {refused}");
        cleaned(&reading(server)).await;
    };
    refuses(&bed.server, "does not replicate").await;
    refuses(&of_unknown_client, "does not replicate").await;
    refuses(&standby, "max_standby_streaming_delay = -1").await;
    standby.sql("postgres", "alter system set max_standby_streaming_delay = -1");
    standby.restart();

    standby.sql("postgres", "select pg_wal_replay_pause()");
    let paused = || standby.sql("postgres", "select pg_get_wal_replay_pause_state()") == "paused";
    wait_for("it has paused", paused);
    bed.server.sql("appdb", "insert into record (body) values ('not yet there')");
    let scans = "select seq_scan + idx_scan from pg_stat_user_tables where relname = 'record'";
    let (before, adapter) = (bed.server.sql("appdb", scans), reading(&standby));
    let copy = std::thread::scope(|scope| {
        let runtime = tokio::runtime::Handle::current();
        let adapter = &adapter;
        let copy = scope.spawn(move || runtime.block_on(copied(adapter, None)));
        let waits = "select count(*) from pg_stat_activity where datname = 'appdb' and query ~ 'replay_lsn'";
        wait_for("the trial waits for it", || standby.sql("postgres", waits) == "1");
        standby.sql("postgres", "select pg_wal_replay_resume()");
        copy.join().unwrap().unwrap()
    });
    assert_eq!(copy.value("select count(*) from record").await.unwrap(), "501");
    drop(copy);
    cleaned(&adapter).await;
    assert_eq!(bed.server.sql("appdb", scans), before, "the live table was read");

    bed.server.sql("appdb", "create index by_function on part_1 (twice(id))");
    refuses(&standby, "functions on public.part_1").await;

    bed.server.sql("appdb", "create unlogged table visits (n integer)");
    refuses(&standby, "unlogged tables (public.visits)").await;

    bed.server.sql("postgres", "alter role app set synchronous_commit = remote_apply");
    bed.server.sql("postgres", "alter system set synchronous_standby_names = '*'");
    bed.server.sql("postgres", "select pg_reload_conf()");
    wait_for("it is synchronous", || bed.server.sql("postgres", "show synchronous_standby_names") == "*");
    refuses(&standby, "commits could wait").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_are_encrypted_on_the_way_from_the_live_server_are_so_on_the_way_there() {
    let mut bed = Bed::new();
    let there = give_trial_server(&mut bed);
    let encrypt = |server: &Server, file: PathBuf| {
        let (authority, certificate, key) = certificates();
        server.encrypt(&certificate, &key);
        std::fs::write(&file, authority).unwrap();
        Some(DatabaseTls { ca: file.display().to_string(), any_name: false })
    };
    bed.spec.tls = encrypt(&bed.server, bed.home().join("live.pem"));
    let refused = copied(&bed.adapter("n1"), None).await.err().unwrap();
    assert!(refused.contains("LK5240") && refused.contains("TLS"), "{refused}");
    bed.spec.trial_server.as_mut().unwrap().tls = encrypt(&there, bed.home().join("test.pem"));
    let copy = copied(&bed.adapter("n1"), None).await.unwrap();
    assert_eq!(copy.value("select count(*) from record").await.unwrap(), "500");
}

#[tokio::test(flavor = "multi_thread")]
async fn one_trial_at_a_time_has_the_server_and_its_copy_goes_without_the_live_one() {
    let (mut bed, mut other) = (Bed::new(), Bed::empty());
    let there = give_trial_server(&mut bed);
    other.spec.trial_server = bed.spec.trial_server.clone();
    let (before, adapter) = (there.sql("postgres", SERVER), bed.adapter("n1"));
    let copy = copied(&adapter, None).await.unwrap();
    let refused = copied(&other.adapter("n1"), None).await.err().unwrap();
    assert_eq!(refused, format!("occupied 127.0.0.1:{}", there.port));
    assert_eq!(copy.value("select count(*) from record").await.unwrap(), "500");
    drop(copy);
    there.sql("postgres", "create database lk_trial_not_marked_yet owner appowner");
    bed.server.stop();
    assert!(adapter.copier().unwrap().clean().await.is_err());
    assert_eq!(there.sql("postgres", SERVER), before);
}
