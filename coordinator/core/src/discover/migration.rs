//! The schema's version and the migration command, by the tool whose table the database has.

use super::{
    application::{Application, Origin},
    draft::{Draft, list, literal, table},
};
use crate::{login::Login, spec::Engine};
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

pub(super) static TOOLS: LazyLock<Vec<Tool>> = LazyLock::new(|| {
    serde_json::from_slice(include_bytes!("../../profiles/migration-tools.json")).unwrap_or_default()
});

impl Application<'_> {
    /// The call in the package's script that looks like a migration.
    fn scripted(&self) -> Option<Vec<String>> {
        let script = self.host.all("script").find(|(file, _)| !super::application::is_interpreter(file))?.1;
        let own = self.program().rsplit('/').next()?;
        script.lines().filter(|line| line.contains("migrat") && !line.contains("echo ")).find_map(|line| {
            let words = shlex::split(line.split(['|', '&', ';', '>']).next()?)?;
            let is_own = |word: &String| word.rsplit('/').next().is_some_and(|name| name.starts_with(own));
            let verb = words.iter().position(|word| word.contains("migrat"))?;
            let call = &words[words[..=verb].iter().rposition(is_own)?..];
            call.iter().all(|word| !word.contains(['$', '`', ' ', '@'])).then(|| call.to_vec())
        })
    }

    /// `columns`: those of tools' tables, as `TABLE.COLUMN`.
    pub(super) fn migration(&self, draft: &mut Draft, login: Option<&Login>, columns: &[&str]) {
        let tool = TOOLS.iter().find(|tool| {
            columns.iter().any(|found| found.starts_with(&format!("{}.{}", tool.table, tool.column)))
        });
        match tool {
            Some(tool) => {
                draft.table("parameters.schema");
                draft.set("query", literal(&tool.query), format!("the table of {}; the trial finds the version to expect", tool.name));
            }
            None => draft.notes.push("no known migration tool's table was found, so a fingerprint of the catalog stands for the schema version; set schema.query if the vendor documents one".to_owned()),
        }
        draft.table("parameters.upgrade");
        let is_postgres = login.is_none_or(|login| matches!(login.engine, None | Some(Engine::Postgres)));
        let scheme = if is_postgres { "postgresql" } else { "mysql" };
        let url = login
            .map(|login| format!("{scheme}://{}/{}", super::database::instance(login), login.database))
            .unwrap_or_default();
        // The link still leads to the old release when the migration runs.
        let new = |path: &str| {
            self.host
                .all("link")
                .next()
                .map_or(path.to_owned(), |(link, _)| path.replacen(link, "{release}", 1))
        };
        let root = format!("{}/", self.unit.directory());
        let bin = self.host.all("venv").next().map(|(path, _)| format!("{path}/bin/")).unwrap_or_default();
        let usual = |tool: &Tool| {
            list(tool.command.iter().map(|word| {
                new(&word.replace("{root}", &root).replace("{bin}", &bin).replace("{url}", &url))
            }))
        };
        let mut variables = None;
        match (self.scripted(), tool) {
            (Some(call), _) => draft.set(
                "command",
                list(call),
                "the package's script; Lockkeeper skips that call and runs it once",
            ),
            (None, Some(tool)) if self.host.text("listing").lines().any(|file| file == tool.file) => {
                draft.set("command", usual(tool), format!("{}, since {root}{} exists", tool.name, tool.file));
                variables = tool.login.clone();
            }
            (None, _) => {
                let script = self
                    .words
                    .iter()
                    .skip(1)
                    .find(|word| [".js", ".py", ".rb", ".php"].iter().any(|end| word.ends_with(end)));
                let program: Vec<String> = match &self.container {
                    Some(run) => run.command.iter().take(1).cloned().collect(),
                    None => self.words.first().into_iter().chain(script).map(|word| new(word)).collect(),
                };
                let hint = if is_postgres && !url.is_empty() {
                    format!("; if it takes a URL, write {url} without a login")
                } else {
                    String::new()
                };
                draft.ask(
                    "command",
                    list(program.iter().map(String::as_str).chain(["migrate"])),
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
        if new(&root) != root {
            draft.set("dir", literal(new(self.unit.directory())), "WorkingDirectory, in the new release");
        }
        let same = self
            .logins()
            .into_iter()
            .filter(|(other, _)| login.is_some_and(|login| login.database == other.database));
        let mut files: Vec<String> = same
            .filter_map(|(_, origin)| if let Origin::File(file) = origin { Some(new(file)) } else { None })
            .collect();
        files.dedup();
        if !files.is_empty() {
            draft.set("files", list(files), "they hold the login; the command sees a temporary one there");
        }
        if let Some(names) = variables {
            draft.set(
                "environment",
                table(names.iter().zip(["{credential.user}", "{credential.password}"])),
                "for a command that does not read the application's configuration",
            );
        }
    }
}
