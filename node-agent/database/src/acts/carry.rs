//! What a restore does to keep later writes and to move sequences forward. It finds and tries the changes as a
//! [preview](super::carry_preview) does.

use super::{Acting, Copies, Dialect, Found, LoginAdapter, Reach, Reached, Restoring};
use crate::{
    Answer, DatabaseCode, Refusal,
    backup::{manifest::BackupVerification, set::BackupSet},
    carry::{
        Catalog, Positions, Source, Store, Writer, apply::Application, changes::Changes, record::Record,
    },
    shared::{fingerprint, purpose::Purpose},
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

/// Where the live database's sequences stood at each attempt of the restore. It also tells a preview that the restore has begun.
pub(super) const POSITIONS: &str = "positions.json";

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

    /// Refuses if this login or database does not allow it.
    async fn may_carry(&self, _found: &F) -> Answer<()> {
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
    /// What `apply_pending` writes into a backup that was loaded in place.
    pending: Option<(Store, Changes, Catalog)>,
    /// Whether the live database stays as it is.
    pub(super) is_unmodified: bool,
}

impl Later {
    pub const fn is_pending(&self) -> bool {
        self.pending.is_some()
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
            (Some(_), Some(decided)) => self.repeat(found, set, decided).await?,
            (Some(consent), None) => {
                self.end_visitors(found).await?;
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
        self.note_decided(work, &decided).await?;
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
        // Without them the old release would give the carried rows' numbers out again.
        carrier.positions(found).await?;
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

    /// Writes the later changes into a backup that was loaded in place. The step reports what has really been kept there.
    pub(crate) async fn apply_pending(
        &self,
        work: &Work,
        later: &Later,
        writer: &mut dyn Writer,
    ) -> Answer<()> {
        let Some((store, changes, catalog)) = &later.pending else { return Ok(()) };
        let report = Application::new(store, changes, catalog)?.apply(writer).await?;
        writer.commit().await?;
        self.note_decided(work, &Decided { report: report.shortened(TEXT_MAX), has_changes: true }).await
    }

    async fn note_decided(&self, work: &Work, decided: &Decided) -> Answer<()> {
        self.audit(work, DECIDED, &serde_json::json!(decided).to_string()).await
    }

    /// Carries what an earlier attempt has decided on.
    async fn repeat(
        &self,
        found: &Found<Self>,
        set: &BackupSet,
        decided: Decided,
    ) -> Answer<(Decided, Later)> {
        if !decided.has_changes {
            let report: CarryReport = serde_json::from_str(&decided.report).unwrap_or_default();
            return Ok((decided, Later { is_unmodified: report.unmodified, ..Later::default() }));
        }
        let changes = Changes::stored(&Store::of(&set.directory))?;
        let name = self.make_preview(found, set).await?;
        let catalog = self.carries()?.read_tables(found, &name).await?.catalog;
        let accepted = Consent { all: true, ..Consent::default() };
        let (report, later) = Box::pin(self.carry(found, set, (changes, catalog), &accepted)).await?;
        Ok((Decided { report: report.shortened(TEXT_MAX), ..decided }, later))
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
