//! A database's standbys, and what a failover has taken back of a rollout that has ended.

use super::{
    Finding,
    FindingVerdict::{Blocked, Warning},
    Looks, code,
};
use crate::{
    cluster::{ClusterSpec, Engine},
    ids::DatabaseName,
    observe::{LockoutFacts, ServerFacts, Standby},
    plan::{Action, ChangeKey, trial::size},
    rollout::{Rollout, State, Status, StepPhase, rollback, state::RevertState},
    version::Version,
};

/// One good answer tells, since all agents ask the same primary.
pub(super) fn servers<'a>(looks: &'a Looks, name: &DatabaseName) -> Option<&'a Result<ServerFacts, String>> {
    looks.values().flatten().filter_map(|facts| facts.servers.get(name)).min_by_key(|seen| seen.is_err())
}

/// The servers and their lag in one line, and each standby that an upgrade would wait for in vain.
pub(super) fn topology(name: &DatabaseName, engine: Engine, looks: &Looks) -> Vec<Finding> {
    let seen = match servers(looks, name) {
        Some(Ok(ServerFacts { replication: Some(seen), .. })) if !seen.standbys.is_empty() => seen,
        _ => return Vec::new(),
    };
    let describe = |standby: &Standby| {
        let lag = match standby.position.map(|position| seen.position.saturating_sub(position)) {
            None => "not connected".to_owned(),
            Some(0) => "up to date".to_owned(),
            Some(bytes) if engine == Engine::Postgres => format!("{} behind", size(bytes)),
            Some(transactions) => format!("{transactions} transactions behind"),
        };
        format!("; {} {} is {lag}", if standby.promotable { "standby" } else { "replica" }, standby.name)
    };
    let timeline = if seen.timeline > 0 { format!(" on timeline {}", seen.timeline) } else { String::new() };
    let text = format!(
        "primary {}{timeline}{}",
        seen.primary,
        seen.standbys.iter().map(describe).collect::<String>()
    );
    let mut all = vec![Finding { code: code::TOPOLOGY.to_owned(), ..Finding::passed(name.as_str(), text) }];
    for standby in seen.standbys.iter().filter(|standby| standby.promotable && standby.position.is_none()) {
        let text = format!(
            "standby {} is not replicating; an upgrade would wait for it during the outage",
            standby.name
        );
        let remedy =
            "start it; if it is gone for good, drop its replication slot and remove it from instances";
        all.push(Finding::new(name.as_str(), Warning, code::STANDBY_AWAY, text, remedy));
    }
    all
}

/// What is not as the last rollout left it, in the order in which it is repaired.
pub(super) fn reverted(state: &State, spec: &ClusterSpec, looks: &Looks) -> Vec<Finding> {
    // An active rollout deals with a failover itself.
    let names = spec.databases.keys().filter(|_| state.rollout.is_none());
    names.filter_map(|name| reverted_in(state, name, looks)).flatten().collect()
}

fn reverted_in(state: &State, name: &DatabaseName, looks: &Looks) -> Option<Vec<Finding>> {
    let (group, key) = (state.group.as_ref()?, ChangeKey(format!("{name}/door")));
    let (rollout, change) = state
        .history
        .iter()
        .rev()
        .find_map(|rollout| Some((rollout, rollout.temporary_changes.get(&key)?)))?;
    // Otherwise a person has taken the database over.
    if !matches!(change.state, RevertState::Restored { .. }) {
        return None;
    }
    // A higher token belongs to a rollout that this copy of the log does not have.
    let is_known = |lockout: &&LockoutFacts| {
        lockout.group == group.cluster
            && (lockout.token.generation, lockout.token.index) <= (rollout.generation, state.applied)
    };
    let lockout = servers(looks, name).and_then(|seen| seen.as_ref().ok()?.lockouts.iter().find(is_known));
    let ended = format!("rollout {} is {}, but", rollout.id, rollout.status().word());
    let finding = |code: &str, text: String, remedy: &str| {
        Finding::new(name.as_str(), Blocked, code, format!("{ended} {text}"), remedy)
    };
    let mut all: Vec<Finding> = lockout
        .iter()
        .flat_map(|lockout| &lockout.logins)
        .map(|(login, remove)| {
            finding(
                code::LOGIN_LEFT,
                format!("the primary still has the temporary login {login}; remove it first"),
                remove,
            )
        })
        .collect();
    if let Some(what) = missing_change(rollout, name, looks, lockout) {
        let locked = if lockout.is_some() { "; clients are locked out, and must stay so" } else { "" };
        let can_roll_back =
            rollback::candidate(state, None).is_ok_and(|candidate| candidate.id == rollout.id);
        let text = format!("{what}, as after a failover to a lagging standby{locked}");
        all.push(finding(code::CHANGE_LOST, text, if can_roll_back { "lockkeeper rollback" } else { "" }));
    } else if let Some(lockout) = lockout {
        let text =
            "clients are locked out: the primary lacks the unlock, as after a failover to a lagging standby";
        all.push(finding(code::LOCKOUT_LEFT, text.to_owned(), &lockout.unlock));
    }
    Some(all)
}

/// Says so if the primary lacks the migration of a completed rollout, or the restore of one that was rolled back.
fn missing_change(
    rollout: &Rollout,
    name: &DatabaseName,
    looks: &Looks,
    lockout: Option<&LockoutFacts>,
) -> Option<String> {
    let plan = &rollout.plan;
    let before = &plan.bound.databases.get(name)?.schema;
    let after = plan.steps.iter().rev().find_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) if upgrade.database == *name => Some(&upgrade.schema.after),
        _ => None,
    })?;
    let hosts = || looks.values().flatten();
    let schema = hosts().find_map(|facts| Some(facts.databases.get(name)?.as_ref().ok()?.schema.trim()));
    // Whoever changed both release and database by hand has no such mismatch.
    let mismatch = |release: &Version, wrong: &str, right: &str| {
        let is_installed =
            hosts().any(|facts| matches!(&facts.version, Some(Ok(version)) if version == release.as_str()));
        let (wrong, right) = (wrong.trim(), right.trim());
        (is_installed && schema == Some(wrong) && wrong != right && !wrong.is_empty() && !right.is_empty())
            .then(|| format!("the primary has schema {wrong} and release {release} needs {right}"))
    };
    match rollout.status() {
        Status::Completed { .. } => mismatch(&plan.to, before, after).or_else(|| {
            // The version may be written before the migration's last statement.
            (lockout?.ended < Some(rollout.grants.get(name)?.token))
                .then(|| "the primary lacks the end of the migration".to_owned())
        }),
        Status::Restored { .. } => mismatch(&plan.from, after, before).or_else(|| {
            let restored =
                plan.restore.iter().find_map(|step| match (&step.action, rollout.phase(step.id)?) {
                    (Action::RestoreDatabase(restore), StepPhase::Done { token, .. })
                        if restore.database == *name =>
                    {
                        Some(*token)
                    }
                    _ => None,
                })?;
            (lockout?.token < restored).then(|| "the primary lacks the restore of the backup".to_owned())
        }),
        _ => None,
    }
}
