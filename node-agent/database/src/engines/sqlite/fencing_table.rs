//! The fencing table of SQLite databases: `ledger.db` in their directory, with one immediate transaction per operation.

use super::place::DatabaseDir;
use crate::{
    Answer, DatabaseCode, Refusal,
    lockout::fencing_table::{
        FencingRows, GrantRow, GrantState, LockoutRow, LockoutState, nonce_word, parse_nonce,
    },
};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    ids::{ClusterId, Generation, LogIndex, RolloutId, Token},
    rollout::Mark,
};
use rusqlite::{Connection, OpenFlags, Row, Transaction, TransactionBehavior, params};
use std::{collections::BTreeMap, time::Duration};

/// How long an act waits for another one: longer than any but one that is frozen, and then a person must look.
const BUSY_LIMIT: Duration = Duration::from_secs(5);

/// The fencing tables. They are never altered after release; a new layout gets new names.
const TABLES: &str = "
create table if not exists target_1 (stem text primary key, inode text not null, directory text not null) strict;
create table if not exists grant_1 (
    stem text not null, grp text not null, generation integer not null, idx integer not null,
    rollout integer not null, member text not null, state text not null, file text not null,
    changed text not null default current_timestamp, primary key (stem, grp, generation, idx)) strict;
create table if not exists door_1 (
    stem text not null, grp text not null, generation integer not null, idx integer not null, state text not null,
    captured text not null, live text not null, changed text not null default current_timestamp,
    primary key (stem, grp)) strict;
create table if not exists fenced_1 (stem text not null, file text not null, mark text not null,
    changed text not null default current_timestamp, primary key (stem, file)) strict;
create table if not exists mark_1 (
    stem text not null, grp text not null, generation integer not null, idx integer not null, nonce text not null,
    member text not null, changed text not null default current_timestamp, primary key (stem, grp)) strict;
create table if not exists audit_1 (
    id integer primary key autoincrement, at text not null default current_timestamp, stem text not null,
    grp text not null, generation integer not null, idx integer not null, rollout integer not null,
    member text not null, act text not null, detail text not null) strict;
";

/// The rows of the fencing table, read without a lock; empty if there is none.
pub fn look(place: &DatabaseDir) -> Answer<FencingRows> {
    if !place.fencing_file().exists() {
        return Ok(FencingRows::default());
    }
    let connection = open(place, OpenFlags::empty())?;
    if !made(&connection)? {
        return Ok(FencingRows::default());
    }
    same_place(&connection, place)?;
    rows(&connection, place)
}

/// The detail of the newest audit row of this `act` and rollout. The fencing table must exist.
pub fn last_audited(place: &DatabaseDir, work: &Work, act: &str) -> Answer<Option<String>> {
    let newest = "select (select detail from audit_1 where stem = ?1 and grp = ?2 and rollout = ?3 and act = ?4 order by id desc)";
    open(place, OpenFlags::empty())?
        .query_row(newest, params![place.stem, work.cluster.0, number(work.rollout.0)?, act], |row| {
            row.get(0)
        })
        .map_err(|e| unusable("read", &e))
}

/// Whether the tables are there; they are made in one transaction.
fn made(connection: &Connection) -> Answer<bool> {
    connection
        .query_row("select count(*) from sqlite_schema where name = 'audit_1'", [], |row| count(row, 0))
        .map(|found| found == 1)
        .map_err(|e| unusable("read", &e))
}

/// Commits what `act` does with the fencing table locked, or nothing if it refuses.
pub fn act<T>(place: &DatabaseDir, act: impl FnOnce(&FencedWrite<'_>) -> Answer<T>) -> Answer<T> {
    let mut connection = open(place, OpenFlags::SQLITE_OPEN_CREATE)?;
    let transaction = connection
        .transaction_with_behavior(TransactionBehavior::Immediate)
        .map_err(|e| unusable("lock", &e))?;
    transaction.execute_batch(TABLES).map_err(|e| unusable("make", &e))?;
    transaction
        .execute(
            "insert into target_1 (stem, inode, directory) values (?1, ?2, ?3) on conflict do nothing",
            params![place.stem, place.inode()?.to_string(), place.directory.to_string_lossy()],
        )
        .map_err(|e| unusable("write", &e))?;
    same_place(&transaction, place)?;
    let rows = rows(&transaction, place)?;
    let done = act(&FencedWrite { transaction: &transaction, place, rows })?;
    transaction.commit().map_err(|e| unusable("commit", &e))?;
    Ok(done)
}

/// An operation with exclusive access to the fencing table.
pub struct FencedWrite<'t> {
    transaction: &'t Transaction<'t>,
    place: &'t DatabaseDir,
    /// The rows of the fencing table when the lock was acquired.
    pub rows: FencingRows,
}

