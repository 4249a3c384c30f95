//! Who reads a view, and so whether it may contain the output of commands.

use crate::{
    fault::Fault,
    identity::{Right, Role},
    output::{plain, withheld_in_json, withhold},
    plan::trial::Trial,
    rollout::{Rollout, State, StepPhase, Stop, command::HaltCause},
};
use std::sync::Arc;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    /// Operators and admins, who read everything.
    Operators,
    /// Viewers, approvers, and whoever receives notices.
    Others,
}

impl Audience {
    pub const fn of(role: Role) -> Self {
        if role.may(Right::Operate) { Self::Operators } else { Self::Others }
    }

    /// The state to make their views from. Views add their own words to a failure's text, which this way survive. Nothing may be
    /// decided or stored by the result.
    pub fn state(self, state: &Arc<State>) -> Arc<State> {
        let mut state = state.clone();
        if self == Self::Others {
            let State { rollout, history, trials, .. } = Arc::make_mut(&mut state);
            rollout.iter_mut().chain(history.iter_mut().map(Arc::make_mut)).for_each(withhold_in_rollout);
            trials.trials_mut().for_each(withhold_in_trial);
        }
        state
    }

    /// A finished view. This covers what hosts say at the moment, such as their health, which is in no state.
    pub fn json(self, json: String) -> String {
        match self {
            Self::Operators => plain(&json),
            Self::Others => withheld_in_json(&json),
        }
    }

    /// Texts that each tell of one thing.
    pub fn filter<'a>(self, texts: impl IntoIterator<Item = &'a mut String>) {
        for text in texts {
            match self {
                Self::Operators => *text = plain(text),
                Self::Others => withhold(text),
            }
        }
    }

    /// Faults, before they are rendered as one text.
    pub fn filter_faults(self, faults: &mut [Fault]) {
        self.filter(
            faults.iter_mut().flat_map(|fault| [&mut fault.message, &mut fault.found, &mut fault.help]),
        );
    }
}

fn withhold_in_rollout(rollout: &mut Rollout) {
    for record in rollout.steps.values_mut() {
        match &mut record.phase {
            StepPhase::Assigned { blocked: Some(report), .. } => withhold(&mut report.text),
            StepPhase::Done { evidence: text, .. } | StepPhase::Failed { text, .. } => withhold(text),
            StepPhase::Assigned { blocked: None, .. } | StepPhase::Pending | StepPhase::NotNeeded => {}
        }
    }
    if let Some(Stop::Halted { cause, .. }) = &mut rollout.stop {
        withhold_in_cause(cause);
    }
    rollout.automatic.cause.iter_mut().for_each(withhold_in_cause);
    rollout.automatic.declined.iter_mut().for_each(|(_, obstacle)| withhold(obstacle));
    for halt in &mut rollout.incidents.halts {
        withhold_in_cause(&mut halt.cause);
        halt.error.iter_mut().for_each(|(_, text)| withhold(text));
    }
    rollout.incidents.failed_attempts.iter_mut().for_each(|attempt| withhold(&mut attempt.text));
    rollout.events.iter_mut().filter_map(|event| event.kind.quotation_mut()).for_each(withhold);
    rollout.trials.values_mut().for_each(withhold_in_trial);
}

fn withhold_in_cause(cause: &mut HaltCause) {
    if let HaltCause::MemberFailed { text, .. } = cause {
        withhold(text);
    }
}

fn withhold_in_trial(trial: &mut Trial) {
    let report = &mut trial.report;
    report.errors.clear();
    let told = trial.end.as_mut().map(|end| &mut end.told);
    report.refused.iter_mut().chain(&mut report.notes).chain(told).for_each(withhold);
}
