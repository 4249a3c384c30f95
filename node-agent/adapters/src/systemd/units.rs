//! An application that is several units of systemd. It runs if all are active or being restarted. It is stopped if none is, nor a
//! job of its timers, and if no socket, timer or path can start it.

use super::{
    ask::{ASK_WITHIN, Properties, show, systemctl},
    graph::{Graph, is_off, is_scheduler},
};
use crate::{
    HostCode,
    service_state::ServiceState,
    spawn::spool::{read_optional, write_json},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{ids::RolloutId, step::release::NOTE, time::Millis};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeSet, path::PathBuf, time::Duration};

const POLL: Duration = Duration::from_millis(200);

async fn loaded(units: &[String]) -> Result<Vec<Properties>, Failure> {
    let shown = show(units, "ActiveState,SubState,Result,Restart,NRestarts,Triggers,TriggeredBy").await?;
    for (nth, unit) in units.iter().enumerate() {
        match shown.get(nth).map_or("unknown", |unit| unit.text("LoadState")) {
            "loaded" => {}
            load => return Err(HostCode::ServiceUnknown.failure(format!("the unit {unit} is {load}"))),
        }
    }
    Ok(shown)
}

/// Those of these units that are not off.
async fn running(units: &[String]) -> Result<Vec<String>, Failure> {
    let shown = show(units, "ActiveState").await?;
    Ok(shown.iter().filter(|unit| !is_off(unit)).map(|unit| unit.text("Id").to_owned()).collect())
}

/// Whether it runs, or systemd is restarting it. Only its [exits](super::exits) tell whether such a unit works. The first service
/// must have ended well, so that a release which crashes when it starts is noticed at once.
fn goes_on(unit: &Properties, is_first: bool) -> bool {
    let is_restarted = match unit.text("ActiveState") {
        "active" | "reloading" => return true,
        "activating" => {
            unit.text("SubState").starts_with("auto-restart") || !["", "0"].contains(&unit.text("NRestarts"))
        }
        "deactivating" => !["", "no"].contains(&unit.text("Restart")),
        _ => false,
    };
    is_restarted
        && (!is_first
            || (unit.text("Result") == "success" && unit.text("SubState").starts_with("auto-restart")))
}

pub async fn state(units: &[String]) -> ServiceState {
    let seen = async {
        let own = loaded(units).await?;
        let states =
            units.iter().zip(&own).map(|(name, unit)| format!("{name} is {}", unit.text("ActiveState")));
        let evidence = states.collect::<Vec<_>>().join(", ");
        let first = own.iter().position(|unit| unit.text("Id").ends_with(".service"));
        if own.iter().enumerate().all(|(nth, unit)| goes_on(unit, Some(nth) == first)) {
            return Ok(ServiceState::Running { version: None, evidence });
        }
        if !own.iter().all(is_off) {
            return Ok(ServiceState::Partly { evidence });
        }
        let near = own.iter().flat_map(|unit| [unit.list("Triggers"), unit.list("TriggeredBy")]).flatten();
        Ok(match running(&near.collect::<Vec<_>>()).await?.as_slice() {
            [] => ServiceState::Stopped { evidence },
            left => ServiceState::Partly {
                evidence: format!("{evidence}, but still active: {}", left.join(", ")),
            },
        })
    };
    seen.await.unwrap_or_else(|failure: Failure| ServiceState::Unknown {
        code: HostCode::ServiceUnknown,
        why: failure.message(),
    })
}

/// The other units that ran when the application was stopped. Written before the first of them is stopped.
#[derive(Default, Serialize, Deserialize)]
struct Stopped {
    rollout: Option<RolloutId>,
    units: BTreeSet<String>,
    /// An earlier record was damaged, so `units` may lack some.
    #[serde(default)]
    incomplete: bool,
    /// Units that a start has left off until the health check passes. The application's own are named as its profile does.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    held_back: Vec<String>,
}

/// An application's own units.
#[derive(Debug)]
pub struct Units {
    /// In the order in which they start.
    pub names: Vec<String>,
    /// The limit of a stop, a start, and a job that is running.
    pub wait: Millis,
    /// The file that keeps which other units to start again.
    pub record: PathBuf,
    /// The rollout that stops or starts them.
    pub rollout: Option<RolloutId>,
}

impl Units {
    fn recorded(&self) -> Result<Stopped, Failure> {
        let existed = self.record.exists();
        if let Some(stopped) = read_optional(&self.record)? {
            return Ok(stopped);
        }
        let empty = Stopped { rollout: self.rollout, incomplete: existed, ..Stopped::default() };
        if existed {
            write_json(&self.record, &empty)?;
        }
        Ok(empty)
    }

    /// The jobs of timers that run now.
    pub async fn running_jobs(&self) -> Result<Vec<String>, Failure> {
        running(&Graph::around(&loaded(&self.names).await?).await?.jobs).await
    }

