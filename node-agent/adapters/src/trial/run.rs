//! What runs in the sandbox once the copy is there: the migration, the new release, then the old one. Each command finds the files that those
//! before it have written.

use super::{Tries, changes::Layers, open, written};
use crate::{
    HostCode, clock,
    exec::Job,
    files::blocking,
    migration::{
        Place,
        image::UnpackedImage,
        steps::{add_login, credential_name, tool_job},
    },
    sandbox::{Apart, HIDDEN},
    spawn::{End, RunResult, transcript},
    steps::run::what,
    template::Values,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    ids::{DatabaseName, MemberName},
    plan::{
        action::{OnAgentLoss, Probe, Until, UpgradeDatabase},
        trial::{SchemaChange, StartState, TrialOrder, TrialPart, TrialReport, TrialVerdict, WrittenFiles},
    },
    step::endpoint,
};
use lockkeeper_database::{
    Arrivals, TrialCopy,
    lockout::schema_state::{SchemaState, same, schema_state},
    shared::durable::make_private_dir,
};
use lockkeeper_platform::fs::OpenOptionsExt as _;
use std::{
    fs,
    io::Write as _,
    path::{Path, PathBuf},
};

/// Where golang-migrate and Flyway remember a failed migration.
const FAILURE_MARKS: [(&str, &str); 2] =
    [("schema_migrations", "dirty"), ("flyway_schema_history", "not success")];

/// Between the first process ids of two commands. Thirty times this is below the lowest limit that kernels have.
const PIDS_APART: u32 = 1000;

pub(super) type Outcome<T> = Result<T, (TrialVerdict, Failure)>;

pub(super) struct Run<'a> {
    pub tries: &'a Tries,
    pub order: &'a TrialOrder,
    pub database: &'a DatabaseName,
    pub copy: &'a dyn TrialCopy,
    /// The further databases of the same migration.
    pub others: Vec<Run<'a>>,
    /// The files of the new image, once they are unpacked.
    pub image: std::sync::OnceLock<UnpackedImage>,
}

/// The directory of one command. Its output is kept when this is dropped, also by a trial that is broken off.
pub(super) struct CommandDir {
    pub path: PathBuf,
    title: String,
    kept: PathBuf,
}

impl CommandDir {
    fn read(&self, file: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path.join(file)).unwrap_or_default()).into_owned()
    }

    fn lines(&self, file: &str) -> Vec<String> {
        self.read(file).lines().map(str::to_owned).collect()
    }
}

impl Drop for CommandDir {
    fn drop(&mut self) {
        append(&self.kept, &format!("== {}\n{}\n", self.title, self.read(transcript::FILE)));
    }
}

pub(super) fn append(file: &Path, text: &str) {
    if let Err(error) = fs::File::options()
        .create(true)
        .append(true)
        .mode(0o600)
        .open(file)
        .and_then(|mut file| file.write_all(text.as_bytes()))
    {
        tracing::warn!(%error, "cannot save the output of a trial");
    }
}

