//! Clusters to plan for, and what would be observed of them.

pub mod drive;
pub mod earlier;
pub mod generate;
pub mod oracle;
pub mod play;
pub mod recover;
pub mod scenario;

use lockkeeper_core::{
    cluster::{ClusterSpec, read_cluster},
    fault::Report,
    ids::{ClusterId, Digest, Incarnation, MemberName},
    plan::{ActionKind, Observed, ObservedDatabase, ObservedMember, Plan, PlanInput, PlanReport, Strategy},
    profile::ProfileCatalog,
    time::LogTime,
    version::Version,
};

/// The sample cluster file that operators get, without its removal of old backups, and with two agents that reach HAProxy.
pub const UNATTENDED_SAMPLE: &str = const_format::str_replace!(
    const_format::str_replace!(
        include_str!("../../../../../deploy/sample/cluster.toml"),
        "\"unix:/run/haproxy/admin.sock\"\nexecutors = [\"db1\"]",
        "\"tcp://10.77.0.10:9999\"\nexecutors = [\"db1\", \"n1\"]"
    ),
    "on_failure       = \"rollback\"            # or \"halt\": wait for an operator\n\
     keep_upgrades    = 2                     # older backups and releases are removed\n",
    ""
);

/// The same, but failures wait for an operator.
pub const SAMPLE: &str =
    const_format::str_replace!(UNATTENDED_SAMPLE, "[policy]\n", "[policy]\non_failure = \"halt\"\n");

/// A product's sample without the agent on HAProxy's host.
pub fn with_members_only(sample: &str) -> String {
    let (before, witness) = sample.split_once("[witnesses.lb]").unwrap();
    let after = witness.split_inclusive('\n').skip(2).filter(|line| !line.starts_with("executors"));
    before.to_owned()
        + &String::from_iter(after).replace("unix:/run/haproxy/admin.sock", "tcp://10.77.0.10:9999")
}

/// How many cases a property tries: as many as `PROPTEST_CASES` says, for a long run, or `usual`.
pub fn cases(usual: u32) -> u32 {
    std::env::var("PROPTEST_CASES").ok().and_then(|n| n.parse().ok()).unwrap_or(usual)
}

pub fn cluster(text: &str) -> ClusterSpec {
    cluster_with(text, "")
}

/// The same with the text of a profile that it brings along.
pub fn cluster_with(text: &str, profile: &str) -> ClusterSpec {
    match read_cluster("cluster.toml", text, &catalog(profile)) {
        Ok((spec, _)) => spec,
        Err(report) => panic!("{report}"),
    }
}

/// The built-in profiles, and this one unless it is empty.
pub fn catalog(profile: &str) -> ProfileCatalog {
    let mut catalog = ProfileCatalog::built_in();
    if !profile.is_empty() {
        catalog.add("profile.toml", profile).unwrap_or_else(|report| panic!("{report}"));
    }
    catalog
}

pub fn version(text: &str) -> Version {
    Version::new(text).unwrap()
}

pub fn member(text: &str) -> MemberName {
    MemberName::new(text).unwrap()
}

/// All agents answer, all members have `from`, all databases have schema `schema`.
pub fn observed(spec: &ClusterSpec, from: &str, schema: &str) -> Observed {
    let agent = |version: Option<Version>| ObservedMember {
        incarnation: Incarnation(1),
        version,
        reachable: true,
        actions: ActionKind::in_policies().collect(),
        release: None,
    };
    let members = spec.members.keys().map(|m| (m.clone(), agent(Some(version(from)))));
    let witnesses = spec.witnesses.keys().map(|m| (m.clone(), agent(None)));
    let database = |name: &lockkeeper_core::ids::DatabaseName| ObservedDatabase {
        identity: format!("7438/{name}"),
        schema: schema.to_owned(),
    };
    Observed {
        at: LogTime(1_795_212_000_000),
        members: members.chain(witnesses).collect(),
        databases: spec.databases.keys().map(|d| (d.clone(), database(d))).collect(),
        ..Observed::default()
    }
}

pub fn plan(spec: &ClusterSpec, observed: &Observed, to: &str) -> Result<(Plan, PlanReport), Report> {
    plan_by(Strategy::Offline, spec, observed, to)
}

pub fn plan_by(
    strategy: Strategy,
    spec: &ClusterSpec,
    observed: &Observed,
    to: &str,
) -> Result<(Plan, PlanReport), Report> {
    plan_wished(strategy, spec, observed, to, false)
}

/// [`plan`], perhaps for a cluster that somebody began to upgrade by hand.
pub fn plan_with(
    spec: &ClusterSpec,
    observed: &Observed,
    to: &str,
    adopt: bool,
) -> Result<(Plan, PlanReport), Report> {
    plan_wished(Strategy::Offline, spec, observed, to, adopt)
}

fn plan_wished(
    strategy: Strategy,
    spec: &ClusterSpec,
    observed: &Observed,
    to: &str,
    adopt: bool,
) -> Result<(Plan, PlanReport), Report> {
    plan_from(ProfileCatalog::built_in().get(&spec.profile).unwrap(), (strategy, adopt), spec, observed, to)
}

/// With a profile that need not be in any catalog.
pub fn plan_from(
    profile: &lockkeeper_core::profile::Profile,
    (strategy, adopt): (Strategy, bool),
    spec: &ClusterSpec,
    observed: &Observed,
    to: &str,
) -> Result<(Plan, PlanReport), Report> {
    lockkeeper_core::plan::plan(&PlanInput {
        cluster_id: &ClusterId("c-1".into()),
        cluster: spec,
        cluster_version: 1,
        cluster_digest: &Digest::of(b"cluster"),
        profile,
        observed,
        strategy,
        to: &version(to),
        parent: None,
        adopt,
        timings: None,
        reboot: false,
    })
}
