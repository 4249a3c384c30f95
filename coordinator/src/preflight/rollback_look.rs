//! Asks the hosts what an automatic rollback would lose, once in each halt that needs it.

use crate::api::Api;
use futures::future::{BoxFuture, pending};
use lockkeeper_core::{
    ids::RolloutId,
    preflight::rollback::obstacle,
    rollout::{Facts, LastLook, Rollout, State, Stop, automatic::needs_preview, exempt::is_unused},
    time::{LogTime, Millis},
};

/// After a reboot of a single host, its database server may start so much later than its agent.
const SERVER_START: Millis = Millis::from_secs(60);

/// Names a halt.
type Halt = (RolloutId, LogTime);

/// The leader's question about the present halt, and its answer.
#[derive(Default)]
pub(super) struct RollbackLook {
    halt: Option<Halt>,
    asked: Option<BoxFuture<'static, Option<String>>>,
    obstacle: Option<String>,
}

impl RollbackLook {
    /// None if nothing speaks against the rollback, or nothing has to be asked.
    pub(super) fn state(&mut self, api: &Api, state: &State, facts: &Facts) -> Option<LastLook> {
        let Some((rollout, halt)) = due(state, facts) else {
            *self = Self::default();
            return None;
        };
        if self.halt.replace(halt) != Some(halt) {
            self.asked = Some(Box::pin(ask(
                api.clone(),
                state.clone(),
                rollout.clone(),
                is_unused(rollout, &facts.responses),
            )));
        }
        if self.asked.is_some() {
            Some(LastLook::UnderWay)
        } else {
            self.obstacle.clone().map(LastLook::Stops)
        }
    }

    /// Ends when the hosts have answered; never while they are not asked.
    pub(super) async fn ended(&mut self) {
        match &mut self.asked {
            Some(asked) => self.obstacle = asked.await,
            None => pending().await,
        }
        self.asked = None;
    }
}

fn due<'a>(state: &'a State, facts: &Facts) -> Option<(&'a Rollout, Halt)> {
    let rollout = state.rollout.as_ref().filter(|rollout| needs_preview(rollout, facts))?;
    let Some(Stop::Halted { since, .. }) = rollout.stop else { return None };
    Some((rollout, (rollout.id, since)))
}

pub(super) async fn ask(api: Api, state: State, rollout: Rollout, unused: bool) -> Option<String> {
    let (began, is_single) = (api.clock.boot(), rollout.plan.policy.sole_agents().next().is_some());
    loop {
        let preview = match api.preview(&state, &rollout).await {
            Ok(preview) => preview,
            Err(status) => return Some(format!("the hosts could not be asked: {}", status.message())),
        };
        let is_uncounted =
            preview.backups.values().any(|backup| backup.carry.is_none() && backup.lost.rows.is_none());
        match obstacle(&preview, unused) {
            Some(_) if is_single && is_uncounted && api.clock.boot().since(began) < SERVER_START => {
                api.clock.sleep(Millis::from_secs(3)).await;
            }
            answer => return answer,
        }
    }
}
