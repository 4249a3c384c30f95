//! MariaDB and MySQL share one adapter. A session knows which of them it talks to from the server's version.

use super::session::MariadbSession;
use crate::{Answer, DatabaseCode, shared::instance::Instance};
use lockkeeper_core::cluster::{DatabaseSpec, Engine};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flavor {
    MariaDb,
    MySql,
}

impl Flavor {
    pub fn declared(spec: &DatabaseSpec) -> Self {
        if spec.engine == Engine::Mysql { Self::MySql } else { Self::MariaDb }
    }

    /// From the server's `version()`.
    pub fn of_version(version: &str) -> Self {
        if version.contains("MariaDB") { Self::MariaDb } else { Self::MySql }
    }

    pub fn pick<T>(self, mariadb: T, mysql: T) -> T {
        match self {
            Self::MariaDb => mariadb,
            Self::MySql => mysql,
        }
    }

    pub fn client(self) -> &'static str {
        self.pick("mariadb", "mysql")
    }

    pub fn dumper(self) -> &'static str {
        self.pick("mariadb-dump", "mysqldump")
    }

    /// Options that every dump needs. With its GTIDs, a dump of MySQL cannot be loaded into the server that it came from.
    pub fn dump_options(self) -> &'static [&'static str] {
        self.pick(&[][..], &["--set-gtid-purged=OFF", "--no-tablespaces"][..])
    }

    /// The table with a row for each account.
    pub fn accounts(self) -> &'static str {
        self.pick("mysql.global_priv", "mysql.user")
    }

    /// An expression on [`Flavor::accounts`] that is 0 unless the account is locked.
    pub fn locked(self) -> &'static str {
        self.pick("coalesce(json_value(priv, '$.account_locked'), '0')", "(account_locked = 'Y')")
    }

    /// The privileges that allow naming another account as definer. MySQL renamed its own in 8.2.
    pub fn definer_privileges(self) -> &'static [&'static str] {
        self.pick(&["set user"][..], &["set_any_definer", "set_user_id"][..])
    }

    /// A query on MariaDB's system views, with the names that this flavor has for them.
    pub fn system_views(self, query: &str) -> String {
        match self {
            Self::MariaDb => query.to_owned(),
            Self::MySql => query
                // While a table is rebuilt or dropped, MySQL answers 2^32 - 1 for "unknown".
                .replace(
                    "data_length + index_length",
                    "nullif(data_length, 4294967295) + nullif(index_length, 4294967295)",
                )
                .replace("information_schema.innodb_sys_", "information_schema.innodb_")
                .replace("information_schema.global_status", "performance_schema.global_status")
                .replace("information_schema.innodb_lock_waits", super::mysql::LOCK_WAITS),
        }
    }
}

impl MariadbSession {
    pub(super) fn flavor(&self) -> Flavor {
        Flavor::of_version(self.version())
    }

    pub(super) fn is_mysql(&self) -> bool {
        self.flavor() == Flavor::MySql
    }
}

/// Refuses a version of MySQL that lacks statements or functions that the adapter uses.
pub(super) fn check_version(instance: &Instance, version: &str) -> Answer<()> {
    let numbers: Vec<u32> = version.split(['.', '-']).map_while(|part| part.parse().ok()).collect();
    if Flavor::of_version(version) == Flavor::MariaDb
        || matches!(numbers[..], [8, minor, patch, ..] if (minor, patch) >= (0, 22))
    {
        return Ok(());
    }
    Err(DatabaseCode::Unsupported
        .refuse(format!("{instance} is MySQL {version}; Lockkeeper supports MySQL 8.0.22 to 8.4")))
}

/// Refuses a server that is not what the cluster file says.
pub(super) fn check_engine(spec: &DatabaseSpec, instance: &Instance, version: &str) -> Answer<()> {
    let found = Flavor::of_version(version);
    if found == Flavor::declared(spec) {
        return Ok(());
    }
    let found = found.pick(Engine::Mariadb, Engine::Mysql).capabilities();
    Err(DatabaseCode::Unsupported.refuse(format!(
        "{instance} is {} (version {version}), but the cluster file says engine = {:?}; write engine = {:?}",
        found.title,
        spec.engine.capabilities().key,
        found.key
    )))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_mysql_8_is_supported() {
        let supported = |version| check_version(&Instance::parse("db:3306").unwrap(), version).is_ok();
        for version in ["8.0.22", "8.0.36-0ubuntu0.22.04.1", "8.4.2-2", "10.11.6-MariaDB-log"] {
            assert!(supported(version), "{version}");
        }
        for version in ["5.7.44-log", "8.0.21", "9.6.0", ""] {
            assert!(!supported(version), "{version}");
        }
    }
}
