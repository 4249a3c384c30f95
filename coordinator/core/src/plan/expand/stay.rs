//! The steps that end the stay of a first start. Who upgrades is not known yet, so each member that may has them.

use super::{Expansion, Frame, Made};
use crate::{
    ids::DatabaseName,
    plan::{
        action::ActionKind,
        order::Lane,
        stay,
        step::{Direction, Phase, Step, Target, Who},
    },
    profile::model::{On, Stage, StepTemplate, Wait},
};

const STAGE: &str = "restart the upgrader";

impl Expansion<'_> {
    /// The database whose first start stays.
    fn staying(&self) -> Option<DatabaseName> {
        self.steps.iter().find_map(Step::begins_stay).cloned()
    }

    /// Behind everything else the upgrader is restarted as its service, and the login of its first start is taken away.
    pub(super) fn end_stay(&mut self) {
        let Some(upgraders) = self.staying().and_then(|database| self.upgraders.get(&database)) else {
            return;
        };
        let stage =
            Stage { phase: Some(Phase::After), ..Stage::new(STAGE, Wait::All, stay::restart(self.input)) };
        let before = self.steps.len();
        self.order.begin(Wait::All);
        for (member, spec) in upgraders.iter().filter_map(|m| self.input.cluster.members.get_key_value(m)) {
            self.order.enter(Lane::Member(member.clone()));
            for template in stage.steps.iter().filter(|s| s.members.as_ref().is_none_or(|m| m.hold(spec))) {
                self.on_member(&Frame { stage: &stage, template, way: Direction::Forward }, member, None);
            }
        }
        self.order.end();
        self.steps.iter_mut().skip(before).for_each(|step| step.ends_stay = true);
        self.lock_out_first_start(Direction::Forward);
    }

    /// What `close-grant` has left undone, behind all steps so far.
    pub(super) fn lock_out_first_start(&mut self, way: Direction) {
        let Some(database) = self.staying() else { return };
        let kind = ActionKind::CloseGrant;
        let phase = (way == Direction::Forward).then_some(Phase::After);
        let stage = Stage { phase, ..Stage::new("shut the first start out", Wait::All, Vec::new()) };
        let frame = Frame { stage: &stage, template: &StepTemplate::new(kind, On::Database), way };
        let Some(action) = self.taken(&frame, self.build(way).database_action(kind, &database)) else {
            return;
        };
        let made = Made::new(
            action,
            Target::Database(database),
            Who::ExecutorNotMigrating,
            kind.properties().limits,
        );
        self.order.begin(Wait::All);
        self.push(&frame, made, None, None);
        self.order.end();
        if let Some(step) = self.way(way).last_mut() {
            step.ends_stay = true;
        }
    }
}
