//! What must always hold, one property a file. Each oracle keeps books of its own from what the outside saw (and, for
//! the group's own properties, from what its members showed); none asks the code it checks.
//!
//! All are looked at after every tick and once more at the end. A broken one is written down once and the run goes on,
//! so that it is seen which others notice too.

mod abort_is_final;
mod audit_complete;
mod backup_before;
mod capacity_floor;
mod changes_reverted;
mod closing_is_true;
mod destructive_once;
mod drained_before_stop;
mod gates_hold;
mod halt_keeps_lockout;
mod history;
mod hop_limit;
mod locked_out;
mod no_double_vote;
mod no_silent_rollback;
mod no_write_lost;
mod nobody_forgotten;
mod one_executor;
mod one_group;
mod one_set;
mod one_upgrader;
mod only_approved;
mod proven_before_admit;
mod replication_off;
mod same_log_same_state;
mod schema_forward;
mod serial_start;
mod served_again;
mod stale_refused;
mod stays_alive;
mod success_is_proven;
mod survives_failover;
mod token_monotone;
mod version_match;

pub use changes_reverted::Dump;

use crate::{
    people::{Outcome, Wish},
    watch::Observation,
    world::{Line, NEW, OLD, World},
};
use lockkeeper_core::{
    ids::{PlanHash, RolloutId},
    plan::Plan,
};
use std::{collections::BTreeMap, fmt, sync::Arc};

pub struct Case<'a> {
    /// Virtual ms.
    pub now: u64,
    pub world: &'a World,
    /// Its books since the last check.
    pub lines: &'a [Line],
    /// What processes showed since the last check.
    pub seen: &'a [Observation],
    /// What people asked for since the last check.
    pub wishes: &'a [Wish],
    /// The plan that was approved, and the rollouts known to be its.
    pub approved: Option<&'a (Arc<Plan>, BTreeMap<RolloutId, PlanHash>)>,
    /// How it ended, once everything is over.
    pub over: Option<&'a Outcome>,
}

impl Case<'_> {
    /// The version that everybody shall have, now that it is over.
    fn version_at_end(&self) -> Option<&str> {
        let (from, to) = match self.approved {
            Some((plan, _)) => (plan.from.as_str(), plan.to.as_str()),
            None => (OLD.0, NEW.0),
        };
        match self.over? {
            Outcome::Completed => Some(to),
            Outcome::Aborted | Outcome::Restored => Some(from),
            Outcome::NeedsPerson(_) => None,
        }
    }
}

/// The invariants' names, as in the project's list.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
pub enum Name {
    OneUpgrader,
    TokenMonotone,
    SchemaForward,
    #[strum(serialize = "door_shut")]
    LockedOut,
    BackupBefore,
    DrainedBeforeStop,
    ProvenBeforeAdmit,
    SerialStart,
    OnlyApproved,
    #[strum(serialize = "owed_settled")]
    ChangesReverted,
    OneExecutor,
    #[strum(serialize = "halt_keeps_shut")]
    HaltKeepsLockout,
    AbortIsFinal,
    VersionMatch,
    #[strum(serialize = "no_silent_way_back")]
    NoSilentRollback,
    NoWriteLost,
    SuccessIsProven,
    GatesHold,
    StaleRefused,
    SameLogSameState,
    NoDoubleVote,
    StaysAlive,
    AuditComplete,
    OneSet,
    NobodyForgotten,
    CapacityFloor,
    HopLimit,
    OneGroup,
    DestructiveOnce,
    ReplicationOff,
    SurvivesFailover,
    ServedAgain,
    ClosingIsTrue,
}

impl Name {
    pub fn as_str(self) -> &'static str {
        self.into()
    }
}

impl fmt::Display for Name {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

#[derive(Debug)]
pub struct Violation {
    pub name: Name,
    /// When it was noticed, virtual ms.
    pub at: u64,
    pub broken: Box<dyn std::error::Error>,
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} at {} ms: {}", self.name, self.at, self.broken)
    }
}

trait Invariant {
    fn name(&self) -> Name;

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>>;
}

pub struct Invariants {
    all: Vec<Box<dyn Invariant>>,
    broken: BTreeMap<Name, Violation>,
}

impl Default for Invariants {
    fn default() -> Self {
        let all: Vec<Box<dyn Invariant>> = vec![
            Box::<one_upgrader::OneUpgrader>::default(),
            Box::<token_monotone::TokenMonotone>::default(),
            Box::<schema_forward::SchemaForward>::default(),
            Box::<locked_out::LockedOut>::default(),
            Box::<backup_before::BackupBefore>::default(),
            Box::<drained_before_stop::DrainedBeforeStop>::default(),
            Box::<proven_before_admit::ProvenBeforeAdmit>::default(),
            Box::<serial_start::SerialStart>::default(),
            Box::<only_approved::OnlyApproved>::default(),
            Box::<changes_reverted::ChangesReverted>::default(),
            Box::<one_executor::OneExecutor>::default(),
            Box::<halt_keeps_lockout::HaltKeepsLockout>::default(),
            Box::<abort_is_final::AbortIsFinal>::default(),
            Box::<version_match::VersionMatch>::default(),
            Box::<no_silent_rollback::NoSilentRollback>::default(),
            Box::<no_write_lost::NoWriteLost>::default(),
            Box::<success_is_proven::SuccessIsProven>::default(),
            Box::<gates_hold::GatesHold>::default(),
            Box::<stale_refused::StaleRefused>::default(),
            Box::<same_log_same_state::SameLogSameState>::default(),
            Box::<no_double_vote::NoDoubleVote>::default(),
            Box::<stays_alive::StaysAlive>::default(),
            Box::<audit_complete::AuditComplete>::default(),
            Box::<one_set::OneSet>::default(),
            Box::<nobody_forgotten::NobodyForgotten>::default(),
            Box::<capacity_floor::CapacityFloor>::default(),
            Box::<hop_limit::HopLimit>::default(),
            Box::<one_group::OneGroup>::default(),
            Box::<destructive_once::DestructiveOnce>::default(),
            Box::<replication_off::ReplicationOff>::default(),
            Box::<survives_failover::SurvivesFailover>::default(),
            Box::<served_again::ServedAgain>::default(),
            Box::<closing_is_true::ClosingIsTrue>::default(),
        ];
        Self { all, broken: BTreeMap::new() }
    }
}

impl Invariants {
    pub fn look(&mut self, case: &Case<'_>) {
        for invariant in &mut self.all {
            let name = invariant.name();
            if let Err(broken) = invariant.look(case) {
                self.broken.entry(name).or_insert(Violation { name, at: case.now, broken });
            }
        }
    }

    /// What was broken, in the order of the list.
    pub fn broken(&self) -> impl Iterator<Item = &Violation> {
        self.broken.values()
    }
}

#[cfg(test)]
mod tests;
