//! SQLite 3 in one directory of one host: lockout method `path-per-epoch`, fencing table beside the files.
//!
//! SQLite has no logins, so nobody can be refused; but whoever holds an earlier file writes where nobody reads. Such
//! writes are *diverted*, and counted. Sessions are the processes of this host that have the file open.

mod backup;
mod capable;
mod content;
mod fencing_table;
mod foreign;
mod grant;
mod late;
mod lockout;
mod openers;
mod place;
mod restore;
pub(crate) mod self_test;
mod writes;

use crate::{
    Answer, BeforeStart, DatabaseAdapter, DatabaseCode, Means,
    adapter::step::Step,
    lockout::fencing_table::{FencingRows, LockoutState},
    shared::evidence,
};
use async_trait::async_trait;
use lockkeeper_agent::host::{DatabaseFacts, Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    cluster::DatabaseSpec,
    ids::{ClusterId, DatabaseName},
    observe::{ForeignLocks, WrittenRows},
    plan::StepValue,
};
use openers::{Look, Opener};
use place::DatabaseDir;
use secrecy::SecretString;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    time::Duration,
};

/// How many looks in a row must show nobody.
const SAMPLES: u32 = 4;
const SAMPLE_GAP: Duration = Duration::from_millis(100);
/// How many looks are taken before somebody who has the file open counts as staying: other agents of ours read facts
/// for some milliseconds at a time.
const LOOKS: u32 = 30;

/// Stands in for a verifier: this lockout method needs no credential.
const NO_VERIFIER: &str = "path-per-epoch";

#[derive(Clone)]
pub struct Sqlite {
    name: DatabaseName,
    spec: DatabaseSpec,
    place: DatabaseDir,
}

impl Sqlite {
    pub fn new(name: DatabaseName, spec: DatabaseSpec, _means: &Means) -> Self {
        let directory = PathBuf::from(spec.instances.first().map(String::as_str).unwrap_or_default());
        let place = DatabaseDir { directory, stem: spec.name.clone() };
        Self { name, spec, place }
    }

    /// Commits that migrations made into fenced files after a freeze, by file. Say `diverted`, not `refused`.
    pub fn late_writes(&self) -> Result<BTreeMap<String, u64>, Failure> {
        Ok(self.diverted()?)
    }

    fn diverted(&self) -> Answer<BTreeMap<String, u64>> {
        let mut counted = BTreeMap::new();
        for (file, mark) in fencing_table::fenced(&self.place)? {
            let now = late::Written::read(&self.place.file(&file))?;
            counted.insert(file, now.since(&mark.parse()?));
        }
        Ok(counted)
    }

    /// For evidence: nothing when nothing was diverted.
    fn diverted_told(&self) -> Answer<String> {
        let counted = self.diverted()?;
        let told: Vec<String> = counted
            .iter()
            .filter(|(_, commits)| **commits > 0)
            .map(|(file, commits)| format!("; diverted: {commits} commits in {file}"))
            .collect();
        Ok(told.concat())
    }

    /// The live file: the link's target or, while there is no link, the file in the lockout row of any
    /// group that has a lockout.
    fn live(&self, rows: &FencingRows) -> Answer<String> {
        if let Some(linked) = self.place.linked()? {
            return Ok(linked);
        }
        match rows.lockouts.iter().find(|lockout| lockout.state != LockoutState::Open) {
            Some(lockout) => Ok(lockout.live.clone()),
            None => Err(DatabaseCode::LockoutFiles.refuse(format!(
                "{} does not exist, and the fencing table shows no lockout that removed it",
                self.place.link().display()
            ))),
        }
    }

    fn live_path(&self) -> Answer<PathBuf> {
        let rows = fencing_table::look(&self.place)?;
        Ok(self.place.file(&self.live(&rows)?))
    }

    /// Looks until nobody had `file` open in [`SAMPLES`] looks in a row; the last openers when that never came, or when one
    /// of them was stopped for as many.
    async fn nobody(&self, file: &Path) -> Answer<Result<Look, Vec<Opener>>> {
        let (mut quiet, mut stopped) = (0, 0);
        let mut last = Vec::new();
        for round in 0..LOOKS {
            if round > 0 {
                tokio::time::sleep(SAMPLE_GAP).await;
            }
            let path = file.to_owned();
            let look = crate::shared::blocking(move || openers::look(&path)).await?;
            if look.openers.is_empty() {
                quiet += 1;
                if quiet >= SAMPLES {
                    return Ok(Ok(look));
                }
            } else {
                quiet = 0;
                stopped = if look.openers.iter().any(|opener| opener.stopped) { stopped + 1 } else { 0 };
                last = look.openers;
                if stopped >= SAMPLES {
                    break;
                }
            }
        }
        Ok(Err(last))
    }

