//! Lockouts that are cut short, undone or shared by two databases.

use super::bed::*;
use lockkeeper_agent::host::{Postcheck, Precheck};
use lockkeeper_database::DatabaseAdapter;

#[tokio::test(flavor = "multi_thread")]
async fn undo_before_the_lockout_finds_nothing_to_give_back() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.captured = Some(r#"{"logins":["app@%","reporting@%"]}"#.into());
    let opened = rollout.step(&executor, "n1", Do::Open, token(9)).await;
    assert_eq!(opened.read_back, rollout.captured);
    // An account that somebody else locked is not ours to unlock.
    rollout.captured = Some(r#"{"logins":["app@%","frozen@%"]}"#.into());
    let work = rollout.work("n1", Do::Open, token(10));
    assert!(matches!(executor.precheck(&work).await, Precheck::Mismatch { .. }));
    assert_eq!(act_refused(&executor, &work).await.code, "LK5208");
}

/// Two databases of one server are locked at the same time, and the same accounts use both.
#[tokio::test(flavor = "multi_thread")]
async fn accounts_that_two_databases_share_are_given_back() {
    let bed = Bed::new();
    bed.server.sql(
        "",
        "create database second; grant all on second.* to app@'%'; grant select on second.* to reporting@'%'",
    );
    let mut second = bed.spec.clone();
    second.name = "second".into();
    let executors = [bed.adapter("n1"), bed.adapter_for("n2", second)];
    let before = bed.logins();
    let mut rollouts = [Rollout::new("c-1"), Rollout::new("c-1")];
    let works =
        [rollouts[0].work("n1", Do::LockOut, token(14)), rollouts[1].work("n2", Do::LockOut, token(15))];
    // Both look before either acts.
    for at in 0..2 {
        let Precheck::Ready { captured } = executors[at].precheck(&works[at]).await else {
            panic!("not ready")
        };
        let database = ["appdb", "second"][at];
        assert_eq!(captured, format!(r#"{{"logins":["app@% on {database}","reporting@% on {database}"]}}"#));
        rollouts[at].captured = Some(captured);
    }
    let (one, two) = tokio::join!(executors[0].perform(&works[0]), executors[1].perform(&works[1]));
    one.and(two).unwrap();
    for at in 0..2 {
        assert!(matches!(executors[at].postcheck(&works[at]).await, Postcheck::Proven(_)));
    }
    assert!(!bed.can_enter("app"));
    assert_eq!(bed.logins(), before, "nobody is locked out of the server");
    for at in 0..2 {
        let opened = rollouts[at].step(&executors[at], "n3", Do::Open, token(20 + at as u64)).await;
        assert_eq!(opened.read_back, rollouts[at].captured);
    }
    assert_eq!(bed.logins(), before);
}
