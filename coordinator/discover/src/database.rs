//! The application's database in the cluster file, and what its server is asked for that.

use super::{
    DiscoveredSite, Product, SQL_FILE, Target,
    connection::logged_in,
    draft::{Basis, Draft, list, literal, table},
    kernel::{LOOPBACK, is_local},
    migration::TOOLS,
    survey::Survey,
};
use lockkeeper_core::{
    compose::Container,
    plan::trial::{SMALL_COPY, size},
    provider::{self, Provider},
    spec::Engine,
};
use lockkeeper_setup::Family;
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use std::collections::BTreeSet;

const NOT_RECOGNISED: &str =
    "neither a connection nor a login was recognised; --database or --config fills this gap";

/// Questions to the application's database. Not `Debug`: they may come with a password.
#[derive(Clone, Serialize, Deserialize)]
pub struct Questions {
    pub family: Family,
    pub port: u16,
    /// The name that leads to its container; empty if it has none.
    pub service: String,
    pub name: String,
    /// Statements that only read.
    pub sql: String,
    /// None asks as the server's administrator, on its host.
    pub login: Option<ApplicationLogin>,
}

#[derive(Clone, Serialize, Deserialize)]
pub struct ApplicationLogin {
    /// Its service.
    pub unit: String,
    /// The server, as it names it.
    pub host: String,
    pub user: String,
    pub password: String,
}

