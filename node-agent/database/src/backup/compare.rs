//! What a database is and holds, as an engine read it, compared with what a restored copy is and holds.

use std::collections::BTreeMap;

/// How many differences are told; more would not help anybody.
const TOLD: usize = 5;

/// Lines by section.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Description(BTreeMap<&'static str, Vec<String>>);

impl Description {
    /// What an engine read; the lines of a section are sorted.
    pub const fn new(sections: BTreeMap<&'static str, Vec<String>>) -> Self {
        Self(sections)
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

    /// How many lines there are.
    pub fn lines(&self) -> usize {
        self.0.values().map(Vec::len).sum()
    }

    /// The first differences, as seen from `self`; empty when both are equal.
    pub fn differences(&self, other: &Self) -> Vec<String> {
        let mut told = Vec::new();
        let nothing = Vec::new();
        for (section, mine) in &self.0 {
            let theirs = other.0.get(section).unwrap_or(&nothing);
            let only = |a: &[String], b: &[String]| -> Vec<String> {
                a.iter().filter(|line| b.binary_search(line).is_err()).cloned().collect()
            };
            told.extend(only(mine, theirs).into_iter().map(|line| format!("{section}: only live: {line}")));
            told.extend(
                only(theirs, mine).into_iter().map(|line| format!("{section}: only restored: {line}")),
            );
            if told.is_empty() && mine.len() != theirs.len() {
                told.push(format!("{section}: {} lines live, {} restored", mine.len(), theirs.len()));
            }
            if told.len() >= TOLD {
                break;
            }
        }
        told.truncate(TOLD);
        told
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
        let find = |rows: &Self, what: &str| {
            rows.0.iter().find(|(name, _)| name == what).map(|(_, value)| value.clone())
        };
        let mut told = Vec::new();
        for (what, there) in &self.0 {
            match find(other, what) {
                Some(beside) if beside == *there => {}
                Some(beside) => {
                    told.push(format!("{what}: live has {there}, the restored copy has {beside}"));
                }
                None => told.push(format!("{what} is not in the restored copy")),
            }
        }
        let only = other.0.iter().filter(|(what, _)| find(self, what).is_none());
        told.extend(only.map(|(what, _)| format!("{what} is only in the restored copy")));
        told.truncate(TOLD);
        told
    }

    /// Tables and rows, for people.
    pub fn told(&self) -> String {
        let counts =
            self.0.iter().filter_map(|(_, value)| value.split_once(" rows, ")?.0.parse::<u64>().ok());
        let (tables, rows) = counts.fold((0, 0), |(tables, rows), count| (tables + 1, rows + count));
        format!("{tables} tables, {rows} rows")
    }
}

/// One text for everything a database is and holds; equal for equal databases, whatever they are called.
pub fn content(catalog: &Description, rows: &Rows) -> String {
    blake3::hash(format!("{catalog:?}{rows:?}").as_bytes()).to_hex()[..32].to_owned()
}
