//! `lockkeeper guard`: puts the boot guard before an application's unit, takes it away, and says where it stands.

use super::Context;
use crate::{
    error::CliError,
    exit::Exit,
    out,
    render::table::Table,
    systemd::{
        Systemd,
        drop_in::GuardCommand,
        guards::{InstalledGuard, disable, enable, standing, update},
    },
};
use clap::Subcommand;
use lockkeeper_setup::service_name;
use std::path::PathBuf;

/// Manage the boot guard, which blocks unsafe application starts.
///
/// A host that was off during an upgrade would start the old application at boot. The guard (`lockkeeper
/// agent guard`) runs before each start and refuses one that would damage data.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Top,
}

#[derive(Debug, Subcommand)]
enum Top {
    #[command(flatten)]
    OnHost(Command),
    /// Accept the installed release with the present schema.
    ///
    /// After a migration by hand, or with an earlier release put back, the guard refuses the application's next start. Run this
    /// once, on any host, if you know that they work together.
    #[command(after_long_help = super::guard_accept::HELP)]
    Accept {
        /// The reason; recorded in the audit.
        #[arg(long)]
        reason: String,
    },
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the boot guard before every start of a unit.
    ///
    /// Writes a unit for the guard and a drop-in; the unit file is not changed. Running it again updates the
    /// program's path. If the program is removed, every start is allowed. On Windows the service gets a dependency on the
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
    /// Replace the boot guards that an older version wrote.
    ///
    /// Those of 0.3.0 and older run as root with the application's environment. Each keeps its program and
    /// settings. The package runs this after an update.
    #[command(after_long_help = UPDATE_HELP)]
    Update,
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
Changes: lockkeeper-guard-UNIT and UNIT.d/lockkeeper.conf in /etc/systemd/system, and systemd is
  reloaded. Nothing is started or stopped.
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

const UPDATE_HELP: &str = "\
Changes: what `guard enable` wrote, and systemd is reloaded. Nothing is started or stopped.
Ctrl-C: systemd may not have reloaded yet; run it again.
Exit codes: 0 no old guard is left; 1 error; 2 one is left in a file that Lockkeeper did not write
  (LK7453).
Example:
  lockkeeper guard update";

const SHOW_HELP: &str = "\
Changes: nothing.
Ctrl-C: ends this command only.
Exit codes: 0 shown; 2 a guard is outdated (LK7453), or its program or unit is missing.
Example:
  lockkeeper guard show";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let command = match args.command {
        Top::Accept { reason } => return super::guard_accept::run(context, &reason).await,
        Top::OnHost(command) => command,
    };
    #[cfg(windows)]
    return windows::run(command).await;
    #[cfg(unix)]
    by_systemd(command)
}

#[cfg_attr(windows, expect(dead_code, reason = "Windows has no systemd"))]
fn by_systemd(command: Command) -> Result<Exit, CliError> {
    let systemd = Systemd::default();
    match command {
        Command::Enable { unit, config } => {
            let guard = GuardCommand { program: program()?, settings: config.display().to_string() };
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
        Command::Update => {
            systemd.needed()?;
            let results = update(&systemd);
            results.iter().flatten().for_each(|said| out::say(said));
            results.into_iter().try_for_each(|result| result.map(drop))?;
            let left: Vec<InstalledGuard> =
                standing(&systemd).into_iter().filter(|one| one.outdated).collect();
            for one in &left {
                let file = one.file.display();
                out::say(&format!(
                    "warning[LK7453] {file} still has an old guard: lockkeeper explain LK7453"
                ));
            }
            Ok(if left.is_empty() { Exit::Done } else { Exit::Changes })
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

fn show(all: &[InstalledGuard], json: bool) -> Result<Exit, CliError> {
    if json {
        out::data(&serde_json::json!({ "units": all }).to_string())?;
    } else if all.is_empty() {
        out::data("no unit of this host has the boot guard; enable it with: lockkeeper guard enable UNIT")?;
    } else {
        let mut table = Table::new(["UNIT", "GUARD", "FILE"]);
        for one in all {
            let guard = match one {
                InstalledGuard { outdated: true, .. } => format!("outdated (LK7453): {}", one.program),
                InstalledGuard { works: true, .. } => one.program.clone(),
                _ if one.program.is_empty() => format!("broken: run lockkeeper guard enable {}", one.unit),
                _ => format!("does nothing: no {}", one.program),
            };
            table.row([one.unit.clone(), guard, one.file.display().to_string()]);
        }
        out::data(&table.text())?;
    }
    Ok(if all.iter().all(|one| one.works && !one.outdated) { Exit::Done } else { Exit::Changes })
}

#[cfg(windows)]
pub mod windows;
