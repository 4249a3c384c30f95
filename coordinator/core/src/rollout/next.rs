//! What the leader proposes now. Runs on the leader alone, on what it observes; `apply` checks all of it again.

use super::{
    apply::{failed_steps, is_shutting, may_finish, may_regrant},
    assignment::attempt_at,
    command::{BlockedReport, Command, HaltCause},
    old_processes::time_limit,
    outlook::{Outlook, outlook},
    reopened::SiteLook,
    returning,
    rules::{
        Survey, health,
        last_look::{LastLook, is_before_outage},
        serial,
        window::Hours,
    },
    state::{GrantState, Rollout, State, StepPhase},
};
use crate::{
    ids::{Attempt, MemberName, StepId},
    observe::Health,
    plan::{ActionKind, Direction, Phase, Step, Target, Who},
    time::{BootTime, LogTime, Millis},
};
use serde::{Deserialize, Serialize};
use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet},
};

/// How long past its hard deadline an assignment may stay unanswered: the agent ends the attempt itself at the
/// deadline, and needs this to kill a unit (10 s grace) and to report.
pub const ANSWER_GRACE: Millis = Millis::from_secs(20);

/// What the leader observes, on its own boot clock.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Facts {
    pub now: BootTime,
    pub me: MemberName,
    /// Since when it leads; deadlines are restarted in full by a new leader.
    pub leading_since: BootTime,
    pub members: BTreeMap<MemberName, MemberSight>,
    /// Since when each assignment's agent has been expected to answer; see [`note_assigned`].
    #[serde(with = "super::state::pairs")]
    pub assigned: BTreeMap<(StepId, Attempt), BootTime>,
    /// How the bound facts differ from what is observed now, if they do.
    pub bound_differs: Option<String>,
    /// Drains whose members somebody else let in since.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub strayed: Vec<StepId>,
    /// How the plan's maintenance window stands, if it has one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub window: Option<Hours>,
    /// The state of the preflight checks before the outage, if those of `apply` have to be repeated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub last_look: Option<LastLook>,
    /// What agents last observed of their applications; none while some agent is too old to report that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<BTreeMap<MemberName, Health>>,
    /// The leader's wall clock, for a start time and the longest outage.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wall: Option<LogTime>,
    /// What the hosts say about an automatic rollback; none if nothing speaks against it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rollback_look: Option<LastLook>,
    /// Whether the site is as the log says; none if nothing speaks against that.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub site_look: Option<SiteLook>,
    /// The responses that balancers have counted since admissions.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub responses: super::responses::Counts,
    /// What agents have seen of pages and writes since then.
    #[serde(default, skip_serializing_if = "crate::observe::Usage::is_empty")]
    pub usage: crate::observe::Usage,
    /// Whether an agent reports that a balancer no longer obeys, so that a drained member may get requests.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub balancer_lost: bool,
    /// What the leader makes of errors after a completed upgrade.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after_completion: Option<super::after_completion::Verdict>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberSight {
    pub last_seen: Option<BootTime>,
}

impl Facts {
    /// How long a member has been silent; at most as long as this leader leads.
    pub fn silence(&self, member: &MemberName) -> Millis {
        let seen = self.members.get(member).and_then(|m| m.last_seen);
        self.now.since(seen.map_or(self.leading_since, |s| s.max(self.leading_since)))
    }

    pub fn is_alive(&self, member: &MemberName, rollout: &Rollout) -> bool {
        *member == self.me || self.silence(member) < rollout.plan.policy.lost_after
    }
}

/// Notes which assignments are open, and since when this leader has seen each. While a person is waited for that is now: the
/// time does not count, and nobody is late.
pub fn note_assigned(assigned: &mut BTreeMap<(StepId, Attempt), BootTime>, state: &State, now: BootTime) {
    let steps = state.rollout.iter().flat_map(|rollout| &rollout.steps);
    let open: BTreeMap<(StepId, Attempt), bool> = steps
        .filter_map(|(id, record)| match &record.phase {
            StepPhase::Assigned { blocked, .. } => {
                Some(((*id, record.attempt), blocked.as_ref().is_some_and(BlockedReport::is_by_hand)))
            }
            StepPhase::Pending | StepPhase::Done { .. } | StepPhase::NotNeeded | StepPhase::Failed { .. } => {
                None
            }
        })
        .collect();
    assigned.retain(|key, _| open.contains_key(key));
    for (key, by_hand) in open {
        let since = assigned.entry(key).or_insert(now);
        if by_hand {
            *since = now;
        }
    }
}

