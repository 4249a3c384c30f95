//! Judges a rollback by snapshots alone. It shares no code with Lockkeeper, and knows what the migration really did.

use std::collections::{BTreeMap, BTreeSet};

/// By column; none is a null.
pub type Row = BTreeMap<String, Option<String>>;

/// The tables that a preview names, with their lost rows.
pub type Named = BTreeMap<String, Option<u64>>;

#[derive(Debug, Clone, Default)]
pub struct Snapshot {
    /// Columns, constraints and indexes.
    pub schema: String,
    pub tables: BTreeMap<String, Vec<Row>>,
    /// Sequences and auto-increment counters.
    pub counters: BTreeMap<String, u64>,
}

/// What the migration does to a table.
#[derive(Debug, Clone, Default)]
pub struct Table {
    pub name: String,
    pub later_name: String,
    pub key: Vec<&'static str>,
    /// In the old schema its column `parent` refers to the `id` of this table.
    pub parent: Option<String>,
    pub added: Option<&'static str>,
    /// The old name of a column, and the new one.
    pub renamed: Option<(&'static str, &'static str)>,
    /// A column, and its default if it has one.
    pub dropped: Option<(&'static str, Option<&'static str>)>,
    /// A column whose values have another form afterwards.
    pub converted: Option<&'static str>,
    /// Nothing in the table itself stands in the way of any write.
    pub is_plain: bool,
    /// Afterwards other references to or from it are valid than before.
    pub changes_references: bool,
}

#[derive(Debug, Clone, Default)]
pub struct History {
    pub tables: Vec<Table>,
    pub backup: Snapshot,
    pub migrated: Snapshot,
    pub live: Snapshot,
}

/// The rows with one key: in the backup, after the migration, before the rollback, and after it.
type Versions = [Vec<Row>; 4];

impl Snapshot {
    fn rows(&self, table: &str) -> &[Row] {
        self.tables.get(table).map(Vec::as_slice).unwrap_or_default()
    }
}

impl Table {
    /// A row of the new schema under the old names, without what the old schema lacks.
    fn in_old_columns(&self, row: &Row) -> Row {
        let mut row = row.clone();
        row.retain(|column, _| Some(column.as_str()) != self.added);
        if let Some((old, new)) = self.renamed {
            let value = row.remove(new).unwrap();
            row.insert(old.to_owned(), value);
        }
        row
    }

    fn by_key(&self, sides: [&[Row]; 4]) -> BTreeMap<Row, Versions> {
        let dropped = self.dropped.map(|(column, _)| column);
        let is_key = |column: &str| match self.key.is_empty() {
            true => Some(column) != dropped,
            false => self.key.contains(&column),
        };
        let mut groups = BTreeMap::<Row, Versions>::new();
        for (side, rows) in sides.into_iter().enumerate() {
            for row in rows {
                let mut key = row.clone();
                key.retain(|column, _| is_key(column.as_str()));
                groups.entry(key).or_default()[side].push(row.clone());
            }
        }
        groups.values_mut().flatten().for_each(|rows| rows.sort());
        groups
    }

    fn is_converted(&self, column: &str, value: &Option<String>) -> bool {
        self.converted == Some(column) && value.is_some()
    }

    /// What an insert must leave in the old schema; none if it has no place there.
    fn inserted(&self, live: &Row) -> Option<Row> {
        let mut row = live.clone();
        if let Some((column, default)) = self.dropped {
            row.insert(column.to_owned(), Some(default?.to_owned()));
        }
        live.iter().all(|(column, value)| !self.is_converted(column, value)).then_some(row)
    }

    /// The same for an update.
    fn updated(&self, backup: &Row, migrated: &Row, live: &Row) -> Option<Row> {
        let mut row = backup.clone();
        for (column, value) in live {
            if *value == migrated[column] {
                continue;
            }
            let both_changed = backup[column] != migrated[column] && backup[column] != *value;
            if both_changed || self.is_converted(column, value) {
                return None;
            }
            row.insert(column.clone(), value.clone());
        }
        Some(row)
    }

    /// How many writes to these rows are not in the result; none if the result is wrong whatever the preview says.
    fn missing(&self, versions: &Versions) -> Option<u64> {
        let [backup, migrated, live, result] = versions;
        if migrated == live {
            return (result == backup).then_some(0);
        }
        if self.key.is_empty() {
            return self.missing_without_key(versions);
        }
        let wanted = match (backup.first(), migrated.first(), live.first()) {
            (_, _, None) => Some(Vec::new()),
            (None, None, Some(live)) => self.inserted(live).map(|row| vec![row]),
            (Some(backup), Some(migrated), Some(live)) => self.updated(backup, migrated, live).map(|row| vec![row]),
            _ => None,
        };
        if wanted.as_ref() == Some(result) { Some(0) } else { (result == backup).then_some(1) }
    }

