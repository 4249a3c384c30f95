//! What a Galera node says about itself, and whether a set of such reports is a complete cluster.

use crate::{Answer, DatabaseCode, engines::mariadb::session::MariadbSession, shared::instance::Instance};
use std::collections::BTreeMap;

const STATUS: &str = "show global status like 'wsrep%'";

/// Works without a quorum too.
const SERVER: &str = "
    select concat(@@hostname, ':', @@port), @@port,
           coalesce((select variable_value from information_schema.global_variables where variable_name = 'SERVER_UID'), ''),
           @@read_only, @@global.wsrep_on, @@global.wsrep_osu_method";

/// When the server started, in seconds by its own clock.
pub(super) const STARTED: &str = "
    select unix_timestamp() - cast(variable_value as unsigned) from information_schema.global_status where variable_name = 'UPTIME'";

#[derive(Debug, Clone, Default)]
pub struct Status {
    /// Where it was reached.
    pub address: String,
    pub server: String,
    /// Its identity as a member, which changes when it restarts.
    pub member: String,
    /// The UUID of the cluster's history.
    pub cluster: String,
    /// Number of the membership it knows.
    pub view: String,
    /// Its position in that membership.
    pub index: String,
    /// Whether it belongs to the primary component.
    pub has_quorum: bool,
    /// `Synced`, `Donor/Desynced` and so on.
    pub state: String,
    /// The client address of each member. Arbitrators have none, and are left out.
    pub announced: Vec<String>,
    /// Its own client port.
    pub port: u16,
    /// Sequence number of its last transaction.
    pub committed: u64,
    pub started: u64,
    pub read_only: bool,
    /// A setting with which changes would stay on this node.
    pub local_only: Option<&'static str>,
}

/// A short name for a server, from `host:port` and `server_uid`.
pub(super) fn server_id(address: &str, uid: &str) -> String {
    blake3::hash(format!("{address} {uid}").as_bytes()).to_hex()[..8].to_owned()
}

/// The `wsrep_` status variables; `None` if the server has not loaded Galera.
pub(super) async fn variables(session: &MariadbSession) -> Answer<Option<BTreeMap<String, String>>> {
    let all: BTreeMap<String, String> =
        session.texts::<2>(STATUS).await?.into_iter().map(Into::into).collect();
    let loaded = all.get("wsrep_provider_name").is_some_and(|name| !matches!(name.as_str(), "" | "none"));
    Ok(loaded.then_some(all))
}

impl Status {
    /// Asks a server; `None` if it is no Galera node.
    pub(super) async fn read(session: &MariadbSession, instance: &Instance) -> Answer<Option<Self>> {
        let Some(all) = variables(session).await? else { return Ok(None) };
        let version = session.version();
        if session.is_mysql() {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "{instance} is a Galera node of {version}; Galera is supported with MariaDB only"
            )));
        }
        // The site's own setting would make every reading wait for a running schema change.
        session.run("set session wsrep_sync_wait = 0").await?;
        let get = |name: &str| all.get(&format!("wsrep_{name}")).cloned().unwrap_or_default();
        let [address, port, uid, read_only, replicates, method] =
            session.texts(SERVER).await?.pop().unwrap_or_default();
        let is_off = |value: &str| matches!(value, "0" | "OFF");
        Ok(Some(Self {
            address: instance.to_string(),
            server: server_id(&address, &uid),
            member: get("gcomm_uuid"),
            cluster: get("cluster_state_uuid"),
            view: get("cluster_conf_id"),
            index: get("local_index"),
            has_quorum: get("cluster_status") == "Primary",
            state: get("local_state_comment"),
            announced: get("incoming_addresses")
                .split(',')
                .filter(|at| !at.is_empty())
                .map(str::to_owned)
                .collect(),
            port: port.parse().unwrap_or(instance.port),
            committed: get("last_committed").parse().unwrap_or(0),
            started: session.value(STARTED).await?.parse().unwrap_or(0),
            read_only: !is_off(&read_only),
            local_only: if is_off(&replicates) {
                Some("wsrep_on = OFF")
            } else {
                (method == "RSU").then_some("wsrep_OSU_method = RSU")
            },
        }))
    }

    /// Whether it is a member with all data.
    pub fn is_synced(&self) -> bool {
        self.has_quorum && self.state == "Synced"
    }

    /// The announced addresses that can be connected to. Without a port, this node's is tried.
    pub(super) fn addresses(&self) -> Vec<Instance> {
        let parse = |text: &String| {
            let text = text.strip_suffix(":0").unwrap_or(text);
            let instance =
                Instance::parse(text).or_else(|_| Instance::parse(&format!("{text}:{}", self.port)));
            instance.ok().filter(|at| {
                !matches!(at.host.as_str(), "AUTO" | "undefined" | "unspecified" | "0.0.0.0" | "::")
            })
        };
        self.announced.iter().filter_map(parse).collect()
    }
}

