//! The fencing table: a small database of our own beside the target, and the only place from which roles are changed.
//!
//! Each operation is one transaction that locks the target's row, compares locations and tokens, and then changes roles
//! and rows together. All databases of a server share its roles, so role changes commit or roll back with the rows.

use super::{
    moved::has_moved,
    session::{Instance, Login, PostgresSession, Purpose},
    sql,
};
use crate::{
    Answer, DatabaseCode,
    acts::Acting,
    lockout::fencing_table::{
        FencingRows, GrantRow, GrantState, LockoutRow, LockoutState, nonce_word, parse_count, parse_nonce,
        parse_token,
    },
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    ids::{ClusterId, RolloutId},
    rollout::Mark,
};
use std::collections::BTreeSet;
use tokio_postgres::{error::SqlState, types::ToSql};

pub const FENCING_DATABASE: &str = "lockkeeper";

/// Databases that a new server has; one of them is needed to create the fencing database.
pub(super) const MAINTENANCE: [&str; 2] = ["postgres", "template1"];

/// They are never altered after release; a new layout gets a new schema name.
const TABLES: &str = include_str!("fencing_table.sql");

/// Whether the tables are there; the last one made tells for all, as they are made in one transaction.
pub(super) const MADE: &str = "select (to_regclass('ledger_1.audit') is not null)::text";

/// The timeline of a primary.
const TIMELINE: &str =
    "select ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int::text";

/// Advisory lock that keeps two executors from making the tables at once; any fixed number will do.
const MAKING: i64 = 7_809_632_617;

/// Which database on which server, and where it was found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DatabaseLocation {
    /// The server's system identifier.
    pub system: String,
    /// The database's oid.
    pub database: String,
    /// The server's timeline; 0 if it reports no position in its log, as Aurora does not.
    pub timeline: u64,
    /// Where the server says it listens for this connection.
    pub address: String,
    /// Digest of the server host's machine id; empty when the administrator may not read it.
    pub fingerprint: String,

    /// All instances of the cluster file.
    pub instances: BTreeSet<String>,
}

impl DatabaseLocation {
    /// Whether the functions for positions in the server's log may be called.
    pub const fn has_positions(&self) -> bool {
        self.timeline != 0
    }
}

/// A session on a server, in the fencing database if there is one.
#[derive(Debug)]
pub struct ServerSession {
    pub session: PostgresSession,
    pub instance: Instance,
    /// Whether the session is in the fencing database; otherwise the server has none yet.
    pub has_fencing_table: bool,
    /// Whether it replays another server's log.
    pub standby: bool,
}

impl ServerSession {
    pub async fn open(instance: &Instance, login: &Login, purpose: Purpose) -> Answer<Self> {
        for database in [FENCING_DATABASE].into_iter().chain(MAINTENANCE) {
            if let Some(session) = PostgresSession::open(instance, database, login, purpose).await? {
                let standby = if database == FENCING_DATABASE {
                    futures::try_join!(
                        session.is_standby(instance),
                        super::rights::own_fencing_table(&session)
                    )?
                    .0
                } else {
                    session.is_standby(instance).await?
                };
                return Ok(Self {
                    session,
                    instance: instance.clone(),
                    has_fencing_table: database == FENCING_DATABASE,
                    standby,
                });
            }
        }
        Err(DatabaseCode::Admin.refuse(format!(
            "{instance} has none of the databases {FENCING_DATABASE}, {}",
            MAINTENANCE.join(", ")
        )))
    }

