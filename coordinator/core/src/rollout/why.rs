//! Why something waits: who or what is waited for, since when, and what to do about it.

pub use super::rules::notice::undelivered;
use super::{
    advice::{Advice, Choice, sentence},
    next::Facts,
    outlook::{Outlook, outlook},
    reinstate,
    rollback::ROLLBACK_FEATURE,
    rules::{Wait, remedy, stopped, temporary_changes, under_way},
    state::{Decision, Rollout, State, Status, StepPhase},
    word::Word,
};
use crate::{carry::CARRY_FEATURE, plan::Step, time::LogTime};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Why {
    /// What waits: a step, the rollout, a setting.
    pub subject: String,
    /// A word with a page.
    pub code: String,
    pub text: String,
    pub since: LogTime,
    pub owner: Owner,
    /// What to do, in one line.
    pub remedy: String,
    /// All that can be done, the best first.
    #[serde(default)]
    pub actions: Vec<Advice>,
    /// Whether it holds back a step that is due.
    #[serde(skip)]
    pub(super) holds: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Owner {
    Person,
    Agent(String),
    Rollout,
}

impl Why {
    pub(super) fn new(subject: String, since: LogTime, wait: Wait) -> Self {
        let Wait { code, text, owner, actions, holds } = wait;
        Why { subject, code, text, since, owner, remedy: sentence(&actions), actions, holds }
    }

    /// What to do first, and the other actions.
    pub fn advice(&self) -> (String, &[Advice]) {
        match self.actions.split_first() {
            Some((best, others)) if !matches!(best.choice, Choice::Logs { .. } | Choice::Cancel { .. }) => {
                (best.to_string(), others)
            }
            Some(_) | None => (self.remedy.clone(), &self.actions),
        }
    }

    fn of_step(rollout: &Rollout, step: &Step, wait: Wait) -> Self {
        let since = match rollout.phase(step.id) {
            Some(StepPhase::Failed { at, .. } | StepPhase::Assigned { at, .. }) => *at,
            Some(StepPhase::Pending | StepPhase::Done { .. } | StepPhase::NotNeeded) | None => since(rollout),
        };
        Why::new(format!("step {} ({} {})", step.id, step.action.kind(), step.target), since, wait)
    }
}

/// The last time anything moved: what is pending waits at least since then.
pub(super) fn since(rollout: &Rollout) -> LogTime {
    match rollout.status() {
        Status::Paused(Decision { since, .. }) | Status::Halted { since, .. } => since,
        Status::Running
        | Status::Aborting
        | Status::Restoring
        | Status::Completed { .. }
        | Status::Aborted { .. }
        | Status::Restored { .. } => rollout.events.last().map_or(rollout.started, |e| e.time),
    }
}

/// Everything that waits in the active rollout, people's business first.
pub fn why(state: &State, facts: &Facts) -> Vec<Why> {
    let Some(rollout) = &state.rollout else { return Vec::new() };
    let whole = |(since, wait)| Why::new(format!("rollout {}", rollout.id), since, wait);
    let mut all: Vec<Why> = stopped::wait(rollout, facts).map(whole).into_iter().collect();
    if super::apply::is_all_done(rollout).is_ok() {
        all.extend(super::rules::standbys::holds_end(rollout).map(|(_, wait)| whole((since(rollout), wait))));
        let unconfirmed = super::rules::health::unconfirmed(rollout, facts);
        let unconfirmed = unconfirmed.filter(|_| super::rules::health::applies(state, rollout));
        all.extend(unconfirmed.map(|wait| whole((since(rollout), wait))));
        all.extend(super::returning::wait(state, facts).map(|wait| whole((since(rollout), wait))));
    }
    if rollout.goes_on() && rollout.way_steps().iter().all(|step| rollout.is_behind(step.id)) {
        all.extend(
            super::responses::watching(state, rollout, facts).map(|wait| whole((since(rollout), wait))),
        );
    }
    all.extend(temporary_changes::waits(rollout));

    // An agent of 0.2.0 knows neither `logs` nor `cancel`, and `rollback` only in part.
    let current = state.floor() >= ROLLBACK_FEATURE;
    let steps = outlook(rollout, facts).into_iter().filter_map(|(step, outlook)| {
        let wait = match outlook {
            Outlook::Waits(wait) => wait,
            Outlook::UnderWay => under_way::wait(rollout, facts, step)?,
            Outlook::Ready(_) => Wait::for_rollout(Word::Ready, "about to start"),
            Outlook::Stopped => return None,
        };
        let mut why = Why::of_step(rollout, step, wait);
        why.actions
            .extend(remedy::of_attempt(rollout, step, |member| current && facts.is_alive(member, rollout)));
        Some(why)
    });
    all.extend(steps);
    if all.first().is_some_and(|whole| whole.code == Word::AutomaticRollback.as_str()) {
        for why in all.iter_mut().filter(|why| why.owner == Owner::Person) {
            *why = Why::new(why.subject.clone(), why.since, Wait::for_rollout(&why.code, &why.text));
        }
    }
    let back = remedy::rollback(rollout).filter(|_| current);
    let goes_back = |advice: &Advice| matches!(advice.choice, Choice::Rollback { .. } | Choice::Abort);
    for why in all.iter_mut().filter(|why| why.owner == Owner::Person && !why.actions.iter().any(goes_back)) {
        why.actions.extend(back.clone());
    }
    if state.floor() >= CARRY_FEATURE && reinstate::waits_for_consent(rollout) {
        let asks =
            |advice: &Advice| matches!(advice.choice, Choice::Rollback { .. } | Choice::AcceptLoss { .. });
        for why in all.iter_mut().filter(|why| why.actions.iter().any(asks)) {
            if !why.actions.iter().any(goes_back) {
                why.actions.push(remedy::rollback_again(rollout));
            }
            why.actions.extend(reinstate::may_give_up(rollout).then(|| remedy::give_up(rollout)));
        }
    }
    super::outage::add_overdue(rollout, facts, &mut all);
    all.extend(undelivered(state, rollout.started));
    all.sort_by_key(|w| match w.owner {
        Owner::Person => 0,
        Owner::Agent(_) => 1,
        Owner::Rollout => 2,
    });
    all
}
