//! Steps before it are not done.

use super::{Refusal, Survey, WAYS, Wait, remedy};
use crate::rollout::advice::manual;
use crate::{
    ids::StepId,
    plan::{Direction, Step, Target},
    rollout::{
        absent::unguarded_key,
        apply::grant_first_step,
        next::Facts,
        rejection::Rejection,
        state::{GrantState, Rollout, StepPhase},
        word::Word,
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// Everything before a step is settled. A rollback also waits until no step of the upgrade is under way.
pub(super) fn refuses<'a>(survey: &Survey<'a>, step: &Step) -> Option<Refusal<'a>> {
    let (rollout, id) = (survey.rollout, step.id);
    let in_order = || survey.frontier.open_before(rollout, beside(rollout, step).unwrap_or(step));
    let waits_for = rollout.passed_over_for(step).or_else(in_order)?;
    let rejection = Rejection::NotReady { step: id, waits_for };
    Some(Refusal::new(rejection, move |facts, text| wait(rollout, facts, id, waits_for, text)))
}

/// The step whose place in the order this one shares now. The migrating member's own switch waits for its migration.
///
/// A member without a boot guard keeps its place: if it went silent half-way, the rollout could go neither on nor back without it.
fn beside<'a>(rollout: &'a Rollout, step: &Step) -> Option<&'a Step> {
    let other = rollout.plan.runs_beside(step).filter(|_| rollout.automatic.recovers)?;
    let Some(database) = &other.grant else { return Some(other) };
    let grant = rollout.grants.get(database).filter(|grant| grant.state != GrantState::Closed)?;
    let Target::Member(member) = &step.target else { return None };
    let may = match rollout.phase(other.id)? {
        StepPhase::Assigned { .. } => *member != grant.member && grant.state == GrantState::Open,
        StepPhase::Done { .. } => true,
        StepPhase::Pending | StepPhase::Failed { .. } | StepPhase::NotNeeded => false,
    };
    (may && !rollout.outputs.contains_key(&unguarded_key(member))).then_some(other)
}

/// A rollback waits for what is under way; when its agent is gone, only a person can end that.
fn wait(rollout: &Rollout, facts: &Facts, step: StepId, waits_for: StepId, text: String) -> Wait {
    if rollout.way_of(waits_for) != rollout.way_of(step)
        && let Some(StepPhase::Assigned { member, .. }) = rollout.phase(waits_for)
        && !facts.is_alive(member, rollout)
    {
        let back = format!("bring {member}'s agent back: it must run step {waits_for}");
        return Wait::for_person(
            Word::Order,
            text,
            remedy::or(manual(back), remedy::without(rollout, member)),
        );
    }
    Wait::for_rollout(Word::Order, text)
}

/// What is open on every way.
pub(super) struct Frontier {
    /// By way its first step that later ones may not rely on.
    open: BTreeMap<Direction, StepId>,
    /// A step of the way forward that an agent has.
    busy: Option<StepId>,
}

impl Frontier {
    pub(super) fn of(rollout: &Rollout) -> Self {
        let open = |steps: &[Step]| steps.iter().map(|s| s.id).find(|id| !rollout.is_behind(*id));
        let assigned =
            |id: &StepId| rollout.record(*id).is_some_and(|r| matches!(r.phase, StepPhase::Assigned { .. }));
        Self {
            open: WAYS.into_iter().filter_map(|way| Some((way, open(rollout.plan.way(way))?))).collect(),
            busy: rollout.plan.steps.iter().map(|s| s.id).find(assigned),
        }
    }

    /// An open step that this one waits for.
    fn open_before(&self, rollout: &Rollout, step: &Step) -> Option<StepId> {
        let way = rollout.way_of(step.id);
        let between_grants = rollout.grant_before(step).is_some();
        let before = if between_grants {
            self.renewal_waits_for(rollout, step)
        } else {
            // What belongs to a migration attempt also waits for the backup that goes before it.
            let renewed = || step.grant.as_ref().and_then(|database| rollout.open_renewal_step(database));
            self.waits_for(rollout, way, step).or_else(renewed)
        };
        // A step that was passed over has let nobody in.
        let counts = |id: &StepId| {
            if rollout.automatic.recovers { rollout.is_done(*id) } else { rollout.is_settled(*id) }
        };
        let open = step.after_any.iter().find(|id| !rollout.is_settled(**id));
        let any = open.filter(|_| !step.after_any.iter().any(counts));
        let busy = self.busy.filter(|_| way != Direction::Forward && !between_grants);
        before.or(any.copied()).or(busy)
    }

    /// A step between two migration attempts comes after all that the first step of a migration attempt comes after,
    /// and after those before it.
    fn renewal_waits_for(&self, rollout: &Rollout, step: &Step) -> Option<StepId> {
        let Target::Database(database) = &step.target else { return None };
        let before = grant_first_step(rollout, database)
            .and_then(|first| self.waits_for(rollout, Direction::Forward, first));
        before.or_else(|| rollout.open_renewal_step(database).filter(|open| *open < step.id))
    }

    /// An open step that this one comes after, however far before. The nearest alone do not tell: a recovery repeats
    /// done steps, and what was done after them is believed still.
    fn waits_for(&self, rollout: &Rollout, way: Direction, step: &Step) -> Option<StepId> {
        // Steps wait for lower numbers of their own way only, so nothing below the first open one matters.
        let first = *self.open.get(&way)?;
        let mut seen = BTreeSet::new();
        let mut steps = vec![step];
        while let Some(step) = steps.pop() {
            if step.after_all.is_some_and(|barrier| first <= barrier) {
                return Some(first);
            }
            for after in step.after.iter().copied().filter(|after| *after >= first && seen.insert(*after)) {
                if !rollout.is_behind(after) {
                    return Some(after);
                }
                steps.extend(rollout.step(after));
            }
        }
        None
    }
}
