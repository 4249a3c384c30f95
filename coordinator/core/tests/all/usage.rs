//! Evidence that users can work, after an upgrade and after a rollback.

use crate::{
    common::{
        UNATTENDED_SAMPLE,
        drive::Group,
        member,
        scenario::{Scenario, main},
    },
    recovery::{admit, count, fail, finish, notices, scenario, seen, settles, with},
};
use lockkeeper_core::{
    observe::{PagesQuery, Responses, UsageQuery, WriteActivity},
    plan::{
        Action, ActionKind, StepValue,
        trial::{PageDetail, PageStatus, TrialVerdict},
    },
    rollout::{
        Command,
        evidence::{SURVEY_FRONT, front_key, pages_key},
        jobs::JOBS_SEEN,
        responses::{ErrorRate, analyse, error_rate, writes_have_stopped},
        usage,
    },
    time::{LogTime, Millis},
    view::service::{Users, errands},
};

fn asked(scenario: &Scenario, name: &str) -> UsageQuery {
    usage::query(&scenario.group.state, &member(name), LogTime(scenario.group.clock))
}

fn told(scenario: &mut Scenario, code: &str, users: Users) -> bool {
    notices(scenario).contains(&(code.to_owned(), users))
}

/// Goes on until the old release has users again, after the new one has failed them.
fn roll_back(scenario: &mut Scenario) {
    admit(scenario, 1);
    count(scenario, &[seen(30, 30)]);
    finish(scenario, ActionKind::ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
    scenario.group.work(|_| false);
    assert_eq!(scenario.rollout().status().word(), "restoring");
}

/// Every member's staging finds a page with a script.
fn with_pages() -> Scenario {
    let mut scenario = scenario();
    let old_detail = Some(PageDetail { assets: 1, loaded: 1, ..PageDetail::default() });
    let page = PageStatus { path: "/".into(), old: Some(200), old_detail, ..PageStatus::default() };
    for _ in 0..3 {
        finish(&mut scenario, ActionKind::StageRelease, |stage| {
            vec![(pages_key(&stage.attempt.member), serde_json::to_string(&[&page]).unwrap())]
        });
    }
    scenario
}

fn report_pages(scenario: &mut Scenario, name: &str, broken: bool) {
    let names = asked(scenario, name).pages.into_keys();
    scenario.group.usage.pages.extend(names.map(|name| (name, broken.then(|| "page /".to_owned()))));
}

#[test]
fn a_rollback_counts_the_answers_of_the_old_release_and_never_halts_for_them() {
    let mut scenario = scenario();
    roll_back(&mut scenario);
    count(&mut scenario, &[seen(20, 50); 3]);
    assert_eq!(settles(&mut scenario), "restored");
    assert!(told(&mut scenario, "automatic-rollback", Users::Failing));
    assert!(told(&mut scenario, "errors-rose", Users::Failing));
    count(&mut scenario, &[seen(20, 5000); 3]);
    assert_eq!(notices(&mut scenario), [("automatic-rollback".to_owned(), Users::Served)]);
}

#[test]
fn a_rollback_is_watched_afterwards_under_notices_of_its_own() {
    let ids = |scenario: &mut Scenario| {
        count(scenario, &[seen(20, 50); 3]);
        let due =
            errands(&scenario.group.state.clone(), &scenario.group.facts(), LogTime(scenario.group.clock));
        Vec::from_iter(
            due.into_iter().filter(|due| due.notice.code == "errors-rose").map(|due| due.notice.id),
        )
    };
    let (mut upgraded, mut restored) = (scenario(), scenario());
    admit(&mut upgraded, 3);
    roll_back(&mut restored);
    assert_eq!([settles(&mut upgraded), settles(&mut restored)], ["completed", "restored"]);
    assert!(!told(&mut restored, "errors-rose", Users::Failing), "those were the new release's");
    let [upgraded_ids, restored_ids] = [&mut upgraded, &mut restored].map(ids);
    assert!(restored_ids.len() == 1 && restored_ids != upgraded_ids, "{restored_ids:?}");
    restored.group.clock += 25 * 3_600_000;
    assert_eq!(ids(&mut restored), [""; 0]);
}

#[test]
fn a_rollback_admits_first_and_then_waits_for_the_pages() {
    let mut scenario = with_pages();
    roll_back(&mut scenario);
    report_pages(&mut scenario, "n1", false);
    report_pages(&mut scenario, "n2", true);
    assert_eq!((settles(&mut scenario), scenario.rollout().changes_to_revert().count()), ("restoring", 0));
    report_pages(&mut scenario, "n3", false);
    assert_eq!(settles(&mut scenario), "restored");
    assert!(told(&mut scenario, "errors-rose", Users::Failing));

    let open =
        ["n1", "n2"].map(|name| scenario.group.usage.clone().settle(asked(&scenario, name)).pages.len());
    assert_eq!(open, [0, 1], "only a broken page is asked for again");
    report_pages(&mut scenario, "n2", false);
    assert!(told(&mut scenario, "automatic-rollback", Users::Served));
}

#[test]
fn pages_that_nobody_reports_hold_a_rollback_only_for_a_while() {
    let mut scenario = with_pages();
    roll_back(&mut scenario);
    scenario.group.clock += 45_000;
    assert_eq!(settles(&mut scenario), "restored");
}

#[test]
fn an_upgrade_whose_scripts_the_balancer_lacks_goes_back() {
    for (broken, end) in [(false, "completed"), (true, "restored")] {
        let mut scenario = with_pages();
        let front = PagesQuery { probes: Vec::new(), pages: Vec::new(), only_assets: true };
        let drains = [(); 3].map(|()| {
            finish(&mut scenario, ActionKind::Drain, |drain| {
                let Action::Drain(at) = &drain.step.action else { unreachable!() };
                vec![(front_key(&at.balancer), serde_json::to_string(&front).unwrap())]
            })
        });
        assert_eq!(
            Vec::from_iter(drains.iter().filter_map(|drain| drain.inputs.get(SURVEY_FRONT))),
            ["[\"/\"]"]
        );
        assert!(asked(&scenario, "db1").is_empty(), "requests would be held");
        finish(&mut scenario, ActionKind::Unlock, |_| vec![with(StepValue::OpenedMark, "first")]);
        assert_eq!(settles(&mut scenario), "running");
        report_pages(&mut scenario, "db1", broken);
        if broken {
            finish(&mut scenario, ActionKind::ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
            scenario.group.work(|_| false);
            scenario.group.clock += 45_000;
        }
        assert_eq!(settles(&mut scenario), end);
    }
}

/// With the trial's host.
fn after_a_trial() -> (Scenario, String) {
    let text = UNATTENDED_SAMPLE.replace("[policy]", "[policy]\non_failure = \"rollback\"");
    let mut group = Group::new(&text);
    let trial = crate::trial::tried(TrialVerdict::Succeeded, Millis(1));
    let host = trial.on.to_string();
    group.must(None, Command::TrialEnded { database: main(), trial: Box::new(trial) });
    group.approve_and_start(&group.plan("26.5.0"));
    (Scenario { group }, host)
}

#[test]
fn writes_that_may_have_ended_with_an_awaited_job_are_not_missed() {
    for seen in [false, true] {
        let (mut scenario, host) = after_a_trial();
        finish(&mut scenario, ActionKind::StageRelease, |_| {
            Vec::from_iter(seen.then(|| (JOBS_SEEN.to_owned(), "true".to_owned())))
        });
        admit(&mut scenario, 3);
        scenario.group.work(|_| false);
        assert_eq!(asked(&scenario, &host).writes.is_empty(), seen);
    }
}

#[test]
fn after_a_rollback_silence_is_a_failure_only_with_refusals() {
    for (refused, is_failure) in [(0, false), (150, true)] {
        let (mut scenario, host) = after_a_trial();
        roll_back(&mut scenario);
        count(&mut scenario, &[Responses { refused, ..seen(0, 400) }; 3]);
        let activity = WriteActivity { measured: Millis(20_000), busy: 15, silent: Some(Millis(40_000)) };
        scenario.group.usage.writes =
            asked(&scenario, &host).writes.into_keys().map(|name| (name, activity)).collect();
        scenario.group.clock += 40_000;
        assert_eq!(settles(&mut scenario), "restored");
        let Group { state, responses, usage, clock, .. } = &scenario.group;
        let found = analyse(&state.history[0], responses, usage, LogTime(*clock)).unwrap();
        assert_eq!(found.error_rate == ErrorRate::Risen, is_failure, "{found:?}");
    }
}

#[test]
fn an_upgrade_waits_for_a_first_write_unless_the_site_is_quiet() {
    for (answers, writes, end) in
        [(200, false, "restored"), (200, true, "completed"), (2, false, "completed")]
    {
        let (mut scenario, host) = after_a_trial();
        admit(&mut scenario, 3);
        scenario.group.work(|_| false);
        let report = |scenario: &mut Scenario, silent| {
            let activity = WriteActivity { measured: Millis(20_000), busy: 15, silent };
            let names = asked(scenario, &host).writes.into_keys();
            scenario.group.usage.writes = names.map(|name| (name, activity)).collect();
        };
        count(&mut scenario, &[seen(0, answers); 3]);
        report(&mut scenario, Some(Millis(20_000)));
        scenario.group.clock += 20_000;
        assert_eq!(settles(&mut scenario), if answers == 2 { "completed" } else { "running" });
        report(&mut scenario, (!writes).then_some(Millis(40_000)));
        if end == "restored" {
            finish(&mut scenario, ActionKind::ProveNoWriters, |_| vec![with(StepValue::Loss, "0")]);
        }
        assert_eq!(settles(&mut scenario), end, "{answers} {writes}");
    }
}

#[test]
fn a_member_is_out_of_service_only_once_it_is_stopped() {
    let mut scenario = scenario();
    admit(&mut scenario, 1);
    let failed = fail(&mut scenario, ActionKind::Prove).attempt.member;
    let stop = scenario.until(ActionKind::StopService);
    assert_eq!(Vec::from_iter(scenario.rollout().set_aside()), [&failed]);
    assert!(!scenario.rollout().is_taken_out(&failed));
    scenario.group.finish(&stop);
    assert!(scenario.rollout().is_taken_out(&failed));
}

/// The spells of `tests/scenarios/real/uneven.py`: weight, shortest and longest seconds, and requests and the crawler's share in
/// thousandths.
const SPELLS: [(u64, u64, u64, u64, u64); 4] =
    [(3, 2, 10, 300, 0), (4, 2, 8, 5_000, 30), (2, 1, 3, 40_000, 30), (1, 1, 5, 15_000, 700)];

struct Traffic(u64);

impl Traffic {
    fn below(&mut self, limit: u64) -> u64 {
        self.0 = self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) % limit
    }

    /// For each of 130 seconds, its responses and whether one was a write. So many thousandths of the good ones are.
    fn seconds(&mut self, writes: u64) -> Vec<(Responses, bool)> {
        let weighted = Vec::from_iter(SPELLS.iter().flat_map(|spell| (0..spell.0).map(move |_| *spell)));
        let mut seconds = Vec::new();
        while seconds.len() < 130 {
            let (_, shortest, longest, rate, crawled) = weighted[usize::try_from(self.below(10)).unwrap()];
            for _ in 0..shortest + self.below(longest - shortest + 1) {
                let (mut second, mut wrote) = (Responses::default(), false);
                for _ in 0..50 {
                    if self.below(50_000) < rate {
                        second.total += 1;
                        if self.below(100) < 2 {
                            second.errors += 1;
                        } else if self.below(1000) < crawled {
                            second.refused += 1;
                        } else {
                            wrote |= self.below(1000) < writes;
                        }
                    }
                }
                seconds.push((second, wrote));
            }
        }
        seconds
    }

    /// Whether an upgrade counts as failed in any of its first 70 seconds, if `release` makes that of each second's requests. The
    /// start is slow: the requests of 15 s are held, and their writes are not seen.
    fn fails(&mut self, writes: u64, release: fn((Responses, bool)) -> (Responses, bool)) -> bool {
        let (seconds, trial) = (self.seconds(writes), usize::try_from(10 + self.below(30)).unwrap());
        let (earlier, later) = seconds.split_at(trial);
        let before = earlier.iter().map(|second| second.0).sum();
        let busy = u32::try_from(earlier.iter().filter(|second| second.1).count()).unwrap();
        let (mut after, mut wrote) = (later[..15].iter().map(|held| release(*held).0).sum(), false);
        (1..=70).zip(&later[15..]).any(|(nth, second)| {
            let ((added, writes), since) = (release(*second), Millis::from_secs(nth));
            (after, wrote) = ([after, added].into_iter().sum(), wrote || writes);
            let measured = Millis::from_secs(trial as u64);
            let activity = WriteActivity { measured, busy, silent: (!wrote).then_some(since) };
            error_rate(before, after, since) == ErrorRate::Risen
                || writes_have_stopped(before, after, since, activity)
        })
    }
}

#[test]
fn good_upgrades_under_uneven_traffic_pass_however_few_writes_there_are() {
    let mut traffic = Traffic(1);
    let alarms =
        [0, 5, 20, 50, 500].map(|writes| (0..400).filter(|_| traffic.fails(writes, |same| same)).count());
    assert_eq!(alarms, [0; 5]);
}

#[test]
fn under_the_same_traffic_stopped_writes_are_mostly_found() {
    let mut traffic = Traffic(2);
    let silent = (0..200).filter(|_| traffic.fails(500, |(second, _)| (second, false))).count();
    let refusing = |(second, _): (Responses, bool)| {
        (Responses { refused: second.refused + second.good() * 2 / 3, ..second }, false)
    };
    let refused = (0..200).filter(|_| traffic.fails(500, refusing)).count();
    // The rest had a trial in a quiet spell, or little traffic afterwards.
    assert!(silent >= 160 && refused >= 160, "{silent}, {refused}");
}
