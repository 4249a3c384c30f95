//! Drawn migrations and later writes on a real server, judged by the oracle.
//!
//! `PROPTEST_CASES` says how many seeds are tried, and `LOCKKEEPER_SEED` which is the first.

use super::{
    Upgraded,
    draw::{self, Case},
    oracle::{History, Named, Row, Snapshot},
};
use crate::engine::*;
use std::{collections::BTreeMap, fs};

/// Of PostgreSQL, and of MariaDB and MySQL.
const CATALOG: [&str; 2] = [
    "select concat_ws(' ', table_name, column_name, data_type, character_maximum_length, is_nullable, column_default, is_identity)
         from information_schema.columns where table_schema = 'public'
     union all select concat_ws(' ', conrelid::regclass, conname, pg_get_constraintdef(oid))
         from pg_constraint where connamespace = 'public'::regnamespace
     union all select indexdef from pg_indexes where schemaname = 'public'",
    "select concat_ws(' ', table_name, column_name, column_type, collation_name, is_nullable, column_default, extra)
         from information_schema.columns where table_schema = 'appdb' order by 1;
     select concat_ws(' ', table_name, constraint_name, unique_constraint_schema, referenced_table_name, update_rule, delete_rule)
         from information_schema.referential_constraints where constraint_schema = 'appdb' order by 1;
     select concat_ws(' ', table_name, index_name, non_unique, seq_in_index, column_name)
         from information_schema.statistics where table_schema = 'appdb' order by 1",
];
const COUNTERS: [&str; 2] = [
    "select concat(sequencename, ' ', coalesce(last_value, 0)) from pg_sequences",
    "/*!80000 set information_schema_stats_expiry = 0 */;
     select concat(table_name, ' ', auto_increment) from information_schema.tables where table_schema = 'appdb' and auto_increment > 0",
];

/// A value as the server has printed it: `-` for a null, or `x` and its bytes in hexadecimal.
fn value(word: &str) -> Option<String> {
    let hex = word.strip_prefix('x')?;
    let bytes = Vec::from_iter((0..hex.len()).step_by(2).map(|at| u8::from_str_radix(&hex[at..at + 2], 16).unwrap()));
    Some(bytes.escape_ascii().to_string())
}

/// Read by the server's own client.
fn snapshot(bed: &Bed) -> Snapshot {
    let read = |sql: &str| bed.server.sql("appdb", sql);
    let catalog = read(spell(CATALOG[0], CATALOG[1]));
    let mut schema = Vec::from_iter(catalog.lines());
    schema.sort_unstable();
    let counters = read(spell(COUNTERS[0], COUNTERS[1]));
    let counters = counters.lines().map(|line| line.split_once(' ').unwrap());
    let counters = counters.map(|(name, at)| (name.to_owned(), at.parse::<u64>().unwrap())).collect();

    let listed = read(&format!(
        "select concat(table_name, ' ', column_name) from information_schema.columns
         where table_schema = '{}' and table_name like 'drawn%'",
        spell("public", "appdb")
    ));
    let mut columns = BTreeMap::<&str, Vec<&str>>::new();
    for (table, column) in listed.lines().map(|line| line.split_once(' ').unwrap()) {
        columns.entry(table).or_default().push(column);
    }
    let word = spell("coalesce('x' || encode(convert_to(?::text, 'UTF8'), 'hex'), '-')", "coalesce(concat('x', hex(cast(? as binary))), '-')");
    let selects = columns.iter().map(|(table, columns)| {
        let words = Vec::from_iter(columns.iter().map(|column| word.replace('?', column)));
        format!("select concat_ws(' ', '{table}', {}) from {table}", words.join(", "))
    });
    let mut tables = BTreeMap::<String, Vec<Row>>::new();
    for line in read(&Vec::from_iter(selects).join(" union all ")).lines() {
        let (table, words) = line.split_once(' ').unwrap();
        let names = columns[table].iter().map(|column| (*column).to_owned());
        tables.entry(table.to_owned()).or_default().push(names.zip(words.split(' ').map(value)).collect());
    }
    Snapshot { schema: schema.join("\n"), tables, counters }
}

/// Shows the case if anything fails, also a step.
struct Shown(u64, Case);

impl Drop for Shown {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let Self(seed, Case { schema, migration, writes: [first, second], .. }) = self;
            eprintln!("-- schema\n{schema}-- migration\n{migration}-- writes\n{first}-- after a preview\n{second}");
            eprintln!("repeat it with LOCKKEEPER_SEED={seed} PROPTEST_CASES=1");
        }
    }
}

/// Returns how many writes had to be kept.
async fn holds(seed: u64) -> u64 {
    let shown = Shown(seed, draw::case(seed));
    let (case, mut bed) = (&shown.1, Bed::new());
    if seed % 4 >= 2 {
        bed.back_up_by_copy();
    }
    bed.as_application(&case.schema);
    let backup = snapshot(&bed);
    let mut site = Upgraded::by(bed, &case.migration).await;
    let migrated = snapshot(&site.bed);
    for (round, writes) in case.writes.iter().enumerate() {
        // What an earlier preview has tried must leave no trace.
        if round > 0 && seed % 2 == 1 {
            site.preview().await.unwrap();
        }
        let script = site.bed.home().join("writes.sql");
        fs::write(&script, writes).unwrap();
        site.bed.tries_as_application(&script);
    }
    let history = History { tables: case.tables.clone(), backup, migrated, live: snapshot(&site.bed) };
    let report = site.roll_back().await;
    let named = Named::from_iter(report.lost.iter().map(|(table, lost)| (table.clone(), lost.rows)));
    let faults = history.faults(&named, &snapshot(&site.bed));
    assert!(faults.is_empty(), "seed {seed}:\n{}\n{report:?}", faults.join("\n"));
    assert_eq!((site.read(SCHEMA).as_str(), report.more_tables), ("23", 0));
    assert!(report.unmodified || report.kept > 0, "{report:?}");
    history.plain_writes(&named)
}

fn setting(name: &str, usual: u64) -> u64 {
    std::env::var_os(name).map_or(usual, |number| number.to_str().unwrap().parse().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn every_later_write_is_in_the_result_or_in_the_preview() {
    let (first, seeds) = (setting("LOCKKEEPER_SEED", 0), setting("PROPTEST_CASES", 4));
    let mut plain_writes = 0;
    for seed in first..first + seeds {
        plain_writes += holds(seed).await;
    }
    assert!(plain_writes >= 10 * seeds, "only {plain_writes} writes had to be kept, so the test says little");
}
