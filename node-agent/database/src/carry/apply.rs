//! Applies changes to the restored backup, and finds those that its schema does not take.
//!
//! All old rows are deleted before any new one is inserted, so the order of changes does not matter to unique keys. Every new row is read
//! back, and then the foreign keys are checked. Whatever fails is left out, and all is tried again from the start, because other changes
//! may depend on it.

use super::{
    Catalog, KeyEnd, Store, Writer,
    changes::{Change, ChangedTable, Changes, in_backup},
    rows::{Compared, unexpected},
};
use crate::Answer;
use lockkeeper_core::carry::{CarryReport, Reason};
use std::collections::BTreeMap;

/// The most that goes into one statement, unless one row is larger. Without a key each statement reads the whole table.
const BATCH_BYTES: usize = 512 << 10;
const BATCH_WITH_KEY: usize = 500;
const BATCH_WITHOUT_KEY: usize = 20_000;

/// After so many failed statements, all changes of a failed batch count as rejected, instead of halving it further.
const FAILURES_MAX: u32 = 5000;

/// After so many rounds, a table with a rejected change loses all its changes. A chain of references takes a round for each link.
const ROUNDS_MAX: u32 = 20;

/// The changes of one table.
struct Target<'c> {
    changed: &'c ChangedTable,
    old: Compared,
    /// By key, with the changed rows that each stands for.
    left_out: BTreeMap<u64, (u64, Reason)>,
}

pub(crate) struct Application<'c> {
    store: &'c Store,
    changes: &'c Changes,
    catalog: &'c Catalog,
    targets: Vec<Target<'c>>,
    failures: u32,
}

/// A statement about some changes, and the count that it must answer, if any.
type Statement = (String, Option<u64>);

fn tuple<T: AsRef<str>>(values: impl IntoIterator<Item = T>) -> String {
    let values = Vec::from_iter(values);
    format!("({})", Vec::from_iter(values.iter().map(T::as_ref)).join(", "))
}

impl Target<'_> {
    /// Those that are not left out.
    fn batches<'s>(&'s self, store: &Store) -> Answer<impl Iterator<Item = Answer<Vec<Change>>> + use<'s>> {
        let most = if self.changed.pairing.key.is_empty() { BATCH_WITHOUT_KEY } else { BATCH_WITH_KEY };
        let mut lines = store.lines::<Change>(&self.changed.file)?;
        Ok(std::iter::from_fn(move || {
            let (mut batch, mut bytes) = (Vec::new(), 0);
            while batch.len() < most && bytes < BATCH_BYTES {
                match lines.next() {
                    Some(Ok(change)) if self.left_out.contains_key(&change.key) => {}
                    Some(Ok(change)) => {
                        bytes += change
                            .before
                            .iter()
                            .chain(&change.after)
                            .flatten()
                            .map(String::len)
                            .sum::<usize>();
                        batch.push(change);
                    }
                    Some(Err(refusal)) => return Some(Err(refusal)),
                    None => break,
                }
            }
            (!batch.is_empty()).then_some(Ok(batch))
        }))
    }

    /// The literals of these columns in a row; none if one is generated.
    fn values<'r>(&self, row: &'r [String], columns: &[impl AsRef<str>]) -> Option<Vec<&'r String>> {
        let all = &self.old.table.shape.columns;
        columns
            .iter()
            .map(|name| row.get(all.iter().position(|column| column.name == name.as_ref())?))
            .collect()
    }

    /// A condition for the rows with the keys of these changes.
    fn matching(&self, catalog: &Catalog, changes: &[&Change]) -> String {
        let (sql, key) = (catalog.sql, Vec::from_iter(self.old.key.iter().map(|column| &column.name)));
        if self.changed.pairing.key.is_empty() {
            let list = Vec::from_iter(changes.iter().map(|change| change.key.to_string())).join(",");
            return sql.is_among(&sql.key_hash(&Vec::from_iter(&self.old.key)), &list);
        }
        let rows = changes.iter().filter_map(|change| change.before.first().or(change.after.first()));
        let keys = rows.filter_map(|row| self.values(row, &key)).map(tuple);
        format!("{} in {}", tuple(key.iter().map(|name| sql.name(name))), tuple(keys))
    }

    fn insert(&self, catalog: &Catalog, changes: &[&Change]) -> Statement {
        let (sql, table) = (catalog.sql, &self.old.table);
        let columns = tuple(table.shape.columns.iter().map(|column| sql.name(&column.name)));
        let rows = Vec::from_iter(changes.iter().flat_map(|change| &change.after).map(tuple)).join(", ");
        (
            format!(
                "insert into {} {columns} {} {rows}",
                table.into.as_deref().unwrap_or_default(),
                sql.values()
            ),
            None,
        )
    }

    /// The old type may round or cut a value without an error.
    fn read_back(&self, catalog: &Catalog, changes: &[&Change]) -> Statement {
        let hashes =
            tuple(changes.iter().map(|change| format!("'{}'", change.hashes.replace(['\'', '\\'], ""))));
        let (found, rows) =
            (catalog.sql.hashes(&Vec::from_iter(&self.old.columns)), self.matching(catalog, changes));
        let query = format!("select 1 from {} where {rows} and {found} in {hashes}", self.old.table.from);
        (query, Some(changes.iter().map(|change| change.after.len() as u64).sum()))
    }

    /// The values of these columns that a change has taken out of the table.
    fn removed<'r>(&self, change: &'r Change, columns: &[String]) -> Option<Vec<&'r String>> {
        let before = self.values(change.before.first()?, columns)?;
        change.after.iter().all(|row| self.values(row, columns).as_ref() != Some(&before)).then_some(before)
    }
}

