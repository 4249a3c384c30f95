//! A catalog whose lines know their own parts. What is not marked is content in the sense of `core::inventory`.
//!
//! PostgreSQL prints an expression anew after each dump and restore, and not always in the same words. Such a text is no
//! property of the object, so it is never compared with the live database's, but with that of another copy.

use crate::backup::compare::{Description, computing};
use lockkeeper_core::inventory::{DEFINITION, Inventory};
use regex::Regex;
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
    /// The name of the line's object, or of the property that it begins. No part of the line.
    Label = 14,
    /// A property that is not known to hold data or decide behaviour.
    Property = 16,
    /// A name that the server generates.
    Generated = 18,
}

impl Part {
    fn begun_by(c: char) -> Option<Self> {
        let all = [Self::Printed, Self::State, Self::Later, Self::Label, Self::Property, Self::Generated];
        all.into_iter().find(|part| *part as u32 == u32::from(c))
    }

    fn end(self) -> char {
        char::from(self as u8 + 1)
    }
}

/// Ends the label of a property that is a list of `NAME=VALUE`.
const OPTIONS: &str = "option";

/// Options that decide what a query may see or do. Others tune the server, belong to an extension, or are new.
const CONTENT_OPTIONS: [&str; 4] =
    ["check_option", "security_barrier", "security_invoker", "user_catalog_table"];

/// Begins the names that the server reserves for itself. No dump holds such an option, and a copy gets its own.
const RESERVED: &str = "pg_";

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

/// Names the object of a line, for whoever is told of a difference.
pub(super) fn object(expression: &str) -> String {
    mark(Part::Label, expression)
}

/// Marks what the server prints of an object, and names that.
pub(super) fn printed_of(name: &str, expression: &str) -> String {
    format!("{} || {}", object(name), printed(expression))
}

/// Marks an unclassified property.
pub(super) fn property(name: &str, expression: &str) -> String {
    mark(
        Part::Property,
        &format!("{} || format('%s', {expression})", mark(Part::Label, &format!("'{name}'"))),
    )
}

/// Marks an array of options, each of which is classified by its name. `of` says whose they are, unless they are the object's.
pub(super) fn options(of: &str, array: &str) -> String {
    property(&format!("{of}{OPTIONS}"), &super::further::sorted(array))
}

/// Marks a name that the server generates.
pub(super) fn generated(expression: &str) -> String {
    mark(Part::Generated, expression)
}

