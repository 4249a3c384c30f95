//! The vendor's ladder, and versions that have one schema.

use super::Context;
use crate::{
    document::{Item, Section},
    fault::{Fault, FaultCode},
    profile::{
        ladder::{Ladder, above, rising},
        place::TemplatePosition,
        template::{Template, TemplatePart},
    },
    version::{VERSION_ALLOWED, Version},
};

/// What `upgrade_paths` says; see the fields of [`crate::profile::Profile`].
pub(super) struct Paths {
    pub ladder: Ladder,
    pub rungs: String,
    pub same_schema: Vec<Template>,
    pub oldest: Vec<Template>,
}

pub(super) fn read(top: &Section<'_>, context: &Context) -> Option<Paths> {
    let item = top.need_renamed(
        "upgrade_paths",
        "ladder",
        "write upgrade_paths = { any = true } or { versions = [...], max_hop = 1 }",
    )?;
    let table = item.table()?;
    let any = table.get("any").and_then(|i| i.flag()).unwrap_or(false);
    let rungs = table.get("versions");
    let named = rungs.as_ref().filter(|item| item.value().as_str().is_some());
    let named = named.map(|item| context.list(item, TemplatePosition::PLAIN)).map(|list| parameter(&list?));
    let max_hop = table.get("max_hop").map_or(Some(1), |i| i.number(1..=100));
    let from = table.get("from");
    let to = table.get("to").map(|item| version(&item));
    let same_schema = table.get("same_schema").map(|item| same_schema(&item, context));
    let oldest =
        table.get("oldest").and_then(|item| context.list(&item, TemplatePosition::PLAIN)).unwrap_or_default();
    table.finish();
    let bad = |text: &str| -> Option<Ladder> {
        item.fault(Fault::new(FaultCode::BadLadder, text).allowed(
            "{ any = true }, { versions = [\"1.0\", \"2.0\", ...], max_hop = 1 }, or { from = [\"1.0\", ...], to = \"2.0\" }",
        ));
        None
    };
    let list =
        |item: &Item<'_>| -> Option<Vec<Version>> { Some(item.list()?.iter().filter_map(version).collect()) };
    let ladder = match (any, rungs, from, to) {
        (true, None, None, None) => Some(Ladder::Any),
        (false, Some(versions), None, None) => {
            // Without a cluster file it is the parameter's default.
            let default = |key: &String| context.parameters.get(key)?.versions();
            let versions = match &named {
                Some(key) => key.as_ref().and_then(default).unwrap_or_default(),
                None => list(&versions)?,
            };
            if versions.len() < 2 || !rising(&versions) {
                bad("versions needs at least two entries, each higher than the one before")
            } else {
                Some(Ladder::Rungs { versions, max_hop: max_hop? })
            }
        }
        (false, None, Some(from), Some(to)) => {
            let (from, to) = (list(&from)?, to?);
            if from.is_empty() || !rising(&from) || from.last().is_some_and(|last| !above(last, &to)) {
                bad("\"from\" must be in ascending order, and \"to\" higher than all of it")
            } else {
                Some(Ladder::Only { from, to })
            }
        }
        (false, None, None, None) => bad("upgrade_paths allows no upgrade"),
        (_, _, _, _) => bad("upgrade_paths needs exactly one of: any, versions, from with to"),
    };
    let same_schema = same_schema.unwrap_or(Some(Vec::new()))?;
    Some(Paths { ladder: ladder?, rungs: named.flatten().unwrap_or_default(), same_schema, oldest })
}

/// The key of a list that is one parameter.
fn parameter(list: &[Template]) -> Option<String> {
    if let [one] = list { one.only_parameter().map(str::to_owned) } else { None }
}

/// Versions that have one schema. A text without placeholders is read here already.
pub(super) fn same_schema(item: &Item<'_>, context: &Context) -> Option<Vec<Template>> {
    let texts = context.list(item, TemplatePosition::PLAIN)?;
    for text in texts.iter().filter(|text| text.slots().next().is_none()) {
        let plain: String = text
            .parts()
            .iter()
            .map(|part| if let TemplatePart::Text(text) = part { text } else { "" })
            .collect();
        if plain.split_whitespace().count() < 2 || plain.split_whitespace().any(|v| Version::new(v).is_err())
        {
            item.fault(
                Fault::new(FaultCode::BadLadder, "invalid entry in same_schema")
                    .found(format!("{plain:?}"))
                    .allowed("two or more versions with spaces between them, such as \"26.5.0 26.5.1\""),
            );
        }
    }
    Some(texts)
}

fn version(item: &Item<'_>) -> Option<Version> {
    let text = item.text()?;
    Version::new(text)
        .map_err(|error| {
            item.fault(
                Fault::new(FaultCode::BadVersion, "this is not a version")
                    .found(error.why())
                    .allowed(VERSION_ALLOWED),
            );
        })
        .ok()
}
