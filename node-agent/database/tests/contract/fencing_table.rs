//! Other groups, races between them, and servers that do not answer.

use crate::engine::*;
use lockkeeper_agent::host::{Precheck, Work};
use lockkeeper_core::{
    cluster::{AdminLogin, DatabaseSpec, SecretRef},
    rollout::{Mark, Marks},
};
use lockkeeper_database::DatabaseAdapter;

/// `codes` are those with which an act may be refused.
async fn another_group_blocks(migrates: bool, codes: &[&str]) {
    let bed = Bed::new();
    let mut other = Rollout::new("other-group").granted("n2", token(20));
    other.step(&bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    if migrates {
        other.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
        other.step(&bed.adapter("n1"), "n1", Do::Admit, token(20)).await;
    }
    let executor = bed.adapter("n9");
    let mut ours = Rollout::new("c-1").granted("n8", token(900));
    ours.step(&bed.adapter("n8"), "n8", Do::CreateLogin, token(900)).await;
    for what in [Do::LockOut, Do::Backup, Do::Admit, Do::Open] {
        let work = ours.work("n9", what, token(900));
        let Precheck::Blocked(blocked) = executor.precheck(&work).await else {
            panic!("{what:?} was not blocked")
        };
        assert_eq!(blocked.code, "LK5205", "{what:?}");
        assert!(blocked.text.contains("other-group"), "{}", blocked.text);
    }
    for what in [Do::LockOut, Do::Admit, Do::Open] {
        let failure = act_refused(&executor, &ours.work("n9", what, token(900))).await;
        assert!(codes.contains(&failure.code.as_str()), "{what:?}: {failure}");
    }
    if migrates {
        other.step(&bed.adapter("n1"), "n1", Do::Close, token(20)).await;
    }
    other.step(&bed.adapter("n1"), "n1", Do::Open, token(30)).await;
    let mut ours = Rollout::new("c-1");
    ours.step(&executor, "n9", Do::LockOut, token(900)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_group_is_named_and_blocks() {
    another_group_blocks(false, &["LK5205"]).await;
    another_group_blocks(true, &["LK5205", "LK5211"]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_that_hangs_is_no_server() {
    let bed = Bed::new();
    bed.server.freeze();
    let failure = bed.adapter("n1").facts(SCHEMA).await.unwrap_err();
    bed.server.thaw();
    assert_eq!(failure.code, "LK5215");
    assert!(failure.text.contains("did not answer"), "{failure}");
    bed.adapter("n1").facts(SCHEMA).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn servers_that_do_not_answer_and_logins_that_do_not_fit_have_codes() {
    let bed = Bed::new();
    let with = |change: &dyn Fn(&mut DatabaseSpec)| {
        let mut spec = bed.spec.clone();
        change(&mut spec);
        bed.adapter_for("n1", spec)
    };
    let admin =
        |password: &str| Some(AdminLogin { user: "lockkeeper".into(), password: SecretRef(password.into()) });
    let code = async |adapter: &dyn DatabaseAdapter| adapter.facts(SCHEMA).await.unwrap_err().code;
    assert_eq!(code(&with(&|spec| spec.instances = vec!["127.0.0.1:1".into()])).await, "LK5215");
    assert_eq!(code(&with(&|spec| spec.instances = vec!["nonsense".into()])).await, "LK5228");
    assert_eq!(code(&with(&|spec| spec.admin = admin("wrong"))).await, "LK5217");
    assert_eq!(code(&with(&|spec| spec.admin = None)).await, "LK5217");
    assert_eq!(code(&with(&|spec| spec.name = "nowhere".into())).await, "LK5218");
    for reserved in RESERVED_NAMES {
        assert_eq!(code(&with(&|spec| spec.name = reserved.into())).await, "LK5228", "{reserved}");
    }
    let good = bed.adapter("n1");
    for (sql, expected) in [
        ("select body from record", "LK5219"),
        ("select 1, 2", "LK5219"),
        ("select 1 from record where false", "LK5219"),
        ("select nothing", "LK5218"),
        (DELETE, "LK5218"),
    ] {
        assert_eq!(good.query_value(sql).await.unwrap_err().code, expected, "{sql}");
    }
    assert_eq!(good.query_value("select count(*) from record").await.unwrap(), "500");
}

fn marked(rollout: &Rollout, at: u64, marks: &[(u64, u64)]) -> Work {
    let mut made = Marks::default();
    for (index, nonce) in marks {
        made.add([&main_database()], Mark { token: token(*index), nonce: *nonce });
    }
    Work { marks: made.into(), ..rollout.work("n1", Do::LockOut, token(at)) }
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_groups_with_one_name_only_the_first_to_act_goes_on() {
    let bed = Bed::new();
    let adapter = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1");
    let original = marked(&rollout, 14, &[(10, 7), (14, u64::MAX)]);
    let copy = marked(&rollout, 14, &[(10, 7), (14, 2)]);
    adapter.look_group(&copy).await.unwrap();
    // Both at once: the lock lets one after the other, and the other is refused.
    let (first, second) = tokio::join!(adapter.mark_group(&original), adapter.mark_group(&copy));
    let refusals = [&first, &second].into_iter().filter(|answer| answer.is_err()).count();
    assert_eq!(refusals, 1, "{first:?} {second:?}");
    let (winner, loser) = if first.is_ok() { (&original, &copy) } else { (&copy, &original) };
    adapter.mark_group(winner).await.unwrap();
    for answer in [adapter.look_group(loser).await, adapter.mark_group(loser).await] {
        assert_eq!(answer.unwrap_err().code.as_str(), "LK5239");
    }
    // Operations on the fencing table go on beside it.
    rollout.step(&adapter, "n1", Do::LockOut, token(14)).await;
    adapter.mark_group(winner).await.unwrap();
    // The way out that `explain twin-group` shows.
    bed.server.sql("lockkeeper", FORGET_GROUP);
    adapter.mark_group(loser).await.unwrap();
    assert_eq!(adapter.mark_group(winner).await.unwrap_err().code.as_str(), "LK5239");
}
