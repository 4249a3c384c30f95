//! The engine's own programs: `pg_dump` and `pg_restore`, told where and who by the environment.
//!
//! The password is in a file of mode 0600 while a program runs; argument lists and environments hold no secret.

use super::{
    Postgres,
    clients::oldest_reader,
    session::{Login, PostgresSession, login_options, servers_limits},
};
use crate::{
    Answer, DatabaseCode, ProgramRun,
    lockout::sessions::PROGRAM,
    shared::{durable, purpose::KEEP_ALIVE, workspace::Workspace},
    trial::throttle::Throttle,
};
use lockkeeper_core::output::quoted;
use secrecy::ExposeSecret;
use std::{collections::BTreeMap, path::Path, time::Duration};

/// Limit of a dump or a restore: two days are more than any window. The step's own deadline is shorter, and dropping
/// the future ends the program.
pub(super) const PROGRAM_LIMIT: Duration = Duration::from_secs(48 * 3600);

/// How long a program may take to log in. The server answered a moment ago, and a restore is what makes it slow.
const PROGRAM_CONNECT_LIMIT: Duration = Duration::from_secs(30);

/// Compression: the dump is read once more within the outage, so speed counts more than size.
const COMPRESSION: &str = "--compress=1";

/// Jobs of a restore, unless the cluster file says: more than one hides the building of an index behind the loading of another table.
const RESTORE_JOBS: u32 = 2;

/// No rate holds the server back while it builds an index. So that takes one process, and what it writes goes to the disk little by
/// little instead of all at once before somebody's commit.
const GENTLY: &str = " -c max_parallel_maintenance_workers=0 -c backend_flush_after=256kB";

/// How long the structure's dump waits for somebody's lock, in milliseconds: it is taken in a running application, which
/// would wait behind it.
const PATIENCE: &str = "--lock-wait-timeout=2000";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum What<'a> {
    Everything,
    /// All of it as of the moment that another session exported.
    #[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
    At(&'a str),
    /// Everything but rows, large objects and the values of sequences.
    Structure,
    /// No object at all: only that the program understands this server and gets in.
    Nothing,
}

/// The database `name` as an option; whoever waits there says that it lives, as [`KEEP_ALIVE`] tells.
fn connection(name: &str) -> String {
    let name = name.replace('\\', "\\\\").replace('\'', "\\'");
    let idle = KEEP_ALIVE.as_secs();
    format!("--dbname=dbname='{name}' keepalives_idle={idle} keepalives_interval={}", idle / 6)
}

impl Postgres {
    /// Tables that are worked on at once, where the cluster file or a rate says it.
    fn jobs(&self) -> Option<u32> {
        if self.engine.rate.is_some() { Some(1) } else { self.spec.jobs }
    }

    /// The jobs of a dump, if there are several.
    pub(super) fn parallel_jobs(&self) -> Option<u32> {
        self.jobs().filter(|jobs| *jobs > 1)
    }

    /// Dumps the session's database into `file`, which is a directory if several jobs write: `pg_restore` reads both alike.
    pub(super) async fn dump(
        &self,
        login: &Login,
        file: &Path,
        from: &PostgresSession,
        what: What<'_>,
    ) -> Answer<()> {
        // Also for the structure alone, so that `check` tries the format of the backup.
        let jobs = self.parallel_jobs().filter(|_| what != What::Nothing);
        let jobs = jobs.map(|jobs| format!("--jobs={jobs}"));
        let format = if jobs.is_some() { "--format=directory" } else { "--format=custom" };
        let mut arguments = vec![format, COMPRESSION, "--no-password"];
        arguments.extend(jobs.as_deref());
        // What an attempt left that broke off: `pg_dump` writes into no directory that holds anything.
        durable::remove_if_there(file).map_err(|error| {
            DatabaseCode::BackupPlace.refuse(format!("cannot remove {}: {error}", file.display()))
        })?;
        arguments.extend(match what {
            What::Everything => ["--lock-wait-timeout=20000"].as_slice(),
            What::At(_) => &[PATIENCE],
            What::Structure => &[PATIENCE, "--schema-only"],
            What::Nothing => &[PATIENCE, "--schema-only", "--exclude-schema=*"],
        });
        let moment = match what {
            What::At(moment) => Some(format!("--snapshot={moment}")),
            What::Everything | What::Structure | What::Nothing => None,
        };
        arguments.extend(moment.as_deref());
        let name = from.value("select current_database()::text", &[]).await?;
        let database = connection(&name);
        arguments.extend([database.as_str(), "--file"]);
        // Whatever the database runs at a login must not write to it.
        let options = without_limits(from.version) + " -c default_transaction_read_only=on";
        self.program("pg_dump", &arguments, file, from, login, options).await
    }

