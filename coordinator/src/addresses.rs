//! Whose the addresses are from which sessions come. The cluster file does not say: it may have names, and a host may reach its
//! database by another card than its peers. Each host knows its own.

use crate::{
    api::Api,
    planning::{Looks, asked_of},
};
use lockkeeper_core::{
    cluster::ClusterSpec,
    ids::MemberName,
    observe::{FactsQuery, Writer},
    rollout::State,
};
use std::{collections::BTreeSet, net::IpAddr};

/// The addresses of the cluster's hosts, as far as they are known.
pub struct Addresses {
    known: BTreeSet<IpAddr>,
    /// Whether some host is written as a name.
    has_names: bool,
    /// Hosts that are written as names and have not told theirs: any session may come from one of them.
    pub untold: BTreeSet<MemberName>,
}

impl Addresses {
    /// By the cluster file, the group and what hosts have told.
    pub fn of(state: &State, spec: &ClusterSpec, looks: &Looks) -> Self {
        let told = |member: &MemberName| looks.get(member)?.as_ref().ok()?.addresses.as_ref();
        let claimed = looks.keys().filter_map(told).flatten();
        let mut known: BTreeSet<IpAddr> = claimed.filter_map(|address| ip(address)).collect();
        let (mut untold, mut has_names) = (BTreeSet::new(), false);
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
            has_names = true;
            if told(name).is_none() && !state.excluded.contains_key(name) {
                untold.insert(name.clone());
            }
        }
        Self { known, has_names, untold }
    }

    /// Whether a session comes from none of them. One without an address comes from the database's own host, which is often a
    /// member's or a witness's. So does one by loopback, which a name such as `localhost` may stand for.
    pub fn is_foreign(&self, writer: &Writer) -> bool {
        let is_ours =
            |address: IpAddr| self.known.contains(&address) || (self.has_names && address.is_loopback());
        ip(&writer.address).is_some_and(|address| !is_ours(address))
    }
}

fn ip(text: &str) -> Option<IpAddr> {
    text.parse::<IpAddr>().ok().map(|ip| ip.to_canonical())
}

/// Adds to `looks` which of the sessions' addresses each host has. Nobody is asked where the cluster file explains all of them.
pub async fn ask(api: &Api, state: &State, spec: &ClusterSpec, looks: &mut Looks) {
    let known = Addresses::of(state, spec, looks);
    let locks = looks.values().flatten().flat_map(|facts| facts.locks.values().flatten());
    let foreign = locks.flat_map(|locks| &locks.writers).filter(|writer| known.is_foreign(writer));
    let query = FactsQuery {
        addresses: foreign.map(|writer| writer.address.clone()).collect(),
        ..FactsQuery::default()
    };
    if query.addresses.is_empty() {
        return;
    }
    // Who has not answered a moment ago is not waited for again.
    let answers = |member: &MemberName| looks.get(member).is_some_and(Result::is_ok);
    for (member, told) in asked_of(api, state, answers, |_| Ok(query.clone())).await {
        if let (Ok(told), Some(Ok(facts))) = (told, looks.get_mut(&member)) {
            facts.addresses = told.addresses;
        }
    }
}
