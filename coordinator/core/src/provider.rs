//! Managed database services: how each is recognised, which logins are its own, and the login that it lets a customer make.
//!
//! The facts are from the providers' documents; `docs/how-to/managed-databases.md` says what was tried.

use crate::spec::Engine;
use std::fmt;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Provider {
    Rds,
    /// Amazon Aurora, which has the roles and procedures of RDS.
    Aurora,
    CloudSql,
    /// Azure Database for PostgreSQL or MySQL, flexible server.
    Azure,
}

/// The superusers that providers keep for themselves on PostgreSQL.
pub const POSTGRES_SUPERUSERS: [&str; 4] = ["rdsadmin", "cloudsqladmin", "azuresu", "azure_superuser"];

/// Names that only this provider's servers have. A name that ends in `*` stands for all that begin so.
const MARKS: [(Provider, &[&str]); 4] = [
    (Provider::Aurora, &["aurora_version", "aurora_stat_utils", "/rdsdbbin/oscar*"]),
    (Provider::Rds, &["rdsadmin", "rds_superuser", "rds_superuser_role", "rds_kill", "/rdsdbbin/*"]),
    (Provider::CloudSql, &["cloudsqladmin", "cloudsqlsuperuser", "-google*"]),
    (Provider::Azure, &["azuresu", "azure_superuser", "azure_pg_admin", "az_kill", "-azure*"]),
];

/// Cloud SQL's system users on MySQL, besides the local `root`.
const CLOUD_SQL_USERS: [&str; 8] = [
    "cloudsqlapplier",
    "cloudsqlexport",
    "cloudsqlimport",
    "cloudsqlobservabilityadmin",
    "cloudsqloneshot",
    "cloudsqlreadonly",
    "cloudsqlreplica",
    "cloudsqlreplicaindex",
];

const POSTGRES_NAMES: &str = "select rolname::text from pg_catalog.pg_roles where rolname ~ '^(rds|cloudsql|azure)[a-z_]*$' \
    union select proname::text from pg_catalog.pg_proc where proname = 'aurora_version' \
    union select name::text from pg_catalog.pg_available_extensions where name = 'aurora_stat_utils'";

/// An ordinary account sees no other account, and only the routines that it may run. So the server's directory and the end of its
/// version are asked as well.
const MYSQL_NAMES: &str = "select cast(routine_name as char) from information_schema.routines where routine_schema = 'mysql' \
    union select cast(role_name as char) from information_schema.applicable_roles \
    union select cast(@@basedir as char) \
    union select cast(substring(version(), locate('-', version())) as char)";

/// What the master user of every provider has on `*.*`, and Lockkeeper needs.
const MYSQL_PRIVILEGES: &str = "select, insert, update, delete, create, drop, reload, process, references, index, alter, \
    show databases, create temporary tables, lock tables, execute, replication client, create view, show view, create routine, \
    alter routine, create user, event, trigger";

/// MySQL's dynamic privileges that Lockkeeper uses. Which of them exist depends on the version, and which a customer gets on the provider.
const MYSQL_DYNAMIC: &str = "'ALLOW_NONEXISTENT_DEFINER', 'CONNECTION_ADMIN', 'ROLE_ADMIN', 'SESSION_VARIABLES_ADMIN', \
    'SET_ANY_DEFINER', 'SET_USER_ID', 'SHOW_ROUTINE', 'XA_RECOVER_ADMIN'";

impl Provider {
    pub const fn title(self) -> &'static str {
        match self {
            Self::Rds => "Amazon RDS",
            Self::Aurora => "Amazon Aurora",
            Self::CloudSql => "Google Cloud SQL",
            Self::Azure => "Azure Database",
        }
    }

    /// Whether this account of MySQL or MariaDB is the provider's own, which a customer can neither use nor lock.
    pub fn owns_account(self, login: &str, host: &str) -> bool {
        self.operates_as(login, host) || self == Self::CloudSql && CLOUD_SQL_USERS.contains(&login)
    }

    /// Whether it monitors and maintains such a server as this login from this host. Its logins that import or replicate for a customer
    /// do not count: they write.
    pub fn operates_as(self, login: &str, host: &str) -> bool {
        match self {
            Self::Rds | Self::Aurora => login == "rdsadmin",
            Self::Azure => login == "azure_superuser",
            Self::CloudSql => {
                matches!(
                    (login, host),
                    ("root", "localhost" | "127.0.0.1" | "::1") | ("cloudsqlobservabilityadmin", _)
                )
            }
        }
    }
}

