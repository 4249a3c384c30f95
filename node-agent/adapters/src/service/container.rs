//! The container that a unit or a Compose project runs.

use crate::{
    compose::config,
    systemd::{environment::Environment, service::Service},
    trusted,
};
use lockkeeper_core::{compose, container::ContainerRun};
use std::path::{Path, PathBuf};

#[derive(Clone)]
pub(crate) struct Container {
    pub run: ContainerRun,
    /// Those that the unit gives it.
    pub variables: Environment,
    /// The unit's working directory.
    pub dir: PathBuf,
}

impl Container {
    /// The one that Compose would make of `service`, with the volumes and ports that its `present` container has.
    pub(crate) fn of_service(service: &config::Service, present: &compose::Container) -> Self {
        let entrypoint = service.entrypoint.as_ref().map(|words| serde_json::json!(words).to_string());
        let mut options = vec![("--user", service.user.clone()), ("--workdir", service.working_dir.clone())];
        options.extend(entrypoint.map(|words| ("--entrypoint", words)));
        options.extend(
            present.mounts.iter().map(|mount| ("--volume", format!("{}:{}", mount.source, mount.target))),
        );
        options.extend(
            present.published.iter().map(|(_, outer, inner)| ("--publish", format!("{outer}:{inner}"))),
        );
        let run =
            ContainerRun::of(service.image.clone(), options, service.command.clone().unwrap_or_default());
        Self { run, variables: service.variables(), dir: PathBuf::from("/") }
    }

    pub(crate) fn of(service: &Service) -> Result<Self, String> {
        let of_unit = service.environment(Environment::new()).map_err(|error| error.to_string())?;
        let start = service.start.last().ok_or_else(|| {
            format!("{} {}", service.name(), service.not_started_because().unwrap_or_default())
        })?;
        let run = ContainerRun::parse(&start.filled(&of_unit))
            .ok_or("the unit's ExecStart is not podman run or docker run")?;
        let dir = Path::new("/").join(service.working_directory().trim_start_matches('-'));
        let files = run
            .values("--env-file")
            .map(|file| trusted::read_to_string(dir.join(file)).map_err(|error| format!("{file}: {error}")));
        let files = files.collect::<Result<Vec<_>, _>>()?;
        let lines = files
            .iter()
            .flat_map(|text| text.lines())
            .map(str::trim_start)
            .filter(|line| !line.starts_with('#'));
        let variables = lines
            .chain(run.values("--env"))
            .filter_map(|line| line.split_once('=').or_else(|| Some((line, of_unit.get(line)?))));
        let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        Ok(Self { run, variables, dir })
    }
}
