//! A primary with a standby: the lockout is read back on both, and a failover during a migration attempt is reported.

use super::bed::*;
use lockkeeper_agent::host::{Postcheck, Precheck};
use lockkeeper_core::ids::Attempt;
use lockkeeper_database::{DatabaseAdapter, engines::postgres::Postgres};

/// Whether the application may enter its database.
const CAN_CONNECT: &str = "select has_database_privilege('app', 'appdb', 'connect')";

struct Pair {
    bed: Bed,
    standby: Server,
}

impl Pair {
    fn new() -> Self {
        let bed = Bed::new();
        let standby = Server::standby_of(&bed.server);
        Self { bed, standby }
    }

    /// Waits until the standby holds everything the primary committed: replication is asynchronous, and what a dying
    /// primary did not send is lost, which is another story than the one told here.
    fn replayed(&self) {
        let end = self.bed.server.sql("postgres", "select pg_current_wal_flush_lsn()");
        let behind = format!("select pg_last_wal_replay_lsn() >= '{end}'::pg_lsn");
        wait_for("the standby has replayed", || self.standby.sql("postgres", &behind) == "t");
    }

    fn adapter(&self, member: &str) -> Postgres {
        let mut spec = self.bed.spec.clone();
        spec.instances.push(format!("127.0.0.1:{}", self.standby.port));
        self.bed.adapter_for(member, spec)
    }
}

async fn open_grant(pair: &Pair) -> Rollout {
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&pair.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    rollout.step(&pair.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&pair.adapter("n1"), "n1", Do::Admit, token(20)).await;
    rollout
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lockout_is_read_back_on_the_standby() {
    let pair = Pair::new();
    let executor = pair.adapter("n1");
    pair.standby.sql("postgres", "select pg_wal_replay_pause()");
    let rollout = Rollout::new("c-1");
    let work = rollout.work("n1", Do::LockOut, token(14));
    executor.perform(&work).await.unwrap();
    let Postcheck::NotYet(why) = executor.postcheck(&work).await else { panic!("the standby was not asked") };
    assert!(why.contains("not yet replayed") && why.contains(&pair.standby.port.to_string()), "{why}");
    pair.standby.sql("postgres", "select pg_wal_replay_resume()");
    wait_for("the standby has replayed", || pair.standby.sql("postgres", CAN_CONNECT) == "f");
    assert!(matches!(executor.postcheck(&work).await, Postcheck::Proven(_)));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fail_over_in_the_middle_of_a_grant_locks_the_migration_out_and_halts() {
    let pair = Pair::new();
    let executor = pair.adapter("n1");
    let mut rollout = open_grant(&pair).await;
    let made = "select count(*) from pg_roles where rolname = 'lk_main_1_20' and rolcanlogin";
    pair.replayed();
    assert_eq!(pair.standby.sql("postgres", made), "1", "the standby knows the holder");
    pair.bed.server.stop();
    pair.standby.promote();
    let dead = format!("127.0.0.1:{}", pair.bed.server.port);
    // Unlocking and verifying wait for the dead instance; locking out does not.
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Open, token(30))).await, "LK5215");
    rollout.inputs.insert("schema.main.query".into(), SCHEMA.into());
    let mut close = rollout.work("n1", Do::Close, token(20));
    // The second life is the same attempt after a crash: it has the same finding.
    for _life in 0..2 {
        assert!(matches!(executor.precheck(&close).await, Precheck::Ready { .. }));
        executor.perform(&close).await.unwrap();
        assert_eq!(pair.standby.sql("postgres", made), "0");
        let Postcheck::Refuted(failure) = executor.postcheck(&close).await else {
            panic!("the old primary may run and have the holder in it")
        };
        assert_eq!(failure.code, "LK5229");
        assert!(failure.text.contains(&dead), "{failure}");
    }
    // A person saw to it that it is off, and tries again.
    close.attempt = Attempt(2);
    let Precheck::AlreadyDone(done) = executor.precheck(&close).await else {
        panic!("nothing leads out if it is gone for good")
    };
    assert!(done.evidence.contains(&dead), "{}", done.evidence);
    assert_eq!(done.outputs["judge.main"], "23");
    assert_eq!(refused(&executor, &rollout.work("n1", Do::Open, token(30))).await, "LK5215", "still");
    // The dead one is taken out of the cluster file: the new primary was declared before, so it is no twin; but the
    // grant was opened on another timeline.
    close.attempt = Attempt(1);
    let mut spec = pair.bed.spec.clone();
    spec.instances = vec![format!("127.0.0.1:{}", pair.standby.port)];
    let alone = pair.bed.adapter_for("n1", spec);
    let Postcheck::Refuted(failure) = alone.postcheck(&close).await else {
        panic!("a fail-over is a finding")
    };
    assert_eq!(failure.code, "LK5229");
    rollout.step(&alone, "n1", Do::Open, token(30)).await;
    // The old primary comes back as it was: it does not know of the later timeline, and its own fencing table alone
    // cannot tell it more; together they are two primaries.
    assert_eq!(pair.standby.sql("postgres", CAN_CONNECT), "t");
}

