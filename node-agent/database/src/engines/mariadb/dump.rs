//! The engine's own programs: `mariadb-dump` and `mariadb`, or `mysqldump` and `mysql`, told where and who by a file of options.
//!
//! The file has mode 0600 and is there only while a program runs; argument lists and environments hold no secret.

use super::{
    Flavor, Found, MariaDb,
    capable::place,
    definers,
    programs::for_any_database,
    session::MariadbSession,
    sql,
    tables::{self, ApplicationTable, exact_defaults, keeps_history},
};
use crate::{
    Answer, DatabaseCode, ProgramRun, Refusal,
    shared::{blocking, durable, workspace::Workspace},
};
use lockkeeper_core::output;
use secrecy::ExposeSecret;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{File, OpenOptions},
    io,
    path::Path,
    time::Duration,
};

/// Limit of a dump or a restore: two days are more than any window. The step's own deadline is shorter, and dropping
/// the future ends the program.
const PROGRAM_LIMIT: Duration = Duration::from_secs(48 * 3600);

/// What a dump is made of, in the order that it is loaded in: tables with their rows; triggers, routines and events; views.
/// Tables can be moved to another database and the others cannot, so they are apart.
pub const FILES: [&str; 3] = ["tables.sql", "programs.sql", "views.sql"];

/// As whom the views and functions of a copy act.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum ActingAs {
    /// Those whom the dump names.
    Dumped,
    /// See [`definers`].
    StandIns,
}

/// Arguments for tables and their rows. One moment for all tables that know moments; for others, that nobody writes was proven before. A
/// table whose column counts by a sequence cannot be filled under locks, which would have to name the sequence as well. Bytes are written
/// as they are: in hexadecimal a row could be longer than the server takes, though it took the row itself.
const ROWS: [&str; 3] = ["--single-transaction", "--skip-triggers", "--skip-add-locks"];

/// Arguments for what acts on tables and is no view. Nobody waits for a lock of a program that reads no rows.
const PROGRAMS: [&str; 5] =
    ["--no-data", "--no-create-info", "--routines", "--triggers", "--skip-lock-tables"];

/// Arguments with which the client makes everything as it was. Without them it takes comments and carriage returns out of routines,
/// and the server refuses tables and rows that it took while its checks were off; what it gives to new sessions may also lose
/// the last rows, or end a long statement.
pub fn loading(flavor: Flavor) -> [&'static str; 3] {
    ["--binary-mode", "--comments", flavor.pick(LOAD_SETTINGS, super::mysql::LOAD_SETTINGS)]
}

const LOAD_SETTINGS: &str = "--init-command=set session autocommit = 1, max_statement_time = 0, innodb_strict_mode = 0, check_constraint_checks = 0";

/// Tables with triggers. By `trigger_schema` the server would search all its databases.
const TRIGGERED: &str =
    "select event_object_table from information_schema.triggers where event_object_schema = {database}";

/// Ends a program's options: a table's name may begin with a hyphen.
const NAMES: &str = "--";

/// What is said of a view whose tables, columns or definer are gone.
const BROKEN_VIEW: [&str; 2] = ["1356", "1449"];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Content<'t> {
    /// Everything but the rows of these tables.
    WithoutRowsOf(&'t [String]),
    /// Everything while users write: all rows as of one moment, and therefore only six digits of a FLOAT.
    #[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
    InUse,
    /// Everything but rows and events.
    Structure,
}

impl MariaDb {
    /// Dumps the database `name` into three files of `directory`.
    pub(super) async fn dump(&self, found: &Found, directory: &Path, name: &str) -> Answer<()> {
        self.dump_content(found, directory, name, Content::WithoutRowsOf(&[])).await
    }

