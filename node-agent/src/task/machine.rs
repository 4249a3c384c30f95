//! One attempt as a pure machine: what is being done, what came of it, what is done next.
//!
//! Knows the order: journal, pre-check, capture, record the temporary change, confirm, journal the start, act, verify,
//! journal the end, report. Does not know how any of it is carried out, and reads no clock. After a crash the same
//! machine starts from what the journal holds; there is no other path.

use crate::{
    code::AgentCode,
    host::{BUSY, Blocked, Done, Failure, Postcheck, Precheck, Unit},
    journal::{AttemptEntry, Ending, frame::PAYLOAD_MAX, record::TEXT_MAX},
};
use lockkeeper_core::{
    plan::ActionKind,
    rollout::{command::Verdict, limits::OUTPUTS_MAX},
    time::BootTime,
};

/// What is known about the attempt beside what is being done. Grows from the journal's entry; the driver keeps it in
/// step with what it writes.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AttemptFacts {
    /// Whether a second start after an unknown first one does no harm.
    pub repeatable: bool,
    /// Whether the step changes something that must be given back.
    pub makes_change: bool,
    /// The value before the first change.
    pub captured: Option<String>,
    /// The start was journalled, and did not end in vain.
    pub started: bool,
    /// The last start did nothing, because others were at work: the next one is not made at once.
    pub in_vain: bool,
    /// The unit the effect runs in.
    pub unit: Option<Unit>,
    /// What the group was last told about being blocked.
    pub told: Option<Blocked>,
    /// Why the last proof did not hold yet.
    pub unproven: Option<String>,
    /// Its time is up because a person or the policy has cancelled it.
    pub cancelled: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptStage {
    /// Check token and local policy, journal the beginning.
    Begin,
    /// Ask the host for a pre-check.
    Look,
    /// Tell the group that the attempt is blocked, or no longer.
    Tell(Option<Blocked>),
    /// Wait a while, then look again.
    Rest,
    /// Journal the value before the change.
    Capture(String),
    /// Commit the temporary change, with this value to revert to.
    RecordChange(String),
    /// Ask the group, linearizably, whether the attempt is still wanted.
    Confirm,
    /// Journal the start, if that is still soon enough after the question.
    Start {
        /// When the question was asked.
        asked: BootTime,
    },
    /// Have the host act.
    Act,
    /// Have the host wait for a unit of an earlier life.
    Adopt(Unit),
    /// Ask the host for a proof.
    Prove,
    /// Wait a while, then ask for the proof again.
    Settle,
    /// End the unit and prove it gone.
    Kill(Unit),
    /// Journal the end.
    End(Ending),
    /// Tell the group the end until it answers.
    Report(Ending),
    /// Journal that the group has answered.
    Close,
    /// Tell the group that this attempt was not even begun.
    Refuse(Failure),
    Over,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptEvent {
    /// The record is durable.
    Journalled,
    /// Fence or local policy forbid it.
    Refused(Failure),
    Saw(Precheck),
    /// The group was told (`true`), or did not answer.
    Told(bool),
    Rested,
    /// The intent is committed.
    ChangeRecorded,
    /// The attempt is wanted as of this moment.
    Current {
        /// When the question was asked.
        asked: BootTime,
    },
    /// The group has taken the attempt back, or another one has it.
    NotCurrent,
    /// Too much time went by since the question.
    Late,
    /// The host came back from acting or adopting.
    Performed(Result<(), Failure>),
    Proof(Postcheck),
    /// The host came back from ending the unit.
    Killed(Result<(), Failure>),
    /// The group has answered the report.
    Acknowledged,
    /// The hard deadline passed.
    Expired,
    /// The attempt is no longer wanted, by what this agent has heard.
    Unwanted,
}

/// An event that cannot happen in a stage: a bug in the driver.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{event} cannot happen while the attempt is at {stage}")]
pub struct Impossible {
    pub stage: &'static str,
    pub event: &'static str,
}

/// Whether an action may be started again when it is not known how far its first start went. Every action is made so
/// that it can, except the upgrade of a database, whose every attempt needs its own grant.
pub const fn is_repeatable(kind: ActionKind) -> bool {
    kind.properties().repeatable
}

/// Where an attempt begins, by what the journal holds of it.
pub fn first(entry: Option<&AttemptEntry>) -> AttemptStage {
    match entry {
        None => AttemptStage::Begin,
        Some(AttemptEntry { reported: true, .. }) => AttemptStage::Over,
        Some(AttemptEntry { ending: Some(ending), .. }) => AttemptStage::Report(ending.clone()),
        Some(AttemptEntry { ending: None, .. }) => AttemptStage::Look,
    }
}

impl AttemptStage {
    /// Whether deadline and withdrawal can interrupt it. The others only write, or must be carried through.
    pub const fn waits(&self) -> bool {
        match self {
            AttemptStage::Look
            | AttemptStage::Tell(_)
            | AttemptStage::Rest
            | AttemptStage::RecordChange(_)
            | AttemptStage::Confirm
            | AttemptStage::Act
            | AttemptStage::Adopt(_)
            | AttemptStage::Prove
            | AttemptStage::Settle => true,
            AttemptStage::Begin
            | AttemptStage::Capture(_)
            | AttemptStage::Start { .. }
            | AttemptStage::Kill(_)
            | AttemptStage::End(_)
            | AttemptStage::Report(_)
            | AttemptStage::Close
            | AttemptStage::Refuse(_)
            | AttemptStage::Over => false,
        }
    }

    /// The stage that follows `event`.
    pub fn next(self, event: AttemptEvent, known: &AttemptFacts) -> Result<AttemptStage, Impossible> {
        let impossible = Impossible { stage: self.word(), event: event.word() };
        match (self, event) {
            (stage, AttemptEvent::Expired) if stage.waits() => Ok(expired(&stage, known)),
            (stage, AttemptEvent::Unwanted) if stage.waits() => Ok(unwanted(stage, known)),
            (AttemptStage::Begin, AttemptEvent::Journalled) => Ok(AttemptStage::Look),
            (AttemptStage::Begin, AttemptEvent::Refused(failure)) => Ok(AttemptStage::Refuse(failure)),
            (AttemptStage::Look, AttemptEvent::Saw(seen)) => Ok(looked(seen, known)),
            (AttemptStage::Tell(None), AttemptEvent::Told(true)) => Ok(AttemptStage::Look),
            (AttemptStage::Tell(_), AttemptEvent::Told(_)) => Ok(AttemptStage::Rest),
            (AttemptStage::Rest, AttemptEvent::Rested) => Ok(AttemptStage::Look),
            (AttemptStage::Capture(text), AttemptEvent::Journalled) => Ok(record_change(text, known)),
            (AttemptStage::RecordChange(_), AttemptEvent::ChangeRecorded) => Ok(AttemptStage::Confirm),
            (AttemptStage::Confirm, AttemptEvent::Current { asked }) => Ok(AttemptStage::Start { asked }),
            (AttemptStage::RecordChange(_) | AttemptStage::Confirm, AttemptEvent::NotCurrent) => {
                Ok(not_current(known))
            }
            (AttemptStage::Start { .. }, AttemptEvent::Late) => Ok(AttemptStage::Confirm),
            (AttemptStage::Start { .. }, AttemptEvent::Journalled) => Ok(AttemptStage::Act),
            (AttemptStage::Start { .. }, AttemptEvent::Refused(failure)) => Ok(fail(failure)),
            (AttemptStage::Act | AttemptStage::Adopt(_), AttemptEvent::Performed(Ok(()))) => {
                Ok(AttemptStage::Prove)
            }
            (AttemptStage::Act | AttemptStage::Adopt(_), AttemptEvent::Performed(Err(failure)))
                if failure.code == BUSY =>
            {
                Ok(AttemptStage::Tell(Some(busy(failure))))
            }
            (AttemptStage::Act | AttemptStage::Adopt(_), AttemptEvent::Performed(Err(failure))) => {
                Ok(fail(failure))
            }
            (AttemptStage::Prove, AttemptEvent::Proof(Postcheck::Proven(done))) => {
                Ok(AttemptStage::End(bounded(done)))
            }
            (AttemptStage::Prove, AttemptEvent::Proof(Postcheck::NotYet(_))) => Ok(AttemptStage::Settle),
            (AttemptStage::Prove, AttemptEvent::Proof(Postcheck::Refuted(failure))) => Ok(fail(failure)),
            (AttemptStage::Settle, AttemptEvent::Rested) => Ok(AttemptStage::Prove),
            (AttemptStage::Kill(unit), AttemptEvent::Killed(result)) => Ok(killed(&unit, result, known)),
            (AttemptStage::End(ending), AttemptEvent::Journalled) => Ok(AttemptStage::Report(ending)),
            (AttemptStage::Report(_), AttemptEvent::Acknowledged) => Ok(AttemptStage::Close),
            (AttemptStage::Close, AttemptEvent::Journalled)
            | (AttemptStage::Refuse(_), AttemptEvent::Acknowledged) => Ok(AttemptStage::Over),
            (_, _) => Err(impossible),
        }
    }

    pub const fn word(&self) -> &'static str {
        match self {
            AttemptStage::Begin => "begin",
            AttemptStage::Look => "look",
            AttemptStage::Tell(Some(_)) => "tell-blocked",
            AttemptStage::Tell(None) => "tell-free",
            AttemptStage::Rest => "rest",
            AttemptStage::Capture(_) => "capture",
            AttemptStage::RecordChange(_) => "owe",
            AttemptStage::Confirm => "confirm",
            AttemptStage::Start { .. } => "start",
            AttemptStage::Act => "act",
            AttemptStage::Adopt(_) => "adopt",
            AttemptStage::Prove => "prove",
            AttemptStage::Settle => "settle",
            AttemptStage::Kill(_) => "kill",
            AttemptStage::End(_) => "end",
            AttemptStage::Report(_) => "report",
            AttemptStage::Close => "close",
            AttemptStage::Refuse(_) => "refuse",
            AttemptStage::Over => "over",
        }
    }
}

