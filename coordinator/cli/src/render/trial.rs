//! Trials of an upgrade as text.

use super::paint::Paint;
use lockkeeper_core::{
    ids::DatabaseName,
    plan::trial::{Trial, TrialVerdict, Tried, size},
};

/// What is being done, a line for each database.
pub fn under_way(tried: &Tried) -> Vec<String> {
    let going = tried.trials.iter().filter(|(_, trial)| trial.end.is_none());
    going.map(|(database, trial)| format!("{}: {} ({database})", trial.on, trial.part.told())).collect()
}

/// What came of them.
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
        text.push_str("no upgrade was tried yet: lockkeeper trial --to VERSION\n");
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
    let mut text = format!("{database}  {from} -> {to} on {}: {}\n", trial.on, came(trial, paint));
    if let Some(server) = &trial.server {
        text.push_str(&format!("    trial server {server}\n"));
    }
    let took: Vec<String> =
        trial.took.iter().map(|(part, took)| format!("{} took {took}", part.told())).collect();
    if !took.is_empty() {
        let rate = trial.rate.map(|rate| format!(" at {rate} MB/s")).unwrap_or_default();
        text.push_str(&format!("    {}{rate}; {}\n", size(trial.bytes), took.join(", ")));
    }
    if let Some(end) = &trial.end {
        text.push_str(&format!("    {}\n", end.told));
    }
    text
}

fn came(trial: &Trial, paint: Paint) -> String {
    match trial.end.as_ref().map(|end| end.verdict) {
        None => trial.part.told().to_owned(),
        Some(TrialVerdict::Succeeded) => paint.good("succeeded"),
        Some(TrialVerdict::Failed) => paint.bad("FAILED, as the night would"),
        Some(TrialVerdict::Open) => "tells nothing of the night".to_owned(),
    }
}
