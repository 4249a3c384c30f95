//! Whatever happened to a rollout, all that `why` offers is accepted, and following it leads to an end.

use crate::common::{
    self, SAMPLE,
    drive::{Group, bad, person},
    play::{Play, moves, policy},
    scenario::{Scenario, code},
};
use lockkeeper_core::{
    identity::Role,
    plan::ActionKind,
    rollout::{
        Command, Owner, Why,
        advice::{Advice, Choice},
        loss::UNCOUNTED,
        why,
    },
};
use proptest::prelude::*;

fn waits(group: &mut Group) -> Vec<Why> {
    let facts = group.facts();
    why(&group.state, &facts)
}

/// Does as advised, with the least role that the advice names.
fn take(group: &mut Group, advice: &Advice) -> Result<(), TestCaseError> {
    let reason = "as advised".to_owned();
    let command = match advice.choice.clone() {
        Choice::Retry { step } => Command::Retry { step },
        Choice::Resume => Command::Resume,
        Choice::Abort => Command::Abort { reason },
        Choice::Rollback { .. } => Command::Rollback {
            rollout: group.state.rollout.as_ref().unwrap().id,
            reason,
            accept_loss: false,
        },
        Choice::AcceptLoss { rows } => Command::Restore { reason, accept_loss: rows.or(Some(UNCOUNTED)) },
        Choice::Takeover { database, restore_first } => {
            Command::Takeover { database, to: None, restore_first, reason }
        }
        Choice::AcceptMigration { database } => {
            Command::Takeover { database, to: None, restore_first: false, reason }
        }
        Choice::Exclude { member, powered_off } => Command::Exclude { member, reason, powered_off },
        Choice::ExcludeInstance { instance } => Command::ExcludeInstance { instance, reason },
        Choice::ExcludeBalancer { balancer } => Command::ExcludeBalancer { balancer, reason },
        Choice::AcceptChange { key } => Command::AcceptChange { key, reason },
        Choice::Cancel { step } => Command::Cancel { step, reason },
        Choice::RemoveMember { .. } | Choice::Logs { .. } | Choice::Manual => return Ok(()),
    };
    let reply =
        group.commit(Some(&person("ola", if advice.admin { Role::Admin } else { Role::Operator })), command);
    prop_assert_eq!(code(&reply), "applied", "{}: {:?}", advice, reply);
    Ok(())
}

proptest! {
    #![proptest_config(ProptestConfig { cases: common::cases(48), max_shrink_iters: 200, ..ProptestConfig::default() })]

    #[test]
    fn all_advice_is_accepted_and_any_of_it_leads_to_an_end(schedule in moves(), policy in policy(), choice in any::<prop::sample::Index>()) {
        let group = Group::new(SAMPLE);
        let (mut play, _) = Play::of(group, policy);
        let mut offered = Vec::new();
        for step in &schedule {
            play.make(step);
            let group = &mut play.group;
            let all = waits(group);
            prop_assert!(all.iter().all(|why| why.owner != Owner::Person || !why.actions.is_empty()));
            offered = all.into_iter().flat_map(|why| why.actions).collect();
            for advice in &offered {
                let (state, entries) = (group.state.clone(), group.log.len());
                take(group, advice)?;
                group.state = state;
                group.log.truncate(entries);
            }
        }
        let group = &mut play.group;
        if !offered.is_empty() {
            take(group, choice.get(&offered))?;
        }
        // The causes are gone.
        (group.up, group.left) = (group.state.nodes.keys().cloned().collect(), "26".to_owned());
        for _ in 0..20 {
            group.work(|_| false);
            if let Some(best) = waits(group).iter().find_map(|why| why.actions.first()) {
                take(group, best)?;
            }
        }
        prop_assert!(group.state.rollout.is_none(), "{:#?}", waits(group).first());
    }
}

#[test]
fn a_cancelled_step_halts_although_failures_are_allowed() {
    let (mut scenario, ola) =
        (Scenario::new(|plan| plan.policy.max_failures = 3), person("ola", Role::Operator));
    let attempt = scenario.until(ActionKind::Backup).attempt;
    let cancel = Command::Cancel { step: attempt.step, reason: String::new() };
    scenario.group.must(Some(&ola), cancel.clone());
    scenario.group.outcome(&attempt, bad(None));
    assert!(scenario.halted());
    assert_eq!(code(&scenario.group.commit(Some(&ola), cancel)), "LK3043");
    scenario.group.must(Some(&ola), Command::Retry { step: attempt.step });
    scenario.until(ActionKind::Backup);
    assert!(!scenario.rollout().is_cancelled(attempt.step), "the next attempt is not meant");
}

#[test]
fn a_rollback_does_not_wait_out_a_health_check() {
    let mut scenario = Scenario::new(|_| {});
    let attempt = scenario.until(ActionKind::Prove).attempt;
    let rollback = Command::Rollback { rollout: attempt.rollout, reason: String::new(), accept_loss: true };
    scenario.group.must(Some(&person("ola", Role::Operator)), rollback);
    assert!(scenario.rollout().is_cancelled(attempt.step));
    scenario.group.outcome(&attempt, bad(None));
    scenario.group.work(|_| false);
    assert_eq!(scenario.group.state.history[0].status().word(), "restored");
}
