//! A rollback in which the server's copy itself becomes the database, so that no file is copied while users wait.
//!
//! Nothing needs the copy after a rollback, except a further attempt at that restore. The copy keeps its number under any name,
//! which tells such an attempt how far an earlier one got.

use super::{
    ConnectedServers, Postgres,
    clone::OID,
    copy_check::allow_connections,
    restore::{Source, settle},
    session::PostgresSession,
    sql,
    swap::turn_out,
};
use crate::{
    Answer,
    backup::{manifest::BackupVerification, set::BackupSet},
    lockout::sessions::SAMPLE_GAP,
};

/// The name that the set's copy has now. None if it is gone or was taken again, or if an earlier release made it.
pub(super) async fn present_name(session: &PostgresSession, set: &BackupSet) -> Answer<Option<String>> {
    let Some(oid) = set.manifest.make.get(OID) else { return Ok(None) };
    Ok(session.column("select datname::text from pg_database where oid::text = $1", &[oid]).await?.pop())
}

impl Postgres {
    /// Verifies the copy once more, and gives it the owner, settings and privileges of the live database. Its limit of no
    /// connections then keeps everybody out, and tells that this is done.
    pub(super) async fn prepare_copy(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        (copy, source): (&str, Source<'_>),
        (set, proof): (&BackupSet, &BackupVerification),
    ) -> Answer<()> {
        if server.value("select datconnlimit::text from pg_database where datname = $1", &[&copy]).await?
            == "0"
        {
            return Ok(());
        }
        allow_connections(server, copy, true).await?;
        let prepared = async {
            // What a session has written is counted once it is gone.
            if turn_out(server, copy).await? {
                tokio::time::sleep(SAMPLE_GAP).await;
            }
            self.is_unchanged(found, server, copy, (set, proof)).await?;
            server.begin().await?;
            source.give_back(server, &found.login, copy).await?;
            settle(server, &found.login, source, copy).await?;
            server.commit().await
        };
        let prepared = prepared.await;
        if prepared.is_err() {
            server.rollback().await?;
            server.run(&format!("alter database {} allow_connections false", sql::name(copy))).await?;
        }
        prepared
    }
}
