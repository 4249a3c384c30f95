//! Compares what a migration does to the rows with what its trial did: see [`kept_rows`].

use crate::{
    spawn::spool::{read_optional, write_json},
    steps::Steps,
};
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::{
    plan::action::UpgradeDatabase,
    rollout::kept_rows::{self, RowCounts},
};
use lockkeeper_database::dispatch::row_counts;

/// The counts before the migration, in its attempt's directory.
const FILE: &str = "rows.json";

impl Steps {
    async fn count_rows(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
        earlier: Option<&RowCounts>,
    ) -> Result<RowCounts, Failure> {
        let Some(spec) = work.targets.databases.get(&step.database) else { return Ok(RowCounts::new()) };
        row_counts::count(&*self.engines.during(work, &step.database)?, spec.engine, earlier).await
    }

    /// Once for an attempt. A failure is no reason to keep users waiting; the step's result then says that nothing was compared.
    pub(super) async fn note_rows(&self, work: &Work, step: &UpgradeDatabase) {
        let file = self.attempt(work).file(FILE);
        if !work.inputs.contains_key(kept_rows::MAY_EMPTY) || file.exists() {
            return;
        }
        let noted = async { Ok::<_, Failure>(write_json(&file, &self.count_rows(work, step, None).await?)?) };
        if let Err(failure) = noted.await {
            tracing::warn!(%failure, "the rows were not counted before the migration");
        }
    }

    /// The error describes a loss that the trial did not have. Otherwise returns what to add to the step's result.
    pub(super) async fn compare_rows(&self, work: &Work, step: &UpgradeDatabase) -> Result<String, String> {
        let Some(may_empty) = work.inputs.get(kept_rows::MAY_EMPTY) else { return Ok(String::new()) };
        let may_empty: Vec<String> = serde_json::from_slice(may_empty.as_bytes()).unwrap_or_default();
        let not_compared = "; its rows could not be compared with the trial's";
        let Ok(Some(before)) = read_optional::<RowCounts>(&self.attempt(work).file(FILE)) else {
            return Ok(not_compared.to_owned());
        };
        if before.is_empty() {
            return Ok(String::new());
        }
        match self.count_rows(work, step, Some(&before)).await {
            Ok(after) => {
                kept_rows::unexpected_loss(&before, &after, &may_empty).map_or(Ok(String::new()), Err)
            }
            Err(failure) => Ok(format!("{not_compared}: {}", failure.text)),
        }
    }
}
