//! Backup sets of SQL Server: a receipt of the server's own backup, or of its snapshot.

use super::{
    Found, SqlServer,
    media::Medium,
    restore::{check_pages, properties},
    snapshot, sql,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Copies, Made, Proven, Reach as _},
    backup::set::BackupSet,
    shared::{durable, purpose::Purpose},
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{cluster::BackupMethod, ids::ClusterId};
use std::convert::identity;
use std::path::Path;

/// Name of the receipt in a set.
const RECEIPT: &str = "receipt.txt";

/// Bytes of a database, and what is free where its files are.
const ROOM: &str = "
    select convert(nvarchar(20), sum(convert(bigint, f.size)) * 8192), convert(nvarchar(20), min(v.available_bytes))
    from sys.master_files f cross apply sys.dm_os_volume_stats(f.database_id, f.file_id) v where f.database_id = db_id({literal})";

#[async_trait]
impl Copies for SqlServer {
    async fn room(&self, found: &Found) -> Answer<()> {
        if self.spec.backup_method == BackupMethod::Snapshot {
            self.may_revert(found).await?;
        }
        // A snapshot grows to the size of its database if the upgrade changes every page.
        self.free(found).await.map(drop)
    }

    async fn take(&self, found: &Found, directory: &Path, work: &Work) -> Answer<Made> {
        let (group, token) = (&work.cluster, work.token);
        self.drop_snapshots(found, group).await?;
        let (made, receipt) = if self.spec.backup_method == BackupMethod::Snapshot {
            let name = self.take_snapshot(found, group, token).await?;
            ([(snapshot::KEY.to_owned(), name.clone())].into(), format!("snapshot {name}\n"))
        } else {
            let (generation, index) = (token.generation.0, token.index.0);
            let name = format!("lk-{}-{generation}-{index}-{}", self.name, uuid::Uuid::now_v7().simple());
            let (medium, receipt) = Medium::take(&found.server.session, &self.spec.name, &name).await?;
            (medium.made(), receipt)
        };
        durable::write_private(&directory.join(RECEIPT), receipt.as_bytes()).map_err(|error| {
            DatabaseCode::BackupPlace.refuse(format!("cannot write in {}: {error}", directory.display()))
        })?;
        Ok((made, properties(&found.server.session, &self.spec.name).await?))
    }

    async fn prove(
        &self,
        found: &Found,
        set: &BackupSet,
        scratch: &str,
        group: &ClusterId,
    ) -> Answer<Proven> {
        self.prove_quiet(found, None, 1).await?;
        if let Some(snapshot) = snapshot::of(set) {
            self.only_snapshot(found, snapshot).await?;
            let proven = self.compare(found, snapshot, &[], &identity).await?;
            return Ok(Proven {
                told: format!("{snapshot} is the only snapshot, equal in {}", proven.told),
                ..proven
            });
        }
        self.sweep_scratch(found, group).await?;
        self.restore_as(found, set, scratch, group).await?;
        let compared = match check_pages(&found.server.session, scratch).await {
            Ok(()) => self.compare(found, scratch, &[], &identity).await,
            Err(refusal) => Err(refusal),
        };
        let dropped = self.drop_beside(found, scratch, group).await;
        // Why it proves nothing matters more than a copy that is left, which the next attempt sweeps.
        let proven = compared?;
        dropped?;
        let told =
            format!("restored as {scratch}, checked by DBCC and dropped again, equal in {}", proven.told);
        Ok(Proven { told, ..proven })
    }

    async fn forget(&self, set: &BackupSet) -> Answer<()> {
        let Some(snapshot) = snapshot::of(set) else { return Ok(()) };
        self.drop_beside(&self.find_for(Purpose::Restore).await?, snapshot, &set.manifest.cluster).await
    }
}

impl SqlServer {
    /// Refuses when a copy would not fit where the database's files are, on the server's host.
    pub(super) async fn free(&self, found: &Found) -> Answer<String> {
        let sizes = found
            .server
            .session
            .texts::<2>(&ROOM.replace("{literal}", &sql::literal(&self.spec.name)))
            .await?;
        let numbers = sizes.first().map(|row| row.each_ref().map(|text| text.parse::<u64>().ok()));
        match numbers {
            Some([Some(bytes), Some(free)]) if free >= bytes => Ok(format!(
                "{} MB free for a copy of {} MB where the database's files are; the server does not \
                 report the free space of its backup directory, which needs as much",
                free / 1_000_000,
                bytes.div_ceil(1_000_000)
            )),
            Some([Some(bytes), Some(free)]) => Err(DatabaseCode::BackupPlace
                .refuse(format!("the server has {free} bytes free where the database has {bytes}"))),
            Some(_) | None => Err(DatabaseCode::QueryShape.refuse("the server does not report a size")),
        }
    }
}
