//! The planner: from what was observed to a whole plan. Its top function reads like the runbook.
//!
//! It runs outside the replicated state, so it may improve while members run different builds.

use super::{
    Action, BoundDatabase, BoundFacts, BoundMember, Hop, Plan, PlanPolicy, Step, Strategy, Targets, adopt,
    auto,
    expand::{Expansion, Ways},
    hash,
    limits::STEPS_MAX,
    lockout::LockoutGaps,
    observed::PlanInput,
    report::PlanReport,
    route, safety, stay, trial,
};
use crate::{
    fault::{Fault, FaultCode, Report, Severity},
    ids::{DatabaseName, PlanHash},
    spec::{ClusterSpec, OnUpgraderLoss, Voters},
    version::Version,
};

pub const FORMAT: u32 = 1;

/// Makes the plan that brings the cluster from what was observed to `input.to`, or says everything that stands in
/// its way. "Nothing to do" is [`FaultCode::NothingToDo`], a warning alone.
pub fn plan(input: &PlanInput<'_>) -> Result<(Plan, PlanReport), Report> {
    let left = left(input);
    let input = &PlanInput { cluster: &left, ..*input };
    let (hops, from) = route::route(input)?;
    let adopt = match (input.adopt, input.strategy) {
        (true, _) => Some(adopt::adoption(input, &from)?),
        (false, Strategy::Offline) => {
            adopt::check_unfinished(input, &from)?;
            None
        }
        // It upgrades no database.
        (false, Strategy::Rolling) => None,
    };
    let mut may = safety::who_may(input, &from)?;
    may.warnings.extend(route::unsure(input, &from));
    may.warnings.extend(stay::warning(input));
    may.warnings.extend(super::reboot::warnings(input));
    let Ways { steps, undo, restore, migrated_with } = ways(input, &from, &may)?;
    match super::certificates::untried(input, &steps, &undo) {
        Some(fault) if fault.severity == Severity::Error => return Err(Report::one(fault)),
        warning => may.warnings.extend(warning),
    }
    schema_is_checkable(input, &steps)?;
    has_version(input, &steps)?;
    super::migration::check(input, &steps)?;
    let mut plan = Plan {
        format: FORMAT,
        hash: PlanHash(String::new()),
        parent: input.parent.cloned(),
        cluster: input.cluster.cluster.clone(),
        strategy: input.strategy,
        from,
        to: input.to.clone(),
        adopt,
        hops,
        bound: bound(input),
        observed: input.observed.at,
        targets: targets(input),
        policy: policy(input, &may),
        steps,
        undo,
        restore,
    };
    for (database, first) in migrated_with {
        plan.targets.databases.entry(database).and_modify(|spec| spec.access.migrated_with = Some(first));
    }
    let backups = trial::choose_backups(&mut plan, &input.observed.trials);
    let earlier = match input.timings {
        Some(timings) => {
            timings.put_on(&mut plan)?;
            None
        }
        None => {
            let alike =
                |t: &&super::Timings| (t.strategy, &t.profile) == (plan.strategy, &plan.bound.profile);
            let earlier = input.observed.earlier.iter().find(alike);
            earlier.filter(|timings| timings.remind(&mut plan))
        }
    };
    // A rehearsal is of every step, and of the same data.
    let mut tried =
        if input.timings.is_none() { trial::put_on(&mut plan, &input.observed.trials) } else { Vec::new() };
    trial::expect(
        &mut plan,
        &input.observed.trials,
        input.profile.schema.as_ref().is_some_and(|schema| schema.from_trial),
    );
    if !input.observed.schema_must_change {
        trial::let_unchanged_versions_stay(&mut plan);
    }
    plan.policy.exempt_tables = trial::exempt_tables(&plan, &input.observed.trials, &input.cluster.trial);
    plan.policy.discards_writes = trial::discarding(&plan, &input.observed.trials);
    let timed =
        input.timings.map(|_| auto::Timed::Rehearsal).or_else(|| trial::timed(&plan, &input.observed.trials));
    auto::derive(&mut plan, input.cluster, timed);
    let is_timed_by_trial = !tried.is_empty();
    let wants_limit = input.cluster.policy.auto_outage && !plan.policy.on_failure.is_halt();
    if wants_limit && plan.strategy.stops_all_members() && timed.is_none() {
        tried.push("none has passed, so longest_outage = \"auto\" sets no limit".to_owned());
    }
    plan.hash = hash(&plan);
    may.warnings.extend(LockoutGaps::of(&plan).warnings());
    may.warnings.extend(super::manual::warning(&plan, input.cluster));
    let mut report = PlanReport::new(&plan, Some(&input.cluster.voter_names()), may.warnings);
    (report.tried, report.is_timed_by_trial, report.backups) = (tried, is_timed_by_trial, backups);
    report.rollback =
        super::report::later_writes(&plan, &trial::rollbacks(&plan, &input.observed.trials).collect());
    report.earlier = earlier.map(|timings| format!("{} -> {}", timings.from, timings.to));
    Ok((plan, report))
}