    /// Which database `name` is, and where.
    pub async fn place(&self, name: &str, instances: &[Instance]) -> Answer<DatabaseLocation> {
        let rows = self
            .session
            .rows(
                "select (select system_identifier::text from pg_control_system()),
                        (select oid::text from pg_database where datname = $1),
                        coalesce(host(inet_server_addr()), 'local') || ':'
                            || coalesce(inet_server_port()::text, current_setting('port'))",
                &[&name],
            )
            .await?;
        let Some([Some(system), oid, Some(address)]) =
            rows.into_iter().next().and_then(|row| <[Option<String>; 3]>::try_from(row).ok())
        else {
            return Err(DatabaseCode::QueryShape.refuse("the server did not report its identity"));
        };
        let Some(database) = oid else {
            return Err(DatabaseCode::Statement.refuse(format!("{} has no database {name}", self.instance)));
        };
        // A server's host may have no machine id, and an administrator who is not superuser may not read it.
        let machine = self.session.column("select pg_read_file('/etc/machine-id', 0, 64, true)", &[]).await;
        let fingerprint = match machine {
            Ok(text) => {
                let text = text.concat();
                if text.is_empty() { text } else { blake3::hash(text.as_bytes()).to_hex()[..16].to_owned() }
            }
            Err(refusal) if refusal.code == DatabaseCode::Admin => String::new(),
            Err(refusal) => return Err(refusal),
        };
        let timeline =
            self.session.value_if_offered(TIMELINE).await?.map_or(Ok(0), |timeline| timeline.parse());
        let timeline =
            timeline.map_err(|_| DatabaseCode::QueryShape.refuse("the timeline is not a number"))?;
        Ok(DatabaseLocation {
            system,
            database,
            timeline,
            address,
            fingerprint,

            instances: instances.iter().map(ToString::to_string).collect(),
        })
    }

    /// Reconnects to the fencing database, which is created if it is missing.
    pub async fn into_fencing_table(self, login: &Login) -> Answer<Self> {
        if self.has_fencing_table {
            return Ok(self);
        }
        let made = self
            .session
            .try_run(&format!("create database {} template template0", sql::name(FENCING_DATABASE)))
            .await?;
        match made {
            Ok(()) => {}
            // Another executor was faster.
            Err(code) if code == SqlState::DUPLICATE_DATABASE || code == SqlState::UNIQUE_VIOLATION => {}
            Err(code) => {
                return Err(DatabaseCode::FencingTable.refuse(format!(
                    "cannot create the database {FENCING_DATABASE}: SQLSTATE {}",
                    code.code()
                )));
            }
        }
        let session = PostgresSession::open(&self.instance, FENCING_DATABASE, login, Purpose::FencingTable)
            .await?
            .ok_or_else(|| {
                DatabaseCode::FencingTable.refuse(format!("the database {FENCING_DATABASE} vanished"))
            })?;
        Ok(Self { session, has_fencing_table: true, ..self })
    }
}

/// The rows of the fencing table, read without a lock; empty if the server has none.
pub async fn look(server: &ServerSession, place: &DatabaseLocation) -> Answer<FencingRows> {
    if !server.has_fencing_table || server.session.value(MADE, &[]).await? != "true" {
        return Ok(FencingRows::default());
    }
    same_place(&server.session, place).await?;
    rows(&server.session, place).await
}

/// One act: the target's row is locked until its end. Dropped without it, nothing was done.
#[derive(Debug)]
pub struct FencedTransaction<'s> {
    session: &'s PostgresSession,
    /// Whose rows are locked.
    pub place: &'s DatabaseLocation,
    /// The rows of the fencing table when the lock was acquired.
    pub rows: FencingRows,
}

impl<'s> FencedTransaction<'s> {
    /// Makes the tables if they are missing, begins, locks and reads.
    pub async fn begin(
        server: &'s ServerSession,
        place: &'s DatabaseLocation,
        name: &str,
    ) -> Answer<FencedTransaction<'s>> {
        let session = &server.session;
        // An earlier act on this session may have been refused half-way.
        session.rollback().await?;
        if session.value(MADE, &[]).await? != "true" {
            session.run(&format!("begin; select pg_advisory_xact_lock({MAKING});{TABLES}commit")).await?;
        }
        session.begin().await?;
        let instances = listed(&place.instances);
        let timeline = number(place.timeline)?;
        session
            .rows(
                "insert into ledger_1.target (system, database, name, timeline, address, fingerprint, instances)
                 values ($1, $2, $3, $4, $5, $6, $7) on conflict (system, database) do nothing",
                &[
                    &place.system,
                    &place.database,
                    &name,
                    &timeline,
                    &place.address,
                    &place.fingerprint,
                    &instances,
                ],
            )
            .await?;
        session
            .rows(
                "select system from ledger_1.target where system = $1 and database = $2 for update",
                &[&place.system, &place.database],
            )
            .await?;
        let known = same_place(session, place).await?;
        let instances = listed(&known.union(&place.instances).cloned().collect());
        session
            .rows(
                "update ledger_1.target set timeline = $3, address = $4, fingerprint = $5, instances = $6
                 where system = $1 and database = $2",
                &[&place.system, &place.database, &timeline, &place.address, &place.fingerprint, &instances],
            )
            .await?;
        let rows = rows(session, place).await?;
        Ok(FencedTransaction { session, place, rows })
    }

    /// The session, to change roles with.
    pub const fn session(&self) -> &PostgresSession {
        self.session
    }

    /// Moves attempts, lockout and mark to the database that is now called `name`, with the lockout as in `row`. The
    /// database that had the name before keeps only its audit.
    pub async fn follow(&self, name: &str, row: &LockoutRow) -> Answer<()> {
        self.put_lockout(row).await?;
        let found =
            self.session.column("select oid::text from pg_database where datname = $1", &[&name]).await?;
        let [database] = found.as_slice() else {
            return Err(DatabaseCode::FencingTable.refuse(format!("{name} does not exist after the swap")));
        };
        let values: [&(dyn ToSql + Sync); 3] = [&self.place.system, &self.place.database, &database];
        self.session
            .rows(
                "insert into ledger_1.target (system, database, name, timeline, address, fingerprint, instances)
                 select system, $3, name, timeline, address, fingerprint, instances from ledger_1.target
                 where system = $1 and database = $2",
                &values,
            )
            .await?;
        for table in ["upgrade_grant", "door", "mark"] {
            let moved =
                format!("update ledger_1.{table} set database = $3 where system = $1 and database = $2");
            self.session.rows(&moved, &values).await?;
        }
        Ok(())
    }
}

