//! Preparing and cleaning a database server, on real servers.

use super::{
    database::{add_rules, create_login, look, remove_login, remove_rule},
    record::SetupRecord,
};
use lockkeeper_adapters::{database_means, survey::sql::Administrator};
use lockkeeper_core::{
    cluster::read_cluster,
    leftovers::{FencingServer, ServerTraces},
    profile::ProfileCatalog,
};
use lockkeeper_kit::{mariadb, postgres};
use lockkeeper_setup::{Family, removal::RecordEntry};
use std::{fs, path::Path};

struct Site {
    scratch: tempfile::TempDir,
    administrator: Administrator,
    record: SetupRecord,
    /// Has the database `shop`.
    server: FencingServer,
}

impl Site {
    fn new(engine: &str, port: u16, socket: &Path) -> Self {
        let scratch = tempfile::tempdir().unwrap();
        let password = scratch.path().join("password");
        super::record::write(&password, "it's secret\n", 0o600).unwrap();
        let text = format!(
            r#"cluster = "shop"
            profile = "linux"
            members = {{ a.address = "10.0.0.1:7440", b.address = "10.0.0.2:7440", c.address = "10.0.0.3:7440" }}
            [databases.main]
            engine = "{engine}"
            instances = ["10.0.0.4:{port}"]
            name = "shop"
            admin = {{ user = "lockkeeper", password = "file:{}" }}
            {PARAMETERS}"#,
            password.display()
        );
        let (spec, _) = read_cluster("", &text, &ProfileCatalog::built_in()).unwrap();
        let mut server = FencingServer::all(&spec).remove(0);
        server.access.instances = vec![format!("127.0.0.1:{port}")];
        let family = if engine == "postgres" { Family::Postgres } else { Family::Mysql };
        let administrator = Administrator {
            family,
            port,
            socket: Some(socket.display().to_string()),
            service: String::new(),
        };
        Self { record: SetupRecord(scratch.path().join("changes")), scratch, administrator, server }
    }

    async fn traces(&self, clean: bool) -> Option<ServerTraces> {
        let means = database_means(self.scratch.path().to_owned(), Default::default());
        lockkeeper_database::dispatch::removal::traces(&self.server, &means, clean)
            .await
            .inspect_err(|why| println!("{why}"))
            .ok()
    }

    async fn create(&self, sql: &str) -> Result<(), String> {
        create_login(&self.administrator, &self.record, sql).await
    }

    fn changes(&self) -> Vec<RecordEntry> {
        self.record.entries().unwrap().into_iter().filter(|entry| *entry != RecordEntry::Complete).collect()
    }

    /// While `wiki` shares the fencing table and `shop` is locked out.
    async fn is_refused(&self) {
        let traces = self.traces(false).await.unwrap();
        assert_eq!((traces.shared, traces.locked), (vec!["wiki".to_owned()], vec!["shop".to_owned()]));
        assert_eq!(self.traces(true).await, None);
    }

    /// Returns how many things stay.
    async fn clean(&self) -> usize {
        self.traces(true).await.unwrap();
        let ServerTraces { inside, outside, kept, .. } = self.traces(false).await.unwrap();
        assert_eq!([inside, outside].concat(), [""; 0]);
        kept.len()
    }
}

const PARAMETERS: &str = r#"[parameters]
    service.units = ["shop"]
    release = { kind = "in-place", path = "/opt/shop", install = ["cp", "/srv/{version}", "shop"] }
    version.file = "/opt/shop/VERSION"
    ready.http = "http://{member.host}/"
    upgrade.command = ["/opt/shop/shop", "migrate"]"#;

