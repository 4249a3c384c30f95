//! `lockkeeper health`: this member's health URL, with or without an agent.

use super::{Context, home};
use crate::{error::CliError, exit::Exit, out};
use lockkeeper_adapters::{
    HostCode,
    balancer::{
        HealthUrls,
        health::{file, responder},
    },
};
use lockkeeper_core::ids::BalancerName;
use std::path::PathBuf;

/// Set this member's health URL by hand.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Make the health URL fail, so that the balancer takes this member out.
    #[command(after_long_help = help("drain"))]
    Drain(Which),
    /// Let the health URL pass while the application answers.
    #[command(after_long_help = help("ready"))]
    Ready(Which),
    /// Answers the URL; the agent starts it.
    #[command(hide = true)]
    Serve {
        /// Its settings and state.
        file: PathBuf,
    },
}

#[derive(Debug, clap::Args)]
struct Which {
    /// The balancer's name in the cluster file.
    balancer: BalancerName,
    /// This node's agent.toml.
    #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
    config: PathBuf,
}

fn help(verb: &str) -> String {
    format!(
        "Changes: a file in the data directory. Needs root. Does not wait for the balancer.\n\
         Ctrl-C: set or not; run it again.\n\
         Exit codes: 0 set; 1 error.\n\
         Example:\n  lockkeeper health {verb} front"
    )
}

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    let (which, drained) = match args.command {
        Command::Drain(which) => (which, true),
        Command::Ready(which) => (which, false),
        Command::Serve { file } => {
            return responder::serve(&file).await.map(|()| Exit::Done).map_err(CliError::Host);
        }
    };
    let settings = match home::settings(context, &which.config)? {
        Ok(settings) => settings,
        Err(exit) => return Ok(exit),
    };
    let path = file::path(&settings.data, &which.balancer);
    let unknown =
        || HostCode::HealthUrl.failure(format!("{} has no health URL for {}", settings.name, which.balancer));
    let entry = file::HealthFileEntry::load(&path)
        .and_then(|entry| entry.ok_or_else(unknown))
        .map_err(CliError::Host)?;
    let url = HealthUrls { port: entry.port }.url(&entry.server, "state");
    file::HealthFileEntry { drained, ..entry }.save(&path).map_err(CliError::Host)?;
    let state = if drained { "drained" } else { "ready" };
    out::data(&format!("{} is {state}; {url} shows when the balancer has noticed", settings.name))?;
    Ok(Exit::Done)
}
