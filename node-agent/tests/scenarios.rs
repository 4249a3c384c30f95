//! Single stories of the executor: stale rights, late starts, deadlines, local policy, a disk that fails.

#![allow(clippy::unwrap_used, reason = "a test may fail")]

// Not part of `support`, because the other program that has it would call this unused.
#[path = "support/logged.rs"]
mod logged;
mod support;

use lockkeeper_agent::host::BUSY;
use lockkeeper_core::{
    ids::{DatabaseName, StepId},
    plan::{Action, ActionKind, action::CopyFiles},
    rollout::{Command, Status, StepPhase},
};
use support::{
    group::{Behaviour, Log},
    host::World,
    life::{End, Outside, Plot, live},
    plan::Role,
};

fn fresh() -> Outside {
    Outside { log: Log::begun(Role::Upgrader), ..Outside::default() }
}

fn effects(outside: &Outside) -> u32 {
    outside.world.effects.values().sum::<u32>() + outside.world.begun.values().sum::<u32>()
}

/// The agent has worked for one group; then a copy of it from before its latest entries is put in its place.
pub fn a_twin_with_lower_tokens() -> (Outside, Outside) {
    let mut padded = fresh();
    let node = padded.log.state.nodes[&support::group::me()].clone();
    for _ in 0..500 {
        padded.log.commit(Command::Announce {
            member: support::group::me(),
            agent_version: node.agent_version.clone(),
            feature: node.feature,
            actions: node.actions.clone(),
        });
    }
    let (after, end, _) = live(&padded, &Plot::default());
    assert_eq!(end, End::Finished);
    let twin = Outside { log: Log::begun(Role::Upgrader), world: World::default(), ..after.clone() };
    let (twin, _, _) = live(&twin, &Plot::default());
    (after, twin)
}

/// What this agent hears is old: meanwhile the rollout was aborted.
pub fn a_view_that_was_overtaken() -> Outside {
    let mut outside = fresh();
    outside.log.drive(&World::default());
    let group = Behaviour { frozen: true, idle: true, ..Behaviour::default() };
    let stale = outside.clone();
    outside.log.commit(Command::Abort { reason: "changed our minds".into() });
    let (after, _, _) = support::life::live_behind(&outside, &stale.log, &Plot { group, ..Plot::default() });
    after
}

#[test]
fn a_lower_token_moves_nothing() {
    let (after, twin) = a_twin_with_lower_tokens();
    assert!(effects(&after) > 5, "the first group did work");
    assert_eq!(effects(&twin), 0, "{:?}", twin.world.effects);
    assert!(twin.log.failures.iter().all(|code| code == "LK6107"), "{:?}", twin.log.failures);
    assert!(!twin.log.failures.is_empty(), "the refusal is told, not swallowed");
}

#[test]
fn a_mark_that_is_not_known_yet_is_asked_for() {
    // A colleague was ahead of this agent's view: what the group says after the refusal knows its mark.
    let mut outside = fresh();
    outside.world.twins = (1, 1);
    let (after, end, _) = live(&outside, &Plot::default());
    assert_eq!((end, after.world.twins), (End::Finished, (0, 0)));
    assert!(after.log.failures.is_empty(), "{:?}", after.log.failures);
    assert!(after.world.doubles.is_empty(), "{:?}", after.world.doubles);
}

#[test]
fn a_mark_that_the_group_does_not_know_either_is_a_twins() {
    for twins in [(2, 0), (0, 2)] {
        let mut outside = fresh();
        outside.world.twins = twins;
        let (after, _, _) = live(&outside, &Plot::default());
        assert_eq!(after.log.failures.first().map(String::as_str), Some("LK5239"), "{twins:?}");
        assert!(after.world.doubles.is_empty(), "{:?}", after.world.doubles);
    }
}

#[test]
fn an_overtaken_view_starts_nothing() {
    let after = a_view_that_was_overtaken();
    assert_eq!(effects(&after), 0, "{:?}", after.world.effects);
}

