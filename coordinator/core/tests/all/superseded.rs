//! Released built-in profiles keep working beside their corrected successors.

use crate::{
    common::{SAMPLE, catalog, observed, plan},
    products::{PRODUCTS, sample},
};
use lockkeeper_core::{
    cluster::read_cluster, fault::FaultCode, ids::ProfileName, lint::lint, profile::BUILT_IN,
};

/// Cluster files for the superseded profiles, in the order of `PRODUCTS`.
pub const RELEASED: [&str; 2] =
    [include_str!("released/alfresco.toml"), include_str!("released/profisee.toml")];

#[test]
fn released_profiles_keep_their_digests() {
    for (name, digest) in [
        ("alfresco", "3633ed4dd8bad6cc"),
        ("generic", "ce5ce692f7321d7d"),
        ("linux", "0f645211130fbc68"),
        ("keycloak", "7c5e01dc9706cc28"),
        ("alfresco-v2", "8cf8c0fc959f2cdf"),
        ("profisee-v2", "d551fb683fe23e18"),
        ("prysm-chc-v2", "3eee389fcd7eaf1b"),
        ("uwm-v2", "cde88226cdac2663"),
        ("profisee", "fc126fcbc40b9b89"),
        ("prysm-chc", "1a436ec3d2716f74"),
        ("uwm", "2cb615d562f7f775"),
    ] {
        let found = catalog("").get(&ProfileName::new(name).unwrap()).unwrap().digest.0.clone();
        assert!(found.starts_with(digest), "{name} was edited, and is now {found}: see profiles/built_in.rs");
    }
}

#[test]
fn a_superseded_profile_still_plans_with_a_warning() {
    for (text, (name, from, to, schema)) in RELEASED.into_iter().zip(PRODUCTS) {
        let read = |text: &str| read_cluster("cluster.toml", text, &catalog("")).unwrap();
        let (spec, warnings) = read(text);
        assert!(warnings.has(FaultCode::SupersededProfile), "{warnings}");
        assert_eq!(lint(&plan(&spec, &observed(&spec, from, schema), to).unwrap().0).errors(), 0);
        assert!(!read(&sample(name)).1.has(FaultCode::SupersededProfile));
    }
}

#[test]
fn a_site_keeps_its_own_profile_with_a_successors_name() {
    let own = BUILT_IN[0].1.replacen("\"generic\"", "\"alfresco-v2\"", 1);
    let file = SAMPLE.replace("\"generic\"", "\"alfresco-v2\"");
    assert!(read_cluster("cluster.toml", &file, &catalog(&own)).is_ok());
    assert!(read_cluster("cluster.toml", &file, &catalog("")).is_err());
}
