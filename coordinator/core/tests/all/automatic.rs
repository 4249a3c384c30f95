//! `on_failure = "rollback"`, the longest outage, a start time, and rollbacks that meet a bad member.

use crate::common::{
    UNATTENDED_SAMPLE,
    drive::{BEFORE, Group, LOSS, bad, done, good, person},
    member,
    night::{Night, code, main},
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

fn night_of(text: &str) -> Night {
    let mut group = Group::new(text);
    group.approve_and_start(&group.plan("26.5.0"));
    Night { group }
}

fn night() -> Night {
    begun_at(FEATURE)
}

/// Its log goes on without the choices that 0.5.0 added, which `recovery.rs` shows.
fn begun_by_0_4() -> Night {
    begun_at(UNATTENDED_FEATURE)
}

fn begun_at(feature: u32) -> Night {
    let text = UNATTENDED_SAMPLE
        .replace("[policy]", POLICY)
        .replace("[balancers.front]", "[balancers.front]\nhold = \"30s\"");
    let text =
        format!("{text}\n[[notify]]\non = [\"halt\", \"done\"]\nwebhook = \"https://chat.example/hook\"\n");
    let mut group = Group::at_level(feature, &text, "");
    group.approve_and_start(&group.plan("26.5.0"));
    Night { group }
}

fn fail(night: &mut Night, kind: ActionKind) -> Assignment {
    let assignment = night.until(kind);
    night.group.outcome(&assignment.attempt, bad(None));
    assignment
}

fn finish_with(night: &mut Night, kind: ActionKind, value: StepValue, text: &str) {
    let assignment = night.until(kind);
    let mut result = good(&assignment);
    if let OutcomeResult::Done { outputs, .. } = &mut result {
        outputs.insert(value.of(&main()), text.to_owned());
    }
    night.group.outcome(&assignment.attempt, result);
}

/// The database is unlocked, and the first member fails its health check.
fn unhealthy(mut night: Night) -> Night {
    finish_with(&mut night, ActionKind::OpenDoor, StepValue::OpenedMark, "0");
    fail(&mut night, ActionKind::Prove);
    night
}

fn first_wait(night: &mut Night) -> (Owner, String) {
    let facts = night.group.facts();
    let first = why(&night.group.state, &facts).remove(0);
    (first.owner, first.code)
}

fn hold_ends(night: &Night) -> bool {
    night.rollout().holds_for(&member("db1"))[0].halted
}

fn operator(night: &mut Night, command: Command) -> String {
    code(&night.group.commit(Some(&person("ola", Role::Operator)), command))
}

#[test]
fn a_failure_of_any_step_before_the_unlock_returns_to_the_old_release() {
    use ActionKind::{AdmitHolder, Backup, Drain, StageRelease, StopService, SwitchRelease, UpgradeDatabase};
    for kind in [StageRelease, Drain, StopService, Backup, AdmitHolder, UpgradeDatabase, SwitchRelease] {
        let mut night = night();
        fail(&mut night, kind);
        let (from, migrated) = (night.group.log.len(), night.rollout().no_return().is_some());
        let facts = night.group.facts();
        let waits = why(&night.group.state, &facts);
        assert!(waits.iter().all(|wait| wait.owner != Owner::Person), "{waits:?}");
        assert!(waits.iter().any(|wait| wait.code == "automatic-rollback"), "{waits:?}");
        assert_eq!(night.ends(), if migrated { "restored" } else { "aborted" }, "{kind}");
        assert!(night.group.log[from..].iter().all(|(_, envelope)| envelope.actor.is_none()));
        let view = rollout_view(&night.group.state.history[0]);
        assert_eq!(view.automatic_rollback.unwrap().code, "step-failed");
    }
}

#[test]
fn it_halts_if_the_policy_says_so() {
    let mut night = night_of(crate::common::SAMPLE);
    fail(&mut night, ActionKind::UpgradeDatabase);
    night.group.work(|_| false);
    assert_eq!(first_wait(&mut night).0, Owner::Person);
    let rollout = night.rollout().id;
    assert!(matches!(
        night.group.commit(None, Command::AutoRollback { rollout, obstacle: None }),
        Reply::Rejected(_)
    ));
}

#[test]
fn only_a_modified_database_is_restored_and_requests_stay_held() {
    for (left, restores) in [(BEFORE, false), ("23 as before, but it was written to", true), ("25", true)] {
        let mut night = night();
        night.group.left = left.to_owned();
        fail(&mut night, ActionKind::UpgradeDatabase);
        let (plan, from) = (night.rollout().plan.clone(), night.group.log.len());
        assert!(!hold_ends(&night));
        night.close();
        assert!(!hold_ends(&night));
        assert_eq!(night.ends(), "restored");
        assert_eq!(
            done(&night.group, &plan, from).contains(&ActionKind::RestoreDatabase),
            restores,
            "{left}"
        );
        let facts = night.group.facts();
        let notices = errands(&night.group.state, &facts, LogTime(night.group.clock));
        let told: Vec<_> =
            notices.iter().map(|errand| (errand.notice.code.as_str(), errand.notice.users)).collect();
        assert_eq!(told, [("automatic-rollback", Users::Served)]);
    }
}

#[test]
fn a_migration_that_hangs_is_cancelled_at_the_longest_outage() {
    let mut night = night();
    let migration = night.until(ActionKind::UpgradeDatabase);
    night.group.clock += 20_000;
    assert_eq!(night.group.lead(), []);
    night.group.clock += 1;
    night.group.lead();
    assert_eq!(night.rollout().halted().unwrap().code(), "outage-too-long");
    night.group.lead();
    assert!(night.rollout().is_cancelled(migration.step.id));
    assert_eq!(night.group.lead(), [], "it waits for the migration's end");
    night.group.outcome(&migration.attempt, bad(None));
    assert_eq!(night.ends(), "restored");
}

#[test]
fn the_longest_outage_ends_with_the_first_admission_and_with_an_operator() {
    let mut night = night();
    night.until(ActionKind::Admit);
    night.group.clock += 21_000;
    assert_eq!(night.ends(), "completed");

    let mut night = begun_by_0_4();
    finish_with(&mut night, ActionKind::OpenDoor, StepValue::OpenedMark, "0");
    night.group.rollback_look = Some(LastLook::Stops("rows".into()));
    night.group.clock += 21_000;
    night.group.work(|_| false);
    assert_eq!(first_wait(&mut night), (Owner::Person, "outage-too-long".into()));
    assert_eq!(night.resume(), "applied");
    assert_eq!(night.ends(), "completed");
}

#[test]
fn writes_that_the_hosts_report_leave_every_choice_to_an_operator_in_a_rollout_of_0_4() {
    let mut night = unhealthy(begun_by_0_4());
    let facts = night.group.facts();
    assert!(needs_preview(night.rollout(), &facts));
    night.group.rollback_look = Some(LastLook::UnderWay);
    assert_eq!(night.group.lead(), []);
    night.group.rollback_look = Some(LastLook::Stops("3 rows".into()));
    night.group.lead();
    // Another leader does not ask again.
    night.group.rollback_look = None;
    assert_eq!(night.group.lead(), []);
    assert!(hold_ends(&night));
    assert_eq!(rollout_view(night.rollout()).no_automatic_rollback.as_deref(), Some("3 rows"));
    assert_eq!(first_wait(&mut night).0, Owner::Person);
    let facts = night.group.facts();
    let notices = errands(&night.group.state, &facts, LogTime(night.group.clock));
    assert_eq!(notices[0].notice.users, Users::NotServed);
    let Some(Status::Halted {
        cause: lockkeeper_core::rollout::command::HaltCause::StepFailed { step, .. },
        ..
    }) = Some(night.rollout().status())
    else {
        panic!("it has not halted");
    };
    assert_eq!(operator(&mut night, Command::Retry { step }), "applied");
    assert_eq!(night.ends(), "completed");
}

#[test]
fn files_of_unknown_fate_stop_only_a_rollback_of_members_that_have_served() {
    use lockkeeper_core::{observe::FileFacts, preflight::rollback::obstacle, rollout::rollback::Method};
    let night = unhealthy(night());
    let mut preview =
        lockkeeper_core::view::rollback::rollback(&night.group.state, night.rollout(), &[].into());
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
    let mut night = unhealthy(night());
    night.group.work(|_| false);
    assert_eq!(night.rollout().way(), Direction::Restore);
    assert_eq!(first_wait(&mut night), (Owner::Person, "loss-not-accepted".into()));
    assert!(hold_ends(&night), "nobody waits for an operator");
    assert_eq!(
        operator(&mut night, Command::Restore { reason: "ok".into(), accept_loss: Some(LOSS) }),
        "applied"
    );
    assert_eq!(night.ends(), "restored");

    let mut night = unhealthy(self::night());
    finish_with(&mut night, ActionKind::ProveNoWriters, StepValue::Loss, "0");
    assert_eq!(night.ends(), "restored");
}

#[test]
fn a_site_that_serves_the_new_release_is_not_stopped() {
    let mut night = night();
    finish_with(&mut night, ActionKind::OpenDoor, StepValue::OpenedMark, "0");
    let admission = night.until(ActionKind::Admit);
    night.group.finish(&admission);
    fail(&mut night, ActionKind::StartService);
    night.group.work(|_| false);
    assert_eq!((night.rollout().way(), first_wait(&mut night).0), (Direction::Forward, Owner::Person));
}

#[test]
fn an_operator_who_has_paused_or_cancelled_decides() {
    for pauses in [true, false] {
        let mut night = night();
        let backup = night.until(ActionKind::Backup);
        let reason = "looking".to_owned();
        let command =
            if pauses { Command::Pause { reason } } else { Command::Cancel { step: backup.step.id, reason } };
        assert_eq!(operator(&mut night, command), "applied");
        night.group.outcome(&backup.attempt, bad(None));
        night.group.work(|_| false);
        assert_eq!((night.rollout().way(), first_wait(&mut night).0), (Direction::Forward, Owner::Person));
    }
}

#[test]
fn a_rollout_of_0_4_waits_for_a_lost_member_and_continues_when_that_is_back() {
    let mut night = begun_by_0_4();
    let holder = night.lose("25");
    assert_eq!(night.group.lead(), []);
    assert_eq!(first_wait(&mut night).0, Owner::Person);
    night.group.up.insert(holder);
    night.until(ActionKind::StartService);
    let away = loop {
        let start = night.until(ActionKind::StartService);
        if start.attempt.member != night.group.leader {
            break start.attempt.member;
        }
        night.group.finish(&start);
    };
    night.group.up.remove(&away);
    night.group.clock += 60_000;
    night.group.lead();
    assert!(night.halted());
    assert_eq!(night.ends(), "restored");
}

#[test]
fn a_step_of_the_rollback_gets_one_more_attempt() {
    let mut night = night();
    fail(&mut night, ActionKind::UpgradeDatabase);
    fail(&mut night, ActionKind::RestoreDatabase);
    fail(&mut night, ActionKind::RestoreDatabase);
    night.group.work(|_| false);
    assert!(night.halted() && hold_ends(&night));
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
fn rolling_back() -> Night {
    let mut night = night_of(UNATTENDED_SAMPLE);
    fail(&mut night, ActionKind::UpgradeDatabase);
    night.close();
    let rollback =
        Command::Rollback { rollout: night.rollout().id, reason: "bad".into(), accept_loss: false };
    assert_eq!(operator(&mut night, rollback), "applied");
    night
}

/// An operator's rollback, in which the first member fails its health check.
fn with_a_bad_member() -> (Night, Assignment) {
    let mut night = rolling_back();
    let check = fail(&mut night, ActionKind::Prove);
    night.group.work(|_| false);
    (night, check)
}

#[test]
fn a_bad_member_does_not_keep_the_others_stopped() {
    let (mut night, check) = with_a_bad_member();
    let rollout = night.rollout();
    let admitted =
        rollout.plan.restore.iter().filter(|s| s.action.kind() == ActionKind::Admit && rollout.is_done(s.id));
    assert_eq!(admitted.count(), 2);
    assert!(night.halted());
    assert_eq!(operator(&mut night, Command::Retry { step: check.step.id }), "applied");
    assert_eq!(night.ends(), "restored");
}

#[test]
fn no_retry_is_advised_while_the_rollback_passes_a_bad_member() {
    let mut night = rolling_back();
    let check = fail(&mut night, ActionKind::Prove);
    assert_eq!(operator(&mut night, Command::Retry { step: check.step.id }), "LK3009");
    let facts = night.group.facts();
    assert!(why(&night.group.state, &facts).iter().all(|why| why.owner != Owner::Person));
}

#[test]
fn no_member_starts_beside_one_that_may_still_be_starting() {
    let mut night = rolling_back();
    fail(&mut night, ActionKind::StartService);
    assert!(night.halted());
    night.group.lead();
    assert!(night.group.assignments().iter().all(|a| a.step.action.kind() != ActionKind::StartService));
}

#[test]
fn a_halted_rollback_can_be_amended_and_keeps_what_it_has_done() {
    let (mut night, check) = with_a_bad_member();
    let from = night.group.log.len();
    assert_eq!(code(&night.group.amend(("settle = \"5s\"", "settle = \"6s\""))), "applied");
    assert_eq!(night.rollout().phase(check.step.id), Some(&StepPhase::Pending));
    let plan = night.rollout().plan.clone();
    assert_ne!(plan.restore, check.plan.restore);
    assert_eq!(night.ends(), "restored");
    let kinds = done(&night.group, &plan, from);
    assert!(!kinds.contains(&ActionKind::RestoreDatabase), "{kinds:?}");
    assert_eq!(kinds.iter().filter(|kind| **kind == ActionKind::Admit).count(), 1, "{kinds:?}");
}

fn scheduled() -> (Night, Plan) {
    let mut group = Group::new(UNATTENDED_SAMPLE);
    let plan = group.plan("26.5.0");
    let approve = Command::Approve { plan: plan.hash.clone(), reference: String::new(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approve);
    let start_at = Some(LogTime(group.clock + 60_000));
    let apply = Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at };
    assert_eq!(apply.feature(), UNATTENDED_FEATURE);
    group.must(Some(&person("ola", Role::Operator)), apply);
    group.work(|_| false);
    (Night { group }, plan)
}

#[test]
fn before_its_start_time_a_rollout_only_stages() {
    let (mut night, plan) = scheduled();
    night.group.clock += 59_999;
    night.group.work(|_| false);
    assert_eq!(done(&night.group, &plan, 0), [ActionKind::StageRelease; 3]);
    assert_eq!(first_wait(&mut night), (Owner::Rollout, "start-time".into()));
    night.group.clock += 1;
    night.until(ActionKind::Backup);
    night.group.clock += 2 * 3_600_000;
    assert_eq!(night.ends(), "completed");

    let (mut night, _) = scheduled();
    night.group.clock += 60_001 + 3_600_000;
    night.group.work(|_| false);
    assert_eq!(first_wait(&mut night), (Owner::Person, "start-time".into()));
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
        assert_eq!(Night { group }.until(ActionKind::UpgradeDatabase).attempt.member, member(name));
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
