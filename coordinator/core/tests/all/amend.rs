//! Amended plans: a rollout that stands still goes on by a corrected text of its plan, and by no other.

use crate::common::{
    SAMPLE,
    drive::{Group, bad, done, person},
    night::{Night, code},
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
/// How the service is started.
const START: (&str, &str) = ("\"start\"", "\"start\", \"--more-memory\"");

fn phase(night: &Night, id: StepId) -> &StepPhase {
    &night.rollout().steps[&id].phase
}

#[track_caller]
fn refused(reply: &Reply) -> (String, String) {
    match reply {
        Reply::Rejected(rejection) => (rejection.code().to_owned(), rejection.to_string()),
        Reply::Applied { .. } => panic!("it was applied"),
    }
}

/// Halted because the proof of the `n`th member that starts fails; answers its step.
fn unproven(night: &mut Night, n: usize) -> Step {
    for _ in 1..n {
        let proof = night.until(ActionKind::Prove);
        night.group.finish(&proof);
        night.until(ActionKind::StartService);
    }
    let proof = night.until(ActionKind::Prove);
    night.group.outcome(&proof.attempt, bad(None));
    assert!(night.halted());
    proof.step
}

#[test]
fn a_wrong_probe_is_mended_past_the_point_of_no_return() {
    let mut night = Night::new(|_| {});
    let failed = unproven(&mut night, 1);
    let (id, old) = (night.rollout().id, night.rollout().plan.hash.clone());
    let owed = night.rollout().owed.clone();
    assert_eq!(code(&night.group.amend(PROBE)), "applied");
    let rollout = night.rollout();
    assert_eq!((rollout.id, rollout.status()), (id, Status::Running));
    assert_eq!(rollout.owed, owed, "what is owed stays owed, with what was captured");
    assert_eq!(rollout.amended, [old]);
    assert_eq!(phase(&night, failed.id), &StepPhase::Pending);
    assert!(format!("{:?}", rollout.step(failed.id)).contains(PROBE.1), "the new text is what is done now");
    let again = night.until(ActionKind::StartService);
    assert!(
        again.inputs.contains_key(&restart_mark(again.step.id)),
        "an application that runs is left running"
    );
    assert_eq!(night.ends(), "completed");
    let starts =
        done(&night.group, &again.plan, 0).into_iter().filter(|kind| *kind == ActionKind::StartService);
    assert_eq!(starts.count(), 4, "only the start before the failed check is repeated");
}

#[test]
fn a_start_that_reads_differently_is_made_again_where_nobody_is_served() {
    let mut night = Night::new(|_| {});
    let failed = unproven(&mut night, 2);
    let starts: Vec<Step> = night
        .rollout()
        .plan
        .steps
        .iter()
        .filter(|s| s.action.kind() == ActionKind::StartService)
        .cloned()
        .collect();
    assert_eq!(code(&night.group.amend(START)), "applied");
    let done: Vec<_> =
        starts.iter().filter(|s| matches!(phase(&night, s.id), StepPhase::Done { .. })).collect();
    assert_eq!(done.len(), 1, "the member that serves is left alone");
    assert_ne!(done[0].target, failed.target);
    let next = night.until(ActionKind::StartService);
    assert_eq!(next.step.target, failed.target, "and nobody else goes before the one that had begun");
    assert_eq!(night.ends(), "completed");
}

/// Approves an amended plan with something changed, and starts it.
fn start(night: &mut Night, change: impl FnOnce(&mut Plan)) -> Reply {
    let mut plan = night.group.amended();
    change(&mut plan);
    plan.hash = hash(&plan);
    let approve = Command::Approve { plan: plan.hash.clone(), reference: "CHG-2".into(), credential: None };
    night.group.must(Some(&person("bea", Role::Approver)), approve);
    night.group.commit(
        Some(&person("ola", Role::Operator)),
        Command::Apply { plan: Box::new(plan), skipped: [].into(), start_at: None },
    )
}

#[test]
fn only_a_rollout_that_stands_still_is_amended() {
    let mut night = Night::new(|_| {});
    assert_eq!(code(&night.group.amend(PROBE)), "LK3028", "not even the cluster file changes while it works");
    let (found, text) = refused(&start(&mut night, |_| {}));
    assert!(found == "LK3038" && text.contains("pause it first"), "{text}");
    night.group.lead();
    let ola = person("ola", Role::Operator);
    night.group.must(Some(&ola), Command::Pause { reason: "the address is wrong".into() });
    let (found, text) = refused(&start(&mut night, |_| {}));
    assert!(found == "LK3038" && text.contains("under way"), "{text}");
    for assignment in night.group.assignments() {
        night.group.finish(&assignment);
    }
    assert_eq!(code(&night.group.amend(PROBE)), "applied");
    assert_eq!(night.ends(), "completed");
}

#[test]
fn another_way_is_refused_and_named() {
    let mut night = Night::new(|_| {});
    unproven(&mut night, 1);
    let ada = person("ada", Role::Admin);
    let fewer =
        SAMPLE.replace("[members.n3]\naddress = \"10.77.0.13:7440\"\nlabels  = { site = \"b\" }\n", "");
    let fewer = fewer
        .replace("capacity_floor   = 2", "capacity_floor   = 1")
        .replace(", n3 = \"n3\"", "")
        .replace("\"db1\", \"n3\"", "\"db1\", \"n1\"");
    let set = night.group.set_cluster(&fewer, "");
    assert_eq!(code(&night.group.commit(Some(&ada), set)), "LK3028", "the members stay the same");

    let (found, text) = refused(&start(&mut night, |plan| plan.to = version("26.6.0")));
    assert!(found == "LK3038" && text.contains("another way"), "{text}");
    let (found, text) = refused(&start(&mut night, |plan| plan.steps[4].stage.push('x')));
    assert!(found == "LK3038" && text.contains("step 5"), "{text}");
    let elsewhere = |plan: &mut Plan| plan.bound.databases.values_mut().for_each(|d| d.identity.push('x'));
    let (found, text) = refused(&start(&mut night, elsewhere));
    assert!(found == "LK3038" && text.contains("main is another database"), "{text}");
    let (found, _) = refused(&start(&mut night, |plan| plan.parent = Some(PlanHash("another".into()))));
    assert_eq!(found, "LK3003");
    let unsigned =
        Command::Apply { plan: Box::new(night.group.amended()), skipped: [].into(), start_at: None };
    let ola = person("ola", Role::Operator);
    assert_eq!(code(&night.group.commit(Some(&ola), unsigned)), "LK3005", "it is approved like any other");
    assert!(night.halted());
    assert_eq!(code(&night.group.amend(PROBE)), "applied");
    assert_eq!(night.ends(), "completed");
}

#[test]
fn a_touched_database_is_not_talked_into_order() {
    let mut night = Night::new(|_| {});
    let upgrade = night.until(ActionKind::UpgradeDatabase);
    night.group.left = "24".to_owned();
    night.group.outcome(&upgrade.attempt, bad(Some(Verdict::Touched)));
    night.close();
    assert_eq!(code(&night.group.amend(("estimate = \"3s\"", "estimate = \"4s\""))), "LK3019");
    assert_eq!(code(&night.group.amend(("resumes  = false", "resumes  = true"))), "LK3038");
}

#[test]
fn an_amended_plan_without_its_rollout_starts_nothing() {
    let mut night = Night::new(|_| {});
    unproven(&mut night, 1);
    let plan = night.group.amended();
    let mut group = Group::new(SAMPLE);
    let approve = Command::Approve { plan: plan.hash.clone(), reference: "CHG-2".into(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approve);
    let apply = Command::Apply { plan: Box::new(plan), skipped: [].into(), start_at: None };
    assert_eq!(code(&group.commit(Some(&person("ola", Role::Operator)), apply)), "LK3038");
}
