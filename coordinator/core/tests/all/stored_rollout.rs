//! Where a rollout goes and whether it stands still, as snapshots of release 0.1.0 say it.

use crate::common::{
    drive::{bad, person},
    scenario::Scenario,
};
use lockkeeper_core::{
    identity::Role,
    plan::ActionKind,
    rollout::{Command, Reply, State, stored},
};

/// Everything that release could write: a line a moment of [`moments`], with the status and what follows the outputs.
const WRITTEN: &str = include_str!("stored/rollouts-0.1.0.txt");

/// Every way a rollout can go, moving, paused, halted and ended.
fn moments() -> Vec<(&'static str, State)> {
    let mut all = Vec::new();
    let says = |scenario: &mut Scenario, command| {
        let reply = scenario.group.commit(Some(&person("ola", Role::Operator)), command);
        assert!(matches!(reply, Reply::Applied { .. }), "{reply:?}");
    };
    let pause = || Command::Pause { reason: "lunch".into() };
    let restore = |accept_loss| Command::Restore { reason: "too slow".into(), accept_loss };
    let fails = |scenario: &mut Scenario, kind| {
        let attempt = scenario.until(kind).attempt;
        scenario.group.outcome(&attempt, bad(None));
    };

    let mut scenario = Scenario::of_builds(1, |_| {});
    all.push(("running", scenario.group.state.clone()));
    let stop = scenario.until(ActionKind::StopService).attempt;
    says(&mut scenario, pause());
    all.push(("paused", scenario.group.state.clone()));
    scenario.group.outcome(&stop, bad(None));
    all.push(("halted while paused", scenario.group.state.clone()));
    says(&mut scenario, Command::Abort { reason: "not today".into() });
    all.push(("aborting", scenario.group.state.clone()));
    fails(&mut scenario, ActionKind::Admit);
    all.push(("halted while aborting", scenario.group.state.clone()));
    let failed = scenario.group.log.last().unwrap().1.command.clone();
    let Command::Outcome { attempt, .. } = failed else { panic!("{failed:?}") };
    says(&mut scenario, Command::Retry { step: attempt.step });
    assert_eq!(scenario.ends(), "aborted");
    all.push(("aborted", scenario.group.state.clone()));

    let mut scenario = Scenario::of_builds(1, |_| {});
    scenario.until(ActionKind::SwitchRelease);
    all.push(("running past no return", scenario.group.state.clone()));
    says(&mut scenario, pause());
    all.push(("paused past no return", scenario.group.state.clone()));
    says(&mut scenario, Command::Resume);
    fails(&mut scenario, ActionKind::StartService);
    all.push(("halted past no return", scenario.group.state.clone()));
    says(&mut scenario, restore(None));
    all.push(("restoring", scenario.group.state.clone()));
    fails(&mut scenario, ActionKind::ProveNoWriters);
    all.push(("halted while restoring", scenario.group.state.clone()));
    says(&mut scenario, restore(Some(17)));
    all.push(("restoring, a loss is accepted", scenario.group.state.clone()));
    assert_eq!(scenario.ends(), "restored");
    all.push(("restored", scenario.group.state.clone()));

    let mut scenario = Scenario::of_builds(1, |_| {});
    assert_eq!(scenario.ends(), "completed");
    all.push(("completed", scenario.group.state.clone()));
    all
}

/// The two places of a state's bytes that say it.
fn standing(bytes: &[u8]) -> (&str, &str) {
    let text = std::str::from_utf8(&bytes[1..]).unwrap();
    let status =
        text.split_once("\"trace\":\"\",\"status\":").unwrap().1.split_once(",\"steps\":").unwrap().0;
    let after = text.rsplit_once("\"outputs\":{").unwrap().1.split_once("},").unwrap().1;
    (status, after.split_once(",\"failures\":").unwrap().0)
}

#[test]
fn what_release_0_1_0_wrote_of_a_rollout_is_read_and_still_written_so() {
    let mut lines = WRITTEN.lines();
    for (moment, state) in moments() {
        let bytes = stored::encode_state(&state);
        let (status, decisions) = standing(&bytes);
        assert_eq!(Some(format!("{moment}: {status} {decisions}").as_str()), lines.next());
        assert_eq!(stored::decode_state(&bytes).unwrap(), state, "{moment}");
    }
    assert_eq!(lines.next(), None);
}

/// No release wrote these. The decisions say where a rollout goes, the status whether it stands still.
#[test]
fn bytes_that_contradict_themselves_open_to_what_can_be() {
    let moments = moments();
    let state = |wanted: &str| &moments.iter().find(|(moment, _)| *moment == wanted).unwrap().1;
    let opened = |moment: &str, was: &str, is: &str| {
        let text = String::from_utf8(stored::encode_state(state(moment))).unwrap();
        assert!(text.contains(was), "{moment}: {was}");
        stored::decode_state(text.replace(was, is).as_bytes()).unwrap()
    };
    // Before that release a pause stood in the status alone.
    let pause =
        standing(&stored::encode_state(state("paused"))).1.split_once("\"abort\"").unwrap().0.to_owned();
    assert_eq!(&opened("paused", &pause, ""), state("paused"));
    assert_eq!(&opened("aborting", "\"status\":\"aborting\"", "\"status\":\"running\""), state("aborting"));
    assert_eq!(&opened("running", "\"status\":\"running\"", "\"status\":\"aborting\""), state("running"));
    assert_eq!(
        &opened("restoring", "\"status\":\"restoring\"", "\"status\":\"aborting\""),
        state("restoring")
    );
    let rollout =
        opened("running past no return", "\"abort\":null", &format!("\"abort\":{DECISION}")).rollout.unwrap();
    assert_eq!((rollout.status().word(), rollout.no_return()), ("aborting", None));
    let garbled = stored::encode_state(state("running"));
    let garbled =
        String::from_utf8(garbled).unwrap().replace("\"status\":\"running\"", "\"status\":\"lost\"");
    assert!(stored::decode_state(garbled.as_bytes()).is_err());
}

const DECISION: &str = r#"{"by":"ola","reason":"not today","since":1}"#;
