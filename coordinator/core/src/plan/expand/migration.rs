//! The steps that migrate a database.

use super::{Expansion, Frame, Made};
use crate::{
    ids::DatabaseName,
    plan::{
        action::{Action, ActionKind, UpgradeDatabase},
        step::{Deadline, Target, Who},
        together::is_one_run,
    },
    time::Millis,
};

impl Expansion<'_> {
    pub(super) fn migration(
        &mut self,
        frame: &Frame<'_>,
        database: &DatabaseName,
        limits: (Deadline, Millis),
    ) {
        let may = self.upgraders.get(database).map_or(&[][..], Vec::as_slice);
        let upgrade = self.build(frame.way).upgrade(frame.template, database, may);
        let Some(upgrade) = self.taken(frame, upgrade) else { return };
        // Only in a serial stage do this database's later steps wait for the earlier migration.
        if frame.stage.serial && self.join_earlier_migration(&upgrade) {
            return;
        }
        let (target, who) = (Target::Database(database.clone()), Who::MigratingNode(database.clone()));
        self.grant_group(frame, database, Made::new(Action::UpgradeDatabase(upgrade), target, who, limits));
    }

    /// False if the database needs a run of its own.
    fn join_earlier_migration(&mut self, upgrade: &UpgradeDatabase) -> bool {
        for step in &mut self.steps {
            if let Action::UpgradeDatabase(first) = &mut step.action
                && is_one_run(self.input.cluster, first, upgrade)
                && self.upgraders.get(&first.database) == self.upgraders.get(&upgrade.database)
            {
                // The release may change only the other database.
                first.schema.may_stay = !first.schema.by_fingerprint() && first.schema.after.is_empty();
                self.migrated_with.insert(upgrade.database.clone(), first.database.clone());
                return true;
            }
        }
        false
    }

    /// One attempt: a temporary login is made and admitted, the tool runs, and the login is taken away.
    fn grant_group(&mut self, frame: &Frame<'_>, database: &DatabaseName, upgrade: Made) {
        let build = self.build(frame.way);
        let migrating_node = Who::MigratingNode(database.clone());
        let around = [
            (ActionKind::CreateLogin, migrating_node),
            (ActionKind::AdmitMigration, Who::ExecutorNotMigrating),
            (ActionKind::CloseGrant, Who::ExecutorNotMigrating),
        ];
        let mut made: Vec<Made> = Vec::new();
        for (kind, who) in around {
            let Some(action) = self.taken(frame, build.database_action(kind, database)) else { return };
            made.push(Made::new(action, Target::Database(database.clone()), who, kind.properties().limits));
        }
        made.insert(2, upgrade);
        for mut step in made {
            step.grant = Some(database.clone());
            let id = self.push(frame, step, None, None);
            self.order.advance(vec![id]);
        }
    }
}