    fn missing_without_key(&self, versions: &Versions) -> Option<u64> {
        let [backup, migrated, live, result] = versions;
        let (written, kept) = (live.len().abs_diff(migrated.len()), result.len().abs_diff(backup.len()));
        let is_right = if live.len() > migrated.len() {
            let mut wanted = backup.clone();
            for _ in 0..kept {
                wanted.push(self.inserted(&live[0])?);
            }
            wanted.sort();
            wanted == *result
        } else {
            result.len() <= backup.len() && result.iter().all(|row| backup.contains(row))
        };
        is_right.then_some(written.checked_sub(kept)? as u64)
    }

    /// A table may be named as it was called before or after the migration.
    fn is_called(&self, name: &str) -> bool {
        name == self.name || name == self.later_name
    }

    fn is_named(&self, named: &Named) -> bool {
        named.keys().any(|name| self.is_called(name))
    }
}

impl History {
    /// The rows of a table that were written after the migration, also if only in a new column.
    fn written(&self, table: &Table) -> u64 {
        let [migrated, live] = [&self.migrated, &self.live].map(|snapshot| snapshot.rows(&table.later_name));
        let groups = table.by_key([&[], migrated, live, &[]]);
        let changed = groups.values().filter(|rows| rows[1] != rows[2]);
        changed.map(|rows| rows[1].len().abs_diff(rows[2].len()).max(1) as u64).sum()
    }

    /// Tables that foreign keys tie together have the same root.
    fn root<'a>(&'a self, table: &'a Table) -> &'a str {
        match self.tables.iter().find(|other| Some(&other.name) == table.parent.as_ref()) {
            Some(parent) => self.root(parent),
            None => &table.name,
        }
    }

    fn must_be_kept(&self, table: &Table, named: &Named) -> bool {
        let excuses = |other: &Table| other.changes_references || (!other.is_plain && other.is_named(named));
        table.is_plain && !self.tables.iter().any(|other| self.root(other) == self.root(table) && excuses(other))
    }

    /// Later writes for whose loss there is no excuse.
    pub fn plain_writes(&self, named: &Named) -> u64 {
        self.tables.iter().filter(|table| self.must_be_kept(table, named)).map(|table| self.written(table)).sum()
    }

    /// Each begins with its kind and a colon.
    pub fn faults(&self, named: &Named, result: &Snapshot) -> Vec<String> {
        let mut faults = Vec::new();
        if result.schema != self.backup.schema {
            let [old, new] = [&self.backup, result].map(|snapshot| BTreeSet::from_iter(snapshot.schema.lines()));
            faults.push(format!("schema: {:?}", Vec::from_iter(old.symmetric_difference(&new))));
        }
        for (name, before) in &self.backup.counters {
            let highest = self.live.counters.get(name).map_or(*before, |live| *live.max(before));
            if result.counters.get(name).is_none_or(|now| *now < highest) {
                faults.push(format!("counter: {name} was at {highest}, and is at {:?}", result.counters.get(name)));
            }
        }
        for (name, rows) in named {
            if rows.is_none_or(|rows| rows == 0) || !self.tables.iter().any(|table| table.is_called(name)) {
                faults.push(format!("needless: {name} is named with {rows:?} rows"));
            }
        }
        for table in &self.tables {
            self.judge(table, named, result, &mut faults);
        }
        faults
    }

    fn judge(&self, table: &Table, named: &Named, result: &Snapshot, faults: &mut Vec<String>) {
        let name = &table.name;
        let [migrated, live] = [&self.migrated, &self.live]
            .map(|snapshot| Vec::from_iter(snapshot.rows(&table.later_name).iter().map(|row| table.in_old_columns(row))));
        let mut missing = 0;
        for versions in table.by_key([self.backup.rows(name), migrated.as_slice(), live.as_slice(), result.rows(name)]).values() {
            match table.missing(versions) {
                Some(rows) => missing += rows,
                None => faults.push(format!("wrong row: {name} as backed up, migrated, written and restored: {versions:?}")),
            }
        }
        let counted: u64 = named.iter().filter(|(one, _)| table.is_called(one)).filter_map(|(_, rows)| *rows).sum();
        if counted < missing {
            faults.push(format!("unannounced: {name} lacks {missing} writes, and the preview counts {counted}"));
        }
        if counted > self.written(table) || (counted > 0 && self.must_be_kept(table, named)) {
            faults.push(format!("needless: the preview counts {counted} of {} writes to {name}", self.written(table)));
        }
        if let Some(parent) = &table.parent {
            for row in result.rows(name) {
                if row["parent"].is_some() && !result.rows(parent).iter().any(|other| other["id"] == row["parent"]) {
                    faults.push(format!("reference: {parent} has no row for {row:?} of {name}"));
                }
            }
        }
    }
}

