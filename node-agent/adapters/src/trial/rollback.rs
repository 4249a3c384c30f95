//! Rehearses the rollback: the old release starts on the restored dump with the later writes, and on the files that a rollback leaves.
//!
//! If it does not start, it is tried without the writes and without the files, to tell the cause from a sandbox that it cannot run in.

use super::{
    changes::Layers,
    new_release::Started,
    run::{Outcome, Run},
};
use crate::{
    HostCode,
    files::on_files,
    migration::image::{self, UnpackedImage},
    sandbox::{
        Apart,
        examination::{Examined, Worker},
    },
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    plan::trial::{KeptWrites, RollbackTrial, StartState, TrialPart, TrialStart, TrialVerdict},
    step::release::ReleaseKind,
    time::Millis,
    tree::name::listed,
};
use lockkeeper_database::{
    BeforeMigration, MigrationRecord, TrialCopy, shared::durable::remove_dir_if_there,
};

/// A dump that took longer to restore is not restored a second time.
const RESTORE_MAX: Millis = Millis::from_secs(300);

/// Nothing uses what the old release leaves.
const STOP_WAIT: Millis = Millis(200);

/// Why a rollback cannot be rehearsed.
pub(super) struct NotTried(String);

impl From<Failure> for NotTried {
    fn from(failure: Failure) -> Self {
        Self(failure.message())
    }
}

impl From<lockkeeper_database::Refusal> for NotTried {
    fn from(refusal: lockkeeper_database::Refusal) -> Self {
        Self(refusal.text)
    }
}

impl From<(TrialVerdict, Failure)> for NotTried {
    fn from((_, failure): (TrialVerdict, Failure)) -> Self {
        failure.into()
    }
}

/// Something of each database of the migration, unless its later writes would be discarded.
type Rehearsal<T> = Result<Vec<Option<T>>, NotTried>;

/// The copies of a migration's databases, its own first.
type Copies = Vec<Box<dyn TrialCopy>>;

/// How the old release is started.
struct OldRelease<'a> {
    start: TrialStart,
    sandbox: Apart,
    image: Option<UnpackedImage>,
    workers: &'a [Worker],
}

