//! Trials in the log: what an agent tells of them, what is kept, and which one decides.

use crate::{
    common::{SAMPLE, cases, drive::Group, member, version},
    trial::{main, planned, tried},
};
use lockkeeper_core::{
    ids::{DatabaseName, LogIndex, RequestId},
    plan::trial::{FRESH, TRIALS_KEPT, Trial, TrialEnd, TrialHistory, TrialVerdict, TrialWay, Trials},
    rollout::{
        Command, Envelope, Rejection, Reply, apply_audited, limits::TEXT_MAX, stored, trust::FEATURE,
        untold_trials,
    },
    time::{LogTime, Millis},
};
use proptest::prelude::*;

use TrialVerdict::{Failed, Open, Succeeded};

fn history<'t>(trials: impl IntoIterator<Item = &'t Trial>) -> TrialHistory {
    let mut history = TrialHistory::default();
    trials.into_iter().for_each(|trial| history.add(&main(), trial));
    history
}

fn group() -> Group {
    Group::new(SAMPLE)
}

/// Lets the agent of n2 tell until it has nothing left, and answers how many entries that took.
fn tell(group: &mut Group, ended: &TrialHistory) -> usize {
    let untold = untold_trials(&group.state, &member("n2"), ended);
    let told = untold.len();
    untold.into_iter().for_each(|command| group.must(None, command));
    assert_eq!(untold_trials(&group.state, &member("n2"), ended), []);
    told
}

/// What `apply` would say.
fn against(trials: &TrialHistory, asked: bool) -> String {
    let (plan, _) = planned(Trials::new());
    lockkeeper_core::preflight::gate::trials(&plan, trials, plan.observed, asked)
        .iter()
        .map(|fault| fault.text.clone())
        .collect()
}

#[test]
fn a_verdict_stands_until_another_one_on_the_same_upgrade() {
    let (failed, succeeded) = (tried(Failed, Millis(9_000)), tried(Succeeded, Millis(9_000)));
    let broken_off = tried(Open, Millis(5_000));
    let way = TrialWay { to: version("26.6.0"), ..failed.way.clone() };
    let other = Trial { way, ..tried(Succeeded, Millis(4_000)) };
    let known = history([&failed, &broken_off, &other]);
    assert!(against(&known, false).contains("and failed"));
    assert_eq!(against(&history([&succeeded, &broken_off, &other]), true), "");
    let now = broken_off.end.as_ref().unwrap().at;
    assert_eq!(known.last(), [(main(), other)].into());
    assert_eq!(known.earlier(now), history([&failed]));
    assert!(known.earlier(LogTime(now.0 + FRESH.0)).is_empty());
    assert_eq!(against(&history([&failed, &tried(Succeeded, Millis(1_000))]), true), "");
}

#[test]
fn a_trial_under_way_is_not_hidden_by_one_that_another_host_gave_up() {
    let going = Trial { end: None, ..tried(Open, Millis(9_000)) };
    let given_up = Trial { on: member("n1"), ..tried(Open, Millis(1_000)) };
    let known = history([&going, &given_up]);
    assert!(against(&known, false).contains("running on n2"));
    assert_eq!(known.last(), [(main(), going.clone())].into());
    // A host may answer what it knew a moment before the log had the end.
    let ended = tried(Succeeded, Millis(9_000));
    assert_eq!(history([&ended, &going]), history([&ended]));
    assert_eq!(history([&going, &ended]), history([&ended]));
}

#[test]
fn an_agent_tells_each_trial_of_its_host_once_and_the_verdict_outlives_the_host() {
    let mut group = group();
    let going = Trial { end: None, ..tried(Open, Millis(0)) };
    let foreign = Trial { on: member("n1"), ..tried(Succeeded, Millis(500)) };
    let mut ended = history([&tried(Failed, Millis(9_000)), &tried(Open, Millis(1_000)), &going, &foreign]);
    ended.add(&DatabaseName::new("renamed").unwrap(), &tried(Failed, Millis(0)));
    assert_eq!(tell(&mut group, &ended), 2);
    let state = stored::decode_state(&stored::encode_state(&group.state)).unwrap();
    assert!(against(&state.trials, false).contains("on n2 and failed: so it was"));
}

