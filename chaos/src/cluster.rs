//! The simulated cluster: its file, its machines and their numbers.

use crate::{
    plant::{self, Planted},
    story::Story,
    world::{CLIMB_MAX, LADDER, Tool},
};
use lockkeeper_core::ids::{ClusterId, MemberName, NodeId};
use std::{collections::BTreeMap, sync::Arc};

const SAMPLE: &str = include_str!("../../deploy/sample/cluster.toml");
static PROFILE: std::sync::LazyLock<&str> =
    std::sync::LazyLock::new(|| lockkeeper_core::profile::BUILT_IN[0].1);

/// Members that the sample file wants in the balancer while a rollout is rolling.
pub const CAPACITY_FLOOR: usize = 2;

pub const CLUSTER: &str = "sim";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Shape {
    /// Whether the database's host has an agent with a vote; without it two members manage the balancer and
    /// the lockout.
    pub witness: bool,
    /// When a silent member counts as lost, s.
    pub lost_after: u64,
    pub max_failures: u32,
    pub tool: Tool,
    /// Whether the plan answers a lost upgrader by itself, with a restore where it must.
    pub regrants: bool,
    pub story: Story,
}

#[derive(Debug, Clone)]
pub struct Cluster {
    pub id: ClusterId,
    pub story: Story,
    /// The cluster file.
    pub text: String,
    /// A profile of its own, if the file names one that is not built in.
    pub profile: String,
    /// Members, in order.
    pub members: Vec<MemberName>,
    pub witnesses: Vec<MemberName>,
    /// `host:port` -> machine.
    pub places: Arc<BTreeMap<String, String>>,
}

impl Shape {
    /// The cluster of this shape: the sample file that operators get, with its figures set.
    pub fn cluster(self) -> Cluster {
        let loss = if self.regrants { "restore-and-regrant" } else { "halt" };
        let on_failure = match self.story {
            Story::Unattended => {
                format!("on_failure = \"rollback\"\nlongest_outage = \"{}s\"", self.lost_after * 3)
            }
            Story::Alone => "on_failure = \"rollback\"\nlongest_outage = \"12s\"".to_owned(),
            Story::Packages if self.witness => "on_failure = \"rollback\"".to_owned(),
            Story::Rollback if self.tool == Tool::Resumes => "on_failure = \"rollback\"".to_owned(),
            _ => "on_failure = \"halt\"".to_owned(),
        };
        let mut text = SAMPLE
            .replace("on_failure       = \"rollback\"", &on_failure)
            // So that one executor of the balancer can be lost.
            .replace(
                "\"unix:/run/haproxy/admin.sock\"\nexecutors = [\"db1\"]",
                "\"tcp://10.77.0.10:9999\"\nexecutors = [\"db1\", \"n1\"]",
            )
            // Simulated hosts keep no directories.
            .replace("keep_upgrades ", "# keep_upgrades ")
            .replace("lost_after       = \"10s\"", &format!("lost_after       = \"{}s\"", self.lost_after))
            .replace("max_failures     = 0", &format!("max_failures     = {}", self.max_failures))
            .replace("on_upgrader_loss = \"halt\"", &format!("on_upgrader_loss = \"{loss}\""))
            .replace("resumes  = false", &format!("resumes  = {}", self.tool.resumes()))
            .replace("settle = \"5s\"", "settle = \"400ms\"")
            .replace(
                "[parameters.upgrade]",
                "[parameters.replication]\nread = [\"look\"]\nwrite = [\"set\"]\n\n[parameters.upgrade]",
            )
            .replace("drain     = { wait = \"60s\"", "drain     = { wait = \"2s\"");
        let mut witnesses = vec![member("db1")];
        if !self.witness {
            text = text
                .replace("[witnesses.db1]\naddress = \"10.77.0.20:7440\"", "")
                .replace("[\"db1\", \"n1\"]", "[\"n3\", \"n1\"]")
                .replace("[\"db1\", \"n3\"]", "[\"n1\", \"n3\"]");
            witnesses.clear();
        }
        let mut profile = String::new();
        if self.story == Story::Ladder {
            text = text.replace("\"generic\"", "\"stairs\"");
            let climb = CLIMB_MAX + usize::from(plant::is(Planted::HopTooFar));
            let ladder = format!("ladder = {{ versions = {LADDER:?}, max_hop = {climb},");
            profile =
                PROFILE.replace("\"generic\"", "\"stairs\"").replace("ladder   = { any = true,", &ladder);
        }
        if self.story == Story::Stay {
            text = text.replace("\"generic\"", "\"staying\"");
            if self.witness {
                // Only its steps and their order: the simulated balancer has no waiting requests.
                text = text.replace("[balancers.front]", "[balancers.front]\nhold = \"30s\"");
            }
            let stays = "until = [{ tcp = \"127.0.0.1:8888\" }], stays = true, resumes = ";
            profile = PROFILE.replace("\"generic\"", "\"staying\"").replace("resumes = ", stays);
        }
        if self.story == Story::Packages {
            text = text.replace("\"generic\"", "\"packaged\"").replace("{release}/bin/", "/usr/bin/");
            profile = PROFILE
                .replace("\"generic\"", "\"packaged\"")
                .replace("\n[release]\n", "\n[release]\nkind = \"deb\"\npackages = [\"kinto\"]\n");
        }
        if let Story::Product(product) = self.story {
            (text, profile) = (product.cluster(&text), product.profile());
        }
        let places = [("n1", 11), ("n2", 12), ("n3", 13), ("db1", 20)];
        let places = places.iter().map(|(name, n)| (format!("10.77.0.{n}:7440"), (*name).to_owned()));
        Cluster {
            id: ClusterId(CLUSTER.into()),
            story: self.story,
            text,
            profile,
            members: vec![member("n1"), member("n2"), member("n3")],
            witnesses,
            places: Arc::new(places.collect()),
        }
    }
}

