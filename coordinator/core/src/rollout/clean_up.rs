//! The clean-up: a plan of its own that removes what earlier rollouts left behind.
//!
//! [`super::left`] knows what there is. Whoever approves such a plan accepts the outcome of the last rollout.

use super::{
    Cause,
    backup_jobs::DUMPED_FEATURE,
    left::{Inventory, LEFT_FEATURE, Location, Made},
    rollback::Method,
    state::{Config, GroupIdentity, State, Status, StepPhase},
};
use crate::{
    cluster::OnUpgraderLoss,
    fault::{Fault, FaultCode, Report},
    ids::{DatabaseName, MemberName, PlanHash, StepId},
    plan::{
        self, Action, ActionKind, BoundFacts, BoundMember, Phase, Plan, PlanPolicy, PlanReport, Step,
        Strategy, Target, Targets, Who,
        action::{CleanUp, Leftover},
        planner,
    },
    profile::Profile,
    spec::failed_name,
    time::LogTime,
    version::Version,
    wording,
};
use std::collections::{BTreeMap, BTreeSet};

/// The release that all members have since the last rollout, or why that is not known.
pub(super) fn release_in_use(state: &State) -> Result<&Version, Cause> {
    let after_any = state.floor() >= LEFT_FEATURE;
    let last = state.history.iter().rfind(|rollout| !rollout.plan.is_clean_up());
    let last = last.or(state.history.back().filter(|_| after_any)).ok_or(Cause::NoRollout)?;
    let plan = &last.plan;
    let all_went_back = plan.adopt.is_none()
        && plan.bound.members.values().all(|member| member.version == plan.from)
        && (last.rollback_method() != Method::SwitchBack || last.switched().is_empty());
    match last.status() {
        Status::Completed { .. } => Ok(&plan.to),
        _ if after_any && all_went_back => Ok(&plan.from),
        status if after_any => {
            Err(Cause::MixedReleases { rollout: last.id, status: status.word().to_owned() })
        }
        status => Err(Cause::LastNotCompleted { rollout: last.id, status: status.word().to_owned() }),
    }
}

/// The release that a clean-up makes final, if nobody was left behind.
fn accepted(state: &State) -> Result<&Version, Cause> {
    if let Some(rollout) = &state.rollout {
        return Err(Cause::RolloutActive { rollout: rollout.id, status: rollout.status().word().to_owned() });
    }
    if let Some(member) = state.excluded.keys().next() {
        return Err(Cause::MayHaveOldRelease { member: member.clone() });
    }
    release_in_use(state)
}

fn too_early(cause: Cause) -> Report {
    Report::one(
        Fault::new(FaultCode::CleanUpTooEarly, "old releases and backups may still be needed")
            .found(cause.to_string())
            .allowed("no rollout is active, all members have one release, and none is excluded")
            .help("see lockkeeper history and lockkeeper members"),
    )
}

/// What a failed database is called on its server.
fn name_of(state: &State, gone: &CleanUp) -> Option<String> {
    let Leftover::Database { database, set, token, .. } = &gone.holds else { return None };
    failed_name::of(state.config.as_ref()?.spec.databases.get(database)?, set, *token)
}

/// The failed databases that a plan drops.
pub(super) fn dropped_by(state: &State, plan: &Plan) -> BTreeSet<String> {
    let gone = plan.steps.iter().filter_map(|step| match &step.action {
        Action::CleanUp(gone) => name_of(state, gone),
        _ => None,
    });
    gone.collect()
}

/// What may go, with the host that removes it. A failed database that may hold users' writes goes only if it is `named`.
fn leftovers(
    state: &State,
    known: &Inventory,
    accepted: &Version,
    named: &BTreeSet<String>,
) -> Vec<(MemberName, CleanUp)> {
    let keeps_upgrades =
        state.config.as_ref().is_some_and(|config| config.spec.policy.keep_upgrades.is_some());
    // The newer backups have no rows of their own.
    let is_last_with_rows = |at: usize, made: &Made, database: &DatabaseName| {
        let newer = || known.made.iter().skip(at + 1).filter(|newer| newer.is_verified_backup_of(database));
        let is_restored = |made: &Made| made.location == Location::Restored;
        made.verified && !is_restored(made) && newer().next().is_some() && newer().all(is_restored)
    };
    let may_go = |at, made: &Made| match &made.gone.holds {
        Leftover::Release { version } => version != accepted,
        Leftover::Files { .. } => made.old,
        Leftover::Backup { database, .. } => {
            (made.old && !is_last_with_rows(at, made, database)) || (known.is_complete && !made.verified)
        }
        Leftover::UnfinishedBackup { .. } => true,
        Leftover::Database { .. } => match name_of(state, &made.gone) {
            Some(name) if named.contains(&name) => keeps_upgrades || state.floor() >= DUMPED_FEATURE,
            // Released cluster files rely on a clean-up that drops no database.
            Some(_) => keeps_upgrades && !made.may_hold_writes(),
            None => false,
        },
    };
    let gone = known.removable(state, may_go).into_iter();
    let mut gone: Vec<_> = gone.map(|made| (made.member.clone(), made.gone.clone())).collect();
    gone.sort_by(|(a, one), (b, other)| (&one.directory, a).cmp(&(&other.directory, b)));
    gone
}

