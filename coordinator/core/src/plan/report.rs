//! What a plan says to people: what will happen, what cannot be undone, how long, which temporary changes it makes.
//!
//! Made from the plan alone, so that `plan show` of a file says what `plan` said; only warnings, trials and voters come from
//! the planner's facts.

mod forecast;
mod hold;
mod lines;
mod table;
mod text;
mod words;

use super::{Action, ChangeKey, Plan, Step, Strategy, limits::REGRANTS_MAX, trial::RollbackTrial};
use crate::{
    fault::{Fault, FaultCode},
    ids::{ClusterName, DatabaseName, MemberName, PlanHash, ProfileName, StepId},
    spec::{DatabaseSpec, LockoutMethod, OnUpgraderLoss},
    time::{LogTime, Millis},
    version::Version,
};
use serde::Serialize;
use std::collections::BTreeMap;

pub use forecast::outage;
pub(crate) use forecast::{longest, until_served};
pub use hold::{ClientWait, HoldForecast};
pub use text::Glyphs;
pub(crate) use text::utc;

#[must_use = "a report that nobody reads helps nobody"]
#[derive(Debug, Clone, PartialEq, Serialize)]
pub struct PlanReport {
    pub plan: PlanHash,
    /// The plan it amends.
    pub parent: Option<PlanHash>,
    pub cluster: ClusterName,
    pub from: Version,
    pub to: Version,
    /// What is taken over from whoever began by hand.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub adopts: Vec<String>,
    /// Whether it removes what earlier rollouts left, and does nothing else.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub clean_up: bool,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub reboot: bool,
    /// Vendor-supported jumps.
    pub hops: usize,
    pub strategy: Strategy,
    pub profile: ProfileName,
    pub profile_digest: String,
    /// When the facts were observed.
    pub observed: LogTime,
    pub members: usize,
    /// The way forward, some steps a line.
    pub lines: Vec<ReportLine>,
    /// The rollback before the point of no return.
    pub undo: Vec<ReportLine>,
    /// The rollback after it.
    pub restore: Vec<ReportLine>,
    /// What that does with later writes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rollback: Option<String>,
    pub forecast: Forecast,
    /// What that means for users of balancers that hold requests.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub hold: Vec<HoldForecast>,
    /// The same over all of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub client_wait: Option<ClientWait>,
    pub point_of_no_return: Option<StepId>,
    /// The backup sets that lead back after it.
    pub sets: Vec<String>,
    /// Why some steps go one after another.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub serial: Vec<String>,
    /// `rolling`: how many stay in each balancer.
    pub floor: Vec<String>,
    #[serde(rename = "door")]
    pub lockout: Vec<String>,
    /// What is lost with whom.
    pub loss: Vec<String>,
    /// When its steps may begin.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub window: Vec<String>,
    /// Where the forecast comes from, if it was rehearsed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub times: Vec<String>,
    /// The earlier upgrade whose times the forecast takes, where nothing was rehearsed. Only the answer to `plan` knows it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earlier: Option<String>,
    /// What came of trying the upgrade on copies. Only the answer to `plan` knows it.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tried: Vec<String>,
    /// Whether a trial has given some of its times.
    #[serde(skip)]
    pub is_timed_by_trial: bool,
    /// The backup methods that `auto` has come to, why, and what the loss of a server's disk would cost.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<String>,
    /// Members that are left out, and how far an operator alone may go with that.
    pub exclude: Vec<String>,
    /// When it stops by itself.
    pub stop: String,
    /// What will be changed and reverted.
    #[serde(rename = "owed")]
    pub temporary_changes: Vec<ChangeKey>,
    /// What is removed after it, by the retention policy.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub retention: Vec<String>,
    /// What it needs before it may be applied.
    pub needs: String,
    pub warnings: Vec<Fault>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ReportLine {
    /// What lies between this line and the one before.
    pub before: Option<Ruler>,
    pub steps: Vec<StepId>,
    pub place: String,
    /// What; of a serial run with work by hand each step on a line of its own.
    pub what: String,
    /// Members pass one at a time.
    pub serial: bool,
    pub undo: String,
    /// How long it takes, once for all that stand side by side.
    pub about: Millis,
    /// The duration is that of each, one after another.
    pub each: bool,
}

/// A line across the plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Ruler {
    OutageBegins,
    /// From here on the only exits are forward or a restore.
    PointOfNoReturn,
    OutageEnds,
}

