//! The one way by which a plan file of a request becomes a plan. Hosts are asked nothing in its name before that.

use super::{Api, answer::group_status, plans::in_force};
use crate::planning;
use lockkeeper_core::{
    identity::Actor,
    lint::lint,
    plan::{self, Plan},
    rollout::{
        Reply,
        authorise::{PlanRefusal, authorise},
        stored,
    },
    time::LogTime,
};
use lockkeeper_proto::{pb::OperatorReply, port::Group as _};
use tonic::Status;

/// The name that faults of a submitted plan carry; the client knows the file's own.
const PLAN_FILE: &str = "the plan";

impl Api {
    /// The plan in `text` if the cluster would make it itself, else the answer that refuses it.
    pub(super) async fn submitted(
        &self,
        by: &Actor,
        text: &str,
    ) -> Result<Result<Plan, OperatorReply>, Status> {
        let faults = |faults: String| Ok(Err(OperatorReply { reply: Vec::new(), faults }));
        let plan = match plan::read_plan(PLAN_FILE, text) {
            Ok(plan) => plan,
            Err(report) => return faults(report.text()),
        };
        let linted = lint(&plan);
        if linted.errors() > 0 {
            return faults(linted.text());
        }
        let view = self.group.read().await.map_err(|e| group_status(&e))?;
        let state = &view.state;
        let (config, profile) = in_force(state)?;
        let looks = if plan.parent.is_some() {
            planning::look(self, state, &config, &profile, None).await
        } else if config.spec.window.is_some()
            || profile.schema.as_ref().is_some_and(|schema| schema.from_trial)
            // A release that is not staged yet is expected to be the trial's.
            || plan.bound.members.values().any(|member| member.release.is_empty())
                && plan.bound.members.keys().filter_map(|member| plan.stage_of(member)).any(|stage| !stage.tree.is_empty())
        {
            planning::trials(self, state).await
        } else {
            lockkeeper_core::preflight::Looks::new()
        };
        let (now, _) = planning::observed(state, &looks, LogTime(self.clock.wall_ms()));
        match authorise(state, &profile, &plan, &now) {
            Ok(()) => Ok(Ok(plan)),
            Err(PlanRefusal::Outdated(rejection)) => {
                let reply = stored::encode_reply(&Reply::Rejected(rejection));
                Ok(Err(OperatorReply { reply, faults: String::new() }))
            }
            Err(PlanRefusal::NotDerived(report)) => {
                tracing::warn!(code = "LK2030", by = %by.name, plan = %plan.hash, "refused a plan that does not match the cluster file");
                faults(report.text())
            }
        }
    }
}