    /// Restores `file` into the session's database, which must be empty. Subscriptions are left out: a copy must not
    /// take part in replication. With a `list`, only what it names is restored. Several jobs help only `in_parallel`
    /// parts: those with rows, indexes or constraints.
    pub(super) async fn load(
        &self,
        login: &Login,
        file: &Path,
        into: &PostgresSession,
        list: Option<&Path>,
        in_parallel: bool,
    ) -> Answer<()> {
        let name = into.value("select current_database()::text", &[]).await?;
        let database = connection(&name);
        let list = list.map(|list| format!("--use-list={}", list.display()));
        let jobs = format!("--jobs={}", self.jobs().unwrap_or(RESTORE_JOBS));
        let mut arguments = vec!["--exit-on-error", "--no-password", "--no-subscriptions", database.as_str()];
        arguments.extend(list.as_deref());
        arguments.extend(in_parallel.then_some(jobs.as_str()));
        // Event triggers are made before the last views are filled, and would note that.
        let mut options = without_limits(into.version);
        if into.without_event_triggers().await? {
            options.push_str(" -c session_replication_role=replica");
        }
        if self.engine.rate.is_some() {
            options.push_str(GENTLY);
        }
        self.program("pg_restore", &arguments, file, into, login, options).await
    }

    /// Writes what is in the dump `file` into `list`, one line for each object and one for what it depends on.
    pub(super) async fn list(
        &self,
        login: &Login,
        file: &Path,
        list: &Path,
        beside: &PostgresSession,
    ) -> Answer<()> {
        let list = format!("--file={}", list.display());
        self.program(
            "pg_restore",
            &["--list", "--verbose", &list],
            file,
            beside,
            login,
            without_limits(beside.version),
        )
        .await
    }

    /// Writes the statements that `list` names of the dump `file` into `script`.
    pub(super) async fn script(
        &self,
        login: &Login,
        file: &Path,
        (list, script): (&Path, &Path),
        beside: &PostgresSession,
    ) -> Answer<()> {
        let (list, script) =
            (format!("--use-list={}", list.display()), format!("--file={}", script.display()));
        self.program("pg_restore", &[&list, &script], file, beside, login, without_limits(beside.version))
            .await
    }

    async fn program(
        &self,
        program: &str,
        arguments: &[&str],
        file: &Path,
        server: &PostgresSession,
        login: &Login,
        options: String,
    ) -> Answer<()> {
        let (instance, options) = (&server.instance, options + login_options(login));
        // 0.2.0 dumped with whatever the search path led to, and an older program cannot read that.
        let major = server.version.max(oldest_reader(file));
        let (_workspace, password) = Workspace::with_password(&self.means.data, &password_line(login))?;
        let mut argv = vec![self.client(program, major)];
        argv.extend(arguments.iter().map(|&argument| argument.to_owned()));
        argv.push(file.to_string_lossy().into_owned());
        let mut env = BTreeMap::from([
            ("PGHOST".to_owned(), instance.address().await?),
            ("PGPORT".to_owned(), instance.port.to_string()),
            ("PGUSER".to_owned(), login.user.clone()),
            ("PGOPTIONS".to_owned(), options),
            ("PGPASSFILE".to_owned(), password.to_string_lossy().into_owned()),
            ("PGAPPNAME".to_owned(), PROGRAM.to_owned()),
            ("PGCONNECT_TIMEOUT".to_owned(), PROGRAM_CONNECT_LIMIT.as_secs().to_string()),
            ("LC_ALL".to_owned(), "C".to_owned()),
        ]);
        // libpq would read the certificates in the account's home, which are for other servers.
        let no_file = format!("{}.none", password.display());
        let (mode, authority) = match &instance.tls {
            Some(tls) => (if tls.any_name { "verify-ca" } else { "verify-full" }, &tls.ca),
            // With `prefer` it would go on without TLS after a failed handshake.
            None => (if server.is_encrypted() { "require" } else { "prefer" }, &no_file),
        };
        env.insert("PGSSLMODE".to_owned(), mode.to_owned());
        env.insert("PGSSLROOTCERT".to_owned(), authority.clone());
        env.insert("PGSSLCERT".to_owned(), no_file);
        let throttle = match self.engine.rate {
            Some(rate) => Some(Throttle::before(instance, rate).await?),
            None => None,
        };
        // The host's name stays, for its certificate.
        if let Some(throttle) = &throttle {
            env.insert("PGHOSTADDR".to_owned(), throttle.address.ip().to_string());
            env.insert("PGPORT".to_owned(), throttle.address.port().to_string());
        }
        match self.ran(program, ProgramRun { argv, env, input: None, timeout: PROGRAM_LIMIT }).await {
            Err(refusal) if is_unreachable(&refusal.text) => {
                Err(DatabaseCode::Unreachable.refuse(refusal.text))
            }
            ended => ended.map(drop),
        }
    }

