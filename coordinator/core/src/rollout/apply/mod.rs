//! `apply`: the only way the replicated state changes. Small, exhaustive, and it cannot fail.
//!
//! Everything safety rests on is checked here again, whatever the leader believed when it proposed.

mod accept;
mod after_completion;
mod amend;
mod approvals;
mod assign;
mod automatic;
mod balancer;
mod contradiction;
mod control;
mod exclude;
mod failover;
mod finish;
mod grant;
mod incidents;
pub mod legal;
mod membership;
mod notified;
mod outcome;
mod people;
mod plans;
mod recourse;
mod recover;
mod replication;
mod restore;
mod rollback;
mod submission;
mod takeover;
mod temporary_changes;
mod trust;

use super::{
    Cause, EventKind,
    command::{Command, Envelope, Reply},
    limits,
    people::CREDENTIALS_FEATURE,
    rejection::Rejection,
    state::{Course, Event, Rollout, State},
    trials,
};
use crate::{
    audit::AuditEntry,
    carry::CARRY_FEATURE,
    identity::{Actor, Right, Role},
    ids::{LogIndex, RequestId, RolloutId, StepId},
    rollout::stored::v1::{self, TYPED_FEATURE},
    time::LogTime,
};
use legal::StatusKind;

pub(crate) use approvals::check_approvals;
pub(super) use assign::{is_shutting, stays_out};
pub(super) use control::{failed_steps, may_retry};
pub(super) use exclude::{may_exclude, may_exclude_lost, stopped_by_rollout};
pub(super) use finish::{is_all_done, may_finish};
pub use grant::schema_verdict;
pub(super) use grant::{first_step as grant_first_step, upgrade_step};
pub(super) use plans::check_config;
pub(crate) use submission::check_current;
pub(super) use takeover::{Takeover, may_regrant, may_restore_first, may_take_over};

/// Where in the log and when a command takes effect, and who is behind it.
pub(super) struct At<'a> {
    index: LogIndex,
    time: LogTime,
    id: &'a RequestId,
    actor: Option<&'a Actor>,
    trace: &'a str,
    /// Whether the rules of `health::OBSERVED_FEATURE` hold. Entries from before it apply as they did.
    observes: bool,
    /// The same for `automatic::UNATTENDED_FEATURE`.
    unattended: bool,
    /// The same for [`TYPED_FEATURE`].
    typed: bool,
    /// The same for [`CARRY_FEATURE`].
    keeps: bool,
}

/// Applies the command at `index`. The same prefix of commands gives the same state on every build.
pub fn apply(state: &mut State, index: LogIndex, envelope: &Envelope) -> Reply {
    apply_audited(state, index, envelope).0
}

/// [`apply`] with the entry it added to the audit; none for a request that was answered before.
pub fn apply_audited(state: &mut State, index: LogIndex, envelope: &Envelope) -> (Reply, Option<AuditEntry>) {
    state.applied = index;
    state.time = state.time.max(envelope.time);
    if let Some((_, reply)) =
        state.requests.iter().find(|(id, _)| envelope.actor.is_some() && *id == envelope.id)
    {
        return (reply.clone(), None);
    }
    let actor = envelope.actor.as_ref().map(|actor| with_present_role(state, actor));
    let at = At {
        index,
        time: state.time,
        id: &envelope.id,
        actor: actor.as_ref(),
        trace: &envelope.trace,
        observes: state.floor() >= super::health::OBSERVED_FEATURE,
        unattended: state.floor() >= super::automatic::UNATTENDED_FEATURE,
        typed: state.floor() >= TYPED_FEATURE,
        keeps: state.floor() >= CARRY_FEATURE,
    };
    let reply = match change(state, &at, &envelope.command) {
        Ok(rollout) => Reply::Applied { index, rollout },
        Err(rejection) => Reply::Rejected(rejection),
    };
    incidents::track_halt(state, &at, envelope.command.kind());
    let entry = v1::audit_entry(&state.audit, index, state.time, envelope, &reply, at.typed);
    state.audit = entry.head();
    if envelope.actor.is_some() {
        if state.requests.len() >= limits::REQUESTS_KEPT {
            state.requests.pop_front();
        }
        let kept = if at.typed { reply.clone() } else { v1::untyped(&reply, Cause::sentence) };
        state.requests.push_back((envelope.id.clone(), kept));
    }
    (reply, Some(entry))
}

