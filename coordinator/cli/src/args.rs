//! The command line's shape. Scripts depend on these names; what each command does stands in its file under `cmd/`.

use crate::{cmd, connect::Where, version::VERSION};
use clap::{
    Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
    error::{ContextKind, ContextValue, ErrorKind},
    parser::ValueSource,
};
use std::ffi::OsString;

/// Upgrades the members of a cluster that shares one database, one at a time.
///
/// Lockkeeper shuts the gate (load balancer, database), raises one node, proves it, and lets it out before the next
/// one enters. You make a plan from what the agents observe, have it approved, apply it and watch.
#[derive(Debug, Parser)]
#[command(name = "lockkeeper", version = VERSION, after_long_help = TOP)]
pub struct Cli {
    /// Where the cluster is.
    #[command(flatten)]
    pub place: Where,
    /// What to do.
    #[command(subcommand)]
    pub command: Command,
}

impl Cli {
    /// Understands the words of a command line. They go before the environment: who names a socket means it, also where
    /// a context is exported.
    pub fn read(words: impl IntoIterator<Item = impl Into<OsString> + Clone>) -> Result<Self, clap::Error> {
        let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        let mut command = Self::command();
        let mut matches = match command.try_get_matches_from_mut(&words) {
            Err(error) if error.kind() == ErrorKind::MissingRequiredArgument => {
                let all = |retry: clap::Command| retry.mut_arg("step", |step| step.required(false));
                // `retry` alone is about all that failed. Scripts read its help, which goes on to name the step.
                Self::command().mut_subcommand("retry", all).try_get_matches_from(words).map_err(|_| error)?
            }
            other => other.map_err(meant)?,
        };
        let typed = |option: &str| matches.value_source(option) == Some(ValueSource::CommandLine);
        let (context, socket) = (typed("context"), typed("socket"));
        if context && socket {
            let text = "--context and --socket name two places, and only one can be asked";
            return Err(command.error(ErrorKind::ArgumentConflict, text));
        }
        let mut cli = Self::from_arg_matches_mut(&mut matches).map_err(|error| error.format(&mut command))?;
        if socket {
            cli.place.context = None;
        }
        Ok(cli)
    }
}

/// What people type in a hurry, and what does it here.
const MEANT: [(&[&str], &str); 6] = [
    (
        &["stop", "halt", "interrupt"],
        "to stop a rollout: lockkeeper pause --reason R; before the point of no return also lockkeeper abort",
    ),
    (&["revert", "undo", "back", "downgrade"], "to return to the previous release: lockkeeper rollback"),
    (&["upgrade", "update", "install", "deploy"], "to upgrade: lockkeeper plan --to VERSION -o night.plan"),
    (&["start", "run", "continue"], "to begin: lockkeeper apply FILE; after a pause: lockkeeper resume"),
    (
        &["log", "journal"],
        "a step's output: lockkeeper logs STEP; what was done: lockkeeper history; the agent's log: journalctl -u lockkeeper",
    ),
    (&["list", "nodes", "ps"], "who belongs to the cluster: lockkeeper members"),
];