#[test]
fn a_start_long_after_the_question_asks_again() {
    // Every answer comes later than a start may: the effect waits for the first quick one.
    let group = Behaviour { slow_reads: vec![2_500; 4], ..Behaviour::default() };
    let (after, end, _) = live(&fresh(), &Plot { group, ..Plot::default() });
    assert_eq!(end, End::Finished);
    assert!(after.world.times.first().is_some_and(|first| *first >= 4 * 2_500), "{:?}", after.world.times);
}

#[test]
fn a_blocked_attempt_is_told_once_and_taken_back() {
    let (after, end, _) = live(&fresh(), &Plot::default());
    assert_eq!(end, End::Finished);
    let events = &after.log.state.history.back().unwrap().events;
    let told = |what: &str| {
        events.iter().filter(|e| e.step == Some(StepId(1)) && e.kind.sentence().starts_with(what)).count()
    };
    assert_eq!((told("blocked: LK5301"), told("no longer blocked")), (1, 1), "{events:#?}");
}

#[test]
fn an_upgrade_that_finds_others_at_work_is_told_and_tried_again() {
    let mut outside = fresh();
    outside.world.busy.insert(ActionKind::UpgradeDatabase, 2);
    let (after, end, _) = live(&outside, &Plot::default());
    let busy = after.world.busy[&ActionKind::UpgradeDatabase];
    assert_eq!((end, busy, after.world.upgraded), (End::Finished, 0, 1));
    assert!(after.log.failures.is_empty(), "{:?}", after.log.failures);
    assert!(after.world.doubles.is_empty(), "{:?}", after.world.doubles);
    let events = &after.log.state.history.back().unwrap().events;
    let told = events
        .iter()
        .filter(|e| e.kind.sentence().starts_with("blocked: LK5011: another installation"))
        .count();
    assert_eq!(told, 2, "{events:#?}");
}

/// Whether the group knows of an effect that found others at work and will be tried again.
fn waits_for_others(outside: &Outside) -> bool {
    let Some(rollout) = &outside.log.state.rollout else { return false };
    rollout.steps.values().any(|record| match &record.phase {
        StepPhase::Assigned { blocked: Some(report), .. } => report.code == BUSY,
        _ => false,
    })
}

#[test]
fn an_upgrade_that_waits_for_others_outlives_its_agent() {
    let mut outside = fresh();
    outside.world.busy.insert(ActionKind::UpgradeDatabase, 1);
    let (_, _, points) = live(&outside, &Plot::default());
    let deaths = (1..=points).map(|at| live(&outside, &Plot { at, ..Plot::default() }).0);
    let waiting: Vec<_> =
        deaths.skip_while(|dead| !waits_for_others(dead)).take_while(waits_for_others).collect();
    assert!(waiting.len() > 1, "it dies after it has told, and when it looks again");
    for heir in waiting.iter().flat_map(|dead| [dead.process_killed(), dead.power_lost(0)]) {
        let (after, end, _) = live(&heir, &Plot::default());
        assert_eq!((end, after.world.upgraded), (End::Finished, 1));
        assert!(after.log.failures.is_empty(), "{:?}", after.log.failures);
        assert!(after.world.doubles.is_empty(), "{:?}", after.world.doubles);
    }
}

#[test]
fn an_abort_goes_on_by_itself_from_an_effect_that_waits_for_others() {
    let mut outside = fresh();
    outside.world.busy.insert(ActionKind::StopService, 1);
    let group = Behaviour { aborts: true, ..Behaviour::default() };
    let (after, end, _) = live(&outside, &Plot { group, ..Plot::default() });
    assert_eq!(end, End::Finished);
    assert!(after.log.failures.is_empty(), "{:?}", after.log.failures);
    let rollout = after.log.state.history.back().unwrap();
    assert!(matches!(rollout.status(), Status::Aborted { .. }), "{:?}", rollout.status());
    assert!(
        rollout.events.iter().all(|event| !event.kind.sentence().starts_with("HALT")),
        "{:#?}",
        rollout.events
    );
}

