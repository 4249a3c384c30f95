//! CleanUp as a step. What does not fit its record any more stays and is told; that is no failure.

use crate::{
    HostCode,
    files::{blocking, squashed::reach},
    release::clean_up::{self, FoundLeftover},
    steps::Steps,
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::DatabaseName,
    plan::action::{CleanUp, Leftover},
    step::release::NOTE,
};
use lockkeeper_database::{FailedDatabase, backup::set::BackupSet};
use std::path::Path;

/// The failed database that a step is about, if it is about one.
fn failed(step: &CleanUp) -> Option<(&DatabaseName, FailedDatabase<'_>)> {
    let Leftover::Database { set, database, rollout, token, .. } = &step.holds else { return None };
    Some((database, FailedDatabase { set, rollout: *rollout, token: *token }))
}

/// What there is to tell when nothing more is to be done.
fn over(work: &Work, step: &CleanUp, found: &FoundLeftover) -> Option<String> {
    match found {
        FoundLeftover::Gone if failed(step).is_some() => {
            Some(format!("{} no longer exists, or was renamed or opened by hand", work.targets.name_of(step)))
        }
        FoundLeftover::Gone => Some(format!("{} no longer exists", step.directory)),
        FoundLeftover::Other(why) => Some(format!("{NOTE}{} is kept: {why}", step.directory)),
        FoundLeftover::Whole | FoundLeftover::Half => None,
    }
}

/// Only a copy of shared files may have been made as the service's account.
fn as_its_maker<T: Send>(step: &CleanUp, work: impl FnOnce() -> T + Send) -> T {
    if matches!(step.holds, Leftover::Files { .. }) { reach(step.directory.as_ref(), work) } else { work() }
}

impl Steps {
    async fn found_to_remove(&self, work: &Work, step: &CleanUp) -> Result<FoundLeftover, Failure> {
        if let Some((database, failed)) = failed(step) {
            let names = self.engines.of(&work.targets, database)?.find_failed(failed).await?;
            return Ok(if names.is_empty() { FoundLeftover::Gone } else { FoundLeftover::Whole });
        }
        let (cluster, step) = (work.cluster.clone(), step.clone());
        blocking(move || as_its_maker(&step, || clean_up::look(&cluster, &step))).await
    }

    pub(crate) async fn look_removed(&self, work: &Work, step: &CleanUp) -> Result<Precheck, Failure> {
        Ok(match over(work, step, &self.found_to_remove(work, step).await?) {
            Some(evidence) => Precheck::AlreadyDone(Done { evidence, ..Done::default() }),
            None => Precheck::Ready { captured: String::new() },
        })
    }

    /// What a set keeps at its server goes first: without the directory nobody would know of it.
    pub(crate) async fn remove(&self, work: &Work, step: &CleanUp) -> Result<String, Failure> {
        if let Some((database, failed)) = failed(step) {
            self.engines.of(&work.targets, database)?.drop_failed(failed).await?;
            return Ok(String::new());
        }
        if let Leftover::Backup { database, .. } = &step.holds
            && work.targets.databases.contains_key(database)
            && self.found_to_remove(work, step).await? == FoundLeftover::Whole
            && let Some(set) = BackupSet::open(Path::new(&step.directory))?
        {
            self.engines.of(&work.targets, database)?.forget_set(work, &set).await?;
        }
        let kept = crate::release::directories::retire::kept_in(Path::new(&step.directory));
        let (cluster, step) = (work.cluster.clone(), step.clone());
        blocking(move || as_its_maker(&step, || clean_up::remove(&cluster, &step))).await?;
        let note =
            || format!("{NOTE}files that did not come with the release are kept in {}", kept.display());
        Ok(if kept.exists() { note() } else { String::new() })
    }

    pub(crate) async fn prove_removed(&self, work: &Work, step: &CleanUp) -> Result<Postcheck, Failure> {
        Ok(match over(work, step, &self.found_to_remove(work, step).await?) {
            Some(evidence) => Postcheck::Proven(self.attempt(work).done(evidence)?),
            None => Postcheck::Refuted(
                HostCode::Files
                    .failure(format!("{} still exists after it was removed", work.targets.name_of(step))),
            ),
        })
    }
}
