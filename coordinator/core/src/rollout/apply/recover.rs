//! A new generation of a group whose quorum is gone for good: applied once, offline, by `lockkeeper recover`.
//!
//! The lost are powered off, which a person attests; so what they were doing has ended, and what they held is taken
//! away. Nothing that was seen before is believed without a fresh look where its effect is supposed to hold still.

use super::{At, outcome};
use crate::step::properties::AfterRecovery;
use crate::{
    identity::Right,
    ids::{Generation, MemberName},
    plan::{Direction, Step, Who},
    rollout::{
        Cause, EventKind,
        command::HaltCause,
        rejection::Rejection,
        rules::serial,
        state::{GrantState, Rollout, State, StepPhase, Stop},
        stored::v1::text,
    },
};
use std::collections::BTreeSet;

pub(super) fn recover(
    state: &mut State,
    at: &At<'_>,
    generation: Generation,
    lost: &BTreeSet<MemberName>,
    reason: &str,
) -> Result<(), Rejection> {
    let by = at.decider(Right::Administer, reason)?;
    let group = state.group.as_mut().ok_or(Rejection::NotInitialised(Cause::NotInitialised))?;
    if generation <= group.generation {
        return Err(Rejection::InUse(Cause::GenerationUsed { new: generation, current: group.generation }));
    }
    if let Some(unknown) = lost.iter().find(|name| !state.nodes.contains_key(*name)) {
        return Err(Rejection::UnknownMember(unknown.clone()));
    }
    group.generation = generation;
    for name in lost {
        if let Some(node) = state.nodes.get_mut(name) {
            // Whoever comes back comes with a new identity; the old one is heard nowhere any more.
            state.revoked.insert((name.clone(), node.incarnation));
            node.actions.clear();
        }
        // Whoever recovers says that the lost are powered off.
        if let Some(exclusion) = state.excluded.get_mut(name) {
            exclusion.off = Some(text::powered_off(&by, reason));
        }
    }
    let Some(rollout) = &mut state.rollout else { return Ok(()) };
    rollout.note(at, None, EventKind::Recovered { by, generation, reason: reason.to_owned() });
    if at.unattended {
        serial::keep_turns(rollout);
    }
    rollout.generation = generation;
    rollout.executors.retain(|_, member| !lost.contains(member));
    rollout.excluded.may_run.retain(|member| !lost.contains(member));
    for grant in rollout.grants.values_mut().filter(|grant| grant.state == GrantState::Open) {
        grant.state = GrantState::Closing;
    }
    for member in lost {
        identity_ends(rollout, at, member);
    }
    look_anew(rollout, lost);
    rollout.stop = Some(Stop::Halted { cause: HaltCause::Recovered { generation }, since: at.time });
    Ok(())
}

/// Takes back what was handed to an identity that is void. Whoever joins again under the name knows nothing of it, and
/// would say in good faith that it never began. An upgrade that was under way counts as lost, so that its attempt is
/// closed and the database checked before anybody tries again.
pub(super) fn identity_ends(rollout: &mut Rollout, at: &At<'_>, member: &MemberName) {
    let plan = rollout.plan.clone();
    for grant in rollout.grants.values_mut().filter(|g| g.member == *member && g.state == GrantState::Open) {
        grant.state = GrantState::Closing;
        grant.lost = true;
    }
    for step in plan.every_step() {
        let Some(record) = rollout.steps.get_mut(&step.id) else { continue };
        let StepPhase::Assigned { member: had, token, .. } = &record.phase else { continue };
        if had != member {
            continue;
        }
        record.phase = if step.irreversible {
            StepPhase::Failed {
                member: member.clone(),
                token: *token,
                at: at.time,
                code: "upgrader-lost".into(),
                text: text::identity_lost(at.typed, member),
                verdict: None,
            }
        } else {
            StepPhase::Pending
        };
        if step.irreversible
            && let Some(database) = &step.grant
        {
            let cause = HaltCause::UpgraderLost { member: member.clone(), database: database.clone() };
            outcome::halt(rollout, at, cause);
        }
    }
}

/// Steps whose truth has to be seen again are pending again; their pre-checks find what is so already.
fn look_anew(rollout: &mut Rollout, lost: &BTreeSet<MemberName>) {
    let plan = rollout.plan.clone();
    let back = rollout.way() != Direction::Forward;
    for step in plan.every_step() {
        let again = match rollout.phase(step.id) {
            // The schema check determines the result of a migration when its attempt is closed.
            Some(StepPhase::Assigned { .. }) => !step.irreversible,
            // What was done on the way forward matters no more to a rollout that goes back.
            Some(StepPhase::Done { .. }) if back && rollout.way_of(step.id) == Direction::Forward => false,
            // Nobody looks at a host again that is left out.
            Some(StepPhase::Done { .. }) if rollout.is_spared(step) => false,
            Some(StepPhase::Done { member, .. }) => stands(rollout, step, lost, lost.contains(member)),
            Some(StepPhase::Pending | StepPhase::Failed { .. } | StepPhase::NotNeeded) | None => false,
        };
        if again && let Some(record) = rollout.steps.get_mut(&step.id) {
            record.phase = StepPhase::Pending;
        }
    }
}

/// Whether a done step must be seen again.
fn stands(rollout: &Rollout, step: &Step, lost: &BTreeSet<MemberName>, by_lost: bool) -> bool {
    // A drain, a stop and a lockout remain until they are reverted. The lockout is repeated with a token of the
    // new generation, which claims that generation in the fencing table before any migration attempt.
    let holds = step
        .makes_change
        .as_ref()
        .and_then(|key| rollout.temporary_changes.get(key))
        .is_some_and(|change| change.state.is_open());
    let own = matches!(&step.who, Who::Member(member) if lost.contains(member));
    match step.action.kind().properties().after_recovery {
        AfterRecovery::WhileInForce => holds,
        AfterRecovery::IfHostLost => own,
        AfterRecovery::BeforeNoReturn => rollout.no_return().is_none(),
        AfterRecovery::IfBackupLost => by_lost && rollout.no_return().is_none(),
        AfterRecovery::Always => true,
        AfterRecovery::Never => false,
    }
}