#[async_trait]
impl Acting for FencedTransaction<'_> {
    fn rows(&self) -> &FencingRows {
        &self.rows
    }

    async fn put_grant(&self, row: &GrantRow, login: &str) -> Answer<()> {
        self.session
            .rows(
                "insert into ledger_1.upgrade_grant
                     (system, database, timeline, grp, generation, idx, rollout, member, login, state)
                 values ($1, $2, $3, $4, $5, $6, $7, $8, $9, $10)
                 on conflict (system, database, grp, generation, idx)
                 do update set state = excluded.state, changed = clock_timestamp()",
                &[
                    &self.place.system,
                    &self.place.database,
                    &number(row.timeline)?,
                    &row.group.0,
                    &number(row.token.generation.0)?,
                    &number(row.token.index.0)?,
                    &number(row.rollout.0)?,
                    &row.member,
                    &login,
                    &row.state.as_str(),
                ],
            )
            .await?;
        Ok(())
    }

    async fn put_lockout(&self, row: &LockoutRow) -> Answer<()> {
        self.session
            .rows(
                "insert into ledger_1.door (system, database, grp, generation, idx, state, captured)
                 values ($1, $2, $3, $4, $5, $6, $7)
                 on conflict (system, database, grp)
                 do update set generation = excluded.generation, idx = excluded.idx, state = excluded.state,
                               captured = excluded.captured, changed = clock_timestamp()",
                &[
                    &self.place.system,
                    &self.place.database,
                    &row.group.0,
                    &number(row.token.generation.0)?,
                    &number(row.token.index.0)?,
                    &row.state.as_str(),
                    &row.captured,
                ],
            )
            .await?;
        Ok(())
    }

    async fn mark(self, group: &ClusterId, member: &str, mark: Mark) -> Answer<()> {
        self.session
            .rows(
                "insert into ledger_1.mark (system, database, grp, generation, idx, nonce, member)
                 values ($1, $2, $3, $4, $5, $6, $7)
                 on conflict (system, database, grp)
                 do update set generation = excluded.generation, idx = excluded.idx, nonce = excluded.nonce,
                               member = excluded.member, changed = clock_timestamp()",
                &[
                    &self.place.system,
                    &self.place.database,
                    &group.0,
                    &number(mark.token.generation.0)?,
                    &number(mark.token.index.0)?,
                    &nonce_word(mark.nonce),
                    &member,
                ],
            )
            .await?;
        self.session.commit().await
    }

    async fn finish(self, work: &Work, act: &str, detail: &str) -> Answer<()> {
        self.session
            .rows(
                "insert into ledger_1.audit
                     (system, database, grp, generation, idx, rollout, member, act, detail, backend_start)
                 values ($1, $2, $3, $4, $5, $6, $7, $8, $9,
                         (select backend_start from pg_stat_activity where pid = pg_backend_pid()))",
                &[
                    &self.place.system,
                    &self.place.database,
                    &work.cluster.0,
                    &number(work.token.generation.0)?,
                    &number(work.token.index.0)?,
                    &number(work.rollout.0)?,
                    &work.me.as_str(),
                    &act,
                    &detail,
                ],
            )
            .await?;
        self.session.commit().await
    }
}

