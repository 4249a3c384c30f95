//! The leader loop: gather what is observed, ask the core what comes next, propose it.
//!
//! Decides nothing: `core::rollout::next` does, and `apply` checks it again. It runs on every voter and does
//! something on the leader alone. First boot, fail-over and the ordinary tick are the same function.

pub mod flight;
pub mod notices;
pub mod turn;
pub mod voters;
pub(crate) mod window;

use crate::{
    group::consensus::Leadership, group::local_group::LocalGroup, leader::flight::Flight, limits,
    peers::sight::Sightings, peers::strayed, planning, preflight::recheck::LastLooks,
};
use futures::future::join_all;
use lockkeeper_core::{
    ids::{Attempt, MemberName, RequestId, StepId},
    rollout::{Command, Facts, Hours, Reply, State, TrustCommand, next, note_assigned},
    time::BootTime,
};
use lockkeeper_proto::port::{Clock, Group, Proposal};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;
use tracing::{debug, info, warn};

pub struct Leader {
    pub me: MemberName,
    pub group: Arc<LocalGroup>,
    pub sightings: Arc<Sightings>,
    pub clock: Arc<dyn Clock>,
    pub flight: Flight,
}

/// What a leader remembers while it leads; a new one starts with nothing, so every deadline is restarted in full.
#[derive(Debug, Clone, Default)]
pub struct Reign {
    since: BootTime,
    assigned: BTreeMap<(StepId, Attempt), BootTime>,
    drained: strayed::Drained,
    refused: Vec<(Command, BootTime)>,
}

impl Leader {
    /// Runs until the group stops. The current facts are shown on the channel, for `status --why`.
    pub async fn run(self, mut last_looks: LastLooks, shown: watch::Sender<Option<Facts>>) {
        let mut views = self.group.follow();
        let mut leadership = self.group.consensus().leadership();
        let mut reign: Option<Reign> = None;
        loop {
            let now = leadership.borrow_and_update().clone();
            if now.leading {
                let reign = match &mut reign {
                    Some(reign) => reign,
                    None => match self.begin().await {
                        Some(begun) => reign.insert(begun),
                        None => continue,
                    },
                };
                self.turn(reign, &mut last_looks, &now, &shown).await;
            } else if reign.take().is_some() {
                info!("no longer leading");
                shown.send_replace(None);
            }
            tokio::select! {
                biased;
                changed = leadership.changed() => if changed.is_err() { return },
                changed = views.changed() => if changed.is_err() { return },
                // Silence is looked for by whoever leads; the others have nothing to look at.
                () = last_looks.ended(), if reign.is_some() => {}
                () = self.sightings.health_reported(), if reign.is_some() => {}
                () = self.clock.sleep(limits::LEADER_TICK), if reign.is_some() => {}
            }
        }
    }

    /// A new leader looks only after it has applied everything that was committed before it.
    async fn begin(&self) -> Option<Reign> {
        match self.group.read().await {
            Ok(view) => {
                info!(applied = view.applied.0, term = view.term, "leading");
                Some(Reign { since: self.clock.boot(), ..Reign::default() })
            }
            Err(error) => {
                debug!(%error, "not leading yet");
                self.clock.sleep(limits::NO_LEADER_PAUSE).await;
                None
            }
        }
    }

    async fn turn(
        &self,
        reign: &mut Reign,
        last_looks: &mut LastLooks,
        leadership: &Leadership,
        shown: &watch::Sender<Option<Facts>>,
    ) {
        let view = self.group.follow().borrow().clone();
        voters::tend(&view.state, leadership, self.group.consensus().as_ref()).await;
        let mut facts = self.facts(reign, &view.state, &leadership.voter_names());
        facts.last_look = last_looks.before(&view.state, &facts);
        facts.rollback_look = last_looks.before_rollback(&view.state, &facts);
        facts.site_look = last_looks.at_site(&view.state, &facts);
        facts.after_completion = last_looks.after_completion(&view.state, &facts);
        shown.send_replace(Some(facts.clone()));
        let now = facts.now;
        reign.refused.retain(|(_, at)| now.since(*at) < limits::REPEAT_AFTER);
        let mut commands = next(&view.state, &facts);
        self.flight.note(view.state.applied, &facts, &commands);
        let learners = leadership.learners.iter().map(|(_, name, _)| name.clone());
        commands
            .extend(view.state.next_trust(&leadership.voter_names().into_iter().chain(learners).collect()));
        commands.retain(|c| !reign.refused.iter().any(|(refused, _)| refused == c));
        let answers = join_all(commands.iter().map(|command| self.propose(&view.state, command))).await;
        for (command, kept) in commands.into_iter().zip(answers) {
            // Raising the floor is refused only if the state has changed, and is not proposed again until it can succeed.
            if !kept && !matches!(command, Command::Trust(TrustCommand::RaiseFloor { .. })) {
                reign.refused.push((command, self.clock.boot()));
            }
        }
    }

    /// Whether the command took effect, or its fate is unknown; a refused one is not repeated at once.
    async fn propose(&self, state: &State, command: &Command) -> bool {
        let trace = state.rollout.as_ref().map(|r| r.trace.clone()).unwrap_or_default();
        let id = RequestId(uuid::Uuid::now_v7().to_string());
        let proposal = Proposal { id, actor: None, trace, command: command.clone() };
        match self.group.propose_here(proposal).await {
            Ok(Reply::Applied { .. }) => true,
            Ok(Reply::Rejected(rejection)) => {
                // Not an error: the state moved on between looking and committing.
                debug!(code = rejection.code(), %rejection, kind = ?command.kind(), "rejected");
                false
            }
            Err(error) => {
                warn!(%error, kind = ?command.kind(), "not committed");
                true
            }
        }
    }

    fn facts(&self, reign: &mut Reign, state: &State, voters: &[MemberName]) -> Facts {
        let now = self.clock.boot();
        note_assigned(&mut reign.assigned, state, now);
        let rollout = state.rollout.as_ref();
        let seen = self.sightings.view(now);
        strayed::note(rollout, &mut reign.drained, now);
        Facts {
            now,
            me: self.me.clone(),
            leading_since: reign.since,
            members: self.sightings.sights(),
            assigned: reign.assigned.clone(),
            bound_differs: rollout.and_then(|r| planning::bound_difference(r, &self.sightings)),
            strayed: strayed::strayed(rollout, &self.sightings, &reign.drained),
            window: window::of(state).map(|window| match self.sightings.clock_fault(&self.me, voters, now) {
                Some(why) => Hours::Unsure { why },
                None => window::hours(window, self.clock.wall_ms()),
            }),
            last_look: None,
            wall: Some(lockkeeper_core::time::LogTime(self.clock.wall_ms())),
            responses: crate::peers::sight::responses(state, &seen),
            usage: lockkeeper_core::view::service::usage(&seen),
            rollback_look: None,
            site_look: None,
            after_completion: None,
            balancer_lost: lockkeeper_core::preflight::drift::balancer_lost(state, &seen),
            health: crate::peers::sight::health(state, &seen),
        }
    }
}
