//! One migration attempt on several databases. Each keeps its own lockout and fencing table, and admits the same temporary login.

use crate::steps::Steps;
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::DatabaseName,
    plan::{Action, StepValue},
};

/// A step of the attempt, once for each further database of its migration.
pub(super) fn on_others(work: &Work) -> Vec<(&DatabaseName, Work)> {
    let first = match &work.action {
        Action::AdmitMigration(step) | Action::CloseGrant(step) => &step.database,
        Action::UpgradeDatabase(step) => &step.database,
        _ => return Vec::new(),
    };
    let on = |other: &DatabaseName| {
        let mut work = work.clone();
        match &mut work.action {
            Action::AdmitMigration(step) | Action::CloseGrant(step) => step.database = other.clone(),
            Action::UpgradeDatabase(step) => step.database = other.clone(),
            _ => {}
        }
        work.grants.extend(work.grants.get(first).map(|grant| (other.clone(), grant.clone())));
        let verifier = work.inputs.get(&StepValue::Verifier.of(first)).cloned();
        work.inputs.extend(verifier.map(|verifier| (StepValue::Verifier.of(other), verifier)));
        work
    };
    work.targets.migrated_with(first).map(|other| (other, on(other))).collect()
}

/// Adds what the step has found in another database. The attempt has left the first unmodified only if it left that one so too.
fn add(work: &Work, done: &mut Done, other: &DatabaseName, of_other: Done) {
    let is_as_before = |done: &Done, database| {
        let read = done.outputs.get(&StepValue::SchemaFound.of(database));
        read.is_some() && read == work.inputs.get(&StepValue::SchemaBefore.of(database))
    };
    let first = work.targets.migration_of(other);
    if is_as_before(done, first) && !is_as_before(&of_other, other) {
        let read = done.outputs.entry(StepValue::SchemaFound.of(first)).or_default();
        read.push_str(&format!(" as before, but {other} may be modified"));
    }
    done.evidence = format!("{}; {}", done.evidence, of_other.evidence);
    done.outputs.extend(of_other.outputs);
}

impl Steps {
    /// The precheck of all databases, given that of the first.
    pub(crate) async fn precheck_together(&self, work: &Work, mut seen: Precheck) -> Precheck {
        for (other, on_other) in on_others(work) {
            if !matches!(seen, Precheck::Ready { .. } | Precheck::AlreadyDone(_)) {
                break;
            }
            let of_other = match self.engines.during(work, other) {
                Ok(adapter) => adapter.precheck(&on_other).await,
                Err(failure) => Precheck::Unknown(failure.to_string()),
            };
            match (&mut seen, of_other) {
                (Precheck::AlreadyDone(done), Precheck::AlreadyDone(of_other)) => {
                    add(work, done, other, of_other)
                }
                (_, Precheck::AlreadyDone(_)) => {}
                (_, of_other) => seen = of_other,
            }
        }
        seen
    }

    /// Does the step on each database that still needs it. The first one makes the login before the others, and drops it after them.
    pub(crate) async fn perform_together(&self, work: &Work, first: &DatabaseName) -> Result<(), Failure> {
        let others = on_others(work);
        let mut all = Vec::from_iter(others.iter().map(|(other, work)| (*other, work)));
        let place = if matches!(work.action, Action::AdmitMigration(_)) { 0 } else { all.len() };
        all.insert(place, (first, work));
        for (database, work) in all {
            let adapter = self.engines.during(work, database)?;
            if others.is_empty() || !matches!(adapter.precheck(work).await, Precheck::AlreadyDone(_)) {
                adapter.perform(work).await?;
            }
        }
        Ok(())
    }

    /// The postcheck of all databases, given that of the first.
    pub(crate) async fn postcheck_together(&self, work: &Work, seen: Postcheck) -> Postcheck {
        let Postcheck::Proven(mut done) = seen else { return seen };
        for (other, on_other) in on_others(work) {
            let of_other = match self.engines.during(work, other) {
                Ok(adapter) => adapter.postcheck(&on_other).await,
                Err(failure) => Postcheck::Refuted(failure),
            };
            let Postcheck::Proven(of_other) = of_other else { return of_other };
            add(work, &mut done, other, of_other);
        }
        Postcheck::Proven(done)
    }
}
