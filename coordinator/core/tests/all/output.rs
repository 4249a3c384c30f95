//! Command output in the log reaches neither viewers nor notices, in whichever words a release has stored it.

use crate::common::{SAMPLE, drive::Group};
use lockkeeper_core::{
    identity::Role,
    ids::DatabaseName,
    plan::trial::Trial,
    rollout::{OutcomeResult, State},
    time::LogTime,
    view::{Audience, StepState, rollout_view, service::errands},
};
use serde_json::json;
use std::sync::Arc;

const NOTIFY: &str = "\n[[notify]]\non = [\"halt\"]\nrun = [\"/usr/local/bin/page-oncall\"]\n";

fn has_row(state: &State) -> bool {
    serde_json::to_string(state).unwrap().contains("ROW-9931")
}

#[test]
fn the_output_of_a_failed_step_is_for_operators() {
    for text in ["ctl exited with status 3; output: ROW-9931", "ctl ended with status 3; it said: ROW-9931"] {
        let mut group = Group::new(&format!("{SAMPLE}{NOTIFY}"));
        group.approve_and_start(&group.plan("26.5.0"));
        group.lead();
        let assignments = group.assignments();
        let failed = OutcomeResult::Failed { code: "LK5002".into(), text: text.into(), verdict: None };
        group.outcome(&assignments[0].attempt, failed);
        assignments[1..].iter().for_each(|assignment| group.finish(assignment));
        group.lead();

        let state = Arc::new(group.state.clone());
        for role in Role::ALL {
            let reads = matches!(role, Role::Operator | Role::Admin);
            let shown = Audience::of(role).state(&state);
            assert_eq!(has_row(&shown), reads, "{role}");
            let steps = rollout_view(shown.rollout.as_ref().unwrap()).steps;
            let step = steps.iter().find(|step| step.state == StepState::Failed).unwrap();
            assert_eq!(step.output, if reads { "ROW-9931" } else { "" });
            assert!(step.text.contains("with status 3"), "{}", step.text);
        }
        let facts = group.facts();
        let due = errands(&state, &facts, LogTime(group.clock));
        assert!(!due.is_empty() && !format!("{due:?}").contains("ROW-9931"), "{due:?}");
    }
}

#[test]
fn so_is_that_of_a_trial() {
    let trial = json!({
        "way": {"from": "1", "to": "2", "profile": ""}, "on": "n1", "began": 1, "part": "upgrade-database", "took": {}, "bytes": 1,
        "end": {"at": 2, "verdict": "failed", "told": "migrate ended with status 3; it said: ROW-9931"},
        "report": {
            "release": "", "changes": [], "more_changes": 0, "start": null, "notes": [],
            "errors": ["ERROR: ROW-9931"], "refused": ["by its output: ROW-9931: connection refused"],
        },
    });
    let mut state = Group::new(SAMPLE).state;
    state.trials.add(&DatabaseName::new("main").unwrap(), &serde_json::from_value::<Trial>(trial).unwrap());
    let state = Arc::new(state);
    assert!(has_row(&Audience::Operators.state(&state)) && !has_row(&Audience::Others.state(&state)));
}
