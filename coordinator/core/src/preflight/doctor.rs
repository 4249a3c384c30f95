//! `doctor`: what is wrong and what to do about it, from whatever is known. A pure function of what was seen; it asks
//! nobody, so it says the same from a running group and from one data directory.

pub use super::machines::machine;

use super::{Finding, FindingVerdict, Looks, balancers, code, failover, foreign_locks, health, machines};
use crate::{
    cluster::ClusterSpec,
    ids::MemberName,
    rollout::{Rollout, State, Status, Word, state::Decision, why::undelivered},
    time::LogTime,
    view::{Sighting, Stamp},
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// How long a temporary change may stay unreverted before it is reported: longer than the outage of any usual rollout.
const CHANGE_OLD_MS: u64 = 3_600_000;

/// Who was not told so long ago knows it by now.
const NOTICE_OLD_MS: u64 = 24 * 3_600_000;

#[derive(Debug)]
pub struct DoctorFacts<'a> {
    pub state: &'a State,
    /// Whose knowledge it is.
    pub stamp: Stamp,
    /// Who votes, as far as is known.
    pub voters: &'a [MemberName],
    /// What the agents saw; empty: none was asked.
    pub looks: &'a Looks,
    /// What the source heard of each member.
    pub sightings: &'a BTreeMap<MemberName, Sighting>,
    /// Wall clock of who asked, before the first question and after the last answer.
    pub asked: (LogTime, LogTime),
}

/// `doctor --json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DoctorView {
    #[serde(flatten)]
    pub stamp: Stamp,
    /// What is wrong, the worst first.
    pub findings: Vec<Finding>,
    /// What could not be looked at, each with the reason: nothing is known of it, good or bad.
    pub unseen: Vec<String>,
}

pub fn diagnose(seen: DoctorFacts<'_>) -> DoctorView {
    let (mut findings, mut unseen) = (Vec::new(), Vec::new());
    group(&seen, &mut findings, &mut unseen);
    match seen.state.config.as_deref() {
        Some(config) => cluster(&seen, &config.spec, &mut findings, &mut unseen),
        None => {
            let remedy = "lockkeeper cluster apply FILE";
            findings.push(Finding::new(
                "cluster",
                FindingVerdict::Warning,
                "LK3108",
                "no cluster file has been applied",
                remedy,
            ));
            unseen.push("databases and balancers: no cluster file names them".to_owned());
        }
    }
    findings.extend(health::failing(seen.sightings));
    findings.extend(health::errors(seen.state, seen.sightings, seen.asked.1));
    findings.extend(super::drift::found(seen.state, seen.looks).into_iter().map(|change| {
        Finding::new(change.subject, FindingVerdict::Warning, change.code, change.text, change.remedy)
    }));
    for (name, facts) in seen.looks {
        findings.extend(facts.iter().flat_map(|facts| &facts.settings).map(|problem| {
            Finding::new(
                name.as_str(),
                FindingVerdict::Warning,
                &problem.code,
                &problem.text,
                &problem.remedy,
            )
        }));
    }
    machines::look(&seen, &mut findings, &mut unseen);
    if let Some(rollout) = &seen.state.rollout {
        under_way(rollout, seen.asked.1, &mut findings);
    }
    let lately = LogTime(seen.asked.1.0.saturating_sub(NOTICE_OLD_MS));
    for why in undelivered(seen.state, lately) {
        findings.push(Finding::new(why.subject, FindingVerdict::Warning, why.code, why.text, why.remedy));
    }
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.verdict));
    DoctorView { stamp: seen.stamp, findings, unseen }
}

/// What preflight says against a rollout, and what stands around the members.
fn cluster(
    seen: &DoctorFacts<'_>,
    spec: &ClusterSpec,
    findings: &mut Vec<Finding>,
    unseen: &mut Vec<String>,
) {
    let mut looks = seen.looks.clone();
    // Who was not asked is unseen, not wrong.
    for name in
        spec.members.keys().chain(spec.witnesses.keys()).filter(|name| !seen.looks.contains_key(*name))
    {
        if seen.state.nodes.contains_key(name) {
            unseen.push(format!("{name}: its agent was not asked"));
            looks.insert(name.clone(), Err(String::new()));
        }
    }
    let silent: BTreeSet<String> =
        looks.keys().filter(|name| !seen.looks.contains_key(*name)).map(ToString::to_string).collect();
    let mut told = super::findings(seen.state, spec, &looks, seen.asked.1);
    let nobody = seen.looks.values().all(Result::is_err);
    told.retain(|finding| {
        let database = spec.databases.keys().any(|name| name.as_str() == finding.subject);
        finding.verdict != FindingVerdict::Good
            && finding.subject != "rollout"
            && !silent.contains(&finding.subject)
            && !(nobody && database)
    });
    let is_database = |subject: &str| spec.databases.keys().any(|name| name.as_str() == subject);
    let unknown = told.extract_if(.., |found| {
        (found.verdict, found.code.as_str()) == (FindingVerdict::Warning, code::NO_ANSWER)
            && is_database(&found.subject)
    });
    unseen
        .extend(unknown.map(|found| format!("database {}: unknown clients; {}", found.subject, found.text)));
    findings.extend(failover::reverted(seen.state, spec, seen.looks));
    findings.append(&mut told);
    if nobody {
        for name in spec.databases.keys() {
            unseen.push(format!("database {name}: no reachable agent could check it"));
        }
        for name in spec.balancers.keys() {
            unseen.push(format!("balancer {name}: no reachable agent could check it"));
        }
    } else {
        findings.extend(balancers::out(seen.state, spec, seen.looks));
        unseen.extend(spec.balancers.keys().filter_map(|name| {
            Some(format!("balancer {name}: {}", balancers::balancer_states(seen.looks, name).err()?))
        }));
        unseen.extend(spec.databases.keys().filter_map(|name| match foreign_locks(seen.looks, name) {
            Some(read) => Some(format!("database {name}: locks and sessions: {}", read.err()?)),
            None => Some(format!("database {name}: locks and sessions; no reachable agent checks it")),
        }));
        unseen.extend(spec.databases.keys().filter_map(|name| {
            let why = failover::servers(seen.looks, name)?.as_ref().err()?;
            Some(format!("database {name}: standbys and fencing table: {why}"))
        }));
    }
}

