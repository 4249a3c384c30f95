//! Plans: immutable, content-hashed lists of typed steps from what was observed to one version.
//!
//! A plan is whole: nothing is left to choose while executing except the member that upgrades the database, and
//! that choice is committed. This module knows nothing about how a rollout goes.

mod adopt;
mod after_completion;
mod ahead;
pub(crate) mod auto;
mod build;
mod certificates;
mod commands;
pub mod diff;
mod expand;
mod file;
mod fill;
mod hash;
pub mod lockout;
mod manual;
mod migration;
pub mod observed;
mod order;
mod overlap;
pub mod planner;
mod plausible;
mod probes;
mod reboot;
pub mod report;
mod restore;
mod rolling;
mod route;
mod safety;
mod service;
mod stay;
mod switched;
mod timings;
mod together;
pub mod trial;

pub use crate::{
    profile::ladder::Hop,
    step::{
        self, Action, ActionKind, ChangeKey, Deadline, Direction, Phase, Serial, SharedTarget, Step,
        StepValue, Target, Who, action, limits,
    },
};
pub use adopt::Adoption;
pub(crate) use commands::hosts;
pub(crate) use commands::undeclared;
pub use commands::{PlannedCommand, commands};
pub use diff::{PlanDifference, bound_differences, check_fresh, diff};
pub use file::read_plan;
pub(crate) use fill::{eligible, sketch, unfilled};
pub use hash::{hash, render};
pub(crate) use observed::SERVES;
pub use observed::{Observed, ObservedDatabase, ObservedMember, PlanInput, Proven, Servers};
pub use planner::plan;
pub use probes::ready_of;
pub use report::outage;
pub(crate) use report::utc;
pub use report::{ClientWait, Glyphs, PlanReport};
pub(crate) use report::{longest, until_served};
pub use service::service_of;
pub use timings::{Measured, Rehearsed, Slot, TargetRole, Timings, read_timings};

use crate::{
    identity::Actor,
    ids::{
        BalancerName, ClusterId, ClusterName, DatabaseName, Incarnation, MemberName, PlanHash, ProfileName,
    },
    spec::OnFailure,
    spec::{BalancerSpec, DatabaseSpec, OnUpgraderLoss, Window},
    time::{LogTime, Millis},
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// A whole plan. Its file is the canonical JSON (RFC 8785) of this value, byte for byte.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Plan {
    /// Format of the file; 1.
    pub format: u32,
    /// BLAKE3 of the canonical JSON without this field.
    pub hash: PlanHash,
    /// The plan this one amends.
    pub parent: Option<PlanHash>,
    pub cluster: ClusterName,
    pub strategy: Strategy,
    pub from: Version,
    pub to: Version,
    /// What is taken over from whoever began by hand; none for a cluster that is whole.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopt: Option<Adoption>,
    /// Vendor-supported jumps; none when members are only restarted, or every member has the new version already.
    pub hops: Vec<Hop>,
    /// Facts that void the approval when they change before the point of no return.
    pub bound: BoundFacts,
    /// When the facts were observed, by the planning node's clock; for people.
    pub observed: LogTime,
    /// Connections the actions refer to by name.
    pub targets: Targets,
    pub policy: PlanPolicy,
    pub steps: Vec<Step>,
    /// The rollback before the point of no return: a step runs only while its `settles` is unreverted.
    pub undo: Vec<Step>,
    /// The rollback after the point of no return: every step is taken, in this order. Empty when nothing of the plan
    /// is irreversible.
    pub restore: Vec<Step>,
}

impl Plan {
    /// The last step that takes a member out while others still serve. The outage begins after it.
    pub fn last_ahead(&self) -> Option<crate::ids::StepId> {
        self.steps.iter().rfind(|step| step.stage == Step::AHEAD).map(|step| step.id)
    }

    /// Every step: the upgrade, the abort, the restore; in the order of their numbers.
    pub fn every_step(&self) -> impl Iterator<Item = &Step> {
        self.steps.iter().chain(&self.undo).chain(&self.restore)
    }