    /// The same, of all or of a part.
    pub(super) async fn dump_content(
        &self,
        found: &Found,
        directory: &Path,
        name: &str,
        content: Content<'_>,
    ) -> Answer<()> {
        let session = &found.server.session;
        let views = format!(
            "select table_name from information_schema.views where table_schema = {} order by 1",
            sql::literal(name)
        );
        let views = session.column(&views).await?;
        let all = tables::all(session, name).await?;
        let (exact, rowless) = match content {
            Content::WithoutRowsOf(tables) => (true, BTreeSet::from_iter(tables)),
            Content::InUse | Content::Structure => (false, BTreeSet::new()),
        };
        let rounded: Vec<&ApplicationTable> = all
            .iter()
            .filter(|table| exact && table.is_rounded() && !rowless.contains(&table.name))
            .collect();
        let [tables, programs, looks] = FILES.map(|file| directory.join(file));
        let mut rows = ROWS.to_vec();
        if keeps_history(session, &all).await? {
            rows.push("--dump-history");
        }
        let mut acting = PROGRAMS.to_vec();
        match content {
            Content::WithoutRowsOf(_) | Content::InUse => acting.push("--events"),
            Content::Structure => rows.push("--no-data"),
        }
        // These go into the file of options, as a command line has a limit.
        let option = |key: &str, table: &str| format!("{key}={}\n", quoted(&format!("{name}.{table}")));
        let without = views.iter().map(|view| option("ignore-table", view));
        // mysqldump cannot leave out only a table's rows, so its definition comes later with them.
        let (skip, definition) = session
            .flavor()
            .pick(("ignore-table-data", "--no-create-info"), ("ignore-table", "--add-drop-table"));
        let skipped = rounded.iter().map(|table| &table.name).chain(rowless);
        let without: String = without.chain(skipped.map(|table| option(skip, table))).collect();
        self.run_dump_with(&[&rows[..], &[&into(&tables), NAMES, name]].concat(), &without, found).await?;
        for table in rounded {
            self.append_rows(found, directory, name, table, &[&rows[ROWS.len()..], &[definition]].concat())
                .await?;
        }
        let defaults = exact_defaults(session, name, &all).await?;
        if !defaults.is_empty() {
            let part = directory.join("rows.part");
            // A server may forbid the zero dates that such a table has elsewhere; the dump itself says the same before it begins.
            let statements =
                std::iter::once("SET SESSION sql_mode = ''").chain(defaults.iter().map(String::as_str));
            let exact: String = statements.map(|statement| format!("{statement};\n")).collect();
            durable::write_private(&part, exact.as_bytes()).map_err(|error| unwritten(&part, &error))?;
            append(&part, &tables).await?;
        }
        // The program asks for each table's triggers, and the server lists all tables for each answer. Its list ignores case.
        let triggered = session.column(&sql::about(TRIGGERED, name)).await?;
        let triggered: BTreeSet<String> = triggered.iter().map(|table| table.to_lowercase()).collect();
        let plain = all
            .iter()
            .filter(|table| table.name.is_ascii() && !triggered.contains(&table.name.to_lowercase()));
        let plain: String = plain.map(|table| option("ignore-table", &table.name)).collect();
        self.run_dump_with(&[&acting[..], &[&into(&programs), NAMES, name]].concat(), &plain, found).await?;
        if views.is_empty() {
            // Without names the program would dump every table.
            return durable::write_private(&looks, b"").map_err(|error| unwritten(&looks, &error));
        }
        let looks = into(&looks);
        let mut arguments = vec!["--no-data", "--skip-triggers", "--skip-lock-tables", &looks, NAMES, name];
        arguments.extend(views.iter().map(String::as_str));
        self.run_dump(&arguments, found).await
    }

    /// Adds the rows of one table of the database `name` to the dump in `directory`, with every digit.
    pub(super) async fn append_rows(
        &self,
        found: &Found,
        directory: &Path,
        name: &str,
        table: &ApplicationTable,
        more: &[&str],
    ) -> Answer<()> {
        let part = directory.join("rows.part");
        let (result, exact) = (into(&part), format!("--where={}", table.condition(name)));
        let mut arguments = [&ROWS[..], more, &["--skip-comments", &result]].concat();
        arguments.extend(table.is_rounded().then_some(exact.as_str()));
        arguments.extend([NAMES, name, &table.name]);
        self.run_dump(&arguments, found).await?;
        append(&part, &directory.join(FILES[0])).await
    }

    /// Dumps everything of the database `name` but its rows into `directory`, for people. What broke it half-way may have left views
    /// of tables that are gone; their definitions are noted, and nobody waits for more.
    pub(super) async fn dump_structure(&self, found: &Found, directory: &Path, name: &str) -> Answer<()> {
        let file = into(&directory.join("structure.sql"));
        let has_triggers = !found.server.session.column(&sql::about(TRIGGERED, name)).await?.is_empty();
        let kinds = [
            "--no-data",
            "--routines",
            if has_triggers { "--triggers" } else { "--skip-triggers" },
            "--events",
            "--skip-lock-tables",
            "--force",
            &file,
            NAMES,
            name,
        ];
        match self.run_dump(&kinds, found).await {
            Err(refusal)
                if refusal.text.lines().all(|line| BROKEN_VIEW.iter().any(|code| line.contains(code))) =>
            {
                tracing::warn!(database = name, %refusal, "some views of the failed database are broken");
                Ok(())
            }
            dumped => dumped,
        }
    }

