//! No command is proposed of which a running agent would drop a field.

use crate::common::{
    SAMPLE,
    drive::{Group, person},
};
use lockkeeper_core::{
    cluster::{ClusterSpec, DatabaseSpec},
    identity::Role,
    plan::Action,
    rollout::{
        Command, Rejection, State,
        stored::{check_readable, fields_feature},
    },
};

fn set(change: impl Fn(&mut ClusterSpec)) -> Command {
    let mut spec = crate::common::earlier::stored_by_0_5(SAMPLE);
    change(&mut spec);
    Command::SetCluster { text: "changed".into(), profile: String::new(), spec: Box::new(spec) }
}

fn database(change: fn(&mut DatabaseSpec)) -> Command {
    set(|spec| spec.databases.values_mut().for_each(change))
}

#[test]
fn a_field_needs_the_level_that_added_it() {
    let mut plan = Box::new(Group::at_level(1, SAMPLE, "").plan("26.5.0"));
    (plan.policy.prefer_rolling, plan.policy.settle_in_service) = (false, false);
    let plain = [Command::Apply { plan: plan.clone(), skipped: [].into(), start_at: None }, set(|_| {})];
    let Action::StageRelease(stage) = &mut plan.steps[0].action else { panic!() };
    stage.own.push("conf".into());
    for (needs, command) in [
        (6, Command::Apply { plan, skipped: [].into(), start_at: None }),
        (6, set(|spec| spec.policy.trial = true)),
        (6, database(|d| d.access.poolers = ["127.0.0.9".parse().unwrap()].into())),
        (6, database(|d| d.access.application = "app".into())),
        (6, database(|d| d.access.upgrade_connections = Some(5))),
        (8, database(|d| d.accept_differences = vec!["x".into()])),
    ] {
        assert!(plain.iter().all(|command| fields_feature(command) <= 2));
        assert_eq!(fields_feature(&command), needs);
    }
}

/// A group at the level of its oldest agent. The others have level 11.
fn with_oldest(feature: u32) -> State {
    let mut state = Group::new(SAMPLE).state;
    state.trust.feature_floor = feature;
    for (at, node) in state.nodes.values_mut().enumerate() {
        node.feature = if at == 0 { feature } else { 11 };
    }
    state
}

#[test]
fn a_field_waits_until_every_agent_knows_it() {
    let newest = set(|spec| *spec = crate::common::cluster(SAMPLE));
    assert_eq!(check_readable(&with_oldest(10), &set(|_| {})), Ok(()));
    assert_eq!(
        check_readable(&with_oldest(10), &newest),
        Err(Rejection::FeatureMissing { needs: 11, has: 10 })
    );
    assert_eq!(check_readable(&with_oldest(11), &newest), Ok(()));
}

#[test]
fn beside_an_agent_before_0_5_0_a_rollout_can_end_but_none_begins() {
    let plan = Box::new(Group::new(SAMPLE).plan("26.5.0"));
    let apply = Command::Apply { plan: plan.clone(), skipped: [].into(), start_at: None };
    let state = with_oldest(9);
    for command in [set(|_| {}), Command::Submit { plan }, apply] {
        assert_eq!(check_readable(&state, &command), Err(Rejection::FeatureMissing { needs: 10, has: 9 }));
    }
    assert_eq!(check_readable(&state, &Command::Abort { reason: "updating".into() }), Ok(()));
}

#[test]
fn what_release_0_2_0_let_into_the_log_still_applies() {
    let mut group = Group::at_level(1, SAMPLE, "");
    group.must(Some(&person("ada", Role::Admin)), set(|spec| spec.policy.trial = true));
    assert!(group.state.config.unwrap().spec.policy.trial);
}