#[tokio::test]
async fn mariadb_is_prepared_and_cleaned() {
    let server = mariadb::Server::start(&[]);
    let (site, port) = (Site::new("mariadb", server.port, &server.socket()), server.port);
    let accounts = || server.sql("", "select user from mysql.user where user like 'l%' order by 1");
    let login = "create user lockkeeper@'%' identified by 'it''s secret';";

    look(&Administrator { port: 1, ..site.administrator.clone() }, &[])
        .await
        .expect_err("that is another server");
    let hash = "*0123456789ABCDEF0123456789ABCDEF01234567";
    let error = site.create(&format!("{login}\ngrant nothing '{hash}';")).await.unwrap_err();
    assert!(!error.contains(hash), "{error}");
    assert_eq!((accounts(), site.changes()), (String::new(), vec![]));
    site.create(&format!("{login} grant all on *.* to lockkeeper@'%' with grant option;")).await.unwrap();
    site.create("alter user lockkeeper@'%' identified by 'another';").await.unwrap();
    assert_eq!(site.changes(), [RecordEntry::Login(Family::Mysql, port)]);

    server.sql("", "create database shop; create database wiki; create database shop__failed_1_2; create database lk_trial_ab;
        create user lk_main_1_5, lk_main_1_9, lk_reporting; create definer = lk_main_1_9 view shop.v as select 1;
        create database lockkeeper; use lockkeeper; create table audit_1 (name text); create table mark_1 (name text);
        create table upgrade_grant_1 (name text); create table target_1 (name text); create table door_1 (name text, state text);
        insert into target_1 values ('shop'), ('wiki'); insert into door_1 values ('shop', 'shut')");
    site.is_refused().await;
    server.sql("lockkeeper", "update door_1 set state = 'open'");
    site.clean().await;
    assert_eq!(server.sql("lockkeeper", "select name from target_1"), "wiki");
    assert!(accounts().contains("lk_main_1_5"));

    server.sql("", "drop database wiki");
    assert_eq!(site.clean().await, 2);
    remove_login(&site.administrator, &site.record).await.unwrap();
    assert_eq!((accounts().as_str(), site.changes()), ("lk_main_1_9\nlk_reporting", vec![]));
    let databases =
        "select schema_name from information_schema.schemata where schema_name regexp '^(l|sh)' order by 1";
    assert_eq!(server.sql("", databases), "shop\nshop__failed_1_2");
}

#[tokio::test]
async fn postgres_is_prepared_and_cleaned() {
    let server = postgres::Server::start();
    let site = Site::new("postgres", server.port, server.sockets());
    let sql = |text: &str| server.sql("postgres", text);
    let roles = || sql("select rolname from pg_roles where rolname like 'l%' order by 1");
    let login = "create role lockkeeper login superuser password 'it''s secret';";

    site.create(&format!("{login}\nselect 1 / 0;")).await.unwrap_err();
    assert_eq!((roles(), site.changes()), (String::new(), vec![]));
    site.create(login).await.unwrap();
    site.create("alter role lockkeeper password 'another';").await.unwrap();

    let (administrator, record) = (&site.administrator, &site.record);
    let rules = || fs::read_to_string(server.data().join("pg_hba.conf")).unwrap();
    let before = rules().trim_end().to_owned();
    fs::write(server.data().join("pg_hba.conf"), &before).unwrap();
    let (old, new) = (
        before.lines().last().unwrap().to_owned(),
        "host \"it's\" +lockkeeper_temporary 10.0.0.1/32 md5".to_owned(),
    );
    add_rules(administrator, record, &[new.clone(), "host nonsense".into()]).await.unwrap_err();
    assert_eq!((rules(), site.changes().len()), (before.clone(), 1));
    add_rules(administrator, record, &[old, new.clone()]).await.unwrap();
    assert_eq!(roles(), "lockkeeper\nlockkeeper_temporary");
    let added = [RecordEntry::LineEnd(server.port), RecordEntry::Rule(server.port, new.clone())];
    assert_eq!(site.changes()[1..], added, "a line that was there is not setup's");
    assert_eq!(
        look(administrator, &[new.clone(), "host b".into()]).await.unwrap().rules,
        [new.clone()].into()
    );
    remove_rule(administrator, record, &new).await.unwrap();
    assert_eq!((rules(), roles().as_str()), (before, "lockkeeper"));
    record.forget(|entry| *entry == added[0]).unwrap();

    for name in ["shop", "wiki", "lockkeeper", "lk_copy_main_1_2", "lk_trial_1", "lk_trial_of_somebody"] {
        sql(&format!("create database {name} owner lockkeeper"));
    }
    sql("create role lk_main_1_5; create role lk_main_1_9; create role lk_reporting; grant create on database shop to lk_main_1_9;
        comment on role lk_main_1_5 is 'made by lockkeeper'; comment on role lk_main_1_9 is 'made by lockkeeper';
        comment on database lk_trial_1 is 'lockkeeper trial of shop'");
    server.sql("shop", "create table restored (); alter table restored owner to lockkeeper");
    server.sql("lockkeeper", "create schema ledger_1; set search_path = ledger_1; create table audit ();
        create table mark (system text, database text); create table upgrade_grant (like mark);
        create table target (like mark, name text); create table door (like mark, state text);
        insert into target values ('s', '1', 'shop'), ('s', '2', 'wiki'); insert into door values ('s', '1', 'shut')");
    site.is_refused().await;
    server.sql("lockkeeper", "update ledger_1.door set state = 'open'");
    site.clean().await;
    assert_eq!(server.sql("lockkeeper", "select name from ledger_1.target"), "wiki");
    assert!(roles().contains("lk_main_1_5"));

    sql("drop database wiki");
    assert_eq!(site.clean().await, 2);
    remove_login(&site.administrator, &site.record).await.unwrap();
    assert_eq!((roles().as_str(), site.changes()), ("lk_main_1_9\nlk_reporting", vec![]));
    let databases = "select datname from pg_database where datname ~ '^(l|sh)' order by 1";
    assert_eq!(sql(databases), "lk_copy_main_1_2\nlk_trial_of_somebody\nshop");
    assert_eq!(
        server.sql("shop", "select tableowner from pg_tables where tablename = 'restored'"),
        "postgres"
    );
}
