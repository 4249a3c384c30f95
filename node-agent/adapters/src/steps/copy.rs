//! CopyFiles as a step, and what a restore asks of it: that the old files are still what they were.

use super::Steps;
use crate::files::{
    blocking,
    copy::{self, Copy},
    squashed::reach,
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::plan::{Action, StepValue, action::CopyFiles};
use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

async fn state(step: &CopyFiles) -> Result<Copy, Failure> {
    let step = step.clone();
    blocking(move || reach(step.from.as_ref(), || copy::look(&step))).await
}

/// The step's result for the log, with the hash that the old files must have in a rollback.
fn done(step: &CopyFiles, hash: String, done: Done) -> Done {
    let outputs = [(StepValue::Files(step.to.clone()).of(&step.database), hash)].into();
    Done { outputs, ..done }
}

fn evidence(step: &CopyFiles, hash: &str) -> String {
    format!("{} and {} have tree hash {hash}", step.from, step.to)
}

/// Why a database may not be restored: a set is the database and its files, and goes back whole or not at all. An abort touches
/// neither.
pub(crate) async fn not_whole(work: &Work) -> Option<Precheck> {
    let Action::RestoreDatabase(step) = &work.action else { return None };
    for (name, tree) in &work.inputs {
        let Some((StepValue::Files(to), database)) = StepValue::read(name) else { continue };
        if database != step.database {
            continue;
        }
        let (to, set, tree) = (PathBuf::from(to), step.set.clone(), tree.clone());
        if let Err(failure) = blocking(move || reach(&to, || copy::prove_original(&to, &set, &tree))).await {
            return Some(Precheck::Refused(failure));
        }
    }
    None
}

pub(crate) async fn look(step: &CopyFiles) -> Result<Precheck, Failure> {
    if step.ahead {
        let step = step.clone();
        blocking(move || reach(step.from.as_ref(), || copy::has_original(&step))).await?;
        return Ok(Precheck::Ready { captured: String::new() });
    }
    Ok(match state(step).await? {
        Copy::Same(hash) => {
            let found = Done { evidence: evidence(step, &hash), ..Done::default() };
            Precheck::AlreadyDone(done(step, hash, found))
        }
        Copy::Absent | Copy::Unnoted | Copy::OfAnotherSet(_) => Precheck::Ready { captured: String::new() },
        Copy::Different(found) => Precheck::Mismatch {
            expected: format!("nothing in {}, or a copy that Lockkeeper made", step.to),
            found,
        },
    })
}

/// Ends a copy when nobody waits for it any more.
#[derive(Default)]
struct StopOnDrop(Arc<AtomicBool>);

impl Drop for StopOnDrop {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

pub(crate) async fn copy(step: &CopyFiles) -> Result<String, Failure> {
    let waiting = StopOnDrop::default();
    let (step, stop) = (step.clone(), waiting.0.clone());
    let copy = if step.ahead { copy::copy_ahead } else { copy::copy };
    blocking(move || reach(step.from.as_ref(), || copy(&step, &stop))).await
}

impl Steps {
    pub(crate) async fn prove_copied(&self, work: &Work, step: &CopyFiles) -> Result<Postcheck, Failure> {
        // Nothing relies on it: the step in the outage compares every file with its original.
        if step.ahead {
            return Ok(Postcheck::Proven(self.attempt(work).done(format!("{} is copied ahead", step.from))?));
        }
        Ok(match state(step).await? {
            Copy::Same(hash) => {
                let found = self.attempt(work).done(evidence(step, &hash))?;
                Postcheck::Proven(done(step, hash, found))
            }
            Copy::Unnoted => Postcheck::Refuted(copy::differs(step, "it has no creation record")),
            Copy::Absent => Postcheck::Refuted(copy::differs(step, "it does not exist")),
            Copy::OfAnotherSet(set) => {
                Postcheck::Refuted(copy::differs(step, &format!("it belongs to backup {set}")))
            }
            Copy::Different(found) => Postcheck::Refuted(copy::differs(step, &found)),
        })
    }
}
