//! Asks a database server through its own client program: as its administrator on its host, or with the application's login.
//!
//! Only those programs know a distribution's sockets and the administrator's option files.

use super::application::{NOBODY, account};
use crate::{
    compose::{self, docker},
    database_means::remote_mysql,
    exec::launch::{Identity, account::setpriv},
    spawn::{Tool, census},
    systemd::inventory,
};
use lockkeeper_core::compose::service_at;
use lockkeeper_discover::{ApplicationLogin, ClientSession, DatabaseAnswers, Questions, Subject, Survey};
use lockkeeper_setup::Family;

const READ_ONLY: &str = "-c default_transaction_read_only=on";

fn mysql() -> &'static str {
    remote_mysql()[0]
}

/// The administrator of the server on this host that has this port.
#[derive(Debug, Clone)]
pub struct Administrator {
    pub family: Family,
    pub port: u16,
    /// Its socket, or of PostgreSQL the directory of that, if it is not the client's usual one.
    pub socket: Option<String>,
    /// The name that leads to its container; empty if it has none.
    pub service: String,
}

impl Administrator {
    /// With the socket that root's environment names for the client.
    pub fn new(family: Family, port: u16) -> Self {
        let variable = if family == Family::Postgres { "PGHOST" } else { "MYSQL_UNIX_PORT" };
        Self {
            family,
            port,
            socket: std::env::var_os(variable).and_then(|path| path.into_string().ok()),
            service: String::new(),
        }
    }

    /// The same in the container that this name leads to, unless it is empty.
    pub fn inside(self, service: &str) -> Self {
        Self { service: service.to_owned(), ..self }
    }

    /// The container's own client, as the superuser that its variables have made.
    async fn client_inside(&self, database: &str, options: &[&str]) -> Result<Tool, String> {
        let project = service_at(&self.service).unwrap_or_default().0;
        let own = compose::containers(project)
            .await?
            .into_iter()
            .find(|one| one.runs() && !one.is_one_off && one.host() == self.service);
        let own = own.ok_or_else(|| format!("no container of {} is running", self.service))?;
        let setting = async |names: &[&str]| {
            let find = |end: &str| names.iter().find_map(|name| own.environment.get(&format!("{name}{end}")));
            match (find(""), find("_FILE")) {
                (None, Some(file)) => {
                    Ok(docker(["exec", &own.id, "cat", file]).printed().await?.trim_end().to_owned())
                }
                (value, _) => Ok::<_, String>(value.cloned().unwrap_or_default()),
            }
        };
        // Values are passed by name, since arguments are public.
        let exec = |names: &[&str], program: &[&str]| {
            let names = Vec::from_iter(names.iter().map(|name| format!("--env={name}")));
            let start = ["exec", "--interactive"]
                .into_iter()
                .chain(names.iter().map(String::as_str))
                .chain([own.id.as_str()]);
            docker(start.chain(program.iter().chain(options).copied()))
        };
        if self.family == Family::Postgres {
            let user = Some(setting(&["POSTGRES_USER"]).await?).filter(|user| !user.is_empty());
            let psql = exec(&["PGUSER", "PGPASSWORD", "PGDATABASE", "PGOPTIONS"], &["psql", "-XAtqw"]);
            let psql = psql
                .env("PGUSER", user.unwrap_or("postgres".to_owned()))
                .env("PGPASSWORD", setting(&["POSTGRES_PASSWORD"]).await?);
            return Ok(psql.env("PGDATABASE", if database.is_empty() { "postgres" } else { database }));
        }
        let is_mariadb = docker(["exec", &own.id, "mariadb", "--version"]).succeeds().await?;
        let chosen = (!database.is_empty()).then(|| format!("--database={database}"));
        let program = [if is_mariadb { "mariadb" } else { "mysql" }, "-BN", "--user=root"]
            .into_iter()
            .chain(chosen.as_deref());
        let password = setting(&["MARIADB_ROOT_PASSWORD", "MYSQL_ROOT_PASSWORD"]).await?;
        Ok(exec(&["MYSQL_PWD"], &Vec::from_iter(program)).env("MYSQL_PWD", password))
    }

    /// Its client with these options; in its usual database if `database` is empty.
    async fn client(&self, database: &str, options: &[&str]) -> Result<Tool, String> {
        if !self.service.is_empty() {
            return self.client_inside(database, options).await;
        }
        if self.family == Family::Postgres {
            let psql = Tool::new(
                ["runuser", "-u", "postgres", "--", "psql", "-XAtqw"].iter().chain(options).copied(),
            );
            let database = if database.is_empty() { "postgres" } else { database };
            let psql = psql.env("PGHOST", self.socket.clone().unwrap_or_default());
            return Ok(psql.env("PGPORT", self.port.to_string()).env("PGDATABASE", database));
        }
        let home = nix::unistd::User::from_uid(nix::unistd::Uid::effective()).ok().flatten();
        let home = home.map(|user| user.dir.display().to_string()).unwrap_or_default();
        let socket = self.socket.as_ref().map(|path| format!("--socket={path}"));
        let usual = Vec::from_iter([mysql(), "-BN"].into_iter().chain(socket.as_deref()));
        let client = |more: &[&str]| Tool::new([&usual, more].concat()).env("HOME", &home);
        // The client's usual socket may be that of another server on this host.
        let found = client(&["-e", "select @@port"]).printed().await?;
        if found.trim() != self.port.to_string() {
            return Err(format!(
                "{} reaches the server of port {}, not {}",
                mysql(),
                found.trim(),
                self.port
            ));
        }
        let chosen = (!database.is_empty()).then(|| format!("--database={database}"));
        Ok(client(&Vec::from_iter(options.iter().copied().chain(chosen.as_deref()))))
    }

