//! The database engines, and what Lockkeeper can do with each. Readers, planner and rules ask here and keep no list of their own.

use super::LockoutMethod;
use serde::{Deserialize, Serialize};

/// A PostgreSQL role without privileges. If it exists, temporary logins are its members, so that `pg_hba.conf` can admit them alone.
pub const TEMPORARY_GROUP: &str = "lockkeeper_temporary";

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Engine {
    /// PostgreSQL 13 or later.
    Postgres,
    /// SQLite 3 in one directory shared by all members.
    Sqlite,
    /// MariaDB 10.6 or later.
    Mariadb,
    /// SQL Server 2012 or later; written against its manual, see docs/internals/decisions/0020-sqlserver.md.
    Sqlserver,
    /// MySQL 8.0 and 8.4.
    Mysql,
}

/// What `instances` of a database holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Instances {
    /// Every server that can become primary.
    Servers,
    /// The one server that takes writes.
    Server,
    /// One directory that all members share. There is no server, so there are no logins, addresses or TLS.
    Directory,
}

/// A value of `backup_method`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BackupMethodKind {
    Dump,
    Copy,
    Program,
    Snapshot,
    Auto,
}

/// What Lockkeeper can do with an engine. It has no default, so a new engine must answer every question.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Capabilities {
    pub key: &'static str,
    pub title: &'static str,
    pub instances: Instances,
    pub lockout: LockoutMethod,
    /// What `backup_method` may say; empty if there is no choice.
    pub backup_methods: &'static [(&'static str, BackupMethodKind)],
    /// Whether backups lie on the executor's host, where a clean-up can remove them.
    pub backups_on_executor: bool,
    /// Whether a clean-up can drop the database that a restore has put aside.
    pub drops_failed_database: bool,
    /// Whether a rollback can keep what was written after the upgrade.
    pub keeps_later_writes: bool,
    /// Whether a difference between the database and its restored copy can be one that Lockkeeper cannot classify.
    pub unclassified_differences: bool,
    /// Whether several tables can be dumped and restored at once.
    pub parallel_dump: bool,
    /// Whether an upgrade can be tried on a copy.
    pub trial: bool,
    /// Whether a trial can at least back up, restore and check a copy.
    pub backup_trial: bool,
    /// Whether the agent can switch its jobs, replication and availability group.
    pub server_settings: bool,
    /// Whether that copy can lie on a second server.
    pub trial_server: bool,
    /// Whether a first start that migrated the database can stay in service.
    pub first_start_can_stay: bool,
    /// Whether logins change in one transaction with the fencing table.
    pub transactional_fencing: bool,
    pub application_login: bool,
    /// Whether its poolers can.
    pub poolers: bool,
    /// Whether the sessions of the temporary login can be limited.
    pub connection_limit: bool,
    /// Whether accounts of Windows can stand in for the temporary login.
    pub windows_accounts: bool,
    /// Whether the migration can be allowed to run as an administrator of the server.
    pub sysadmin: bool,
    /// Whether the application's login can be locked out although it is a superuser.
    pub superuser_application: bool,
    pub named_instances: bool,
    /// Whether passwords can be read on the way unless connections are encrypted.
    pub needs_tls: bool,
    /// Whether the adapter was tested with the real engine.
    pub tested: bool,
}

const POSTGRES: Capabilities = Capabilities {
    key: "postgres",
    title: "PostgreSQL",
    instances: Instances::Servers,
    lockout: LockoutMethod::Login,
    backup_methods: &[
        ("auto", BackupMethodKind::Auto),
        ("dump", BackupMethodKind::Dump),
        ("copy", BackupMethodKind::Copy),
        ("program", BackupMethodKind::Program),
    ],
    backups_on_executor: true,
    drops_failed_database: true,
    keeps_later_writes: true,
    unclassified_differences: true,
    parallel_dump: true,
    trial: true,
    backup_trial: true,
    server_settings: false,
    trial_server: true,
    first_start_can_stay: true,
    transactional_fencing: true,
    application_login: true,
    poolers: true,
    connection_limit: true,
    windows_accounts: false,
    sysadmin: false,
    superuser_application: true,
    named_instances: false,
    needs_tls: false,
    tested: true,
};

