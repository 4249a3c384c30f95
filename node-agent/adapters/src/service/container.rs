//! The container that a unit runs.

use crate::{
    systemd::{environment::Environment, service::Service},
    trusted,
};
use lockkeeper_core::container::ContainerRun;
use std::path::{Path, PathBuf};

/// See the module.
pub(crate) struct Container {
    pub run: ContainerRun,
    /// Those that the unit gives it.
    pub variables: Environment,
    /// The unit's working directory.
    pub dir: PathBuf,
}

impl Container {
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
