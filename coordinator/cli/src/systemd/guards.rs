//! Writes, finds and removes the files of the boot guards on this host.

use super::{
    Systemd, Unit, UnitError,
    drop_in::{
        self, GATE, GuardCommand, OLDEST, PREFIX, allowed, command_of, empties, guards, is_outdated, others,
    },
};
use crate::{
    error::CliError,
    files::{Existing, write_text},
};
use serde::Serialize;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

const DROP_IN: &str = "lockkeeper.conf";
/// Repeats the gate where a drop-in that is read after ours, such as `override.conf`, resets `EnvironmentFile=`.
const LAST_DROP_IN: &str = "zz-lockkeeper.conf";

fn place(systemd: &Systemd, unit: &str) -> PathBuf {
    systemd.root.join("etc/systemd/system").join(format!("{unit}.d")).join(DROP_IN)
}

fn own_unit(systemd: &Systemd, unit: &str) -> PathBuf {
    systemd.root.join("etc/systemd/system").join(format!("{PREFIX}{unit}"))
}

/// The text of a file; none if it is not there.
fn text_of(path: &Path) -> Result<Option<String>, CliError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(CliError::Read { path: path.to_owned(), source }),
    }
}

/// Answers whether that changed the file.
fn put(path: &Path, text: &str) -> Result<bool, CliError> {
    if text_of(path)?.as_deref() == Some(text) {
        return Ok(false);
    }
    let directory = path.parent().unwrap_or(Path::new("/"));
    fs::create_dir_all(directory).map_err(|source| CliError::Write { path: directory.to_owned(), source })?;
    write_text(path, text, 0o644, Existing::Replace).map(|()| true)
}

/// Answers whether it was there.
fn remove(path: &Path) -> Result<bool, CliError> {
    match fs::remove_file(path) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(false),
        Err(source) => Err(CliError::Write { path: path.to_owned(), source }),
    }
}

/// Answers what was done, for people.
pub fn enable(systemd: &Systemd, unit: &str, guard: &GuardCommand) -> Result<String, CliError> {
    systemd.needed()?;
    let found = systemd.manager.unit(unit)?;
    if found.load != "loaded" {
        return Err(UnitError::NoUnit { unit: unit.to_owned(), load: found.load }.into());
    }
    install(systemd, &found, guard)
}

fn install(systemd: &Systemd, unit: &Unit, guard: &GuardCommand) -> Result<String, CliError> {
    if let Some(path) = guard.unfit() {
        return Err(UnitError::OddPath { path: path.to_owned() }.into());
    }
    let version = systemd.manager.version()?;
    if version < OLDEST {
        return Err(UnitError::Old { version, needed: OLDEST }.into());
    }
    let (name, path) = (&unit.name, place(systemd, &unit.name));
    let wanted = match text_of(&path)? {
        None => drop_in::text(unit, version),
        Some(there) if guards(&there) => drop_in::renewed(&there, unit),
        Some(_) => return Err(UnitError::Foreign { path, unit: name.clone() }.into()),
    };
    let mut changed = put(&own_unit(systemd, name), &guard.unit(name))?;
    if !unit.guarded {
        // What runs now needs the file for its ExecStop= and ExecReload=. The next start asks the guard all the same.
        for instance in systemd.manager.instances(name)? {
            put(&systemd.root.join(allowed(&instance)), "")?;
        }
    }
    changed |= put(&path, &wanted)?;
    if changed || unit.stale {
        systemd.manager.reload()?;
    }
    if emptied_by(systemd, name)?.is_some() {
        changed |= put(&path.with_file_name(LAST_DROP_IN), &format!("[Service]\n{GATE}\n"))?;
        systemd.manager.reload()?;
    }
    if let Some(path) = emptied_by(systemd, name)? {
        return Err(UnitError::Emptied { path, unit: name.clone() }.into());
    }
    let stands = if changed { "runs" } else { "already runs" };
    Ok(format!("the boot guard {stands} before each start of {name}: {}", path.display()))
}

