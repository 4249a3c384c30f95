//! Amended plans: a rollout that stands still goes on by a corrected text of its plan, and by no other.

use crate::common::{
    SAMPLE,
    drive::{Group, bad, done, person},
    scenario::{Scenario, code},
    version,
};
use lockkeeper_core::{
    identity::Role,
    ids::{PlanHash, StepId},
    plan::{ActionKind, Plan, Step, hash},
    rollout::{Command, Reply, Status, StepPhase, command::Verdict, health::restart_mark},
};

/// The address that the members' health is asked at, wrong and right.
const PROBE: (&str, &str) = ("__heartbeat__", "__lbheartbeat__");
const START: (&str, &str) = ("\"start\"", "\"start\", \"--more-memory\"");

fn phase(scenario: &Scenario, id: StepId) -> &StepPhase {
    &scenario.rollout().steps[&id].phase
}

#[track_caller]
fn refused(reply: &Reply) -> (String, String) {
    match reply {
        Reply::Rejected(rejection) => (rejection.code().to_owned(), rejection.to_string()),
        Reply::Applied { .. } => panic!("it was applied"),
    }
}

/// Halted because the health check of the `n`th member that starts fails; answers its step.
fn unproven(scenario: &mut Scenario, n: usize) -> Step {
    for _ in 1..n {
        let proof = scenario.until(ActionKind::Prove);
        scenario.group.finish(&proof);
        scenario.until(ActionKind::StartService);
    }
    let proof = scenario.until(ActionKind::Prove);
    scenario.group.outcome(&proof.attempt, bad(None));
    assert!(scenario.halted());
    proof.step
}

#[test]
fn a_wrong_probe_is_mended_past_the_point_of_no_return() {
    let mut scenario = Scenario::new(|_| {});
    let failed = unproven(&mut scenario, 1);
    let (id, old) = (scenario.rollout().id, scenario.rollout().plan.hash.clone());
    let changes = scenario.rollout().temporary_changes.clone();
    assert_eq!(code(&scenario.group.amend(PROBE)), "applied");
    let rollout = scenario.rollout();
    assert_eq!((rollout.id, rollout.status()), (id, Status::Running));
    assert_eq!(rollout.temporary_changes, changes, "what is owed stays owed, with what was captured");
    assert_eq!(rollout.amended, [old]);
    assert_eq!(phase(&scenario, failed.id), &StepPhase::Pending);
    assert!(format!("{:?}", rollout.step(failed.id)).contains(PROBE.1), "the new text is what is done now");
    let again = scenario.until(ActionKind::StartService);
    assert!(
        again.inputs.contains_key(&restart_mark(again.step.id)),
        "an application that runs is left running"
    );
    assert_eq!(scenario.ends(), "completed");
    let starts =
        done(&scenario.group, &again.plan, 0).into_iter().filter(|kind| *kind == ActionKind::StartService);
    assert_eq!(starts.count(), 4, "only the start before the failed check is repeated");
}

#[test]
fn a_start_that_reads_differently_is_made_again_where_nobody_is_served() {
    let mut scenario = Scenario::new(|_| {});
    let failed = unproven(&mut scenario, 2);
    let starts: Vec<Step> = scenario
        .rollout()
        .plan
        .steps
        .iter()
        .filter(|s| s.action.kind() == ActionKind::StartService)
        .cloned()
        .collect();
    assert_eq!(code(&scenario.group.amend(START)), "applied");
    let done: Vec<_> =
        starts.iter().filter(|s| matches!(phase(&scenario, s.id), StepPhase::Done { .. })).collect();
    assert_eq!(done.len(), 1, "the member that serves is left alone");
    assert_ne!(done[0].target, failed.target);
    let next = scenario.until(ActionKind::StartService);
    assert_eq!(next.step.target, failed.target, "and nobody else goes before the one that had begun");
    assert_eq!(scenario.ends(), "completed");
}

/// Approves an amended plan with something changed, and starts it.
fn start(scenario: &mut Scenario, change: impl FnOnce(&mut Plan)) -> Reply {
    let mut plan = scenario.group.amended();
    change(&mut plan);
    plan.hash = hash(&plan);
    let approve = Command::Approve { plan: plan.hash.clone(), reference: "CHG-2".into(), credential: None };
    scenario.group.must(Some(&person("bea", Role::Approver)), approve);
    scenario.group.commit(
        Some(&person("ola", Role::Operator)),
        Command::Apply { plan: Box::new(plan), skipped: [].into(), start_at: None },
    )
}