impl FencedWrite<'_> {
    pub fn put_grant(&self, row: &GrantRow) -> Answer<()> {
        self.write(
            "insert into grant_1 (stem, grp, generation, idx, rollout, member, state, file)
             values (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8) on conflict (stem, grp, generation, idx)
             do update set state = excluded.state, file = excluded.file, changed = current_timestamp",
            params![
                self.place.stem,
                row.group.0,
                number(row.token.generation.0)?,
                number(row.token.index.0)?,
                number(row.rollout.0)?,
                row.member,
                row.state.as_str(),
                row.file
            ],
        )
    }

    pub fn put_lockout(&self, row: &LockoutRow) -> Answer<()> {
        self.write(
            "insert into door_1 (stem, grp, generation, idx, state, captured, live)
             values (?1, ?2, ?3, ?4, ?5, ?6, ?7) on conflict (stem, grp)
             do update set generation = excluded.generation, idx = excluded.idx, state = excluded.state,
                           captured = excluded.captured, live = excluded.live, changed = current_timestamp",
            params![
                self.place.stem,
                row.group.0,
                number(row.token.generation.0)?,
                number(row.token.index.0)?,
                row.state.as_str(),
                row.captured,
                row.live
            ],
        )
    }

    pub fn put_mark(&self, work: &Work, mark: Mark) -> Answer<()> {
        self.write(
            "insert into mark_1 (stem, grp, generation, idx, nonce, member) values (?1, ?2, ?3, ?4, ?5, ?6)
             on conflict (stem, grp)
             do update set generation = excluded.generation, idx = excluded.idx, nonce = excluded.nonce,
                           member = excluded.member, changed = current_timestamp",
            params![
                self.place.stem,
                work.cluster.0,
                number(mark.token.generation.0)?,
                number(mark.token.index.0)?,
                nonce_word(mark.nonce),
                work.me.as_str()
            ],
        )
    }

    /// Remembers how far a file was written when it was fenced.
    pub fn put_fenced(&self, file: &str, mark: &str) -> Answer<()> {
        self.write(
            "insert into fenced_1 (stem, file, mark) values (?1, ?2, ?3) on conflict do nothing",
            params![self.place.stem, file, mark],
        )
    }

    /// Writes what is done and by whom.
    pub fn audit(&self, work: &Work, act: &str, detail: &str) -> Answer<()> {
        self.write(
            "insert into audit_1 (stem, grp, generation, idx, rollout, member, act, detail)
             values (?1, ?2, ?3, ?4, ?5, ?6, ?7, ?8)",
            params![
                self.place.stem,
                work.cluster.0,
                number(work.token.generation.0)?,
                number(work.token.index.0)?,
                number(work.rollout.0)?,
                work.me.as_str(),
                act,
                detail
            ],
        )
    }

    fn write(&self, sql: &str, values: &[&dyn rusqlite::ToSql]) -> Answer<()> {
        self.transaction.execute(sql, values).map(drop).map_err(|e| unusable("write", &e))
    }
}

/// Fenced files with the mark of each.
pub fn fenced(place: &DatabaseDir) -> Answer<BTreeMap<String, String>> {
    if !place.fencing_file().exists() {
        return Ok(BTreeMap::new());
    }
    let connection = open(place, OpenFlags::empty())?;
    if !made(&connection)? {
        return Ok(BTreeMap::new());
    }
    collect(&connection, "select file, mark from fenced_1 where stem = ?1", &place.stem, |row| {
        Ok((row.get(0)?, row.get(1)?))
    })
    .map(BTreeMap::from_iter)
}

