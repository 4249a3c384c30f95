//! Keeping a trial from filling a disk that production needs: a database server stops for everybody when its log finds no room.
//!
//! Disks of this host are looked at. No server says what is free on its own, so for the others a person names the room, and the
//! server is asked what the trial has taken of it.

use super::Answer;
use crate::backup::space;
use async_trait::async_trait;
use lockkeeper_core::plan::trial::size;
use std::{path::PathBuf, time::Duration};
use tokio::time::{Instant, sleep};

/// Bytes that are taken to be free where nobody has named the room, so that a small database is tried without a question.
const ROOM_UNASKED: u64 = 2_000_000_000;

/// Least and most time between two questions to a server. Within that they keep it busy for a tenth of the time.
const ASK_AFTER: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));

/// So many questions in a row may fail, as one does when a copy is dropped under it.
const UNANSWERED_MAX: u32 = 3;

/// What a server tells of the room that trials take, in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Usage {
    /// Size of their copies.
    pub copies: u64,
    /// All that was ever written to the log, by anybody.
    pub log: u64,
}

/// A session that asks for [`Usage`].
#[async_trait]
pub(super) trait Gauge: Send + Sync {
    async fn usage(&self) -> Answer<Usage>;
}

/// The one row of a server's answer, as numbers.
#[cfg(unix)]
pub(super) fn numbers<const N: usize>(row: impl IntoIterator<Item = String>) -> Answer<[u64; N]> {
    let numbers: Option<Vec<u64>> = row.into_iter().map(|text| text.parse().ok()).collect();
    numbers.and_then(|numbers| numbers.try_into().ok()).ok_or_else(|| {
        super::DatabaseCode::QueryShape.refuse("the server reported a disk usage that is not a number")
    })
}

/// Where a trial takes room.
pub struct Disks {
    /// Directories of this host.
    pub seen: Vec<PathBuf>,
    /// What gets the copy or its log and cannot be seen from here, for people.
    pub(super) unseen: Vec<String>,
    /// Size of the live database.
    pub(super) bytes: u64,
    /// How much of its log the server keeps at most; none where an archive or a reader may keep it all.
    pub(super) log_max: Option<u64>,
    /// What was there before the trial, if the server said it. That is no part of the room that was named as free.
    pub(super) before: Option<Usage>,
    pub(super) gauge: Box<dyn Gauge>,
}

impl Disks {
    /// Says what a trial needs on the disks that are not seen; none if all are.
    pub fn unknown(&self) -> Option<String> {
        let needed = size(self.needed());
        let unseen = self.unseen.join(" and ");
        (!unseen.is_empty())
            .then(|| format!("the free disk space of {unseen} is unknown; a trial needs about {needed}"))
    }

    /// Why a trial must not begin with so much `room` on the disks that are not seen.
    pub fn too_small(&self, room: Option<u64>) -> Option<String> {
        let needed = self.needed();
        (!self.unseen.is_empty() && needed > usable(room))
            .then(|| format!("the copy and its log need about {}, {}", size(needed), self.more_than(room)))
    }

    /// Comes back with the reason when the trial has to end.
    pub async fn running_out(&self, room: Option<u64>) -> String {
        tokio::select! {
            why = space::filled(&self.seen, floor) => why,
            why = self.outgrown(room), if !self.unseen.is_empty() => why,
        }
    }

    fn needed(&self) -> u64 {
        self.taken(Usage { copies: self.bytes, log: self.bytes })
    }

    fn taken(&self, usage: Usage) -> u64 {
        usage.copies.saturating_add(usage.log.min(self.log_max.unwrap_or(u64::MAX)))
    }

    fn more_than(&self, room: Option<u64>) -> String {
        let unseen = self.unseen.join(" and ");
        match room {
            Some(room) => format!("more than 90% of the {} of --room on {unseen}", size(room)),
            None => format!(
                "and the free disk space of {unseen} cannot be seen from here: check it there, and pass \
                 it with --room"
            ),
        }
    }

    async fn outgrown(&self, room: Option<u64>) -> String {
        let (mut first, mut unanswered) = (self.before, 0);
        loop {
            let asked = Instant::now();
            match self.gauge.usage().await {
                Ok(now) => {
                    unanswered = 0;
                    let first = *first.get_or_insert(now);
                    let taken = self.taken(Usage {
                        copies: now.copies.saturating_sub(first.copies),
                        log: now.log.saturating_sub(first.log),
                    });
                    if taken > usable(room) {
                        return format!(
                            "the copy and its log took {}, {}",
                            size(taken),
                            self.more_than(room)
                        );
                    }
                }
                Err(_) if unanswered + 1 < UNANSWERED_MAX => unanswered += 1,
                Err(refusal) => {
                    return format!("the server no longer reports its disk usage: {refusal}");
                }
            }
            sleep((asked.elapsed() * 9).clamp(ASK_AFTER.0, ASK_AFTER.1)).await;
        }
    }
}

