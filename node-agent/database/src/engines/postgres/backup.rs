//! Backup sets of PostgreSQL: a dump, unless the cluster file chooses another kind.

use super::{
    ConnectedServers, Postgres,
    clone::copy_of,
    dump::What,
    equal::Compared,
    fencing_table::ServerSession,
    restore::{DUMP, UNLOCK, drop_database},
    restore_point::RestorePoint,
    session::Purpose,
    taken::Taken,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Carrier, Copies, Made, Proven, Reach as _, Reached as _, no_copy},
    backup::{
        dump_of_copy::Make,
        manifest::{BackupVerification, Reprinted},
        set::BackupSet,
        space,
    },
    lockout::{fencing_table::LockoutState, login::LOGIN_MAX},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{cluster::BackupMethod, ids::ClusterId};
use std::{path::Path, time::Duration};

/// Before PostgreSQL 15 counters are read from a file that may be half a second old. The last writes of the application would
/// seem to come during the backup.
const COUNTERS_LAG: Duration = Duration::from_millis(600);

impl Postgres {
    /// Refuses when a dump may find no room on this host.
    pub(super) async fn dump_room(&self, found: &ConnectedServers) -> Answer<()> {
        let target = self.inspector(found).await?;
        let size = target.value("select pg_database_size(current_database())::text", &[]).await?;
        space::enough(&self.backups()?, size.parse().unwrap_or(0))
    }
}

#[async_trait]
impl Copies for Postgres {
    async fn room(&self, found: &ConnectedServers) -> Answer<()> {
        match self.spec.backup_method {
            BackupMethod::Dump
            | BackupMethod::Auto
            | BackupMethod::Snapshot
            | BackupMethod::Tablespaces { .. } => self.dump_room(found).await,
            BackupMethod::Copy => self.server_room(found).await.map(drop),
            BackupMethod::Program(_) => Ok(()),
        }
    }

    async fn counted(&self, found: &ConnectedServers) {
        if found.primary.session.version < 15 {
            tokio::time::sleep(COUNTERS_LAG).await;
        }
    }

    async fn take(&self, found: &ConnectedServers, directory: &Path, work: &Work) -> Answer<Made> {
        let (mut make, properties) = match self.spec.backup_method {
            BackupMethod::Copy => self.copy_files(found, work).await?,
            BackupMethod::Program(_) => self.take_point(found).await?,
            BackupMethod::Dump
            | BackupMethod::Auto
            | BackupMethod::Snapshot
            | BackupMethod::Tablespaces { .. } => {
                let target = self.inspector(found).await?;
                self.dump(&found.login, &directory.join(DUMP), &target, What::Everything).await?;
                self.noted(found, &target).await?
            }
        };
        // The backup holds the lockout. A rollback lifts that by the fencing table; whoever has only the backup needs this.
        if let Some(lockout) = found
            .fencing_rows()
            .await?
            .lockout(&work.cluster)
            .filter(|lockout| lockout.state != LockoutState::Open)
        {
            make.insert(UNLOCK.to_owned(), Taken::parse(&lockout.captured)?.unlocking());
        }
        Ok((make, properties))
    }

    async fn prove(
        &self,
        found: &ConnectedServers,
        set: &BackupSet,
        scratch: &str,
        group: &ClusterId,
    ) -> Answer<Proven> {
        if let Some(copy) = copy_of(set) {
            return self.prove_files(found, copy).await;
        }
        if let Some(point) = RestorePoint::of(set) {
            return self.prove_point(found, &point).await;
        }
        if scratch.len() > LOGIN_MAX {
            return Err(
                DatabaseCode::LoginName.refuse(format!("{scratch} is too long for a database's name"))
            );
        }
        let (instance, login) = (&found.primary.instance, &found.login);
        let target = self.target(instance, login, Purpose::ReadAll).await?;
        let server = ServerSession::open(instance, login, Purpose::Restore).await?.session;
        self.sweep_scratch(&server, group).await?;
        // A full disk would stop the server for everybody on it.
        self.server_room(found).await?;
        let (dump, mark) = (set.directory.join(DUMP), self.scratch_mark(group));
        let source = set.source(&dump);
        let left_out = self.restore_within_room(found, &server, source, scratch, &mark).await?;
        let copy = (scratch, source, left_out.as_slice(), mark.as_str());
        let compared = self.compare(found, &server, &target, None, copy).await;
        drop_database(&server, scratch).await?;
        let Compared { told, held, live, otherwise } = compared?;
        Ok(Proven {
            told: format!("restored as {scratch} and dropped again, equal in {told}"),
            content: held.content,
            reprinted: Reprinted { copy: held.inside, live, otherwise, sampled: Vec::new() },
        })
    }

    async fn has_client(&self, set: &BackupSet) -> Answer<()> {
        if copy_of(set).is_some() || RestorePoint::of(set).is_some() {
            return Ok(());
        }
        self.restorer(self.find_current().await?.primary.session.version).await.map(drop)
    }

    async fn is_on_primary(&self, set: &BackupSet) -> Answer<()> {
        let Some(copy) = copy_of(set) else { return Ok(()) };
        let found = self.find_answering(Purpose::FencingTable).await?.0;
        let is_live = super::copy_renamed::present_name(&found.primary.session, set).await?.as_ref()
            == Some(&self.spec.name);
        if is_live || super::lost_copy::is_lost(&found, set, copy).await? {
            return Ok(());
        }
        self.check_copy(&found, copy, set).await
    }

    async fn server_copies(&self, found: &ConnectedServers, group: &ClusterId) -> Answer<Vec<String>> {
        self.own_databases(&found.primary.session, "copy", &self.copy_mark(group)).await
    }

    async fn drop_copy(&self, found: &ConnectedServers, name: &str) -> Answer<()> {
        drop_database(
            &ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore).await?.session,
            name,
        )
        .await
    }

    async fn dump_copy(
        &self,
        found: &ConnectedServers,
        (set, proof): (&BackupSet, &BackupVerification),
        directory: &Path,
        scratch: &str,
    ) -> Answer<(Make, Proven)> {
        let copy = copy_of(set).ok_or_else(|| no_copy(set))?;
        self.dump_files(found, copy, (set, proof), (directory, scratch)).await
    }

    fn carrier(&self) -> Option<&dyn Carrier<ConnectedServers>> {
        Some(self)
    }

    async fn forget(&self, set: &BackupSet) -> Answer<()> {
        match (RestorePoint::of(set), &self.spec.backup_method) {
            (Some(point), BackupMethod::Program(_)) => self.forget_point(&point).await,
            // Of a program that the cluster file names no longer nothing can be asked.
            _ => Ok(()),
        }
    }
}
