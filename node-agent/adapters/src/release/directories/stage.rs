//! Copying a release into a directory of its own, and comparing it with what it shall be.
//!
//! The directory appears whole, by a rename that replaces nothing but an empty one; what occupies it already is compared, never
//! touched. The copy is made under a temporary name beside it and synced before.

use super::assembly;
use crate::{
    code::HostCode,
    files::{
        failed, mark,
        tree::{is_release, release_hash},
        write::{copy_tree, lead_to, place, sync},
    },
    trusted,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::plan::action::StageRelease;
use std::{fs, io, path::Path, sync::Mutex};

/// Begins the name of every temporary copy.
const TEMPORARY: &str = ".lockkeeper-staging.";

/// One copy at a time in this process: a dropped step's copy may still be running, and the next sweeps its rest.
static COPYING: Mutex<()> = Mutex::new(());

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Staged {
    /// Nothing, or an empty directory.
    Absent,
    /// The release as it shall be, with its tree hash.
    Same(String),
    Different {
        expected: String,
        found: String,
    },
}

/// The hash the release shall have: the plan's, else its source's, else nobody knows beforehand.
fn expected(step: &StageRelease) -> Result<Option<String>, Failure> {
    match (step.tree.as_str(), step.source.as_str()) {
        ("", source) if source.is_empty() || step.assembly.is_some() => Ok(None),
        ("", source) => release_hash(Path::new(source), &step.own).map(Some),
        (tree, _) => Ok(Some(tree.to_owned())),
    }
}

/// Looks and hashes; reads every byte of both trees. Blocking.
pub fn look(step: &StageRelease) -> Result<Staged, Failure> {
    let directory = Path::new(&step.directory);
    if is_absent(directory)? {
        return Ok(Staged::Absent);
    }
    let found = release_hash(directory, &step.own)?;
    Ok(match expected(step)? {
        Some(expected) if !is_release(directory, &step.own, &found, &expected)? => {
            Staged::Different { expected, found }
        }
        Some(_) | None => Staged::Same(found),
    })
}

/// Where the release can be read now: its directory, or else its source.
pub(crate) fn content(step: &StageRelease) -> &Path {
    let is_copied = !step.source.is_empty() && is_absent(Path::new(&step.directory)).unwrap_or(false);
    Path::new(if is_copied { &step.source } else { &step.directory })
}

/// A warning if the directory is there already, and its source holds something else.
pub(crate) fn unlike_source(step: &StageRelease) -> Option<Failure> {
    let (source, directory) = (Path::new(&step.source), Path::new(&step.directory));
    if !source.is_dir() || content(step) == source {
        return None;
    }
    (release_hash(source, &step.own).ok()? != release_hash(directory, &step.own).ok()?).then(|| {
        HostCode::ReleaseDiffers.failure(format!(
            "{} differs from its source {}; move it away to have the source copied again",
            step.directory, step.source
        ))
    })
}

fn is_absent(directory: &Path) -> Result<bool, Failure> {
    match fs::symlink_metadata(directory) {
        Err(e) if e.kind() == io::ErrorKind::NotFound => Ok(true),
        Err(e) => Err(failed("inspecting", directory)(e)),
        // A link to one on another disk is as good.
        Ok(_) if !directory.is_dir() => Err(HostCode::ReleaseOccupied
            .failure(format!("{} exists and is not a directory", directory.display()))),
        Ok(_) => {
            let mut entries = fs::read_dir(directory).map_err(failed("reading", directory))?;
            Ok(entries.next().is_none())
        }
    }
}

/// Copies the release. Blocking. If it is there already it is only compared.
pub fn stage(step: &StageRelease) -> Result<(), Failure> {
    let _one_at_a_time = COPYING.lock().unwrap_or_else(std::sync::PoisonError::into_inner);
    let directory = Path::new(&step.directory);
    assembly::discard_outdated(step)?;
    match look(step)? {
        Staged::Same(_) => return Ok(()),
        Staged::Different { expected, found } => {
            return Err(HostCode::ReleaseOccupied.failure(format!(
                "{} holds different files (hash {found}, expected {expected}); it was left unmodified",
                directory.display()
            )));
        }
        Staged::Absent if step.source.is_empty() => {
            return Err(HostCode::ReleaseDiffers.failure(format!(
                "{} does not exist, and the plan names no source to copy from",
                directory.display()
            )));
        }
        Staged::Absent => {}
    }
    let parent = directory.parent().unwrap_or(Path::new("/"));
    lead_to(parent)?;
    let name = directory.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
    sweep(parent, &name);
    let temporary = parent.join(format!("{TEMPORARY}{name}.{}", std::process::id()));
    let made = match &step.assembly {
        // It is compared in its place, where people can find out why it differs.
        Some(how) => assembly::build(step, how, &temporary),
        None => copy(step, &temporary),
    };
    made.inspect_err(|_| drop(trusted::remove(&temporary)))?;
    super::retire::record_staged(directory, &temporary).map_err(failed("recording", directory))?;
    mark::write(directory, &temporary, step.version.as_str())?;
    place(&temporary, directory)?;
    sync(parent)
}

fn copy(step: &StageRelease, target: &Path) -> Result<(), Failure> {
    copy_tree(Path::new(&step.source), target)?;
    let found = release_hash(target, &step.own)?;
    match expected(step)? {
        Some(expected) if !is_release(target, &step.own, &found, &expected)? => Err(HostCode::ReleaseDiffers
            .failure(format!(
                "the copy of {} has hash {found}, expected {expected}; nothing was staged",
                step.source
            ))),
        Some(_) | None => Ok(()),
    }
}

/// Removes what an earlier life of this host left half copied: its own names only, of processes that are gone.
fn sweep(parent: &Path, name: &str) {
    let prefix = format!("{TEMPORARY}{name}.");
    for entry in fs::read_dir(parent).into_iter().flatten().flatten() {
        let file_name = entry.file_name().to_string_lossy().into_owned();
        let Some(pid) = file_name.strip_prefix(&prefix).and_then(|p| p.parse::<u32>().ok()) else { continue };
        if pid == std::process::id() || crate::spawn::proc::process(pid).is_none() {
            let _rest = trusted::remove(&entry.path());
        }
    }
}
