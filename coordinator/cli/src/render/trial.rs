//! Trials of an upgrade as text.

use super::paint::Paint;
use lockkeeper_core::{
    ids::DatabaseName,
    plan::trial::{
        PageStatus, RollbackTrial, StartState, Trial, TrialPart, TrialReport, TrialVerdict, Tried, size,
    },
};

/// What is being done, a line for each database.
pub fn under_way(tried: &Tried) -> Vec<String> {
    let going = tried.trials.iter().filter(|(_, trial)| trial.end.is_none());
    let lines = |(database, trial): (&DatabaseName, &Trial)| {
        unknown_space(&trial.report).into_iter().chain([format!(
            "{}: {} ({database})",
            trial.on,
            doing(trial)
        )])
    };
    going.flat_map(lines).collect()
}

fn unknown_space(report: &TrialReport) -> Option<String> {
    report
        .unknown_space
        .as_ref()
        .map(|text| format!("warning: {text}; check that, and state it with --disk-space"))
}

pub fn text(tried: &Tried, paint: Paint) -> String {
    let mut text = String::new();
    for (database, trial) in &tried.trials {
        text.push_str(&one(database, trial, paint));
    }
    if !tried.earlier.is_empty() {
        text.push_str("\nearlier trials that still count:\n");
        text.extend(tried.earlier.iter().map(|(database, trial)| one(database, trial, paint)));
    }
    if tried.trials.is_empty() {
        text.push_str("no trial has run yet: lockkeeper trial --to VERSION\n");
    }
    if !tried.in_the_way.is_empty() {
        text.push_str("\nwhat would stop the rollout now:\n");
        for line in &tried.in_the_way {
            text.push_str(&format!("  {line}\n"));
        }
    }
    text
}

fn one(database: &DatabaseName, trial: &Trial, paint: Paint) -> String {
    let (from, to) = (&trial.way.from, &trial.way.to);
    format!(
        "{database}  {from} -> {to} on {}: {}",
        trial.on,
        result(trial, "lockkeeper trial --output", paint)
    )
}

/// The verdict, and below it what was observed. `output` says where the full output is.
pub fn result(trial: &Trial, output: &str, paint: Paint) -> String {
    let mut text = came(trial, paint) + "\n";
    if let Some(server) = &trial.server {
        text.push_str(&format!("    trial server {server}\n"));
    }
    let took: Vec<String> =
        trial.took.iter().map(|(part, took)| format!("{} took {took}", told(trial, *part))).collect();
    if !took.is_empty() {
        let rate = trial.rate.map(|rate| format!(" at {rate} MB/s")).unwrap_or_default();
        text.push_str(&format!("    {}{rate}; {}\n", size(trial.bytes), took.join(", ")));
    }
    if let Some(end) = &trial.end {
        text.push_str(&format!("    {}\n", end.told));
    }
    text.extend(report(&trial.report, output).iter().map(|line| format!("    {line}\n")));
    text
}

fn came(trial: &Trial, paint: Paint) -> String {
    match trial.end.as_ref().map(|end| end.verdict) {
        None => doing(trial).to_owned(),
        Some(TrialVerdict::Succeeded) if trial.report.backup_only => {
            format!("{}, migration NOT tried", paint.good("backup passed"))
        }
        Some(TrialVerdict::Succeeded) => paint.good("passed"),
        Some(TrialVerdict::Failed) => paint.bad("FAILED"),
        Some(TrialVerdict::Open) => "inconclusive".to_owned(),
    }
}

fn doing(trial: &Trial) -> &'static str {
    match &trial.report {
        report if report.rollback == Some(RollbackTrial::UnderWay) => "rehearsing the rollback",
        report if report.start.is_some() => "starting the new release",
        report if report.staging => "installing the new release in the sandbox",
        _ => told(trial, trial.part),
    }
}

const fn told(trial: &Trial, part: TrialPart) -> &'static str {
    match part {
        TrialPart::ProveBackup if trial.report.backup_only => "restoring a copy and checking it",
        part => part.told(),
    }
}

fn report(report: &TrialReport, output: &str) -> Vec<String> {
    const CHANGES_SHOWN: usize = 20;
    let mut lines: Vec<String> = report.errors.iter().map(|line| format!("| {line}")).collect();
    if !lines.is_empty() {
        lines.push(format!("the full output: {output}"));
    }
    if report.start == Some(StartState::Healthy) {
        lines.push("the new release started on the copy and passed its health check".to_owned());
    }
    lines.extend(report.loss_warning());
    lines.extend(report.pages.iter().map(PageStatus::text));
    lines.extend(report.pages_warning().map(str::to_owned));
    let written = Some(report.start_writes.join(", ")).filter(|tables| !tables.is_empty());
    lines.extend(written.map(|tables| format!("without any user, the new release wrote to: {tables}")));
    lines.extend((report.smoke == Some(true)).then(|| "trial.smoke passed".to_owned()));
    lines.extend(report.check_needs_database.map(|needs| match needs {
        true => "the health check fails without the database, as it should".to_owned(),
        false => {
            "warning: the health check also passes without the database; prefer one that uses it".to_owned()
        }
    }));
    lines.extend(report.rollback.as_ref().map(RollbackTrial::text));
    lines.extend(report.refused.iter().map(|what| format!("refused by the sandbox: {what}")));
    lines.extend(report.written.as_ref().and_then(|written| written.summary()));
    lines.extend(report.notes.iter().map(|note| format!("note: {note}")));
    let changes = report.changes.iter().take(CHANGES_SHOWN);
    lines.extend(changes.map(|one| {
        format!("{:<7}  {:<6}  {}  {}", one.change, one.kind, one.name, one.detail).trim_end().to_owned()
    }));
    let more = report.changes.len().saturating_sub(CHANGES_SHOWN) as u64 + report.more_changes;
    lines.extend((more > 0).then(|| format!("and {more} more changes; --json has the first 200")));
    lines
}
