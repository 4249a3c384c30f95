//! `longest_outage = "auto"` and `hold = "auto"`.

use crate::{
    common::{
        UNATTENDED_SAMPLE, catalog, cluster,
        drive::{BEFORE, Group},
        observed, plan, plan_by,
        scenario::main,
    },
    trial::tried,
};
use lockkeeper_core::{
    plan::{
        ClientWait, Observed, Plan, PlanReport, Strategy, hash,
        trial::{Trial, TrialHistory, TrialPart, TrialVerdict},
    },
    rollout::{Command, authorise::authorise, stored::fields_feature},
    spec::Hold,
    time::Millis,
};

fn file(policy: &str) -> String {
    UNATTENDED_SAMPLE
        .replace("[policy]", &format!("[policy]\n{policy}"))
        .replace("[balancers.front]", "[balancers.front]\nhold = 'auto'")
}

const AUTO: &str = "on_failure = 'rollback'\nlongest_outage = 'auto'";

/// A trial that passed, and whose migration took so many seconds.
fn passed(seconds: u64) -> Trial {
    let mut trial = tried(TrialVerdict::Succeeded, Millis(1_000));
    trial.took = [(TrialPart::Backup, 1), (TrialPart::ProveBackup, 1), (TrialPart::UpgradeDatabase, seconds)]
        .map(|(part, seconds)| (part, Millis::from_secs(seconds)))
        .into();
    trial.report.start_took = Some(Millis::from_secs(2));
    trial
}

fn seen(text: &str, trials: &[Trial]) -> Observed {
    let mut history = TrialHistory::default();
    trials.iter().for_each(|trial| history.add(&main(), trial));
    Observed { trials: history, ..observed(&cluster(text), "20.6.1", BEFORE) }
}

fn planned(text: &str, trials: &[Trial]) -> (Plan, PlanReport) {
    plan(&cluster(text), &seen(text, trials), "26.5.0").unwrap()
}

fn hold(plan: &Plan) -> Hold {
    plan.targets.balancers.values().next().unwrap().hold.unwrap()
}

#[test]
fn the_limit_is_far_above_the_forecast_and_the_hold_covers_it_and_the_rollback() {
    let (short, report) = planned(&file(AUTO), &[passed(1)]);
    let (forecast, limit) = (report.forecast.outage.0, short.policy.longest_outage.unwrap().0);
    assert!((forecast + 90_000..forecast + 105_000).contains(&limit), "{forecast} {limit}");
    assert_eq!((hold(&short).budget.0, hold(&short).drain_limit(Millis(60_000)).0), (2 * limit, 10_000));
    assert_eq!(
        serde_json::json!(report)["client_wait"],
        serde_json::json!({ "typical_ms": forecast, "worst_ms": 2 * limit + 120_000 })
    );
    let releases = short.every_step().filter(|step| step.action.kind().as_str() == "maintenance-off");
    let deadlines = Vec::from_iter(releases.map(|step| step.deadline.hard));
    assert!(!deadlines.is_empty() && deadlines.iter().all(|hard| *hard > hold(&short).pace_limit()));
    assert_eq!(lockkeeper_core::lint::lint(&short).errors(), 0);

    let (long, report) = planned(&file(AUTO), &[passed(600)]);
    assert!(long.policy.longest_outage.unwrap().0 >= 3 * report.forecast.outage.0);
    assert_eq!((hold(&long).budget, report.hold[0].fits), (Hold::AUTO_MAX, false));
}

#[test]
fn a_migration_of_unknown_length_gets_no_limit() {
    let mut backup_only = passed(1);
    backup_only.report.backup_only = true;
    let unknown =
        [TrialVerdict::Open, TrialVerdict::Failed].map(|verdict| vec![tried(verdict, Millis(1_000))]);
    for trials in unknown.into_iter().chain([vec![], vec![backup_only]]) {
        let (plan, _) = planned(&file(AUTO), &trials);
        assert_eq!((plan.policy.longest_outage, hold(&plan).budget), (None, Hold::AUTO_MAX));
    }
}

#[test]
fn what_the_trial_did_not_time_widens_the_limit() {
    let limit = |trial| planned(&file(AUTO), &[trial]).0.policy.longest_outage.unwrap().0;
    let (mut slowed, mut unstarted) = (Trial { rate: Some(10), ..passed(1) }, passed(1));
    slowed.took.insert(TrialPart::Backup, Millis::from_secs(1_000));
    unstarted.report.start_took = None;
    assert!(limit(slowed) > 3_000_000);
    assert!(limit(unstarted) > limit(passed(1)) + 30_000);
}

#[test]
fn other_policies_keep_their_meaning() {
    let auto = planned(&file(AUTO), &[passed(1)]).0.policy.longest_outage.unwrap();
    let (halts, _) = planned(&file("on_failure = 'halt'"), &[passed(1)]);
    assert_eq!((halts.policy.longest_outage, hold(&halts).budget), (None, auto));
    let (fixed, _) = planned(&file(&AUTO.replace("auto", "20s")), &[passed(1)]);
    assert_eq!((fixed.policy.longest_outage, hold(&fixed).budget.0), (Some(Millis(20_000)), 20_000 + auto.0));
    let text = file(AUTO);
    let (rolling, _) = plan_by(Strategy::Rolling, &cluster(&text), &seen(&text, &[]), "20.6.1").unwrap();
    assert_eq!((rolling.policy.longest_outage, ClientWait::of(&rolling)), (None, None));
}

#[test]
fn older_agents_are_not_given_the_word() {
    for text in [file(""), UNATTENDED_SAMPLE.replace("[policy]", &format!("[policy]\n{AUTO}"))] {
        let spec = Box::new(crate::common::earlier::stored_by_0_5(&text));
        assert_eq!(fields_feature(&Command::SetCluster { text, profile: String::new(), spec }), 10);
    }
}

#[test]
fn a_later_trial_voids_no_plan_and_an_edit_does() {
    let text = file(AUTO);
    let group = Group::new(&text);
    let profile = catalog("").get(&cluster(&text).profile).unwrap().clone();
    let is_authorised = |plan: &Plan, trials: &[Trial]| {
        authorise(&group.state, &profile, &group.bound_here(plan.clone()), &seen(&text, trials)).is_ok()
    };
    let mut later = passed(40);
    later.began.0 += 60_000;
    later.end.as_mut().unwrap().at.0 += 60_000;

    let (plan, _) = planned(&text, &[passed(1)]);
    assert!(is_authorised(&plan, &[passed(1)]) && is_authorised(&plan, &[passed(1), later.clone()]));
    assert!(is_authorised(&planned(&text, &[]).0, &[later]));
    // Its estimates, limit and budget agree with each other, but with no trial.
    assert!(!is_authorised(&planned(&text, &[passed(20)]).0, &[passed(1)]));
    let mut unlimited = plan;
    unlimited.policy.longest_outage = None;
    unlimited.hash = hash(&unlimited);
    assert!(!is_authorised(&unlimited, &[passed(1)]));
}