impl AttemptEvent {
    pub const fn word(&self) -> &'static str {
        match self {
            AttemptEvent::Journalled => "journalled",
            AttemptEvent::Refused(_) => "refused",
            AttemptEvent::Saw(Precheck::AlreadyDone(_)) => "saw-done",
            AttemptEvent::Saw(Precheck::Running(_)) => "saw-running",
            AttemptEvent::Saw(Precheck::Ready { captured }) if captured.is_empty() => "saw-plain",
            AttemptEvent::Saw(Precheck::Ready { .. }) => "saw-ready",
            AttemptEvent::Saw(Precheck::Mismatch { .. }) => "saw-mismatch",
            AttemptEvent::Saw(Precheck::Unknown(_)) => "saw-unknown",
            AttemptEvent::Saw(Precheck::Blocked(_)) => "saw-blocked",
            AttemptEvent::Saw(Precheck::Refused(_)) => "saw-refused",
            AttemptEvent::Told(true) => "told",
            AttemptEvent::Told(false) => "not-told",
            AttemptEvent::Rested => "rested",
            AttemptEvent::ChangeRecorded => "owed",
            AttemptEvent::Current { .. } => "current",
            AttemptEvent::NotCurrent => "not-current",
            AttemptEvent::Late => "late",
            AttemptEvent::Performed(Ok(())) => "performed",
            AttemptEvent::Performed(Err(_)) => "failed",
            AttemptEvent::Proof(Postcheck::Proven(_)) => "proven",
            AttemptEvent::Proof(Postcheck::NotYet(_)) => "not-yet",
            AttemptEvent::Proof(Postcheck::Refuted(_)) => "refuted",
            AttemptEvent::Killed(Ok(())) => "killed",
            AttemptEvent::Killed(Err(_)) => "not-killed",
            AttemptEvent::Acknowledged => "acknowledged",
            AttemptEvent::Expired => "expired",
            AttemptEvent::Unwanted => "unwanted",
        }
    }
}

