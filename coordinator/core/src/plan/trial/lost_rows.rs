//! The tables that a migration empties or drops, or that lose most of their rows. Rows are counted before and after it, so the
//! statement that removed them does not matter.

use super::{Outline, TableOutline};
use glob::{MatchOptions, Pattern};
use serde::{Deserialize, Serialize};
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    fmt,
};

/// From this feature on, every agent counts rows and the log keeps the result.
pub const LOST_ROWS_FEATURE: u32 = 10;

/// Tables that the log keeps of one trial, and that a sentence names.
const KEPT_MAX: usize = 200;
const NAMED_MAX: usize = 20;

/// New tables with other columns that a dropped one is compared with.
const COMPARED_MAX: usize = 100;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LostRows {
    /// Those that `trial.may_empty` did not list come first, then the largest losses.
    pub tables: Vec<TableLoss>,
    /// How many more there are that it did not list.
    pub more: u64,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TableLoss {
    /// Its name before the migration.
    pub table: String,
    /// The table of which it is a partition.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub partition_of: Option<String>,
    pub before: u64,
    /// Rows after it; none if the table is gone.
    pub after: Option<u64>,
}

impl fmt::Display for TableLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (table, before) = (self.table.escape_debug(), self.before);
        match self.after {
            Some(after) => write!(f, "{table} (rows: {before} -> {after})"),
            None => write!(f, "{table} (rows: {before} -> dropped)"),
        }
    }
}

impl TableLoss {
    fn lost(&self) -> u64 {
        self.before.saturating_sub(self.after.unwrap_or(0))
    }

    /// A pattern need not name the schema, and covers a table's partitions.
    fn is_listed(&self, patterns: &[String]) -> bool {
        let options = MatchOptions { case_sensitive: false, ..MatchOptions::new() };
        let names = [&self.table].into_iter().chain(&self.partition_of);
        let names = names
            .flat_map(|name| [name.as_str(), name.split_once('.').map_or(name.as_str(), |(_, table)| table)]);
        let mut patterns = patterns.iter().filter_map(|pattern| Pattern::new(pattern).ok());
        patterns.any(|pattern| names.clone().any(|name| pattern.matches_with(name, options)))
    }
}

impl LostRows {
    /// As many as the log keeps.
    pub fn of(mut tables: Vec<TableLoss>, may_empty: &[String]) -> Self {
        tables.sort_by_cached_key(|loss| (loss.is_listed(may_empty), Reverse(loss.lost())));
        let more = tables.iter().skip(KEPT_MAX).filter(|loss| !loss.is_listed(may_empty)).count() as u64;
        tables.truncate(KEPT_MAX);
        Self { tables, more }
    }

    /// One sentence about the tables that `may_empty` does not list; none if it lists all.
    pub fn summary(&self, may_empty: &[String]) -> Option<String> {
        let mut unlisted = self.tables.iter().filter(|loss| !loss.is_listed(may_empty));
        let mut named: Vec<String> = unlisted.by_ref().take(NAMED_MAX).map(ToString::to_string).collect();
        let more = self.more.saturating_add(unlisted.count() as u64);
        named.extend((more > 0).then(|| format!("{more} more tables (see lockkeeper trial --output)")));
        (!named.is_empty()).then(|| format!("the migration removes all or most rows of {}", named.join(", ")))
    }
}

fn columns(table: &TableOutline) -> Vec<&str> {
    table.parts.keys().filter(|(kind, _)| kind == "column").map(|(_, name)| name.as_str()).collect()
}

/// The sorted columns and the name of each table.
type Candidates<'a> = BTreeSet<(Vec<&'a str>, &'a str)>;

/// Removes a candidate that has most of the columns of `old`, and returns whether there was one.
fn take_similar<'a>(candidates: &mut Candidates<'a>, old: &'a TableOutline) -> bool {
    let wanted = columns(old);
    let same = candidates.range((wanted.clone(), "")..).take(1);
    let found = same.chain(candidates.iter().take(COMPARED_MAX)).find(|(columns, _)| {
        2 * wanted.iter().filter(|column| columns.binary_search(column).is_ok()).count() > wanted.len()
    });
    found.cloned().is_some_and(|found| candidates.remove(&found))
}

/// The rows that each table of `before` has afterwards, unless it is gone. One whose name is gone was renamed if the server says
/// so, or if a new table has exactly as many rows and most of its columns.
fn rows_left<'a>(before: &'a Outline, after: &Outline) -> BTreeMap<&'a String, u64> {
    let by_id: BTreeMap<u64, u64> = after.values().filter_map(|table| table.id.zip(table.count)).collect();
    let old_ids: BTreeSet<u64> = before.values().filter_map(|table| table.id).collect();
    let mut added: BTreeMap<Option<u64>, Candidates<'_>> = BTreeMap::new();
    for (name, table) in after {
        if !before.contains_key(name) && table.id.is_none_or(|id| !old_ids.contains(&id)) {
            added.entry(table.count).or_default().insert((columns(table), name));
        }
    }
    let mut left = BTreeMap::new();
    for (name, old) in before {
        let known = after.get(name).and_then(|new| new.count).or_else(|| by_id.get(&old.id?).copied());
        let count = known.or_else(|| take_similar(added.get_mut(&old.count)?, old).then_some(old.count?));
        left.extend(count.map(|count| (name, count)));
    }
    left
}

/// Every table that has less than half of its rows left.
pub fn table_losses(before: &Outline, after: &Outline) -> Vec<TableLoss> {
    let left = rows_left(before, after);
    let loss_of = |name: &String| {
        let old = before.get(name)?;
        let (table, partition_of) = (name.clone(), old.partition_of.clone());
        Some(TableLoss { table, partition_of, before: old.count?, after: left.get(name).copied() })
    };
    let is_major = |loss: &TableLoss| {
        // Rows that moved to another partition are not lost.
        let whole = loss.partition_of.as_ref().and_then(loss_of);
        loss.lost().min(whole.map_or(u64::MAX, |whole| whole.lost())) > loss.before / 2
    };
    before.keys().filter_map(loss_of).filter(is_major).collect()
}
