//! Whether the server's copy is still what was backed up.
//!
//! The server counts every write to it, but a crash, a failover or a reset starts the counters anew. For those cases the copy is closed
//! to connections, and each time that we open or close it we write its comment in the same transaction. So if the two rows of the catalog
//! come from one transaction, nobody else has opened it.

use super::{
    ConnectedServers, Postgres,
    clone::{as_verified, unwritten},
    session::PostgresSession,
    sql,
    writes::epoch_of,
};
use crate::{
    Answer, DatabaseCode,
    backup::{manifest::BackupVerification, set::BackupSet},
};

/// Names the counters that a copy began with; see [`epoch_of`]. Sets of 0.5.0 and older lack it.
pub(super) const EPOCH: &str = "counters";

const STATE: &str = "
    select d.datallowconn::text, coalesce(c.xmin = d.xmin, false)::text, c.description from pg_database d
    left join pg_shdescription c on c.objoid = d.oid and c.classoid = 'pg_database'::regclass where d.datname = $1";

/// What the catalog says of a copy.
struct State {
    is_open: bool,
    /// Its comment, if nobody else has altered it.
    ours: Option<String>,
}

async fn state(server: &PostgresSession, copy: &str) -> Answer<State> {
    match server.rows(STATE, &[&copy]).await?.pop().as_deref() {
        Some([is_open, is_ours, comment]) => Ok(State {
            is_open: is_open.as_deref() == Some("true"),
            ours: comment.clone().filter(|_| is_ours.as_deref() == Some("true")),
        }),
        _ => Err(DatabaseCode::BackupDamaged.refuse(format!("{} has no database {copy}", server.instance))),
    }
}

/// Opens or closes a copy, and leaves it known whether anybody else has.
pub(super) async fn allow_connections(server: &PostgresSession, copy: &str, allowed: bool) -> Answer<()> {
    let name = sql::name(copy);
    let comment = state(server, copy)
        .await?
        .ours
        .map(|text| format!("comment on database {name} is {}", sql::literal(&text)));
    server
        .run(&format!("alter database {name} allow_connections {allowed}; {}", comment.unwrap_or_default()))
        .await
}

/// Runs `work` while the copy takes connections. One that turns out to be changed is closed as if somebody else had done it.
pub(super) async fn while_open<T>(
    server: &PostgresSession,
    copy: &str,
    work: impl Future<Output = Answer<T>>,
) -> Answer<T> {
    allow_connections(server, copy, true).await?;
    let done = work.await;
    let closed = match &done {
        Err(refusal) if refusal.code == DatabaseCode::BackupDiffers => {
            server.run(&format!("alter database {} allow_connections false", sql::name(copy))).await
        }
        Ok(_) | Err(_) => allow_connections(server, copy, false).await,
    };
    done.and_then(|done| closed.map(|()| done))
}

/// Whether the server's counters cover the whole life of the copy.
pub(super) async fn is_counted(
    found: &ConnectedServers,
    server: &PostgresSession,
    copy: &str,
    set: &BackupSet,
) -> Answer<bool> {
    let now = epoch_of(found, server, copy).await?;
    Ok(!now.is_empty() && set.manifest.make.get(EPOCH) == Some(&now))
}

impl Postgres {
    /// Refuses unless the open copy is as it was verified.
    pub(super) async fn is_unchanged(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        copy: &str,
        (set, proof): (&BackupSet, &BackupVerification),
    ) -> Answer<()> {
        if set.manifest.make.contains_key(EPOCH)
            && state(server, copy).await?.ours.is_none()
            && !is_counted(found, server, copy, set).await?
        {
            return Err(DatabaseCode::BackupDiffers.refuse(format!(
                "the copy {copy} may have been modified: somebody has altered it, and the server's write counters were reset. \
                 If you know that it is unchanged, run: begin; alter database {copy} allow_connections false; \
                 comment on database {copy} is {}; commit",
                sql::literal(&self.copy_mark(&set.manifest.cluster))
            )));
        }
        self.is_pristine(found, copy, set, proof).await
    }

    /// The same for a copy that may be closed. Its dump may be under way, so it stays as open as it is.
    pub(super) async fn check_copy(
        &self,
        found: &ConnectedServers,
        copy: &str,
        set: &BackupSet,
    ) -> Answer<()> {
        let (server, proof) = (&found.primary.session, set.proven_in(set.manifest.rollout)?);
        let check = self.is_unchanged(found, server, copy, (set, &proof));
        match state(server, copy).await? {
            State { is_open: false, ours: Some(_) } => Ok(()),
            State { is_open: false, ours: None } => while_open(server, copy, check).await,
            State { is_open: true, .. } => check.await,
        }
    }

    /// Refuses unless the catalog and the counters of the copy, which has this name now, are as they were verified.
    pub(super) async fn is_pristine(
        &self,
        found: &ConnectedServers,
        name: &str,
        set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<()> {
        let session = self.in_copy(found, name).await?;
        as_verified(&session, name, set, proof).await?;
        unwritten(&session, name).await
    }
}
