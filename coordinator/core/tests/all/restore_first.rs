//! A half-upgraded database between two migration attempts: its verified backup is restored, by a person's word or by
//! the plan's, and the upgrade begins again. Nothing else is undone, and nothing is lost.

use crate::common::{
    drive::{bad, person},
    member,
    scenario::{Scenario, code, main, resuming},
};
use lockkeeper_core::{
    cluster::{BackupMethod, OnUpgraderLoss},
    identity::Role,
    plan::{ActionKind, Plan, SharedTarget},
    rollout::{
        Command, EventKind, OutcomeResult, Owner, Status, StepPhase, apply, limits, state::GrantState,
        trust::FEATURE, why,
    },
};

fn by_the_plan(plan: &mut Plan) {
    plan.policy.on_upgrader_loss = OnUpgraderLoss::RestoreAndRegrant;
}

/// How often a kind of step was handed out in the whole rollout.
fn handed(scenario: &Scenario, kind: ActionKind) -> usize {
    let rollout = scenario.group.state.rollout.as_ref();
    let rollout = rollout.or(scenario.group.state.history.back().map(|done| &**done)).unwrap();

    rollout
        .events
        .iter()
        .filter(|e| matches!(e.kind, EventKind::Assigned { kind: of, .. } if of == kind))
        .count()
}

#[test]
fn a_person_has_the_set_put_back_and_the_rollout_goes_on() {
    let mut scenario = Scenario::new(|_| {});
    let lost = scenario.lose("24");
    let (_, old, _) = scenario.grant();
    assert_eq!(scenario.takeover(None), "LK3019", "it is touched");
    assert_eq!(scenario.restore_first(), "applied");
    assert!(!scenario.halted());
    let restore = scenario.until(ActionKind::RestoreDatabase);
    assert_ne!(restore.attempt.member, lost, "the lost holder does not put the set back");
    assert!(restore.attempt.token > old, "the ledger is raised before anybody comes in");
    assert_eq!(scenario.grant().2, GrantState::Closed);
    scenario.until(ActionKind::UpgradeDatabase);
    let (migrating_node, token, _) = scenario.grant();
    assert_ne!(migrating_node, lost);
    assert!(token > restore.attempt.token, "{token} after {}", restore.attempt.token);
    assert_eq!(scenario.ends(), "completed");
    for (kind, times) in [
        (ActionKind::Drain, 3),
        (ActionKind::StopService, 3),
        (ActionKind::Backup, 1),
        (ActionKind::RestoreDatabase, 1),
    ] {
        assert_eq!(handed(&scenario, kind), times, "{kind}: nothing else is undone or done again");
    }
}

#[test]
fn the_plan_puts_the_set_back_by_itself() {
    let mut scenario = Scenario::new(by_the_plan);
    scenario.lose("24");
    let (owner, text, _) = scenario.advice();
    assert_eq!(owner, Owner::Rollout, "{text}");
    assert!(text.contains("the backup is restored"), "{text}");
    assert_eq!(scenario.ends(), "completed");
    assert_eq!(handed(&scenario, ActionKind::RestoreDatabase), 1);

    // What is unmodified, or can be gone on with, needs no restore.
    for (left, change) in
        [("23", by_the_plan as fn(&mut Plan)), ("24", |plan| (by_the_plan(plan), resuming(plan)).1)]
    {
        let mut scenario = Scenario::new(change);
        scenario.lose(left);
        assert_eq!(scenario.ends(), "completed", "{left}");
        assert_eq!(handed(&scenario, ActionKind::RestoreDatabase), 0, "{left}");
    }
}

#[test]
fn the_plan_does_so_three_times_and_then_asks() {
    let mut scenario = Scenario::new(by_the_plan);
    for round in 0..=limits::REGRANTS_MAX {
        assert!(!scenario.halted(), "round {round}");
        scenario.lose("24");
        scenario.group.up = scenario.group.state.nodes.keys().cloned().collect();
        scenario.group.lead();
    }
    assert!(scenario.halted());
    let (owner, _, remedy) = scenario.advice();
    assert_eq!(owner, Owner::Person);
    assert!(remedy.starts_with("lockkeeper takeover main --restore-first"), "{remedy}");
    assert_eq!(scenario.restore_first(), "applied");
    assert_eq!(scenario.ends(), "completed");
    assert_eq!(handed(&scenario, ActionKind::RestoreDatabase), 4);
}

/// What the plan decides by itself does not end what a person said.
#[test]
fn a_pause_outlasts_the_loss_of_the_upgrader() {
    let mut scenario = Scenario::new(by_the_plan);
    scenario.until(ActionKind::UpgradeDatabase);
    let ola = person("ola", Role::Operator);
    scenario.group.must(Some(&ola), Command::Pause { reason: "a call".into() });
    scenario.lose("24");
    scenario.group.lead();
    assert!(
        matches!(scenario.rollout().status(), Status::Paused(pause) if pause.by == "ola"),
        "{:?}",
        scenario.rollout().status()
    );
    scenario.group.lead();
    assert!(scenario.group.assignments().is_empty(), "nothing begins before somebody resumes it");
    assert_eq!(scenario.resume(), "applied");
    assert_eq!(scenario.ends(), "completed");
}

