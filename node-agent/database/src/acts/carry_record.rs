//! What an upgrade notes so that its rollback can keep later writes. A failure costs only that, and the unlock's evidence names it.

use super::{Copies, Dialect, Found, LoginAdapter, Reach, Reached, RowChange, Writes as _};
use crate::{
    Answer, DatabaseCode,
    adapter::left::schema_query,
    carry::{
        Store,
        record::{self, Record},
    },
    lockout::captured::is_locked_out,
    shared::evidence,
};
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::plan::{Action, StepValue};
use std::path::Path;

/// Why there is no record.
const FAILURE: &str = "failure.json";

fn note_failure(store: &Store, answer: Answer<()>) {
    if let Err(refusal) = answer {
        tracing::warn!(%refusal, "a rollback will not be able to keep later writes");
        if !store.path(FAILURE).exists() {
            let _perhaps_no_space = store.put(FAILURE, &refusal.to_string());
        }
    }
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Copies,
{
    /// Before a backup is taken into `directory`.
    pub(super) async fn note_tables(&self, work: &Work, found: &Found<Self>, directory: &Path) {
        if work.inputs.contains_key(&StepValue::Record.of(&self.name)) {
            let noted = async {
                record::note_backup(
                    &Store::of(directory),
                    &self.carries()?.read_tables(found, &self.spec.name).await?,
                )
            };
            note_failure(&Store::of(directory), noted.await);
        }
    }

    /// Where the unlock `work` keeps its record, if it is to take one.
    fn record_store(&self, work: &Work) -> Option<Store> {
        let input = |value: StepValue| work.inputs.get(&value.of(&self.name));
        let set = input(StepValue::BackupSet).map(Path::new).filter(|set| set.is_dir())?;
        (matches!(work.action, Action::Unlock(_))
            && input(StepValue::Record).is_some()
            && input(StepValue::Recorded).is_none())
        .then(|| Store::of(set))
    }

    /// Before the unlock. A repeated step keeps the first record, because users may have written since.
    pub(super) async fn record_tables(&self, work: &Work) {
        let Some(store) = self.record_store(work) else { return };
        let recorded = async {
            let found = self.find().await?;
            let rows = found.fencing_rows().await?;
            if !is_locked_out(work, &rows) || self.recorded(work).await?.is_some() {
                return Ok(());
            }
            rows.may_open(&work.cluster, work.token)?;
            let first_start = work.inputs.get(&StepValue::StayLogin.of(&self.name)).map(String::as_str);
            let mut live = self.carries()?.read_tables(&found, &self.spec.name).await?;
            // The server may not have counted yet what a session that is still there has written.
            for table in live.catalog.tables.values_mut().filter(|_| first_start.is_some()) {
                table.shape.mark = None;
            }
            let mut record = Record::take(&store, &mut live).await?;
            drop(live);
            record.attempt = rows.grants.iter().map(|row| row.token).max();
            let held = work.inputs.get(&StepValue::HeldMark.of(&self.name)).filter(|_| first_start.is_none());
            if let Some(held) = held {
                record.unmodified = self.unwritten_since(&found, held).await?.is_some();
            }
            record.schema_query = schema_query(&self.name, work).cloned().unwrap_or_default();
            record.schema = self.schema_now(&found, &record).await?;
            // Somebody may have unlocked it by hand, and another database's unlock may have enabled a login that both share.
            let migrated =
                work.inputs.get(&StepValue::MigratedMark.of(&self.name)).map_or("", String::as_str);
            if !self.sorted(&found, first_start).await?.disable.is_empty()
                && self.change_since(&found, migrated).await? != RowChange::Rows(0)
            {
                return Err(DatabaseCode::LockoutLeaks.refuse("clients may have written since the migration"));
            }
            record.store(&store)
        };
        note_failure(&store, Box::pin(recorded).await);
    }

    /// The digest of the record, if the unlock has taken one of the last migration attempt.
    async fn recorded(&self, work: &Work) -> Answer<Option<String>> {
        let Some(Ok(Some((record, digest)))) = self.record_store(work).as_ref().map(Record::stored) else {
            return Ok(None);
        };
        let attempt = self.find().await?.fencing_rows().await?.grants.iter().map(|row| row.token).max();
        Ok((record.attempt == attempt).then_some(digest))
    }

    pub(super) async fn with_recorded(&self, work: &Work, mut done: Done) -> Answer<Done> {
        if let Some(digest) = self.recorded(work).await? {
            done.outputs.insert(StepValue::Recorded.of(&self.name), digest);
        } else if let Some(Ok(Some(why))) = self.record_store(work).map(|store| store.get::<String>(FAILURE))
        {
            done.evidence =
                evidence::clip(format!("{}; a rollback cannot keep later writes: {why}", done.evidence));
        }
        Ok(done)
    }
}
