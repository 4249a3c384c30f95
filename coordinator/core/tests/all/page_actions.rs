//! The submitted plan, the buttons that each person gets, and the record of halts.

use crate::{
    common::{
        SAMPLE,
        drive::{Group, bad, person},
        scenario::{Scenario, code, main},
    },
    page::{shown_to, stamp},
    trial::tried,
};
use lockkeeper_core::{
    audit::Trail,
    identity::{Actor, Role},
    ids::PlanHash,
    plan::{ActionKind, Plan, render, trial::TrialVerdict},
    rollout::{Command, command::Verdict, stored},
    time::{Millis, span},
    view::{
        history,
        pending::{PendingState, pending},
    },
};
use lockkeeper_pages::report;

/// The labels of the buttons that this person sees, sorted.
fn buttons(group: &mut Group, actor: &Actor) -> Vec<String> {
    let html: String = shown_to(group, actor).into_values().collect();
    let labels = html
        .split("<button")
        .skip(1)
        .map(|rest| rest.split(['>', '<']).nth(1).unwrap().trim_end_matches(" …"));
    let mut labels: Vec<String> =
        labels.filter(|label| *label != "Open a plan file").map(str::to_owned).collect();
    labels.sort();
    labels
}

fn people() -> [Actor; 3] {
    [person("ola", Role::Operator), person("bea", Role::Approver), person("vera", Role::Viewer)]
}

fn submitted() -> (Group, Plan) {
    let mut group = Group::new(SAMPLE);
    let (plan, [ola, bea, _]) = (group.plan("26.5.0"), people());
    let submit = Command::Submit { plan: Box::new(plan.clone()) };
    assert_eq!(code(&Group::at_level(6, SAMPLE, "").commit(Some(&ola), submit.clone())), "LK3062");
    assert_eq!(code(&group.commit(Some(&bea), submit.clone())), "LK3027");
    assert_eq!(code(&group.commit(Some(&person("uid:0", Role::Admin)), submit.clone())), "LK3040");
    group.must(Some(&ola), submit);
    (group, plan)
}

fn standing(group: &Group) -> Option<PendingState> {
    pending(&group.state, group.state.time).map(|view| view.state)
}

fn approval(plan: &Plan) -> Command {
    Command::Approve { plan: plan.hash.clone(), reference: String::new(), credential: None }
}

fn start(plan: &Plan) -> Command {
    Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None }
}

fn survives_storage(group: &Group) {
    assert_eq!(stored::decode_state(&stored::encode_state(&group.state)).unwrap(), group.state);
    for (_, envelope) in &group.log {
        assert_eq!(stored::decode_envelope(&stored::encode_envelope(envelope).unwrap()).unwrap(), *envelope);
    }
}

#[test]
fn a_submitted_plan_is_shown_with_its_trial_and_needs_four_eyes() {
    let ((mut group, plan), [ola, bea, vera]) = (submitted(), people());
    group.must(
        None,
        Command::TrialEnded { database: main(), trial: Box::new(tried(TrialVerdict::Succeeded, Millis(1))) },
    );
    assert_eq!(pending(&group.state, group.state.time).unwrap().file, render(&plan));
    assert!(shown_to(&mut group, &vera)["pending"].contains("data-trial=\"succeeded\""));
    assert!(buttons(&mut group, &vera).is_empty());
    assert_eq!(buttons(&mut group, &bea), ["Approve", "Reject"]);
    assert_eq!(buttons(&mut group, &ola), ["Withdraw"]);
    assert_eq!(code(&group.commit(Some(&ola), start(&plan))), "LK3005");

    let admin = person("ada", Role::Admin);
    group.must(Some(&admin), approval(&plan));
    assert_eq!(standing(&group), Some(PendingState::Approved));
    assert_eq!(buttons(&mut group, &admin), ["Reject"]);
    assert_eq!(buttons(&mut group, &ola), ["Start", "Withdraw"]);
    group.must(Some(&ola), start(&plan));
    assert_eq!(standing(&group), None);
    assert_eq!(buttons(&mut group, &ola), ["Pause", "Roll back"]);
    let told = history(&group.state, &Trail::default(), stamp(&group));
    assert!(
        report("", &told.rollouts[0], &told.stamp, &|at| at.to_string()).contains("data-trial=\"succeeded\"")
    );
}

