//! A half-upgraded database between two grants: its proven set is put back, by a person's word or by the plan's, and the
//! upgrade begins anew. Nothing else is undone, and nothing is lost.

use crate::common::{
    drive::{bad, person},
    member,
    night::{Night, code, main, resuming},
};
use lockkeeper_core::{
    cluster::{OnUpgraderLoss, WayBack},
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

/// How often a kind of step was handed out in the whole night.
fn handed(night: &Night, kind: ActionKind) -> usize {
    let rollout = night.group.state.rollout.as_ref();
    let rollout = rollout.or(night.group.state.history.back().map(|done| &**done)).unwrap();

    rollout
        .events
        .iter()
        .filter(|e| matches!(e.kind, EventKind::Assigned { kind: of, .. } if of == kind))
        .count()
}

#[test]
fn a_person_has_the_set_put_back_and_the_rollout_goes_on() {
    let mut night = Night::new(|_| {});
    let lost = night.lose("24");
    let (_, old, _) = night.grant();
    assert_eq!(night.takeover(None), "LK3019", "it is touched");
    assert_eq!(night.restore_first(), "applied");
    assert!(!night.halted());
    let restore = night.until(ActionKind::RestoreDatabase);
    assert_ne!(restore.attempt.member, lost, "the lost holder does not put the set back");
    assert!(restore.attempt.token > old, "the ledger is raised before anybody comes in");
    assert_eq!(night.grant().2, GrantState::Closed);
    night.until(ActionKind::UpgradeDatabase);
    let (holder, token, _) = night.grant();
    assert_ne!(holder, lost);
    assert!(token > restore.attempt.token, "{token} after {}", restore.attempt.token);
    assert_eq!(night.ends(), "completed");
    for (kind, times) in [
        (ActionKind::Drain, 3),
        (ActionKind::StopService, 3),
        (ActionKind::Backup, 1),
        (ActionKind::RestoreDatabase, 1),
    ] {
        assert_eq!(handed(&night, kind), times, "{kind}: nothing else is undone or done again");
    }
}

#[test]
fn the_plan_puts_the_set_back_by_itself() {
    let mut night = Night::new(by_the_plan);
    night.lose("24");
    let (owner, text, _) = night.advice();
    assert_eq!(owner, Owner::Rollout, "{text}");
    assert!(text.contains("the backup is restored"), "{text}");
    assert_eq!(night.ends(), "completed");
    assert_eq!(handed(&night, ActionKind::RestoreDatabase), 1);

    // What is untouched, or can be gone on with, needs no restore.
    for (left, change) in
        [("23", by_the_plan as fn(&mut Plan)), ("24", |plan| (by_the_plan(plan), resuming(plan)).1)]
    {
        let mut night = Night::new(change);
        night.lose(left);
        assert_eq!(night.ends(), "completed", "{left}");
        assert_eq!(handed(&night, ActionKind::RestoreDatabase), 0, "{left}");
    }
}

#[test]
fn the_plan_does_so_three_times_and_then_asks() {
    let mut night = Night::new(by_the_plan);
    for round in 0..=limits::REGRANTS_MAX {
        assert!(!night.halted(), "round {round}");
        night.lose("24");
        night.group.up = night.group.state.nodes.keys().cloned().collect();
        night.group.lead();
    }
    assert!(night.halted());
    let (owner, _, remedy) = night.advice();
    assert_eq!(owner, Owner::Person);
    assert!(remedy.starts_with("lockkeeper takeover main --restore-first"), "{remedy}");
    assert_eq!(night.restore_first(), "applied");
    assert_eq!(night.ends(), "completed");
    assert_eq!(handed(&night, ActionKind::RestoreDatabase), 4);
}

/// What the plan decides by itself does not end what a person said.
#[test]
fn a_pause_outlasts_the_loss_of_the_upgrader() {
    let mut night = Night::new(by_the_plan);
    night.until(ActionKind::UpgradeDatabase);
    let ola = person("ola", Role::Operator);
    night.group.must(Some(&ola), Command::Pause { reason: "a call".into() });
    night.lose("24");
    night.group.lead();
    assert!(
        matches!(night.rollout().status(), Status::Paused(pause) if pause.by == "ola"),
        "{:?}",
        night.rollout().status()
    );
    night.group.lead();
    assert!(night.group.assignments().is_empty(), "nothing begins before somebody resumes it");
    assert_eq!(night.resume(), "applied");
    assert_eq!(night.ends(), "completed");
}

/// A tool that fails by itself is no lost upgrader: it would most likely fail again, so a person decides.
#[test]
fn a_failed_tool_is_left_to_a_person() {
    let mut night = Night::new(by_the_plan);
    let upgrade = night.until(ActionKind::UpgradeDatabase);
    assert_eq!(night.restore_first(), "LK3031", "the holder is at work");
    night.group.outcome(&upgrade.attempt, bad(None));
    assert_eq!(night.restore_first(), "LK3031", "the holder is not proven out");
    night.group.left = "24".to_owned();
    night.close();
    night.group.lead();
    assert!(night.halted());
    let (_, _, remedy) = night.advice();
    let (back, on) = ("lockkeeper rollback", "lockkeeper takeover main --restore-first --reason R");
    assert_eq!(remedy, format!("{back} (or: {on})"));
    assert_eq!(night.restore_first(), "applied");
    assert_eq!(night.ends(), "completed");
}

/// That the database is untouched again is read, not assumed.
#[test]
fn a_set_that_does_not_bring_the_schema_back_halts() {
    for read in [Some("24"), None] {
        let mut night = Night::new(|_| {});
        night.lose("24");
        assert_eq!(night.restore_first(), "applied");
        let restore = night.until(ActionKind::RestoreDatabase);
        let outputs = read.map(|value| ("judge.main".to_owned(), value.to_owned())).into_iter().collect();
        let done =
            OutcomeResult::Done { evidence: "swapped".into(), outputs, read_back: None, action_ms: None };
        night.group.outcome(&restore.attempt, done);
        assert!(night.halted(), "{read:?}");
        let facts = night.group.facts();
        let waits = why(&night.group.state, &facts);
        assert!(waits.iter().any(|w| w.code == "still-touched"), "{waits:#?}");
        let (_, _, remedy) = night.advice();
        let retry = format!("lockkeeper retry {}", restore.attempt.step);
        assert!(remedy.contains(&retry), "{remedy}");
        let retry = Command::Retry { step: restore.attempt.step };
        assert_eq!(code(&night.group.commit(Some(&person("ola", Role::Operator)), retry)), "applied");
        assert_eq!(night.ends(), "completed");
    }
}

/// The door opens to what is there, and that is being replaced: no abort, but still the whole way back.
#[test]
fn a_restore_of_everything_may_follow_and_begins_anew() {
    let mut night = Night::new(|_| {});
    let operator = person("ola", Role::Operator);
    night.lose_at(ActionKind::AdmitHolder, "24");
    assert!(night.rollout().no_return().is_none());
    assert_eq!(night.restore_first(), "applied");
    let abort = Command::Abort { reason: "no".into() };
    assert_eq!(code(&night.group.commit(Some(&operator), abort)), "LK3010");
    let restore = night.until(ActionKind::RestoreDatabase);
    assert_eq!(
        code(&night.group.commit(Some(&operator), Command::Pause { reason: "tea".into() })),
        "applied"
    );
    let back = Command::Restore { reason: "enough".into(), accept_loss: None };
    assert_eq!(code(&night.group.commit(Some(&operator), back.clone())), "LK3022", "one is under way");
    night.group.finish(&restore);
    assert_eq!(code(&night.group.commit(Some(&operator), back)), "applied");
    let again = &night.rollout().record(restore.attempt.step).unwrap().phase;
    assert_eq!(*again, StepPhase::Pending, "everybody is proven out before it");
    assert_eq!(night.ends(), "restored");
}

/// Who took the set was away when the grant was closed, so another agent works the door since. The set did not move.
#[test]
fn a_set_is_put_back_where_it_lies() {
    for (whole, is_back) in [(true, true), (false, true), (false, false)] {
        let mut night = Night::new(|_| {});
        let upgrade = night.until(ActionKind::UpgradeDatabase);
        let keeper = member("db1");
        night.group.up.remove(&keeper);
        night.group.clock += 60_000;
        night.group.outcome(&upgrade.attempt, bad(None));
        night.group.left = "24".to_owned();
        night.close();
        let door = SharedTarget::Database(main());
        assert_eq!(night.rollout().executors[&door], member("n3"), "the other one that may work the door");
        if is_back {
            night.group.up.insert(keeper.clone());
        }
        if whole {
            let back = Command::Restore { reason: "enough".into(), accept_loss: None };
            assert_eq!(code(&night.group.commit(Some(&person("ola", Role::Operator)), back)), "applied");
        } else {
            assert_eq!(night.restore_first(), "applied");
        }
        let restore = night.until(ActionKind::RestoreDatabase);
        // The directory may be shared, so who is lost is not waited for.
        let reads = if is_back { keeper } else { member("n3") };
        assert_eq!(restore.attempt.member, reads, "whole: {whole}");
        assert_eq!(night.ends(), if whole { "restored" } else { "completed" });
    }
}

#[test]
fn a_backup_of_files_is_taken_verified_and_restored_on_the_servers_host() {
    for on in ["db1", "n3"].map(member) {
        let mut night = Night::new(|plan| {
            plan.targets.databases.get_mut(&main()).unwrap().way_back =
                WayBack::Tablespaces { on: on.clone(), from_bytes: 1 };
        });
        assert_eq!(night.until(ActionKind::Backup).attempt.member, on);
        assert_eq!(night.until(ActionKind::ProveBackup).attempt.member, on);
        night.lose("24");
        assert_eq!(night.restore_first(), "applied");
        assert_eq!(night.until(ActionKind::RestoreDatabase).attempt.member, on);
    }
}

/// Losing the upgrader must not lose the way back.
#[test]
fn who_keeps_the_set_is_not_elected() {
    let door = SharedTarget::Database(main());
    let mut night = Night::new(|plan| {
        let (_, who) = plan.policy.executors.iter_mut().find(|(target, _)| *target == door).unwrap();
        *who = vec![member("n3"), member("n1")];
        plan.policy.upgraders.insert(main(), vec![member("n3"), member("n2")]);
    });
    let proof = night.until(ActionKind::ProveBackup);
    assert_eq!(proof.attempt.member, member("n3"), "it took the set as well");
    night.group.finish(&proof);
    let hand_over =
        Command::SetExecutor { rollout: night.rollout().id, target: door.clone(), member: member("n1") };
    assert_eq!(code(&night.group.commit(None, hand_over)), "applied");
    night.until(ActionKind::UpgradeDatabase);
    assert_eq!(night.grant().0, member("n2"));
    assert_eq!(night.ends(), "completed");
}

/// What members wrote since the set was taken would be lost. It cannot come to that in a rollout, and it is looked at.
#[test]
fn nothing_is_put_back_over_what_members_may_have_written() {
    let mut night = Night::new(|_| {});
    night.lose("24");
    let mut state = night.group.state.clone();
    let rollout = state.rollout.as_mut().unwrap();
    let start = rollout.plan.steps.iter().find(|s| s.action.kind() == ActionKind::StartService).unwrap().id;
    rollout.steps.get_mut(&start).unwrap().attempt.0 = 1;
    assert_eq!(night.restore_first(), "applied");
    let (index, envelope) = night.group.log.last().unwrap();
    assert_eq!(code(&apply(&mut state, *index, envelope)), "LK3031");
}

/// What the schema reads was expected wrongly. However soon a person pauses, the plan is corrected before anybody upgrades again.
#[test]
fn a_plan_is_amended_between_two_grants() {
    const QUERY: (&str, &str) = ("max(value::int)", "max(value::bigint)");
    let cases = [
        (1, ActionKind::RestoreDatabase),
        (FEATURE, ActionKind::ProveNoWriters),
        (FEATURE, ActionKind::ShutDoor),
        (FEATURE, ActionKind::RestoreDatabase),
    ];
    for (feature, paused_at) in cases {
        let mut night = Night::of_builds(feature, |_| {});
        night.lose("24");
        assert_eq!(code(&night.group.amend(QUERY)), "LK3019", "it is touched");
        assert_eq!(night.restore_first(), "applied");
        let step = night.until(paused_at);
        night.group.must(Some(&person("ola", Role::Operator)), Command::Pause { reason: "the query".into() });
        assert_eq!(code(&night.group.amend(QUERY)), "LK3038", "a step is under way");
        night.group.finish(&step);
        while let Some(step) = night.group.assignments().first().cloned() {
            night.group.finish(&step);
        }
        let answer = code(&night.group.amend(QUERY));
        if feature < FEATURE {
            assert_eq!(answer, "LK3038", "an older agent would refuse it");
            continue;
        }
        assert_eq!(answer, "applied");
        night.until(ActionKind::UpgradeDatabase);
        assert!(format!("{:?}", night.rollout().plan).contains(QUERY.1));
        assert_eq!(night.ends(), "completed");
        assert_eq!(handed(&night, ActionKind::RestoreDatabase), 1, "the set is not put back twice");
    }
}
