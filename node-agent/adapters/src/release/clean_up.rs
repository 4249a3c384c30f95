//! Removing a directory that an earlier rollout made, if it still is that directory.
//!
//! It is renamed first, so that half of it is never taken for the whole; what an earlier life left half removed is removed.

use super::directories::{assembly, retire};
use crate::{
    files::{carried, failed, mark, write::sync},
    probe::unused,
    trusted,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    ids::ClusterId,
    plan::action::{CleanUp, Leftover},
};
use lockkeeper_database::backup::set::BackupSet;
use std::{fs, io, path::Path};

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum FoundLeftover {
    Gone,
    /// What the rollout made.
    Whole,
    /// The rest of it.
    Half,
    /// Something that is not to be removed, in words.
    Other(String),
}

/// Begins the name of what is being removed.
const GOING: &str = "lockkeeper-removing";

/// Looks. Blocking: there may be many processes.
pub fn look(cluster: &ClusterId, step: &CleanUp) -> Result<FoundLeftover, Failure> {
    let directory = Path::new(&step.directory);
    match trusted::entry(directory).and_then(fs::symlink_metadata) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let half = fs::symlink_metadata(mark::hidden(directory, GOING)).is_ok();
            return Ok(if half { FoundLeftover::Half } else { FoundLeftover::Gone });
        }
        Err(error) => return Err(failed("inspecting", directory)(error)),
        Ok(meta) if !meta.is_dir() => {
            return Ok(FoundLeftover::Other("it is a link or not a directory".to_owned()));
        }
        Ok(_) => {}
    }
    let fits = match &step.holds {
        Leftover::Release { version } => mark::fits(directory, version.as_str())?,
        Leftover::Files { set } => mark::fits(directory, set)?,
        Leftover::UnfinishedBackup { set } => directory.ends_with(format!(".{set}.part")),
        Leftover::Database { .. } => false,
        Leftover::Backup { set, database, rollout } => {
            BackupSet::open(directory).ok().flatten().is_some_and(|found| {
                let is = found.manifest;
                is.set == *set && is.database == *database && is.rollout == *rollout && is.cluster == *cluster
            })
        }
    };
    if !fits {
        return Ok(FoundLeftover::Other("it is not the directory that Lockkeeper created".to_owned()));
    }
    let user = match link_to(directory)? {
        Some(link) => Some(format!("{link} points into it")),
        None => unused::user(directory).map_err(failed("checking which processes use", directory))?,
    };
    let user = match (user, &step.holds) {
        (None, Leftover::Release { .. }) => {
            retire::still_needed(directory).map_err(failed("reading", directory))?
        }
        (user, _) => user,
    };
    Ok(user.map_or(FoundLeftover::Whole, FoundLeftover::Other))
}

/// A link beside the directory that leads into it: so the release in use is named.
fn link_to(directory: &Path) -> Result<Option<String>, Failure> {
    let parent = directory.parent().unwrap_or(Path::new("/"));
    let itself = fs::canonicalize(directory).map_err(failed("inspecting", directory))?;
    for entry in fs::read_dir(parent).map_err(failed("reading", parent))? {
        let path = entry.map_err(failed("reading", parent))?.path();
        if path.is_symlink() && fs::canonicalize(&path).is_ok_and(|end| end.starts_with(&itself)) {
            return Ok(Some(path.display().to_string()));
        }
    }
    Ok(None)
}

pub fn remove(cluster: &ClusterId, step: &CleanUp) -> Result<(), Failure> {
    let directory = Path::new(&step.directory);
    let (parent, going) = (directory.parent().unwrap_or(Path::new("/")), mark::hidden(directory, GOING));
    let found = look(cluster, step)?;
    if found == FoundLeftover::Whole && matches!(step.holds, Leftover::Release { .. }) {
        retire::bypass(directory).map_err(failed("changing the links that lead through", directory))?;
    }
    match found {
        FoundLeftover::Gone | FoundLeftover::Other(_) => return Ok(()),
        FoundLeftover::Half => {}
        FoundLeftover::Whole
            if matches!(step.holds, Leftover::Release { .. })
                && retire::keep_site_files(directory)
                    .map_err(failed("keeping the site's files of", directory))? => {}
        FoundLeftover::Whole => {
            trusted::remove(&going).map_err(failed("removing the leftover", &going))?;
            trusted::rename(directory, &going).map_err(failed("renaming", directory))?;
            sync(parent)?;
        }
    }
    for record in
        [retire::record_file(directory), assembly::record_file(directory), carried::notes(directory)]
    {
        trusted::remove(&record).map_err(failed("removing", &record))?;
    }
    mark::remove(directory)?;
    trusted::remove(&going).map_err(failed("removing", &going))?;
    sync(parent)
}
