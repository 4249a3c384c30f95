//! The record of a migration: the tables before and after it, and hashes of the rows of those that it has changed.
//!
//! It is taken during the outage, so a table that the server's statistics show as unwritten is not read.

use super::{
    Source, Store,
    rows::{Buckets, Compared},
};
use crate::{Answer, DatabaseCode, backup::space};
use lockkeeper_core::{
    carry::pairing::{Pairing, TableShape, pair},
    ids::Token,
};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// Changed tables are read, the smallest first, up to this size and for this time. `longest_outage = "auto"` allows 90 s more
/// than its forecast, which does not include this.
const RECORDED_MAX: u64 = 2 << 30;
const RECORDING_LIMIT: Duration = Duration::from_secs(45);

const BEFORE: &str = "before.json";
const RECORD: &str = "record.json";

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The last migration attempt.
    pub attempt: Option<Token>,
    /// Whether the migration has changed nothing at all.
    pub unmodified: bool,
    /// The plan's schema query, and its answer after the migration.
    pub schema_query: String,
    pub schema: String,
    pub(super) tables: Vec<RecordedTable>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct RecordedTable {
    pub pairing: Pairing,
    /// The digest of the file with its rows, if it has one.
    pub rows: Option<String>,
}

/// The file with the rows of the table at this position.
pub(super) fn rows_file(table: usize) -> String {
    format!("migrated-{table}.jsonl")
}

fn shapes(source: &Source) -> Vec<TableShape> {
    source.catalog.tables.values().map(|table| table.shape.clone()).collect()
}

/// Before the backup is taken.
pub(crate) fn note_backup(store: &Store, live: &Source) -> Answer<()> {
    store.put(BEFORE, &shapes(live))
}

pub(super) fn compared(pairing: &Pairing, live: &Source) -> Answer<Compared> {
    let table = live.catalog.tables.get(&pairing.migrated.name);
    Compared::of(table, &pairing.compared(), &pairing.key, pairing.shared.len())
}

impl Record {
    /// Reads the migrated database. The caller says what else it knows, and stores the result.
    pub async fn take(store: &Store, live: &mut Source) -> Answer<Self> {
        let missing = || DatabaseCode::BackupDamaged.refuse("the backup has no list of its tables");
        let before: Vec<TableShape> = store.get(BEFORE)?.ok_or_else(missing)?;
        let mut pairings = pair(&before, &shapes(live));
        pairings.sort_by_key(|pairing| pairing.migrated.bytes);
        let (mut tables, mut bytes, until) = (Vec::new(), 0, Instant::now() + RECORDING_LIMIT);
        for (at, pairing) in pairings.into_iter().enumerate() {
            let mut rows = None;
            bytes += if pairing.is_as_backed_up { 0 } else { pairing.migrated.bytes };
            if !pairing.is_as_backed_up && bytes <= RECORDED_MAX && Instant::now() < until {
                let (name, of) = (rows_file(at), compared(&pairing, live)?);
                // The hash of a short value is longer than the value.
                space::enough(&store.path(&name), 4 * pairing.migrated.bytes)?;
                let mut file = store.write_lines(&name)?;
                if let Ok(read) =
                    timeout_at(until, live.write_lines(&of, &Buckets::All, &[], &mut file)).await
                {
                    read.and_then(|()| file.finish(true))?;
                    rows = Some(store.digest(&name)?);
                } else {
                    drop(file);
                    store.remove(&name)?;
                }
            }
            tables.push(RecordedTable { pairing, rows });
        }
        Ok(Self {
            attempt: None,
            unmodified: false,
            schema_query: String::new(),
            schema: String::new(),
            tables,
        })
    }

    pub fn store(&self, store: &Store) -> Answer<()> {
        store.put(RECORD, self)
    }

    /// With its digest, if there is one.
    pub fn stored(store: &Store) -> Answer<Option<(Self, String)>> {
        store.get(RECORD)?.map(|record| Ok((record, store.digest(RECORD)?))).transpose()
    }

    /// The one that the log knows by this digest.
    pub fn expected(store: &Store, digest: &str) -> Answer<Self> {
        let record = Self::stored(store)?.filter(|(_, found)| found == digest).map(|(record, _)| record);
        record.ok_or_else(|| altered(store, RECORD))
    }

    /// Whether the live database has the tables and columns that it had after the migration.
    pub fn has_same_tables(&self, live: &Source) -> bool {
        let is_same = |table: &RecordedTable| {
            let then = &table.pairing.migrated;
            live.catalog.tables.get(&then.name).is_some_and(|now| then.has_columns_of(&now.shape))
        };
        self.tables.len() == live.catalog.tables.len() && self.tables.iter().all(is_same)
    }
}

pub(super) fn altered(store: &Store, name: &str) -> crate::Refusal {
    DatabaseCode::BackupAltered.refuse(format!("{} is missing or was altered", store.path(name).display()))
}
