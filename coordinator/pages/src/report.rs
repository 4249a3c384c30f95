//! The report of one rollout for people who were not there: one file that needs nothing else, to be read, sent and printed.

use super::{
    Clock, LOOKS, halts, lanes,
    node::{Element, el, says},
    parts::{self, events, moment, part, step, temporary_changes},
    plan,
};
use lockkeeper_core::{
    time::span,
    view::{HistoryRollout, RolloutView, Stamp, StepState, StepView, picture},
};

/// The HTML file. `cluster` may be empty where nobody knows its name any more.
pub fn report(cluster: &str, entry: &HistoryRollout, stamp: &Stamp, clock: Clock<'_>) -> String {
    let rollout = &entry.rollout;
    let what = format!("{cluster} {} → {}", rollout.from, rollout.to);
    let title = says("title", format!("{} ({})", what.trim(), rollout.state)).html();
    let mut main = el("main")
        .put(says("h1", format!("Upgrade of {}", what.trim())))
        .put(summary(entry, stamp.as_of, clock))
        .put(failures(entry, stamp.as_of, clock))
        .put(part("Trial").put(plan::trials(&entry.trials, clock)))
        .put(approvals(entry, clock));
    if let Some(picture) = lanes::picture(rollout, &entry.halts, &entry.failed_attempts, stamp.as_of, clock) {
        main = main.put(part("Timeline").put(picture));
    }
    let main = main
        .put(steps(rollout, clock))
        .put(changed(rollout, clock))
        .put(lost(entry, clock))
        .put(part("Events").put(events(entry.events.iter().filter(|event| !event.detail), clock)))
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
    let halted: Option<u64> = entry.halts.iter().map(|halt| halts::duration(halt, now)).sum();
    let halted = match (entry.halts.len(), halted) {
        (0, _) => "none".to_owned(),
        (count, Some(ms)) => format!("{count}, for {} in total", span(ms)),
        (count, None) => count.to_string(),
    };
    let upgraders: Vec<String> =
        rollout.grant.iter().map(|(database, grant)| format!("{} ({database})", grant.member)).collect();
    let facts = el("dl")
        .class("facts")
        .put(fact(
            "Result",
            says("strong", parts::state_word(rollout.state.as_str()))
                .class("state")
                .with("data-state", rollout.state.as_str()),
        ))
        .put(fact("Started", el("b").put(moment(rollout.started, clock)).text(format!(" by {}", rollout.by))))
        .put(fact("Ended", ended))
        .put(fact("Outage", outage))
        .put(fact("Halts", says("b", halted)));
    let facts = rollout
        .hold
        .iter()
        .fold(facts, |facts, hold| facts.put(fact("Requests", says("b", hold.to_string()))));
    let facts = match upgraders.is_empty() {
        true => facts,
        false => facts.put(fact("Migrating node", says("b", upgraders.join(", ")))),
    };
    el("section").put(facts).put(el("p").text("Plan ").put(says("code", &*rollout.plan)))
}

fn approvals(entry: &HistoryRollout, clock: Clock<'_>) -> Element {
    let part = part("Approvals");
    if entry.approvals.is_empty() {
        return part.put(says("p", "None is recorded."));
    }
    part.put(parts::approvals(&entry.approvals, clock))
}

/// Every halt, then the failed attempts that caused none.
fn failures(entry: &HistoryRollout, now: u64, clock: Clock<'_>) -> Element {
    let others = entry
        .failed_attempts
        .iter()
        .filter(|attempt| !entry.halts.iter().any(|halt| halts::caused(attempt, halt)));
    let list = el("ul")
        .class("rows")
        .all(entry.halts.iter().map(|halt| halts::halt(halt, now, clock)))
        .all(others.map(|attempt| halts::attempt(attempt, clock)));
    part("Halts and failures").put(if list.is_empty() {
        says("p", "The rollout did not halt.")
    } else {
        list
    })
}