/// How long it will take, from what a rehearsal measured, else from the profile's estimates.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
pub struct Forecast {
    /// From the first drain to the first admission.
    pub outage: Millis,
    /// From the start to the last admission.
    pub total: Millis,
}

impl PlanReport {
    /// The report of a plan. `voters` are the agents that hold the log, if that is known.
    pub fn new(plan: &Plan, voters: Option<&[MemberName]>, mut warnings: Vec<Fault>) -> Self {
        let forecast = forecast::forecast(plan);
        warnings.extend(too_short(plan, forecast));
        warnings.extend(guessed(plan, forecast));
        warnings.extend(unproven(plan));
        warnings.extend(super::migration::sole_agent_warnings(plan));
        warnings.extend(super::migration::sysadmin_warnings(plan));
        Self {
            earlier: None,
            tried: Vec::new(),
            is_timed_by_trial: false,
            backups: Vec::new(),
            plan: plan.hash.clone(),
            parent: plan.parent.clone(),
            cluster: plan.cluster.clone(),
            from: plan.from.clone(),
            to: plan.to.clone(),
            adopts: words::adopts(plan),
            clean_up: plan.is_clean_up(),
            reboot: plan.is_reboot(),
            hops: plan.hops.len(),
            strategy: plan.strategy,
            profile: plan.bound.profile.clone(),
            profile_digest: plan.bound.profile_digest.clone(),
            observed: plan.observed,
            members: plan.bound.members.len(),
            lines: lines::forward(plan),
            undo: lines::back(plan, &plan.undo),
            restore: lines::back(plan, &plan.restore),
            rollback: later_writes(plan, &BTreeMap::new()),
            forecast,
            hold: hold::forecasts(plan),
            client_wait: ClientWait::of(plan),
            point_of_no_return: plan.steps.iter().find(|s| s.irreversible).map(|s| s.id),
            sets: words::sets(plan),
            serial: words::serial(plan),
            floor: floor(plan),
            lockout: match plan.strategy {
                Strategy::Offline => {
                    plan.targets.databases.iter().map(|(name, spec)| lockout_text(plan, name, spec)).collect()
                }
                Strategy::Rolling => Vec::new(),
            },
            loss: loss(plan, voters),
            window: window(plan),
            times: words::times(plan),
            exclude: words::exclude(plan),
            stop: match plan.policy.max_failures {
                0 if !plan.policy.on_failure.is_halt() => {
                    "at the first failure that cannot be rolled back safely".to_owned()
                }
                0 => "at the first failure".to_owned(),
                n => {
                    format!("at failure number {}; a failed migration step halts at once", u64::from(n) + 1)
                }
            },
            temporary_changes: forecast::split(plan)
                .0
                .iter()
                .filter_map(|s| s.makes_change.clone())
                .collect(),
            retention: words::retention(plan),
            needs: needs(plan),
            warnings,
        }
    }

    /// The screen an operator reads and approves.
    pub fn text(&self, glyphs: Glyphs) -> String {
        text::text(self, glyphs)
    }
}

/// Such as `keeps later writes`.
pub(super) fn later_writes(plan: &Plan, tried: &BTreeMap<DatabaseName, &RollbackTrial>) -> Option<String> {
    let mut by_words: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for name in plan.targets.databases.keys().filter(|name| plan.restore_step(name).is_some()) {
        let words = match (plan.why_writes_are_discarded(name), tried.get(name)) {
            (Some(why), _) => ("DISCARDS", format!(": {why}")),
            (None, Some(RollbackTrial::Passed(kept))) => (
                "keeps",
                format!(
                    " that have a place in the old schema{}; the trial has rehearsed it",
                    kept.exceptions()
                ),
            ),
            (None, _) => ("keeps", " that have a place in the old schema".to_owned()),
        };
        by_words.entry(words).or_default().push(name.as_str());
    }
    let each = by_words.iter().rev().map(|((verb, rest), names)| {
        let to = if by_words.len() > 1 { format!(" to {}", names.join(", ")) } else { String::new() };
        format!("{verb} later writes{to}{rest}")
    });
    each.reduce(|all, next| format!("{all}; {next}"))
}