#[test]
fn only_a_rollout_that_stands_still_is_amended() {
    let mut scenario = Scenario::new(|_| {});
    assert_eq!(
        code(&scenario.group.amend(PROBE)),
        "LK3028",
        "not even the cluster file changes while it works"
    );
    let (found, text) = refused(&start(&mut scenario, |_| {}));
    assert!(found == "LK3038" && text.contains("pause it first"), "{text}");
    scenario.group.lead();
    let ola = person("ola", Role::Operator);
    scenario.group.must(Some(&ola), Command::Pause { reason: "the address is wrong".into() });
    let (found, text) = refused(&start(&mut scenario, |_| {}));
    assert!(found == "LK3038" && text.contains("still running"), "{text}");
    for assignment in scenario.group.assignments() {
        scenario.group.finish(&assignment);
    }
    assert_eq!(code(&scenario.group.amend(PROBE)), "applied");
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn another_way_is_refused_and_named() {
    let mut scenario = Scenario::new(|_| {});
    unproven(&mut scenario, 1);
    let ada = person("ada", Role::Admin);
    let fewer =
        SAMPLE.replace("[members.n3]\naddress = \"10.77.0.13:7440\"\nlabels  = { site = \"b\" }\n", "");
    let fewer = fewer
        .replace("capacity_floor   = 2", "capacity_floor   = 1")
        .replace(", n3 = \"n3\"", "")
        .replace("\"db1\", \"n3\"", "\"db1\", \"n1\"");
    let set = scenario.group.set_cluster(&fewer, "");
    assert_eq!(code(&scenario.group.commit(Some(&ada), set)), "LK3028", "the members stay the same");

    let (found, text) = refused(&start(&mut scenario, |plan| plan.to = version("26.6.0")));
    assert!(found == "LK3038" && text.contains("26.6.0"), "{text}");
    let (found, text) = refused(&start(&mut scenario, |plan| plan.steps[4].stage.push('x')));
    assert!(found == "LK3038" && text.contains("step 5"), "{text}");
    let elsewhere = |plan: &mut Plan| plan.bound.databases.values_mut().for_each(|d| d.identity.push('x'));
    let (found, text) = refused(&start(&mut scenario, elsewhere));
    assert!(found == "LK3038" && text.contains("main now points to a different database"), "{text}");
    let (found, _) = refused(&start(&mut scenario, |plan| plan.parent = Some(PlanHash("another".into()))));
    assert_eq!(found, "LK3003");
    let unsigned =
        Command::Apply { plan: Box::new(scenario.group.amended()), skipped: [].into(), start_at: None };
    let ola = person("ola", Role::Operator);
    assert_eq!(code(&scenario.group.commit(Some(&ola), unsigned)), "LK3005", "it is approved like any other");
    assert!(scenario.halted());
    assert_eq!(code(&scenario.group.amend(PROBE)), "applied");
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn a_touched_database_is_not_talked_into_order() {
    let mut scenario = Scenario::new(|_| {});
    let upgrade = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.left = "24".to_owned();
    scenario.group.outcome(&upgrade.attempt, bad(Some(Verdict::Touched)));
    scenario.close();
    assert_eq!(code(&scenario.group.amend(("estimate = \"3s\"", "estimate = \"4s\""))), "LK3019");
    assert_eq!(code(&scenario.group.amend(("resumes  = false", "resumes  = true"))), "LK3038");
}

#[test]
fn an_amended_plan_without_its_rollout_starts_nothing() {
    let mut scenario = Scenario::new(|_| {});
    unproven(&mut scenario, 1);
    let plan = scenario.group.amended();
    let mut group = Group::new(SAMPLE);
    let approve = Command::Approve { plan: plan.hash.clone(), reference: "CHG-2".into(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approve);
    let apply = Command::Apply { plan: Box::new(plan), skipped: [].into(), start_at: None };
    assert_eq!(code(&group.commit(Some(&person("ola", Role::Operator)), apply)), "LK3038");
}
