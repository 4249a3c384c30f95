//! Whether a database or a balancer could explain the errors that users get after an upgrade.

use super::{Looks, questions};
use crate::{
    cluster::ClusterSpec,
    ids::MemberName,
    observe::{FactsQuery, HostFacts, ServerFacts},
    profile::Profile,
    rollout::{Rollout, Status},
    time::LogTime,
};

/// What `member` is asked: the databases and balancers of which it is an executor.
pub fn query(spec: &ClusterSpec, profile: &Profile, member: &MemberName) -> Result<FactsQuery, String> {
    let databases = questions::query(spec, profile, member, None)?.databases;
    let mut balancers = spec.balancers.clone();
    balancers.retain(|_, balancer| questions::is_executor(spec, &balancer.executors, member));
    // The primary is reported only with the locks.
    Ok(FactsQuery { locks: !databases.is_empty(), databases, balancers, ..FactsQuery::default() })
}

/// The first thing in the answers to [`query`] that is wrong or unknown.
pub fn trouble(rollout: &Rollout, looks: &Looks, now: LogTime) -> Option<String> {
    let Status::Completed { at } = rollout.status() else {
        return Some("the upgrade has not completed".to_owned());
    };
    // The application's connections may stay broken after that.
    let has_restarted =
        |servers: &ServerFacts| servers.uptime.is_some_and(|up| up.0 < now.0.saturating_sub(at.0));
    let mut servers = looks.values().flatten().flat_map(|facts| &facts.servers);
    if let Some((name, _)) = servers.find(|(_, servers)| servers.as_ref().is_ok_and(has_restarted)) {
        return Some(format!("database {name} has restarted since the upgrade"));
    }
    let told = looks.iter().find_map(|(host, look)| match look {
        Ok(facts) => seen_by(rollout, host, facts),
        Err(_) => Some(format!("{host} does not answer")),
    });
    let (targets, answers) = (&rollout.plan.targets, || looks.values().flatten());
    let databases =
        targets.databases.keys().filter(|name| !answers().any(|facts| facts.databases.contains_key(*name)));
    let balancers =
        targets.balancers.keys().filter(|name| !answers().any(|facts| facts.balancers.contains_key(*name)));
    let mut unseen = databases.map(ToString::to_string).chain(balancers.map(ToString::to_string));
    told.or_else(|| unseen.next().map(|name| format!("no agent has checked {name}")))
}

fn seen_by(rollout: &Rollout, host: &MemberName, facts: &HostFacts) -> Option<String> {
    if let Some(late) = facts.late.first() {
        return Some(format!("{host} is still checking {late}"));
    }
    let is_unread = |name| facts.servers.get(name).is_some_and(Result::is_err);
    if let Some((name, _)) = facts.databases.iter().find(|&(name, seen)| seen.is_err() || is_unread(name)) {
        return Some(format!("database {name} could not be read from {host}"));
    }
    let failover = facts.servers.iter().find_map(|(name, servers)| {
        let now = servers.as_ref().ok()?.replication.as_ref()?;
        let then = rollout.databases.get(name)?.seen.as_ref()?;
        ((&now.primary, now.timeline) != (&then.primary, then.timeline))
            .then(|| format!("database {name} has failed over since the upgrade"))
    });
    failover.or_else(|| {
        facts.balancers.iter().find_map(|(name, servers)| {
            let Ok(servers) = servers else {
                return Some(format!("balancer {name} could not be read from {host}"));
            };
            let (member, _) =
                servers.iter().find(|(member, state)| *state != "ready" && !rollout.excluded.has(member))?;
            Some(format!("{member} is out of service at balancer {name}"))
        })
    })
}
