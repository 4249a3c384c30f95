//! A catalog whose lines know their own parts: what the server prints of an object, what came with its data, and what
//! only newer builds read.
//!
//! PostgreSQL prints an expression anew after each dump and restore, and not always in the same words. Such a text is no
//! property of the object, so it is never compared with the live database's, but with that of another copy.

use crate::backup::compare::Description;
use std::{collections::BTreeMap, fmt};

/// Lines by section, as the queries marked them.
type Sections = BTreeMap<&'static str, Vec<String>>;

/// What a part of a line is; its number is that of the control character before it, the next one stands behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Part {
    /// A text that the server makes from what it keeps.
    Printed = 1,
    /// What the data brings, and a copy of the structure alone lacks.
    State = 3,
    /// What the first builds did not read; their proofs do not hold it.
    Later = 5,
}

/// `expression` of a query, marked.
fn mark(part: Part, expression: &str) -> String {
    let before = part as u8;
    format!("chr({before}) || format('%s', {expression}) || chr({})", before + 1)
}

/// Marks what the server prints in its own words.
pub(super) fn printed(expression: &str) -> String {
    mark(Part::Printed, expression)
}

/// Marks what the data brings.
pub(super) fn state(expression: &str) -> String {
    mark(Part::State, expression)
}

/// Marks what the first builds did not read.
pub(super) fn later(expression: &str) -> String {
    mark(Part::Later, expression)
}

/// The line without such parts, and without marks.
fn without(line: &str, dropped: &[Part]) -> String {
    let mut kept = String::with_capacity(line.len());
    let mut inside: Option<char> = None;
    for c in line.chars() {
        match (inside, u32::from(c)) {
            (Some(end), _) if c == end => inside = None,
            (Some(_), _) | (None, 2 | 4 | 6) => {}
            (None, 1 | 3 | 5) => {
                let part =
                    [Part::Printed, Part::State, Part::Later].into_iter().find(|p| *p as u32 == u32::from(c));
                inside = part.filter(|part| dropped.contains(part)).map(|part| char::from(part as u8 + 1));
            }
            (None, _) => kept.push(c),
        }
    }
    kept
}

/// What a database is made of.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub(super) struct Catalog {
    /// Sections that every build reads.
    pub first: Sections,
    /// Sections that the first builds did not read.
    pub later: Sections,
}

impl Catalog {
    /// All of it; equal when everything is, to the last word that the server prints.
    pub fn whole(&self) -> Description {
        self.project(&[], true)
    }

    /// Without the server's words: what a copy must have in common with the live database.
    pub fn facts(&self) -> Description {
        self.project(&[Part::Printed], true)
    }

    /// Without what the data brings: what two copies of one structure have in common.
    pub fn structure(&self) -> Description {
        self.project(&[Part::State], true)
    }

    /// Neither words nor data: what a copy of the structure has in common with the live database.
    pub fn outline(&self) -> Description {
        self.project(&[Part::Printed, Part::State], true)
    }

    /// What the first builds read, as they read it: their proofs hold its hash.
    pub fn first(&self) -> Description {
        self.project(&[Part::Later], false)
    }

    /// One section, with the server's words.
    pub fn section(&self, name: &str) -> Vec<String> {
        let lines = self.first.get(name).or_else(|| self.later.get(name));
        lines.into_iter().flatten().map(|line| without(line, &[])).collect()
    }

    /// Takes the sections of another reading in.
    pub fn with(mut self, other: Self) -> Self {
        self.first.extend(other.first);
        self.later.extend(other.later);
        self
    }

    /// Forgets extensions that were left out of a copy, with what is said of them.
    pub fn forget(&mut self, extensions: &[String]) {
        for name in extensions {
            let starts =
                [format!("{name} "), format!("on extension {name}: "), format!("of extension {name}: ")];
            for lines in self.first.values_mut().chain(self.later.values_mut()) {
                lines.retain(|line| !starts.iter().any(|start| line.starts_with(start)));
            }
        }
    }

    fn project(&self, dropped: &[Part], all: bool) -> Description {
        let later = self.later.iter().filter(|_| all);
        let sections = self.first.iter().chain(later).map(|(section, lines)| {
            // A line that is nothing but what was dropped says nothing.
            let kept = |line: &String| {
                Some(without(line, dropped)).filter(|kept| !kept.is_empty() || line.is_empty())
            };
            let mut lines: Vec<String> = lines.iter().filter_map(kept).collect();
            lines.sort_unstable();
            (*section, lines)
        });
        Description::new(sections.collect())
    }
}

impl fmt::Display for Catalog {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} lines of catalog", self.whole().lines())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn catalog(lines: &[&str]) -> Catalog {
        let lines = lines.iter().map(|&line| line.to_owned()).collect();
        Catalog { first: [("section", lines)].into(), later: [("new", vec!["x".to_owned()])].into() }
    }

    #[test]
    fn each_look_leaves_its_parts_out() {
        let line = "check c on t: \u{1}(a > 0)\u{2} last \u{3}7\u{4}\u{5} of a\u{6}";
        let only = |dropped: &[Part]| without(line, dropped);
        assert_eq!(only(&[]), "check c on t: (a > 0) last 7 of a");
        assert_eq!(only(&[Part::Printed]), "check c on t:  last 7 of a");
        assert_eq!(only(&[Part::State]), "check c on t: (a > 0) last  of a");
        assert_eq!(only(&[Part::Later]), "check c on t: (a > 0) last 7");
    }

    #[test]
    fn words_alone_are_no_difference_from_the_live_database() {
        let [live, copy] =
            ["c on t: \u{1}in ('a')\u{2}", "c on t: \u{1}= any ('{a}')\u{2}"].map(|line| catalog(&[line]));
        assert!(live.facts().differences(&copy.facts()).is_empty());
        assert!(!live.structure().differences(&copy.structure()).is_empty());
        assert_ne!(live, copy);
    }

    #[test]
    fn an_extension_that_was_left_out_is_forgotten_and_no_other_one() {
        let mut all =
            catalog(&["pg_cron 1.4 in pg_catalog", "on extension pg_cron: x", "pg_cronic 1 in public"]);
        all.forget(&["pg_cron".to_owned()]);
        assert_eq!(all.first["section"], ["pg_cronic 1 in public"]);
    }
}
