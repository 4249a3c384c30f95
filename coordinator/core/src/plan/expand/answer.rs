//! The maintenance answer: a server of the balancer's own that answers users while no member does. It is on before
//! anybody is taken out, and off as soon as one member, whoever is first, is in again.

use super::{Expansion, Frame, Made};
use crate::{
    ids::StepId,
    plan::{
        action::{Action, ActionKind, MaintenanceServer},
        step::{ChangeKey, Direction, Step, Target, Who},
    },
    profile::model::{On, Stage, StepTemplate, Wait},
};

impl Expansion<'_> {
    /// Switches it on, before a stage that takes members out. Whether there is any to switch.
    pub(super) fn answer_on(&mut self, way: Direction) -> bool {
        let servers = self.answers();
        if servers.is_empty() {
            return false;
        }
        self.order.begin(Wait::All);
        for server in &servers {
            self.switch(way, Action::MaintenanceOn(server.clone()), server);
        }
        self.order.end();
        true
    }

    /// Switches it off, behind a stage that lets members in: once one of them is.
    pub(super) fn answer_off(&mut self, way: Direction) {
        for server in self.answers() {
            let target = Target::Maintenance(server.balancer.clone());
            let there = |s: &&Step| s.target == target;
            let on = self.way(way).iter().find(there).map(|s| s.id);
            let admits = |s: &&Step| matches!(&s.action, Action::Admit(a) if a.balancer == server.balancer);
            let admits: Vec<StepId> = self.way(way).iter().filter(admits).map(|s| s.id).collect();
            if self
                .way(way)
                .iter()
                .any(|s| matches!(&s.action, Action::MaintenanceOff(off) if *off == server))
            {
                continue;
            }
            self.switch(way, Action::MaintenanceOff(server.clone()), &server);
            let hold = self.input.cluster.balancers.get(&server.balancer).and_then(|spec| spec.hold);
            if let Some(off) = self.way(way).last_mut() {
                if let Some(hold) = hold.filter(|hold| hold.auto) {
                    off.deadline.hard.0 += hold.pace_limit().0;
                }
                off.after = on.into_iter().collect();
                off.after_all = None;
                off.after_any = admits;
            }
        }
    }

    /// A rolling plan takes out one member at a time, and an adoption finds the users out already.
    fn answers(&self) -> Vec<MaintenanceServer> {
        if self.input.adopt || !self.input.strategy.stops_all_members() {
            return Vec::new();
        }
        let worked = self.input.cluster.balancers.iter().filter(|(_, spec)| !spec.servers.is_empty());
        let named = worked.filter_map(|(name, spec)| {
            Some(MaintenanceServer { balancer: name.clone(), server: spec.outage_server()?.to_owned() })
        });
        named.collect()
    }

    fn switch(&mut self, way: Direction, action: Action, server: &MaintenanceServer) {
        let kind = action.kind();
        let turns_on = kind == ActionKind::MaintenanceOn;
        let undo = if turns_on && way == Direction::Forward { "off" } else { "" };
        let template = StepTemplate { undo: undo.to_owned(), ..StepTemplate::new(kind, On::Database) };
        let stage = Stage::new("maintenance answer", Wait::All, Vec::new());
        let target = Target::Maintenance(server.balancer.clone());
        let key = Some(ChangeKey(target.to_string()));
        let (makes_change, settles) = if turns_on { (key, None) } else { (None, key) };
        let made = Made {
            makes_change,
            settles,
            ..Made::new(action, target, Who::Executor, kind.properties().limits)
        };
        self.push(&Frame { stage: &stage, template: &template, way }, made, None, None);
    }

    pub(super) fn way(&mut self, way: Direction) -> &mut Vec<Step> {
        match way {
            Direction::Forward => &mut self.steps,
            Direction::Undo => &mut self.undo,
            Direction::Restore => &mut self.restore,
        }
    }
}
