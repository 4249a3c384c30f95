//! `on_failure = "rollback"`, the longest outage, a start time, and rollbacks that meet a bad member.

use crate::common::{
    UNATTENDED_SAMPLE,
    drive::{BEFORE, Group, LOSS, bad, done, good, person},
    member,
    scenario::{Scenario, code, main},
};
use lockkeeper_core::{
    cluster::read_cluster,
    identity::Role,
    plan::{
        Action, ActionKind, Direction, Plan, StepValue, Strategy,
        action::Probe,
        trial::{Trial, TrialVerdict},
    },
    profile::ProfileCatalog,
    rollout::{
        Assignment, Command, LastLook, OutcomeResult, Owner, Reply, Status, StepPhase,
        automatic::{UNATTENDED_FEATURE, needs_preview},
        trust::FEATURE,
        why,
    },
    time::{LogTime, Millis},
    view::{
        rollout_view,
        service::{Users, errands},
    },
};

const POLICY: &str = "[policy]\non_failure = \"rollback\"\nlongest_outage = \"20s\"";

fn scenario_of(text: &str) -> Scenario {
    let mut group = Group::new(text);
    group.approve_and_start(&group.plan("26.5.0"));
    Scenario { group }
}

fn scenario() -> Scenario {
    begun_at(FEATURE)
}

/// Its log goes on without the choices that 0.5.0 added, which `recovery.rs` shows.
fn begun_by_0_4() -> Scenario {
    begun_at(UNATTENDED_FEATURE)
}

fn begun_at(feature: u32) -> Scenario {
    let text = UNATTENDED_SAMPLE
        .replace("[policy]", POLICY)
        .replace("[balancers.front]", "[balancers.front]\nhold = \"30s\"");
    let text =
        format!("{text}\n[[notify]]\non = [\"halt\", \"done\"]\nwebhook = \"https://chat.example/hook\"\n");
    let mut group = Group::at_level(feature, &text, "");
    group.approve_and_start(&group.plan("26.5.0"));
    Scenario { group }
}

fn fail(scenario: &mut Scenario, kind: ActionKind) -> Assignment {
    let assignment = scenario.until(kind);
    scenario.group.outcome(&assignment.attempt, bad(None));
    assignment
}

fn finish_with(scenario: &mut Scenario, kind: ActionKind, value: StepValue, text: &str) {
    let assignment = scenario.until(kind);
    let mut result = good(&assignment);
    if let OutcomeResult::Done { outputs, .. } = &mut result {
        outputs.insert(value.of(&main()), text.to_owned());
    }
    scenario.group.outcome(&assignment.attempt, result);
}

/// The database is unlocked, and the first member fails its health check.
fn unhealthy(mut scenario: Scenario) -> Scenario {
    finish_with(&mut scenario, ActionKind::Unlock, StepValue::OpenedMark, "0");
    fail(&mut scenario, ActionKind::Prove);
    scenario
}

fn first_wait(scenario: &mut Scenario) -> (Owner, String) {
    let facts = scenario.group.facts();
    let first = why(&scenario.group.state, &facts).remove(0);
    (first.owner, first.code)
}

fn hold_ends(scenario: &Scenario) -> bool {
    scenario.rollout().holds_for(&member("db1"))[0].halted
}

fn operator(scenario: &mut Scenario, command: Command) -> String {
    code(&scenario.group.commit(Some(&person("ola", Role::Operator)), command))
}

#[test]
fn a_failure_of_any_step_before_the_unlock_returns_to_the_old_release() {
    use ActionKind::{
        AdmitMigration, Backup, Drain, StageRelease, StopService, SwitchRelease, UpgradeDatabase,
    };
    for kind in [StageRelease, Drain, StopService, Backup, AdmitMigration, UpgradeDatabase, SwitchRelease] {
        let mut scenario = scenario();
        fail(&mut scenario, kind);
        let (from, migrated) = (scenario.group.log.len(), scenario.rollout().no_return().is_some());
        let facts = scenario.group.facts();
        let waits = why(&scenario.group.state, &facts);
        assert!(waits.iter().all(|wait| wait.owner != Owner::Person), "{waits:?}");
        assert!(waits.iter().any(|wait| wait.code == "automatic-rollback"), "{waits:?}");
        assert_eq!(scenario.ends(), if migrated { "restored" } else { "aborted" }, "{kind}");
        assert!(scenario.group.log[from..].iter().all(|(_, envelope)| envelope.actor.is_none()));
        let view = rollout_view(&scenario.group.state.history[0]);
        assert_eq!(view.automatic_rollback.unwrap().code, "step-failed");
    }
}