impl Run<'_> {
    /// Answers what was seen of the schema.
    pub(super) async fn all(&self) -> Outcome<String> {
        for run in self.with_others() {
            run.report(|report| report.notes = run.copy.differences());
        }
        self.report(|report| report.staging = true);
        let mut sandbox = self.sandbox();
        let began = clock::boot();
        self.stage(&mut sandbox).await?;
        self.report(|report| {
            report.stage_took = self.order.release.as_ref().map(|_| clock::boot().since(began))
        });
        let mut before = Vec::new();
        for run in self.with_others() {
            let outline = run.outline().await?;
            run.report(|report| report.tables = Some(outline.len() as u64));
            before.push((run, outline, run.copy.other_marks().await.ok()));
        }
        if self.order.setup.local {
            self.copy.admit_application();
        }
        let rehearsal = self.prepare_rollback().await;
        let (began, mut told) = (clock::boot(), Vec::new());
        self.install(&sandbox).await?;
        self.report(|report| report.staging = false);
        let layers = self.layers();
        let installed = blocking(move || Ok(Layers::read(&layers))).await.map_err(open)?;
        for step in self.upgrades() {
            told.push(self.migrate(&sandbox, step).await?);
        }
        if let Some(trial) = self.tries.known().get_mut(self.database) {
            trial.took.insert(TrialPart::UpgradeDatabase, clock::boot().since(began));
        }
        for (run, outline, other_marks) in before {
            run.compare_tables(&outline, other_marks).await?;
        }
        let layers = self.layers();
        let of_root = blocking(move || Ok(written::owned_by_root(&layers))).await.map_err(open)?;
        let (migrated, files, local) = self.written_since(installed, &sandbox).await?;
        self.report(|report| {
            (report.written, report.local_files) = (Some(files), local);
            report.notes.extend(of_root.iter().map(|file| {
                format!(
                    "the migration leaves {} owned by root, in a directory of another user",
                    file.display()
                )
            }));
        });
        // No health check follows that would show a command to have migrated some other database, or none.
        if self.order.setup.local && self.report(|report| report.changes.is_empty()) == Some(true) {
            return Err(open(HostCode::NotApart.failure("the command reported success, but no change was seen in the copy; check that it belongs to the new release and uses this database")));
        }
        self.switch_and_back(&sandbox).await?;
        let rehearsal = self.record_migration(rehearsal).await;
        let failed_workers = match &self.order.setup.start {
            Some(Ok(start)) => self.start(&sandbox, start).await?,
            Some(Err(why)) => {
                self.not_started(why);
                None
            }
            None => None,
        };
        if !self.order.setup.settings.smoke.is_empty() && self.report(|report| report.smoke) == Some(None) {
            return Err(open(
                HostCode::NotApart
                    .failure("trial.smoke could not run, because the new release was not started"),
            ));
        }
        self.accept_unchanged_schema()?;
        let workers = failed_workers.as_ref().map_or(&[][..], |failed| &failed.workers);
        let old = self.roll_back(rehearsal, (&sandbox, migrated), workers).await?;
        failed_workers.iter().try_for_each(|failed| self.assess_workers(failed, &old))?;
        Ok(told.join("; "))
    }

    pub(super) fn upgrades(&self) -> impl Iterator<Item = &UpgradeDatabase> {
        self.order.upgrades.iter().filter(|step| step.database == *self.database)
    }

    /// What the layers hold now, the site's files that differ from `before`, and those of them that are on local disks.
    pub(super) async fn written_since(
        &self,
        before: Layers,
        sandbox: &Apart,
    ) -> Outcome<(Layers, WrittenFiles, Vec<String>)> {
        let (layers, ignored) = (self.layers(), self.not_the_sites(sandbox));
        let (stage, switch) = (self.order.release.clone(), self.order.setup.directory.clone());
        let read = move || {
            let (now, scope) =
                (Layers::read(&layers), crate::release::Scope::of(stage.as_ref(), switch.as_ref(), ignored));
            let (files, local) = now.written_since(&before, &scope);
            Ok((now, files, local))
        };
        blocking(read).await.map_err(open)
    }

    /// The query for the schema's version.
    pub(super) fn schema_query<'q>(&self, query: &'q str) -> &'q str {
        let spec = self.order.targets.databases.get(self.database);
        spec.map_or(query, |spec| lockkeeper_database::shared::fingerprint::or_default(spec.engine, query))
    }

    pub(super) fn with_others(&self) -> impl Iterator<Item = &Self> {
        std::iter::once(self).chain(&self.others)
    }

    pub(super) fn report<T>(&self, change: impl FnOnce(&mut TrialReport) -> T) -> Option<T> {
        let mut known = self.tries.known();
        let report = &mut known.get_mut(self.database)?.report;
        let answer = change(report);
        report.shorten();
        Some(answer)
    }

    pub(super) fn not_started(&self, why: &str) {
        self.report(|report| report.notes.insert(0, format!("the new release was not started: {why}")));
    }

    pub(super) fn layers(&self) -> PathBuf {
        self.tries.place.join("layers")
    }

    pub(super) fn sandbox(&self) -> Apart {
        let (setup, mut servers) = (&self.order.setup, self.copy.servers());
        servers.extend(setup.settings.database_ports.iter().map(|port| ("127.0.0.1".to_owned(), *port)));
        Apart {
            servers,
            sockets: self.copy.sockets().into_iter().map(PathBuf::from).collect(),
            shares_data: setup.directory.clone(),
            copies: setup.copies.iter().map(|(from, to)| (from.into(), to.into())).collect(),
            layers: Some(self.layers()),
            switches: setup.switches.clone(),
            hosts: setup.settings.hosts.clone(),
            services: setup.settings.services.clone(),
            ..Apart::default()
        }
    }

    /// A patch release may leave the schema version as it is. That is believed only if it runs. A migration that changes tables must
    /// raise the version, unless the plan says that it may stay.
    fn accept_unchanged_schema(&self) -> Outcome<()> {
        if self.upgrades().all(|step| step.schema.by_fingerprint() || step.schema.may_stay) {
            return Ok(());
        }
        let verdict = self.report(|report| match &report.schema {
            Some((before, after)) if same(after, before) => {
                if report.changes.iter().any(SchemaChange::is_structural) {
                    let text =
                        format!("the migration changed tables, but schema.query still answers {before}");
                    return Err((TrialVerdict::Failed, HostCode::CommandFailed.failure(text)));
                }
                if report.start != Some(StartState::Healthy) {
                    let text =
                        format!("schema.query still answers {before}, and the new release was not started");
                    return Err(open(HostCode::NotApart.failure(text)));
                }
                Ok(())
            }
            _ => Ok(()),
        });
        verdict.unwrap_or(Ok(()))
    }

    pub(super) fn directory(&self, name: &str, title: &str) -> Outcome<CommandDir> {
        // A runner refuses a directory that was used before.
        let paths = (0..u32::MAX).map(|nth| self.tries.place.join(format!("{name}{nth}")));
        let path = paths.into_iter().find(|path| !path.exists()).unwrap_or_default();
        make_private_dir(&path)
            .map_err(|error| open(HostCode::Files.failure(format!("{}: {error}", path.display()))))?;
        Ok(CommandDir { path, title: format!("{}: {title}", self.database), kept: self.tries.output() })
    }

    pub(super) async fn run(&self, mut sandbox: Apart, dir: &CommandDir, job: &Job) -> Outcome<RunResult> {
        for (host, port) in
            job.until.iter().flat_map(|until| &until.probes).filter_map(Probe::address).map(endpoint)
        {
            sandbox.hosts.push(host.to_owned());
            sandbox.own_ports.push(port);
        }
        // Each command has a directory there.
        let commands = fs::read_dir(&self.tries.place).map_or(0, Iterator::count);
        sandbox.last_pid = PIDS_APART * u32::try_from(commands % 30).unwrap_or_default();
        let no_relay = |why: &str| open(HostCode::NotApart.failure(format!("the copy's relay: {why}")));
        self.offer_tls(&mut sandbox, job).map_err(|refusal| no_relay(&refusal.text))?;
        let arrivals =
            Arrivals::bind(Apart::socket(&dir.path)).map_err(|error| no_relay(&error.to_string()))?;
        tokio::select! {
            result = sandbox.run(&self.tries.program, &dir.path, job) => result.map_err(open),
            () = self.copy.relay(arrivals) => Err(no_relay("it exited")),
        }
    }

    /// Gives a command's failure its verdict.
    pub(super) fn with_verdict<T>(&self, dir: &CommandDir, result: Result<T, Failure>) -> Outcome<T> {
        let mut refused: Vec<String> =
            self.copy.refused().into_iter().chain(Apart::refusals(&dir.path)).collect();
        let failure = match result {
            Ok(passed) => {
                self.report(|report| report.refused.extend(refused));
                return Ok(passed);
            }
            Err(failure) => failure,
        };
        refused.extend(self.order.setup.omitted.iter().cloned());
        let (output, hidden) = (dir.read(transcript::FILE), dir.lines(HIDDEN));
        // It may follow from what the copy itself has refused.
        let sql_error = self.copy.last_error().filter(|_| self.copy.refused().is_none());
        Err(match self.report(|report| report.blame(&output, refused, &hidden, sql_error.as_deref())) {
            Some(TrialVerdict::Failed) => (TrialVerdict::Failed, failure),
            _ => open(
                HostCode::NotApart.failure(format!("the sandbox may be the cause: {}", failure.message())),
            ),
        })
    }

    async fn migrate(&self, sandbox: &Apart, step: &UpgradeDatabase) -> Outcome<String> {
        let dir = self.directory("", "migration")?;
        let job = job(step, self.copy, &dir.path, &self.tries.member)
            .map_err(|failure| (TrialVerdict::Failed, failure))?;
        let place = Place {
            program: &self.tries.program,
            targets: &self.order.targets,
            credential: dir.path.join(credential_name(step)),
            saves: None,
            image: self.image.get(),
        };
        let job = place.prepared(step, job).await.map_err(|failure| (TrialVerdict::Failed, failure))?;
        let result = self.run(sandbox.clone(), &dir, &job).await?;
        let seen = self.with_verdict(&dir, self.migrated(step, result.without_output()).await)?;
        let (output, sql_error) = (dir.read(transcript::FILE), self.copy.last_error());
        self.report(|report| report.keep_errors(&output, sql_error.as_deref()));
        Ok(seen)
    }

    /// Checks the result by the same rules as a rollout.
    async fn migrated(&self, step: &UpgradeDatabase, result: RunResult) -> Result<String, Failure> {
        let tool = what(&step.command);
        result.check_result(&tool, &step.command)?;
        let value = self.copy.value(self.schema_query(&step.schema.query)).await?;
        for (table, failed) in FAILURE_MARKS {
            // Most databases have no such table.
            if self
                .copy
                .value(&format!("select count(*) from {table} where {failed}"))
                .await
                .is_ok_and(|count| count.trim() != "0")
            {
                return Err(HostCode::CommandFailed.failure(format!(
                    "{tool} reported success, but recorded a failed migration in {table}"
                )));
            }
        }
        let before = if step.schema.before.is_empty() { "unknown" } else { &step.schema.before };
        let finds_schema = self.order.setup.finds_schema && step.schema.after.is_empty();
        if finds_schema {
            self.report(|report| report.schema = Some((step.schema.before.clone(), value.trim().to_owned())));
        }
        let seen = format!("schema {before} -> {}", value.trim());
        match (schema_state(&step.schema, &value, true), &result.end) {
            (SchemaState::Finished, End::Through(proof)) => Ok(format!("{seen}, and ready: {proof}")),
            (SchemaState::Finished, _) => Ok(seen),
            (SchemaState::AsBefore, _) if same(&value, &step.schema.after) || finds_schema => Ok(seen),
            (SchemaState::AsBefore, _) => Err(HostCode::CommandFailed
                .failure(format!("{tool} reported success, but schema.query still answers {before}"))),
            (SchemaState::Touched, _) => Err(HostCode::CommandFailed.failure(format!(
                "{tool} reported success, but {seen}; schema.after is {:?}",
                step.schema.after
            ))),
        }
    }
}

/// The tool as in the real upgrade, but with a login of the copy. It ends with its agent.
fn job(
    step: &UpgradeDatabase,
    copy: &dyn TrialCopy,
    place: &Path,
    member: &MemberName,
) -> Result<Job, Failure> {
    let mut values = Values::default();
    values.plain("token", "trial");
    add_login(&mut values, copy.values());
    let job = tool_job(step, step.command.clone(), values, member, &place.join(credential_name(step)))?;
    let until = job.until.clone().map(|until| Until { stays: false, ..until });
    Ok(Job { on_agent_loss: OnAgentLoss::Kill, until, ..job })
}
