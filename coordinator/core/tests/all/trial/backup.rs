//! What `backup_method = "auto"` comes to.

use super::*;
use lockkeeper_core::plan::trial::BackupChoice;

fn automatic(trials: &[Trial]) -> (Plan, PlanReport) {
    let mut spec = cluster(SAMPLE);
    spec.databases.get_mut(&main()).unwrap().way_back = WayBack::Auto;
    let all = Vec::from_iter(trials.iter().cloned().map(known));
    let seen = Observed { trials: TrialHistory::default().with(&all), ..observed(&spec, "20.6.1", BEFORE) };
    plan(&spec, &seen, "26.5.0").unwrap_or_else(|report| panic!("{report}"))
}

fn found(verdict: TrialVerdict, ago: Millis, can_copy: Option<bool>) -> Trial {
    let mut trial = Trial { way_back: WayBack::Auto, ..tried(verdict, ago) };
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
        (vec![], WayBack::Dump),
        (vec![found(Succeeded, now, Some(true))], WayBack::Copy),
        (vec![found(Open, now, Some(true))], WayBack::Copy),
        (vec![found(Open, now, None)], WayBack::Dump),
        (vec![found(Succeeded, FRESH, Some(true))], WayBack::Dump),
        (vec![found(Succeeded, earlier, Some(true)), found(Open, now, None)], WayBack::Copy),
        (vec![found(Succeeded, earlier, Some(true)), found(Succeeded, now, Some(false))], WayBack::Dump),
        // It was made while the cluster file named the method, so no dump is kept.
        (vec![tried(Succeeded, now)], WayBack::Dump),
    ] {
        let (plan, report) = automatic(&trials);
        assert_eq!(plan.targets.databases[&main()].way_back, method, "{trials:?}");
        assert_eq!(report.backups.concat().contains("/backups/trial-main on n2"), method == WayBack::Copy);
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
    assert_eq!([estimates(false), estimates(true)], [[120_000, 240_000], [206_650, 500]]);
}

#[test]
fn a_later_trial_chooses_again() {
    let (plan, _) = automatic(&[found(TrialVerdict::Succeeded, Millis(1_000), Some(true))]);
    let mut spec = cluster(SAMPLE);
    for (written, tried) in [(WayBack::Auto, WayBack::Auto), (WayBack::Copy, WayBack::Copy)] {
        spec.databases.get_mut(&main()).unwrap().way_back = written;
        let mut order = trial::order(&plan, &member("n2"), &spec.trial).unwrap();
        order.reopen_backup_methods(&spec);
        assert_eq!(order.targets.databases[&main()].way_back, tried);
    }
}
