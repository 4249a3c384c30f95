//! A trial and a rollout's restore end before the server's disk is full. A trial knows which disks it cannot see.

use super::bed::*;
use lockkeeper_core::cluster::BackupMethod;
use lockkeeper_database::{DatabaseAdapter as _, engines::postgres::Postgres};
use std::{path::PathBuf, process::Command, time::Duration};

/// 100 MB, which the server does not compress.
const BULK: &str = "
    set role appowner; create table bulk (body text); alter table bulk alter body set storage plain;
    insert into bulk select repeat(md5(n::text), 31) from generate_series(1, 100000) n";

/// Lets those rows be loaded at 20 MB/s at most.
const SLOWLY: &str = "
    set role appowner; alter table bulk add n serial;
    alter table bulk add check (n % 1000 <> 0 or pg_sleep(0.05)::text = '')";

/// A directory of the server's on a disk of its own, with 80 MB free.
struct SmallDisk(PathBuf);

impl SmallDisk {
    fn under(server: &Server, directory: PathBuf) -> Self {
        server.sql("postgres", "checkpoint");
        server.stop();
        let disk = Self(directory);
        let mount = r#"mv "$1" "$1.old" && mkdir "$1" && mount -t tmpfs -o "size=$(($(du -sm "$1.old" | cut -f1) + 80))m" log "$1" &&
                       cp -a "$1.old/." "$1""#;
        assert!(Command::new("sh").args(["-c", mount, "sh"]).arg(&disk.0).status().unwrap().success());
        server.restart();
        disk
    }

