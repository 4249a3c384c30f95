//! Makes a migration command run as the application does: on the new release, as its unit's user or in its container, and with
//! the temporary login in its configuration.

use super::{
    trial::UnpackedImage,
    unit::{self, Context},
};
use crate::{
    HostCode,
    exec::Job,
    release::{Migration, MigrationFiles, Task},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    container::ContainerRun,
    login::Substitute,
    plan::{Targets, trial::WrittenFiles},
    step::{
        action::{CredentialDelivery, UpgradeDatabase},
        release::ReleaseKind,
    },
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// Where a migration runs.
pub(super) struct Place<'a> {
    pub program: &'a Path,
    pub targets: &'a Targets,
    /// See [`Migration::scratch`].
    pub scratch: PathBuf,
    /// See [`Migration::saves`].
    pub saves: Option<(MigrationFiles, WrittenFiles)>,
    /// In a trial, what stands in for the container.
    pub image: Option<&'a UnpackedImage>,
}

/// The container that a unit runs, and the variables that it gives it.
pub(super) fn container(unit: &Context) -> Result<(ContainerRun, BTreeMap<String, String>), String> {
    let run =
        ContainerRun::parse(&unit.start).ok_or("the unit's ExecStart is not podman run or docker run")?;
    let files = run.values("--env-file").map(|file| {
        std::fs::read_to_string(Path::new(&unit.dir).join(file)).map_err(|error| format!("{file}: {error}"))
    });
    let files = files.collect::<Result<Vec<_>, _>>()?;
    let lines =
        files.iter().flat_map(|text| text.lines()).map(str::trim_start).filter(|line| !line.starts_with('#'));
    let variables = lines
        .chain(run.values("--env"))
        .filter_map(|line| line.split_once('=').or_else(|| Some((line, unit.env.get(line)?))));
    let variables = variables.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
    Ok((run, variables))
}

impl Place<'_> {
    /// `job` is the command as the plan has it.
    pub(super) async fn prepared(&self, step: &UpgradeDatabase, job: Job) -> Result<Job, Failure> {
        self.wrapped(step, job).await.map_err(|why| HostCode::CommandNotStarted.failure(why))
    }

    async fn wrapped(&self, step: &UpgradeDatabase, mut job: Job) -> Result<Job, String> {
        let (unit, user, files) = match &step.credential {
            CredentialDelivery::Application { unit, user, files, .. } => {
                (unit.as_str(), user.as_str(), files.clone())
            }
            _ if step.installs.is_none() => return Ok(job),
            _ => ("", "", Vec::new()),
        };
        let database =
            self.targets.databases.get(&step.database).map(|spec| spec.name.clone()).unwrap_or_default();
        let mut given = Migration::LOGIN.map(|name| job.env.remove(name).unwrap_or_default());
        if self.targets.databases.get(&step.database).is_none_or(|spec| spec.access.poolers.is_empty()) {
            given[2].clear();
        }
        let login =
            Substitute { database: &database, user: &given[0], password: &given[1], server: &given[2] };
        if std::mem::take(&mut job.shell) {
            job.argv.insert(1, "sh".to_owned());
            job.argv.splice(..0, ["/bin/sh", "-c"].map(str::to_owned));
        }
        let mut installs = step.installs.clone();
        match step.installs.as_deref().map(|release| (&release.kind, &release.version)) {
            Some((ReleaseKind::Image(image), version)) if !unit.is_empty() => {
                if image.engine == "docker" && !files.is_empty() {
                    return Err(
                        "docker's daemon would mount the original of upgrade.files; use upgrade.environment"
                            .to_owned(),
                    );
                }
                let context = unit::context(unit, "").await?;
                let (run, variables) = container(&context)?;
                job.env = login.in_environment(&variables).into_iter().chain(job.env).collect();
                if let Some(unpacked) = self.image {
                    (job, installs) = (unpacked.job(&context, user, job).await?, None);
                } else {
                    let mut argv = run.once(&job.env.keys().map(String::as_str).collect::<Vec<_>>());
                    let chosen = [("user", user), ("workdir", &job.dir)]
                        .into_iter()
                        .filter(|(_, value)| !value.is_empty());
                    argv.extend(
                        chosen
                            .map(|(option, value)| format!("--{option}={value}"))
                            .chain([format!("{}:{version}", image.name)]),
                    );
                    job.argv.splice(..0, argv);
                    (job.env, job.dir) = (context.env.into_iter().chain(job.env).collect(), context.dir);
                }
            }
            kind => {
                let context = unit::context(unit, user).await?;
                let changed = login.in_environment(&context.env);
                job.env = context.env.into_iter().chain(changed).chain(job.env).collect();
                job.argv.splice(..0, context.as_user);
                if job.dir.is_empty() {
                    job.dir = context.dir;
                }
                if let Some((ReleaseKind::Deb(_) | ReleaseKind::Rpm(_), _)) = kind {
                    // The command may be a package's script.
                    job.env.insert("SYSTEMD_OFFLINE".to_owned(), "1".to_owned());
                }
            }
        }
        if installs.is_none() && files.is_empty() {
            return Ok(job);
        }
        job.env.extend(Migration::LOGIN.map(str::to_owned).into_iter().zip(given));
        let scratch = self.scratch.display().to_string();
        let task = Task::Migrate(Box::new(Migration {
            installs,
            saves: self.saves.clone(),
            files,
            database,
            scratch,
            argv: job.argv,
            dir: job.dir,
        }));
        Ok(Job { argv: task.argv(self.program), dir: String::new(), ..job })
    }
}