#[test]
fn an_abort_does_not_wait_for_files_that_are_copied_ahead() {
    let log = Log::begun_with(Role::Upgrader, |plan| {
        let (database, text) = (DatabaseName::new("main").unwrap(), String::new);
        let copy = CopyFiles { database, set: text(), from: text(), to: text(), ahead: true };
        plan.steps[0].action = Action::CopyFiles(copy);
    });
    let (after, end, _) = live(&Outside { log, ..Outside::default() }, &Plot::default());
    assert!(end == End::Finished && after.world.copies, "{end:?}");
    assert!(after.log.failures.is_empty(), "{:?}", after.log.failures);
    let rollout = after.log.state.history.back().unwrap();
    assert!(matches!(rollout.status(), Status::Aborted { .. }), "{:?}", rollout.status());
}

#[test]
fn a_proof_that_does_not_hold_for_long_is_told_once_and_nothing_is_in_the_way() {
    let mut outside = fresh();
    outside.world.starts_until = 10 * 60_000;
    let (after, end, _) = live(&outside, &Plot::default());
    assert_eq!(end, End::Finished);
    let events = &after.log.state.history.back().unwrap().events;
    let told = |what: &str| events.iter().filter(|e| e.kind.sentence().starts_with(what)).count();
    assert_eq!(told("not proven yet: it still starts"), 1, "{events:#?}");
    assert_eq!(told("no longer blocked"), 1, "only the one that was blocked: {events:#?}");
}

#[test]
fn past_its_soft_deadline_an_attempt_is_told_once_and_goes_on() {
    let mut outside = fresh();
    outside.world.hangs = true;
    // Of the sample's upgrade people are told after half an hour; this life lasts a whole one.
    let ((after, _, _), logged) = logged::codes(|| live(&outside, &Plot::default()));
    assert_eq!(logged.iter().filter(|code| *code == "LK6111").count(), 1, "{logged:?}");
    assert!(after.log.failures.is_empty(), "{:?}", after.log.failures);
    assert!(after.world.unit.is_some(), "the upgrade was ended");
}

#[test]
fn past_its_hard_deadline_a_unit_is_ended_and_the_attempt_failed() {
    let mut outside = fresh();
    outside.world.hangs = true;
    // The sample's upgrade may take a day.
    let (after, _, _) = live(&outside, &Plot { hours: 30, ..Plot::default() });
    assert_eq!(after.log.failures.first().map(String::as_str), Some("LK6102"));
    assert!(after.world.doubles.is_empty(), "{:?}", after.world.doubles);
    assert_eq!(after.log.retries, 1, "a new grant was made after the first attempt was over");
}

/// The sample's release may take an hour to be staged.
#[test]
fn the_time_in_which_a_person_is_waited_for_does_not_count() {
    let (mut outside, late) = (fresh(), 3 * 3_600_000);
    outside.world.person_comes = late;
    let (after, end, _) = live(&outside, &Plot { hours: 4, ..Plot::default() });
    assert_eq!(end, End::Finished);
    assert!(after.log.failures.is_empty(), "{:?}", after.log.failures);
    assert!(after.world.times.first().is_some_and(|first| *first >= late), "{:?}", after.world.times);
}

#[test]
fn what_the_local_policy_forbids_is_refused_with_a_code() {
    let mut plot = Plot::default();
    plot.allowed.remove(&ActionKind::StageRelease);
    // The group believes the earlier announcement for a moment; the agent does not.
    let (after, _, _) = live(&fresh(), &plot);
    assert!(after.log.failures.iter().all(|code| code == "LK6108"), "{:?}", after.log.failures);
    assert!(!after.log.failures.is_empty());
    assert!(!after.world.effects.keys().any(|(step, _)| *step == StepId(1)));
}

#[test]
fn without_its_memory_the_agent_stops() {
    let (clean, _, _) = live(&fresh(), &Plot::default());
    for syncs in 0..40 {
        let (after, end, _) = live(&fresh(), &Plot { syncs: Some(syncs), ..Plot::default() });
        let End::Stopped(Err(error)) = end else { panic!("after {syncs} syncs: {end:?}") };
        assert!(error.contains("Journal("), "{error}");
        // And the next life, on a disk that is sound again, finishes the work without doing anything twice.
        let (healed, end, _) = live(&after.process_killed(), &Plot::default());
        assert_eq!(end, End::Finished, "after {syncs} syncs");
        assert_eq!(healed.world.upgraded, clean.world.upgraded);
        assert!(healed.world.doubles.is_empty(), "after {syncs} syncs: {:?}", healed.world.doubles);
    }
}

