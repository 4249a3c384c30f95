//! Nothing is left to do but what no step of this plan may revert: the old release of an adopted cluster does not fit its
//! schema, so an abort leaves it out.

use super::Wait;
use crate::rollout::advice::Choice;
use crate::rollout::{apply::may_finish, rejection::Rejection, state::Rollout, why::Why, word::Word};

pub(in crate::rollout) fn waits(rollout: &Rollout) -> Vec<Why> {
    if !matches!(may_finish(rollout), Err(Rejection::NotReverted(_))) {
        return Vec::new();
    }
    let changes = rollout.changes_to_revert().map(|(key, change)| {
        let text = format!(
            "changed from {:?} by step {}, and no remaining step reverts it",
            change.captured, change.step
        );
        let remedy = [Choice::AcceptChange { key: key.clone() }.after("fix it by hand")];
        Why::new(key.to_string(), change.since, Wait::for_person(Word::NotReverted, text, remedy))
    });
    changes.collect()
}
