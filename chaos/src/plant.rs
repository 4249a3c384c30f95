//! Planted bugs: one for each invariant, to see that it would notice. Only in builds with the feature `plant`.
//!
//! Those of the core stand around its rollout machine (`machine`) and change what it is shown and what came of it; those of parts
//! that the simulation replaces, the adapters and the disks, are in the stand-ins; the agent has its own module `plant`.

#[cfg(feature = "plant")]
mod machine;

use crate::{invariant::Name, product::Product, story::Story, tier::Tier};
use lockkeeper_core::{
    plan::ActionKind,
    rollout::{State, StepPhase},
};
use std::sync::Arc;
use strum::VariantArray as _;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr, strum::VariantArray)]
#[strum(serialize_all = "kebab-case")]
pub enum Planted {
    /// The core treats a lost migrating node as locked out at once.
    LostIsOut,
    /// The adapter leaves the sessions of a migration attempt that it closes.
    CloseLeavesSessions,
    /// The adapter puts a half-done schema back when it closes a migration attempt.
    CloseResetsSchema,
    /// The adapter leaves unknown clients connected at the lockout.
    #[strum(serialize = "shut-leaves-strangers")]
    LockoutLeavesClients,
    /// The core lets the upgrade begin before the backup is verified.
    UpgradeUnsaved,
    /// The core has members stopped before they are drained.
    StopUndrained,
    /// The core has members admitted before their health checks.
    AdmitUnproven,
    /// The core has members started together.
    StartTogether,
    /// The core starts a plan that nobody approved.
    ApplyUnapproved,
    /// The core forgets its temporary changes when a person aborts.
    AbortForgets,
    /// The core gives migration attempts an old token.
    OldToken,
    /// The core lets every agent work its own server of a balancer.
    EveryoneExecutes,
    /// The core goes on admitting in a halted rollout.
    HaltAdmits,
    /// The core goes on forward after an abort.
    AbortGoesOn,
    /// The core goes on handing out after a pause.
    PauseGoesOn,
    /// The core has members started before their release is switched.
    StartUnswitched,
    /// The core restores by itself when something is wrong.
    HaltTurnsBack,
    /// The agent takes a post-check that answers "not yet" for success.
    BelieveSilence,
    /// The core ends a halt when the lost member answers.
    BackGoesOn,
    /// The core's state depends on more than the log.
    ApplyDrifts,
    /// The store's disk says yes to a sync and does nothing.
    SyncLies,
    /// The journal's disk loses a byte in the middle of the file.
    JournalRots,
    /// The adapter puts an older token back into the fencing table when it closes a migration
    /// attempt.
    #[strum(serialize = "close-lowers-ledger")]
    CloseLowersToken,
    /// The host starts an upgrade a second time when it is adopted.
    AdoptStartsAgain,
    /// The adapter's fencing table takes a token below the highest: a statement that arrives late.
    #[strum(serialize = "ledger-takes-stale")]
    FencingTakesStale,
    /// The core writes nothing into the audit that no person asked for.
    AuditSkips,
    /// The adapter takes what a dump leaves out from the backup of an earlier rollout.
    RestoreMixes,
    /// The core starts a backup before it has verified that nobody writes.
    #[strum(serialize = "stranger-passes")]
    UnknownClientPasses,
    /// The core has members of a rolling rollout taken out together.
    FloorIgnored,
    /// The profile lets a hop climb one rung more than the vendor does.
    HopTooFar,
    /// The adapter takes the effect of another group for one of this group.
    TwinPasses,
    /// The core migrates a modified database again although the tool does not resume, and no check stops it.
    TakeTouched,
    /// The adapter believes that a setting has changed because the command has ended.
    SettingUnread,
    /// The core opens an upgraded database while a member that is left out may run.
    LeftOutRuns,
    /// The adapter reports a backup as verified without reading it.
    ProofUnread,
    /// The adapter leaves a first start its login and does not say so.
    StayUntold,
    /// The adapter takes the schema version for a success although the tool failed.
    VersionOutweighs,
    /// The leader does not look at admitted members again.
    NoRecheck,
    /// The plan locks the database only after its backup.
    LockedLate,
    /// The plan unlocks it before the members have the new release.
    UnlockedEarly,
    /// The core does not wait for standbys.
    StandbysIgnored,
    /// The core treats a migration that spans a failover like any other.
    FailoverTrusted,
    /// The core does not put back a lockout that a failover has lifted.
    LockoutForgotten,
    /// An automatic rollback counts writes only if users were admitted.
    WorkersUncounted,
    /// The policy waits for a silent agent, however harmless its member is.
    AbsentAwaited,
    /// The adapter reads the baseline of its write count after the unlock.
    BaselineLate,
    /// The adapter takes it that nobody writes during the lockout.
    AdmittedUnwatched,
    /// The core lets an automatic rollback lose whatever has no place in the old schema.
    ConsentAssumed,
    /// The core does not tell the restore to keep later writes, although the preview has promised it.
    CarryForgotten,
    /// The status forgets that members were taken out, and so says that users are served.
    FalselyServed,
    /// The command exits at a halt that ends by itself.
    ExitsEarly,
}