    /// The versions it is about, and those the members have.
    pub fn versions(&self) -> impl Iterator<Item = &Version> {
        [&self.from, &self.to].into_iter().chain(self.bound.members.values().map(|member| &member.version))
    }

    /// Whether it removes what earlier rollouts left, and does nothing else.
    pub fn is_clean_up(&self) -> bool {
        self.every_step().any(|step| step.action.kind() == ActionKind::CleanUp)
    }

    pub fn waits_for_jobs(&self) -> bool {
        self.steps.iter().any(|step| step.action.kind() == ActionKind::WaitForJobs)
    }

    pub fn is_reboot(&self) -> bool {
        self.steps.iter().any(|step| step.action.reboots())
    }

    /// Whether a member takes part in a rolling plan without being in a balancer.
    pub fn rolls_undrained(&self, member: &MemberName) -> bool {
        self.strategy.cycles_members()
            && !self.targets.balancers.values().any(|spec| spec.servers.contains_key(member))
    }

    /// What a person says yes to who starts it.
    pub fn question(&self) -> String {
        let members: Vec<&str> = self.bound.members.keys().map(|m| m.as_str()).collect();
        if self.is_reboot() {
            return format!(
                "Reboot {} of {}, one at a time (plan {})?",
                members.join(", "),
                self.cluster,
                self.hash.short()
            );
        }
        let no_return = match self.steps.iter().find(|s| s.irreversible) {
            Some(step) => format!(
                "Step {} of {} ({} {}) is the point of no return: after it, a rollback restores the backup.{}",
                step.id,
                self.steps.len(),
                crate::wording::step_title(step.action.kind()),
                step.target,
                report::later_writes(self, &BTreeMap::new())
                    .map(|writes| format!("\nA rollback {writes}."))
                    .unwrap_or_default()
            ),
            None => format!("All of its {} steps can be undone.", self.steps.len()),
        };
        format!(
            "Upgrade {} from {} to {} on {} (plan {})?\n{no_return}\n{}\nOn failure: {}.",
            self.cluster,
            self.from,
            self.to,
            members.join(", "),
            self.hash.short(),
            self.pause_text(),
            self.on_failure_text()
        )
    }

    /// How long the health check `check` has to keep passing, if that time may follow its member's admission.
    pub(crate) fn settle_in_service(&self, check: &Step) -> Option<Millis> {
        let Action::Prove(prove) = &check.action else { return None };
        if !self.policy.settle_in_service || check.serial.is_none() {
            return None;
        }
        let admits_at_once = |step: &Step| {
            step.action.kind() == ActionKind::Admit
                && step.after.contains(&check.id)
                && step.after_all.is_none_or(|last| last < check.id)
        };
        self.every_step().any(admits_at_once).then_some(prove.settle)
    }

    fn pause_text(&self) -> String {
        if !self.strategy.stops_all_members() {
            return "Expected pause: none.".to_owned();
        }
        let outage = report::outage(self);
        let limit = match self.policy.longest_outage {
            Some(limit) if limit < outage => format!(" That EXCEEDS the longest outage of {limit}."),
            Some(limit) => format!(" More than {limit} counts as a failure."),
            None if self.policy.on_failure.is_halt() => String::new(),
            None => " The outage has no limit.".to_owned(),
        };
        let wait = ClientWait::of(self).map(|wait| format!("\n{wait}")).unwrap_or_default();
        let unplanned = |step: &Step| match &step.action {
            Action::Drain(server) if self.targets.balancers.get(&server.balancer)?.hold.is_none() => {
                (step.estimate < server.wait).then_some(server.wait)
            }
            _ => None,
        };
        let drain = self.steps.iter().filter_map(unplanned).max();
        let drain = drain
            .map(|wait| format!("\nRequests that are slow to end can add up to {wait}."))
            .unwrap_or_default();
        format!("Expected pause: {}.{limit}{wait}{drain}", Millis::from_secs(outage.0.div_ceil(1000)))
    }