impl DiscoveredSite<'_> {
    /// The ways to ask the database, the best first, each with its host. The password goes only to the host that it came from.
    pub fn questions(&self) -> Vec<(&Survey, Questions)> {
        let Some((target, family)) = self.target.as_ref().zip(self.family()) else { return Vec::new() };
        let with = |login| Questions {
            family,
            port: target.port,
            service: self.database_container().map(Container::host).unwrap_or_default(),
            name: target.name.clone(),
            sql: self.statements(),
            login,
        };
        // Without a name, the server would answer for another database.
        let server = self.database_host().filter(|_| !target.name.is_empty()).map(|host| (host, with(None)));
        // A container's login may work only from that container's network.
        let own = target
            .login
            .iter()
            .filter(|_| self.application.composed.is_none() || !is_local(&target.host))
            .map(|login| ApplicationLogin {
                unit: self.application.unit.id.clone(),
                host: target.host.clone(),
                user: login.user.clone(),
                password: login.password.clone(),
            });
        server.into_iter().chain(own.map(|login| (self.first(), with(Some(login))))).collect()
    }

    pub(super) fn family(&self) -> Option<Family> {
        self.target.as_ref()?.family
    }

    /// The host of the database server, if it was read.
    pub fn database_host(&self) -> Option<&Survey> {
        let target = self.target.as_ref()?;
        self.hosts.iter().find(|host| host.is_reached(self.first(), &target.host))
    }

    /// The server's container, if it has one.
    pub(super) fn database_container(&self) -> Option<&Container> {
        let (host, target) = (self.database_host()?, self.target.as_ref()?);
        host.container(&target.host).or_else(|| host.server_at(target.port))
    }

    /// Whether the only member reaches the server at an address that no other host could use.
    pub(super) fn has_local_database(&self) -> bool {
        self.members().count() == 1
            && self.target.as_ref().is_some_and(|target| is_local(self.first().resolved(&target.host)))
    }

    /// As a cluster file names it.
    pub(super) fn engine(&self) -> Option<&'static str> {
        let program = || {
            let (host, port) = (self.database_host()?, self.target.as_ref()?.port);
            host.listeners()
                .any(|socket| socket.local.1 == port && socket.program == "mariadbd")
                .then_some("mariadb")
        };
        match (self.family()?, self.answers("server").first()) {
            (Family::Postgres, _) => Some("postgres"),
            (Family::Mysql, Some(server)) => {
                Some(if server.contains("MariaDB") { "mariadb" } else { "mysql" })
            }
            (Family::Mysql, None) => program(),
        }
    }

    /// Who runs the server, if it is a managed one, and its engine.
    pub(super) fn provider(&self) -> Option<(Provider, Engine)> {
        let engine = match self.family()? {
            Family::Postgres => Engine::Postgres,
            Family::Mysql if self.engine() == Some("mariadb") => Engine::Mariadb,
            Family::Mysql => Engine::Mysql,
        };
        let names: Vec<String> = self.answers("name").into_iter().map(str::to_owned).collect();
        let found = provider::recognise(engine, &self.target.as_ref()?.host, &names);
        Some((found.filter(|_| self.administered().is_none())?, engine))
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
    fn statements(&self) -> String {
        let tables =
            TOOLS.iter().map(|tool| &tool.table).chain(self.given.products.iter().flat_map(Product::tables));
        let tables =
            tables.map(|table| format!("'{}'", table.to_ascii_lowercase())).collect::<Vec<_>>().join(", ");
        let columns = format!(
            "select lower(concat('column ', table_name, '.', column_name)) from information_schema.columns where lower(table_name) in ({tables})"
        );
        if self.family() == Some(Family::Mysql) {
            // The client escapes line ends.
            return format!(
                "select concat('server ', version());\n{columns} and table_schema = database();\n\
                select lower(concat('empty ', table_name)) from information_schema.tables where lower(table_name) in ({tables}) and table_schema = database() and table_rows = 0;\n\
                select concat('size ', sum(data_length + index_length)) from information_schema.tables where table_schema = database();\n\
                select 'copied replicas' from information_schema.processlist where command like 'Binlog Dump%' limit 1;\n\
                select distinct concat('superuser ', user) from mysql.user where super_priv = 'Y';\n\
                select concat('account ', json_array(user, host, concat(ssl_type))) from mysql.user;\n\
                select concat('validation ', plugin_name) from information_schema.plugins where plugin_type = 'PASSWORD VALIDATION' and @@strict_password_validation;\n\
                with shown (name) as ({}) select concat('name ', name) from shown;\n",
                provider::names_query(Engine::Mysql)
            );
        }
        format!(
            "set search_path = pg_catalog, pg_temp;\n\
            select 'server ' || version();\n{columns} and column_name !~ '[[:cntrl:]]';\n\
            select 'empty ' || lower(relname) from pg_class where lower(relname) in ({tables}) and relkind = 'r' group by 1 having sum(pg_relation_size(oid)) = 0;\n\
            select 'size ' || pg_database_size(current_database());\n\
            select 'copied standbys' where exists (select from pg_replication_slots where slot_type = 'physical') \
                or exists (select from pg_stat_replication where pid not in (select coalesce(active_pid, 0) from pg_replication_slots));\n\
            select 'copied archive' where current_setting('archive_mode') <> 'off';\n\
            select 'owner ' || tableowner from pg_tables where schemaname not in ('pg_catalog', 'information_schema') and tableowner !~ '[[:cntrl:]]' group by tableowner order by count(*) desc limit 1;\n\
            select 'superuser ' || rolname from pg_roles where rolsuper and rolcanlogin;\n\
            select distinct 'client ' || host(client_addr) from pg_stat_activity where datname = current_database() and client_addr is not null;\n\
            with shown (name) as ({}) select 'name ' || name from shown;\n\
            {}",
            provider::names_query(Engine::Postgres),
            super::hba::QUESTIONS
        )
    }

    /// The database's answers of one kind.
    pub(super) fn answers(&self, word: &str) -> Vec<&str> {
        let rows = self.hosts.iter().flat_map(|host| &host.database).flat_map(|answers| &answers.rows);
        rows.filter_map(|line| line.strip_prefix(word)?.strip_prefix(' ')).collect()
    }

    /// The same, of those that are JSON.
    pub(super) fn parsed_answers<T: DeserializeOwned>(&self, word: &str) -> Vec<T> {
        self.answers(word).iter().filter_map(|text| serde_json::from_slice(text.as_bytes()).ok()).collect()
    }

    /// What the database has answered is as certain as that it is the application's.
    pub(super) fn basis_of_answers(&self) -> Basis {
        Basis::observed_if(self.target.as_ref().is_some_and(|target| target.basis != Basis::Guessed))
    }

    pub(super) fn database(&self, draft: &mut Draft) {
        draft.table("databases.main");
        match &self.target {
            Some(target) => self.server(draft, target),
            None => {
                draft.ask(
                    "engine",
                    literal("ENGINE"),
                    format!("postgres, mariadb or mysql; {NOT_RECOGNISED}"),
                );
                draft.ask("instances", list(["HOST:PORT"]), NOT_RECOGNISED);
                draft.ask("name", literal("DATABASE"), NOT_RECOGNISED);
            }
        }
        let admin = table([("user", "lockkeeper"), ("password", "file:/etc/lockkeeper/secrets/database")]);
        draft.chosen("admin", admin, format!("made by {SQL_FILE}"));
        if let Some(owner) = self.answers("owner").first() {
            draft.put(self.basis_of_answers(), "owner", literal(owner), "owns most tables");
        }
        match self.provider() {
            Some((provider, engine)) => {
                if engine != Engine::Postgres {
                    let master = format!("[{}]", table([("login", "MASTER_USER")]));
                    draft.ask("infrastructure", master, "the master user, which cannot be locked out");
                }
                let what = format!(
                    "the CA of {provider}, as a file on each executor; read docs/how-to/managed-databases.md"
                );
                // Cloud SQL's certificates may name no host.
                let verify = (provider == Provider::CloudSql).then_some(("verify", "ca"));
                draft.ask(
                    "tls",
                    table([("ca", "file:/etc/lockkeeper/database-ca.pem")].into_iter().chain(verify)),
                    what,
                );
            }
            None => self.infrastructure(draft),
        }
        if let Some(server) = self.database_container() {
            draft.observed(
                "client_image",
                literal(&server.image),
                "the server's own, for pg_dump and its like",
            );
        }
        let executors = list(self.executors().map(|host| self.name(host)));
        draft.chosen("executors", executors, "members and the database's host; only they get the password");
        let bytes: Option<u64> = self.answers("size").first().and_then(|bytes| bytes.parse().ok());
        if self.family() == Some(Family::Postgres) || self.engine() == Some("mariadb") {
            draft.chosen(
                "backup_method",
                literal("auto"),
                "the server copies the database if it can, which keeps the outage short",
            );
        }
        if let Some(target) = &self.target {
            self.clients(draft, target);
            self.obstacles(draft, target);
        }
        self.disk_space(draft, bytes);
    }

    /// Asks for the free space of the disks that no agent will be able to measure, unless a trial can do without.
    fn disk_space(&self, draft: &mut Draft, bytes: Option<u64>) {
        let gets_superuser = self.family() == Some(Family::Postgres) && self.provider().is_none();
        let is_measured = gets_superuser || self.database_host().is_some();
        let disks: Vec<&str> =
            (!is_measured).then_some("server").into_iter().chain(self.answers("copied")).collect();
        if disks.is_empty() {
            return;
        }
        draft.table("trial");
        let what = format!("the free disk space of the database's {}", disks.join(" and "));
        match bytes.map(|bytes| bytes.saturating_mul(2)).filter(|needed| *needed > SMALL_COPY) {
            Some(needed) => {
                let what = format!("{what}, which cannot be measured; a trial needs up to {}", size(needed));
                draft.ask("disk_space", literal("80GB"), what);
            }
            None => draft.suggest(
                "disk_space",
                literal("80GB"),
                &format!("{what}; trials of a large database need it"),
            ),
        }
    }

    fn server(&self, draft: &mut Draft, target: &Target) {
        let (answer, source) = (self.answers("server").first().copied(), &target.source);
        let running = self.database_host().map(Survey::database_servers).unwrap_or_default();
        let is_named = target.basis == Basis::Chosen
            || target.login.as_ref().is_some_and(|login| login.engine.is_some());
        match (self.engine(), target.family) {
            (Some(engine), _) if answer.is_some() || running.contains_key(&target.port) => {
                draft.observed("engine", literal(engine), "the server")
            }
            (Some(engine), _) if is_named => draft.put(target.basis, "engine", literal(engine), source),
            (Some(engine), _) => draft.guess("engine", literal(engine), "its port"),
            (None, Some(_)) => {
                draft.guess("engine", literal("mariadb"), "mariadb or mysql; the server was not read")
            }
            (None, None) => {
                draft.ask("engine", literal("ENGINE"), "postgres, mariadb or mysql; the server was not read")
            }
        }
        let is_pooler = |socket: super::kernel::Socket<'_>| {
            socket.local.1 == target.port
                && ["pgbouncer", "pgpool", "proxysql", "maxscale", "haproxy"].contains(&socket.program)
        };
        let through =
            target.port == 6432 || self.database_host().is_some_and(|host| host.listeners().any(is_pooler));
        let is_served = running.contains_key(&target.port);
        if self.has_local_database() && !through && (is_served || self.database_container().is_some()) {
            let is_named = lockkeeper_core::compose::service_at(&target.host).is_some()
                || target.host.parse::<core::net::IpAddr>().is_ok();
            let instance = if is_named { target.instance() } else { format!("{LOOPBACK}:{}", target.port) };
            draft.put(target.basis, "instances", list([instance]), source);
        } else if target.basis != Basis::Chosen
            && (through || is_local(self.first().resolved(&target.host)) || target.host.contains(','))
        {
            let why = format!(
                "the servers themselves, as all agents reach them; the application uses {}",
                target.instance()
            );
            let servers = self.hosts.iter().flat_map(|host| {
                let own =
                    host.database_servers().into_iter().filter(|(_, family)| Some(*family) == target.family);
                own.filter_map(|(port, _)| {
                    Some(core::net::SocketAddr::new(host.address()?, port).to_string())
                })
            });
            match servers.collect::<Vec<_>>().as_slice() {
                [] => draft.ask("instances", list(["HOST:PORT"]), why),
                servers => draft.guess("instances", list(servers), why),
            }
        } else if target.family.is_none() && target.login.as_ref().is_some_and(|login| !login.has_port()) {
            draft.ask(
                "instances",
                list([format!("{}:PORT", target.host)]),
                format!("{source}; it names no port"),
            );
        } else {
            draft.put(target.basis, "instances", list([target.instance()]), source);
        }
        if target.name.is_empty() {
            draft.ask(
                "name",
                literal("DATABASE"),
                "no login to that server was recognised; --database or --config fills this gap",
            );
        } else if target.basis == Basis::Guessed {
            let why = format!(
                "{source}. Other values follow from it, so change it only with --database or an answer"
            );
            draft.guess("name", literal(&target.name), why);
        } else {
            draft.put(target.basis, "name", literal(&target.name), source);
        }
    }

    fn infrastructure(&self, draft: &mut Draft) {
        let superusers = self.answers("superuser");
        let user = self.target.as_ref().map_or("", |target| &target.user);
        if superusers.contains(&user) {
            draft.observed(
                "application",
                literal(user),
                "its login, which is a superuser; it is switched off for the lockout",
            );
            let why = "the migration runs as a superuser too, so it could lift the lockout";
            draft.chosen("accept_sysadmin", literal("the application is a superuser already"), why);
        }
        let logins = |names: &[&str]| {
            format!("[{}]", names.iter().map(|name| table([("login", name)])).collect::<Vec<_>>().join(", "))
        };
        let others: Vec<&str> =
            superusers.iter().copied().filter(|name| !["lockkeeper", user].contains(name)).collect();
        let why = "the server's superusers; they could not be read";
        match self.family() {
            _ if !superusers.is_empty() => {
                draft.observed("infrastructure", logins(&others), "superusers, which cannot be locked out")
            }
            Some(Family::Postgres) => draft.guess("infrastructure", logins(&["postgres"]), why),
            Some(Family::Mysql) => draft.guess("infrastructure", logins(&["root"]), why),
            None => draft.ask("infrastructure", logins(&["SUPERUSER"]), why),
        }
    }

    fn runs_container_at(&self, host: &Survey, address: &str) -> bool {
        let own = host.containers.iter().filter(|one| self.units_of(host).contains(&one.host().as_str()));
        own.flat_map(|one| &one.addresses).any(|own| own == address)
    }

    /// Who else uses the database, and which others the application has.
    fn clients(&self, draft: &mut Draft, target: &Target) {
        let mut notes = BTreeSet::new();
        let others = self
            .logins
            .iter()
            .map(|(login, _)| login.database.as_str())
            .filter(|name| !name.is_empty() && *name != target.name);
        notes.extend(others.map(|name| {
            format!("the configuration also names the database {name}; add it if an upgrade migrates it")
        }));
        let unknown = self.answers("client").into_iter().filter(|client| {
            !is_local(client)
                && !self.executors().any(|host| host.is(client) || self.runs_container_at(host, client))
        });
        notes.extend(unknown.map(|client| format!("{client} is connected to the database and is no member; name it too if it runs the application")));
        for host in self.hosts {
            for (socket, (user, name)) in logged_in(self.hosts, host) {
                let is_own = self.units_of(host).contains(&socket.unit);
                if is_own && name != target.name {
                    notes.insert(format!(
                        "{} also uses the database {name}; add it if an upgrade migrates it",
                        socket.unit
                    ));
                } else if !is_own && name == target.name && user != "lockkeeper" {
                    notes.insert(format!(
                        "{} on {} is logged in to the database as {user}; an upgrade ends that session",
                        socket.program,
                        self.name(host)
                    ));
                }
            }
        }
        draft.notes.extend(notes);
    }

    /// What must be done before an upgrade can work.
    fn obstacles(&self, draft: &mut Draft, target: &Target) {
        let Some(family) = target.family else { return };
        let dump: &[&str] = match family {
            Family::Postgres => &["pg_dump"],
            Family::Mysql => &["mariadb-dump", "mysqldump"],
        };
        let has = |host: &Survey, programs: &[&str]| {
            programs.iter().any(|program| host.programs.contains(*program))
        };
        // Where a login was tried, the host's observations say why it failed.
        if self.answers("server").is_empty() && !target.name.is_empty() && target.login.is_none() {
            let server = if self.database_host().is_some() { "" } else { "its host was not named, and " };
            draft.notes.push(format!(
                "the database was not read: {server}the application's login was not recognised, for which there is --config"
            ));
        }
        if let Some(plugin) = self.answers("validation").first() {
            draft.notes.push(format!(
                "the server's plugin {plugin} rejects password hashes, which {SQL_FILE} and each upgrade send: set strict_password_validation = OFF"
            ));
        }
        draft.notes.extend(self.notes_about_rules(target));
        let has_image = |host: &Survey| self.database_container().is_some() && has(host, &["docker"]);
        for host in self.executors().filter(|host| !has(host, dump) && !has_image(host)) {
            draft.notes.push(format!(
                "install the database's client programs on {}: backups and trials need {}",
                self.name(host),
                dump.join(" or ")
            ));
        }
    }
}
