//! What the database server needs for Lockkeeper: a login, and the commands that create it.

use super::{
    CREATE_TEMPORARY_GROUP, DiscoveredSite, NATIVE_HASH, PASSWORD_FILE, PLAIN_PASSWORD, SCRAM_HASH,
    SHA2_HASH, SQL_FILE, Target, survey::Survey,
};
use lockkeeper_setup::Family;
use serde::Deserialize;
use std::collections::BTreeSet;

/// An account of MariaDB or MySQL.
#[derive(Deserialize)]
struct Account {
    user: String,
    host: String,
    /// Its `REQUIRE`: empty, `ANY`, `X509` or `SPECIFIED`.
    tls: String,
}

fn quoted(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}

impl DiscoveredSite<'_> {
    /// The server, if its administrator answered on one of the hosts.
    pub(super) fn administered(&self) -> Option<(&Survey, &Target, Family)> {
        let host = self
            .database_host()
            .filter(|host| host.database.as_ref().is_some_and(|answers| answers.by_administrator))?;
        Some((host, self.target.as_ref()?, self.family()?))
    }

    fn has_login(&self) -> bool {
        self.answers("superuser").contains(&"lockkeeper")
    }

    fn accounts_of(&self, user: &str) -> Vec<Account> {
        let all = self.parsed_answers::<Account>("account").into_iter();
        all.filter(|account| account.user == user && !user.is_empty()).collect()
    }

    fn application_accounts(&self) -> Vec<Account> {
        self.accounts_of(self.target.as_ref().map_or("", |target| &target.user))
    }

    /// Whether its accounts need more than the password that Lockkeeper's would.
    pub(super) fn application_needs_certificate(&self) -> bool {
        let accounts = self.application_accounts();
        !accounts.is_empty() && accounts.iter().all(|account| !["", "ANY"].contains(&account.tls.as_str()))
    }

    /// The hosts of Lockkeeper's accounts: those of the application's, and the executors. All hosts if the application's are unknown.
    fn login_hosts(&self) -> BTreeSet<String> {
        let is_plain =
            |host: &String| host.chars().all(|c| c.is_ascii_alphanumeric() || ".:/%_-".contains(c));
        let accounts =
            if self.has_login() { self.accounts_of("lockkeeper") } else { self.application_accounts() };
        let mut hosts =
            BTreeSet::from_iter(accounts.into_iter().map(|account| account.host).filter(is_plain));
        if hosts.is_empty() || (hosts.contains("%") && !self.has_login()) {
            return BTreeSet::from(["%".to_owned()]);
        }
        if !self.has_login() {
            hosts.extend(self.database_clients().map(|(_, address)| address.to_string()));
            // On the server's host, its own name often leads there.
            hosts.insert(super::kernel::LOOPBACK.to_string());
        }
        hosts
    }

    pub(super) fn login_sql(&self) -> String {
        if let Some(((provider, engine), target)) = self.provider().zip(self.target.as_ref()) {
            let password = if target.family == Some(Family::Postgres) { SCRAM_HASH } else { PLAIN_PASSWORD };
            let owner = self.answers("owner").first().copied().unwrap_or_default();
            return lockkeeper_core::provider::login_sql(
                provider,
                engine,
                "lockkeeper",
                password,
                owner,
                &target.name,
            );
        }
        let verb = if self.has_login() { "alter" } else { "create" };
        match self.family() {
            Some(Family::Postgres) => {
                let group = if self.needs_temporary_group() { format!("{CREATE_TEMPORARY_GROUP}\n") } else { String::new() };
                format!("{verb} role lockkeeper login superuser password '{SCRAM_HASH}';\n{group}select pg_catalog.pg_reload_conf();\n")
            }
            Some(Family::Mysql) => {
                let needs_tls = self.application_accounts().iter().any(|account| !account.tls.is_empty());
                let tls = if needs_tls { " require ssl" } else { "" };
                // MariaDB runs only the first comment, and MySQL only the second.
                let statements = |host| {
                    format!(
                        "{verb} user lockkeeper@'{host}' identified with /*M! mysql_native_password as '{NATIVE_HASH}' */ \
                        /*!80000 caching_sha2_password as '{SHA2_HASH}' */{tls};\ngrant all on *.* to lockkeeper@'{host}' with grant option;\n"
                    )
                };
                self.login_hosts().into_iter().map(statements).collect()
            }
            None => "-- The login lockkeeper depends on the database's engine. Run discover again with --database.\n".to_owned(),
        }
    }

    /// Shell commands that prepare the server, and comments for what is left to a person.
    pub(super) fn preparation(&self) -> Vec<String> {
        if let Some((provider, _)) = self.provider() {
            return vec![format!("# run {SQL_FILE} as the master user of {provider}")];
        }
        let Some((host, target, family)) = self.administered() else {
            return vec![format!(
                "# run {SQL_FILE} on the database server, and admit that login from the members"
            )];
        };
        let sudo = if host.arrival.by_sudo { "sudo " } else { "" };
        let there = |command: String| match host.ssh.as_str() {
            lockkeeper_setup::THIS_HOST => format!("{sudo}{command}"),
            ssh => format!("ssh {} {}", quoted(ssh), quoted(&format!("{sudo}{command}"))),
        };
        if let Some(server) = self.database_container() {
            return vec![format!(
                "# run {SQL_FILE} as a superuser in the container of the service {}",
                server.service()
            )];
        }
        let mut commands = Vec::new();
        if let Some(missing) = self.added_rules() {
            commands.push(format!(
                "# add to the end of pg_hba.conf, and reload the server: {}",
                missing.lines.join("; ")
            ));
        }
        let client = match family {
            Family::Postgres => {
                format!("runuser -u postgres -- env -C / psql -p {} -v ON_ERROR_STOP=1", target.port)
            }
            Family::Mysql if host.programs.contains("mariadb") => "mariadb".to_owned(),
            Family::Mysql => "mysql".to_owned(),
        };
        let create = format!("{} < {SQL_FILE}", there(client));
        // Another cluster on this server may use it.
        commands.push(if self.has_login() {
            format!("# the login exists: put its password into {PASSWORD_FILE}, or replace it with: {create}")
        } else {
            create
        });
        commands
    }
}
