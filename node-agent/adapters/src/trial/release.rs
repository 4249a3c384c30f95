//! Brings the new release into a trial's sandbox.

use super::{
    changes::Layers,
    open,
    run::{Outcome, Run, append},
};
use crate::{
    HostCode, compose,
    exec::direct,
    files::{blocking, on_files, tree::release_hash},
    migration::image::{self, UnpackedImage},
    release::{
        self, Held, Installation, Task,
        directories::{carry, site_files, stage},
        steps::site_files::Findings,
    },
    sandbox::Apart,
    service::container::Container,
    spawn::transcript,
};
use lockkeeper_core::{
    compose::Project,
    document::is_host,
    login,
    plan::{
        action::{CredentialDelivery, OnAgentLoss, StageRelease},
        trial::TrialVerdict,
    },
    step::release::{Release, ReleaseKind},
    tree::name::listed,
};
use std::path::{Path, PathBuf};

impl Run<'_> {
    /// Gives the sandbox the new release, with the site's files as the rollout would give them to it.
    pub(super) async fn stage(&self, sandbox: &mut Apart) -> Outcome<()> {
        self.stage_release(sandbox).await?;
        let Some(switch) = &mut sandbox.shares_data else { return Ok(()) };
        let placed = StageRelease {
            source: String::new(),
            directory: switch.directory.clone(),
            version: switch.version.clone(),
            tree: String::new(),
            own: Vec::new(),
            release: None,
            assembly: None,
        };
        let (step, asked) = (self.order.release.clone().unwrap_or(placed), switch.clone());
        let found = on_files(move || site_files::preview(&step, &asked)).await.map_err(open)?;
        switch.data.extend(carry::linkable(&found.paths));
        sandbox.deleted =
            carry::linkable(&found.deleted).map(|path| Path::new(&switch.directory).join(path)).collect();
        Ok(())
    }

    /// Stages the release, unless the operator has.
    async fn stage_release(&self, sandbox: &mut Apart) -> Outcome<()> {
        let Some(step) = self.order.release.clone() else { return Ok(()) };
        match &step.release {
            Some(new) => self.fetch(new, sandbox).await?,
            // An assembly is built in its place, where the rollout finds it.
            None if step.assembly.is_some() => {
                self.build(StageRelease { tree: String::new(), ..step.clone() }).await?
            }
            None => return self.copy_directory(step, sandbox).await,
        }
        let conflicts = blocking(move || Ok(Findings::of(&step, None).notes())).await.map_err(open)?;
        self.report(|report| report.notes.extend(conflicts));
        Ok(())
    }

    /// A directory that the rollout will copy is copied beside now, and only the sandbox sees it in its place.
    async fn copy_directory(&self, step: StageRelease, sandbox: &mut Apart) -> Outcome<()> {
        let (at, beside) = (PathBuf::from(&step.directory), self.tries.place.join("release"));
        if stage::content(&step) == at {
            return Ok(());
        }
        self.build(StageRelease { directory: beside.display().to_string(), ..step }).await?;
        sandbox.seen_at.push((beside, at));
        Ok(())
    }

    /// Stages a directory, and reports its hash.
    async fn build(&self, step: StageRelease) -> Outcome<()> {
        let staged =
            move || stage::stage(&step).and_then(|()| release_hash(Path::new(&step.directory), &step.own));
        let hash = blocking(staged).await.map_err(open)?;
        self.report(|report| report.release = hash);
        Ok(())
    }

    /// Stages a release of another kind as the rollout would, which then finds it there.
    async fn fetch(&self, new: &Release, sandbox: &mut Apart) -> Outcome<()> {
        let mut job = Task::Stage(Box::new(new.clone()), String::new()).job(&self.tries.program);
        let result = if matches!(new.kind, ReleaseKind::InPlace(_)) {
            // The install command may download, but of the host's files it changes only its copy.
            let (release, dir) = (new.clone(), self.directory("staging", "staging")?);
            on_files(move || Held::lock(&release).map(drop)).await.map_err(open)?;
            let store = (PathBuf::from(&new.store), PathBuf::from(&new.store));
            let confined = Apart {
                online: true,
                installs: true,
                seen_at: vec![store],
                layers: Some(self.layers()),
                ..Apart::default()
            };
            job.on_agent_loss = OnAgentLoss::Kill;
            confined.run(&self.tries.program, &dir.path, &job).await.map_err(open)?
        } else {
            let result = direct::run(&job).await.map_err(open)?;
            let output = transcript::masked(format!("{}{}", result.stdout, result.stderr).as_bytes());
            append(&self.tries.output(), &format!("== staging\n{output}\n"));
            result
        };
        result.check_exit("staging", &[]).map_err(|failure| {
            (
                TrialVerdict::Failed,
                HostCode::NotStaged.failure(transcript::masked(failure.message().as_bytes())),
            )
        })?;
        self.report(|report| {
            report.release = release::digest(new).unwrap_or_default();
            report.notes.extend(release::notes_in(&result.stdout));
        });
        match &new.kind {
            ReleaseKind::InPlace(spec) => {
                let (release, spec, layers) = (new.clone(), spec.clone(), self.layers());
                let (outside, shown) = on_files(move || {
                    let release = Held::open(&release);
                    let (installation, outside) =
                        (Installation { release: &release, spec: &spec }, Layers::read(&layers).installed());
                    if outside.is_empty() {
                        installation.accept_trial_build()?;
                    }
                    // A switch in the sandbox would copy every file that it renames.
                    Ok((
                        outside,
                        if Path::new(&spec.path).is_dir() { installation.as_switched()? } else { Vec::new() },
                    ))
                })
                .await
                .map_err(open)?;
                sandbox.copies.extend(shown);
                if !outside.is_empty() {
                    let note = format!(
                        "in the upgrade, the install command will also write these paths, which no rollback restores: {}",
                        listed(&outside)
                    );
                    self.report(|report| report.notes.push(note));
                }
            }
            ReleaseKind::Image(spec) => {
                let unpacked =
                    UnpackedImage::unpack(spec, &new.version, self.tries.place.join("image")).await;
                let mut unpacked = unpacked.map_err(|why| open(HostCode::NotApart.failure(why)))?;
                if let Some(project) = &spec.compose {
                    let container = self.composed(new, project, sandbox).await;
                    unpacked.composed = Some(container.map_err(|why| open(HostCode::NotApart.failure(why)))?);
                }
                sandbox
                    .seen_at
                    .push((self.image.get_or_init(|| unpacked).directory.clone(), image::ROOT.into()));
                self.report(|report| {
                    report.notes.push(format!(
                        "the image ran without {}, so its network and limits were not tested",
                        spec.engine
                    ))
                });
            }
            ReleaseKind::Deb(_) | ReleaseKind::Rpm(_) => {}
        }
        Ok(())
    }

    /// The container that the project would make. The name by which that reaches the database is made to lead to the copy.
    async fn composed(
        &self,
        new: &Release,
        project: &Project,
        sandbox: &mut Apart,
    ) -> Result<Container, String> {
        let (config, present) =
            tokio::try_join!(release::future_config(new, project), compose::main_container(project))?;
        let container = Container::of_service(config.service(project.main())?, &present);
        let name = self.order.targets.databases.get(self.database).map(|spec| &spec.name);
        let variables =
            String::from_iter(container.variables.iter().map(|(name, value)| format!("{name}={value}\n")));
        let files = self.order.upgrades.iter().flat_map(|step| match &step.credential {
            CredentialDelivery::Application { files, .. } => files.as_slice(),
            _ => &[],
        });
        let texts = files.filter_map(|file| crate::trusted::read_to_string(file).ok()).chain([variables]);
        for login in texts
            .flat_map(|text| login::find(&text))
            .filter(|login| login.database.is_empty() || Some(&login.database) == name)
        {
            let (host, port) = login.server();
            if is_host(host) {
                // Without a port of its own, a login has that of the copy's server.
                sandbox.hosts.push(host.to_owned());
                sandbox.servers.extend(login.has_port().then(|| (host.to_owned(), port)));
            }
        }
        Ok(container)
    }

    /// Switches to the new release before the migration would, so that what the migration writes can be told apart.
    pub(super) async fn install(&self, sandbox: &Apart) -> Outcome<()> {
        match self.order.release.as_ref().and_then(|stage| stage.release.as_deref()) {
            Some(new) if self.image.get().is_none() => self.switch(sandbox, new).await,
            _ => Ok(()),
        }
    }

    async fn switch(&self, sandbox: &Apart, release: &Release) -> Outcome<()> {
        let title = format!("the switch from {} to {}", release.replaces, release.version);
        let (dir, mut job) = (
            self.directory("install", &title)?,
            Task::Switch(Box::new(release.clone())).job(&self.tries.program),
        );
        job.on_agent_loss = OnAgentLoss::Kill;
        let result =
            self.run(Apart { installs: true, ..sandbox.clone() }, &dir, &job).await?.without_output();
        self.with_verdict(
            &dir,
            result
                .check_exit(&title, &[])
                .map_err(|failure| HostCode::NotInstalled.failure(failure.message())),
        )
    }

    /// Paths that only the new release uses, or that the sandbox makes for itself. A rollback need not put them back.
    pub(super) fn not_the_sites(&self, sandbox: &Apart) -> Vec<PathBuf> {
        let setup = &self.order.setup;
        let new = setup
            .copies
            .iter()
            .map(|(_, to)| to)
            .chain(setup.directory.iter().flat_map(|switch| [&switch.link, &switch.directory]));
        let sockets = sandbox.sockets.iter().cloned();
        let own =
            sandbox.seen_at.iter().map(|(_, at)| at.clone()).chain(sockets).chain([self.tries.place.clone()]);
        let real = |path: &Path| Some(path.parent()?.canonicalize().ok()?.join(path.file_name()?));
        new.map(PathBuf::from).chain(own).map(|path| real(&path).unwrap_or(path)).collect()
    }
}
