//! Where the database lockout begins and ends.
//!
//! Stopping the members does not stop their cron jobs and timers. So the planner locks the database before the backup and unlocks
//! it when every member has the new release, wherever the profile lists the two steps. It moves them past its own kinds of step
//! only: a command of the profile may need the application's login.

use super::{Plan, Step, action::ActionKind};
use crate::{
    fault::{Fault, FaultCode},
    profile::{
        model::{Stage, Wait},
        resolve::TemplateScope,
    },
};
use serde::{Deserialize, Serialize};

/// The input of a check for writers that the lockout follows. One reading is enough there: the lockout looks again, and then keeps
/// out whoever connects only now and then.
pub const LOCKOUT_FOLLOWS: &str = "lockout.follows";

/// Whether a step gets [`LOCKOUT_FOLLOWS`].
pub(crate) fn follows(plan: &Plan, step: &Step) -> bool {
    let mut later = plan.steps.iter().filter(|other| other.id > step.id && other.target == step.target);
    step.action.kind() == ActionKind::ProveNoWriters
        && later.next().is_some_and(|next| next.action.kind() == ActionKind::LockOut)
}

/// When a plan leaves the database open to the old release.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LockoutGaps {
    /// While it is backed up.
    pub during_backup: bool,
    /// After the migration, while a member still has the old release.
    pub before_switch: bool,
}

impl LockoutGaps {
    pub fn of(plan: &Plan) -> Self {
        let ids = |kind| {
            plan.steps.iter().filter(move |step| step.action.kind() == kind).map(|step: &Step| step.id)
        };
        let before = |one: Option<_>, other| one.zip(other).is_some_and(|(one, other)| one < other);
        Self {
            during_backup: before(ids(ActionKind::Backup).min(), ids(ActionKind::LockOut).min()),
            before_switch: before(ids(ActionKind::Unlock).min(), ids(ActionKind::SwitchRelease).max()),
        }
    }

    pub(super) fn warnings(self) -> impl Iterator<Item = Fault> {
        let all = [
            (self.during_backup, "during its backup", "put lock-database before backup"),
            (
                self.before_switch,
                "before all members have the new release",
                "put unlock-database after switch-release",
            ),
        ];
        all.into_iter().filter(|(open, ..)| *open).map(|(_, when, order)| {
            Fault::new(FaultCode::LockoutGap, format!("clients can connect to the database {when}"))
                .help(format!("switch off the application's cron jobs and timers, or {order} in the profile"))
        })
    }
}

/// The stages with the lockout as long as it can be. An amended plan has the steps of the first one, so its gaps are `kept`.
pub(super) fn widened(mut stages: Vec<Stage>, scope: TemplateScope<'_>, kept: LockoutGaps) -> Vec<Stage> {
    if let Some((backup, lock)) = late_lock(&places(&stages, scope)).filter(|_| !kept.during_backup) {
        let step = stages[lock.stage].steps.remove(lock.step);
        stages[backup.stage].steps.insert(backup.step, step);
    }
    if let Some((unlock, switch)) = early_unlock(&places(&stages, scope)).filter(|_| !kept.before_switch) {
        let step = stages[unlock.stage].steps.remove(unlock.step);
        let unlocking = Stage { wait: Wait::All, steps: vec![step], ..stages[unlock.stage].clone() };
        let switching = &mut stages[switch.stage];
        // Also without steps: it makes all that follows wait for the unlocking.
        let rest =
            Stage { wait: Wait::All, steps: switching.steps.split_off(switch.step + 1), ..switching.clone() };
        *switching = Stage::new(&rest.name, Wait::All, std::mem::take(&mut switching.steps));
        stages.splice(switch.stage + 1..switch.stage + 1, [unlocking, rest]);
    }
    stages
}

/// Where a step that applies stands in the stages.
#[derive(Clone, Copy)]
struct Place {
    stage: usize,
    step: usize,
    kind: ActionKind,
}

fn places(stages: &[Stage], scope: TemplateScope<'_>) -> Vec<Place> {
    let all = stages.iter().enumerate().flat_map(|(stage, Stage { steps, .. })| {
        let applying = steps.iter().enumerate().filter(move |(_, template)| scope.holds(&template.when));
        applying.map(move |(step, template)| Place { stage, step, kind: template.kind })
    });
    all.collect()
}

/// The backup, and a lockout behind it that can go before it.
fn late_lock(places: &[Place]) -> Option<(Place, Place)> {
    use ActionKind::{Backup, CopyFiles, LockOut, ProveBackup, ProveNoWriters};
    let mut rest = places.iter().copied();
    let backup = rest.find(|place| place.kind == Backup)?;
    let next = rest.find(|place| !matches!(place.kind, Backup | ProveBackup | ProveNoWriters | CopyFiles))?;
    (next.kind == LockOut).then_some((backup, next))
}

/// The unlocking, and the last of the switches that follow it directly.
fn early_unlock(places: &[Place]) -> Option<(Place, Place)> {
    let mut rest = places.iter().copied();
    let unlock = rest.find(|place| place.kind == ActionKind::Unlock)?;
    Some((unlock, rest.take_while(|place| place.kind == ActionKind::SwitchRelease).last()?))
}
