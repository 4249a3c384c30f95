//! What the contract of engines needs to know about MariaDB and MySQL.

use super::bed::{Bed, Session, engine, wait_for};
use std::{collections::BTreeMap, fs, os::unix::fs::PermissionsExt as _, path::Path, process::Command};

pub type Adapter = lockkeeper_database::engines::mariadb::MariaDb;

pub const TAKEN: &str = r#"{"logins":["app@%","reporting@%"]}"#;
pub const LOGINS: &str = "app,lockkeeper,other,reporting,root";
pub const LOGINS_LOCKED_OUT: &str = "lockkeeper,other,root";
/// Verification reports one of these.
pub const ROWS: [&str; 1] = ["4 tables, 552 rows"];
pub const DUMP: &str = "tables.sql";
pub const RESERVED_NAMES: [&str; 3] = ["lockkeeper", "mysql", "MySQL"];
/// After how many polls acts are cut.
pub const CUTS: [u32; 12] = [1, 5, 12, 18, 24, 30, 36, 42, 50, 60, 75, 95];
pub const ACTS: [&str; 8] = [
    "create and drop a login",
    "lock out all clients",
    "find the application's account",
    "end a session",
    "see every write",
    "dump and restore a table",
    "dump and restore the structure",
    "disk space for two copies",
];

/// Everything the application holds, as one text, without our code.
pub const CONTENT: &str = "
    select md5(group_concat(concat_ws('|', r.id, r.body, r.at) order by r.id)), (select count(*) from recent), twice(4),
           (select count(*) from part join record on part.record = record.id),
           (select value from metadata where name = 'schema_version') from record r";
pub const HALF_A_MIGRATION: &str = "
    update metadata set value = '24' where name = 'schema_version'; delete from part where id > 10;
    create table added (n int); create view half as select * from added; drop view recent;
    create table lost (n int); create view dangling as select * from lost; drop table lost;
    alter database appdb character set latin1";
/// A migration whose objects belong to the application afterwards.
pub const HANDED_OVER: &str = "
    create view half as select 1; create trigger again before update on record for each row set new.body = trim(new.body);
    create function thrice(n int) returns int deterministic return n * 3; update metadata set value = '26'";
/// A watched account can write as it is.
pub const OVERRIDE: &str = "";
pub const PREPARE: &str =
    "xa start 'night job'; insert into part values (99, 9); xa end 'night job'; xa prepare 'night job'";
pub const ROLL_BACK_PREPARED: &str = "xa rollback 'night job'";
pub const DELETE: &str = "delete from record";
pub const SLEEP: &str = "select sleep(3600)";
pub const AUDIT: &str = "audit_1";
/// A query about the table that the upgrade adds, and its answer.
pub const ADDED_TABLE: (&str, &str) = ("show tables like 'added'", "added");
pub const FORGET_GROUP: &str = "delete from mark_1 where grp = 'c-1'";

/// The engine's client, logged in by `credential.*`, with a statement.
pub fn client(credential: &BTreeMap<String, String>, statement: &str) -> Command {
    let value = |key: &str| credential[&format!("credential.{key}")].as_str();
    let mut client = Command::new(engine());
    client.args(["--no-defaults", "-h", value("host"), "-P", value("port"), "-u", value("user")]);
    client.args(["-D", value("database"), "-e", statement]).env("MYSQL_PWD", value("password"));
    client
}

pub async fn through_relay(copy: &dyn lockkeeper_database::TrialCopy, sql: &str) -> Result<String, String> {
    super::trial::tool(copy, &["appdb", "-e", sql]).await
}

pub fn session(bed: &Bed, user: &str) -> Session {
    Session::open(bed, user)
}

/// The one for this engine.
pub fn spell<T>(_postgres: T, mariadb: T) -> T {
    mariadb
}

impl Bed {
    pub fn as_application(&self, sql: &str) {
        let output = self.server.client("app", "appdb").args(["-e", sql]).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    }

    /// Skips the statements that the server refuses.
    pub fn tries_as_application(&self, script: &Path) {
        self.server
            .client("app", "appdb")
            .arg("--force")
            .stdin(fs::File::open(script).unwrap())
            .output()
            .unwrap();
    }

    pub fn stopped() -> Self {
        let mut bed = Self::new();
        bed.server.stop();
        bed
    }

