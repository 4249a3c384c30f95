//! An agent's sign of life: once a second to whoever leads, with what it sees of its host.

use crate::{
    console::Guests,
    group::local_group::LocalGroup,
    limits,
    peers::alarm::Alarm,
    peers::roster::Roster,
    peers::sight::{Beat, Sightings},
};
use lockkeeper_core::{
    ids::{Incarnation, MemberName},
    time::{BootTime, Millis},
};
use lockkeeper_proto::{
    client::group::{BeatAnswer, GroupBeat, GroupClient},
    port::{AgentInstance, Clock, Group as _, HostReport},
    transport::{Dialer, ExpectedPeer, code_of},
};
use std::sync::Arc;
use tokio::sync::watch;
use tracing::debug;

/// So many times in a row a leader says that no quorum confirms it before that is believed: a new one may say it once.
const DOUBTED_AFTER: u32 = 2;

pub struct Presence {
    pub me: MemberName,
    pub incarnation: Incarnation,
    pub agent_version: String,
    pub group: Arc<LocalGroup>,
    /// Where a leader keeps what it hears, also of itself, and others what it tells them.
    pub sightings: Arc<Sightings>,
    /// Whom the leader of a large group hears.
    pub roster: Arc<Roster>,
    pub dialer: Arc<dyn Dialer>,
    pub clock: Arc<dyn Clock>,
    pub report: watch::Receiver<HostReport>,
    pub instance: AgentInstance,
    /// Until when browsers are let in without a certificate: whatever one agent was told, all know soon.
    pub guests: Arc<Guests>,
    /// Collects the leader's word that another agent has this name.
    pub alarm: Arc<Alarm>,
}

impl Presence {
    pub async fn run(mut self) {
        let mut views = self.group.follow();
        let mut known = String::new();
        let mut leader: Option<(MemberName, GroupClient)> = None;
        let mut unconfirmed = 0_u32;
        let mut informed = self.clock.boot();
        loop {
            let readers = self.sightings.take_readers();
            let now = views.borrow_and_update().leader.clone();
            let report = self.report.borrow_and_update().clone();
            // A node knows itself, also when it hears nobody.
            let own = self.sightings.heard(&self.beat(&report, ""), self.clock.boot(), self.clock.wall_ms());
            match now.clone() {
                Some(name) if name == self.me => {
                    (leader, known) = (None, own);
                    self.sightings.set_outdated(false);
                }
                Some(name) => {
                    if leader.as_ref().is_none_or(|(l, _)| *l != name) {
                        known.clear();
                        unconfirmed = 0;
                        leader = self.client(&name).map(|client| (name, client));
                    }
                    if let Some((name, client)) = &leader {
                        let brief = readers.is_empty() && !self.are_sightings_due(informed);
                        let answer = self.send(client, &report, &known, brief).await;
                        if let Some(answer) = &answer {
                            if !brief {
                                informed = self.clock.boot();
                            }
                            unconfirmed = if answer.leading { 0 } else { unconfirmed.saturating_add(1) };
                            self.group.doubt((unconfirmed >= DOUBTED_AFTER).then_some(name));
                        }
                        known = answer.map(|answer| answer.facts_digest).unwrap_or_default();
                    }
                }
                None => leader = None,
            }
            drop(readers);
            tokio::select! {
                () = Self::pause(&*self.clock, &self.sightings) => {}
                changed = self.report.changed() => if changed.is_err() { return },
                // Only a change of leader matters here, and a new one should hear of us at once. Compared with what was
                // seen above, so that a state that lasts (nobody leads) never counts as a change.
                changed = views.wait_for(|v| v.leader != now) => if changed.is_err() { return },
            }
        }
    }

    async fn pause(clock: &dyn Clock, sightings: &Sightings) {
        tokio::select! {
            biased;
            () = clock.sleep(limits::BEAT_EVERY) => {}
            () = sightings.wanted() => {}
        }
    }

    /// Whether to ask for sightings that nobody reads now, to have some when the leader is gone. They grow with the group, and so
    /// does the time between two.
    fn are_sightings_due(&self, informed: BootTime) -> bool {
        let state = self.group.follow().borrow().state.clone();
        state.rollout.is_some()
            || self.clock.boot().since(informed).0 >= limits::BEAT_EVERY.0 * state.nodes.len() as u64
    }

    fn client(&self, leader: &MemberName) -> Option<GroupClient> {
        let view = self.group.follow().borrow().clone();
        let address = view.state.nodes.get(leader).map(|n| n.address.clone())?;
        let channel = self.dialer.channel(&address, ExpectedPeer::Member(leader.clone()));
        Some(GroupClient::new(channel, limits::MESSAGE_MAX).speaking_as(&self.instance))
    }

    fn beat(&self, report: &HostReport, known: &str) -> Beat {
        let same = report.digest == known;
        Beat {
            member: self.me.clone(),
            agent_version: self.agent_version.clone(),
            facts_json: if same { String::new() } else { report.facts_json.clone() },
            facts_digest: report.digest.clone(),
            facts_age: self.clock.boot().since(report.at),
            wall_ms: self.clock.wall_ms(),
        }
    }

    async fn send(
        &self,
        client: &GroupClient,
        report: &HostReport,
        known: &str,
        brief: bool,
    ) -> Option<BeatAnswer> {
        let (sent, roster_digest) = (self.clock.boot(), self.roster.digest());
        let brief = brief && !roster_digest.is_empty();
        let beat = self.beat(report, known);
        let wire = GroupBeat {
            member: beat.member.to_string(),
            incarnation: self.incarnation.0,
            agent_version: beat.agent_version,
            facts_json: beat.facts_json,
            facts_digest: beat.facts_digest,
            facts_age_ms: beat.facts_age.0,
            wall_ms: beat.wall_ms,
            guests_until_ms: self.guests.until(),
            roster_digest,
            brief,
        };
        let limit: Millis = limits::FORWARD_DEADLINE;
        match tokio::time::timeout(limit.into(), client.beat(wire)).await {
            Ok(Ok(mut answer)) => {
                self.guests.welcome(answer.guests_until_ms);
                self.roster.receive(&answer.roster_digest, &answer.roster_json, sent);
                let outdated = brief && answer.sightings.is_none();
                if let Some(sightings) = answer.sightings.take() {
                    self.sightings.learn(sightings, self.clock.boot());
                }
                self.sightings.set_outdated(outdated);
                Some(answer)
            }
            Ok(Err(status)) => {
                if code_of(&status) == Some("LK3311") {
                    self.alarm.refused(status.message());
                }
                debug!(%status, "the leader did not accept the heartbeat");
                None
            }
            Err(_) => None,
        }
    }
}
