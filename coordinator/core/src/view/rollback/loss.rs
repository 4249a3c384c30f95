//! What a preview has shown as lost. The confirmation repeats it, and is refused if more would be lost by then.

use crate::{
    carry::{CARRY_FEATURE, CarryReport},
    ids::{DatabaseName, RolloutId},
    rollout::{Command, State, keeping::AcceptedLoss},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ShownLoss {
    /// Only those that lose something.
    pub databases: BTreeMap<DatabaseName, DatabaseLoss>,
    /// Whether files are set aside.
    pub files: bool,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum DatabaseLoss {
    /// Any write since the backup.
    All,
    /// By table so many rows; none for any count.
    Tables(BTreeMap<String, Option<u64>>),
}

impl DatabaseLoss {
    pub(super) fn of(report: &CarryReport) -> Option<Self> {
        let tables = report.lost.iter().map(|(table, lost)| (table.clone(), lost.rows));
        report
            .loses_rows()
            .then(|| if report.more_tables > 0 { Self::All } else { Self::Tables(tables.collect()) })
    }
}

impl ShownLoss {
    /// With whatever users still write to the same tables.
    #[must_use]
    pub fn at_any_count(mut self) -> Self {
        for loss in self.databases.values_mut() {
            if let DatabaseLoss::Tables(tables) = loss {
                tables.values_mut().for_each(|rows| *rows = None);
            }
        }
        self
    }

    /// What `now` has beyond this, in a few words each.
    pub fn exceeded_by(&self, now: &Self) -> Vec<String> {
        let mut more = Vec::from_iter((now.files && !self.files).then(|| "changes to files".to_owned()));
        let none = BTreeMap::new();
        for (database, loss) in &now.databases {
            let shown = match self.databases.get(database) {
                Some(DatabaseLoss::All) => continue,
                Some(DatabaseLoss::Tables(tables)) => tables,
                None => &none,
            };
            let DatabaseLoss::Tables(tables) = loss else {
                more.push(format!("later writes to database {database}"));
                continue;
            };
            let is_covered = |table: &String, rows: Option<u64>| {
                shown
                    .get(table)
                    .is_some_and(|most| most.is_none_or(|most| rows.is_some_and(|rows| rows <= most)))
            };
            let exceeding = tables.iter().filter(|(table, rows)| !is_covered(table, **rows));
            more.extend(
                exceeding.map(|(table, _)| format!("rows of {} in {database}", table.escape_debug())),
            );
        }
        more
    }

    /// The rollback that accepts this. Counts do not enter the log, because users write until they are drained.
    pub fn command(&self, state: &State, rollout: RolloutId, reason: String) -> Command {
        let mut known = state.rollout.iter().chain(state.history.iter().map(AsRef::as_ref));
        let is_all = known.find(|known| known.id == rollout).is_some_and(|known| {
            known
                .plan
                .targets
                .databases
                .keys()
                .all(|name| self.databases.get(name) == Some(&DatabaseLoss::All))
        });
        if self.databases.is_empty() || is_all || state.floor() < CARRY_FEATURE {
            let accept_loss = self.databases.values().any(|loss| *loss == DatabaseLoss::All);
            return Command::Rollback { rollout, reason, accept_loss };
        }
        let accepted = self.databases.iter().map(|(database, loss)| match loss {
            DatabaseLoss::All => (database.clone(), AcceptedLoss::All),
            DatabaseLoss::Tables(tables) => {
                (database.clone(), AcceptedLoss::Tables(tables.keys().cloned().collect()))
            }
        });
        Command::RollbackAccepting { rollout, reason, accepted: accepted.collect() }
    }
}
