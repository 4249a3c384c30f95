//! The backup of an upgrade: the method that `backup_method = "auto"` comes to, and how long it will take.

use super::{BackupChoice, FRESH, Trial, TrialHistory, TrialPart, TrialWay, size, steps_for, utc};
use crate::{
    ids::DatabaseName,
    plan::{ActionKind, Plan, Target},
    spec::WayBack,
    time::Millis,
};

/// Bytes that a server's disk is taken to copy: 200 MB/s.
const COPIED_IN_A_MILLISECOND: u64 = 200_000;

/// What the server's copy and its verification each take for an empty database.
const LEAST: Millis = Millis(500);

/// Above this size, a dump and its test restore use up much of the time that held requests can wait.
const SLOW_DUMP: u64 = 100_000_000;

fn copy_time(bytes: u64) -> Millis {
    Millis(LEAST.0 + bytes / COPIED_IN_A_MILLISECOND)
}

/// What a database of this size that is dumped would gain, if its server can copy it. None if that is little.
pub fn faster_backup(bytes: u64) -> Option<String> {
    (bytes > SLOW_DUMP).then(|| {
        format!(
            "during the outage its {} are dumped, restored and compared; with backup_method = \"auto\" the server would \
             copy them in about {} s",
            size(bytes),
            copy_time(bytes).0.div_ceil(1_000)
        )
    })
}

/// The last trial of this upgrade that has verified a backup, whatever came of its migration.
fn deciding<'t>(
    plan: &Plan,
    trials: &'t TrialHistory,
    database: &DatabaseName,
) -> Option<(&'t Trial, &'t BackupChoice)> {
    let way = TrialWay::of(plan);
    let is_fresh = |trial: &Trial| {
        trial.end.as_ref().is_some_and(|end| plan.observed.0.saturating_sub(end.at.0) < FRESH.0)
    };
    let alike =
        trials.iter().filter(|(name, trial)| *name == database && trial.way == way && is_fresh(trial));
    alike.filter_map(|(_, trial)| Some((trial, trial.report.backup.as_ref()?))).last()
}

/// Replaces each `auto` in the plan with a method. Returns which, why, and what the loss of the server's disk would cost.
pub(in crate::plan) fn choose(plan: &mut Plan, trials: &TrialHistory) -> Vec<String> {
    let mut lines = Vec::new();
    let automatic = plan.targets.databases.iter().filter(|(_, spec)| spec.way_back == WayBack::Auto);
    for database in Vec::from_iter(automatic.map(|(name, _)| name.clone())) {
        let by_dump = |reason: &str| {
            let risk = "if the server's disk is lost after the backup, the dump has all that was written before the outage";
            (WayBack::Dump, [format!("a dump during the outage, because {reason}"), risk.to_owned()])
        };
        let (method, told) = match deciding(plan, trials, &database) {
            None => by_dump("no trial has shown that the server can copy it"),
            Some((_, BackupChoice::Dump { reason })) => by_dump(reason),
            Some((trial, BackupChoice::Copy { dump })) => {
                let dumped = [TrialPart::Backup, TrialPart::ProveBackup]
                    .iter()
                    .filter_map(|part| trial.took.get(part));
                let why = format!(
                    "the server's own copy; a verified dump would take {} of the outage",
                    Millis(dumped.map(|took| took.0).sum())
                );
                let risk = format!(
                    "if the server's disk is lost before, during or after the outage, the copy is lost too. What is left \
                     is the trial's verified dump, {dump} on {}, without all that was written since {}",
                    trial.on,
                    utc(trial.began)
                );
                estimate_copy(plan, &database, trial.bytes);
                (WayBack::Copy, [why, risk])
            }
        };
        let target = Target::Database(database.clone());
        if plan.steps.iter().any(|step| step.action.kind() == ActionKind::Backup && step.target == target) {
            lines.extend(told.map(|line| format!("{database}: {line}")));
        }
        plan.targets.databases.entry(database).and_modify(|spec| spec.way_back = method);
    }
    lines
}

/// No trial can time the server's copy, because that needs the database for itself.
pub(super) fn estimate_copy(plan: &mut Plan, database: &DatabaseName, bytes: u64) {
    for (part, time) in [(TrialPart::Backup, copy_time(bytes)), (TrialPart::ProveBackup, LEAST)] {
        steps_for(plan, database, part).into_iter().for_each(|step| step.estimate = time);
    }
}
