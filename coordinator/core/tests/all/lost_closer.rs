//! Whoever shuts a holder out of its database is lost as well. The rollout is halted already and waits for nothing else, so people are
//! told, and may go on without it.

use crate::common::{
    drive::{bad, person},
    member,
    night::{Night, code, main, regranting},
};
use lockkeeper_core::{
    identity::Role,
    ids::MemberName,
    plan::{ActionKind, SharedTarget},
    rollout::{Command, Owner, TrustCommand, state::GrantState},
};
use std::collections::BTreeSet;

/// The upgrade fails, and who closes its grant then falls silent.
fn failed_and_left_open(night: &mut Night) -> MemberName {
    let upgrade = night.until(ActionKind::UpgradeDatabase);
    night.group.outcome(&upgrade.attempt, bad(None));
    lose_closer(night)
}

fn lose_closer(night: &mut Night) -> MemberName {
    let closer = night.until(ActionKind::CloseGrant).attempt.member;
    night.group.up.remove(&closer);
    night.group.clock += 60_000;
    night.group.lead();
    closer
}

fn exclude(night: &mut Night, who: &MemberName, role: Role) -> String {
    let exclude = Command::Exclude { member: who.clone(), reason: "its disk died".into(), powered_off: true };
    code(&night.group.commit(Some(&person("ada", role)), exclude))
}

/// The halt keeps its cause, so the plan goes on by itself once the grant is closed.
#[test]
fn a_lost_witness_is_removed_and_another_agent_closes() {
    let mut night = Night::new(regranting);
    let holder = night.until(ActionKind::UpgradeDatabase).attempt.member;
    night.group.up.remove(&holder);
    night.group.clock += 60_000;
    let closer = lose_closer(&mut night);
    assert_eq!(closer, member("db1"));
    let (owner, text, remedy) = night.advice();
    assert_eq!(owner, Owner::Person, "{text}");
    let remove = "the backup stored on it, then as admin: lockkeeper member remove db1 --reason R";
    assert!(remedy.contains(remove), "{remedy}");

    let remove = TrustCommand::MemberRemove { member: closer.clone(), reason: "its disk is gone".into() };
    assert_eq!(
        code(&night.group.commit(Some(&person("ada", Role::Admin)), Command::Trust(remove))),
        "applied"
    );
    let inside: BTreeSet<MemberName> = night.group.up.clone();
    for command in night.group.state.next_trust(&inside) {
        night.group.must(None, command);
    }
    night.group.left = "23".to_owned();
    night.close();
    night.group.lead();
    assert!(!night.halted(), "the plan lets another grant follow");
    assert_eq!(night.ends(), "completed");
}

/// The backup set lies on it, so an operator alone may not give it up.
#[test]
fn a_lost_member_is_excluded_and_another_agent_closes() {
    let door = SharedTarget::Database(main());
    let mut night = Night::new(|plan| {
        let (_, who) = plan.policy.executors.iter_mut().find(|(target, _)| *target == door).unwrap();
        *who = vec![member("n3"), member("n1")];
    });
    let closer = failed_and_left_open(&mut night);
    assert_eq!(closer, member("n3"));
    let (owner, text, remedy) = night.advice();
    assert_eq!(owner, Owner::Person, "{text}");
    assert!(remedy.contains("as admin: lockkeeper exclude n3 --reason R"), "{remedy}");
    assert_eq!(exclude(&mut night, &closer, Role::Operator), "LK3035");
    assert_eq!(exclude(&mut night, &closer, Role::Admin), "applied");
    assert!(night.halted(), "the failed upgrade waits for a person still");
    night.group.left = "23".to_owned();
    night.close();
    assert_eq!(night.takeover(None), "applied");
    assert_eq!(night.ends(), "completed");
}

#[test]
fn who_is_heard_again_closes_it() {
    let mut night = Night::new(|_| {});
    let closer = failed_and_left_open(&mut night);
    assert!(night.group.lead().is_empty(), "it is said once");
    assert_eq!(night.advice().0, Owner::Person);
    night.group.up.insert(closer);
    night.group.lead();
    let (owner, text, _) = night.advice();
    assert_eq!(owner, Owner::Rollout, "{text}");
    assert_eq!(night.grant().2, GrantState::Closing);
    night.close();
}
