//! The commands, one a file. Each reads its arguments, asks, shows, and answers with an exit code; none decides
//! anything about a rollout.

pub mod agent;
pub mod apply;
pub mod approve;
pub mod audit;
pub mod backup;
pub mod breakglass;
pub mod by_hand;
pub mod ca;
pub mod cancel;
pub mod changes;
pub mod check;
pub mod cluster;
pub mod completions;
pub mod console;
pub mod control;
#[cfg(unix)]
pub mod demo;
pub mod discover;
pub mod doctor;
pub mod exclude;
pub mod explain;
pub mod follow;
pub mod guard;
mod guard_accept;
pub mod health;
pub mod history;
pub mod hold;
pub mod home;
pub mod init;
pub mod isolation;
pub mod join;
pub mod locks;
pub mod logs;
pub mod man;
pub mod member;
pub mod members;
pub mod nginx;
pub mod notify;
pub mod operator;
pub mod pending;
pub mod plan;
pub mod profile;
pub mod record;
pub mod recover;
pub mod rehearse;
pub mod removable;
pub mod replay;
pub mod reply;
pub mod restart;
pub mod restore;
pub mod rollback;
pub mod self_test;
pub mod setup;
pub mod status;
pub mod takeover;
pub mod token;
pub mod trial;
pub mod upgrade;
pub mod windows;

use crate::{
    args::CliCommand,
    connect::{Session, Where},
    error::CliError,
    exit::Exit,
    out::{self, Style},
    render::{self, failure, moment::Moment, paint::Paint},
    version::VERSION,
};
use serde::de::DeserializeOwned;
use std::process::ExitCode;

pub struct Context {
    pub place: Where,
    pub style: Style,
    pub verbose: bool,
}

impl Context {
    /// Ways to the cluster.
    pub fn session(&self) -> Result<Session, CliError> {
        self.place.session()
    }

    /// For texts on stdout.
    pub fn paint(&self) -> Paint {
        Paint(self.style.colour)
    }
}

/// Runs a command to its end and says on stderr why it failed.
pub fn run(place: Where, verbose: bool, command: CliCommand) -> ExitCode {
    // The convention of no-color.org: set and not empty. It is about the terminal, not about what is done.
    let no_color = std::env::var_os("NO_COLOR").is_some_and(|value| !value.is_empty());
    let context = Context { place, style: Style::detect(no_color), verbose };
    let outcome = runtime(&command).and_then(|runtime| {
        let outcome = runtime.block_on(dispatch(&context, command));
        // A read of stdin or a connection that hangs must not keep the process.
        runtime.shutdown_background();
        outcome
    });
    let exit = outcome.unwrap_or_else(|error| {
        out::say(&failure::error(&error, context.paint()));
        error.exit()
    });
    exit.into()
}

/// An agent works on every core; a command waits for one answer.
fn runtime(command: &CliCommand) -> Result<tokio::runtime::Runtime, CliError> {
    let mut builder = match command {
        CliCommand::Agent(_) => tokio::runtime::Builder::new_multi_thread(),
        _ => tokio::runtime::Builder::new_current_thread(),
    };
    builder.enable_all().build().map_err(|source| CliError::Start { action: "start the runtime", source })
}

