//! How an application's services, and those that its timers start, have exited.
//!
//! A unit forgets its `Result` when it starts again, and `NRestarts` also counts exits on purpose. So systemd's own entries in the
//! journal are read, by their IDs. Without them, the unit's properties have to do.

use super::{
    ask::{ASK_WITHIN, Properties, show},
    graph::{is_off, is_scheduler},
};
use crate::{clock, spawn::Tool};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::observe::{Exit, ExitHistory};
use serde_json::Value;

/// systemd logs these when a unit has ended.
const SUCCEEDED: &str = "7ad2d189f7e94e70a38c781354912448";
const FAILED: &str = "d9b373ed55a64feb8242e02dbe79a49c";

pub(crate) async fn histories(units: &[String]) -> Result<Vec<ExitHistory>, Failure> {
    const ASKED: &str =
        "ActiveState,SubState,Triggers,Result,Restart,NRestarts,StateChangeTimestampMonotonic";
    let own = show(units, ASKED).await?;
    let is_own = |name: &String| own.iter().any(|unit| unit.text("Id") == name);
    let jobs = own.iter().filter(|unit| is_scheduler(unit.text("Id"))).flat_map(|unit| unit.list("Triggers"));
    let jobs = show(&Vec::from_iter(jobs.filter(|job| !is_own(job))), ASKED).await?;
    let services = own.iter().filter(|unit| unit.text("Id").ends_with(".service"));
    let mut all = Vec::new();
    for (unit, is_job) in services.map(|unit| (unit, false)).chain(jobs.iter().map(|unit| (unit, true))) {
        let (name, restarts) =
            (unit.text("Id").to_owned(), unit.text("NRestarts").parse().unwrap_or_default());
        let has_exited = is_job || restarts > 0 || has_ended(unit);
        let logged = if has_exited { logged(&name).await } else { Vec::new() };
        let is_partial = logged.is_empty();
        let exits = if is_partial { shown(unit, restarts) } else { logged };
        all.push(ExitHistory { name, is_job, restarts, exits, is_partial });
    }
    Ok(all)
}

/// Whether its `Result` is that of a run that has ended.
fn has_ended(unit: &Properties) -> bool {
    is_off(unit) || unit.text("SubState").starts_with("auto-restart")
}

/// Empty if there is no journal. No other process can log as process 1.
async fn logged(unit: &str) -> Vec<Exit> {
    let options =
        ["journalctl", "--quiet", "--reverse", "--lines=100", "--output=json", "_PID=1"].map(str::to_owned);
    let fields = [format!("UNIT={unit}"), format!("MESSAGE_ID={SUCCEEDED}"), format!("MESSAGE_ID={FAILED}")];
    let printed = Tool::new(options.into_iter().chain(fields)).within(ASK_WITHIN).printed().await;
    let exit = |line: &str| {
        let entry: Value = serde_json::from_str(line).ok()?;
        let failure =
            (entry["MESSAGE_ID"] == FAILED).then(|| entry["UNIT_RESULT"].as_str().unwrap_or("failed"));
        let microseconds: u64 = entry["__REALTIME_TIMESTAMP"].as_str()?.parse().ok()?;
        Some(Exit { at: microseconds / 1000, failure: failure.map(str::to_owned) })
    };
    printed.unwrap_or_default().lines().filter_map(exit).collect()
}

/// The exits that a unit's properties prove, all with the time of the last.
fn shown(unit: &Properties, restarts: usize) -> Vec<Exit> {
    let changed = unit.text("StateChangeTimestampMonotonic").parse::<u64>().unwrap_or_default() / 1000;
    if changed == 0 {
        return Vec::new();
    }
    let at = clock::wall_ms().saturating_sub(clock::awake_ms().saturating_sub(changed));
    let failure = Some(unit.text("Result").to_owned()).filter(|result| result != "success");
    let last = has_ended(unit).then_some(Exit { at, failure });
    // Under the other policies, only a failure leads to a restart.
    let failed = if ["always", "on-success"].contains(&unit.text("Restart")) { 0 } else { restarts };
    let restarted = Exit { at, failure: Some("restarted by systemd".to_owned()) };
    last.into_iter().chain(std::iter::repeat_n(restarted, failed.min(100))).collect()
}
