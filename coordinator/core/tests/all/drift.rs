//! A schema or release that was changed by hand after an upgrade.

use crate::common::{
    SAMPLE,
    drive::person,
    member,
    night::{Night, code, main},
};
use lockkeeper_core::{
    guard::drift::{present, refused},
    identity::Role,
    observe::{DatabaseFacts, HostFacts},
    preflight::Looks,
    rollout::Command,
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
        let mut night = Night::of_builds(lockkeeper_core::rollout::accepted::ACCEPT_FEATURE, |_| {});
        let changed = looks([version; 3], schema);
        let (version, schemas) = present(&night.group.state, &changed).unwrap();
        let accept = Command::AcceptSchema { version, schemas, reason: "hotfix".into() };
        let say =
            |night: &mut Night, role| code(&night.group.commit(Some(&person("ola", role)), accept.clone()));
        assert_eq!(say(&mut night, Role::Operator), "LK3028", "during a rollout");
        assert_eq!(night.ends(), "completed");
        assert_eq!(refused(&night.group.state, &looks(["26.5.0"; 3], "26")), []);
        assert_eq!(refused(&night.group.state, &changed).len(), 3);
        assert_eq!(say(&mut night, Role::Viewer), "LK3027");
        assert_eq!(say(&mut night, Role::Operator), "applied");
        assert_eq!(refused(&night.group.state, &changed), []);
        assert_eq!(refused(&night.group.state, &looks(["26.5.0"; 3], "28")).len(), 3, "only that pair");
    }
}

#[test]
fn nothing_is_accepted_while_members_differ_or_are_silent() {
    let night = Night::of_builds(lockkeeper_core::rollout::accepted::ACCEPT_FEATURE, |_| {});
    assert!(present(&night.group.state, &looks(["26.5.0", "26.5.0", "20.6.1"], "26")).is_err());
    let mut silent = looks(["26.5.0"; 3], "26");
    silent.insert(member("n2"), Err("no answer".into()));
    assert!(present(&night.group.state, &silent).is_err());
}