/// What rollouts left and this clean-up does not remove.
fn stays(state: &State, known: &Inventory, gone: &[(MemberName, CleanUp)]) -> Vec<Fault> {
    let failed = |database, id, help: String| {
        let text = format!("the failed copy of {database} that rollout {id} renamed is kept");
        Fault::new(FaultCode::CleanUpLeaves, text).help(help)
    };
    let by_hand = "drop it by hand when it is no longer needed";
    let (mut faults, mut unfinished) = (Vec::new(), BTreeSet::new());
    for made in known.made.iter().filter(|made| gone.iter().all(|(_, gone)| *gone != made.gone)) {
        if let Leftover::Database { database, rollout, .. } = &made.gone.holds {
            let risk =
                if made.may_hold_writes() { "it may hold the only copy of users' writes; " } else { "" };
            let how = name_of(state, &made.gone).map_or(by_hand.to_owned(), |name| {
                format!("to drop it: lockkeeper plan --clean-up --drop {}", wording::command(&[name]))
            });
            faults.push(failed(database, *rollout, format!("{risk}{how}")));
        }
    }
    for rollout in &state.history {
        let is_known = |database| {
            let spec = rollout.plan.targets.databases.get(database);
            known.is_complete && spec.is_some_and(|spec| spec.engine.capabilities().drops_failed_database)
        };
        for step in rollout.plan.every_step() {
            let Some(StepPhase::Done { evidence, .. }) = rollout.phase(step.id) else { continue };
            match &step.action {
                Action::RestoreDatabase(restored) if !is_known(&restored.database) => {
                    faults.push(failed(
                        &restored.database,
                        rollout.id,
                        format!("{by_hand}; {}", evidence.lines().last().unwrap_or_default()),
                    ));
                }
                Action::CopyFiles(copy) if copy.ahead => unfinished.extend([&copy.to]),
                Action::CopyFiles(copy) => unfinished.retain(|place| **place != copy.to),
                _ => {}
            }
        }
    }
    for place in unfinished {
        let text = format!("the files copied in advance for {place} are kept");
        let help = "remove the hidden directory *.lockkeeper-copying beside it by hand";
        faults.push(Fault::new(FaultCode::CleanUpLeaves, text).help(help));
    }
    faults
}