impl Run<'_> {
    fn old_start(&self) -> Result<&TrialStart, NotTried> {
        match (&self.order.setup.old_start, &self.order.setup.start) {
            (Some(Ok(start)), Some(Ok(_))) => Ok(start),
            (Some(Err(why)), Some(Ok(_))) => {
                Err(NotTried(format!("the old release cannot be started: {why}")))
            }
            _ => Err(NotTried("no release is started".to_owned())),
        }
    }

    /// Why this database is not restored a second time.
    fn obstacle_to_restore(&self) -> Option<String> {
        let known = self.tries.known();
        let trial = known.get(self.database)?;
        match (&trial.report.rollback, trial.took.get(&TrialPart::ProveBackup)) {
            (Some(RollbackTrial::NotTried { reason }), _) => Some(reason.clone()),
            _ if self.order.rate.is_some() => Some("it cannot keep to --rate".to_owned()),
            (_, Some(took)) if *took > RESTORE_MAX => Some(format!("a second restore would take {took}")),
            _ => None,
        }
    }

    /// Before the migration.
    pub(super) async fn prepare_rollback(&self) -> Rehearsal<BeforeMigration> {
        let prepared = async {
            self.old_start()?;
            self.with_others()
                .find_map(Self::obstacle_to_restore)
                .map_or(Ok(()), |why| Err(NotTried(why)))?;
            let mut all = Vec::new();
            for run in self.with_others() {
                let directory = self.tries.place.join(format!("record-{}", run.database));
                all.push(match self.order.setup.keeps_writes.contains(run.database) {
                    true => Some(BeforeMigration::read(run.copy, &directory).await?),
                    false => None,
                });
            }
            Ok(all)
        };
        prepared.await.inspect_err(|_| {
            for run in self.with_others() {
                let _removed_with_the_copy = run.copy.forget_dump();
            }
        })
    }

    /// After it, and before the new release starts.
    pub(super) async fn record_migration(
        &self,
        before: Rehearsal<BeforeMigration>,
    ) -> Rehearsal<MigrationRecord> {
        let mut records = Vec::new();
        for (run, before) in self.with_others().zip(before?) {
            let query = run.schema_query(run.upgrades().last().map_or("", |step| &step.schema.query));
            records.push(match before {
                Some(before) => Some(before.record(run.copy, query).await?),
                None => None,
            });
        }
        Ok(records)
    }

    /// `migrated`: the layers after the migration. Returns what was seen of the old release, with these of its `workers`.
    pub(super) async fn roll_back(
        &self,
        records: Rehearsal<MigrationRecord>,
        (sandbox, migrated): (&Apart, Layers),
        workers: &[Worker],
    ) -> Outcome<Examined> {
        if self.order.setup.local || self.report(|report| report.start) != Some(Some(StartState::Healthy)) {
            return Ok(Examined::default());
        }
        self.note_rollback(&RollbackTrial::UnderWay);
        let rehearsed = async {
            let records = records?;
            let old = self.old_release(sandbox, workers).await?;
            let layers = self.layers();
            on_files(move || migrated.take_back(&layers)).await?;
            let left = self.written_since(Layers::default(), sandbox).await?.1.paths;
            self.rehearse(&records, &old, &left).await
        };
        Box::pin(rehearsed).await.unwrap_or_else(|NotTried(reason)| {
            self.note_rollback(&RollbackTrial::NotTried { reason });
            Ok(Examined::default())
        })
    }

    fn note_rollback(&self, result: &RollbackTrial) {
        for run in self.with_others() {
            run.report(|report| report.rollback = Some(result.clone()));
        }
    }

    /// `left`: the files of the new release that a rollback does not put back.
    async fn rehearse(
        &self,
        records: &[Option<MigrationRecord>],
        old: &OldRelease<'_>,
        left: &[String],
    ) -> Result<Outcome<Examined>, NotTried> {
        let migrated = Vec::from_iter(self.with_others().map(|run| run.copy));
        let (carried, kept) = rolled_back(&migrated, records).await?;
        let has_rows = kept.iter().any(|kept| kept.rows > 0);
        let mut started = self.start_old(old, &carried, "after the rollback", self.layers()).await?;
        let mut result = kept.into_iter().map(RollbackTrial::Passed).collect::<Vec<_>>();
        if let Err(failure) = started.result() {
            let (plain, _) = rolled_back(&Vec::from_iter(carried.iter().map(Box::as_ref)), &[]).await?;
            let unchanged = self.tries.place.join("old-layers");
            if let Err(failure) = self.start_old(old, &plain, "as it is today", unchanged).await?.result() {
                return Err(NotTried(format!("the sandbox may be the cause: {}", failure.message())));
            }
            started = self.start_old(old, &plain, "without later writes", self.layers()).await?;
            if started.result().is_err() {
                self.note_rollback(&RollbackTrial::Failed);
                let text = format!(
                    "{}; the new release writes files that no rollback puts back: {}",
                    failure.message(),
                    listed(left)
                );
                return Ok(Err((TrialVerdict::Failed, HostCode::NotInstalled.failure(text))));
            }
            if has_rows {
                result.fill(RollbackTrial::OnlyWithoutWrites);
            }
        }
        for (run, result) in self.with_others().zip(result) {
            run.report(|report| report.rollback = Some(result));
        }
        Ok(Ok(started.examined))
    }

    /// `new`: the new release's sandbox.
    async fn old_release<'w>(&self, new: &Apart, workers: &'w [Worker]) -> Result<OldRelease<'w>, NotTried> {
        let mut start = self.old_start()?.clone();
        start.until.stop_wait = STOP_WAIT;
        let mut sandbox = Apart { hosts: new.hosts.clone(), servers: new.servers.clone(), ..self.sandbox() };
        sandbox.copies.clear();
        let mut image = None;
        if let Some(release) = self.order.release.as_ref().and_then(|stage| stage.release.as_deref())
            && let (ReleaseKind::Image(spec), Some(new)) = (&release.kind, self.image.get())
        {
            let directory = new.directory.clone();
            on_files(move || remove_dir_if_there(&directory)).await?;
            let unpacked = UnpackedImage::unpack(spec, &release.replaces, new.directory.clone()).await;
            image.insert(unpacked.map_err(NotTried)?).composed.clone_from(&new.composed);
            sandbox.seen_at.push((new.directory.clone(), image::ROOT.into()));
        }
        Ok(OldRelease { start, sandbox, image, workers })
    }

    async fn start_old(
        &self,
        old: &OldRelease<'_>,
        copies: &Copies,
        when: &str,
        layers: std::path::PathBuf,
    ) -> Result<Started, NotTried> {
        let copy = copies.first().ok_or_else(|| NotTried("nothing was copied".to_owned()))?.as_ref();
        copy.admit_application();
        let image = old.image.clone().map(Into::into).unwrap_or_default();
        let run = Run {
            tries: self.tries,
            order: self.order,
            database: self.database,
            copy,
            others: Vec::new(),
            image,
        };
        let (sandbox, what) =
            (Apart { layers: Some(layers), ..old.sandbox.clone() }, format!("the old release {when}"));
        run.start_again(&sandbox, &old.start, &what, old.workers).await?.map_err(NotTried)
    }
}

/// The copies that take the place of these. Those without a record get no later writes.
async fn rolled_back(
    copies: &[&dyn TrialCopy],
    records: &[Option<MigrationRecord>],
) -> Result<(Copies, Vec<KeptWrites>), NotTried> {
    let (mut restored, mut kept) = (Copies::new(), Vec::new());
    for (at, copy) in copies.iter().enumerate() {
        let (copy, writes) = copy.rolled_back(records.get(at).and_then(Option::as_ref)).await?;
        if let Some(first) = restored.first_mut() {
            first.include(copy.as_ref()).await?;
        }
        restored.push(copy);
        kept.push(writes);
    }
    Ok((restored, kept))
}
