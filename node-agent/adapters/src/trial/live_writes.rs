//! How often users write to the live database while a trial runs, and whether they write again after the rollout.
//!
//! `lockkeeper_core::rollout::usage` compares the two. The readings are kept in memory, so after a restart of the agent nothing is known.

use crate::steps::engines::Engines;
use futures::future::join_all;
use lockkeeper_core::{
    ids::DatabaseName,
    observe::{WriteActivity, WritesQuery},
    plan::trial::TrialOrder,
    rollout::usage::BUSY_MIN,
    spec::DatabaseSpec,
    time::Millis,
};
use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use tokio::time::{Instant, sleep, timeout};

/// Between two readings. A server with many tables gets [`PAUSE_FACTOR`] times as long as a reading took.
const PAUSE: Duration = Duration::from_secs(1);
const PAUSE_FACTOR: u32 = 5;

const READ_WITHIN: Duration = Duration::from_secs(5);

/// So many of the last intervals are kept.
const INTERVALS_MAX: usize = 300;

/// An older trial says nothing about the writes that are usual now.
const USUAL_FOR: Duration = Duration::from_secs(3600);

/// When it was read, and what changes with each table's writes.
type Reading = (Instant, BTreeMap<String, String>);

#[derive(Default)]
pub(crate) struct LiveWrites(Mutex<BTreeMap<DatabaseName, Seen>>);

#[derive(Default)]
struct Seen {
    /// During the trial: the length of each interval between two readings, and the tables that were written in it.
    intervals: VecDeque<(Duration, Vec<String>)>,
    /// The trial's last reading.
    last: Option<Reading>,
    /// The name of the question that was asked last, and the first reading for it.
    first: Option<(String, Reading)>,
}

fn written<'a>((_, earlier): &'a Reading, (_, later): &'a Reading) -> impl Iterator<Item = &'a String> {
    later.iter().filter(|(table, mark)| earlier.get(*table) != Some(mark)).map(|(table, _)| table)
}

fn millis(time: Duration) -> Millis {
    Millis(u64::try_from(time.as_millis()).unwrap_or(u64::MAX))
}

impl Seen {
    fn add(&mut self, reading: Reading) {
        if let Some(last) = &self.last {
            self.intervals.push_back((reading.0 - last.0, written(last, &reading).cloned().collect()));
        }
        if self.intervals.len() > INTERVALS_MAX {
            self.intervals.pop_front();
        }
        self.last = Some(reading);
    }

    /// What the trial has shown, if that is enough and recent enough to answer the question `name`.
    fn usual(&self, name: &str, ignored: &[String], now: Instant) -> Option<WriteActivity> {
        let is_begun = self.first.as_ref().is_some_and(|(asked, _)| asked == name);
        self.last.as_ref().filter(|(at, _)| is_begun || now - *at < USUAL_FOR)?;
        let busy =
            self.intervals.iter().filter(|(_, tables)| tables.iter().any(|table| !ignored.contains(table)));
        let busy = u32::try_from(busy.count()).ok().filter(|busy| *busy >= BUSY_MIN)?;
        let measured = millis(self.intervals.iter().map(|(length, _)| *length).sum());
        Some(WriteActivity { measured, busy, silent: None })
    }

    fn silence(&mut self, name: &str, ignored: &[String], reading: &Reading) -> Option<Millis> {
        self.first.take_if(|(asked, _)| asked != name);
        let (_, first) = self.first.get_or_insert_with(|| (name.to_owned(), reading.clone()));
        written(first, reading).all(|table| ignored.contains(table)).then(|| millis(reading.0 - first.0))
    }
}

async fn read(engines: &Engines, name: &DatabaseName, spec: &DatabaseSpec) -> Option<Reading> {
    let adapter = engines.open(name, spec).ok()?;
    let marks = timeout(READ_WITHIN, adapter.copier()?.write_marks()).await.ok()?.ok()?;
    Some((Instant::now(), marks))
}

impl LiveWrites {
    // It is whole after every statement.
    fn seen(&self) -> MutexGuard<'_, BTreeMap<DatabaseName, Seen>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Reads the databases of a trial until it is dropped, or a reading fails.
    pub(super) async fn measure(&self, engines: &Engines, order: &TrialOrder) {
        self.seen().clear();
        // Each secret is fetched once.
        let engines = engines.for_one_look();
        let one = async |(name, spec): (&DatabaseName, &DatabaseSpec)| {
            let mut began = Instant::now();
            while let Some(reading) = read(&engines, name, spec).await {
                self.seen().entry(name.clone()).or_default().add(reading);
                sleep(PAUSE.max(began.elapsed() * PAUSE_FACTOR)).await;
                began = Instant::now();
            }
        };
        join_all(order.targets.databases.iter().map(one)).await;
        std::future::pending().await
    }

    /// None unless the trial has seen enough writes to miss them.
    pub(crate) async fn compare(
        &self,
        engines: &Engines,
        name: &str,
        query: &WritesQuery,
    ) -> Option<WriteActivity> {
        let usual = self.seen().get(&query.database)?.usual(name, &query.ignored, Instant::now())?;
        let reading = read(engines, &query.database, &query.spec).await?;
        let silent = self.seen().get_mut(&query.database)?.silence(name, &query.ignored, &reading);
        Some(WriteActivity { silent, ..usual })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_batch_counts_once_and_a_heartbeat_never() {
        let (start, ignored) = (Instant::now(), ["nodes".to_owned()]);
        let reading = |second: u64, notes: u64| {
            let marks = [("nodes", second), ("notes", notes)]
                .map(|(table, rows)| (table.to_owned(), rows.to_string()));
            (start + Duration::from_secs(second), marks.into())
        };
        let mut seen = Seen::default();
        for (second, notes) in (0..).zip([7, 7, 5000, 5000, 5001]) {
            seen.add(reading(second, notes));
        }
        assert_eq!(seen.usual("a", &ignored, start), None);
        seen.add(reading(5, 5002));
        let usual = WriteActivity { measured: Millis(5000), busy: 3, silent: None };
        assert_eq!(seen.usual("a", &ignored, start), Some(usual));
        assert_eq!(seen.usual("a", &ignored, start + 2 * USUAL_FOR), None);

        assert_eq!(seen.silence("a", &ignored, &reading(20, 6000)), Some(Millis(0)));
        assert_eq!(seen.silence("a", &ignored, &reading(50, 6000)), Some(Millis(30_000)));
        assert_eq!(seen.silence("a", &ignored, &reading(52, 6001)), None);
        assert_eq!(seen.silence("b", &ignored, &reading(60, 6002)), Some(Millis(0)));
    }
}