impl Planted {
    pub fn as_str(self) -> &'static str {
        self.into()
    }

    /// Where it is looked for: in the light tier, which is cheap, if it was seen to be caught there.
    pub const fn tier(self) -> Tier {
        match self {
            Planted::LockoutLeavesClients
            | Planted::ApplyDrifts
            | Planted::SyncLies
            | Planted::JournalRots
            | Planted::OldToken => Tier::Whole,
            _ => Tier::Light,
        }
    }

    /// In whose seeds it is looked for.
    pub const fn story(self) -> Story {
        match self {
            Planted::FloorIgnored => Story::Restart,
            Planted::HopTooFar => Story::Ladder,
            Planted::TwinPasses => Story::Twin,
            Planted::RestoreMixes | Planted::TakeTouched => Story::Restore,
            Planted::LeftOutRuns => Story::LeftOut,
            Planted::ProofUnread => Story::Product(Product::Alfresco),
            Planted::StayUntold => Story::Stay,
            Planted::AbsentAwaited => Story::Alone,
            Planted::WorkersUncounted
            | Planted::BaselineLate
            | Planted::AdmittedUnwatched
            | Planted::ExitsEarly
            | Planted::ConsentAssumed => Story::Unattended,
            Planted::CarryForgotten => Story::Rollback,
            Planted::StandbysIgnored | Planted::FailoverTrusted | Planted::LockoutForgotten => {
                Story::Failover
            }
            _ => Story::Upgrade,
        }
    }

    pub fn parse(word: &str) -> Option<Self> {
        Self::VARIANTS.iter().copied().find(|planted| planted.as_str() == word)
    }

    /// The invariant that must notice.
    pub const fn caught_by(self) -> Name {
        match self {
            Planted::LostIsOut => Name::LockedOut,
            Planted::CloseLeavesSessions => Name::SuccessIsProven,
            Planted::CloseResetsSchema => Name::SchemaForward,
            Planted::LockoutLeavesClients => Name::LockedOut,
            Planted::UpgradeUnsaved => Name::BackupBefore,
            Planted::StopUndrained => Name::DrainedBeforeStop,
            Planted::AdmitUnproven => Name::ProvenBeforeAdmit,
            Planted::StartTogether => Name::SerialStart,
            Planted::ApplyUnapproved => Name::OnlyApproved,
            Planted::AbortForgets => Name::ChangesReverted,
            Planted::OldToken => Name::StaleRefused,
            Planted::EveryoneExecutes => Name::OneExecutor,
            Planted::HaltAdmits => Name::HaltKeepsLockout,
            Planted::AbortGoesOn => Name::AbortIsFinal,
            Planted::PauseGoesOn => Name::AbortIsFinal,
            Planted::StartUnswitched => Name::VersionMatch,
            Planted::HaltTurnsBack => Name::NoSilentRollback,
            Planted::BelieveSilence => Name::SuccessIsProven,
            Planted::BackGoesOn => Name::GatesHold,
            Planted::ApplyDrifts => Name::SameLogSameState,
            Planted::SyncLies => Name::NoDoubleVote,
            Planted::JournalRots => Name::StaysAlive,
            Planted::CloseLowersToken => Name::TokenMonotone,
            Planted::AdoptStartsAgain => Name::OneUpgrader,
            Planted::FencingTakesStale => Name::TokenMonotone,
            Planted::AuditSkips => Name::AuditComplete,
            Planted::RestoreMixes => Name::OneSet,
            Planted::UnknownClientPasses => Name::NobodyForgotten,
            Planted::FloorIgnored => Name::CapacityFloor,
            Planted::HopTooFar => Name::HopLimit,
            Planted::TwinPasses => Name::OneGroup,
            Planted::LockedLate | Planted::UnlockedEarly => Name::LockedOut,
            Planted::VersionOutweighs | Planted::NoRecheck => Name::SuccessIsProven,
            Planted::TakeTouched => Name::DestructiveOnce,
            Planted::SettingUnread => Name::ReplicationOff,
            Planted::LeftOutRuns => Name::VersionMatch,
            Planted::ProofUnread => Name::BackupBefore,
            Planted::StayUntold => Name::ChangesReverted,
            Planted::AbsentAwaited => Name::ServedAgain,
            Planted::FalselyServed | Planted::ExitsEarly => Name::ClosingIsTrue,
            Planted::WorkersUncounted
            | Planted::BaselineLate
            | Planted::AdmittedUnwatched
            | Planted::ConsentAssumed
            | Planted::CarryForgotten => Name::NoWriteLost,
            Planted::StandbysIgnored | Planted::FailoverTrusted | Planted::LockoutForgotten => {
                Name::SurvivesFailover
            }
        }
    }
}

