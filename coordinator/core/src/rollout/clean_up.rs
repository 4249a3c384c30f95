//! The clean-up: a plan of its own that removes what earlier rollouts left behind.
//!
//! What there is comes from the log alone: a rollout's record says what it made, where, and on whose host. No directory is
//! listed, so nothing is taken for a leftover that is none. Whoever approves such a plan accepts the last rollout.

use super::state::{Config, Group, Rollout, State, Status, StepPhase};
use crate::{
    cluster::OnUpgraderLoss,
    fault::{Fault, FaultCode, Report},
    ids::{MemberName, PlanHash, StepId},
    path::{join, lies_in},
    plan::{
        self, Action, ActionKind, BoundFacts, BoundMember, Phase, Plan, PlanPolicy, PlanReport, Step,
        Strategy, Target, Targets, Who,
        action::{CleanUp, Leftover},
        planner,
    },
    profile::Profile,
    time::LogTime,
};
use std::collections::{BTreeMap, BTreeSet};

/// Something that a rollout made.
struct Made {
    member: MemberName,
    gone: CleanUp,
    /// Whether something newer has taken its place.
    old: bool,
}

/// What the log tells of rollouts that are over, oldest first.
#[derive(Default)]
struct Inventory {
    made: Vec<Made>,
    /// What they left and no clean-up removes.
    stays: Vec<Fault>,
    /// Places for which files were copied ahead, and no more than that.
    unfinished: BTreeSet<String>,
}

impl Inventory {
    fn of(state: &State) -> Self {
        let mut known = Self::default();
        for rollout in &state.history {
            for step in rollout.plan.every_step() {
                if let Some(StepPhase::Done { member, evidence, .. }) = rollout.phase(step.id) {
                    known.learn(rollout, &step.action, member, evidence);
                }
            }
        }
        for place in &known.unfinished {
            let text = format!("the files copied in advance for {place} are kept");
            let help = "remove the hidden directory *.lockkeeper-copying beside it by hand";
            known.stays.push(Fault::new(FaultCode::CleanUpLeaves, text).help(help));
        }
        known
    }

    fn learn(&mut self, rollout: &Rollout, action: &Action, by: &MemberName, evidence: &str) {
        match action {
            Action::StageRelease(stage) if !stage.source.is_empty() => {
                self.add(by, stage.directory.clone(), Leftover::Release { version: stage.version.clone() });
            }
            Action::CopyFiles(copy) if copy.ahead => {
                self.unfinished.insert(copy.to.clone());
            }
            Action::CopyFiles(copy) => {
                self.unfinished.remove(&copy.to);
                for made in &mut self.made {
                    let Leftover::Files { set } = &made.gone.holds else { continue };
                    if made.gone.directory == copy.to && *set != copy.set {
                        // The new copy's host has set it aside under this name.
                        made.gone.directory = format!("{}.{set}", copy.to);
                        made.old = true;
                    }
                }
                self.add(by, copy.to.clone(), Leftover::Files { set: copy.set.clone() });
            }
            Action::Backup(backup) => match rollout.plan.targets.databases.get(&backup.database) {
                Some(spec) if spec.engine.capabilities().backups_on_executor => {
                    let directory = join(&spec.backups, &backup.set);
                    let (set, database) = (backup.set.clone(), backup.database.clone());
                    self.add(by, directory, Leftover::Backup { set, database, rollout: rollout.id });
                }
                Some(_) | None => {}
            },
            Action::ProveBackup(proof) => {
                for made in &mut self.made {
                    if let Leftover::Backup { set, database, .. } = &made.gone.holds
                        && *database == proof.database
                    {
                        made.old = *set != proof.set;
                    }
                }
            }
            Action::RestoreDatabase(restored) => {
                let (id, database) = (rollout.id, &restored.database);
                let text = format!("the failed copy of {database} that rollout {id} renamed is kept");
                let seen = evidence.lines().last().unwrap_or_default();
                self.stays.push(
                    Fault::new(FaultCode::CleanUpLeaves, text)
                        .help(format!("drop it by hand when it is no longer needed; {seen}")),
                );
            }
            Action::CleanUp(gone) => self.forget(by, &gone.directory),
            _ => {}
        }
    }

    fn add(&mut self, by: &MemberName, directory: String, holds: Leftover) {
        self.forget(by, &directory);
        self.made.push(Made { member: by.clone(), gone: CleanUp { directory, holds }, old: false });
    }

    fn forget(&mut self, by: &MemberName, directory: &str) {
        self.made.retain(|made| made.member != *by || made.gone.directory != directory);
    }
}

