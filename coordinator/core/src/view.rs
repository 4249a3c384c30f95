//! Read models: what `status`, `history`, `members`, `changes`, `locks` and `audit` show. The keys are stable, scripts depend on
//! them. Every view says whose knowledge it is and as of when.

mod audience;
mod audit;
pub mod breakglass;
mod decisions;
pub mod end;
mod halts;
mod history;
pub mod lanes;
mod locks;
pub mod logs;
mod members;
pub mod pending;
pub mod picture;
pub mod rollback;
mod runs;
pub mod service;
mod step;
mod temporary;
mod trust;

pub use crate::rollout::state::names::{
    AttemptState, ChangeState, LockKind, MemberRole, RolloutState, StepState,
};
pub use audience::Audience;
pub use audit::{AuditView, audit};
pub use decisions::{AcceptanceView, TurnView};
pub use halts::{HaltView, halts};
pub use history::{
    ApprovalView, EventView, HistoryRollout, HistoryView, LeftOutView, RestoreView, events, history,
};
pub use locks::{ForeignLockView, LockView, LocksView, locks};
pub use temporary::{ChangeView, GrantView};
pub use trust::{AuthorityView, OperatorView, RollOverView, TrustView, trust};

use crate::{
    ids::{LogIndex, MemberName},
    plan::{ActionKind, ChangeKey, Phase},
    rollout::{
        Exclusion, Facts, Opening, Rollout, State, Why, command::HaltCause, state::TemporaryChange, why,
    },
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use step::step_view;
use temporary::{change_view, grant};

/// Whose knowledge a view shows, and how old it is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Stamp {
    /// The agent that answered.
    pub source: String,
    /// Wall clock of that agent when it answered, unix ms.
    pub as_of: u64,
    /// Log index up to which it knows.
    pub applied: LogIndex,
    /// Who leads, as far as it knows.
    pub leader: Option<String>,
    pub term: u64,
    /// True when it hears no quorum: the view may be old.
    pub stale: bool,
}

/// What agents told a leader about themselves, and the leader its followers.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Sighting {
    /// Milliseconds since it was last heard of.
    pub silent_ms: Option<u64>,
    pub app_version: Option<String>,
    /// What its agent last observed of the application; none while a rollout has not brought it up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<crate::observe::Health>,
    /// What its agent last observed of changes to the site.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub drift: Option<crate::observe::Drift>,
    #[serde(default)]
    pub isolated: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub isolation_proven: bool,
    /// The responses that it has counted at balancers.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub responses: crate::rollout::responses::Counts,
    /// What it has seen of pages and writes.
    #[serde(default, skip_serializing_if = "crate::observe::Usage::is_empty")]
    pub usage: crate::observe::Usage,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<CopyView>,
}

/// A machine that has a member's identity beside the member itself: a copy of its disk.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CopyView {
    /// Where it called from; empty if the connection did not tell.
    pub address: String,
    /// When it was heard of first, unix ms.
    pub since: u64,
    /// When it was heard of last, unix ms.
    pub last: u64,
}

