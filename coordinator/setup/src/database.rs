//! `[database]` of `hosts.toml`: the login and the access rules that Lockkeeper needs on the database server.

use super::Host;
use lockkeeper_core::{
    compose::Container,
    document::{Item, Section},
    fault::{Fault, FaultCode},
    ids::MemberName,
    login::Login,
    spec::Engine,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Database {
    pub host: MemberName,
    pub port: u16,
    /// The name that leads to its container; empty if it has none.
    pub service: String,
    /// Which client reaches it.
    pub dialect: Family,
    /// The file with the statements that create the login `lockkeeper`, relative to `hosts.toml`.
    pub login: String,
    /// Lines that `pg_hba.conf` needs.
    pub rules: Vec<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Family {
    Postgres,
    Mysql,
}

impl Family {
    /// As `hosts.toml` names it.
    pub const fn as_str(self) -> &'static str {
        match self {
            Family::Postgres => "postgres",
            Family::Mysql => "mysql",
        }
    }

    /// Of the server that a container runs.
    pub fn of_container(container: &Container) -> Option<Self> {
        container.programs.iter().find_map(|program| Self::of_program(program))
    }

    /// Of the server that this program is.
    pub fn of_program(program: &str) -> Option<Self> {
        match program {
            "postgres" | "postmaster" => Some(Family::Postgres),
            "mariadbd" | "mysqld" => Some(Family::Mysql),
            _ => None,
        }
    }

    /// Where it listens unless configured otherwise.
    pub const fn usual_port(self) -> u16 {
        match self {
            Family::Postgres => 5432,
            Family::Mysql => 3306,
        }
    }

    /// Of the server or pooler that usually listens there.
    pub const fn of_port(port: u16) -> Option<Self> {
        match port {
            5432 | 6432 => Some(Family::Postgres),
            3306 => Some(Family::Mysql),
            _ => None,
        }
    }

    /// Of the server for which a login is, if its configuration tells.
    pub fn of_login(login: &Login) -> Option<Self> {
        login.engine.map(|engine| if engine == Engine::Postgres { Family::Postgres } else { Family::Mysql })
    }

    /// Answers a line for each session: its client, login and database, with tabs between them. At a Unix socket the client is `localhost`.
    pub const fn sessions_question(self) -> &'static str {
        match self {
            Family::Postgres => {
                "set search_path = pg_catalog, pg_temp;\n\
                select concat_ws(chr(9), coalesce(host(client_addr) || ':' || client_port, 'localhost'), usename, datname) from pg_stat_activity \
                where client_port is not null and pid <> pg_backend_pid() and datname is not null and concat(usename, datname) !~ '[[:cntrl:]]';\n"
            }
            Family::Mysql => {
                "select host, user, db from information_schema.processlist where db is not null;\n"
            }
        }
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DatabaseSeen {
    /// Whether a login `lockkeeper` exists.
    pub login: bool,
    /// Those of the wanted lines that `pg_hba.conf` has.
    pub rules: BTreeSet<String>,
}

pub(super) fn read(top: &Section<'_>, hosts: &[&Host]) -> Option<Database> {
    let table = top.get("database")?.table()?;
    let host = table.need("host", "write host = \"NAME\": the member or witness on which the server runs");
    let host = host.and_then(|item| known_host(&item, hosts));
    let port = table.need("port", "write the server's port, such as port = 5432");
    let port = port.and_then(|item| u16::try_from(item.number(1..=65535)?).ok());
    let dialect = table.need("engine", "write engine = \"postgres\" or \"mysql\"").and_then(|item| {
        item.word(&[("postgres", Family::Postgres), ("mysql", Family::Mysql), ("mariadb", Family::Mysql)])
    });
    let login = table.need("login", "write login = \"login.sql\": the statements that create the login");
    let login = login.and_then(|item| item.filled().map(str::to_owned));
    let rules = table.get("rules").and_then(|item| item.list()).unwrap_or_default();
    let rules = rules.iter().filter_map(|item| rule(item, dialect)).collect();
    let service = table.get("service").and_then(|item| service(&item)).unwrap_or_default();
    table.finish();
    Some(Database { host: host?, service, port: port?, dialect: dialect?, login: login?, rules })
}

fn service(item: &Item<'_>) -> Option<String> {
    let text = item.filled()?;
    if lockkeeper_core::compose::service_at(text).is_none() || !lockkeeper_core::document::is_host(text) {
        let fault = Fault::new(FaultCode::BadText, format!("{:?} names no service", item.path()));
        item.fault(fault.found(format!("{text:?}")).allowed("SERVICE.PROJECT.compose"));
    }
    Some(text.to_owned())
}

fn known_host(item: &Item<'_>, hosts: &[&Host]) -> Option<MemberName> {
    let name: MemberName = item.name()?;
    if hosts.iter().all(|host| host.name != name) {
        let known: Vec<&str> = hosts.iter().map(|host| host.name.as_str()).collect();
        item.fault(
            Fault::new(FaultCode::UnknownReference, format!("there is no host {:?}", name.as_str()))
                .allowed(known.join(", "))
                .help("if the server runs on none of them, delete [database] and create the login yourself"),
        );
    }
    Some(name)
}

fn rule(item: &Item<'_>, dialect: Option<Family>) -> Option<String> {
    let text = item.filled()?;
    let fault = if dialect == Some(Family::Mysql) {
        Fault::new(FaultCode::BadText, "only PostgreSQL has access rules").help("delete `rules`")
    } else if !text.starts_with("host") || text.contains(|c: char| c.is_control() && c != '\t') {
        Fault::new(FaultCode::BadText, format!("{:?} is not one line of pg_hba.conf", item.path()))
            .found(format!("{text:?}"))
            .allowed("a line such as \"hostssl all lockkeeper 10.0.0.1/32 scram-sha-256\"")
    } else {
        return Some(text.to_owned());
    };
    item.fault(fault);
    None
}

/// Statements as they may be shown: without any quoted text, except the parts of an account's name.
pub fn without_hashes(sql: &str) -> Vec<String> {
    let line = |line: &str| {
        let mut before = "";
        let pieces = line.split('\'').enumerate().map(|(nth, piece)| {
            let is_name = piece == "lockkeeper" || before.ends_with('@');
            before = if nth % 2 == 0 { piece } else { "" };
            if nth % 2 == 0 || is_name { piece } else { "(hidden)" }
        });
        pieces.collect::<Vec<_>>().join("'")
    };
    sql.lines().filter(|line| !line.trim().is_empty()).map(line).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hashes_are_hidden_and_accounts_are_shown() {
        let sql = "create role lockkeeper password 'SCRAM-SHA-256$4096:c2FsdA==';\n\n\
                   create user 'lockkeeper'@'%' identified /*M! as '*AB' */ /*!80000 as '$A$005$x@''y' */;\n";
        assert_eq!(
            without_hashes(sql),
            [
                "create role lockkeeper password '(hidden)';",
                "create user 'lockkeeper'@'%' identified /*M! as '(hidden)' */ /*!80000 as '(hidden)''(hidden)' */;"
            ]
        );
    }
}
