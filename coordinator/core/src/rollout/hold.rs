//! Holding requests during an outage. A hold is part of a balancer's maintenance steps, and is reverted with them.

use super::{Rollout, StepPhase, state::TemporaryChange};
use crate::{
    ids::{BalancerName, MemberName, StepId, Token},
    plan::{Action, ActionKind, ChangeKey, Phase, Step, Target},
    spec::BalancerSpec,
    step::SharedTarget,
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// The input that names the open hold of a step's balancer.
pub const OPEN: &str = "hold.open";

/// The input of the drains with which an upgrade's outage begins. Their members first go on serving while downloads end.
pub const BEGINS_OUTAGE: &str = "hold.begins-outage";

/// The output with a drain's [`DrainFigures`]; the step's number follows.
pub const DRAINED: &str = "hold.drained.";

/// The output with a hold's [`HoldFigures`]; the step's number follows.
pub const FIGURES: &str = "hold.figures.";

#[derive(Debug, Clone, PartialEq)]
pub struct OpenHold {
    pub balancer: BalancerName,
    pub spec: BalancerSpec,
    /// The value of [`OPEN`].
    pub id: String,
    /// Of the step that last switched it on. A rollback does so again, with a new budget.
    pub round: Token,
    /// The balancer's settings before.
    pub captured: String,
    /// Whether that step is done, and none has begun to switch it off since.
    pub in_force: bool,
    pub halted: bool,
    /// Whether the budget counts for each request by itself, so that the hold lasts through a rollback.
    pub per_request: bool,
    /// Whether further steps start.
    pub goes_on: bool,
}

impl Rollout {
    fn hold_at(&self, balancer: &BalancerName) -> Option<(String, &TemporaryChange)> {
        self.plan.targets.balancers.get(balancer)?.hold?;
        let key = ChangeKey(Target::Maintenance(balancer.clone()).to_string());
        let change = self.temporary_changes.get(&key).filter(|change| change.state.is_open())?;
        Some((format!("{}-{}", self.id.0, change.since.0), change))
    }

    /// Whether a balancer makes requests wait while no member serves.
    pub fn is_holding(&self) -> bool {
        self.plan.targets.balancers.keys().any(|balancer| self.hold_at(balancer).is_some())
            && !super::automatic::needs_operator(self)
    }

    pub(super) fn hold_inputs(&self, step: &Step) -> Vec<(String, String)> {
        let balancer = super::excluded::worked(step).filter(|_| !step.ends_stay);
        let Some((id, _)) = balancer.and_then(|balancer| self.hold_at(balancer)) else { return Vec::new() };
        // With several balancers, the users of one would be held while the downloads of another end.
        let begins_outage = step.action.kind() == ActionKind::Drain
            && step.phase == Phase::Outage
            && Some(step.id) > self.plan.last_ahead()
            && self.plan.steps.iter().any(|forward| forward.id == step.id)
            && self.plan.targets.balancers.len() == 1;
        let first = begins_outage.then(|| (BEGINS_OUTAGE.to_owned(), String::new()));
        first.into_iter().chain([(OPEN.to_owned(), id)]).collect()
    }

    /// Zeros for any other step.
    pub(super) fn drain_figures(&self, step: StepId) -> DrainFigures {
        let json = self.outputs.get(&format!("{DRAINED}{}", step.0));
        json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default()
    }

    /// The last step during which a member still served. None if the members that were to do so were out already.
    pub(crate) fn served_until(&self) -> Option<StepId> {
        let ahead = self.plan.last_ahead()?;
        let serves = |step: &Step| {
            let was_out = step
                .makes_change
                .as_ref()
                .and_then(|key| self.temporary_changes.get(key))
                .is_some_and(TemporaryChange::was_out);
            matches!(&step.action, Action::Drain(at) if !was_out && !self.excluded.has(&at.member))
        };
        self.plan.steps.iter().filter(|step| step.id > ahead && !step.ends_stay).any(serves).then_some(ahead)
    }

    /// The holds that an agent watches. Ending one only reverts settings, so every possible executor may do it.
    pub fn holds_for(&self, me: &MemberName) -> Vec<OpenHold> {
        let hold = |(target, agents): &(SharedTarget, Vec<MemberName>)| {
            let SharedTarget::Balancer(balancer) = target else { return None };
            let (id, change) = self.hold_at(balancer).filter(|_| agents.contains(me))?;
            let last = |kind: ActionKind| {
                let target = Target::Maintenance(balancer.clone());
                let steps =
                    self.plan.every_step().filter(|step| step.action.kind() == kind && step.target == target);
                let attempts = steps.filter_map(|step| match self.phase(step.id)? {
                    StepPhase::Done { token, .. } => Some((*token, true)),
                    StepPhase::Assigned { token, .. } | StepPhase::Failed { token, .. } => {
                        Some((*token, false))
                    }
                    StepPhase::Pending | StepPhase::NotNeeded => None,
                });
                attempts.max()
            };
            let (round, is_on) = last(ActionKind::MaintenanceOn).unwrap_or_default();
            Some(OpenHold {
                balancer: balancer.clone(),
                spec: self.plan.targets.balancers.get(balancer)?.clone(),
                id,
                round,
                in_force: is_on && last(ActionKind::MaintenanceOff).is_none_or(|(off, _)| off < round),
                captured: change.captured.clone(),
                halted: super::automatic::needs_operator(self),
                per_request: !self.plan.policy.on_failure.is_halt(),
                goes_on: self.goes_on(),
            })
        };
        self.plan.policy.executors.iter().filter_map(hold).collect()
    }

    /// The sum over all holds that have been reverted; none if one could not be measured.
    pub fn hold_figures(&self) -> Option<HoldFigures> {
        let outputs = self.outputs.iter().filter(|(key, _)| key.starts_with(FIGURES));
        let all: Option<Vec<HoldFigures>> =
            outputs.map(|(_, json)| serde_json::from_slice(json.as_bytes()).ok()).collect();
        let cut =
            self.plan.every_step().map(|step| self.drain_figures(step.id).cut).fold(0, u64::saturating_add);
        let sum = all?.into_iter().reduce(|a, b| HoldFigures {
            held: a.held.saturating_add(b.held),
            longest_wait_ms: a.longest_wait_ms.max(b.longest_wait_ms),
            failed: a.failed.saturating_add(b.failed),
            reloads: a.reloads.saturating_add(b.reloads),
            cut: 0,
        });
        sum.map(|sum| HoldFigures { cut, ..sum })
    }
}

/// What users met during one drain of a hold.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DrainFigures {
    /// For how long after the step's start its member went on serving.
    pub served_ms: u64,
    /// Open connections that it ended.
    pub cut: u64,
}

/// What users met during a hold.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HoldFigures {
    /// Requests that waited.
    pub held: u64,
    /// No request waited longer.
    pub longest_wait_ms: u64,
    /// Requests that got an error or the maintenance page, or whose client gave up.
    pub failed: u64,
    /// How often HAProxy was reloaded or restarted meanwhile. Requests that waited at that moment count as failed.
    #[serde(default)]
    pub reloads: u64,
    /// Open connections that the drains ended: WebSockets, streams, and requests that outlasted their time.
    #[serde(default)]
    pub cut: u64,
}

impl fmt::Display for HoldFigures {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let longest = Millis::from_secs(self.longest_wait_ms.div_ceil(1000));
        match self.held {
            0 => write!(f, "none held, {} failed", self.failed)?,
            held => write!(f, "{held} held for at most {longest}, {} failed", self.failed)?,
        }
        match self.cut {
            0 => {}
            1 => f.write_str("; 1 open connection was ended")?,
            count => write!(f, "; {count} open connections were ended")?,
        }
        match self.reloads {
            0 => Ok(()),
            1 => f.write_str("; HAProxy was reloaded during the hold"),
            count => write!(f, "; HAProxy was reloaded {count} times during the hold"),
        }
    }
}
