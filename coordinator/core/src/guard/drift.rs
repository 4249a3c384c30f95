//! A site may change between upgrades. This finds members whose next start the guard would refuse.

use super::{Databases, Learnt, Pairs, fit, out_of_step, pairs};
use crate::{
    ids::{DatabaseName, MemberName},
    observe::Looks,
    rollout::{
        State,
        accepted::{Accepted, Schemas, describe},
    },
    version::Version,
    view::rollout_view,
};
use std::collections::BTreeSet;

pub(super) fn add(pairs: &mut Pairs, accepted: &Accepted) {
    for (database, schema) in &accepted.schemas {
        let of_version = pairs.entry(accepted.version.to_string()).or_default();
        of_version.entry(database.clone()).or_default().insert(schema.clone());
    }
}

fn schemas(state: &State, looks: &Looks) -> Result<Schemas, String> {
    let databases = state.config.iter().flat_map(|config| config.spec.databases.keys());
    let read = |name: &DatabaseName| {
        let seen = looks.values().flatten().filter_map(|facts| facts.databases.get(name)?.as_ref().ok());
        match Vec::from_iter(seen.map(|facts| &facts.schema).collect::<BTreeSet<_>>())[..] {
            [schema] => Ok((name.clone(), schema.clone())),
            [] => Err(format!("no agent could read the schema of {name}")),
            _ => Err(format!("the agents read different schemas of {name}")),
        }
    };
    databases.map(read).collect()
}

fn versions<'a>(
    state: &'a State,
    looks: &'a Looks,
) -> impl Iterator<Item = (&'a MemberName, Option<&'a String>)> {
    let members = state.config.iter().flat_map(|config| config.spec.members.keys());
    let version = |member| looks.get(member)?.as_ref().ok()?.version.as_ref()?.as_ref().ok();
    members
        .filter(|member| !state.excluded.contains_key(*member))
        .map(move |member| (member, version(member)))
}

/// Members that the guard would refuse because of their release and the schemas, each with both in a sentence.
pub fn refused<'a>(state: &'a State, looks: &'a Looks) -> Vec<(&'a MemberName, String)> {
    let (None, Ok(schemas)) = (&state.rollout, schemas(state, looks)) else { return Vec::new() };
    let (pairs, last) = (pairs(state), state.history.back().map(|last| rollout_view(last)));
    let unfit = |version: &&String| {
        out_of_step(fit(&pairs, &Learnt::new(), version, &schemas), last.as_ref(), version)
            == Databases::Unfit
    };
    let refused =
        |(member, version): (_, Option<&String>)| Some((member, describe(version.filter(unfit)?, &schemas)));
    versions(state, looks).filter_map(refused).collect()
}

/// The one release that all members have, and the schemas; or why that cannot be said.
pub fn present(state: &State, looks: &Looks) -> Result<(Version, Schemas), String> {
    let mut found = BTreeSet::new();
    for (member, version) in versions(state, looks) {
        found.insert(version.ok_or_else(|| format!("the release of {member} could not be read"))?.as_str());
    }
    match Vec::from_iter(found)[..] {
        [version] => Ok((Version::new(version).map_err(|error| error.to_string())?, schemas(state, looks)?)),
        ref several => Err(format!("the members have different releases: {}", several.join(", "))),
    }
}
