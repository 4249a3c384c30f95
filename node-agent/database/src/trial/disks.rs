//! Keeping a trial from filling a disk that production needs: a database server stops for everybody when its log finds no room.
//!
//! Disks of this host are looked at, and some servers report theirs. For the others a person states the free space, and the
//! server is asked what the trial has taken of it.

pub(crate) mod measured;

use crate::{Answer, backup::space};
use async_trait::async_trait;
use lockkeeper_core::plan::trial::{SMALL_COPY, SPACE_CONFIRMED, size};
use measured::Measured;
use std::{path::PathBuf, time::Duration};
use tokio::time::{Instant, sleep};

/// Least and most time between two questions to a server. Within that they keep it busy for a tenth of the time.
const ASK_AFTER: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(5));

/// So many questions in a row may fail, as one does when a copy is dropped under it.
const UNANSWERED_MAX: u32 = 3;

/// What a server tells of the room that trials take, in bytes.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Usage {
    /// Size of their copies.
    pub copies: u64,
    /// All that was ever written to the log, by anybody.
    pub log: u64,
}

/// A session that asks for [`Usage`].
#[async_trait]
pub(crate) trait Gauge: Send + Sync {
    async fn usage(&self) -> Answer<Usage>;
}

/// The one row of a server's answer, as numbers.
pub(crate) fn numbers<const N: usize>(row: impl IntoIterator<Item = String>) -> Answer<[u64; N]> {
    let numbers: Option<Vec<u64>> = row.into_iter().map(|text| text.parse().ok()).collect();
    numbers.and_then(|numbers| numbers.try_into().ok()).ok_or_else(|| {
        crate::DatabaseCode::QueryShape.refuse("the server reported a size or count that is not a number")
    })
}

/// Where a trial takes room.
pub struct Disks {
    /// Directories of this host: those of the server, beginning with its data, and then the one for the dump.
    pub seen: Vec<PathBuf>,
    /// Those of a server elsewhere, if it reports them.
    pub(crate) measured: Option<Measured>,
    /// What gets the copy or its log and cannot be seen from here, for people.
    pub(crate) unseen: Vec<String>,
    /// Size of the live database.
    pub(crate) bytes: u64,
    /// How much of its log the server keeps at most; none where an archive or a reader may keep it all.
    pub(crate) log_max: Option<u64>,
    /// What was there before the trial, if the server said it. That is no part of the room that was named as free.
    pub(crate) before: Option<Usage>,
    pub(crate) gauge: Box<dyn Gauge>,
}

impl Disks {
    /// Says what a trial needs on the disks that are not seen; none if all are.
    pub fn unknown(&self) -> Option<String> {
        let needed = size(self.needed());
        let unseen = self.unseen.join(" and ");
        (!unseen.is_empty())
            .then(|| format!("the free disk space of {unseen} is unknown; a trial needs about {needed}"))
    }

    /// The figure for a trial on another host, if all disks of the server are this host's.
    pub fn free_here(&self) -> Option<u64> {
        let [data, others @ .., _dump] = self.seen.as_slice() else { return None };
        let free = |place: &PathBuf| space::room(place).ok().map(|(free, _)| free);
        // A disk for the log alone sets no limit if the log fits.
        let log = self.taken(Usage { copies: 0, log: self.bytes });
        let least = others.iter().filter_map(free).filter(|free| *free < log).fold(free(data)?, u64::min);
        self.unseen.is_empty().then_some(least)
    }

    /// Whether the server holds the copy of another trial, which may have been left by a crash.
    pub fn has_copies(&self) -> bool {
        self.before.is_some_and(|usage| usage.copies > 0)
    }

    /// Whether the server has crashed or gone away since it was first asked.
    pub async fn is_server_lost(&self) -> bool {
        self.gauge.usage().await.is_err_and(|refusal| refusal.code == crate::DatabaseCode::Unreachable)
    }

    /// Why a trial must not begin with so much `room` on the disks of other hosts.
    pub fn too_small(&self, room: Option<u64>) -> Option<String> {
        let (needed, most) = (self.needed(), if room.is_some() { self.usable(room) } else { SMALL_COPY });
        self.measured.as_ref().and_then(|measured| measured.too_small(floor)).or_else(|| {
            (self.is_limited(room) && needed > most).then(|| {
                format!("the copy and its log need about {}, {}", size(needed), self.more_than(room))
            })
        })
    }

