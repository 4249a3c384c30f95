//! Adoption: a plan for a cluster that somebody began to upgrade by hand.
//!
//! The database is there already, so there is no migration attempt, no backup and no restore: the point of no return
//! lies behind us. Members at the new version are checked and admitted. Those at the old one do not fit the schema:
//! they are taken out and stopped before anything else is relied on, and neither this plan nor its rollback ever starts
//! the old release.
//!
//! A schema that is not finished is not adopted: nobody here knows how far its upgrade came.

use super::{
    action::{ActionKind, SchemaProbe},
    build::Build,
    observed::{PlanInput, SERVES, Servers},
    rolling,
};
use crate::{
    fault::{Fault, FaultCode, Report},
    ids::{DatabaseName, MemberName},
    profile::{
        model::{On, Stage, StepTemplate, Wait, With},
        proof::ProbeTemplate,
    },
    step::fingerprint::is_fingerprint,
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// What a plan takes over from whoever began by hand.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Adoption {
    /// What every database reads, and how it is asked again: its upgrade is finished, so there is no other.
    pub finished: BTreeMap<DatabaseName, SchemaProbe>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum For {
    All,
    New,
    Old,
}

pub(super) fn new_members(input: &PlanInput<'_>) -> BTreeSet<MemberName> {
    let has = |m: &&MemberName| {
        input.observed.members.get(*m).and_then(|seen| seen.version.as_ref()) == Some(input.to)
    };
    input.cluster.members.keys().filter(has).cloned().collect()
}

/// Servers that were found out of their balancers. The rollout did not take them out, so it records and reverts nothing for them.
pub(super) fn found_out(input: &PlanInput<'_>) -> Servers {
    if input.adopt { servers_out(input) } else { Servers::new() }
}

/// Members' servers that do not take traffic, with their states.
pub(super) fn servers_out(input: &PlanInput<'_>) -> Servers {
    let out = |servers: &BTreeMap<MemberName, String>| -> BTreeMap<MemberName, String> {
        let ours = |member| input.cluster.members.contains_key(member);
        let out = servers.iter().filter(|(member, state)| *state != SERVES && ours(member));
        out.map(|(member, state)| (member.clone(), state.clone())).collect()
    };
    let balancers = input.observed.balancers.iter().map(|(name, servers)| (name.clone(), out(servers)));
    balancers.filter(|(_, servers)| !servers.is_empty()).collect()
}

/// The schema that the last rollout left with the target version, for the adoption of members that it went without.
pub(super) fn proven_schema(input: &PlanInput<'_>, database: &DatabaseName) -> Option<String> {
    let proven =
        input.observed.proven.as_ref().filter(|proven| input.adopt && proven.version == *input.to)?;
    let (left, seen) = (proven.schemas.get(database)?, &input.observed.databases.get(database)?.schema);
    // A catalog changes in ordinary operation. The members that still have the version pass a health check on it before
    // anything else.
    let may_drift = is_fingerprint(left) && is_fingerprint(seen) && !new_members(input).is_empty();
    Some(if may_drift { seen } else { left }.clone())
}

/// What is adopted, or why nothing can be.
pub(super) fn adoption(input: &PlanInput<'_>, from: &Version) -> Result<Adoption, Report> {
    let mut faults = Vec::new();
    let mut finished = BTreeMap::new();
    for database in input.cluster.databases.keys() {
        let probe = match Build::new(input, from, input.to, None).finished(database) {
            Ok(probe) => probe,
            Err(unfilled) => {
                let text = format!("cannot build the schema query of {database}: {unfilled}");
                faults
                    .push(Fault::new(FaultCode::Unfilled, text).help("see [parameters] of the cluster file"));
                continue;
            }
        };
        let Some(seen) = input.observed.databases.get(database) else { continue };
        if !probe.knows_after() {
            faults.push(unjudged(database));
        } else if seen.schema.trim() != probe.after {
            faults.push(touched(input, database, &seen.schema, &probe.after));
        } else if let Some(left) = left_over(input, from, database, &probe.after) {
            faults.push(left);
        } else {
            finished.insert(database.clone(), probe);
        }
    }
    if faults.is_empty() {
        return Ok(Adoption { finished });
    }
    Err(Report::new(faults, String::new()))
}

fn unjudged(database: &DatabaseName) -> Fault {
    Fault::new(
        FaultCode::AdoptUnjudged,
        format!("cannot determine whether the migration of {database} is complete"),
    )
    .found("the profile does not give the schema version after the migration")
    .help(
        "set schema.query and schema.after in [parameters], apply the cluster file, then plan --adopt again",
    )
}

fn touched(input: &PlanInput<'_>, database: &DatabaseName, reads: &str, after: &str) -> Fault {
    let to = input.to;
    let help = if new_members(input).is_empty() {
        format!(
            "if the migration of {database} never began: lockkeeper plan --to {to}, without --adopt; if it failed half-way: restore the backup taken before it, then plan without --adopt"
        )
    } else {
        format!(
            "finish the migration of {database} by the vendor's guide, then plan --adopt; or roll back by hand: restore the backup taken before it, return every member to its old release, then lockkeeper plan --to {to}"
        )
    };
    Fault::new(
        FaultCode::AdoptTouched,
        format!("the migration of {database} is not complete, so it cannot be adopted"),
    )
    .found(format!("schema version {reads:?}"))
    .allowed(format!("{after:?}, the schema version of {to}"))
    .help(help)
}

/// Refuses a value that is true already of the version that the members have: it says nothing of the new one. An adoption would
/// start that on a database that nobody upgraded or backed up.
fn left_over(input: &PlanInput<'_>, from: &Version, database: &DatabaseName, after: &str) -> Option<Fault> {
    let to = input.to;
    let proven = input.observed.proven.as_ref().filter(|proven| proven.version == *from && from != to)?;
    let with_it = proven.schemas.get(database).is_some_and(|schema| schema == after);
    if !with_it || rolling::same_schema(input, from).is_ok() {
        return None;
    }
    let fault = Fault::new(
        FaultCode::SchemaLeftOver,
        format!(
            "schema.after is that of {from}: the schema version of {database} after the upgrade is unknown"
        ),
    );
    Some(
        fault
            .found(format!("{after:?}, which the last rollout verified for {from}"))
            .allowed(format!("the schema version after the migration to {to}"))
            .help(
                "correct schema.after in [parameters], apply the cluster file, then plan again; if both versions use the same schema, list them together in schema.same (profile generic) or upgrade_paths.same_schema",
            ),
    )
}

/// Refuses an ordinary plan for a database that is upgraded already: it would upgrade it twice.
pub(super) fn check_unfinished(input: &PlanInput<'_>, from: &Version) -> Result<(), Report> {
    let reads = |database: &DatabaseName| {
        let probe = Build::new(input, from, input.to, None).finished(database).ok()?;
        let seen = input.observed.databases.get(database)?;
        (!probe.after.is_empty() && seen.schema.trim() == probe.after).then_some(probe.after)
    };
    let faults: Vec<Fault> = input
        .cluster
        .databases
        .keys()
        .filter_map(|database| Some((database, reads(database)?)))
        .map(|(database, after)| {
            left_over(input, from, database, &after)
                .unwrap_or_else(|| upgraded(input, from, database, &after))
        })
        .collect();
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

fn upgraded(input: &PlanInput<'_>, from: &Version, database: &DatabaseName, after: &str) -> Fault {
    let to = input.to;
    Fault::new(FaultCode::SchemaFinished, format!("{database} already has the new schema, but no member has the new release"))
        .found(format!("schema version {after:?}, which belongs to {to}; members have {from}"))
        .help(format!(
            "if schema.after is left over from the last upgrade, correct it. If it is right: lockkeeper plan --to {to} --adopt upgrades only the members (also use this when the new version needs no migration)"
        ))
}

/// The way forward: the profile's own stages for the members at the old version, without what belongs to an upgrade
/// of the database, and around them what an adoption rests on.
pub(super) fn stages(input: &PlanInput<'_>) -> Vec<(For, Stage)> {
    let profile = input.profile;
    let new = new_members(input);
    let some_old = new.len() < input.cluster.members.len();
    let has_database = !input.cluster.databases.is_empty();
    // Members that fit the schema serve meanwhile, and a lockout would cut them off. If there are none, it costs nothing.
    let locks_out = new.is_empty();
    let check_stage = |name: &str| {
        (
            For::All,
            Stage::new(name, Wait::All, vec![StepTemplate::new(ActionKind::CheckSchema, On::Database)]),
        )
    };
    let mut all = Vec::new();
    if has_database {
        all.push(check_stage("judge"));
    }
    if !new.is_empty() {
        all.push((For::New, Stage::new("prove the new ones", Wait::All, proofs(input))));
    }
    if !some_old {
        all.push((For::New, Stage::new("admit the new ones", Wait::Own, of(input, ActionKind::Admit))));
        return all;
    }
    let mut relied = false;
    let mut reopened = !locks_out;
    let mut stopped = false;
    for stage in &profile.stages {
        // Settings are left as whoever began left them. In front of a schema that is not its own, an old release need not
        // answer until it is stopped.
        let own = stage.steps.iter().filter(|s| s.on == On::Each && !s.kind.is_about_setting());
        let steps: Vec<StepTemplate> = own.filter(|s| stopped || !wants_answer(s)).map(one_way).collect();
        stopped |= steps.iter().any(|s| s.kind == ActionKind::StopService);
        if steps.is_empty() {
            continue;
        }
        let has = |kind: ActionKind| steps.iter().any(|s| s.kind == kind);
        // From here on what is done rests on the finished schema.
        if !relied && (has(ActionKind::SwitchRelease) || has(ActionKind::StartService)) {
            relied = true;
            if locks_out {
                let mut lockout_steps = of(input, ActionKind::ProveNoWriters);
                lockout_steps.extend(of(input, ActionKind::LockOut));
                all.push((For::All, Stage::new("shut the door", Wait::All, lockout_steps)));
            }
            if has_database {
                all.push(check_stage("judge again"));
            }
            if !locks_out {
                let admit = of(input, ActionKind::Admit);
                all.push((For::New, Stage::new("admit the new ones", Wait::All, admit)));
            }
        }
        let mut wait = stage.wait;
        if !reopened && has(ActionKind::StartService) {
            reopened = true;
            // No member starts during the lockout, whatever the profile's stages wait for.
            wait = Wait::All;
            all.push((For::All, Stage::new("reopen", Wait::All, of(input, ActionKind::Unlock))));
        }
        all.push((For::Old, Stage { steps, wait, first_upgrader: false, together: false, ..stage.clone() }));
    }
    all.retain(|(_, stage)| !stage.steps.is_empty());
    all
}

/// The rollback: a locked database is unlocked. The old release does not fit the schema and stays stopped; that change
/// stays open until a person accepts it.
pub(super) fn undo(input: &PlanInput<'_>) -> Vec<Stage> {
    let opens = |stage: &&Stage| stage.steps.iter().any(|s| s.kind == ActionKind::Unlock);
    let only = |stage: &Stage| {
        let steps = stage.steps.iter().filter(|s| s.kind == ActionKind::Unlock).cloned().collect();
        Stage { steps, ..stage.clone() }
    };
    if !new_members(input).is_empty() {
        return Vec::new();
    }
    input.profile.undo.iter().filter(opens).map(only).collect()
}

/// Health checks of members that run the new version already: those that a start would need, and the profile's own.
/// Not those between stop and start: they hold only for a stopped member, such as that its port is free.
fn proofs(input: &PlanInput<'_>) -> Vec<StepTemplate> {
    let steps = input.profile.stages.iter().flat_map(|stage| &stage.steps).filter(|s| s.on == On::Each);
    let mut stopped = false;
    steps
        .filter(|s| {
            stopped = s.kind == ActionKind::StopService || (stopped && s.kind != ActionKind::StartService);
            !stopped && matches!(s.kind, ActionKind::StartService | ActionKind::Prove) && s.prove.is_some()
        })
        .map(|s| StepTemplate {
            kind: ActionKind::Prove,
            with: With::Nothing,
            undo: String::new(),
            hard: s.hard.clone().or_else(|| s.prove.as_ref().map(|p| p.within.clone())),
            estimate: None,
            ..s.clone()
        })
        .collect()
}

/// Whether it is a check that needs a running application.
fn wants_answer(step: &StepTemplate) -> bool {
    let mut probes = step.prove.iter().flat_map(|proof| &proof.probes);
    let asks =
        |probe: &ProbeTemplate| matches!(probe, ProbeTemplate::Http { .. } | ProbeTemplate::Tcp { .. });
    step.kind == ActionKind::Prove && probes.any(|probe| asks(&probe.what))
}

/// A step that no rollback of an adoption undoes.
fn one_way(step: &StepTemplate) -> StepTemplate {
    let undo = match step.kind {
        ActionKind::StageRelease => step.undo.clone(),
        ActionKind::Drain | ActionKind::StopService => "none".to_owned(),
        _ => String::new(),
    };
    StepTemplate { undo, ..step.clone() }
}

fn of(input: &PlanInput<'_>, kind: ActionKind) -> Vec<StepTemplate> {
    let undone = |step: &StepTemplate| if kind == ActionKind::LockOut { step.clone() } else { one_way(step) };
    input.profile.steps_of(kind).map(undone).collect()
}