    /// Runs the statements of these files of a dump in the database `name`; ends at the first that fails.
    pub(super) async fn load(
        &self,
        found: &Found,
        directory: &Path,
        files: &[&str],
        name: &str,
        acting: ActingAs,
    ) -> Answer<()> {
        let workspace = Workspace::below(&self.means.data)?;
        let flavor = found.server.session.flavor();
        let [binary, comments, usual] = loading(flavor);
        let settings = match flavor {
            Flavor::MariaDb => usual.to_owned(),
            Flavor::MySql => super::mysql::permitted_load_settings(&found.server.session).await?,
        };
        for file in files {
            // A replica's rules for tables filter out a scratch database but not its routines and events, at which it would stop.
            let hides = acting == ActingAs::StandIns
                && *file != FILES[0]
                && found.server.session.can_skip_log().await?;
            let settings = format!("{settings}{}", if hides { ", sql_log_bin = 0" } else { "" });
            let dumped = directory.join(file);
            // The dump itself stays as it is.
            let file = &if name == self.spec.name || *file == FILES[0] {
                dumped
            } else {
                let text = std::fs::read(&dumped).map_err(|error| place("read", &dumped, &error))?;
                let text = if *file == FILES[1] { for_any_database(&text) } else { text };
                let text = match acting {
                    ActingAs::StandIns => {
                        definers::for_a_copy(&found.server.session, &self.spec, name, &text).await?
                    }
                    ActingAs::Dumped => text,
                };
                workspace.write(file, &text)?
            };
            let database = format!("--database={name}");
            let loaded = self
                .fed(flavor.client(), &[binary, comments, &settings, &database], "", found, Some(file))
                .await;
            if let Err(refusal) = loaded {
                return Err(with_limit(&found.server.session, refusal).await);
            }
        }
        Ok(())
    }

    async fn run_dump(&self, arguments: &[&str], found: &Found) -> Answer<()> {
        self.run_dump_with(arguments, "", found).await
    }

    async fn run_dump_with(&self, arguments: &[&str], more_options: &str, found: &Found) -> Answer<()> {
        let flavor = found.server.session.flavor();
        self.fed(flavor.dumper(), &[flavor.dump_options(), arguments].concat(), more_options, found, None)
            .await
    }

    pub(super) async fn fed(
        &self,
        program: &str,
        arguments: &[&str],
        more_options: &str,
        found: &Found,
        input: Option<&Path>,
    ) -> Answer<()> {
        let (_workspace, options) = Workspace::with_password(
            &self.means.data,
            &(options(found, &found.server.instance.address().await?) + more_options),
        )?;
        let mut argv = vec![self.means.bin.join(program).to_string_lossy().into_owned()];
        // This one must come first; files of the host's own are not read then.
        argv.push(format!("--defaults-file={}", options.display()));
        argv.extend(arguments.iter().map(|&argument| argument.to_owned()));
        // MySQL's programs would still read `.mylogin.cnf`, and let it override server and login.
        let env = BTreeMap::from([
            ("LC_ALL".to_owned(), "C".to_owned()),
            ("MYSQL_TEST_LOGIN_FILE".to_owned(), format!("{}.none", options.display())),
        ]);
        let end = self
            .means
            .programs
            .run_client(
                &self.spec.access.client_image,
                ProgramRun { argv, env, input: input.map(Path::to_owned), timeout: PROGRAM_LIMIT },
            )
            .await
            .map_err(|why| DatabaseCode::Program.refuse(format!("{program} cannot be started: {why}")))?;
        match end.status {
            Some(0) => Ok(()),
            Some(_) if end.stderr.contains("unknown variable 'ssl-mode") => Err(DatabaseCode::Program.refuse(format!(
                "{program} on this host is MariaDB's; install MySQL's client programs, or name their directory as \
                 database_programs in agent.toml (trial --local: --database-programs)"
            ))),
            status => {
                let status =
                    status.map_or("was killed by a signal or timed out".to_owned(), |n| format!("exit {n}"));
                let reading = input.map(|file| format!(" < {}", file.display())).unwrap_or_default();
                let said = without_rows(&end.stderr);
                let code = if is_unreachable(said) { DatabaseCode::Unreachable } else { DatabaseCode::Program };
                Err(code.refuse(format!("{program}{reading}: {status}: {}", output::quoted(said))))
            }
        }
    }
}

