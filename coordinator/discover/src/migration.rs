//! The schema's version and the migration command, by the tool whose table the database has.

use super::{
    DiscoveredSite,
    application::{Application, Origin, file_name},
    draft::{Draft, list, literal, table},
};
use lockkeeper_core::step::release::DBCONFIG;
use lockkeeper_setup::Family;
use serde::Deserialize;
use std::sync::LazyLock;

#[derive(Deserialize)]
pub(super) struct Tool {
    name: String,
    pub table: String,
    /// Tells it from a later tool with the same table.
    #[serde(default)]
    column: String,
    query: String,
    /// An application that has this file is migrated by `command`. Others have the tool built in.
    file: String,
    command: Vec<String>,
    /// The variables for user and password, if it does not read the application's configuration.
    login: Option<[String; 2]>,
}

pub(super) static TOOLS: LazyLock<Vec<Tool>> =
    LazyLock::new(|| serde_json::from_slice(include_bytes!("../migration-tools.json")).unwrap_or_default());

impl Application<'_> {
    /// The call in the package's script that looks like a migration.
    fn scripted(&self) -> Option<Vec<String>> {
        let (script, own) = (&self.packages()?.script, file_name(self.program()));
        script.lines().filter(|line| line.contains("migrat") && !line.contains("echo ")).find_map(|line| {
            let words = shlex::split(line.split(['|', '&', ';', '>']).next()?)?;
            let is_own = |word: &String| word.rsplit('/').next().is_some_and(|name| name.starts_with(own));
            let verb = words.iter().position(|word| word.contains("migrat"))?;
            let call = &words[words[..=verb].iter().rposition(is_own)?..];
            call.iter().all(|word| !word.contains(['$', '`', ' ', '@'])).then(|| call.to_vec())
        })
    }

    /// Its program, or else its interpreter and script. None if that is a server for other applications too.
    pub(super) fn own_command(&self) -> Option<Vec<String>> {
        match (&self.container, self.script()) {
            (Some(run), _) => Some(run.command.iter().take(1).cloned().collect()),
            (None, Some(script)) => {
                let option = self.words.iter().any(|word| word == "-jar").then_some("-jar");
                Some(
                    [Some(self.program()), option, Some(script)]
                        .into_iter()
                        .flatten()
                        .map(str::to_owned)
                        .collect(),
                )
            }
            (None, None) => (!self.is_server() && !super::application::is_interpreter(self.program()))
                .then(|| vec![self.program().to_owned()]),
        }
    }
}