/// The file that takes our drop-in's guard away again, if systemd says that there is none.
fn emptied_by(systemd: &Systemd, unit: &str) -> Result<Option<PathBuf>, CliError> {
    let found = systemd.manager.unit(unit)?;
    let mut files = found.drop_ins.into_iter().rev().filter(|_| !found.guarded);
    Ok(files.find(|file| fs::read_to_string(file).is_ok_and(|text| empties(&text))))
}

/// Writes each guard that `enable` once wrote in today's form, with the same program and settings. Answers for each unit.
pub fn update(systemd: &Systemd) -> Vec<Result<String, CliError>> {
    let ours = standing(systemd).into_iter().filter(|one| one.file == place(systemd, &one.unit));
    ours.filter_map(|one| {
        let guard = one.guard?;
        Some(
            systemd
                .manager
                .unit(&one.unit)
                .map_err(CliError::from)
                .and_then(|unit| install(systemd, &Unit { name: one.unit, ..unit }, &guard)),
        )
    })
    .collect()
}

pub fn disable(systemd: &Systemd, unit: &str) -> Result<String, CliError> {
    systemd.needed()?;
    // Of a unit that is gone the drop-in is still there.
    let found = systemd.manager.unit(unit)?;
    let path = place(systemd, &found.name);
    let there = text_of(&path)?.filter(|text| guards(text));
    let mut changed = remove(&path.with_file_name(LAST_DROP_IN))? || there.is_some();
    let mut said = format!("no boot guard runs before {}", found.name);
    match there.as_deref().map(others) {
        Some(Some(rest)) => {
            put(&path, &rest)?;
            said = format!("{said} any more; {} keeps the settings that were added to it", path.display());
        }
        Some(None) => {
            remove(&path)?;
            // Another drop-in may be in there.
            let _kept = path.parent().map(fs::remove_dir);
            said = format!("{said} any more");
        }
        None => {}
    }
    let other = standing(systemd).into_iter().find(|standing| standing.unit == found.name);
    // A copy of the drop-in under another name still needs the guard's unit.
    changed |= other.is_none() && remove(&own_unit(systemd, &found.name))?;
    if changed || found.stale {
        systemd.manager.reload()?;
    }
    if let Some(other) = other {
        return Err(UnitError::Foreign { path: other.file, unit: found.name }.into());
    }
    // An instance may have a guard of its own and its template's.
    if !systemd.manager.unit(&found.name)?.guarded && !found.name.contains("@.") {
        remove(&systemd.root.join(allowed(&found.name)))?;
    }
    Ok(said)
}

/// A guard before a unit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct InstalledGuard {
    pub unit: String,
    pub file: PathBuf,
    /// The program it names; empty if the guard's own unit is missing.
    pub program: String,
    /// Whether that program is there: without it the guard does nothing.
    pub works: bool,
    /// Whether it runs as root with the application's environment.
    pub outdated: bool,
    /// The command that decides, if one was found.
    #[serde(skip)]
    pub guard: Option<GuardCommand>,
}

/// Every guard on this host, whoever put it there.
pub fn standing(systemd: &Systemd) -> Vec<InstalledGuard> {
    let one = |file: PathBuf| {
        let text = fs::read_to_string(&file).ok().filter(|text| guards(text))?;
        let named = if file.extension().is_some_and(|end| end == "conf") { file.parent()? } else { &file };
        let unit = named.file_name()?.to_string_lossy();
        let unit = unit.strip_suffix(".d").unwrap_or(&unit).to_owned();
        if unit.starts_with(PREFIX) || file.ends_with(LAST_DROP_IN) {
            return None;
        }
        let own = fs::read_to_string(own_unit(systemd, &unit)).unwrap_or_default();
        let guard = command_of(&text).or_else(|| command_of(&own)).and_then(GuardCommand::of);
        let program = guard.as_ref().map(|guard| guard.program.clone()).unwrap_or_default();
        let works = systemd.root.join(program.trim_start_matches('/')).is_file();
        Some(InstalledGuard { unit, program, works, outdated: is_outdated(&text), guard, file })
    };
    systemd.files().into_iter().filter_map(one).collect()
}

#[cfg(unix)]
#[cfg(test)]
mod tests;
