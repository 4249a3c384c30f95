//! The decision table of `on_failure = "rollback"`: go on, go on without a member, or go back.

use crate::common::{
    UNATTENDED_SAMPLE,
    drive::{Group, bad, done, good, person},
    member,
    scenario::{Scenario, code, main},
};
use ActionKind::{
    Admit, Drain, Prove, ProveNoWriters, RestoreDatabase, StartService, StopService, SwitchRelease, Unlock,
    UpgradeDatabase,
};
use lockkeeper_core::{
    identity::Role,
    ids::MemberName,
    observe::Responses,
    plan::{
        Action, ActionKind, Direction, StepValue,
        trial::{Trial, TrialReport, TrialVerdict},
    },
    rollout::{
        Assignment, Command, LastLook, OutcomeResult, Reply,
        absent::unguarded_key,
        advice::Choice,
        automatic::Recourse,
        closing::closing,
        exempt::EXEMPT_TABLES,
        responses::{before_key, cursor_key, good_key, queries},
        state::StepPhase,
        why,
    },
    time::{LogTime, Millis},
    view::service::{Users, errands},
};

pub(crate) fn scenario_with(policy: &str, start_writes: &[&str]) -> Scenario {
    scenario_of(UNATTENDED_SAMPLE, policy, start_writes)
}

fn scenario_of(cluster: &str, policy: &str, start_writes: &[&str]) -> Scenario {
    let text = cluster
        .replace("[policy]", &format!("[policy]\n{policy}"))
        .replace("[balancers.front]", "[balancers.front]\nhold = \"30s\"");
    let mut group = Group::new(&format!(
        "{text}\n[[notify]]\non = [\"halt\", \"done\"]\nwebhook = \"https://chat.example/hook\"\n"
    ));
    let mut plan = group.plan("26.5.0");
    if !start_writes.is_empty() {
        plan.policy.exempt_tables =
            [(main(), start_writes.iter().map(|table| (*table).to_owned()).collect())].into();
        plan.hash = lockkeeper_core::plan::hash(&plan);
    }
    group.approve_and_start(&plan);
    Scenario { group }
}

pub(crate) fn scenario() -> Scenario {
    scenario_with("on_failure = \"rollback\"", &[])
}

/// The next step of this kind succeeds, with further outputs.
pub(crate) fn finish(
    scenario: &mut Scenario,
    kind: ActionKind,
    more: impl Fn(&Assignment) -> Vec<(String, String)>,
) -> Assignment {
    let assignment = scenario.until(kind);
    if assignment.step.makes_change.is_some() {
        let captured = crate::common::drive::original(&assignment.step.action).to_owned();
        scenario.group.must(None, Command::RecordChange { attempt: assignment.attempt.clone(), captured });
    }
    let mut result = good(&assignment);
    if let OutcomeResult::Done { outputs, .. } = &mut result {
        outputs.extend(more(&assignment));
    }
    scenario.group.outcome(&assignment.attempt, result);
    assignment
}

pub(crate) fn with(value: StepValue, text: &str) -> (String, String) {
    (value.of(&main()), text.to_owned())
}

pub(crate) fn fail(scenario: &mut Scenario, kind: ActionKind) -> Assignment {
    let assignment = scenario.until(kind);
    scenario.group.outcome(&assignment.attempt, bad(None));
    assignment
}

/// Goes on until so many members have users. The site had traffic before.
pub(crate) fn admit(scenario: &mut Scenario, members: usize) {
    admit_after(scenario, &[], members);
}

/// The same with further outputs of the unlock.
pub(crate) fn admit_after(scenario: &mut Scenario, unlocked: &[(String, String)], members: usize) {
    for _ in 0..3 {
        finish(scenario, Drain, |drain| {
            let Action::Drain(at) = &drain.step.action else { unreachable!() };
            vec![
                (before_key(at), serde_json::to_string(&seen(0, 100)).unwrap()),
                (cursor_key(at), "here".to_owned()),
            ]
        });
    }
    finish(scenario, Unlock, |_| [&[with(StepValue::OpenedMark, "first")], unlocked].concat());
    for _ in 0..members {
        finish(scenario, Admit, |_| Vec::new());
    }
}

pub(crate) fn seen(errors: u64, total: u64) -> Responses {
    Responses { total, errors, ..Responses::default() }
}

