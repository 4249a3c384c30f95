//! Looks again at all that a plan needs, when its rollout has waited before the outage: for its window, or for a person.
//!
//! Decides nothing: the core holds the first step that users notice back until this look has ended well.

use super::{
    Preflight, after_completion::AfterCompletion, rollback_look::RollbackLook, site_look::SiteLooks,
};
use crate::{
    api::{Api, plans::observed_by},
    limits,
};
use futures::future::{BoxFuture, pending};
use lockkeeper_core::{
    ids::RolloutId,
    plan::Plan,
    rollout::{Facts, LastLook, State, after_completion::Verdict, puts_users_out, reopened::SiteLook},
    time::{BootTime, Millis},
};
use std::sync::Arc;

/// What one look found.
struct LookResult {
    rollout: RolloutId,
    at: BootTime,
    /// What would stop the rollout; none: nothing.
    stops: Option<String>,
}

/// The looks of one leader. The default asks nobody, and no step waits for it.
#[derive(Default)]
pub struct LastLooks {
    api: Option<Api>,
    asked: Option<BoxFuture<'static, LookResult>>,
    seen: Option<LookResult>,
    rollback: RollbackLook,
    site: SiteLooks,
    completed: AfterCompletion,
}

impl LastLooks {
    pub fn new(api: Api) -> Self {
        Self { api: Some(api), ..Self::default() }
    }

    /// What the hosts say about an automatic rollback. Asks them where that is due.
    pub fn before_rollback(&mut self, state: &State, facts: &Facts) -> Option<LastLook> {
        self.rollback.state(self.api.as_ref()?, state, facts)
    }

    /// Whether somebody has reopened the site. Asks the hosts where that is due.
    pub fn at_site(&mut self, state: &State, facts: &Facts) -> Option<SiteLook> {
        self.site.state(self.api.as_ref()?, state, facts)
    }

    /// What follows from errors after a completed upgrade. Asks the hosts where that is due.
    pub fn after_completion(&mut self, state: &State, facts: &Facts) -> Option<Verdict> {
        self.completed.verdict(self.api.as_ref()?, state, facts)
    }

    /// How the look before the next step stands; none if it needs none. Begins one where it is due.
    pub fn before(&mut self, state: &State, facts: &Facts) -> Option<LastLook> {
        let (api, rollout) = (self.api.as_ref()?, state.rollout.as_ref()?);
        let waited = Millis(api.clock.wall_ms().saturating_sub(rollout.started.0));
        if waited < limits::LOOK_HOLDS || !puts_users_out(rollout, facts) {
            return None;
        }
        let seen = self.seen.as_ref().filter(|seen| seen.rollout == rollout.id);
        let age = seen.map(|seen| facts.now.since(seen.at));
        let told = seen.and_then(|seen| seen.stops.clone());
        let holds = if told.is_some() { limits::LOOK_AGAIN } else { limits::LOOK_HOLDS };
        let is_fresh = age.is_some_and(|age| age < holds);
        if !is_fresh && self.asked.is_none() {
            self.asked = Some(Box::pin(look(api.clone(), state.clone(), rollout.id, rollout.plan.clone())));
        }
        match told {
            Some(why) => Some(LastLook::Stops(why)),
            None if is_fresh => None,
            None => Some(LastLook::UnderWay),
        }
    }

    /// Ends when a look has ended; never while there is none.
    pub async fn ended(&mut self) {
        let asked = async {
            match &mut self.asked {
                Some(asked) => asked.await,
                None => pending().await,
            }
        };
        tokio::select! {
            biased;
            seen = asked => (self.seen, self.asked) = (Some(seen), None),
            () = self.rollback.ended() => {}
            () = self.site.ended() => {}
            () = self.completed.ended() => {}
        }
    }
}

async fn look(api: Api, state: State, rollout: RolloutId, plan: Arc<Plan>) -> LookResult {
    let checked = async {
        let (config, profile) = observed_by(&state).ok()?;
        let mut checks = Preflight::new(&api, &state, &config, &profile, Some(&plan));
        checks.skipped = state.rollout.as_ref()?.skipped.clone();
        let (looks, findings) = checks.run().await;
        checks.decide(&looks, &findings).err()
    };
    let stops = checked.await.map(|report| {
        let faults = report.faults.iter().map(|fault| format!("{}: {}", fault.message, fault.found));
        faults.collect::<Vec<_>>().join("; ")
    });
    LookResult { rollout, at: api.clock.boot(), stops }
}