/// Tables as `name: id value parent, …`, with semicolons between them.
fn snapshot(text: &str, counter: u64) -> Snapshot {
    let row = |row: &str| -> Row {
        let values = row.split_whitespace().map(|value| Some(value.to_owned()));
        ["id", "value", "parent"].map(String::from).into_iter().zip(values).collect()
    };
    let tables = text.split(';').map(|table| table.split_once(':').unwrap());
    let tables = tables.map(|(name, rows)| (name.trim().to_owned(), Vec::from_iter(rows.split(',').map(row))));
    Snapshot { schema: "old".to_owned(), tables: tables.collect(), counters: [("notes".to_owned(), counter)].into() }
}

#[test]
fn planted_bugs_are_caught() {
    const RESULT: &str = "notes: 1 a, 2 B, 4 d; prices: 1 5, 2 6; items: 1 x 1, 2 y 2; log: 1 p, 1 p, 2 q";
    let table = |name: &str| Table { name: name.to_owned(), later_name: name.to_owned(), key: vec!["id"], ..Table::default() };
    let history = History {
        tables: vec![
            Table { is_plain: true, ..table("notes") },
            Table { converted: Some("value"), ..table("prices") },
            Table { is_plain: true, parent: Some("prices".to_owned()), ..table("items") },
            Table { is_plain: true, key: Vec::new(), ..table("log") },
            table("tags"),
        ],
        backup: snapshot("notes: 1 a, 2 b, 3 c; prices: 1 5, 2 6; items: 1 x 1; log: 1 p, 2 q, 2 q", 3),
        migrated: snapshot("notes: 1 a, 2 b, 3 c; prices: 1 500, 2 600, 9 900; items: 1 x 1; log: 1 p, 2 q, 2 q; tags: 1 t", 3),
        live: snapshot(
            "notes: 1 a, 2 B, 4 d; prices: 1 500, 2 650, 3 700, 9 900; items: 1 x 1, 2 y 2, 3 z 3; log: 1 p, 1 p, 2 q; tags: 1 t, 2 u",
            5,
        ),
    };
    let named = Named::from([("prices", 2), ("items", 1), ("tags", 1)].map(|(name, rows)| (name.to_owned(), Some(rows))));
    assert_eq!(history.faults(&named, &snapshot(RESULT, 5)), Vec::<String>::new());
    let caught = |bug: &str, named: &Named, result: &Snapshot, kind: &str| {
        let faults = history.faults(named, result);
        assert!(faults.iter().any(|fault| fault.starts_with(kind)), "{bug}: {faults:?}");
    };
    for (bug, right, wrong, kind) in [
        ("dropped insert", ", 4 d", "", "unannounced"),
        ("dropped update", "2 B", "2 b", "unannounced"),
        ("resurrected row", "4 d", "3 c, 4 d", "unannounced"),
        ("dropped insert without a key", "1 p, 1 p", "1 p", "unannounced"),
        ("dropped delete without a key", "2 q", "2 q, 2 q", "unannounced"),
        ("doubled insert", "1 p, 1 p", "1 p, 1 p, 1 p", "wrong row"),
        ("dropped row of the backup", "1 a, ", "", "wrong row"),
        ("nobody's value", "4 d", "4 e", "wrong row"),
        ("migration's value", "1 5", "1 500", "wrong row"),
        ("migration's row", "2 6", "2 6, 9 900", "wrong row"),
        ("converted update", "2 6", "2 650", "wrong row"),
        ("converted insert", "2 6", "2 6, 3 700", "wrong row"),
        ("orphan", "2 y 2", "2 y 2, 3 z 3", "reference"),
    ] {
        caught(bug, &named, &snapshot(&RESULT.replace(right, wrong), 5), kind);
    }
    for (bug, name, rows, kind) in [
        ("undercounted", "prices", Some(1), "unannounced"),
        ("not named", "tags", None, "unannounced"),
        ("overcounted", "prices", Some(3), "needless"),
        ("plain writes given up", "notes", Some(3), "needless"),
    ] {
        let mut named = named.clone();
        named.remove(name);
        named.extend(rows.map(|rows| (name.to_owned(), Some(rows))));
        caught(bug, &named, &snapshot(RESULT, 5), kind);
    }
    caught("sequence back", &named, &snapshot(RESULT, 4), "counter");
    caught("new schema", &named, &Snapshot { schema: "new".to_owned(), ..snapshot(RESULT, 5) }, "schema");
}
