//! What a migration and the application meet in the copy of a trial, and that none of it reaches the live database.

use super::bed::*;
use lockkeeper_core::{cluster::Infrastructure, plan::trial::changes};
use lockkeeper_database::{Arrivals, Copied, DatabaseAdapter as _, TrialCopy};
use secrecy::ExposeSecret as _;
use std::process::Stdio;

pub async fn copied(bed: &Bed) -> Box<dyn TrialCopy> {
    match bed.adapter("n1").copier().unwrap().copy(None, &|_| {}).await.unwrap() {
        Copied::Ready(copy) => copy,
        Copied::NotApart(why) | Copied::Occupied(why) => panic!("{why}"),
        Copied::Checked { .. } => panic!("no tool can work on it"),
        Copied::Elsewhere => panic!("nobody else tries"),
    }
}

/// What psql prints through the relay, or its error.
pub async fn client(copy: &dyn TrialCopy, [user, password]: [&str; 2], sql: &str) -> Result<String, String> {
    let place = tempfile::tempdir().unwrap();
    let arrivals = Arrivals::bind(place.path().join(".s.PGSQL.5432")).unwrap();
    let mut psql = tokio::process::Command::new(super::bed::bin().join("psql"));
    psql.args(["-XqAtw", "-p5432", "-dappdb", "-U", user, "-c", sql, "-h"])
        .arg(place.path())
        .env("PGPASSWORD", password);
    let ran = tokio::select! {
        ran = psql.output() => ran.unwrap(),
        () = copy.relay(arrivals) => unreachable!("it serves for good"),
    };
    let text = |bytes| String::from_utf8(bytes).unwrap().trim().to_owned();
    if ran.status.success() { Ok(text(ran.stdout)) } else { Err(text(ran.stderr)) }
}

pub async fn tool(copy: &dyn TrialCopy, sql: &str) -> Result<String, String> {
    let values = copy.values();
    client(copy, ["credential.user", "credential.password"].map(|key| values[key].expose_secret()), sql).await
}