    /// Runs statements up to the first error, on PostgreSQL in one transaction. Returns their rows.
    pub async fn run(&self, database: &str, sql: &str) -> Result<Vec<String>, String> {
        let options: &[&str] = match self.family {
            Family::Postgres => {
                &["-v", "ON_ERROR_STOP=1", "-v", "VERBOSITY=terse", "--single-transaction", "-f", "-"]
            }
            Family::Mysql => &[],
        };
        let client = self.client(database, options).await?.env("PGOPTIONS", "-c search_path=pg_catalog");
        Ok(client.input(sql).printed().await?.lines().map(str::to_owned).collect())
    }

    async fn ask(&self, database: &str, sql: &str) -> Result<Vec<String>, String> {
        rows(self.client(database, if self.family == Family::Mysql { &["--force"] } else { &[] }).await?, sql)
            .await
    }

    pub async fn sessions(&self) -> Survey {
        let session = |row: &String| {
            let [client, user, database] =
                Vec::from_iter(row.split('\t').map(str::to_owned)).try_into().ok()?;
            Some(ClientSession { client, user, database })
        };
        let mut survey = Survey::default();
        if let Some(rows) =
            survey.take(Subject::Sessions(self.port), self.ask("", self.family.sessions_question()).await)
        {
            survey.sessions.insert(self.port, rows.iter().filter_map(session).collect());
        }
        survey
    }
}

/// The rows of questions, of which some may fail for want of a privilege.
async fn rows(client: Tool, sql: &str) -> Result<Vec<String>, String> {
    let client = client.env("PGOPTIONS", READ_ONLY).input(sql);
    let result = client.result().await?;
    let has_answered =
        !result.stdout.is_empty() || (result.end == crate::spawn::End::Exited(0) && result.stderr.is_empty());
    if has_answered {
        Ok(result.stdout.lines().map(str::to_owned).collect())
    } else {
        Err(client.failure(&result))
    }
}

/// The application's configuration chooses the server, so its client gets none of root's files and passwords.
async fn as_application(questions: &Questions, login: &ApplicationLogin) -> Result<Vec<String>, String> {
    let (ApplicationLogin { unit, host, user, password }, name) = (login, &questions.name);
    // A container's account need not exist on the host.
    let shown = if service_at(unit).is_some() {
        None
    } else {
        Some(inventory::running(unit).await.map_err(|failure| failure.message())?)
    };
    let processes = census::all().map_err(|error| error.to_string())?;
    let own = Vec::from_iter(processes.iter().filter(|process| process.unit == *unit));
    let port = &questions.port.to_string();
    let ssl_mode;
    let (words, variables) = match questions.family {
        Family::Postgres => {
            let first = host.split(',').next().unwrap_or_default();
            ssl_mode = lockkeeper_database::engines::postgres::ssl_mode(first, questions.port, user, name)
                .await
                .to_owned();
            let variables = vec![
                ("PGSSLMODE", &ssl_mode),
                ("PGHOST", host),
                ("PGPORT", port),
                ("PGDATABASE", name),
                ("PGUSER", user),
                ("PGPASSWORD", password),
            ];
            (vec!["psql".to_owned(), "-XAtqw".to_owned()], variables)
        }
        Family::Mysql => {
            let options = [("host", host), ("port", port), ("user", user), ("database", name)];
            let options = options.map(|(option, value)| format!("--{option}={value}"));
            let words = remote_mysql().iter().chain(&["-BNf"]).map(|&word| word.to_owned());
            (words.chain(options).collect(), vec![("MYSQL_PWD", password)])
        }
    };
    Tool::find(&words[0]).ok_or_else(|| format!("{} is not installed", words[0]))?;
    let client = Tool::new(
        [
            setpriv(&shown.map_or(Identity { uid: NOBODY, gid: NOBODY, groups: Vec::new() }, |shown| {
                account(&shown, &own)
            })),
            words,
        ]
        .concat(),
    )
    .env("HOME", "/nonexistent");
    rows(variables.into_iter().fold(client, |client, (name, value)| client.env(name, value)), &questions.sql)
        .await
}

pub async fn ask(questions: &Questions) -> Survey {
    let Questions { family, port, service, name, sql, login } = questions;
    let rows = match login {
        Some(login) => as_application(questions, login).await,
        None => Administrator::new(*family, *port).inside(service).ask(name, sql).await,
    };
    let (mut survey, by_administrator) = (Survey::default(), login.is_none());
    survey.database =
        survey.take(Subject::Database, rows).map(|rows| DatabaseAnswers { by_administrator, rows });
    survey
}