/// Everything the leader should propose, in order. Proposing it twice, or late, is harmless.
pub fn next(state: &State, facts: &Facts) -> Vec<Command> {
    let Some(rollout) = &state.rollout else {
        return Vec::from_iter(super::after_completion::next(state, facts));
    };
    match &facts.site_look {
        Some(SiteLook::UnderWay) => return Vec::new(),
        Some(SiteLook::Reopened(member)) => {
            let cause = HaltCause::ReopenedByHand { member: member.clone() };
            return vec![Command::Halt { rollout: rollout.id, cause }];
        }
        None => {}
    }
    if let Some(halt) = lost(rollout, facts) {
        return vec![halt];
    }
    if let Some(database) = rollout.grants.keys().find(|database| may_regrant(rollout, database).is_ok()) {
        return vec![Command::Regrant { rollout: rollout.id, database: database.clone() }];
    }
    if let Some(command) = super::automatic::choose(rollout, facts).or_else(|| returning::next(state, facts))
    {
        return vec![command];
    }
    let rechecks = health::applies(state, rollout);
    let failed = rechecks.then(|| health::failure(rollout, facts)).flatten();
    if let Some(cause) = failed.or_else(|| super::responses::failure(rollout, facts)) {
        return vec![Command::Halt { rollout: rollout.id, cause }];
    }
    let is_checked = || {
        !(rechecks && health::unconfirmed(rollout, facts).is_some())
            && super::responses::watching(state, rollout, facts).is_none()
    };
    if rollout.goes_on()
        && may_finish(rollout).is_ok()
        && is_checked()
        && returning::wait(state, facts).is_none()
    {
        let halt = super::reinstate::halt(rollout).map(|cause| Command::Halt { rollout: rollout.id, cause });
        return vec![halt.unwrap_or(Command::Finish { rollout: rollout.id })];
    }
    if let Some(cause) = member_aside(rollout).filter(|_| is_checked()) {
        return vec![Command::Halt { rollout: rollout.id, cause }];
    }
    let mut commands: Vec<Command> = Vec::new();
    let mut inside: BTreeMap<&str, &MemberName> = BTreeMap::new();
    let survey = LazyCell::new(|| Survey::of(rollout));
    let is_open = |step: &Step| serial::is_open_to_all(&survey, step);
    for (step, outlook) in in_turn(rollout, outlook(rollout, facts)) {
        match outlook {
            // Several steps may wait for one executor or election; each asks for it, once is enough.
            Outlook::Ready(command) if is_news(&commands, &command) && enters(&mut inside, step, is_open) => {
                commands.push(command);
            }
            Outlook::Ready(_) | Outlook::UnderWay | Outlook::Stopped | Outlook::Waits(_) => {}
        }
    }
    if commands.is_empty() {
        commands.extend(bad_member(rollout).map(|cause| Command::Halt { rollout: rollout.id, cause }));
    }
    commands
}

/// An upgrade that has set a member aside halts when all else is done.
fn member_aside(rollout: &Rollout) -> Option<HaltCause> {
    let step = rollout.set_aside().find_map(|member| rollout.set_aside_at(member))?;
    let Some(StepPhase::Failed { code, .. }) = rollout.phase(step) else { return None };
    let is_last = rollout.goes_on() && rollout.way_steps().iter().all(|step| rollout.is_behind(step.id));
    is_last.then(|| HaltCause::StepFailed { step, code: code.clone() })
}

/// A rollback that has gone on past a bad member halts when nothing else is left to do.
fn bad_member(rollout: &Rollout) -> Option<HaltCause> {
    let step = failed_steps(rollout).find(|id| rollout.step(*id).is_some_and(|s| rollout.goes_on_past(s)))?;
    let Some(StepPhase::Failed { code, .. }) = rollout.phase(step) else { return None };
    let is_idle = !rollout.steps.values().any(|record| matches!(record.phase, StepPhase::Assigned { .. }));
    (rollout.goes_on() && is_idle).then(|| HaltCause::StepFailed { step, code: code.clone() })
}

