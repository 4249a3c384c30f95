//! `lockkeeper agent run`, and `agent guard`, which stands before the application's own start.

use super::{Context, home, removable, restart};
use crate::{
    error::CliError,
    exit::Exit,
    node::{
        self,
        guard::{Look, look},
    },
    out,
    systemd::{
        Systemd,
        turn::{Turn, guarded_unit},
    },
};
use clap::Subcommand;
use lockkeeper_core::guard::{GuardVerdict, Reason, guard};
use std::{
    ffi::OsString,
    path::{Path, PathBuf},
};

/// Run or restart this node's agent, or run the boot guard.
#[derive(Debug, clap::Args)]
pub struct Args {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Run the agent in the foreground until it is stopped.
    ///
    /// It takes part in the group, runs its steps, and serves peers, operators and metrics. The node must
    /// have an identity (`lockkeeper init` or `lockkeeper join`). Logs go to stderr.
    #[command(after_long_help = HELP)]
    Run {
        /// This node's agent.toml.
        #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
        config: PathBuf,
    },
    /// Install the agent as a Windows service that starts at boot.
    #[command(hide = cfg!(unix))]
    Install {
        /// This node's agent.toml.
        #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
        config: PathBuf,
        /// Do not open the agent's port in Windows Firewall.
        #[cfg(windows)]
        #[arg(long)]
        no_firewall: bool,
    },
    /// Stop and remove the service. Settings and data are kept.
    #[command(hide = cfg!(unix))]
    Uninstall,
    /// What the service manager starts.
    #[cfg(windows)]
    #[command(hide = true)]
    Service {
        /// This node's agent.toml.
        #[arg(long)]
        config: PathBuf,
        /// As the boot guard, and not as the agent.
        #[arg(long)]
        guard: bool,
        /// As the self-test's application, which only runs.
        #[arg(long, conflicts_with = "guard")]
        idle: bool,
    },
    /// Run the boot guard: start the application only if that is safe.
    ///
    /// Checks this node's identity, the member's state in the rollout (from the local agent, a peer, or the
    /// disk), the fencing table and the schema version. Then it executes CMD, or refuses with an error code.
    /// Without CMD it only checks. If the host has no agent, or the package was purged,
    /// every start is allowed.
    #[command(after_long_help = GUARD_HELP)]
    Guard {
        /// This node's agent.toml.
        #[arg(long, value_name = "FILE", default_value = lockkeeper_agent::settings::FILE)]
        config: PathBuf,
        /// Before Docker's daemon starts, with its data directory: keep it from starting the application's containers
        /// if the guard refuses. Called again, start them once the guard allows it.
        #[arg(long, value_name = "DIRECTORY", conflicts_with = "command")]
        containers: Option<PathBuf>,
        /// The application's start command.
        #[arg(value_name = "CMD", last = true)]
        command: Vec<OsString>,
    },
    /// Restart this host's agent when it is safe, for example after an update.
    ///
    /// Waits until no rollout is running (a halted or paused one is fine), no other voter is restarting, and the
    /// others form a quorum. All hosts may run this at once: they restart one at a time. The package runs it after an update.
    #[command(after_long_help = restart::HELP)]
    Restart(restart::Args),
    /// Check whether Lockkeeper can be removed from this host.
    #[command(after_long_help = removable::HELP)]
    Removable(removable::Args),
    /// For `setup --remove`: delete the staged and replaced releases in a directory, except files that may be the site's.
    #[command(hide = true)]
    DiscardReleases {
        /// The directory, such as /opt/app.lockkeeper.
        store: String,
    },
}

const HELP: &str = "\
Changes: whatever its steps change on this host, in databases and in load balancers.
Ctrl-C: like SIGTERM: leadership is transferred. Running commands continue in their own units, and
  the agent reattaches to them at its next start.
Exit codes: 0 stopped; 1 failed to start or to continue (see its log).
Example:
  lockkeeper agent run --config /etc/lockkeeper/agent.toml";

