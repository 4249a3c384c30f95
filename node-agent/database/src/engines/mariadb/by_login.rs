//! Writes by login: MariaDB counts them while `userstat` is on, and MySQL in its performance schema.

use super::{session::MariadbSession, sql, writes::STARTED};
use crate::{
    Answer,
    advisory::{Counting, LoginActivity},
    lockout::sessions::SAMPLE_GAP,
};
use std::collections::BTreeSet;

/// Rows cover what routines and triggers write; commands cover TRUNCATE and other statements without rows.
const MARIADB_WRITES: &str = "
    select user, rows_inserted + rows_updated + rows_deleted + update_commands from information_schema.user_statistics
    where user in ({logins})";

/// The same. A statement inside a routine does not tell its kind, so each one counts.
const MYSQL_WRITES: &str = "
    select user, sum(sum_rows_affected + if(event_name regexp
        '^statement/(sp/stmt|sql/(insert|replace|update|delete|load|truncate|create|alter|rename|drop|import|execute_sql))', count_star, 0))
    from performance_schema.events_statements_summary_by_user_by_event_name where user in ({logins}) group by user";

/// Whether every statement of every login is counted, as it is by default.
const MYSQL_COUNTS: &str = "
    select @@performance_schema and @@performance_schema_users_size <> 0
       and (select min(enabled = 'YES') from performance_schema.setup_instruments where name regexp '^statement/(sql|com|abstract|sp/stmt)')
       and (select min(enabled = 'YES') from performance_schema.setup_consumers where name like '%instrumentation')
       and (select min(enabled = 'YES') and max(host = '%' and user = '%') from performance_schema.setup_actors)";

/// Events run without a login, and are not counted for their definer.
const EVENTS: &str = "
    select concat(event_schema, '.', event_name), coalesce(last_executed, '') from information_schema.events
    where status = 'ENABLED' and @@event_scheduler = 'ON' and regexp_replace(definer, '@[^@]*$', '') in ({logins})";

/// Sessions in a statement, and whether they have uncommitted rows.
const BUSY: &str = "
    select p.id, p.user, coalesce(t.trx_rows_modified, 0) > 0 from information_schema.processlist p
    left join information_schema.innodb_trx t on t.trx_mysql_thread_id = p.id
    where p.user in ({logins}) and (t.trx_rows_modified > 0 or p.command not in ('Sleep', 'Binlog Dump', 'Binlog Dump GTID'))";

async fn is_counting(session: &MariadbSession) -> Answer<bool> {
    let answer = session.try_rows(session.flavor().pick("select @@userstat", MYSQL_COUNTS)).await?;
    Ok(answer.is_ok_and(|rows| rows == [[Some("1".to_owned())]]))
}

/// Changes nothing: setting the present value only asks whether we may.
pub(super) async fn counting(session: &MariadbSession) -> Answer<Counting> {
    Ok(if is_counting(session).await? {
        Counting::On
    } else if !session.is_mysql() && session.try_rows("set global userstat = @@userstat").await?.is_ok() {
        Counting::Off
    } else {
        Counting::Unavailable
    })
}

/// None if the server does not count.
pub(super) async fn activity(
    session: &MariadbSession,
    logins: &BTreeSet<String>,
) -> Answer<Option<LoginActivity>> {
    if !is_counting(session).await? {
        return Ok(None);
    }
    let logins: Vec<String> = logins.iter().map(|login| sql::literal(login)).collect();
    let about = |query: &str| query.replace("{logins}", &logins.join(", "));
    let mut busy = session.texts::<3>(&about(BUSY)).await?;
    if !busy.is_empty() {
        // A monitor's statement is over by then, and counted.
        tokio::time::sleep(SAMPLE_GAP).await;
        let later = session.texts::<3>(&about(BUSY)).await?;
        busy.retain(|[id, _, has_rows]| has_rows == "1" || later.iter().any(|[still, ..]| still == id));
    }
    let writes = session.texts::<2>(&about(session.flavor().pick(MARIADB_WRITES, MYSQL_WRITES))).await?;
    let Some(writes) = writes.into_iter().map(|[login, count]| Some((login, count.parse().ok()?))).collect()
    else {
        return Ok(None);
    };
    Ok(Some(LoginActivity {
        epoch: session.value(&session.flavor().system_views(&format!("select {STARTED}"))).await?,
        writes,
        events: session
            .texts::<2>(&about(EVENTS))
            .await?
            .into_iter()
            .map(|[event, last]| (event, last))
            .collect(),
        busy: busy.pop().map(|[_, login, _]| login),
    }))
}
