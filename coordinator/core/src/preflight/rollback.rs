//! Whether a rollback may begin. It stops members that may be serving, so all that it needs afterwards must be there before.

use super::{Finding, FindingVerdict, foreign_locks};
use crate::{
    cluster::{BackupMethod, ClusterSpec, DatabaseSpec},
    fault::{Fault, FaultCode},
    identity::Actor,
    ids::DatabaseName,
    observe::Looks,
    plan::{self, Action, Plan, Step},
    profile::Profile,
    rollout::{
        Command, Rollout, State,
        apply::dry_run,
        rollback::{Method, candidate},
    },
    version::Version,
    view::rollback::{RollbackView, ShownLoss},
};
use std::collections::BTreeMap;

pub const NOT_READY: &str = "LK3045";

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("nothing was changed, because the rollback would fail: {}. Fix that, or add --anyway", .0.join("; "))]
pub struct NotReady(pub Vec<String>);

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("nothing was changed, because the rollback would now lose more than its preview showed: {}", .0.join(", "))]
pub struct LosesMore(pub Vec<String>);

/// The rollout whose hosts have to be asked before `command` is proposed. None if the command takes nothing back, or if the log
/// will reject it whatever they say.
pub fn subject<'a>(state: &'a State, actor: &Actor, command: &Command) -> Option<&'a Rollout> {
    let rollout = if let Command::Rollback { rollout: id, .. }
    | Command::RollbackAccepting { rollout: id, .. } = command
    {
        state.rollout.iter().chain(state.history.iter().map(AsRef::as_ref)).find(|known| known.id == *id)
    } else {
        candidate(state, None).ok().filter(|_| matches!(command, Command::Restore { .. }))
    };
    rollout.filter(|_| dry_run(state, actor, command).is_ok())
}

pub fn may_begin(preview: &RollbackView) -> Result<(), NotReady> {
    if preview.problems.is_empty() { Ok(()) } else { Err(NotReady(preview.problems.clone())) }
}

/// Whether a confirmation of `shown` still covers what a fresh preview has found.
pub fn is_confirmed(shown: &ShownLoss, preview: &RollbackView) -> Result<(), LosesMore> {
    let more = preview.loss.as_ref().map(|now| shown.exceeded_by(now)).unwrap_or_default();
    if more.is_empty() { Ok(()) } else { Err(LosesMore(more)) }
}

/// What speaks against a rollback that no operator has seen the preview of. Writes that it could not keep do, also if they cannot be
/// counted. So do files of unknown fate, if users may have written them. `unused`: the new release has given nobody a good answer.
pub fn obstacle(preview: &RollbackView, unused: bool) -> Option<String> {
    let rows = preview.backups.iter().find_map(|(database, backup)| match backup.lost.rows {
        Some(0) => None,
        _ if unused && backup.lost.all_exempt => None,
        _ if let Some(report) = &backup.carry => Some(format!(
            "the old schema of database {database} has no place for {}",
            report.losses().replace(char::is_control, "?")
        )),
        _ if let Some(why) = &backup.carry_unknown => {
            Some(format!("later writes to database {database} may be lost: {why}"))
        }
        Some(1) => Some(format!("1 row was written to database {database} since it was unlocked")),
        Some(rows) => Some(format!("{rows} rows were written to database {database} since it was unlocked")),
        None => Some(format!(
            "database {database} has changed since it was unlocked, or its writes cannot be counted"
        )),
    });
    let files = || {
        preview.files.iter().find_map(|(member, files)| {
            let unknown = files.unknown.first().filter(|_| preview.method == Method::SwitchBack || !unused);
            match (files.set_aside.first(), unknown) {
                (Some(path), _) => {
                    Some(format!("the old release would not see changes to {path} on {member}"))
                }
                (None, Some(why)) => {
                    Some(format!("it is not known what becomes of the files on {member}: {why}"))
                }
                (None, None) => None,
            }
        })
    };
    preview.problems.first().cloned().or(rows).or_else(files)
}

/// The warnings of a plan whose automatic rollback has limits on this site.
pub(super) fn limits_of_plan(plan: &Plan, looks: &Looks) -> Vec<Fault> {
    if plan.policy.on_failure.is_halt() || plan.restore.is_empty() {
        return Vec::new();
    }
    let limits = limits(&plan.targets.databases, &plan.steps, looks).into_iter();
    limits.map(|(_, text)| Fault::new(FaultCode::RollbackLimited, text).help(LIMIT_REMEDY)).collect()
}

/// The same for `check`, about any offline upgrade.
pub fn limits_of_site(spec: &ClusterSpec, profile: &Profile, looks: &Looks) -> Vec<Finding> {
    let (false, Ok(from), Ok(to)) = (spec.policy.on_failure.is_halt(), Version::new("1"), Version::new("2"))
    else {
        return Vec::new();
    };
    let [steps, ..] = plan::sketch(profile, spec, &from, &to);
    let warning = |(name, text): (&DatabaseName, String)| {
        Finding::new(
            name.as_str(),
            FindingVerdict::Warning,
            FaultCode::RollbackLimited.to_string(),
            text,
            LIMIT_REMEDY,
        )
    };
    limits(&spec.databases, &steps, looks).into_iter().map(warning).collect()
}

const LIMIT_REMEDY: &str = "have an operator on call, or remove the cause: lockkeeper explain LK2033";

fn limits<'a>(
    databases: &'a BTreeMap<DatabaseName, DatabaseSpec>,
    steps: &[Step],
    looks: &Looks,
) -> Vec<(&'a DatabaseName, String)> {
    let mut all = Vec::new();
    for (name, spec) in databases {
        let halts = |after: &str, why: &str| {
            format!("after the {after}, database {name} cannot be rolled back automatically: {why}")
        };
        let seen = foreign_locks(looks, name).and_then(Result::ok);
        let uncounted = seen.and_then(|seen| seen.uncounted.as_ref()).map(|why| halts("unlock", why));
        let unwatched = seen.filter(|seen| !seen.unwatched.is_empty()).map(|seen| {
            let why = format!("Lockkeeper cannot see whether {} write during the migration", seen.unwatched.join(", "));
            if spec.backup_method == BackupMethod::Snapshot {
                return halts("start of the migration", &format!("the snapshot overwrites it, and {why}"));
            }
            format!(
                "{why} of {name}. If it sees a session of theirs, a failed upgrade halts. Otherwise it rolls back, \
                 and anything they wrote is only in the failed database, which is kept"
            )
        });
        let copied = steps.iter().find_map(|step| match &step.action {
            Action::CopyFiles(copy) if copy.database == *name => {
                Some(halts("unlock", "writes to the copy of its shared files are not counted"))
            }
            _ => None,
        });
        let discards = seen.and_then(|seen| seen.cannot_carry.as_ref()).map(|why| {
            format!("a rollback of database {name} cannot keep later writes, so any write prevents an automatic one: {why}")
        });
        all.extend([uncounted, unwatched, copied, discards].into_iter().flatten().map(|text| (name, text)));
    }
    all
}