fn looked(seen: Precheck, known: &AttemptFacts) -> AttemptStage {
    match seen {
        Precheck::AlreadyDone(done) => AttemptStage::End(bounded(done)),
        Precheck::Running(unit) => AttemptStage::Adopt(unit),
        Precheck::Ready { .. } if known.started && !known.repeatable => {
            fail(AgentCode::EffectUnknown.failure(
                "the agent exited after it recorded the start of this step, and no effect is visible; the \
             step is not started twice",
            ))
        }
        Precheck::Ready { .. } if known.told.is_some() => AttemptStage::Tell(None),
        Precheck::Ready { captured } => match &known.captured {
            // The first value is the original; a later look may see the change.
            Some(first) => record_change(first.clone(), known),
            None if captured.len() > TEXT_MAX => fail(AgentCode::CapturedTooLong.failure(format_args!(
                "the present value has {} bytes and may have at most {TEXT_MAX}",
                captured.len()
            ))),
            // Nothing is changed that would have to be given back: there is nothing to remember.
            None if captured.is_empty() && !known.makes_change => AttemptStage::Confirm,
            None => AttemptStage::Capture(captured),
        },
        Precheck::Mismatch { expected, found } => {
            fail(AgentCode::WorldDiffers.failure(format_args!("expected {expected}, found {found}")))
        }
        Precheck::Unknown(what) => fail(AgentCode::StateUnknown.failure(what)),
        Precheck::Refused(failure) => fail(failure),
        Precheck::Blocked(blocked) if known.told.as_ref() == Some(&blocked) => AttemptStage::Rest,
        Precheck::Blocked(blocked) => AttemptStage::Tell(Some(blocked)),
    }
}

