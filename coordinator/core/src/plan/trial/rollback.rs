//! What a trial has found out about the rollback, and what a plan takes from that.

use super::{TrialHistory, counting};
use crate::{ids::DatabaseName, plan::Plan, tree::name::listed};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// Tables that the log keeps of one trial.
const TABLES_MAX: usize = 20;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum RollbackTrial {
    UnderWay,
    /// The old release has started on the rolled-back copy and files.
    Passed(KeptWrites),
    /// It has started only on the backup without the later writes.
    OnlyWithoutWrites,
    /// It has started only without the files that the new release wrote.
    Failed,
    NotTried {
        reason: String,
    },
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeptWrites {
    /// Changed rows that were carried.
    pub rows: u64,
    /// Tables whose later writes have no place in the old schema.
    pub no_place: Vec<String>,
    /// Those that are not listed.
    pub more_tables: u64,
}

impl KeptWrites {
    pub fn new(rows: u64, no_place: BTreeSet<String>) -> Self {
        let more_tables = no_place.len().saturating_sub(TABLES_MAX) as u64;
        Self { rows, no_place: no_place.into_iter().take(TABLES_MAX).collect(), more_tables }
    }

    /// Such as `, so none to tags`.
    pub(in crate::plan) fn exceptions(&self) -> String {
        match (self.no_place.as_slice(), self.more_tables) {
            ([], _) => String::new(),
            (tables, 0) => format!(", so none to {}", listed(tables)),
            (tables, more) => format!(", so none to {} tables", tables.len() as u64 + more),
        }
    }
}

impl RollbackTrial {
    /// A line of the trial's report.
    pub fn text(&self) -> String {
        match self {
            Self::UnderWay => "the rollback's rehearsal has not ended".to_owned(),
            Self::Passed(kept) => {
                let rows = format!("{} changed row{}", kept.rows, if kept.rows == 1 { "" } else { "s" });
                format!("the rollback was rehearsed: the old release started on the backup and {rows}")
            }
            Self::OnlyWithoutWrites => {
                "warning: the old release does not start with the rows that the new one writes, so a rollback will discard later writes"
                    .to_owned()
            }
            Self::Failed => "the old release does not start after a rollback".to_owned(),
            Self::NotTried { reason } => format!("the rollback was not rehearsed: {reason}"),
        }
    }
}

/// What the trials that count for a plan say, by database.
pub(in crate::plan) fn rollbacks<'t>(
    plan: &Plan,
    trials: &'t TrialHistory,
) -> impl Iterator<Item = (DatabaseName, &'t RollbackTrial)> + use<'t> {
    let counted = counting(plan, trials, plan.observed).into_iter();
    counted.filter_map(|(database, trial)| Some((database, trial.report.rollback.as_ref()?)))
}

/// The databases whose later writes would keep the old release from starting.
pub(in crate::plan) fn discarding(plan: &Plan, trials: &TrialHistory) -> BTreeSet<DatabaseName> {
    let refusing = rollbacks(plan, trials).filter(|(_, tried)| **tried == RollbackTrial::OnlyWithoutWrites);
    refusing.map(|(database, _)| database).collect()
}