/// Makes the plan, or says why nothing may go. "Nothing to do" is a warning alone. It also drops the failed databases that are `named`.
pub fn make(
    state: &State,
    group: &GroupIdentity,
    config: &Config,
    profile: &Profile,
    at: LogTime,
    named: &BTreeSet<String>,
) -> Result<(Plan, PlanReport), Report> {
    let known = Inventory::of(state);
    let accepted = accepted(state).map_err(too_early)?;
    let gone = leftovers(state, &known, accepted, named);
    if let Some(unknown) =
        named.iter().find(|name| gone.iter().all(|(_, gone)| name_of(state, gone).as_ref() != Some(name)))
    {
        let kept = Vec::from_iter(known.made.iter().filter_map(|made| name_of(state, &made.gone)));
        let kept = if kept.is_empty() { "none is kept".to_owned() } else { kept.join(", ") };
        let fault =
            Fault::new(FaultCode::CleanUpTooEarly, "--drop names no failed database that can be dropped");
        return Err(Report::one(
            fault.found(unknown.clone()).allowed(kept).help("lockkeeper plan --clean-up lists the kept ones"),
        ));
    }
    let stays = stays(state, &known, &gone);
    if gone.is_empty() {
        let text = "nothing to do: earlier rollouts left nothing that can be removed";
        let mut faults = stays;
        faults.push(Fault::new(FaultCode::NothingToDo, text));
        return Err(Report::new(faults, String::new()));
    }
    let can = |member: &MemberName| {
        state.nodes.get(member).is_some_and(|node| node.actions.contains(&ActionKind::CleanUp))
    };
    let unable: BTreeSet<&MemberName> =
        gone.iter().map(|(member, _)| member).filter(|member| !can(member)).collect();
    if !unable.is_empty() {
        let fault = |member: &&MemberName| {
            Fault::new(FaultCode::ActionNotAnnounced, format!("{member}'s agent cannot remove anything"))
                .help("allow clean-up in [policy] of its agent.toml, or update it to this version")
        };
        return Err(Report::new(unable.iter().map(fault).collect(), String::new()));
    }
    let members = config.spec.members.keys().filter_map(|member| {
        let incarnation = state.nodes.get(member)?.incarnation;
        // It is compared with what runs before the plan is applied.
        let version = accepted.clone();
        Some((member.clone(), BoundMember { incarnation, version, release: String::new() }))
    });
    // A failed database, and a set that its server or a backup tool keeps, are removed there.
    let copies = |plan: &Plan, name| {
        plan.targets.databases.get(name).is_some_and(|spec| !spec.backup_method.is_dump())
    };
    let copied = |name| known.is_complete || state.history.iter().any(|rollout| copies(&rollout.plan, name));
    let copied = config.spec.databases.iter().filter(|(name, _)| copied(*name));
    let copied = copied.map(|(name, database)| (name.clone(), database.clone())).collect();
    let policy = &config.spec.policy;
    let mut plan = Plan {
        format: planner::FORMAT,
        hash: PlanHash(String::new()),
        parent: None,
        cluster: config.spec.cluster.clone(),
        strategy: Strategy::Rolling,
        from: accepted.clone(),
        to: accepted.clone(),
        adopt: None,
        hops: Vec::new(),
        bound: BoundFacts {
            accounts: Default::default(),
            disabled: BTreeMap::new(),
            cluster_id: group.cluster.clone(),
            cluster_version: config.version,
            cluster_digest: config.digest.0.clone(),
            profile: profile.name.clone(),
            profile_digest: profile.digest.0.clone(),
            members: members.collect(),
            databases: BTreeMap::new(),
            out: BTreeMap::new(),
            excluded: BTreeSet::new(),
            rehearsed: None,
        },
        observed: at,
        targets: Targets {
            balancers: BTreeMap::new(),
            databases: copied,
            members: config.spec.agents().map(|(name, spec)| (name.clone(), spec.host.clone())).collect(),
        },
        policy: PlanPolicy {
            on_upgrader_loss: OnUpgraderLoss::Halt,
            lost_after: policy.lost_after,
            max_failures: policy.max_failures,
            // The approval is the acceptance, so there is always one.
            approvals: policy.approvals.max(1),
            four_eyes: policy.four_eyes,
            capacity_floor: None,
            window: None,
            exclude_floor: None,
            end_old_processes: None,
            on_failure: crate::spec::OnFailure::Halt,
            longest_outage: None,
            exempt_tables: BTreeMap::new(),
            discards_writes: Default::default(),
            prefer_rolling: false,
            settle_in_service: false,
            keep_upgrades: None,
            upgraders: BTreeMap::new(),
            executors: Vec::new(),
        },
        steps: (1..).zip(gone).map(|(id, (member, gone))| step(StepId(id), member, gone)).collect(),
        undo: Vec::new(),
        restore: Vec::new(),
    };
    plan.hash = plan::hash(&plan);
    let report = PlanReport::new(&plan, Some(&config.spec.voter_names()), stays);
    Ok((plan, report))
}

/// One directory on one host; they wait for nothing.
fn step(id: StepId, member: MemberName, gone: CleanUp) -> Step {
    let (deadline, estimate) = ActionKind::CleanUp.properties().limits;
    Step {
        id,
        // So that people read every directory on a line of its own.
        stage: gone.directory.clone(),
        phase: Phase::Before,
        action: Action::CleanUp(gone),
        target: Target::Member(member.clone()),
        who: Who::Member(member),
        after: Vec::new(),
        after_all: None,
        after_any: Vec::new(),
        serial: None,
        grant: None,
        irreversible: false,
        makes_change: None,
        settles: None,
        while_changed: None,
        ends_stay: false,
        deadline,
        estimate,
        facts: Vec::new(),
        undo: "none".to_owned(),
        about: String::new(),
    }
}

/// Whether all that a plan would remove may still go, by this log; else why not. Part of what applying an entry means, so all
/// builds of a group must agree on it: a change of [`leftovers`] needs a feature of its own.
pub(super) fn check(state: &State, plan: &Plan) -> Result<(), Cause> {
    if !plan.is_clean_up() {
        return Ok(());
    }

    let gone = leftovers(state, &Inventory::of(state), accepted(state)?, &dropped_by(state, plan));
    for step in plan.every_step() {
        let named = |(member, gone): &(MemberName, CleanUp)| {
            step.who == Who::Member(member.clone()) && step.action == Action::CleanUp(gone.clone())
        };
        if !gone.iter().any(named) {
            return Err(Cause::NotLeftBehind { step: step.id });
        }
    }
    Ok(())
}
