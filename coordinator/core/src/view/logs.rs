//! `lockkeeper logs`: which attempt is meant, who has its output, and how it stands.

use crate::{
    ids::{Attempt, MemberName, RolloutId, StepId},
    observe::OutputPart,
    rollout::{State, StepPhase},
};
use serde::{Deserialize, Serialize};

/// `logs --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogsView {
    pub rollout: RolloutId,
    pub step: StepId,
    pub title: String,
    /// Which attempt; 0 if the step has had none.
    pub attempt: Attempt,
    pub attempts: Attempt,
    pub member: Option<MemberName>,
    /// The step's state, or `ended` for an attempt that is no longer the step's last word.
    pub state: String,
    /// What its agent last reported.
    pub report: String,
    /// Whether it runs, or is still to come.
    pub open: bool,
    /// What its command has printed; none if it has none.
    pub output: Option<OutputPart>,
}

/// An attempt without its output. Rollout and attempt 0 are the latest.
pub fn attempt(state: &State, id: RolloutId, step: StepId, attempt: Attempt) -> Result<LogsView, String> {
    let mut all = state.rollout.iter().chain(state.history.iter().rev().map(AsRef::as_ref));
    let rollout =
        all.find(|rollout| id.0 == 0 || rollout.id == id).ok_or("the history has no such rollout")?;
    let Some((planned, record)) = rollout.step(step).zip(rollout.record(step)) else {
        return Err(format!("rollout {} has the steps 1 to {}, not {step}", rollout.id, rollout.steps.len()));
    };
    if attempt > record.attempt {
        return Err(format!("step {step} has no attempt {attempt}; it has had {}", record.attempt));
    }
    let attempt = if attempt.0 == 0 { record.attempt } else { attempt };
    let phase = Some(&record.phase)
        .filter(|phase| attempt == record.attempt && (attempt.0 == 0 || **phase != StepPhase::Pending));
    let to_come = !rollout.status().is_final() && rollout.way_of(step) == rollout.way();
    let (member, report, open) = match phase {
        Some(StepPhase::Assigned { member, blocked, .. }) => {
            (Some(member), blocked.iter().map(|b| b.text.as_str()).collect(), true)
        }
        Some(StepPhase::Done { member, evidence, .. }) => (Some(member), evidence.clone(), false),
        Some(StepPhase::Failed { member, code, text, .. }) => {
            (Some(member), format!("{code}: {text}"), false)
        }
        Some(StepPhase::Pending) => (None, String::new(), to_come),
        Some(StepPhase::NotNeeded) | None => (None, String::new(), false),
    };
    Ok(LogsView {
        rollout: rollout.id,
        step,
        title: format!("{} {}", planned.action.kind(), planned.target),
        attempt,
        attempts: record.attempt,
        member: member.cloned(),
        state: phase.map_or("ended", StepPhase::word).to_owned(),
        report,
        open,
        output: None,
    })
}
