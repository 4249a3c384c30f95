//! A rollback begins only when every migration attempt is closed: only then is it known what the migrating node left.

use super::{Refusal, Survey, Wait};
use crate::{
    plan::{Direction, Step},
    rollout::{rejection::Rejection, state::GrantState, word::Word},
};

pub(super) fn refuses<'a>(survey: &Survey<'a>, step: &Step) -> Option<Refusal<'a>> {
    let rollout = survey.rollout;
    let open = rollout.grants.values().find(|grant| grant.state != GrantState::Closed)?;
    let back = rollout.way_of(step.id) != Direction::Forward && rollout.grant_before(step).is_none();
    let refusal = || {
        let rejection = Rejection::GrantOpen(open.member.clone());
        Refusal::new(rejection, |_, text| Wait::for_rollout(Word::Order, text))
    };
    back.then(refusal)
}
