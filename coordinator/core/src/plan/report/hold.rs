//! Whether the outage fits into the time for which balancers hold requests.

use crate::{
    ids::BalancerName,
    plan::{Action, Plan},
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// One balancer's budget beside the forecast.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct HoldForecast {
    pub balancer: BalancerName,
    pub budget: Millis,
    /// The outage, if open requests end at once.
    pub wait: Millis,
    /// What open requests can add to that.
    pub drain: Millis,
    /// Whether `wait` is within the budget.
    pub fits: bool,
    /// Whether a maintenance page follows the hold. Unknown for nginx, where only its own files name a `backup` server.
    pub page: Option<bool>,
}

pub(super) fn forecasts(plan: &Plan) -> Vec<HoldForecast> {
    let forecast = |action: &Action| {
        let Action::MaintenanceOn(on) = action else { return None };
        let spec = plan.targets.balancers.get(&on.balancer)?;
        let hold = spec.hold?;
        let (budget, wait) = (hold.budget, super::outage(plan));
        let page = (!spec.kind.is_set_by_reload()).then_some(spec.maintenance.is_some());
        Some(HoldForecast {
            balancer: on.balancer.clone(),
            budget,
            wait,
            drain: hold.drain_limit(spec.drain_wait),
            fits: wait <= budget,
            page,
        })
    };
    plan.steps.iter().filter_map(|step| forecast(&step.action)).collect()
}

impl fmt::Display for HoldForecast {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { balancer, budget, wait, drain, .. } = self;
        let then = match self.page {
            Some(true) => "the maintenance page",
            Some(false) => "503",
            None => "the upstream's backup server, or 503 if it has none",
        };
        if self.fits {
            write!(
                f,
                "{balancer}: users wait about {wait}, within the budget of {budget}; slow requests can add about {drain}"
            )
        } else {
            write!(f, "{balancer}: about {wait} exceeds the budget; users wait {budget}, then get {then}")
        }
    }
}

/// How long a client waits for an answer where requests are held.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientWait {
    /// The slowest request, if the upgrade goes as forecast.
    pub typical_ms: u64,
    /// The whole budget, and the release of the held requests.
    pub worst_ms: u64,
}

impl ClientWait {
    /// None if the plan holds no requests.
    pub fn of(plan: &Plan) -> Option<Self> {
        let hold = |action: &Action| {
            let Action::MaintenanceOn(on) = action else { return None };
            plan.targets.balancers.get(&on.balancer)?.hold
        };
        let hold = plan.steps.iter().filter_map(|step| hold(&step.action)).max_by_key(|hold| hold.budget)?;
        Some(Self {
            typical_ms: super::outage(plan).min(hold.budget).0,
            worst_ms: hold.budget.0 + hold.pace_limit().0,
        })
    }
}

impl fmt::Display for ClientWait {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [typical, worst] =
            [self.typical_ms, self.worst_ms].map(|ms| Millis::from_secs(ms.div_ceil(1000)));
        write!(f, "Clients wait about {typical}, and should be willing to wait {worst} in the worst case.")
    }
}
