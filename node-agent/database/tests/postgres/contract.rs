//! What the contract of engines needs to know about PostgreSQL.

use super::{
    bed::{Bed, bin, wait_for},
    unknown_clients::Session,
};
use std::{collections::BTreeMap, path::Path, process::Command};

pub use super::relay::tool as through_relay;

pub type Adapter = lockkeeper_database::engines::postgres::Postgres;

/// What is taken of a database with the default privileges.
pub const TAKEN: &str = r#"{"connect":["appowner","public"],"template":false}"#;
pub const LOGINS: &str = "app,lockkeeper,postgres,reporting";
pub const LOGINS_LOCKED_OUT: &str = LOGINS;
/// Verification reports one of these.
pub const ROWS: [&str; 2] = ["550 rows", "551 rows"];
pub const DUMP: &str = "database.dump";
pub const RESERVED_NAMES: [&str; 1] = ["lockkeeper"];
/// After how many polls acts are cut.
pub const CUTS: [u32; 11] = [1, 4, 9, 14, 19, 24, 29, 34, 40, 50, 70];
pub const ACTS: [&str; 8] = [
    "rights of the login",
    "create and drop a login",
    "lock out all clients",
    "end a session",
    "work with the engine's programs",
    "dump and restore its structure",
    "disk space for two copies",
    "disk space on the server",
];

/// Everything the application holds, as one text, without our code.
pub const CONTENT: &str = "select md5(string_agg(r::text, ',' order by r.id)) || (select value from metadata where name = 'schema_version') from record r";
pub const HALF_A_MIGRATION: &str = "update metadata set value = '24' where name = 'schema_version'; delete from record where id > 300; drop view recent";
/// A migration whose objects belong to the application afterwards.
pub const HANDED_OVER: &str = "create view half as select 1; update metadata set value = '26'";
/// Lets a superuser write on purpose although it is watched.
pub const OVERRIDE: &str = "set transaction read write; set role none; ";
pub const PREPARE: &str = "begin; create table half (n int); prepare transaction 'night job'";
pub const ROLL_BACK_PREPARED: &str = "rollback prepared 'night job'";
pub const DELETE: &str = "delete from record returning 1";
pub const SLEEP: &str = "select pg_sleep(3600)";
pub const AUDIT: &str = "ledger_1.audit";
/// A query about the table that the upgrade adds, and its answer.
pub const ADDED_TABLE: (&str, &str) =
    ("select tableowner from pg_tables where tablename = 'added'", "appowner");
pub const FORGET_GROUP: &str = "delete from ledger_1.mark where grp = 'c-1'";

/// The engine's client, logged in by `credential.*`, with a statement.
pub fn client(credential: &BTreeMap<String, String>, statement: &str) -> Command {
    let value = |key: &str| credential[&format!("credential.{key}")].as_str();
    let mut client = Command::new(bin().join("psql"));
    client.args(["-X", "-w", "-h", value("host"), "-p", value("port"), "-U", value("user")]);
    client.args(["-d", value("database"), "-c", statement]).env("PGPASSWORD", value("password"));
    client
}

pub fn session(bed: &Bed, user: &str) -> Session {
    Session::open(bed, user, "chart")
}

/// The one for this engine.
pub fn spell<T>(postgres: T, _mariadb: T) -> T {
    postgres
}

impl Bed {
    pub fn as_application(&self, sql: &str) {
        self.application_runs(&["-v", "ON_ERROR_STOP=1", "-c", sql]);
    }

    /// Skips the statements that the server refuses.
    pub fn tries_as_application(&self, script: &Path) {
        self.application_runs(&["-f", script.to_str().unwrap()]);
    }

    fn application_runs(&self, arguments: &[&str]) {
        let mut psql = self.server.psql("app", "appdb");
        let output = psql.args(["-q", "-c", "set role appowner"]).args(arguments).output().unwrap();
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        let sessions = "select count(*) from pg_stat_activity where usename = 'app'";
        wait_for("its writes are counted", || self.admin(sessions) == "0");
    }

    pub fn stopped() -> Self {
        let bed = Self::new();
        bed.server.stop();
        bed
    }

