//! A copy for a trial: the engine's own client gets it through the relay, and nothing that it does there reaches production.

use super::bed::*;
use crate::certificates::certificates;
use lockkeeper_core::{cluster::DatabaseTls, plan::trial::TrialPart};
use lockkeeper_database::{Arrivals, Copied, DatabaseAdapter, TrialCopy, engines::mariadb::MariaDb};
use secrecy::ExposeSecret as _;
use std::{fs, os::unix::fs::PermissionsExt as _};

/// All that could lead from a copy back to production, acting as an account that may write there.
const TIES: &str = "
    grant all on elsewhere.* to app@'%'; create table elsewhere.log (id int);
    create table numbered (id bigint default nextval(ticket), note text);
    create definer = app@'%' trigger appdb.noted after insert on appdb.part for each row insert into elsewhere.log values (1);
    create definer = app@'%' procedure purge_all() delete from appdb.part;
    create definer = app@'%' view logged as select * from elsewhere.log;
    create definer = app@'%' event nightly on schedule every 1 day starts '2037-01-01' do delete from appdb.part";

/// Everything on the server that is not the trial's.
fn production(bed: &Bed) -> String {
    let rows = "checksum table appdb.metadata, appdb.record, appdb.part, appdb.numbered, appdb.ticket, elsewhere.log";
    let events =
        "select event_name, definer, status from information_schema.events where event_schema = 'appdb'";
    bed.server.sql("", &format!("{rows}; {events}; show create database appdb"))
}

pub async fn copied(adapter: &MariaDb, rate: Option<u32>) -> Result<Box<dyn TrialCopy>, String> {
    match adapter.copier().unwrap().copy(rate, &|_| {}).await.unwrap() {
        Copied::Ready(copy) => Ok(copy),
        Copied::Elsewhere | Copied::Occupied(_) | Copied::Checked { .. } => Err("elsewhere".to_owned()),
        Copied::NotApart(why) => Err(why),
    }
}