fn open(place: &DatabaseDir, more: OpenFlags) -> Answer<Connection> {
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE | OpenFlags::SQLITE_OPEN_NO_MUTEX | more;
    let connection =
        Connection::open_with_flags(place.fencing_file(), flags).map_err(|e| unusable("open", &e))?;
    connection.busy_timeout(BUSY_LIMIT).map_err(|e| unusable("open", &e))?;
    // A lost row could admit a second migration: every commit reaches the disk.
    connection.pragma_update(None, "synchronous", "extra").map_err(|e| unusable("open", &e))?;
    Ok(connection)
}

/// Refuses if the fencing table was created in another directory: one of the two is a copy.
fn same_place(connection: &Connection, place: &DatabaseDir) -> Answer<()> {
    let now = place.inode()?.to_string();
    let known =
        collect(connection, "select inode, directory from target_1 where stem = ?1", &place.stem, |row| {
            Ok((row.get::<_, String>(0)?, row.get::<_, String>(1)?))
        })?;
    match known.into_iter().find(|(inode, _)| *inode != now) {
        None => Ok(()),
        Some((inode, directory)) => Err(DatabaseCode::TwinDatabase.refuse(format!(
            "the fencing table in {} was created in {directory} (inode {inode}) and is now in inode \
             {now}: one of the two is a copy",
            place.directory.display()
        ))),
    }
}

fn rows(connection: &Connection, place: &DatabaseDir) -> Answer<FencingRows> {
    let grants = collect(
        connection,
        "select grp, generation, idx, rollout, member, state, file from grant_1 where stem = ?1
         order by grp, generation, idx",
        &place.stem,
        |row| {
            Ok((group(row)?, count(row, 3)?, row.get::<_, String>(4)?, row.get::<_, String>(5)?, row.get(6)?))
        },
    )?;
    let lockouts = collect(
        connection,
        "select grp, generation, idx, state, captured, live from door_1 where stem = ?1 order by grp",
        &place.stem,
        |row| Ok((group(row)?, row.get::<_, String>(3)?, row.get(4)?, row.get(5)?)),
    )?;
    let marks = collect(
        connection,
        "select grp, generation, idx, nonce from mark_1 where stem = ?1 order by grp",
        &place.stem,
        |row| Ok((group(row)?, row.get::<_, String>(3)?)),
    )?;
    let mut found = FencingRows::default();
    for ((group, token), nonce) in marks {
        found.marks.push((group, Mark { token, nonce: parse_nonce(&nonce)? }));
    }
    for ((group, token), rollout, member, state, file) in grants {
        let state = GrantState::parse(&state)?;
        found.grants.push(GrantRow {
            group,
            token,
            rollout: RolloutId(rollout),
            member,
            state,
            timeline: 0,
            file,
        });
    }
    for ((group, token), state, captured, live) in lockouts {
        found.lockouts.push(LockoutRow { group, token, state: LockoutState::parse(&state)?, captured, live });
    }
    Ok(found)
}

fn group(row: &Row<'_>) -> rusqlite::Result<(ClusterId, Token)> {
    Ok((
        ClusterId(row.get(0)?),
        Token { generation: Generation(count(row, 1)?), index: LogIndex(count(row, 2)?) },
    ))
}

fn count(row: &Row<'_>, column: usize) -> rusqlite::Result<u64> {
    let value: i64 = row.get(column)?;
    u64::try_from(value).map_err(|_| rusqlite::Error::IntegralValueOutOfRange(column, value))
}

fn collect<T>(
    connection: &Connection,
    sql: &str,
    stem: &str,
    read: impl FnMut(&Row<'_>) -> rusqlite::Result<T>,
) -> Answer<Vec<T>> {
    let mut statement = connection.prepare(sql).map_err(|e| unusable("read", &e))?;
    let rows = statement.query_map([stem], read).map_err(|e| unusable("read", &e))?;
    rows.collect::<rusqlite::Result<Vec<T>>>().map_err(|e| unusable("read", &e))
}

fn number(value: u64) -> Answer<i64> {
    i64::try_from(value)
        .map_err(|_| DatabaseCode::FencingTable.refuse(format!("{value} does not fit the fencing table")))
}

fn unusable(act: &str, error: &rusqlite::Error) -> Refusal {
    DatabaseCode::FencingTable.refuse(format!("cannot {act} the fencing table: {error}"))
}
