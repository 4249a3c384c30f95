//! Prometheus metrics on loopback. Names are constants here; a metric that nothing sets does not exist.

use crate::{group::consensus::Leadership, peers::sight::Sightings};
use axum::{Router, extract::State, http::header::CONTENT_TYPE, response::IntoResponse, routing::get};
use lockkeeper_core::{
    rollout::state::RevertState,
    view::{RolloutView, rollout_view},
};
use lockkeeper_proto::port::{Clock, View};
use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};
use std::{net::SocketAddr, sync::Arc};
use tokio::{net::TcpListener, sync::watch};

/// What is read at each scrape. Nothing is counted in between: the state and the sightings are the truth.
#[derive(Clone)]
pub struct MetricsSource {
    pub views: watch::Receiver<Arc<View>>,
    pub leadership: watch::Receiver<Leadership>,
    /// Signs of life.
    pub sightings: Arc<Sightings>,
    pub clock: Arc<dyn Clock>,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct MemberLabel {
    member: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct VersionLabel {
    member: String,
    version: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ChangeLabel {
    subject: String,
    code: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Hash, EncodeLabelSet)]
struct StateLabel {
    state: String,
}

impl MetricsSource {
    pub fn page(&self) -> String {
        let view = self.views.borrow().clone();
        let leadership = self.leadership.borrow().clone();
        let mut registry = Registry::with_prefix("lockkeeper");
        let mut put = |name: &str, help: &str, value: u64| {
            let gauge = Gauge::<i64>::default();
            gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
            registry.register(name, help, gauge);
        };
        put("raft_term", "Raft term", view.term);
        put("raft_leading", "1 on the leader", u64::from(leadership.leading));
        put("raft_quorum", "1 while this node is in contact with a quorum", u64::from(view.quorum));
        put("raft_voters", "Voters", u64::try_from(leadership.voters.len()).unwrap_or(0));
        put("log_applied", "Last applied log index", view.applied.0);
        let rollout = view.state.rollout.as_ref();
        let to_revert = |r: &lockkeeper_core::rollout::Rollout| {
            r.temporary_changes
                .values()
                .filter(|o| matches!(o.state, RevertState::Intent | RevertState::ToRevert))
                .count()
        };
        put(
            "owed",
            "Temporary changes that are not reverted yet",
            rollout.map_or(0, |r| u64::try_from(to_revert(r)).unwrap_or(0)),
        );
        put(
            "rollout_failures",
            "Failed attempts of the active rollout",
            rollout.map_or(0, |r| u64::from(r.failures)),
        );
        let shown = rollout.map(rollout_view);
        let of = |read: fn(&RolloutView) -> u64| shown.as_ref().map_or(0, read);
        put("rollout_steps", "Steps of the current upgrade or rollback", of(|r| r.total.into()));
        put("rollout_steps_done", "Steps that are done or not needed", of(|r| r.done.into()));
        put("rollout_left_seconds", "Estimated duration of the remaining steps", of(|r| r.forecast / 1000));
        let now = self.clock.wall_ms();
        let ended = view.state.history.iter().max_by_key(|rollout| (rollout.generation, rollout.id));
        let latest = shown.or_else(|| ended.map(|ended| rollout_view(ended)));
        put("outage_seconds", "Outage of the last rollout, while it lasts and after it", {
            latest.as_ref().and_then(|r| lockkeeper_core::view::picture::outage_ms(r, now)).unwrap_or(0)
                / 1000
        });
        if let Some(hold) = latest.and_then(|latest| latest.hold) {
            put("hold_requests", "Requests that were held in the latest rollout", hold.held);
            put(
                "hold_longest_wait_seconds",
                "No held request waited longer",
                hold.longest_wait_ms.div_ceil(1000),
            );
            put("hold_failed_requests", "Requests that failed during the hold", hold.failed);
        }
        let states = Family::<StateLabel, Gauge>::default();
        if let Some(rollout) = rollout {
            states.get_or_create(&StateLabel { state: rollout.status().word().to_owned() }).set(1);
        }
        registry.register("rollout_state", "1 for the state of the active rollout", states);
        let silence = Family::<MemberLabel, Gauge>::default();
        let applications = Family::<VersionLabel, Gauge>::default();
        let sightings = self.sightings.view(self.clock.boot());
        let changes = Family::<ChangeLabel, Gauge>::default();
        for change in lockkeeper_core::preflight::drift::reported(&view.state, &sightings) {
            changes.get_or_create(&ChangeLabel { subject: change.subject, code: change.code }).set(1);
        }
        registry.register(
            "site_change",
            "1 for each change that would make a restart or upgrade fail",
            changes,
        );
        for (member, sighting) in sightings {
            if let Some(version) = sighting.app_version {
                applications.get_or_create(&VersionLabel { member: member.to_string(), version }).set(1);
            }
            if let Some(ms) = sighting.silent_ms {
                let label = MemberLabel { member: member.to_string() };
                silence.get_or_create(&label).set(i64::try_from(ms).unwrap_or(i64::MAX));
            }
        }
        registry.register(
            "member_silence_milliseconds",
            "Time since the last contact with an agent, on the leader",
            silence,
        );
        let agents = Family::<VersionLabel, Gauge>::default();
        for (member, node) in view.state.nodes.iter().filter(|(_, node)| !node.agent_version.is_empty()) {
            let label = VersionLabel { member: member.to_string(), version: node.agent_version.clone() };
            agents.get_or_create(&label).set(1);
        }
        registry.register("agent_version", "1 for the release of each agent", agents);
        registry.register("application_version", "1 for what each member runs, on the leader", applications);
        let certificates = Family::<MemberLabel, Gauge>::default();
        for (member, report) in &view.state.trust.certificates {
            let label = MemberLabel { member: member.to_string() };
            let left = i128::from(report.expires.0) - i128::from(now);
            certificates.get_or_create(&label).set(i64::try_from(left / 1000).unwrap_or(i64::MAX));
        }
        registry.register(
            "certificate_left_seconds",
            "Time until an agent's certificate expires, negative afterwards",
            certificates,
        );
        put_feature(&mut registry, view.state.floor());
        let mut text = String::new();
        // Writing to a text cannot fail.
        let _ = encode(&mut text, &registry);
        text
    }
}

fn put_feature(registry: &mut Registry, floor: u32) {
    let gauge = Gauge::<i64>::default();
    gauge.set(i64::from(floor));
    registry.register("feature_floor", "Commands up to this feature may be used", gauge);
}

/// Serves `/metrics` on `address`, which the settings keep on loopback, until the task is dropped.
pub async fn serve(address: SocketAddr, source: MetricsSource) -> std::io::Result<()> {
    let app = Router::new().route("/metrics", get(page)).with_state(source);
    axum::serve(TcpListener::bind(address).await?, app).await
}

async fn page(State(source): State<MetricsSource>) -> impl IntoResponse {
    source.sightings.refresh().await;
    ([(CONTENT_TYPE, "application/openmetrics-text; version=1.0.0; charset=utf-8")], source.page())
}
