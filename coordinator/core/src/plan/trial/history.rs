//! The trials that are known, and which of them decides about an upgrade.

use super::{Trial, TrialVerdict, TrialWay, Trials};
use crate::{ids::DatabaseName, time::LogTime};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Trials kept of one database: so many that succeeded or failed, and as many that tell nothing, so that these never push out a verdict.
pub const TRIALS_KEPT: usize = 8;

/// Trials by database, oldest first.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialHistory(BTreeMap<DatabaseName, Vec<Trial>>);

impl TrialHistory {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = (&DatabaseName, &Trial)> {
        self.0.iter().flat_map(|(database, trials)| trials.iter().map(move |trial| (database, trial)))
    }

    pub(crate) fn trials_mut(&mut self) -> impl Iterator<Item = &mut Trial> {
        self.0.values_mut().flatten()
    }

    /// Whether this trial is known, whatever was known of it then.
    pub fn has(&self, database: &DatabaseName, trial: &Trial) -> bool {
        self.of(database).iter().any(|known| known.is_same(trial))
    }

    /// Takes a trial in. One that has ended stays as it is, and the order in which trials are told does not matter.
    pub fn add(&mut self, database: &DatabaseName, trial: &Trial) {
        let trials = self.0.entry(database.clone()).or_default();
        trials.retain(|known| known.end.is_some() || !known.is_same(trial));
        if let Err(at) =
            trials.binary_search_by_key(&(trial.began, &trial.on), |known| (known.began, &known.on))
        {
            trials.insert(at, trial.clone());
        }
        let is_open = |trial: &Trial| trial.end.as_ref().map(|end| end.verdict == TrialVerdict::Open);
        let alike = |known: &Trial| known.end.is_some() && is_open(known) == is_open(trial);
        if trials.iter().filter(|known| alike(known)).count() > TRIALS_KEPT
            && let Some(oldest) = trials.iter().position(alike)
        {
            trials.remove(oldest);
        }
    }

    /// With what hosts tell of their last trials: those under way, and those that the log does not have yet.
    #[must_use]
    pub fn with<'t>(mut self, hosts: impl IntoIterator<Item = &'t Trials>) -> Self {
        for (database, trial) in hosts.into_iter().flatten() {
            self.add(database, trial);
            // The log lacks them while some agent is older.
            let known = self.0.get_mut(database).into_iter().flatten().find(|known| known.is_same(trial));
            if let Some(known) = known.filter(|known| known.report.lost_rows.is_none()) {
                known.report.lost_rows.clone_from(&trial.report.lost_rows);
            }
        }
        self
    }

    /// Without what agents below feature 10 could not read in a plan.
    pub fn forget_newer(&mut self) {
        self.trials_mut().for_each(|trial| trial.report.forget_newer());
    }

    /// The same for feature 11.
    pub fn forget_newest(&mut self) {
        self.trials_mut().for_each(|trial| trial.report.forget_newest());
    }

    /// The trials that had ended at `moment`.
    #[must_use]
    pub fn ended_by(&self, moment: LogTime) -> Self {
        let mut ended = self.clone();
        for trials in ended.0.values_mut() {
            trials.retain(|trial| trial.end.as_ref().is_some_and(|end| end.at <= moment));
        }
        ended
    }

    /// Without the trials of one upgrade that have ended, because its release has changed since.
    #[must_use]
    pub fn without(mut self, way: &TrialWay) -> Self {
        for trials in self.0.values_mut() {
            trials.retain(|trial| trial.end.is_none() || trial.way != *way);
        }
        self
    }

    pub fn retain(&mut self, is_kept: impl Fn(&DatabaseName) -> bool) {
        self.0.retain(|database, _| is_kept(database));
    }

    pub fn under_way(&self, database: &DatabaseName) -> Option<&Trial> {
        self.of(database).iter().find(|trial| trial.end.is_none())
    }

    /// The last verdict on this upgrade of a database, if it is fresh.
    pub fn deciding(&self, database: &DatabaseName, way: &TrialWay, now: LogTime) -> Option<&Trial> {
        self.of(database).iter().rfind(|trial| trial.counts(way, now))
    }

    /// What the last trial between these versions that counted rows has found, whatever its verdict and age.
    pub fn lost_rows(&self, database: &DatabaseName, way: &TrialWay) -> Option<&super::LostRows> {
        let alike =
            self.of(database).iter().filter(|trial| trial.way.from == way.from && trial.way.to == way.to);
        alike.rev().find_map(|trial| trial.report.lost_rows.as_ref())
    }

    /// Of each database the trial that decides about a plan, else the last one of the same upgrade. `apply` stores the result.
    pub fn of_plan(&self, plan: &crate::plan::Plan, now: LogTime) -> Trials {
        let way = TrialWay::of(plan);
        let best = |database| {
            let last = || self.of(database).iter().rfind(|trial| trial.way == way);
            self.deciding(database, &way, now).or_else(last).filter(|trial| !trial.is_outdated(plan))
        };
        self.0.keys().filter_map(|database| Some((database.clone(), best(database)?.clone()))).collect()
    }

    /// Of each database the trial that is under way, or else the one that began last.
    pub fn last(&self) -> Trials {
        let last = |database| self.under_way(database).or_else(|| self.of(database).last());
        self.0.keys().filter_map(|database| Some((database.clone(), last(database)?.clone()))).collect()
    }

    /// The trials that decide about their upgrades although they are not the [last](Self::last).
    #[must_use]
    pub fn earlier(&self, now: LogTime) -> Self {
        let (last, mut earlier) = (self.last(), Self::default());
        for (database, trial) in self.iter() {
            if self.deciding(database, &trial.way, now) == Some(trial) && last.get(database) != Some(trial) {
                earlier.add(database, trial);
            }
        }
        earlier
    }

    fn of(&self, database: &DatabaseName) -> &[Trial] {
        self.0.get(database).map_or(&[], Vec::as_slice)
    }
}

impl Trial {
    /// A host tries one thing at a time.
    fn is_same(&self, other: &Self) -> bool {
        (self.began, &self.on) == (other.began, &other.on)
    }
}
