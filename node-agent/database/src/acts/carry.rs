//! A rollback that keeps later writes: the preview, and what the restore does before its swap.
//!
//! The preview and the restore do the same in the same restored database. A preview takes its changes back, so the restore finds that
//! database ready, and users wait only while the changes are found and applied.

use super::{Acting, Copies, Dialect, Found, LoginAdapter, Reach, Reached, Restoring};
use crate::{
    Answer, DatabaseCode, PREVIEW_KEPT, Refusal,
    backup::{manifest::BackupVerification, set::BackupSet},
    carry::{
        Catalog, Positions, Preview, Source, Store, Writer,
        apply::Application,
        changes::{Changes, Written},
        record::Record,
    },
    lockout::sessions::Sessions as _,
    shared::{blocking, fingerprint, purpose::Purpose},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    carry::{CarryReport, Consent},
    plan::StepValue,
    rollout::{files::GOES_BACK, limits::TEXT_MAX},
};
use serde::{Deserialize, Serialize};

/// The `act` of the audit row that a rollback's restore writes before it changes the live database. From then on the live database
/// may be the restored one, so a repeated step does not compare it again.
const DECIDED: &str = "restore-decided";

/// The `act` of the audit row that says, with a token, that this attempt's restored database no longer equals the backup.
const ALTERED: &str = "restore-altered";

/// Where the live database's sequences stood at each attempt of the restore.
const POSITIONS: &str = "positions.json";

/// Whether the preview's database was restored from the server's copy, and not from a dump.
const FROM_COPY: &str = "from-copy.json";

/// What an engine needs to keep later writes. `F` is how it finds its database.
#[async_trait]
pub trait Carrier<F>: Send + Sync {
    async fn read_tables(&self, found: &F, database: &str) -> Answer<Source>;

    async fn write_tables(&self, found: &F, database: &str) -> Answer<Box<dyn Writer>>;

    /// The name of the database in which the changes since this backup are tried.
    fn preview_name(&self, found: &F, set: &BackupSet) -> String;

    /// Restores the backup under that name, and verifies it.
    async fn restore_preview(&self, found: &F, set: &BackupSet, proof: BackupVerification) -> Answer<()>;

    /// A text that changes if that database is replaced, or the server restarts. Empty if it does not exist.
    async fn preview_stamp(&self, found: &F, name: &str) -> Answer<String>;

    async fn drop_preview(&self, found: &F, name: &str) -> Answer<()>;

    /// Whether a restore loads the backup under the live database's name, instead of swapping a restored one in.
    async fn restores_in_place(&self, _found: &F) -> Answer<bool> {
        Ok(false)
    }

    /// Finishes what an earlier attempt has begun to do to the live database.
    async fn finish_swap(&self, _work: &Work, _found: &F) -> Answer<()> {
        Ok(())
    }

    /// Of the live database.
    async fn positions(&self, found: &F) -> Answer<Positions>;
}

/// What a restore adds to the backup.
#[derive(Default)]
pub struct Later {
    /// No sequence may stand before any of these.
    pub positions: Vec<Positions>,
    /// The database to swap in: the backup with the later writes.
    pub carried: Option<String>,
    /// What [`Later::apply`] writes into a backup that was loaded in place.
    pending: Option<(Store, Changes, Catalog)>,
    /// Whether the live database stays as it is.
    pub(super) is_unmodified: bool,
}

impl Later {
    pub const fn is_pending(&self) -> bool {
        self.pending.is_some()
    }