/// What the balancer counts for the admitted members, in the order of their names.
pub(crate) fn count(scenario: &mut Scenario, counts: &[Responses]) {
    let asked = queries(&scenario.group.state, &member("db1"), LogTime(scenario.group.clock));
    scenario.group.responses = asked.into_keys().zip(counts.iter().copied()).collect();
}

/// Lets all happen that needs no operator, and answers how the rollout stands then.
pub(crate) fn settles(scenario: &mut Scenario) -> &'static str {
    scenario.group.work(|_| false);
    scenario.group.clock += if scenario.group.state.excluded.is_empty() { 5_000 } else { 60_000 };
    scenario.group.work(|_| false);
    let state = &scenario.group.state;
    state.rollout.as_ref().unwrap_or_else(|| &state.history[0]).status().word()
}

pub(crate) fn notices(scenario: &mut Scenario) -> Vec<(String, Users)> {
    let facts = scenario.group.facts();
    let due = errands(&scenario.group.state, &facts, LogTime(scenario.group.clock));
    due.into_iter().map(|errand| (errand.notice.code, errand.notice.users)).collect()
}

fn admitted(scenario: &Scenario) -> usize {
    let rollout = scenario.rollout();
    rollout.plan.steps.iter().filter(|step| step.action.kind() == Admit && rollout.is_done(step.id)).count()
}

pub(crate) fn operator(scenario: &mut Scenario, command: Command) -> String {
    code(&scenario.group.commit(Some(&person("ola", Role::Operator)), command))
}

pub(crate) fn dies(scenario: &mut Scenario, who: &MemberName) {
    scenario.group.facts();
    scenario.group.up.remove(who);
    scenario.group.leader = member("db1");
    scenario.group.clock += 60_000;
}

pub(crate) fn bystander(scenario: &Scenario) -> MemberName {
    member(if scenario.grant().0 == member("n3") { "n2" } else { "n3" })
}

#[test]
fn a_member_that_fails_beside_a_sound_one_is_set_aside_until_it_is_retried() {
    for kind in [StartService, Prove, Admit] {
        let mut scenario = scenario();
        admit(&mut scenario, 1);
        let (failed, from) = (fail(&mut scenario, kind), scenario.group.log.len());
        assert_eq!((settles(&mut scenario), admitted(&scenario)), ("halted", 2), "{kind}");
        let kinds = done(&scenario.group, &failed.plan, from);
        assert_eq!(
            (kinds.contains(&StopService), kinds.contains(&Drain)),
            (true, kind == Admit),
            "{kinds:?}"
        );
        assert_eq!(notices(&mut scenario), [("step-failed".to_owned(), Users::Served)]);
        assert_eq!(operator(&mut scenario, Command::Retry { step: failed.step.id }), "applied");
        assert_eq!(settles(&mut scenario), "completed");
    }
}

#[test]
fn without_the_policy_nobody_is_set_aside() {
    let mut scenario = scenario_with("on_failure = \"halt\"", &[]);
    admit(&mut scenario, 1);
    fail(&mut scenario, Prove);
    assert_eq!((settles(&mut scenario), admitted(&scenario)), ("halted", 1));
    let command = Command::AutoContinue { rollout: scenario.rollout().id, recourse: Recourse::SetAside };
    assert!(matches!(scenario.group.commit(None, command), Reply::Rejected(_)));
}

#[test]
fn the_first_member_is_set_aside_only_if_there_is_no_rollback() {
    for (obstacle, way) in
        [(None, Direction::Restore), (Some(LastLook::Stops("3 rows".into())), Direction::Forward)]
    {
        let mut scenario = scenario();
        admit(&mut scenario, 0);
        fail(&mut scenario, Prove);
        scenario.group.rollback_look = obstacle;
        scenario.group.lead();
        assert!(!scenario.rollout().holds_for(&member("db1"))[0].halted, "requests stay held");
        settles(&mut scenario);
        assert_eq!(
            (scenario.rollout().way(), admitted(&scenario)),
            (way, if way == Direction::Forward { 2 } else { 0 })
        );
    }
}

