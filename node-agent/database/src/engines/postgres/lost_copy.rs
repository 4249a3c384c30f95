//! A `copy` backup that a promoted standby never received.
//!
//! The migration comes later in the log, so such a server has nothing of it either, and its database can be copied again.

use super::{
    ConnectedServers, Postgres,
    clone::{TIMELINE, outline_like},
    session::{PostgresSession, Purpose},
    timescale,
};
use crate::{
    Answer, DatabaseCode,
    acts::Reached,
    backup::{manifest::BackupVerification, set::BackupSet},
    shared::blocking,
};

/// What the proof of such a backup says from then on.
pub(super) const RETAKEN: &str =
    "a failover lost the copy together with the migration, so it was taken again on the new primary";

/// By the audit, because a repair may delete an attempt's own row.
const ADMITTED: &str = "select count(*)::text from ledger_1.audit where grp = $1 and rollout::text = $2 and database = $3 and act = 'admit-holder'";

/// Whether `copy` has to be taken again. Refuses if it is missing and the database may have been migrated.
pub(super) async fn is_lost(found: &ConnectedServers, set: &BackupSet, copy: &str) -> Answer<bool> {
    let (session, manifest) = (&found.primary.session, &set.manifest);
    if session.value("select count(*)::text from pg_database where datname = $1", &[&copy]).await? != "0" {
        return Ok(false);
    }
    let taken_on = manifest.make.get(TIMELINE).and_then(|timeline| timeline.parse::<u64>().ok());
    if taken_on.is_some_and(|timeline| timeline < found.timeline()) && manifest.identity == found.identity() {
        let rollout = manifest.rollout.0.to_string();
        if session.value("select (to_regclass('ledger_1.audit') is null)::text", &[]).await? == "true"
            || session.value(ADMITTED, &[&manifest.cluster.0, &rollout, &found.place.database]).await? == "0"
        {
            return Ok(true);
        }
    }
    Err(DatabaseCode::BackupDamaged.refuse(format!("{} has no database {copy}", found.primary.instance)))
}

impl Postgres {
    /// Takes the copy again if it is lost. Returns the proof that holds for it.
    pub(super) async fn retake_if_lost(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        set: &BackupSet,
        copy: &str,
        mut proof: BackupVerification,
    ) -> Answer<BackupVerification> {
        // An earlier attempt may have died while it took it again.
        let unfinished = "select count(*)::text from pg_database where datname = $1 and shobj_description(oid, 'pg_database') is null
                          and datconnlimit = 0";
        if server.value(unfinished, &[&copy]).await? != "0" {
            super::restore::drop_database(server, copy).await?;
        }
        if !is_lost(found, set, copy).await? {
            return Ok(proof);
        }
        let live = self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?;
        proof.content = outline_like(&live, &proof.content).await?;
        drop(live);
        proof.reprinted.copy.clone_from(&proof.content);
        proof.reprinted.otherwise.retain(|line| line != RETAKEN);
        proof.reprinted.otherwise.push(RETAKEN.to_owned());
        // The proof first: once the copy exists, a repeated step does not come here.
        let (kept_in, kept) = (set.clone(), proof.clone());
        blocking(move || kept_in.keep_proof(&kept)).await?;
        self.server_room(found).await?;
        self.duplicate(found, &self.spec.name, copy, &self.copy_mark(&set.manifest.cluster)).await?;
        timescale::keep_scheduler_out(server, &set.manifest.make, copy, true).await?;
        Ok(proof)
    }
}
