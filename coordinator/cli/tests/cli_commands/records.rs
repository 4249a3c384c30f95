//! Audit files and records on the command line, without a cluster.

use crate::bed::Bed;
use lockkeeper_core::{
    ids::{ClusterId, ClusterName, Digest, Generation, LogIndex, RequestId},
    record::{Head, Script, ScriptEntry, render, seal},
    rollout::{Command, Envelope, State, apply},
    time::LogTime,
};

/// The record of a group that was just founded.
fn founding() -> Script {
    let (cluster_id, index) = (ClusterId("c-1".into()), LogIndex(1));
    let name = ClusterName::new("library").unwrap();
    let envelope = Envelope {
        id: RequestId("r1".into()),
        time: LogTime(1_795_212_000_000),
        actor: None,
        trace: String::new(),
        command: Command::Init { cluster: cluster_id.clone(), name, generation: Generation(1) },
    };
    let mut state = State::default();
    apply(&mut state, index, &envelope);
    let head = Head {
        record: 1,
        build: "test".into(),
        cluster_id,
        source: "n1".into(),
        from: LogIndex(0),
        to: index,
        live: Some(state.digest()),
    };
    let entry = ScriptEntry { index, envelope, state: Digest(String::new()), audit: Some(state.audit) };
    seal(Script { head, base: State::default(), entries: vec![entry], decisions: Vec::new() }).unwrap()
}

#[tokio::test]
async fn a_record_replays_and_a_changed_one_is_named() {
    let bed = Bed::new();
    let mut script = founding();
    bed.write("night.record", &render(&script).unwrap());
    let shown = bed.run_plain(&["replay", "night.record"]).await.ends(0);
    assert!(shown.out.starts_with("identical: "), "{}", shown.out);
    script.entries[0].envelope.time.0 += 1;
    bed.write("night.record", &render(&script).unwrap());
    let shown = bed.run_plain(&["replay", "night.record"]).await.ends(1);
    assert!(shown.err.contains("error[LK3612]") && shown.err.contains("entry 1 "), "{}", shown.err);
    bed.write("night.record", "{}\n");
    let shown = bed.run_plain(&["replay", "night.record"]).await.ends(1);
    assert!(shown.err.contains("error[LK3616]") && shown.err.contains("line 1"), "{}", shown.err);
    bed.write("cut.audit", "");
    let shown = bed.run_plain(&["audit", "verify", "cut.audit"]).await.ends(1);
    assert!(shown.err.contains("error[LK3606]"), "{}", shown.err);
    let shown = bed.run_plain(&["audit", "verify", "--data", "nowhere"]).await.ends(1);
    assert!(shown.err.contains("error[LK3608]"), "{}", shown.err);
}
