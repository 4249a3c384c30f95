//! The interface between the agent and an engine, and what all its implementations share.

pub(crate) mod left;
pub(crate) mod settings;
pub(crate) mod step;

use crate::{
    Answer, Copier, DatabaseCode, FailedDatabase,
    backup::set::BackupSet,
    lockout::schema_state::{SchemaState, schema_state},
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Blocked, DatabaseFacts, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    carry::CarryReport, ids::ClusterId, observe::ForeignLocks, plan::action::SchemaProbe,
    rollout::backup_jobs::BackupTask,
};
use secrecy::SecretString;
use settings::ServerSettings;
use std::collections::BTreeMap;

/// How long the database that a preview has restored waits for the rollback.
pub const PREVIEW_KEPT: std::time::Duration = std::time::Duration::from_secs(15 * 60);

/// One database, seen from one agent. All calls may be repeated; every call ends within its own limits.
#[async_trait]
pub trait DatabaseAdapter: Send + Sync {
    /// Looks, changes nothing. Serves the database actions except `UpgradeDatabase`.
    async fn precheck(&self, work: &Work) -> Precheck;

    /// Acts, under the token of `work`.
    async fn perform(&self, work: &Work) -> Result<(), Failure>;

    /// Looks whether the effect is there.
    async fn postcheck(&self, work: &Work) -> Postcheck;

    /// The values for the upgrade tool's templates in the attempt `work.token`, by placeholder without braces:
    /// `credential.user`, `credential.password`, `credential.host`, `credential.port`, `credential.database`
    /// (PostgreSQL, MariaDB), `database.NAME.path` (SQLite).
    async fn migration_values(&self, work: &Work) -> Result<BTreeMap<String, SecretString>, Failure>;

    /// The one value a query answers, as text, in a read-only session; fails unless it is one row with one column.
    /// An empty query reads the [fingerprint](crate::shared::fingerprint).
    async fn query_value(&self, sql: &str) -> Result<String, Failure>;

    /// What the engine says of the database, with the schema's version by `schema`.
    async fn facts(&self, schema: &str) -> Result<DatabaseFacts, Failure>;

