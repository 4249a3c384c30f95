//! Balancers that do not answer, or keep members out while nothing is going on.

use super::{Finding, FindingVerdict, Looks};
use crate::{
    cluster::{BalancerKind, BalancerSpec, ClusterSpec},
    ids::{BalancerName, MemberName},
    plan::{Action, Plan},
    rollout::{Exclusion, State, Word},
};
use std::collections::{BTreeMap, BTreeSet};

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
    let mut told: Result<_, String> = Err("no reachable agent checks it".to_owned());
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
            (format!("it is excluded, and {name} sends users to it"), "maint", "disable it")
        } else {
            let text = format!("it is {state} in {name}, and no rollout is running");
            (text, "ready", "if that is not intended")
        };
        let server = balancer.servers.get(member).map_or(member.as_str(), String::as_str);
        let remedy = match &balancer.kind {
            BalancerKind::Haproxy { socket, backend } => format!(
                "{when}: echo 'set server {backend}/{server} state {wished}' | socat -t5 - {}",
                place(socket)
            ),
            BalancerKind::Nginx { upstream, command } => {
                let own =
                    if command.is_empty() { String::new() } else { format!(" -- {}", command.join(" ")) };
                format!(
                    "{when}: on nginx's host, lockkeeper nginx server {upstream} {server} --set {wished}{own}"
                )
            }
            BalancerKind::Health { .. } => {
                let verb = if wished == "ready" { wished } else { "drain" };
                format!("{when}: on {member}, lockkeeper health {verb} {name}")
            }
            BalancerKind::Apache { manager, balancer, .. } => {
                let flags = if wished == "ready" {
                    "Draining Mode, Disabled and Stopped to Off"
                } else {
                    "Disabled to On"
                };
                format!("{when}: open {manager}, choose {server} in balancer://{balancer}, and set {flags}")
            }
            BalancerKind::Nlb { .. } => {
                let verb = if wished == "ready" { "start" } else { "drainstop" };
                format!("{when}: on {member}, nlb.exe {verb}")
            }
            BalancerKind::Program { .. } => {
                format!(
                    "{when}: run the command of [balancers.{name}] with the arguments `set {server} {wished}`"
                )
            }
        };
        findings.push(Finding::new(member.as_str(), FindingVerdict::Warning, Word::LeftOut, text, remedy));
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

/// Balancers out of which somebody has taken every member before: a rollout restores what it finds, and would end with nobody in
/// front.
pub fn nobody_in(looks: &Looks, plan: &Plan) -> Vec<Finding> {
    let mut drained: BTreeMap<&BalancerName, BTreeSet<&MemberName>> = BTreeMap::new();
    // An adoption finds members out, and lets them in.
    for step in plan.steps.iter().filter(|_| plan.bound.out.is_empty()) {
        if let Action::Drain(server) = &step.action {
            drained.entry(&server.balancer).or_default().insert(&server.member);
        }
    }
    let stays_out = |(name, members): (&BalancerName, BTreeSet<&MemberName>)| {
        let states = balancer_states(looks, name).ok()?;
        let out = members.iter().all(|member| states.get(*member).is_some_and(|state| state != "ready"));
        out.then(|| Finding {
            subject: name.to_string(),
            verdict: FindingVerdict::Blocked,
            text: "every member was disabled in it by hand, and would stay disabled after the upgrade"
                .to_owned(),
            code: Word::LeftOut.into(),
            remedy: "enable them: the rollout drains them itself. lockkeeper doctor shows the commands"
                .to_owned(),
        })
    };
    drained.into_iter().filter_map(stays_out).collect()
}

/// Why a balancer is silent; none if it answered somebody, or nobody has asked.
pub(super) fn silence(looks: &Looks, name: &BalancerName) -> Option<String> {
    let told = || looks.values().flatten().filter_map(|facts| facts.balancers.get(name));
    let late = |facts: &crate::observe::HostFacts| {
        facts
            .late
            .iter()
            .find(|late| late.subject == name.as_str())
            .map(|late| format!("no answer for {}", late.waited))
    };
    if told().any(Result::is_ok) {
        return None;
    }
    told().find_map(|seen| seen.clone().err()).or_else(|| looks.values().flatten().find_map(late))
}
