//! `lockkeeper hold`: on the balancer's host, with or without an agent.

use super::nginx::{on_files, outcome};
use crate::{error::CliError, exit::Exit};
use lockkeeper_adapters::balancer::{Haproxy, Nginx};
use lockkeeper_agent::host::Failure;
use lockkeeper_setup::HoldTarget;
use std::path::PathBuf;

/// Prepare this host's HAProxy or nginx for `hold = "auto"`, as setup does.
#[derive(Debug, clap::Args)]
#[command(after_long_help = HELP)]
pub struct Args {
    /// enable adds the lines that the balancer lacks to hold requests for 5 minutes; disable removes exactly those.
    #[arg(value_parser = ["enable", "disable"])]
    action: String,
    /// HAProxy's backend, or nginx's upstream.
    name: String,
    /// It is the HAProxy with this runtime socket: unix:/PATH or tcp://HOST:PORT.
    #[arg(long, value_name = "SOCKET", required_unless_present = "nginx", conflicts_with_all = ["nginx", "command"])]
    haproxy: Option<String>,
    /// It is nginx.
    #[arg(long)]
    nginx: bool,
    /// Only say which files would change.
    #[arg(long)]
    check: bool,
    /// nginx and its options, as `command` in the cluster file.
    #[arg(last = true)]
    command: Vec<String>,
}

const HELP: &str = "\
Changes: the balancer's files, if it accepts them. HAProxy is reloaded; nginx is not. Needs root.
Ctrl-C: ignored, so that no untested file is left.
Exit codes: 0 done, also if it was before; 1 error; 2 --check found something to change.
Example:
  lockkeeper hold enable app --haproxy unix:/run/haproxy/admin.sock
  lockkeeper hold disable app --nginx";

pub async fn run(args: Args) -> Result<Exit, CliError> {
    on_files(carry_out(args)).await
}

async fn carry_out(
    Args { action, name, haproxy, check, command, .. }: Args,
) -> Result<(String, Exit), Failure> {
    let target = match haproxy {
        Some(socket) => HoldTarget::Haproxy(name.clone(), socket),
        None => HoldTarget::Nginx(name.clone(), command),
    };
    let files = set(&target, action == "enable", check).await?;
    // A mistyped name has no lines either.
    if files.is_empty() {
        match &target {
            HoldTarget::Haproxy(name, socket) => drop(Haproxy::new(socket, name)?.stat().await?),
            HoldTarget::Nginx(name, command) => Nginx::new(name, command)?.verify_exists().await?,
        }
    }
    Ok(outcome(&format!("holding for {name}"), &format!("{action}d"), check, &files))
}

/// Adds or removes the lines. Returns the files that change; with `dry`, that would.
pub async fn set(target: &HoldTarget, enables: bool, dry: bool) -> Result<Vec<PathBuf>, Failure> {
    match (target, enables) {
        (HoldTarget::Haproxy(name, socket), true) => Haproxy::new(socket, name)?.enable_hold(dry).await,
        (HoldTarget::Haproxy(name, socket), false) => Haproxy::new(socket, name)?.disable_hold(dry).await,
        (HoldTarget::Nginx(name, command), true) => Nginx::new(name, command)?.enable_hold(dry).await,
        (HoldTarget::Nginx(name, command), false) => Nginx::new(name, command)?.disable_hold(dry).await,
    }
}