fn busy(failure: Failure) -> Blocked {
    let remedy = "wait if the cause is temporary: the step is retried every 30 s".to_owned();
    Blocked { text: failure.message(), code: failure.code, remedy }
}

fn record_change(captured: String, known: &AttemptFacts) -> AttemptStage {
    if known.makes_change { AttemptStage::RecordChange(captured) } else { AttemptStage::Confirm }
}

fn not_current(known: &AttemptFacts) -> AttemptStage {
    if known.started {
        fail(AgentCode::Overtaken.failure("the rollout withdrew the step after its start was recorded"))
    } else {
        AttemptStage::End(Ending::Dropped)
    }
}

/// What has started goes on to its end; what has not is given back.
fn unwanted(stage: AttemptStage, known: &AttemptFacts) -> AttemptStage {
    if known.started || matches!(stage, AttemptStage::Adopt(_)) {
        stage
    } else {
        AttemptStage::End(Ending::Dropped)
    }
}

fn expired(stage: &AttemptStage, known: &AttemptFacts) -> AttemptStage {
    match (stage, &known.unit) {
        (AttemptStage::Adopt(unit), _) | (_, Some(unit)) => AttemptStage::Kill(unit.clone()),
        (_, None) => fail(cause(known).0.failure(passed(known))),
    }
}

/// People must learn what was waited for, or they can only try again.
fn passed(known: &AttemptFacts) -> String {
    let blocked = || known.told.as_ref().map(|blocked| blocked.text.as_str());
    let why = known.unproven.as_deref().or_else(blocked).map(|why| format!(": {why}")).unwrap_or_default();
    format!("{}{why}", cause(known).1)
}

const fn cause(known: &AttemptFacts) -> (AgentCode, &'static str) {
    if known.cancelled {
        (AgentCode::Cancelled, "the step did not finish")
    } else {
        (AgentCode::DeadlinePassed, "the hard deadline passed")
    }
}

fn killed(unit: &Unit, result: Result<(), Failure>, known: &AttemptFacts) -> AttemptStage {
    let passed = passed(known);
    match result {
        Ok(()) => {
            fail(cause(known).0.failure(format_args!(
                "{passed}; unit {} was stopped and no process of it is left",
                unit.name
            )))
        }
        Err(failure) => {
            let text = format_args!("{passed}; unit {}: {failure}", unit.name);
            fail(AgentCode::UnitNotGone.failure(text))
        }
    }
}

/// What a record of the journal has left for a failure's text or a step's outputs. An agent that cannot write its journal exits.
const RESULT_MAX: usize = PAYLOAD_MAX - 2 * TEXT_MAX - 512;

fn fail(failure: Failure) -> AttemptStage {
    let message = failure.message();
    let failure = Failure::new(failure.code, &message[..message.floor_char_boundary(RESULT_MAX)]);
    let verdict: Option<Verdict> = None;
    AttemptStage::End(Ending::Failed { failure, verdict })
}

/// What is larger than the state takes would be refused there, and the step would wait for ever.
fn bounded(mut done: Done) -> Ending {
    let long = |text: &String| text.len() > TEXT_MAX;
    if done.outputs.len() > OUTPUTS_MAX
        || done.outputs.values().any(long)
        || done.outputs.iter().map(|(name, value)| name.len() + value.len()).sum::<usize>() > RESULT_MAX
        || done.read_back.as_ref().is_some_and(long)
    {
        let text = format_args!("at most {OUTPUTS_MAX} outputs of {TEXT_MAX} bytes, and {RESULT_MAX} in all");
        return Ending::Failed { failure: AgentCode::OutputsTooLong.failure(text), verdict: None };
    }
    let mut end = done.evidence.len().min(TEXT_MAX);
    while !done.evidence.is_char_boundary(end) {
        end -= 1;
    }
    done.evidence.truncate(end);
    Ending::Done(done)
}

#[cfg(test)]
mod tests;