/// Looks for a row of `child` that meets a condition, and refers to no row of `parent`.
fn orphan(catalog: &Catalog, (child, parent): &(KeyEnd, KeyEnd), condition: &str) -> Statement {
    let named = |alias: &str, column: &String| format!("{alias}.{}", catalog.sql.name(column));
    let given: String = child
        .columns
        .iter()
        .map(|column| format!(" and {} is not null", named("lk_child", column)))
        .collect();
    let pairs = child.columns.iter().zip(&parent.columns);
    let equal = Vec::from_iter(
        pairs.map(|(ours, theirs)| format!("{} = {}", named("lk_parent", theirs), named("lk_child", ours))),
    );
    let query = format!(
        "select 1 from {} lk_child where {condition}{given} and not exists (select 1 from {} lk_parent where {}) limit 1",
        child.from,
        parent.from,
        equal.join(" and ")
    );
    (query, Some(0))
}

/// The changes for which a statement fails. It must be one that can be repeated after a failure.
async fn failing<'b>(
    (writer, failures): (&mut dyn Writer, &mut u32),
    table: &super::Relation,
    changes: &[&'b Change],
    statement: impl Fn(&[&Change]) -> Statement,
) -> Answer<Vec<&'b Change>> {
    let (mut failed, mut open) = (Vec::new(), vec![changes]);
    while let Some(some) = open.pop().filter(|some| !some.is_empty()) {
        let (text, expected) = statement(some);
        if writer.run(table, &text).await?.is_some_and(|count| expected.is_none_or(|rows| rows == count)) {
            continue;
        }
        *failures += 1;
        if some.len() == 1 || *failures > FAILURES_MAX {
            failed.extend(some);
        } else {
            let (first, second) = some.split_at(some.len() / 2);
            open.extend([second, first]);
        }
    }
    Ok(failed)
}

/// By the position of its table: a change's key, and its number of rows.
type Failed = Vec<(usize, u64, u64)>;

