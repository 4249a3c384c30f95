//! The agent that locks the migrating node out is lost as well. The rollout is halted already and waits for nothing else, so people
//! are told, and may go on without it.

use crate::common::{
    drive::{bad, person},
    member,
    scenario::{Scenario, code, main, regranting},
};
use lockkeeper_core::{
    identity::Role,
    ids::MemberName,
    plan::{ActionKind, SharedTarget},
    rollout::{Command, Owner, TrustCommand, state::GrantState},
};
use std::collections::BTreeSet;

/// The upgrade fails, and who closes its migration attempt then falls silent.
fn failed_and_left_open(scenario: &mut Scenario) -> MemberName {
    let upgrade = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.outcome(&upgrade.attempt, bad(None));
    lose_closer(scenario)
}

fn lose_closer(scenario: &mut Scenario) -> MemberName {
    let closer = scenario.until(ActionKind::CloseGrant).attempt.member;
    scenario.group.up.remove(&closer);
    scenario.group.clock += 60_000;
    scenario.group.lead();
    closer
}

fn exclude(scenario: &mut Scenario, who: &MemberName, role: Role) -> String {
    let exclude = Command::Exclude { member: who.clone(), reason: "its disk died".into(), powered_off: true };
    code(&scenario.group.commit(Some(&person("ada", role)), exclude))
}

/// The halt keeps its cause, so the plan goes on by itself once the migration attempt is closed.
#[test]
fn a_lost_witness_is_removed_and_another_agent_closes() {
    let mut scenario = Scenario::new(regranting);
    let migrating_node = scenario.until(ActionKind::UpgradeDatabase).attempt.member;
    scenario.group.up.remove(&migrating_node);
    scenario.group.clock += 60_000;
    let closer = lose_closer(&mut scenario);
    assert_eq!(closer, member("db1"));
    let (owner, text, remedy) = scenario.advice();
    assert_eq!(owner, Owner::Person, "{text}");
    let remove = "the backup stored on it, then as admin: lockkeeper member remove db1 --reason R";
    assert!(remedy.contains(remove), "{remedy}");

    let remove = TrustCommand::MemberRemove { member: closer.clone(), reason: "its disk is gone".into() };
    assert_eq!(
        code(&scenario.group.commit(Some(&person("ada", Role::Admin)), Command::Trust(remove))),
        "applied"
    );
    let inside: BTreeSet<MemberName> = scenario.group.up.clone();
    for command in scenario.group.state.next_trust(&inside) {
        scenario.group.must(None, command);
    }
    scenario.group.left = "23".to_owned();
    scenario.close();
    scenario.group.lead();
    assert!(!scenario.halted(), "the plan lets another grant follow");
    assert_eq!(scenario.ends(), "completed");
}

/// The backup set lies on it, so an operator alone may not give it up.
#[test]
fn a_lost_member_is_excluded_and_another_agent_closes() {
    let database_target = SharedTarget::Database(main());
    let mut scenario = Scenario::new(|plan| {
        let (_, who) =
            plan.policy.executors.iter_mut().find(|(target, _)| *target == database_target).unwrap();
        *who = vec![member("n3"), member("n1")];
    });
    let closer = failed_and_left_open(&mut scenario);
    assert_eq!(closer, member("n3"));
    let (owner, text, remedy) = scenario.advice();
    assert_eq!(owner, Owner::Person, "{text}");
    assert!(remedy.contains("as admin: lockkeeper exclude n3 --reason R"), "{remedy}");
    assert_eq!(exclude(&mut scenario, &closer, Role::Operator), "LK3035");
    assert_eq!(exclude(&mut scenario, &closer, Role::Admin), "applied");
    assert!(scenario.halted(), "the failed upgrade waits for a person still");
    scenario.group.left = "23".to_owned();
    scenario.close();
    assert_eq!(scenario.takeover(None), "applied");
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn who_is_heard_again_closes_it() {
    let mut scenario = Scenario::new(|_| {});
    let closer = failed_and_left_open(&mut scenario);
    assert!(scenario.group.lead().is_empty(), "it is said once");
    assert_eq!(scenario.advice().0, Owner::Person);
    scenario.group.up.insert(closer);
    scenario.group.lead();
    let (owner, text, _) = scenario.advice();
    assert_eq!(owner, Owner::Rollout, "{text}");
    assert_eq!(scenario.grant().2, GrantState::Closing);
    scenario.close();
}
