//! Makes a migration command run as the application does: on the new release, with its unit's settings or in its container, and
//! with the temporary login in its configuration.

mod fingerprint;
pub(crate) mod image;
pub(crate) mod login_file;
pub(crate) mod one_off;
pub(crate) mod pooler;
mod rows;
mod schema_check;
pub(crate) mod steps;
mod together;
mod watch;

use crate::{
    HostCode,
    exec::{
        Job,
        account::{RunAs, of_service},
        direct,
        launch::{Command, Launch, Login, like_service::lend},
    },
    release::{Migration, Saves, Task},
    service::container::Container,
    systemd::service::Service,
};
use image::UnpackedImage;
use lockkeeper_agent::host::{Failure, Proof};
use lockkeeper_core::{
    compose::{FIRST_START, Project},
    observe::APPLICATION,
    plan::Targets,
    step::{
        action::{CommandSpec, CredentialDelivery, UpgradeDatabase},
        release::{Image, Release, ReleaseKind},
    },
    time::Millis,
    version::Version,
};
use std::path::{Path, PathBuf};
use steps::write_credential;

/// Where a migration runs.
pub(crate) struct Place<'a> {
    pub program: &'a Path,
    pub targets: &'a Targets,
    /// The file for its login, which only root reads and which is removed after it.
    pub credential: PathBuf,
    /// See [`Migration::saves`].
    pub saves: Option<Saves>,
    /// In a trial, what stands in for the container.
    pub image: Option<&'a UnpackedImage>,
}

/// Has systemd start an empty command with the settings of each service, as it would a migration. A trial does without systemd, and
/// so cannot show that a policy such as SELinux's forbids it.
pub(crate) async fn try_launches(units: &[String]) -> Vec<Proof> {
    let mut proofs = Vec::new();
    for unit in units {
        let empty = CommandSpec::plain(vec!["/bin/true".to_owned()], Millis::from_secs(30));
        let job = Job::of_site(&CommandSpec { unit: unit.clone(), ..empty }, Vec::new());
        let what = format!("an empty command with the settings of {unit}");
        let ended = direct::run(&job).await.and_then(|result| result.check_exit(&what, &[]));
        let seen = ended.map(|()| format!("{what} has run"));
        let seen = seen.map_err(|failure| HostCode::CommandNotStarted.failure(failure.message()));
        proofs.push(crate::steps::proof(APPLICATION, "start a migration", seen));
    }
    proofs
}