/// The line without such parts and without marks, and the text of each part that was taken out.
fn apart<'l>(line: &'l str, taken: &[Part]) -> (String, Vec<(Part, &'l str)>) {
    let (mut kept, mut parts, mut rest) = (String::with_capacity(line.len()), Vec::new(), line);
    while let Some(at) = rest.find(|c| matches!(u32::from(c), 1..=6 | 14..=19)) {
        kept.push_str(&rest[..at]);
        let part = Part::begun_by(char::from(rest.as_bytes()[at]));
        rest = &rest[at + 1..];
        if let Some(part) = part.filter(|part| *part == Part::Label || taken.contains(part)) {
            let (text, behind) = rest.split_once(part.end()).unwrap_or((rest, ""));
            parts.push((part, text));
            rest = behind;
        }
    }
    kept.push_str(rest);
    (kept, parts)
}

fn without(line: &str, dropped: &[Part]) -> String {
    apart(line, dropped).0
}

/// Adds a line to an inventory, without such parts.
fn classify(inventory: &mut Inventory, kind: &'static str, line: &str, dropped: &[Part]) {
    let (content, parts) =
        apart(line, &[dropped, &[Part::Printed, Part::Property, Part::Generated]].concat());
    let texts = |wanted| {
        parts
            .iter()
            .filter(move |(part, _)| *part == wanted && !dropped.contains(part))
            .map(|(_, text)| *text)
    };
    let object = texts(Part::Label).next().unwrap_or(&content);
    let printed: Vec<String> =
        texts(Part::Printed).filter(|text| !text.is_empty()).map(|text| without(text, &[])).collect();
    if !printed.is_empty() {
        inventory.add_unclassified(kind, object, DEFINITION, printed.join(" "));
    }
    for (value, labels) in
        texts(Part::Property).map(|text| apart(text, &[])).filter(|(value, _)| !value.is_empty())
    {
        let name = labels.first().map_or("", |(_, name)| name);
        if !name.ends_with(OPTIONS) {
            inventory.add_unclassified(kind, object, name, value);
            continue;
        }
        for (key, value) in each_option(&value).filter(|(key, _)| !key.starts_with(RESERVED)) {
            if CONTENT_OPTIONS.contains(&key) {
                inventory.add_content(kind, format!("{object} has {key}={value}"));
            } else {
                inventory.add_unclassified(kind, object, &format!("{name} {key}"), value.to_owned());
            }
        }
    }
    // A line that is nothing but what was dropped says nothing.
    if !content.is_empty() || line.is_empty() {
        inventory.add_content(kind, content);
    }
}

/// Name and value of each option in a list with commas. A value may hold commas too.
fn each_option(list: &str) -> impl Iterator<Item = (&str, &str)> {
    let begins_option = |rest: &str| {
        rest.trim_start_matches(|c: char| c.is_ascii_alphanumeric() || "_.".contains(c)).starts_with('=')
    };
    let mut rest = Some(list);
    std::iter::from_fn(move || {
        let all = rest?;
        let end = all.match_indices(',').map(|(at, _)| at).find(|at| begins_option(&all[at + 1..]));
        rest = end.map(|end| &all[end + 1..]);
        let option = &all[..end.unwrap_or(all.len())];
        Some(option.split_once('=').unwrap_or((option, "")))
    })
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
    /// All of it with the server's bookkeeping: what a copy of the files has in common with the live database.
    pub fn whole(&self) -> Description {
        self.project(&[], true)
    }

    /// The same without where sequences stand: what it has in common with itself on a promoted standby.
    pub fn replicated(&self) -> Description {
        let mut catalog = self.clone();
        catalog.later.remove("sequence never used");
        for line in catalog.first.get_mut("sequence").into_iter().flatten() {
            *line = without(line, &[Part::State]);
        }
        catalog.whole()
    }

    /// What 0.2.0 hashed of a restored dump. It verified none on a server that writes `pg_attver`, but the server may have been updated since.
    pub fn released(&self) -> Description {
        let bookkeeping = Regex::new(",?pg_attver=[0-9]+").expect("a fixed pattern");
        self.whole().filter_map(|line| Some(bookkeeping.replace_all(&line, "").into_owned()))
    }

    /// All that counts, to the last word that the server prints: what each restore of one dump gives.
    pub fn inventory(&self) -> Inventory {
        self.classified(&[])
    }

    /// Without the server's words: what a copy must have in common with the live database.
    pub fn facts(&self) -> Inventory {
        self.classified(&[Part::Printed])
    }

    /// Without what the data brings: what two copies of one structure have in common.
    pub fn structure(&self) -> Inventory {
        self.classified(&[Part::State])
    }

    /// Neither words nor data: what a copy of the structure has in common with the live database.
    pub fn outline(&self) -> Inventory {
        self.classified(&[Part::Printed, Part::State])
    }

    fn classified(&self, dropped: &[Part]) -> Inventory {
        let mut inventory = Inventory::default();
        computing(|| {
            for (section, lines) in self.first.iter().chain(&self.later) {
                lines.iter().for_each(|line| classify(&mut inventory, section, line, dropped));
            }
        });
        inventory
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

    /// Takes the privileges on the server's own catalog from `other`. Returns whether that changed any.
    pub fn adopt_catalog_privileges(&mut self, other: &Self) -> bool {
        let is_on_catalog =
            |line: &String| line.starts_with("pg_catalog.") || line.starts_with("pg_catalog ");
        let mut theirs: Vec<String> = other
            .later
            .get("changed privilege")
            .into_iter()
            .flatten()
            .filter(|line| is_on_catalog(line))
            .cloned()
            .collect();
        let lines = self.later.entry("changed privilege").or_default();
        let mut ours: Vec<String> = lines.extract_if(.., |line| is_on_catalog(line)).collect();
        ours.sort_unstable();
        theirs.sort_unstable();
        let changed = ours != theirs;
        lines.extend(theirs);
        changed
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
        computing(|| Description::new(sections.collect()))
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
        assert_eq!(live.facts(), copy.facts());
        assert_ne!(live.structure(), copy.structure());
        assert_ne!(live, copy);
    }

    #[test]
    fn an_option_is_bookkeeping_content_or_unclassified_by_its_name() {
        use lockkeeper_core::inventory::InventoryVerdict;
        let line = |options: &str| {
            format!("t\u{5} with \u{10}\u{e}option\u{f}{options}\u{11}\u{6}\u{e}public.t\u{f}")
        };
        let verdict = |options| {
            catalog(&[&line("pg_attver=1")]).facts().compare(&catalog(&[&line(options)]).facts(), &[])
        };
        assert_eq!(verdict("pg_attver=2,pg_next=3"), InventoryVerdict::Same(Vec::new()));
        assert_eq!(verdict(""), InventoryVerdict::Same(Vec::new()));
        assert!(matches!(verdict("security_barrier=true"), InventoryVerdict::Differs(_)));
        let InventoryVerdict::Unclassified(found) = verdict("list=a,b,pg_attver=2") else { panic!() };
        let found: Vec<_> =
            found.iter().map(|difference| (difference.entry(), difference.restored.as_deref())).collect();
        assert_eq!(found, [("section public.t: option list".to_owned(), Some("a,b"))]);
        assert_eq!(without(&line("a=1"), &[]), "t with a=1", "as 0.2.0 read it");
    }

    #[test]
    fn an_extension_that_was_left_out_is_forgotten_and_no_other_one() {
        let mut all =
            catalog(&["pg_cron 1.4 in pg_catalog", "on extension pg_cron: x", "pg_cronic 1 in public"]);
        all.forget(&["pg_cron".to_owned()]);
        assert_eq!(all.first["section"], ["pg_cronic 1 in public"]);
    }
}