#[test]
fn nothing_is_told_while_an_agent_could_not_read_it() {
    let mut group = Group::at_level(5, SAMPLE, "");
    let ended = history([&tried(Failed, Millis(0))]);
    assert_eq!(tell(&mut group, &ended), 0);
    group.update_agents(FEATURE);
    assert_eq!(tell(&mut group, &ended), 1);
}

#[test]
fn what_a_tool_said_is_cut_for_the_log_and_stays_out_of_the_audit() {
    let mut group = group();
    let trial = Trial { by: "ola".into(), ..tried(Failed, Millis(0)) };
    let end = trial.end.clone().map(|end| TrialEnd { told: "€".repeat(TEXT_MAX), ..end });
    let long = Trial { end, ..trial.clone() };
    let ended = |trial: &Trial| Command::TrialEnded { database: main(), trial: Box::new(trial.clone()) };
    for refused in [&long, &Trial { end: None, ..trial.clone() }] {
        assert!(matches!(group.commit(None, ended(refused)), Reply::Rejected(Rejection::Limit(_))));
    }
    let unknown = ended(&Trial { on: member("n9"), ..trial });
    assert_eq!(group.commit(None, unknown), Reply::Rejected(Rejection::UnknownMember(member("n9"))));
    assert!(group.state.trials.is_empty());

    let command = untold_trials(&group.state, &member("n2"), &history([&long])).remove(0);
    let index = LogIndex(group.state.applied.0 + 1);
    let entry = apply_audited(&mut group.state, index, &envelope(command)).1.unwrap();
    let said = [entry.what, entry.about, entry.why, entry.answer];
    assert_eq!(said, ["trial-ended", "main 20.6.1 -> 26.5.0 on n2 for ola: failed", "", "applied"]);
    assert_eq!(group.state.trials.last()[&main()].end.as_ref().unwrap().told, "€".repeat(TEXT_MAX / 3));
}

fn envelope(command: Command) -> Envelope {
    Envelope { id: RequestId("id".into()), time: LogTime(7), actor: None, trace: String::new(), command }
}

#[test]
fn the_bytes_of_a_trial_in_the_log_stand_still() {
    let json = br#"{"way":{"from":"1.0","to":"2.0","profile":"p"},"on":"n2","by":"ola","began":1,"part":"backup","took":{"backup":2},"bytes":3,"end":{"at":4,"verdict":"failed","told":"t"}}"#;
    let envelope =
        envelope(Command::TrialEnded { database: main(), trial: serde_json::from_slice(json).unwrap() });
    let length = [u8::try_from(json.len()).unwrap(), 1];
    let bytes = [&b"\x01\x02id\x07\x00\x00\x22\x04main"[..], &length, json].concat();
    assert_eq!(stored::encode_envelope(&envelope).unwrap(), bytes);
    assert_eq!(stored::decode_envelope(&bytes).unwrap(), envelope);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(32), ..ProptestConfig::default() })]

    /// Hosts that were away tell late, and one that is too old to be kept must not be told for ever.
    #[test]
    fn the_newest_of_each_sort_are_kept_in_whatever_order_they_are_told(
        order in Just((0..30_u64).collect::<Vec<_>>()).prop_shuffle(),
    ) {
        let trials: Vec<Trial> = {
            let one = tried(Open, Millis(0));
            let end = |verdict| one.end.clone().map(|end| TrialEnd { verdict, ..end });
            (0..30).map(|nth| Trial { began: LogTime(nth), end: end(if nth < 10 { Failed } else { Open }), ..one.clone() }).collect()
        };
        let mut group = group();
        for nth in order.iter().chain(&order) {
            tell(&mut group, &history([&trials[usize::try_from(*nth).unwrap()]]));
        }
        let kept: Vec<&Trial> = group.state.trials.iter().map(|(_, trial)| trial).collect();
        let wanted: Vec<&Trial> = trials[10 - TRIALS_KEPT..10].iter().chain(&trials[30 - TRIALS_KEPT..]).collect();
        prop_assert_eq!(kept, wanted);
    }
}