    pub async fn apply(&self, writer: &mut dyn Writer) -> Answer<()> {
        let Some((store, changes, catalog)) = &self.pending else { return Ok(()) };
        Application::new(store, changes, catalog)?.apply(writer).await?;
        writer.commit().await
    }
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Decided {
    /// The step's output: a [`CarryReport`], or empty if later writes are discarded.
    report: String,
    /// Whether the changes are in the set's directory.
    has_changes: bool,
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Copies,
{
    pub(super) fn carries(&self) -> Answer<&dyn Carrier<Found<Self>>> {
        self.carrier().ok_or_else(|| DatabaseCode::Unsupported.refuse("this engine cannot keep later writes"))
    }

    pub(super) async fn schema_now(&self, found: &Found<Self>, record: &Record) -> Answer<String> {
        self.value(found, fingerprint::or_default(self.spec.engine, &record.schema_query)).await
    }

    fn or_warn<T: Default>(&self, answer: Answer<T>, what: &str) -> T {
        answer
            .inspect_err(|refusal| tracing::warn!(database = %self.name, %refusal, "{what}"))
            .unwrap_or_default()
    }

    pub(super) async fn preview_later_writes(&self, set: &BackupSet, digest: &str) -> Answer<CarryReport> {
        let store = Store::of(&set.directory);
        let _lock = store.lock().await?;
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
    async fn find_changes(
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
    async fn make_preview(&self, found: &Found<Self>, set: &BackupSet) -> Answer<String> {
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
    async fn try_changes(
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

    /// What this restore adds to the backup.
    pub(super) async fn later(&self, work: &Work, found: &Found<Self>, set: &BackupSet) -> Answer<Later> {
        let Some(carrier) = self.carrier().filter(|_| work.inputs.contains_key(GOES_BACK)) else {
            return Ok(Later::default());
        };
        carrier.finish_swap(work, found).await?;
        let input = |value: StepValue| work.inputs.get(&value.of(&self.name));
        let consent = input(StepValue::Carry).map(|json| serde_json::from_str(json).unwrap_or_default());
        let (decided, mut later) = match (consent, self.decided(work, found).await?) {
            (None, _) => Default::default(),
            (Some(_), Some(decided)) => (decided.clone(), self.repeat(found, set, &decided).await?),
            (Some(consent), None) => {
                self.prove_quiet(found, None, found.session().finish_logins(&self.spec.name).await?).await?;
                let digest = input(StepValue::Recorded).map_or("", String::as_str);
                match Box::pin(self.decide(found, set, digest, &consent)).await {
                    Err(refusal) if refusal.code == DatabaseCode::Unreachable => return Err(refusal),
                    Err(refusal) if refusal.code == DatabaseCode::NoPlace => {
                        return Changes::remove(&Store::of(&set.directory)).and(Err(refusal));
                    }
                    Err(refusal) => {
                        self.remove_preview(found, set).await?;
                        if !consent.all {
                            let text = format!("the writes to {} cannot be kept: {refusal}", self.spec.name);
                            return Err(DatabaseCode::NoPlace.refuse(text));
                        }
                        self.or_warn(Err(refusal), "later writes cannot be kept, and their loss was accepted")
                    }
                    Ok(decided) => decided,
                }
            }
        };
        // A database that the migration has broken must still be restored.
        let store = Store::of(&set.directory);
        later.positions = store.get(POSITIONS).ok().flatten().unwrap_or_default();
        later.positions.push(self.or_warn(carrier.positions(found).await, "cannot read the live sequences"));
        self.or_warn(store.put(POSITIONS, &later.positions), "cannot note the live sequences");
        self.audit(work, DECIDED, &serde_json::json!(decided).to_string()).await?;
        if later.carried.is_some() || later.is_unmodified {
            self.note_altered(work).await?;
        }
        Ok(later)
    }

    async fn decide(
        &self,
        found: &Found<Self>,
        set: &BackupSet,
        digest: &str,
        consent: &Consent,
    ) -> Answer<(Decided, Later)> {
        let (changes, catalog) = self.find_changes(found, set, digest, true).await?;
        let (report, mut later) = match catalog {
            Some(catalog) => self.carry(found, set, (changes, catalog), consent).await?,
            None => (changes.report, Later::default()),
        };
        if let Some(rest) = consent.exceeded_by(&report) {
            let text = format!("the rollback of {} would lose {}", self.spec.name, rest.losses());
            return Err(DatabaseCode::NoPlace.refuse(text));
        }
        // The log takes it that the server's copy has become the database.
        if report.kept == 0 && (set.manifest.copy().is_some() || later.is_pending()) {
            later = Later::default();
        }
        later.is_unmodified = report.unmodified;
        let has_changes = later.carried.is_some() || later.is_pending();
        Ok((Decided { report: report.shortened(TEXT_MAX), has_changes }, later))
    }

    async fn carry(
        &self,
        found: &Found<Self>,
        set: &BackupSet,
        (changes, catalog): (Changes, Catalog),
        consent: &Consent,
    ) -> Answer<(CarryReport, Later)> {
        let carrier = self.carries()?;
        let in_place = carrier.restores_in_place(found).await?;
        let commits = |report: &CarryReport| !in_place && consent.exceeded_by(report).is_none();
        let report = self.try_changes(found, set, (&changes, &catalog), commits).await?;
        let later = if in_place {
            Later { pending: Some((Store::of(&set.directory), changes, catalog)), ..Later::default() }
        } else {
            Later { carried: Some(carrier.preview_name(found, set)), ..Later::default() }
        };
        Ok((report, later))
    }

    /// Carries what an earlier attempt has decided on.
    async fn repeat(&self, found: &Found<Self>, set: &BackupSet, decided: &Decided) -> Answer<Later> {
        if !decided.has_changes {
            let report: CarryReport = serde_json::from_str(&decided.report).unwrap_or_default();
            return Ok(Later { is_unmodified: report.unmodified, ..Later::default() });
        }
        let changes = Changes::stored(&Store::of(&set.directory))?;
        let name = self.make_preview(found, set).await?;
        let catalog = self.carries()?.read_tables(found, &name).await?.catalog;
        let accepted = Consent { all: true, ..Consent::default() };
        Ok(Box::pin(self.carry(found, set, (changes, catalog), &accepted)).await?.1)
    }

    async fn decided(&self, work: &Work, found: &Found<Self>) -> Answer<Option<Decided>> {
        let damaged =
            |error| DatabaseCode::FencingTable.refuse(format!("its row {DECIDED} is damaged: {error}"));
        found
            .last_audited(work, DECIDED)
            .await?
            .map(|json| serde_json::from_str(&json).map_err(damaged))
            .transpose()
    }

    /// The restore's output `Carried`.
    pub(super) async fn carried(&self, work: &Work, found: &Found<Self>) -> Answer<String> {
        Ok(self.decided(work, found).await?.unwrap_or_default().report)
    }

    /// Once the restored database is verified, and before anything is added to it.
    pub(crate) async fn note_altered(&self, work: &Work) -> Answer<()> {
        self.audit(work, ALTERED, &work.token.to_string()).await
    }

    pub(crate) async fn is_altered(&self, work: &Work, found: &Found<Self>) -> Answer<bool> {
        Ok(found.last_audited(work, ALTERED).await? == Some(work.token.to_string()))
    }

    async fn audit(&self, work: &Work, act: &str, detail: &str) -> Answer<()> {
        let found = Self::with_fencing_table(self.find_renamed(Purpose::FencingTable).await?.0).await?;
        match Restoring::begin(self, work, &found).await? {
            Some(restoring) => restoring.act.finish(work, act, detail).await,
            None => Ok(()),
        }
    }
}

/// Does `work` with a set, or with its dump if the server's copy is gone or was changed.
pub(super) async fn with_dump<F: Future<Output = Answer<()>>>(
    set: &BackupSet,
    work: impl Fn(BackupSet) -> F,
) -> Answer<()> {
    let is_of_copy = |refusal: &Refusal| {
        [DatabaseCode::BackupDamaged, DatabaseCode::BackupDiffers].contains(&refusal.code)
    };
    match work(set.clone()).await {
        Err(refusal)
            if is_of_copy(&refusal)
                && let Some(dump) = set.dump()? =>
        {
            tracing::warn!(%refusal, "the server's copy is not used; its dump is restored");
            work(dump).await
        }
        done => done,
    }
}
