//! MariaDB's session list, and its event scheduler, which works in a database without a session.

use super::{Maria, by_login, galera, managed, principals::Lockout, session::MariadbSession, sql, writes};
use crate::{
    Answer, DatabaseCode,
    acts::lock_wait::Blocker,
    advisory::{Activity, CounterScope, Counting, LoginActivity, SessionLocation, logins::Account},
    lockout::sessions::{AS_DEFINER, DatabaseSession, PROGRAM, SAMPLES, Sessions as _},
    shared::managed::PROVIDERS_SESSION,
};
use async_trait::async_trait;
use std::collections::BTreeSet;

/// Everybody but us. A log-in that is under way shows its name as soon as the client said it, and is ended like a session:
/// the server may have read its account before that was locked. Background threads of the server are no sessions; those
/// that apply another server's log write, and have no name.
///
/// What a session calls itself is only known with `performance_schema`. Every session of the administrator's login counts as
/// ours, also that of a dump: the cluster file refuses to share that login.
const SESSIONS: &str = "
    select p.id, if(p.user = 'system user', '', p.user), p.host,
           if(p.user = substring_index(current_user(), '@', 1), '{PROGRAM}', coalesce(a.attr_value, '')),
           p.command, p.time, coalesce(p.db, '')
    from information_schema.processlist p
    left join performance_schema.session_connect_attrs a on a.processlist_id = p.id and a.attr_name = 'program_name'
    where p.id <> connection_id() and p.command not in ('Daemon', 'Binlog Dump', 'Binlog Dump GTID')
      and p.user not in ('unauthenticated user', 'event_scheduler') order by p.id";

/// The sessions that those of `{login}` wait for. Who holds a row lock is known. Who holds a metadata lock is not, without a plugin:
/// it is one of those that have a transaction open or, if there is none, that is in the database.
const BLOCKERS: &str = "
    with waiting as (select time from information_schema.processlist where user = {login} and state like 'Waiting for %lock' and time > 0),
    known as (select b.trx_mysql_thread_id id from information_schema.innodb_lock_waits l
        join information_schema.innodb_trx b on b.trx_id = l.blocking_trx_id
        join information_schema.innodb_trx r on r.trx_id = l.requesting_trx_id
        join information_schema.processlist w on w.id = r.trx_mysql_thread_id where w.user = {login} and w.time > 0)
    select p.id, case when p.id in (select id from known) then 0 when t.trx_id is not null then 1 else 2 end doubt
    from information_schema.processlist p left join information_schema.innodb_trx t on t.trx_mysql_thread_id = p.id
    where p.user <> {login} and (p.id in (select id from known) or exists (select 1 from waiting)) order by 2, 1";

/// What the scheduler would run, with who it runs as.
const EVENTS: &str = "
    select concat(event_schema, '.', event_name), definer from information_schema.events
    where status = 'ENABLED' and @@event_scheduler = 'ON' order by 1";

/// Transactions that a later XA COMMIT makes real.
const PREPARED: &str = "xa recover format = 'SQL'";

/// What kind an event is; it cannot be ended like a session.
const EVENT: &str = "event";

#[async_trait]
impl Activity for Maria {
    async fn everybody(session: &MariadbSession) -> Answer<Vec<DatabaseSession>> {
        Ok(Self::placed(session, "", &[]).await?.into_iter().map(|(seen, _place)| seen).collect())
    }

    /// MariaDB lists a login by name before it reads the account; see [`SESSIONS`]. MySQL does not, and another Galera node learns
    /// of a locked account later.
    async fn readings(session: &MariadbSession) -> Answer<u32> {
        Ok(if session.is_mysql() || galera::is_node(session).await? { SAMPLES } else { 1 })
    }

    async fn placed(
        session: &MariadbSession,
        database: &str,
        accounts: &[Account],
    ) -> Answer<Vec<(DatabaseSession, SessionLocation)>> {
        let (mut all, provider) = (Vec::new(), managed::provider(session).await?);
        for [pid, login, host, program, command, seconds, place] in
            session.texts(&SESSIONS.replace("{PROGRAM}", PROGRAM)).await?
        {
            // Galera's own threads apply what sessions on other nodes write, and those are listed there.
            if login.is_empty()
                && host.is_empty()
                && !command.starts_with("Slave")
                && galera::is_node(session).await?
            {
                continue;
            }
            let place = match place.as_str() {
                // Who looks into the server's own tables may work anywhere.
                "" | "information_schema" | "performance_schema" | "mysql" | "sys" => {
                    SessionLocation::Anywhere
                }
                place if place == database => SessionLocation::Here,
                _ => SessionLocation::Elsewhere,
            };
            let from = host.rsplit_once(':').map_or(host.as_str(), |(from, _port)| from);
            let is_providers = provider.is_some_and(|provider| provider.operates_as(&login, from));
            // In a trigger or routine, a session is listed under the definer's account. No client comes from a pattern, or as a locked account.
            let is_locked =
                accounts.iter().any(|account| account.locked && account.name == format!("{login}@{from}"));
            let is_busy = ["Query", "Execute", "Killed"].contains(&command.as_str());
            let kind = match (is_providers, is_busy && (from.contains('%') || is_locked)) {
                (true, _) => PROVIDERS_SESSION,
                (false, true) => AS_DEFINER,
                (false, false) => "session",
            };
            let seen = DatabaseSession {
                pid,
                login,
                address: address(&host).await,
                port: host.rsplit_once(':').and_then(|(_, port)| port.parse().ok()),
                program,
                kind: kind.to_owned(),
                // The server keeps how long a session is in its present state, not when it began.
                since: String::new(),
                state: format!("in {command} for {seconds} s"),
            };
            all.push((seen, place));
        }
        Ok(all)
    }

