//! The key under which a step records or reverts a temporary change, and in which directions.

use super::{Expansion, Frame};
use crate::{
    ids::MemberName,
    plan::{Action, ActionKind, ChangeKey, Direction, Target},
    profile::{
        Profile,
        model::{StepTemplate, With},
    },
};

/// Whether a step belongs in a direction. What is changed only when the database is upgraded is reverted by the restore: an
/// abort before the point of no return finds it as it was.
pub(super) fn belongs(step: &StepTemplate, way: Direction, profile: &Profile) -> bool {
    let With::Setting(name) = &step.with else { return true };
    let steps = profile.stages.iter().flat_map(|stage| &stage.steps);
    let changes = |s: &StepTemplate| {
        s.kind == ActionKind::ChangeSetting && matches!(&s.with, With::Setting(changed) if changed == name)
    };
    way != Direction::Undo || steps.take_while(|s| s.kind != ActionKind::UpgradeDatabase).any(changes)
}

/// The temporary change that an action on a member or a database makes, and the one that it reverts. Those on balancers
/// depend on how their server was found.
pub(super) fn keys(action: &Action, target: &Target) -> (Option<ChangeKey>, Option<ChangeKey>) {
    let key = |what: &str| {
        let place = match target {
            Target::Member(member) | Target::Balancer(_, member) => member.as_str(),
            Target::Database(database) => database.as_str(),
            Target::Maintenance(balancer) => balancer.as_str(),
        };
        Some(ChangeKey(format!("{place}/{what}")))
    };
    match action {
        Action::StopService(_) => (key("service"), None),
        Action::StartService(_) => (None, key("service")),
        Action::LockOut(_) => (key("door"), None),
        Action::Unlock(_) => (None, key("door")),
        Action::ChangeSetting(setting) => (key(setting.name.as_str()), None),
        Action::RestoreSetting(setting) | Action::KeepSetting(setting) => (None, key(setting.name.as_str())),
        _ => (None, None),
    }
}

impl Expansion<'_> {
    /// The change that must still be unreverted for a rollback step to run, if that is not the one that the step reverts.
    pub(super) fn while_changed(
        &self,
        frame: &Frame<'_>,
        target: &Target,
        member: Option<&MemberName>,
    ) -> Option<ChangeKey> {
        let prepares = matches!(frame.template.kind, ActionKind::Prove | ActionKind::Run);
        let Some(member) = member else {
            // At a database it is done during the lockout.
            let Target::Database(database) = target else { return None };
            return (frame.way == Direction::Undo && prepares).then(|| ChangeKey(format!("{database}/door")));
        };
        if self.rolls_back(frame) {
            // Changed from before a member is stopped until after its health check: its place in its first balancer.
            let mut balancers = self.input.cluster.balancers.iter();
            return balancers
                .find(|(_, spec)| spec.servers.contains_key(member))
                .map(|(name, _)| ChangeKey(format!("{name}/{member}")))
                .or_else(|| Some(ChangeKey(format!("{member}/service"))));
        }
        // What stands beside a start prepares it, and is taken with it.
        let starts = frame.stage.steps.iter().any(|step| step.kind == ActionKind::StartService);
        (frame.way == Direction::Undo && prepares && starts).then(|| ChangeKey(format!("{member}/service")))
    }
}
