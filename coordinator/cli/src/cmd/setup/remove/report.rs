//! What a removal tells people and scripts.

use crate::{error::CliError, out, render::visible};
use lockkeeper_core::ids::MemberName;
use lockkeeper_setup::removal::{KeptItem, RemovalAction, Why};
use serde::Serialize;
use std::collections::BTreeSet;

/// `setup --remove --json`.
#[derive(Serialize)]
pub struct RemovalReport {
    #[serde(skip)]
    as_json: bool,
    cluster: String,
    done: Vec<Done>,
    blocked: BTreeSet<String>,
    left: BTreeSet<KeptItem>,
}

#[derive(Serialize)]
struct Done {
    host: String,
    what: String,
}

/// Bookkeeping is not worth a line.
fn shown<'u>(
    undos: impl IntoIterator<Item = &'u (MemberName, RemovalAction)>,
) -> impl Iterator<Item = &'u (MemberName, RemovalAction)> {
    undos.into_iter().filter(|(_, undo)| !matches!(undo, RemovalAction::Note(_)))
}

fn left_text(left: &BTreeSet<KeptItem>) -> String {
    let (mut text, mut last) = (String::new(), None);
    for KeptItem { kind, host, what } in left {
        if last.replace(kind) != Some(kind) {
            text += match kind {
                Why::Backup => "Backups that stay:\n",
                Why::SiteFiles => "Replaced files that stay, because they may be the site's:\n",
                Why::Database => "What stays on the database server:\n",
                Why::NotFromSetup => "What stays because setup is not known to have created it:\n",
                Why::Local => "On this machine; delete these before you set up a cluster of the same name:\n",
            };
        }
        text += &if host.is_empty() { format!("  {what}\n") } else { format!("  {host:8} {what}\n") };
    }
    text
}

/// Shows the whole plan where the question appears.
pub fn preview<'u>(
    undos: impl IntoIterator<Item = &'u (MemberName, RemovalAction)>,
    left: &BTreeSet<KeptItem>,
) {
    let plan: String = shown(undos).map(|(host, undo)| format!("{host:8} will {undo}\n")).collect();
    out::say(&visible::lines(&(plan + &left_text(left))));
}

impl RemovalReport {
    pub fn new(as_json: bool, cluster: String) -> Self {
        Self { as_json, cluster, done: Vec::new(), blocked: BTreeSet::new(), left: BTreeSet::new() }
    }

    fn line(&self, text: &str) {
        if !self.as_json && !text.is_empty() {
            // A closed pipe must not end the work.
            let _ = out::data(&visible::lines(text));
        }
    }

    pub fn done<'u>(
        &mut self,
        undos: impl IntoIterator<Item = &'u (MemberName, RemovalAction)>,
        would: &str,
    ) {
        for (host, undo) in shown(undos) {
            self.line(&format!("{host:8} {would}{undo}"));
            self.done.push(Done { host: host.to_string(), what: undo.to_string() });
        }
    }

    /// Ends with the reasons against a removal.
    pub fn blocked(mut self, obstacles: BTreeSet<String>) -> Result<(), CliError> {
        let list: String = obstacles.iter().map(|obstacle| format!("\n  {obstacle}")).collect();
        out::say(&visible::lines(&format!(
            "blocked[LK7312] Lockkeeper cannot be removed now; nothing was changed:{list}"
        )));
        self.blocked = obstacles;
        self.json()
    }

    /// Ends with what stays.
    pub fn end(mut self, left: BTreeSet<KeptItem>) -> Result<(), CliError> {
        if self.done.is_empty() {
            self.line("nothing to remove");
        }
        self.line(&left_text(&left));
        self.left = left;
        self.json()
    }

    fn json(&self) -> Result<(), CliError> {
        if self.as_json { out::data(&format!("{:#}", serde_json::json!(self))) } else { Ok(()) }
    }
}