/// The cluster without the members that are excluded: the plan is made as if they were none of it, and a session of
/// theirs is an unknown client's. They go on voting. Whether a balancer holds requests is settled here too.
fn left(input: &PlanInput<'_>) -> ClusterSpec {
    let (excluded, mut left) = (&input.observed.excluded, input.cluster.clone());
    for (name, balancer) in &mut left.balancers {
        *balancer = balancer.with_default_hold(input.observed.can_hold.contains(name));
    }
    if excluded.is_empty() {
        return left;
    }
    left.voters = Voters::List(input.cluster.voter_names());
    left.members.retain(|member, _| !excluded.contains(member));
    for balancer in left.balancers.values_mut() {
        balancer.servers.retain(|member, _| !excluded.contains(member));
    }
    left
}

fn ways(input: &PlanInput<'_>, from: &Version, may: &safety::WhoMay) -> Result<Ways, Report> {
    let mut expansion = Expansion::new(input, from, &may.upgraders);
    expansion.every_way();
    let (ways, mut faults) = expansion.finish();
    if input.strategy.migrates() && !input.adopt && !input.cluster.databases.is_empty() {
        faults.extend(input.profile.doubts());
    }
    let count = ways.steps.len() + ways.undo.len() + ways.restore.len();
    if count > STEPS_MAX {
        faults.push(
            Fault::new(FaultCode::PlanTooLarge, "the plan has too many steps")
                .found(count.to_string())
                .allowed(format!("up to {STEPS_MAX}"))
                .help("split the cluster, or the profile's stages"),
        );
    }
    if faults.iter().any(|f| f.severity == Severity::Error) {
        return Err(Report::new(faults, String::new()));
    }
    Ok(ways)
}

/// The schema's version determines the result of an upgrade, so an empty answer is refused beforehand. Where a rollout goes on
/// by an amended plan, what its database read before is as it is.
fn has_version(input: &PlanInput<'_>, steps: &[Step]) -> Result<(), Report> {
    let reads_nothing = |database: &DatabaseName| {
        input.observed.databases.get(database).is_some_and(|seen| seen.schema.trim().is_empty())
    };
    let faults: Vec<Fault> = steps
        .iter()
        .filter_map(|step| match &step.action {
            Action::UpgradeDatabase(upgrade) if input.parent.is_none() => Some(&upgrade.database),
            _ => None,
        })
        .filter(|database| reads_nothing(database))
        .map(|database| {
            Fault::new(FaultCode::SchemaUnread, format!("the schema of {database} has no version"))
                .found("schema.query returns NULL or an empty string")
                .allowed("one row with one value, which the migration changes")
                .help("fix schema.query, apply the cluster file, then plan again")
        })
        .collect();
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

/// Where the loss of an upgrader is answered by a restore, it must be possible to read that it brought the database back.
fn schema_is_checkable(input: &PlanInput<'_>, steps: &[Step]) -> Result<(), Report> {
    if input.cluster.policy.on_upgrader_loss != OnUpgraderLoss::RestoreAndRegrant {
        return Ok(());
    }
    let blind = steps.iter().filter_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) if upgrade.schema.before.is_empty() => Some(&upgrade.database),
        _ => None,
    });
    let faults: Vec<Fault> = blind
        .map(|database| {
            Fault::new(FaultCode::RegrantUnjudged, format!("a restore of {database} could not be verified"))
                .found("no schema version")
                .help("fix schema.query, or choose another policy.on_upgrader_loss")
        })
        .collect();
    if faults.is_empty() { Ok(()) } else { Err(Report::new(faults, String::new())) }
}

