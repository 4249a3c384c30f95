//! `lockkeeper guard`: puts the boot guard before an application's unit, takes it away, and says where it stands.

use super::Scene;
use crate::{
    error::CliError,
    exit::Exit,
    files::{Existing, write_text},
    out,
    render::table::Table,
    systemd::{
        Systemd, Unit, UnitError,
        drop_in::{FULL_RIGHTS, Guard, empties, guard_of, others, program_of, with_guard},
    },
};
use clap::Subcommand;
use lockkeeper_core::setup::service_name;
use serde::Serialize;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// Manage the boot guard, which blocks unsafe application starts.
///
/// A host that was off during an upgrade would start the old application at boot. The guard (`lockkeeper
/// agent guard`) runs before each start and refuses one that would damage data.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the boot guard before every start of a unit.
    ///
    /// Writes a systemd drop-in; the unit file is not changed. Running it again updates the program's path.
    /// If the program is removed, the drop-in has no effect. On Windows the service gets a dependency on the
    /// guard's service.
    #[command(after_long_help = ENABLE_HELP)]
    Enable {
        /// The systemd unit that starts the application; on Windows its service.
        #[arg(value_name = "UNIT", value_parser = unit_name)]
        unit: String,
        /// This node's agent.toml, which the guard will read.
        #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
        config: PathBuf,
    },
    /// Remove the boot guard from a unit.
    #[command(after_long_help = DISABLE_HELP)]
    Disable {
        /// The systemd unit that starts the application; on Windows its service.
        #[arg(value_name = "UNIT", value_parser = unit_name)]
        unit: String,
    },
    /// Show which units of this host have the boot guard, and whether its program is there.
    #[command(after_long_help = SHOW_HELP)]
    Show {
        /// Print it as JSON, with documented and stable keys (`docs/reference/scripting.md`).
        #[arg(long)]
        json: bool,
    },
}

/// A service of Windows may be called anything.
fn unit_name(text: &str) -> Result<String, String> {
    if cfg!(windows) { Ok(text.to_owned()) } else { service_name(text).map_err(|error| error.to_string()) }
}

const ENABLE_HELP: &str = "\
Changes: /etc/systemd/system/UNIT.d/lockkeeper.conf, and systemd is reloaded. Nothing is started or
  stopped.
Ctrl-C: systemd may not have reloaded yet; run it again.
Exit codes: 0 enabled; 1 error (LK7441: no systemd; LK7442: no such unit; LK7443: a file that
  Lockkeeper did not write is in the way); 64 wrong usage.
Example:
  lockkeeper guard enable app
  lockkeeper agent guard";

const DISABLE_HELP: &str = "\
Changes: removes what `guard enable` wrote, and systemd is reloaded. Nothing is started or stopped.
Ctrl-C: systemd may not have reloaded yet; run it again.
Exit codes: 0 disabled; 1 error (LK7443: the guard is in a file that Lockkeeper did not write); 64
  wrong usage.
Example:
  lockkeeper guard disable app";

const SHOW_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 shown; 2 a guard does nothing, because its program is not there.
Example:
  lockkeeper guard show";

pub async fn run(_: &Scene, args: Args) -> Result<Exit, CliError> {
    #[cfg(windows)]
    return windows::run(args.command).await;
    #[cfg(unix)]
    by_systemd(args)
}

#[cfg_attr(windows, expect(dead_code, reason = "Windows has no systemd"))]
fn by_systemd(args: Args) -> Result<Exit, CliError> {
    let systemd = Systemd::default();
    match args.command {
        Command::Enable { unit, config } => {
            let guard = Guard { program: program()?, settings: config.display().to_string() };
            out::say(&enable(&systemd, &unit, &guard)?);
            if !config.exists() {
                out::say(&format!(
                    "note: {} does not exist yet; until it does, every start is allowed",
                    config.display()
                ));
            }
            Ok(Exit::Done)
        }
        Command::Disable { unit } => {
            out::say(&disable(&systemd, &unit)?);
            Ok(Exit::Done)
        }
        Command::Show { json } => show(&standing(&systemd), json),
    }
}

/// The path by which this program is started, whatever it is a link to: a newer one will be there, too.
fn program() -> Result<String, CliError> {
    let fail = |source| CliError::Start { action: "find this program", source };
    let own = std::env::current_exe().map_err(fail)?;
    let typed = std::env::args_os().next().map(PathBuf::from).filter(|path| path.is_absolute());
    let usual = ["/usr/bin/lockkeeper", "/usr/local/bin/lockkeeper"].map(PathBuf::from);
    let same = |path: &PathBuf| path.canonicalize().is_ok_and(|found| found == own);
    Ok(typed.into_iter().chain(usual).find(same).unwrap_or(own).display().to_string())
}

fn place(systemd: &Systemd, unit: &str) -> PathBuf {
    systemd.root.join("etc/systemd/system").join(format!("{unit}.d")).join("lockkeeper.conf")
}

/// The text of a file; none if it is not there.
fn text_of(path: &Path) -> Result<Option<String>, CliError> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(source) => Err(CliError::Read { path: path.to_owned(), source }),
    }
}

