//! Released built-in profiles keep their digests, and a cluster that was stored with a removed one can end its rollout.

use crate::{
    common::{
        SAMPLE, catalog, cluster, cluster_with,
        drive::{Group, bad, person},
        member, observed, plan, plan_from,
        scenario::Scenario,
        version,
    },
    every_profile::released,
    products::{PRODUCTS, sample},
};
use lockkeeper_core::{
    cluster::{OnFailure, read_cluster},
    fault::FaultCode,
    identity::Role,
    ids::ProfileName,
    plan::{ActionKind, Strategy, service_of},
    preflight::questions::databases,
    profile::{BUILT_IN, Profile},
    rollout::Command,
};

/// Cluster files for the removed profiles, in the order of `PRODUCTS`.
const FILES: [&str; 4] = [
    include_str!("released/alfresco.toml"),
    include_str!("released/profisee.toml"),
    include_str!("released/prysm-chc.toml"),
    include_str!("released/uwm.toml"),
];

fn removed_profile(name: &str) -> String {
    released(&format!("coordinator/core/profiles/{name}.toml"))
}

/// The log of 0.5.0 up to the start of a rollout. It has the profile's name, but not its text.
fn started(text: &str, (name, from, to, schema): (&str, &str, &str, &str)) -> Scenario {
    let old = removed_profile(name);
    let mut group = Group::at_level(10, text, &old);
    let mut spec = group.state.config.as_ref().unwrap().spec.clone();
    spec.policy.on_failure = OnFailure::Halt;
    let set = Command::SetCluster { text: text.into(), profile: String::new(), spec: Box::new(spec.clone()) };
    group.must(Some(&person("ada", Role::Admin)), set);
    let (profiles, seen) = (catalog(&old), observed(&spec, from, schema));
    let made = plan_from(profiles.get(&spec.profile).unwrap(), (Strategy::Offline, false), &spec, &seen, to);
    group.approve_and_start(&group.bound_here(made.unwrap().0));
    assert!(catalog(&group.state.config.as_ref().unwrap().profile).get(&spec.profile).is_none());
    Scenario { group }
}

#[test]
fn released_profiles_keep_their_digests() {
    for (name, digest) in [
        ("generic", "ce5ce692f7321d7d"),
        ("linux", "0f645211130fbc68"),
        ("keycloak", "7c5e01dc9706cc28"),
        ("alfresco-v2", "8cf8c0fc959f2cdf"),
        ("profisee-v2", "d551fb683fe23e18"),
        ("prysm-chc-v2", "3eee389fcd7eaf1b"),
        ("uwm-v2", "cde88226cdac2663"),
    ] {
        let found = catalog("").get(&ProfileName::new(name).unwrap()).unwrap().digest.0.clone();
        assert!(found.starts_with(digest), "{name} was edited, and is now {found}: see profiles/built_in.rs");
    }
}

#[test]
fn a_rollout_of_a_removed_profile_completes_or_rolls_back() {
    for (text, product) in FILES.into_iter().zip(PRODUCTS) {
        assert_eq!(started(text, product).ends(), "completed", "{}", product.0);

        let mut scenario = started(text, product);
        let migration = scenario.until(ActionKind::UpgradeDatabase);
        scenario.group.outcome(&migration.attempt, bad(None));
        scenario.group.work(|_| false);
        let rollback = Command::Rollback {
            rollout: scenario.rollout().id,
            reason: "it failed".into(),
            accept_loss: true,
        };
        scenario.group.must(Some(&person("ola", Role::Operator)), rollback);
        assert_eq!(scenario.ends(), "restored", "{}", product.0);
    }
}

/// The boot guard, the health checks and the checks before a rollback rest on these.
#[test]
fn version_schema_and_service_are_read_as_the_removed_profile_read_them() {
    for (text, (name, from, ..)) in FILES.into_iter().zip(PRODUCTS) {
        let old = removed_profile(name);
        let (spec, n1) = (cluster_with(text, &old), member("n1"));
        let read = |profile: &Profile| {
            (
                profile.version_query(&spec, &n1).unwrap(),
                databases(&spec, profile, |_| true).unwrap(),
                service_of(profile, &spec, &n1, &version(from)).unwrap(),
            )
        };
        let now = read(catalog("").for_observing(&spec.profile).unwrap());
        assert_eq!(now, read(catalog(&old).get(&spec.profile).unwrap()), "{name}");
    }
    assert!(catalog("").for_observing(&ProfileName::new("nonesuch").unwrap()).is_none());
}

#[test]
fn a_file_with_a_removed_profile_is_told_the_successor() {
    for (text, (name, ..)) in FILES.into_iter().zip(PRODUCTS) {
        let refused = read_cluster("cluster.toml", text, &catalog("")).expect_err(name);
        let [fault] = &refused.faults[..] else { panic!("{refused}") };
        assert_eq!(fault.code, FaultCode::Removed);
        assert!(fault.help.contains(&format!("profile = \"{name}-v2\"")), "{refused}");
    }
}

#[test]
fn a_plan_with_the_removed_script_is_refused_unless_it_is_a_copy() {
    let (name, from, to, schema) = PRODUCTS[3];
    for (directory, is_refused) in [("/usr/share/doc/lockkeeper/examples", true), ("/opt/lockkeeper", false)]
    {
        let script = format!("\"{directory}/replication/sqlserver\"");
        let spec = cluster(&sample(name).replace("\"/opt/uwm/site\", \"replication\"", &script));
        let refused = plan(&spec, &observed(&spec, from, schema), to).err();
        assert_eq!(refused.map(|report| report.has(FaultCode::Removed)), is_refused.then_some(true));
    }
}

#[test]
fn a_site_keeps_its_own_profile_with_a_successors_name() {
    let own = BUILT_IN[0].1.replacen("\"generic\"", "\"alfresco-v2\"", 1);
    let file = SAMPLE.replace("\"generic\"", "\"alfresco-v2\"");
    assert!(read_cluster("cluster.toml", &file, &catalog(&own)).is_ok());
    assert!(read_cluster("cluster.toml", &file, &catalog("")).is_err());
}
