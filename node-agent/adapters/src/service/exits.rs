//! Whether the release's workers and timers keep failing. Keeps the baseline for that on this host.

use crate::{
    HostCode, clock, compose,
    spawn::spool::{read_optional, write_json},
    steps::Steps,
    systemd,
};
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::{
    ids::RolloutId,
    observe::{ExitBaseline, ExitHistory, ExitVerdict, ExitWatch},
    plan::action::{Probe, ServiceSpec},
    time::Millis,
};
use serde::{Deserialize, Serialize};

const RECORD: &str = "exits.json";

#[derive(Serialize, Deserialize)]
struct Record {
    rollout: RolloutId,
    baseline: ExitBaseline,
}

async fn histories(service: &ServiceSpec) -> Result<Vec<ExitHistory>, String> {
    match service {
        ServiceSpec::Systemd { units, .. } => {
            systemd::exits::histories(units).await.map_err(|failure| failure.message())
        }
        ServiceSpec::Compose { project, .. } => compose::exits::histories(project).await,
        ServiceSpec::Process { .. } | ServiceSpec::Command { .. } | ServiceSpec::Windows(_) => Ok(Vec::new()),
    }
}

impl Steps {
    fn exit_record(&self) -> Option<Record> {
        read_optional(&self.settings.of_service(RECORD)).ok().flatten()
    }

    /// Exits count from now on. The first call of a rollout also notes what fails already. It never keeps a stop or a start from
    /// happening: without a record, exits do not count.
    pub(super) async fn count_exits_anew(&self, work: &Work, service: &ServiceSpec) {
        if !matches!(service, ServiceSpec::Systemd { .. } | ServiceSpec::Compose { .. }) {
            return;
        }
        let noted = async {
            let baseline = match self.exit_record() {
                Some(Record { rollout, baseline }) if rollout == work.rollout => {
                    ExitBaseline { since: clock::wall_ms(), ..baseline }
                }
                earlier => {
                    let earlier = earlier.map(|record| record.baseline).unwrap_or_default();
                    earlier.next(&histories(service).await?, clock::wall_ms())
                }
            };
            let record = Record { rollout: work.rollout, baseline };
            write_json(&self.settings.of_service(RECORD), &record).map_err(|error| error.to_string())
        };
        if let Err(why) = noted.await {
            tracing::warn!(why, "failures of workers and timers cannot be told from earlier ones");
            let _may_be_missing = std::fs::remove_file(self.settings.of_service(RECORD));
        }
    }

    /// None if nothing is known against the release.
    pub(super) async fn exit_verdict(&self, service: &ServiceSpec, watch: ExitWatch) -> Option<ExitVerdict> {
        let baseline = self.exit_record()?.baseline;
        let all = histories(service).await;
        let all =
            all.inspect_err(|why| tracing::warn!(why, "the exits of workers and timers are unknown")).ok()?;
        baseline.verdict(&all, watch, clock::wall_ms())
    }
}

/// The failure of a health check that has lasted for `age`, if the service that serves users has kept exiting meanwhile.
pub(super) async fn never_stays_up(service: &ServiceSpec, age: Millis) -> Option<Failure> {
    let mut first = service.clone();
    match &mut first {
        ServiceSpec::Systemd { units, .. } => {
            *units = vec![units.iter().find(|unit| unit.ends_with(".service"))?.clone()];
        }
        ServiceSpec::Compose { project, .. } => project.services.truncate(1),
        ServiceSpec::Process { .. } | ServiceSpec::Command { .. } | ServiceSpec::Windows(_) => return None,
    }
    let began = clock::wall_ms().saturating_sub(age.0);
    let one = histories(&first).await.ok()?.into_iter().find(|one| one.keeps_exiting(began))?;
    let text = format!(
        "{} keeps exiting during its health check, and was restarted {} times",
        one.name, one.restarts
    );
    Some(HostCode::ServiceNotStarted.failure(text))
}

/// A worker's health check asks whether each of its units or services runs. Returns `probes` so that they also pass while one is
/// being restarted.
pub(super) fn allowing_restarts(probes: &[Probe], service: &ServiceSpec) -> Vec<Probe> {
    let mut probes = probes.to_vec();
    for probe in &mut probes {
        let Probe::Command { command, contains } = probe else { continue };
        match (service, command.argv.as_slice()) {
            (ServiceSpec::Systemd { units, .. }, [program, verb, unit])
                if program == "systemctl" && verb == "is-active" && units.contains(unit) =>
            {
                command.argv.splice(1..2, ["show", "--property=ActiveState"].map(str::to_owned));
                // Both `active` and `activating` begin like this.
                "ActiveState=activ".clone_into(contains);
            }
            (ServiceSpec::Compose { .. }, [.., status, _]) if status == "--status=running" => {
                command.argv.insert(command.argv.len() - 1, "--status=restarting".to_owned());
            }
            _ => {}
        }
    }
    probes
}