#[test]
fn it_halts_if_the_policy_says_so() {
    let mut scenario = scenario_of(crate::common::SAMPLE);
    fail(&mut scenario, ActionKind::UpgradeDatabase);
    scenario.group.work(|_| false);
    assert_eq!(first_wait(&mut scenario).0, Owner::Person);
    let rollout = scenario.rollout().id;
    assert!(matches!(
        scenario.group.commit(None, Command::AutoRollback { rollout, obstacle: None }),
        Reply::Rejected(_)
    ));
}

#[test]
fn only_a_modified_database_is_restored_and_requests_stay_held() {
    for (left, restores) in [(BEFORE, false), ("23 as before, but it was written to", true), ("25", true)] {
        let mut scenario = scenario();
        scenario.group.left = left.to_owned();
        fail(&mut scenario, ActionKind::UpgradeDatabase);
        let (plan, from) = (scenario.rollout().plan.clone(), scenario.group.log.len());
        assert!(!hold_ends(&scenario));
        scenario.close();
        assert!(!hold_ends(&scenario));
        assert_eq!(scenario.ends(), "restored");
        assert_eq!(
            done(&scenario.group, &plan, from).contains(&ActionKind::RestoreDatabase),
            restores,
            "{left}"
        );
        let facts = scenario.group.facts();
        let notices = errands(&scenario.group.state, &facts, LogTime(scenario.group.clock));
        let told: Vec<_> =
            notices.iter().map(|errand| (errand.notice.code.as_str(), errand.notice.users)).collect();
        assert_eq!(told, [("automatic-rollback", Users::Served)]);
    }
}

#[test]
fn a_migration_that_hangs_is_cancelled_at_the_longest_outage() {
    let mut scenario = scenario();
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.clock += 20_000;
    assert_eq!(scenario.group.lead(), []);
    scenario.group.clock += 1;
    scenario.group.lead();
    assert_eq!(scenario.rollout().halted().unwrap().code(), "outage-too-long");
    scenario.group.lead();
    assert!(scenario.rollout().is_cancelled(migration.step.id));
    assert_eq!(scenario.group.lead(), [], "it waits for the migration's end");
    scenario.group.outcome(&migration.attempt, bad(None));
    assert_eq!(scenario.ends(), "restored");
}