#[test]
fn a_release_that_fails_on_most_members_goes_back() {
    let mut scenario = scenario();
    admit(&mut scenario, 1);
    fail(&mut scenario, Prove);
    fail(&mut scenario, Prove);
    finish(&mut scenario, ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
    assert_eq!(settles(&mut scenario), "restored");
}

#[test]
fn a_release_that_fails_its_users_goes_back_unless_they_have_written() {
    let failing = || {
        let mut scenario = scenario();
        admit(&mut scenario, 1);
        count(&mut scenario, &[seen(30, 30)]);
        scenario
    };
    let mut scenario = failing();
    finish(&mut scenario, ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
    assert_eq!(settles(&mut scenario), "restored");
    assert_eq!(notices(&mut scenario), [("automatic-rollback".to_owned(), Users::Served)]);

    let mut scenario = failing();
    scenario.group.rollback_look = Some(LastLook::Stops("3 rows".into()));
    assert_eq!((settles(&mut scenario), admitted(&scenario)), ("halted", 1));
    assert_eq!(notices(&mut scenario), [("errors-rose".to_owned(), Users::Failing)]);
}

#[test]
fn writes_that_show_only_after_the_stop_put_the_release_back_in_service() {
    for shows_at in [ProveNoWriters, ActionKind::LockOut] {
        let mut scenario = scenario();
        admit(&mut scenario, 1);
        count(&mut scenario, &[seen(30, 30)]);
        let from = scenario.group.log.len();
        if shows_at != ProveNoWriters {
            finish(&mut scenario, ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
        }
        finish(&mut scenario, shows_at, |_| vec![with(StepValue::Loss, "2")]);
        assert!(!scenario.rollout().holds_for(&member("db1"))[0].halted, "requests stay held");
        scenario.group.lead();
        assert_eq!(notices(&mut scenario)[0].0, "back-in-service", "at once");
        if shows_at != ProveNoWriters {
            finish(&mut scenario, Unlock, |_| vec![with(StepValue::OpenedMark, "second")]);
        }
        scenario.group.responses.clear();
        assert_eq!((settles(&mut scenario), admitted(&scenario)), ("halted", 3));
        let rollout = scenario.rollout();
        assert_eq!(rollout.halted().unwrap().code(), "back-in-service");
        assert_eq!(
            (rollout.changes_to_revert().count(), &*rollout.outputs[&StepValue::OpenedMark.of(&main())]),
            (0, "first")
        );
        assert!(!done(&scenario.group, &rollout.plan, from).contains(&RestoreDatabase));
        let rollback = Command::Rollback { rollout: rollout.id, reason: "bad".into(), accept_loss: true };
        let (command, end) =
            if shows_at == ProveNoWriters { (Command::Resume, "completed") } else { (rollback, "restored") };
        assert_eq!(operator(&mut scenario, command), "applied");
        assert_eq!(settles(&mut scenario), end);
    }
}

#[test]
fn rows_in_exempt_tables_stop_a_restore_only_if_a_user_may_have_written_them() {
    for (members, good_answers, rest, end) in [
        (0, "", "0", "restored"),
        (0, "", "uncounted", "restoring"),
        (1, "0", "0", "restored"),
        (1, "1", "0", "halted"),
        (1, "unknown", "0", "halted"),
    ] {
        let mut scenario = scenario_with("on_failure = \"rollback\"", &["nodes"]);
        admit(&mut scenario, members);
        if members == 0 {
            fail(&mut scenario, Prove);
        } else {
            count(&mut scenario, &[seen(30, 30)]);
            for _ in 0..3 {
                finish(&mut scenario, Drain, |drain| {
                    let Action::Drain(at) = &drain.step.action else { unreachable!() };
                    vec![(good_key(at), good_answers.to_owned())]
                });
            }
            scenario.group.responses.clear();
        }
        finish(&mut scenario, ProveNoWriters, |_| {
            vec![with(StepValue::Loss, "1"), with(StepValue::LossNotExempt, rest)]
        });
        assert_eq!(settles(&mut scenario), end, "{members} {good_answers} {rest}");
    }
    let mut scenario = scenario_with("on_failure = \"rollback\"", &["nodes"]);
    assert!(!scenario.until(Unlock).inputs.contains_key(EXEMPT_TABLES), "PostgreSQL keeps later writes");
}

#[test]
fn the_plan_exempts_what_the_trial_saw_unless_the_cluster_file_says_otherwise() {
    for (more, wanted) in [
        ("", &["nodes"][..]),
        ("[trial]\nexempt_tables = []", &[]),
        ("[trial]\nexempt_tables = [\"log\"]", &["log"]),
    ] {
        let text = format!(
            "{}\n{more}\n",
            UNATTENDED_SAMPLE.replace("[policy]", "[policy]\non_failure = \"rollback\"")
        );
        let spec = crate::common::cluster_with(&text, "");
        let mut observed = crate::common::observed(&spec, "20.6.1", "23");
        let report = TrialReport { start_writes: vec!["nodes".into()], ..TrialReport::default() };
        observed
            .trials
            .add(&main(), &Trial { report, ..crate::trial::tried(TrialVerdict::Succeeded, Millis(1)) });
        let plan = Group::new(&text).planned(
            &observed,
            lockkeeper_core::plan::Strategy::Offline,
            &crate::common::version("26.5.0"),
            None,
        );
        assert_eq!(Vec::from_iter(plan.policy.exempt_tables.into_values().flatten()), wanted);
    }
}

#[test]
fn the_last_member_is_watched_and_drained_if_it_alone_fails() {
    let mut scenario = scenario();
    admit(&mut scenario, 3);
    count(&mut scenario, &[seen(0, 50), seen(0, 50), seen(1, 1)]);
    assert_eq!(settles(&mut scenario), "running");
    count(&mut scenario, &[seen(0, 60), seen(0, 60), seen(10, 10)]);
    let (plan, from) = (scenario.rollout().plan.clone(), scenario.group.log.len());
    assert_eq!((settles(&mut scenario), admitted(&scenario)), ("halted", 2));
    assert_eq!(done(&scenario.group, &plan, from), [Drain, StopService]);
    assert_eq!(Vec::from_iter(scenario.rollout().set_aside()), [&member("n3")]);
}

#[test]
fn a_member_does_not_fail_alone_while_the_others_have_more_errors_than_before() {
    let mut scenario = scenario();
    admit(&mut scenario, 3);
    count(&mut scenario, &[seen(7, 125), seen(7, 125), seen(10, 10)]);
    finish(&mut scenario, ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
    assert_eq!(settles(&mut scenario), "restored");
}

#[test]
fn a_rollout_does_not_complete_while_requests_get_no_answer() {
    let mut scenario = scenario();
    admit(&mut scenario, 3);
    count(&mut scenario, &[Responses { waiting: 9, ..seen(0, 0) }; 3]);
    scenario.group.clock += 40_000;
    assert_eq!(settles(&mut scenario), "running");
    scenario.group.clock += 40_000;
    finish(&mut scenario, ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
    assert_eq!(settles(&mut scenario), "restored");
}

#[test]
fn a_dead_member_is_left_behind_in_the_direction_in_which_it_is_harmless() {
    for (is_guarded, dies_at, end) in [
        (true, UpgradeDatabase, "completed"),
        (false, UpgradeDatabase, "restored"),
        (false, Unlock, "completed"),
        // Nobody knows which release it has.
        (false, SwitchRelease, "halted"),
    ] {
        let mut scenario = scenario();
        for _ in 0..3 {
            finish(&mut scenario, StopService, |stop| {
                Vec::from_iter((!is_guarded).then(|| (unguarded_key(&stop.attempt.member), String::new())))
            });
        }
        scenario.until(dies_at);
        let dead = bystander(&scenario);
        dies(&mut scenario, &dead);
        if end == "restored" {
            finish(&mut scenario, ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
        }
        assert_eq!(settles(&mut scenario), end, "{is_guarded} {dies_at}");
        assert_eq!(scenario.group.state.excluded.contains_key(&dead), end != "halted");
        if end == "halted" {
            let facts = scenario.group.facts();
            let first = why(&scenario.group.state, &facts).remove(0).actions.remove(0).choice;
            assert_eq!(first, Choice::Exclude { member: dead.clone(), powered_off: true });
            assert_eq!(
                operator(
                    &mut scenario,
                    Command::Exclude { member: dead, reason: "dead".into(), powered_off: true }
                ),
                "applied"
            );
            assert_eq!(settles(&mut scenario), "completed");
        } else {
            assert!(notices(&mut scenario).contains(&("excluded".to_owned(), Users::Served)));
        }
    }
}

#[test]
fn requests_are_held_until_a_member_that_is_alive_is_admitted() {
    let mut scenario = scenario();
    scenario.until(UpgradeDatabase);
    let dead = bystander(&scenario);
    dies(&mut scenario, &dead);
    assert_eq!(settles(&mut scenario), "completed");
    let rollout = &scenario.group.state.history[0];
    let first = |kind| {
        let steps = rollout.plan.steps.iter().filter(|step| step.action.kind() == kind);
        let times = steps.filter_map(|step| match rollout.phase(step.id) {
            Some(StepPhase::Done { began, ended, .. }) => Some((*began, *ended)),
            _ => None,
        });
        times.min().unwrap()
    };
    assert!(first(Admit).1 <= first(ActionKind::MaintenanceOff).0);
}

#[test]
fn a_backup_that_a_silent_agent_may_still_write_is_not_relied_on() {
    let cluster = UNATTENDED_SAMPLE.replace(r#"["db1", "n3"]"#, r#"["n3", "db1"]"#);
    let mut scenario = scenario_of(&cluster, "on_failure = \"rollback\"", &[]);
    assert_eq!(scenario.until(ActionKind::Backup).attempt.member, member("n3"));
    dies(&mut scenario, &member("n3"));
    assert_eq!(settles(&mut scenario), "aborted");
}

#[test]
fn a_member_that_was_not_stopped_is_left_behind_only_with_the_old_release() {
    let mut scenario = scenario();
    let stop = scenario.until(StopService);
    dies(&mut scenario, &stop.attempt.member);
    assert_eq!(settles(&mut scenario), "aborted");
}

#[test]
fn the_loss_of_the_migrating_node_ends_served_by_itself_or_by_the_first_advice() {
    let mut scenario = scenario();
    scenario.group.leader = member("db1");
    scenario.lose("25");
    finish(&mut scenario, ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
    assert_eq!(settles(&mut scenario), "restored");

    let mut scenario = scenario_with("on_failure = \"halt\"", &[]);
    scenario.group.leader = member("db1");
    scenario.lose("25");
    assert_eq!(settles(&mut scenario), "halted");
    let facts = scenario.group.facts();
    let first = why(&scenario.group.state, &facts).remove(0).actions.remove(0).choice;
    assert_eq!(first, Choice::Takeover { database: main(), restore_first: true });
    assert_eq!(scenario.restore_first(), "applied");
    scenario.group.left = "26".into();
    assert_eq!(settles(&mut scenario), "completed");
}

#[test]
fn an_agent_that_is_back_in_time_lets_the_upgrade_go_on() {
    let mut scenario = scenario();
    let stage = scenario.until(ActionKind::StageRelease);
    dies(&mut scenario, &stage.attempt.member);
    assert_eq!(settles(&mut scenario), "halted", "users are served, so it waits");
    scenario.group.up.insert(stage.attempt.member);
    assert_eq!(settles(&mut scenario), "completed");
}

#[test]
fn an_outage_that_is_too_long_goes_on_if_it_cannot_go_back() {
    let mut scenario = scenario_with("on_failure = \"rollback\"\nlongest_outage = \"20s\"", &[]);
    admit(&mut scenario, 0);
    scenario.group.rollback_look = Some(LastLook::Stops("3 rows".into()));
    scenario.group.clock += 41_000;
    assert_eq!(settles(&mut scenario), "completed");
    assert_eq!(scenario.group.state.history[0].incidents.halts.len(), 1);
}

#[test]
fn notice_and_status_close_with_the_same_words_which_name_the_step_that_took_too_long() {
    let mut scenario = scenario_with("on_failure = \"rollback\"\nlongest_outage = \"20s\"", &[]);
    let migration = scenario.until(UpgradeDatabase);
    scenario.group.clock += 21_000;
    while !scenario.group.lead().is_empty() {}
    assert!(scenario.rollout().is_cancelled(migration.step.id));
    let text = format!("migrate {}: what it last saw", "--größe=1 ".repeat(60));
    let cancelled = OutcomeResult::Failed { code: "LK6113".into(), text, verdict: None };
    scenario.group.outcome(&migration.attempt, cancelled);
    assert_eq!(settles(&mut scenario), "restored");
    let (facts, now) = (scenario.group.facts(), LogTime(scenario.group.clock));
    let told = errands(&scenario.group.state, &facts, now).pop().unwrap().notice.closing.unwrap();
    assert!(told.contains("migrate --größe") && told.contains("what it last saw"), "{told}");
    assert_eq!(closing(&scenario.group.state.history[0], Users::Served, None), Some(told));
}
