//! `lockkeeper emergency show` and `guard-open`: from one data directory, without agent, network and quorum.

use super::{Context, home};
use crate::{
    error::CliError,
    exit::Exit,
    node::guard::{opening, write_opening},
    offline::{self, StateSource},
    out,
    render::{breakglass, moment::Moment},
};
use clap::Subcommand;
use lockkeeper_adapters::by_hand;
use lockkeeper_agent::data::GUARD_OPEN;
use lockkeeper_core::{
    guard::{OPEN_MAX, OPEN_ONCE, Opening},
    ids::{DatabaseName, RolloutId, StepId, Token},
    plan::{Action, Plan},
    time::Millis,
    view::breakglass::{Hands, KnownLog, Sheet},
};
use serde::Serialize;
use std::path::{Path, PathBuf};

/// Where settings are looked for.
const CONFIG: &str = lockkeeper_agent::settings::FILE;

/// Emergency tools for when the cluster has no quorum.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Print the commands to finish or roll back an upgrade by hand.
    ///
    /// Reads one data directory, and needs no agent, network or quorum; the agent may be running. Shows the
    /// rollout, how to lock out the migrating node, every temporary change with its original value, how to
    /// restore the backup, and the remaining steps in both directions as shell commands.
    #[command(after_long_help = SHOW_HELP)]
    Show {
        #[command(flatten)]
        data: Data,
        /// Print it as JSON, with documented and stable keys (`docs/reference/scripting.md`).
        #[arg(long)]
        json: bool,
    },
    /// Override the boot guard, so that the application can start on this host.
    ///
    /// The override covers the next start, or a given time. It is recorded in `evidence/guard.jsonl` in the
    /// data directory and in the audit log. It does not apply to a machine that fails its identity check.
    #[command(after_long_help = OPEN_HELP)]
    GuardOpen {
        #[command(flatten)]
        data: Data,
        /// The reason, for the audit log.
        #[arg(long, value_name = "TEXT", value_parser = clap::builder::NonEmptyStringValueParser::new())]
        reason: String,
        /// Allow every start for this long, such as 30min or 2h, at most 24h. Default: the next start, within
        /// an hour.
        #[arg(long = "for", value_name = "DURATION", value_parser = within_a_day)]
        time: Option<Millis>,
        /// Who decided this (default: the user who ran sudo).
        #[arg(long, value_name = "NAME", env = "SUDO_USER", hide_env_values = true)]
        by: Option<String>,
    },
}

/// A duration of at most a day.
fn within_a_day(text: &str) -> Result<Millis, String> {
    let time = Millis::parse(text).map_err(|e| e.to_string())?;
    if time.0 == 0 || time > OPEN_MAX {
        Err("must be more than 0 and at most 24h".to_owned())
    } else {
        Ok(time)
    }
}

/// Which data directory.
#[derive(Debug, Clone, clap::Args)]
pub struct Data {
    /// The agent's data directory, or a copy of it. Default: from agent.toml.
    #[arg(long, value_name = "DIR")]
    data: Option<PathBuf>,
    /// This node's agent.toml.
    #[arg(long, value_name = "FILE", default_value = CONFIG)]
    config: PathBuf,
}

const SHOW_HELP: &str = "\
Changes: nothing; it reads a copy of the store.
Ctrl-C: ends this command only.
Exit codes: 0 shown; 1 there is no store, or it cannot be read (LK7401, LK7402).
Example:
  lockkeeper emergency show
  lockkeeper emergency show --data /mnt/rescued/lockkeeper --json";

const OPEN_HELP: &str = "\
Changes: this host's boot guard only: guard-open.json in the data directory. Nothing is started.
Ctrl-C: ends this command only.
Exit codes: 0 opened; 1 it could not be written; 64 no reason.
Example:
  lockkeeper emergency guard-open --reason 'the database is ours, INC-7'
  lockkeeper emergency guard-open --reason INC-7 --for 2h";

/// `emergency show --json`.
#[derive(Debug, Serialize)]
struct Shown<'a> {
    source: &'a StateSource,
    #[serde(flatten)]
    sheet: &'a Sheet,
    /// The last time a person opened this host's boot guard.
    guard: Option<&'a Opening>,
}

struct ByHand;

impl Hands for ByHand {
    fn act(&self, plan: &Plan, action: &Action, captured: Option<&str>) -> Vec<String> {
        by_hand::act(plan, action, captured)
    }

    fn lock_out_migration(&self, plan: &Plan, database: &DatabaseName, token: Token) -> Vec<String> {
        by_hand::lock_out_migration(plan, database, token)
    }

    fn stop_unit(&self, rollout: RolloutId, step: StepId) -> Vec<String> {
        by_hand::stop_unit(rollout, step)
    }

    fn restore(&self, plan: &Plan, database: &DatabaseName, set: &str) -> Vec<String> {
        by_hand::restore(plan, database, set)
    }
}

impl Data {
    /// The directory: as given, else as the settings say, else the usual one. The exit code after faults of the
    /// settings were said.
    pub fn directory(&self, context: &Context) -> Result<Result<PathBuf, Exit>, CliError> {
        if let Some(data) = &self.data {
            return Ok(Ok(data.clone()));
        }
        if !self.config.exists() && self.config == Path::new(CONFIG) {
            return Ok(Ok(PathBuf::from(lockkeeper_agent::settings::DATA)));
        }
        Ok(home::settings(context, &self.config)?.map(|settings| settings.data))
    }
}

pub fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.command {
        Command::Show { data, json } => match data.directory(context)? {
            Ok(data) => show(&data, json),
            Err(exit) => Ok(exit),
        },
        Command::GuardOpen { data, reason, time, by } => match data.directory(context)? {
            Ok(data) => guard_open(&data, reason, time, by.as_deref()),
            Err(exit) => Ok(exit),
        },
    }
}

fn guard_open(data: &Path, reason: String, time: Option<Millis>, by: Option<&str>) -> Result<Exit, CliError> {
    let moment = Moment::system();
    let opening = Opening {
        by: who(by),
        reason,
        opened: moment.now,
        until: moment.now.saturating_add(time.unwrap_or(OPEN_ONCE).0),
        once: time.is_none(),
        uses: 0,
        last_use: None,
    };
    write_opening(&data.join(GUARD_OPEN), &opening, "opened")?;
    let what = if opening.once { "the next start" } else { "every start" };
    let until = moment.stamp(opening.until);
    out::say(&format!("the boot guard of this host is open for {what} until {until}; nothing was started"));
    Ok(Exit::Done)
}

/// Who types, as the system knows them, and who they say it was.
fn who(by: Option<&str>) -> String {
    let user = lockkeeper_platform::process::user_name();
    match by.filter(|name| !name.is_empty()) {
        Some(name) => format!("{user} ({name})"),
        None => user,
    }
}

fn show(data: &Path, json: bool) -> Result<Exit, CliError> {
    let left = offline::read(data)?;
    let opening = opening(data);
    let known = KnownLog { committed: &left.committed, last: &left.last };
    let sheet = lockkeeper_core::view::breakglass::breakglass(known, &ByHand);
    if json {
        let shown = Shown { source: &left.source, sheet: &sheet, guard: opening.as_ref() };
        let text = serde_json::to_string_pretty(&shown)
            .map_err(|e| CliError::BadAnswer { what: "sheet", reason: e.to_string() })?;
        out::data(&text)?;
    } else {
        out::data(&breakglass::text(&left.source, &sheet, opening.as_ref(), &Moment::system()))?;
    }
    Ok(Exit::Done)
}