#[test]
fn a_rejected_plan_loses_its_approvals() {
    let ((mut group, plan), [ola, bea, vera]) = (submitted(), people());
    let reject = |hash: &PlanHash| Command::Withdraw { plan: hash.clone(), reason: "not today".into() };
    group.must(Some(&bea), approval(&plan));
    assert_eq!(code(&group.commit(Some(&vera), reject(&plan.hash))), "LK3027");
    assert_eq!(code(&group.commit(Some(&bea), reject(&PlanHash("other".into())))), "LK3004");
    group.must(Some(&bea), reject(&plan.hash));
    assert_eq!(standing(&group), Some(PendingState::Withdrawn));
    assert_eq!(code(&group.commit(Some(&ola), start(&plan))), "LK3005");
    survives_storage(&group);
    group.must(Some(&ola), Command::Submit { plan: Box::new(plan) });
    assert_eq!(standing(&group), Some(PendingState::Waiting));
}

#[test]
fn another_cluster_file_outdates_the_plan() {
    let ((mut group, _), [_, bea, _]) = (submitted(), people());
    let (text, spec) = (format!("{SAMPLE}\n"), Box::new(crate::common::cluster(SAMPLE)));
    group.must(Some(&person("ada", Role::Admin)), Command::SetCluster { text, profile: String::new(), spec });
    assert_eq!(standing(&group), Some(PendingState::Outdated));
    assert!(buttons(&mut group, &bea).is_empty());
}

/// Fails the migration and leaves the database as it was; answers the command that retries it.
fn fail_migration(scenario: &mut Scenario) -> Command {
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.left = scenario.rollout().plan.bound.databases[&main()].schema.clone();
    scenario.group.outcome(&migration.attempt, bad(Some(Verdict::Untouched)));
    scenario.close();
    Command::Retry { step: migration.step.id }
}

#[test]
fn each_failure_is_one_card_and_stays_in_the_report() {
    let (mut scenario, [ola, bea, _]) = (Scenario::new(|_| {}), people());
    for wait in [60_000, 120_000] {
        let retry = fail_migration(&mut scenario);
        let group = &mut scenario.group;
        assert_eq!(shown_to(group, &ola)["why"].matches("<li").count(), 1);
        let mut offered = buttons(group, &ola);
        offered.dedup();
        assert_eq!(offered, ["Retry", "Roll back", "Show log"]);
        assert!(buttons(group, &bea).is_empty());
        group.clock += wait;
        group.must(Some(&ola), retry);
    }
    survives_storage(&scenario.group);
    let told = history(&scenario.group.state, &Trail::default(), stamp(&scenario.group));
    let lasted: Vec<u64> =
        told.rollouts[0].halts.iter().map(|halt| halt.ended.unwrap() - halt.since).collect();
    assert!(matches!(lasted[..], [60_000..70_000, 120_000..130_000]), "{lasted:?}");
    let html = report("", &told.rollouts[0], &told.stamp, &|at| at.to_string());
    assert_eq!(html.matches("it did not work").count(), 4, "each as a halt, and as a run of its step");
    assert!(lasted.iter().all(|ms| html.contains(&span(*ms))));
}

#[test]
fn a_lost_migrating_node_is_one_card() {
    let (mut scenario, [ola, ..]) = (Scenario::new(|_| {}), people());
    scenario.lose("half");
    assert_eq!(shown_to(&mut scenario.group, &ola)["why"].matches("<li").count(), 1);
    assert_eq!(buttons(&mut scenario.group, &ola), ["Restore and migrate again", "Roll back"]);
}

#[test]
fn beside_older_agents_a_halt_is_named_but_not_stored() {
    let mut scenario = Scenario::of_builds(6, |_| {});
    fail_migration(&mut scenario);
    assert!(scenario.rollout().incidents.is_empty());
    let told = history(&scenario.group.state, &Trail::default(), stamp(&scenario.group));
    assert!(matches!(&told.rollouts[0].halts[..], [halt] if !halt.recorded));
}