const GUARD_HELP: &str = "\
Changes: nothing outside this host. Confirmed starts (guard.json in the data directory) and
  overrides are recorded. A cloned member reports itself to the cluster.
Ctrl-C: harmless before CMD runs; afterwards CMD receives it. The check takes at most 20 seconds.
Exit codes: those of CMD once it runs; without CMD 0 may start; 3 refused; 1 agent.toml has errors,
  or CMD cannot be started; 64 wrong usage.
Example:
  lockkeeper agent guard -- /opt/app/bin/serve --port 8080";

pub async fn run(context: &Context, args: Args) -> Result<Exit, CliError> {
    match args.command {
        Command::Run { config } => {
            node::run(&config).await?;
            Ok(Exit::Done)
        }
        #[cfg(unix)]
        Command::Install { .. } | Command::Uninstall => {
            out::say("this is for Windows; here systemd runs the agent: systemctl enable --now lockkeeper");
            Ok(Exit::Usage)
        }
        #[cfg(windows)]
        Command::Install { config, no_firewall } => {
            // Before there is a service that could only fail.
            let listen = match home::settings(context, &config)? {
                Ok(settings) => settings.listen,
                Err(exit) => return Ok(exit),
            };
            if let Some(error) = node::service::install(&config).map_err(managed)? {
                let why = managed(error);
                let why = std::error::Error::source(&why).map(ToString::to_string).unwrap_or_default();
                out::say(&format!("warning: Windows does not start it again after a failure: {why}"));
            }
            if !no_firewall && !listen.ip().is_loopback() {
                let (port, rule) = (listen.port(), node::firewall::RULE);
                out::say(&match node::firewall::allow(port) {
                    Ok(()) => format!("the Windows Firewall rule \"{rule}\" allows TCP port {port}"),
                    Err(error) => format!("warning: open TCP port {port} in the firewall yourself: {error}"),
                });
            }
            out::say("the service is installed; start it with: sc.exe start lockkeeper");
            Ok(Exit::Done)
        }
        #[cfg(windows)]
        Command::Uninstall => {
            // Its program would go next, and then they could never start.
            if let Some(guarded) = super::guard::windows::standing().first() {
                out::say(&format!("disable the boot guard first: lockkeeper guard disable {}", guarded.unit));
                return Ok(Exit::Blocked);
            }
            node::service::remove(node::service::NAME).await.map_err(managed)?;
            if let Err(error) = node::firewall::remove() {
                out::say(&format!(
                    "warning: the firewall rule \"{}\" remains: {error}",
                    node::firewall::RULE
                ));
            }
            out::say("the service is removed; its settings and data are kept");
            Ok(Exit::Done)
        }
        // Started from `main`, or by a person.
        #[cfg(windows)]
        Command::Service { .. } => Ok(Exit::Usage),
        Command::Guard { config, containers, command } => {
            let exit = guarded(context, &config, &command).await?;
            let Some(data_root) = containers.filter(|_| config.exists()) else { return Ok(exit) };
            match home::settings(context, &config)? {
                Ok(settings) => {
                    crate::node::containers::enforce(&settings, &data_root, exit == Exit::Done).await
                }
                Err(exit) => Ok(exit),
            }
        }
        Command::Restart(args) => restart::run(context, args).await,
        Command::Removable(args) => removable::run(context, args).await,
        Command::DiscardReleases { store } => lockkeeper_adapters::release::discard_store(&store)
            .map(|()| Exit::Done)
            .map_err(|source| CliError::Write { path: store.into(), source }),
    }
}

/// The service manager's refusal, with the system's own words.
#[cfg(windows)]
pub(super) fn managed(error: windows_service::Error) -> CliError {
    let source = match error {
        windows_service::Error::Winapi(source) => source,
        other => std::io::Error::other(other),
    };
    CliError::Start { action: "ask the service manager", source }
}

#[cfg(windows)]
impl Args {
    pub fn is_service(&self) -> bool {
        matches!(self.command, Command::Service { .. })
    }

