//! The backup of an upgrade: the method that `backup_method = "auto"` comes to, and how long it will take.

use super::{
    BackupChoice, CopiedTables, FRESH, Trial, TrialHistory, TrialOrder, TrialPart, TrialWay, size, steps_for,
    utc,
};
use crate::{
    ids::{DatabaseName, MemberName},
    plan::{ActionKind, Plan, SharedTarget, Target},
    spec::{BackupMethod, ClusterSpec},
    time::Millis,
};

/// Bytes that a server's disk is taken to copy: 200 MB/s.
const COPIED_IN_A_MILLISECOND: u64 = 200_000;

/// What the server's copy of an empty database takes.
const LEAST: Millis = Millis(500);

/// What verifying the copy takes. It does not read every row.
const VERIFICATION: Millis = Millis(200);

/// Above this size, a dump and its test restore use up much of the time that held requests can wait.
const SLOW_DUMP: u64 = 100_000_000;

/// From this size on, a table's file is copied faster than its rows are dumped, restored and compared.
pub const LARGE_TABLE: u64 = 1 << 20;

/// What MariaDB takes to dump and create an empty table, and again to compare it.
const EACH_TABLE: Millis = Millis(10);

/// What PostgreSQL takes to copy the files of an empty table and its indexes.
const EACH_COPIED_TABLE: Millis = Millis(2);

impl TrialOrder {
    /// The plan has a method for each backup that `cluster` leaves open. The trial finds out again which one serves, and is told
    /// of the `copier`: an executor that can copy the files of a database's server.
    pub fn reopen_backup_methods(
        &mut self,
        cluster: &ClusterSpec,
        copier: impl Fn(&DatabaseName) -> Option<MemberName>,
    ) {
        for (name, spec) in &mut self.targets.databases {
            if cluster.databases.get(name).is_some_and(|spec| spec.backup_method == BackupMethod::Auto) {
                spec.backup_method = copier(name).map_or(BackupMethod::Auto, |on| {
                    BackupMethod::Tablespaces { on, from_bytes: LARGE_TABLE }
                });
            }
        }
    }
}

fn copy_time(bytes: u64) -> Millis {
    Millis(LEAST.0 + bytes / COPIED_IN_A_MILLISECOND)
}

/// What the trial's dump and its verification took.
fn dump_time(trial: &Trial) -> Millis {
    let took = [TrialPart::Backup, TrialPart::ProveBackup].iter().filter_map(|part| trial.took.get(part));
    Millis(took.map(|took| took.0).sum())
}

fn for_tables(trial: &Trial, each: Millis) -> u64 {
    trial.report.tables.unwrap_or(0).saturating_mul(each.0)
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
    let automatic =
        plan.targets.databases.iter().filter(|(_, spec)| spec.backup_method == BackupMethod::Auto);
    for database in Vec::from_iter(automatic.map(|(name, _)| name.clone())) {
        let by_dump = |reason: &str| {
            let risk = "if the server's disk is lost after the backup, the dump has all that was written before the outage";
            (BackupMethod::Dump, [format!("a dump during the outage, because {reason}"), risk.to_owned()])
        };
        let (method, told) = match deciding(plan, trials, &database) {
            None => by_dump("no trial has shown that the server can copy it"),
            Some((_, BackupChoice::Dump { reason })) => by_dump(reason),
            Some((trial, BackupChoice::Copy { dump })) => {
                estimate_copy(plan, &database, trial);
                (BackupMethod::Copy, on_server("the server's own copy", trial, dump))
            }
            Some((_, BackupChoice::Tablespaces { tables, .. }))
                if !is_executor(plan, &database, &tables.on) =>
            {
                by_dump(&format!(
                    "{}, which can copy the server's files, does not manage it in this plan",
                    tables.on
                ))
            }
            Some((trial, BackupChoice::Tablespaces { dump, tables })) => {
                estimate_tablespaces(plan, &database, trial, tables);
                let CopiedTables { on, copied, dumped, .. } = tables;
                let how = format!(
                    "a copy on the server, for which {on} copies {} of files and dumps the other {}",
                    size(*copied),
                    size(*dumped)
                );
                (
                    BackupMethod::Tablespaces { on: on.clone(), from_bytes: LARGE_TABLE },
                    on_server(&how, trial, dump),
                )
            }
        };
        let target = Target::Database(database.clone());
        if plan.steps.iter().any(|step| step.action.kind() == ActionKind::Backup && step.target == target) {
            lines.extend(told.map(|line| format!("{database}: {line}")));
        }
        plan.targets.databases.entry(database).and_modify(|spec| spec.backup_method = method);
    }
    lines
}

fn is_executor(plan: &Plan, database: &DatabaseName, member: &MemberName) -> bool {
    let target = SharedTarget::Database(database.clone());
    plan.policy.executors.iter().any(|(of, all)| *of == target && all.contains(member))
}

/// Why a backup is kept on the server, and what that risks.
fn on_server(how: &str, trial: &Trial, dump: &str) -> [String; 2] {
    [
        format!("{how}; a verified dump would take {} of the outage", dump_time(trial)),
        format!(
            "after the outage the copy is dumped and verified. If the server's disk is lost before that, the copy is \
             lost too. What is left is an earlier upgrade's dump, or the trial's: {dump} on {}, without all that was \
             written since {}",
            trial.on,
            utc(trial.began)
        ),
    ]
}

/// The tables that are still dumped take their share of what the trial has measured. They are restored within the backup's step.
pub(super) fn estimate_tablespaces(
    plan: &mut Plan,
    database: &DatabaseName,
    trial: &Trial,
    tables: &CopiedTables,
) {
    let parts = [TrialPart::Backup, TrialPart::ProveBackup];
    let whole = dump_time(trial).0;
    let share = whole.saturating_mul(tables.dumped.min(trial.bytes) / 1_000) / (trial.bytes / 1_000).max(1);
    let each = for_tables(trial, EACH_TABLE);
    for (part, time) in
        parts.into_iter().zip([copy_time(tables.copied).0.saturating_add(share), VERIFICATION.0])
    {
        steps_for(plan, database, part)
            .into_iter()
            .for_each(|step| step.estimate = Millis(time.saturating_add(each)));
    }
}

/// No trial can time the server's copy, because that needs the database for itself.
pub(super) fn estimate_copy(plan: &mut Plan, database: &DatabaseName, trial: &Trial) {
    let copy = Millis(copy_time(trial.bytes).0.saturating_add(for_tables(trial, EACH_COPIED_TABLE)));
    for (part, time) in [(TrialPart::Backup, copy), (TrialPart::ProveBackup, VERIFICATION)] {
        steps_for(plan, database, part).into_iter().for_each(|step| step.estimate = time);
    }
}
