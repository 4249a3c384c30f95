//! Another member is inside the serial run.

use super::{Refusal, Survey, WAYS, Wait};
use crate::{
    ids::{Attempt, MemberName},
    plan::{ActionKind, Direction, Serial, Step},
    rollout::{
        health::{UNCHECKED, restart_mark},
        rejection::Rejection,
        state::{Rollout, StepPhase, StepRecord},
        word::Word,
    },
};
use std::collections::BTreeMap;

/// One member at a time between its first and its last step of the run, the upgrader first where the plan says so.
/// Where it says `together`, that holds until one member is through.
pub(super) fn refuses<'a>(survey: &Survey<'a>, step: &Step) -> Option<Refusal<'a>> {
    let serial = step.serial.as_ref().filter(|_| !is_open_to_all(survey, step))?;
    let rollout = survey.rollout;
    let run = survey.runs().0.get(&(rollout.way_of(step.id), serial.run.as_str()))?;
    let first = goes_first(rollout, serial);
    let is_open =
        |member: &&MemberName| run.passes.get(*member).is_some_and(|pass| !pass.ended && !pass.given_up);
    let inside = run.goes(first).or(first.filter(is_open)).filter(|member| **member != serial.member)?;
    let rejection = Rejection::SerialBusy { step: step.id, inside: inside.clone() };
    Some(Refusal::new(rejection, |_, text| Wait::for_rollout(Word::Serial, text)))
}

fn goes_first<'a>(rollout: &'a Rollout, serial: &Serial) -> Option<&'a MemberName> {
    Some(&rollout.grants.get(serial.first.as_ref()?)?.member)
}

/// The output that names the member whose turn it was in a run when the group was last recovered.
fn turn_mark(run: &str) -> String {
    format!("turn.{run}")
}

/// Records whose turn it is in each run, before a recovery makes steps of other members pending again. The steps alone do not tell
/// a member that starts again since an earlier recovery from one that still has to.
pub(in crate::rollout) fn keep_turns(rollout: &mut Rollout) {
    let runs = Runs::of(rollout);
    let serials = rollout.way_steps().iter().filter_map(|step| step.serial.as_ref());
    let by_run: BTreeMap<&str, &Serial> = serials.map(|serial| (serial.run.as_str(), serial)).collect();
    let turn = |(name, serial): (&str, &Serial)| {
        let member = runs.0.get(&(rollout.way(), name))?.goes(goes_first(rollout, serial))?;
        Some((turn_mark(name), member.to_string()))
    };
    let turns: Vec<(String, String)> = by_run.into_iter().filter_map(turn).collect();
    rollout.outputs.retain(|key, _| !key.starts_with(&turn_mark("")));
    rollout.outputs.extend(turns);
}

/// Whether members need not wait for each other in this step's run any more.
pub(in crate::rollout) fn is_open_to_all(survey: &Survey<'_>, step: &Step) -> bool {
    let Some(serial) = step.serial.as_ref().filter(|serial| serial.together) else { return false };
    survey.runs().0.get(&(survey.rollout.way_of(step.id), serial.run.as_str())).is_some_and(|run| run.is_led)
}

/// The serial runs by way and name.
pub(super) struct Runs<'a>(BTreeMap<(Direction, &'a str), Run<'a>>);

#[derive(Default)]
struct Run<'a> {
    passes: BTreeMap<&'a MemberName, Pass>,
    /// Members that have begun and not ended it, in the plan's order.
    inside: Vec<&'a MemberName>,
    /// Whether some member has passed it to its end. One that is left out has not.
    is_led: bool,
    kept_turn: Option<&'a str>,
}

/// One member's steps of a run.
struct Pass {
    begun: bool,
    ended: bool,
    /// A step of it was never handed out.
    untried: bool,
    first_done: bool,
    last_done: bool,
    /// A health check of it was done, and not just skipped as unneeded.
    proven: bool,
    /// Its start is repeated, and the earlier one may still be under way.
    restarts: bool,
    /// A step of it has failed, and the rollout goes on with the other members.
    given_up: bool,
}

impl Pass {
    /// What every pass is before its first step is looked at.
    const EMPTY: Self = Self {
        begun: false,
        ended: true,
        untried: false,
        first_done: true,
        last_done: false,
        proven: false,
        restarts: false,
        given_up: false,
    };

    fn add(&mut self, record: &StepRecord, is_first: bool) {
        let tried = record.attempt > Attempt(0);
        let needed = record.phase != StepPhase::NotNeeded;
        let done = record.phase.is_settled();
        self.begun |= tried && needed;
        self.untried |= !tried && needed;
        self.ended &= done;
        self.first_done &= done || !is_first;
        self.last_done = done;
    }

    /// Whether its member is on the way through, and not one that had passed and begins again after a
    /// recovery.
    const fn in_the_midst(&self) -> bool {
        self.untried || self.restarts || (self.first_done && !self.last_done)
    }
}

impl<'a> Runs<'a> {
    pub(super) fn of(rollout: &'a Rollout) -> Self {
        let mut runs: BTreeMap<(Direction, &str), Run<'_>> = BTreeMap::new();
        let mut open: Vec<((Direction, &str), &MemberName)> = Vec::new();
        for (way, step) in
            WAYS.into_iter().flat_map(|way| rollout.plan.way(way).iter().map(move |s| (way, s)))
        {
            let (Some(serial), Some(record)) = (&step.serial, rollout.record(step.id)) else { continue };
            let key = (way, serial.run.as_str());
            let passes = &mut runs.entry(key).or_default().passes;
            let is_first = !passes.contains_key(&serial.member);
            let pass = passes.entry(&serial.member).or_insert(Pass::EMPTY);
            let had_ended = pass.ended;
            pass.add(record, is_first);
            pass.restarts |= record.attempt > Attempt(0)
                && !record.phase.is_settled()
                && rollout.outputs.get(&restart_mark(step.id)).is_some_and(|mark| mark == UNCHECKED);
            pass.given_up |= matches!(record.phase, StepPhase::Failed { .. }) && rollout.goes_on_past(step);
            pass.given_up |= way == Direction::Forward && rollout.set_aside_at(&serial.member).is_some();
            pass.proven |= step.action.kind() == ActionKind::Prove && rollout.is_done(step.id);
            if had_ended && !pass.ended {
                open.push((key, &serial.member));
            }
        }
        for (key, member) in open {
            if let Some(run) = runs.get_mut(&key)
                && run.passes.get(member).is_some_and(|pass| pass.begun && !pass.given_up)
            {
                run.inside.push(member);
            }
        }
        for ((_, name), run) in &mut runs {
            run.kept_turn = rollout.outputs.get(&turn_mark(name)).map(String::as_str);
            run.is_led = run.passes.values().any(|pass| pass.ended && pass.proven);
        }
        Self(runs)
    }
}

impl<'a> Run<'a> {
    /// Who goes before all others: the one inside. After a recovery there may be several, as what was done on a lost host
    /// is not believed; then the one that was on its way through ends it before those begin again.
    fn goes(&self, first: Option<&'a MemberName>) -> Option<&'a MemberName> {
        let in_the_midst = |member: &&MemberName| self.passes.get(*member).is_some_and(Pass::in_the_midst);
        let mut inside = self.inside.iter().copied();
        inside
            .clone()
            .find(in_the_midst)
            .or_else(|| inside.clone().find(|m| Some(m.as_str()) == self.kept_turn))
            .or_else(|| inside.clone().find(|m| Some(*m) == first))
            .or_else(|| inside.next())
    }
}
