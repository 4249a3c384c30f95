//! A database snapshot as the backup: it is made at once, and a restore rewrites only the changed pages.
//!
//! What the server cannot revert, or would lose by it, is refused beforehand:
//! <https://learn.microsoft.com/sql/relational-databases/databases/revert-a-database-to-a-database-snapshot>.

use super::{
    Found, SqlServer, fencing_table,
    media::{beside, unreadable},
    restore::drop_ours,
    session::SqlServerSession,
    sql::{literal, name},
};
use crate::{
    Answer, DatabaseCode,
    acts::Restoring,
    backup::{manifest::BackupVerification, set::BackupSet},
};
use lockkeeper_agent::host::Work;
use lockkeeper_core::ids::{ClusterId, Token};

/// What our snapshots are called before their numbers.
pub(super) const PREFIX: &str = "lk_snapshot_";

/// Under this key a set says which snapshot it is.
pub(super) const KEY: &str = "snapshot";

/// What a revert would not give back.
const UNFIT: &str = "
    select N'a full-text catalog, which a revert drops' from {database}.sys.fulltext_catalogs
    union all select N'FILESTREAM data, which no snapshot holds' from {database}.sys.filegroups where type = 'FD'
    union all select N'a read-only filegroup, which cannot be reverted' from {database}.sys.filegroups where is_read_only = 1";

/// The snapshots of a database, and their states: 0 is online.
const SNAPSHOTS: &str = "
    select name, convert(nvarchar(3), state) from sys.databases where source_database_id = db_id({literal})";

/// The files of rows, each of which needs a sparse one beside it.
const FILES: &str = "
    select name, physical_name from sys.master_files where type = 0 and database_id = db_id({literal}) order by file_id";

/// Whether a revert is under way, or was broken off.
const RESTORING: &str =
    "select convert(nvarchar(10), count(*)) from sys.databases where state = 1 and name = ";

/// The snapshot that a set is, if it is one.
pub(super) fn of(set: &BackupSet) -> Option<&str> {
    set.manifest.make.get(KEY).map(String::as_str)
}

/// Makes the snapshot `snapshot` of a database.
pub(super) async fn create(session: &SqlServerSession, database: &str, snapshot: &str) -> Answer<()> {
    let files = session.texts::<2>(&FILES.replace("{literal}", &literal(database))).await?;
    let sparse = files.iter().enumerate().map(|(at, [logical, physical])| {
        format!("(name = {}, filename = {})", name(logical), literal(&beside(physical, snapshot, at)))
    });
    let sparse = sparse.collect::<Vec<_>>().join(", ");
    session
        .run(&format!("create database {} on {sparse} as snapshot of {}", name(snapshot), name(database)))
        .await
}

impl SqlServer {
    async fn snapshots(&self, found: &Found) -> Answer<Vec<[String; 2]>> {
        found.server.session.texts(&SNAPSHOTS.replace("{literal}", &literal(&self.spec.name))).await
    }

    /// Refuses a database that could not be reverted whole. Snapshots of earlier rollouts go before the next one is made.
    pub(super) async fn may_revert(&self, found: &Found) -> Answer<String> {
        let database = &self.spec.name;
        let mut against = found.server.session.column(&UNFIT.replace("{database}", &name(database))).await?;
        against.dedup();
        let others = self.snapshots(found).await?.into_iter().filter(|[other, _]| !other.starts_with(PREFIX));
        against.extend(others.map(|[other, _]| format!("the snapshot {other}, and only one may exist")));
        if against.is_empty() {
            return Ok("nothing would be lost, and no other snapshot is in the way".to_owned());
        }
        Err(DatabaseCode::Unsupported.refuse(format!(
            "{database} has {}; backup_method = \"dump\" can restore it",
            against.join("; ")
        )))
    }

    /// Drops those of earlier sets: a database that has one is neither reverted to another, nor restored.
    pub(super) async fn drop_snapshots(&self, found: &Found, group: &ClusterId) -> Answer<()> {
        let all = fencing_table::beside(&found.server, group).await?;
        for earlier in all.iter().filter(|beside| beside.starts_with(PREFIX)) {
            self.drop_beside(found, earlier, group).await?;
        }
        Ok(())
    }

    /// Answers the snapshot's name.
    pub(super) async fn take_snapshot(
        &self,
        found: &Found,
        group: &ClusterId,
        token: Token,
    ) -> Answer<String> {
        let snapshot = format!("{PREFIX}{}_{}_{}", self.name, token.generation.0, token.index.0);
        fencing_table::announce(&found.server, &found.login, group, &snapshot).await?;
        create(&found.server.session, &self.spec.name, &snapshot).await?;
        Ok(snapshot)
    }

    /// Refuses unless it is the database's only snapshot, and online. One whose disk was full is suspect for good.
    pub(super) async fn only_snapshot(&self, found: &Found, snapshot: &str) -> Answer<()> {
        let all = self.snapshots(found).await?;
        let damaged =
            |why: &str| Err(DatabaseCode::BackupDamaged.refuse(format!("the snapshot {snapshot} {why}")));
        match all.iter().find(|[there, _]| there == snapshot) {
            None => return damaged("is gone"),
            Some([_, state]) if state != "0" => return damaged("is not online: its disk may have been full"),
            Some(_) => {}
        }
        match all.iter().find(|[there, _]| there != snapshot) {
            None => Ok(()),
            Some([other, _]) => Err(DatabaseCode::Unsupported.refuse(format!(
                "{} cannot be reverted while it has the snapshot {other} too",
                self.spec.name
            ))),
        }
    }

    /// Writes the snapshot over the live database. The server finishes a revert that was broken off when it is told again; until
    /// then neither database can be read.
    pub(super) async fn revert(
        &self,
        work: &Work,
        found: &Found,
        set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<()> {
        let snapshot = of(set).unwrap_or_default();
        let (session, live) = (&found.server.session, name(&self.spec.name));
        let begun = session.value(&format!("{RESTORING}{}", literal(&self.spec.name))).await? != "0";
        if !begun {
            // An earlier life may have left it with one place.
            session.run(&format!("alter database {live} set multi_user")).await?;
            self.end_visitors(found).await?;
            self.only_snapshot(found, snapshot).await?;
            self.same_content(found, set, proof, snapshot).await?;
            self.record_swap(work, found).await?;
        }
        let Some(restoring) = Restoring::begin(self, work, found).await? else { return Ok(()) };
        restoring.act.still_ours().await?;
        if !begun {
            super::restore::end_sessions(session, snapshot).await?;
            let alone = ["auto_update_statistics_async off", "single_user with rollback immediate"];
            session
                .run(&alone.map(|option| format!("alter database {live} set {option}")).join("; "))
                .await?;
        }
        let revert = format!("restore database {live} from database_snapshot = {}", literal(snapshot));
        session.run(&revert).await.map_err(|no| unreadable(no, &[DatabaseCode::Statement]))?;
        session.run(&format!("alter database {live} set multi_user")).await?;
        for statement in &set.manifest.properties {
            session.run(&statement.replace("{database}", &live)).await?;
        }
        restoring.finish(work, snapshot).await
    }
}

/// Makes a snapshot of a database of ours and drops it: before 2016 SP1 only the Enterprise edition can.
pub(super) async fn try_out(session: &SqlServerSession, database: &str) -> Answer<()> {
    let snapshot = format!("{database}_snapshot");
    let made = create(session, database, &snapshot).await;
    drop_ours(session, &snapshot).await?;
    made
}
