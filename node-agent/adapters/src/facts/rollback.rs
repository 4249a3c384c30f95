//! Whether this host still has what a rollback needs, and what that would lose. Changes nothing that users see.

use super::{Inspector, looking::Looking};
use crate::{
    files::{blocking, on_files},
    release::steps::site_files::rollback_preview,
    steps::Steps,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    carry::CarryReport,
    cluster::DatabaseSpec,
    ids::DatabaseName,
    observe::{FileFacts, RollbackFacts, RollbackQuery},
    plan::StepValue,
};
use lockkeeper_database::{PREVIEW_KEPT, backup::set::BackupSet};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::time::{sleep, timeout};

/// Leaves time for the backups, without which no rollback starts.
const FILES_WITHIN: Duration = Duration::from_secs(15);

/// How long one look waits to hear what can be kept. Then it answers that this is pending.
const CARRY_WITHIN: Duration = Duration::from_secs(15);

pub(super) type Previews = BTreeMap<DatabaseName, Result<CarryReport, String>>;

impl Inspector {
    pub(super) async fn before_rollback(
        &self,
        query: &RollbackQuery,
        looking: &Looking,
    ) -> Option<RollbackFacts> {
        let (facts, carry) =
            tokio::join!(looking.at("", "its backups", self.readiness(query)), self.previews(query));
        Some(RollbackFacts { pending: carry.is_none(), carry: carry.unwrap_or_default(), ..facts? })
    }

    /// None while the work goes on. It is one piece, because an answer is given once and one look has to hear of all databases.
    async fn previews(&self, query: &RollbackQuery) -> Option<Previews> {
        if query.keeping.is_empty() {
            return Some(Previews::new());
        }
        let records = query.keeping.iter().map(|name| record(name, query)).collect();
        let (steps, query) = (self.steps.clone(), query.clone());
        let work = async move {
            let mut previews = Previews::new();
            for (name, spec) in query.databases.iter().filter(|(name, _)| query.keeping.contains(*name)) {
                let report = preview(&steps, name, spec, &query).await;
                previews.insert(name.clone(), report.map_err(|failure| failure.to_string()));
            }
            previews
        };
        // A look of its own: that this takes long is no problem.
        let looking = Looking::begin(CARRY_WITHIN);
        Some(
            looking
                .at_slow(("", "later writes"), &self.slow.carries, records, work)
                .await?
                .unwrap_or_default(),
        )
    }

    async fn readiness(&self, query: &RollbackQuery) -> RollbackFacts {
        let mut facts = RollbackFacts::default();
        let gone = query.directories.iter().filter(|directory| !Path::new(directory).is_dir());
        facts.problems.extend(gone.map(|directory| format!("{directory} is gone")));
        let (data_dir, asked, releases) =
            (self.steps.settings.data_dir.clone(), query.clone(), query.releases.clone());
        // Both read every file of the release, and its size must not prevent a rollback.
        let (kept, files) = tokio::join!(
            timeout(FILES_WITHIN, blocking(move || releases.iter().try_for_each(crate::release::kept))),
            timeout(FILES_WITHIN, on_files(move || rollback_preview(&data_dir, &asked))),
        );
        let files = facts.files.insert(match files {
            Ok(files) => files.unwrap_or_else(|failure| FileFacts::unknown(failure.message())),
            Err(_) => FileFacts::unknown("they could not be compared in time"),
        });
        match kept {
            Ok(kept) => facts.problems.extend(kept.err().map(|failure| failure.message())),
            Err(_) => files
                .unknown
                .push("the old release could not be checked for missing files in time".to_owned()),
        }
        let engines = self.steps.engines.for_one_look();
        for (name, spec) in &query.databases {
            let usable = async {
                let set = check_backup(name, query).await?;
                Ok::<_, Failure>(engines.open(name, spec)?.check_set(&set).await?)
            };
            if spec.engine.capabilities().backups_on_executor
                && let Err(failure) = usable.await
            {
                facts.problems.push(format!("the backup of {name} cannot be used: {failure}"));
            }
            let written =
                async { Ok::<_, Failure>(engines.open(name, spec)?.written_rows(&query.outputs).await?) };
            match written.await {
                Ok(written) => drop(facts.written.insert(name.clone(), written)),
                Err(failure) => facts.problems.push(format!("{name} cannot be read: {failure}")),
            }
        }
        facts
    }
}

fn record(database: &DatabaseName, query: &RollbackQuery) -> String {
    query.outputs.get(&StepValue::Recorded.of(database)).cloned().unwrap_or_default()
}

/// Also sees to it that the database which this may restore is dropped, unless a rollback uses it.
async fn preview(
    steps: &Arc<Steps>,
    name: &DatabaseName,
    spec: &DatabaseSpec,
    query: &RollbackQuery,
) -> Result<CarryReport, Failure> {
    let set = check_backup(name, query).await?;
    let adapter = steps.engines.for_one_look().open(name, spec)?;
    let report = adapter.preview_carry(&set, &record(name, query)).await;
    let (steps, name, spec) = (steps.clone(), name.clone(), spec.clone());
    tokio::spawn(async move {
        // The adapter measures the same time by another clock.
        sleep(PREVIEW_KEPT + Duration::from_secs(5)).await;
        let ended = async { Ok::<_, Failure>(steps.engines.open(&name, &spec)?.end_preview(&set).await?) };
        if let Err(failure) = ended.await {
            tracing::warn!(database = %name, %failure, "the database of a rollback's preview was not dropped");
        }
    });
    Ok(report?)
}

async fn check_backup(database: &DatabaseName, query: &RollbackQuery) -> Result<BackupSet, Failure> {
    let noted = |value: StepValue| query.outputs.get(&value.of(database)).cloned();
    let (directory, digest) =
        (PathBuf::from(noted(StepValue::BackupSet).unwrap_or_default()), noted(StepValue::BackupDigest));
    blocking(move || {
        let set = BackupSet::expected(&directory, digest.as_ref())?;
        set.verify_briefly()?;
        Ok(set)
    })
    .await
}
