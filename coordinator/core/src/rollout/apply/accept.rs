//! Records that a release works with the present schemas.

use super::At;
use crate::{
    identity::Right,
    rollout::{
        Cause,
        accepted::{ACCEPTED_KEPT, Accepted, Schemas},
        limits::TEXT_MAX,
        rejection::Rejection,
        state::State,
    },
    version::Version,
};

pub(super) fn accept(
    state: &mut State,
    at: &At<'_>,
    version: &Version,
    schemas: &Schemas,
    reason: &str,
) -> Result<(), Rejection> {
    let by = at.decider(Right::Operate, reason)?;
    if schemas.values().any(|schema| schema.len() > TEXT_MAX) {
        return Err(Rejection::Limit(Cause::SchemaBytes { max: TEXT_MAX }));
    }
    state.accepted.retain(|earlier| (&earlier.version, &earlier.schemas) != (version, schemas));
    if state.accepted.len() >= ACCEPTED_KEPT {
        state.accepted.remove(0);
    }
    state.accepted.push(Accepted { version: version.clone(), schemas: schemas.clone(), by, at: at.time });
    Ok(())
}