/// What a trial may take of the named room. The rest is for what is written until the next question, and for what is not counted.
fn usable(room: Option<u64>) -> u64 {
    room.map_or(ROOM_UNASKED, |room| room - room / 10)
}

/// What has to stay free of a disk: the server goes on writing until its copy is dropped. Where little was free, half of that.
fn floor((free, whole): (u64, u64)) -> u64 {
    space::ROOM_KEPT.max(whole / 50).min(free / 2)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::DatabaseCode;
    use std::sync::Mutex;

    const GB: u64 = 1_000_000_000;

    /// Gives its answers, as gigabytes of copies and log, and then the last one for good.
    struct Answers(Mutex<Vec<Option<(u64, u64)>>>);

    #[async_trait]
    impl Gauge for Answers {
        async fn usage(&self) -> Answer<Usage> {
            let mut left = self.0.lock().unwrap();
            let next = if left.len() > 1 { left.remove(0) } else { left[0] };
            let (copies, log) = next.ok_or_else(|| DatabaseCode::Statement.refuse("gone"))?;
            Ok(Usage { copies: copies * GB, log: log * GB })
        }
    }

    fn disks(log_max: Option<u64>, answers: &[Option<(u64, u64)>]) -> Disks {
        let gauge = Box::new(Answers(Mutex::new(answers.to_vec())));
        Disks {
            seen: Vec::new(),
            unseen: vec!["db1:5432".into()],
            bytes: 10 * GB,
            log_max,
            before: None,
            gauge,
        }
    }

    /// Why a trial with 15 GB ends within an hour.
    async fn ended(disks: Disks) -> Option<String> {
        tokio::time::timeout(Duration::from_secs(3600), disks.running_out(Some(15 * GB))).await.ok()
    }

    #[test]
    fn a_large_database_waits_for_a_word_on_disks_that_are_not_seen() {
        let (archived, recycled) = (disks(None, &[]), disks(Some(GB), &[]));
        let unasked = archived.too_small(None).unwrap();
        assert!(
            unasked.contains("about 20.0 GB") && unasked.contains("of db1:5432 cannot be seen"),
            "{unasked}"
        );
        assert!(
            archived.too_small(Some(15 * GB)).unwrap().contains("more than 90% of the 15.0 GB of --room")
        );
        assert_eq!(recycled.too_small(Some(15 * GB)), None);
        assert!(recycled.too_small(Some(12 * GB)).is_some(), "11 GB would leave less than a tenth");
        assert_eq!(Disks { bytes: GB, ..archived }.too_small(None), None);
        assert_eq!(Disks { unseen: Vec::new(), ..recycled }.too_small(None), None);
    }

    #[tokio::test(start_paused = true)]
    async fn only_what_was_added_and_is_kept_counts() {
        let grown = [Some((30, 500)), Some((35, 505)), Some((40, 510))];
        assert!(
            ended(disks(None, &grown)).await.unwrap().contains("took 20.0 GB, more than 90% of the 15.0 GB")
        );
        assert!(ended(disks(None, &[Some((0, 0)), Some((7, 7))])).await.is_some(), "before all is taken");
        let before = Some(Usage { copies: 30 * GB, log: 500 * GB });
        assert!(
            ended(Disks { before, ..disks(None, &grown[2..]) }).await.is_some(),
            "its first answer is late"
        );
        assert_eq!(ended(disks(Some(GB), &grown)).await, None);
        assert_eq!(ended(Disks { unseen: Vec::new(), ..disks(None, &grown) }).await, None);
    }

    #[tokio::test(start_paused = true)]
    async fn no_trial_goes_on_unwatched() {
        let fine = Some((0, 0));
        assert_eq!(ended(disks(None, &[None, None, fine, None, None, fine])).await, None);
        assert!(ended(disks(None, &[fine, None])).await.unwrap().contains("no longer reports"));
    }

    #[test]
    fn more_stays_free_of_a_larger_disk() {
        assert_eq!(
            [(GB, 10 * GB), (8 * GB, 10 * GB), (400 * GB, 1000 * GB)].map(floor),
            [GB / 2, GB, 20 * GB]
        );
    }
}