/// Whether every member that holds data is among these distinct nodes.
pub(super) fn is_complete(nodes: &[&Status]) -> bool {
    let members: Vec<_> = nodes.iter().filter(|node| node.has_quorum).collect();
    !members.is_empty() && members.iter().all(|node| node.announced.len() <= members.len())
}

/// Refuses unless these distinct nodes are one whole cluster, ready for changes. `silent` says why others did not answer.
pub(super) fn ensure_ready(nodes: &[&Status], silent: &[&str]) -> Answer<()> {
    let wait = |text: String| Err(DatabaseCode::NodesNotInSync.refuse(text));
    let first = ensure_quorum(nodes)?;
    for (at, node) in nodes.iter().enumerate() {
        let address = &node.address;
        if let Some(setting) = node.local_only {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "Galera node {address} has {setting}, so a lockout or migration there would not reach the other nodes"
            )));
        }
        if !node.has_quorum {
            return wait(format!(
                "Galera node {address} is cut off from the cluster; its sessions could write once it rejoins"
            ));
        }
        if node.view != first.view || nodes.iter().take(at).any(|other| other.index == node.index) {
            return wait(format!(
                "Galera nodes {} and {address} disagree about who is in the cluster",
                first.address
            ));
        }
        if !node.is_synced() {
            return wait(format!("Galera node {address} is {}, not Synced", node.state));
        }
    }
    if is_complete(nodes) {
        return Ok(());
    }
    let mut reasons = silent.to_vec();
    if nodes.len() + silent.len() < first.announced.len() {
        reasons.push("list every node under `instances`, or set wsrep_node_incoming_address on each");
    }
    wait(format!(
        "only {} of {} Galera nodes can be reached, and sessions on the others would go unseen: {}",
        nodes.len(),
        first.announced.len(),
        reasons.join("; ")
    ))
}

/// A node of the primary component. Refuses if there is none, or if the nodes belong to different clusters.
pub(super) fn ensure_quorum<'n>(nodes: &[&'n Status]) -> Answer<&'n Status> {
    let mut members = nodes.iter().copied().filter(|node| node.has_quorum);
    let Some(first) = members.next() else {
        let asked: Vec<&str> = nodes.iter().map(|node| node.address.as_str()).collect();
        return Err(DatabaseCode::NodesNotInSync
            .refuse(format!("the Galera cluster has no quorum on {}", asked.join(", "))));
    };
    match members.find(|node| node.cluster != first.cluster) {
        Some(other) => Err(DatabaseCode::TwinDatabase
            .refuse(format!("{} and {} belong to different Galera clusters", first.address, other.address))),
        None => Ok(first),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn node(index: u8, members: usize) -> Status {
        Status {
            index: index.to_string(),
            has_quorum: true,
            state: "Synced".into(),
            announced: vec!["AUTO".into(); members],
            ..Status::default()
        }
    }

    #[test]
    fn only_one_whole_cluster_is_ready() {
        let with = |second: Status| ensure_ready(&[&node(0, 2), &second], &[]).map_err(|no| no.code.as_str());
        assert_eq!(with(node(1, 2)), Ok(()));
        assert_eq!(with(node(1, 3)), Err("LK5248"), "a member is missing");
        assert_eq!(with(node(0, 2)), Err("LK5248"), "two halves each have a quorum");
        assert_eq!(with(Status { view: "9".into(), ..node(1, 2) }), Err("LK5248"));
        assert_eq!(with(Status { has_quorum: false, ..node(1, 2) }), Err("LK5248"));
        assert_eq!(with(Status { state: "Joined".into(), ..node(1, 2) }), Err("LK5248"));
        assert_eq!(with(Status { cluster: "other".into(), ..node(1, 2) }), Err("LK5204"));
    }

    #[test]
    fn announced_addresses_may_lack_a_port() {
        let announced =
            ["AUTO", "db1:3307", "db2:0", "db3", "[::1]", "0.0.0.0:3306"].map(str::to_owned).to_vec();
        let found = Status { announced, port: 3306, ..Status::default() }.addresses();
        let found: Vec<_> = found.iter().map(|at| (at.host.as_str(), at.port)).collect();
        assert_eq!(found, [("db1", 3307), ("db2", 3306), ("db3", 3306), ("::1", 3306)]);
    }
}