impl Place<'_> {
    /// `job` is the command as the plan has it.
    pub(crate) async fn prepared(&self, step: &UpgradeDatabase, job: Job) -> Result<Job, Failure> {
        self.wrapped(step, job).await.map_err(|why| HostCode::CommandNotStarted.failure(why))
    }

    async fn wrapped(&self, step: &UpgradeDatabase, mut job: Job) -> Result<Job, String> {
        let (unit, user, files) = match &step.credential {
            CredentialDelivery::Application { unit, user, files, .. } => {
                (unit.as_str(), user.as_str(), files.clone())
            }
            _ => ("", "", Vec::new()),
        };
        let unit = if step.command.unit.is_empty() { unit } else { &step.command.unit };
        let user = if user.is_empty() { &step.command.user } else { user };
        if let Some(task) = Task::of_migration(step) {
            job.argv = task.argv(self.program);
        }
        let login = self.login(step, &mut job);
        let mut launch = Launch { command: Command::of(&job), files, ..Launch::default() };
        launch.command.login =
            matches!(step.credential, CredentialDelivery::Application { .. }).then_some(login);
        launch.command.tracer =
            self.saves.as_ref().and_then(|saves| Some(saves.watch.as_ref()?.token.clone()));
        let mut installs = step.installs.clone();
        if let Some(ReleaseKind::Deb(_) | ReleaseKind::Rpm(_)) =
            installs.as_deref().map(|release| &release.kind)
        {
            // The command may be a package's script.
            launch.command.env.insert("SYSTEMD_OFFLINE".to_owned(), "1".to_owned());
            job.env.insert("SYSTEMD_OFFLINE".to_owned(), "1".to_owned());
        }
        if let Some(project) = step.installs.as_deref().and_then(|release| release.project()) {
            job = self.in_project(launch, project, user, job).await?;
            return Ok(self.after_switch(installs.filter(|_| self.image.is_none()), job));
        }
        if !unit.is_empty() {
            let mut service = Service::read(unit).await.map_err(|failure| failure.message())?;
            match step.installs.as_deref().map(|release| (&release.kind, &release.version)) {
                Some((ReleaseKind::Image(image), version)) => {
                    installs = installs.filter(|_| self.image.is_none());
                    self.in_container(&mut launch, service, user, (image, version), &mut job).await?;
                }
                _ => {
                    let notes = lend(&mut service, user).map_err(|error| error.to_string())?;
                    launch.notes = notes.into_iter().map(|note| note + "; use upgrade.environment").collect();
                    launch.service = Some(service);
                }
            }
        }
        launch.handed = matches!(step.credential, CredentialDelivery::FileTemplate { .. })
            .then(|| self.credential.display().to_string());
        if unit.is_empty() {
            let service = of_service().await;
            launch.run_as = RunAs::of(user, true).in_service(&step.command.argv, service.as_ref());
            launch.service_account = service.map(|service| service.identity);
        }
        if unit.is_empty() && launch.files.is_empty() && installs.is_none() && self.saves.is_none() {
            (job.run_as, job.handed) = (launch.run_as, launch.handed);
        } else {
            job = launch.job(self.program, job)?;
        }
        Ok(self.after_switch(installs, job))
    }

    fn after_switch(&self, installs: Option<Box<Release>>, job: Job) -> Job {
        if installs.is_none() && self.saves.is_none() {
            return job;
        }
        let Command { argv, dir, .. } = Command::of(&job);
        let task = Task::Migrate(Box::new(Migration { installs, saves: self.saves.clone(), argv, dir }));
        Job { argv: task.argv(self.program), dir: String::new(), shell: false, ..job }
    }

    /// The job that runs the launch's command as the project's first service.
    async fn in_project(
        &self,
        mut launch: Launch,
        project: &Project,
        user: &str,
        mut job: Job,
    ) -> Result<Job, String> {
        launch.command.argv.retain(|word| word != FIRST_START || job.argv.len() > 1);
        match self.image.and_then(|image| Some((image, image.composed.as_ref()?))) {
            Some((image, container)) => {
                launch.command = self.in_unpacked(image, container, user, launch.command, &mut job).await?;
                launch.job(self.program, job)
            }
            None => one_off::OneOff::new(project, launch, user, self.credential.clone(), &job)
                .job(self.program, job),
        }
    }

    async fn in_unpacked(
        &self,
        image: &UnpackedImage,
        container: &Container,
        user: &str,
        command: Command,
        job: &mut Job,
    ) -> Result<Command, String> {
        let login = command.login.clone();
        Ok(Command { login, ..image.command(container, user, command, self.program, &mut job.until).await? })
    }

    /// Takes it out of the job's variables.
    fn login(&self, step: &UpgradeDatabase, job: &mut Job) -> Login {
        let spec = self.targets.databases.get(&step.database);
        let [user, password, server] = Login::VARIABLES.map(|name| job.env.remove(name).unwrap_or_default());
        let is_pooled = spec.is_some_and(|spec| !spec.access.poolers.is_empty());
        let database = spec.map(|spec| spec.name.clone()).unwrap_or_default();
        let instead_of_socket = server.clone();
        let others =
            self.targets.migrated_with(&step.database).filter_map(|other| self.targets.databases.get(other));
        Login {
            database,
            others: others.map(|spec| spec.name.clone()).collect(),
            user,
            password,
            server: if is_pooled { server } else { String::new() },
            instead_of_socket,
        }
    }

    /// Turns the launch's command into that of the engine, or of what stands in for it.
    async fn in_container(
        &self,
        launch: &mut Launch,
        service: Service,
        user: &str,
        (image, version): (&Image, &Version),
        job: &mut Job,
    ) -> Result<(), String> {
        if image.engine == "docker" && !launch.files.is_empty() {
            return Err("docker's daemon would mount the original of upgrade.files; use upgrade.environment"
                .to_owned());
        }
        let (container, command) = (Container::of(&service)?, launch.command.clone());
        if let Some(unpacked) = self.image {
            launch.command = self.in_unpacked(unpacked, &container, user, command, job).await?;
            return Ok(());
        }
        // The container chooses these names, so they must not become variables of the engine, which is root.
        let mut login =
            command.login.clone().unwrap_or_default().substitute().in_environment(&container.variables);
        login.retain(|name, _| !command.env.contains_key(name));
        let lines: String = login.iter().map(|(name, value)| format!("{name}={value}\n")).collect();
        write_credential(&self.credential, lines.as_bytes()).map_err(|failure| failure.message())?;
        let passed: Vec<&str> = login.keys().chain(command.env.keys()).map(String::as_str).collect();
        let mut argv = container.run.once(&passed, &self.credential.to_string_lossy());
        argv.extend(command.env.keys().map(|name| format!("--env={name}")));
        let chosen =
            [("user", user), ("workdir", &command.dir)].into_iter().filter(|(_, value)| !value.is_empty());
        argv.extend(chosen.map(|(option, value)| format!("--{option}={value}")));
        argv.push(format!("{}:{version}", image.name));
        launch.command = Command { argv: [argv, command.argv].concat(), dir: String::new(), ..command };
        (launch.service, launch.stays_here) = (Some(service), true);
        Ok(())
    }
}

#[cfg(test)]
#[cfg(target_os = "linux")]
mod tests;