/// `status --json`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct StatusView {
    /// The cluster's name; empty before `init`.
    pub cluster: String,
    #[serde(flatten)]
    pub stamp: Stamp,
    /// Version of the current cluster file, 0 for none.
    pub cluster_version: u64,
    /// Members and witnesses.
    pub members: Vec<MemberView>,
    /// The active rollout, else the last one.
    pub rollout: Option<RolloutView>,
    /// What would make the next restart or upgrade fail; see `preflight::drift`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub changes: Vec<crate::observe::SiteChange>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberView {
    pub name: String,
    pub role: MemberRole,
    pub voter: bool,
    pub enrolled: bool,
    /// `host:port` of its agent.
    pub address: String,
    pub app_version: Option<String>,
    /// What its agent last observed of the application; none while a rollout has not brought it up.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<crate::observe::Health>,
    pub agent_version: String,
    /// What it is doing in the rollout, for people.
    pub phase: String,
    /// Whether the rollout left or put it in every balancer; none outside a rollout.
    pub in_balancer: Option<bool>,
    /// Whether its machine said that it is isolated. One that is cut off can tell nobody but those who ask it.
    pub isolated: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub isolation_proven: bool,
    /// Milliseconds since its agent was heard of; none if the source does not know.
    pub last_seen: Option<u64>,
    /// When its agent's certificate ends, unix ms; none until it said so.
    #[serde(default)]
    pub certificate_expires: Option<u64>,
    #[serde(default)]
    pub leaving: bool,
    /// Whether it was enrolled once and removed since; the cluster file names it still.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub removed: bool,
    /// The boot guard of its host, while a person has opened it.
    #[serde(default)]
    pub guard_open: Option<Opening>,
    /// Who left it out of everything, and why, until somebody includes it.
    #[serde(default)]
    pub excluded: Option<Exclusion>,
    /// Other machines that have its identity, as the source heard of them in the last day.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub copies: Vec<CopyView>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct RolloutView {
    pub id: u64,
    /// Its plan's hash.
    pub plan: String,
    pub from: String,
    pub to: String,
    pub state: RolloutState,
    pub by: String,
    /// When, unix ms by the log's clock.
    pub started: u64,
    pub ended: Option<u64>,
    /// Settled steps of the present direction.
    pub done: u32,
    /// All steps of the present direction.
    pub total: u32,
    /// Steps that agents have now.
    pub current: Vec<CurrentView>,
    /// When the point of no return was passed.
    pub point_of_no_return: Option<u64>,
    /// When the outage began by the log's clock: its first step was handed out; a drain counts once it is done.
    pub outage_began: Option<u64>,
    /// When it ended: the first admission was verified.
    pub outage_ended: Option<u64>,
    /// Whether it was aborted or is being restored.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub goes_back: bool,
    /// Who decided that, why and when.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub turned_back: Option<TurnView>,
    /// The failure for which `on_failure` has turned it back.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub automatic_rollback: Option<FailureView>,
    /// Why `on_failure` leaves the present halt to an operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_automatic_rollback: Option<String>,
    /// Whether the present halt ends without an operator, at the latest when all agents answer.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub continues: bool,
    /// Whether the site was found reopened by hand in the present halt.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub reopened: bool,
    /// What users have got since the upgrade or the rollback, while that is counted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub responses: Option<crate::rollout::responses::Analysis>,
    /// Once it has ended or halted: the cause, what became of the data, and whether users are served.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub closing: Option<String>,
    /// The members that the policy has set aside or excluded, each with how to bring it back.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub without: BTreeMap<String, String>,
    /// By member, the jobs that a stop has ended unfinished.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cut_off: BTreeMap<MemberName, crate::rollout::jobs::RunningJobs>,
    /// The time of `upgrade --at`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub start_at: Option<u64>,
    /// When a restore put users out who had been served again.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_outage_began: Option<u64>,
    /// When that ended.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub second_outage_ended: Option<u64>,
    /// Begin and end of the outages between those two, of rollbacks that were given up.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_outages: Vec<(u64, u64)>,
    /// How long the plan lets clients wait, if it holds requests.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub client_wait: Option<crate::plan::ClientWait>,
    /// What became of held requests, once they are released.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<crate::rollout::hold::HoldFigures>,
    /// By database, what its last failover has kept and lost.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failovers: BTreeMap<String, String>,
    pub grant: BTreeMap<String, GrantView>,
    #[serde(rename = "owed")]
    pub temporary_changes: Vec<ChangeView>,
    pub why: Vec<Why>,
    /// Estimated milliseconds of the steps that are not settled, serial ones added up.
    pub forecast: u64,
    pub steps: Vec<StepView>,
}

