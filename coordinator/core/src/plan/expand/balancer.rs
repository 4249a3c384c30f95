//! Drains and admissions: a member has one for each balancer that it is behind.

use super::{Expansion, Frame, Made};
use crate::{
    ids::MemberName,
    plan::{
        action::{Action, ActionKind, BalancerServer},
        adopt::For,
        limits,
        step::{ChangeKey, Phase, Step, Target, Who},
    },
    time::Millis,
};

impl Expansion<'_> {
    /// One step for every balancer the member is behind.
    pub(super) fn balancer_steps(&mut self, frame: &Frame<'_>, member: &MemberName) -> Vec<Made> {
        let kind = frame.template.kind;
        let mut all = Vec::new();
        for (name, spec) in &self.input.cluster.balancers {
            let Some(server) = spec.servers.get(member) else { continue };
            let server = BalancerServer {
                balancer: name.clone(),
                member: member.clone(),
                server: server.clone(),
                wait: spec.drain_wait,
            };
            let target = Target::Balancer(name.clone(), member.clone());
            // Who was out before us is not put back for our sake, but let in because it has passed
            // its health check.
            let ours = self.whom != For::New && !self.out.get(name).is_some_and(|o| o.contains_key(member));
            let key = ours.then(|| ChangeKey(format!("{name}/{member}")));
            let (mut deadline, mut estimate) = self.limits(frame.template, kind);
            let made = if kind == ActionKind::Drain {
                deadline.soft = Millis(deadline.soft.0.saturating_add(spec.drain_wait.0));
                deadline.hard =
                    deadline.hard.max(Millis(spec.drain_wait.0.saturating_add(limits::DRAIN_MARGIN.0)));
                if spec.kind.is_set_by_members() || spec.kind.is_set_by_reload() {
                    deadline.hard = Millis(deadline.hard.0.saturating_add(limits::NOTICE_MARGIN.0));
                }
                // While requests are held, long-lived connections are not waited for.
                let others_serve = frame.stage.name == Step::AHEAD || frame.stage.phase == Some(Phase::After);
                if spec.hold.is_none() || !self.input.holds() || others_serve {
                    estimate = estimate.max(spec.drain_wait);
                }
                Made {
                    makes_change: key,
                    ..Made::new(Action::Drain(server), target, Who::Executor, (deadline, estimate))
                }
            } else {
                Made {
                    settles: key,
                    ..Made::new(Action::Admit(server), target, Who::Executor, (deadline, estimate))
                }
            };
            all.push(made);
        }
        all
    }
}