impl<'c> Application<'c> {
    /// `catalog` is that of the restored backup.
    pub fn new(store: &'c Store, changes: &'c Changes, catalog: &'c Catalog) -> Answer<Self> {
        let target = |changed: &'c ChangedTable| {
            let old = in_backup(&changed.pairing, catalog)?.ok_or_else(|| unexpected(&changed.file))?;
            Ok(Target { changed, old, left_out: BTreeMap::new() })
        };
        let targets = changes.tables.iter().map(target).collect::<Answer<_>>()?;
        Ok(Self { store, changes, catalog, targets, failures: 0 })
    }

    /// Leaves the writer with all changes that have a place, uncommitted. A second call leaves the same ones out.
    pub async fn apply(&mut self, writer: &mut dyn Writer) -> Answer<CarryReport> {
        for round in 1.. {
            let (mut failed, mut reason) = (self.write(writer).await?, Reason::Rejected);
            if failed.is_empty() {
                failed = self.check_tables(writer).await?;
            }
            if failed.is_empty() {
                (failed, reason) = (self.check_references(writer).await?, Reason::Reference);
            }
            if failed.is_empty() {
                break;
            }
            writer.undo().await?;
            if round >= ROUNDS_MAX {
                failed = self.all_of_their_tables(failed)?;
            }
            for (at, key, rows) in failed {
                self.targets[at].left_out.insert(key, (rows, reason));
            }
        }
        let mut report = self.changes.report.clone();
        for target in &self.targets {
            for batch in target.batches(self.store)? {
                report.kept += batch?.iter().map(|change| change.rows).sum::<u64>();
            }
            for (rows, reason) in target.left_out.values() {
                report.lose(&target.changed.pairing.migrated.name, Some(*rows), *reason);
            }
        }
        Ok(report)
    }

    fn all_of_their_tables(&self, mut failed: Failed) -> Answer<Failed> {
        failed.dedup_by_key(|(at, ..)| *at);
        let mut all = Vec::new();
        for (at, ..) in failed {
            for batch in self.targets[at].batches(self.store)? {
                all.extend(batch?.iter().map(|change| (at, change.key, change.rows)));
            }
        }
        Ok(all)
    }

    async fn write(&mut self, writer: &mut dyn Writer) -> Answer<Failed> {
        let (catalog, mut failed) = (self.catalog, Failed::new());
        for (at, target) in self.targets.iter().enumerate() {
            let table = &target.old.table;
            for batch in target.batches(self.store)? {
                let batch = batch?;
                let old = Vec::from_iter(batch.iter().filter(|change| !change.before.is_empty()));
                let rows = old.iter().map(|change| change.before.len() as u64).sum();
                let delete = format!("delete from {} where {}", table.from, target.matching(catalog, &old));
                if rows > 0 && writer.run(table, &delete).await? != Some(rows) {
                    return Err(unexpected(format_args!(
                        "the number of rows to replace in {}",
                        table.shape.name
                    )));
                }
            }
            for batch in target.batches(self.store)? {
                let batch = batch?;
                let mut new = Vec::from_iter(batch.iter().filter(|change| !change.after.is_empty()));
                let mut rejected = Vec::new();
                for some in new.chunks(if table.is_transactional { usize::MAX } else { 1 }) {
                    let insert = |some: &[&Change]| target.insert(catalog, some);
                    rejected.extend(failing((writer, &mut self.failures), table, some, insert).await?);
                }
                new.retain(|change| !rejected.iter().any(|other| other.key == change.key));
                let read_back = |some: &[&Change]| target.read_back(catalog, some);
                rejected.extend(failing((writer, &mut self.failures), table, &new, read_back).await?);
                failed.extend(rejected.iter().map(|change| (at, change.key, change.rows)));
            }
        }
        Ok(failed)
    }

    /// Such a check does not tell which row is at fault.
    async fn check_tables(&self, writer: &mut dyn Writer) -> Answer<Failed> {
        let mut unsound = Failed::new();
        for (at, target) in self.targets.iter().enumerate() {
            if !writer.is_sound(&target.old.table).await? {
                unsound.push((at, 0, 0));
            }
        }
        self.all_of_their_tables(unsound)
    }

    /// Only what the changes have touched is checked: the backup may have had orphans all along.
    async fn check_references(&mut self, writer: &mut dyn Writer) -> Answer<Failed> {
        let (catalog, mut failed) = (self.catalog, Failed::new());
        for (at, target) in self.targets.iter().enumerate() {
            let name = &target.old.table.shape.name;
            let keys = catalog
                .foreign_keys
                .iter()
                .filter(|(child, parent)| [&child.table, &parent.table].contains(&name));
            for key @ (child, parent) in keys {
                let table = catalog.tables.get(&child.table).ok_or_else(|| unexpected(&child.table))?;
                for batch in target.batches(self.store)? {
                    let batch = batch?;
                    let refers_anew = |change: &&Change| {
                        let value = |rows: &[Vec<String>]| {
                            rows.first().and_then(|row| target.values(row, &child.columns)).map(tuple)
                        };
                        child.table == *name
                            && !change.after.is_empty()
                            && value(&change.after).is_none_or(|now| value(&change.before) != Some(now))
                    };
                    let referring = Vec::from_iter(batch.iter().filter(refers_anew));
                    let of_child = |some: &[&Change]| orphan(catalog, key, &target.matching(catalog, some));
                    let mut broken =
                        failing((writer, &mut self.failures), table, &referring, of_child).await?;
                    let removes = |change: &&Change| {
                        parent.table == *name && target.removed(change, &parent.columns).is_some()
                    };
                    let removing = Vec::from_iter(batch.iter().filter(removes));
                    let of_parent = |some: &[&Change]| {
                        let values = some
                            .iter()
                            .filter_map(|change| target.removed(change, &parent.columns))
                            .map(tuple);
                        let columns = tuple(child.columns.iter().map(|column| catalog.sql.name(column)));
                        orphan(catalog, key, &format!("{columns} in {}", tuple(values)))
                    };
                    broken.extend(failing((writer, &mut self.failures), table, &removing, of_parent).await?);
                    failed.extend(broken.iter().map(|change| (at, change.key, change.rows)));
                }
            }
        }
        Ok(failed)
    }
}
