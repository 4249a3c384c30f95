//! A member that the policy has excluded returns before the rollout ends.

use crate::{
    common::{
        drive::done,
        scenario::{Scenario, code},
    },
    recovery::{bystander, dies, fail, finish, scenario, settles, with},
};
use ActionKind::{
    Admit, Drain, Prove, ProveNoWriters, StartService, StopService, SwitchRelease, UpgradeDatabase,
};
use lockkeeper_core::{
    ids::{Attempt, MemberName},
    plan::{Action, ActionKind, StepValue},
    rollout::{Command, automatic::Recourse, command::HaltCause, late_stop, state::RevertState, why},
};

/// All is done but for a member that fell silent during the migration.
fn partitioned(migrates: bool) -> (Scenario, MemberName) {
    let mut scenario = scenario();
    scenario.until(UpgradeDatabase);
    let away = bystander(&scenario);
    dies(&mut scenario, &away);
    if !migrates {
        scenario.group.left = "25".into();
        fail(&mut scenario, UpgradeDatabase);
        finish(&mut scenario, ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
    }
    scenario.group.work(|_| false);
    assert!(scenario.group.state.excluded.contains_key(&away));
    (scenario, away)
}

fn heals(scenario: &mut Scenario, member: &MemberName) {
    scenario.group.up.insert(member.clone());
    scenario.group.must(None, Command::LateStop { member: member.clone() });
}

#[test]
fn it_gets_the_release_of_the_others_and_users_again() {
    for (migrates, end) in [(true, "completed"), (false, "restored")] {
        let (mut scenario, away) = partitioned(migrates);
        let facts = scenario.group.facts();
        assert_eq!(why(&scenario.group.state, &facts)[0].code, "excluded");
        let (plan, from) = (scenario.rollout().plan.clone(), scenario.group.log.len());
        heals(&mut scenario, &away);
        assert_eq!(settles(&mut scenario), end);
        let kinds = done(&scenario.group, &plan, from);
        assert!(kinds.ends_with(&[SwitchRelease, StartService, Prove, Admit]), "{kinds:?}");
        let state = &scenario.group.state;
        assert!(state.excluded.is_empty() && state.history[0].excluded.is_empty());
        let mut changes = state.history[0].temporary_changes.values();
        assert!(changes.all(|change| !matches!(change.state, RevertState::Accepted { .. })));
    }
}

#[test]
fn it_does_not_return_before_its_agent_has_stopped_the_application() {
    let (mut scenario, away) = partitioned(true);
    scenario.group.up.insert(away.clone());
    assert_eq!(scenario.group.lead(), []);
    let include =
        Command::AutoContinue { rollout: scenario.rollout().id, recourse: Recourse::Include(away.clone()) };
    assert_ne!(code(&scenario.group.commit(None, include)), "applied");
    assert_eq!(settles(&mut scenario), "completed");
    assert!(scenario.group.state.excluded.contains_key(&away));
}

#[test]
fn one_that_fails_then_is_set_aside_and_the_release_stays() {
    let (mut scenario, away) = partitioned(true);
    heals(&mut scenario, &away);
    fail(&mut scenario, Prove);
    assert_eq!(settles(&mut scenario), "halted");
    assert_eq!(Vec::from_iter(scenario.rollout().set_aside()), [&away]);
}

#[test]
fn after_an_abort_it_is_stopped_only_if_it_was_drained() {
    for is_drained in [false, true] {
        let mut scenario = scenario();
        finish(&mut scenario, Drain, |_| Vec::new());
        let begun = scenario.until(if is_drained { StopService } else { Drain });
        let (rollout, step) = (begun.attempt.rollout, begun.step.id);
        let away = match begun.step.action {
            Action::Drain(server) => server.member,
            _ => begun.attempt.member,
        };
        dies(&mut scenario, &away);
        scenario.group.must(
            None,
            Command::Halt { rollout, cause: HaltCause::MemberLost { member: away.clone(), step } },
        );
        scenario.group.work(|_| false);
        assert!(scenario.group.state.excluded.contains_key(&away), "{is_drained}");
        assert_eq!(late_stop(&scenario.group.state, &away, None, Attempt(9)).is_some(), is_drained);
        let (plan, from) = (scenario.rollout().plan.clone(), scenario.group.log.len());
        if is_drained {
            heals(&mut scenario, &away);
        }
        assert_eq!(scenario.ends(), "aborted");
        let wanted = if is_drained { &[StartService, Prove, Admit][..] } else { &[] };
        assert_eq!(done(&scenario.group, &plan, from), wanted);
        assert!(scenario.group.state.excluded.is_empty());
    }
}
