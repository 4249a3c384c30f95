//! What a server shows of other tools' locks: tables by name, advisory locks, and everybody's sessions. Reads only.

use super::{
    Postgres,
    confined::{CATALOG, Confined, READER, Reader},
    principals,
    session::{Instance, Login, PostgresRow, PostgresSession, Purpose},
    sql,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Reach, Shows},
    lockout::sessions::{DatabaseSession, SessionClass, named},
    shared::foreign::{self, Advisory, AdvisoryLockKey, Around, NAMES, ROWS, ToolTable},
};
use async_trait::async_trait;
use lockkeeper_core::observe::ForeignLocks;
use std::collections::{BTreeMap, BTreeSet};

/// Tables of the names in `$1`, with their columns, and when they were made if the server keeps that.
const TABLES: &str = "
    select c.oid::text, n.nspname::text, c.relname::text,
           array_to_string(array(select a.attname::text from pg_attribute a
               where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped order by a.attnum), chr(10)),
           case when current_setting('track_commit_timestamp') = 'on' then coalesce(
               to_char(pg_xact_commit_timestamp(c.xmin) at time zone 'UTC', 'YYYY-MM-DD\"T\"HH24:MI:SS\"Z\"'), '') else '' end,
           {reader}
    from pg_class c join pg_namespace n on n.oid = c.relnamespace
    where c.relkind in ('r', 'p', 'f') and c.relpersistence <> 't' and n.nspname !~ '^pg_'
      and lower(c.relname) = any (string_to_array($1, ','))
    order by n.nspname, c.relname limit 100";

/// Locks on relations that users made, as relation, session and whether the schema is changed. A reader holds only the
/// weakest.
const RELATIONS: &str = "
    select relation::text, pid::text, (mode = 'AccessExclusiveLock')::text from pg_locks
    where locktype = 'relation' and granted and pid <> pg_backend_pid() and relation >= 16384
      and mode <> 'AccessShareLock' and database = (select oid from pg_database where datname = current_database())";

/// Advisory locks of this database; a prepared transaction has no session.
const ADVISORY: &str = "
    select classid::text, objid::text, objsubid::text, coalesce(pid::text, ''), granted::text from pg_locks
    where locktype = 'advisory' and database = (select oid from pg_database where datname = current_database())
    order by classid, objid, objsubid, pid";

/// How long a reading waits for a lock: who changes one of these tables holds it for as long as it migrates.
const WAIT: &str = "set lock_timeout = '1s'";

#[async_trait]
impl Shows for Postgres {
    async fn instance_for(&self, login: &Login) -> Answer<Instance> {
        let instances = self.instances()?;
        if let [only] = instances.as_slice() {
            return Ok(only.clone());
        }
        // A standby may be dead, or not know the login yet.
        let takes_writes = |instance: Instance| {
            Box::pin(async move {
                if self.target(&instance, login, Purpose::Inspect).await?.is_in_recovery().await? {
                    return Err(DatabaseCode::Primary
                        .refuse("no instance takes writes and admits the temporary login"));
                }
                Ok(instance)
            })
        };
        Ok(futures::future::select_ok(instances.into_iter().map(takes_writes)).await?.0)
    }

    async fn blockers(
        &self,
        found: &super::ConnectedServers,
        login: &str,
    ) -> Answer<Vec<crate::acts::lock_wait::Blocker>> {
        let rows = found.primary.session.rows(super::unknown_clients::BLOCKERS, &[&login]).await?;
        Ok(rows
            .into_iter()
            .filter_map(|row| Vec::from_iter(row.into_iter().flatten()).try_into().ok())
            .collect())
    }

    async fn enter_anew(&self) -> Option<Answer<String>> {
        Some(self.try_login().await)
    }

    #[cfg(unix)]
    fn copier(&self) -> Option<&dyn crate::Copier> {
        Some(self)
    }