    /// That nobody has the file open, for the evidence; or the refusal that names who has.
    async fn prove_quiet(&self, file: &Path, code: DatabaseCode) -> Answer<String> {
        match self.nobody(file).await? {
            Ok(look) => {
                let hidden = match look.hidden {
                    0 => String::new(),
                    some => format!(", {some} processes of other users could not be inspected"),
                };
                Ok(format!(
                    "in {SAMPLES} checks {} ms apart no other process has {} open{hidden}",
                    SAMPLE_GAP.as_millis(),
                    file.display()
                ))
            }
            Err(openers) => {
                let named: Vec<String> = openers.iter().map(ToString::to_string).collect();
                Err(code.refuse(format!(
                    "{} is open: {}; nothing was ended",
                    file.display(),
                    named.join("; ")
                )))
            }
        }
    }

    async fn no_writers(&self, work: &Work) -> Answer<Done> {
        let this = self.clone();
        let file = crate::shared::blocking(move || this.live_path()).await?;
        let mut done = evidence::done(self.prove_quiet(&file, DatabaseCode::ForgottenNode).await?);
        done.outputs.extend(self.on_files(work, move |this, work| this.loss(work, &file)).await?);
        Ok(done)
    }

    fn login_created(&self) -> Done {
        evidence::done_with(
            "SQLite needs no temporary login; the migrating node is given a path",
            [(StepValue::Verifier.of(&self.name), NO_VERIFIER.to_owned())],
        )
    }

    async fn look(&self, work: &Work) -> Answer<Precheck> {
        match Step::of(&work.action)? {
            // The proof is the whole step: what was seen is what is told.
            Step::ProveNoWriters => Ok(Precheck::AlreadyDone(self.no_writers(work).await?)),
            Step::Backup(action) => self.backup_precheck(work, action).await,
            Step::ProveBackup(action) => self.prove_precheck(work, action).await,
            Step::LockOut => self.lockout_precheck(work).await,
            Step::CreateLogin => Ok(Precheck::AlreadyDone(self.login_created())),
            Step::AdmitMigration => self.admit_precheck(work).await,
            Step::CloseGrant => self.close_precheck(work).await,
            Step::Unlock => self.open_precheck(work).await,
            Step::RestoreDatabase(action) => self.swap_precheck(work, action).await,
        }
    }

    async fn act(&self, work: &Work) -> Answer<()> {
        match Step::of(&work.action)? {
            Step::ProveNoWriters | Step::CreateLogin => Ok(()),
            Step::Backup(action) => self.backup_perform(work, action).await,
            Step::ProveBackup(action) => self.prove_perform(work, action).await,
            Step::LockOut => self.lockout_perform(work).await,
            Step::AdmitMigration => self.admit_perform(work).await,
            Step::CloseGrant => self.close_perform(work).await,
            Step::Unlock => self.open_perform(work).await,
            Step::RestoreDatabase(action) => self.swap_perform(work, action).await,
        }
    }

    async fn look_after(&self, work: &Work) -> Answer<Postcheck> {
        match Step::of(&work.action)? {
            Step::ProveNoWriters => Ok(Postcheck::Proven(self.no_writers(work).await?)),
            Step::Backup(action) => self.backup_postcheck(work, action).await,
            Step::ProveBackup(action) => self.prove_postcheck(work, action).await,
            Step::LockOut => self.lockout_postcheck(work).await,
            Step::CreateLogin => Ok(Postcheck::Proven(self.login_created())),
            Step::AdmitMigration => self.admit_postcheck(work).await,
            Step::CloseGrant => self.close_postcheck(work).await,
            Step::Unlock => self.open_postcheck(work).await,
            Step::RestoreDatabase(action) => self.swap_postcheck(work, action).await,
        }
    }

