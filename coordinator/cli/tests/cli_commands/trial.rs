//! `trial`: it is followed to its end, and the exit code says what it predicts for the upgrade.

use crate::bed::{Bed, IDLE};
use lockkeeper_proto::pb::OperatorTrialReply;

/// What an agent knows of a trial, with how it ended.
pub fn known(part: &str, end: Option<&str>, in_the_way: &str) -> OperatorTrialReply {
    let end = end.map_or(String::new(), |verdict| {
        format!(r#", "end": {{"at": 1795212372000, "verdict": "{verdict}", "told": "schema 23 -> 26"}}"#)
    });
    let json = format!(
        r#"{{"member": "n2", "in_the_way": [{in_the_way}], "trials": {{"main": {{"on": "n2", "bytes": 7000000, "part": "{part}",
            "way": {{"from": "1.0", "to": "2.0", "profile": "p"}}, "began": 1795212000000, "took": {{"backup": 700}}{end}}}}}}}"#
    );
    OperatorTrialReply { json, faults: String::new() }
}

#[tokio::test]
async fn a_trial_is_told_part_by_part_and_ends_with_what_it_tells() {
    let bed = Bed::new();
    let agent = bed.agent(IDLE);
    for (verdict, in_the_way, code, word) in [
        ("succeeded", "", 0, "passed"),
        ("failed", "", 3, "FAILED"),
        ("open", "", 2, "inconclusive"),
        ("succeeded", "\"a stranger\"", 3, "a stranger"),
    ] {
        let begun = known("backup", None, in_the_way);
        agent.set(|s| {
            s.trials =
                vec![begun, known("upgrade-database", None, ""), known("upgrade-database", Some(verdict), "")]
        });
        let ran = bed.run(&["trial", "--to", "2.0"]).await.ends(code);
        assert!(ran.out.contains("main  1.0 -> 2.0 on n2: ") && ran.out.contains(word), "{}", ran.out);
        assert!(
            ran.err.contains("n2: backing up (main)") && ran.err.contains("n2: upgrading the copy"),
            "{}",
            ran.err
        );
    }
    assert!(agent.asked().iter().all(|call| !call.ends_with("end true")), "{:?}", agent.asked());

    // An agent of an earlier build tells so of a host that was too busy to answer.
    let nothing =
        OperatorTrialReply { json: r#"{"member": "n2", "trials": {}}"#.into(), faults: String::new() };
    agent.set(|s| s.trials = vec![known("backup", None, ""), nothing]);
    bed.run(&["trial", "--to", "2.0"]).await.ends(2);

    bed.run(&["trial", "--stop-if-load", "40"]).await.ends(64);
    bed.run(&["trial", "--to", "2.0", "--rate", "0"]).await.ends(64);
    for no_size in ["80", "0GB", "much", "1,5TB"] {
        let refused = bed.run(&["trial", "--to", "2.0", "--room", no_size]).await.ends(64);
        assert!(refused.err.contains("such as 500MB"), "{}", refused.err);
    }
    agent.set(|s| s.trials = vec![known("upgrade-database", Some("failed"), "")]);
    let last = bed.run(&["trial", "--json"]).await.ends(0);
    assert_eq!(last.json()["trials"]["main"]["end"]["verdict"], "failed");
    agent.set(|s| {
        s.trials = vec![OperatorTrialReply { json: String::new(), faults: "error[LK2070]: no".into() }]
    });
    let refused = bed.run(&["trial", "--to", "2.0"]).await.ends(1);
    assert!(refused.err.contains("LK2070"), "{}", refused.err);
}