/// Refuses if the fencing table knows this very database at another address or on another host: one of the two is a copy.
/// Only a failover moves a database: to a later timeline, and to an instance that is listed with a known one. Returns all
/// instances that were ever declared.
async fn same_place(session: &PostgresSession, place: &DatabaseLocation) -> Answer<BTreeSet<String>> {
    let known = session
        .rows(
            "select timeline::text, address, fingerprint, instances from ledger_1.target
             where system = $1 and database = $2",
            &[&place.system, &place.database],
        )
        .await?;
    let Some(row) = known.into_iter().next() else { return Ok(BTreeSet::new()) };
    let [timeline, address, fingerprint, instances] = texts(row)?;
    let instances: BTreeSet<String> = instances.lines().map(str::to_owned).collect();
    let moved = has_moved((&address, &fingerprint), (&place.address, &place.fingerprint));
    let before = parse_count(&timeline)?;
    let failed_over = place.timeline > before && before != 0 && !instances.is_disjoint(&place.instances);
    if (place.has_positions() && place.timeline < before) || (moved && !failed_over) {
        return Err(DatabaseCode::TwinDatabase.refuse(format!(
            "server {} database {} was known at {address} (timeline {timeline}, host {fingerprint:?}) \
             and is now found at {} (timeline {}, host {:?}): one of the two is a copy",
            place.system, place.database, place.address, place.timeline, place.fingerprint
        )));
    }
    Ok(instances)
}

/// Instances as the fencing table stores them.
fn listed(instances: &BTreeSet<String>) -> String {
    instances.iter().map(String::as_str).collect::<Vec<_>>().join("\n")
}

async fn rows(session: &PostgresSession, place: &DatabaseLocation) -> Answer<FencingRows> {
    let grants = session
        .rows(
            "select grp, generation::text, idx::text, rollout::text, member, state, timeline::text
             from ledger_1.upgrade_grant where system = $1 and database = $2 order by grp, generation, idx",
            &[&place.system, &place.database],
        )
        .await?;
    let lockouts = session
        .rows(
            "select grp, generation::text, idx::text, state, captured
             from ledger_1.door where system = $1 and database = $2 order by grp",
            &[&place.system, &place.database],
        )
        .await?;
    let marks = session
        .rows(
            "select grp, generation::text, idx::text, nonce
             from ledger_1.mark where system = $1 and database = $2 order by grp",
            &[&place.system, &place.database],
        )
        .await?;
    let mut found = FencingRows::default();
    for row in marks {
        let [group, generation, index, nonce] = texts(row)?;
        let mark = Mark { token: parse_token(&generation, &index)?, nonce: parse_nonce(&nonce)? };
        found.marks.push((ClusterId(group), mark));
    }
    for row in grants {
        let [group, generation, index, rollout, member, state, timeline] = texts(row)?;
        found.grants.push(GrantRow {
            group: ClusterId(group),
            token: parse_token(&generation, &index)?,
            rollout: RolloutId(parse_count(&rollout)?),
            member,
            state: GrantState::parse(&state)?,
            timeline: parse_count(&timeline)?,
            file: String::new(),
        });
    }
    for row in lockouts {
        let [group, generation, index, state, captured] = texts(row)?;
        found.lockouts.push(LockoutRow {
            group: ClusterId(group),
            token: parse_token(&generation, &index)?,
            state: LockoutState::parse(&state)?,
            captured,
            live: String::new(),
        });
    }
    Ok(found)
}

fn texts<const N: usize>(row: Vec<Option<String>>) -> Answer<[String; N]> {
    <[Option<String>; N]>::try_from(row)
        .map(|columns| columns.map(Option::unwrap_or_default))
        .map_err(|_| DatabaseCode::FencingTable.refuse("a row of the fencing table has an unexpected format"))
}

/// PostgreSQL has no unsigned numbers; a token that does not fit was never made by a group.
fn number(value: u64) -> Answer<i64> {
    i64::try_from(value)
        .map_err(|_| DatabaseCode::FencingTable.refuse(format!("{value} does not fit the fencing table")))
}
