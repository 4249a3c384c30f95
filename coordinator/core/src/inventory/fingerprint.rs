//! One short text for all that a database is and holds. A restore must give again the one that the backup was verified with.
//!
//! The text is `HASH.2`, followed by `.KEY` for each accepted difference that it leaves out. So it says how to take it again,
//! whatever the cluster file accepts by then. Those of 0.1.0 and 0.2.0 have no `.2`; each engine still knows how they were taken.

use super::{Inventory, VALUES};
use std::collections::BTreeSet;

const FORMAT: &str = "2";

/// Takes fingerprints. The default leaves nothing out.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fingerprinter {
    left_out: BTreeSet<String>,
}

fn key(name: &str) -> String {
    blake3::hash(name.as_bytes()).to_hex()[..12].to_owned()
}

impl Fingerprinter {
    /// For copies: an accepted property may be another one after each restore.
    pub fn accepting(accepted: &[String]) -> Self {
        let property = |entry: &String| match entry.rsplit_once(VALUES) {
            Some((name, digest)) if digest.bytes().all(|byte| byte.is_ascii_hexdigit()) => key(name),
            Some(_) | None => key(entry),
        };
        Self { left_out: accepted.iter().map(property).collect() }
    }

    /// The one that took this fingerprint; none if an earlier release did.
    pub fn of(fingerprint: &str) -> Option<Self> {
        let mut parts = fingerprint.split('.').skip(1);
        (parts.next() == Some(FORMAT)).then(|| Self { left_out: parts.map(str::to_owned).collect() })
    }

    /// Of a database with this inventory, whose `rows` an engine has summed up.
    pub fn take(&self, inventory: &Inventory, rows: &str) -> String {
        let mut hasher = blake3::Hasher::new();
        let mut add = |parts: &[&str]| {
            for part in parts {
                hasher.update(format!("{}:{part}", part.len()).as_bytes());
            }
            hasher.update(b";");
        };
        for ((kind, line), count) in &inventory.content {
            add(&[kind, line, &count.to_string()]);
        }
        for (property, values) in &inventory.unclassified {
            let names = || [property.on_this_object(), property.on_every_object()];
            if self.left_out.is_empty() || !names().iter().any(|name| self.left_out.contains(&key(name))) {
                values
                    .iter()
                    .for_each(|value| add(&[property.kind, &property.object, &property.name, value]));
            }
        }
        add(&[rows]);
        let hash = hasher.finalize().to_hex();
        let parts = [&hash[..32], FORMAT].into_iter().chain(self.left_out.iter().map(String::as_str));
        parts.collect::<Vec<_>>().join(".")
    }
}