    /// Whether a second copy fits beside the first, even after a migration that rewrites every table.
    pub fn has_room_for_rollback(&self, room: Option<u64>) -> bool {
        let needed = self.needed().saturating_mul(3);
        let fits = |disk: (u64, u64)| needed <= disk.0 - floor(disk);
        self.seen.iter().all(|place| space::room(place).is_ok_and(fits))
            && self.measured.as_ref().is_none_or(|measured| measured.disks().all(fits))
            && (!self.is_limited(room) || needed <= self.usable(room))
    }

    /// Comes back with the reason when the trial has to end.
    pub async fn running_out(&self, room: Option<u64>) -> String {
        tokio::select! {
            why = space::filled(&self.seen, floor) => why,
            Some(why) = async { Some(self.measured.as_ref()?.filled().await) } => why,
            why = self.outgrown(room), if self.is_limited(room) => why,
        }
    }

    /// A figure also holds for a server that reports more: it may not know of a quota.
    fn is_limited(&self, room: Option<u64>) -> bool {
        !self.unseen.is_empty() || self.measured.is_some() && room.is_some_and(|room| room != SPACE_CONFIRMED)
    }

    /// What a trial may take. The rest of a figure is for what is written until the next question, and for what is not counted.
    /// Without a figure, the migration may rewrite each table once.
    fn usable(&self, room: Option<u64>) -> u64 {
        match room {
            None => 2 * SMALL_COPY,
            Some(SPACE_CONFIRMED) => self.needed().max(SMALL_COPY).saturating_mul(2),
            Some(room) => room - room / 10,
        }
    }

    fn needed(&self) -> u64 {
        self.taken(Usage { copies: self.bytes, log: self.bytes })
    }

    fn taken(&self, usage: Usage) -> u64 {
        usage.copies.saturating_add(usage.log.min(self.log_max.unwrap_or(u64::MAX)))
    }

    fn more_than(&self, room: Option<u64>) -> String {
        let unseen = if self.unseen.is_empty() { "the server".to_owned() } else { self.unseen.join(" and ") };
        match room {
            None | Some(SPACE_CONFIRMED) => format!(
                "and the free disk space of {unseen} cannot be seen from here: check it there, and state \
                 it with --disk-space, or as trial.disk_space in the cluster file"
            ),
            Some(room) => format!("more than 90% of the {} available on {unseen}", size(room)),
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
                    if taken > self.usable(room) {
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
            // A fast disk fills a small allowance within a second.
            let least = if unanswered > 0 {
                ASK_AFTER.0
            } else {
                ASK_AFTER.0.min(Duration::from_nanos(self.usable(room) / 4))
            };
            sleep((asked.elapsed() * 9).clamp(least, ASK_AFTER.1)).await;
        }
    }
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
            measured: None,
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
            archived.too_small(Some(15 * GB)).unwrap().contains("more than 90% of the 15.0 GB available")
        );
        assert_eq!(recycled.too_small(Some(15 * GB)), None);
        assert!(recycled.too_small(Some(12 * GB)).is_some(), "11 GB would leave less than a tenth");
        assert_eq!(archived.too_small(Some(SPACE_CONFIRMED)), None);
        assert_eq!(archived.usable(Some(SPACE_CONFIRMED)), 40 * GB);
        assert!(Disks { bytes: GB / 10, ..disks(None, &[]) }.too_small(None).is_some());
        assert_eq!(Disks { bytes: GB / 20, ..archived }.too_small(None), None);
        assert_eq!(Disks { unseen: Vec::new(), ..recycled }.too_small(None), None);
    }

    #[test]
    fn a_rollback_is_rehearsed_only_where_three_copies_fit() {
        let disks = disks(Some(GB), &[]);
        let rooms = [None, Some(SPACE_CONFIRMED), Some(30 * GB), Some(40 * GB)];
        assert_eq!(rooms.map(|room| disks.has_room_for_rollback(room)), [false, false, false, true]);
        let here =
            |bytes| Disks { seen: vec![".".into()], unseen: Vec::new(), bytes, ..self::disks(None, &[]) };
        assert!(here(1).has_room_for_rollback(None) && !here(u64::MAX).has_room_for_rollback(None));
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