impl RolloutView {
    /// As `Rollout::stands_still`, for who sees no more than this.
    pub fn stands_still(&self) -> bool {
        matches!(self.state, RolloutState::Halted | RolloutState::Paused) && self.current.is_empty()
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailureView {
    /// A word with a page.
    pub code: String,
    pub text: String,
    /// The output of the command that failed. Only operators get it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct CurrentView {
    pub step: u32,
    pub action: String,
    pub target: String,
    pub member: String,
    /// Since when, log time.
    pub since: u64,
    pub token: String,
    /// The plan's estimate for it, milliseconds; none from agents of an older build.
    #[serde(default)]
    pub estimate: Option<u64>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StepView {
    pub id: u32,
    pub stage: String,
    pub phase: Phase,
    pub action: String,
    pub target: String,
    pub state: StepState,
    pub attempts: u32,
    /// Who does or did it.
    pub member: Option<String>,
    pub token: Option<String>,
    /// Handed out at, log time.
    pub began: Option<u64>,
    /// Settled at, log time.
    pub ended: Option<u64>,
    /// The real action's begin and end by the acting host's clock.
    pub action_ms: Option<(u64, u64)>,
    /// The evidence, or why it failed or is blocked.
    pub text: String,
    /// What its check answered, if that has been failing for a while.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub not_yet: String,
    /// The output of a command that `text` or `not_yet` quotes. Only operators get it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
    /// Part of the rollback.
    pub undo: bool,
}

impl StepView {
    /// None for a kind of a later release.
    pub fn kind(&self) -> Option<ActionKind> {
        ActionKind::ALL.into_iter().find(|kind| self.is(*kind))
    }

    pub fn is(&self, kind: ActionKind) -> bool {
        self.action == kind.as_str()
    }
}

/// The status of a state as one source knows it.
pub fn status(
    state: &State,
    stamp: Stamp,
    voters: &[MemberName],
    sightings: &BTreeMap<MemberName, Sighting>,
    facts: &Facts,
) -> StatusView {
    let shown = state.rollout.as_ref().or_else(|| state.history.back().map(AsRef::as_ref));
    let rollout = shown.map(|r| {
        let mut view = rollout_view(r);
        view.responses = crate::rollout::responses::analyse(
            r,
            &facts.responses,
            &facts.usage,
            crate::time::LogTime(stamp.as_of),
        );
        if state.rollout.is_some() {
            view.why = why(state, facts);
        }
        view
    });
    let now = stamp.as_of;
    let mut view = StatusView {
        cluster: state.group.as_ref().map(|g| g.name.to_string()).unwrap_or_default(),
        stamp,
        cluster_version: state.config.as_ref().map_or(0, |c| c.version),
        members: members::members(state, now, voters, sightings),
        rollout,
        changes: Vec::new(),
    };
    close(state, &mut view);
    view
}

/// Words the end of the rollout. To be repeated when more is known about the site.
pub fn close(state: &State, view: &mut StatusView) {
    let shown = state.rollout.as_ref().or_else(|| state.history.back().map(AsRef::as_ref));
    let closing = shown.zip(view.rollout.as_ref()).and_then(|(rollout, seen)| {
        crate::rollout::closing::closing(rollout, service::users(view, seen), seen.responses.as_ref())
    });
    if let Some(rollout) = &mut view.rollout {
        rollout.closing = closing;
    }
}

fn without(rollout: &Rollout) -> BTreeMap<String, String> {
    let aside = rollout.set_aside().filter_map(|member| {
        Some((
            member.to_string(),
            format!("fix the cause, then lockkeeper retry {}", rollout.set_aside_at(member)?),
        ))
    });
    let excluded = rollout
        .excluded_unasked()
        .map(|member| (member.to_string(), crate::rollout::closing::how_to_readmit(rollout, member)));
    aside.chain(excluded).collect()
}

/// A rollout as its plan and records tell it, without what waits.
pub fn rollout_view(rollout: &Rollout) -> RolloutView {
    let way: Vec<_> = rollout.way_steps().iter().filter(|s| !rollout.ends_no_stay(s)).collect();
    let settled = way.iter().filter(|s| rollout.is_settled(s.id));
    let open = way.iter().copied().filter(|s| !rollout.is_settled(s.id));
    let steps: Vec<StepView> = rollout.plan.every_step().map(|s| step_view(rollout, s)).collect();
    // Whoever was out before stays out, and ends no outage.
    let stays_out = |target: &str| {
        rollout.temporary_changes.get(&ChangeKey(target.to_owned())).is_some_and(TemporaryChange::was_out)
    };
    let admitted = steps
        .iter()
        .filter(|s| s.is(ActionKind::Admit) && s.state == StepState::Done && !stays_out(&s.target));
    let (restores, served) =
        (rollout.way() == crate::plan::Direction::Restore, admitted.clone().any(|s| !s.undo));
    // Without a balancer no step marks the time between an upgrade and its later rollback.
    let completed = rollout.rollback.as_ref().and_then(|r| r.ended_before).filter(|_| restores && !served);
    let twice = restores && (served || completed.is_some());
    let second = |s: &&StepView| twice && s.undo;
    let mut view = RolloutView {
        other_outages: Vec::new(),
        goes_back: rollout.way() != crate::plan::Direction::Forward,
        turned_back: TurnView::of(rollout),
        second_outage_began: steps
            .iter()
            .filter(second)
            .filter(|s| s.is(ActionKind::Drain) || completed.is_some())
            .filter_map(|s| s.began)
            .min(),
        second_outage_ended: admitted.clone().filter(second).filter_map(|s| s.ended).min(),
        automatic_rollback: rollout.automatic.cause.as_ref().map(|cause| FailureView {
            code: cause.code().to_owned(),
            text: crate::rollout::automatic::describe(rollout, cause),
            output: match cause {
                HaltCause::StepFailed { step, .. } => steps
                    .iter()
                    .filter(|failed| failed.id == step.0)
                    .map(|failed| failed.output.as_str())
                    .collect(),
                _ => String::new(),
            },
        }),
        no_automatic_rollback: match crate::rollout::automatic::stage(rollout) {
            Some(crate::rollout::automatic::PolicyStage::Declined(reason)) => Some(reason),
            _ => None,
        },
        continues: crate::rollout::automatic::ends_halt_by_itself(rollout),
        responses: None,
        closing: None,
        without: without(rollout),
        cut_off: crate::rollout::jobs::cut_off(rollout),
        start_at: rollout.start_at.map(|time| time.0),
        client_wait: crate::plan::ClientWait::of(&rollout.plan),
        hold: rollout.hold_figures(),
        failovers: rollout.failovers(),
        id: rollout.id.0,
        plan: rollout.plan.hash.0.clone(),
        from: rollout.plan.from.to_string(),
        to: rollout.plan.to.to_string(),
        state: RolloutState::from(&rollout.status()),
        by: rollout.by.name.clone(),
        started: rollout.started.0,
        ended: rollout
            .status()
            .is_final()
            .then(|| rollout.events.last().map_or(rollout.started.0, |e| e.time.0)),
        done: count(settled.count()),
        total: count(way.len()),
        current: steps
            .iter()
            .filter(|s| s.state == StepState::Assigned)
            .map(|s| current(rollout, s))
            .collect(),
        reopened: rollout.is_reopened_by_hand(),
        point_of_no_return: rollout.no_return().map(|t| t.0),
        outage_began: crate::rollout::automatic::outage_began(rollout).map(|time| time.0),
        outage_ended: completed
            .map(|at| at.0)
            .or(admitted.filter_map(|s| s.ended).min())
            .filter(|_| rollout.plan.strategy.stops_all_members()),
        grant: rollout.grants.iter().map(|(d, g)| (d.to_string(), grant(g))).collect(),
        temporary_changes: rollout.temporary_changes.iter().map(|(k, o)| change_view(&k.0, o)).collect(),
        why: Vec::new(),
        forecast: open.map(|s| s.estimate.0).sum(),
        steps,
    };
    if let [(_, first_ended), between @ .., (began, ended)] = &crate::rollout::outage::repeated(rollout)[..] {
        view.outage_ended = first_ended.map(|time| time.0);
        view.other_outages =
            between.iter().filter_map(|(began, ended)| Some((began.0, (*ended)?.0))).collect();
        (view.second_outage_began, view.second_outage_ended) = (Some(began.0), ended.map(|time| time.0));
    }
    view
}

fn count(n: usize) -> u32 {
    u32::try_from(n).unwrap_or(u32::MAX)
}

fn current(rollout: &Rollout, step: &StepView) -> CurrentView {
    CurrentView {
        step: step.id,
        action: step.action.clone(),
        target: step.target.clone(),
        member: step.member.clone().unwrap_or_default(),
        since: step.began.unwrap_or_default(),
        token: step.token.clone().unwrap_or_default(),
        estimate: rollout.step(crate::ids::StepId(step.id)).map(|planned| planned.estimate.0),
    }
}
