//! The hidden command `demo-part`: which part of the demo this process is. Knows exit codes, not behaviour.

use super::{app, balancer, client, figures, ports};
use clap::Subcommand;
use std::io::Write as _;
use std::path::PathBuf;
use std::process::ExitCode;

/// One process of the demo.
#[derive(Debug, Subcommand)]
pub enum DemoProcess {
    /// The application that is upgraded: serve, migrate or seed its database.
    App {
        /// Which of them.
        #[command(subcommand)]
        command: app::AppCommand,
    },
    /// The load balancer, with a subset of HAProxy's runtime commands on a unix socket.
    Balancer(balancer::Args),
    /// The open-loop client.
    Client(client::Args),
    /// Prints free loopback addresses as JSON.
    Ports {
        /// How many.
        #[arg(long, default_value_t = 1)]
        count: usize,
    },
    /// Recomputes the demo's figures from the files below a kept directory and prints them as JSON.
    Figures {
        /// The directory with `db/`, `app-*.log`, `balancer.log` and `client.log`.
        #[arg(long)]
        keep: PathBuf,
    },
}

impl DemoProcess {
    pub fn run(self) -> ExitCode {
        let outcome = match self {
            DemoProcess::App { command } => command.run(),
            DemoProcess::Balancer(args) => balancer::run(args),
            DemoProcess::Client(args) => client::run(args),
            DemoProcess::Ports { count } => ports::print(count),
            DemoProcess::Figures { keep } => figures::print(&keep),
        };
        outcome.unwrap_or_else(|error| {
            // Nothing is left to do when stderr itself is gone.
            let _ = writeln!(std::io::stderr(), "error: {error:#}");
            match error.downcast_ref::<app::StartRefused>() {
                Some(_) => ExitCode::from(app::EXIT_REFUSED),
                None => ExitCode::FAILURE,
            }
        })
    }
}