    fn resize(&self, size: &str) {
        let resized =
            Command::new("mount").args(["-o", &format!("remount,size={size}")]).arg(&self.0).status();
        assert!(resized.unwrap().success());
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        let _never_mounted = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

/// Why a copy was broken off. Nothing of it is left.
async fn broken_off(bed: &Bed, adapter: &Postgres, room: Option<u64>) -> String {
    let copier = adapter.copier().unwrap();
    let disks = copier.disks().await.unwrap();
    let tried = async {
        let _copy = copier.copy(Some(20), &|_| {}).await.unwrap();
        // As while a tool works on it.
        tokio::time::sleep(Duration::from_secs(120)).await;
    };
    let why = tokio::select! {
        () = tried => panic!("it went on"),
        why = disks.running_out(room) => why,
    };
    copier.clean().await.unwrap();
    assert_eq!(bed.server.sql("postgres", "select datname from pg_database where datname ~ '^lk_trial'"), "");
    why
}

#[tokio::test]
async fn a_trial_ends_before_the_log_finds_no_room() {
    let bed = Bed::new();
    // Files that wait to be used again would be room as well.
    bed.server.sql("postgres", "alter system set wal_recycle = off");
    bed.server.restart();
    bed.server.sql("appdb", BULK);
    let _disk = SmallDisk::under(&bed.server, bed.server.data().join("pg_wal"));
    let why = broken_off(&bed, &bed.adapter("n1"), None).await;
    assert!(why.contains("were left at") && why.ends_with("pg_wal"), "{why}");
    bed.server.sql("appdb", "insert into record (body) values ('users go on')");
    let log = std::fs::read_to_string(bed.server.sockets().join("log")).unwrap();
    assert!(!log.contains("No space left"), "{log}");
}

#[tokio::test]
async fn a_server_elsewhere_is_measured_before_and_during_a_trial() {
    let bed = Bed::new();
    bed.server.sql("postgres", "alter system set wal_recycle = off");
    bed.server.restart();
    bed.server.sql("appdb", &format!("{BULK}; {SLOWLY}"));
    // This login is not told where the server's files are, so the server counts as another host's.
    bed.server.sql(
        "postgres",
        "alter role lockkeeper nosuperuser createrole createdb; grant appowner, pg_read_all_stats, pg_signal_backend to lockkeeper",
    );
    let adapter = bed.adapter("n1");
    let disks = async || adapter.copier().unwrap().disks().await.unwrap();
    assert!(disks().await.too_small(None).is_some(), "a copy of this size needs a figure");
    bed.server.sql("postgres", "grant pg_execute_server_program to lockkeeper");
    let measured = disks().await;
    assert_eq!(
        (measured.unknown(), measured.too_small(None), measured.is_server_lost().await),
        (None, None, false)
    );

    bed.server.restart();
    assert!(measured.is_server_lost().await);
    let data = SmallDisk::under(&bed.server, bed.server.data().join("base"));
    assert!(disks().await.too_small(Some(80_000_000_000)).is_some(), "a wrong figure does not count");
    let checks = adapter.own_capabilities().await;
    assert!(
        checks.iter().any(|(_, seen)| seen.as_ref().is_err_and(|failure| failure.code == "LK5224")),
        "{checks:?}"
    );
    data.resize("1g");
    let _log = SmallDisk::under(&bed.server, bed.server.data().join("pg_wal"));
    let why = broken_off(&bed, &adapter, None).await;
    assert!(why.contains("pg_wal on 127.0.0.1"), "{why}");
    let log = std::fs::read_to_string(bed.server.sockets().join("log")).unwrap();
    assert!(!log.contains("No space left"), "{log}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_test_of_a_backup_ends_before_the_log_finds_no_room_and_passes_once_there_is() {
    let bed = Bed::new();
    bed.server.sql("postgres", "alter system set wal_recycle = off");
    bed.server.restart();
    bed.server.sql("appdb", &format!("{BULK}; {SLOWLY}"));
    let disk = SmallDisk::under(&bed.server, bed.server.data().join("pg_wal"));
    let (adapter, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1"));
    rollout.step(&adapter, "n1", Do::Backup, token(12)).await;
    let full = act_refused(&adapter, &rollout.work("n1", Do::Prove, token(13))).await;
    assert_eq!(full.code, "LK5224");
    assert!(full.text.contains("were left at") && full.text.ends_with("pg_wal"), "{full}");
    assert_eq!(
        bed.server.sql("postgres", "select datname from pg_database where datname ~ '^lk_scratch'"),
        ""
    );
    let log = std::fs::read_to_string(bed.server.sockets().join("log")).unwrap();
    assert!(!log.contains("No space left"), "{log}");
    disk.resize("1g");
    rollout.step(&adapter, "n1", Do::Prove, token(14)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_servers_own_copy_is_not_put_back_where_it_has_no_room() {
    let mut bed = Bed::new();
    bed.spec.backup_method = BackupMethod::Copy;
    bed.server.sql("appdb", BULK);
    let (adapter, mut rollout) = (bed.adapter("n1"), Rollout::new("c-1"));
    for (act, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
        rollout.step(&adapter, "n1", act, token(index)).await;
    }
    // The live database is small now, so only the copy's own size tells.
    bed.server.sql("appdb", "drop table bulk");
    let disk = SmallDisk::under(&bed.server, bed.server.data());
    let full = act_refused(&adapter, &rollout.work("n1", Do::Restore, token(15))).await;
    assert_eq!(full.code, "LK5224", "{full}");
    let log = std::fs::read_to_string(bed.server.sockets().join("log")).unwrap();
    assert!(!log.contains("No space left"), "{log}");
    disk.resize("1g");
    rollout.step(&adapter, "n1", Do::Restore, token(16)).await;
    assert_eq!(bed.server.sql("appdb", "select count(*) from bulk"), "100000");
}

#[tokio::test]
async fn a_server_that_is_not_seen_gives_no_more_than_the_room_that_was_named() {
    let bed = Bed::new();
    let adapter = bed.adapter("n1");
    let too_small = async |room| adapter.copier().unwrap().disks().await.unwrap().too_small(Some(room));
    assert_eq!(too_small(1_000_000).await, None, "the server is this host's");
    bed.server.sql("postgres", "select pg_create_physical_replication_slot('standby')");
    assert!(too_small(1_000_000).await.unwrap().ends_with("on the server's standbys"));
    bed.server.sql("postgres", "select pg_drop_replication_slot('standby')");
    bed.server.sql("postgres", "alter system set archive_mode = on");
    bed.server.restart();
    assert!(too_small(1_000_000).await.unwrap().ends_with("on the server's archive"));

    // As on a managed server, which does not say where its files are.
    bed.server.sql("appdb", BULK);
    bed.server.sql(
        "postgres",
        "alter role lockkeeper nosuperuser createrole createdb; grant appowner, pg_read_all_stats, pg_signal_backend to lockkeeper",
    );
    let named = format!("on 127.0.0.1:{} and the server's archive", bed.server.port);
    assert!(too_small(200_000_000).await.unwrap().ends_with(&named), "it needs room for the log as well");
    assert_eq!(too_small(300_000_000).await, None);
    // The upgrade never asks who keeps the WAL, so a site that hides it still gets a trial.
    let in_each = |sql| ["postgres", "appdb"].map(|database| bed.server.sql(database, sql));
    in_each("revoke select on pg_stat_replication from public");
    assert!(too_small(200_000_000).await.unwrap().ends_with("and the storage of the server's WAL"));
    assert_eq!(too_small(300_000_000).await, None);
    in_each("grant select on pg_stat_replication to public");
    let why = broken_off(&bed, &adapter, Some(30_000_000)).await;
    assert!(why.ends_with(&format!("more than 90% of the 30 MB available {named}")), "{why}");
}

#[tokio::test]
async fn neither_check_nor_trial_overflows_the_lock_table() {
    let bed = Bed::new();
    let set = |setting: &str| bed.server.sql("postgres", &format!("alter system set {setting}"));
    bed.server.sql("appdb", &String::from_iter((0..250).map(|n| format!("create table t{n} (n serial);"))));
    set("max_connections = 20");
    set("max_locks_per_transaction = 10");
    bed.server.restart();
    let adapter = bed.adapter("n1");
    let refused = async || {
        Vec::from_iter(adapter.own_capabilities().await.into_iter().filter_map(|(_, seen)| seen.err()))
    };
    let [failure] = refused().await.try_into().unwrap();
    let trial = adapter.copier().unwrap().copy(None, &|_| {}).await.err().unwrap();
    assert_eq!(trial.code.as_str(), failure.code);
    let advice = regex::Regex::new("max_locks_per_transaction = [0-9]+").unwrap();
    set(advice.find(&failure.text).unwrap().as_str());
    bed.server.restart();
    assert_eq!(refused().await, []);
}
