//! Sets that are damaged, stale or not equal are refused.

use super::bed::*;
use lockkeeper_agent::host::Precheck;
use lockkeeper_core::{
    cluster::DatabaseSpec,
    ids::{ClusterId, Digest},
};
use lockkeeper_database::DatabaseAdapter;
use std::path::PathBuf;

async fn with_set() -> (Bed, Rollout, PathBuf) {
    let bed = Bed::new();
    let mut rollout = Rollout::new("c-1");
    let done = rollout.step(&bed.adapter(), "n1", Do::Backup, token(12)).await;
    let set = PathBuf::from(&done.outputs["backup.main.set"]);
    (bed, rollout, set)
}

async fn prove(bed: &Bed, rollout: &Rollout) -> String {
    bed.adapter().perform(&rollout.work("n1", Do::Prove, token(13))).await.unwrap_err().code
}

#[tokio::test]
async fn a_truncated_copy_is_refused() {
    let (bed, mut rollout, set) = with_set().await;
    let file = set.join("database.db");
    let bytes = std::fs::read(&file).unwrap();
    std::fs::write(&file, &bytes[..bytes.len() * 6 / 10]).unwrap();
    assert_eq!(prove(&bed, &rollout).await, "LK5235");
    // The next backup does not take it for its own.
    rollout.step(&bed.adapter(), "n1", Do::Backup, token(14)).await;
    rollout.step(&bed.adapter(), "n1", Do::Prove, token(15)).await;
}

#[tokio::test]
async fn every_flipped_byte_is_refused() {
    let (bed, rollout, set) = with_set().await;
    let file = set.join("database.db");
    let bytes = std::fs::read(&file).unwrap();
    for at in (0..bytes.len()).step_by(bytes.len() / 7) {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1;
        std::fs::write(&file, &flipped).unwrap();
        assert_eq!(prove(&bed, &rollout).await, "LK5236", "byte {at}");
    }
    std::fs::write(&file, &bytes).unwrap();
    bed.adapter().perform(&rollout.work("n1", Do::Prove, token(13))).await.unwrap();
    assert!(
        std::fs::read_dir(bed.directory())
            .unwrap()
            .all(|entry| { !entry.unwrap().file_name().to_string_lossy().contains("scratch") })
    );
}

#[tokio::test]
async fn an_altered_manifest_and_a_stray_file_are_refused() {
    let (bed, rollout, set) = with_set().await;
    std::fs::write(set.join("stray"), "x").unwrap();
    assert_eq!(prove(&bed, &rollout).await, "LK5237");
    std::fs::remove_file(set.join("stray")).unwrap();
    let manifest = set.join("manifest.json");
    let text = std::fs::read_to_string(&manifest).unwrap();
    std::fs::write(&manifest, text.replace("\"rollout\": 7", "\"rollout\": 7 ")).unwrap();
    assert_eq!(prove(&bed, &rollout).await, "LK5236");
    std::fs::write(&manifest, &text[..text.len() / 2]).unwrap();
    assert_eq!(prove(&bed, &rollout).await, "LK5221");
}

/// A copy of another state, with a manifest that agrees with it: what a broken copy would leave.
#[tokio::test]
async fn a_copy_that_differs_is_refused() {
    let (bed, mut rollout, set) = with_set().await;
    let copy = set.join("database.db");
    let other = rusqlite::Connection::open(&copy).unwrap();
    other.execute_batch("insert into record (body) values ('never there')").unwrap();
    drop(other);
    let manifest = set.join("manifest.json");
    let mut value: serde_json::Value = serde_json::from_slice(&std::fs::read(&manifest).unwrap()).unwrap();
    let bytes = std::fs::read(&copy).unwrap();
    value["files"]["database.db"] =
        serde_json::json!({ "bytes": bytes.len(), "blake3": Digest::of(&bytes).0 });
    let text = serde_json::to_vec(&value).unwrap();
    std::fs::write(&manifest, &text).unwrap();
    rollout.inputs.insert("backup.main.digest".into(), Digest::of(&text).0);
    assert_eq!(prove(&bed, &rollout).await, "LK5222");
}

#[tokio::test]
async fn a_write_after_the_backup_voids_it() {
    let (bed, mut rollout, set) = with_set().await;
    bed.sql("current", "insert into record (body) values ('later')");
    assert_eq!(prove(&bed, &rollout).await, "LK5223");
    let work = rollout.work("n1", Do::LockOut, token(14));
    bed.adapter().perform(&work).await.unwrap();
    let after = bed.adapter().postcheck(&work).await;
    assert!(format!("{after:?}").contains("LK5223"), "{after:?}");
    // A new attempt at the backup takes a new set and keeps the old one aside.
    assert!(matches!(
        bed.adapter().precheck(&rollout.work("n1", Do::Backup, token(15))).await,
        Precheck::Ready { .. }
    ));
    rollout.step(&bed.adapter(), "n1", Do::Backup, token(15)).await;
    rollout.step(&bed.adapter(), "n1", Do::Prove, token(16)).await;
    assert!(set.with_file_name("set-7.aside-1-15").exists());
}

#[tokio::test]
async fn a_set_is_restored_beside_and_never_over() {
    let (bed, _rollout, set) = with_set().await;
    let group = ClusterId("c-1".into());
    bed.adapter().restore_beside(&set, "main-restored.db", &group).await.unwrap();
    assert_eq!(bed.value("main-restored.db", "select count(*) from record"), "Integer(3)");
    let again = bed.adapter().restore_beside(&set, "main-restored.db", &group).await;
    assert_eq!(again.unwrap_err().code, "LK5230");
}

/// `check` also checks the disk space for backups, before the upgrade.
#[tokio::test]
async fn room_is_looked_for_in_both_places() {
    let bed = Bed::new();
    let acts = bed.adapter().capabilities().await;
    assert!(acts.iter().all(|(_, seen)| seen.is_ok()), "{acts:?}");
    let spec = DatabaseSpec { backups: "/proc/backups".into(), ..bed.spec() };
    let acts = bed.adapter_for(spec).capabilities().await;
    let refused: Vec<&str> = acts.iter().filter(|(_, seen)| seen.is_err()).map(|(act, _)| *act).collect();
    assert_eq!(refused, ["disk space for two copies"], "{acts:?}");
}

#[tokio::test]
async fn a_backup_that_somebody_has_read_is_still_good() {
    let (bed, mut rollout, set) = with_set().await;
    // What a read-only connection leaves beside a database in WAL mode.
    std::fs::write(set.join("database.db-shm"), [1; 32768]).unwrap();
    std::fs::write(set.join("database.db-wal"), "a write").unwrap();
    assert_eq!(prove(&bed, &rollout).await, "LK5237");
    std::fs::write(set.join("database.db-wal"), "").unwrap();
    rollout.step(&bed.adapter(), "n1", Do::Prove, token(14)).await;
}
