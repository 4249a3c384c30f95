//! Where a trial takes room on a PostgreSQL server, and how much. No question here needs more rights than a restore does.

use super::{
    ConnectedServers, Postgres,
    session::{PostgresSession, Purpose},
    trial_server,
};
use crate::{
    Answer, Disks,
    trial::disks::{Gauge, Usage, numbers},
};
use async_trait::async_trait;

/// Who may keep the log: an archive, standbys, slots; and how much of it the server keeps by itself.
const KEEPERS: &str = "
    select (current_setting('archive_mode') <> 'off')::int::text,
           ((select count(*) from pg_replication_slots where slot_type = 'physical')
            + (select count(*) from pg_stat_replication r
               where not exists (select from pg_replication_slots s where s.active_pid = r.pid)))::text,
           (select count(*) from pg_replication_slots)::text,
           (pg_size_bytes(current_setting('max_wal_size')) + pg_size_bytes(current_setting('wal_keep_size')))::text";

/// See [`Usage`]. A trial by another administrator is out of sight.
const USAGE: &str = "
    select coalesce(sum(pg_database_size(oid)), 0)::text, {log}::text
    from pg_database where datname ~ '^lk_trial_' and has_database_privilege(oid, 'connect')";

/// Asks the server of the copy. The log of one that reports no position is not counted.
struct Usages {
    server: PostgresSession,
    has_positions: bool,
}

async fn ask<const N: usize>(server: &PostgresSession, question: &str) -> Answer<[u64; N]> {
    numbers(server.rows(question, &[]).await?.into_iter().flatten().flatten())
}

/// Who else gets the log, for people, and how much of it is kept at most. A server that does not say may keep all of it anywhere.
async fn keepers(server: &PostgresSession) -> (Vec<&'static str>, Option<u64>) {
    let Ok([archived, standbys, slots, recycled]) = ask(server, KEEPERS).await else {
        return (vec!["the storage of the server's WAL"], None);
    };
    let further = [(standbys, "the server's standbys"), (archived, "the server's archive")];
    let keepers = further.into_iter().filter_map(|(count, what)| (count > 0).then_some(what));
    (keepers.collect(), (archived + standbys + slots == 0).then_some(recycled))
}

#[async_trait]
impl Gauge for Usages {
    async fn usage(&self) -> Answer<Usage> {
        let log = if self.has_positions { "(pg_current_wal_insert_lsn() - '0/0')" } else { "0" };
        ask(&self.server, &USAGE.replace("{log}", log)).await.map(|[copies, log]| Usage { copies, log })
    }
}

impl Postgres {
    /// Where a trial takes room. A session on the server of the copy is kept to ask how much.
    pub(super) async fn trial_disks(&self, found: ConnectedServers) -> Answer<Disks> {
        let there = match &found.trial_server {
            Some(server) => Some(trial_server::open(server, Purpose::Inspect).await?),
            None => None,
        };
        let storage = self.storage(&found).await?;
        let measured = self.measured(&found, &storage).await;
        let has_positions = there.is_some() || found.place.has_positions();
        let server = there.unwrap_or(found.primary.session);
        let (bytes, mut seen, mut unseen) = (storage.bytes, storage.places(), Vec::new());
        if seen.is_empty() && measured.is_none() {
            unseen.push(server.instance.to_string());
        }
        seen.push(self.backups()?);
        let (keepers, log_max) = keepers(&server).await;
        unseen.extend(keepers.into_iter().map(str::to_owned));
        let gauge = Usages { server, has_positions };
        let before = gauge.usage().await.ok();
        Ok(Disks { seen, measured, unseen, bytes, log_max, before, gauge: Box::new(gauge) })
    }
}