/// A tool that fails by itself is no lost upgrader: it would most likely fail again, so a person decides.
#[test]
fn a_failed_tool_is_left_to_a_person() {
    let mut scenario = Scenario::new(by_the_plan);
    let upgrade = scenario.until(ActionKind::UpgradeDatabase);
    assert_eq!(scenario.restore_first(), "LK3031", "the holder is at work");
    scenario.group.outcome(&upgrade.attempt, bad(None));
    assert_eq!(scenario.restore_first(), "LK3031", "the holder is not proven out");
    scenario.group.left = "24".to_owned();
    scenario.close();
    scenario.group.lead();
    assert!(scenario.halted());
    let (_, _, remedy) = scenario.advice();
    let (back, on) = ("lockkeeper rollback", "lockkeeper takeover main --restore-first --reason R");
    assert_eq!(remedy, format!("{back} (or: {on})"));
    assert_eq!(scenario.restore_first(), "applied");
    assert_eq!(scenario.ends(), "completed");
}

/// That the database is unmodified again is read, not assumed.
#[test]
fn a_set_that_does_not_bring_the_schema_back_halts() {
    for read in [Some("24"), None] {
        let mut scenario = Scenario::new(|_| {});
        scenario.lose("24");
        assert_eq!(scenario.restore_first(), "applied");
        let restore = scenario.until(ActionKind::RestoreDatabase);
        let outputs = read.map(|value| ("judge.main".to_owned(), value.to_owned())).into_iter().collect();
        let done =
            OutcomeResult::Done { evidence: "swapped".into(), outputs, read_back: None, action_ms: None };
        scenario.group.outcome(&restore.attempt, done);
        assert!(scenario.halted(), "{read:?}");
        let facts = scenario.group.facts();
        let waits = why(&scenario.group.state, &facts);
        assert!(waits.iter().any(|w| w.code == "still-touched"), "{waits:#?}");
        let (_, _, remedy) = scenario.advice();
        let retry = format!("lockkeeper retry {}", restore.attempt.step);
        assert!(remedy.contains(&retry), "{remedy}");
        let retry = Command::Retry { step: restore.attempt.step };
        assert_eq!(code(&scenario.group.commit(Some(&person("ola", Role::Operator)), retry)), "applied");
        assert_eq!(scenario.ends(), "completed");
    }
}

/// An unlock would expose a database that is being replaced: no abort, but the full rollback is still
/// possible.
#[test]
fn a_restore_of_everything_may_follow_and_begins_anew() {
    let mut scenario = Scenario::new(|_| {});
    let operator = person("ola", Role::Operator);
    scenario.lose_at(ActionKind::AdmitMigration, "24");
    assert!(scenario.rollout().no_return().is_none());
    assert_eq!(scenario.restore_first(), "applied");
    let abort = Command::Abort { reason: "no".into() };
    assert_eq!(code(&scenario.group.commit(Some(&operator), abort)), "LK3010");
    let restore = scenario.until(ActionKind::RestoreDatabase);
    assert_eq!(
        code(&scenario.group.commit(Some(&operator), Command::Pause { reason: "tea".into() })),
        "applied"
    );
    let back = Command::Restore { reason: "enough".into(), accept_loss: None };
    assert_eq!(code(&scenario.group.commit(Some(&operator), back.clone())), "LK3022", "one is under way");
    scenario.group.finish(&restore);
    assert_eq!(code(&scenario.group.commit(Some(&operator), back)), "applied");
    let again = &scenario.rollout().record(restore.attempt.step).unwrap().phase;
    assert_eq!(*again, StepPhase::Pending, "everybody is proven out before it");
    assert_eq!(scenario.ends(), "restored");
}

/// The agent that took the backup was away when the attempt was closed, so another one manages the lockout since.
/// The backup did not move.
#[test]
fn a_set_is_put_back_where_it_lies() {
    for (whole, is_back) in [(true, true), (false, true), (false, false)] {
        let mut scenario = Scenario::new(|_| {});
        let upgrade = scenario.until(ActionKind::UpgradeDatabase);
        let keeper = member("db1");
        scenario.group.up.remove(&keeper);
        scenario.group.clock += 60_000;
        scenario.group.outcome(&upgrade.attempt, bad(None));
        scenario.group.left = "24".to_owned();
        scenario.close();
        let target = SharedTarget::Database(main());
        assert_eq!(
            scenario.rollout().executors[&target],
            member("n3"),
            "the other one that may work the door"
        );
        if is_back {
            scenario.group.up.insert(keeper.clone());
        }
        if whole {
            let back = Command::Restore { reason: "enough".into(), accept_loss: None };
            assert_eq!(code(&scenario.group.commit(Some(&person("ola", Role::Operator)), back)), "applied");
        } else {
            assert_eq!(scenario.restore_first(), "applied");
        }
        let restore = scenario.until(ActionKind::RestoreDatabase);
        // The directory may be shared, so who is lost is not waited for.
        let reads = if is_back { keeper } else { member("n3") };
        assert_eq!(restore.attempt.member, reads, "whole: {whole}");
        assert_eq!(scenario.ends(), if whole { "restored" } else { "completed" });
    }
}

