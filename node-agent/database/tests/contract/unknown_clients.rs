//! Sessions and transactions that nobody expected.

use crate::engine::*;
use lockkeeper_agent::host::{Blocked, Precheck};
use lockkeeper_database::DatabaseAdapter;

/// What keeps this step from starting.
pub async fn blocked(adapter: &dyn DatabaseAdapter, what: Do) -> Blocked {
    match adapter.precheck(&Rollout::new("c-1").work("n1", what, token(9))).await {
        Precheck::Blocked(blocked) => blocked,
        other => panic!("{what:?}: {other:?}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_does_not_block_and_is_ended_by_the_lockout() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut reader = session(&bed, "reporting");
    let mut rollout = Rollout::new("c-1");
    let quiet = rollout.step(&executor, "n1", Do::Quiet, token(8)).await;
    assert!(
        quiet.evidence.contains("cannot write") && quiet.evidence.contains("login reporting"),
        "{}",
        quiet.evidence
    );
    rollout.step(&executor, "n1", Do::LockOut, token(9)).await;
    wait_for("the reader is ended", || reader.was_ended());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prepared_transaction_blocks() {
    let bed = Bed::new();
    bed.server.sql("appdb", PREPARE);
    let executor = bed.adapter("n1");
    for what in [Do::Quiet, Do::LockOut, Do::Backup] {
        let told = blocked(&executor, what).await;
        assert_eq!(told.code, "LK5203", "{what:?}");
        assert!(told.text.contains("night job"), "{}", told.text);
    }
}
