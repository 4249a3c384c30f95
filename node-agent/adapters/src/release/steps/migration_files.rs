//! A migration's files in steps: saved before it, brought to the other members before they start, and put back by a rollback.

use super::site_files::{as_notes, is_skipped};
use crate::{
    HostCode,
    files::{blocking, on_files, shared::directories},
    release::{
        MigrationFiles, Saves, Scope,
        directories::link,
        migration_files::{FileWatch, Offer},
    },
    steps::Steps,
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use lockkeeper_agent::host::{Done, FactsQuery, Failure, Work};
use lockkeeper_core::{
    observe::{APPLICATION, PackQuery, PackedFiles, StagingQuery},
    plan::{Action, StepValue, trial::WrittenFiles},
    rollout::files::{
        CARRIED_MAX, FILES_UNKNOWN, GOES_BACK, MIGRATION_FILES, MIGRATION_WRITES, OWN_COMMANDS, STAGING,
    },
    step::action::UpgradeDatabase,
};
use std::{
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// For the migrating node's agent to answer, which may be restarting.
const FETCH_WITHIN: Duration = Duration::from_secs(30);
const FETCH_EVERY: Duration = Duration::from_secs(1);

/// What follows the name of a database's file in those that belong to it.
const SQLITE_FILES: [&str; 4] = ["", "-journal", "-shm", "-wal"];

/// Whether a trial's list makes tracing unnecessary. A command that writes files of the site may give them other names each time.
/// An application that migrates at its start would be slowed too much for that chance.
fn is_enough(written: &WrittenFiles, step: &UpgradeDatabase, scope: &Scope) -> bool {
    let writes_nothing = || written.paths.iter().all(|path| scope.is_host_specific(path.as_ref()));
    written.complete && written.moved.is_empty() && (step.until.is_some() || writes_nothing())
}

/// A command that another account than root traces cannot use `sudo`.
pub(crate) fn can_trace() -> bool {
    cfg!(unix) && lockkeeper_platform::process::is_root()
}

/// None if the command cannot be traced, or if its files are written by a daemon.
#[cfg(unix)]
fn watch(step: &UpgradeDatabase, scope: Scope) -> Option<FileWatch> {
    use lockkeeper_core::step::release::ReleaseKind;
    let is_image = matches!(step.installs.as_ref().map(|release| &release.kind), Some(ReleaseKind::Image(_)));
    let token = uuid::Uuid::now_v7().to_string();
    let socket = crate::exec::traced::meeting::socket_name(token.as_bytes());
    (can_trace() && !step.stays() && !is_image).then_some(FileWatch { scope, socket, token })
}

#[cfg(windows)]
fn watch(_: &UpgradeDatabase, _: Scope) -> Option<FileWatch> {
    None
}

/// The scope of a migration, and the new release's directory unless that is in use. Blocks.
fn scope(work: &Work, data_dir: &Path) -> (Scope, Option<PathBuf>) {
    let staging: Option<StagingQuery> =
        work.inputs.get(STAGING).and_then(|json| serde_json::from_str(json).ok());
    let (stage, switch) = staging.map(|staging| (staging.stage, staging.switch)).unzip();
    let switch = switch.flatten();
    let unused = switch
        .as_ref()
        .filter(|switch| !link::names(switch.link.as_ref(), switch.directory.as_ref()).unwrap_or(false));
    let release = unused.and_then(|switch| Path::new(&switch.directory).canonicalize().ok());
    // A database that is a file has a backup of its own.
    let databases =
        work.inputs.iter().filter(|(name, _)| matches!(StepValue::read(name), Some((StepValue::Path, _))));
    let databases = databases.filter_map(|(_, file)| Path::new(file).canonicalize().ok());
    let own =
        databases.flat_map(|file| SQLITE_FILES.map(|end| PathBuf::from(format!("{}{end}", file.display()))));
    let own = own.chain(data_dir.canonicalize());
    (Scope::of(stage.as_ref(), switch.as_ref(), own.chain(release.clone()).collect()), release)
}

/// Answers another member. Blocks.
pub(crate) fn packed(data_dir: &Path, query: &PackQuery) -> Result<PackedFiles, String> {
    let bytes = MigrationFiles::new(data_dir, query.rollout, query.step).packed(query.attempt, query.part);
    bytes.map(|bytes| PackedFiles(STANDARD.encode(bytes))).map_err(|error| error.to_string())
}

impl Steps {
    fn migration_files(&self, work: &Work) -> Vec<MigrationFiles> {
        MigrationFiles::all(&self.settings.data_dir, work.rollout)
    }

    /// Saves the files that a migration will write. If that has to happen in the migration's own task, returns what to save there.
    pub(crate) async fn save_migration_files(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
    ) -> Result<Option<Saves>, Failure> {
        let written: Option<WrittenFiles> =
            work.inputs.get(MIGRATION_WRITES).and_then(|json| serde_json::from_str(json).ok());
        let (data_dir, attempt) = (self.settings.data_dir.clone(), self.attempt(work).name);
        let (files, work, step) =
            (MigrationFiles::new(&data_dir, work.rollout, work.step), work.clone(), step.clone());
        on_files(move || {
            let (scope, release) = scope(&work, &data_dir);
            let is_enough = written.as_ref().is_some_and(|written| is_enough(written, &step, &scope));
            // Such commands go on changing the same files, and their rollback expects them as they left them.
            let is_left = is_enough || work.inputs.contains_key(OWN_COMMANDS);
            let watch = if is_left { None } else { watch(&step, scope) };
            let in_task = step.installs.is_some() || watch.is_some();
            if !in_task && (written.is_none() || cfg!(windows)) {
                return files.begin().map(|()| None);
            }
            // Such a tool runs again only on a database that is as in the backup.
            if !step.resumes {
                files.put_back()?;
            }
            files.begin()?;
            if let Some(release) = release.filter(|_| !work.inputs.contains_key(OWN_COMMANDS)) {
                files.note_release(&release)?;
            }
            let written = written.unwrap_or_default();
            if in_task {
                files.announce(&attempt).map(|()| Some(Saves { files, written, watch }))
            } else {
                files.save(&written, None).map(|()| None)
            }
        })
        .await
    }

    pub(crate) fn has_files_to_put_back(&self, work: &Work) -> bool {
        work.inputs.contains_key(GOES_BACK) && !self.migration_files(work).is_empty()
    }

    /// Records what migrations have written, before the application can write too. In a rollback, puts it back.
    pub(crate) async fn settle_migration_files(&self, work: &Work) -> Result<String, Failure> {
        let (goes_back, mut notes) = (work.inputs.contains_key(GOES_BACK), Vec::new());
        for files in self.migration_files(work) {
            notes.extend(
                on_files(move || if goes_back { files.put_back() } else { files.finish().map(|()| None) })
                    .await?,
            );
        }
        Ok(as_notes(notes))
    }

    /// Adds what later steps and the closing text need to know about a migration's files.
    pub(crate) async fn note_migration_files(&self, work: &Work, done: &mut Done) {
        let data_dir = self.settings.data_dir.clone();
        if work.inputs.contains_key(GOES_BACK) && MigrationFiles::has_unknown(&data_dir, work.rollout) {
            done.outputs.insert(FILES_UNKNOWN.to_owned(), String::new());
        }
        if !matches!(work.action, Action::UpgradeDatabase(_))
            || work.targets.members.len() < 2
            || cfg!(windows)
        {
            return;
        }
        let (owned, attempt) = (work.clone(), work.attempt.0);
        let parts = on_files(move || {
            let (files, (scope, release)) =
                (MigrationFiles::new(&data_dir, owned.rollout, owned.step), scope(&owned, &data_dir));
            files.finish().and_then(|()| {
                files.pack(
                    attempt,
                    &scope,
                    release.as_deref().filter(|_| !owned.inputs.contains_key(OWN_COMMANDS)),
                )
            })
        });
        let parts = parts.await.map_err(|failure| failure.text);
        if !parts.as_ref().is_ok_and(Vec::is_empty) {
            let offer = Offer { on: work.me.clone(), step: work.step, attempt, parts };
            done.outputs
                .insert(format!("{MIGRATION_FILES}{}", work.step), serde_json::json!(offer).to_string());
        }
    }

    /// Gives this member the files that migrations have written on other hosts, unless it has them.
    pub(crate) async fn receive_migration_files(&self, work: &Work) -> Result<String, Failure> {
        let offers = work
            .inputs
            .iter()
            .filter(|(name, _)| name.starts_with(MIGRATION_FILES) && !work.inputs.contains_key(GOES_BACK));
        let mut offers =
            Vec::from_iter(offers.filter_map(|(_, json)| serde_json::from_str::<Offer>(json).ok()));
        offers.sort_by_key(|offer| offer.step);
        let mut notes = Vec::new();
        for offer in offers.into_iter().filter(|offer| offer.on != work.me) {
            let (files, on) =
                (MigrationFiles::new(&self.settings.data_dir, work.rollout, offer.step), offer.on.clone());
            if files.has_received(&offer) {
                continue;
            }
            let received = match self.fetch(work, &offer, &mut notes).await {
                Ok(parts) if parts.is_empty() => continue,
                Ok(parts) => {
                    blocking(move || Ok(files.receive(&offer, &parts).map_err(|error| error.to_string())))
                        .await?
                }
                Err(why) => Err(why),
            };
            notes.extend(received.or_else(|why| {
                not_received(work, format!("the migration's files cannot be copied from {on}: {why}"))
            })?);
        }
        Ok(as_notes(notes))
    }

    /// The parts of an offer that are on no storage of this member's.
    async fn fetch(
        &self,
        work: &Work,
        offer: &Offer,
        notes: &mut Vec<String>,
    ) -> Result<Vec<Vec<u8>>, String> {
        let mut parts = Vec::new();
        for (part, (there, fits)) in offer.parts.clone()?.into_iter().enumerate() {
            let paths = vec![there.path.clone()];
            let here = blocking(move || Ok(directories(paths))).await.map_err(|failure| failure.text)?;
            if here.values().any(|here| !here.differs_from(&there)) {
                continue;
            }
            if !fits {
                let why = format!("it has changed more than {} MiB in {}", CARRIED_MAX >> 20, there.path);
                notes.extend(not_received(work, why.clone()).map_err(|_| why)?);
                continue;
            }
            let pack =
                Some(PackQuery { rollout: work.rollout, step: offer.step, attempt: offer.attempt, part });
            let (query, began) = (FactsQuery { pack, ..FactsQuery::default() }, Instant::now());
            let PackedFiles(text) = loop {
                match self.peers.ask(&offer.on, query.clone()).await.map(|facts| facts.pack) {
                    Ok(Some(answer)) => break answer?,
                    _ if began.elapsed() < FETCH_WITHIN => sleep(FETCH_EVERY).await,
                    Ok(None) => return Err("its agent does not answer".to_owned()),
                    Err(why) => return Err(why),
                }
            };
            parts.push(STANDARD.decode(text).map_err(|_| "they arrived damaged")?);
        }
        Ok(parts)
    }
}

/// A failure, or a note if the person who started the rollout has accepted it.
fn not_received(work: &Work, text: String) -> Result<Vec<String>, Failure> {
    let failure = HostCode::FilesNotCarried.failure(text);
    if is_skipped(work, &failure.code, APPLICATION) { Ok(vec![failure.to_string()]) } else { Err(failure) }
}
