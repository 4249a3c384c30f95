//! The rollout machine under arbitrary schedules: laws that hold after every entry, checked by code that shares
//! nothing with `apply`, and every rollout ends once people do what `why` tells them.

use crate::common::{
    self,
    drive::{Group, bad, person},
    play::{Move, Play, failed, feature, moves, policy},
    scenario::Scenario,
};
use lockkeeper_core::{
    identity::Role,
    ids::StepId,
    plan::ActionKind,
    rollout::{Command, EventKind, Reply, Status, StepPhase, assignments_for, state::GrantState},
};
use proptest::prelude::*;
use std::collections::BTreeSet;

proptest! {
    #![proptest_config(ProptestConfig { cases: common::cases(48), max_shrink_iters: 2_000, ..ProptestConfig::default() })]

    #[test]
    fn every_schedule_keeps_the_laws_and_ends(schedule in moves(), policy in policy(), feature in feature()) {
        let group = Group::at_level(feature, common::SAMPLE, "");
        let (mut play, _) = Play::of(group, policy);
        let end = play.play_out(&schedule);
        prop_assert!(["completed", "aborted", "restored"].contains(&end), "{}", end);
    }
}

/// Schedules that broke a law or did not end once: after a recovery two members waited for each other to go first; a member
/// was started before its reopened stop, so that it stayed stopped; a lost member began again beside one that was started
/// and not checked.
#[test]
fn a_recovery_in_the_middle_of_the_outage_ends() {
    let schedules: [(&str, &[Move], &str); 3] = [
        ("LFFFLLFFFLFFFLLFLFLFLFLLFLFLFLFLF", &[Move::Recover(1_164_590_180_960_932_257)], "completed"),
        (
            "LFFFLLFFFLFFFLLFLFLFLFLLFLFLF",
            &[
                Move::Recover(1_106_024_697_172_190_629),
                Move::Lead,
                Move::Finish(34),
                Move::Lead,
                Move::Finish(11_365_262_002_137_786_672),
            ],
            "completed",
        ),
        (
            "LFFFLLF",
            &[
                Move::Lead,
                Move::Finish(78_037_371_655_807_155),
                Move::Lead,
                Move::Finish(0),
                Move::Finish(0),
                Move::Finish(0),
                Move::Abort,
                Move::Lead,
                Move::Finish(2_934_669_819_131_754_235),
                Move::Drop(0),
                Move::Lead,
                Move::Finish(13_477_809_866_315_004_005),
                Move::Lead,
                Move::Finish(1_490_319_787_132_194_686),
                Move::Recover(8_055_507_530_915_596_090),
            ],
            "aborted",
        ),
    ];
    for (begin, rest, end) in schedules {
        let (mut play, _) = Play::new();
        let begin = begin.chars().map(|c| if c == 'L' { Move::Lead } else { Move::Finish(0) });
        for step in begin.chain(rest.iter().cloned()) {
            play.make(&step);
            play.verify();
        }
        assert_eq!(play.settle(), end);
        play.verify();
    }
}

/// Found by `every_schedule_keeps_the_laws_and_ends`.
#[test]
fn a_restore_with_a_member_left_out_ends() {
    let (mut play, _) = Play::new();
    let scenario = "LFFLLFFLFFLFLLFLFLFLFLLFLFLFLFL";
    let scenario = scenario.chars().map(|c| if c == 'L' { Move::Lead } else { Move::Finish(0) });
    let begin = std::iter::once(Move::Exclude(12_745_236_343_072_849));
    for step in begin.chain(scenario).chain([Move::Fail(0, 0), Move::Restore(false)]) {
        play.make(&step);
        play.verify();
    }
    assert_eq!(play.settle(), "restored");
}

/// Found by simulation: after a second failure `why` still named the first one's remedy, which was refused.
#[test]
fn the_first_remedy_of_a_halt_is_accepted() {
    let (mut play, _) = Play::new();
    let operator = person("ola", Role::Operator);
    play.group.lead();
    for assignment in play.group.assignments() {
        play.group.outcome(&assignment.attempt, bad(None));
    }
    let mut turns = 0;
    while matches!(play.group.state.rollout.as_ref().map(|r| r.status()), Some(Status::Halted { .. })) {
        let facts = play.group.facts();
        let first = lockkeeper_core::rollout::why(&play.group.state, &facts).remove(0);
        let (_, step) = first.remedy.split_once("lockkeeper retry ").expect("a step failed");
        let step = step.split(' ').next().unwrap();
        let retry = Command::Retry { step: StepId(step.parse().unwrap()) };
        let reply = play.group.commit(Some(&operator), retry);
        assert!(matches!(reply, Reply::Applied { .. }), "{}: {reply:?}", first.remedy);
        turns += 1;
        assert!(turns < 10, "it stays halted");
    }
    assert_eq!(turns, 3, "all three members' steps had failed");
}

