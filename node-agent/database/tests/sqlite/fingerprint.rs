//! The schema version without a query.

use super::bed::Bed;
use lockkeeper_core::cluster::Engine;
use lockkeeper_database::{DatabaseAdapter as _, shared::fingerprint::or_default};
use std::process::Command;

#[tokio::test(flavor = "multi_thread")]
async fn the_fingerprint_follows_the_structure_and_can_be_read_by_hand() {
    let bed = Bed::new();
    let read = async || bed.adapter().facts("").await.unwrap().schema;
    let before = read().await;
    let mut shell = Command::new("sh");
    shell.args(["-c", r#"sqlite3 "$0" "$1" | sha256sum | cut -c-12"#]);
    let by_hand = shell.arg(bed.file("main.db")).arg(or_default(Engine::Sqlite, "")).output().unwrap().stdout;
    assert_eq!(format!("catalog:{}", String::from_utf8_lossy(&by_hand).trim()), before);
    bed.sql("main.db", "delete from record; analyze; vacuum");
    assert_eq!(read().await, before);
    bed.sql("main.db", "alter table record add note text");
    assert_ne!(read().await, before);
}
