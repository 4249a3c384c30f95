//! The stages of the restore: the rollback after the point of no return.
//!
//! Its order is fixed and no profile can change it: everybody is taken out and stopped, it is verified that nobody
//! writes, clients are locked out, and only then the restored database takes the place of the failed one. What follows
//! is the profile's own `[[undo]]`: the database is unlocked, the old release is started, checked and admitted. Its
//! `[[restore]]` runs before the backup is restored: tools of the new release know the schema that it brought.

use super::{
    Plan,
    action::ActionKind,
    step::{Step, Target},
};
use crate::{
    ids::DatabaseName,
    profile::{
        Profile,
        model::{On, Stage, StepTemplate, Wait},
    },
};

/// The stages; none when the profile upgrades no database, because then nothing is irreversible.
pub(super) fn stages(profile: &Profile) -> Vec<Stage> {
    let upgrades = profile.steps_of(ActionKind::UpgradeDatabase).next().is_some();
    if !upgrades {
        return Vec::new();
    }
    let of = |kind: ActionKind| profile.steps_of(kind).map(plain).collect::<Vec<_>>();
    // What members share may have been reverted already, and no database is restored while any is replicated.
    let (shared, own): (Vec<_>, Vec<_>) =
        of(ActionKind::ChangeSetting).into_iter().partition(|step| step.on == On::Database);
    // What the way forward reverts on a member was changed for the time of an outage, and this is one more. What it keeps
    // belongs to the new release.
    let for_a_time =
        |step: &StepTemplate| profile.steps_of(ActionKind::RestoreSetting).any(|back| back.with == step.with);
    let mut stop: Vec<_> = own.into_iter().filter(for_a_time).collect();
    stop.extend(of(ActionKind::StopService));
    let mut database = of(ActionKind::ProveNoWriters);
    database.extend(of(ActionKind::LockOut));
    database.push(StepTemplate::new(ActionKind::RestoreDatabase, On::Database));
    let out = [
        Stage::new("take everybody out", Wait::All, of(ActionKind::Drain)),
        Stage::new("stop everybody", Wait::Own, stop),
    ];
    let back = [
        Stage::new("change what is shared", Wait::All, shared),
        Stage::new("restore the set", Wait::All, database),
        Stage::new("switch back", Wait::All, of(ActionKind::SwitchRelease)),
    ];
    let made = out.into_iter().chain(profile.restore.iter().cloned()).chain(back);
    made.filter(|stage| !stage.steps.is_empty()).chain(profile.undo.iter().cloned()).collect()
}

impl Plan {
    /// The steps that restore one database's backup, in their order. They leave out the unlock that follows them, so they
    /// can run between two migration attempts.
    pub fn set_back(&self, database: &DatabaseName) -> impl Iterator<Item = &Step> {
        let belongs = |kind: ActionKind| {
            matches!(kind, ActionKind::ProveNoWriters | ActionKind::LockOut | ActionKind::RestoreDatabase)
        };
        let target = Target::Database(database.clone());
        self.restore.iter().filter(move |step| step.target == target && belongs(step.action.kind()))
    }
}

/// A step of the way forward, done once more: with its limits, without what is said about undoing it.
fn plain(step: &StepTemplate) -> StepTemplate {
    StepTemplate { undo: String::new(), ..step.clone() }
}