/// A backup that is cut short stays so. Trying its verification alone again was all that `why` could advise, and
/// never helped.
#[test]
fn a_backup_that_its_proof_refuses_is_taken_anew() {
    let mut scenario = Scenario::new(|_| {});
    let proof = scenario.until(ActionKind::ProveBackup).attempt;
    scenario.group.outcome(&proof, bad(None));
    scenario.group.must(Some(&person("ola", Role::Operator)), Command::Retry { step: proof.step });
    let kinds = |group: &Group| -> Vec<_> {
        group.assignments().iter().map(|assignment| assignment.step.action.kind()).collect()
    };
    scenario.group.lead();
    assert_eq!(kinds(&scenario.group), [ActionKind::Backup]);
    scenario.until(ActionKind::ProveBackup);
    assert_eq!(scenario.ends(), "completed");
}

/// A rejected proposal is not repeated for a while, so one that must be rejected costs outage.
#[test]
fn a_leader_proposes_nothing_that_is_rejected() {
    let (mut play, _) = Play::new();
    let mut turns = 0;
    while play.group.state.rollout.is_some() {
        for (command, reply) in play.group.lead() {
            assert!(matches!(reply, Reply::Applied { .. }), "{command:?}: {reply:?}");
        }
        for assignment in play.group.assignments() {
            play.group.finish(&assignment);
        }
        turns += 1;
        assert!(turns < 200, "it does not end");
    }
}

#[test]
fn a_rollout_without_faults_completes_and_leaves_no_temporary_change() {
    let (mut play, plan) = Play::new();
    assert_eq!(play.settle(), "completed");
    play.verify();
    let done = play.group.state.history.back().unwrap();
    assert!(!done.temporary_changes.is_empty(), "something was changed and given back");
    let upgrader = &done.grants.values().next().unwrap().member;
    let starts: Vec<_> = done
        .events
        .iter()
        .filter(|e| matches!(e.kind, EventKind::Assigned { kind: ActionKind::StartService, .. }))
        .filter_map(|e| e.step.and_then(|s| done.step(s)).map(|s| s.target.to_string()))
        .collect();
    assert_eq!(starts.len(), plan.bound.members.len());
    assert_eq!(starts[0], upgrader.to_string(), "the upgrader starts first");
    let serial: BTreeSet<_> = starts.iter().collect();
    assert_eq!(serial.len(), starts.len(), "every member starts once");
}

#[test]
fn the_same_plan_twice_attaches_and_another_is_told_which_one_runs() {
    let (mut play, plan) = Play::new();
    let operator = person("ola", Role::Operator);
    let id = play.group.state.rollout.as_ref().unwrap().id;
    let reply = play.group.commit(
        Some(&operator),
        Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None },
    );
    assert!(matches!(reply, Reply::Applied { rollout: Some(found), .. } if found == id), "{reply:?}");
    let mut other = plan;
    other.observed.0 += 1;
    other.hash = lockkeeper_core::plan::hash(&other);
    let reply = play.group.commit(
        Some(&operator),
        Command::Apply { plan: Box::new(other), skipped: [].into(), start_at: None },
    );
    assert!(matches!(reply, Reply::Rejected(ref r) if r.code() == "LK3003"), "{reply:?}");
}

