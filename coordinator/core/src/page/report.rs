//! The report of one rollout for people who were not there: one file that needs nothing else, to be read, sent and printed.

use super::{
    Clock, LOOKS, lanes,
    node::{Element, el, says},
    parts::{events, moment, owed, part, step},
};
use crate::{
    time::span,
    view::{HistoryRollout, RolloutView, Stamp, StepView, picture},
};

/// The HTML file. `cluster` may be empty where nobody knows its name any more.
pub fn report(cluster: &str, entry: &HistoryRollout, stamp: &Stamp, clock: Clock<'_>) -> String {
    let rollout = &entry.rollout;
    let what = format!("{cluster} {} → {}", rollout.from, rollout.to);
    let title = says("title", format!("{} ({})", what.trim(), rollout.state)).html();
    let mut main = el("main")
        .put(says("h1", format!("Upgrade of {}", what.trim())))
        .put(summary(entry, stamp.as_of, clock))
        .put(approvals(entry, clock));
    if let Some(picture) = lanes::picture(rollout, stamp.as_of, clock) {
        main = main.put(part("The night").put(picture));
    }
    let main = main
        .put(steps(rollout, clock))
        .put(changed(rollout, clock))
        .put(lost(entry, clock))
        .put(part("Events").put(events(entry.events.iter(), clock)))
        .put(source(stamp, clock))
        .html();
    format!(
        "<!doctype html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"default-src 'none'; style-src 'unsafe-inline'\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n{title}\n<style>\n{LOOKS}</style>\n\
         </head>\n<body class=\"report\">\n{main}\n</body>\n</html>\n"
    )
}

/// How it ended, when, and how long users were out.
fn summary(entry: &HistoryRollout, now: u64, clock: Clock<'_>) -> Element {
    let rollout = &entry.rollout;
    let fact = |name: &str, value: Element| el("div").put(says("dt", name)).put(el("dd").put(value));
    let outage = match picture::outage_ms(rollout, now) {
        None => says("b", "none"),
        Some(ms) => says("b", span(ms)).text(match entry.forecast_outage {
            0 => String::new(),
            forecast => {
                let than = if ms > forecast { "longer" } else { "shorter" };
                format!(" ({} {than} than the forecast of {})", span(ms.abs_diff(forecast)), span(forecast))
            }
        }),
    };
    let ended = match rollout.ended {
        Some(ended) => el("b").put(moment(ended, clock)),
        None => says("b", "not yet"),
    };
    let upgraders: Vec<String> =
        rollout.grant.iter().map(|(database, grant)| format!("{database} by {}", grant.member)).collect();
    let facts = el("dl")
        .class("facts")
        .put(fact(
            "Result",
            says("strong", &*rollout.state).class("state").with("data-state", &*rollout.state),
        ))
        .put(fact("Started", el("b").put(moment(rollout.started, clock)).text(format!(" by {}", rollout.by))))
        .put(fact("Ended", ended))
        .put(fact("Outage", outage));
    let facts = match upgraders.is_empty() {
        true => facts,
        false => facts.put(fact("Upgraded", says("b", upgraders.join(", ")))),
    };
    el("section").put(facts).put(el("p").text("Plan ").put(says("code", &*rollout.plan)))
}

fn approvals(entry: &HistoryRollout, clock: Clock<'_>) -> Element {
    let part = part("Approvals");
    if entry.approvals.is_empty() {
        return part.put(says("p", "None is known."));
    }
    let one = |approval: &crate::view::ApprovalView| {
        el("li")
            .put(moment(approval.at, clock))
            .put(says("b", &*approval.by))
            .put(says("span", &*approval.role))
            .put(says("span", &*approval.reference).class("said"))
            .all(approval.certificate.iter().map(|certificate| {
                says("span", format!("certificate issued by {}, ", certificate.issued_by))
                    .put(moment(certificate.issued.0, clock))
            }))
    };
    part.put(el("ul").class("rows").all(entry.approvals.iter().map(one)))
}