/// The rollout whose result is accepted by a clean-up: the last one, if it is completed and nobody was left behind.
fn accepted(state: &State) -> Result<&Rollout, Report> {
    let refused = |found: String| {
        Report::one(
            Fault::new(FaultCode::CleanUpTooEarly, "old releases and backups may still be needed")
                .found(found)
                .allowed("the last rollout is completed, and no member is excluded")
                .help("see lockkeeper history and lockkeeper members"),
        )
    };
    if let Some(rollout) = &state.rollout {
        return Err(refused(format!("rollout {} is {}", rollout.id, rollout.status().word())));
    }
    if let Some(member) = state.excluded.keys().next() {
        return Err(refused(format!("{member} is excluded, and may have the old release still")));
    }
    match state.history.iter().rev().find(|rollout| !rollout.plan.is_clean_up()) {
        Some(last) if matches!(last.status(), Status::Completed { .. }) => Ok(last),
        Some(last) => Err(refused(format!("rollout {}, the last one, is {}", last.id, last.status().word()))),
        None => Err(refused("no rollout is recorded".to_owned())),
    }
}

/// What may go, with the host that made it. Never what is in use, nor what anything lies in that is.
fn leftovers(state: &State, known: &Inventory, accepted: &Rollout) -> Vec<(MemberName, CleanUp)> {
    let is_old = |made: &&Made| match &made.gone.holds {
        Leftover::Release { version } => *version != accepted.plan.to,
        Leftover::Files { .. } | Leftover::Backup { .. } => made.old,
    };
    let databases = state.config.iter().flat_map(|config| config.spec.databases.values());
    let mut needed: Vec<&str> =
        databases.flat_map(|spec| spec.instances.iter().chain([&spec.backups])).map(String::as_str).collect();
    needed.extend(known.made.iter().filter(|made| !is_old(made)).map(|made| made.gone.directory.as_str()));
    let mut gone: Vec<(MemberName, CleanUp)> = known
        .made
        .iter()
        .filter(is_old)
        .filter(|made| state.nodes.contains_key(&made.member))
        .filter(|made| !needed.iter().any(|needed| lies_in(needed, &made.gone.directory)))
        .map(|made| (made.member.clone(), made.gone.clone()))
        .collect();
    gone.sort_by(|(a, one), (b, other)| (&one.directory, a).cmp(&(&other.directory, b)));
    gone
}

/// Makes the plan, or says why nothing may go. "Nothing to do" is a warning alone.
pub fn make(
    state: &State,
    group: &Group,
    config: &Config,
    profile: &Profile,
    at: LogTime,
) -> Result<(Plan, PlanReport), Report> {
    let known = Inventory::of(state);
    let accepted = accepted(state)?;
    let gone = leftovers(state, &known, accepted);
    if gone.is_empty() {
        let text = "nothing to do: earlier rollouts left nothing that can be removed";
        let mut faults = known.stays;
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
        let version = accepted.plan.to.clone();
        Some((member.clone(), BoundMember { incarnation, version, release: String::new() }))
    });
    // A set that its server or a backup tool keeps is removed there.
    let copies =
        |plan: &Plan, name| plan.targets.databases.get(name).is_some_and(|spec| !spec.way_back.is_dump());
    let copied = |name| state.history.iter().any(|rollout| copies(&rollout.plan, name));
    let copied = config.spec.databases.iter().filter(|(name, _)| copied(*name));
    let copied = copied.map(|(name, database)| (name.clone(), database.clone())).collect();
    let policy = &config.spec.policy;
    let mut plan = Plan {
        format: planner::FORMAT,
        hash: PlanHash(String::new()),
        parent: None,
        cluster: config.spec.cluster.clone(),
        strategy: Strategy::Rolling,
        from: accepted.plan.to.clone(),
        to: accepted.plan.to.clone(),
        adopt: None,
        hops: Vec::new(),
        bound: BoundFacts {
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
            prefer_rolling: false,
            settle_in_service: false,
            upgraders: BTreeMap::new(),
            executors: Vec::new(),
        },
        steps: (1..).zip(gone).map(|(id, (member, gone))| step(StepId(id), member, gone)).collect(),
        undo: Vec::new(),
        restore: Vec::new(),
    };
    plan.hash = plan::hash(&plan);
    let report = PlanReport::new(&plan, Some(&config.spec.voter_names()), known.stays);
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
        owes: None,
        settles: None,
        while_owed: None,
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
pub(super) fn check(state: &State, plan: &Plan) -> Result<(), String> {
    if !plan.is_clean_up() {
        return Ok(());
    }
    let why = |report: Report| report.faults.into_iter().map(|fault| fault.found).collect::<String>();
    let gone = leftovers(state, &Inventory::of(state), accepted(state).map_err(why)?);
    for step in plan.every_step() {
        let named = |(member, gone): &(MemberName, CleanUp)| {
            step.who == Who::Member(member.clone()) && step.action == Action::CleanUp(gone.clone())
        };
        if !gone.iter().any(named) {
            return Err(format!("step {} removes what this log does not name as left", step.id));
        }
    }
    Ok(())
}