    /// Serves until Windows ends it.
    pub fn serve(self) -> std::process::ExitCode {
        let Command::Service { config, guard, idle } = self.command else { return Exit::Usage.into() };
        let role = match (guard, idle) {
            (true, _) => node::service::ServiceRole::Guard,
            (_, true) => node::service::ServiceRole::Idle,
            _ => node::service::ServiceRole::Agent,
        };
        match node::service::run(role, config) {
            Ok(()) => Exit::Done.into(),
            Err(error) => {
                out::say(&format!("only the service manager starts this: {error}"));
                Exit::Usage.into()
            }
        }
    }
}

async fn guarded(context: &Context, config: &Path, command: &[OsString]) -> Result<Exit, CliError> {
    let unit = guarded_unit().filter(|_| command.is_empty());
    if let Some(unit) = &unit {
        match Systemd::default().wait_for_turn(unit).await {
            Turn::Decide => {}
            Turn::Running => return Ok(Exit::Done),
            Turn::Later => return Ok(Exit::Blocked),
        }
    }
    let tell = |text: &str| {
        #[cfg(unix)]
        if unit.as_ref().is_some_and(|unit| Systemd::default().log_for(unit, text)) {
            return;
        }
        out::say(text);
    };
    let look = if lockkeeper_adapters::spawn::is_in_sandbox() {
        Look::nobody("this is the sandbox of a trial".to_owned())
    } else if config.exists() {
        match home::settings(context, config)? {
            Ok(settings) => look(&settings).await,
            // Where the data is, and so what is known, cannot be told.
            Err(exit) => {
                let file = config.display();
                tell(&format!(
                    "the application is not started: {file} has errors; `lockkeeper agent guard` lists them"
                ));
                return Ok(exit);
            }
        }
    } else {
        Look::nobody(format!("{} does not exist", config.display()))
    };
    let verdict = guard(look.seen);
    let mut details = look.details.clone();
    if verdict.starts() {
        details.extend(look.keep(verdict));
    }
    say(verdict, &details, command.is_empty(), tell);
    match command.split_first() {
        _ if !verdict.starts() => Ok(Exit::Blocked),
        None => Ok(Exit::Done),
        // The process becomes the application, so that its supervisor sees no other one in between.
        Some((program, arguments)) => become_program(program, arguments)
            .map_err(|source| CliError::Start { action: "start the application", source }),
    }
}

#[cfg(unix)]
fn become_program(program: &OsString, arguments: &[OsString]) -> std::io::Result<Exit> {
    use std::os::unix::process::CommandExt as _;
    Err(std::process::Command::new(program).args(arguments).exec())
}

/// A process of Windows stays what it is, so this one waits and ends as the application did.
#[cfg(windows)]
fn become_program(program: &OsString, arguments: &[OsString]) -> std::io::Result<Exit> {
    let ended = std::process::Command::new(program).args(arguments).status()?;
    std::process::exit(ended.code().unwrap_or(1));
}

/// On stderr or in the journal: the application's own output stays its own.
fn say(verdict: GuardVerdict, details: &[String], only_asked: bool, tell: impl Fn(&str)) {
    let reason = verdict.reason();
    let details: String = details.iter().map(|line| format!("\n  {line}")).collect();
    let (code, text) = (reason.code(), reason.text());
    match verdict {
        // Every start of a healthy member would say the same.
        GuardVerdict::Allow(Reason::Committed) if !only_asked => {}
        GuardVerdict::Allow(_) => tell(&format!("note[{code}] the application may start: {text}{details}")),
        GuardVerdict::Warn(_) => {
            tell(&format!("warning[{code}] the application may start, but check this: {text}{details}"))
        }
        GuardVerdict::Refuse(Reason::Identity) => tell(&format!(
            "refused[{code}] the application is not started: {text}{details}\n\
             what to do:  lockkeeper explain {code}"
        )),
        GuardVerdict::Refuse(_) => tell(&format!(
            "refused[{code}] the application is not started: {text}{details}\nwhat to do:  lockkeeper explain \
             {code}\nemergency:   lockkeeper emergency show\n             lockkeeper emergency guard-open \
             --reason …   start it on this host anyway"
        )),
    }
}
