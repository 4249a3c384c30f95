//! The history names who decided what, and every run of a step: also for logs whose events are stored as sentences.

use crate::{
    common::{
        SAMPLE, UNATTENDED_SAMPLE,
        drive::{Group, bad, good, person},
        scenario::{Scenario, main},
    },
    page::stamp,
};
use lockkeeper_core::{
    audit::Trail,
    identity::Role,
    plan::{ActionKind, StepValue, Strategy},
    rollout::{
        Command, OutcomeResult,
        keeping::AcceptedLoss,
        rollback::{approval_subject, candidate},
        trust::FEATURE,
    },
    view::{HistoryRollout, StepState, history, picture},
};

/// The feature level of 0.5.0, and today's.
const LEVELS: [u32; 2] = [10, FEATURE];

pub fn told(group: &Group) -> HistoryRollout {
    history(&group.state, &Trail::default(), stamp(group)).rollouts.pop().unwrap()
}

/// An operator's command, 23 s after the last one. Answers its time.
pub fn later(group: &mut Group, by: &str, command: Command) -> u64 {
    group.clock += 23_000;
    group.must(Some(&person(by, Role::Operator)), command);
    group.clock
}

fn rollback(group: &Group, reason: &str) -> Command {
    let rollout = candidate(&group.state, None).unwrap().id;
    Command::Rollback { rollout, reason: reason.into(), accept_loss: false }
}

/// Ann rolls back an upgrade that has served users, and it waits for the loss of one row to be accepted.
fn waiting_for_consent(level: u32) -> Group {
    let mut group = Group::at_level(level, SAMPLE, "");
    group.approve_and_start(&group.plan("26.5.0"));
    let admission = group.until(ActionKind::Admit);
    group.finish(&admission);
    let command = rollback(&group, "it is slow");
    later(&mut group, "ann", command);
    let count = group.until(ActionKind::ProveNoWriters);
    let mut result = good(&count);
    if let OutcomeResult::Done { outputs, .. } = &mut result {
        outputs.insert(StepValue::Loss.of(&main()), "1".to_owned());
    }
    group.outcome(&count.attempt, result);
    group.work(|_| false);
    group
}

/// Ben accepts that loss; with the time at which he does.
pub fn loss_accepted_by_another(level: u32) -> (Group, u64) {
    let mut group = waiting_for_consent(level);
    let accept = Command::Restore { reason: "a test row, no more".into(), accept_loss: Some(1) };
    let at = later(&mut group, "ben", accept);
    group.work(|_| false);
    assert!(group.state.rollout.is_none());
    (group, at)
}

/// The sample's cluster, which may be upgraded one member at a time.
pub fn rolling_group() -> Group {
    Group::new(&SAMPLE.replace("after = \"26\"", "after = \"26\", same = [\"20.6.1 26.5.0\"]"))
}

/// Ben rolls back what has ended; answers when.
pub fn roll_back_afterwards(group: &mut Group) -> u64 {
    let (plan, _) = approval_subject(&group.state, candidate(&group.state, None).unwrap());
    let approval = Command::Approve { plan, reference: "INC-2".into(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approval);
    let at = later(group, "ben", rollback(group, "bad release"));
    group.clock += 5_000;
    group.work(|_| false);
    at
}

/// The migration fails after 9 s, and the policy rolls back.
pub fn fail_unattended(mut group: Group) -> Scenario {
    group.approve_and_start(&group.plan("26.5.0"));
    let mut scenario = Scenario { group };
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.clock += 9_000;
    scenario.group.left = "half".to_owned();
    scenario.group.outcome(&migration.attempt, bad(None));
    scenario.group.clock += 4_000;
    assert_eq!(scenario.ends(), "restored");
    scenario
}

/// Each step whose end an agent has reported, and whether it failed; sorted.
pub fn outcomes(group: &Group) -> Vec<(u32, bool)> {
    let reported = group.log.iter().filter_map(|(_, envelope)| match &envelope.command {
        Command::Outcome { attempt, result: OutcomeResult::Done { .. } } => Some((attempt.step.0, false)),
        Command::Outcome { attempt, result: OutcomeResult::Failed { .. } } => Some((attempt.step.0, true)),
        _ => None,
    });
    let mut reported = Vec::from_iter(reported);
    reported.sort_unstable();
    reported
}

fn runs(group: &Group) -> Vec<(u32, bool)> {
    let runs = told(group).runs();
    assert!(runs.iter().all(|run| run.began.is_some() && run.member.is_some()), "{runs:#?}");
    let mut runs = Vec::from_iter(runs.iter().map(|run| (run.id, run.state == StepState::Failed)));
    runs.sort_unstable();
    runs
}

#[test]
fn a_loss_is_accepted_by_who_accepted_it() {
    for level in LEVELS {
        let (group, at) = loss_accepted_by_another(level);
        let restore = told(&group).restore.unwrap();
        assert_eq!((&*restore.by, &*restore.reason, restore.at), ("ann", "it is slow", at - 23_000));
        let [accepted] = &restore.acceptances[..] else { panic!("{level}: {restore:?}") };
        assert_eq!((&*accepted.by, &*accepted.reason, accepted.at), ("ben", "a test row, no more", at));
    }
}

#[test]
fn so_is_the_loss_of_single_tables() {
    let mut group = waiting_for_consent(FEATURE);
    let (rollout, tables) =
        (group.state.rollout.as_ref().unwrap().id, AcceptedLoss::Tables(["tags".to_owned()].into()));
    let accept =
        Command::RollbackAccepting { rollout, reason: "unused".into(), accepted: [(main(), tables)].into() };
    let at = later(&mut group, "ben", accept);
    let restore = told(&group).restore.unwrap();
    let [accepted] = &restore.acceptances[..] else { panic!("{restore:?}") };
    assert_eq!((&*accepted.by, &*accepted.reason, accepted.at), ("ben", "unused", at));
    assert!(accepted.loss.contains("tags"), "{accepted:?}");
}

#[test]
fn an_abort_that_leaves_members_upgraded_is_no_rollback_until_somebody_orders_one() {
    let mut group = rolling_group();
    group.approve_and_start(&group.plan_by(Strategy::Rolling, "26.5.0"));
    for _ in 0..2 {
        let switch = group.until(ActionKind::SwitchRelease);
        group.finish(&switch);
    }
    let turn = |group: &Group| {
        let rollout = told(group).rollout;
        let turn = rollout.turned_back.clone().unwrap();
        (turn.by, turn.at, picture::state_word(&rollout))
    };
    let at = later(&mut group, "ann", Command::Abort { reason: "enough".into() });
    group.work(|_| false);
    assert_eq!(turn(&group), ("ann".to_owned(), at, "aborted"));
    assert!(!told(&group).rollout.closing.unwrap().contains("rolled back"));
    let at = roll_back_afterwards(&mut group);
    assert_eq!(turn(&group), ("ben".to_owned(), at, "rolled back"));
}

#[test]
fn every_run_of_a_step_is_listed_once() {
    for level in LEVELS {
        let unattended = fail_unattended(Group::at_level(level, UNATTENDED_SAMPLE, ""));
        assert_eq!(runs(&unattended.group), outcomes(&unattended.group), "{level}");

        let mut retried = Scenario::of_builds(level, |_| {});
        let backup = retried.until(ActionKind::ProveBackup);
        retried.group.outcome(&backup.attempt, bad(None));
        later(&mut retried.group, "ola", Command::Retry { step: backup.step.id });
        assert_eq!(retried.ends(), "completed");
        assert_eq!(runs(&retried.group), outcomes(&retried.group), "{level}");
    }
}