/// What the approval rests on.
fn bound(input: &PlanInput<'_>) -> BoundFacts {
    let observed = input.observed;
    let members = input.cluster.members.keys().filter_map(|name| {
        let seen = observed.members.get(name)?;
        let version = seen.version.clone()?;
        // A release in use may grow caches at any time: no content to rest on.
        let release = seen.release.as_ref().filter(|_| version != *input.to);
        let release = release.map(|digest| digest.0.clone()).unwrap_or_default();
        Some((name.clone(), BoundMember { incarnation: seen.incarnation, version, release }))
    });
    let databases = input.cluster.databases.keys().filter_map(|name| {
        let seen = observed.databases.get(name)?;
        Some((name.clone(), BoundDatabase { identity: seen.identity.clone(), schema: seen.schema.clone() }))
    });
    BoundFacts {
        accounts: Default::default(),
        cluster_id: input.cluster_id.clone(),
        cluster_version: input.cluster_version,
        cluster_digest: input.cluster_digest.0.clone(),
        profile: input.profile.name.clone(),
        profile_digest: input.profile.digest.0.clone(),
        members: members.collect(),
        databases: databases.collect(),
        out: adopt::found_out(input),
        disabled: if input.holds() { adopt::servers_out(input) } else { Default::default() },
        excluded: observed.excluded.clone(),
        rehearsed: None,
    }
}

fn targets(input: &PlanInput<'_>) -> Targets {
    Targets {
        balancers: input.cluster.balancers.clone(),
        databases: input.cluster.databases.clone(),
        members: input.cluster.agents().map(|(name, spec)| (name.clone(), spec.host.clone())).collect(),
    }
}

fn policy(input: &PlanInput<'_>, may: &safety::WhoMay) -> PlanPolicy {
    let policy = &input.cluster.policy;
    // A restart has no release to return to, and an adopted upgrade no backup.
    let is_upgrade = !input.adopt
        && input.observed.members.values().any(|m| m.version.as_ref().is_some_and(|v| v != input.to));
    PlanPolicy {
        on_failure: if is_upgrade { policy.on_failure } else { crate::spec::OnFailure::Halt },
        longest_outage: policy.longest_outage.filter(|_| is_upgrade && input.strategy.stops_all_members()),
        exempt_tables: Default::default(),
        discards_writes: Default::default(),
        prefer_rolling: policy.prefer_rolling && is_upgrade,
        settle_in_service: policy.settle_in_service && is_upgrade && input.strategy.stops_all_members(),
        keep_upgrades: policy.keep_upgrades,
        on_upgrader_loss: policy.on_upgrader_loss,
        lost_after: policy.lost_after,
        max_failures: policy.max_failures,
        // A restore that no person decides upon is decided upon by who approves the plan.
        approvals: match policy.on_upgrader_loss {
            OnUpgraderLoss::RestoreAndRegrant => policy.approvals.max(1),
            OnUpgraderLoss::Halt | OnUpgraderLoss::RegrantIfUntouched => policy.approvals,
        },
        four_eyes: policy.four_eyes,
        capacity_floor: input.strategy.cycles_members().then_some(policy.capacity_floor),
        window: input.cluster.window.clone(),
        // One by one there is always one more that is out.
        exclude_floor: Some(policy.capacity_floor.saturating_add(u32::from(input.strategy.cycles_members())))
            .filter(|floor| *floor > 1),
        end_old_processes: policy.end_old_processes.filter(|_| input.strategy.stops_all_members()),
        upgraders: may.upgraders.clone(),
        executors: may.executors.clone(),
    }
}

pub(super) fn hops_text(hops: &[Hop]) -> String {
    hops.iter().map(|hop| format!("{} -> {}", hop.from, hop.to)).collect::<Vec<_>>().join(", then ")
}
