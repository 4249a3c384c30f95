//! Whose the addresses are from which sessions come. The cluster file does not say: it may have names, and a host may reach its
//! database by another card than its peers. Each host knows its own.

use super::Looks;
use crate::{
    cluster::ClusterSpec, document::is_loopback, ids::MemberName, observe::Writer, rollout::State,
    step::endpoint,
};
use core::net::IpAddr;
use std::collections::BTreeSet;

/// The addresses of the cluster's hosts, as far as they are known.
pub struct Addresses {
    known: BTreeSet<IpAddr>,
    /// Whether a database's loopback may be that of one of the hosts.
    has_loopback: bool,
    /// Hosts that are written as names and have not told theirs: any session may come from one of them.
    pub untold: BTreeSet<MemberName>,
}

impl Addresses {
    /// By the cluster file, the group and what hosts have told.
    pub fn of(state: &State, spec: &ClusterSpec, looks: &Looks) -> Self {
        let told = |member: &MemberName| looks.get(member)?.as_ref().ok()?.addresses.as_ref();
        let claimed = looks.keys().filter_map(told).flatten();
        let mut known: BTreeSet<IpAddr> = claimed.filter_map(|address| ip(address)).collect();
        let mut instances = spec.databases.values().flat_map(|database| &database.instances);
        let mut has_loopback = instances.any(|instance| is_loopback(endpoint(instance).0));
        let mut untold = BTreeSet::new();
        let written =
            spec.members.iter().chain(&spec.witnesses).map(|(name, node)| (name, node.address.as_str()));
        for (name, address) in
            written.chain(state.nodes.iter().map(|(name, node)| (name, node.address.as_str())))
        {
            let host = address.rsplit_once(':').map_or(address, |(host, _)| host);
            if let Some(host) = ip(host.trim_start_matches('[').trim_end_matches(']')) {
                known.insert(host);
                continue;
            }
            has_loopback = true;
            if told(name).is_none() && !state.excluded.contains_key(name) {
                untold.insert(name.clone());
            }
        }
        Self { known, has_loopback, untold }
    }

    /// Whether a session comes from none of them. One without an address comes from the database's own host, which is often a
    /// member's or a witness's. So does one by loopback, if agents connect there or a name such as `localhost` may stand for it.
    pub fn is_foreign(&self, writer: &Writer) -> bool {
        let is_ours =
            |address: IpAddr| self.known.contains(&address) || (self.has_loopback && address.is_loopback());
        ip(&writer.address).is_some_and(|address| !is_ours(address))
    }
}

fn ip(text: &str) -> Option<IpAddr> {
    text.parse::<IpAddr>().ok().map(|ip| ip.to_canonical())
}