    /// Tries by harmless real acts what a rollout needs, each with its name and what was seen. Leaves nothing behind.
    async fn capabilities(&self) -> Vec<(&'static str, Result<String, Failure>)>;

    /// The same without what another agent tries at this time: what one restore tells of a server needs no second one.
    async fn own_capabilities(&self) -> Vec<(&'static str, Result<String, Failure>)> {
        self.capabilities().await
    }

    /// Tries from this host what a migration does first: to connect with a newly created login. Leaves nothing behind. None
    /// if the server does not distinguish logins by where they come from.
    async fn enter_as_upgrader(&self) -> Option<Result<String, Failure>> {
        None
    }

    /// Who copies the live database for a trial of its upgrade; none where that cannot be done.
    fn copier(&self) -> Option<&dyn Copier> {
        None
    }

    /// Who switches settings of its server; none where the engine has none.
    fn settings(&self) -> Option<&dyn ServerSettings> {
        None
    }

    /// Other tools' locks in the database and who could hold them. Reads only; nothing is ever released.
    async fn foreign_locks(&self) -> Result<ForeignLocks, Failure>;

    /// For the boot guard: whether the fencing table shows an upgrade, and the schema's version by `schema` (empty: not
    /// asked). Changes nothing. Only the writable instance has to answer.
    async fn before_start(&self, schema: &str) -> Result<BeforeStart, Failure>;

    /// What has been written since the rollout with these `outputs` unlocked the database. Users may be working.
    async fn written_rows(
        &self,
        _outputs: &BTreeMap<String, String>,
    ) -> Answer<lockkeeper_core::observe::WrittenRows> {
        Ok(lockkeeper_core::observe::WrittenRows::default())
    }

    /// What a rollback would keep and lose of the writes since the migration. `record` is the output `Recorded`. Users may be working.
    ///
    /// Unless nothing was written, it restores the backup beside the live database and tries the changes there. That takes as long as a
    /// restore, so it must run to its end. The restored database stays for the rollback, until [`DatabaseAdapter::end_preview`].
    async fn preview_carry(&self, set: &BackupSet, _record: &str) -> Answer<CarryReport> {
        Err(DatabaseCode::Unsupported.refuse(format!("{} cannot keep later writes", set.manifest.database)))
    }

    /// Drops the database that a preview has restored, if nobody has used it for [`PREVIEW_KEPT`].
    async fn end_preview(&self, _set: &BackupSet) -> Answer<()> {
        Ok(())
    }

    /// Tells it what the log knows of its servers. From then on it acts only on that timeline, and leaves waiting for standbys to the log.
    fn set_history(&mut self, _history: lockkeeper_core::rollout::replication::History) {}

    /// Primary and standbys now, with what the fencing table holds of `group`; none where the engine does not tell.
    async fn replication(
        &self,
        _group: Option<&ClusterId>,
    ) -> Answer<Option<lockkeeper_core::observe::Replication>> {
        Ok(None)
    }

    /// Refuses if the last effect in the fencing table is not in this group's log. Changes nothing.
    async fn look_group(&self, work: &Work) -> Answer<()>;

    /// As [`DatabaseAdapter::look_group`], and marks this effect as the last one, in one act.
    async fn mark_group(&self, work: &Work) -> Answer<()>;

    /// Primary, standbys and the lockouts in force, for `check` and `doctor`. Changes nothing.
    async fn servers(&self) -> Answer<lockkeeper_core::observe::ServerFacts> {
        Ok(lockkeeper_core::observe::ServerFacts::default())
    }

    /// Whether the application is kept out, whatever the fencing table says. Changes nothing.
    async fn is_locked(&self) -> Answer<bool>;

    /// Refuses if the primary lacks what a backup set keeps on the server, or this host the program that restores it.
    async fn check_set(&self, _set: &BackupSet) -> Answer<()> {
        Ok(())
    }

    /// Whether the server still has the copy that a backup set names.
    async fn has_copy(&self, _set: &BackupSet) -> Answer<bool> {
        Ok(false)
    }

    /// Refuses unless that copy is there and unchanged.
    async fn verify_copy(&self, _set: &BackupSet) -> Answer<()> {
        Ok(())
    }

    /// Does a job between rollouts. Dropping the future interrupts it.
    async fn run_backup_task(&self, _group: &ClusterId, _task: &BackupTask) -> Answer<()> {
        Ok(())
    }

    /// Removes what a backup set keeps outside of its directory; nothing, if that is gone.
    async fn forget_set(&self, _work: &Work, _set: &BackupSet) -> Answer<()> {
        Ok(())
    }

    /// The names under which the server still keeps this failed database.
    async fn find_failed(&self, _failed: FailedDatabase<'_>) -> Answer<Vec<String>> {
        Ok(Vec::new())
    }

    /// Drops what [`DatabaseAdapter::find_failed`] names.
    async fn drop_failed(&self, _failed: FailedDatabase<'_>) -> Answer<()> {
        Ok(())
    }

    /// Checks the sessions once, while the attempt of `work` is open. A session that is neither the migration's nor
    /// declared is ended, and the refusal names it. Does nothing where each attempt has a private location.
    async fn watch(&self, _work: &Work) -> Answer<()> {
        Ok(())
    }

    /// Whose lock the migration of `work` waits for now; none where the engine does not tell.
    async fn lock_wait(&self, _work: &Work) -> Answer<Option<Blocked>> {
        Ok(None)
    }

    /// Reads the schema's version and determines its state. `ended_well`: the upgrade tool exited with success.
    async fn schema_state(
        &self,
        probe: &SchemaProbe,
        ended_well: bool,
    ) -> Result<(SchemaState, String), Failure> {
        let value = self.query_value(&probe.query).await?;
        Ok((schema_state(probe, &value, ended_well), value))
    }
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct BeforeStart {
    /// Unclosed migration attempts and lockouts of any group, for people.
    pub busy: Vec<String>,
    /// The schema's version; none if it was not asked.
    pub schema: Option<String>,
}