impl DiscoveredSite<'_> {
    pub(super) fn migration(&self, draft: &mut Draft) {
        let (application, columns) = (&self.application, self.answers("column"));
        let present = TOOLS.iter().filter(|tool| {
            columns.iter().any(|found| found.starts_with(&format!("{}.{}", tool.table, tool.column)))
        });
        // A tool that has recorded nothing may never have been used. The catalog tells that, since the table may be a trap.
        let empty = self.answers("empty");
        let (unused, used): (Vec<&Tool>, Vec<&Tool>) =
            present.partition(|tool| empty.contains(&tool.table.as_str()));
        let tool = used.first().or(unused.first()).copied();
        let rival = used.iter().find(|other| tool.is_some_and(|tool| tool.table != other.table));
        draft.table("parameters.schema");
        match tool {
            Some(tool) if used.is_empty() => draft.guess("query", literal(&tool.query), format!("the table of {}, but it seems to be empty", tool.name)),
            Some(tool) => match rival {
                Some(rival) => draft.guess("query", literal(&tool.query), format!("the table of {}, but {} is there too", tool.name, rival.table)),
                None => draft.put(self.basis_of_answers(), "query", literal(&tool.query), format!("the table of {}; the trial finds the version to expect", tool.name)),
            },
            None => draft.suggest("query", literal("select VERSION from TABLE"), "if the vendor documents one; else a fingerprint of the catalog stands for the schema version"),
        }
        draft.table("parameters.upgrade");
        let dbconfig = application.packages().and_then(|packages| packages.dbconfig.as_ref());
        if let Some(super::Dbconfig { name, logins, upgrades: true }) = dbconfig {
            let source =
                "the package's script; Lockkeeper applies its upgrades once, instead of on every member";
            draft.observed("command", list([DBCONFIG, name]), source);
            draft.observed("user", literal("root"), "as the package's script");
            draft.observed(
                "files",
                list(logins),
                "they hold the login; the command sees a temporary one there",
            );
            return;
        }
        let is_postgres = self.family() == Some(Family::Postgres);
        let url = self.target.as_ref().and_then(|target| target.url()).unwrap_or_default();
        let new = |path: &str| application.in_new_release(path);
        let root = format!("{}/", application.unit.directory);
        let bin = application.venv().map(|path| format!("{path}/bin/")).unwrap_or_default();
        let usual = |tool: &Tool| {
            list(tool.command.iter().map(|word| {
                new(&word.replace("{root}", &root).replace("{bin}", &bin).replace("{url}", &url))
            }))
        };
        let listing = || self.first().installation.listing(&application.unit.directory);
        let mut variables = None;
        match (application.scripted(), tool) {
            _ if let Some(main) = application.composed => self.migration_in_project(draft, main),
            (Some(call), _) => draft.observed(
                "command",
                list(call),
                "the package's script; Lockkeeper skips that call and runs it once",
            ),
            (None, Some(tool)) if listing().any(|file| file == tool.file) => {
                draft.guess(
                    "command",
                    usual(tool),
                    format!("the usual command of {}, since {root}{} exists", tool.name, tool.file),
                );
                variables = tool.login.clone();
            }
            (None, _) => {
                let program = application.own_command().unwrap_or_else(|| vec!["PROGRAM".to_owned()]);
                let hint = if is_postgres && !url.is_empty() {
                    format!("; if it takes a URL, write {url} without a login")
                } else {
                    String::new()
                };
                draft.ask(
                    "command",
                    list(program.iter().map(|word| new(word)).chain(["migrate".to_owned()])),
                    format!("the vendor's command that migrates the database{hint}"),
                );
                draft.suggest(
                    "until",
                    literal("http://127.0.0.1:PORT/health"),
                    "if it migrates when it starts, write its start command above and its health URL here",
                );
                variables = is_postgres.then(|| ["PGUSER", "PGPASSWORD"].map(str::to_owned));
            }
        }
        let account = self.first().installation.account.as_str();
        if application.runs_php() && application.scripted().is_none() && !["", "root"].contains(&account) {
            draft.observed(
                "user",
                literal(account),
                "the server starts as root, and runs the pages as this account",
            );
        }
        if new(&root) != root {
            draft.observed(
                "dir",
                literal(new(&application.unit.directory)),
                "WorkingDirectory, in the new release",
            );
        }
        let files = self
            .own_logins()
            .filter_map(|origin| if let Origin::File(file) = origin { Some(new(file)) } else { None });
        let mut files: Vec<String> = files.collect();
        files.dedup();
        if !files.is_empty() {
            draft.observed(
                "files",
                list(files),
                "they hold the login; the command sees a temporary one there",
            );
        } else if self.target.is_some() && self.own_logins().next().is_none() {
            draft.notes.push("the application's login was not recognised in its configuration, so the migration needs upgrade.environment; or name the file with --config".to_owned());
        }
        // The server takes no password at its socket.
        if is_postgres && self.has_local_database() && self.own_logins().next().is_none() {
            let names = ["PGUSER", "PGPASSWORD", "PGHOST"].into_iter();
            let values =
                table(names.zip(["{credential.user}", "{credential.password}", "{credential.host}"]));
            draft.chosen(
                "environment",
                values,
                "libpq takes them where the application names no user and no host",
            );
        } else if let Some(names) = variables {
            draft.chosen(
                "environment",
                table(names.iter().zip(["{credential.user}", "{credential.password}"])),
                "for a command that does not read the application's configuration",
            );
        }
    }
}