    /// Runs work on files, with this adapter and the step, on a thread that may wait.
    async fn on_files<T: Send + 'static>(
        &self,
        work: &Work,
        job: impl FnOnce(&Sqlite, &Work) -> Answer<T> + Send + 'static,
    ) -> Answer<T> {
        let (this, work) = (self.clone(), work.clone());
        crate::shared::blocking(move || job(&this, &work)).await
    }

    fn identity(&self, file: &Path) -> Answer<String> {
        Ok(format!("{}/{}", content::value(file, "pragma application_id")?, self.place.inode()?))
    }

    /// Copies the set's file beside the live one as `new_name` and proves it whole. Fails when that name is taken.
    pub async fn restore_beside(
        &self,
        directory: &Path,
        new_name: &str,
        _group: &ClusterId,
    ) -> Result<(), Failure> {
        let (this, directory, new_name) = (self.clone(), directory.to_owned(), new_name.to_owned());
        Ok(crate::shared::blocking(move || this.restore_as(&directory, &new_name)).await?)
    }
}

#[async_trait]
impl DatabaseAdapter for Sqlite {
    async fn precheck(&self, work: &Work) -> Precheck {
        self.look(work).await.unwrap_or_else(crate::Refusal::into_precheck)
    }

    async fn perform(&self, work: &Work) -> Result<(), Failure> {
        Ok(self.act(work).await?)
    }

    async fn postcheck(&self, work: &Work) -> Postcheck {
        self.look_after(work).await.unwrap_or_else(crate::Refusal::into_postcheck)
    }

    async fn migration_values(&self, work: &Work) -> Result<BTreeMap<String, SecretString>, Failure> {
        let path = self.place.file(&self.place.granted(work.token)).to_string_lossy().into_owned();
        Ok(BTreeMap::from([(StepValue::Path.of(&self.name), SecretString::from(path))]))
    }

    async fn query_value(&self, sql: &str) -> Result<String, Failure> {
        let (this, sql) = (self.clone(), sql.to_owned());
        Ok(crate::shared::blocking(move || content::value(&this.live_path()?, &sql)).await?)
    }

    async fn written_rows(&self, outputs: &BTreeMap<String, String>) -> Answer<WrittenRows> {
        let (this, baseline) = (self.clone(), outputs.get(&StepValue::OpenedMark.of(&self.name)).cloned());
        let Some(baseline) = baseline else { return Ok(WrittenRows::default()) };
        let now = crate::shared::blocking(move || Ok(content::Content::read(&this.live_path()?)?.counter()));
        let same = matches!(tokio::time::timeout(crate::acts::SCAN_LIMIT, now).await, Ok(Ok(now)) if now == baseline);
        Ok(WrittenRows { rows: same.then_some(0), ..WrittenRows::default() })
    }

    async fn capabilities(&self) -> Vec<(&'static str, Result<String, Failure>)> {
        self.try_out().await
    }

    async fn facts(&self, schema: &str) -> Result<DatabaseFacts, Failure> {
        let (this, schema) = (self.clone(), schema.to_owned());
        let facts = crate::shared::blocking(move || {
            let file = this.live_path()?;
            Ok(DatabaseFacts { identity: this.identity(&file)?, schema: content::value(&file, &schema)? })
        });
        Ok(facts.await?)
    }

    async fn foreign_locks(&self) -> Result<ForeignLocks, Failure> {
        let this = self.clone();
        Ok(crate::shared::blocking(move || this.foreign()).await?)
    }

    async fn is_locked(&self) -> Answer<bool> {
        Ok(self.place.linked()?.is_none())
    }

    async fn look_group(&self, work: &Work) -> Answer<()> {
        self.on_files(work, |this, work| {
            fencing_table::look(&this.place)?
                .may_act(&work.cluster, &this.name, &work.marks, work.token)
                .map(drop)
        })
        .await
    }

    async fn mark_group(&self, work: &Work) -> Answer<()> {
        if work.marks.newest(&self.name).is_none() {
            return self.look_group(work).await;
        }
        self.on_files(work, |this, work| {
            fencing_table::act(&this.place, |act| {
                match act.rows.may_act(&work.cluster, &this.name, &work.marks, work.token)? {
                    Some(mark) => act.put_mark(work, mark),
                    None => Ok(()),
                }
            })
        })
        .await
    }

    async fn before_start(&self, schema: &str) -> Result<BeforeStart, Failure> {
        let (this, schema) = (self.clone(), schema.to_owned());
        let look = crate::shared::blocking(move || {
            let rows = fencing_table::look(&this.place)?;
            let file = this.place.file(&this.live(&rows)?);
            let busy = rows.busy();
            // In the middle of an upgrade the schema may not be readable, and does not matter.
            let asked = !schema.is_empty() && busy.is_empty();
            let schema = asked.then(|| content::value(&file, &schema)).transpose()?;
            Ok(BeforeStart { busy, schema })
        });
        Ok(look.await?)
    }
}
