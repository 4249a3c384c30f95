//! Builds a release directory from a vendor's archive, the release in use and the site's additions.
//!
//! What it was built from is recorded beside it. If any of that has changed, it is built again.

mod archive;
mod compose;
mod inputs;
mod modules;
mod output;
#[cfg(test)]
#[cfg(unix)]
mod tests;

use super::link;
use crate::{
    HostCode,
    files::{failed, mark},
    release::{
        clean_up::{self, FoundLeftover},
        record,
    },
};
use inputs::Inputs;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    ids::ClusterId,
    step::{
        action::{CleanUp, Leftover, StageRelease},
        assembly::Assembly,
    },
};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

#[derive(Serialize, Deserialize)]
struct Built {
    /// See [`Inputs::digest`].
    inputs: String,
    /// What people should know.
    notes: Vec<String>,
}

pub(crate) fn record_file(directory: &Path) -> PathBuf {
    mark::hidden(directory, "lockkeeper-assembly")
}

fn built(step: &StageRelease) -> Option<Built> {
    let directory = Path::new(&step.directory);
    record::read(&record_file(directory)).ok()?.filter(|_| directory.is_dir())
}

fn not_staged(text: String) -> Failure {
    HostCode::NotStaged.failure(text)
}

/// What became of the site's files when the directory was built.
pub(crate) fn notes(step: &StageRelease) -> Vec<String> {
    built(step).map(|built| built.notes).unwrap_or_default()
}

/// Whether Lockkeeper has built the directory from other files than those that are there now. Never for the release in use.
pub(crate) fn is_outdated(step: &StageRelease) -> Result<bool, Failure> {
    let Some((assembly, built)) = step.assembly.as_deref().zip(built(step)) else { return Ok(false) };
    let directory = Path::new(&step.directory);
    if mark::is_other(directory) || link::names(Path::new(&assembly.link), directory)? {
        return Ok(false);
    }
    Ok(Inputs::read(step, assembly)?.digest()? != built.inputs)
}

/// Removes an outdated directory as a clean-up would, which keeps the files that somebody has edited in it.
pub(super) fn discard_outdated(step: &StageRelease) -> Result<(), Failure> {
    if !is_outdated(step)? {
        return Ok(());
    }
    let holds = Leftover::Release { version: step.version.clone() };
    let (cluster, leftover) =
        (ClusterId(String::new()), CleanUp { directory: step.directory.clone(), holds });
    if let FoundLeftover::Other(why) = clean_up::look(&cluster, &leftover)? {
        return Err(not_staged(format!(
            "{} is out of date, and cannot be built again: {why}",
            step.directory
        )));
    }
    clean_up::remove(&cluster, &leftover)
}

/// Builds the release in the new directory `target`.
pub(super) fn build(step: &StageRelease, assembly: &Assembly, target: &Path) -> Result<(), Failure> {
    let (inputs, directory) = (Inputs::read(step, assembly)?, Path::new(&step.directory));
    let digest = inputs.digest()?;
    let composed = compose::compose(&inputs, target)?;
    let of_modules = modules::install(&inputs, target)?;
    let notes = [composed.save(&inputs, directory)?, of_modules].concat();
    record::write(&record_file(directory), &Built { inputs: digest, notes })
        .map_err(failed("recording", directory))
}