#[test]
fn a_halt_gives_back_what_has_not_started() {
    let mut outside = fresh();
    outside.log.drive(&World::default());
    let rollout = outside.log.state.rollout.as_ref().unwrap().id;
    let cause =
        lockkeeper_core::rollout::command::HaltCause::StepFailed { step: StepId(2), code: "LK5301".into() };
    outside.log.commit(Command::Halt { rollout, cause });
    let group = Behaviour { idle: true, ..Behaviour::default() };
    let (after, _, _) = live(&outside, &Plot { group, ..Plot::default() });
    let rollout = after.log.state.rollout.as_ref().unwrap();
    assert!(matches!(rollout.status(), Status::Halted { .. }));
    assert_eq!(rollout.record(StepId(1)).unwrap().phase, StepPhase::Pending, "given back");
    assert_eq!(effects(&after), 0);
}

/// The bugs that the stories above are there for, planted.
#[cfg(feature = "plant")]
mod planted {
    use super::*;
    use lockkeeper_agent::plant::{Plant, plant};

    fn with<T>(bug: Plant, story: impl FnOnce() -> T) -> T {
        plant(Some(bug));
        let result = story();
        plant(None);
        result
    }

    #[test]
    fn without_the_fence_a_twin_works() {
        let (_, twin) = with(Plant::SkipFence, a_twin_with_lower_tokens);
        assert!(effects(&twin) > 0);
    }

    #[test]
    fn without_the_question_an_overtaken_view_starts_something() {
        assert!(effects(&with(Plant::SkipConfirm, a_view_that_was_overtaken)) > 0);
    }

    #[test]
    fn silence_taken_for_proof_leaves_no_evidence() {
        let (after, _, _) = with(Plant::BelieveSilence, || live(&fresh(), &Plot::default()));
        let state = &after.log.state;
        let rollout = state.rollout.as_ref().or_else(|| state.history.back().map(AsRef::as_ref)).unwrap();
        let unproven =
            |phase: &StepPhase| matches!(phase, StepPhase::Done { evidence, .. } if evidence.is_empty());
        assert!(rollout.steps.values().any(|record| unproven(&record.phase)));
    }

    #[test]
    fn a_start_that_is_forgotten_or_repeated_is_a_double_effect() {
        for bug in [Plant::SkipStart, Plant::RepeatUpgrade] {
            let doubles = with(bug, || {
                let (_, _, points) = live(&fresh(), &Plot::default());
                (1..=points)
                    .filter(|at| {
                        let (dead, _, _) = live(&fresh(), &Plot { at: *at, ..Plot::default() });
                        !live(&dead.power_lost(0), &Plot::default()).0.world.doubles.is_empty()
                    })
                    .count()
            });
            assert!(doubles > 0, "{bug:?}");
        }
    }
}

#[test]
fn saved_files_that_cannot_be_removed_are_tried_again_every_hour_until_they_are_gone() {
    let (mut after, end, _) = live(&fresh(), &Plot::default());
    assert_eq!(end, End::Finished);
    let upgrade = after.log.state.history.back().unwrap().id;
    after.world.failing_removals = 2;
    let removals_within = |outside: &Outside, hours: u64| {
        let plot = Plot { hours: hours + 1, idle_seconds: hours * 3600 + 60, ..Plot::default() };
        live(outside, &plot).0.world.removals
    };
    assert_eq!(removals_within(&after, 1), []);

    let config = std::sync::Arc::make_mut(after.log.state.config.as_mut().unwrap());
    config.spec.policy.keep_upgrades = Some(1);
    assert_eq!(removals_within(&after, 0), [upgrade]);
    assert_eq!(removals_within(&after, 1), [upgrade; 2]);
    assert_eq!(removals_within(&after, 5), [upgrade; 3]);
}
