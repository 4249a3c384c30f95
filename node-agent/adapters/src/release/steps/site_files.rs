//! The site's files in steps and checks: what a release would replace or leave behind, and what a migration has written.

use crate::{
    HostCode,
    files::on_files,
    release::{
        self, MigrationFiles,
        directories::{assembly, data, site_files, stage},
    },
    steps::{Steps, proof},
};
use lockkeeper_agent::host::{Failure, Proof, Work};
use lockkeeper_core::{
    observe::{FileFacts, RollbackQuery, StagingQuery},
    plan::trial::WrittenFiles,
    rollout::files::{GOES_BACK, MIGRATION_WRITES},
    step::{
        action::{StageRelease, SwitchRelease, UpgradeDatabase},
        release::{NOTE, ReleaseKind},
    },
    tree::name::listed,
};
use std::{io, path::Path};

/// Lines for a step's result.
pub(super) fn as_notes(notes: impl IntoIterator<Item = String>) -> String {
    notes.into_iter().map(|note| format!("{NOTE}{note}\n")).collect()
}

/// What people should know about the site's files before the switch. Blocks.
pub(crate) fn warnings(step: &StageRelease, switch: Option<&SwitchRelease>) -> Vec<String> {
    let all = [replaced_or_left(step, switch), doubtful(step), missing_data(step, switch)];
    all.iter().flatten().map(Failure::to_string).chain(assembly::notes(step)).collect()
}

fn doubtful(step: &StageRelease) -> Option<Failure> {
    let (paths, kept) = release::doubtful(step.release.as_ref()?).ok()??;
    Some(HostCode::FilesConflict.failure(format!(
        "{} replaces or removes files that may be the site's, and will be kept in {}; {}/{} lists all. Name those of the site as release.data: {}",
        step.version,
        kept.display(),
        step.directory,
        release::UNCERTAIN_FILES,
        listed(&paths)
    )))
}

fn missing_data(step: &StageRelease, switch: Option<&SwitchRelease>) -> Option<Failure> {
    let paths = match step.release.as_ref().map(|release| &release.kind) {
        Some(ReleaseKind::InPlace(spec)) => data::missing(&spec.data, &[Path::new(&spec.path)]),
        Some(_) => return None,
        None => data::missing(&switch?.data, &[Path::new(&switch?.link), stage::content(step)]),
    };
    (!paths.is_empty()).then(|| {
        HostCode::DataMissing
            .failure(format!("release.data names paths that the installation lacks: {}", listed(&paths)))
    })
}

fn replaced_or_left(step: &StageRelease, switch: Option<&SwitchRelease>) -> Option<Failure> {
    let (code, paths, what) = match &step.release {
        Some(release) => (
            HostCode::FilesConflict,
            release::files(release).map(|files| files.set_aside),
            format!(
                "{} replaces changes of the site, whose versions will be kept in {}/site-files",
                step.version, release.store
            ),
        ),
        // It has notes of its own.
        None if step.assembly.is_some() => return None,
        None => (
            HostCode::FilesLeft,
            site_files::only_in_old(switch?, stage::content(step)),
            format!(
                "{} lacks these paths of the release in use; name those of the site as release.data",
                step.version
            ),
        ),
    };
    match paths {
        Ok(paths) if paths.is_empty() => None,
        Ok(paths) => Some(code.failure(format!("{what}: {}", listed(&paths)))),
        Err(error) => Some(
            code.failure(format!("the site's files could not be compared with {}: {error}", step.version)),
        ),
    }
}

/// Whether the release differs from the one that was tried, and the warnings of a check.
pub(crate) type StagingFacts = (bool, Vec<Proof>);

/// Blocks.
pub(crate) fn look_at_staging(query: &StagingQuery, checked_member: Option<&str>) -> StagingFacts {
    let changed = query.tried.as_ref().is_some_and(|tried| !release::is_as_tried(&query.stage, tried));
    let Some(member) = checked_member else { return (changed, Vec::new()) };
    let unlike_source = stage::unlike_source(&query.stage).map(|warning| warning.to_string());
    let warnings = warnings(&query.stage, query.switch.as_ref()).into_iter().chain(unlike_source);
    let as_proof = |warning: String| Proof { warns: true, ..proof(member, "compare its files", Ok(warning)) };
    (changed, warnings.map(as_proof).collect())
}

/// What a rollback would do to this host's files. Blocks.
pub(crate) fn rollback_preview(data_dir: &Path, query: &RollbackQuery) -> io::Result<FileFacts> {
    let mut facts = match (query.releases.first(), &query.switch) {
        (Some(release), _) => release::files(release)?,
        (None, Some(switch)) => site_files::changed_in_use(data_dir, switch)?,
        (None, None) => FileFacts::unknown("the product's own installer puts the old release back"),
    };
    let migrations = query.rollout.map(|rollout| MigrationFiles::all(data_dir, rollout)).unwrap_or_default();
    let (mut written, mut complete) = (FileFacts::default(), !(query.migrated && migrations.is_empty()));
    for migration in &migrations {
        complete &= migration.preview(&mut written)?;
    }
    // The switch back will find those as it left them.
    written.put_back.sort();
    facts.set_aside.retain(|path| written.put_back.binary_search(path).is_err());
    facts.set_aside.extend(written.set_aside);
    facts.put_back = written.put_back;
    facts.unknown.extend((!complete).then(|| "no trial has listed all that the migration writes".to_owned()));
    facts.shorten();
    Ok(facts)
}

impl Steps {
    fn migration_files(&self, work: &Work) -> Vec<MigrationFiles> {
        MigrationFiles::all(&self.settings.data_dir, work.rollout)
    }

    /// Saves the files that a migration will write. If it installs its release first, that has to wait: returns what to save then.
    pub(crate) async fn save_migration_files(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
    ) -> Result<Option<(MigrationFiles, WrittenFiles)>, Failure> {
        let written: Option<WrittenFiles> =
            work.inputs.get(MIGRATION_WRITES).and_then(|json| serde_json::from_str(json).ok());
        let (installs, resumes) = (step.installs.is_some(), step.resumes);
        if !installs && (written.is_none() || cfg!(windows)) {
            return Ok(None);
        }
        let (files, written) = (
            MigrationFiles::new(&self.settings.data_dir, work.rollout, work.step),
            written.unwrap_or_default(),
        );
        let attempt = self.attempt(work).name;
        on_files(move || {
            // Such a tool runs again only on a database that is as in the backup.
            if !resumes {
                files.put_back()?;
            }
            if installs {
                files.announce(&attempt).map(|()| Some((files, written)))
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
}