#[test]
fn a_backup_of_files_is_taken_verified_and_restored_on_the_servers_host() {
    for on in ["db1", "n3"].map(member) {
        let mut scenario = Scenario::new(|plan| {
            plan.targets.databases.get_mut(&main()).unwrap().backup_method =
                BackupMethod::Tablespaces { on: on.clone(), from_bytes: 1 };
        });
        assert_eq!(scenario.until(ActionKind::Backup).attempt.member, on);
        assert_eq!(scenario.until(ActionKind::ProveBackup).attempt.member, on);
        scenario.lose("24");
        assert_eq!(scenario.restore_first(), "applied");
        assert_eq!(scenario.until(ActionKind::RestoreDatabase).attempt.member, on);
    }
}

/// Losing the upgrader must not lose the backup.
#[test]
fn who_keeps_the_set_is_not_elected() {
    let database_target = SharedTarget::Database(main());
    let mut scenario = Scenario::new(|plan| {
        let (_, who) =
            plan.policy.executors.iter_mut().find(|(target, _)| *target == database_target).unwrap();
        *who = vec![member("n3"), member("n1")];
        plan.policy.upgraders.insert(main(), vec![member("n3"), member("n2")]);
    });
    let proof = scenario.until(ActionKind::ProveBackup);
    assert_eq!(proof.attempt.member, member("n3"), "it took the set as well");
    scenario.group.finish(&proof);
    let hand_over = Command::SetExecutor {
        rollout: scenario.rollout().id,
        target: database_target.clone(),
        member: member("n1"),
    };
    assert_eq!(code(&scenario.group.commit(None, hand_over)), "applied");
    scenario.until(ActionKind::UpgradeDatabase);
    assert_eq!(scenario.grant().0, member("n2"));
    assert_eq!(scenario.ends(), "completed");
}

/// What members wrote since the backup was taken would be lost. It cannot come to that in a rollout, and it is looked
/// at.
#[test]
fn nothing_is_put_back_over_what_members_may_have_written() {
    let mut scenario = Scenario::new(|_| {});
    scenario.lose("24");
    let mut state = scenario.group.state.clone();
    let rollout = state.rollout.as_mut().unwrap();
    let start = rollout.plan.steps.iter().find(|s| s.action.kind() == ActionKind::StartService).unwrap().id;
    rollout.steps.get_mut(&start).unwrap().attempt.0 = 1;
    assert_eq!(scenario.restore_first(), "applied");
    let (index, envelope) = scenario.group.log.last().unwrap();
    assert_eq!(code(&apply(&mut state, *index, envelope)), "LK3031");
}

/// What the schema reads was expected wrongly. However soon a person pauses, the plan is corrected before anybody upgrades again.
#[test]
fn a_plan_is_amended_between_two_grants() {
    const QUERY: (&str, &str) = ("max(value::int)", "max(value::bigint)");
    let cases = [
        (1, ActionKind::RestoreDatabase),
        (FEATURE, ActionKind::ProveNoWriters),
        (FEATURE, ActionKind::LockOut),
        (FEATURE, ActionKind::RestoreDatabase),
    ];
    for (feature, paused_at) in cases {
        let mut scenario = Scenario::of_builds(feature, |_| {});
        scenario.lose("24");
        assert_eq!(code(&scenario.group.amend(QUERY)), "LK3019", "it is touched");
        assert_eq!(scenario.restore_first(), "applied");
        let step = scenario.until(paused_at);
        scenario
            .group
            .must(Some(&person("ola", Role::Operator)), Command::Pause { reason: "the query".into() });
        assert_eq!(code(&scenario.group.amend(QUERY)), "LK3038", "a step is under way");
        scenario.group.finish(&step);
        while let Some(step) = scenario.group.assignments().first().cloned() {
            scenario.group.finish(&step);
        }
        let answer = code(&scenario.group.amend(QUERY));
        if feature < FEATURE {
            assert_eq!(answer, "LK3038", "an older agent would refuse it");
            continue;
        }
        assert_eq!(answer, "applied");
        scenario.until(ActionKind::UpgradeDatabase);
        assert!(format!("{:?}", scenario.rollout().plan).contains(QUERY.1));
        assert_eq!(scenario.ends(), "completed");
        assert_eq!(handed(&scenario, ActionKind::RestoreDatabase), 1, "the set is not put back twice");
    }
}