/// The state that `command` of `actor` would lead to, or why it would be rejected.
pub fn dry_run(state: &State, actor: &Actor, command: &Command) -> Result<State, Rejection> {
    let (mut next, actor) = (state.clone(), with_present_role(state, actor));
    let at = At {
        index: LogIndex(state.applied.0 + 1),
        time: state.time,
        id: &RequestId(String::new()),
        actor: Some(&actor),
        trace: "",
        observes: state.floor() >= super::health::OBSERVED_FEATURE,
        unattended: state.floor() >= super::automatic::UNATTENDED_FEATURE,
        typed: state.floor() >= TYPED_FEATURE,
        keeps: state.floor() >= CARRY_FEATURE,
    };
    change(&mut next, &at, command).map(|_| next)
}

/// The agent that took the call may not have known of a demotion yet.
fn with_present_role(state: &State, actor: &Actor) -> Actor {
    if state.floor() < CREDENTIALS_FEATURE {
        return actor.clone();
    }
    Actor { role: state.trust.role_within(&actor.name, actor.role).unwrap_or(Role::Viewer), ..actor.clone() }
}

fn change(state: &mut State, at: &At<'_>, command: &Command) -> Result<Option<RolloutId>, Rejection> {
    state.known_to_all(command)?;
    let status = state.rollout.as_ref().map(|r| StatusKind::of(&r.status()));
    legal::check(status, command.kind(), state.rollout.as_ref())?;
    match command {
        Command::Init { cluster, name, generation } => membership::init(state, cluster, name, *generation)?,
        Command::Enrol(enrol) => membership::enrol(state, at, enrol)?,
        Command::TokenCreate { hash, member, expires } => {
            membership::token_create(state, at, hash, member, *expires)?;
        }
        Command::Announce { member, agent_version, feature, actions } => {
            membership::announce(state, member, agent_version, *feature, actions)?;
        }
        Command::SetCluster { text, profile, spec } => plans::set_cluster(state, at, text, profile, spec)?,
        Command::Approve { plan, reference, credential } => {
            approvals::approve(state, at, plan, reference, credential.as_ref())?
        }
        Command::Apply { plan, skipped, start_at } => {
            return plans::start(state, at, plan, skipped, *start_at).map(Some);
        }
        Command::AutoRollback { rollout, obstacle } => {
            automatic::auto_rollback(state, at, *rollout, obstacle.as_deref())?
        }
        Command::AutoContinue { rollout, recourse } => recourse::take(state, at, *rollout, recourse)?,
        Command::AutoReopen { rollout, text } => after_completion::auto_reopen(state, at, *rollout, text)?,
        Command::SetExecutor { rollout, target, member } => {
            assign::set_executor(state, at, *rollout, target, member)?;
        }
        Command::Elect { rollout, database, member } => grant::elect(state, at, *rollout, database, member)?,
        Command::Assign { rollout, step, member } => assign::assign(state, at, *rollout, *step, member)?,
        Command::RecordChange { attempt, captured } => {
            temporary_changes::intent(state, at, attempt, captured)?
        }
        Command::ReportBlocked { attempt, blocked } => {
            outcome::blocked(state, at, attempt, blocked.as_ref())?
        }
        Command::Outcome { attempt, result } => outcome::outcome(state, at, attempt, result)?,
        Command::Pause { reason } => control::pause(state, at, reason)?,
        Command::Cancel { step, reason } => control::cancel(state, at, *step, reason)?,
        Command::Submit { plan } => submission::submit(state, at, plan)?,
        Command::Withdraw { plan, reason } => submission::withdraw(state, at, plan, reason)?,
        Command::AcceptSchema { version, schemas, reason } => {
            accept::accept(state, at, version, schemas, reason)?
        }
        Command::Resume => control::resume(state, at)?,
        Command::Abort { reason } => control::abort(state, at, reason)?,
        Command::Retry { step } => control::retry(state, at, *step)?,
        Command::AcceptChange { key, reason } => temporary_changes::accept(state, at, key, reason)?,
        Command::Halt { rollout, cause } => control::halt(state, at, *rollout, cause)?,
        Command::Trust(command) => trust::change(state, at, command)?,
        Command::Recover { generation, lost, reason } => {
            recover::recover(state, at, *generation, lost, reason)?
        }
        Command::GuardOpened { member, opening } => membership::guard_opened(state, member, opening)?,
        Command::Notified(told) => notified::notified(state, at, told),
        Command::Restore { reason, accept_loss } => restore::restore(state, at, reason, *accept_loss)?,
        Command::Rollback { rollout, reason, accept_loss } => {
            rollback::rollback(state, at, *rollout, reason, *accept_loss, &Default::default())?
        }
        Command::RollbackAccepting { rollout, reason, accepted } => {
            rollback::rollback(state, at, *rollout, reason, false, accepted)?
        }
        Command::Finish { rollout } => return finish::finish(state, at, *rollout).map(Some),
        Command::Takeover { database, to, restore_first, reason } => {
            takeover::takeover(state, at, database, to.as_ref(), *restore_first, reason)?;
        }
        Command::Exclude { member, reason, powered_off } => {
            exclude::exclude(state, at, member, reason, *powered_off)?;
        }
        Command::Include { member, reason } => exclude::include(state, at, member, reason)?,
        Command::Removed { member, leftover } => super::left::note_removed(state, member, leftover),
        Command::Dumped { member, backup } => super::left::note_dumped(state, member, backup),
        Command::LateStop { member } => exclude::stopped(state, at, member)?,
        Command::PermitAddress { address, reason } => exclude::permit(state, at, address, reason)?,
        Command::ExcludeBalancer { balancer, reason } => balancer::exclude(state, at, balancer, reason)?,
        Command::ExcludeInstance { instance, reason } => replication::exclude(state, at, instance, reason)?,
        Command::DatabaseObserved { rollout, database, revision, seen, .. } => {
            replication::observed(state, at, (*rollout, database), *revision, seen)?
        }
        Command::TrialEnded { database, trial } => state.trials = trials::with(state, database, trial)?,
        Command::Regrant { rollout, database } => takeover::regrant(state, at, *rollout, database)?,
    }
    Ok(state.rollout.as_ref().map(|r| r.id))
}

