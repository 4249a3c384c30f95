//! Nobody who may work a shared target is heard of; and else who works it.

use super::worker::Nobody;
use crate::{
    ids::{DatabaseName, MemberName},
    plan::{Action, SharedTarget, Step},
    rollout::{apply::upgrade_step, command::Command, next::Facts, state::Rollout, word::Word},
    spec::BackupMethod,
};

/// Hands a step to the executor of its target, or first the target to who should do the step. That is not `never`,
/// unless the plan has no other agent for the target.
pub(super) fn assign(
    rollout: &Rollout,
    facts: &Facts,
    step: &Step,
    never: Option<&MemberName>,
) -> Result<Command, Nobody> {
    let Some(target) = step.target.shared() else {
        return Err((Word::BadPlan, format!("step {} has no shared target", step.id)));
    };
    let never = never.filter(|member| !rollout.plan.policy.is_sole_agent(&target, member));
    match for_step(rollout, facts, step, &target, never) {
        Some(member) if rollout.executors.get(&target) == Some(&member) => {
            Ok(Command::Assign { rollout: rollout.id, step: step.id, member })
        }
        Some(member) => Ok(Command::SetExecutor { rollout: rollout.id, target, member }),
        None => Err((Word::NoExecutor, format!("no agent that can manage {target} is reachable"))),
    }
}

/// The agent that should do a step at a shared target. A backup set is read by who keeps it; another may try while that one is not
/// heard of, as the directory may be shared. A backup of files is taken on the server's host. For all else the present executor stays as long as it is heard of and has what the
/// step needs.
fn for_step(
    rollout: &Rollout,
    facts: &Facts,
    step: &Step,
    target: &SharedTarget,
    never: Option<&MemberName>,
) -> Option<MemberName> {
    let (_, candidates) = rollout.plan.policy.executors.iter().find(|(of, _)| of == target)?;
    let named = |m: &&MemberName| candidates.contains(m) && !rollout.excluded.has(m);
    // A witness has no release and no shared files. Where nobody else is named, people have seen to that.
    let has_files = |m: &MemberName| rollout.plan.bound.members.contains_key(m);
    let by_member = needs_files(step) && candidates.iter().filter(named).any(has_files);
    let may = |m: &MemberName| Some(m) != never && (has_files(m) || !by_member);
    let keeper = match &step.action {
        Action::Backup(set) => {
            match rollout.plan.targets.databases.get(&set.database).map(|spec| &spec.backup_method) {
                Some(BackupMethod::Tablespaces { on, .. }) => Some(on).filter(named),
                _ => None,
            }
        }
        Action::ProveBackup(set) | Action::RestoreDatabase(set) => {
            rollout.keeper(&set.database).filter(named)
        }
        // The record of what the migration has changed is kept with the backup.
        Action::Unlock(unlock) if rollout.is_to_record(&unlock.database) => {
            rollout.keeper(&unlock.database).filter(named)
        }
        _ => None,
    };
    let mut first = keeper.into_iter().chain(rollout.executors.get(target));
    let found = first.find(|m| may(m) && facts.is_alive(m, rollout)).cloned();
    // The only member left to migrate does this as well: its election hands the lockout to another agent.
    let alone =
        || candidates.iter().filter(named).find(|m| by_member && may(m) && facts.is_alive(m, rollout));
    // Whoever keeps the backup does not migrate, and the member of the trial should.
    let was_tried = |m: &MemberName| matches!(target, SharedTarget::Database(d) if rollout.trials.get(d).is_some_and(|trial| trial.on == *m));
    let untried = || candidate(rollout, facts, target, |m| may(m) && !was_tried(m));
    found.or_else(untried).or_else(|| candidate(rollout, facts, target, may)).or_else(|| alone().cloned())
}

/// Whether a step at a database works with what lies on members. A command that only looks is asked of what is changed for all of
/// them, at the place where that is done.
fn needs_files(step: &Step) -> bool {
    match &step.action {
        Action::Run(run) => !run.only_looks(),
        Action::CopyFiles(_) => true,
        _ => false,
    }
}

/// The agent that should work a shared target: the first candidate that is heard of, that `may`, and that is not the only one
/// who could upgrade the database.
pub(super) fn candidate(
    rollout: &Rollout,
    facts: &Facts,
    target: &SharedTarget,
    may: impl Fn(&MemberName) -> bool,
) -> Option<MemberName> {
    let (_, candidates) = rollout.plan.policy.executors.iter().find(|(t, _)| t == target)?;
    let only_upgrader = match target {
        SharedTarget::Balancer(_) => None,
        SharedTarget::Database(d) => {
            only_upgrader(rollout, d).filter(|m| !rollout.plan.policy.is_sole_agent(target, m))
        }
    };
    candidates
        .iter()
        .filter(|m| facts.is_alive(m, rollout) && !rollout.excluded.has(m))
        .find(|m| may(m) && Some(*m) != only_upgrader)
        .cloned()
}

/// The one member that could still upgrade a database, if there is only one and it is still to be upgraded.
fn only_upgrader<'a>(rollout: &'a Rollout, database: &DatabaseName) -> Option<&'a MemberName> {
    if upgrade_step(rollout, database).is_none_or(|step| rollout.is_settled(step.id)) {
        return None;
    }
    let mut left = rollout.plan.policy.upgraders.get(database)?.iter().filter(|m| !rollout.excluded.has(m));
    left.next().filter(|_| left.next().is_none())
}
