//! `lockkeeper nginx`: on nginx's host, with or without an agent.

use crate::{error::CliError, exit::Exit, out};
use lockkeeper_adapters::balancer::{Admin, Nginx};
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::signal::{SignalKind, signal};
use std::path::PathBuf;

/// Prepare an upstream of this host's nginx, or set its servers by hand.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Move an upstream's server lines into a file that Lockkeeper may change.
    #[command(after_long_help = help(MOVES, MOVED, "enable app"))]
    Enable {
        #[command(flatten)]
        to: Move,
        /// If the upstream does not exist, create it from each `proxy_pass http://ADDRESS`.
        #[arg(long, value_name = "ADDRESS")]
        server: Option<String>,
    },
    /// Move the server lines back, as they are now, or restore the `proxy_pass` that `enable --server` replaced.
    #[command(after_long_help = help(MOVES, MOVED, "disable app"))]
    Disable(Move),
    /// Show a server's state and open connections, after setting it if asked.
    #[command(after_long_help = help(SETS, "", "server app 10.0.0.11:5000 --set ready"))]
    Server {
        /// The upstream's name.
        upstream: String,
        /// The server's address in the upstream.
        server: String,
        /// The new state; maint adds `down`.
        #[arg(long, value_name = "STATE", value_parser = ["ready", "maint"])]
        set: Option<String>,
        /// nginx and its options, as `command` in the cluster file.
        #[arg(last = true)]
        nginx: Vec<String>,
    },
}

#[derive(Debug, clap::Args)]
struct Move {
    /// The upstream's name.
    upstream: String,
    /// Only say which files would change.
    #[arg(long)]
    check: bool,
    /// nginx and its options, as `command` in the cluster file.
    #[arg(last = true)]
    nginx: Vec<String>,
}

const MOVES: &str = "the upstream's file, and lockkeeper/UPSTREAM.servers beside nginx.conf. No reload.";
const MOVED: &str = "; 2 --check found something to change";
const SETS: &str = "with --set, lockkeeper/UPSTREAM.servers beside nginx.conf; then nginx is reloaded.";

fn help(changes: &str, exits: &str, example: &str) -> String {
    format!(
        "Changes: {changes}\n  Undone if `nginx -t` fails. Needs root.\n\
         Ctrl-C: ignored, so that no untested file is left.\n\
         Exit codes: 0 done, also if it was before; 1 error{exits}.\n\
         Example:\n  lockkeeper nginx {example}"
    )
}

pub async fn run(args: Args) -> Result<Exit, CliError> {
    on_files(carry_out(args.command)).await
}

/// Does work on a balancer's files to its end, whether or not Ctrl-C is pressed, and prints its result.
pub(super) async fn on_files(
    work: impl Future<Output = Result<(String, Exit), Failure>>,
) -> Result<Exit, CliError> {
    let _ignored = signal(SignalKind::interrupt())
        .map_err(|source| CliError::Start { action: "catch Ctrl-C", source })?;
    let (text, exit) = work.await.map_err(CliError::Host)?;
    out::data(&text)?;
    Ok(exit)
}

async fn carry_out(command: Command) -> Result<(String, Exit), Failure> {
    Ok(match command {
        Command::Enable { to, server } => {
            let nginx = Nginx::new(&to.upstream, &to.nginx)?;
            let files = match server {
                Some(server) => nginx.create(&server, to.check).await?,
                None => nginx.enable(to.check).await?,
            };
            to.outcome("enabled", &files)
        }
        Command::Disable(to) => {
            to.outcome("disabled", &Nginx::new(&to.upstream, &to.nginx)?.disable(to.check).await?)
        }
        Command::Server { upstream, server, set, nginx } => {
            let nginx = Nginx::new(&upstream, &nginx)?;
            if let Some(state) = set {
                nginx.set(&server, Admin::parse(&state)?).await?;
            }
            (format!("{}: {}", nginx.name_of(&server), nginx.read(&server).await?), Exit::Done)
        }
    })
}

impl Move {
    fn outcome(&self, state: &str, files: &[PathBuf]) -> (String, Exit) {
        outcome(&format!("upstream {}", self.upstream), state, self.check, files)
    }
}

/// `files` have changed to bring `subject` into `state`; with `check`, they would.
pub(super) fn outcome(subject: &str, state: &str, check: bool, files: &[PathBuf]) -> (String, Exit) {
    let list = files.iter().map(|file| file.display().to_string()).collect::<Vec<_>>().join(", ");
    match (files.is_empty(), check) {
        (true, _) => (format!("{subject} is {state} already"), Exit::Done),
        (false, true) => (format!("{subject} is not {state}; that would change {list}"), Exit::Changes),
        (false, false) => (format!("{subject} is {state}; changed {list}"), Exit::Done),
    }
}
