//! A rollout's restore ends before the server's disk is full.

use super::bed::*;
use std::{path::Path, process::Command};
use tempfile::TempDir;

/// 120 MB, which are not in the log.
const BULK: &str = "
    set sql_log_bin = 0; create table bulk (body text);
    insert into bulk select repeat(md5(seq), 250) from seq_1_to_15000";

/// A disk of 150 MB.
pub struct SmallDisk(TempDir);

fn mount(words: &[&str], at: &Path) {
    assert!(Command::new("mount").args(words).arg(at).status().unwrap().success());
}

impl SmallDisk {
    pub fn path(&self) -> &Path {
        self.0.path()
    }

    /// Changes its size, so that this many bytes are free.
    pub fn leave(&self, bytes: u64) {
        let (free, size) = lockkeeper_database::backup::space::room(self.path()).unwrap();
        mount(&["-o", &format!("remount,size={}", size - free + bytes)], self.path());
    }

    pub fn new() -> Self {
        let disk = Self(tempfile::tempdir().unwrap());
        mount(&["-t", "tmpfs", "-o", "size=150m", "log"], disk.0.path());
        disk
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _never_mounted = Command::new("umount").arg("--lazy").arg(self.0.path()).status();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_test_of_a_backup_ends_before_the_log_finds_no_room_and_passes_once_there_is() {
    let disk = SmallDisk::new();
    let log = disk.0.path().display().to_string();
    let bed = Bed::with(&[&format!("--log-bin={log}/log"), "--server-id=1"]);
    bed.server.sql("appdb", BULK);
    let (adapter, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1"));
    rollout.step(&adapter, "n1", Do::Backup, token(12)).await;
    let full = act_refused(&adapter, &rollout.work("n1", Do::Prove, token(13))).await;
    assert_eq!(full.code, "LK5224");
    assert!(full.text.contains(&format!("were left at {log}")), "{full}");
    assert_eq!(bed.server.sql("", "show databases like 'lk\\_scratch%'"), "");
    mount(&["-o", "remount,size=1g"], disk.0.path());
    rollout.step(&adapter, "n1", Do::Prove, token(14)).await;
}