/// The client with the trial's login, unless `words` say otherwise: what it printed, or its error.
pub async fn tool(copy: &dyn TrialCopy, words: &[&str]) -> Result<String, String> {
    let place = tempfile::tempdir().unwrap();
    let (socket, values) = (place.path().join("relay"), copy.values());
    let arrivals = Arrivals::bind(&socket).unwrap();
    let mut client = tokio::process::Command::new(engine());
    client
        .args(["--no-defaults", "-N", "-B", "-u", values["credential.user"].expose_secret(), "-S"])
        .arg(&socket);
    let ran = client.args(words).env("MYSQL_PWD", values["credential.password"].expose_secret()).output();
    let ran = tokio::select! {
        ran = ran => ran.unwrap(),
        () = copy.relay(arrivals) => unreachable!("it serves for good"),
    };
    let text = |bytes| String::from_utf8(bytes).unwrap().trim().to_owned();
    if ran.status.success() { Ok(text(ran.stdout)) } else { Err(text(ran.stderr)) }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tool_changes_the_copy_and_nothing_else() {
    let bed = Bed::new();
    bed.server.sql("appdb", TIES);
    let (before, logins, adapter) = (production(&bed), bed.logins(), bed.adapter("n1"));
    let copy = copied(&adapter, Some(50)).await.unwrap();
    assert_eq!(copied(&bed.adapter("n2"), None).await.err().unwrap(), "elsewhere");

    let upgrade = "alter table record add note text; insert into record (body) values (' new ');
        insert into numbered (note) values ('counted'); update metadata set value = '26'; drop event nightly;
        select body from recent order by id desc limit 1";
    assert_eq!(tool(&*copy, &["--compress", "appdb", "-e", upgrade]).await.unwrap(), "new");
    assert_eq!(copy.value(SCHEMA).await.unwrap(), "26");
    let own = copy.values()["credential.database"].expose_secret().to_owned();
    let count = format!("select count(*) from {own}.record");
    assert_eq!(tool(&*copy, &[&own, "-e", &count]).await.unwrap(), "501");
    for uses in ["use appdb", "/* as a statement */ do 1; USE `appdb`"] {
        assert_eq!(tool(&*copy, &["-e", &format!("{uses}; select database()")]).await.unwrap(), own);
    }
    let long = "select length(repeat('x', 3)), repeat('x', 16777216) is not null; select repeat(char(255), 16777214)";
    assert!(tool(&*copy, &["--max-allowed-packet=64M", "--binary-as-hex", "-e", long]).await.is_ok());
    assert!(
        tool(&*copy, &["appdb", "-e", "alter table record add note text"])
            .await
            .unwrap_err()
            .contains("1060")
    );
    assert_eq!(copy.refused(), None, "that is a failure which the night would have too");

    // As Liquibase and JDBC drivers write.
    let by_name = "delete from appdb.part; create table `appdb`.added (id int); show tables from appdb like 'added';
        select table_schema from information_schema.tables where table_schema = 'appdb' and table_name = 'added'";
    assert_eq!(tool(&*copy, &["appdb", "-e", by_name]).await.unwrap(), "added\nappdb");
    assert_eq!((copy.value("select count(*) from part").await.unwrap(), copy.refused()), ("0".into(), None));

    for reaching in [
        "prepare hidden from 'delete from appdb.part'; execute hidden",
        "insert into part values (99, 1)",
        "call purge_all()",
        "insert into logged values (2)",
        "alter database appdb character set latin1",
    ] {
        assert!(tool(&*copy, &["appdb", "-e", reaching]).await.is_err(), "{reaching}");
    }
    assert!(copy.refused().unwrap().contains("outside of the copy"));
    let as_app =
        tool(&*copy, &["-u", "app", "-papp-secret", "-e", "delete from appdb.part"]).await.unwrap_err();
    assert!(as_app.contains("not with the login that it was given"), "{as_app}");
    assert!(tool(&*copy, &["elsewhere", "-e", "do 1"]).await.unwrap_err().contains("[databases]"));
    assert_eq!(production(&bed), before);

    // As after a tool that was broken off in the middle of a statement.
    let mut busy = bed
        .server
        .client("root", &own)
        .stderr(std::process::Stdio::null())
        .args(["-e", "lock tables record write; do sleep(600)"])
        .spawn()
        .unwrap();
    let locked = "select count(*) from information_schema.processlist where info = 'do sleep(600)'";
    wait_for("the copy is locked", || bed.server.sql("", locked) == "1");
    drop(copy);
    adapter.copier().unwrap().clean().await.unwrap();
    assert!(!busy.wait().unwrap().success());
    assert_eq!(
        (bed.databases("lk\\_trial"), bed.logins(), production(&bed)),
        (String::new(), logins, before)
    );
    assert_eq!(fs::read_dir(&bed.spec.backups).unwrap().count(), 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_kept_apart_is_not_tried() {
    let bed = Bed::new();
    let adapter = bed.adapter("n1");
    for (tie, untie, named) in [
        (
            "create table elsewhere.parent (id int primary key);
             create table child (id int, constraint across foreign key (id) references elsewhere.parent (id))",
            "drop table child",
            "foreign key across",
        ),
        (
            "create table elsewhere.old (id int) engine = MyISAM; create table merged (id int) engine = MERGE union = (elsewhere.old)",
            "drop table merged",
            "table merged",
        ),
        ("grant delete on appdb.part to public", "revoke delete on appdb.part from public", "every account has privileges"),
    ] {
        bed.server.sql("appdb", tie);
        let why = copied(&adapter, None).await.err().unwrap_or_else(|| panic!("copied after {tie}"));
        assert!(why.contains(named), "{why}");
        adapter.copier().unwrap().clean().await.unwrap();
        assert_eq!(bed.databases("lk\\_trial"), "");
        bed.server.sql("appdb", untie);
    }
    let copy = copied(&adapter, None).await.unwrap();
    let tables = "select count(*) from information_schema.tables where 'appdb' = table_schema";
    assert_eq!(tool(&*copy, &["appdb", "-e", tables]).await.unwrap(), "0");
    assert!(copy.refused().unwrap().contains("live database by name"));
    for query in [tables, "select count(*) from appdb.record"] {
        assert!(
            copy.value(query).await.unwrap_err().text.contains("schema.query names a database"),
            "{query}"
        );
    }

    let _at_work = Session::open(&bed, "app");
    assert_eq!(adapter.copier().unwrap().loaded(0).await.unwrap(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_that_no_dump_gives_back_fail_by_day() {
    let bed = Bed::new();
    let odd = "set sql_mode = 'ALLOW_INVALID_DATES'; create table dated (day date); insert into dated values ('2020-02-31')";
    bed.server.sql("appdb", odd);
    let written = bed.server.sql("", "select now()");
    wait_for("that second is over", || bed.server.sql("", "select now()") != written);
    // What users write after the dump is no difference.
    let writes = |part| {
        if part == TrialPart::ProveBackup {
            bed.server.sql("appdb", "delete from part; update metadata set value = '22'");
        }
    };
    let adapter = bed.adapter("n1");
    let refused = adapter.copier().unwrap().copy(None, &writes).await.err().unwrap().to_string();
    assert!(refused.contains("LK5222") && refused.contains("rows of dated change"), "{refused}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_way_to_the_server_is_encrypted_as_the_cluster_file_says() {
    let place = tempfile::tempdir().unwrap();
    // The server reads them as its own user.
    fs::set_permissions(place.path(), fs::Permissions::from_mode(0o755)).unwrap();
    let (authority, certificate, key) = certificates();
    let [authority, certificate, key] =
        [("ca", authority), ("crt", certificate), ("key", key)].map(|(name, text)| {
            fs::write(place.path().join(name), text).unwrap();
            place.path().join(name).display().to_string()
        });
    let mut bed = Bed::with(&[
        &format!("--ssl-cert={certificate}"),
        &format!("--ssl-key={key}"),
        "--require-secure-transport=ON",
    ]);
    bed.spec.tls = Some(DatabaseTls { ca: authority, any_name: false });
    let adapter = bed.adapter("n1");
    assert!(copied(&adapter, Some(5)).await.err().unwrap().contains("without --rate"));
    let copy = copied(&adapter, None).await.unwrap();
    // The second begins with a way to log in that the server turns down, so that more packets are counted.
    for more in [
        "--default-auth=mysql_native_password",
        pick("--default-auth=client_ed25519", "--default-auth=caching_sha2_password"),
    ] {
        let cipher = tool(&*copy, &[more, "appdb", "-e", "show status like 'Ssl_version'"]).await.unwrap();
        assert!(cipher.contains("TLS"), "{cipher}");
    }
    assert_eq!(copy.refused(), None);
}

#[tokio::test]
async fn a_server_with_a_replica_gives_no_more_than_the_room_that_was_named() {
    let bed = Bed::with(&["--log-bin=log", "--server-id=1"]);
    bed.server.sql(
        "appdb",
        "create table bulk (id int primary key, body text); insert into bulk select seq, repeat(md5(seq), 31) from seq_1_to_20000;
         analyze table bulk",
    );
    let adapter = bed.adapter("n1");
    let copier = adapter.copier().unwrap();
    let disks = copier.disks().await.unwrap();
    assert_eq!(disks.too_small(Some(1_000_000)), None, "the server is this host's");
    assert_eq!(disks.seen[0], std::path::Path::new(&bed.server.sql("", "select @@datadir")));
    assert!(disks.free_here().is_some_and(|free| free > 0));

    let _reader = replica(&bed);
    let disks = copier.disks().await.unwrap();
    assert_eq!(disks.free_here(), None, "that figure would not hold for the replica");
    assert!(disks.too_small(Some(10_000_000)).unwrap().ends_with("on the server's replicas"));
    // Neither the copy nor its log takes that much alone.
    let tried = async {
        let _copy = copied(&adapter, None).await.unwrap();
        tokio::time::sleep(std::time::Duration::from_secs(120)).await;
    };
    let why = tokio::select! {
        () = tried => panic!("it went on"),
        why = disks.running_out(Some(40_000_000)) => why,
    };
    assert!(why.ends_with("more than 90% of the 40 MB available on the server's replicas"), "{why}");
    copier.clean().await.unwrap();
    assert_eq!(bed.databases("lk\\_trial"), "");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_application_gets_the_copy_with_its_own_password_and_changes_are_counted() {
    let bed = Bed::new();
    bed.server.sql("", "alter user app@'%' identified by 'own'");
    // As the running application has, so that MySQL has cached the password.
    assert!(
        bed.server.client("app", "").env("MYSQL_PWD", "own").args(["-e", "do 1"]).status().unwrap().success()
    );
    let copy = copied(&bed.adapter("n1"), None).await.unwrap();
    let before = copy.outline().await.unwrap();
    let write = async |password, sql| tool(&*copy, &["-uapp", password, "appdb", "-e", sql]).await;
    assert!(write("-pown", "do 1").await.is_err());
    copy.admit_application();
    assert!(write("-pwrong", "do 1").await.is_err() && copy.refused().is_none());
    write(
        "-pown",
        "insert into record (body) values ('new'); alter table record add tag int, add index by_tag (tag)",
    )
    .await
    .unwrap();
    assert!(write("-pown", "prepare hidden from 'delete from appdb.record'; execute hidden").await.is_err());
    let changed = lockkeeper_core::plan::trial::changes(&before, &copy.outline().await.unwrap());
    let changed: Vec<_> = changed.iter().map(|one| (one.name.as_str(), one.detail.as_str())).collect();
    assert_eq!(
        changed,
        [("record", "1"), ("record.tag", pick("int(11)", "int")), ("record.by_tag", "(tag)")]
    );
    assert_eq!(bed.server.sql("appdb", "select count(*) from record"), "500");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_that_leaves_tables_and_their_counts_is_seen() {
    let bed = Bed::new();
    bed.server.sql("appdb", "create sql security invoker view seen as select 1 n");
    let copy = copied(&bed.adapter("n1"), None).await.unwrap();
    let mut before = copy.other_marks().await.unwrap();
    copy.outline().await.unwrap();
    let statement = "select count(*) from metadata";
    tool(&*copy, &["appdb", "-e", statement]).await.unwrap();
    assert_eq!(copy.other_marks().await.unwrap(), before);
    for statement in [
        "update metadata set value = 'y'",
        "create or replace view seen as select 2 n",
        "create function answer() returns int deterministic return 42",
    ] {
        tool(&*copy, &["appdb", "-e", statement]).await.unwrap();
        let after = copy.other_marks().await.unwrap();
        assert_ne!(std::mem::replace(&mut before, after), before, "{statement}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tables_that_a_start_writes_are_told() {
    let bed = Bed::new();
    bed.server.sql(
        "appdb",
        "create table nodes engine = MyISAM as select 1 n; create table idle engine = MyISAM as select 1 n",
    );
    let copy = copied(&bed.adapter("n1"), None).await.unwrap();
    let before = copy.write_marks().await.unwrap();
    tool(
        &*copy,
        &["appdb", "-e", "update metadata set value = 'x'; update nodes set n = 2; select * from idle"],
    )
    .await
    .unwrap();
    let written = lockkeeper_core::plan::trial::written_tables(&before, &copy.write_marks().await.unwrap());
    assert_eq!(written.unwrap(), ["metadata", "nodes"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn tables_that_lose_their_rows_are_named_whatever_the_statement() {
    let bed = Bed::new();
    let ranges = "ranges (id int) partition by range (id) subpartition by hash (id) subpartitions 2
                  (partition low values less than (3), partition high values less than maxvalue)";
    for table in ["truncated", "`re created`", "dropped (a int, b int)", "renamed", ranges] {
        bed.server.sql("appdb", &format!("create table {table} as select id from record where id <= 10"));
    }
    let copy = copied(&bed.adapter("n1"), None).await.unwrap();
    let before = copy.outline().await.unwrap();
    let migration =
        "truncate truncated; drop table `re created`, dropped; create table `re created` (id int);
                     rename table renamed to fresh; alter table ranges drop partition low";
    tool(&*copy, &["appdb", "-e", migration]).await.unwrap();
    let losses = lockkeeper_core::plan::trial::table_losses(&before, &copy.outline().await.unwrap());
    assert_eq!(
        Vec::from_iter(losses.iter().map(|loss| (&*loss.table, loss.before, loss.after))),
        [
            ("dropped", 10, None),
            ("ranges#low", 2, None),
            ("re created", 10, Some(0)),
            ("truncated", 10, Some(0))
        ]
    );
}

/// Reads the binary log as a replica does, until it is dropped.
pub fn replica(bed: &Bed) -> tokio::process::Child {
    let mut reader = tokio::process::Command::new(pick("mariadb-binlog", "mysqlbinlog"));
    reader.args([
        "--no-defaults",
        "--read-from-remote-server",
        "--stop-never",
        "--database=none",
        "--host=127.0.0.1",
    ]);
    reader.args(["--user=lockkeeper", &format!("--port={}", bed.server.port), "log.000001"]);
    let reader = reader
        .env("MYSQL_PWD", "lockkeeper-secret")
        .stdout(std::process::Stdio::null())
        .kill_on_drop(true)
        .spawn()
        .unwrap();
    let reading = "select count(*) from information_schema.processlist where command = 'Binlog Dump'";
    wait_for("the log is read", || bed.server.sql("", reading) == "1");
    reader
}

#[tokio::test(flavor = "multi_thread")]
async fn a_table_keeps_the_row_format_of_an_earlier_default_in_the_copy() {
    let bed = Bed::new();
    let columns: String = (1..=14).map(|nth| format!(", c{nth} varchar(255)")).collect();
    bed.server.sql(
        "appdb",
        &format!(
            "set global innodb_default_row_format = compact; set innodb_strict_mode = off;
             create table wide (id int primary key{columns}) character set utf8mb4;
             set global innodb_default_row_format = dynamic"
        ),
    );
    let copy = copied(&bed.adapter("n1"), None).await.unwrap();
    let refused =
        tool(&*copy, &["appdb", "-e", "alter table wide add flag tinyint not null default 0"]).await;
    assert!(refused.as_ref().is_err_and(|error| error.contains("1118")), "{refused:?}");
    assert!(copy.differences().iter().any(|note| note.ends_with("wide (COMPACT)")));
}
