//! Which acts are refused to a migration attempt, and when it cannot end.

use crate::engine::*;
use lockkeeper_agent::host::{Postcheck, Precheck};
use lockkeeper_database::DatabaseAdapter;

/// The database is locked out, and `n2` may migrate under this token.
pub async fn open_grant(bed: &Bed, index: u64) -> Rollout {
    let mut rollout = Rollout::new("c-1").granted("n2", token(index));
    rollout.step(&bed.adapter("n1"), "n1", Do::LockOut, token(index - 6)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(index)).await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Admit, token(index)).await;
    rollout
}

#[tokio::test(flavor = "multi_thread")]
async fn stale_tokens_are_refused_at_every_act() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = open_grant(&bed, 20).await;
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    let mut next = Rollout::new("c-1").granted("n3", token(40));
    next.step(&bed.adapter("n3"), "n3", Do::CreateLogin, token(40)).await;
    next.step(&executor, "n1", Do::Admit, token(40)).await;
    let before = bed.logins();
    for (what, at, code) in [
        (Do::LockOut, 14, "LK5201"),
        (Do::Admit, 20, "LK5207"),
        (Do::Close, 20, "LK5201"),
        (Do::Open, 30, "LK5201"),
    ] {
        let work = rollout.work("n1", what, token(at));
        assert_eq!(refused(&executor, &work).await, code, "{what:?}");
        assert_eq!(act_refused(&executor, &work).await.code, code, "{what:?}");
        assert!(!matches!(executor.postcheck(&work).await, Postcheck::Proven(_)), "{what:?}");
    }
    // Nor may the database be unlocked while the attempt is open, whatever the token.
    let work = next.work("n1", Do::Open, token(90));
    assert_eq!(refused(&executor, &work).await, "LK5206");
    assert_eq!(act_refused(&executor, &work).await.code, "LK5206");
    assert_eq!(bed.logins(), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_grant_closed_before_it_opened_never_opens() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    // Somebody else's account of that name is left alone.
    bed.create_login("lk_main_1_20");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    let work = rollout.work("n1", Do::Admit, token(20));
    assert_eq!(refused(&executor, &work).await, "LK5207");
    assert_eq!(act_refused(&executor, &work).await.code, "LK5207");
    assert!(bed.logins().contains("lk_main_1_20"));
    assert!(!bed.can_enter("lk_main_1_20"), "it has no right in the database");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_prepared_transaction_of_the_migration_keeps_the_grant_closing() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = open_grant(&bed, 20).await;
    let credential = credential(&bed.adapter("n2"), &rollout.work("n2", Do::CreateLogin, token(20))).await;
    assert!(client(&credential, PREPARE).output().unwrap().status.success());
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Close, token(20))).await.code, "LK5203");
    // Its account is locked all the same, and no further grant opens.
    assert!(!bed.logins().contains("lk_"));
    let mut next = Rollout::new("c-1").granted("n3", token(40));
    next.step(&bed.adapter("n3"), "n3", Do::CreateLogin, token(40)).await;
    assert_eq!(act_refused(&executor, &next.work("n1", Do::Admit, token(40))).await.code, "LK5203");
    bed.server.sql("appdb", ROLL_BACK_PREPARED);
    assert_eq!(refused(&executor, &next.work("n1", Do::Admit, token(40))).await, "LK5206");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    next.step(&executor, "n1", Do::Admit, token(40)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn what_cannot_be_a_grant_is_refused() {
    let bed = Bed::new();
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    // Without a verifier, with a plain password in its place, without a lockout, by the migrating node itself.
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5212");
    rollout.inputs.insert("grant.main.verifier".into(), "hunter2".into());
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5212");
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await, "LK5208");
    rollout.step(&executor, "n1", Do::LockOut, token(14)).await;
    assert_eq!(refused(&executor, &rollout.work("n2", Do::Admit, token(20))).await, "LK5233");
    // A role of that name that is not ours.
    bed.create_login("lk_main_1_20");
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await.code, "LK5213");
    bed.drop_login("lk_main_1_20");
    // Somebody admits a login after the lockout.
    bed.create_login("friend");
    bed.let_in("friend");
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Admit, token(20))).await.code, "LK5234");
    // On a host without the secret there are no values for the tool.
    let failure = bed
        .adapter("n4")
        .migration_values(&rollout.work("n4", Do::CreateLogin, token(20)))
        .await
        .unwrap_err();
    assert_eq!(failure.code, "LK5232");
    // The log's grant has another token than the step.
    let other = rollout.clone().granted("n2", token(21));
    assert_eq!(refused(&executor, &other.work("n1", Do::Admit, token(20))).await, "LK5201");
    bed.drop_login("friend");
    assert!(matches!(
        executor.precheck(&rollout.work("n1", Do::Admit, token(20))).await,
        Precheck::Ready { .. }
    ));
}
