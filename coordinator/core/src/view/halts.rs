//! The halts of a rollout, each with its cause and its end.

use crate::rollout::{
    Rollout,
    command::{CommandKind, HaltCause},
    state::{Event, HaltEnd, HaltRecord},
};
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HaltView {
    /// When it began, log time.
    pub since: u64,
    /// When it ended; none while it lasts, or if that was not recorded.
    pub ended: Option<u64>,
    /// The error code, or the word for the cause.
    pub code: String,
    /// The step that failed, if that is the cause.
    pub step: Option<u32>,
    /// The cause, for people.
    pub cause: String,
    /// The output of a command that `cause` quotes. Only operators get it.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub output: String,
    /// What ended it, for people.
    pub ended_by: String,
    /// False if only its event is left, as of a rollout of 0.2.0.
    pub recorded: bool,
}

/// Oldest first.
pub fn halts(rollout: &Rollout) -> Vec<HaltView> {
    let records = &rollout.incidents.halts;
    let earlier =
        rollout.events.iter().filter(|event| records.first().is_none_or(|first| event.time < first.since));
    earlier.filter_map(from_event).chain(records.iter().map(from_record)).collect()
}

fn from_event(event: &Event) -> Option<HaltView> {
    Some(HaltView {
        since: event.time.0,
        ended: None,
        code: event.kind.halt_code()?.to_owned(),
        step: None,
        cause: "details were not recorded; see the events".to_owned(),
        output: String::new(),
        ended_by: String::new(),
        recorded: false,
    })
}

fn from_record(halt: &HaltRecord) -> HaltView {
    let (code, step) = if let HaltCause::StepFailed { step, code } = &halt.cause {
        (code.as_str(), Some(step.0))
    } else {
        (halt.cause.code(), None)
    };
    let cause = match step.zip(halt.error.as_ref()) {
        Some((step, (member, text))) => format!("step {step} failed on {member}: {text}"),
        None => halt.cause.to_string(),
    };
    HaltView {
        since: halt.since.0,
        ended: halt.end.as_ref().map(|end| end.at.0),
        code: code.to_owned(),
        step,
        output: crate::output::of(&cause),
        cause,
        ended_by: halt.end.as_ref().map(ended_by).unwrap_or_default(),
        recorded: true,
    }
}

fn ended_by(end: &HaltEnd) -> String {
    match (&end.by, end.command) {
        (None, _) => "automatic".to_owned(),
        (Some(by), CommandKind::Apply) => format!("amended plan by {by}"),
        (Some(by), CommandKind::ExcludeBalancer) => format!("exclude by {by}"),
        (Some(by), CommandKind::AcceptChange) => format!("changes accept by {by}"),
        (Some(by), command) => format!("{} by {by}", format!("{command:?}").to_lowercase()),
    }
}
