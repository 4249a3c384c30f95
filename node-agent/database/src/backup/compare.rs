//! What a database is and holds, as an engine read it, compared with what a restored copy is and holds.

use lockkeeper_core::{
    inventory::{Fingerprinter, Inventory},
    wording::count,
};
use std::collections::BTreeMap;
use tokio::runtime::{Handle, RuntimeFlavor};

/// How many differences are told; more would not help anybody.
const TOLD: usize = 5;

/// Runs work on a whole catalog. That takes seconds with many tables, in which the agent must still answer its peers.
pub(crate) fn computing<T>(work: impl FnOnce() -> T) -> T {
    let has_workers =
        Handle::try_current().is_ok_and(|runtime| runtime.runtime_flavor() == RuntimeFlavor::MultiThread);
    if has_workers { tokio::task::block_in_place(work) } else { work() }
}

/// Lines by section.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Description(BTreeMap<&'static str, Vec<String>>);

impl Description {
    /// What an engine read; the lines of a section are sorted.
    pub const fn new(sections: BTreeMap<&'static str, Vec<String>>) -> Self {
        Self(sections)
    }

    /// The text whose hash backups keep. It may not change.
    pub(crate) fn stored(&self) -> String {
        format!("Description({:?})", self.0)
    }

    /// With each line replaced by what it means, or left out.
    pub fn filter_map(self, meaning: impl Fn(String) -> Option<String>) -> Self {
        let sections = self.0.into_iter().map(|(section, lines)| {
            let mut lines: Vec<String> = lines.into_iter().filter_map(&meaning).collect();
            lines.sort_unstable();
            (section, lines)
        });
        Self(sections.collect())
    }

    pub fn lines(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    /// With every line as content.
    pub fn into_inventory(self) -> Inventory {
        let mut inventory = Inventory::default();
        for (section, lines) in self.0 {
            lines.into_iter().for_each(|line| inventory.add_content(section, line));
        }
        inventory
    }
}

/// Every table with count and digest of its rows, and what an engine keeps beside tables.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rows(Vec<(String, String)>);

impl Rows {
    /// What an engine read: `N rows, DIGEST` by table, and whatever else it keeps.
    pub const fn new(all: Vec<(String, String)>) -> Self {
        Self(all)
    }

    /// The first differences, as seen from `self`; empty when both are equal.
    pub fn differences(&self, other: &Self) -> Vec<String> {
        let [mine, theirs]: [BTreeMap<_, _>; 2] =
            [self, other].map(|rows| rows.0.iter().map(|(what, value)| (what, value)).collect());
        let mut told = Vec::new();
        for (what, there) in &self.0 {
            match theirs.get(what) {
                Some(beside) if *beside == there => {}
                Some(beside) => {
                    told.push(format!("{what}: live has {there}, the restored copy has {beside}"));
                }
                None => told.push(format!("{what} is not in the restored copy")),
            }
        }
        let only = other.0.iter().filter(|(what, _)| !mine.contains_key(what));
        told.extend(only.map(|(what, _)| format!("{what} is only in the restored copy")));
        told.truncate(TOLD);
        told
    }

    /// Tables and rows, for people.
    pub fn told(&self) -> String {
        let counts =
            self.0.iter().filter_map(|(_, value)| value.split_once(" rows, ")?.0.parse::<u64>().ok());
        let (tables, rows) = counts.fold((0, 0), |(tables, rows), more| (tables + 1, rows + more));
        format!("{}, {}", count(tables, "table"), count(rows, "row"))
    }
}

/// One text for everything a database is and holds; equal for equal databases, whatever they are called.
pub fn fingerprint(by: &Fingerprinter, inventory: &Inventory, rows: &Rows) -> String {
    let lines: Vec<String> =
        rows.0.iter().map(|(what, value)| format!("{}:{what}{value}", what.len())).collect();
    computing(|| by.take(inventory, &lines.join("\n")))
}

/// The same as 0.1.0 and 0.2.0 took it, for the backups that they verified.
pub fn content(catalog: &Description, rows: &Rows) -> String {
    blake3::hash(format!("{}Rows({:?})", catalog.stored(), rows.0).as_bytes()).to_hex()[..32].to_owned()
}
