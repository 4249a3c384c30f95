//! A schema or release that was changed by hand after an upgrade.

use crate::common::{
    SAMPLE,
    drive::person,
    member,
    scenario::{Scenario, code, main},
};
use lockkeeper_core::{
    guard::drift::{present, refused},
    identity::Role,
    observe::{DatabaseFacts, Drift, HostFacts, SiteChange},
    plan::ActionKind,
    preflight::{
        Looks,
        drift::{epoch, reported},
    },
    rollout::Command,
    time::Millis,
    view::{
        Sighting,
        service::{Users, users},
        status,
    },
};

fn looks(versions: [&str; 3], schema: &str) -> Looks {
    let facts = |version: &str| HostFacts {
        version: Some(Ok(version.to_owned())),
        databases: [(main(), Ok(DatabaseFacts { identity: "1".into(), schema: schema.into() }))].into(),
        ..HostFacts::default()
    };
    ["n1", "n2", "n3"]
        .into_iter()
        .zip(versions)
        .map(|(name, version)| (member(name), Ok(facts(version))))
        .collect()
}

#[test]
fn a_refusal_is_announced_until_an_operator_accepts_release_and_schema() {
    assert!(SAMPLE.contains("after = \"26\""));
    // A later migration, and the old release on the new schema.
    for (version, schema) in [("26.5.0", "27"), ("20.6.1", "26")] {
        let mut scenario = Scenario::new(|_| {});
        let changed = looks([version; 3], schema);
        let (version, schemas) = present(&scenario.group.state, &changed).unwrap();
        let accept = Command::AcceptSchema { version, schemas, reason: "hotfix".into() };
        let say = |scenario: &mut Scenario, role| {
            code(&scenario.group.commit(Some(&person("ola", role)), accept.clone()))
        };
        assert_eq!(say(&mut scenario, Role::Operator), "LK3028", "during a rollout");
        assert_eq!(scenario.ends(), "completed");
        assert_eq!(refused(&scenario.group.state, &looks(["26.5.0"; 3], "26")), []);
        assert_eq!(refused(&scenario.group.state, &changed).len(), 3);
        assert_eq!(say(&mut scenario, Role::Viewer), "LK3027");
        assert_eq!(say(&mut scenario, Role::Operator), "applied");
        assert_eq!(refused(&scenario.group.state, &changed), []);
        assert_eq!(refused(&scenario.group.state, &looks(["26.5.0"; 3], "28")).len(), 3, "only that pair");
    }
}

#[test]
fn nothing_is_accepted_while_members_differ_or_are_silent() {
    let scenario = Scenario::new(|_| {});
    assert!(present(&scenario.group.state, &looks(["26.5.0", "26.5.0", "20.6.1"], "26")).is_err());
    let mut silent = looks(["26.5.0"; 3], "26");
    silent.insert(member("n2"), Err("no answer".into()));
    assert!(present(&scenario.group.state, &silent).is_err());
}

pub fn change(subject: &str, code: &str) -> SiteChange {
    let (text, remedy) = (String::new(), String::new());
    SiteChange { subject: subject.into(), code: code.into(), text, remedy, age: Millis(0) }
}

#[test]
fn reports_count_once_with_their_age_and_only_since_the_last_rollout() {
    let mut scenario = Scenario::new(|_| {});
    let during = epoch(&scenario.group.state);
    assert_eq!(scenario.ends(), "completed");
    let told = |epoch: &str, readings: [(&str, u64); 2]| {
        let sighting = |(name, (schema, age)): (&str, (&str, u64))| {
            let changes = vec![change("front", SiteChange::BALANCER_LOST)];
            let drift = Drift {
                epoch: epoch.into(),
                changes,
                schemas: [(main(), schema.into())].into(),
                age: Millis(age),
            };
            (
                member(name),
                Sighting { app_version: Some("26.5.0".into()), drift: Some(drift), ..Sighting::default() },
            )
        };
        let sightings = ["n1", "n2"].into_iter().zip(readings).map(sighting).collect();
        let all = reported(&scenario.group.state, &sightings).into_iter();
        all.map(|change| format!("{} {} {}", change.subject, change.code, change.age.0)).collect::<Vec<_>>()
    };
    let now = epoch(&scenario.group.state);
    assert_eq!(told(&now, [("27", 9), ("26", 2)]), ["front LK8028 9"]);
    assert_eq!(told(&now, [("26", 9), ("27", 2)]), ["front LK8028 9", "n1 LK8025 9", "n2 LK8025 9"]);
    assert_eq!(told(&during, [("27", 9), ("27", 2)]), [""; 0]);
}

#[test]
fn a_drained_member_may_serve_once_its_balancer_no_longer_obeys() {
    let mut scenario = Scenario::new(|_| {});
    scenario.until(ActionKind::Admit);
    let facts = scenario.group.facts();
    let mut view =
        status(&scenario.group.state, crate::page::stamp(&scenario.group), &[], &Default::default(), &facts);
    let rollout = view.rollout.clone().unwrap();
    assert_eq!(users(&view, &rollout), Users::NotServed);
    view.changes.push(change("front", SiteChange::BALANCER_LOST));
    assert_eq!(users(&view, &rollout), Users::Unknown);
}

#[test]
fn a_started_member_that_is_not_drained_may_serve_before_it_is_checked() {
    let mut scenario = Scenario::new(|_| {});
    scenario.until(ActionKind::Prove);
    let facts = scenario.group.facts();
    let view =
        status(&scenario.group.state, crate::page::stamp(&scenario.group), &[], &Default::default(), &facts);
    let mut rollout = view.rollout.clone().unwrap();
    assert_eq!(users(&view, &rollout), Users::NotServed);
    rollout.steps.retain(|step| !step.is(ActionKind::Drain));
    assert_eq!(users(&view, &rollout), Users::Unknown);
}

#[test]
fn a_member_whose_failed_drain_is_to_be_retried_is_not_said_to_serve() {
    let mut scenario = Scenario::new(|_| {});
    scenario.until(ActionKind::Drain);
    let facts = scenario.group.facts();
    let view =
        status(&scenario.group.state, crate::page::stamp(&scenario.group), &[], &Default::default(), &facts);
    let mut rollout = view.rollout.clone().unwrap();
    rollout.state = lockkeeper_core::view::RolloutState::Halted;
    for (attempts, told) in [(0, Users::Served), (1, Users::Unknown)] {
        for drain in rollout.steps.iter_mut().filter(|step| step.is(ActionKind::Drain)) {
            (drain.state, drain.attempts) = (lockkeeper_core::view::StepState::Pending, attempts);
        }
        assert_eq!(users(&view, &rollout), told);
    }
}

#[test]
fn a_database_is_called_migrated_only_once_the_end_of_the_attempt_is_verified() {
    use lockkeeper_core::rollout::closing::{Data, data};
    let mut scenario = Scenario::new(|_| {});
    let close = scenario.until(ActionKind::CloseGrant);
    assert_eq!(data(scenario.rollout()).0, Data::MayBePartlyMigrated);
    scenario.group.finish(&close);
    assert_eq!(data(scenario.rollout()).0, Data::Migrated);
}
