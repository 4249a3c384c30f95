//! The one installed binary: operator commands, `agent run` and `demo`. Wiring only: what is decided about clusters,
//! plans and rollouts is decided in the crates below.

mod args;
mod cmd;
mod connect;
mod dialog;
mod error;
mod exit;
mod expiry;
mod files;
mod host;
mod node;
mod offline;
mod out;
mod pages;
mod progress;
mod render;
mod systemd;
mod version;
mod watch;

use exit::Exit;
use std::process::ExitCode;

fn main() -> ExitCode {
    let cli = match args::Cli::read(std::env::args_os()) {
        Ok(cli) => cli,
        Err(asked) => {
            // Help and version come this way too; they are data, and no mistake.
            let exit = if asked.use_stderr() { Exit::Usage } else { Exit::Done };
            // Nothing is left to do when the terminal is gone.
            let _ = asked.print();
            return exit.into();
        }
    };
    match cli.command {
        #[cfg(unix)]
        args::CliCommand::DemoPart { part } => part.run(),
        args::CliCommand::StepRunner { args } => lockkeeper_adapters::step_runner_main(args),
        // Its service manager calls before there may be a runtime.
        #[cfg(windows)]
        args::CliCommand::Agent(args) if args.is_service() => args.serve(),
        command => cmd::run(cli.place, cli.verbose, command),
    }
}
