//! An executor that freezes inside an act.

use super::bed::*;
use lockkeeper_database::DatabaseAdapter;
use std::pin::pin;

/// An executor that froze inside an act holds the lock, and what it would do next is to let everybody in. The server ends its
/// connection, another one acts, and the thawed one finds nothing to go on with.
#[tokio::test(flavor = "multi_thread")]
async fn an_executor_that_froze_inside_an_act_opens_nothing_when_it_thaws() {
    let bed = Bed::new();
    let (frozen, other) = (bed.adapter("n1"), bed.adapter("n2"));
    let mut rollout = Rollout::new("c-1");
    rollout.step(&other, "n2", Do::Shut, token(14)).await;
    let work = rollout.work("n1", Do::Open, token(15));
    let mut act = pin!(frozen.perform(&work));
    while bed.server.sql("", "select is_used_lock('lockkeeper') is not null") != "1" {
        assert!(futures::poll!(act.as_mut()).is_pending(), "it was over before it could freeze");
    }
    rollout.step(&other, "n2", Do::Shut, token(17)).await;
    assert_eq!(act.await.unwrap_err().code, "LK5215");
    assert!(!bed.can_enter("app"));
    assert_eq!(bed.server.sql("lockkeeper", "select concat(state, ' ', idx) from door_1"), "shut 17");
}
