//! Halts and failed attempts, for the page and the report.

use super::{
    Clock,
    node::{Element, el, says},
    parts::{capitalised, error, moment},
};
use lockkeeper_core::{rollout::state::FailedAttempt, time::span, view::HaltView};

/// How long it has lasted; none if that was not recorded.
pub(super) fn duration(halt: &HaltView, now: u64) -> Option<u64> {
    halt.recorded.then(|| halt.ended.unwrap_or(now).saturating_sub(halt.since))
}

/// Whether this attempt is the cause of this halt.
pub(super) fn caused(attempt: &FailedAttempt, halt: &HaltView) -> bool {
    halt.step == Some(attempt.step.0) && halt.since == attempt.ended.0
}

pub(super) fn halt(halt: &HaltView, now: u64, clock: Clock<'_>) -> Element {
    let lasted = match (duration(halt, now), halt.ended) {
        (None, _) => "Halted".to_owned(),
        (Some(ms), None) => format!("Halted for {} so far", span(ms)),
        (Some(ms), Some(_)) => format!("Halted for {}", span(ms)),
    };
    el("li")
        .put(moment(halt.since, clock))
        .put(says("b", lasted))
        .put(says("code", &*halt.code))
        .put(error(&if halt.step.is_some() { capitalised(&halt.cause) } else { halt.cause.clone() }))
        .all(halt.ended.map(|_| says("span", format!("Ended: {}", halt.ended_by))))
}

pub(super) fn attempt(failed: &FailedAttempt, clock: Clock<'_>) -> Element {
    let took = span(failed.ended.0.saturating_sub(failed.began.0));
    el("li")
        .put(moment(failed.ended.0, clock))
        .put(says("b", format!("Step {} failed on {} after {took}", failed.step, failed.member)))
        .put(says("code", &*failed.code))
        .put(error(&failed.text))
}