/// Answers what was done, for people.
fn enable(systemd: &Systemd, unit: &str, guard: &Guard) -> Result<String, CliError> {
    systemd.needed()?;
    if let Some(path) = guard.unfit() {
        return Err(UnitError::OddPath { path: path.to_owned() }.into());
    }
    let found = systemd.unit(unit)?;
    if found.load != "loaded" {
        return Err(UnitError::NoUnit { unit: unit.to_owned(), load: found.load }.into());
    }
    let version = systemd.version()?;
    if version < FULL_RIGHTS {
        return Err(UnitError::Old { version, needed: FULL_RIGHTS }.into());
    }
    let path = place(systemd, &found.name);
    let there = text_of(&path)?;
    let wanted = match &there {
        None => guard.text(&found, version),
        // As 0.2.0 wrote it, without a delay.
        Some(there) if guard_of(there).is_some() && found.restarts_at_once && others(there).is_none() => {
            guard.text(&found, version)
        }
        Some(there) if guard_of(there).is_some() => with_guard(there, &guard.line(&found, version)),
        Some(_) => return Err(UnitError::Foreign { path, unit: found.name }.into()),
    };
    let changed = there.as_deref() != Some(wanted.as_str());
    if changed {
        let directory = path.parent().unwrap_or(Path::new("/"));
        fs::create_dir_all(directory)
            .map_err(|source| CliError::Write { path: directory.to_owned(), source })?;
        write_text(&path, &wanted, 0o644, Existing::Replace)?;
    }
    read_anew(systemd, &found, changed)?;
    if let Some(path) = emptied_by(systemd, &found.name, &path)? {
        return Err(UnitError::Emptied { path, unit: found.name }.into());
    }
    let stands = if changed { "runs" } else { "already runs" };
    let late = if Guard::comes_late(&found, version) {
        format!(
            "\nnote: systemd {version} runs the unit's own ExecStartPre= before it; let none of them touch the database"
        )
    } else {
        String::new()
    };
    Ok(format!("the boot guard {stands} before each start of {}: {}{late}", found.name, path.display()))
}

/// The file that takes our drop-in's guard away again, if systemd says that there is none.
fn emptied_by(systemd: &Systemd, unit: &str, ours: &Path) -> Result<Option<PathBuf>, CliError> {
    if systemd.unit(unit)?.guarded {
        return Ok(None);
    }
    let directory = ours.parent();
    let mut others = systemd.files().into_iter().filter(|file| file != ours && file.parent() == directory);
    Ok(others.find(|file| fs::read_to_string(file).is_ok_and(|text| empties(&text))))
}

/// Answers what was done, for people.
fn disable(systemd: &Systemd, unit: &str) -> Result<String, CliError> {
    systemd.needed()?;
    // Of a unit that is gone the drop-in is still there.
    let found = systemd.unit(unit)?;
    let path = place(systemd, &found.name);
    let there = text_of(&path)?.filter(|text| guard_of(text).is_some());
    let mut said = format!("no boot guard runs before {}", found.name);
    if let Some(text) = &there {
        let fail = |source| CliError::Write { path: path.clone(), source };
        match others(text) {
            Some(rest) => {
                write_text(&path, &rest, 0o644, Existing::Replace)?;
                said =
                    format!("{said} any more; {} keeps the settings that were added to it", path.display());
            }
            None => {
                fs::remove_file(&path).map_err(fail)?;
                // Another drop-in may be in there.
                let _kept = path.parent().map(fs::remove_dir);
                said = format!("{said} any more");
            }
        }
    }
    read_anew(systemd, &found, there.is_some())?;
    match standing(systemd).into_iter().find(|standing| standing.unit == found.name) {
        Some(other) => Err(UnitError::Foreign { path: other.file, unit: found.name }.into()),
        None => Ok(said),
    }
}

fn read_anew(systemd: &Systemd, unit: &Unit, changed: bool) -> Result<(), CliError> {
    if changed || unit.stale { systemd.reload() } else { Ok(()) }
}

/// A guard before a unit.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Standing {
    /// The unit.
    pub unit: String,
    /// The file that says so.
    pub file: PathBuf,
    /// The program it names.
    pub program: String,
    /// Whether that program is there: without it the guard does nothing.
    pub works: bool,
}

/// Every guard on this host, whoever put it there.
pub fn standing(systemd: &Systemd) -> Vec<Standing> {
    let guard = |file: PathBuf| {
        let text = fs::read_to_string(&file).ok()?;
        let program = program_of(guard_of(&text)?).unwrap_or_default().to_owned();
        let named = if file.extension().is_some_and(|end| end == "conf") { file.parent()? } else { &file };
        let unit = named.file_name()?.to_string_lossy();
        let unit = unit.strip_suffix(".d").unwrap_or(&unit).to_owned();
        let works = systemd.root.join(program.trim_start_matches('/')).is_file();
        Some(Standing { unit, program, works, file })
    };
    systemd.files().into_iter().filter_map(guard).collect()
}

fn show(all: &[Standing], json: bool) -> Result<Exit, CliError> {
    if json {
        out::data(&serde_json::json!({ "units": all }).to_string())?;
    } else if all.is_empty() {
        out::data("no unit of this host has the boot guard; enable it with: lockkeeper guard enable UNIT")?;
    } else {
        let mut table = Table::new(["UNIT", "GUARD", "FILE"]);
        for one in all {
            let guard =
                if one.works { one.program.clone() } else { format!("does nothing: no {}", one.program) };
            table.row([one.unit.clone(), guard, one.file.display().to_string()]);
        }
        out::data(&table.text())?;
    }
    Ok(if all.iter().all(|one| one.works) { Exit::Done } else { Exit::Changes })
}

#[cfg(test)]
mod tests;
#[cfg(windows)]
pub mod windows;
