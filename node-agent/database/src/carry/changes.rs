//! Finds what was written since the migration, and turns it into changes to the backup's rows.

use super::{
    Catalog, Source, Sql, Store,
    passwords::{LITERAL_MAX, is_rehashed},
    record::{Record, altered, compared, rows_file},
    rows::{BUCKETS, Buckets, Compared, Line, Sums, differing, join, unexpected},
};
use crate::{
    Answer,
    shared::{blocking, query::names},
};
use lockkeeper_core::carry::{
    CarryReport, Reason,
    merge::{Decision, Hashes, Merge, Outcome, Versions},
    pairing::Pairing,
};
use serde::{Deserialize, Serialize, de::IgnoredAny};
use std::collections::BTreeSet;

/// Rows from which it is seen whether the migration has converted a column.
const SAMPLE: u64 = 2000;

/// The rows of the table that is being compared.
const OF_BACKUP: &str = "backup.jsonl";
const OF_LIVE: &str = "live.jsonl";

/// Lists the files with changes, for a restore that is repeated when the live database has already been replaced.
const CHANGES: &str = "changes.json";

/// The rows with one key are replaced. Rows are literals in the order of the backup's columns.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Change {
    pub key: u64,
    /// How many changed rows it carries.
    pub rows: u64,
    pub before: Vec<Vec<String>>,
    pub after: Vec<Vec<String>>,
    /// What the hashes of the shared columns must be afterwards.
    pub hashes: String,
}

/// A table that has a file of [`Change`]s.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct ChangedTable {
    pub pairing: Pairing,
    pub file: String,
}

/// All changes, and what is lost whether or not they can be applied.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Changes {
    pub(super) tables: Vec<ChangedTable>,
    pub report: CarryReport,
}

/// What can be seen without the backup.
pub(crate) struct Written<'r> {
    record: &'r Record,
    /// Positions in the record of the tables that may have changed; of those with recorded rows also the buckets that have.
    tables: Vec<(usize, Vec<u64>)>,
    /// Whether the schema's version has changed since.
    is_migrated_further: bool,
    pub report: CarryReport,
}

impl<'r> Written<'r> {
    /// `is_locked`: no session is left whose writes the server's statistics may lack. `schema`: its version now.
    pub async fn find(
        record: &'r Record,
        store: &Store,
        live: &mut Source,
        schema: &str,
        is_locked: bool,
    ) -> Answer<Self> {
        let (mut tables, mut report) = (Vec::new(), CarryReport::default());
        for (at, table) in record.tables.iter().enumerate() {
            let (pairing, name) = (&table.pairing, &table.pairing.migrated.name);
            let Some(now) = live.catalog.tables.get(name).map(|now| &now.shape) else {
                pairing.old.iter().for_each(|_| report.lose(name, None, Reason::NotCompared));
                continue;
            };
            let (is_unwritten, is_same) =
                (pairing.migrated.is_unwritten(now), pairing.migrated.has_columns_of(now));
            if !is_unwritten {
                report.new_columns.extend(pairing.added.iter().map(|column| format!("{name}.{column}")));
            }
            match &table.rows {
                Some(digest) if is_same && !(is_unwritten && is_locked) => {
                    let now = live.sums(&compared(pairing, live)?, false).await?;
                    let (store, digest) = (store.clone(), digest.clone());
                    let buckets =
                        differing(now, &blocking(move || recorded_sums(&store, at, &digest)).await?);
                    tables.extend((!buckets.is_empty()).then_some((at, buckets)));
                }
                _ if is_unwritten => {}
                None if is_same && pairing.is_as_backed_up => tables.push((at, Vec::new())),
                _ if pairing.old.is_none() => report.lose(name, None, Reason::NewTable),
                _ => report.lose(name, None, Reason::NotCompared),
            }
        }
        let known = BTreeSet::from_iter(record.tables.iter().map(|table| &table.pairing.migrated.name));
        let newer = Vec::from_iter(
            live.catalog.tables.values().filter(|now| !known.contains(&now.shape.name)).cloned(),
        );
        for table in newer {
            if let rows @ 1.. = live.count(&table).await? {
                report.lose(&table.shape.name, Some(rows), Reason::NewTable);
            }
        }
        Ok(Self { record, tables, is_migrated_further: schema != record.schema, report })
    }

