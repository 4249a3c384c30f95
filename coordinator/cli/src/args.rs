//! The command line's shape. Scripts depend on these names; what each command does stands in its file under `cmd/`.

mod overview;

use crate::{cmd, connect::Where, version::VERSION};
use clap::{
    Args, CommandFactory as _, FromArgMatches as _, Parser, Subcommand,
    builder::{NonEmptyStringValueParser, TypedValueParser},
    error::{ContextKind, ContextValue, ErrorKind},
    parser::ValueSource,
};
use lockkeeper_core::{
    step::release::package_version,
    version::{Version, VersionError},
};
use std::ffi::OsString;

/// Upgrades a clustered application whose nodes share one database.
///
/// By default it drains and stops all members, backs up the database, migrates it once, then starts and checks the
/// members. That causes downtime. If the schema does not change, a rolling upgrade needs none.
#[derive(Debug, Parser)]
#[command(name = "lockkeeper", version = VERSION, after_long_help = TOP)]
pub struct Cli {
    /// Also show internal details: fencing tokens, step assignments and leader changes.
    #[arg(short, long, global = true, display_order = 900)]
    pub verbose: bool,
    /// Where the cluster is.
    #[command(flatten)]
    pub place: Where,
    /// What to do.
    #[command(subcommand)]
    pub command: CliCommand,
}

