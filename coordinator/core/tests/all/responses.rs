//! A release is assessed by its share of bad answers.

use crate::common::{
    SAMPLE,
    drive::{Group, good},
    member,
    scenario::Scenario,
};
use lockkeeper_core::{
    observe::Responses,
    plan::{Action, ActionKind},
    rollout::{
        OutcomeResult,
        responses::{ErrorRate, before_key, cursor_key, error_rate, queries},
    },
    time::{LogTime, Millis},
    view::service::errands,
};

const fn of(errors: u64, total: u64) -> Responses {
    Responses { total, errors, refused: 0, denied: None, waiting: 0 }
}

#[test]
fn only_a_clear_rise_counts_and_little_traffic_is_unknown() {
    for (before, after, wanted) in [
        (of(0, 1000), of(10, 20), ErrorRate::Risen),
        (of(20, 1000), of(60, 300), ErrorRate::Risen),
        (of(0, 0), of(12, 12), ErrorRate::Risen),
        (of(20, 1000), of(3000, 100_000), ErrorRate::Steady),
        (of(300, 1000), of(40, 100), ErrorRate::Steady),
        (of(0, 1000), of(4, 4), ErrorRate::Unknown),
        (of(0, 1000), of(0, 0), ErrorRate::Unknown),
        (of(0, 5), of(30, 100), ErrorRate::Unknown),
    ] {
        assert_eq!(error_rate(before, after, Millis(0)), wanted, "{before}, then {after}");
    }
}

#[test]
fn refusals_and_silence_fail_a_release_only_when_nothing_harmless_explains_them() {
    use ErrorRate::{Doubtful, Risen, Steady, Unknown};
    let counted = |refused| Responses { refused, ..of(0, 200) };
    let logged = |statuses: &[(u16, usize)]| {
        let lines = statuses.iter().map(|(status, count)| format!("- \"GET /\" {status} 5\n").repeat(*count));
        Responses::in_access_log(&lines.collect::<String>())
    };
    let waiting = |total| Responses { waiting: 30, ..of(0, total) };
    for (what, after, at_first, at_last) in [
        ("a crawler, or refused forms", counted(80), Doubtful, Doubtful),
        ("everybody is refused", counted(195), Doubtful, Risen),
        ("a crawler in the log", logged(&[(200, 20), (404, 180)]), Steady, Steady),
        ("expired logins in the log", logged(&[(200, 20), (302, 30), (401, 150)]), Steady, Steady),
        ("only missing pages", logged(&[(404, 200)]), Doubtful, Doubtful),
        ("refused forms in the log", logged(&[(200, 160), (403, 40)]), Doubtful, Risen),
        ("clients give up", logged(&[(200, 50), (499, 50)]), Risen, Risen),
        ("no answers", waiting(0), Unknown, Risen),
        ("long polls", waiting(3), Unknown, Unknown),
    ] {
        let found = [0, 90]
            .map(|seconds| error_rate(logged(&[(200, 990), (404, 10)]), after, Millis::from_secs(seconds)));
        assert_eq!(found, [at_first, at_last], "{what}");
    }
}

#[test]
fn a_steady_two_percent_never_looks_like_a_rise_and_failing_writes_always_do() {
    let mut seed = 1_u64;
    let mut chance = |percent: u64| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 33) % 100 < percent
    };
    for (percent, rises) in [(2, false), (25, true)] {
        for _ in 0..500 {
            let before = of((0..500).filter(|_| chance(2)).count() as u64, 500);
            let mut after = Responses::default();
            let risen = (0..500).any(|_| {
                after = of(after.errors + u64::from(chance(percent)), after.total + 1);
                error_rate(before, after, Millis(0)) == ErrorRate::Risen
            });
            assert_eq!(risen, rises, "{before}, then {after}");
        }
    }
}

#[test]
fn a_request_cannot_forge_its_status_in_an_access_log() {
    let log = "0 500 7 \"-\" \"cut off\"\n\
               ::1 - - [01/Jan/2027:00:00:00 +0000] \"GET /\\x22 500 HTTP/1.1\" 200 5 \"-\" \"a 500 b\"\n\
               ::1 - - [01/Jan/2027:00:00:01 +0000] \"POST / HTTP/1.1\" 502 5 \"-\" \"-\"\n{\"status\": 500}\n";
    assert_eq!(Responses::in_access_log(log), Responses { denied: Some(0), ..of(1, 2) });
}

/// A rollout whose first member has just been admitted.
fn admitted() -> Scenario {
    let mut group = Group::new(&format!(
        "{SAMPLE}\n[[notify]]\non = [\"halt\", \"done\"]\nwebhook = \"https://chat.example/hook\"\n"
    ));
    group.approve_and_start(&group.plan("26.5.0"));
    let mut scenario = Scenario { group };
    for _ in 0..3 {
        let drain = scenario.until(ActionKind::Drain);
        let mut result = good(&drain);
        if let (Action::Drain(at), OutcomeResult::Done { outputs, .. }) = (&drain.step.action, &mut result) {
            outputs.insert(before_key(at), serde_json::to_string(&of(2, 100)).unwrap());
            outputs.insert(cursor_key(at), "here".to_owned());
        }
        scenario.group.outcome(&drain.attempt, result);
    }
    let admission = scenario.until(ActionKind::Admit);
    scenario.group.finish(&admission);
    scenario
}

fn report(scenario: &mut Scenario, first: Responses) -> usize {
    let asked = queries(&scenario.group.state, &member("db1"), LogTime(scenario.group.clock));
    let counts = [first].into_iter().chain(std::iter::repeat(of(0, 1000)));
    scenario.group.responses = asked.into_keys().zip(counts).collect();
    scenario.group.responses.len()
}

#[test]
fn a_rise_halts_the_rollout_until_an_operator_resumes_it() {
    let mut scenario = admitted();
    assert_eq!(report(&mut scenario, of(2, 100)), 1);
    scenario.group.lead();
    assert!(!scenario.halted());
    report(&mut scenario, of(50, 100));
    scenario.group.lead();
    assert_eq!(scenario.rollout().halted().unwrap().code(), "errors-rose");
    assert_eq!(scenario.resume(), "applied");
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn after_completion_one_bad_member_raises_a_notice_while_the_upgrade_is_watched() {
    let mut scenario = admitted();
    assert_eq!(scenario.ends(), "completed");
    let mut told = |first, later| {
        scenario.group.clock += later;
        report(&mut scenario, first);
        let facts = scenario.group.facts();
        let due = errands(&scenario.group.state, &facts, LogTime(scenario.group.clock));
        due.iter().any(|errand| errand.notice.code == "errors-rose")
    };
    assert!(!told(of(2, 100), 0));
    assert!(told(of(50, 100), 0));
    assert!(!told(of(50, 100), 25 * 3_600_000));
}
