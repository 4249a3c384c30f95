//! What a trial has observed besides its verdict.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Changes, lines of each list, and characters of a text that the log keeps of one trial.
const CHANGES_MAX: usize = 200;
const LINES_MAX: usize = 12;
const TEXT_MAX: usize = 400;

/// Bytes of paths that it keeps, as JSON. They must also fit into one argument of a command.
const PATH_BYTES_MAX: usize = 48 << 10;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialReport {
    /// The tree hash of the staged release that was tried; empty if it was not staged.
    pub release: String,
    /// What the migration changed: tables first, then rows, columns and indexes.
    pub changes: Vec<SchemaChange>,
    pub more_changes: u64,
    /// The tables that lost all or most of their rows; none if rows were not counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lost_rows: Option<super::LostRows>,
    /// What came of starting the new release; none if it was not started.
    pub start: Option<StartState>,
    /// From that start until the health check had passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_took: Option<crate::time::Millis>,
    /// The tables that the release wrote while it started and showed its pages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub start_writes: Vec<String>,
    /// The units of systemd that were enough to pass; empty if it was started in another way.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub started_units: Vec<String>,
    /// Those of the migration's files that are on no shared file system, and outside the release.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub local_files: Vec<String>,
    /// What installing the release took, where that is more than changing a link.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub switch_took: Option<crate::time::Millis>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stage_took: Option<crate::time::Millis>,
    /// How many tables the database has before the migration.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables: Option<u64>,
    /// What the sandbox or the copy refused.
    pub refused: Vec<String>,
    /// What differs from the rollout, or was not tried.
    pub notes: Vec<String>,
    /// The error lines of what failed, or of a migration that reported success.
    pub errors: Vec<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<(String, String)>,
    /// The files that the migration wrote; none if it did not finish.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub written: Option<WrittenFiles>,
    /// Whether the release is being staged and installed in the sandbox, or was when the trial ended.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub staging: bool,
    /// The disks whose free space nobody has stated, and what the copy needs there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unknown_space: Option<String>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub pages: Vec<super::PageStatus>,
    /// Whether `trial.smoke` succeeded; none if it did not run.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub smoke: Option<bool>,
    /// Whether the health check failed once the copy was cut off; none if that was not tried.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub check_needs_database: Option<bool>,
    /// Whether the copy was only restored and checked: the engine cannot keep a migration from the live database.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub backup_only: bool,
    /// With `backup_method = "auto"`: how the upgrade's backup can be made. None until the trial's own backup is verified.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup: Option<BackupChoice>,
    /// None unless the new release has passed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback: Option<super::RollbackTrial>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BackupChoice {
    /// The server can copy the database.
    Copy {
        /// Where the trial's host keeps its verified dump, for the loss of the server's disk.
        dump: String,
    },
    /// An executor can copy the files of its large tables.
    Tablespaces {
        /// As for `Copy`.
        dump: String,
        /// Who, and how much.
        tables: CopiedTables,
    },
    /// Neither is possible or worthwhile.
    Dump { reason: String },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopiedTables {
    /// The executor on the server's host.
    pub on: crate::ids::MemberName,
    /// Bytes of the files that it would copy.
    pub copied: u64,
    /// Bytes of the other tables.
    pub dumped: u64,
}

/// What a migration created, changed or removed, without logs and temporary files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct WrittenFiles {
    /// Absolute paths. A directory stands for all that is in it.
    pub paths: Vec<String>,
    /// The same for what it only renamed, or gave other permissions. No copy of those is needed.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub moved: Vec<String>,
    pub complete: bool,
    /// Directories on local disks in which it changed more than the other members can be sent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub too_large: Vec<String>,
}

impl WrittenFiles {
    /// As many of the paths as the log keeps.
    pub fn of(mut paths: Vec<String>, mut moved: Vec<String>) -> Self {
        let (all, mut bytes) = (paths.len() + moved.len(), 0);
        for paths in [&mut paths, &mut moved] {
            paths.retain(|path| {
                bytes += serde_json::json!(path).to_string().len();
                bytes <= PATH_BYTES_MAX && !path.contains(char::REPLACEMENT_CHARACTER)
            });
        }
        Self { complete: paths.len() + moved.len() == all, paths, moved, too_large: Vec::new() }
    }