    /// Records what runs, stops the timers, gives their running jobs `wait` to finish, then stops those and the sockets. Jobs that are
    /// `overdue` are not waited for. Returns lines for people, and the jobs that had not finished.
    pub async fn before_stop(
        &self,
        wait: Millis,
        overdue: &BTreeSet<String>,
    ) -> Result<(String, Vec<String>), Failure> {
        let own = loaded(&self.names).await?;
        let (graph, earlier) = (Graph::around(&own).await?, self.recorded()?);
        let mut units = graph.running;
        // If somebody has started the application since an earlier rollout, what runs now is what they wanted.
        if earlier.rollout == self.rollout || own.iter().all(is_off) {
            units.extend(earlier.units);
        }
        let others = Vec::from_iter(units.iter().map(String::as_str)).join(", ");
        let told = if units.is_empty() { String::new() } else { format!("stopped with it: {others}.\n") };
        write_json(
            &self.record,
            &Stopped { rollout: self.rollout, units, incomplete: earlier.incomplete, held_back: Vec::new() },
        )?;

        let (schedulers, sockets): (Vec<_>, Vec<_>) =
            graph.triggers.into_iter().partition(|unit| is_scheduler(unit));
        systemctl(&["stop"], &schedulers, self.wait).await?;
        let awaited = Vec::from_iter(graph.jobs.iter().filter(|job| !overdue.contains(*job)).cloned());
        let finished = async {
            while running(&awaited).await.is_ok_and(|jobs| !jobs.is_empty()) {
                tokio::time::sleep(POLL).await;
            }
        };
        let _read_below = tokio::time::timeout(wait.into(), finished).await;
        let unfinished = running(&graph.jobs).await?;
        systemctl(&["stop"], &[sockets, graph.jobs].concat(), self.wait).await.map(|_| (told, unfinished))
    }

    /// Stops the application's own units, after [`Self::before_stop`]. systemd stops their dependents.
    pub async fn stop_own(&self) -> Result<(), Failure> {
        systemctl(&["stop"], &self.names, self.wait).await.map(drop)
    }

    /// Stops them and all that could start them.
    pub async fn stop(&self) -> Result<(), Failure> {
        self.before_stop(self.wait, &BTreeSet::new()).await?;
        self.stop_own().await
    }

    /// After a stop: the services that did not end in time, and were killed.
    pub async fn killed(&self) -> Vec<String> {
        let shown = show(&self.names, "Result").await.unwrap_or_default();
        shown
            .iter()
            .filter(|unit| unit.text("Result") == "timeout")
            .map(|unit| unit.text("Id").to_owned())
            .collect()
    }

    /// The recorded units that are off. One that the new release has removed is left out.
    pub async fn missing(&self) -> Result<Vec<String>, Failure> {
        let shown = show(&Vec::from_iter(self.recorded()?.units), "ActiveState").await?;
        let off = shown.iter().filter(|unit| unit.text("LoadState") == "loaded" && is_off(unit));
        Ok(off.map(|unit| unit.text("Id").to_owned()).collect())
    }

    /// Starts the sockets, which systemd refuses once their service runs.
    pub async fn before_start(&self) -> Result<(), Failure> {
        let all = self.missing().await?.into_iter().chain(self.names.iter().cloned());
        let sockets: Vec<String> = all.filter(|unit| unit.ends_with(".socket")).collect();
        systemctl(&["start"], &sockets, self.wait).await.map(drop)
    }

    /// Starts the other units that ran before. One that fails is named, but does not keep the application from its users.
    /// With `first`, workers and timers wait for [`Self::start_held_back`].
    pub async fn after_start(&self, first: Option<&[String]>) -> Result<String, Failure> {
        let Stopped { units, incomplete, mut held_back, .. } = self.recorded()?;
        let first = self.needed(first).await?;
        let (waiting, recorded): (Vec<String>, Vec<String>) =
            units.into_iter().partition(|unit| waits(unit, first));
        // Also those that are still stopping, so that the start waits for that.
        let shown = show(&recorded, "ActiveState").await?;
        let present = shown.iter().filter(|unit| unit.text("LoadState") == "loaded");
        let units: Vec<String> = present.map(|unit| unit.text("Id").to_owned()).collect();
        let _read_back_below = systemctl(&["start"], &units, self.wait).await;
        let mut told = match Vec::from_iter(
            self.missing().await?.into_iter().filter(|unit| !waiting.contains(unit)),
        )
        .join(", ")
        {
            _ if units.is_empty() => String::new(),
            failed if failed.is_empty() => format!("started with it: {}.", units.join(", ")),
            failed => {
                format!(
                    "{NOTE}these units ran before, but did not start again: {failed}; the journal has the reason."
                )
            }
        };
        if incomplete {
            told += &format!(
                "\n{NOTE}the list of units that were stopped with the application was damaged; check that its timers and workers run."
            );
        }
        held_back.extend(waiting.iter().cloned());
        if !held_back.is_empty() {
            told += &format!("\nwaiting for the health check: {}.", held_back.join(", "));
        }
        write_json(
            &self.record,
            &Stopped {
                rollout: self.rollout,
                units: waiting.into_iter().collect(),
                incomplete: false,
                held_back,
            },
        )?;
        Ok(told.trim_start().to_owned())
    }