#[test]
fn the_longest_outage_ends_with_the_first_admission_and_with_an_operator() {
    let mut scenario = scenario();
    scenario.until(ActionKind::Admit);
    scenario.group.clock += 21_000;
    assert_eq!(scenario.ends(), "completed");

    let mut scenario = begun_by_0_4();
    finish_with(&mut scenario, ActionKind::Unlock, StepValue::OpenedMark, "0");
    scenario.group.rollback_look = Some(LastLook::Stops("rows".into()));
    scenario.group.clock += 41_000;
    scenario.group.work(|_| false);
    assert_eq!(first_wait(&mut scenario), (Owner::Person, "outage-too-long".into()));
    assert_eq!(scenario.resume(), "applied");
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn writes_that_the_hosts_report_leave_every_choice_to_an_operator_in_a_rollout_of_0_4() {
    let mut scenario = unhealthy(begun_by_0_4());
    let facts = scenario.group.facts();
    assert!(needs_preview(scenario.rollout(), &facts));
    scenario.group.rollback_look = Some(LastLook::UnderWay);
    assert_eq!(scenario.group.lead(), []);
    scenario.group.rollback_look = Some(LastLook::Stops("3 rows".into()));
    scenario.group.lead();
    // Another leader does not ask again.
    scenario.group.rollback_look = None;
    assert_eq!(scenario.group.lead(), []);
    assert!(hold_ends(&scenario));
    assert_eq!(rollout_view(scenario.rollout()).no_automatic_rollback.as_deref(), Some("3 rows"));
    assert_eq!(first_wait(&mut scenario).0, Owner::Person);
    let facts = scenario.group.facts();
    let notices = errands(&scenario.group.state, &facts, LogTime(scenario.group.clock));
    assert_eq!(notices[0].notice.users, Users::NotServed);
    let Some(Status::Halted {
        cause: lockkeeper_core::rollout::command::HaltCause::StepFailed { step, .. },
        ..
    }) = Some(scenario.rollout().status())
    else {
        panic!("it has not halted");
    };
    assert_eq!(operator(&mut scenario, Command::Retry { step }), "applied");
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn files_of_unknown_fate_stop_only_a_rollback_of_members_that_have_served() {
    use lockkeeper_core::{observe::FileFacts, preflight::rollback::obstacle, rollout::rollback::Method};
    let scenario = unhealthy(scenario());
    let mut preview =
        lockkeeper_core::view::rollback::rollback(&scenario.group.state, scenario.rollout(), &[].into());
    preview.problems.clear();
    preview.backups.clear();
    let set_aside = FileFacts { set_aside: vec!["logo.png".into()], ..FileFacts::default() };
    for (method, files, stops) in [
        (Method::Restore, FileFacts::unknown("no trial"), false),
        (Method::Restore, set_aside, true),
        (Method::SwitchBack, FileFacts::unknown("no answer"), true),
        (Method::SwitchBack, FileFacts::default(), false),
    ] {
        preview.method = method;
        preview.files = [(member("app1"), files)].into();
        assert_eq!(obstacle(&preview, true).is_some(), stops, "{method:?} {:?}", preview.files);
    }
}

#[test]
fn a_worker_s_write_stops_the_restore_although_no_user_was_admitted() {
    let mut scenario = unhealthy(scenario());
    scenario.group.work(|_| false);
    assert_eq!(scenario.rollout().way(), Direction::Restore);
    assert_eq!(first_wait(&mut scenario), (Owner::Person, "loss-not-accepted".into()));
    assert!(hold_ends(&scenario), "nobody waits for an operator");
    assert_eq!(
        operator(&mut scenario, Command::Restore { reason: "ok".into(), accept_loss: Some(LOSS) }),
        "applied"
    );
    assert_eq!(scenario.ends(), "restored");

    let mut scenario = unhealthy(self::scenario());
    finish_with(&mut scenario, ActionKind::ProveNoWriters, StepValue::Loss, "0");
    assert_eq!(scenario.ends(), "restored");
}

#[test]
fn a_site_that_serves_the_new_release_is_not_stopped() {
    let mut scenario = scenario();
    finish_with(&mut scenario, ActionKind::Unlock, StepValue::OpenedMark, "0");
    let admission = scenario.until(ActionKind::Admit);
    scenario.group.finish(&admission);
    fail(&mut scenario, ActionKind::StartService);
    scenario.group.work(|_| false);
    assert_eq!((scenario.rollout().way(), first_wait(&mut scenario).0), (Direction::Forward, Owner::Person));
}

#[test]
fn an_operator_who_has_paused_or_cancelled_decides() {
    for pauses in [true, false] {
        let mut scenario = scenario();
        let backup = scenario.until(ActionKind::Backup);
        let reason = "looking".to_owned();
        let command =
            if pauses { Command::Pause { reason } } else { Command::Cancel { step: backup.step.id, reason } };
        assert_eq!(operator(&mut scenario, command), "applied");
        scenario.group.outcome(&backup.attempt, bad(None));
        scenario.group.work(|_| false);
        assert_eq!(
            (scenario.rollout().way(), first_wait(&mut scenario).0),
            (Direction::Forward, Owner::Person)
        );
    }
}

#[test]
fn a_rollout_of_0_4_waits_for_a_lost_member_and_continues_when_that_is_back() {
    let mut scenario = begun_by_0_4();
    let migrating_node = scenario.lose("25");
    assert_eq!(scenario.group.lead(), []);
    assert_eq!(first_wait(&mut scenario).0, Owner::Person);
    scenario.group.up.insert(migrating_node);
    scenario.until(ActionKind::StartService);
    let away = loop {
        let start = scenario.until(ActionKind::StartService);
        if start.attempt.member != scenario.group.leader {
            break start.attempt.member;
        }
        scenario.group.finish(&start);
    };
    scenario.group.up.remove(&away);
    scenario.group.clock += 60_000;
    scenario.group.lead();
    assert!(scenario.halted());
    assert_eq!(scenario.ends(), "restored");
}

#[test]
fn a_step_of_the_rollback_gets_one_more_attempt() {
    let mut scenario = scenario();
    fail(&mut scenario, ActionKind::UpgradeDatabase);
    fail(&mut scenario, ActionKind::RestoreDatabase);
    fail(&mut scenario, ActionKind::RestoreDatabase);
    scenario.group.work(|_| false);
    assert!(scenario.halted() && hold_ends(&scenario));
}

#[test]
fn a_rolling_upgrade_switches_back() {
    let text = UNATTENDED_SAMPLE
        .replace("[policy]", POLICY)
        .replace("after = \"26\"", "after = \"26\", same = [\"20.6.1 26.5.0\"]");
    let mut group = Group::new(&text);
    group.approve_and_start(&group.plan_by(Strategy::Rolling, "26.5.0"));
    let is_check = |a: &Assignment| a.step.action.kind() == ActionKind::Prove;
    let check = loop {
        group.lead();
        let all = group.assignments();
        let admitted = group.state.rollout.as_ref().unwrap().has_served();
        match all.iter().find(|a| admitted && is_check(a)) {
            Some(check) => break check.clone(),
            None => all.iter().for_each(|a| group.finish(a)),
        }
    };
    group.outcome(&check.attempt, bad(None));
    let (plan, from) = (check.plan.clone(), group.log.len());
    group.work(|_| false);
    assert_eq!(group.state.history[0].status().word(), "aborted");
    assert_eq!(
        done(&group, &plan, from).iter().filter(|kind| **kind == ActionKind::SwitchRelease).count(),
        2
    );
}

/// An operator has begun the rollback of a failed migration.
fn rolling_back() -> Scenario {
    let mut scenario = scenario_of(UNATTENDED_SAMPLE);
    fail(&mut scenario, ActionKind::UpgradeDatabase);
    scenario.close();
    let rollback =
        Command::Rollback { rollout: scenario.rollout().id, reason: "bad".into(), accept_loss: false };
    assert_eq!(operator(&mut scenario, rollback), "applied");
    scenario
}

/// An operator's rollback, in which the first member fails its health check.
fn with_a_bad_member() -> (Scenario, Assignment) {
    let mut scenario = rolling_back();
    let check = fail(&mut scenario, ActionKind::Prove);
    scenario.group.work(|_| false);
    (scenario, check)
}

#[test]
fn a_bad_member_does_not_keep_the_others_stopped() {
    let (mut scenario, check) = with_a_bad_member();
    let rollout = scenario.rollout();
    let admitted =
        rollout.plan.restore.iter().filter(|s| s.action.kind() == ActionKind::Admit && rollout.is_done(s.id));
    assert_eq!(admitted.count(), 2);
    assert!(scenario.halted());
    assert_eq!(operator(&mut scenario, Command::Retry { step: check.step.id }), "applied");
    assert_eq!(scenario.ends(), "restored");
}

#[test]
fn no_retry_is_advised_while_the_rollback_passes_a_bad_member() {
    let mut scenario = rolling_back();
    let check = fail(&mut scenario, ActionKind::Prove);
    assert_eq!(operator(&mut scenario, Command::Retry { step: check.step.id }), "LK3009");
    let facts = scenario.group.facts();
    assert!(why(&scenario.group.state, &facts).iter().all(|why| why.owner != Owner::Person));
}

#[test]
fn no_member_starts_beside_one_that_may_still_be_starting() {
    let mut scenario = rolling_back();
    fail(&mut scenario, ActionKind::StartService);
    assert!(scenario.halted());
    scenario.group.lead();
    assert!(scenario.group.assignments().iter().all(|a| a.step.action.kind() != ActionKind::StartService));
}

#[test]
fn a_halted_rollback_can_be_amended_and_keeps_what_it_has_done() {
    let (mut scenario, check) = with_a_bad_member();
    let from = scenario.group.log.len();
    assert_eq!(code(&scenario.group.amend(("settle = \"5s\"", "settle = \"6s\""))), "applied");
    assert_eq!(scenario.rollout().phase(check.step.id), Some(&StepPhase::Pending));
    let plan = scenario.rollout().plan.clone();
    assert_ne!(plan.restore, check.plan.restore);
    assert_eq!(scenario.ends(), "restored");
    let kinds = done(&scenario.group, &plan, from);
    assert!(!kinds.contains(&ActionKind::RestoreDatabase), "{kinds:?}");
    assert_eq!(kinds.iter().filter(|kind| **kind == ActionKind::Admit).count(), 1, "{kinds:?}");
}

fn scheduled() -> (Scenario, Plan) {
    let mut group = Group::new(UNATTENDED_SAMPLE);
    let plan = group.plan("26.5.0");
    let approve = Command::Approve { plan: plan.hash.clone(), reference: String::new(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approve);
    let start_at = Some(LogTime(group.clock + 60_000));
    let apply = Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at };
    assert_eq!(apply.feature(), UNATTENDED_FEATURE);
    group.must(Some(&person("ola", Role::Operator)), apply);
    group.work(|_| false);
    (Scenario { group }, plan)
}

#[test]
fn before_its_start_time_a_rollout_only_stages() {
    let (mut scenario, plan) = scheduled();
    scenario.group.clock += 59_999;
    scenario.group.work(|_| false);
    assert_eq!(done(&scenario.group, &plan, 0), [ActionKind::StageRelease; 3]);
    assert_eq!(first_wait(&mut scenario), (Owner::Rollout, "start-time".into()));
    scenario.group.clock += 1;
    scenario.until(ActionKind::Backup);
    scenario.group.clock += 2 * 3_600_000;
    assert_eq!(scenario.ends(), "completed");

    let (mut scenario, _) = scheduled();
    scenario.group.clock += 60_001 + 3_600_000;
    scenario.group.work(|_| false);
    assert_eq!(first_wait(&mut scenario), (Owner::Person, "start-time".into()));
}

#[test]
fn each_release_has_its_own_health_check() {
    let later = "[parameters_from.\"25\"]\nready.http = \"http://{member.host}:9000/new\"\n\
                 [parameters_from.\"27\"]\nready.http = \"http://{member.host}:9000/newest\"\n";
    let plan = Group::new(&format!("{UNATTENDED_SAMPLE}{later}")).plan("26.5.0");
    let moved = |way| {
        let probes = plan.way(way).iter().filter_map(|step| match &step.action {
            Action::Prove(check) => Some(&check.probes),
            _ => None,
        });
        probes
            .flatten()
            .filter(|probe| matches!(probe, Probe::Http { url, .. } if url.ends_with(":9000/new")))
            .count()
    };
    assert_eq!([Direction::Forward, Direction::Undo, Direction::Restore].map(moved), [3, 0, 0]);
}

#[test]
fn the_member_of_the_trial_migrates_even_if_it_would_have_taken_the_backup() {
    for name in ["n1", "n2", "n3"] {
        let mut group = Group::new(&UNATTENDED_SAMPLE.replace("executors", "# executors"));
        let trial = Trial { on: member(name), ..crate::trial::tried(TrialVerdict::Succeeded, Millis(1)) };
        group.must(None, Command::TrialEnded { database: main(), trial: Box::new(trial) });
        group.approve_and_start(&group.plan("26.5.0"));
        assert_eq!(Scenario { group }.until(ActionKind::UpgradeDatabase).attempt.member, member(name));
    }
}

#[test]
fn keys_that_could_not_work_are_refused() {
    let errors = |text: String| {
        read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).err().map(|r| r.errors())
    };
    for policy in [
        "on_failure = \"halt\"\nlongest_outage = \"20s\"",
        "on_failure = \"rollback\"\nlongest_outage = \"0s\"",
        "on_failure = \"roll-back\"\nlongest_outage = \"20s\"",
    ] {
        assert_eq!(
            errors(UNATTENDED_SAMPLE.replace("[policy]", &format!("[policy]\n{policy}"))),
            Some(1),
            "{policy}"
        );
    }
    for table in
        ["\"25\"]\nschema.after = \"1\"", "\"25\"]\nready.htp = \"x\"", "\"2 5\"]\nready.settle = \"1s\""]
    {
        assert_eq!(errors(format!("{UNATTENDED_SAMPLE}[parameters_from.{table}\n")), Some(1), "{table}");
    }
}