fn floor(plan: &Plan) -> Vec<String> {
    let Some(floor) = plan.policy.capacity_floor else { return Vec::new() };
    let words = |(name, spec): (&crate::ids::BalancerName, &crate::spec::BalancerSpec)| {
        let all = spec.servers.len();
        format!(
            "{name}: {} of {all} members keep serving, one at a time is drained; never fewer than {floor}",
            all.saturating_sub(1)
        )
    };
    plan.targets.balancers.iter().map(words).collect()
}

fn window(plan: &Plan) -> Vec<String> {
    let Some(window) = &plan.policy.window else { return Vec::new() };
    if plan.adopt.is_some() {
        return vec![format!("{window}; not enforced, because the database was already migrated by hand")];
    }
    let last = window.last_start.map(|last| format!(", latest start {last}")).unwrap_or_default();
    let past = match plan.strategy {
        Strategy::Offline => "not enforced after the point of no return",
        Strategy::Rolling => "a drained member is returned to service even outside it",
    };
    vec![format!("{window}{last}; {past}")]
}

/// A rollout that does not fit into its window goes on in the next one, with users or a member out meanwhile.
fn too_short(plan: &Plan, forecast: Forecast) -> Option<Fault> {
    let window = plan.policy.window.as_ref().filter(|_| plan.adopt.is_none())?;
    let room = window.least();
    (forecast.total > room).then(|| {
        let from = window.last_start.unwrap_or(window.start);
        let text = format!(
            "the upgrade takes about {}, but the window has only {room} left from {from}",
            forecast.total
        );
        Fault::new(FaultCode::WindowShort, text)
            .help("begin earlier (last_start), widen [window], or split the work")
    })
}

/// Users are put out only if the forecast has them back before the window ends, and an estimate is the same for any size.
fn guessed(plan: &Plan, forecast: Forecast) -> Option<Fault> {
    let watched = plan.policy.window.is_some() && plan.adopt.is_none();
    let upgrades = plan.steps.iter().any(|step| step.irreversible);
    (watched && upgrades && plan.bound.rehearsed.is_none()).then(|| {
        let text = format!(
            "the window assumes an outage of {}, an estimate that ignores the size of your data",
            forecast.outage
        );
        Fault::new(FaultCode::WindowGuessed, text).help(
            "rehearse on clones and plan with --timings, or allow time for the backup, its verification and file copies",
        )
    })
}

/// Engines that nobody ever tried on a real server, with who accepts that.
fn unproven(plan: &Plan) -> impl Iterator<Item = Fault> {
    plan.targets.databases.iter().filter_map(|(name, spec)| {
        let fault = Fault::new(FaultCode::EngineUnproven, format!("{name}: {}", spec.doubt()?));
        Some(fault.help("rehearse on a copy first, and have a backup that Lockkeeper did not take"))
    })
}

fn lockout_text(plan: &Plan, name: &DatabaseName, spec: &DatabaseSpec) -> String {
    let lockout =
        |step: &&Step| matches!(&step.action, Action::LockOut(lockout) if lockout.database == *name);
    if plan.adopt.is_some() {
        return match plan.steps.iter().find(lockout) {
            Some(_) => {
                format!("{name}: locked until every member is switched; unknown clients block the upgrade")
            }
            None => format!("{name}: stays open for upgraded members; all others are stopped first"),
        };
    }
    match spec.lockout {
        LockoutMethod::Login => {
            let fencing_table = if spec.engine.capabilities().transactional_fencing {
                ""
            } else {
                "; fencing table: advisory"
            };
            let sessions = spec.access.upgrade_connections;
            let sessions = sessions.map_or(String::new(), |most| format!(", at most {most} sessions"));
            format!(
                "{name}: the migration gets a temporary login{sessions}; unknown clients block the upgrade{fencing_table}"
            )
        }
        LockoutMethod::PathPerEpoch => {
            format!(
                "{name}: each migration attempt gets its own file; late writes of an earlier one go to the old file"
            )
        }
    }
}