    pub fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Decides on every changed row. `is_copy`: the backup was restored from the server's own copy.
    pub async fn changes(
        self,
        store: &Store,
        (backup, is_copy): (&mut Source, bool),
        live: &mut Source,
    ) -> Answer<Changes> {
        let mut changes = Changes::none(self.report);
        for (at, buckets) in self.tables {
            let pairing = &self.record.tables[at].pairing;
            let (old, new) = (in_backup(pairing, &backup.catalog)?, compared(pairing, live)?);
            let buckets = match &old {
                Some(old) if pairing.is_as_backed_up => {
                    let (before, now) = futures::try_join!(
                        backup.stored_sums(old, is_copy, store),
                        live.sums(&new, is_copy)
                    )?;
                    differing(before, &now)
                }
                _ => buckets,
            };
            if buckets.is_empty() {
                continue;
            }
            // The old release would take the rows that note later migrations for its own.
            let unqualified = pairing.migrated.name.rsplit('.').next().unwrap_or_default();
            let notes_version = self.is_migrated_further && names(&self.record.schema_query, unqualified);
            let refused = match &old {
                Some(_) if notes_version => Some(Reason::Converted),
                Some(old) if old.table.into.is_none() => Some(Reason::NotCompared),
                _ => None,
            };
            let mut comparison = Comparison {
                sql: live.catalog.sql,
                store: store.clone(),
                table: ChangedTable { pairing: pairing.clone(), file: format!("changes-{at}.jsonl") },
                migrated: if pairing.is_as_backed_up { OF_BACKUP.to_owned() } else { rows_file(at) },
                merge: Merge::new(pairing),
                columns: Vec::new(),
                refused,
            };
            comparison.fetch(old.as_ref().map(|old| (old, &mut *backup)), (&new, live), &buckets).await?;
            changes = blocking(move || comparison.decide(&buckets, changes)).await?;
        }
        [OF_BACKUP, OF_LIVE].into_iter().try_for_each(|name| store.remove(name))?;
        store.put(CHANGES, &changes)?;
        Ok(changes)
    }
}

impl Changes {
    pub const fn none(report: CarryReport) -> Self {
        Self { tables: Vec::new(), report }
    }

    pub fn stored(store: &Store) -> Answer<Self> {
        store.get(CHANGES)?.ok_or_else(|| altered(store, CHANGES))
    }

    /// They hold users' rows.
    pub fn remove(store: &Store) -> Answer<()> {
        let stored: Option<Self> = store.get(CHANGES)?;
        stored.iter().flat_map(|changes| &changes.tables).try_for_each(|table| store.remove(&table.file))?;
        store.remove(CHANGES)
    }
}

/// None for a new table.
pub(super) fn in_backup(pairing: &Pairing, backup: &Catalog) -> Answer<Option<Compared>> {
    let columns = Vec::from_iter(pairing.shared.iter().map(|(old, _)| old.as_str()));
    let of = |name| Compared::of(backup.tables.get(name), &columns, &pairing.key, columns.len());
    pairing.old.as_ref().map(of).transpose()
}

fn recorded_sums(store: &Store, table: usize, digest: &str) -> Answer<Sums> {
    let (name, mut sums) = (rows_file(table), Sums::new());
    if store.digest(&name)? != digest {
        return Err(altered(store, &name));
    }
    for line in store.lines::<Line>(&name)? {
        line.map(|line| *sums.entry(line.bucket()).or_default() += i128::from(line.1))?;
    }
    Ok(sums)
}

