//! One step of a rollout as its record tells it.

use super::StepView;
use crate::{
    ids::MemberName,
    rollout::{Rollout, StepPhase},
    view::StepState,
};

pub(super) fn step_view(rollout: &Rollout, step: &crate::plan::Step) -> StepView {
    let record = rollout.record(step.id);
    let mut view = StepView {
        id: step.id.0,
        stage: step.stage.clone(),
        phase: step.phase,
        action: step.action.kind().to_string(),
        target: step.target.to_string(),
        state: record.map_or(StepState::Pending, |r| StepState::from(&r.phase)),
        attempts: record.map_or(0, |r| r.attempt.0),
        member: None,
        token: None,
        began: None,
        ended: None,
        action_ms: None,
        text: String::new(),
        not_yet: String::new(),
        output: String::new(),
        undo: rollout.way_of(step.id) != crate::plan::Direction::Forward,
    };
    let mut by = |member: &MemberName, token: &crate::ids::Token| {
        view.member = Some(member.to_string());
        view.token = Some(token.to_string());
    };
    match record.map(|r| &r.phase) {
        Some(StepPhase::Assigned { member, token, at, blocked }) => {
            by(member, token);
            view.began = Some(at.0);
            match blocked {
                Some(report) if report.goes_on() => view.not_yet.clone_from(&report.text),
                Some(report) => view.text.clone_from(&report.text),
                None => {}
            }
        }
        Some(StepPhase::Done { member, token, began, ended, evidence, action_ms }) => {
            by(member, token);
            (view.began, view.ended) = (Some(began.0), Some(ended.0));
            view.action_ms = *action_ms;
            view.text = evidence.clone();
        }
        Some(StepPhase::Failed { member, token, at, code, text, .. }) => {
            by(member, token);
            view.ended = Some(at.0);
            view.text = format!("{code}: {text}");
        }
        Some(StepPhase::Pending | StepPhase::NotNeeded) | None => {}
    }
    view.output = crate::output::of(if view.text.is_empty() { &view.not_yet } else { &view.text });
    view
}