const MARIADB: Capabilities = Capabilities {
    key: "mariadb",
    title: "MariaDB",
    instances: Instances::Servers,
    lockout: LockoutMethod::Login,
    backup_methods: &[("auto", BackupMethodKind::Auto), ("dump", BackupMethodKind::Dump)],
    backups_on_executor: true,
    drops_failed_database: true,
    keeps_later_writes: true,
    unclassified_differences: true,
    parallel_dump: false,
    trial: true,
    backup_trial: true,
    server_settings: false,
    trial_server: false,
    first_start_can_stay: true,
    transactional_fencing: false,
    application_login: true,
    poolers: true,
    connection_limit: true,
    windows_accounts: false,
    sysadmin: false,
    superuser_application: true,
    named_instances: false,
    needs_tls: false,
    tested: true,
};

const MYSQL: Capabilities = Capabilities {
    key: "mysql",
    title: "MySQL",
    instances: Instances::Server,
    backup_methods: &[],
    ..MARIADB
};

const SQLSERVER: Capabilities = Capabilities {
    key: "sqlserver",
    title: "SQL Server",
    instances: Instances::Server,
    lockout: LockoutMethod::Login,
    backup_methods: &[("dump", BackupMethodKind::Dump), ("snapshot", BackupMethodKind::Snapshot)],
    backups_on_executor: false,
    drops_failed_database: false,
    keeps_later_writes: false,
    unclassified_differences: false,
    parallel_dump: false,
    trial: false,
    backup_trial: true,
    server_settings: true,
    trial_server: false,
    first_start_can_stay: false,
    transactional_fencing: false,
    application_login: false,
    poolers: false,
    connection_limit: false,
    windows_accounts: true,
    sysadmin: true,
    superuser_application: false,
    named_instances: true,
    needs_tls: true,
    tested: false,
};

const SQLITE: Capabilities = Capabilities {
    key: "sqlite",
    title: "SQLite",
    instances: Instances::Directory,
    lockout: LockoutMethod::PathPerEpoch,
    backup_methods: &[],
    backups_on_executor: true,
    drops_failed_database: false,
    keeps_later_writes: false,
    unclassified_differences: false,
    parallel_dump: false,
    trial: false,
    backup_trial: false,
    server_settings: false,
    trial_server: false,
    first_start_can_stay: false,
    transactional_fencing: true,
    application_login: false,
    poolers: false,
    connection_limit: false,
    windows_accounts: false,
    sysadmin: false,
    superuser_application: false,
    named_instances: false,
    needs_tls: false,
    tested: true,
};

impl Engine {
    /// All of them, in the order in which messages name them.
    pub const ALL: [Self; 5] = [Self::Postgres, Self::Mariadb, Self::Mysql, Self::Sqlserver, Self::Sqlite];

    pub const fn capabilities(self) -> &'static Capabilities {
        match self {
            Self::Postgres => &POSTGRES,
            Self::Mariadb => &MARIADB,
            Self::Mysql => &MYSQL,
            Self::Sqlserver => &SQLSERVER,
            Self::Sqlite => &SQLITE,
        }
    }

    /// Whether it is a server, with logins and clients' addresses.
    pub const fn has_server(self) -> bool {
        !matches!(self.capabilities().instances, Instances::Directory)
    }

    pub fn by_key() -> [(&'static str, Self); Self::ALL.len()] {
        Self::ALL.map(|engine| (engine.capabilities().key, engine))
    }

    /// For people: the engines that have a capability.
    pub fn titles(has: impl Fn(&Capabilities) -> bool) -> Vec<&'static str> {
        Self::ALL.into_iter().map(Self::capabilities).filter(|can| has(can)).map(|can| can.title).collect()
    }
}