#[test]
fn a_lost_upgrader_loses_its_way_in_before_anybody_else_gets_one() {
    let (mut play, _) = Play::new();
    loop {
        play.group.lead();
        let upgrading = play.group.assignments().into_iter().find(|a| a.step.irreversible);
        if let Some(upgrade) = upgrading {
            play.group.up.remove(&upgrade.attempt.member);
            break;
        }
        for assignment in play.group.assignments() {
            play.group.finish(&assignment);
        }
    }
    play.group.clock += 60_000;
    play.group.lead();
    let rollout = play.group.state.rollout.as_ref().unwrap();
    assert!(matches!(&rollout.status(), Status::Halted { cause, .. } if cause.code() == "upgrader-lost"));
    assert!(
        rollout.grants.values().all(|g| g.state == GrantState::Closing),
        "the door is shut on it at once"
    );
    play.group.lead();
    let lockout: Vec<_> = play.group.assignments();
    assert_eq!(lockout.iter().map(|a| a.step.action.kind()).collect::<Vec<_>>(), [ActionKind::CloseGrant]);
    assert!(lockout[0].wanted, "shutting needs no permission");
    play.verify();
}

#[test]
fn what_does_not_happen_to_me_is_not_my_assignment() {
    let (mut play, _) = Play::new();
    play.group.lead();
    for member in play.group.up.clone() {
        for assignment in assignments_for(&play.group.state, &member) {
            assert_eq!(assignment.attempt.member, member);
        }
    }
}

/// Two of three are lost in the middle of the upgrade, its migrating node among them: nothing is handed out before the
/// migrating node is out, every later token is of the new generation, and it is finished.
#[test]
fn a_recovered_rollout_halts_claims_its_generation_and_is_carried_on() {
    let (mut play, _) = Play::new();
    let migrating_node = loop {
        play.group.lead();
        if let Some(upgrade) = play.group.assignments().into_iter().find(|a| a.step.irreversible) {
            break upgrade.attempt.member;
        }
        for assignment in play.group.assignments() {
            play.group.finish(&assignment);
        }
    };
    let survives = play.group.state.nodes.keys().find(|name| **name != migrating_node).unwrap().clone();
    let lost: BTreeSet<_> =
        play.group.state.nodes.keys().filter(|name| **name != survives).cloned().collect();
    let stale = play.group.state.group.as_ref().unwrap().generation;
    let again = Command::Recover { generation: stale, lost: lost.clone(), reason: "again".into() };
    let ada = person("ada", Role::Admin);
    assert!(
        matches!(play.group.commit(Some(&ada), again.clone()), Reply::Rejected(_)),
        "not above the present one"
    );
    let ola = person("ola", Role::Operator);
    assert!(matches!(play.group.commit(Some(&ola), again), Reply::Rejected(_)), "an admin's alone");
    common::recover::found(&mut play.group, &lost);

    let rollout = play.group.state.rollout.as_ref().unwrap();
    assert!(matches!(&rollout.status(), Status::Halted { cause, .. } if cause.code() == "recovered"));
    assert!(rollout.grants.values().all(|g| g.state == GrantState::Closing));
    for name in &lost {
        assert!(play.group.state.revoked.iter().any(|(revoked, _)| revoked == name), "{name} is void");
    }
    let claimed = |play: &Play| {
        let rollout = play.group.state.rollout.as_ref().unwrap();
        let lockout = rollout.plan.steps.iter().find(|s| s.action.kind() == ActionKind::LockOut).unwrap();
        match &rollout.steps[&lockout.id].phase {
            StepPhase::Done { token, .. } => token.generation > stale,
            _ => false,
        }
    };
    assert!(!claimed(&play));
    let facts = play.group.facts();
    let why = lockkeeper_core::rollout::why(&play.group.state, &facts);
    assert!(why.iter().any(|w| w.code == "recovered"), "{why:#?}");
    let elected =
        |g: &Group| g.log.iter().filter(|(_, e)| matches!(e.command, Command::Elect { .. })).count();
    let before = elected(&play.group);
    for name in &lost {
        common::recover::rejoin(&mut play.group, name);
    }
    for _ in 0..200 {
        if claimed(&play) {
            break;
        }
        assert_eq!(elected(&play.group), before, "no grant before the ledger knows the new generation");
        play.group.clock += 10;
        for step in failed(&play.group.state) {
            play.group.commit(Some(&ola), Command::Retry { step });
        }
        play.group.commit(Some(&ola), Command::Resume);
        play.group.lead();
        for assignment in play.group.assignments() {
            play.group.finish(&assignment);
        }
    }
    assert!(claimed(&play));
    assert_eq!(play.settle(), "completed");
    play.verify();
    assert!(play.group.state.history.back().unwrap().generation > stale);
}
