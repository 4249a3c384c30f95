//! The act of a drain step, and what it reports of the connections that it has ended.

use super::{named, responses::record};
use crate::{
    balancer::{
        Admin, Haproxy,
        drain::{Drained, drain},
        hold,
        requests::Requests,
    },
    spawn::spool::{read_optional, write_json},
    steps::Steps,
};
use lockkeeper_agent::host::{Done, Failure, Work};
use lockkeeper_core::{
    plan::action::BalancerServer,
    rollout::hold::{BEGINS_OUTAGE, DRAINED, DrainFigures, OPEN},
    spec::{BalancerSpec, Hold},
    time::Millis,
};

const FIGURES_FILE: &str = "drained.json";

/// None unless the step's balancer has an open hold.
pub(super) fn hold_of<'a>(work: &'a Work, server: &BalancerServer) -> Option<(&'a BalancerSpec, Hold)> {
    let spec = work.targets.balancers.get(&server.balancer).filter(|_| work.inputs.contains_key(OPEN))?;
    Some((spec, spec.hold?))
}

impl Steps {
    pub(crate) async fn drain(&self, work: &Work, server: &BalancerServer) -> Result<String, Failure> {
        let (balancer, name) = (named(work, &server.balancer)?, server.server.as_str());
        if balancer.is_set_by_members() {
            return Ok(String::new());
        }
        let Some((spec, hold)) = hold_of(work, server) else {
            return Ok(describe(&drain(&*balancer, name, server.wait).await?, server));
        };
        let (begin, mut requests, mut served) = (crate::clock::boot(), Requests::default(), Millis(0));
        if work.inputs.contains_key(BEGINS_OUTAGE)
            && balancer.read(name).await.is_ok_and(|own| own.admin == Admin::Ready)
        {
            requests = hold::let_downloads_end(&*balancer, spec, server.wait).await;
            served = crate::clock::boot().since(begin);
        }
        let wait = Millis(server.wait.0.saturating_sub(served.0)).max(hold.drain_limit(server.wait));
        let drained = Box::pin(hold::drain(&*balancer, spec, hold, (name, wait), requests)).await?;
        if let Some(haproxy) = balancer.as_kind::<Haproxy>() {
            hold::pace(haproxy, name, hold).await?;
        }
        let figures = DrainFigures { served_ms: served.0, cut: drained.ended_for_hold + drained.forced };
        if figures != DrainFigures::default() {
            write_json(&self.attempt(work).file(FIGURES_FILE), &figures)?;
        }
        Ok(describe(&drained, server))
    }

    pub(super) fn add_drain_figures(&self, work: &Work, done: &mut Done) {
        if let Ok(Some(figures)) = read_optional::<DrainFigures>(&self.attempt(work).file(FIGURES_FILE)) {
            record(done, format!("{DRAINED}{}", work.step.0), &figures);
        }
    }
}

fn describe(drained: &Drained, server: &BalancerServer) -> String {
    let mut told = Vec::new();
    if drained.ended_for_hold > 0 {
        told.push(format!(
            "{} open connections were ended, because held requests were waiting",
            drained.ended_for_hold
        ));
    }
    if drained.forced > 0 {
        told.push(format!(
            "drain forced at its deadline: {} sessions were still open after {} and were ended",
            drained.forced, server.wait
        ));
    }
    if drained.left_open > 0 {
        told.push(format!(
            "{} sessions were still open after {}; the balancer cannot end them, so they end when the application stops",
            drained.left_open, server.wait
        ));
    }
    if drained.set_again > 0 {
        told.push(format!("the balancer had lost the setting {} times and was set again", drained.set_again));
    }
    told.join("\n")
}