/// Changes the state from which a status is made.
pub fn mislead_status(state: &mut Arc<State>) {
    if is(Planted::FalselyServed)
        && let Some(rollout) = &mut Arc::make_mut(state).rollout
    {
        for step in rollout.plan.every_step() {
            if matches!(step.action.kind(), ActionKind::Drain | ActionKind::StopService) {
                rollout
                    .steps
                    .entry(step.id)
                    .and_modify(|record| (record.phase, record.attempt.0) = (StepPhase::Pending, 0));
            }
        }
    }
}

pub const fn can_plant() -> bool {
    cfg!(feature = "plant")
}

#[cfg(feature = "plant")]
mod planting {
    use super::{Planted, machine::InMachine};
    use std::rc::Rc;

    thread_local! {
        static PLANTED: std::cell::Cell<Option<Planted>> = const { std::cell::Cell::new(None) };
    }

    /// Plants a bug in everything this thread runs from here on; `None` removes it.
    pub fn plant(planted: Option<Planted>) {
        PLANTED.set(planted);
        lockkeeper_core::rollout::plant::plant(planted.map(|planted| Rc::new(InMachine::new(planted)) as _));
        let in_agent = planted.filter(|planted| *planted == Planted::BelieveSilence);
        lockkeeper_agent::plant::plant(in_agent.map(|_| lockkeeper_agent::plant::Plant::BelieveSilence));
    }

    pub fn is(planted: Planted) -> bool {
        PLANTED.get() == Some(planted)
    }
}

#[cfg(not(feature = "plant"))]
mod planting {
    use super::Planted;

    /// Nothing can be planted in this build; see [`super::can_plant`].
    pub const fn plant(_: Option<Planted>) {}

    /// Nothing is planted in this build.
    pub const fn is(_: Planted) -> bool {
        false
    }
}

pub use planting::{is, plant};
