//! Nothing but the verified backup of this rollout is ever restored.

use crate::engine::*;
use lockkeeper_agent::host::Postcheck;
use lockkeeper_core::{cluster::DatabaseSpec, observe::KEPT_DATABASES, plan::Plan};
use lockkeeper_database::DatabaseAdapter;
use serde_json::json;
use std::path::PathBuf;

/// A rollout whose migration broke half-way: attempt open, database locked, schema modified.
pub async fn half_way() -> (Bed, Rollout, PathBuf, String) {
    let bed = Bed::new();
    bed.describe_database();
    let before = bed.server.sql("appdb", CONTENT);
    let executor = bed.adapter("n1");
    let mut rollout = Rollout::new("c-1").granted("n2", token(20));
    rollout.step(&executor, "n1", Do::LockOut, token(11)).await;
    let done = rollout.step(&executor, "n1", Do::Backup, token(12)).await;
    rollout.step(&executor, "n1", Do::Prove, token(13)).await;
    rollout.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(20)).await;
    rollout.step(&executor, "n1", Do::Admit, token(20)).await;
    bed.server.sql("appdb", HALF_A_MIGRATION);
    (bed, rollout, PathBuf::from(&done.outputs["backup.main.set"]), before)
}

/// The same, and the grant is closed.
pub async fn touched() -> (Bed, Rollout, PathBuf, String) {
    let (bed, mut rollout, set, before) = half_way().await;
    rollout.step(&bed.adapter("n1"), "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    (bed, rollout, set, before)
}

/// A plan in which nothing but the connection to the database matters.
pub fn plan(database: &DatabaseSpec) -> Plan {
    let plan = json!({
        "format": 1, "hash": "", "parent": null, "cluster": "library", "strategy": "offline",
        "from": "1", "to": "2", "hops": [], "observed": 0, "steps": [], "undo": [], "restore": [],
        "bound": {
            "cluster_id": "c-1", "cluster_version": 1, "cluster_digest": "", "members": {}, "databases": {},
            "profile": "generic", "profile_digest": ""
        },
        "targets": { "balancers": {}, "databases": { "main": database }, "members": {} },
        "policy": {
            "on_upgrader_loss": "halt", "lost_after": 10_000, "max_failures": 0, "approvals": 0,
            "four_eyes": false, "upgraders": {}, "executors": []
        }
    });
    serde_json::from_value(plan).unwrap()
}

/// Whatever is wrong with the backup or the lockout, the failed database keeps its name and nothing is left beside it.
#[tokio::test(flavor = "multi_thread")]
async fn what_is_not_this_rollouts_proven_set_is_not_restored() {
    let (bed, rollout, set, before) = touched().await;
    let executor = bed.adapter("n1");
    let restore = rollout.work("n1", Do::Restore, token(33));
    let (dump, proof) = (set.join(DUMP), set.join("proof.json"));
    let (bytes, text) = (std::fs::read(&dump).unwrap(), std::fs::read_to_string(&proof).unwrap());
    let mut flipped = bytes.clone();
    flipped[bytes.len() / 2] ^= 1;
    for (damaged, code) in [(bytes[..bytes.len() / 2].to_vec(), "LK5235"), (flipped, "LK5236")] {
        std::fs::write(&dump, damaged).unwrap();
        assert_eq!(act_refused(&executor, &restore).await.code, code);
    }
    std::fs::write(&dump, &bytes).unwrap();
    let mut value: serde_json::Value = serde_json::from_str(&text).unwrap();
    let content = value["content"].as_str().unwrap().to_owned();
    for (found, code) in
        [("", "LK5238"), ("0123", "LK5222")].into_iter().take(if bed.restores_in_place() { 1 } else { 2 })
    {
        value["content"] = found.into();
        std::fs::write(&proof, serde_json::to_vec(&value).unwrap()).unwrap();
        assert_eq!(act_refused(&executor, &restore).await.code, code, "content {found:?}");
    }
    value["content"] = content.into();
    std::fs::write(&proof, serde_json::to_vec(&value).unwrap()).unwrap();
    let mut open = rollout.clone().granted("n2", token(35));
    open.step(&bed.adapter("n2"), "n2", Do::CreateLogin, token(35)).await;
    open.step(&executor, "n1", Do::Admit, token(35)).await;
    assert_eq!(act_refused(&executor, &rollout.work("n1", Do::Restore, token(36))).await.code, "LK5206");
    open.step(&executor, "n1", Do::Close, token(35)).await;
    assert_eq!((bed.databases("appdb"), bed.databases("lk")), ("appdb".into(), String::new()));
    assert_eq!(bed.server.sql("appdb", SCHEMA), "24");
    executor.perform(&rollout.work("n1", Do::Restore, token(37))).await.unwrap();
    assert!(matches!(
        executor.postcheck(&rollout.work("n1", Do::Restore, token(37))).await,
        Postcheck::Proven(_)
    ));
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
}

/// As at the lockout, an unknown client is ended: users are out, and nobody may be watching.
#[tokio::test(flavor = "multi_thread")]
async fn a_session_that_came_after_the_lockout_does_not_stop_the_restore() {
    let (bed, mut rollout, _, before) = touched().await;
    let executor = bed.adapter("n1");
    bed.create_login("visitor");
    bed.let_in("visitor");
    let mut visitor = session(&bed, "visitor");
    assert!(bed.superuser_runs(spell(
        "revoke connect on database appdb from visitor",
        "alter user visitor@'%' account lock"
    )));
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    wait_for("the session is ended", || visitor.was_ended());
    assert_eq!(bed.server.sql("appdb", CONTENT), before);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_lockout_and_the_failed_database_with_its_size_are_seen() {
    let (bed, mut rollout, ..) = half_way().await;
    let executor = bed.adapter("n1");
    assert!(executor.is_locked().await.unwrap(), "the migration's own login does not count");
    rollout.step(&executor, "n1", Do::Close, token(20)).await;
    rollout.grants.clear();
    rollout.step(&executor, "n1", Do::Restore, token(33)).await;
    rollout.step(&executor, "n1", Do::Open, token(34)).await;
    assert!(!executor.is_locked().await.unwrap());
    let acts = executor.own_capabilities().await;
    let kept = acts.into_iter().find(|(act, _)| *act == KEPT_DATABASES).unwrap().1.unwrap();
    assert!(kept.contains("failed") && kept.ends_with(" MB)"), "{kept}");
}
