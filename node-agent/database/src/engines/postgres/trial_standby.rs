//! A standby that a trial reads in the place of the live server. Then that one spends no time on the dump, and keeps no old rows for it.

use super::{
    ConnectedServers, Postgres, confined,
    session::{Instance, PostgresSession, Purpose},
    trial_server::of_trial_server,
};
use crate::{Answer, DatabaseCode};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How long a standby may take to get what the live server has, and the time between two looks.
const CATCH_UP: (Duration, Duration) = (Duration::from_secs(60), Duration::from_millis(200));

const SYSTEM: &str = "select system_identifier::text from pg_control_system()";

/// Whether a long reading is safe from being cancelled for rows that the live server cleans up.
const LETS_READ: &str = "
    select (current_setting('max_standby_streaming_delay') = '-1' or current_setting('hot_standby_feedback')::boolean)::text";

/// Whether commits may wait until a standby has replayed them. One that is read holds its replay back.
const COMMITS_WAIT: &str = "
    select (current_setting('synchronous_standby_names') <> '' and (current_setting('synchronous_commit') = 'remote_apply'
        or exists (select from pg_db_role_setting, unnest(setconfig) line where lower(line) = 'synchronous_commit=remote_apply')))::text";

/// Their rows are not in the log, so no standby has them.
const UNLOGGED: &str = "select oid::regclass::text from pg_class where relpersistence = 'u' and relkind in ('r', 'S') order by 1 limit 6";

const HAS_REPLAYED: &str = "select (pg_last_wal_replay_lsn() >= $1::text::pg_lsn)::text";

const HAS_WRITTEN: &str = "select (pg_current_wal_insert_lsn() >= $1::text::pg_lsn)::text";

impl Postgres {
    /// A session in the database on the standby of the cluster file, once that has all that users wrote until now.
    pub(super) async fn trial_standby(&self, found: &ConnectedServers) -> Answer<Option<PostgresSession>> {
        let Some(address) = self.spec.trial_server.as_ref().and_then(|server| server.standby.as_ref()) else {
            return Ok(None);
        };
        let opened = async {
            let instance = Instance { tls: found.primary.instance.tls.clone(), ..Instance::parse(address)? };
            let standby = self.target(&instance, &found.login, Purpose::ReadAll).await?;
            // Not the session that was found, which has a `synchronous_commit` of its own.
            let live = self.inspector(found).await?;
            match unfit(found, &live, &standby).await? {
                Some(why) => Err(DatabaseCode::TrialServer.refuse(format!("standby {instance} {why}"))),
                None => runs_no_code(&standby).await.map(|()| Some(standby)),
            }
        };
        opened.await.map_err(of_trial_server)
    }
}

/// Refuses a standby whose rows cannot be compared without running the application's functions as the administrator.
pub(super) async fn runs_no_code(standby: &PostgresSession) -> Answer<()> {
    let tables = confined::tables_that_run_code(standby).await?.join(", ");
    if tables.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::TrialServer.refuse(format!(
        "standby {} is not read, as it would run the application's functions on {tables} with the administrator's rights; delete standby",
        standby.instance
    )))
}

async fn unfit(
    found: &ConnectedServers,
    live: &PostgresSession,
    standby: &PostgresSession,
) -> Answer<Option<String>> {
    let unrelated = format!("does not replicate {}", found.primary.instance);
    if !standby.is_in_recovery().await? || standby.value(SYSTEM, &[]).await? != found.place.system {
        return Ok(Some(unrelated));
    }
    if !found.place.has_positions() {
        return Ok(Some(
            "cannot be compared with a server that reports no WAL position; delete standby".to_owned(),
        ));
    }
    let written = live.value("select pg_current_wal_flush_lsn()::text", &[]).await?;
    let (within, between) = CATCH_UP;
    let until = Instant::now() + within;
    while standby.value(HAS_REPLAYED, &[&written]).await? != "true" {
        if Instant::now() >= until {
            return Ok(Some(format!("is more than {} s behind the live server", within.as_secs())));
        }
        sleep(between).await;
    }
    // The standby of a clone has the same system, and a log of its own that has gone further or not as far.
    let replayed = standby.value("select pg_last_wal_replay_lsn()::text", &[]).await?;
    if live.value(HAS_WRITTEN, &[&replayed]).await? != "true" {
        return Ok(Some(unrelated));
    }
    if standby.value(LETS_READ, &[]).await? != "true" {
        let remedy = "set max_standby_streaming_delay = -1 there, or hot_standby_feedback = on";
        return Ok(Some(format!("would cancel a dump as soon as users change rows; {remedy}")));
    }
    if live.value(COMMITS_WAIT, &[]).await? == "true" {
        return Ok(Some(
            "is not read, as users' commits could wait for that (remote_apply); delete standby".to_owned(),
        ));
    }
    let unlogged = standby.column(UNLOGGED, &[]).await?.join(", ");
    Ok((!unlogged.is_empty()).then(|| format!("has no rows of unlogged tables ({unlogged}); delete standby")))
}
