//! The views behind `status`, `members`, `changes`, `locks`, `history`, `audit` and `cluster show`, with whose knowledge they are.

use super::Api;
use crate::{leader::window, peers::sight::told_sights, planning};
use lockkeeper_core::preflight::doctor;
use lockkeeper_core::{
    ids::MemberName,
    rollout::{Facts, State},
    time::{BootTime, LogTime},
    view::{self, ChangeView, Sighting, Stamp, StatusView},
};
use lockkeeper_proto::port::{Group as _, GroupError, View};
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};

/// `changes --json`.
#[derive(Debug, Serialize)]
struct ChangeList {
    #[serde(flatten)]
    stamp: Stamp,
    #[serde(rename = "owed")]
    temporary_changes: Vec<ChangeView>,
}

/// `members --json`.
#[derive(Debug, Serialize)]
struct MemberList {
    #[serde(flatten)]
    stamp: Stamp,
    members: Vec<view::MemberView>,
}

/// `cluster show --json`.
#[derive(Debug, Serialize)]
struct ClusterShown {
    #[serde(flatten)]
    stamp: Stamp,
    version: u64,
    digest: String,
    text: String,
    profile_text: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    rollback_needs: Option<lockkeeper_core::rollout::rollback::RollbackNeeds>,
}

impl Api {
    /// The view to answer from: what is here, or what the leader confirms.
    pub(super) async fn view(&self, linearizable: bool) -> Result<Arc<View>, GroupError> {
        if linearizable { self.group.read().await } else { Ok(self.group.follow().borrow().clone()) }
    }

    pub(super) fn stamp(&self, view: &View) -> Stamp {
        Stamp {
            source: self.me.to_string(),
            as_of: self.clock.wall_ms(),
            applied: view.applied,
            leader: view.leader.as_ref().map(ToString::to_string),
            term: view.term,
            stale: !view.quorum,
        }
    }

    fn facts(&self, state: &State, sightings: &BTreeMap<MemberName, Sighting>, now: BootTime) -> Facts {
        // A follower does not decide who is silent, so it counts from now. The leader tells it whom it has heard.
        self.facts.borrow().clone().unwrap_or_else(|| Facts {
            now,
            me: self.me.clone(),
            leading_since: now,
            members: told_sights(sightings, now),
            assigned: BTreeMap::new(),
            bound_differs: None,
            strayed: Vec::new(),
            window: window::of(state).map(|window| window::hours(window, self.clock.wall_ms())),
            last_look: None,
            wall: Some(lockkeeper_core::time::LogTime(self.clock.wall_ms())),
            responses: crate::peers::sight::responses(state, sightings),
            usage: lockkeeper_core::view::service::usage(sightings),
            rollback_look: None,
            site_look: None,
            after_completion: None,
            balancer_lost: lockkeeper_core::preflight::drift::balancer_lost(state, sightings),
            health: crate::peers::sight::health(state, sightings),
        })
    }

    pub(crate) fn status(&self, view: &View) -> StatusView {
        let voters = self.group.consensus().leadership().borrow().voter_names();
        let now = self.clock.boot();
        let sightings = self.sightings.view(now);
        let facts = self.facts(&view.state, &sightings, now);
        let changes = lockkeeper_core::preflight::drift::reported(&view.state, &sightings);
        let mut status = StatusView {
            changes,
            ..view::status(&view.state, self.stamp(view), &voters, &sightings, &facts)
        };
        view::close(&view.state, &mut status);
        status
    }

    pub(super) fn status_json(&self, view: &View) -> String {
        json(&self.status(view))
    }

    pub(super) fn history_json(&self, view: &View) -> String {
        let mut history = view::history(&view.state, &self.trail.read(), self.stamp(view));
        // Only the status knows whether users are served, and it is of the latest rollout.
        if let Some((latest, seen)) = history.rollouts.last_mut().zip(self.status(view).rollout) {
            latest.rollout.closing = seen.closing;
        }
        json(&history)
    }

    pub(super) fn pending_json(&self, view: &View) -> String {
        json(&view::pending::pending(&view.state, LogTime(self.clock.wall_ms())))
    }

    pub(super) fn members_json(&self, view: &View) -> String {
        json(&MemberList { stamp: self.stamp(view), members: self.status(view).members })
    }

    pub(super) fn changes_json(&self, view: &View) -> String {
        let shown = shown(&view.state);
        let temporary_changes = shown.map(|r| view::rollout_view(r).temporary_changes).unwrap_or_default();
        json(&ChangeList { stamp: self.stamp(view), temporary_changes })
    }

    /// With other tools' locks, as agents see them now.
    pub(super) async fn locks_json(&self, view: &View) -> String {
        let foreign = planning::foreign_locks(self, &view.state).await;
        json(&view::locks(&view.state, self.stamp(view), &self.sightings.view(self.clock.boot()), &foreign))
    }

    /// From what this node knows, with or without a quorum, and from what every agent sees that answers.
    pub(super) async fn doctor_json(&self, view: &View) -> String {
        let voters = self.group.consensus().leadership().borrow().voter_names();
        let begun = LogTime(self.clock.wall_ms());
        let looks = crate::preflight::examine(self, &view.state).await;
        let asked = (begun, LogTime(self.clock.wall_ms()));
        let stamp = self.stamp(view);
        json(&doctor::diagnose(doctor::DoctorFacts {
            state: &view.state,
            stamp,
            voters: &voters,
            looks: &looks,
            sightings: &self.sightings.view(self.clock.boot()),
            asked,
        }))
    }

    pub(super) fn audit_json(&self, view: &View) -> String {
        let trail = self.trail.read();
        json(&view::audit(&view.state, self.stamp(view), &trail))
    }

    pub(super) fn cluster_json(&self, view: &View) -> String {
        let config = view.state.config.as_ref();
        json(&ClusterShown {
            stamp: self.stamp(view),
            version: config.map_or(0, |c| c.version),
            digest: config.map(|c| c.digest.0.clone()).unwrap_or_default(),
            text: config.map(|c| c.text.clone()).unwrap_or_default(),
            profile_text: config.map(|c| c.profile.clone()).unwrap_or_default(),
            rollback_needs: lockkeeper_core::rollout::rollback::RollbackNeeds::now(&view.state),
        })
    }
}

fn shown(state: &State) -> Option<&lockkeeper_core::rollout::Rollout> {
    state.rollout.as_ref().or_else(|| state.history.back().map(AsRef::as_ref))
}

fn json<T: Serialize>(value: &T) -> String {
    // Views are plain data with text keys, which always serialise.
    serde_json::to_string(value).unwrap_or_default()
}
