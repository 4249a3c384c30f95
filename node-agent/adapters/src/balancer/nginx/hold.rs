//! Holding requests in nginx. The gate is the upstream's only server while all members are down. Its server line comes with the last
//! drain and goes with the first admission, so it costs no reload.

use super::{Nginx, instance::Instance};
use crate::balancer::gate::{Gate, Members, Opening};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{rollout::hold::HoldFigures, spec::Hold};
use lockkeeper_setup::nginx::{Configuration, WorkerLimits};
use std::path::Path;

/// What nginx's workers may have open.
pub(super) struct Limits {
    /// After the next reload.
    pub found: WorkerLimits,
    /// What `setup` writes. In a container, nginx may be unable to exceed its hard limit.
    pub wanted: WorkerLimits,
    workers: u64,
}

impl Limits {
    pub fn of(instance: &Instance, configuration: &Configuration) -> Self {
        let active = instance.workers().unwrap_or_default().iter().filter(|worker| !worker.retired).count();
        let (workers, (soft, hard)) =
            (active.max(1) as u64, instance.files_max().unwrap_or((1024, u64::MAX)));
        let wanted = WorkerLimits::for_hold(workers);
        let wanted = WorkerLimits { files: wanted.files.min(hard), ..wanted };
        Self { found: configuration.worker_limits(soft), wanted, workers }
    }

    fn capacity(&self) -> u64 {
        self.found.capacity(self.workers)
    }
}

impl Nginx {
    pub(super) fn gate(&self, instance: &Instance) -> Gate {
        Gate(instance.directory.join(format!(".{}.gate", self.upstream)))
    }

    /// Whether requests would be held.
    pub async fn has_gate(&self) -> Result<bool, Failure> {
        Ok(self.gate(self.instance().await?).report().is_some())
    }

    pub(in crate::balancer) async fn open_gate(
        &self,
        program: &Path,
        opening: Opening,
    ) -> Result<(), Failure> {
        let instance = self.instance().await?;
        let limits = Limits::of(instance, &instance.tested().await?);
        let members = Members::Nginx(self.loaded_file(instance));
        self.gate(instance).open(program, opening, members, limits.capacity()).await?;
        self.change(None).await
    }

    /// While the rollout is halted, nobody waits. A worker that is full drops requests before the gate can count them.
    pub async fn steer_gate(&self, halted: bool, per_request: bool) -> Result<(), Failure> {
        let instance = self.instance().await?;
        let (gate, mut overflowed) = (self.gate(instance), false);
        if gate.report().is_some_and(|report| report.waiting > 0) {
            let read =
                async { Ok::<_, Failure>(Limits::of(instance, &instance.tested().await?).found.connections) };
            let connections =
                self.connections_max.get_or_try_init(|| read).await.map_or(u64::MAX, |known| *known);
            overflowed =
                instance.workers().unwrap_or_default().iter().any(|worker| worker.is_full(connections));
        }
        gate.steer(halted, per_request, overflowed)
    }

    pub async fn close_gate(&self) -> Result<Option<HoldFigures>, Failure> {
        let figures = self.gate(self.instance().await?).close().await?;
        self.change(None).await.map(|()| figures)
    }

    /// Whether a location passes requests to this upstream, and none would end the longest wait.
    pub(super) async fn is_prepared_to_hold(&self) -> Result<bool, Failure> {
        let configuration = self.instance().await?.tested().await?;
        let timeouts = configuration.read_timeouts(&self.upstream);
        Ok(configuration.passes_http_to(&self.upstream)
            && timeouts.into_iter().all(|(_, seconds)| seconds > Hold::AUTO.configured_seconds()))
    }

    /// Time-outs that would end a wait before the budget does, and limits below those that `setup` writes.
    pub async fn hold_warnings(&self, hold: Hold) -> Result<Vec<String>, Failure> {
        let instance = self.instance().await?;
        let (configuration, budget) = (instance.tested().await?, hold.configured_seconds());
        let limits = Limits::of(instance, &configuration);
        let capacity = limits.capacity();
        let small = (hold.auto && capacity < limits.wanted.capacity(limits.workers) / 2).then(|| {
            format!(
                "only {capacity} requests can wait, and further ones get 503; lockkeeper setup raises worker_connections and \
                 worker_rlimit_nofile"
            )
        });
        let short =
            configuration.read_timeouts(&self.upstream).into_iter().filter(|(_, seconds)| *seconds <= budget);
        Ok(short
            .map(|(name, seconds)| {
                let remedy = if hold.auto && configuration.passes_http_to(&self.upstream) {
                    format!("lockkeeper setup adds `{}`", lockkeeper_setup::nginx::hold_line(&name))
                } else {
                    format!("write `{name} {}s;`", 2 * budget)
                };
                format!("held requests fail after {seconds} s, whatever the plan says; {remedy}")
            })
            .chain(small)
            .collect())
    }
}
