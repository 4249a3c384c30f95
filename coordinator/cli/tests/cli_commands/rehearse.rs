//! `rehearse`: nothing where clones could reach production; what they did is written and said.

use crate::bed::{Authority, Bed, COMPLETED, HISTORY, RUNNING, ended, interrupt, nowhere, plan_text, until};
use lockkeeper_core::{
    plan::{Timings, read_plan},
    time::Millis,
};

#[tokio::test]
async fn only_isolated_clones_of_a_group_of_their_own_are_measured() {
    let bed = Bed::new();
    let authority = Authority::new("clones");
    let (agent, address) = authority.agent("n1", COMPLETED).await;
    let context = authority.context(&bed.path("clones"), "library", &[&address]);
    let text = plan_text("26.5.0");
    bed.write("night.plan", &text);
    let clones = context.to_str().unwrap();
    let rehearse = ["rehearse", "night.plan", "--clones", clones, "-o", "night.timings"];
    let belongs_to =
        |id: &str| agent.set(|s| drop(s.views.insert("trust", format!("{{\"cluster_id\":\"{id}\"}}"))));

    belongs_to("c-1");
    let refused = bed.run_plain(&rehearse).await.ends(3);
    assert!(refused.err.contains("error[LK7023]") && refused.err.contains("production's"), "{}", refused.err);
    belongs_to("clones");
    let refused = bed.run_plain(&rehearse).await.ends(3);
    assert!(refused.err.contains("not verified to be isolated: "), "{}", refused.err);

    let proven = "\"isolated\": true, \"isolation_proven\": true";
    agent.status.send_replace(COMPLETED.replace("\"isolated\": false", proven));
    let plan = read_plan("night.plan", &text).unwrap_or_else(|report| panic!("{report}"));
    let timings = Timings::new(&plan, |_| Some(Millis(700)));
    let mut history: serde_json::Value = serde_json::from_str(HISTORY).unwrap();
    history["rollouts"][0]["timings"] = serde_json::to_value(&timings).unwrap();
    agent.set(|s| drop(s.views.insert("history", history.to_string())));
    // Proven when it began, and open when it was measured.
    agent.set(|s| s.later = Some(COMPLETED.to_owned()));
    let refused = bed.run_plain(&rehearse).await.ends(3);
    assert!(refused.err.contains("not verified to be isolated: "), "{}", refused.err);
    assert!(agent.asked().iter().any(|call| call == "history"), "it had begun");
    assert!(!bed.path("night.timings").exists(), "no forecast comes of it");
    agent.set(|s| s.later = None);

    let ran = bed.run_plain(&rehearse).await.ends(0);
    assert!(ran.out.starts_with("outage on the clones: 31 s; forecast of the plan: "), "{}", ran.out);
    assert_eq!(bed.read("night.timings"), timings.text());
    let asked = agent.asked();
    assert!(!asked.iter().any(|call| call.starts_with("apply")), "it was done already: {asked:?}");
}

/// Production has no rollout to look at; the clones have.
#[tokio::test]
async fn ctrl_c_names_the_clones() {
    let bed = Bed::new();
    let authority = Authority::new("clones");
    let isolated = "\"isolated\": true, \"isolation_proven\": true";
    let running = nowhere(&RUNNING.replace("\"isolated\": false", isolated));
    let (agent, address) = authority.agent("n1", &running).await;
    agent.set(|s| drop(s.views.insert("trust", "{\"cluster_id\":\"clones\"}".to_owned())));
    let context = authority.context(&bed.path("clones"), "library", &[&address]);
    let clones = context.to_str().unwrap();
    bed.write("night.plan", &plan_text("26.5.0"));
    let words = ["rehearse", "night.plan", "--clones", clones, "-o", "night.timings"];
    let mut child = bed.command(&words).spawn().unwrap();
    until(child.stdout.as_mut().unwrap(), "rollout 4650").await;
    interrupt(&child);
    let ran = ended(child).await.ends(130);
    assert!(ran.err.contains(&format!("lockkeeper --context {clones} status --watch")), "{}", ran.err);
    assert!(ran.err.contains("`lockkeeper rehearse` again"), "{}", ran.err);
}
