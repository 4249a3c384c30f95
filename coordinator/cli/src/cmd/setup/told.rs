//! What people and scripts are told: what was so already, what was done, what is left to them, and the next command.

use super::local::Local;
use crate::{error::CliError, exit::Exit, out, render::visible};
use lockkeeper_core::{
    preflight::doctor::DoctorView,
    preflight::{Finding, FindingVerdict, text as findings},
};
use lockkeeper_setup::{Deed, HostAction, SetupFacts, Wanted, notes, without_hashes};
use serde::Serialize;
use std::collections::BTreeMap;

pub struct Told<'w> {
    as_json: bool,
    wanted: &'w Wanted,
    all: All,
}

/// `setup --json`.
#[derive(Default, Serialize)]
struct All {
    cluster: String,
    /// By host, what was so already.
    already: BTreeMap<String, Vec<String>>,
    /// What was done, or would be.
    done: Vec<Done>,
    /// What is changed on the database server, or would be.
    #[serde(skip_serializing_if = "Option::is_none")]
    database: Option<DatabaseChanges>,
    notes: Vec<String>,
    findings: Vec<Finding>,
    next: String,
}

#[derive(Default, Serialize)]
struct DatabaseChanges {
    host: String,
    /// Without password hashes.
    statements: Vec<String>,
    rules: Vec<String>,
}

#[derive(Serialize)]
struct Done {
    host: String,
    what: String,
}

impl<'w> Told<'w> {
    pub fn new(as_json: bool, wanted: &'w Wanted) -> Self {
        let all = All { cluster: wanted.hosts.cluster.to_string(), ..All::default() };
        Self { as_json, wanted, all }
    }

    fn line(&self, text: &str) {
        if !self.as_json {
            // Who reads no further loses nothing: the work goes on.
            let _ = out::data(&visible::lines(text));
        }
    }

    /// What is right already.
    pub fn standing(&mut self, seen: &SetupFacts) {
        for (host, so) in seen.standing(self.wanted) {
            if !so.is_empty() {
                self.line(&format!("{host:8} already: {}", so.join(", ")));
            }
            self.all.already.insert(host.to_string(), so);
        }
    }

    /// Shows what these acts change on the database server and in balancers. Returns whether they change anything there.
    pub fn needs_consent(&mut self, local: &Local<'_>, rounds: &[Vec<HostAction>]) -> Result<bool, CliError> {
        let mut text = String::new();
        for HostAction { on, deed } in rounds.iter().flatten() {
            let (title, lines) = match deed {
                Deed::Rules(_, lines) => ("lines for pg_hba.conf".to_owned(), lines.clone()),
                Deed::Login(_) => {
                    ("statements for the database server".to_owned(), without_hashes(local.login()?))
                }
                Deed::Hold(target) => (format!("{deed}; it gets those that it lacks"), target.lines()),
                _ => continue,
            };
            text += &format!("{on:8} {title}:\n");
            text.extend(lines.iter().map(|line| format!("           {line}\n")));
            if matches!(deed, Deed::Hold(_)) {
                continue;
            }
            let changes = self.all.database.get_or_insert_default();
            changes.host = on.to_string();
            *(if matches!(deed, Deed::Login(_)) { &mut changes.statements } else { &mut changes.rules }) =
                lines;
        }
        if !text.is_empty() {
            // Where the question appears, also if the output is redirected.
            out::say(&visible::lines(&text));
        }
        Ok(!text.is_empty())
    }

    /// Acts that were done, or would be.
    pub fn acts<'a>(&mut self, acts: impl IntoIterator<Item = &'a HostAction>, would: &str) {
        for HostAction { on, deed } in acts {
            self.line(&format!("{on:8} {would}{deed}"));
            self.all.done.push(Done { host: on.to_string(), what: deed.to_string() });
        }
    }

    /// What is left to people: what differs and is theirs to decide, and the next command.
    pub fn left(&mut self, seen: &SetupFacts) {
        self.all.notes = notes(self.wanted, seen);
        self.all.notes.iter().for_each(|note| self.line(&format!("note: {note}")));
        let next = if seen.group.cluster_file.is_some() { "check" } else { "cluster apply cluster.toml" };
        self.all.next = format!("lockkeeper --context {} {next}", self.all.cluster);
    }

    /// What `doctor` finds; blocked if that stands in the way.
    pub fn diagnosis(&mut self, view: &DoctorView) -> Exit {
        if !view.findings.is_empty() {
            self.line(&findings(&view.findings));
        }
        self.all.findings.clone_from(&view.findings);
        let blocked = view.findings.iter().any(|finding| finding.verdict == FindingVerdict::Blocked);
        if blocked { Exit::Blocked } else { Exit::Done }
    }

    pub fn end(&self) -> Result<(), CliError> {
        if self.as_json {
            let text = serde_json::to_string_pretty(&self.all)
                .map_err(|error| CliError::BadAnswer { what: "setup", reason: error.to_string() })?;
            return out::data(&text);
        }
        if self.all.done.is_empty() {
            self.line("nothing to change");
        }
        self.line(&format!("next: {}", self.all.next));
        Ok(())
    }
}
