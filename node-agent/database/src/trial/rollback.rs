//! Carries what was written to a trial's copy into the restored dump, by the functions of a real rollback.

use super::TrialCopy;
use crate::{
    Answer,
    carry::{
        Source, Store, Writer,
        apply::Application,
        changes::{Written, without_place},
        record::{self, Record},
    },
};
use lockkeeper_core::{carry::CarryReport, plan::trial::KeptWrites};
use std::path::Path;

/// The copy's tables before the migration.
pub struct BeforeMigration(Store);

/// The record of the migration of a copy.
pub struct MigrationRecord {
    store: Store,
    record: Record,
}

impl BeforeMigration {
    /// Its files go into `directory`.
    pub async fn read(copy: &dyn TrialCopy, directory: &Path) -> Answer<Self> {
        let store = Store::of(directory);
        record::note_backup(&store, &copy.tables().await?).map(|()| Self(store))
    }

    /// After the migration, and before the application is admitted.
    pub async fn record(self, copy: &dyn TrialCopy, schema_query: &str) -> Answer<MigrationRecord> {
        let mut record = Record::take(&self.0, &mut copy.tables().await?).await?;
        (record.schema, record.schema_query) = (copy.value(schema_query).await?, schema_query.to_owned());
        Ok(MigrationRecord { store: self.0, record })
    }
}

impl MigrationRecord {
    /// `writer` writes to the database that `backup` reads, and is opened once that has ended.
    pub(crate) async fn carry(
        &self,
        migrated: &dyn TrialCopy,
        mut backup: Source,
        writer: impl Future<Output = Answer<Box<dyn Writer>>>,
    ) -> Answer<KeptWrites> {
        let Self { store, record } = self;
        let schema = migrated.value(&record.schema_query).await?;
        let mut tables = without_place(record, store, &mut backup).await?;
        let mut live = migrated.tables().await?;
        let written = Written::find(record, store, &mut live, &schema, false).await?;
        let changes = written.changes(store, (&mut backup, false), &mut live).await?;
        drop((live, backup.reader));
        let mut writer = writer.await?;
        let CarryReport { kept, lost, .. } =
            Application::new(store, &changes, &backup.catalog)?.apply(&mut *writer).await?;
        writer.commit().await?;
        tables.extend(lost.into_keys());
        Ok(KeptWrites::new(kept, tables))
    }
}