fn loss(plan: &Plan, voters: Option<&[MemberName]>) -> Vec<String> {
    let mut all = Vec::from_iter(plan.policy.end_old_processes.map(|wait| {
        format!("a process of the replaced release still runs {wait} after the switch: it is ended")
    }));
    if !plan.policy.on_failure.is_halt() {
        let outage = plan.policy.longest_outage.map(|limit| format!(", or the outage exceeds {limit}"));
        all.push(format!("a step fails{}: {}", outage.unwrap_or_default(), plan.on_failure_text()));
    }
    all.extend(plan.rolls_back_within().map(|within| {
        let minutes = within.0 / 60_000;
        format!(
            "all members give errors within {minutes} min after completion (policy.watch, if shorter): roll back automatically, unless that could lose a write"
        )
    }));
    if plan.strategy.migrates() && !plan.targets.databases.is_empty() && plan.adopt.is_none() {
        let copied = plan.targets.databases.iter().filter(|(_, spec)| spec.backup_method.is_on_server());
        all.extend(copied.map(|(name, _)| {
            format!(
                "the server of {name} loses its disk before its copy is dumped: the backup is lost too, and no rollback is possible"
            )
        }));
        all.push(
            match plan.policy.on_upgrader_loss {
                OnUpgraderLoss::Halt if !plan.policy.on_failure.is_halt() => {
                    "migrating node unreachable: lock it out and go on or back without it; halt if that is not safe"
                        .to_owned()
                }
                OnUpgraderLoss::Halt => {
                    "migrating node unreachable: halt until an operator runs lockkeeper takeover".to_owned()
                }
                OnUpgraderLoss::RegrantIfUntouched => {
                    "migrating node unreachable: lock it out, migrate again if the database is unmodified, else halt"
                        .to_owned()
                }
                OnUpgraderLoss::RestoreAndRegrant => {
                    let databases = plan.targets.databases.keys();
                    let ids = databases.flat_map(|name| plan.set_back(name)).map(|step| step.id.to_string());
                    format!(
                        "migrating node unreachable: migrate again, at most {REGRANTS_MAX} times; a modified database is restored from the backup first (steps {})",
                        ids.collect::<Vec<_>>().join(", ")
                    )
                }
            },
        );
    }
    match voters {
        None | Some([]) => {}
        Some([only]) => all.push(format!("{only} unreachable: the rollout stops, it is the only voter")),
        Some(voters) => all.push(format!(
            "{} of {} voters unreachable: the rollout stops (lockkeeper recover)",
            voters.len() / 2 + 1,
            voters.len()
        )),
    }
    let reboot = plan.steps.iter().find(|step| step.action.reboots());
    all.extend(reboot.map(|step| format!("a rebooting host is waited for up to {}", step.deadline.hard)));
    all.push(match plan.strategy {
        Strategy::Offline if !plan.policy.on_failure.is_halt() => format!(
            "a member unreachable for {}: exclude it if it can do no harm when it returns, else halt",
            plan.policy.lost_after
        ),
        Strategy::Offline => format!("a member unreachable for {}: halt", plan.policy.lost_after),
        Strategy::Rolling => {
            format!(
                "a member unreachable for {}: halt if it was running a step, else wait for it",
                plan.policy.lost_after
            )
        }
    });
    all
}

fn needs(plan: &Plan) -> String {
    let eyes = if plan.policy.four_eyes { ", not from the person who applies the plan" } else { "" };
    match plan.policy.approvals {
        0 => "no approval".to_owned(),
        1 => format!("1 approval{eyes}"),
        n => format!("{n} approvals{eyes}"),
    }
}
