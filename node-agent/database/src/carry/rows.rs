//! Reading a table by the hashes of its keys.
//!
//! A key's hash puts its row into one of a fixed number of buckets. Two tables are compared by the sums of their buckets, which needs no
//! sorting and no index. Only the rows of buckets that differ are then read, in the order of their buckets.

use super::{Relation, Source, Store};
use crate::{Answer, DatabaseCode, Refusal};
use lockkeeper_core::carry::pairing::ColumnShape;
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, str::FromStr};

/// With 10,000 changed rows, 4 % of a table are read.
pub(super) const BUCKETS: u64 = 1 << 18;

/// The sum of the hashes of each bucket's rows.
pub(super) type Sums = BTreeMap<u64, i128>;

/// A row: the hash of its key, the hash of its compared columns, their hashes one by one, and its literals if they were asked for.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Line(pub u64, pub u64, pub String, pub Vec<String>);

impl Line {
    pub const fn bucket(&self) -> u64 {
        self.0 % BUCKETS
    }
}

pub(super) enum Buckets<'b> {
    All,
    Among(&'b [u64]),
}

impl Buckets<'_> {
    pub fn has(&self, bucket: u64) -> bool {
        match self {
            Self::All => true,
            Self::Among(sorted) => sorted.binary_search(&bucket).is_ok(),
        }
    }
}

/// The columns by which a table is compared.
pub(super) struct Compared {
    pub table: Relation,
    pub columns: Vec<ColumnShape>,
    /// Those that identify a row.
    pub key: Vec<ColumnShape>,
}

pub(super) fn unexpected(what: impl std::fmt::Display) -> Refusal {
    DatabaseCode::QueryShape.refuse(format!("{what} is not as expected"))
}

fn number<N: FromStr>(text: Option<String>) -> Answer<N> {
    text.and_then(|text| text.parse().ok()).ok_or_else(|| unexpected("a number that the server sent"))
}

impl Compared {
    /// `key` has positions in `columns`. Without any, the first `shared` columns identify a row.
    pub fn of(table: Option<&Relation>, columns: &[&str], key: &[usize], shared: usize) -> Answer<Self> {
        let table = table.ok_or_else(|| unexpected("the list of tables"))?.clone();
        let found = columns.iter().map(|name| table.shape.column(name).cloned()).collect::<Option<Vec<_>>>();
        let columns = found.ok_or_else(|| unexpected(format_args!("table {}", table.shape.name)))?;
        let is_key =
            |(at, _): &(usize, &ColumnShape)| if key.is_empty() { *at < shared } else { key.contains(at) };
        let key = columns.iter().enumerate().filter(is_key).map(|(_, column)| column.clone()).collect();
        Ok(Self { table, columns, key })
    }
}

impl Source {
    fn hash(&self, columns: &[ColumnShape]) -> String {
        self.catalog.sql.hash(&Vec::from_iter(columns))
    }

    fn key_hash(&self, of: &Compared) -> String {
        self.catalog.sql.key_hash(&Vec::from_iter(&of.key))
    }

    fn bucket(&self, of: &Compared) -> String {
        format!("({} & {})", self.key_hash(of), BUCKETS - 1)
    }

    pub(super) async fn count(&mut self, table: &Relation) -> Answer<u64> {
        let mut count = 0;
        let mut sink = |mut row: Vec<String>| number(row.pop()).map(|rows| count = rows);
        self.reader.each_row(table, &format!("select count(*) from {}", table.from), 1, &mut sink).await?;
        Ok(count)
    }

    /// `by_version`: for a comparison with the server's own copy, for which no value need be read.
    fn sums_query(&self, of: &Compared, by_version: bool) -> String {
        let version =
            self.catalog.sql.version(&self.key_hash(of)).filter(|_| by_version && of.table.into.is_some());
        let row = version.unwrap_or_else(|| self.hash(&of.columns));
        format!("select {}, sum({row}) from {} group by 1", self.bucket(of), of.table.from)
    }

