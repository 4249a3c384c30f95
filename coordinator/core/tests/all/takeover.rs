//! A lost or failed upgrader: what people and the plan may decide, when, and what they may not.

use crate::common::{
    drive::{bad, person},
    member,
    scenario::{Scenario, code, main, regranting, resuming},
};
use lockkeeper_core::{
    identity::Role,
    ids::DatabaseName,
    plan::{ActionKind, SharedTarget},
    rollout::{Command, Owner, StepPhase, command::Verdict, limits, next, state::GrantState, why},
};

#[test]
fn an_untouched_database_is_taken_over_by_another_member() {
    let mut scenario = Scenario::new(|_| {});
    let lost = scenario.lose("23");
    let (_, old, _) = scenario.grant();
    let (owner, text, remedy) = scenario.advice();
    assert_eq!((owner, remedy.as_str()), (Owner::Person, "lockkeeper takeover main --reason R"), "{text}");
    assert!(text.contains("was not modified"), "{text}");
    assert_eq!(scenario.takeover(None), "applied");
    scenario.until(ActionKind::UpgradeDatabase);
    let (migrating_node, token, state) = scenario.grant();
    assert_ne!(migrating_node, lost, "the lost one is not elected again");
    assert!(token > old, "{token} after {old}");
    assert_eq!(state, GrantState::Open);
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn nobody_takes_over_before_the_migrating_node_is_proven_out() {
    let mut scenario = Scenario::new(resuming);
    assert_eq!(scenario.takeover(None), "LK3031", "nobody holds a grant yet");
    let upgrade = scenario.until(ActionKind::UpgradeDatabase);
    assert_eq!(scenario.takeover(None), "LK3031", "the holder is at work");
    let (migrating_node, ..) = scenario.grant();
    scenario.group.up.remove(&migrating_node);
    scenario.group.clock += 60_000;
    scenario.group.lead();
    assert_eq!(scenario.takeover(None), "LK3031", "the holder is lost, and may still write");
    let retry = Command::Retry { step: upgrade.attempt.step };
    assert_eq!(code(&scenario.group.commit(Some(&person("ola", Role::Operator)), retry)), "LK3012");
    let (owner, text, _) = scenario.advice();
    assert_eq!(owner, Owner::Rollout, "{text}");
    scenario.group.left = "24".to_owned();
    scenario.close();
    assert_eq!(scenario.takeover(None), "applied", "the tool resumes");
    assert_eq!(scenario.ends(), "completed");
}

/// The tool's failure is no proof that its processes are gone: that comes with the closing.
#[test]
fn a_failed_attempt_is_not_retried_before_its_grant_is_closed() {
    let mut scenario = Scenario::new(resuming);
    let upgrade = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.outcome(&upgrade.attempt, bad(None));
    let retry = Command::Retry { step: upgrade.attempt.step };
    let operator = person("ola", Role::Operator);
    assert_eq!(code(&scenario.group.commit(Some(&operator), retry.clone())), "LK3031");
    scenario.group.left = "24".to_owned();
    scenario.close();
    assert_eq!(code(&scenario.group.commit(Some(&operator), retry)), "applied");
    assert_eq!(scenario.ends(), "completed");
}

/// Two of five thousand simulated runs waited for ever: the advice named the migration, which nobody may try again
/// before its attempt is closed, and closing it had failed.
#[test]
fn a_failed_close_is_advised_before_the_failed_attempt() {
    for lost in [false, true] {
        let mut scenario = Scenario::new(resuming);
        let upgrade = scenario.until(ActionKind::UpgradeDatabase);
        if lost {
            scenario.group.up.remove(&upgrade.attempt.member);
            scenario.group.clock += 60_000;
        } else {
            scenario.group.outcome(&upgrade.attempt, bad(None));
        }
        let close = scenario.until(ActionKind::CloseGrant);
        scenario.group.outcome(&close.attempt, bad(None));
        let (owner, _, remedy) = scenario.advice();
        assert_eq!(owner, Owner::Person);
        assert!(remedy.ends_with(&format!("lockkeeper retry {}", close.attempt.step)), "{remedy}");
        let retry = Command::Retry { step: close.attempt.step };
        assert_eq!(code(&scenario.group.commit(Some(&person("ola", Role::Operator)), retry)), "applied");
        scenario.group.left = "24".to_owned();
        scenario.close();
    }
}

#[test]
fn a_lost_migration_that_left_the_new_schema_is_recorded_by_a_person() {
    let mut scenario = Scenario::new(|_| {});
    scenario.lose("26");
    let (_, old, _) = scenario.grant();
    scenario.group.work(|_| false);
    assert!(scenario.halted(), "some tools write the version first");
    assert_eq!(scenario.takeover(None), "applied");
    assert_eq!(scenario.ends(), "completed");
    assert_eq!(scenario.group.state.history.back().unwrap().grants[&main()].token, old, "no second attempt");
}

#[test]
fn in_a_log_of_0_2_a_finished_database_counts_as_upgraded() {
    let mut scenario = Scenario::of_builds(6, |_| {});
    scenario.lose("26");
    let (_, old, _) = scenario.grant();
    assert_eq!(scenario.takeover(None), "LK3031", "there is nothing to take over");
    let (_, _, remedy) = scenario.advice();
    assert!(remedy.ends_with("lockkeeper resume"), "{remedy}");
    assert_eq!(scenario.resume(), "applied");
    assert_eq!(scenario.ends(), "completed");
    let done = scenario.group.state.history.back().unwrap();
    assert_eq!(done.grants[&main()].token, old, "no second grant");
}

#[test]
fn a_failed_tool_that_left_a_finished_schema_is_recorded_by_a_person() {
    let mut scenario = Scenario::new(|_| {});
    let upgrade = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.outcome(&upgrade.attempt, bad(None));
    scenario.group.left = "26".to_owned();
    scenario.close();
    assert!(scenario.halted());
    let (_, old, _) = scenario.grant();
    let (_, text, remedy) = scenario.advice();
    assert!(
        remedy.starts_with("lockkeeper rollback") && remedy.ends_with("lockkeeper takeover main --reason R)"),
        "{text}: {remedy}"
    );
    assert_eq!(scenario.takeover(None), "applied");
    assert!(!scenario.halted());
    assert!(matches!(
        &scenario.rollout().record(upgrade.attempt.step).unwrap().phase,
        StepPhase::Done { evidence, .. } if evidence.contains("accepted as complete")
    ));
    assert_eq!(scenario.ends(), "completed");
    let done = scenario.group.state.history.back().unwrap();
    assert_eq!(done.grants[&main()].token, old, "no second grant");
}

#[test]
fn a_touched_database_is_not_granted_again() {
    for left in ["24", ""] {
        let mut scenario = Scenario::new(|_| {});
        scenario.lose(left);
        assert_eq!(scenario.takeover(None), "LK3019");
        let (_, text, remedy) = scenario.advice();
        let (on, back) = ("lockkeeper takeover main --restore-first --reason R", "lockkeeper rollback");
        assert_eq!(remedy, format!("{on} (or: {back})"), "{text}");
        assert!(scenario.halted());
    }
}

#[test]
fn only_an_operator_takes_over_and_only_for_who_may_upgrade() {
    let mut scenario = Scenario::new(|_| {});
    let lost = scenario.lose("23");
    assert_eq!(scenario.takeover_as(Role::Viewer, None), "LK3027");
    assert_eq!(scenario.takeover(Some("nobody")), "LK3024");
    assert_eq!(scenario.takeover(Some("db1")), "LK3031", "a witness has no application");
    let other = DatabaseName::new("other").unwrap();
    let command =
        Command::Takeover { database: other, to: None, restore_first: false, reason: String::new() };
    assert_eq!(code(&scenario.group.commit(Some(&person("ola", Role::Operator)), command)), "LK3031");
    assert!(scenario.halted(), "nothing of that changed anything");
    // The lost one, named by a person, is waited for.
    assert_eq!(scenario.takeover(Some(lost.as_str())), "applied");
    let facts = scenario.group.facts();
    assert!(next(&scenario.group.state, &facts).is_empty(), "it is not back");
    scenario.group.up.insert(lost.clone());
    scenario.until(ActionKind::UpgradeDatabase);
    assert_eq!(scenario.grant().0, lost);
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn a_successor_that_stays_away_is_replaced_by_name() {
    let mut scenario = Scenario::new(|_| {});
    let lost = scenario.lose("23");
    let named = scenario.another();
    scenario.group.up.remove(&named);
    scenario.group.clock += 60_000;
    assert_eq!(scenario.takeover(Some(named.as_str())), "applied");
    scenario.group.lead();
    assert_eq!(scenario.grant().2, GrantState::Closed, "nobody else is elected");
    let facts = scenario.group.facts();
    let waits = why(&scenario.group.state, &facts);
    assert!(waits.iter().any(|w| w.code == "no-upgrader" && w.text.contains(named.as_str())), "{waits:#?}");
    let third = scenario.rollout().plan.policy.upgraders[&main()]
        .iter()
        .find(|m| **m != lost && **m != named)
        .expect("three members")
        .clone();
    assert_eq!(scenario.takeover(Some(third.as_str())), "applied");
    scenario.until(ActionKind::UpgradeDatabase);
    assert_eq!(scenario.grant().0, third);
    assert_eq!(scenario.ends(), "completed");
}

/// One of five thousand simulated runs waited for ever: one member cannot both migrate and manage the
/// lockout.
#[test]
fn who_alone_can_manage_the_lockout_is_not_elected() {
    let database_target = SharedTarget::Database(main());
    let alone = member("n1");
    let mut scenario = Scenario::new(|plan| {
        for (target, candidates) in &mut plan.policy.executors {
            if *target == database_target {
                *candidates = vec![alone.clone()];
            }
        }
        plan.policy.upgraders.insert(main(), vec![alone.clone(), member("n2")]);
    });
    let lost = scenario.lose("23");
    assert_ne!(lost, alone);
    scenario.group.up.insert(lost.clone());
    assert_eq!(scenario.takeover(None), "applied");
    scenario.until(ActionKind::UpgradeDatabase);
    assert_eq!(scenario.grant().0, lost, "it is back, and nobody else is left for both");
}

#[test]
fn an_election_cannot_pass_over_the_named_successor() {
    let mut scenario = Scenario::new(|_| {});
    let lost = scenario.lose("23");
    let named = scenario.another();
    assert_eq!(scenario.takeover(Some(named.as_str())), "applied");
    let rollout = scenario.rollout().id;
    for other in scenario.rollout().plan.policy.upgraders[&main()].clone() {
        if other != named {
            let elect = Command::Elect { rollout, database: main(), member: other.clone() };
            let reply = code(&scenario.group.commit(None, elect));
            assert_eq!(reply, "LK3015", "{other} instead of {named}, {lost} lost");
        }
    }
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn a_migrating_node_lost_before_the_tool_began_is_replaced() {
    for kind in [ActionKind::CreateLogin, ActionKind::AdmitMigration] {
        let mut scenario = Scenario::new(|_| {});
        let lost = scenario.lose_at(kind, "23");
        assert_eq!(scenario.takeover(None), "applied", "{kind}");
        scenario.until(ActionKind::UpgradeDatabase);
        assert_ne!(scenario.grant().0, lost, "{kind}");
        assert_eq!(scenario.ends(), "completed");
    }
}

#[test]
fn the_plan_regrants_what_is_untouched_and_nothing_else() {
    let mut scenario = Scenario::new(regranting);
    let lost = scenario.lose("23");
    scenario.group.lead();
    assert!(!scenario.halted(), "no person was needed");
    scenario.until(ActionKind::UpgradeDatabase);
    assert_ne!(scenario.grant().0, lost);
    assert_eq!(scenario.ends(), "completed");

    for left in ["24", "26", ""] {
        let mut scenario = Scenario::new(regranting);
        scenario.lose(left);
        scenario.group.lead();
        assert!(scenario.halted(), "judged by {left:?}");
    }
}

#[test]
fn the_plan_regrants_three_times_and_then_asks() {
    let mut scenario = Scenario::new(regranting);
    for round in 0..=limits::REGRANTS_MAX {
        assert!(!scenario.halted(), "round {round}");
        scenario.lose("23");
        scenario.group.up = scenario.group.state.nodes.keys().cloned().collect();
        scenario.group.lead();
    }
    assert!(scenario.halted());
    assert_eq!(scenario.advice().0, Owner::Person);
    assert_eq!(scenario.takeover(None), "applied");
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn nobody_regrants_where_the_plan_does_not_say_so() {
    let mut scenario = Scenario::new(|_| {});
    scenario.lose("23");
    let rollout = scenario.rollout().id;
    let regrant = Command::Regrant { rollout, database: main() };
    assert_eq!(code(&scenario.group.commit(None, regrant)), "LK3031");
    assert!(scenario.halted());
    let grant = &scenario.rollout().grants[&main()];
    assert_eq!((grant.lost, grant.verdict), (true, Some(Verdict::Untouched)));
}

/// What an earlier migration attempt left says nothing about a later one whose schema cannot be
/// read.
#[test]
fn an_old_judgement_is_not_used_again() {
    let mut scenario = Scenario::new(|_| {});
    scenario.lose("23");
    assert_eq!(scenario.takeover(None), "applied");
    let upgrade = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.outcome(&upgrade.attempt, bad(None));
    for _ in 0..5 {
        scenario.group.lead();
        for assignment in scenario.group.assignments() {
            let unread = lockkeeper_core::rollout::OutcomeResult::Done {
                evidence: "closed; the schema cannot be read".into(),
                outputs: Default::default(),
                read_back: None,
                action_ms: None,
            };
            scenario.group.outcome(&assignment.attempt, unread);
        }
    }
    assert_eq!(scenario.takeover(None), "LK3019");
}

/// Whoever has an unsettled assignment may be frozen in front of its effect: nobody else acts on the target meanwhile.
#[test]
fn a_lockout_is_handed_over_only_between_assignments() {
    let mut scenario = Scenario::new(|_| {});
    let lockout = scenario.until(ActionKind::LockOut);
    let target = SharedTarget::Database(main());
    let executors = &scenario.rollout().plan.policy.executors;
    let (_, candidates) = executors.iter().find(|(of, _)| *of == target).expect("the door has executors");
    let other = candidates.iter().find(|m| **m != lockout.attempt.member).expect("at least two").clone();
    let hand_over = Command::SetExecutor { rollout: scenario.rollout().id, target, member: other };
    assert_eq!(code(&scenario.group.commit(None, hand_over.clone())), "LK3018");
    scenario.group.up.remove(&lockout.attempt.member);
    scenario.group.clock += 60_000;
    scenario.group.lead();
    assert!(scenario.halted(), "its silence halts");
    assert_eq!(code(&scenario.group.commit(None, hand_over.clone())), "LK3018", "and proves nothing");
    scenario.group.finish(&lockout);
    assert_eq!(code(&scenario.group.commit(None, hand_over)), "applied", "its last word does");
    assert_eq!(scenario.resume(), "applied");
    assert_eq!(scenario.ends(), "completed");
}

/// The oracle sees the planted bug.
#[cfg(feature = "plant")]
#[test]
#[should_panic(expected = "destructive_once: touched")]
fn a_planted_grant_of_a_touched_database_is_caught() {
    use lockkeeper_core::{
        audit::AuditEntry,
        ids::LogIndex,
        rollout::{
            Envelope, Reply, State,
            apply::apply_audited,
            plant::{PlantedBug, plant},
        },
    };
    /// Takes every checked database for unmodified.
    struct NoSchemaProbe;
    impl PlantedBug for NoSchemaProbe {
        fn apply(&self, state: &mut State, at: LogIndex, envelope: &Envelope) -> (Reply, Option<AuditEntry>) {
            let answer = apply_audited(state, at, envelope);
            let Some(rollout) = &mut state.rollout else { return answer };
            rollout.grants.values_mut().for_each(|grant| grant.verdict = Some(Verdict::Untouched));
            for record in rollout.steps.values_mut() {
                if let StepPhase::Failed { verdict, .. } = &mut record.phase {
                    *verdict = Some(Verdict::Untouched);
                }
            }
            answer
        }
    }
    /// The panic must not leave the bug to whoever uses this thread next.
    struct Removed;
    impl Drop for Removed {
        fn drop(&mut self) {
            plant(None);
        }
    }
    let _removed = Removed;
    plant(Some(std::rc::Rc::new(NoSchemaProbe)));
    let mut scenario = Scenario::new(|_| {});
    scenario.lose("24");
    assert_eq!(scenario.takeover(None), "applied");
    scenario.until(ActionKind::UpgradeDatabase);
}
