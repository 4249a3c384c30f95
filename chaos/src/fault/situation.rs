//! Where a rollout is, as far as anybody has seen: what triggers wait for and victims are chosen by.

use crate::watch::Watch;
use lockkeeper_core::{
    ids::MemberName,
    plan::{ActionKind, Direction, SharedTarget},
    rollout::{
        State, Word,
        state::{GrantState, StepPhase},
    },
};
use std::{collections::BTreeMap, sync::Arc};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Situation {
    pub active: bool,
    /// It is being rolled back to its backup.
    pub restoring: bool,
    /// Rollouts that ended.
    pub ended: usize,
    pub leader: Option<MemberName>,
    /// The node of the open migration attempt.
    pub migrating_node: Option<MemberName>,
    /// The agent that manages the database lockout.
    pub executor: Option<MemberName>,
    /// Who has what to do.
    pub assigned: BTreeMap<ActionKind, MemberName>,
    /// Whose step waits for a person who does it by hand.
    pub by_hand: Option<MemberName>,
    /// A failed step, if there is one.
    pub failed: Option<u32>,
}

impl Situation {
    /// The furthest state anybody showed.
    pub fn of(watch: &Watch) -> Self {
        let leader = watch.leader();
        match watch.newest() {
            Some(state) => Self { leader, ..Self::in_state(&state) },
            None => Self { leader, ..Self::default() },
        }
    }

    fn in_state(state: &Arc<State>) -> Self {
        let ended = state.history.len();
        let Some(rollout) = &state.rollout else { return Self { ended, ..Self::default() } };
        let open = rollout.grants.values().find(|grant| grant.state == GrantState::Open);
        let works = |(target, _): &(&SharedTarget, &MemberName)| matches!(target, SharedTarget::Database(_));
        let mut situation = Self {
            active: true,
            restoring: rollout.way() == Direction::Restore,
            ended,
            migrating_node: open.map(|grant| grant.member.clone()),
            executor: rollout.executors.iter().find(works).map(|(_, member)| member.clone()),
            ..Self::default()
        };
        for (id, record) in &rollout.steps {
            match (&record.phase, rollout.step(*id)) {
                (StepPhase::Assigned { member, blocked, .. }, Some(step)) => {
                    situation.assigned.insert(step.action.kind(), member.clone());
                    if blocked.as_ref().is_some_and(|report| report.code == Word::ByHand.as_str()) {
                        situation.by_hand = Some(member.clone());
                    }
                }
                (StepPhase::Failed { .. }, _) => situation.failed = Some(id.0),
                _ => {}
            }
        }
        situation
    }
}
