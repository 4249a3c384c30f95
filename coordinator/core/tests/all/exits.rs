//! When the exits of workers and timers count against a release.

use lockkeeper_core::observe::{Exit, ExitBaseline, ExitHistory, ExitVerdict, ExitWatch};

/// When the release was started, in seconds.
const START: u64 = 100_000;

/// `exits` are the seconds after [`START`], and whether it failed then.
fn history(is_job: bool, exits: &[(i64, bool)]) -> ExitHistory {
    let exit = |(at, failed): &(i64, bool)| Exit {
        at: START.strict_add_signed(*at) * 1000,
        failure: failed.then(|| "exit-code".to_owned()),
    };
    let restarts = if is_job { 0 } else { exits.len() };
    ExitHistory {
        name: "one".into(),
        is_job,
        restarts,
        exits: exits.iter().rev().map(exit).collect(),
        is_partial: false,
    }
}

fn failing(is_job: bool, times: &[i64]) -> ExitHistory {
    history(is_job, &Vec::from_iter(times.iter().map(|at| (*at, true))))
}

fn verdict(one: ExitHistory, watch: ExitWatch, now: u64) -> &'static str {
    let baseline = ExitBaseline { since: START * 1000, ..ExitBaseline::default() };
    match baseline.verdict(&[one], watch, (START + now) * 1000) {
        None => "sound",
        Some(ExitVerdict::Doubtful(_)) => "doubtful",
        Some(ExitVerdict::Failing(_)) => "failing",
    }
}

#[test]
fn a_rollout_waits_after_a_failure_and_fails_only_if_failures_go_on() {
    let during = |progress: u64| ExitWatch::Rollout { progress: (START + progress) * 1000 };
    for is_job in [false, true] {
        for (times, progress, now, wanted) in [
            (&[5, 11, 17][..], 0, 18, "failing"),
            (&[5, 11], 0, 12, "doubtful"),
            (&[5], 0, 30, "sound"),
            (&[-20, -10, 6], 0, 7, "doubtful"),
            // They ended when the last member had started.
            (&[5, 11, 17], 16, 18, "doubtful"),
            (&[5, 11, 17], 16, 40, "sound"),
        ] {
            assert_eq!(verdict(failing(is_job, times), during(progress), now), wanted, "{times:?} at {now}");
        }
        let on_purpose = history(is_job, &[(6, false), (12, false), (18, false), (24, false)]);
        assert_eq!(verdict(on_purpose, during(0), 25), "sound");
        let recovered = history(is_job, &[(6, true), (12, true), (18, true), (24, false)]);
        assert_eq!(verdict(recovered, during(0), 25), "sound");
    }
}

#[test]
fn afterwards_a_job_must_succeed_again_and_a_worker_must_stay_up() {
    for (is_job, times, now, wanted) in [
        (true, &[5][..], 60, "sound"),
        (true, &[5], 700, "failing"),
        (true, &[5, 15, 25], 30, "failing"),
        (false, &[5], 700, "sound"),
        (false, &[5, 15, 25], 30, "failing"),
        (false, &[5, 15, 25], 700, "sound"),
    ] {
        assert_eq!(verdict(failing(is_job, times), ExitWatch::Afterwards, now), wanted, "{times:?} at {now}");
    }
    let stopped_by_hand = ExitHistory { restarts: 0, ..failing(false, &[5, 15, 25]) };
    assert_eq!(verdict(stopped_by_hand, ExitWatch::Afterwards, 30), "sound");
}

#[test]
fn what_failed_before_is_excused_unless_a_rolled_back_release_caused_it() {
    let next = |earlier: &ExitBaseline, one| earlier.next(&[one], START * 1000);
    let is_excused = |earlier: &ExitBaseline, one| !next(earlier, one).failed_before.is_empty();
    let none = ExitBaseline::default();
    assert!(is_excused(&none, failing(true, &[-90_000])));
    assert!(is_excused(&none, history(true, &[(-40, true), (-30, true), (-20, true), (-10, false)])));
    assert!(!is_excused(&none, history(true, &[(-20, true), (-10, false)])));
    assert!(is_excused(&none, failing(false, &[-30, -20, -10])));
    assert!(!is_excused(&none, failing(false, &[-10])));

    let excused = next(&none, failing(true, &[-10]));
    assert_eq!(
        excused.verdict(&[failing(true, &[5, 15, 25])], ExitWatch::Afterwards, (START + 30) * 1000),
        None
    );
    assert!(is_excused(&excused, failing(true, &[-10])), "it has not run since");
    let rolled_back = ExitBaseline { since: (START - 5) * 1000, ..none };
    assert!(!is_excused(&rolled_back, failing(true, &[-30, -20, -10])));
}
