//! What `backup_method = "auto"` comes to.

use super::*;
use lockkeeper_core::{
    observe::{COPY_TABLESPACES, HostFacts, Looks, Proof, copier},
    plan::{
        Timings,
        trial::{BackupChoice, CopiedTables, LARGE_TABLE},
    },
};

/// The last upgrade took no time, which must not count for the backup: the database may have grown.
fn automatic(trials: &[Trial]) -> (Plan, PlanReport) {
    let mut spec = cluster(SAMPLE);
    spec.databases.get_mut(&main()).unwrap().backup_method = BackupMethod::Auto;
    let all = Vec::from_iter(trials.iter().cloned().map(known));
    let mut seen = observed(&spec, "20.6.1", BEFORE);
    seen.earlier = vec![Timings::new(&plan(&spec, &seen, "26.5.0").unwrap().0, |_| Some(Millis(1)))];
    seen.trials = TrialHistory::default().with(&all);
    plan(&spec, &seen, "26.5.0").unwrap_or_else(|report| panic!("{report}"))
}

fn found(verdict: TrialVerdict, ago: Millis, can_copy: Option<bool>) -> Trial {
    let mut trial = Trial { backup_method: BackupMethod::Auto, ..tried(verdict, ago) };
    trial.report.backup = can_copy.map(|can_copy| match can_copy {
        true => BackupChoice::Copy { dump: "/backups/trial-main".into() },
        false => BackupChoice::Dump { reason: "NO-RIGHT".into() },
    });
    trial
}

#[test]
fn the_last_fresh_trial_that_verified_a_dump_decides() {
    use TrialVerdict::{Open, Succeeded};
    let (now, earlier) = (Millis(1_000), Millis(900_000));
    for (trials, method) in [
        (vec![], BackupMethod::Dump),
        (vec![found(Succeeded, now, Some(true))], BackupMethod::Copy),
        (vec![found(Open, now, Some(true))], BackupMethod::Copy),
        (vec![found(Open, now, None)], BackupMethod::Dump),
        (vec![found(Succeeded, FRESH, Some(true))], BackupMethod::Dump),
        (vec![found(Succeeded, earlier, Some(true)), found(Open, now, None)], BackupMethod::Copy),
        (vec![found(Succeeded, earlier, Some(true)), found(Succeeded, now, Some(false))], BackupMethod::Dump),
        // It was made while the cluster file named the method, so no dump is kept.
        (vec![tried(Succeeded, now)], BackupMethod::Dump),
    ] {
        let (plan, report) = automatic(&trials);
        assert_eq!(plan.targets.databases[&main()].backup_method, method, "{trials:?}");
        assert_eq!(
            report.backups.concat().contains("/backups/trial-main on n2"),
            method == BackupMethod::Copy
        );
    }
}

#[test]
fn the_forecast_is_that_of_the_chosen_method() {
    let estimates = |can_copy| {
        let (plan, report) = automatic(&[found(TrialVerdict::Succeeded, Millis(1_000), Some(can_copy))]);
        assert_eq!(report.backups[0].contains("NO-RIGHT"), !can_copy);
        [ActionKind::Backup, ActionKind::ProveBackup]
            .map(|kind| plan.steps.iter().find(|step| step.action.kind() == kind).unwrap().estimate.0)
    };
    assert_eq!([estimates(false), estimates(true)], [[120_000, 240_000], [206_650, 200]]);
}

#[test]
fn many_tables_make_the_forecast_of_a_copy_longer() {
    let outage = |tables| {
        let mut trial = found(TrialVerdict::Succeeded, Millis(1_000), Some(true));
        trial.report.tables = Some(tables);
        automatic(&[trial]).1.forecast.outage.0
    };
    assert_eq!(outage(2_000) - outage(0), 4_000);
}

#[test]
fn a_later_trial_chooses_again() {
    let (plan, _) = automatic(&[found(TrialVerdict::Succeeded, Millis(1_000), Some(true))]);
    let mut spec = cluster(SAMPLE);
    for (written, tried) in
        [(BackupMethod::Auto, BackupMethod::Auto), (BackupMethod::Copy, BackupMethod::Copy)]
    {
        spec.databases.get_mut(&main()).unwrap().backup_method = written;
        let mut order = trial::order(&plan, &member("n2"), &spec.trial).unwrap();
        order.reopen_backup_methods(&spec, |_| None);
        assert_eq!(order.targets.databases[&main()].backup_method, tried);
    }
}

#[test]
fn a_trial_is_told_which_agent_has_copied_a_file_of_this_database() {
    let mut spec = cluster(SAMPLE);
    spec.databases.get_mut(&main()).unwrap().backup_method = BackupMethod::Auto;
    let look = |name: &str, subject: &str, seen: Result<String, String>| {
        let proof = Proof {
            subject: subject.into(),
            act: COPY_TABLESPACES.into(),
            seen,
            by: String::new(),
            warns: false,
        };
        (member(name), Ok(HostFacts { proofs: vec![proof], ..HostFacts::default() }))
    };
    let looks = Looks::from([
        look("n1", "other", Ok("".into())),
        look("n2", "main", Err("".into())),
        look("n3", "main", Ok("".into())),
    ]);
    let mut order = trial::order(&automatic(&[]).0, &member("n2"), &spec.trial).unwrap();
    order.reopen_backup_methods(&spec, |database| copier(&looks, database));
    assert_eq!(
        order.targets.databases[&main()].backup_method,
        BackupMethod::Tablespaces { on: member("n3"), from_bytes: LARGE_TABLE }
    );
}

#[test]
fn files_are_copied_only_by_an_executor_and_the_other_tables_take_their_share_of_the_dump() {
    let planned = |on: &str| {
        let mut trial = found(TrialVerdict::Succeeded, Millis(1_000), None);
        let tables = CopiedTables { on: member(on), copied: 2_000_000_000, dumped: trial.bytes / 100 };
        trial.report.tables = Some(50);
        trial.report.backup = Some(BackupChoice::Tablespaces { dump: "/backups/trial-main".into(), tables });
        let (plan, _) = automatic(&[trial]);
        let backup = plan.steps.iter().find(|step| step.action.kind() == ActionKind::Backup).unwrap();
        (plan.targets.databases[&main()].backup_method.clone(), backup.estimate.0)
    };
    let by_files = BackupMethod::Tablespaces { on: member("n3"), from_bytes: LARGE_TABLE };
    assert_eq!(planned("n3"), (by_files, 500 + 10_000 + 3_600 + 500));
    assert_eq!(planned("gone"), (BackupMethod::Dump, 120_000));
}
