//! What the console's page and the report both show.

use super::{
    Clock,
    node::{Element, el, says},
};
use lockkeeper_core::{
    output,
    rollout::hold::HoldFigures,
    view::{ApprovalView, ChangeState, ChangeView, EventView, StepView},
    wording,
};

/// A moment. A script may write it in the reader's own time zone.
pub fn moment(at: u64, clock: Clock<'_>) -> Element {
    says("time", clock(at)).with("data-at", at.to_string())
}

pub fn part(title: &str) -> Element {
    el("section").put(says("h2", title))
}

/// Settings that were changed, those still to be reverted first.
pub fn temporary_changes(all: &[ChangeView], clock: Clock<'_>) -> Element {
    let mut all: Vec<&ChangeView> = all.iter().collect();
    all.sort_by_key(|change| change.state != ChangeState::ToRevert);
    let one = |change: &ChangeView| {
        let state = match change.state {
            ChangeState::ToRevert => says("b", "to be reverted"),
            ChangeState::Restored => says("span", "reverted"),
            ChangeState::Accepted => says("span", "left as it is"),
            other => says("span", other.as_str()),
        };
        el("li")
            .put(state)
            .put(says("code", wording::change(&change.key)))
            .put(says("span", format!("was {}", change.captured)).class("said"))
            .put(el("small").text("changed ").put(moment(change.since, clock)))
    };
    el("ul").class("rows").all(all.into_iter().map(one))
}

pub fn events<'a>(all: impl Iterator<Item = &'a EventView>, clock: Clock<'_>) -> Element {
    let one = |event: &EventView| {
        let step = event.step.map(|step| format!("step {step}: ")).unwrap_or_default();
        el("li").put(moment(event.time.0, clock)).put(says("span", step + &event.text).class("said"))
    };
    el("ol").class("rows events").all(all.map(one))
}

pub fn step(step: &StepView) -> String {
    format!("{} {}", wording::title_of(&step.action), step.target)
}

/// Who approved, and with whose certificate.
pub fn approvals(all: &[ApprovalView], clock: Clock<'_>) -> Element {
    let one = |approval: &ApprovalView| {
        el("li")
            .put(moment(approval.at, clock))
            .put(says("b", format!("approved by {}", approval.by)))
            .put(says("span", &*approval.role))
            .put(says("span", &*approval.reference).class("said"))
            .all(approval.certificate.iter().map(|certificate| {
                says("small", format!("certificate issued by {}, ", certificate.issued_by))
                    .put(moment(certificate.issued.0, clock))
            }))
    };
    el("ul").class("rows").all(all.iter().map(one))
}

pub fn paragraph(text: impl Into<String>) -> Element {
    says("p", text).class("said")
}

/// A box with one figure, and a remark below it.
pub fn fact(name: &str, value: Element, remark: impl Into<String>) -> Element {
    el("div").put(says("dt", name)).put(el("dd").put(value).put(says("small", remark).class("said")))
}

/// What became of held requests.
pub fn requests(hold: &HoldFigures) -> Element {
    fact("Requests", says("span", hold.to_string()), "")
}

/// A part that opens with a click.
pub fn folded(title: impl Into<String>) -> Element {
    el("details").put(says("summary", title))
}

pub fn capitalised(text: &str) -> String {
    let mut rest = text.chars();
    rest.next().map(|first| first.to_uppercase().chain(rest).collect()).unwrap_or_default()
}

/// An agent's error text, with the program's output on a line of its own.
pub fn error(text: &str) -> Element {
    match output::for_display(output::without_pending_verdict(text)) {
        (what, output) if output.is_empty() => says("span", what),
        (what, output) => says("span", format!("{what}\n")).put(says("code", output)),
    }
    .class("said")
}