/// Says what was meant where the nearest word means something else: that of `stop` is `restore`.
fn meant(mut error: clap::Error) -> clap::Error {
    let tip = match (error.get(ContextKind::InvalidSubcommand), error.get(ContextKind::InvalidArg)) {
        (Some(ContextValue::String(word)), _) => {
            let version = word.trim_start_matches('v').starts_with(|c: char| c.is_ascii_digit());
            match MEANT.iter().find(|(words, _)| words.contains(&word.as_str())) {
                Some((_, tip)) => (*tip).to_owned(),
                None if version => format!("a version stands behind --to: lockkeeper plan --to {word}"),
                None => return error,
            }
        }
        (None, Some(ContextValue::String(word))) if word.ends_with(".toml") => {
            format!("for a cluster file: lockkeeper cluster check {word}")
        }
        (None, Some(ContextValue::String(word))) if word == "--to" => {
            "a plan comes first: lockkeeper plan --to VERSION -o night.plan".to_owned()
        }
        (_, _) => return error,
    };
    error.remove(ContextKind::SuggestedSubcommand);
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

const TOP: &str = "\
The usual way:
  lockkeeper cluster check cluster.toml      all faults of the cluster file at once
  lockkeeper cluster apply cluster.toml
  lockkeeper check                           preflight; changes nothing
  lockkeeper trial --to 26.5.0               by day: the upgrade, on a copy of the database
  lockkeeper plan --to 26.5.0 -o night.plan
  lockkeeper approve night.plan --as approver --reference CHG-4711
  lockkeeper apply night.plan --follow
When it stops:
  lockkeeper status --why                    what waits, for whom, and what to do
  lockkeeper explain LK4012                  the page of a code, or a step's number

Data goes to stdout, everything else to stderr. Reading commands take --json and say whose knowledge they show.
Exit codes: 0 done or nothing to do, 1 error, 2 changes planned or warnings, 3 blocked, 4 rejected or stale,
5 halted (needs a person), 64 wrong usage, 130 Ctrl-C. Ctrl-C never stops a rollout.";

/// Everything there is to ask for.
#[derive(Debug, Subcommand)]
#[allow(missing_docs, reason = "the documentation of each is its help, which stands with its arguments")]
pub enum Command {
    #[cfg(unix)]
    Demo(cmd::demo::Args),
    Setup(cmd::setup::Args),
    Init(cmd::init::Args),
    Join(cmd::join::Args),
    Agent(cmd::agent::Args),
    Token(cmd::token::Args),
    Operator(cmd::operator::Args),
    Cluster(cmd::cluster::Args),
    Profile(cmd::profile::Args),
    Check(cmd::check::Args),
    Plan(cmd::plan::Args),
    Approve(cmd::approve::Args),
    Apply(cmd::apply::Args),
    Rehearse(cmd::rehearse::Args),
    Trial(cmd::trial::Args),
    Status(cmd::status::Args),
    Console(cmd::console::Args),
    History(cmd::history::Args),
    Explain(cmd::explain::Args),
    Pause(cmd::control::PauseArgs),
    Resume(cmd::control::ResumeArgs),
    Abort(cmd::control::AbortArgs),
    Retry(cmd::control::RetryArgs),
    Cancel(cmd::cancel::Args),
    Logs(cmd::logs::Args),
    Restore(cmd::restore::Args),
    Rollback(cmd::rollback::Args),
    Owed(cmd::owed::Args),
    Locks(cmd::locks::Args),
    Doctor(cmd::doctor::Args),
    Backup(cmd::backup::Args),
    Members(cmd::members::Args),
    Isolate(cmd::isolation::IsolateArgs),
    Isolation(cmd::isolation::Args),
    Member(cmd::member::Args),
    Ca(cmd::ca::Args),
    Breakglass(cmd::breakglass::Args),
    Recover(cmd::recover::Args),
    Audit(cmd::audit::Args),
    Record(cmd::record::Args),
    Replay(cmd::replay::Args),
    Completions(cmd::completions::Args),
    Man(cmd::man::Args),
    Takeover(cmd::takeover::Args),
    Exclude(cmd::exclude::ExcludeArgs),
    Include(cmd::exclude::IncludeArgs),
    Guard(cmd::guard::Args),
    Windows(cmd::windows::Args),
    ByHand(cmd::by_hand::Args),
    /// Print the version, as --version does.
    #[command(hide = true)]
    Version,
    /// One process of the demo: its application, balancer or client.
    #[cfg(unix)]
    #[command(hide = true)]
    DemoPart {
        #[command(subcommand)]
        part: lockkeeper_demo::part::Part,
    },
    /// Stands between an agent and a command it runs.
    #[command(hide = true, disable_help_flag = true)]
    StepRunner {
        /// Passed on as they are.
        #[arg(trailing_var_arg = true, allow_hyphen_values = true)]
        args: Vec<OsString>,
    },
}

/// For commands that show a view.
#[derive(Debug, Clone, Copy, Args)]
pub struct Reading {
    /// Print the view as JSON, with documented and stable keys (`docs/reference/cli.md`).
    #[arg(long)]
    pub json: bool,
    /// Ask the leader, so that everything committed before this call is in the answer. Fails without a quorum.
    #[arg(long)]
    pub linearizable: bool,
}

#[cfg(test)]
mod tests;
