//! Runs of steps that their records no longer show. A record holds only the latest state: a retry overwrites it, and a failed
//! migration resets the steps around it.

use super::{StepState, StepView, step::step_view};
use crate::{
    ids::StepId,
    plan::Step,
    rollout::{Rollout, StepPhase},
    time::LogTime,
};
use std::collections::BTreeMap;

/// Those that were done, from the events, and those that failed, from the incidents.
pub(super) fn earlier(rollout: &Rollout) -> Vec<StepView> {
    let run = |step: &Step, state, attempts, member: &str, (began, ended): (LogTime, LogTime)| StepView {
        state,
        attempts,
        member: Some(member.to_owned()),
        token: None,
        began: Some(began.0),
        ended: Some(ended.0),
        action_ms: None,
        text: String::new(),
        not_yet: String::new(),
        output: String::new(),
        ..step_view(rollout, step)
    };
    let mut handed: BTreeMap<StepId, (u32, &str, LogTime)> = BTreeMap::new();
    let mut done: BTreeMap<StepId, Vec<StepView>> = BTreeMap::new();
    for event in &rollout.events {
        let Some(step) = event.step.and_then(|id| rollout.step(id)) else { continue };
        if let Some(member) = event.kind.assignee(step) {
            let before = handed.get(&step.id).map_or(0, |(attempts, ..)| *attempts);
            handed.insert(step.id, (before + 1, member, event.time));
        } else if event.kind.is_done(step)
            && let Some(&(attempt, member, began)) = handed.get(&step.id)
        {
            let found = run(step, StepState::Done, attempt, member, (began, event.time));
            done.entry(step.id).or_default().push(found);
        }
    }
    for (id, runs) in &mut done {
        if let Some(StepPhase::Done { ended, .. }) = rollout.phase(*id) {
            runs.pop_if(|last| last.ended == Some(ended.0));
        }
    }
    let failed = rollout.incidents.failed_attempts.iter().filter_map(|failed| {
        let (step, record) = (rollout.step(failed.step)?, rollout.record(failed.step)?);
        let is_shown = record.attempt == failed.attempt && matches!(record.phase, StepPhase::Failed { .. });
        let times = (failed.began, failed.ended);
        (!is_shown).then(|| StepView {
            text: format!("{}: {}", failed.code, failed.text),
            output: crate::output::of(&failed.text),
            ..run(step, StepState::Failed, failed.attempt.0, failed.member.as_str(), times)
        })
    });
    done.into_values().flatten().chain(failed).collect()
}
