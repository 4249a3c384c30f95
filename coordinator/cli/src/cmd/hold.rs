//! `lockkeeper hold`: on the balancer's host, with or without an agent.

use super::nginx::{on_files, outcome};
use crate::{error::CliError, exit::Exit};
use lockkeeper_adapters::balancer::{Haproxy, Nginx};
use lockkeeper_agent::host::Failure;

/// Prepare this host's HAProxy or nginx for `hold = "auto"`, as setup does.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// Add the lines that the balancer lacks to hold requests for 5 minutes.
    #[command(after_long_help = help("enable"))]
    Enable(Target),
    /// Remove exactly those lines.
    #[command(after_long_help = help("disable"))]
    Disable(Target),
}

#[derive(Debug, clap::Args)]
struct Target {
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

fn help(verb: &str) -> String {
    format!(
        "Changes: the balancer's files, if it accepts them. HAProxy is reloaded; nginx is not. Needs root.\n\
         Ctrl-C: ignored, so that no untested file is left.\n\
         Exit codes: 0 done, also if it was before; 1 error; 2 --check found something to change.\n\
         Example:\n  lockkeeper hold {verb} app --haproxy unix:/run/haproxy/admin.sock\n  lockkeeper hold {verb} app --nginx"
    )
}

pub async fn run(args: Args) -> Result<Exit, CliError> {
    on_files(carry_out(args.command)).await
}

async fn carry_out(command: Command) -> Result<(String, Exit), Failure> {
    let enables = matches!(command, Command::Enable(_));
    let (Command::Enable(target) | Command::Disable(target)) = command;
    let Target { name, haproxy, check, command, .. } = target;
    let files = match (haproxy, enables) {
        (Some(socket), true) => Haproxy::new(&socket, &name)?.enable_hold(check).await?,
        (Some(socket), false) => Haproxy::new(&socket, &name)?.disable_hold(check).await?,
        (None, true) => Nginx::new(&name, &command)?.enable_hold(check).await?,
        (None, false) => Nginx::new(&name, &command)?.disable_hold(check).await?,
    };
    Ok(outcome(&format!("holding for {name}"), if enables { "enabled" } else { "disabled" }, check, &files))
}
