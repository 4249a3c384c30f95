//! Which feature an agent needs to read every field of a command.
//!
//! Plans, cluster files and trials are JSON in the log, and an older agent silently drops a key that it does not know.
//! `fields.json` has the feature of each key and variant; `tests/stored-fields.py` makes it from the types. Whatever it lacks
//! counts as new in this build.

use crate::rollout::{
    Command, Rejection, State,
    trust::{FEATURE, FEATURE_BASE},
};
use serde::Deserialize;
use serde_json::Value;
use std::{collections::BTreeMap, sync::LazyLock};

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Shape {
    Scalar,
    Type(String),
    List(Box<Shape>),
    Tuple(Vec<Shape>),
    Map(Box<(Shape, Shape)>),
}

/// By `TYPE.KEY`, or `TYPE.TAG=VARIANT` for an enum whose tag stands beside its fields.
static FIELDS: LazyLock<BTreeMap<String, (u32, Shape)>> =
    LazyLock::new(|| serde_json::from_slice(include_bytes!("fields.json")).unwrap_or_default());

/// The feature of release 0.5.0. Older agents stay in the group during an update, but get no new cluster file or plan.
const OLDEST_SUPPORTED: u32 = 10;

/// Refuses to propose a command that some agent could not read whole, or is too old to carry out.
///
/// `apply` does not ask this: earlier releases let some such entries into the log, and those must apply as they did.
pub fn check_readable(state: &State, command: &Command) -> Result<(), Rejection> {
    state.known_to_all(command)?;
    // An agent that has never run has feature 0.
    let oldest = state.nodes.values().map(|node| node.feature).filter(|feature| *feature > 0).min();
    if let Some(has) = oldest.filter(|feature| *feature < OLDEST_SUPPORTED)
        && matches!(command, Command::SetCluster { .. } | Command::Submit { .. } | Command::Apply { .. })
    {
        return Err(Rejection::FeatureMissing { needs: OLDEST_SUPPORTED, has });
    }
    // The floor stands still during a rollout, whose plan may be amended after all agents were updated.
    let announced = state.nodes.values().map(|node| node.feature).min().unwrap_or_default();
    let has = state.floor().max(announced);
    let needs = if has < FEATURE { fields_feature(command) } else { has };
    if needs > has { Err(Rejection::FeatureMissing { needs, has }) } else { Ok(()) }
}

/// The highest feature among the fields that `command` would put into the log.
pub fn fields_feature(command: &Command) -> u32 {
    let (name, json) = match command {
        Command::Apply { plan, .. } | Command::Submit { plan } => ("Plan", serde_json::to_vec(plan)),
        Command::SetCluster { spec, .. } => ("ClusterSpec", serde_json::to_vec(spec)),
        Command::TrialEnded { trial, .. } => ("Trial", serde_json::to_vec(trial)),
        // These are frozen structs, to which no field can be added.
        _ => return FEATURE_BASE,
    };
    json.and_then(|json| serde_json::from_slice(&json)).map_or(FEATURE, |value| of_type(name, &value))
}

fn highest(features: impl Iterator<Item = u32>) -> u32 {
    features.fold(FEATURE_BASE, u32::max)
}

fn of_shape(shape: &Shape, value: &Value) -> u32 {
    match (shape, value) {
        (_, Value::Null) | (Shape::Scalar, Value::Bool(_) | Value::Number(_) | Value::String(_)) => {
            FEATURE_BASE
        }
        (Shape::Type(name), _) => of_type(name, value),
        (Shape::List(shape), Value::Array(items)) => highest(items.iter().map(|item| of_shape(shape, item))),
        (Shape::Tuple(shapes), Value::Array(items)) if shapes.len() == items.len() => {
            highest(shapes.iter().zip(items).map(|(shape, item)| of_shape(shape, item)))
        }
        (Shape::Map(shapes), Value::Object(entries)) => highest(
            entries
                .iter()
                .map(|(key, item)| of_shape(&shapes.0, &key.as_str().into()).max(of_shape(&shapes.1, item))),
        ),
        _ => FEATURE,
    }
}

fn of_type(name: &str, value: &Value) -> u32 {
    let field = |owner: &str, key: &str| FIELDS.get(&format!("{owner}.{key}"));
    let Value::Object(entries) = value else {
        return value
            .as_str()
            .and_then(|variant| field(name, variant))
            .map_or(FEATURE, |(feature, _)| *feature);
    };
    let tagged = entries
        .iter()
        .find_map(|(key, item)| Some((key, field(name, &format!("{key}={}", item.as_str()?))?)));
    highest(entries.iter().map(|(key, item)| {
        let found = match tagged {
            Some((tag, (feature, _))) if tag == key => return *feature,
            Some((_, (_, Shape::Type(variant)))) => field(variant, key).or_else(|| field(name, key)),
            Some(_) | None => field(name, key),
        };
        found.map_or(FEATURE, |(feature, shape)| of_shape(shape, item).max(*feature))
    }))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn what_the_table_lacks_needs_this_build() {
        assert_eq!(of_type("Action", &json!({ "do": "stage-release", "tree": "" })), FEATURE_BASE);
        assert_eq!(of_type("Action", &json!({ "do": "stage-release", "own": ["x"] })), 6);
        for unknown in [
            json!({ "do": "stage-release", "next": 1 }),
            json!({ "do": "next" }),
            json!({ "do": "backup", "set": {} }),
        ] {
            assert_eq!(of_type("Action", &unknown), FEATURE, "{unknown}");
        }
        assert_eq!(of_type("Engine", &json!("next")), FEATURE);
    }
}