/// Every step that was taken, with what proves it; then those that were not needed, by their number alone.
fn steps(rollout: &RolloutView, clock: Clock<'_>) -> Element {
    let taken = rollout.steps.iter().filter(|step| !matches!(step.state.as_str(), "pending" | "not-needed"));
    let cells = |cells: [Element; 6]| el("tr").all(cells);
    let one = |taken: &StepView| {
        let began = taken.began.map_or(el("td"), |at| el("td").put(moment(at, clock)));
        let took = taken.began.zip(taken.ended).map(|(began, ended)| span(ended.saturating_sub(began)));
        let by = taken.member.clone().unwrap_or_default();
        let proof = match taken.state.as_str() {
            "done" => el("td").class("said").text(&*taken.text),
            state => {
                el("td").class("said").put(says("b", state).class("bad")).text(format!(" {}", taken.text))
            }
        };
        let number = says("th", taken.id.to_string()).with("scope", "row");
        cells([
            number,
            says("td", step(taken)),
            says("td", by),
            began,
            says("td", took.unwrap_or_default()),
            proof,
        ])
    };
    let heads =
        ["Step", "What", "By", "Began", "Took", "Evidence"].map(|head| says("th", head).with("scope", "col"));
    let table = el("table").put(el("thead").put(el("tr").all(heads))).put(el("tbody").all(taken.map(one)));
    let told = format!("{} of {} steps are settled.", rollout.done, rollout.total);
    part("The plan, and what proves it").put(says("p", told)).put(table)
}

fn changed(rollout: &RolloutView, clock: Clock<'_>) -> Element {
    let part = part("Settings that were changed");
    match picture::owed(rollout) {
        (0, _) => part.put(says("p", "None.")),
        (changed, 0) => {
            part.put(says("p", format!("All {changed} are answered for."))).put(owed(&rollout.owed, clock))
        }
        (changed, open) => part
            .put(says("p", format!("{open} of {changed} are still owed.")).class("bad"))
            .put(owed(&rollout.owed, clock)),
    }
}

/// What was given up, by whose word: rows of a restore, members that were left out; and what was tried in vain.
fn lost(entry: &HistoryRollout, clock: Clock<'_>) -> Element {
    let restored = entry.restore.iter().map(|restore| {
        let rows = match restore.accept_loss.as_deref() {
            None => "no row written since was given up".to_owned(),
            Some("all") => "all rows written since were given up".to_owned(),
            Some(rows) => format!("up to {rows} rows written since were given up"),
        };
        word("The old state was restored", &rows, (&restore.by, &restore.reason, restore.at), clock)
    });
    let left = entry
        .left_out
        .iter()
        .map(|left| word(&left.what, "was left out", (&left.by, &left.reason, left.at), clock));
    let again = entry.rollout.steps.iter().filter(|step| step.attempts > 1).map(|again| {
        el("li")
            .put(says("b", format!("step {}", again.id)))
            .put(says("span", format!("took {} tries", again.attempts)))
    });
    let list = el("ul").class("rows").all(restored).all(left).all(again);
    let part = part("What was lost or went wrong");
    if list.is_empty() { part.put(says("p", "Nothing.")) } else { part.put(list) }
}

/// A person's decision: who, why and when.
fn word(what: &str, came: &str, (by, reason, at): (&str, &str, u64), clock: Clock<'_>) -> Element {
    el("li")
        .put(says("b", what))
        .put(says("span", came))
        .put(says("span", format!("{by}: {reason}")).class("said"))
        .put(el("small").put(moment(at, clock)))
}

fn source(stamp: &Stamp, clock: Clock<'_>) -> Element {
    let old = if stamp.stale { ", which heard no quorum" } else { "" };
    el("footer")
        .text(format!("From the log of {}{old}, up to entry {}, as of ", stamp.source, stamp.applied.0))
        .put(moment(stamp.as_of, clock))
}