    /// Starts them in their order. One that runs already is restarted, since nobody knows of which release it is.
    pub async fn start(&self, first: Option<&[String]>) -> Result<String, Failure> {
        // Some versions of systemd would first wait out the delay of a start that the boot guard has refused.
        self.stop().await?;
        let _none_may_have_failed = systemctl(&["reset-failed"], &self.names, ASK_WITHIN).await;
        self.before_start().await?;
        let (needed, own) = (self.needed(first).await?, loaded(&self.names).await?);
        let held_back = self.names.iter().zip(&own).filter(|(_, unit)| waits(unit.text("Id"), needed));
        let held_back: Vec<String> = held_back.map(|(name, _)| name.clone()).collect();
        let now = Vec::from_iter(self.names.iter().filter(|name| !held_back.contains(name)).cloned());
        write_json(&self.record, &Stopped { held_back, ..self.recorded()? })?;
        for unit in now.chunks(1) {
            systemctl(&["start"], unit, self.wait).await?;
        }
        self.after_start(first).await
    }

    /// `first` as far as it holds on this member: one with other units than the trial's host holds only its timers back.
    async fn needed<'a>(&self, first: Option<&'a [String]>) -> Result<Option<&'a [String]>, Failure> {
        let Some(first) = first else { return Ok(None) };
        let own = loaded(&self.names).await?;
        let main = own.iter().map(|unit| unit.text("Id")).find(|unit| unit.ends_with(".service"));
        Ok(main.map(|main| if first.iter().any(|unit| unit == main) { first } else { &[] }))
    }

    /// The own units that should be running by now.
    pub fn not_held_back(&self) -> Vec<String> {
        let held_back = self.recorded().map(|record| record.held_back).unwrap_or_default();
        self.names.iter().filter(|name| !held_back.contains(name)).cloned().collect()
    }

    /// Starts the units that have waited for the health check. Returns a line for people.
    pub async fn start_held_back(&self) -> Result<String, Failure> {
        let record = self.recorded()?;
        if record.held_back.is_empty() {
            return Ok(String::new());
        }
        let own = Vec::from_iter(self.names.iter().filter(|name| record.held_back.contains(name)).cloned());
        for unit in own.chunks(1) {
            systemctl(&["start"], unit, self.wait).await?;
        }
        write_json(&self.record, &Stopped { held_back: Vec::new(), ..record })?;
        let own = if own.is_empty() { String::new() } else { format!("started now: {}.\n", own.join(", ")) };
        Ok((own + &self.after_start(None).await?).trim_end().to_owned())
    }
}

/// Whether a unit waits for the health check, which needs only the services in `first`. If none are named, it may need any.
fn waits(unit: &str, first: Option<&[String]>) -> bool {
    first.is_some_and(|first| {
        is_scheduler(unit)
            || (unit.ends_with(".service") && !first.is_empty() && first.iter().all(|needed| needed != unit))
    })
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests {
    use super::*;
    use lockkeeper_kit::systemd::{install, is_on_host, sh};

    #[tokio::test]
    async fn workers_and_timers_wait_for_the_health_check() {
        if !is_on_host() {
            return;
        }
        let service = "[Service]\nExecStart=/bin/sleep infinity\n";
        install(&format!(
            "== web.service\n{service}== worker.service\n{service}== mailer.service\n[Unit]\nRequires=web.service\n{service}\
             == report.service\n[Unit]\nRequires=web.service\n{service}== report.timer\n[Timer]\nOnActiveSec=1h\n"
        ));
        sh("systemctl start web worker mailer report.timer");
        let names = ["web", "worker"].map(str::to_owned).into();
        let units =
            Units { names, wait: Millis::from_secs(30), record: "/srv/units.json".into(), rollout: None };
        let active = || sh("systemctl is-active web worker mailer report.timer | grep -cx active || true");
        // By the trial's word, without one, and on a member that has other units than the trial's host.
        for (first, at_first) in [(&["web.service"][..], "1"), (&[], "3"), (&["other.service"], "3")] {
            units.start(Some(&Vec::from_iter(first.iter().map(|unit| (*unit).to_owned())))).await.unwrap();
            assert_eq!(active().trim(), at_first, "{first:?}");
            assert!(matches!(state(&units.not_held_back()).await, ServiceState::Running { .. }));
            // A rollback in between forgets none of them.
            units.start(Some(&["web.service".to_owned()])).await.unwrap();
            units.start_held_back().await.unwrap();
            assert_eq!((active().trim(), units.not_held_back().len()), ("4", 2));
        }
    }
}