    fn on_failure_text(&self) -> String {
        let action = match (self.policy.on_failure, self.strategy) {
            (OnFailure::Halt, _) => "halt, and wait for an operator",
            (OnFailure::Rollback, Strategy::Rolling) => {
                "roll back automatically; halt if that could lose a write"
            }
            (OnFailure::Rollback, Strategy::Offline) => {
                "go on without a failed member, or roll back automatically; halt if that could lose a write"
            }
        };
        let exempt =
            self.policy.exempt_tables.values().flatten().map(|table| table.replace(char::is_control, "?"));
        match Vec::from_iter(exempt).join(", ") {
            tables if tables.is_empty() => action.to_owned(),
            tables => format!(
                "{action}. Until a user is served, rows in these tables count as the release's own: {tables}"
            ),
        }
    }

    pub fn way(&self, way: Direction) -> &[Step] {
        match way {
            Direction::Forward => &self.steps,
            Direction::Undo => &self.undo,
            Direction::Restore => &self.restore,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Strategy {
    /// All out, the first upgrades the database, the rest follow one by one.
    Offline,
    /// No schema change: one member at a time is drained, restarted, checked and admitted, never below the
    /// capacity floor.
    Rolling,
}

impl Strategy {
    pub const ALL: [Strategy; 2] = [Strategy::Offline, Strategy::Rolling];

    /// The word used on the command line and in plans.
    pub const fn as_str(self) -> &'static str {
        match self {
            Strategy::Offline => "offline",
            Strategy::Rolling => "rolling",
        }
    }

    /// Whether all members are out of service at once, so that users have an outage.
    pub const fn stops_all_members(self) -> bool {
        match self {
            Strategy::Offline => true,
            Strategy::Rolling => false,
        }
    }

    /// Whether each member is drained, changed and back in service before the next begins.
    pub const fn cycles_members(self) -> bool {
        match self {
            Strategy::Offline => false,
            Strategy::Rolling => true,
        }
    }

    pub const fn migrates(self) -> bool {
        match self {
            Strategy::Offline => true,
            Strategy::Rolling => false,
        }
    }

    pub const fn locks_out(self) -> bool {
        match self {
            Strategy::Offline => true,
            Strategy::Rolling => false,
        }
    }
}

/// What the approval rests on: identities and contents, never health or counters.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundFacts {
    pub cluster_id: ClusterId,
    /// Version of the cluster file in the log.
    pub cluster_version: u64,
    /// BLAKE3 of the cluster file.
    pub cluster_digest: String,
    pub profile: ProfileName,
    /// BLAKE3 of the profile.
    pub profile_digest: String,
    pub members: BTreeMap<MemberName, BoundMember>,
    pub databases: BTreeMap<DatabaseName, BoundDatabase>,
    /// Members' servers that an adoption found out of their balancers, with the state they were found in. Somebody else
    /// took them out, so they are no temporary change, and a rollback does not put them back.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub out: observed::Servers,
    /// The same for a plan that holds requests: these cannot serve while the others are drained.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub disabled: observed::Servers,
    /// Members that are excluded: the plan is not about them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub excluded: BTreeSet<MemberName>,
    /// The rehearsal that the steps have their times from; none: they are estimates.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rehearsed: Option<Rehearsed>,
    /// Only plans of 0.5.0 have entries, which their hash covers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub accounts: BTreeMap<String, BTreeSet<String>>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundMember {
    pub incarnation: Incarnation,
    pub version: Version,
    /// Tree hash of the staged new release; empty if it is staged by the plan.
    pub release: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BoundDatabase {
    /// What the engine says it is (system identifier and database oid, or the file's application id).
    pub identity: String,
    pub schema: String,
}

/// Connections by name, so that actions stay small.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Targets {
    pub balancers: BTreeMap<BalancerName, BalancerSpec>,
    pub databases: BTreeMap<DatabaseName, DatabaseSpec>,
    /// Agents' addresses and application hosts by member.
    pub members: BTreeMap<MemberName, String>,
}

impl Targets {
    /// What a clean-up removes: a directory, or a failed database by its name on the server.
    pub fn name_of(&self, gone: &action::CleanUp) -> String {
        let action::Leftover::Database { set, database, token, .. } = &gone.holds else {
            return gone.directory.clone();
        };
        let name =
            self.databases.get(database).and_then(|spec| crate::spec::failed_name::of(spec, set, *token));
        name.unwrap_or_else(|| gone.directory.clone())
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanPolicy {
    pub on_upgrader_loss: OnUpgraderLoss,
    /// A member not heard of for this long counts as lost.
    pub lost_after: Millis,
    /// Failures tolerated, absolute.
    pub max_failures: u32,
    pub approvals: u32,
    /// Approver and operator must differ.
    pub four_eyes: bool,
    /// `rolling`: never fewer members than this in a balancer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub capacity_floor: Option<u32>,
    /// When its steps may begin, up to the point of no return; absent: at any time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Window>,
    /// How many members an operator alone must leave when some are excluded; none: one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exclude_floor: Option<u32>,
    /// How long processes of the replaced release may go on after a switch, before they are ended; none: they never are.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end_old_processes: Option<Millis>,
    #[serde(default, skip_serializing_if = "OnFailure::is_halt")]
    pub on_failure: OnFailure,
    /// An outage that lasts longer counts as a failure.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub longest_outage: Option<Millis>,
    /// Tables that the new release writes by itself. Their rows do not keep it from being rolled back automatically.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub exempt_tables: BTreeMap<DatabaseName, Vec<String>>,
    /// The databases whose later writes have kept the old release from starting in the trial. A rollback does not keep them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub discards_writes: BTreeSet<DatabaseName>,
    /// Whether `upgrade` goes member by member if the trial's migration changes nothing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub prefer_rolling: bool,
    /// Whether the member that ends an outage is admitted at its first passed health check, and settles while it serves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub settle_in_service: bool,
    /// Agents remove the backups, failed databases and releases of all but so many upgrades; absent: they remove nothing.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub keep_upgrades: Option<u32>,
    /// Members that may be elected upgrader of each database.
    pub upgraders: BTreeMap<DatabaseName, Vec<MemberName>>,
    /// Candidates of each shared target's executor, in order.
    pub executors: Vec<(SharedTarget, Vec<MemberName>)>,
}

impl BoundFacts {
    /// What the planner has used of the balancers' states.
    pub(crate) fn balancers(&self) -> observed::Servers {
        self.out.clone().into_iter().chain(self.disabled.clone()).collect()
    }
}

impl PlanPolicy {
    /// The agent that both migrates `database` and manages its lockout, because no other may do either.
    pub fn sole_agent(&self, database: &DatabaseName) -> Option<&MemberName> {
        let [only] = self.upgraders.get(database)?.as_slice() else { return None };
        let target = SharedTarget::Database(database.clone());
        self.executors.iter().any(|(of, who)| *of == target && *who == [only.clone()]).then_some(only)
    }

    /// Whether `member` is the [`Self::sole_agent`] of `target`.
    pub fn is_sole_agent(&self, target: &SharedTarget, member: &MemberName) -> bool {
        matches!(target, SharedTarget::Database(database) if self.sole_agent(database) == Some(member))
    }

    /// Each database that has a [`Self::sole_agent`], with that agent.
    pub fn sole_agents(&self) -> impl Iterator<Item = (&DatabaseName, &MemberName)> {
        self.upgraders.keys().filter_map(|database| Some((database, self.sole_agent(database)?)))
    }

    /// Whether this can be one of the persons who approve and start: where two are asked for, each must be somebody.
    pub fn counts(&self, who: &Actor) -> bool {
        !self.four_eyes || who.is_person()
    }
}
