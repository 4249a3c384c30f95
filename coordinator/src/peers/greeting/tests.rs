//! Who greets whom.

use super::*;
use crate::peers::incumbents::ADDRESS_RESERVED;
use lockkeeper_core::{
    ids::{Digest, Incarnation, NodeId},
    rollout::{state::Node, trust::FEATURE},
    time::LogTime,
};

fn name(number: u64) -> MemberName {
    MemberName::new(format!("n{number:03}")).unwrap()
}

fn group(size: u64) -> State {
    let node = |number| Node {
        id: NodeId(number),
        incarnation: Incarnation(1),
        address: String::new(),
        agent_version: "0.3.0".into(),
        feature: FEATURE,
        actions: BTreeSet::new(),
        fingerprint: Digest(String::new()),
        at: LogTime(0),
    };
    State { nodes: (1..=size).map(|number| (name(number), node(number))).collect(), ..State::default() }
}

/// The first five vote, and the first led last.
fn greets(state: &State, me: u64, leader: Option<u64>, without_roster: Option<u64>) -> Vec<u64> {
    let (voters, leader, first): (Vec<_>, _, _) = ((1..=5).map(name).collect(), leader.map(name), name(1));
    let position = Position {
        me: &name(me),
        leader: leader.as_ref(),
        last_leader: Some(&first),
        voters: &voters,
        without_roster: without_roster.map(Millis),
    };
    position.greeted(state).into_keys().map(|name| state.nodes[name].id.0).collect()
}

#[test]
fn up_to_seven_agents_greet_everybody_but_the_leader() {
    assert_eq!(greets(&group(7), 7, Some(1), Some(1_000)), [2, 3, 4, 5, 6]);
    assert_eq!(greets(&group(7), 2, None, None), [1, 3, 4, 5, 6, 7]);
}

#[test]
fn a_follower_of_a_large_group_has_no_more_greetings_than_one_of_five() {
    for size in [8, 50, 200] {
        let state = group(size);
        assert_eq!(greets(&state, 1, Some(1), None), Vec::from_iter(2..=size));
        assert_eq!(greets(&state, 2, Some(1), Some(1_000)), [3, 4, 5]);
        assert!((6..=size).all(|me| greets(&state, me, Some(1), Some(1_000)).is_empty()));
    }
}

#[test]
fn an_agent_that_never_had_a_roster_greets_the_voters() {
    assert_eq!(greets(&group(50), 9, None, None), [1, 2, 3, 4, 5]);
    assert_eq!(greets(&group(50), 9, Some(2), None), [1, 3, 4, 5]);
}

#[test]
fn beside_an_older_agent_everybody_is_greeted() {
    for (version, feature, count) in [("0.1.0", 1, 48), ("0.2.0", 6, 48), ("", 0, 0)] {
        let mut state = group(50);
        let node = state.nodes.get_mut(&name(30)).unwrap();
        (node.agent_version, node.feature) = (version.into(), feature);
        assert_eq!(greets(&state, 9, Some(1), Some(1_000)).len(), count, "{version}");
    }
}

#[test]
fn an_election_causes_no_greetings_and_a_long_one_only_gradually() {
    let state = group(50);
    assert!(greets(&state, 8, None, Some(5_000)).is_empty());
    assert_eq!(greets(&state, 2, Some(2), Some(5_000)), [1, 3, 4, 5]);
    assert_eq!(greets(&state, 8, None, Some(6_000)), [1, 4]);
    assert_eq!(greets(&state, 9, None, Some(6_000)), [1, 5]);
    let in_time = ADDRESS_RESERVED.0 - 2 * limits::BEAT_EVERY.0 - limits::GREETING_WITHIN.0;
    assert_eq!(greets(&state, 8, None, Some(in_time)), [1, 2, 3, 4, 5]);
    assert_eq!(greets(&state, 2, Some(2), Some(in_time)).len(), 49);
}
