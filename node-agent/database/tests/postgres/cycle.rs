//! Lockouts that are cut short, undone or shared by two databases.

use crate::engine::*;
use lockkeeper_agent::host::{Postcheck, Precheck};
use lockkeeper_database::DatabaseAdapter;

#[tokio::test(flavor = "multi_thread")]
async fn a_crash_inside_shutting_goes_on_with_what_was_captured() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    let captured = rollout.captured.clone();
    // Another executor tries again under a higher token: what was taken before is not forgotten.
    let mut next = Rollout::new("c-1");
    next.step(&bed.adapter("n3"), "n3", Do::LockOut, token(17)).await;
    assert_eq!(next.captured, captured);
    let opened = next.step(&executor, "n1", Do::Open, token(19)).await;
    assert_eq!(opened.read_back, captured);
}

#[tokio::test(flavor = "multi_thread")]
async fn undo_before_the_lockout_finds_nothing_to_give_back() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    for (at, captured) in [(8, r#"{"logins":["app","reporting"]}"#), (9, TAKEN)] {
        rollout.captured = Some(captured.into());
        let opened = rollout.step(&executor, "n1", Do::Open, token(at)).await;
        assert_eq!(opened.read_back, rollout.captured);
    }
    let untouched = "select datacl is null from pg_database where datname = 'appdb'";
    assert_eq!(bed.server.sql("postgres", untouched), "t");
    // What somebody else took is not ours to give.
    for (at, captured) in [(10, r#"{"logins":["app","frozen"]}"#), (11, r#"{"connect":["frozen","public"]}"#)]
    {
        rollout.captured = Some(captured.into());
        let work = rollout.work("n1", Do::Open, token(at));
        assert!(matches!(executor.precheck(&work).await, Precheck::Mismatch { .. }));
        assert_eq!(act_refused(&executor, &work).await.code, "LK5208");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn what_an_operator_disabled_stays_disabled() {
    let bed = Bed::new();
    bed.server.sql("postgres", "alter role reporting nologin");
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&executor, "n1", Do::Open, token(15)).await;
    assert_eq!(bed.logins(), "app,lockkeeper,postgres");
}

/// Two databases of one server are locked at the same time, and the same logins use both. Each is unlocked separately.
#[tokio::test(flavor = "multi_thread")]
async fn two_databases_that_share_logins_have_two_lockouts() {
    let bed = Bed::new();
    bed.server.sql("postgres", "create database other owner appowner");
    let mut other = bed.spec.clone();
    other.name = "other".into();
    let executors = [bed.adapter("n1"), bed.adapter_for("n2", other)];
    let before = bed.logins();
    let mut rollouts = [Rollout::new("c-1"), Rollout::new("c-1")];
    let works =
        [rollouts[0].work("n1", Do::LockOut, token(14)), rollouts[1].work("n2", Do::LockOut, token(15))];
    // Both look before either acts.
    for at in 0..2 {
        let Precheck::Ready { captured } = executors[at].precheck(&works[at]).await else {
            panic!("not ready")
        };
        assert_eq!(captured, TAKEN);
        rollouts[at].captured = Some(captured);
    }
    let (one, two) = tokio::join!(executors[0].perform(&works[0]), executors[1].perform(&works[1]));
    one.and(two).unwrap();
    for at in 0..2 {
        assert!(matches!(executors[at].postcheck(&works[at]).await, Postcheck::Proven(_)));
    }
    for (at, can) in [(1, false), (0, true)] {
        assert!(!bed.can_enter("app"));
        let opened = rollouts[at].step(&executors[at], "n3", Do::Open, token(20 + at as u64)).await;
        assert_eq!(opened.read_back, rollouts[at].captured);
        assert_eq!(bed.can_enter("app"), can, "the other database's door is not this one's");
    }
    assert_eq!(bed.logins(), before);
}