impl fmt::Display for Provider {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.title())
    }
}

/// A statement that any login may run. It answers one column, with the names that [`recognise`] wants. Empty for an engine that no
/// provider is known for.
pub const fn names_query(engine: Engine) -> &'static str {
    match engine {
        Engine::Postgres => POSTGRES_NAMES,
        Engine::Mariadb | Engine::Mysql => MYSQL_NAMES,
        Engine::Sqlite | Engine::Sqlserver => "",
    }
}

/// The provider of the server at `host` that shows these names of roles, databases and routines. Either may be empty.
pub fn recognise(engine: Engine, host: &str, names: &[String]) -> Option<Provider> {
    if names_query(engine).is_empty() {
        return None;
    }
    let is_shown = |mark: &&str| {
        names.iter().any(|name| mark.strip_suffix('*').map_or(name == mark, |start| name.starts_with(start)))
    };
    let by_name = MARKS.iter().find(|(_, marks)| marks.iter().any(is_shown)).map(|(provider, _)| *provider);
    by_name.or_else(|| by_host(&host.to_ascii_lowercase()))
}

fn by_host(host: &str) -> Option<Provider> {
    let host = host.trim_end_matches('.');
    let ends = |ends: &[&str]| ends.iter().any(|end| host.ends_with(end));
    if ends(&[".rds.amazonaws.com", ".amazonaws.com.cn"]) && host.contains(".rds.") {
        Some(if host.contains(".cluster-") { Provider::Aurora } else { Provider::Rds })
    } else if ends(&[
        ".postgres.database.azure.com",
        ".mysql.database.azure.com",
        ".mariadb.database.azure.com",
    ]) {
        Some(Provider::Azure)
    } else if ends(&[".sql.goog", ".sql-psa.goog", ".sql-psc.goog"]) || host.starts_with("/cloudsql/") {
        Some(Provider::CloudSql)
    } else {
        None
    }
}

/// The statements with which the provider's master user makes Lockkeeper's `login`, each on a line of its own.
///
/// `password` is the plain one; PostgreSQL also takes a SCRAM verifier. `owner` is the role that owns the tables of `database`, or empty
/// for the database's owner. MySQL and MariaDB need neither.
pub fn login_sql(
    provider: Provider,
    engine: Engine,
    login: &str,
    password: &str,
    owner: &str,
    database: &str,
) -> String {
    let statements = match engine {
        Engine::Postgres => postgres_login(provider, login, password, owner, database),
        Engine::Mariadb | Engine::Mysql => mysql_login(provider, engine, login, password),
        Engine::Sqlite | Engine::Sqlserver => Vec::new(),
    };
    statements.iter().flat_map(|statement| [statement, ";\n"]).collect()
}

fn postgres_login(
    provider: Provider,
    login: &str,
    password: &str,
    owner: &str,
    database: &str,
) -> Vec<String> {
    let name = |text: &str| format!("\"{}\"", text.replace('"', "\"\""));
    let literal = |text: &str| format!("{}{}", if text.contains('\\') { "E" } else { "" }, quoted(text));
    // Its members see and end sessions, and may create the provider's extensions.
    let group = match provider {
        Provider::Rds | Provider::Aurora => "rds_superuser",
        Provider::CloudSql => "cloudsqlsuperuser",
        Provider::Azure => "azure_pg_admin",
    };
    let (role, user) = (name(login), literal(login));
    let mut statements = vec![
        format!("create role {role} login createrole createdb password {}", literal(password)),
        format!("grant {group} to {role}"),
    ];
    if !owner.is_empty() {
        statements.push(format!("grant {} to {role} with admin option", name(owner)));
    }
    // The database itself often belongs to another role than its tables do. Only its owner can lock clients out.
    let option = if owner.is_empty() { " with admin option" } else { "" };
    let of_database = format!(
        "declare r name := (select pg_catalog.pg_get_userbyid(datdba) from pg_catalog.pg_database where datname = {}); \
         begin if {} then execute pg_catalog.format('grant %I to %I{option}', r, {user}); end if; end",
        literal(database),
        if owner.is_empty() {
            "true".to_owned()
        } else {
            format!("not pg_catalog.pg_has_role({user}, r, 'usage')")
        },
    );
    let mut tag = "$lk$".to_owned();
    while of_database.contains(&tag) {
        tag.insert(1, 'x');
    }
    statements.push(format!("do {tag} {of_database} {tag}"));
    statements
}

