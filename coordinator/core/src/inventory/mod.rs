//! What a database is made of, and whether a restored copy is the same database.
//!
//! An engine sorts what it reads of its catalog into three classes:
//! * **Content** holds data or decides behaviour. Any difference fails the backup, and nobody can accept it.
//! * **Bookkeeping** of the server, and names that the server generates, are not put into an inventory at all.
//! * Everything else is **unclassified**: lists of options, which each release of a server may extend, and texts that the server
//!   prints. A difference fails the backup until the cluster file accepts it by name.

mod fingerprint;
#[cfg(test)]
mod tests;

pub use fingerprint::Fingerprinter;

use std::collections::{BTreeMap, BTreeSet};

/// The property that holds an object's definition as the server prints it.
pub const DEFINITION: &str = "definition";

/// How many differences `accept_differences` may name. A fingerprint lists them, and goes into the log.
pub const ACCEPTED_MAX: usize = 50;

/// Stands between the name of a difference and the digest of its two values.
const VALUES: &str = " #";

/// One unclassified property of one object.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Property {
    /// The kind of the object, such as `column`.
    pub kind: &'static str,
    /// Such as `option fillfactor`.
    pub name: String,
    /// Such as `public.note.body`.
    pub object: String,
}

impl Property {
    /// What `accept_differences` calls it.
    pub fn on_this_object(&self) -> String {
        format!("{} {}: {}", self.kind, self.object, self.name)
    }

    /// The same for all objects of its kind.
    pub fn on_every_object(&self) -> String {
        format!("{} *: {}", self.kind, self.name)
    }
}

/// Whether a text has the form of an entry of `accept_differences`.
pub fn names_a_difference(entry: &str) -> bool {
    entry
        .rsplit_once(": ")
        .is_some_and(|(object, name)| object.trim().contains(' ') && !name.trim().is_empty())
}

/// An unclassified property that a copy has in another way.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PropertyDifference {
    pub property: Property,
    /// Its value in the live database, if it is there.
    pub live: Option<String>,
    /// Its value in the copy.
    pub restored: Option<String>,
}

impl PropertyDifference {
    /// The entry that accepts just this. For a definition it holds a digest of both texts, so it accepts no other change of it.
    pub fn entry(&self) -> String {
        if self.property.name == DEFINITION { self.with_values() } else { self.property.on_this_object() }
    }

    fn with_values(&self) -> String {
        let [live, restored] = [&self.live, &self.restored].map(|value| value.as_deref().unwrap_or("\0"));
        let digest = blake3::hash(format!("{}:{live}{restored}", live.len()).as_bytes());
        format!("{}{VALUES}{}", self.property.on_this_object(), &digest.to_hex()[..8])
    }

    fn is_accepted(&self, accepted: &[String]) -> bool {
        let names = [self.property.on_this_object(), self.property.on_every_object(), self.with_values()];
        names.iter().any(|name| accepted.contains(name))
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum InventoryVerdict {
    /// The copy is the same database, but for these accepted differences.
    Same(Vec<PropertyDifference>),
    /// It lost data or behaves in another way: each line of content that only one side has.
    Differs(Vec<String>),
    /// Its content is the same, and these differences are not accepted.
    Unclassified(Vec<PropertyDifference>),
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Inventory {
    /// How often each line is there, by kind.
    content: BTreeMap<(&'static str, String), usize>,
    /// Objects whose names are generated may share a name here, so a property may have several values; they are sorted.
    unclassified: BTreeMap<Property, Vec<String>>,
}

impl Inventory {
    pub fn add_content(&mut self, kind: &'static str, line: String) {
        *self.content.entry((kind, line)).or_default() += 1;
    }

    pub fn add_unclassified(&mut self, kind: &'static str, object: &str, name: &str, value: String) {
        let property = Property { kind, name: name.to_owned(), object: object.to_owned() };
        let values = self.unclassified.entry(property).or_default();
        values.insert(values.partition_point(|other| *other < value), value);
    }

    /// With each line of content replaced, or left out.
    pub fn map_content(self, change: impl Fn(&'static str, String) -> Option<String>) -> Self {
        let mut content = BTreeMap::new();
        for ((kind, line), count) in self.content {
            if let Some(line) = change(kind, line) {
                *content.entry((kind, line)).or_default() += count;
            }
        }
        Self { content, ..self }
    }

    /// With the value of each unclassified property replaced.
    pub fn map_values(mut self, change: impl Fn(String) -> String) -> Self {
        for values in self.unclassified.values_mut() {
            *values = values.drain(..).map(&change).collect();
            values.sort_unstable();
        }
        self
    }

    pub fn lines(&self) -> usize {
        self.content.values().sum()
    }

    /// Compares the live database, `self`, with a restored copy. `accepted` is `accept_differences` of the cluster file.
    pub fn compare(&self, copy: &Self, accepted: &[String]) -> InventoryVerdict {
        let mut lines: Vec<_> = self.beyond(copy, "live").chain(copy.beyond(self, "restored")).collect();
        if !lines.is_empty() {
            // The two forms of a changed line come to stand together.
            lines.sort_unstable();
            let told = lines.into_iter().map(|(kind, line, side)| format!("{kind}: only {side}: {line}"));
            return InventoryVerdict::Differs(told.collect());
        }
        let properties: BTreeSet<&Property> =
            self.unclassified.keys().chain(copy.unclassified.keys()).collect();
        let differences = properties.into_iter().filter_map(|property| {
            let [live, restored] = [self, copy].map(|side| side.unclassified.get(property));
            let [shown, shown_restored] =
                [live, restored].map(|values| values.map(|values| values.join(" | ")));
            (live != restored).then(|| PropertyDifference {
                property: property.clone(),
                live: shown,
                restored: shown_restored,
            })
        });
        let (known, open): (Vec<_>, Vec<_>) =
            differences.partition(|difference| difference.is_accepted(accepted));
        if open.is_empty() { InventoryVerdict::Same(known) } else { InventoryVerdict::Unclassified(open) }
    }

    /// Lines that are here more often than in `other`.
    fn beyond<'a>(
        &'a self,
        other: &'a Self,
        side: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a str, &'a str)> {
        let more = self
            .content
            .iter()
            .filter(|(line, count)| other.content.get(line).is_none_or(|theirs| theirs < count));
        more.map(move |((kind, line), _)| (*kind, line.as_str(), side))
    }
}