    /// On the instance that takes writes; the others may be away.
    async fn locks(&self) -> Answer<ForeignLocks> {
        let (found, _silent) = self.find_answering(Purpose::Inspect).await?;
        let target = self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?;
        target.run(WAIT).await?;
        let writers = principals::writers(&target).await?;
        let classifier = self.session_classifier(&found.login, &writers, None);
        let (mut tables, mut unread) = (Vec::new(), Vec::new());
        let mut oids = BTreeMap::new();
        for row in target.rows(&TABLES.replace("{reader}", READER), &[&NAMES.join(",")]).await? {
            let [Some(oid), Some(schema), Some(name), Some(columns), made, Some(role), Some(has_access)] =
                texts::<7>(row)?
            else {
                return Err(shape());
            };
            let columns = columns.lines().map(str::to_owned).collect();
            let mut table =
                ToolTable { schema, name, columns, made: made.unwrap_or_default(), ..ToolTable::default() };
            if foreign::reads_rows(&table.name) {
                match rows(&target, Reader::of_table(&role, &has_access), &table).await {
                    Ok(rows) => table.rows = rows,
                    Err(refusal) if refusal.code == DatabaseCode::Unreachable => return Err(refusal),
                    Err(refusal) => {
                        unread.push(format!("table {}.{}: {}", table.schema, table.name, refusal.text));
                        continue;
                    }
                }
            }
            oids.insert(oid, tables.len());
            tables.push(table);
        }
        // Locks before sessions: whose session is missing then was gone already.
        let mut alters = BTreeSet::new();
        for row in target.rows(RELATIONS, &[]).await? {
            let [Some(relation), Some(pid), Some(alter)] = texts::<3>(row)? else { continue };
            if alter == "true" {
                alters.insert(pid.clone());
            }
            if let Some(table) = oids.get(&relation).and_then(|at| tables.get_mut(*at)) {
                table.busy.insert(pid);
            }
        }
        let advisory = target.rows(ADVISORY, &[]).await?;
        let (mut sessions, mut ours, mut hidden) = (BTreeMap::new(), BTreeSet::new(), 0_u32);
        for seen in named(&target, &self.spec.name, &classifier).await? {
            let standing = classifier.standing(&seen);
            if standing == SessionClass::Ours {
                ours.insert(seen.pid);
                continue;
            }
            // The server does not tell the kind of a session that this login may not look at.
            hidden += u32::from(seen.kind.is_empty());
            let alters = alters.contains(&seen.pid);
            sessions.insert(seen.pid.clone(), session(seen, standing == SessionClass::UnknownClient, alters));
        }
        let advisory = held(advisory, &sessions, &ours)?;
        let around = Around {
            database: self.spec.name.clone(),
            sessions: sessions.into_values().collect(),
            blind: (hidden > 0).then(|| {
                format!("{} may not inspect {hidden} of them; grant it pg_read_all_stats", classifier.admin)
            }),
            advisory: Some(advisory),
            sql_sessions: true,
        };
        Ok(foreign::look(&tables, &around, unread))
    }
}

fn shape() -> crate::Refusal {
    DatabaseCode::QueryShape.refuse("the catalog has an unexpected format")
}

fn texts<const N: usize>(row: PostgresRow) -> Answer<[Option<String>; N]> {
    row.try_into().map_err(|_| shape())
}

fn session(seen: DatabaseSession, writes: bool, alters: bool) -> foreign::ForeignSession {
    foreign::ForeignSession {
        id: seen.pid,
        address: seen.address,
        port: seen.port,
        login: seen.login,
        program: seen.program,
        since: seen.since,
        writes,
        alters,
    }
}

/// As JSON, so that columns of any type can be read.
async fn rows(
    target: &PostgresSession,
    reader: Reader<'_>,
    table: &ToolTable,
) -> Answer<Vec<foreign::NamedRow>> {
    let from = format!("{}.{}", sql::name(&table.schema), sql::name(&table.name));
    let query = format!(
        "select coalesce(jsonb_agg(line), '[]') as lines from (select to_jsonb(t) as line from {from} t limit {ROWS}) first"
    );
    let confined = Confined::begin(target, None).await?;
    let answer = confined.row(reader, CATALOG, &query).await;
    confined.end().await?;
    serde_json::from_str(&answer?.concat())
        .map_err(|error| DatabaseCode::QueryShape.refuse(format!("a row is not JSON: {error}")))
}

/// Sessions that hold advisory locks, with how many wait for each.
fn held(
    rows: Vec<PostgresRow>,
    sessions: &BTreeMap<String, foreign::ForeignSession>,
    ours: &BTreeSet<String>,
) -> Answer<Vec<Advisory>> {
    let (mut held, mut waiting) = (Vec::new(), BTreeMap::<AdvisoryLockKey, usize>::new());
    for row in rows {
        let [Some(class), Some(object), Some(sub), Some(pid), Some(granted)] = texts::<5>(row)? else {
            return Err(shape());
        };
        if ours.contains(&pid) {
            continue;
        }
        let (class, object): (u32, u32) =
            (class.parse().map_err(|_| shape())?, object.parse().map_err(|_| shape())?);
        let key = match sub.as_str() {
            "2" => AdvisoryLockKey::Two(class.cast_signed(), object.cast_signed()),
            _ => AdvisoryLockKey::One(((u64::from(class) << 32) | u64::from(object)).cast_signed()),
        };
        if granted != "true" {
            *waiting.entry(key).or_default() += 1;
            continue;
        }
        let bare = || foreign::ForeignSession { id: pid.clone(), ..foreign::ForeignSession::default() };
        let session = (!pid.is_empty()).then(|| sessions.get(&pid).cloned().unwrap_or_else(bare));
        held.push(Advisory { key, session, waiting: 0 });
    }
    for lock in &mut held {
        lock.waiting = waiting.get(&lock.key).copied().unwrap_or(0);
    }
    Ok(held)
}
