//! A backup that the server has copied: its dump after the outage, and what happens when the copy is changed, gone or half made.

use crate::engine::*;
use lockkeeper_core::{
    plan::StepValue,
    rollout::{backup_jobs::BackupTask, files::GOES_BACK},
};
use lockkeeper_database::{Answer, DatabaseAdapter as _, DatabaseCode, backup::set::BackupSet};
use std::{path::Path, pin::pin, task::Poll};

const COPY: &str = "lk_copy_main_1_12";

/// A row that no sample has, and no count shows.
const CHANGE: &str = "update record set body = 'changed' where id = 250";

/// A site after an upgrade whose backup is [`COPY`].
struct Upgraded {
    bed: Bed,
    executor: Adapter,
    rollout: Rollout,
    set: BackupSet,
    before: String,
}

impl Upgraded {
    async fn new() -> Self {
        let mut bed = Bed::new();
        bed.back_up_by_copy();
        let (before, executor, mut rollout) = (bed.server.sql("appdb", CONTENT), bed.adapter("n1"), Rollout::new("c-1"));
        for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13), (Do::Open, 14)] {
            rollout.step(&executor, "n1", what, token(index)).await;
        }
        assert_eq!(rollout.inputs[&StepValue::BackupCopy.of(&main_database())], COPY);
        bed.server.sql("appdb", HALF_A_MIGRATION);
        let set = BackupSet::open(Path::new(&rollout.inputs["backup.main.set"])).unwrap().unwrap();
        Self { bed, executor, rollout, set, before }
    }

    async fn dump(&self) -> Answer<()> {
        let task = BackupTask::DumpCopy { directory: self.set.directory.display().to_string() };
        self.executor.run_backup_task(&self.rollout.cluster, &task).await
    }

    async fn lock_out(&mut self) {
        self.rollout.inputs.insert(GOES_BACK.to_owned(), String::new());
        self.rollout.inputs.remove(&StepValue::BackupMark.of(&main_database()));
        self.rollout.step(&self.executor, "n1", Do::LockOut, token(30)).await;
    }

    async fn rolls_back(&mut self) {
        self.executor.check_set(&self.set).await.unwrap();
        self.lock_out().await;
        self.rollout.step(&self.executor, "n1", Do::Restore, token(31)).await;
        self.rollout.step(&self.executor, "n1", Do::Open, token(32)).await;
        assert_eq!(self.bed.server.sql("appdb", CONTENT), self.before);
        assert!(self.bed.can_enter("app"));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_dump_of_a_copy_brings_the_database_back_when_the_copy_is_gone() {
    let mut site = Upgraded::new().await;
    // An agent dies in each attempt, a little later each time.
    let mut attempts = 0;
    loop {
        attempts += 1;
        let (mut dump, mut polls) = (pin!(site.dump()), 0..attempts * attempts * 5);
        let ended = std::future::poll_fn(|context| match polls.next() {
            Some(_) => dump.as_mut().poll(context).map(Some),
            None => Poll::Ready(None),
        });
        if let Some(ended) = ended.await {
            break ended.unwrap();
        }
    }
    assert!(attempts > 3, "it was hardly cut off");
    site.executor.verify_copy(&site.set).await.unwrap();
    let dump = site.set.dump().unwrap().unwrap();
    dump.verify().unwrap();
    assert_eq!((site.set.unfinished_dump(), site.bed.databases("lk")), (None, COPY.to_owned()));

    site.bed.server.sql("appdb", &format!("drop database {COPY}"));
    assert_eq!(site.executor.verify_copy(&site.set).await.unwrap_err().code, DatabaseCode::BackupDamaged);
    site.rolls_back().await;
    site.executor.forget_set(&site.rollout.work("n1", Do::Backup, token(40)), &site.set).await.unwrap();
    assert!(!dump.directory.exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_changed_copy_is_neither_dumped_nor_restored_whether_or_not_the_server_remembers_the_write() {
    for crashes in [false, true] {
        let mut site = Upgraded::new().await;
        site.bed.write_to_copy(COPY, CHANGE);
        if crashes {
            site.bed.crash();
        }
        for refusal in [site.executor.check_set(&site.set).await, site.executor.verify_copy(&site.set).await, site.dump().await] {
            assert_eq!(refusal.unwrap_err().code, DatabaseCode::BackupDiffers, "crashes: {crashes}");
        }
        assert!(site.set.dump().unwrap().is_none() && site.set.unfinished_dump().unwrap().1.is_some());
        site.lock_out().await;
        assert_eq!(act_refused(&site.executor, &site.rollout.work("n1", Do::Restore, token(31))).await.code, "LK5222");
        assert_eq!(site.bed.server.sql("appdb", SCHEMA), "24");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_copy_that_was_changed_after_its_dump_gives_way_to_the_dump() {
    for crashes in [false, true] {
        let mut site = Upgraded::new().await;
        site.dump().await.unwrap();
        site.bed.write_to_copy(COPY, CHANGE);
        if crashes {
            site.bed.crash();
        }
        site.rolls_back().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_of_the_server_does_not_cost_an_unchanged_copy() {
    let mut site = Upgraded::new().await;
    site.bed.crash();
    site.executor.verify_copy(&site.set).await.unwrap();
    site.rolls_back().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_backup_drops_an_earlier_copy_only_if_that_has_its_dump() {
    let site = Upgraded::new().await;
    site.bed.server.sql("appdb", "drop view if exists dangling");
    let next = async |index, undumped: &str| {
        let mut rollout = Rollout::new("c-1");
        std::fs::remove_dir_all(&site.set.directory).unwrap();
        rollout.inputs.insert(StepValue::UndumpedCopies.of(&main_database()), undumped.to_owned());
        rollout.step(&site.executor, "n1", Do::Backup, token(index)).await;
        site.bed.databases("lk")
    };
    assert_eq!(next(22, COPY).await, format!("{COPY},lk_copy_main_1_22"));
    assert_eq!(next(32, "lk_copy_main_1_22").await, "lk_copy_main_1_22,lk_copy_main_1_32");
    // An agent that does not know of the last backup yet.
    let task = BackupTask::DropCopies { up_to: token(22), keep: Vec::new() };
    site.executor.run_backup_task(&site.rollout.cluster, &task).await.unwrap();
    assert_eq!(site.bed.databases("lk"), "lk_copy_main_1_32");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_half_made_copy_is_dropped_and_made_again() {
    for (next, kept) in [(Some(12), COPY), (Some(13), "lk_copy_main_1_13"), (None, "")] {
        let mut bed = Bed::new();
        bed.back_up_by_copy();
        let (executor, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1"));
        let is_begun = || !bed.databases("lk").is_empty();
        assert!(!dies_when(&executor, &rollout.work("n1", Do::Backup, token(12)), is_begun).await);
        if let Some(index) = next {
            rollout.step(&executor, "n1", Do::Backup, token(index)).await;
            rollout.step(&executor, "n1", Do::Prove, token(14)).await;
        } else {
            let task = BackupTask::DropCopies { up_to: token(12), keep: Vec::new() };
            executor.run_backup_task(&rollout.cluster, &task).await.unwrap();
        }
        assert_eq!(bed.databases("lk"), kept);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_outlasts_a_restart_of_the_server() {
    let mut bed = Bed::new();
    bed.back_up_by_copy();
    let (executor, mut rollout, mut crashed) = (bed.adapter("n1"), Rollout::new("c-1"), false);
    let crash_once = || {
        if !crashed && !bed.databases("lk").is_empty() {
            bed.crash();
            crashed = true;
        }
        false
    };
    assert!(dies_when(&executor, &rollout.work("n1", Do::Backup, token(12)), crash_once).await && crashed);
    rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    assert_eq!(bed.databases("lk"), COPY);
}
