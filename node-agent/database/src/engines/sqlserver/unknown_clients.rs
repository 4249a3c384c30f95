//! SQL Server's session list, and what works in a database without a session of its own: jobs, procedures of queues, replication.

use super::{
    MsSql,
    session::SqlServerSession,
    sql::{literal, name},
    writes,
};
use crate::{
    Answer, DatabaseCode,
    advisory::{Activity, CounterScope, SessionLocation, logins::Account},
    lockout::sessions::DatabaseSession,
};
use async_trait::async_trait;

/// When a session began, UTC. The server keeps it by its own clock's zone.
const SINCE: &str =
    "convert(nvarchar(30), dateadd(minute, datediff(minute, getdate(), getutcdate()), s.login_time), 126)";

/// Everybody but the one that asks. Who came in as a member of a group of Windows has no login of its own: its name is only
/// told, and it counts as unknown. Left out is what SQL Server Agent does for itself: it has several sessions at any time, and only those
/// of a job's steps work for others.
const SESSIONS: &str = "
    select convert(nvarchar(10), s.session_id), coalesce(l.name, N''), coalesce(convert(nvarchar(60), c.client_net_address), N''),
           coalesce(s.program_name, N''), coalesce({since}, N''),
           s.status collate database_default + case when l.name is null then N' as ' + s.original_login_name else N'' end
    from sys.dm_exec_sessions s
    left join sys.dm_exec_connections c on c.session_id = s.session_id and c.parent_connection_id is null
    left join sys.server_principals l on l.sid = s.original_security_id
    where s.is_user_process = 1 and s.session_id <> @@spid and not (
        coalesce(s.program_name, N'') like N'SQLAgent - %' and coalesce(s.program_name, N'') not like N'SQLAgent - TSQL JobStep%'
        and exists (select 1 from sys.dm_server_services v where v.process_id = s.host_process_id
                    and s.host_name = convert(nvarchar(128), serverproperty('ComputerNamePhysicalNetBIOS'))))
    order by s.session_id";

/// What would write in the database by itself, with who it runs as: jobs while their agent runs, procedures that a queue started, and
/// replication, whose agents come and go. Its tables are missing where there never was any, so the catalog tells whether they have rows.
/// The names are of three databases, each with a collation of its own.
const BY_ITSELF: &str = "
    select distinct N'job ' + j.name collate database_default, coalesce(suser_sname(j.owner_sid), N'') collate database_default
    from msdb.dbo.sysjobs j join msdb.dbo.sysjobsteps t on t.job_id = j.job_id
    where j.enabled = 1 and t.database_name = {database}
        and exists (select 1 from sys.dm_exec_sessions where program_name like N'SQLAgent%')
    union all select N'queue ' + procedure_name collate database_default, N'' from sys.dm_broker_activated_tasks where database_id = db_id({database})
    union all select N'replication to others', N'' from sys.databases
        where name = {database} and (is_published = 1 or is_merge_published = 1)
    union all select distinct N'replication from others', N''
        from {inside}.sys.objects o join {inside}.sys.partitions p on p.object_id = o.object_id
        where p.index_id in (0, 1) and p.rows > 0
            and o.name in (N'sysmergepublications', N'sysmergesubscriptions', N'MSreplication_subscriptions')";

/// Transactions of MS DTC whose session is gone; they wait for its word.
const PREPARED: &str = "
    select distinct convert(nvarchar(40), request_owner_guid) from sys.dm_tran_locks
    where request_session_id = -2 and resource_database_id = db_id({database})";

/// What kind a job is; it cannot be ended like a session.
pub(super) const JOB: &str = "job";

/// Where a session comes from. Pipes and shared memory have no address; a link-local one ends with its interface.
fn client(address: &str) -> String {
    let address = address.split_once('%').map_or(address, |(address, _)| address);
    if address.parse::<std::net::IpAddr>().is_ok() { address.to_owned() } else { "local".to_owned() }
}

#[async_trait]
impl Activity for MsSql {
    async fn everybody(session: &SqlServerSession) -> Answer<Vec<DatabaseSession>> {
        let rows = session.texts::<6>(&SESSIONS.replace("{since}", SINCE)).await?;
        let seen = |[pid, login, address, program, since, state]: [String; 6]| DatabaseSession {
            pid,
            login,
            address: client(&address),
            port: None,
            program,
            kind: "session".to_owned(),
            since,
            state,
        };
        Ok(rows.into_iter().map(seen).collect())
    }

    async fn placed(
        session: &SqlServerSession,
        database: &str,
        _accounts: &[Account],
    ) -> Answer<Vec<(DatabaseSession, SessionLocation)>> {
        super::neighbours::placed(session, database, Self::everybody(session).await?).await
    }

    async fn by_itself(
        session: &SqlServerSession,
        database: &str,
        _accounts: &[Account],
    ) -> Answer<Vec<DatabaseSession>> {
        let query = BY_ITSELF.replace("{database}", &literal(database)).replace("{inside}", &name(database));
        let rows = session.texts::<2>(&query).await?;
        let seen = |[program, login]: [String; 2]| DatabaseSession {
            pid: String::new(),
            login,
            address: "local".to_owned(),
            port: None,
            program,
            kind: JOB.to_owned(),
            since: String::new(),
            state: "enabled".to_owned(),
        };
        Ok(rows.into_iter().map(seen).collect())
    }

    /// Numbers of sessions are used again, so only the one that was seen is ended. Its transaction may be undone for long after.
    async fn end(session: &SqlServerSession, seen: &DatabaseSession) -> Answer<()> {
        if seen.kind == JOB {
            return Err(DatabaseCode::ForgottenNode.refuse(format!(
                "{} of {} cannot be ended: disable it until the upgrade is over",
                seen.program, seen.login
            )));
        }
        let kill = format!(
            "if exists (select 1 from sys.dm_exec_sessions s where s.session_id = {} and coalesce({SINCE}, N'') = {}) kill {}",
            seen.pid,
            literal(&seen.since),
            seen.pid
        );
        match session.try_rows(&kill).await? {
            // It is gone already.
            Ok(_) | Err(6101 | 6106) => Ok(()),
            Err(code) => Err(DatabaseCode::Admin
                .refuse(format!("session {} of {} cannot be ended: error {code}", seen.pid, seen.login))),
        }
    }

    async fn prepared(session: &SqlServerSession, database: &str) -> Answer<Vec<String>> {
        let ids = session.column(&PREPARED.replace("{database}", &literal(database))).await?;
        Ok(ids
            .iter()
            .map(|id| format!("{id}, which MS DTC must resolve, or KILL 'ID' WITH COMMIT or ROLLBACK"))
            .collect())
    }

    async fn counter(session: &SqlServerSession, database: &str, scope: CounterScope<'_>) -> Answer<String> {
        writes::counter(session, database, scope).await
    }

    async fn memory(session: &SqlServerSession) -> Answer<String> {
        session.value(writes::MEMORY).await
    }
}

#[cfg(test)]
mod tests {
    use super::client;

    #[test]
    fn an_address_is_told_without_its_interface() {
        assert_eq!(client("fe80::1%12"), "fe80::1");
        assert_eq!(client("10.0.0.9"), "10.0.0.9");
        assert_eq!(client("<local machine>"), "local");
    }
}
