//! A trial without the migration: a copy-only backup is restored beside the database and checked. The vendors' tools run on Windows,
//! where nothing could keep them from the live database.

use super::{
    SqlServer,
    media::Medium,
    restore::{check_pages, drop_ours},
    session::SqlServerSession,
    sql::literal,
};
use crate::{
    Answer, Copied, Copier, DatabaseCode, Disks,
    acts::Reach as _,
    shared::purpose::Purpose,
    trial::{
        self,
        disks::{Gauge, Usage},
    },
};
use async_trait::async_trait;
use lockkeeper_core::plan::trial::TrialPart;

const BYTES: &str = "
    select convert(nvarchar(20), coalesce(sum(convert(bigint, size)), 0) * 8192) as bytes from sys.master_files where database_id = db_id";

const ACTIVE: &str = "
    select convert(nvarchar(10), count(*)) from sys.dm_exec_requests r join sys.dm_exec_sessions s on s.session_id = r.session_id
    where s.is_user_process = 1 and coalesce(s.program_name, N'') <> N'lockkeeper'";

/// How long the server may take to notice that a cancelled trial has gone, in milliseconds.
const LET_GO: u32 = 30_000;

async fn bytes(session: &SqlServerSession, database: &str) -> Answer<u64> {
    let size = session.value(&format!("{BYTES}({})", literal(database))).await?;
    size.parse().map_err(|_| DatabaseCode::QueryShape.refuse("the server does not report a size"))
}

/// Whether the session has become the only one that works on this copy.
async fn lock(session: &SqlServerSession, copy: &str, wait: u32) -> Answer<bool> {
    let lock = format!(
        "declare @got int; exec @got = sp_getapplock @Resource = {}, @LockMode = 'Exclusive', @LockOwner = 'Session', \
         @LockTimeout = {wait}; select convert(nvarchar(10), @got)",
        literal(copy)
    );
    Ok(!session.value(&lock).await?.starts_with('-'))
}

/// The backup is no larger than the copy, whose size the server tells.
struct CopySize(SqlServerSession, String);

#[async_trait]
impl Gauge for CopySize {
    async fn usage(&self) -> Answer<Usage> {
        Ok(Usage { copies: bytes(&self.0, &self.1).await?, log: 0 })
    }
}

impl SqlServer {
    /// The name of the copy and of its backup. It is the same for every trial, so that each removes what another has left.
    fn trial_name(&self) -> String {
        let digest = blake3::hash(self.spec.name.to_lowercase().as_bytes()).to_hex();
        format!("lk_trial_{}", &digest[..16])
    }
}

#[async_trait]
impl Copier for SqlServer {
    async fn copy(&self, rate: Option<u32>, begins: &(dyn Fn(TrialPart) + Send + Sync)) -> Answer<Copied> {
        if rate.is_some() {
            return Ok(Copied::NotApart("SQL Server copies at its own speed; leave out --rate".to_owned()));
        }
        let found = self.find_for(Purpose::Restore).await?;
        let (session, copy) = (&found.server.session, self.trial_name());
        if !lock(session, &copy, 0).await? {
            return Ok(Copied::Elsewhere);
        }
        drop_ours(session, &copy).await?;
        self.free(&found).await?;
        let bytes = bytes(session, &self.spec.name).await?;
        begins(TrialPart::Backup);
        let (medium, _receipt) = Medium::take(session, &self.spec.name, &copy).await?;
        begins(TrialPart::ProveBackup);
        medium.restore(session, &copy, &medium.parts).await?;
        check_pages(session, &copy).await?;
        Ok(Copied::Checked { bytes })
    }

    async fn disks(&self) -> Answer<Disks> {
        let session = self.find_for(Purpose::FencingTable).await?.server.session;
        Ok(Disks {
            seen: Vec::new(),
            measured: None,
            unseen: vec!["the server's backup directory".to_owned()],
            bytes: bytes(&session, &self.spec.name).await?,
            log_max: Some(0),
            before: None,
            gauge: Box::new(CopySize(session, self.trial_name())),
        })
    }

    async fn loaded(&self, most: u32) -> Answer<u32> {
        let found = self.find_for(Purpose::FencingTable).await?;
        trial::loaded(most, || found.server.session.value(ACTIVE)).await
    }

    async fn clean(&self) -> Answer<()> {
        let (found, _silent) = self.find_renamed(Purpose::Restore).await?;
        let (session, copy) = (&found.server.session, self.trial_name());
        if !lock(session, &copy, LET_GO).await? {
            return Err(DatabaseCode::FencingTable.refuse(format!("{copy} is still in use")));
        }
        drop_ours(session, &copy).await?;
        // No documented statement deletes a backup file. One of the empty template takes its place, and a few megabytes.
        Medium::take(session, "model", &copy).await.map(drop)
    }
}