async fn dispatch(context: &Context, command: CliCommand) -> Result<Exit, CliError> {
    match command {
        #[cfg(unix)]
        CliCommand::Demo(args) => demo::run(context, args).await,
        CliCommand::Discover(args) => discover::run(args).await,
        CliCommand::Setup(args) => setup::run(context, args).await,
        CliCommand::SelfTest(args) => self_test::run(context, args).await,
        CliCommand::Init(args) => init::run(context, args),
        CliCommand::Join(args) => join::run(context, args).await,
        CliCommand::Agent(args) => agent::run(context, args).await,
        CliCommand::Token(args) => token::run(context, args).await,
        CliCommand::Operator(args) => operator::run(context, args).await,
        CliCommand::Cluster(args) => cluster::run(context, args).await,
        CliCommand::Profile(args) => profile::run(context, args),
        CliCommand::Upgrade(args) => upgrade::run(context, args).await,
        CliCommand::Check(args) => check::run(context, args).await,
        CliCommand::Plan(args) => plan::run(context, args).await,
        CliCommand::Approve(args) => approve::run(context, args).await,
        CliCommand::Apply(args) => apply::run(context, args).await,
        CliCommand::Rehearse(args) => rehearse::run(context, args).await,
        CliCommand::Trial(args) => trial::run(context, *args).await,
        CliCommand::Status(args) => status::run(context, args).await,
        CliCommand::Console(args) => console::run(context, args).await,
        CliCommand::History(args) => history::run(context, args).await,
        CliCommand::Explain(args) => explain::run(context, args).await,
        CliCommand::Pause(args) => control::pause(context, args).await,
        CliCommand::Resume(args) => control::resume(context, args).await,
        CliCommand::Abort(args) => control::abort(context, args).await,
        CliCommand::Retry(args) => control::retry(context, args).await,
        CliCommand::Cancel(args) => cancel::run(context, args).await,
        CliCommand::Notify(args) => notify::run(context, args).await,
        CliCommand::Logs(args) => logs::run(context, args).await,
        CliCommand::Rollback(args) => rollback::run(context, args).await,
        CliCommand::Restore(args) => restore::run(context, args).await,
        CliCommand::Changes(args) => changes::run(context, args).await,
        CliCommand::Locks(args) => locks::run(context, args).await,
        CliCommand::Doctor(args) => doctor::run(context, args).await,
        CliCommand::Backup(args) => backup::run(context, args).await,
        CliCommand::Members(args) => members::run(context, args).await,
        CliCommand::Isolate(args) => isolation::isolate(context, args).await,
        CliCommand::Isolation(args) => isolation::run(context, args).await,
        CliCommand::Hold(args) => hold::run(args).await,
        CliCommand::Nginx(args) => nginx::run(args).await,
        CliCommand::Health(args) => health::run(context, args).await,
        CliCommand::Member(args) => member::run(context, args).await,
        CliCommand::Ca(args) => ca::run(context, args).await,
        CliCommand::Breakglass(args) => breakglass::run(context, args),
        CliCommand::Recover(args) => recover::run(context, args),
        CliCommand::Audit(args) => audit::run(context, args).await,
        CliCommand::Record(args) => record::run(context, args).await,
        CliCommand::Replay(args) => replay::run(&args),
        CliCommand::Completions(args) => completions::run(args),
        CliCommand::Man(args) => man::run(args),
        CliCommand::Takeover(args) => takeover::run(context, args).await,
        CliCommand::Exclude(args) => exclude::exclude(context, args).await,
        CliCommand::Include(args) => exclude::include(context, args).await,
        CliCommand::Guard(args) => guard::run(context, args).await,
        CliCommand::Windows(args) => windows::run(context, args).await,
        CliCommand::ByHand(args) => by_hand::run(context, args).await,
        #[cfg(unix)]
        CliCommand::Host => crate::host::serve().await,
        CliCommand::Version => {
            out::data(&format!("lockkeeper {VERSION}"))?;
            Ok(Exit::Done)
        }
        // Handled before a runtime is made.
        #[cfg(unix)]
        CliCommand::DemoPart { .. } => Ok(Exit::Usage),
        CliCommand::StepRunner { .. } => Ok(Exit::Usage),
    }
}

/// Understands an agent's JSON.
pub fn parse<T: DeserializeOwned>(what: &'static str, json: &str) -> Result<T, CliError> {
    serde_json::from_slice(json.as_bytes())
        .map_err(|error| CliError::BadAnswer { what, reason: error.to_string() })
}

/// Understands an agent's JSON for a terminal: what others wrote stays text there.
pub fn parse_visible<T: DeserializeOwned>(what: &'static str, json: &str) -> Result<T, CliError> {
    let visible = render::visible::json(json);
    parse(what, &visible.map_err(|error| CliError::BadAnswer { what, reason: error.to_string() })?)
}

/// Shows a view: as JSON as it came, or as text.
pub fn show<T: DeserializeOwned>(
    what: &'static str,
    json: &str,
    as_json: bool,
    text: impl FnOnce(&T, &Moment) -> String,
) -> Result<Exit, CliError> {
    if as_json {
        out::data(&crate::render::json::pretty(json))?;
    } else {
        out::view(&text(&parse_visible(what, json)?, &Moment::system()))?;
    }
    Ok(Exit::Done)
}
