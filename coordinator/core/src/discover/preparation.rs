//! What the database server needs for Lockkeeper: a login, and the commands that create it.

use super::{
    Family, NATIVE_HASH, PASSWORD_FILE, PLAIN_PASSWORD, RULES_SCRIPT, SCRAM_HASH, SHA2_HASH, SQL_FILE, Site,
    Target, survey::Survey,
};

fn quoted(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}

impl Site<'_> {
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

    pub(super) fn login_sql(&self) -> String {
        if let Some(((provider, engine), target)) = self.provider().zip(self.target.as_ref()) {
            let password = if target.family == Some(Family::Postgres) { SCRAM_HASH } else { PLAIN_PASSWORD };
            let owner = self.answers("owner").first().copied().unwrap_or_default();
            return crate::provider::login_sql(provider, engine, "lockkeeper", password, owner, &target.name);
        }
        let verb = if self.has_login() { "alter" } else { "create" };
        match self.family() {
            Some(Family::Postgres) => format!(
                "{verb} role lockkeeper login superuser password '{SCRAM_HASH}';\nselect pg_catalog.pg_reload_conf();\n"
            ),
            // MariaDB runs only the first comment, and MySQL only the second.
            Some(Family::Mysql) => format!(
                "{verb} user lockkeeper@'%' identified with /*M! mysql_native_password as '{NATIVE_HASH}' */ \
                /*!80000 caching_sha2_password as '{SHA2_HASH}' */;\ngrant all on *.* to lockkeeper@'%' with grant option;\n"
            ),
            None => "-- The login lockkeeper depends on the database's engine. Run discover again with --database.\n".to_owned(),
        }
    }

    /// Shell commands that prepare the server, or comments where it is out of reach.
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
            crate::setup::THIS_HOST => format!("{sudo}{command}"),
            ssh => format!("ssh {} {}", quoted(ssh), quoted(&format!("{sudo}{command}"))),
        };
        if let Some(server) = self.database_container() {
            return vec![format!(
                "# run {SQL_FILE} as a superuser in the container of the service {}",
                server.service()
            )];
        }
        let mut commands = Vec::new();
        if let Some(rules) = self.rules().filter(|rules| !rules.is_empty()) {
            let lines: Vec<String> = rules.iter().map(|rule| quoted(rule)).collect();
            let add = there(format!("sh -s {} {}", target.port, lines.join(" ")));
            commands.push(format!("{add} < {RULES_SCRIPT}"));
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
