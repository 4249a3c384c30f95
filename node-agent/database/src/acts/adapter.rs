//! Which act serves which step, and what else is asked of a database.

use super::{
    Acting, Admits, Copies, Dialect, LocksOut, LoginAdapter, Opens, Reach, Reached, Swaps, Watches, repair,
};
use crate::{
    Answer, BeforeStart, Copier, DatabaseAdapter, DatabaseCode, Refusal, ServerSettings,
    acts::{
        lock_wait::{self, Blocker},
        temporary_login,
    },
    adapter::step::Step,
    backup::set::BackupSet,
    shared::{
        fingerprint,
        instance::{Instance, Login},
        purpose::Purpose,
    },
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Blocked, DatabaseFacts, Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::observe::{ForeignLocks, KEPT_DATABASES, ServerFacts, WrittenRows};
use lockkeeper_core::{
    carry::CarryReport,
    ids::ClusterId,
    observe::Replication,
    plan::trial::size,
    rollout::{backup_jobs::BackupTask, replication::History},
    time::Millis,
};
use secrecy::SecretString;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use tokio::time::{Duration, Instant};

/// How long a step that has begun waits for a server that restarts.
const RESTART_LIMIT: Duration = Duration::from_secs(30);

/// What an engine is asked by day.
#[async_trait]
pub trait Checks: Reach {
    /// Tries by harmless real acts what a rollout needs, each with its name and what was seen; `restores` unless another agent
    /// does.
    async fn try_out(&self, found: &Self::Found, restores: bool) -> Vec<(&'static str, Answer<String>)>;
}

#[async_trait]
pub trait Shows: Reach {
    /// The writable instance, as the migrating node finds it with only its own `login`.
    async fn instance_for(&self, login: &Login) -> Answer<Instance>;

    /// Prepares the server for the migration tool's first use of the temporary login.
    async fn prepare_login(&self, _instance: &Instance, _login: &Login) {}

    /// Enters with a login that was made a moment ago, where the server tells logins by where they come from.
    async fn enter_anew(&self) -> Option<Answer<String>> {
        None
    }

    /// Who copies the live database for a trial, where that can be done.
    fn copier(&self) -> Option<&dyn Copier> {
        None
    }

    /// Who switches settings of the server, where it has any.
    fn settings(&self) -> Option<&dyn ServerSettings> {
        None
    }

    /// The sessions of others that `login` has been waiting for since a second or more.
    async fn blockers(&self, found: &Self::Found, login: &str) -> Answer<Vec<Blocker>>;

    async fn locks(&self) -> Answer<ForeignLocks>;
}

impl<E: Dialect> LoginAdapter<E>
where
    Self: Admits + Opens + LocksOut + Swaps + Checks + Shows,
{
    async fn look(&self, work: &Work) -> Answer<Precheck> {
        match Step::of(&work.action)? {
            Step::ProveNoWriters => self.quiet_precheck(work).await,
            Step::Backup(action) => self.backup_precheck(work, action).await,
            Step::ProveBackup(action) => self.prove_precheck(work, action).await,
            Step::LockOut => self.lockout_precheck(work).await,
            Step::CreateLogin => {
                temporary_login::precheck(&self.secrets, &self.name, work, self.account_of(work.me.as_str()))
            }
            Step::AdmitMigration => self.admit_precheck(work).await,
            Step::CloseGrant => match self.kept_login(work) {
                Some(login) => self.drop_precheck(work, login).await,
                None => self.close_precheck(work).await,
            },
            Step::Unlock => self.open_precheck(work).await,
            Step::RestoreDatabase(action) => self.swap_precheck(work, action).await,
        }
    }

    async fn act(&self, work: &Work) -> Answer<()> {
        match Step::of(&work.action)? {
            Step::ProveNoWriters => self.quiet_perform(work).await,
            Step::Backup(action) => self.backup_perform(work, action).await,
            Step::ProveBackup(action) => self.prove_perform(work, action).await,
            Step::LockOut => self.lockout_perform(work).await,
            Step::CreateLogin => {
                temporary_login::perform(&self.secrets, &self.name, work, E::verifier_for(&self.spec))
            }
            Step::AdmitMigration => self.admit_perform(work).await,
            Step::CloseGrant => match self.kept_login(work) {
                Some(login) => self.drop_perform(work, login).await,
                None => self.close_perform(work).await,
            },
            Step::Unlock => {
                self.record_tables(work).await;
                self.open_perform(work).await
            }
            Step::RestoreDatabase(action) => self.swap_perform(work, action).await,
        }
    }

    async fn look_after(&self, work: &Work) -> Answer<Postcheck> {
        match Step::of(&work.action)? {
            Step::ProveNoWriters => self.quiet_postcheck(work).await,
            Step::Backup(action) => self.backup_postcheck(work, action).await,
            Step::ProveBackup(action) => self.prove_postcheck(work, action).await,
            Step::LockOut => self.lockout_postcheck(work).await,
            Step::CreateLogin => {
                temporary_login::postcheck(&self.secrets, &self.name, work, self.account_of(work.me.as_str()))
            }
            Step::AdmitMigration => self.admit_postcheck(work).await,
            Step::CloseGrant => match self.kept_login(work) {
                Some(login) => self.drop_postcheck(work, login).await,
                None => self.close_postcheck(work).await,
            },
            Step::Unlock => self.open_postcheck(work).await,
            Step::RestoreDatabase(action) => self.swap_postcheck(work, action).await,
        }
    }

    /// Adds the outputs that do not depend on how a step was verified.
    async fn completed(&self, work: &Work, done: Done) -> Answer<Done> {
        self.with_position(work, self.with_recorded(work, done).await?).await
    }

    /// Passes on the `answer` of a step. A session is kept in the application's database only where the next step is ours too: the
    /// vendor's upgrade may want to be alone there, and the application needs every session that the database allows.
    fn leaving<T>(&self, work: &Work, answer: T) -> T {
        let ours_next = matches!(
            Step::of(&work.action),
            Ok(Step::ProveNoWriters | Step::Backup(_) | Step::ProveBackup(_) | Step::LockOut)
        );
        if !ours_next {
            self.leave();
        }
        answer
    }

    async fn tried(&self, restores: bool) -> Vec<(&'static str, Result<String, Failure>)> {
        let found = match self.find_for(Purpose::Restore).await {
            Ok(found) => found,
            Err(refusal) => return vec![("reach every instance", Err(refusal.into()))],
        };
        let mut tried = self.try_out(&found, restores).await;
        if let Some(refusal) =
            found.fencing_rows().await.err().filter(|refusal| refusal.code == DatabaseCode::TwinDatabase)
        {
            tried.push(("recognise the database", Err(refusal)));
        }
        if let Err(refusal) =
            crate::lockout::sessions::none_left_prepared(found.session(), &self.spec.name).await
        {
            tried.push(("find no prepared transaction", Err(refusal)));
        }
        // It only informs, so a failure to read it blocks nothing.
        let kept = self.kept_sizes(&found).await.unwrap_or_default();
        tried.extend((!kept.is_empty()).then(|| (KEPT_DATABASES, Ok(describe_kept(&kept)))));
        tried.into_iter().map(|(what, said)| (what, said.map_err(Failure::from))).collect()
    }
}

fn describe_kept(kept: &[[String; 2]]) -> String {
    let each = kept.iter().map(|[name, bytes]| {
        format!("{name} ({})", bytes.parse().map_or_else(|_| "size unknown".to_owned(), size))
    });
    format!("kept on the server: {}", Vec::from_iter(each).join(", "))
}

#[async_trait]
impl<E: Dialect> DatabaseAdapter for LoginAdapter<E>
where
    Self: Admits + Opens + LocksOut + Swaps + Checks + Shows,
{
    async fn precheck(&self, work: &Work) -> Precheck {
        let seen = match self.look(work).await {
            Ok(Precheck::AlreadyDone(done)) => self.completed(work, done).await.map(Precheck::AlreadyDone),
            other => other,
        };
        self.leaving(work, seen).unwrap_or_else(Refusal::into_precheck)
    }

    async fn perform(&self, work: &Work) -> Result<(), Failure> {
        // If the first two fail, only an operator can go on; the others would undo the upgrade. All can be repeated.
        let repeats = matches!(
            Step::of(&work.action),
            Ok(Step::CloseGrant | Step::Unlock | Step::Backup(_) | Step::ProveBackup(_))
        );
        let mut give_up = None;
        loop {
            match self.leaving(work, self.act(work).await) {
                Err(refusal)
                    if repeats
                        && refusal.code == DatabaseCode::Unreachable
                        && Instant::now()
                            < *give_up.get_or_insert_with(|| Instant::now() + RESTART_LIMIT) =>
                {
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
                answer => return Ok(answer?),
            }
        }
    }

    async fn postcheck(&self, work: &Work) -> Postcheck {
        let seen = match self.look_after(work).await {
            Ok(Postcheck::Proven(done)) => self.completed(work, done).await.map(Postcheck::Proven),
            other => other,
        };
        self.leaving(work, seen).unwrap_or_else(Refusal::into_postcheck)
    }

    fn set_history(&mut self, history: History) {
        if !history.instances.is_empty() {
            self.spec.instances.clone_from(&history.instances);
        }
        self.history = Some(history);
    }

    async fn replication(&self, group: Option<&ClusterId>) -> Answer<Option<Replication>> {
        self.observe_replication(&self.find_current().await?, group).await
    }

    async fn capabilities(&self) -> Vec<(&'static str, Result<String, Failure>)> {
        self.tried(true).await
    }

    async fn own_capabilities(&self) -> Vec<(&'static str, Result<String, Failure>)> {
        self.tried(false).await
    }

    async fn enter_as_upgrader(&self) -> Option<Result<String, Failure>> {
        Some(self.enter_anew().await?.map_err(Failure::from))
    }

    fn copier(&self) -> Option<&dyn Copier> {
        Shows::copier(self)
    }

    fn settings(&self) -> Option<&dyn ServerSettings> {
        Shows::settings(self)
    }

    async fn servers(&self) -> Answer<ServerFacts> {
        let Some(commands) = E::REPAIR else { return Ok(ServerFacts::default()) };
        let found = self.find_current().await?;
        let mut on_primary = self.spec.clone();
        on_primary.instances = vec![found.instance().to_string()];
        let rows = found.fencing_rows().await?;
        Ok(ServerFacts {
            replication: self.observe_replication(&found, None).await?,
            lockouts: repair::lockouts(commands, &self.name, &on_primary, &rows)?,
            uptime: found
                .ask(E::uptime(&self.spec))
                .await
                .ok()
                .and_then(|seconds| seconds.parse().ok())
                .map(Millis::from_secs),
        })
    }

    async fn is_locked(&self) -> Answer<bool> {
        let found = self.find_current().await?;
        let rows = found.fencing_rows().await?;
        // A first start keeps its login beyond the end of its attempt.
        let latest = rows.grants.iter().max_by_key(|row| row.token);
        let login = latest.map(|row| self.login_of(row.token, &row.member)).transpose()?;
        Ok(self.sorted(&found, login.as_deref()).await?.disable.is_empty())
    }

    async fn check_set(&self, set: &BackupSet) -> Answer<()> {
        self.has_client(set).await?;
        self.check_copy_or_dump(set).await
    }

    async fn has_copy(&self, set: &BackupSet) -> Answer<bool> {
        self.keeps_copy(set).await
    }

    async fn verify_copy(&self, set: &BackupSet) -> Answer<()> {
        self.verify_server_copy(set).await
    }

    async fn run_backup_task(&self, group: &ClusterId, task: &BackupTask) -> Answer<()> {
        // A session that is kept in the application's database would take one of its connections.
        let done = self.run_task(group, task).await;
        self.leave();
        done
    }

    async fn forget_set(&self, work: &Work, set: &BackupSet) -> Answer<()> {
        if let Some(copy) = set.manifest.copy() {
            let found = self.find_answering(Purpose::Restore).await?.0;
            if self.server_copies(&found, &work.cluster).await?.contains(&copy) {
                self.drop_copy(&found, &copy).await?;
            }
        }
        self.expire_preview(set, true).await?;
        self.forget(set).await?;
        let set = set.clone();
        crate::shared::blocking(move || set.remove_dump()).await
    }

    async fn find_failed(&self, failed: crate::FailedDatabase<'_>) -> Answer<Vec<String>> {
        self.failed_names(&self.find_answering(Purpose::Inspect).await?.0, failed).await
    }

    async fn drop_failed(&self, failed: crate::FailedDatabase<'_>) -> Answer<()> {
        let (found, _silent) = self.find_answering(Purpose::Restore).await?;
        for name in self.failed_names(&found, failed).await? {
            self.drop_kept(&found, failed, &name).await?;
        }
        Ok(())
    }

    async fn watch(&self, work: &Work) -> Answer<()> {
        self.leaving(work, self.watch_grant(work).await)
    }

    async fn lock_wait(&self, work: &Work) -> Answer<Option<Blocked>> {
        let (found, _silent) = self.find_answering(Purpose::Inspect).await?;
        let blockers = self.blockers(&found, &self.login_of(work.token, work.me.as_str())?).await?;
        Ok(lock_wait::report(&self.spec.name, blockers))
    }

    async fn migration_values(&self, work: &Work) -> Result<BTreeMap<String, SecretString>, Failure> {
        let password = match self.account_of(work.me.as_str()) {
            // Windows vouches for it.
            Some(_) => SecretString::from(""),
            None => self.secrets.secret(&self.name, work.token)?,
        };
        let login = Login::new(self.login_of(work.token, work.me.as_str())?, password);
        let instance = self.instance_for(&login).await?;
        self.prepare_login(&instance, &login).await;
        let mut values = login.values(&instance, &self.spec.name);
        // A tool that stores the address must not get a port that changes with the next restart.
        let named = self.spec.named_instance();
        values.extend(named.map(|named| ("credential.server".to_owned(), named.to_string().into())));
        Ok(values)
    }

    async fn written_rows(&self, outputs: &BTreeMap<String, String>) -> Answer<WrittenRows> {
        self.written_since_unlock(&self.find_answering(Purpose::FencingTable).await?.0, outputs).await
    }

    async fn preview_carry(&self, set: &BackupSet, record: &str) -> Answer<CarryReport> {
        self.preview_later_writes(set, record).await
    }

    async fn end_preview(&self, set: &BackupSet) -> Answer<()> {
        self.expire_preview(set, false).await
    }

    async fn query_value(&self, sql: &str) -> Result<String, Failure> {
        let (found, _silent) = self.find_answering(Purpose::Inspect).await?;
        Ok(self.value(&found, fingerprint::or_default(self.spec.engine, sql)).await?)
    }

    /// A standby that is down does not matter to who only looks: the acts that need it say so, and `check` tries them.
    async fn facts(&self, schema: &str) -> Result<DatabaseFacts, Failure> {
        let (found, _silent) = self.find_answering(Purpose::Inspect).await?;
        let schema = self.value(&found, fingerprint::or_default(self.spec.engine, schema)).await?;
        Ok(DatabaseFacts { identity: found.identity(), schema })
    }

    async fn foreign_locks(&self) -> Result<ForeignLocks, Failure> {
        let mut seen = self.locks().await?;
        let is_admin = |login: &String| self.spec.admin.as_ref().is_some_and(|admin| admin.user == *login);
        let logins = BTreeSet::from_iter(seen.writers.iter().map(|writer| writer.login.clone()));
        let (found, _silent) = self.find_answering(Purpose::Inspect).await?;
        let kept = self.sorted(&found, None).await?.writing;
        seen.unstoppable =
            logins.into_iter().filter(|login| is_admin(login) || kept.contains(login)).collect();
        seen.unwatched = self.uncovered(&found, kept).await?.into_iter().collect();
        seen.uncounted = self.why_uncounted(&found).await?;
        if let Some(carrier) = self.carrier() {
            seen.cannot_carry = carrier.may_carry(&found).await.err().map(|refusal| refusal.text);
        }
        Ok(seen)
    }

    // The fencing table can be read even if a restore has renamed the database.
    async fn look_group(&self, work: &Work) -> Answer<()> {
        let (found, _silent) = self.find_renamed(Purpose::Inspect).await?;
        let rows = found.fencing_rows().await?;
        rows.may_act(&work.cluster, &self.name, &work.marks, work.token).map(drop)
    }

    async fn mark_group(&self, work: &Work) -> Answer<()> {
        if work.marks.newest(&self.name).is_none() {
            return self.look_group(work).await;
        }
        let (found, _silent) = self.find_renamed(Purpose::FencingTable).await?;
        let found = Self::with_fencing_table(found).await?;
        // With nothing to write, no lock is needed.
        if found.fencing_rows().await?.may_act(&work.cluster, &self.name, &work.marks, work.token)?.is_none()
        {
            return Ok(());
        }
        let act = self.begin(&found).await?;
        match act.rows().may_act(&work.cluster, &self.name, &work.marks, work.token)? {
            Some(mark) => act.mark(&work.cluster, work.me.as_str(), mark).await,
            // Ending the session ends the act.
            None => Ok(()),
        }
    }

    async fn before_start(&self, schema: &str) -> Result<BeforeStart, Failure> {
        let found = self.find_to_start().await?;
        let busy = found.fencing_rows().await?.busy();
        // In the middle of an upgrade the schema may not be readable, and does not matter.
        let schema = if schema.is_empty() || !busy.is_empty() {
            None
        } else {
            Some(self.value(&found, schema).await?)
        };
        Ok(BeforeStart { busy, schema })
    }
}
