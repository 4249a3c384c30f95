//! The report of one rollout for people who were not there: one file that needs nothing else, to be read, sent and printed.

use super::{
    Clock, LOOKS, halts, lanes,
    node::{Element, el, says},
    parts::{self, events, fact, moment, part, requests, step, temporary_changes},
    plan::{self, Changes},
};
use lockkeeper_core::{
    time::span,
    view::{HistoryRollout, RolloutView, Stamp, StepState, StepView, picture},
    wording::count,
};

/// The HTML file. `cluster` may be empty where nobody knows its name any more.
pub fn report(cluster: &str, entry: &HistoryRollout, stamp: &Stamp, clock: Clock<'_>) -> String {
    let rollout = &entry.rollout;
    let what = format!("{cluster} {} → {}", rollout.from, rollout.to);
    let title = says("title", format!("{} ({})", what.trim(), picture::state_word(rollout))).html();
    let mut main = el("main")
        .put(says("h1", format!("Upgrade of {}", what.trim())))
        .put(summary(entry, stamp.as_of, clock))
        .put(failures(entry, stamp.as_of, clock))
        .put(part("Trial").put(plan::trials(&entry.trials, Changes::Open, clock)))
        .put(approvals(entry, clock));
    if let Some(picture) = lanes::picture(rollout, &entry.halts, &entry.failed_attempts, stamp.as_of, clock) {
        main = main.put(part("Timeline").put(picture));
    }
    let main = main
        .put(steps(&entry.runs(), clock))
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
    let decided = |at: u64, by: &str| el("b").put(moment(at, clock)).text(format!(" by {by}"));
    let turn = rollout.turned_back.as_ref().map(|turn| {
        fact(&parts::capitalised(turn.word()), decided(turn.at, &turn.by), &*turn.reason).class("turn")
    });
    let fact = |name: &str, value: Element| fact(name, value, "");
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
            says("strong", picture::state_word(rollout))
                .class("state")
                .with("data-state", rollout.state.as_str()),
        ))
        .put(fact("Started", decided(rollout.started, &rollout.by)))
        .all(turn)
        .put(fact("Ended", ended))
        .put(fact("Outage", outage))
        .put(fact("Halts", says("b", halted)))
        .all(rollout.hold.iter().map(requests))
        .all((!upgraders.is_empty()).then(|| fact("Migrating node", says("b", upgraders.join(", ")))));
    let closing = rollout.closing.as_deref().map(|text| says("p", text).class("closing"));
    el("section").all(closing).put(facts).put(el("p").text("Plan ").put(says("code", &*rollout.plan)))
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

/// Every run of a step, with its result.
fn steps(runs: &[StepView], clock: Clock<'_>) -> Element {
    let cells = |cells: [Element; 6]| el("tr").all(cells);
    let one = |taken: &StepView| {
        let began = taken.began.map_or(el("td"), |at| el("td").put(moment(at, clock)));
        let took = taken.began.zip(taken.ended).map(|(began, ended)| span(ended.saturating_sub(began)));
        let by = taken.member.clone().unwrap_or_default();
        let proof = match taken.state {
            StepState::Done if taken.text.is_empty() => says("td", "done"),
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
    let table =
        el("table").put(el("thead").put(el("tr").all(heads))).put(el("tbody").all(runs.iter().map(one)));
    let with = |state| runs.iter().filter(|run| run.state == state).count() as u64;
    let back = runs.iter().filter(|run| run.undo).count();
    let others = [(with(StepState::Failed), "failed"), (with(StepState::Assigned), "under way")];
    let others =
        others.into_iter().filter(|(runs, _)| *runs > 0).map(|(runs, word)| format!(", {runs} {word}"));
    let back = if back > 0 { format!(", {back} of them to go back") } else { String::new() };
    let (all, done) = (count(runs.len() as u64, "step"), with(StepState::Done));
    let told = format!("{all} ran{back}: {done} done{}.", String::from_iter(others));
    part("Steps").put(says("p", told).class("count")).put(table)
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
        let came = match restore.accept_loss {
            _ if !restore.acceptances.is_empty() => "was ordered",
            None if restore.accepted.is_empty() => "was ordered, and no data loss was accepted",
            // An agent of an earlier release has answered.
            None | Some(_) => "was ordered; the events say who accepted its data loss",
        };
        word("Rollback to the backup", came, (&restore.by, &restore.reason, restore.at), clock)
    });
    let accepted = entry.restore.iter().flat_map(|restore| &restore.acceptances).map(|one| {
        let what = format!("The loss of {}", one.loss);
        word(&what, "was accepted", (&one.by, &one.reason, one.at), clock).class("accepted")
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
    let list = el("ul").class("rows").all(restored).all(accepted).all(carried).all(left);
    let part = part("Data loss and exclusions");
    if list.is_empty() { part.put(says("p", "None.")) } else { part.put(list) }
}

/// A person's decision: who, why and when.
fn word(what: &str, came: &str, (by, reason, at): (&str, &str, u64), clock: Clock<'_>) -> Element {
    el("li")
        .put(says("b", what))
        .put(says("span", came))
        .put(says("span", format!("by {by}: {reason}").trim_end_matches(": ")).class("said"))
        .put(el("small").put(moment(at, clock)))
}

fn source(stamp: &Stamp, clock: Clock<'_>) -> Element {
    let old = if stamp.stale { ", which had no quorum" } else { "" };
    el("footer")
        .text(format!("From the log of {}{old}, up to entry {}, as of ", stamp.source, stamp.applied.0))
        .put(moment(stamp.as_of, clock))
}