    /// What a program printed that ended well. `program` is what people are told of it.
    pub(super) async fn ran(&self, program: &str, run: ProgramRun) -> Answer<String> {
        let is_client = ["pg_dump", "pg_restore"].iter().any(|client| program.ends_with(client));
        let end = self
            .means
            .programs
            .run_client(if is_client { &self.spec.access.client_image } else { "" }, run)
            .await
            .map_err(|why| DatabaseCode::Program.refuse(format!("{program} cannot be started: {why}")))?;
        match end.status {
            Some(0) => Ok(end.stdout),
            status => {
                let status =
                    status.map_or("was killed by a signal or timed out".to_owned(), |n| format!("exit {n}"));
                Err(DatabaseCode::Program
                    .refuse(format!("{program}: {status}: {}", quoted(&without_rows(&end.stderr)))))
            }
        }
    }
}

/// Whether a program found the server away or too slow to log in, which says nothing about the dump.
fn is_unreachable(said: &str) -> bool {
    const AWAY: [&str; 5] = [
        "timeout expired",
        "Connection timed out",
        "Connection refused",
        "No route to host",
        "the database system is",
    ];
    // What the server said of a statement is the application's text.
    let mut own = said.lines().take_while(|line| !line.contains("ERROR:"));
    own.any(|line| line.contains("connect") && AWAY.iter().any(|words| line.contains(words)))
}

/// What a password file says of a login.
fn password_line(login: &Login) -> String {
    let escaped = |text: &str| text.replace('\\', "\\\\").replace(':', "\\:");
    format!("*:*:*:{}:{}\n", escaped(&login.user), escaped(login.password.expose_secret()))
}

/// What a session of a program begins with: while one builds an index, the others wait.
fn without_limits(version: u32) -> String {
    servers_limits(version).map(|name| format!("-c {name}=0")).collect::<Vec<_>>().join(" ")
}

/// The program's words without what the server quotes of rows.
fn without_rows(said: &str) -> String {
    let mut quoting = false;
    let told = said.trim().lines().filter(|line| {
        // A value may have several lines, so the quote ends where something else begins.
        quoting = if line.starts_with("DETAIL:") || line.starts_with("CONTEXT:  COPY ") {
            true
        } else {
            quoting && !["pg_", "HINT:", "CONTEXT:", "Command was:"].iter().any(|word| line.starts_with(word))
        };
        !quoting
    });
    told.collect::<Vec<_>>().join("\n")
}

#[cfg(test)]
mod tests {
    use super::{is_unreachable, without_rows};

    #[test]
    fn a_server_that_is_away_is_told_from_a_dump_that_fails() {
        let failed = "pg_restore: error: connection to server at \"10.0.0.1\", port 5432 failed:";
        assert!(is_unreachable(&format!("{failed} timeout expired")));
        assert!(is_unreachable("pg_restore: error: could not reconnect to database: timeout expired"));
        assert!(!is_unreachable(&format!("{failed} FATAL:  sorry, too many clients already")));
        assert!(!is_unreachable(
            "pg_restore: error: could not execute query: ERROR:  connect: timeout expired"
        ));
    }

    #[test]
    fn rows_that_the_server_quotes_are_not_told() {
        let said = "pg_restore: error: COPY failed for table \"p\": ERROR:  new row violates check constraint\n\
                    DETAIL:  Failing row contains (1, secret\nin two lines).\nCONTEXT:  COPY p, line 1: \"1\tsecret\"\n";
        assert_eq!(
            without_rows(said),
            "pg_restore: error: COPY failed for table \"p\": ERROR:  new row violates check constraint"
        );
        let other = "pg_restore: error: could not execute query: ERROR:  no function\nHINT:  Add casts.\nCommand was: CREATE";
        assert_eq!(without_rows(other), other);
    }
}
