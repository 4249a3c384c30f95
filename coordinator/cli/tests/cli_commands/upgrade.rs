//! `upgrade` against a scripted agent: where it stops. Whole upgrades run in `tests/system/tests/agents/upgrade.rs`.

use crate::{
    agent::Agent,
    bed::{Bed, COMPLETED, HALTED, IDLE, RUNNING, ended, eventually, interrupt, plan_text, until},
    terminal::answered,
    trial::known,
};

const UPGRADE: [&str; 6] = ["--socket", "agent.sock", "upgrade", "--to", "26.5.0", "--yes"];

/// Plans the upgrade, passes its checks, and ends trials with this verdict.
fn ready(bed: &Bed, verdict: Option<&str>) -> Agent {
    let agent = bed.agent(IDLE);
    agent.set(|s| {
        s.plan.plan = plan_text("26.5.0");
        s.check.json = r#"{"findings": []}"#.into();
        s.trials = vec![known("upgrade-database", verdict, "")];
    });
    agent
}

fn assert_not_asked(agent: &Agent, calls: &[&str]) {
    let asked = agent.asked();
    assert!(!asked.iter().any(|call| calls.iter().any(|name| call.starts_with(name))), "{asked:?}");
}

#[tokio::test]
async fn a_failed_trial_stops_it_and_an_inconclusive_one_does_not() {
    for (verdict, continues) in [("failed", false), ("open", true)] {
        let bed = Bed::new();
        let agent = ready(&bed, Some(verdict));
        // The scripted agent refuses the submission.
        bed.run_plain(&UPGRADE).await.ends(if continues { 1 } else { 3 });
        assert_eq!(agent.asked().iter().any(|call| call == "submit"), continues);
        assert_not_asked(&agent, &["apply"]);
    }
}

#[tokio::test]
async fn a_blocking_finding_stops_it_unless_it_is_skipped() {
    let bed = Bed::new();
    let agent = ready(&bed, Some("open"));
    let finding = r#"{"subject": "main", "verdict": "blocked", "code": "LK5202", "text": "", "remedy": ""}"#;
    agent.set(|s| s.check.json = format!(r#"{{"findings": [{finding}]}}"#));
    bed.run_plain(&UPGRADE).await.ends(3);
    bed.run_plain(&[&UPGRADE[..], &["--skip", "LK5202:other"]].concat()).await.ends(3);
    assert_not_asked(&agent, &["trial", "submit", "apply"]);
    bed.run_plain(&[&UPGRADE[..], &["--skip", "LK5202:main"]].concat()).await.ends(1);
    assert!(agent.asked().iter().any(|call| call == "submit"));
}

#[tokio::test]
async fn nothing_starts_without_a_yes() {
    let bed = Bed::new();
    let agent = ready(&bed, Some("succeeded"));
    bed.run(&["upgrade", "--to", "26.5.0"]).await.ends(64);
    assert_not_asked(&agent, &["check", "trial"]);
    answered(&bed, "upgrade --to 26.5.0", "[y/N]", "\n").await.ends(1);
    answered(&bed, "upgrade --to 26.5.0", "[y/N]", "\u{3}").await.ends(130);
    assert_not_asked(&agent, &["submit", "apply"]);
}

#[tokio::test]
async fn ctrl_c_cancels_the_trial() {
    let bed = Bed::new();
    let agent = ready(&bed, None);
    let mut child = bed.command(&UPGRADE).spawn().unwrap();
    until(child.stderr.as_mut().unwrap(), "(main)").await;
    interrupt(&child);
    eventually(|| agent.asked().iter().any(|call| call.ends_with("end true"))).await;
    agent.set(|s| s.trials = vec![known("upgrade-database", Some("succeeded"), "")]);
    ended(child).await.ends(130);
    assert_not_asked(&agent, &["submit", "apply"]);
}

#[tokio::test]
async fn it_attaches_to_its_rollout_and_succeeds_only_if_that_completes() {
    let bed = Bed::new();
    let agent = bed.agent(RUNNING);
    bed.run(&["upgrade", "--to", "27.0.0", "--yes"]).await.ends(4);
    let restored = COMPLETED.replace("\"completed\"", "\"restored\"");
    for (end, code) in [(COMPLETED, 0), (restored.as_str(), 4), (HALTED, 5)] {
        agent.status.send_replace(RUNNING.to_owned());
        let mut child = bed.command(&UPGRADE).spawn().unwrap();
        until(child.stdout.as_mut().unwrap(), "rollout 4650").await;
        agent.status.send_replace(end.to_owned());
        ended(child).await.ends(code);
    }
    assert_not_asked(&agent, &["plan", "apply"]);
}
