//! The application's database, and what it needs for Lockkeeper.

use super::{
    NATIVE_HASH, RULES_SCRIPT, SCRAM_HASH, SHA2_HASH, SQL_FILE, Site,
    application::Origin,
    draft::{Draft, list, literal, table},
    migration::TOOLS,
    survey::Survey,
};
use crate::{
    login::Login,
    plan::trial::{SLOW_DUMP, size},
    spec::Engine,
};

pub(super) fn instance(login: &Login) -> String {
    let (host, port) = login.server();
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

pub(super) fn is_local(host: &str) -> bool {
    host == "localhost" || host.starts_with("127.") || host == "::1"
}

fn quoted(word: &str) -> String {
    shlex::try_quote(word).unwrap_or_default().into_owned()
}

impl Site<'_> {
    /// The application's login.
    pub fn login(&self) -> Option<Login> {
        self.application.logins().into_iter().next().map(|(login, _)| login)
    }

    /// Whether its server speaks PostgreSQL's protocol, not MySQL's.
    pub fn is_postgres(&self) -> bool {
        self.login().is_none_or(|login| {
            login.engine.map_or(login.server().1 != 3306, |engine| engine == Engine::Postgres)
        })
    }

    /// The host of the database server, if it was read.
    pub fn database_host(&self) -> Option<&Survey> {
        let (login, first) = (self.login()?, self.application.host);
        let found =
            self.hosts.iter().find(|host| host.is(login.server().0) || host.is(first.text("resolved")));
        if is_local(login.server().0) { Some(first) } else { found }
    }

    /// Members, and the database's host.
    pub(super) fn executors(&self) -> impl Iterator<Item = &Survey> {
        let server = self.database_host();
        self.hosts
            .iter()
            .filter(move |host| self.is_member(host) || server.is_some_and(|server| server.ssh == host.ssh))
    }

    /// Statements that only read, and answer lines of a word and a value. Some need a superuser.
    ///
    /// The application may have defined operators and functions, so only the catalog's are in reach. It may also have put line
    /// ends into names, which would pass for further answers.
    pub fn questions(&self) -> String {
        let tables = TOOLS.iter().map(|tool| format!("'{}'", tool.table)).collect::<Vec<_>>().join(", ");
        let columns = format!(
            "select lower(concat('column ', table_name, '.', column_name)) from information_schema.columns where lower(table_name) in ({tables})"
        );
        if !self.is_postgres() {
            // The client escapes line ends.
            return format!(
                "select concat('server ', version());\n{columns} and table_schema = database();\n\
                select distinct concat('superuser ', user) from mysql.user where super_priv = 'Y';\n\
                select concat('validation ', plugin_name) from information_schema.plugins where plugin_type = 'PASSWORD VALIDATION' and @@strict_password_validation;\n"
            );
        }
        format!(
            "set search_path = pg_catalog, pg_temp;\n\
            select 'server ' || version();\n{columns} and column_name !~ '[[:cntrl:]]';\n\
            select 'size ' || pg_database_size(current_database());\n\
            select 'owner ' || tableowner from pg_tables where schemaname not in ('pg_catalog', 'information_schema') and tableowner !~ '[[:cntrl:]]' group by tableowner order by count(*) desc limit 1;\n\
            select 'superuser ' || rolname from pg_roles where rolsuper and rolcanlogin;\n\
            select distinct 'client ' || host(client_addr) from pg_stat_activity where datname = current_database() and client_addr is not null;\n\
            {}",
            self.rule_questions()
        )
    }

    /// The database's answers of one kind.
    pub(super) fn answers(&self, word: &str) -> Vec<&str> {
        let lines = self.hosts.iter().flat_map(|host| host.text("database").lines());
        lines.filter_map(|line| line.strip_prefix(word)?.strip_prefix(' ')).collect()
    }

    pub(super) fn database(&self, draft: &mut Draft) {
        draft.table("databases.main");
        let logins = self.application.logins();
        if let Some((login, origin)) = logins.first() {
            let source = match origin {
                Origin::Environment => "the unit's environment",
                Origin::File(file) => file,
                Origin::Argument => "ExecStart",
            };
            match self.answers("server").first() {
                _ if self.is_postgres() => draft.set("engine", literal("postgres"), source),
                Some(server) => draft.set(
                    "engine",
                    literal(if server.contains("MariaDB") { "mariadb" } else { "mysql" }),
                    format!("the server is {server}"),
                ),
                None => draft.ask("engine", literal("mariadb"), "mariadb or mysql"),
            }
            if is_local(login.server().0) || login.server().1 == 6432 || login.server().0.contains(',') {
                draft.ask(
                    "instances",
                    list(["HOST:PORT"]),
                    format!(
                        "the servers themselves, as all agents reach them; the application uses {}",
                        instance(login)
                    ),
                );
            } else {
                draft.set("instances", list([instance(login)]), source);
            }
            let write = if login.database.is_empty() { Draft::ask } else { Draft::set };
            write(draft, "name", literal(&login.database), source);
            if self.answers("superuser").contains(&login.user.as_str()) {
                draft.notes.push(format!("the application's login {} is a superuser, which cannot be locked out: take that right from it", login.user));
            }
            let others = logins.iter().filter(|(other, _)| other.database != login.database);
            draft.notes.extend(others.map(|(other, _)| {
                format!(
                    "the configuration also names the database {}; add it if an upgrade migrates it",
                    other.database
                )
            }));
        } else {
            for (key, example) in [
                ("engine", literal("postgres")),
                ("instances", list(["HOST:5432"])),
                ("name", literal("DATABASE")),
            ] {
                draft.ask(key, example, "no database login was recognised in the unit or its configuration");
            }
        }
        draft.set(
            "admin",
            table([("user", "lockkeeper"), ("password", "file:/etc/lockkeeper/secrets/database")]),
            format!("made by {SQL_FILE}"),
        );
        if let Some(owner) = self.answers("owner").first() {
            draft.set("owner", literal(owner), "owns most tables");
        }
        let is_other =
            |name: &&str| *name != "lockkeeper" && logins.iter().all(|(login, _)| login.user != *name);
        let superusers: Vec<String> = self
            .answers("superuser")
            .into_iter()
            .filter(is_other)
            .map(|name| table([("login", name)]))
            .collect();
        if self.answers("superuser").is_empty() {
            let usual = table([("login", if self.is_postgres() { "postgres" } else { "root" })]);
            draft.ask(
                "infrastructure",
                format!("[{usual}]"),
                "the server's superusers; they could not be read",
            );
        } else {
            draft.set(
                "infrastructure",
                format!("[{}]", superusers.join(", ")),
                "superusers, which cannot be locked out",
            );
        }
        draft.set(
            "executors",
            list(self.executors().map(|host| self.name(host))),
            "members and the database's host; only they get the password",
        );
        if let Some(bytes) = self
            .answers("size")
            .first()
            .and_then(|bytes| bytes.parse().ok())
            .filter(|bytes| *bytes > SLOW_DUMP)
        {
            draft.set(
                "backup_method",
                literal("copy"),
                format!(
                    "a dump of {} would add minutes to the outage; the server needs space for a copy",
                    size(bytes)
                ),
            );
        }
        let unknown = self
            .answers("client")
            .into_iter()
            .filter(|client| !is_local(client) && !self.executors().any(|host| host.is(client)));
        draft.notes.extend(unknown.map(|client| format!("{client} is connected to the database and is no member; name it too if it runs the application")));
        if self.answers("server").is_empty() {
            draft.notes.push(
                "the database was not read: name its host too, or install its client on a member".to_owned(),
            );
        }
        if let Some(plugin) = self.answers("validation").first() {
            draft.notes.push(format!(
                "the server's plugin {plugin} rejects password hashes, which {SQL_FILE} and each upgrade send: set strict_password_validation = OFF"
            ));
        }
        if self.rules().is_none() {
            draft.notes.push(
                "pg_hba.conf cannot express this database's name: admit all logins from the members yourself"
                    .to_owned(),
            );
        }
        let dump: &[&str] = if self.is_postgres() { &["pg_dump"] } else { &["mariadb-dump", "mysqldump"] };
        for host in self.executors().filter(|host| !dump.iter().any(|program| host.has_program(program))) {
            draft.notes.push(format!(
                "install the database's client programs on {}: backups and trials need {}",
                self.name(host),
                dump.join(" or ")
            ));
        }
    }

    pub(super) fn login_sql(&self) -> String {
        let exists = self.answers("superuser").contains(&"lockkeeper");
        match (self.is_postgres(), if exists { "alter" } else { "create" }) {
            (true, verb) => format!(
                "{verb} role lockkeeper login superuser password '{SCRAM_HASH}';\nselect pg_catalog.pg_reload_conf();\n"
            ),
            // MariaDB runs only the first comment, and MySQL only the second.
            (false, verb) => format!(
                "{verb} user lockkeeper@'%' identified with /*M! mysql_native_password as '{NATIVE_HASH}' */ \
                /*!80000 caching_sha2_password as '{SHA2_HASH}' */;\ngrant all on *.* to lockkeeper@'%' with grant option;\n"
            ),
        }
    }

    /// Shell commands that prepare the server, or comments where its host is unknown.
    pub(super) fn preparation(&self) -> Vec<String> {
        let (Some(host), Some(login)) = (self.database_host(), self.login()) else {
            return vec![format!(
                "# run {SQL_FILE} on the database server, and admit that login from the members"
            )];
        };
        let sudo = if host.named("connection", "sudo").is_some() { "sudo " } else { "" };
        let there =
            |command: String| format!("ssh {} {}", quoted(&host.ssh), quoted(&format!("{sudo}{command}")));
        let mut commands = Vec::new();
        if let Some(rules) = self.rules().filter(|rules| !rules.is_empty()) {
            let lines: Vec<String> = rules.iter().map(|rule| quoted(rule)).collect();
            let add = there(format!("sh -s {} {}", login.server().1, lines.join(" ")));
            commands.push(format!("{add} < {RULES_SCRIPT}"));
        }
        let client = if self.is_postgres() {
            format!("runuser -u postgres -- env -C / psql -p {} -v ON_ERROR_STOP=1", login.server().1)
        } else {
            "mysql".to_owned()
        };
        let create = format!("{} < {SQL_FILE}", there(client));
        // Another cluster on this server may use it.
        commands.push(if self.answers("superuser").contains(&"lockkeeper") {
            format!(
                "# the login exists: put its password into {}, or replace it with: {create}",
                super::PASSWORD_FILE
            )
        } else {
            create
        });
        commands
    }
}