/// Whether anything can be decided, and how much may still be lost.
fn group(seen: &DoctorFacts<'_>, findings: &mut Vec<Finding>, unseen: &mut Vec<String>) {
    if seen.state.group.is_none() {
        let text = "this agent has not joined a cluster";
        findings.push(Finding::new(
            "group",
            FindingVerdict::Blocked,
            "LK3001",
            text,
            "lockkeeper init, or lockkeeper join with a token",
        ));
        return;
    }
    let answer = |name: &&MemberName| seen.looks.get(*name).is_some_and(Result::is_ok);
    let (votes, answering) = (seen.voters.len(), seen.voters.iter().filter(answer).count());
    let silent: Vec<&str> = seen.voters.iter().filter(|name| !answer(name)).map(MemberName::as_str).collect();
    if seen.looks.is_empty() {
        unseen.push("group: whether there is a quorum".to_owned());
        return;
    }
    let start = format!("systemctl start lockkeeper on {}", silent.join(", "));
    if seen.stamp.stale {
        let text =
            format!("no quorum: {answering} of {votes} voters answer; no rollout can start or continue");
        let remedy = format!(
            "{start}; to revert temporary changes by hand: lockkeeper emergency show; if the hosts are gone for good: lockkeeper recover"
        );
        findings.push(Finding::new("group", FindingVerdict::Blocked, "LK3101", text, remedy));
    } else if !silent.is_empty() && answering <= votes / 2 + 1 {
        let text = format!("{answering} of {votes} voters answer: one more failure loses the quorum");
        findings.push(Finding::new("group", FindingVerdict::Warning, "LK1312", text, start));
    }
}

/// A rollout that a person must look after, and temporary changes that stay unreverted for long.
fn under_way(rollout: &Rollout, now: LogTime, findings: &mut Vec<Finding>) {
    let subject = format!("rollout {}", rollout.id);
    let remedy = "lockkeeper status --why";
    match rollout.status() {
        Status::Halted { cause, .. } => {
            let text = "it has halted; drained members stay drained and locked databases stay locked";
            findings.push(Finding::new(subject, FindingVerdict::Blocked, cause.code(), text, remedy));
        }
        Status::Paused(Decision { by, reason, .. }) => {
            let text = format!("{by} paused it: {reason}");
            let end = if rollout.no_return().is_none() {
                "lockkeeper resume, or lockkeeper abort"
            } else {
                "lockkeeper resume"
            };
            findings.push(Finding::new(subject, FindingVerdict::Warning, Word::Paused, text, end));
        }
        Status::Running
        | Status::Aborting
        | Status::Restoring
        | Status::Completed { .. }
        | Status::Aborted { .. }
        | Status::Restored { .. } => {}
    }
    for (id, record) in &rollout.steps {
        if let crate::rollout::StepPhase::Assigned { blocked: Some(report), .. } = &record.phase
            && !report.remedy.is_empty()
        {
            findings.push(Finding::new(
                format!("step {id}"),
                FindingVerdict::Blocked,
                &report.code,
                &report.text,
                &report.remedy,
            ));
        }
    }
    for (key, change) in rollout.changes_to_revert() {
        let age = now.0.saturating_sub(change.since.0);
        if age >= CHANGE_OLD_MS {
            let text = format!(
                "changed {} min ago by step {} and not reverted; it was {:?}",
                age / 60_000,
                change.step,
                change.captured
            );
            let remedy = format!(
                "{remedy} shows how to revert it; by hand: lockkeeper emergency show; to keep it: lockkeeper changes accept {} --reason R",
                key.0
            );
            findings.push(Finding::new(
                key.0.clone(),
                FindingVerdict::Warning,
                Word::NotReverted,
                text,
                remedy,
            ));
        }
    }
}

#[cfg(test)]
mod tests;