    /// One sentence; none if nothing was written.
    pub fn summary(&self) -> Option<String> {
        let all = [self.paths.as_slice(), &self.moved].concat();
        let rest = if self.complete { "" } else { "; it writes others too, which cannot all be listed" };
        (!all.is_empty() || !self.complete).then(|| {
            format!(
                "the migration writes files, which a rollback puts back: {}{rest}",
                crate::tree::name::listed(&all)
            )
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum StartState {
    /// Its health check has no result yet.
    Starting,
    Healthy,
    Unhealthy,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct SchemaChange {
    /// `table`, `column`, `index`, `rows` or `other`.
    pub kind: String,
    /// The table, or `TABLE.NAME`.
    pub name: String,
    /// `added`, `changed` or `removed`.
    pub change: String,
    /// The definition, or the number of rows.
    pub detail: String,
}

impl SchemaChange {
    /// A change that an [`Outline`] does not show.
    pub fn other() -> Self {
        let [kind, name, change, detail] =
            ["other", "", "changed", "such as a view, a routine or values in rows"].map(str::to_owned);
        Self { kind, name, change, detail }
    }

    /// Whether it is of a table, a column or an index.
    pub fn is_structural(&self) -> bool {
        !["rows", "other"].contains(&self.kind.as_str())
    }
}

/// The tables of a copy at one moment, by name.
pub type Outline = BTreeMap<String, TableOutline>;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableOutline {
    /// Definitions of columns and indexes, by kind and name.
    pub parts: BTreeMap<(String, String), String>,
    /// Rows inserted, updated and deleted so far. Where only their number is known, that is the first.
    pub rows: [u64; 3],
    /// The rows that it has, with those of its partitions; none for a materialized view or an extension's table.
    pub count: Option<u64>,
    /// A number that it keeps when it is renamed, if the server has one.
    pub id: Option<u64>,
    /// The topmost table of which it is a partition or child.
    pub partition_of: Option<String>,
}

/// What differs. The columns and indexes of a table that came or went are not listed.
pub fn changes(before: &Outline, after: &Outline) -> Vec<SchemaChange> {
    let mut all = Vec::new();
    let mut note = |kind: &str, name: &str, change: &str, detail: &str| {
        all.push(SchemaChange {
            kind: kind.into(),
            name: name.into(),
            change: change.into(),
            detail: detail.into(),
        })
    };
    for table in before.keys().filter(|table| !after.contains_key(*table)) {
        note("table", table, "removed", "");
    }
    for (table, new) in after {
        let old = before.get(table);
        let ([inserted, updated, deleted], was) = (new.rows, old.map_or([0; 3], |old| old.rows));
        let removed = deleted.saturating_sub(was[2]) + was[0].saturating_sub(inserted);
        // The server's statistics miss TRUNCATE.
        let counts = old.and_then(|old| old.count).zip(new.count);
        let removed = removed.max(counts.map_or(0, |(old, new)| old.saturating_sub(new)));
        for (change, rows) in [
            ("added", inserted.saturating_sub(was[0])),
            ("changed", updated.saturating_sub(was[1])),
            ("removed", removed),
        ] {
            if rows > 0 {
                note("rows", table, change, &rows.to_string());
            }
        }
        let Some(old) = old else {
            note("table", table, "added", "");
            continue;
        };
        for part @ (kind, name) in old.parts.keys().chain(new.parts.keys()).collect::<BTreeSet<_>>() {
            let name = format!("{table}.{name}");
            match (old.parts.get(part), new.parts.get(part)) {
                (None, Some(new)) => note(kind, &name, "added", new),
                (Some(old), None) => note(kind, &name, "removed", old),
                (Some(old), Some(new)) if old != new => {
                    note(kind, &name, "changed", &format!("{old} -> {new}"))
                }
                _ => {}
            }
        }
    }
    all.sort_by_key(|change| {
        ["table", "rows", "column", "index"].iter().position(|kind| *kind == change.kind)
    });
    all
}

impl TrialReport {
    /// Whether it says nothing, as that of an agent older than 0.3.0.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Names the tables that lost all or most of their rows, if any did.
    pub fn loss_warning(&self) -> Option<String> {
        Some(format!("warning: {}", self.lost_rows.as_ref()?.summary(&[])?))
    }

    /// Says so if the release was started, and no page has shown that it works.
    pub fn pages_warning(&self) -> Option<&'static str> {
        super::untested(&self.pages).filter(|_| self.start == Some(StartState::Healthy))
    }

    /// Names the files that the other members get from the migrating one.
    pub(super) fn carried_files(&self, plan: &crate::plan::Plan) -> Option<String> {
        (!self.local_files.is_empty() && plan.bound.members.len() > 1).then(|| {
            let paths = crate::tree::name::listed(&self.local_files);
            format!(
                "members that do not share these files of the migration get them before they start: {paths}"
            )
        })
    }

    /// Removes what agents below feature 10 cannot store.
    pub fn forget_newer(&mut self) {
        (self.start_writes, self.started_units, self.local_files, self.switch_took) = Default::default();
        (self.stage_took, self.tables) = (None, None);
        self.pages.iter_mut().for_each(|page| (page.old_detail, page.new_detail) = (None, None));
    }

    /// The same for feature 11. Older agents copy what is renamed.
    pub fn forget_newest(&mut self) {
        self.rollback = None;
        if let Some(written) = &mut self.written {
            written.paths.append(&mut written.moved);
            written.too_large.clear();
        }
    }

    /// Cuts it to what the log keeps, without repeated lines.
    pub fn shorten(&mut self) {
        let clip = |text: &mut String| text.truncate(text.floor_char_boundary(TEXT_MAX));
        if let Some(BackupChoice::Dump { reason }) = &mut self.backup {
            clip(reason);
        }
        if let Some(super::RollbackTrial::NotTried { reason }) = &mut self.rollback {
            clip(reason);
        }
        self.more_changes += self.changes.len().saturating_sub(CHANGES_MAX) as u64;
        self.changes.truncate(CHANGES_MAX);
        self.changes.iter_mut().for_each(|change| clip(&mut change.detail));
        for lines in [&mut self.refused, &mut self.notes, &mut self.errors, &mut self.local_files] {
            let mut seen = BTreeSet::new();
            lines.iter_mut().for_each(clip);
            lines.retain(|line| seen.len() < LINES_MAX && seen.insert(line.clone()));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_paths_fit_into_one_argument_of_a_command() {
        let written = WrittenFiles::of(vec![format!("/srv/{}", "\u{1}".repeat(20)); 200_000], Vec::new());
        assert!(!written.complete && serde_json::to_string(&written).unwrap().len() < 64 << 10);
    }
}
