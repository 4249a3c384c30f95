//! Tries later writes in a restored backup beside the live database.
//!
//! A preview takes its changes back and keeps that database. So the restore finds it ready, and users wait only while the changes are
//! found and applied.

use super::{
    Copies, Dialect, Found, LoginAdapter, Reach,
    carry::{POSITIONS, with_dump},
};
use crate::{
    Answer, DatabaseCode, PREVIEW_KEPT,
    backup::set::BackupSet,
    carry::{
        Catalog, Preview, Store,
        apply::Application,
        changes::{Changes, Written},
        record::Record,
    },
    shared::{blocking, purpose::Purpose},
};
use lockkeeper_core::carry::CarryReport;

/// Whether the preview's database was restored from the server's copy, and not from a dump.
const FROM_COPY: &str = "from-copy.json";

impl<E: Dialect> LoginAdapter<E>
where
    Self: Copies,
{
    pub(super) async fn preview_later_writes(&self, set: &BackupSet, digest: &str) -> Answer<CarryReport> {
        let store = Store::of(&set.directory);
        let _lock = store.lock().await?;
        if store.path(POSITIONS).exists() {
            return Err(DatabaseCode::Unsupported.refuse("the restore has begun"));
        }
        let found = self.find_answering(Purpose::Restore).await?.0;
        let previewed = async {
            let (changes, catalog) = self.find_changes(&found, set, digest, false).await?;
            let Some(catalog) = catalog else { return Ok(changes.report) };
            self.try_changes(&found, set, (&changes, &catalog), |_| false).await
        };
        let report = Box::pin(previewed).await;
        Changes::remove(&store)?;
        if report.is_err() {
            self.remove_preview(&found, set).await?;
        }
        report
    }

    /// With the catalog of the preview's database, unless that was not needed.
    pub(super) async fn find_changes(
        &self,
        found: &Found<Self>,
        set: &BackupSet,
        digest: &str,
        is_locked: bool,
    ) -> Answer<(Changes, Option<Catalog>)> {
        let (carrier, store) = (self.carries()?, Store::of(&set.directory));
        let record = Record::expected(&store, digest)?;
        let mut restored = None;
        // The live database is read again after a restore, which may take hours, so that no snapshot lasts that long.
        loop {
            let schema = self.schema_now(found, &record).await?;
            let mut live = carrier.read_tables(found, &self.spec.name).await?;
            if record.unmodified && schema == record.schema && record.has_same_tables(&live) {
                return Ok((Changes::none(CarryReport { unmodified: true, ..CarryReport::default() }), None));
            }
            if restored.is_none() && self.is_preview_ready(found, set).await? {
                restored = Some(carrier.preview_name(found, set));
            }
            let written = Written::find(&record, &store, &mut live, &schema, is_locked).await?;
            match &restored {
                _ if written.is_empty() => return Ok((Changes::none(written.report), None)),
                Some(name) => {
                    let mut backup = carrier.read_tables(found, name).await?;
                    return Ok((
                        written
                            .changes(&store, (&mut backup, store.get(FROM_COPY)? == Some(true)), &mut live)
                            .await?,
                        Some(backup.catalog),
                    ));
                }
                None => {
                    drop(live);
                    restored = Some(self.make_preview(found, set).await?);
                }
            }
        }
    }

    async fn is_preview_ready(&self, found: &Found<Self>, set: &BackupSet) -> Answer<bool> {
        let Some((Preview::Ready(stamp), age)) = Store::of(&set.directory).preview()? else {
            return Ok(false);
        };
        let carrier = self.carries()?;
        Ok(age < PREVIEW_KEPT
            && stamp == carrier.preview_stamp(found, &carrier.preview_name(found, set)).await?)
    }

    /// Returns its name.
    pub(super) async fn make_preview(&self, found: &Found<Self>, set: &BackupSet) -> Answer<String> {
        let (carrier, store) = (self.carries()?, Store::of(&set.directory));
        let name = carrier.preview_name(found, set);
        store.set_preview(Some(Preview::Unfinished))?;
        with_dump(set, |set| {
            let (name, store) = (&name, &store);
            async move {
                carrier.drop_preview(found, name).await?;
                let proof = set.proven_in(set.manifest.rollout)?;
                store.put(FROM_COPY, &set.manifest.copy().is_some())?;
                let checked = set.clone();
                blocking(move || checked.verify()).await?;
                carrier.restore_preview(found, &set, proof).await
            }
        })
        .await?;
        Ok(name)
    }

    /// Applies the changes in the preview's database. They stay if `commits` says so of the result.
    pub(super) async fn try_changes(
        &self,
        found: &Found<Self>,
        set: &BackupSet,
        (changes, catalog): (&Changes, &Catalog),
        commits: impl FnOnce(&CarryReport) -> bool,
    ) -> Answer<CarryReport> {
        let (carrier, store) = (self.carries()?, Store::of(&set.directory));
        let name = carrier.preview_name(found, set);
        store.set_preview(Some(Preview::Unfinished))?;
        let mut writer = carrier.write_tables(found, &name).await?;
        let report = Application::new(&store, changes, catalog)?.apply(&mut *writer).await?;
        if commits(&report) {
            writer.commit().await?;
            store.set_preview(Some(Preview::Taken))?;
        } else {
            writer.undo().await?;
            store.set_preview(Some(Preview::Ready(carrier.preview_stamp(found, &name).await?)))?;
        }
        Ok(report)
    }

    pub(super) async fn remove_preview(&self, found: &Found<Self>, set: &BackupSet) -> Answer<()> {
        let store = Store::of(&set.directory);
        if let (Some(carrier), Some(_)) = (self.carrier(), store.preview()?) {
            carrier.drop_preview(found, &carrier.preview_name(found, set)).await?;
            store.set_preview(None)?;
        }
        Ok(())
    }

    /// Drops the preview's database unless a rollback may still use it. With `even_if_fresh` none will.
    pub(super) async fn expire_preview(&self, set: &BackupSet, even_if_fresh: bool) -> Answer<()> {
        let store = Store::of(&set.directory);
        if store.preview()?.is_none() {
            return Ok(());
        }
        let _lock = store.lock().await?;
        match store.preview()? {
            Some((Preview::Ready(_), age)) if age < PREVIEW_KEPT && !even_if_fresh => Ok(()),
            Some((Preview::Taken, _)) if !even_if_fresh => Ok(()),
            _ => self.remove_preview(&self.find_renamed(Purpose::Restore).await?.0, set).await,
        }
    }
}