    async fn by_itself(
        session: &MariadbSession,
        database: &str,
        accounts: &[Account],
    ) -> Answer<Vec<DatabaseSession>> {
        let is = |account: &Account, name: &str| Lockout::of(&account.name, database).0 == name;
        let enters = |name: &str| accounts.iter().any(|account| is(account, name) && account.enters);
        let events = session.texts::<2>(EVENTS).await?;
        let events = events.into_iter().filter(|[_event, definer]| enters(definer));
        let seen = events.map(|[event, definer]| DatabaseSession {
            pid: String::new(),
            login: definer.rsplit_once('@').map_or(definer.as_str(), |(login, _)| login).to_owned(),
            address: "local".to_owned(),
            port: None,
            program: format!("event {event}"),
            kind: EVENT.to_owned(),
            since: String::new(),
            state: "enabled".to_owned(),
        });
        Ok(seen.collect())
    }

    async fn blockers(session: &MariadbSession, database: &str, login: &str) -> Answer<Vec<Blocker>> {
        let query = session.flavor().system_views(BLOCKERS);
        let suspects = session.texts::<2>(&query.replace("{login}", &sql::literal(login))).await?;
        if suspects.is_empty() {
            return Ok(Vec::new());
        }
        // Nobody is advised to end a session of another application.
        let inside = session.inside(database).await?;
        let named = suspects.iter().filter_map(|[id, doubt]| {
            Some((inside.iter().find(|seen| seen.pid == *id && seen.program != PROGRAM)?, doubt))
        });
        let least = named.clone().next().map(|(_, doubt)| doubt);
        Ok(named
            .filter(|(_, doubt)| Some(*doubt) == least)
            .map(|(seen, doubt)| {
                let DatabaseSession { pid, login, address, .. } = seen;
                let sure = if doubt == "0" { "" } else { "probably " };
                [format!("{sure}session {pid} (login {login}, address {address})"), format!("kill {pid}")]
            })
            .collect())
    }

    async fn end(session: &MariadbSession, seen: &DatabaseSession) -> Answer<()> {
        if seen.kind == EVENT {
            return Err(DatabaseCode::ForgottenNode.refuse(format!(
                "{} of {} cannot be ended: disable it, or set event_scheduler to OFF until the upgrade is over",
                seen.program, seen.login
            )));
        }
        managed::kill(session, &seen.pid).await?.map_err(|code| {
            DatabaseCode::Admin
                .refuse(format!("session {} of {} cannot be ended: error {code}", seen.pid, seen.login))
        })
    }

    async fn prepared(session: &MariadbSession, _database: &str) -> Answer<Vec<String>> {
        let ids = if session.is_mysql() {
            super::mysql::prepared(session).await?
        } else {
            session.rows(PREPARED).await?.into_iter().filter_map(|row| row.into_iter().next_back()?).collect()
        };
        Ok(ids.iter().map(|id| format!("{id} on its server: XA COMMIT or XA ROLLBACK it")).collect())
    }

    async fn counter(session: &MariadbSession, database: &str, scope: CounterScope<'_>) -> Answer<String> {
        writes::counter(session, database, scope).await
    }

    async fn uncounted(session: &MariadbSession, database: &str) -> Answer<Vec<(String, u64)>> {
        writes::uncounted(session, database).await
    }

    async fn checksum(session: &MariadbSession, table: &str) -> Answer<Option<String>> {
        writes::checksum(session, table).await
    }

    async fn counting(session: &MariadbSession) -> Answer<Counting> {
        by_login::counting(session).await
    }

    async fn set_counting(session: &MariadbSession, on: bool) -> Answer<()> {
        session.run(&format!("set global userstat = {on}")).await
    }

    async fn login_activity(
        session: &MariadbSession,
        logins: &BTreeSet<String>,
    ) -> Answer<Option<LoginActivity>> {
        by_login::activity(session, logins).await
    }

    async fn memory(session: &MariadbSession) -> Answer<String> {
        writes::memory(session).await
    }

    async fn synchronize(session: &MariadbSession) -> Answer<String> {
        galera::synchronize(session).await
    }
}

/// Where a session comes from, as `exclude --address` takes it. A server that looks names up tells names.
async fn address(host: &str) -> String {
    let Some((host, _port)) = host.rsplit_once(':') else { return "local".to_owned() };
    if host.parse::<std::net::IpAddr>().is_ok() {
        return host.to_owned();
    }
    let Ok(found) = tokio::net::lookup_host((host, 0)).await else { return host.to_owned() };
    // Where a name has both, servers listen by IPv4 more often.
    found.map(|at| at.ip()).min_by_key(|ip| ip.is_ipv6()).map_or(host.to_owned(), |ip| ip.to_string())
}
