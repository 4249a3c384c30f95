//! Why something waits: who or what is waited for, since when, and what to do about it.

pub use super::rules::notice::undelivered;
use super::{
    next::Facts,
    outlook::{Outlook, outlook},
    rules::{Wait, owed, stopped, under_way},
    state::{Decision, Rollout, State, Status, StepPhase},
    word::Word,
};
use crate::{plan::Step, time::LogTime};
use serde::{Deserialize, Serialize};

/// One thing that waits.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Why {
    /// What waits: a step, the rollout, a setting.
    pub subject: String,
    /// A word with a page.
    pub code: String,
    /// A sentence.
    pub text: String,
    /// Since when.
    pub since: LogTime,
    /// Who can end the wait.
    pub owner: Owner,
    /// What to do.
    pub remedy: String,
    /// Whether it holds back a step that is due.
    #[serde(skip)]
    pub(super) holds: bool,
}

/// Who can end a wait.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Owner {
    /// A person.
    Person,
    /// An agent.
    Agent(String),
    /// The rollout itself: it goes on by itself.
    Rollout,
}

impl Why {
    pub(super) fn new(subject: String, since: LogTime, wait: Wait) -> Self {
        let Wait { code, text, owner, remedy, holds } = wait;
        Why { subject, code, text, since, owner, remedy, holds }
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
fn since(rollout: &Rollout) -> LogTime {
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
    all.extend(owed::waits(rollout));
    all.extend(undelivered(state, rollout.started));
    let steps = outlook(rollout, facts).into_iter().filter_map(|(step, outlook)| {
        let wait = match outlook {
            Outlook::Waits(wait) => wait,
            Outlook::UnderWay => under_way::wait(rollout, facts, step)?,
            Outlook::Ready(_) => Wait::for_rollout(Word::Ready, "ready, not handed out yet"),
            Outlook::Stopped => return None,
        };
        Some(Why::of_step(rollout, step, wait))
    });
    all.extend(steps);
    all.sort_by_key(|w| match w.owner {
        Owner::Person => 0,
        Owner::Agent(_) => 1,
        Owner::Rollout => 2,
    });
    all
}