impl Cluster {
    /// The sample with n1 as its only agent, which rolls back by itself.
    pub fn single_host(self) -> Self {
        let (head, rest) = self.text.split_once("[members.n2]").unwrap_or_default();
        let (_, rest) = rest.split_once("[policy]").unwrap_or_default();
        let text = format!("{head}[policy]{rest}")
            .replace("on_failure = \"halt\"", "")
            .replace("capacity_floor ", "# capacity_floor ")
            .replace(", n2 = \"n2\", n3 = \"n3\"", "")
            .replace("\nexecutors ", "\n# executors ");
        Self { text, members: vec![member("n1")], witnesses: Vec::new(), ..self }
    }

    /// All machines with an agent.
    pub fn agents(&self) -> impl Iterator<Item = &MemberName> {
        self.members.iter().chain(&self.witnesses)
    }

    /// A machine's number in Raft.
    pub fn node(&self, name: &MemberName) -> NodeId {
        let at = self.agents().position(|agent| agent == name).unwrap_or(usize::MAX - 1);
        NodeId(u64::try_from(at).unwrap_or(u64::MAX - 1) + 1)
    }

    /// A machine's address in the cluster file.
    pub fn address(&self, name: &MemberName) -> String {
        let found = self.places.iter().find(|(_, place)| *place == name.as_str());
        found.map(|(address, _)| address.clone()).unwrap_or_default()
    }
}

#[expect(clippy::unwrap_used, reason = "called with literals that are valid names")]
fn member(name: &str) -> MemberName {
    MemberName::new(name).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_core::{
        cluster::{OnUpgraderLoss, read_cluster},
        profile::ProfileCatalog,
    };

    #[test]
    fn the_ladder_is_a_right_profile() {
        let shape = Shape {
            witness: true,
            lost_after: 3,
            max_failures: 0,
            tool: Tool::Transactional,
            regrants: false,
            story: Story::Ladder,
        };
        let cluster = shape.cluster();
        let mut catalog = ProfileCatalog::built_in();
        catalog.add("profile", &cluster.profile).unwrap();
        let (spec, _) = read_cluster("cluster.toml", &cluster.text, &catalog).unwrap();
        assert!(catalog.get(&spec.profile).unwrap().ladder.describe().contains("at most 2 at a time"));
    }

    #[test]
    fn every_shape_is_a_right_cluster_file() {
        for witness in [true, false] {
            for tool in [Tool::Transactional, Tool::Resumes, Tool::Fragile] {
                let regrants = tool == Tool::Fragile;
                let shape =
                    Shape { witness, lost_after: 3, max_failures: 1, tool, regrants, story: Story::Upgrade };
                let cluster = shape.cluster();
                let read = read_cluster("cluster.toml", &cluster.text, &ProfileCatalog::built_in());
                let (spec, _) = read.unwrap_or_else(|report| panic!("{report}"));
                assert_eq!(spec.witnesses.len(), usize::from(witness));
                assert_eq!(spec.policy.lost_after.0, 3_000);
                assert_eq!(spec.policy.max_failures, 1);
                assert_eq!(spec.policy.on_upgrader_loss == OnUpgraderLoss::RestoreAndRegrant, regrants);
                assert_eq!(spec.policy.capacity_floor as usize, CAPACITY_FLOOR);
                assert!(cluster.profile.is_empty());
                assert!(cluster.text.contains("400ms"), "the sample's settle was replaced");
                for agent in cluster.agents() {
                    assert!(cluster.text.contains(&cluster.address(agent)));
                }
            }
        }
    }
}
