//! The sample cluster's plan, made by the real planner, with n1 in different roles.

use lockkeeper_core::{
    cluster::{ClusterSpec, read_cluster},
    ids::{ClusterId, Digest, Incarnation},
    plan::{ActionKind, Observed, ObservedDatabase, ObservedMember, Plan, PlanInput, plan},
    profile::ProfileCatalog,
    time::LogTime,
    version::Version,
};

/// The sample, but failures wait for an operator, and two agents reach HAProxy.
const SAMPLE: &str = const_format::str_replace!(
    const_format::str_replace!(
        include_str!("../../../deploy/sample/cluster.toml"),
        "\"unix:/run/haproxy/admin.sock\"\nexecutors = [\"db1\"]",
        "\"tcp://10.77.0.10:9999\"\nexecutors = [\"db1\", \"n1\"]"
    ),
    "on_failure       = \"rollback\"            # or \"halt\": wait for an operator\n\
     keep_upgrades    = 2                     # older backups and releases are removed\n",
    "on_failure = \"halt\"\n"
);

/// What n1, the agent under test, has to do beside its own host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Role {
    /// It works the balancer and upgrades the database.
    Upgrader,
    /// It manages the database's lockout and backups.
    Executor,
}

pub fn sample(role: Role) -> (String, ClusterSpec, Plan) {
    let (balancer, database) = match role {
        Role::Upgrader => (r#"["n1"]"#, r#"["db1"]"#),
        Role::Executor => (r#"["db1"]"#, r#"["n1"]"#),
    };
    let text = SAMPLE
        .replace(r#"executors = ["db1", "n1"]"#, &format!("executors = {balancer}"))
        .replace(r#"executors      = ["db1", "n3"]"#, &format!("executors = {database}"))
        .replace("resumes  = false", "resumes  = true")
        .replace("four_eyes        = true", "four_eyes        = false")
        .replace("approvals        = 1", "approvals        = 0");
    let catalog = ProfileCatalog::built_in();
    let (spec, _) = read_cluster("cluster.toml", &text, &catalog).unwrap_or_else(|report| panic!("{report}"));
    let agent = |version: Option<&str>| ObservedMember {
        incarnation: Incarnation(1),
        version: version.map(|text| Version::new(text).unwrap()),
        reachable: true,
        actions: ActionKind::in_policies().collect(),
        release: None,
    };
    let members = spec.members.keys().map(|name| (name.clone(), agent(Some("20.6.1"))));
    let witnesses = spec.witnesses.keys().map(|name| (name.clone(), agent(None)));
    let database = ObservedDatabase { identity: "7438/main".into(), schema: "23".into() };
    let observed = Observed {
        at: LogTime(1_795_212_000_000),
        members: members.chain(witnesses).collect(),
        databases: spec.databases.keys().map(|name| (name.clone(), database.clone())).collect(),
        ..Observed::default()
    };
    let (plan, _) = plan(&PlanInput {
        cluster_id: &ClusterId("c-1".into()),
        cluster: &spec,
        cluster_version: 1,
        cluster_digest: &Digest::of(text.as_bytes()),
        profile: catalog.get(&spec.profile).unwrap(),
        observed: &observed,
        strategy: lockkeeper_core::plan::Strategy::Offline,
        to: &Version::new("26.5.0").unwrap(),
        parent: None,
        adopt: false,
        timings: None,
        reboot: false,
    })
    .unwrap_or_else(|report| panic!("{report}"));
    (text, spec, plan)
}