    /// It takes no connection by TCP that is not encrypted.
    pub fn encrypted(certificate: &str, key: &str) -> Self {
        let bed = Self::new();
        bed.server.encrypt(certificate, key);
        bed
    }

    /// It takes connections without TLS too.
    pub fn with_only_cipher(certificate: &str, key: &str, cipher: &str) -> Self {
        let bed = Self::encrypted(certificate, key);
        bed.admin("alter system set ssl_max_protocol_version = 'TLSv1.2'");
        bed.admin(&format!("alter system set ssl_ciphers = '{cipher}'"));
        bed.server.admits("host all all 127.0.0.1/32 scram-sha-256");
        bed
    }

    /// The server copies its backups. Before version 15 that takes a log that nobody can replay.
    pub fn back_up_by_copy(&mut self) {
        self.spec.backup_method = lockkeeper_core::cluster::BackupMethod::Copy;
        if super::bed::major() < 15 {
            self.admin("alter system set wal_level = minimal");
            self.admin("alter system set max_wal_senders = 0");
            self.server.restart();
        }
    }

    /// Somebody writes to the server's copy, and leaves it as it was otherwise.
    pub fn write_to_copy(&self, copy: &str, sql: &str) {
        self.admin(&format!("alter database {copy} allow_connections true"));
        self.server.sql(copy, sql);
        self.admin(&format!("alter database {copy} allow_connections false"));
    }

    /// Whether a restore can be compared with its proof only afterwards.
    pub fn restores_in_place(&self) -> bool {
        false
    }

    /// The server starts again, and has forgotten who wrote what.
    pub fn crash(&mut self) {
        self.server.stop();
        self.server.restart();
    }

    fn admin(&self, sql: &str) -> String {
        self.server.sql("postgres", sql)
    }

    pub fn identity_part(&self) -> String {
        "/".into()
    }

    /// Databases whose name begins so.
    pub fn databases(&self, prefix: &str) -> String {
        self.admin(&format!(
            "select string_agg(datname, ',' order by datname) from pg_database where starts_with(datname, '{prefix}')"
        ))
    }

    pub fn create_database(&self, name: &str, comment: &str) {
        self.admin(&format!("create database {name}"));
        self.admin(&format!("comment on database {name} is '{comment}'"));
    }

    /// Gives the application's database properties that a restore must keep.
    pub fn describe_database(&self) {
        self.admin(
            "alter database appdb connection limit 70; comment on database appdb is 'the application'",
        );
    }

    pub fn create_login(&self, name: &str) {
        self.admin(&format!("create role {name} login password '{name}-secret'"));
    }

    pub fn let_in(&self, name: &str) {
        self.admin(&format!("grant connect on database appdb to {name}"));
    }

    pub fn drop_login(&self, name: &str) {
        self.admin(&format!("revoke connect on database appdb from {name}; drop role {name}"));
    }

    /// Every role, and who may do what.
    pub fn accounts(&self) -> String {
        self.admin("select string_agg(rolname, ',' order by rolname) from pg_roles") + &self.privileges()
    }

    pub fn temporary_logins(&self) -> String {
        self.admin("select count(*) from pg_roles where starts_with(rolname, 'lk_')")
    }

    pub fn temporary_sessions(&self) -> String {
        self.admin("select count(*) from pg_stat_activity where starts_with(usename, 'lk_')")
    }

    pub fn superuser_runs(&self, sql: &str) -> bool {
        self.server.psql("postgres", "appdb").args(["-c", sql]).output().unwrap().status.success()
    }

    /// What a watch changes on the server.
    pub fn watch_settings(&self) -> String {
        self.admin(
            "select string_agg(setrole || setconfig::text, ' ' order by setrole)
             from pg_db_role_setting join pg_database d on d.oid = setdatabase where datname = 'appdb'",
        )
    }

    pub fn audit(&self) -> String {
        self.server.sql(
            "lockkeeper",
            "select string_agg(act, ',' order by id) from ledger_1.audit where act <> 'write-record'",
        )
    }

    pub fn assert_locked_out(&self, _evidence: &str) {
        assert_eq!(self.logins(), LOGINS, "no login is touched");
    }
}