/// In a rollback a member that was never stopped passes a serial run before the others: it only has to be let in, and users wait.
fn in_turn<'a>(rollout: &Rollout, mut steps: Vec<(&'a Step, Outlook)>) -> Vec<(&'a Step, Outlook)> {
    if rollout.way() == Direction::Undo {
        let never_stopped = |step: &&Step| {
            step.action.kind() == ActionKind::StartService
                && rollout.phase(step.id) == Some(&StepPhase::NotNeeded)
        };
        let runs = rollout.way_steps().iter().filter(never_stopped);
        let runs: BTreeSet<&Target> = runs.map(|step| &step.target).collect();
        let goes_first = |step: &Step| {
            step.serial.as_ref().is_some_and(|serial| runs.contains(&Target::Member(serial.member.clone())))
        };
        steps.sort_by_key(|(step, _)| !goes_first(step));
    }
    steps
}

/// Whether the leader would now hand out the first step that users notice.
pub fn puts_users_out(rollout: &Rollout, facts: &Facts) -> bool {
    let ready = |(step, outlook): &(&Step, Outlook)| {
        step.phase == Phase::Outage && matches!(outlook, Outlook::Ready(_))
    };
    is_before_outage(rollout) && outlook(rollout, facts).iter().any(ready)
}

/// Whether a command is not proposed already. An assignment names its own step, so it never is.
fn is_news(commands: &[Command], command: &Command) -> bool {
    matches!(command, Command::Assign { .. }) || !commands.contains(command)
}

/// Whether a step's member may enter its serial run beside what is proposed already. A second member would be rejected,
/// and a rejected proposal is not repeated for a while: the outage would wait for nothing.
fn enters<'a>(
    inside: &mut BTreeMap<&'a str, &'a MemberName>,
    step: &'a Step,
    is_open: impl Fn(&Step) -> bool,
) -> bool {
    let Some(serial) = &step.serial else { return true };
    (serial.together && is_open(step))
        || *inside.entry(&serial.run).or_insert(&serial.member) == &serial.member
}

/// An assignment whose agent is gone or silent past the deadline. Time only ever causes a halt. In a halt only the closing of a
/// migration attempt goes on, and every way on waits for it: there it is said of the step, and taken back once its agent is
/// heard again.
fn lost(rollout: &Rollout, facts: &Facts) -> Option<Command> {
    let halted = rollout.halted().is_some();
    let halt = |cause| Some(Command::Halt { rollout: rollout.id, cause });
    for (database, grant) in &rollout.grants {
        if grant.state == GrantState::Open && !facts.is_alive(&grant.member, rollout) {
            let cause = HaltCause::UpgraderLost { member: grant.member.clone(), database: database.clone() };
            return halt(cause);
        }
    }
    for (id, record) in &rollout.steps {
        let StepPhase::Assigned { member, blocked, .. } = &record.phase else { continue };
        let Some(step) = rollout.step(*id).filter(|step| !halted || is_shutting(rollout, step)) else {
            continue;
        };
        let said = blocked.as_ref().filter(|report| report.is_missed());
        let since = facts.assigned.get(&(*id, record.attempt)).copied().unwrap_or(facts.now);
        let cause = if !facts.is_alive(member, rollout)
            && !matches!(step.who, Who::MigratingNode(_))
            && !step.action.reboots()
        {
            HaltCause::MemberLost { member: member.clone(), step: *id }
        } else if facts.now.since(since).0 > time_limit(rollout, step).0.saturating_add(ANSWER_GRACE.0) {
            HaltCause::NoAnswer { member: member.clone(), step: *id }
        } else if said.is_some() {
            return Some(Command::ReportBlocked { attempt: attempt_at(rollout, *id)?, blocked: None });
        } else {
            continue;
        };
        if !halted || said.is_none_or(|report| report.code != cause.code()) {
            return halt(cause);
        }
    }
    None
}