fn active(state: &mut State) -> Result<&mut Rollout, Rejection> {
    state.rollout.as_mut().ok_or(Rejection::NoRollout)
}

/// The active rollout, if it is the one that is meant.
fn active_is(state: &mut State, id: RolloutId) -> Result<&mut Rollout, Rejection> {
    state.rollout.as_mut().filter(|r| r.id == id).ok_or(Rejection::NoRollout)
}

impl Rollout {
    /// Adds an event to the history, dropping the oldest past the bound.
    fn note(&mut self, at: &At<'_>, step: Option<StepId>, kind: EventKind) {
        if self.events.len() >= limits::EVENTS_KEPT {
            self.events.remove(0);
        }
        let kind = if at.typed { kind } else { EventKind::Text(kind.sentence()) };
        self.events.push(Event { index: at.index, time: at.time, step, kind });
    }

    /// Remembers that the point of no return is passed now, unless it was before.
    fn pass_no_return(&mut self, at: &At<'_>, step: Option<StepId>) {
        if let Course::Forward { no_return: no_return @ None, .. } = &mut self.course {
            *no_return = Some(at.time);
            self.note(at, step, EventKind::NoReturnPassed);
        }
    }
}

impl At<'_> {
    /// The person behind the command, if the role carries `right`.
    fn actor(&self, right: Right) -> Result<&Actor, Rejection> {
        let actor =
            self.actor.ok_or_else(|| Rejection::Forbidden { actor: "nobody".into(), role: "none".into() })?;
        if actor.role.may(right) {
            Ok(actor)
        } else {
            Err(Rejection::Forbidden { actor: actor.name.clone(), role: actor.role.to_string() })
        }
    }

    /// The name of the person who decides, if the role carries `right`; a reason is kept for good, so it has a bound.
    fn decider(&self, right: Right, reason: &str) -> Result<String, Rejection> {
        let by = self.actor(right)?.name.clone();
        if reason.len() > limits::TEXT_MAX {
            return Err(Rejection::Limit(Cause::ReasonBytes { max: limits::TEXT_MAX }));
        }
        Ok(by)
    }
}