pub async fn unmet(bed: &Bed) -> Vec<String> {
    bed.adapter("n1")
        .own_capabilities()
        .await
        .into_iter()
        .filter_map(|(_, seen)| Some(seen.err()?.code))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn migration_and_application_work_on_the_copy_under_either_access_rule() {
    let bed = Bed::new();
    bed.server.sql("postgres", "alter role app password 'its own'");
    let production = || {
        bed.server.sql("appdb", "select count(*), (select count(*) from pg_db_role_setting where setconfig::text ~ '7777') from record")
    };
    let (before, admin) = (production(), &bed.spec.admin.as_ref().unwrap().user);
    for database in ["all", "appdb"] {
        bed.server.admits(&format!(
            "host all {admin} 127.0.0.1/32 scram-sha-256\nhost {database} all 127.0.0.1/32 scram-sha-256\n"
        ));
        let copy = copied(&bed).await;
        let outline = copy.outline().await.unwrap();
        let migration = "set role appowner; create table tags (name text); alter table tags owner to appowner; alter table record add tag int;
            create index by_tag on record (tag); update record set tag = 1; alter database appdb set work_mem = 7777";
        tool(&*copy, migration).await.unwrap();
        let changed = changes(&outline, &copy.outline().await.unwrap());
        let changed: Vec<String> = changed
            .iter()
            .map(|one| format!("{} {} {} {}", one.change, one.kind, one.name, one.detail))
            .collect();
        assert_eq!(
            changed,
            [
                "added table tags ",
                "changed rows record 500",
                "added column record.tag integer",
                "added index record.by_tag btree (tag)"
            ]
        );
        assert!(tool(&*copy, "select 1 / 0").await.is_err() && copy.refused().is_none());
        assert_eq!(tool(&*copy, "reset role; show is_superuser").await.unwrap(), "off");
        assert_eq!(tool(&*copy, "set role none").await.is_ok(), database == "all");
        let write = "insert into record (body, tag) values ('new', 2) returning tag";
        assert!(client(&*copy, ["app", "its own"], write).await.is_err() && copy.refused().is_some());
        copy.admit_application();
        assert_eq!(client(&*copy, ["app", "its own"], write).await.unwrap(), "2");
        assert!(client(&*copy, ["app", "wrong"], write).await.is_err() && copy.refused().is_none());
        drop(copy);
        bed.adapter("n1").copier().unwrap().clean().await.unwrap();
        assert_eq!(production(), before);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_with_dblink_fails_in_the_copy_and_that_is_the_trials_doing() {
    let bed = Bed::new();
    let link = format!("host=127.0.0.1 port={} dbname=appdb user=app password=own", bed.server.port);
    bed.server.sql("appdb", &format!("alter role app password 'own'; create extension dblink; set role appowner; create table audit (n int); create table t (n int);
             create function audited() returns trigger language plpgsql as
             $$ begin perform dblink_exec('{link}', 'insert into audit values (1)'); return new; end $$;
             create trigger audited after insert on t execute function audited()"));
    bed.server.sql("appdb", "insert into t values (1)");
    let copy = copied(&bed).await;
    assert!(tool(&*copy, "insert into t values (2)").await.is_err() && copy.refused().is_some());
    assert!(copy.differences().concat().contains("dblink"));
    assert_eq!(bed.server.sql("appdb", "select count(*) from audit"), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn what_was_left_in_the_live_database_is_found_beforehand() {
    let mut bed = Bed::new();
    assert!(unmet(&bed).await.is_empty());
    assert!(
        !bed.server
            .psql("app", "appdb")
            .args(["-c", "create unique index concurrently once on record ((1))"])
            .output()
            .unwrap()
            .status
            .success()
    );
    let copy = copied(&bed).await;
    assert!(tool(&*copy, "create index once on record (id)").await.is_err() && copy.refused().is_none());
    bed.server.sql("appdb", "begin; prepare transaction 'left'");
    assert_eq!(unmet(&bed).await, ["LK5241", "LK5203"]);

    bed.spec.infrastructure.push(Infrastructure {
        login: "app".into(),
        host: String::new(),
        program: String::new(),
    });
    let mut session = bed.server.psql("app", "appdb").stdin(Stdio::piped()).spawn().unwrap();
    wait_for("its session", || {
        bed.server.sql("postgres", "select count(*) from pg_stat_activity where usename = 'app'") == "1"
    });
    let is_unstoppable =
        async || bed.adapter("n1").foreign_locks().await.unwrap().unstoppable.contains(&"app".to_owned());
    assert!(!is_unstoppable().await);
    bed.server.sql("postgres", "alter role app superuser");
    assert!(is_unstoppable().await);
    session.wait().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_check_that_reads_a_table_which_is_loaded_later_is_restored() {
    let bed = Bed::new();
    bed.server.sql("appdb", "set role appowner; create table z_kinds (name text); insert into z_kinds values ('a');
         create function is_kind(k text) returns boolean language sql stable as 'select exists (select from z_kinds where name = k)';
         create table a_things (kind varchar constraint known check (is_kind(kind) and kind in ('a', 'b'))) partition by list (kind);
         create table a_rest partition of a_things default; comment on constraint known on a_things is 'kept';
         insert into a_things select 'a' from generate_series(1, 5000); analyze");
    let copy = copied(&bed).await;
    assert_eq!(tool(&*copy, "select count(*) from a_things").await.unwrap(), "5000");
    assert!(tool(&*copy, "insert into a_rest values ('b')").await.is_err() && copy.last_error().is_some());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_leaves_tables_and_their_counts_is_seen() {
    let bed = Bed::new();
    bed.server.sql("appdb", "set role appowner; create view seen as select 1 n; create sequence numbers");
    let copy = copied(&bed).await;
    let mut before = copy.other_marks().await.unwrap();
    copy.outline().await.unwrap();
    let statement = "select count(*) from metadata";
    tool(&*copy, statement).await.unwrap();
    assert_eq!(copy.other_marks().await.unwrap(), before);
    for statement in [
        "create or replace view seen as select 2 n",
        "create function answer() returns int language sql as 'select 42'",
        "grant select on metadata to public",
        "select setval('numbers', 7)",
    ] {
        tool(&*copy, statement).await.unwrap();
        let after = copy.other_marks().await.unwrap();
        assert_ne!(std::mem::replace(&mut before, after), before, "{statement}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn one_login_reaches_the_copies_of_all_declared_databases() {
    let bed = Bed::new();
    bed.server.sql("postgres", "create database audit owner appowner");
    bed.server.sql("audit", "set role appowner; create table log (n int)");
    let audit = bed.adapter_for(
        "n1",
        lockkeeper_core::cluster::DatabaseSpec { name: "audit".into(), ..bed.spec.clone() },
    );
    let Copied::Ready(mut copy) = audit.copier().unwrap().copy(None, &|_| {}).await.unwrap() else {
        panic!("no copy")
    };
    let write = "delete from record";
    assert!(tool(&*copy, write).await.is_err());
    assert!(copy.refused().is_none() && copy.last_error().is_some(), "the real migration would fail too");
    let other = copied(&bed).await;
    copy.include(&*other).await.unwrap();
    tool(&*copy, write).await.unwrap();
    assert_eq!(other.value("select count(*)::text from record").await.unwrap(), "0");
    assert_eq!(bed.server.sql("appdb", "select count(*) from record"), "500");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_that_a_start_writes_are_told() {
    let bed = Bed::new();
    bed.server.sql("appdb", "set role appowner; create table cache as select 1 n");
    let copy = copied(&bed).await;
    let before = copy.write_marks().await.unwrap();
    tool(&*copy, "update metadata set value = value; truncate cache; select count(*) from record")
        .await
        .unwrap();
    let written = lockkeeper_core::plan::trial::written_tables(&before, &copy.write_marks().await.unwrap());
    assert_eq!(written.unwrap(), ["cache", "metadata"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_that_lose_their_rows_are_named_whatever_the_statement() {
    let bed = Bed::new();
    let tables = ["truncated", "recreated", "dropped", "renamed", "undone", "guarded", "\"a'b\".\"c d\""]
        .map(|name| format!("create table {name} as select generate_series(1, 10) n;"));
    let more = "create table lines as select id from record; alter table lines add foreign key (id) references record on delete cascade;
        create table part_2 partition of part for values from (100) to (200); insert into part values (100);
        alter table guarded enable row level security, force row level security";
    bed.server.sql("appdb", &format!("set role appowner; create schema \"a'b\"; {} {more}", tables.concat()));
    let copy = copied(&bed).await;
    let before = copy.outline().await.unwrap();
    let migration = "begin; delete from undone; rollback; delete from record where id > 100; truncate truncated, guarded, \"a'b\".\"c d\";
        drop table recreated, dropped, part_2; create table recreated (n int); alter table renamed rename to new; insert into new values (0)";
    tool(&*copy, migration).await.unwrap();
    let after = copy.outline().await.unwrap();
    let losses = lockkeeper_core::plan::trial::table_losses(&before, &after);
    assert_eq!(
        Vec::from_iter(losses.iter().map(|loss| (&*loss.table, loss.before, loss.after))),
        [
            ("a'b.c d", 10, Some(0)),
            ("dropped", 10, None),
            ("guarded", 10, Some(0)),
            ("lines", 500, Some(100)),
            ("part_2", 1, None),
            ("record", 500, Some(100)),
            ("recreated", 10, Some(0)),
            ("truncated", 10, Some(0))
        ]
    );
    assert!(
        changes(&before, &after).iter().any(|one| one.name == "truncated"),
        "or the migration would be skipped"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_application_that_comes_by_the_socket_needs_no_password_under_peer_authentication() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let bed = Bed::new();
    bed.server.admits("local all all peer\nhost all all 127.0.0.1/32 scram-sha-256\n");
    let copy = copied(&bed).await;
    copy.admit_application();
    assert!(
        copy.sockets().iter().all(|socket| std::path::Path::new(socket).exists())
            && !copy.sockets().is_empty()
    );
    let (is_admitted, is_asked_for_a_password) = (0, 10);
    for (by_socket, expected) in [(true, is_admitted), (false, is_asked_for_a_password)] {
        let place = tempfile::tempdir().unwrap();
        let arrivals = Arrivals::bind(place.path().join("relay")).unwrap();
        let asked = async {
            let end = tokio::net::UnixSocket::new_stream().unwrap();
            if by_socket {
                end.bind("").unwrap();
            }
            let mut stream = end.connect(place.path().join("relay")).await.unwrap();
            stream.write_all(b"\0\0\0\x21\0\x03\0\0user\0app\0database\0appdb\0\0").await.unwrap();
            let mut answer = [0; 9];
            stream.read_exact(&mut answer).await.unwrap();
            (answer[0], answer[8])
        };
        tokio::select! {
            answer = asked => assert_eq!(answer, (b'R', expected)),
            () = copy.relay(arrivals) => unreachable!("it serves for good"),
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn logins_that_are_admitted_only_without_tls_connect_without_it() {
    let (_, certificate, key) = crate::certificates::certificates();
    let bed = Bed::encrypted(&certificate, &key);
    let ssl_mode = async || {
        lockkeeper_database::engines::postgres::ssl_mode("127.0.0.1", bed.server.port, "app", "appdb").await
    };
    assert_eq!(ssl_mode().await, "require");
    bed.server.admits("hostnossl all all 127.0.0.1/32 scram-sha-256");
    assert_eq!(ssl_mode().await, "prefer");
    assert_eq!(tool(&*copied(&bed).await, "select count(*) from record").await.unwrap(), "500");
}
