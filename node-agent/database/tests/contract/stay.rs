//! The grant of a first start that stays in service, the same for every engine that allows it.

use crate::engine::*;
use lockkeeper_database::DatabaseAdapter;
use std::{
    collections::BTreeMap,
    process::{Child, Stdio},
};

const UNIT: &str = "stay.main.unit";
const LOGIN: &str = "stay.main.login";

/// A rollout whose upgrade is done.
struct Upgraded {
    bed: Bed,
    executor: Adapter,
    rollout: Rollout,
    credential: BTreeMap<String, String>,
    /// A session that the first start has had since before its grant was closed.
    session: Child,
    logins_before: String,
}

impl Upgraded {
    async fn start() -> Self {
        let bed = Bed::new();
        let (executor, migrator) = (bed.adapter("n1"), bed.adapter("n2"));
        let logins_before = bed.accounts();
        let mut rollout = Rollout::new("c-1").granted("n2", token(20));
        for (what, index) in [(Do::LockOut, 11), (Do::Backup, 12), (Do::Prove, 13)] {
            rollout.step(&executor, "n1", what, token(index)).await;
        }
        rollout.step(&migrator, "n2", Do::CreateLogin, token(20)).await;
        rollout.step(&executor, "n1", Do::Admit, token(20)).await;
        let credential = credential(&migrator, &rollout.work("n2", Do::CreateLogin, token(20))).await;
        let mut sleeper = client(&credential, SLEEP);
        let session = sleeper.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        wait_for("its session", || bed.temporary_sessions() == "1");
        rollout.inputs.insert("schema.main.query".into(), SCHEMA.into());
        let upgraded = Self { bed, executor, rollout, credential, session, logins_before };
        assert!(upgraded.writes());
        upgraded
    }

    fn writes(&self) -> bool {
        let write = "update metadata set value = '26' where name = 'schema_version'";
        client(&self.credential, write).output().unwrap().status.success()
    }

    async fn step(&mut self, what: Do, index: u64) -> BTreeMap<String, String> {
        self.rollout.step(&self.executor, "n1", what, token(index)).await.outputs
    }

    /// Closes the grant as for a first start that runs on; answers the login that was kept.
    async fn close(&mut self) -> Option<String> {
        self.rollout.inputs.insert(UNIT.into(), "r7-s13-a1-t1-20".into());
        self.step(Do::Close, 20).await.remove(LOGIN)
    }

    fn is_out(&mut self) {
        assert!(!self.writes());
        wait_for("its session's end", || self.session.try_wait().unwrap().is_some());
    }
}

/// Its sessions go on through the closing and the opening, and nothing of it is left in the end.
#[tokio::test(flavor = "multi_thread")]
async fn the_login_is_kept_until_the_second_closing() {
    let mut scenario = Upgraded::start().await;
    assert_eq!(scenario.close().await.as_deref(), Some("lk_main_1_20"));
    scenario.step(Do::Open, 30).await;
    // A late attempt at the first closing is not told of the login.
    let mut late = scenario.rollout.clone();
    late.inputs.remove(LOGIN);
    scenario.executor.perform(&late.work("n1", Do::Close, token(20))).await.unwrap();
    assert!(scenario.writes() && scenario.session.try_wait().unwrap().is_none());
    assert_eq!(scenario.executor.before_start("").await.unwrap().busy, Vec::<String>::new());
    for _twice in 0..2 {
        scenario.step(Do::Close, 40).await;
        scenario.is_out();
        assert_eq!(scenario.bed.accounts(), scenario.logins_before);
    }
}

/// The rollout halted before the unlock.
#[tokio::test(flavor = "multi_thread")]
async fn a_restore_locks_it_out_during_the_lockout() {
    let mut scenario = Upgraded::start().await;
    assert!(scenario.close().await.is_some());
    for (what, index) in [(Do::Close, 30), (Do::Quiet, 31), (Do::Restore, 33), (Do::Open, 34)] {
        scenario.step(what, index).await;
    }
    scenario.is_out();
    assert_eq!(scenario.executor.facts(SCHEMA).await.unwrap().schema, "23");
    assert_eq!(scenario.bed.accounts(), scenario.logins_before);
}

/// The migrating node was taken for lost, and its outcome arrived after the executor had locked it out.
#[tokio::test(flavor = "multi_thread")]
async fn a_migrating_node_that_is_half_out_is_not_kept() {
    let mut scenario = Upgraded::start().await;
    let unaware = scenario.rollout.work("n1", Do::Close, token(20));
    for polls in 1.. {
        assert!(!dies_after(&scenario.executor, &unaware, polls).await, "it was never seen half-way");
        let busy = scenario.executor.before_start("").await.unwrap().busy;
        if busy.iter().any(|told| told.contains("is closing")) {
            break;
        }
    }
    assert_eq!(scenario.close().await, None);
    scenario.is_out();
}
