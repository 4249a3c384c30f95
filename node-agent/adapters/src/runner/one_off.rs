//! `--one-off`: runs the migration of a Compose project, and removes its container however that ends.

use crate::{
    compose::{self, config::Config, docker, services::remove_migration},
    exec::launch::order,
    migration::{one_off::OneOff, steps::write_credential},
    spawn::command,
};
use lockkeeper_core::{compose::Container, time::Millis};
use lockkeeper_platform::signal::{SignalKind, signal};
use serde_json::{Value, json};
use std::{
    io,
    path::Path,
    process::{ExitCode, Stdio},
    time::Duration,
};
use tokio::{io::AsyncReadExt as _, process::Command};

/// For the daemon's word of a signal to arrive, after the container has ended.
const EVENT_WITHIN: Duration = Duration::from_millis(50);
const STOP_WITHIN: Millis = Millis::from_secs(600);

/// `--one-off`: ends as the container does.
pub(super) fn run() -> io::Result<ExitCode> {
    let once: OneOff = order()?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(once.run())
}

fn docker_command(argv: &[String]) -> io::Result<Command> {
    let mut command = Command::from(command(argv, false, &compose::environment(), "")?);
    command.kill_on_drop(true);
    Ok(command)
}

impl OneOff {
    /// `copies` are those of the files that hold the login, by their originals.
    fn differences(
        &self,
        config: &Config,
        present: &Container,
        copies: &[(String, String)],
    ) -> Result<Value, String> {
        let command = &self.launch.command;
        let own = config.service(self.project.main())?.variables();
        let mut environment = command.login.clone().unwrap_or_default().substitute().in_environment(&own);
        environment.extend(command.env.clone());
        let is_named = |volume: &str| config.volumes.values().any(|declared| declared["name"] == volume);
        let anonymous = Vec::from_iter(
            present.mounts.iter().filter(|mount| !mount.volume.is_empty() && !is_named(&mount.volume)),
        );
        let mut mounts = Vec::from_iter(
            anonymous
                .iter()
                .map(|mount| json!({ "type": "volume", "source": mount.volume, "target": mount.target })),
        );
        for (file, copy) in copies {
            let inside = |mount: &lockkeeper_core::compose::Mount| {
                Some(
                    Path::new(&mount.target)
                        .iter()
                        .chain(Path::new(file).strip_prefix(&mount.source).ok()?)
                        .collect::<std::path::PathBuf>(),
                )
            };
            let target = present
                .mounts
                .iter()
                .rev()
                .find_map(inside)
                .ok_or_else(|| format!("{file} is not mounted into the container"))?;
            mounts.push(json!({ "type": "bind", "source": copy, "target": target }));
        }
        let volumes = anonymous
            .iter()
            .map(|mount| (mount.volume.clone(), json!({ "external": true, "name": mount.volume })));
        let service = json!({
            "environment": environment,
            "volumes": mounts,
            "healthcheck": { "test": ["NONE"] },
            "pull_policy": "never",
            // Traefik finds containers by itself, and would send users to this one.
            "labels": { "traefik.enable": "false" },
        });
        Ok(json!({ "services": { self.project.main(): service }, "volumes": Value::from_iter(volumes) }))
    }

    async fn argv(&self, copies: &Path) -> Result<Vec<String>, String> {
        let copies = self.launch.copy_files(&copies.to_string_lossy()).map_err(|error| error.to_string())?;
        let (config, present) =
            tokio::try_join!(Config::of(&self.project), compose::main_container(&self.project))?;
        // Compose would take a dollar sign for a variable.
        let text = self.differences(&config, &present, &copies)?.to_string().replace('$', "$$");
        write_credential(&self.overrides, text.as_bytes()).map_err(|failure| failure.message())?;
        let (mut project, command) = (self.project.clone(), &self.launch.command);
        project.files.push(self.overrides.display().to_string());
        let mut argv = project.command([
            "run",
            "--no-deps",
            "-T",
            "--interactive=false",
            "--name",
            &project.migration_container(),
        ]);
        argv.extend(self.publishes.then(|| "--service-ports".to_owned()));
        let chosen = [("user", &self.user), ("workdir", &command.dir)]
            .into_iter()
            .filter(|(_, value)| !value.is_empty());
        argv.extend(chosen.map(|(option, value)| format!("--{option}={value}")));
        argv.push(project.main().to_owned());
        Ok([argv, command.argv.clone()].concat())
    }

    async fn remove(&self) -> Result<(), String> {
        remove_migration(&self.project, &compose::containers(&self.project.name).await?).await
    }

    async fn run(&self) -> io::Result<ExitCode> {
        let (name, mut terminate) = (self.project.migration_container(), signal(SignalKind::terminate())?);
        let copies = tempfile::tempdir_in(self.overrides.parent().unwrap_or(Path::new("/")))?;
        let (argv, ()) =
            tokio::try_join!(self.argv(copies.path()), self.remove()).map_err(io::Error::other)?;
        // A program may exit with 0 when it is told to stop, as by a daemon that restarts. This prints or ends then.
        let since = format!("--since={:.3}", Duration::from_millis(crate::clock::wall_ms()).as_secs_f64());
        let events =
            ["docker", "events", &since, &format!("--filter=container={name}"), "--filter=event=kill"]
                .map(str::to_owned);
        let mut watcher = docker_command(&events)?.stdout(Stdio::piped()).stderr(Stdio::null()).spawn()?;
        let mut signals = watcher.stdout.take().ok_or(io::ErrorKind::BrokenPipe)?;
        let mut migration = docker_command(&argv)?.spawn()?;
        let ended = tokio::select! {
            biased;
            _ = terminate.recv() => {
                let _removed_anyway = docker(["stop", &name]).within(STOP_WITHIN).printed().await;
                Ok(ExitCode::FAILURE)
            }
            status = migration.wait() => match status?.code().and_then(|code| u8::try_from(code).ok()) {
                Some(0) if tokio::time::timeout(EVENT_WITHIN, signals.read_u8()).await.is_ok() => {
                    Err(io::Error::other("the migration's container was stopped from outside, or Docker's daemon has restarted"))
                }
                code => Ok(code.map_or(ExitCode::FAILURE, ExitCode::from)),
            },
        };
        // Without a daemon, the next stop, switch or start of the service does it.
        let _left = self.remove().await;
        ended
    }
}
