//! What a rollback keeps and loses, and what a person or the policy has accepted to lose.

use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// Why a change has no place in the old schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Reason {
    NewTable,
    Conflict,
    Converted,
    Rejected,
    Reference,
    NotCompared,
}

impl Reason {
    pub const fn text(self) -> &'static str {
        match self {
            Self::NewTable => "the old schema has no such table",
            Self::Conflict => "the migration changed the same rows",
            Self::Converted => "the new release stores these values in another form",
            Self::Rejected => "the old schema rejects the values",
            Self::Reference => "a foreign key of the old schema would be broken",
            Self::NotCompared => "its changes cannot be compared or copied",
        }
    }
}

/// The changes of one table that have no place.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostChanges {
    /// Rows that were inserted, updated or deleted; none if they cannot be counted.
    pub rows: Option<u64>,
    pub reasons: BTreeSet<Reason>,
}

/// What becomes of the writes since the migration.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct CarryReport {
    /// The migration has changed nothing, so the database stays as it is, with all writes.
    pub unmodified: bool,
    /// Changed rows that the restored database gets.
    pub kept: u64,
    /// By table. They remain only in the failed database.
    pub lost: BTreeMap<String, LostChanges>,
    /// Columns that the old schema lacks, as `TABLE.COLUMN`, of tables that were written. Their values need no consent.
    pub new_columns: Vec<String>,
    /// Tables that [`CarryReport::shortened`] has taken out of `lost`.
    pub more_tables: usize,
}

impl CarryReport {
    pub fn lose(&mut self, table: &str, rows: Option<u64>, reason: Reason) {
        let none = || LostChanges { rows: Some(0), reasons: BTreeSet::new() };
        let lost = self.lost.entry(table.to_owned()).or_insert_with(none);
        lost.rows = lost.rows.zip(rows).map(|(earlier, more)| earlier + more);
        lost.reasons.insert(reason);
    }

    pub fn loses_rows(&self) -> bool {
        !self.lost.is_empty() || self.more_tables > 0
    }

    /// Such as `3 changed rows`.
    pub fn kept_rows(&self) -> String {
        format!("{} changed row{}", self.kept, if self.kept == 1 { "" } else { "s" })
    }

    /// What is lost in a few words, such as `3 rows of tags, rows of log`.
    pub fn losses(&self) -> String {
        let each = self.lost.iter().map(|(table, lost)| match lost.rows {
            Some(1) => format!("1 row of {table}"),
            Some(rows) => format!("{rows} rows of {table}"),
            None => format!("an unknown number of rows of {table}"),
        });
        let more = (self.more_tables > 0).then(|| format!("rows of {} more tables", self.more_tables));
        Vec::from_iter(each.chain(more)).join(", ")
    }

    /// As JSON of at most `bytes`, for the output of a step.
    pub fn shortened(mut self, bytes: usize) -> String {
        loop {
            let json = serde_json::json!(self).to_string();
            if json.len() <= bytes {
                return json;
            } else if !self.new_columns.is_empty() {
                self.new_columns.truncate(self.new_columns.len() / 2);
            } else if self.lost.pop_last().is_some() {
                self.more_tables += 1;
            } else {
                return json;
            }
        }
    }
}

/// What a restore that keeps later writes may lose.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Consent {
    /// Anything, even all later writes if they cannot be carried.
    pub all: bool,
    /// Changes to these tables.
    pub tables: BTreeSet<String>,
    /// Changes to these tables, if the old schema lacks them.
    pub exempt: BTreeSet<String>,
}

impl Consent {
    /// The part of a report's losses that this does not cover.
    pub fn exceeded_by(&self, report: &CarryReport) -> Option<CarryReport> {
        let covers = |table: &String, lost: &LostChanges| {
            self.tables.contains(table)
                || (self.exempt.contains(table) && lost.reasons.iter().all(|why| *why == Reason::NewTable))
        };
        let mut rest = report.clone();
        rest.lost.retain(|table, lost| !covers(table, lost));
        (!self.all && rest.loses_rows()).then_some(rest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(losses: &[(&str, Option<u64>, Reason)]) -> CarryReport {
        let mut report = CarryReport::default();
        losses.iter().for_each(|(table, rows, reason)| report.lose(table, *rows, *reason));
        report
    }

    #[test]
    fn an_exemption_covers_only_a_table_that_the_old_schema_lacks() {
        let exempt = Consent { exempt: ["jobs".into()].into(), ..Consent::default() };
        assert_eq!(exempt.exceeded_by(&report(&[("jobs", Some(2), Reason::NewTable)])), None);
        let conflict = report(&[("jobs", Some(2), Reason::Conflict)]);
        assert_eq!(exempt.exceeded_by(&conflict), Some(conflict.clone()));
        let named = Consent { tables: ["jobs".into()].into(), ..Consent::default() };
        assert_eq!(named.exceeded_by(&conflict), None);
        let both = report(&[("jobs", Some(2), Reason::Conflict), ("tags", None, Reason::NewTable)]);
        assert_eq!(named.exceeded_by(&both), Some(report(&[("tags", None, Reason::NewTable)])));
        assert_eq!(Consent { all: true, ..Consent::default() }.exceeded_by(&both), None);
    }

    #[test]
    fn a_shortened_report_still_counts_every_table() {
        let mut long = CarryReport { new_columns: vec!["a.b".into(); 900], ..CarryReport::default() };
        (0..500).for_each(|table| long.lose(&format!("table_{table}"), Some(1), Reason::NewTable));
        let json = long.shortened(4096);
        let read: CarryReport = serde_json::from_str(&json).unwrap();
        assert!(json.len() <= 4096 && !read.lost.is_empty());
        assert_eq!(read.lost.len() + read.more_tables, 500);
    }
}
