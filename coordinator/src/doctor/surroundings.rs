//! What stands around the members: balancers that keep one out while nothing is going on, and sessions nobody knows.

use super::{Seen, finding};
use crate::{
    addresses::Addresses,
    planning::Looks,
    preflight::{Finding, FindingVerdict},
};
use lockkeeper_core::{
    cluster::{BalancerKind, BalancerSpec, ClusterSpec},
    ids::{BalancerName, DatabaseName, MemberName},
    observe::ForeignLocks,
    rollout::{Exclusion, State, Word},
};
use std::collections::BTreeMap;

/// The page of sessions that can write and that nobody declared.
pub const STRANGER: &str = "LK5202";

/// Strangers named of one database.
const NAMED: usize = 3;

pub(super) fn look(
    seen: &Seen<'_>,
    spec: &ClusterSpec,
    findings: &mut Vec<Finding>,
    unseen: &mut Vec<String>,
) {
    findings.extend(out(seen.state, spec, seen.looks));
    for name in spec.balancers.keys() {
        if let Err(why) = balancer_states(seen.looks, name) {
            unseen.push(format!("balancer {name}: {why}"));
        }
    }
    let hosts = Addresses::of(seen.state, spec, seen.looks);
    for name in spec.databases.keys() {
        match crate::preflight::foreign_locks(seen.looks, name) {
            Some(Ok(locks)) => match of_nobody(&hosts, name, locks) {
                Ok(found) => findings.extend(found),
                Err(why) => unseen.push(format!("database {name}: strangers; {why}")),
            },
            Some(Err(why)) => unseen.push(format!("database {name}: locks and sessions: {why}")),
            None => unseen
                .push(format!("database {name}: locks and sessions; no agent that answered looks at it")),
        }
    }
}

/// Members that a balancer keeps out although no rollout is under way. While one goes on, that is its business.
pub fn out(state: &State, spec: &ClusterSpec, looks: &Looks) -> Vec<Finding> {
    let mut findings = Vec::new();
    for (name, balancer) in spec.balancers.iter().filter(|_| state.rollout.is_none()) {
        if let Ok(states) = balancer_states(looks, name) {
            left_out(name, balancer, states, &state.excluded, &mut findings);
        }
    }
    findings
}

/// What a balancer says of its servers, as the first agent tells that it answered.
pub fn balancer_states<'a>(
    looks: &'a Looks,
    name: &BalancerName,
) -> Result<&'a BTreeMap<MemberName, String>, String> {
    let mut told: Result<_, String> = Err("no agent that answered looks at it".to_owned());
    for states in looks.values().filter_map(|look| look.as_ref().ok()?.balancers.get(name)) {
        match states {
            Ok(states) => return Ok(states),
            Err(why) => told = Err(why.clone()),
        }
    }
    told
}

fn left_out(
    name: &BalancerName,
    balancer: &BalancerSpec,
    states: &BTreeMap<MemberName, String>,
    excluded: &BTreeMap<MemberName, Exclusion>,
    findings: &mut Vec<Finding>,
) {
    // Whoever is excluded belongs out.
    for (member, state) in states.iter().filter(|(m, state)| (*state == "ready") == excluded.contains_key(*m))
    {
        let (text, wished, when) = if excluded.contains_key(member) {
            (format!("it is excluded, and {name} sends users to it"), "maint", "take it out")
        } else {
            let text = format!("it is {state} in {name}, and no rollout is under way");
            (text, "ready", "if nobody wants it out")
        };
        let server = balancer.servers.get(member).map_or(member.as_str(), String::as_str);
        let remedy = match &balancer.kind {
            BalancerKind::Haproxy { socket, backend } => format!(
                "{when}: echo 'set server {backend}/{server} state {wished}' | socat -t5 - {}",
                place(socket)
            ),
            BalancerKind::Program { .. } => {
                format!(
                    "{when}: run the command of [balancers.{name}] with `set {server} {wished}` behind it"
                )
            }
        };
        findings.push(finding(member.as_str(), FindingVerdict::Warning, Word::LeftOut, text, remedy));
    }
}

/// As `socat` wants it.
fn place(socket: &str) -> String {
    match (socket.strip_prefix("tcp://"), socket.strip_prefix("unix:")) {
        (Some(address), _) => format!("TCP:{address}"),
        (None, Some(path)) => format!("UNIX-CONNECT:{path}"),
        (None, None) => socket.to_owned(),
    }
}

/// What a rollout would meet in its databases once all members are stopped.
pub fn strangers(
    state: &State,
    spec: &ClusterSpec,
    looks: &Looks,
    seen: &BTreeMap<DatabaseName, ForeignLocks>,
) -> Vec<Finding> {
    let hosts = Addresses::of(state, spec, looks);
    let found = seen.iter().filter_map(|(name, locks)| {
        of_nobody(&hosts, name, locks).unwrap_or_else(|why| {
            let text = format!("whether a stranger uses it is not known: {why}");
            let remedy = "let those agents answer, with this build of Lockkeeper, and run it again";
            Some(finding(name.as_str(), FindingVerdict::Warning, "", text, remedy))
        })
    });
    found.collect()
}

/// Sessions that can write and come from no host of the cluster, or why that cannot be told.
fn of_nobody(
    hosts: &Addresses,
    name: &DatabaseName,
    locks: &ForeignLocks,
) -> Result<Option<Finding>, String> {
    let foreign = locks.writers.iter().filter(|writer| hosts.is_foreign(writer));
    let strangers: Vec<String> = foreign.map(ToString::to_string).collect();
    if strangers.is_empty() {
        return Ok(None);
    }
    if !hosts.untold.is_empty() {
        let names: Vec<&str> = hosts.untold.iter().take(NAMED).map(MemberName::as_str).collect();
        return Err(format!(
            "sessions show addresses, and these hosts have not told theirs: {}",
            names.join(", ")
        ));
    }
    let more = strangers.len().saturating_sub(NAMED);
    let mut text = format!(
        "sessions that can write come from no host of the cluster: {}",
        strangers[..strangers.len() - more].join("; ")
    );
    if more > 0 {
        text += &format!("; and {more} more");
    }
    let remedy = "stop it where it runs; a tool that may stay: infrastructure = [{ login, host, program }] of the database, then \
                  lockkeeper cluster apply";
    Ok(Some(finding(name.as_str(), FindingVerdict::Warning, STRANGER, text, remedy)))
}
