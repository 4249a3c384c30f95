//! An application that is several units of systemd. It runs if all are active, and is stopped if none is, nor a job of its timers.

use super::ServiceState;
use crate::{
    HostCode,
    exec::{Job, direct},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use std::time::Duration;

const ASK_WITHIN: Millis = Millis::from_secs(20);
const POLL: Duration = Duration::from_millis(200);

async fn systemctl(words: &[&str], units: &[String], limit: Millis) -> Result<String, Failure> {
    if units.is_empty() {
        return Ok(String::new());
    }
    let argv: Vec<String> = ["systemctl"]
        .iter()
        .chain(words)
        .map(|word| (*word).to_owned())
        .chain(units.iter().cloned())
        .collect();
    let result = direct::run(&Job::look(argv.clone(), limit)).await?;
    result.judge(&argv.join(" "), &[]).map(|()| result.stdout)
}

/// Each unit's `ActiveState`, and the other units that they start.
async fn states(units: &[String]) -> Result<(Vec<String>, Vec<String>), Failure> {
    let shown = systemctl(&["show", "--property=LoadState,ActiveState,Triggers"], units, ASK_WITHIN).await?;
    let of = |key: &'static str| shown.lines().filter_map(move |line| line.strip_prefix(key));
    let mut loads = of("LoadState=");
    for unit in units {
        match loads.next().unwrap_or("unknown") {
            "loaded" => {}
            load => return Err(HostCode::ServiceUnknown.failure(format!("the unit {unit} is {load}"))),
        }
    }
    let jobs =
        of("Triggers=").flat_map(str::split_whitespace).map(str::to_owned).filter(|job| !units.contains(job));
    Ok((of("ActiveState=").map(str::to_owned).collect(), jobs.collect()))
}

fn are_off(states: &[String]) -> bool {
    states.iter().all(|state| ["inactive", "failed"].contains(&state.as_str()))
}

/// Asks systemd.
pub async fn state(units: &[String]) -> ServiceState {
    let seen = async {
        let (own, jobs) = states(units).await?;
        let evidence = units
            .iter()
            .zip(&own)
            .map(|(unit, state)| format!("{unit} is {state}"))
            .collect::<Vec<_>>()
            .join(", ");
        Ok(if own.iter().all(|state| ["active", "reloading"].contains(&state.as_str())) {
            ServiceState::Running { version: None, evidence }
        } else if !are_off(&own) {
            ServiceState::Partly { evidence }
        } else if are_off(&states(&jobs).await?.0) {
            ServiceState::Stopped { evidence }
        } else {
            ServiceState::Partly { evidence: format!("{evidence}, but {} still runs", jobs.join(" or ")) }
        })
    };
    seen.await.unwrap_or_else(|failure: Failure| ServiceState::Unknown {
        code: HostCode::ServiceUnknown,
        why: failure.text,
    })
}

/// Stops the timers, lets their running jobs finish for up to `wait`, then stops the rest. Says if a job was cut short.
pub async fn stop(units: &[String], wait: Millis) -> Result<String, Failure> {
    let (services, triggers): (Vec<_>, Vec<_>) =
        units.iter().cloned().partition(|unit| unit.ends_with(".service"));
    let (_, jobs) = states(units).await?;
    systemctl(&["stop"], &triggers, wait).await?;
    let finished = tokio::time::timeout(wait.into(), async {
        while states(&jobs).await.is_ok_and(|(states, _)| !are_off(&states)) {
            tokio::time::sleep(POLL).await;
        }
    });
    let told = finished.await.map_or_else(
        |_| format!("{} was stopped after {wait}, unfinished", jobs.join(" or ")),
        |()| String::new(),
    );
    systemctl(&["stop"], &[jobs, services].concat(), wait).await.map(|_| told)
}

/// Starts the units in their order. One that runs already is restarted, since nobody knows of which release it is.
pub async fn start(units: &[String], wait: Millis) -> Result<(), Failure> {
    // Some versions of systemd would first wait out the delay of a start that the boot guard has refused.
    systemctl(&["stop"], units, wait).await?;
    let _none_may_have_failed = systemctl(&["reset-failed"], units, ASK_WITHIN).await;
    for unit in units.chunks(1) {
        systemctl(&["start"], unit, wait).await?;
    }
    Ok(())
}
