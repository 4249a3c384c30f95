//! Puts the verdict on a restored copy into words: a refusal, or what was accepted.

use crate::{Answer, DatabaseCode};
use lockkeeper_core::{
    cluster::DatabaseSpec,
    ids::DatabaseName,
    inventory::{Inventory, InventoryVerdict, PropertyDifference},
    spec::BackupMethodKind,
};

/// How many differences are told; more would not help anybody.
const TOLD: usize = 5;

/// How many characters of a value are shown.
const SHOWN: usize = 100;

/// Refuses a copy that is not the live database. Answers a sentence for each difference that the cluster file accepts.
pub fn same(
    live: &Inventory,
    copy: &Inventory,
    name: &DatabaseName,
    spec: &DatabaseSpec,
) -> Answer<Vec<String>> {
    let text = match super::compare::computing(|| live.compare(copy, &spec.accept_differences)) {
        InventoryVerdict::Same(accepted) => {
            let told = listed(&accepted).into_iter().map(|(told, _)| format!("accepted: {told}"));
            return Ok(told.take(TOLD).collect());
        }
        InventoryVerdict::Differs(lines) => {
            let methods = spec.engine.capabilities().backup_methods;
            let has_copy = methods.iter().any(|(_, method)| *method == BackupMethodKind::Copy);
            let other = if has_copy { ". backup_method = \"copy\" needs no dump" } else { "" };
            format!("{}{other}", lines[..lines.len().min(TOLD)].join("; "))
        }
        InventoryVerdict::Unclassified(differences) => {
            let all = listed(&differences);
            let (told, entries): (Vec<_>, Vec<_>) = all.iter().take(TOLD).cloned().unzip();
            let more =
                if all.len() > TOLD { format!("; and {} more", all.len() - TOLD) } else { String::new() };
            // A list of JSON texts is one of TOML.
            let entries = serde_json::json!(entries);
            format!(
                "a restored copy differs in a way that Lockkeeper cannot classify: {}{more}. If that does no harm, add it to \
                 [databases.{name}] and run lockkeeper cluster apply FILE: accept_differences = {entries}",
                told.join("; ")
            )
        }
    };
    Err(DatabaseCode::BackupDiffers.refuse(text))
}

/// What a copy has in another way, for the end of a sentence.
pub fn but(otherwise: &[String]) -> String {
    if otherwise.is_empty() { String::new() } else { format!("; but {}", otherwise.join("; ")) }
}

/// Each difference in words, with the entry that accepts it. A property that differs on many objects is one difference.
fn listed(differences: &[PropertyDifference]) -> Vec<(String, String)> {
    let alike = |a: &PropertyDifference, b: &PropertyDifference| {
        (a.property.kind, &a.property.name) == (b.property.kind, &b.property.name)
    };
    let mut all = Vec::new();
    for some in differences.chunk_by(alike) {
        match some {
            [first, others @ ..] if some.len() > TOLD => {
                let told = format!("{}, and likewise {} other objects", described(first), others.len());
                all.push((told, first.property.on_every_object()));
            }
            few => all.extend(few.iter().map(|difference| (described(difference), difference.entry()))),
        }
    }
    all
}

/// With both values, from shortly before they begin to differ.
fn described(difference: &PropertyDifference) -> String {
    let [live, restored] = [&difference.live, &difference.restored].map(Option::as_deref);
    let equal = live
        .unwrap_or_default()
        .chars()
        .zip(restored.unwrap_or_default().chars())
        .take_while(|(a, b)| a == b);
    let from = equal.count().saturating_sub(SHOWN / 2);
    let shown = |value: Option<&str>| {
        let Some(value) = value else { return "absent".to_owned() };
        let cut = |is_cut| if is_cut { "…" } else { "" };
        let part: String = value.chars().skip(from).take(SHOWN).collect();
        format!("{}{part:?}{}", cut(from > 0), cut(value.chars().count() > from + SHOWN))
    };
    format!(
        "{} is {} live and {} restored",
        difference.property.on_this_object(),
        shown(live),
        shown(restored)
    )
}