fn mysql_login(provider: Provider, engine: Engine, login: &str, password: &str) -> Vec<String> {
    let account = format!("{}@'%'", quoted(login));
    let mut statements = vec![format!("create user {account} identified by {}", quoted(password))];
    let role = match (engine, provider) {
        (Engine::Mysql, Provider::Rds | Provider::Aurora) => Some("rds_superuser_role"),
        (Engine::Mysql, Provider::CloudSql) => Some("cloudsqlsuperuser"),
        _ => None,
    };
    if let Some(role) = role {
        statements
            .extend([format!("grant {role} to {account}"), format!("set default role {role} to {account}")]);
        return statements;
    }
    statements.push(format!("grant {MYSQL_PRIVILEGES} on *.* to {account} with grant option"));
    if engine == Engine::Mysql {
        statements.extend([
            format!(
                "set @lk_grant = (select concat('grant ', coalesce(group_concat(privilege_type), 'usage'), {}) \
                 from information_schema.user_privileges where replace(grantee, '''', '') = current_user() \
                 and is_grantable = 'YES' and privilege_type in ({MYSQL_DYNAMIC}))",
                quoted(&format!(" on *.* to {account} with grant option"))
            ),
            "prepare lk_grant from @lk_grant".to_owned(),
            "execute lk_grant".to_owned(),
        ]);
    }
    statements
}

/// A literal for a server that reads backslashes as escapes.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\\', "\\\\").replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_outweigh_the_host() {
        let cluster = "shop.cluster-c1.eu-west-1.rds.amazonaws.com";
        for (engine, host, names, provider) in [
            (Engine::Postgres, "10.0.0.5", "rdsadmin rds_superuser", Some(Provider::Rds)),
            (Engine::Postgres, "db", "rdsadmin aurora_stat_utils", Some(Provider::Aurora)),
            (Engine::Postgres, cluster, "", Some(Provider::Aurora)),
            (Engine::Postgres, cluster, "rdsadmin", Some(Provider::Rds)),
            (Engine::Postgres, "Shop.postgres.database.azure.com.", "", Some(Provider::Azure)),
            (Engine::Postgres, "127.0.0.1", "cloudsqlagent cloudsqladmin", Some(Provider::CloudSql)),
            (Engine::Mysql, "db", "/rdsdbbin/mysql-8.0.40.R1/", Some(Provider::Rds)),
            (Engine::Mysql, "db", "/rdsdbbin/oscar-8.0.mysql_aurora.3.08.0/", Some(Provider::Aurora)),
            (Engine::Mysql, "db", "/usr/ -google", Some(Provider::CloudSql)),
            (Engine::Mariadb, "db", "/usr/ -MariaDB-0+deb12u1", None),
            (Engine::Postgres, "rds.amazonaws.com.example.org", "rds_reports", None),
            (Engine::Sqlserver, "shop.c1.eu-west-1.rds.amazonaws.com", "rdsadmin", None),
        ] {
            let names: Vec<String> = names.split_whitespace().map(str::to_owned).collect();
            assert_eq!(recognise(engine, host, &names), provider, "{host} {names:?}");
        }
    }

    #[test]
    fn only_the_local_root_is_cloud_sqls() {
        assert!(Provider::CloudSql.owns_account("root", "127.0.0.1"));
        assert!(
            !Provider::CloudSql.owns_account("root", "%") && !Provider::Rds.owns_account("root", "localhost")
        );
        assert!(Provider::CloudSql.owns_account("cloudsqlimport", "localhost"));
        assert!(!Provider::CloudSql.operates_as("cloudsqlimport", "localhost"));
    }

    #[test]
    fn names_and_passwords_stay_in_their_quotes() {
        let sql = login_sql(Provider::Rds, Engine::Postgres, "l\"k", "p'\\", "o\"; --", "$lk$'");
        for part in [
            r#"create role "l""k" "#,
            r"password E'p''\\';",
            r#"grant "o""; --" to"#,
            "do $xlk$ ",
            "= '$lk$''')",
        ] {
            assert!(sql.contains(part), "{part} in {sql}");
        }
        let sql = login_sql(Provider::Azure, Engine::Mysql, "l'k", "p'\\", "", "");
        assert!(sql.starts_with(r"create user 'l''k'@'%' identified by 'p''\\';"), "{sql}");
        assert!(sql.contains("' on *.* to ''l''''k''@''%'' with grant option'"), "{sql}");
    }
}