    /// Its backups copy every table's file, and compare only the first and last rows during the outage.
    pub fn back_up_by_copy(&mut self) {
        let on = lockkeeper_core::ids::MemberName::new("n1").unwrap();
        self.spec.backup_method = lockkeeper_core::cluster::BackupMethod::Tablespaces { on, from_bytes: 0 };
    }

    /// Somebody writes to the server's copy.
    pub fn write_to_copy(&self, copy: &str, sql: &str) {
        self.server.sql(copy, sql);
    }

    /// Whether a restore can be compared with its proof only afterwards.
    pub fn restores_in_place(&self) -> bool {
        self.server.sql("", "select @@log_bin") == "1"
    }

    /// The server starts again, and has forgotten who wrote what.
    pub fn crash(&mut self) {
        self.server.stop();
        self.server.restart();
    }

    /// It takes no connection by TCP that is not encrypted.
    pub fn encrypted(certificate: &str, key: &str) -> Self {
        Self::with_tls(certificate, key, &["--require-secure-transport=ON"])
    }

    /// It takes connections without TLS too.
    pub fn with_only_cipher(certificate: &str, key: &str, cipher: &str) -> Self {
        Self::with_tls(certificate, key, &["--tls-version=TLSv1.2", &format!("--ssl-cipher={cipher}")])
    }

    fn with_tls(certificate: &str, key: &str, options: &[&str]) -> Self {
        // The server reads the files once, when it starts, under its own account.
        let place = tempfile::tempdir().unwrap();
        fs::set_permissions(place.path(), fs::Permissions::from_mode(0o755)).unwrap();
        let option = |name: &str, text: &str| {
            fs::write(place.path().join(name), text).unwrap();
            format!("--{name}={}", place.path().join(name).display())
        };
        Self::with(&[&[&*option("ssl-cert", certificate), &option("ssl-key", key)], options].concat())
    }

    fn admin(&self, sql: &str) -> String {
        self.server.sql("", sql)
    }

    pub fn identity_part(&self) -> String {
        format!(":{}/appdb", self.server.port)
    }

    pub fn create_database(&self, name: &str, comment: &str) {
        self.admin(&format!("create database {name} comment '{comment}'"));
    }

    /// Its character set is there from the start.
    pub fn describe_database(&self) {}

    pub fn create_login(&self, name: &str) {
        self.admin(&format!("create user {name}@'%' identified by '{name}-secret'"));
    }

    pub fn let_in(&self, name: &str) {
        self.admin(&format!("grant insert on appdb.record to {name}@'%'"));
    }

    pub fn drop_login(&self, name: &str) {
        self.admin(&format!("drop user {name}@'%'"));
    }

    /// Who may do what with the application's database.
    pub fn privileges(&self) -> String {
        self.admin(
            "select group_concat(grantee, privilege_type order by grantee, privilege_type)
             from information_schema.schema_privileges where table_schema = 'appdb'",
        )
    }

    /// Every account that can log in, and who may do what.
    pub fn accounts(&self) -> String {
        self.logins() + &self.privileges()
    }

    pub fn temporary_logins(&self) -> String {
        self.admin("select count(*) from mysql.global_priv where left(user, 3) = 'lk_'")
    }

    pub fn temporary_sessions(&self) -> String {
        self.admin("select count(*) from information_schema.processlist where left(user, 3) = 'lk_'")
    }

    pub fn superuser_runs(&self, sql: &str) -> bool {
        self.server.try_sql("appdb", sql).is_ok()
    }

    /// What a watch changes on the server.
    pub fn watch_settings(&self) -> String {
        self.admin("show global variables like 'userstat'")
    }

    pub fn audit(&self) -> String {
        self.server.sql(
            "lockkeeper",
            "select group_concat(act order by id) from audit_1 where act <> 'write-record'",
        )
    }

    pub fn assert_locked_out(&self, evidence: &str) {
        assert!(evidence.contains("fencing table: advisory"), "{evidence}");
        // A log-in is listed until the server is through with refusing it.
        let trying = "select count(*) from information_schema.processlist where user in ('app', 'reporting')";
        wait_for("both are turned away", || self.admin(trying) == "0");
        // Who has nothing to do with the database goes on in its own.
        let other = self.server.client("other", "elsewhere").args(["-e", "select 1"]).output();
        assert!(other.unwrap().status.success());
    }
}