    /// [`Source::sums`] of a restored backup. They never change, so a rollback has them from its preview.
    pub(super) async fn stored_sums(
        &mut self,
        of: &Compared,
        by_version: bool,
        store: &Store,
    ) -> Answer<Sums> {
        let name =
            format!("sums-{}.json", &blake3::hash(self.sums_query(of, by_version).as_bytes()).to_hex()[..32]);
        if let Some(sums) = store.get(&name)? {
            return Ok(sums);
        }
        let sums = self.sums(of, by_version).await?;
        store.put(&name, &sums).map(|()| sums)
    }

    pub(super) async fn sums(&mut self, of: &Compared, by_version: bool) -> Answer<Sums> {
        let query = self.sums_query(of, by_version);
        let mut sums = Sums::new();
        let mut sink = |mut row: Vec<String>| {
            let sum = number(row.pop())?;
            sums.insert(number(row.pop())?, sum);
            Ok(())
        };
        self.reader.each_row(&of.table, &query, 2, &mut sink).await?;
        Ok(sums)
    }

    /// Writes a [`Line`] for each row of these buckets into a file, with the literals of the columns in `values`.
    pub(super) async fn write_lines(
        &mut self,
        of: &Compared,
        buckets: &Buckets<'_>,
        values: &[ColumnShape],
        file: &mut super::files::Lines,
    ) -> Answer<()> {
        let (sql, bucket) = (self.catalog.sql, self.bucket(of));
        let condition = match buckets {
            Buckets::All => "true".to_owned(),
            Buckets::Among(list) => {
                sql.is_among(&bucket, &Vec::from_iter(list.iter().map(u64::to_string)).join(","))
            }
        };
        let mut columns =
            vec![self.key_hash(of), self.hash(&of.columns), sql.hashes(&Vec::from_iter(&of.columns))];
        columns.extend(values.iter().map(|column| sql.literal(column)));
        let query = format!(
            "select {} from {} where {condition} order by {bucket}",
            columns.join(", "),
            of.table.from
        );
        let mut last = 0;
        let mut sink = |row: Vec<String>| {
            let mut row = row.into_iter();
            let line =
                Line(number(row.next())?, number(row.next())?, row.next().unwrap_or_default(), row.collect());
            if std::mem::replace(&mut last, line.bucket()) > line.bucket() {
                return Err(unexpected("the order of rows"));
            }
            file.push(&line)
        };
        self.reader.each_row(&of.table, &query, columns.len(), &mut sink).await
    }

    /// The same into a file that is needed only for a moment.
    pub(super) async fn fetch(
        &mut self,
        of: &Compared,
        buckets: &Buckets<'_>,
        values: &[ColumnShape],
        (store, name): (&Store, &str),
    ) -> Answer<()> {
        let mut file = store.write_lines(name)?;
        self.write_lines(of, buckets, values, &mut file).await?;
        file.finish(false)
    }
}

/// The buckets whose sums differ, sorted.
pub(super) fn differing(mut these: Sums, those: &Sums) -> Vec<u64> {
    for (bucket, sum) in those {
        *these.entry(*bucket).or_default() -= sum;
    }
    these.into_iter().filter(|(_, sum)| *sum != 0).map(|(bucket, _)| bucket).collect()
}

/// Calls `each` with the lines of every key in these buckets, from several files.
pub(super) fn join<const N: usize>(
    store: &Store,
    files: [&str; N],
    buckets: &Buckets<'_>,
    mut each: impl FnMut(u64, [Vec<Line>; N]) -> Answer<()>,
) -> Answer<()> {
    let sides = files.iter().map(|name| Ok(store.lines::<Line>(name)?.peekable()));
    let mut sides = sides.collect::<Answer<Vec<_>>>()?;
    // A line that cannot be read comes first, and ends it.
    let bucket_of = |line: &Answer<Line>| line.as_ref().ok().map(Line::bucket);
    while let Some(bucket) = sides.iter_mut().filter_map(|side| side.peek().map(bucket_of)).min() {
        let mut keys = BTreeMap::new();
        for (at, side) in sides.iter_mut().enumerate() {
            while let Some(line) = side.next_if(|line| bucket_of(line) == bucket).transpose()? {
                if buckets.has(line.bucket()) {
                    keys.entry(line.0).or_insert_with(|| [const { Vec::new() }; N])[at].push(line);
                }
            }
        }
        keys.into_iter().try_for_each(|(key, lines)| each(key, lines))?;
    }
    Ok(())
}
