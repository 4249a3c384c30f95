//! CleanUp as a step. What does not fit its record any more stays and is told; that is no failure.

use super::{SystemHost, blocking};
use crate::{
    HostCode,
    files::clean_up::{self, Found},
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::plan::action::{CleanUp, Leftover};
use lockkeeper_core::step::release::NOTE;
use lockkeeper_database::backup::set::BackupSet;
use std::path::Path;

async fn found(work: &Work, step: &CleanUp) -> Result<Found, Failure> {
    let (cluster, step) = (work.cluster.clone(), step.clone());
    blocking(move || clean_up::look(&cluster, &step)).await
}

/// What there is to tell when nothing more is to be done.
fn over(step: &CleanUp, found: &Found) -> Option<String> {
    match found {
        Found::Gone => Some(format!("{} no longer exists", step.directory)),
        Found::Other(why) => Some(format!("{NOTE}{} is kept: {why}", step.directory)),
        Found::Whole | Found::Half => None,
    }
}

pub(super) async fn look(work: &Work, step: &CleanUp) -> Result<Precheck, Failure> {
    Ok(match over(step, &found(work, step).await?) {
        Some(evidence) => Precheck::AlreadyDone(Done { evidence, ..Done::default() }),
        None => Precheck::Ready { captured: String::new() },
    })
}

impl SystemHost {
    /// What a set keeps at its server goes first: without the directory nobody would know of it.
    pub(super) async fn remove(&self, work: &Work, step: &CleanUp) -> Result<String, Failure> {
        if let Leftover::Backup { database, .. } = &step.holds
            && work.targets.databases.contains_key(database)
            && found(work, step).await? == Found::Whole
            && let Some(set) = BackupSet::open(Path::new(&step.directory))?
        {
            self.engines.of(&work.targets, database)?.forget_set(work, &set).await?;
        }
        let kept = crate::release::directories::retire::kept_in(Path::new(&step.directory));
        let (cluster, step) = (work.cluster.clone(), step.clone());
        blocking(move || clean_up::remove(&cluster, &step)).await?;
        let note =
            || format!("{NOTE}files that did not come with the release are kept in {}", kept.display());
        Ok(if kept.exists() { note() } else { String::new() })
    }

    pub(super) async fn prove_removed(&self, work: &Work, step: &CleanUp) -> Result<Postcheck, Failure> {
        Ok(match over(step, &found(work, step).await?) {
            Some(evidence) => Postcheck::Proven(self.attempt(work).done(evidence)?),
            None => Postcheck::Refuted(
                HostCode::Files.failure(format!("{} still exists after it was removed", step.directory)),
            ),
        })
    }
}
