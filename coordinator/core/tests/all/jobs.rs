//! Running jobs: where a plan waits for them, and how the result names those that were cut off.

use crate::{
    common::{
        cluster,
        drive::{BEFORE, Group, bad, good},
        member, observed, plan,
    },
    linux::{DEB, run_to, site},
};
use lockkeeper_core::{
    plan::{Action, ActionKind, Observed, Phase, Step, Strategy, Target, action::Jobs},
    rollout::{
        Assignment, Command, OutcomeResult,
        jobs::{Occasion, RunningJobs},
    },
    time::Millis,
    view::{rollout_view, status},
};

const JOBS: &str = r#"
jobs.query = "select count(*) from tasks where host = '{member.name}'"
jobs.command = ["shop", "running"]
jobs.wait = "1h"
jobs.before_stop = ["pause", "{version}"]
jobs.after_start = ["resume", "{version}"]
[accounts]
service = "shop"
steps = "operator"
"#;

fn of(kind: ActionKind, name: &str) -> impl Fn(&Step) -> bool {
    move |step| step.action.kind() == kind && step.target == Target::Member(member(name))
}

fn jobs(steps: &[Step], kind: ActionKind) -> Jobs {
    match &steps.iter().find(|step| of(kind, "n1")(step)).unwrap().action {
        Action::WaitForJobs(one) | Action::StopService(one) | Action::StartService(one) => {
            *one.jobs.clone().unwrap()
        }
        other => panic!("{other:?}"),
    }
}

#[test]
fn without_a_setting_only_a_member_with_a_timer_is_waited_for() {
    let spec = cluster(&site(DEB));
    let seen = observed(&spec, "20.6.1", BEFORE);
    let (made, _) = plan(&spec, &seen, "21.0.0").unwrap();
    let waits =
        Vec::from_iter(made.every_step().filter(|step| step.action.kind() == ActionKind::WaitForJobs));
    assert!(
        matches!(waits[..], [wait] if of(ActionKind::WaitForJobs, "job")(wait) && wait.phase == Phase::Before)
    );
    assert!(made.steps.iter().all(|step| step.phase == Phase::Before || step.id > waits[0].id));
    let (for_old_agents, _) = plan(&spec, &Observed { no_wait_for_timers: true, ..seen }, "21.0.0").unwrap();
    assert_eq!(for_old_agents.steps.len(), made.steps.len() - 1);
}

#[test]
fn commands_get_the_running_release_and_their_accounts_and_the_outage_a_shorter_wait() {
    let group = Group::new(&(site(DEB) + JOBS));
    let (offline, rolling) = (group.plan("21.0.0"), group.plan_by(Strategy::Rolling, "20.6.2"));
    let (stop, start) = (ActionKind::StopService, ActionKind::StartService);
    let stops = [&offline.steps, &offline.restore]
        .map(|steps| jobs(steps, stop).before_stop.unwrap().argv[1].clone());
    let starts = [&offline.steps, &offline.undo, &offline.restore]
        .map(|steps| jobs(steps, start).after_start.unwrap().argv[1].clone());
    assert_eq!(stops, ["20.6.1", "21.0.0"]);
    assert_eq!(starts, ["21.0.0", "20.6.1", "20.6.1"]);

    let before = jobs(&offline.steps, ActionKind::WaitForJobs);
    assert!(before.query.ends_with("'n1'"));
    assert_eq!(
        Vec::from_iter(before.commands().map(|command| &command.user)),
        ["shop", "operator", "operator"]
    );
    let hour = Millis::from_secs(3600);
    let waits = [before.wait, jobs(&offline.steps, stop).wait, jobs(&rolling.steps, stop).wait];
    assert_eq!(waits, [hour, Millis::from_secs(120), hour]);
    let mut waiting = offline.steps.iter().filter(|step| step.action.kind() == ActionKind::WaitForJobs);
    assert!(waiting.all(|step| step.deadline.hard > hour));
    assert!(
        rolling.steps.iter().filter(|step| step.action.kind() == stop).all(|step| step.deadline.hard > hour)
    );
}

/// Runs the rollout until this step is assigned.
fn reach(group: &mut Group, is: impl Fn(&Step) -> bool) -> Assignment {
    run_to(group, &is);
    group.assignments().into_iter().find(|assignment| is(&assignment.step)).unwrap()
}

fn report(group: &mut Group, assignment: &Assignment, jobs: &RunningJobs) {
    let mut result = good(assignment);
    let OutcomeResult::Done { outputs, .. } = &mut result else { panic!("{result:?}") };
    outputs.insert(RunningJobs::key(assignment.step.id), serde_json::to_string(jobs).unwrap());
    if assignment.step.makes_change.is_some() {
        let (attempt, captured) = (assignment.attempt.clone(), "running".to_owned());
        group.must(None, Command::RecordChange { attempt, captured });
    }
    group.outcome(&assignment.attempt, result);
}

#[test]
fn the_result_names_what_a_stop_has_cut_off_and_not_what_was_only_overdue() {
    let mut group = Group::new(&site(DEB));
    group.approve_and_start(&group.plan("21.0.0"));
    let running = RunningJobs { units: ["tick.service".to_owned()].into(), count: 2, unknown: false };
    let wait = reach(&mut group, of(ActionKind::WaitForJobs, "job"));
    report(&mut group, &wait, &running);
    let stop = reach(&mut group, of(ActionKind::StopService, "job"));
    assert_eq!(Occasion::of(&stop.inputs), Occasion::Planned { overdue: running.clone() });
    assert!(rollout_view(group.state.rollout.as_ref().unwrap()).cut_off.is_empty());
    report(&mut group, &stop, &running);
    group.work(|_| false);
    let facts = group.facts();
    let ended = status(&group.state, crate::page::stamp(&group), &[], &[].into(), &facts).rollout.unwrap();
    assert_eq!(ended.cut_off, [(member("job"), running)].into());
    assert!(ended.closing.unwrap().contains("tick.service"));
}

#[test]
fn an_automatic_rollback_tells_its_starts_that_commands_may_fail() {
    let mut group = Group::new(&(site(DEB) + JOBS));
    group.approve_and_start(&group.plan("21.0.0"));
    let backup = reach(&mut group, |step| step.action.kind() == ActionKind::Backup);
    group.outcome(&backup.attempt, bad(None));
    let check = reach(&mut group, of(ActionKind::Prove, "n1"));
    assert_eq!(Occasion::of(&check.inputs), Occasion::Failure);
}