fn versions<'l>(backup: &'l [Line], migrated: &'l [Line], live: &'l [Line]) -> Versions<'l> {
    let hashes =
        |lines: &'l [Line]| lines.iter().map(|line| line.2.split(' ').collect()).collect::<Vec<Hashes<'l>>>();
    Versions { backup: hashes(backup), migrated: hashes(migrated), live: hashes(live) }
}

/// Shows `merge` some rows of a table: in the backup, and in the file with those after the migration.
async fn sample(
    merge: &mut Merge,
    (store, migrated): (&Store, &str),
    old: &Compared,
    backup: &mut Source,
) -> Answer<()> {
    let step = store.lines::<IgnoredAny>(migrated)?.count() as u64 / SAMPLE;
    // Neighbouring buckets may hold rows of the same age.
    let scattered = |bucket: &u64| (bucket.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 32).is_multiple_of(step);
    let some = Vec::from_iter((0..BUCKETS).filter(scattered));
    let sample = if step < 2 { Buckets::All } else { Buckets::Among(&some) };
    let dropped = old.table.shape.columns.iter().filter(|column| !old.columns.contains(column));
    let columns = old.columns.iter().chain(dropped).cloned().collect();
    let whole = Compared { table: old.table.clone(), columns, key: old.key.clone() };
    backup.fetch(&whole, &sample, &[], (store, OF_BACKUP)).await?;
    join(store, [OF_BACKUP, migrated], &sample, |_, [backup, migrated]| {
        merge.sample(&versions(&backup, &migrated, &[]));
        Ok(())
    })
}

/// The tables whose new rows would have no place, whether or not they have any yet.
pub(crate) async fn without_place(
    record: &Record,
    store: &Store,
    backup: &mut Source,
) -> Answer<BTreeSet<String>> {
    let mut tables = BTreeSet::new();
    for (at, table) in record.tables.iter().enumerate().filter(|(_, table)| !table.pairing.is_as_backed_up) {
        let mut merge = Merge::new(&table.pairing);
        let has_place = match in_backup(&table.pairing, &backup.catalog)? {
            // Large objects are no table, and most databases have none.
            Some(old) if old.table.into.is_none() => table.pairing.migrated.bytes == 0,
            Some(old) if table.rows.is_some() => {
                sample(&mut merge, (store, &rows_file(at)), &old, backup).await?;
                merge.takes_new_rows()
            }
            _ => false,
        };
        tables.extend((!has_place).then(|| table.pairing.migrated.name.clone()));
    }
    Ok(tables)
}

/// Of one table.
struct Comparison {
    sql: &'static dyn Sql,
    store: Store,
    table: ChangedTable,
    /// The file with its rows after the migration.
    migrated: String,
    merge: Merge,
    /// For each column of the backup: its position among the shared ones.
    columns: Vec<Option<usize>>,
    /// Why no change has a place, if that is so.
    refused: Option<Reason>,
}

impl Comparison {
    async fn fetch(
        &mut self,
        old: Option<(&Compared, &mut Source)>,
        (new, live): (&Compared, &mut Source),
        buckets: &[u64],
    ) -> Answer<()> {
        let (store, pairing, buckets) = (&self.store, &self.table.pairing, Buckets::Among(buckets));
        let Some((old, backup)) = old else {
            store.write_lines(OF_BACKUP)?.finish(false)?;
            return live.fetch(new, &buckets, &[], (store, OF_LIVE)).await;
        };
        if !pairing.is_as_backed_up {
            sample(&mut self.merge, (store, &self.migrated), old, backup).await?;
        }
        let all = &old.table.shape.columns;
        self.columns =
            all.iter().map(|column| old.columns.iter().position(|shared| shared == column)).collect();
        futures::try_join!(
            backup.fetch(old, &buckets, all, (store, OF_BACKUP)),
            live.fetch(new, &buckets, &new.columns[..pairing.shared.len()], (store, OF_LIVE))
        )
        .map(drop)
    }

