//! A rollout as lanes: what each member was doing when, by the log's clock. Knows no drawing.

use super::{RolloutView, StepView, picture::concerns};
use crate::{plan::ActionKind, view::StepState};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Doing {
    Serving,
    /// Is taken out of the balancer, or is out and runs.
    Draining,
    Stopped,
    Upgrading,
    Starting,
    /// Runs and is tested, or waits to be let in.
    Proving,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Lane {
    pub member: String,
    /// Whether it is the node of the current or last migration attempt.
    pub upgrader: bool,
    /// What it did, without gaps, from the rollout's start to its end or to now.
    pub spans: Vec<Span>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Span {
    /// From when, log time.
    pub from: u64,
    pub to: u64,
    pub doing: Doing,
}

/// The lanes of all members that the rollout has steps for, by name; `now` ends those of one that goes on.
pub fn lanes(rollout: &RolloutView, now: u64) -> Vec<Lane> {
    let mut members: Vec<&str> = rollout.steps.iter().filter_map(member_of).collect();
    members.sort_unstable();
    members.dedup();
    let end = rollout.ended.unwrap_or(now).max(rollout.started);
    let lane = |member: &str| Lane {
        member: member.to_owned(),
        upgrader: rollout.grant.values().any(|grant| grant.member == member),
        spans: spans(turns(rollout, member), rollout.started, end),
    };
    members.into_iter().map(lane).collect()
}

/// Whose server or host a step works.
fn member_of(step: &StepView) -> Option<&str> {
    match step.kind() {
        Some(ActionKind::Drain | ActionKind::Admit) => step.target.split_once('/').map(|(_, member)| member),
        Some(ActionKind::StopService | ActionKind::StartService) => Some(&step.target),
        _ => None,
    }
}

/// When a member began to do something else, in the order of time.
fn turns(rollout: &RolloutView, member: &str) -> Vec<(u64, Doing)> {
    let mut turns = Vec::new();
    for step in &rollout.steps {
        let by = step.member.as_deref() == Some(member);
        if !(concerns(step, member) || by && step.is(ActionKind::UpgradeDatabase)) {
            continue;
        }
        let (began, ended) = (step.began, step.ended.filter(|_| step.state == StepState::Done));
        let turn = match step.kind() {
            Some(ActionKind::Drain) => began.map(|at| (at, Doing::Draining)),
            Some(ActionKind::StopService) => ended.map(|at| (at, Doing::Stopped)),
            Some(ActionKind::StartService) => began.map(|at| (at, Doing::Starting)),
            Some(ActionKind::Prove) => began.map(|at| (at, Doing::Proving)),
            Some(ActionKind::Admit) => ended.map(|at| (at, Doing::Serving)),
            Some(ActionKind::UpgradeDatabase) => {
                turns.extend(step.ended.map(|at| (at, Doing::Stopped)));
                began.map(|at| (at, Doing::Upgrading))
            }
            _ => None,
        };
        turns.extend(turn);
    }
    turns.sort_by_key(|(at, _)| *at);
    turns
}

fn spans(turns: Vec<(u64, Doing)>, from: u64, to: u64) -> Vec<Span> {
    let mut spans: Vec<Span> = Vec::new();
    let mut push = |span: Span| match spans.last_mut() {
        _ if span.to <= span.from => {}
        Some(last) if last.doing == span.doing => last.to = span.to,
        Some(_) | None => spans.push(span),
    };
    let (mut at, mut doing) = (from, Doing::Serving);
    for (next, then) in turns {
        let next = next.clamp(at, to);
        push(Span { from: at, to: next, doing });
        (at, doing) = (next, then);
    }
    push(Span { from: at, to, doing });
    spans
}