/// Every step that was taken, with what proves it; then those that were not needed, by their number alone.
fn steps(rollout: &RolloutView, clock: Clock<'_>) -> Element {
    let taken =
        rollout.steps.iter().filter(|step| !matches!(step.state, StepState::Pending | StepState::NotNeeded));
    let cells = |cells: [Element; 6]| el("tr").all(cells);
    let one = |taken: &StepView| {
        let began = taken.began.map_or(el("td"), |at| el("td").put(moment(at, clock)));
        let took = taken.began.zip(taken.ended).map(|(began, ended)| span(ended.saturating_sub(began)));
        let by = taken.member.clone().unwrap_or_default();
        let proof = match taken.state {
            StepState::Done => el("td").class("said").text(&*taken.text),
            state => el("td")
                .class("said")
                .put(says("b", state.as_str()).class("bad"))
                .text(format!(" {}", taken.text)),
        };
        let number = says("th", taken.id.to_string()).with("scope", "row");
        cells([
            number,
            says("td", step(taken))
                .all((taken.attempts > 1).then(|| says("small", format!(" (attempt {})", taken.attempts)))),
            says("td", by),
            began,
            says("td", took.unwrap_or_default()),
            proof,
        ])
    };
    let heads =
        ["Step", "What", "Host", "Began", "Took", "Result"].map(|head| says("th", head).with("scope", "col"));
    let table = el("table").put(el("thead").put(el("tr").all(heads))).put(el("tbody").all(taken.map(one)));
    let told = format!("{} of {} steps are finished.", rollout.done, rollout.total);
    part("Steps").put(says("p", told)).put(table)
}

fn changed(rollout: &RolloutView, clock: Clock<'_>) -> Element {
    let part = part("Temporary changes");
    match picture::change_counts(rollout) {
        (0, _) => part.put(says("p", "None.")),
        (changed, 0) => part
            .put(says("p", format!("None of the {changed} is left to revert.")))
            .put(temporary_changes(&rollout.temporary_changes, clock)),
        (changed, open) => part
            .put(says("p", format!("{open} of {changed} are not reverted yet.")).class("bad"))
            .put(temporary_changes(&rollout.temporary_changes, clock)),
    }
}

/// What was given up, by whose word: rows of a restore, members that were left out.
fn lost(entry: &HistoryRollout, clock: Clock<'_>) -> Element {
    let restored = entry.restore.iter().map(|restore| {
        let rows = match restore.accept_loss.as_deref() {
            None if restore.accepted.is_empty() => "no data loss was accepted".to_owned(),
            None => "the loss that the preview showed was accepted".to_owned(),
            Some("all") => "the loss of all data written since the backup was accepted".to_owned(),
            Some(rows) => format!("the loss of up to {rows} rows was accepted"),
        };
        word("Rollback to the backup", &rows, (&restore.by, &restore.reason, restore.at), clock)
    });
    let carried = entry.restore.iter().flat_map(|restore| &restore.carried).map(|(database, report)| {
        let came = match report.losses() {
            _ if report.unmodified => "not restored, because the migration changed nothing".to_owned(),
            lost if lost.is_empty() => format!("kept {}, and lost none", report.kept_rows()),
            lost => format!("kept {}; only in the failed database: {lost}", report.kept_rows()),
        };
        el("li").put(says("b", format!("Database {database}"))).put(says("span", came).class("said"))
    });
    let left = entry
        .left_out
        .iter()
        .map(|left| word(&left.what, "was excluded", (&left.by, &left.reason, left.at), clock));
    let list = el("ul").class("rows").all(restored).all(carried).all(left);
    let part = part("Data loss and exclusions");
    if list.is_empty() { part.put(says("p", "None.")) } else { part.put(list) }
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
    let old = if stamp.stale { ", which had no quorum" } else { "" };
    el("footer")
        .text(format!("From the log of {}{old}, up to entry {}, as of ", stamp.source, stamp.applied.0))
        .put(moment(stamp.as_of, clock))
}