    fn decide(mut self, buckets: &[u64], mut changes: Changes) -> Answer<Changes> {
        if self.columns.contains(&None) {
            join(
                &self.store,
                [OF_BACKUP, &self.migrated, OF_LIVE],
                &Buckets::Among(buckets),
                |_, [backup, migrated, live]| {
                    let mut values = backup.iter().flat_map(|line| line.3.iter().zip(&self.columns));
                    let has_dropped_values =
                        values.any(|(literal, place)| place.is_none() && literal != "null");
                    self.merge.survey(&versions(&backup, &migrated, &live), has_dropped_values);
                    Ok(())
                },
            )?;
        }
        let (name, mut file) = (&self.table.pairing.migrated.name, None);
        let files = [OF_BACKUP, &self.migrated, OF_LIVE];
        join(&self.store, files, &Buckets::Among(buckets), |key, [backup, migrated, live]| {
            match (self.merge.decide(&versions(&backup, &migrated, &live)), self.refused) {
                (Decision::Unchanged, _) => {}
                (Decision::NoPlace { reason, changes: rows }, _)
                | (Decision::Replace { changes: rows, .. }, Some(reason)) => {
                    changes.report.lose(name, Some(rows), reason);
                }
                (Decision::Replace { rows, changes: count }, None)
                    if self.rehashes(&rows, &backup, &live) =>
                {
                    changes.report.lose(name, Some(count), Reason::Converted);
                }
                (Decision::Replace { rows, changes }, None) => {
                    let file = match &mut file {
                        Some(file) => file,
                        None => file.insert(self.store.write_lines(&self.table.file)?),
                    };
                    let after =
                        rows.iter().map(|row| self.row(row, &backup, &live)).collect::<Option<Vec<_>>>();
                    let (after, mut hashes): (_, Vec<_>) =
                        after.ok_or_else(|| unexpected(name))?.into_iter().unzip();
                    let before = backup.into_iter().map(|line| line.3).collect();
                    file.push(&Change {
                        key,
                        rows: changes,
                        before,
                        after,
                        hashes: hashes.pop().unwrap_or_default(),
                    })?;
                }
            }
            Ok(())
        })?;
        if let Some(file) = file {
            file.finish(true)?;
            changes.tables.push(self.table);
        }
        Ok(changes)
    }

    /// Whether an update gives a password's hash another scheme. It may also be a new password, so it is not dropped silently.
    fn rehashes(&self, rows: &[Outcome], backup: &[Line], live: &[Line]) -> bool {
        let ([Outcome::Updated(taken)], [backup], [live]) = (rows, backup, live) else { return false };
        let text =
            |literal: &String| (literal.len() <= LITERAL_MAX).then(|| self.sql.text(literal)).flatten();
        self.columns.iter().zip(&backup.3).any(|(place, old)| {
            let new = place.filter(|place| taken.contains(place)).and_then(|place| live.3.get(place));
            new.and_then(text).zip(text(old)).is_some_and(|(new, old)| is_rehashed(&old, &new))
        })
    }

    /// The literals of a row of the result, and its hashes.
    fn row(&self, row: &Outcome, backup: &[Line], live: &[Line]) -> Option<(Vec<String>, String)> {
        let shared = self.table.pairing.shared.len();
        let (base, newer, taken) = match row {
            Outcome::Backup(at) => return backup.get(*at).map(|line| (line.3.clone(), line.2.clone())),
            Outcome::Live(at) => (None, live.get(*at)?, &Vec::from_iter(0..shared)),
            Outcome::Updated(columns) => (backup.first(), live.first()?, columns),
        };
        let literals = self.columns.iter().enumerate().map(|(at, place)| match (place, base) {
            (Some(place), _) if taken.contains(place) => newer.3.get(*place).cloned(),
            (_, Some(base)) => base.3.get(at).cloned(),
            (_, None) => Some("default".to_owned()),
        });
        let both = base.unwrap_or(newer).2.split(' ').zip(newer.2.split(' ')).take(shared).enumerate();
        let hashes = Vec::from_iter(both.map(|(at, (old, new))| if taken.contains(&at) { new } else { old }));
        Some((literals.collect::<Option<_>>()?, hashes.join(" ")))
    }
}