/// An unreachable standby may have become a primary for others: the migration is locked out here, and no more is claimed.
#[tokio::test(flavor = "multi_thread")]
async fn a_silent_standby_does_not_keep_the_migrating_node_in_and_is_waited_for() {
    let pair = Pair::new();
    let executor = pair.adapter("n1");
    let rollout = open_grant(&pair).await;
    pair.standby.stop();
    let close = rollout.work("n1", Do::Close, token(20));
    assert!(matches!(executor.precheck(&close).await, Precheck::Ready { .. }));
    executor.perform(&close).await.unwrap();
    let made = "select count(*) from pg_roles where rolname = 'lk_main_1_20' and rolcanlogin";
    assert_eq!(pair.bed.server.sql("postgres", made), "0");
    let Postcheck::NotYet(why) = executor.postcheck(&close).await else {
        panic!("the standby was not missed")
    };
    assert!(why.contains(&pair.standby.port.to_string()), "{why}");
    assert!(
        matches!(executor.precheck(&close).await, Precheck::Ready { .. }),
        "an agent's restart proves nothing"
    );
    assert!(matches!(pair.bed.adapter("n1").postcheck(&close).await, Postcheck::Proven(_)), "all answer");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_promoted_copy_that_was_never_declared_is_a_twin() {
    let pair = Pair::new();
    let mut rollout = Rollout::new("c-1");
    rollout.step(&pair.bed.adapter("n1"), "n1", Do::LockOut, token(14)).await;
    pair.replayed();
    pair.standby.promote();
    let mut spec = pair.bed.spec.clone();
    spec.instances = vec![format!("127.0.0.1:{}", pair.standby.port)];
    let copy = pair.bed.adapter_for("n1", spec);
    let Precheck::Blocked(blocked) = copy.precheck(&rollout.work("n1", Do::Open, token(15))).await else {
        panic!("a promoted copy was taken for the database")
    };
    assert_eq!(blocked.code, "LK5204", "{}", blocked.text);
    // Both declared: two that take writes.
    assert_eq!(refused(&pair.adapter("n1"), &rollout.work("n1", Do::Open, token(15))).await, "LK5216");
}

/// A plan that touches no database needs none of its standbys; what a database step would need, `check` tries.
#[tokio::test(flavor = "multi_thread")]
async fn a_silent_standby_does_not_matter_to_who_only_looks() {
    let pair = Pair::new();
    let adapter = pair.adapter("n1");
    pair.standby.stop();
    assert_eq!(adapter.facts(SCHEMA).await.unwrap().schema, "23");
    let tried = adapter.capabilities().await;
    assert!(matches!(tried.as_slice(), [(_, Err(failure))] if failure.code == "LK5215"), "{tried:?}");
}