impl Cli {
    /// Understands the words of a command line. They go before the environment: who names a socket means it, also where
    /// a context is exported.
    pub fn read(words: impl IntoIterator<Item = impl Into<OsString> + Clone>) -> Result<Self, clap::Error> {
        let words: Vec<OsString> = words.into_iter().map(Into::into).collect();
        let mut command = overview::grouped(Self::command());
        let mut matches = match command.try_get_matches_from_mut(&words) {
            Err(error) if error.kind() == ErrorKind::MissingRequiredArgument => {
                // These were once required. Scripts read the help's list of arguments, so it keeps that form.
                let optional =
                    |name| move |command: clap::Command| command.mut_arg(name, |arg| arg.required(false));
                let lenient = Self::command().mut_subcommand("retry", optional("step"));
                lenient
                    .mut_subcommand("approve", optional("file"))
                    .mut_subcommand("discover", optional("hosts"))
                    .try_get_matches_from(words)
                    .map_err(|_| error)?
            }
            other => other.map_err(meant)?,
        };
        let typed = |option: &str| matches.value_source(option) == Some(ValueSource::CommandLine);
        let (context, socket) = (typed("context"), typed("socket"));
        if context && socket {
            let text = "--context and --socket cannot be used together";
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
const MEANT: [(&[&str], &str); 10] = [
    (
        &["stop", "halt", "interrupt"],
        "to stop a rollout: lockkeeper pause --reason R; before the point of no return also lockkeeper abort",
    ),
    (&["revert", "undo", "back", "downgrade"], "to return to the previous release: lockkeeper rollback"),
    (&["update", "install", "deploy"], "to upgrade: lockkeeper upgrade --to VERSION"),
    (
        &["start", "run", "continue"],
        "to start: lockkeeper upgrade --to VERSION; after a pause: lockkeeper resume",
    ),
    (
        &["log", "journal"],
        "a step's output: lockkeeper logs STEP; what was done: lockkeeper history; the agent's log: journalctl -u lockkeeper",
    ),
    (&["list", "nodes", "ps"], "who belongs to the cluster: lockkeeper members"),
    (&["owed"], "for temporary changes: lockkeeper changes"),
    (&["breakglass"], "when the agents cannot act: lockkeeper emergency show"),
    (&["prove"], "to test an isolation: lockkeeper isolation verify MEMBER"),
    (&["simulate"], "to test an upgrade on a copy: lockkeeper trial --to VERSION"),
];

/// Says what was meant where the nearest word means something else: that of `stop` is `restore`.
fn meant(mut error: clap::Error) -> clap::Error {
    let tip = match (error.get(ContextKind::InvalidSubcommand), error.get(ContextKind::InvalidArg)) {
        (Some(ContextValue::String(word)), _) => {
            let version = word.trim_start_matches('v').starts_with(|c: char| c.is_ascii_digit());
            match MEANT.iter().find(|(words, _)| words.contains(&word.as_str())) {
                Some((_, tip)) => (*tip).to_owned(),
                None if version => format!("the version goes after --to: lockkeeper plan --to {word}"),
                None => return error,
            }
        }
        (None, Some(ContextValue::String(word))) if word.ends_with(".toml") => {
            format!("for a cluster file: lockkeeper cluster check {word}")
        }
        (None, Some(ContextValue::String(word))) if word == "--to" => {
            "use lockkeeper upgrade --to VERSION, or first lockkeeper plan --to VERSION -o upgrade.plan"
                .to_owned()
        }
        (None, Some(ContextValue::String(word)))
            if word.contains('.') && word.starts_with(|c: char| c.is_ascii_digit()) =>
        {
            format!("a version goes after --to: --to {word}")
        }
        (_, _) => return error,
    };
    error.remove(ContextKind::SuggestedSubcommand);
    error.insert(ContextKind::Suggested, ContextValue::StyledStrs(vec![tip.into()]));
    error
}

const TOP: &str = "\
Getting started:
  lockkeeper demo                    watch a sample upgrade on this machine
  lockkeeper trial --local --help    try your migration on a copy of your database
  lockkeeper discover --help         read your site, and install Lockkeeper on it
  lockkeeper upgrade --to 26.5.0     check, test, confirm and upgrade

If an upgrade halts:
  lockkeeper status                  what failed, and what you can do
  lockkeeper rollback                return to the previous release

`lockkeeper COMMAND --help` says what a command changes. Ctrl-C never stops a rollout.
Exit codes: 0 done or nothing to do, 1 error, 2 changes planned or warnings, 3 blocked,
  4 rejected or stale, 5 halted, 64 wrong usage, 130 Ctrl-C.";

/// Everything there is to ask for.
#[derive(Debug, Subcommand)]
pub enum CliCommand {
    #[cfg(unix)]
    Demo(cmd::demo::Args),
    Discover(cmd::discover::Args),
    Setup(cmd::setup::Args),
    SelfTest(cmd::self_test::Args),
    Init(cmd::init::Args),
    Join(cmd::join::Args),
    Agent(cmd::agent::Args),
    Token(cmd::token::Args),
    Operator(cmd::operator::Args),
    Cluster(cmd::cluster::Args),
    Profile(cmd::profile::Args),
    Upgrade(cmd::upgrade::Args),
    Check(cmd::check::Args),
    Plan(cmd::plan::Args),
    Approve(cmd::approve::Args),
    Apply(cmd::apply::Args),
    Rehearse(cmd::rehearse::Args),
    Trial(Box<cmd::trial::Args>),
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
    Notify(cmd::notify::Args),
    Restore(cmd::restore::Args),
    Rollback(cmd::rollback::Args),
    #[command(name = "changes")]
    Changes(cmd::changes::Args),
    Locks(cmd::locks::Args),
    Doctor(cmd::doctor::Args),
    Backup(cmd::backup::Args),
    Members(cmd::members::Args),
    Isolate(cmd::isolation::IsolateArgs),
    Isolation(cmd::isolation::Args),
    Nginx(cmd::nginx::Args),
    Hold(cmd::hold::Args),
    Health(cmd::health::Args),
    Member(cmd::member::Args),
    Ca(cmd::ca::Args),
    #[command(name = "emergency")]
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
    // Built-in profiles and stored plans run `by-hand`, and the profiles' digests enter the hashes of plans.
    #[command(name = "manual", alias = "by-hand")]
    ByHand(cmd::by_hand::Args),
    /// Print the version, as --version does.
    #[command(hide = true)]
    Version,
    /// One process of the demo: its application, balancer or client.
    #[cfg(unix)]
    #[command(hide = true)]
    DemoPart {
        #[command(subcommand)]
        part: lockkeeper_demo::part::DemoProcess,
    },
    /// Answers the requests of `discover` and `setup`, which start it over ssh.
    #[cfg(unix)]
    #[command(hide = true)]
    Host,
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
pub struct ViewOptions {
    /// Print JSON, with documented and stable keys (`docs/reference/scripting.md`).
    #[arg(long)]
    pub json: bool,
    /// Ask the leader, so that everything committed before this call is in the answer. Fails without a quorum.
    #[arg(long)]
    pub linearizable: bool,
}

/// A version as apt or dnf shows it, in Lockkeeper's spelling. Any other text stays as it was typed.
fn version_text(typed: String) -> String {
    let is_packages = typed.split_once(':').is_none_or(|(epoch, _)| epoch.parse::<u32>().is_ok());
    Version::new(package_version(&typed)).ok().filter(|_| is_packages).map_or(typed, String::from)
}

/// Parses the value of `--to` where the agent validates it.
pub fn target_text() -> impl TypedValueParser<Value = String> {
    NonEmptyStringValueParser::new().map(version_text)
}

pub fn target_version(typed: &str) -> Result<Version, VersionError> {
    version_text(typed.to_owned()).parse()
}

#[cfg(test)]
mod reference;
#[cfg(test)]
mod tests;