/// Whether a program could not connect, which says nothing about the dump.
fn is_unreachable(said: &str) -> bool {
    ["ERROR 2002 ", "ERROR 2003 ", "Got error: 2002", "Got error: 2003"]
        .iter()
        .any(|code| said.contains(code))
}

/// A value in a file of options. A table's name must not end its line, or begin a comment.
fn quoted(text: &str) -> String {
    format!(
        "\"{}\"",
        text.replace('\\', "\\\\").replace('"', "\\\"").replace('\n', "\\n").replace('\r', "\\r")
    )
}

/// Where and as whom the programs connect.
fn options(found: &Found, address: &str) -> String {
    let (instance, login) = (&found.server.instance, &found.login);
    let flavor = found.server.session.flavor();
    let tls = match &instance.tls {
        Some(tls) => {
            let mode = if tls.any_name { "ssl-mode=VERIFY_CA" } else { "ssl-mode=VERIFY_IDENTITY" };
            format!("ssl-ca={}\n{}\n", quoted(&tls.ca), flavor.pick("ssl-verify-server-cert", mode))
        }
        // Both go on without TLS only if the server offers none.
        None => flavor
            .pick("ssl\nskip-ssl-verify-server-cert\n", "ssl-mode=PREFERRED\nget-server-public-key\n")
            .to_owned(),
    };
    format!(
        "[client]\nprotocol=tcp\nhost={}\nport={}\nuser={}\npassword={}\n{tls}default-character-set=utf8mb4\n\
         max-allowed-packet=1G\n",
        quoted(address),
        instance.port,
        quoted(&login.user),
        quoted(login.password.expose_secret())
    )
}

/// The program's words without the statement that failed, which it says before them: that may hold somebody's rows.
fn without_rows(said: &str) -> &str {
    said.rsplit_once("--------------\n").map_or(said, |(_statement, error)| error).trim()
}

/// A server hangs up on a statement that is longer than it takes, and the program tells no more than that.
async fn with_limit(session: &MariadbSession, refusal: Refusal) -> Refusal {
    if !["ERROR 1153 ", "ERROR 2006 ", "ERROR 2013 "].iter().any(|code| refusal.text.contains(code)) {
        return refusal;
    }
    match session.value("select @@global.max_allowed_packet").await {
        Ok(most) => refusal.code.refuse(format!(
            "{}. If a row is longer than the server's max_allowed_packet of {most} bytes, raise it: set \
             global max_allowed_packet = 1073741824",
            refusal.text
        )),
        Err(_) => refusal,
    }
}

/// Where the program writes.
fn into(file: &Path) -> String {
    format!("--result-file={}", file.display())
}

/// Moves a part of the dump to its end.
async fn append(part: &Path, whole: &Path) -> Answer<()> {
    let (from, to) = (part.to_owned(), whole.to_owned());
    let moved = move || {
        let mut end = OpenOptions::new().append(true).open(&to)?;
        io::copy(&mut File::open(&from)?, &mut end)?;
        std::fs::remove_file(&from)
    };
    let whole = whole.to_owned();
    blocking(move || moved().map_err(|error| unwritten(&whole, &error))).await
}

fn unwritten(file: &Path, error: &io::Error) -> Refusal {
    DatabaseCode::BackupPlace.refuse(format!("cannot write {}: {error}", file.display()))
}

#[cfg(test)]
mod tests {
    use super::without_rows;

    #[test]
    fn a_statement_that_failed_is_not_told() {
        let said = "--------------\ninsert into t values ('secret\n--------------\n')\n--------------\n\nERROR 1136 (21S01): count\n";
        assert_eq!(without_rows(said), "ERROR 1136 (21S01): count");
        assert_eq!(without_rows("mariadb-dump: Got error: 1045\n"), "mariadb-dump: Got error: 1045");
    }
}
