//! `check` tries real acts, and leaves nothing.

use crate::engine::*;
use lockkeeper_database::DatabaseAdapter;

#[tokio::test(flavor = "multi_thread")]
async fn who_can_do_everything_does_it_and_leaves_nothing() {
    let bed = Bed::new();
    let before = bed.everything();
    let acts = bed.adapter("n1").capabilities().await;
    assert_eq!(acts.iter().map(|(act, _)| *act).collect::<Vec<_>>(), ACTS);
    for (act, seen) in acts {
        assert!(seen.is_ok(), "{act}: {seen:?}");
    }
    assert_eq!(bed.everything(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_is_away_is_told_once() {
    let bed = Bed::stopped();
    let acts = bed.adapter("n1").capabilities().await;
    let [(act, Err(failure))] = acts.as_slice() else { panic!("{acts:?}") };
    assert_eq!((*act, failure.code.as_str()), ("reach every instance", "LK5215"));
}

#[tokio::test(flavor = "multi_thread")]
async fn what_a_crashed_check_left_is_removed_when_it_is_old_and_ours() {
    let bed = Bed::new();
    for (name, comment) in [
        ("lk_check_old", "lockkeeper check 1000"),
        ("lk_check_young", "lockkeeper check 99999999999"),
        ("lk_check_theirs", "of somebody else"),
    ] {
        bed.create_database(name, comment);
    }
    bed.adapter("n1").capabilities().await;
    wait_for("the old one to go", || bed.databases("lk_check") == "lk_check_theirs,lk_check_young");
}

/// People ask while the leader takes its last look, and all come to the same agent.
#[tokio::test(flavor = "multi_thread")]
async fn checks_at_once_leave_each_other_alone() {
    let bed = Bed::new();
    let adapter = bed.adapter("n1");
    let all = futures::future::join_all((0..3).map(|_| adapter.capabilities())).await;
    let refused: Vec<_> = all.iter().flatten().filter(|(_, seen)| seen.is_err()).collect();
    assert!(refused.is_empty(), "{refused:#?}");
}
