//! Evidence of failure outweighs an earlier success, and the advised retry repeats what it has to.

use crate::common::{
    SAMPLE, cluster,
    drive::{BEFORE, Group, bad, done, person},
    member, observed, plan,
    scenario::Scenario,
};
use lockkeeper_core::{
    identity::Role,
    observe::{Health, HealthState},
    plan::{Action, ActionKind, Strategy},
    rollout::{
        Command, OutcomeResult, Owner, StepPhase,
        health::{OBSERVED_FEATURE, SETTLES_LATER, round, settling},
        trust::FEATURE,
        why,
    },
    time::LogTime,
    view::service::errands,
};

fn started(file: &str, strategy: Strategy, to: &str) -> Group {
    let mut group = Group::new(file);
    group.health = Some([].into());
    group.approve_and_start(&group.plan_by(strategy, to));
    group.work(|_| false);
    group
}

/// Every agent that runs checks its application now, then the rollout goes as far as it can.
fn report(group: &mut Group, dead: &[&str]) {
    report_as(group, HealthState::Stopped, dead);
}

/// The same, with this result for these members. The others are healthy.
fn report_as(group: &mut Group, found: HealthState, members: &[&str]) {
    let reports = group.up.iter().filter_map(|name| {
        let state = if members.contains(&name.as_str()) { found } else { HealthState::Healthy };
        Some((name.clone(), Health { state, round: round(&group.state, name)?, ..Health::default() }))
    });
    group.health = Some(reports.collect());
    group.work(|_| false);
}

fn first_wait(group: &mut Group) -> (String, Owner) {
    let facts = group.facts();
    let first = why(&group.state, &facts).remove(0);
    (first.code, first.owner)
}

/// Retries the failed step; answers what is done until the rollout stands again.
fn retry(group: &mut Group) -> Vec<ActionKind> {
    let rollout = group.state.rollout.clone().unwrap();
    let (step, _) = rollout.steps.iter().rfind(|(_, r)| matches!(r.phase, StepPhase::Failed { .. })).unwrap();
    let from = group.log.len();
    group.must(Some(&person("ola", Role::Operator)), Command::Retry { step: *step });
    group.work(|_| false);
    done(group, &rollout.plan, from)
}

#[test]
fn it_does_not_complete_over_a_dead_member_and_retry_starts_that() {
    let mut group = started(SAMPLE, Strategy::Offline, "26.5.0");
    assert_eq!(first_wait(&mut group), ("recheck".into(), Owner::Rollout));
    report(&mut group, &["n2"]);
    assert_eq!(first_wait(&mut group), ("member-failed".into(), Owner::Person));
    assert_eq!(retry(&mut group), [ActionKind::StartService, ActionKind::Prove]);
    assert_eq!(first_wait(&mut group).0, "recheck", "the earlier reports count no more");
    report(&mut group, &[]);
    assert_eq!(group.state.history[0].status().word(), "completed");
}

/// All members are back on the old release, and nobody has reported since.
fn rolled_back(feature: u32) -> Scenario {
    let mut scenario = Scenario::of_builds(feature, |_| {});
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.outcome(&migration.attempt, bad(None));
    scenario.close();
    let rollback =
        Command::Rollback { rollout: scenario.rollout().id, reason: "bad".into(), accept_loss: false };
    scenario.group.must(Some(&person("ola", Role::Operator)), rollback);
    scenario.group.health = Some([].into());
    scenario.group.work(|_| false);
    scenario
}

#[test]
fn a_rollback_does_not_end_over_a_dead_member() {
    let mut scenario = rolled_back(FEATURE);
    let group = &mut scenario.group;
    assert_eq!(first_wait(group), ("recheck".into(), Owner::Rollout));
    report(group, &["n2"]);
    assert_eq!(first_wait(group), ("member-failed".into(), Owner::Person));
    assert_eq!(retry(group), [ActionKind::StartService, ActionKind::Prove]);
    group.up.remove(&member("n3"));
    group.clock += 60_000;
    report(group, &[]);
    assert_eq!(group.state.history[0].status().word(), "restored", "a silent agent does not hold it");
    assert!(
        rolled_back(OBSERVED_FEATURE).group.state.rollout.is_none(),
        "beside agents of 0.3.0 it ends as it did"
    );
}

#[test]
fn only_the_member_that_ends_the_outage_settles_in_service() {
    let forecast = |file: &str| {
        let spec = cluster(file);
        plan(&spec, &observed(&spec, "20.6.1", BEFORE), "26.5.0").unwrap().1.forecast.outage.0
    };
    let file = SAMPLE.replace("[policy]\n", "[policy]\nsettle_in_service = false\n");
    assert_eq!(forecast(&file) - forecast(SAMPLE), 5000);
    for (file, first) in [(SAMPLE, true), (&file, false)] {
        let mut group = Group::new(file);
        group.approve_and_start(&group.plan("26.5.0"));
        let mut scenario = Scenario { group };
        for deferred in [first, false] {
            let check = scenario.until(ActionKind::Prove);
            assert_eq!(check.inputs.contains_key(SETTLES_LATER), deferred);
            scenario.group.finish(&check);
            let change = settling(&scenario.group.state, &check.attempt.member).map(|(_, settle)| settle.0);
            assert_eq!(change, deferred.then_some(5000));
        }
    }
}

#[test]
fn a_silent_member_holds_the_end_until_it_is_excluded() {
    let mut group = started(SAMPLE, Strategy::Offline, "26.5.0");
    group.up.remove(&member("n3"));
    group.clock += 60_000;
    report(&mut group, &[]);
    assert_eq!(first_wait(&mut group), ("member-away".into(), Owner::Person));
    let exclude = Command::Exclude { member: member("n3"), reason: "gone".into(), powered_off: false };
    group.must(Some(&person("ola", Role::Operator)), exclude);
    group.work(|_| false);
    report(&mut group, &[]);
    assert!(group.state.rollout.is_none());
}

#[test]
fn an_unknown_result_holds_an_upgrade_and_asks_a_person_if_it_lasts() {
    for (strategy, to) in [(Strategy::Offline, "26.5.0"), (Strategy::Rolling, "20.6.1")] {
        let mut group = started(SAMPLE, strategy, to);
        let entries = group.log.len();
        for (later, owner) in [(0, Owner::Rollout), (30_000, Owner::Rollout), (30_000, Owner::Person)] {
            group.clock += later;
            report_as(&mut group, HealthState::Unknown, &["n1"]);
            assert_eq!(group.log.len(), entries, "it went on without evidence");
            assert_eq!(first_wait(&mut group), ("recheck".into(), owner));
        }
        report(&mut group, &[]);
        assert!(group.log.len() > entries, "the next result lets it go on");
    }
    let mut scenario = rolled_back(FEATURE);
    report_as(&mut scenario.group, HealthState::Unknown, &["n1"]);
    assert_eq!(scenario.group.state.history[0].status().word(), "restored", "it does not hold a rollback");
}

#[test]
fn no_further_member_is_taken_out_after_an_earlier_one_died() {
    let mut group = started(SAMPLE, Strategy::Rolling, "20.6.1");
    let plan = group.state.rollout.as_ref().unwrap().plan.clone();
    let drains =
        |group: &Group| done(group, &plan, 0).into_iter().filter(|kind| *kind == ActionKind::Drain).count();
    assert_eq!(drains(&group), 1);
    report(&mut group, &[]);
    assert_eq!(drains(&group), 2);
    let view = lockkeeper_core::view::rollout_view(group.state.rollout.as_ref().unwrap());
    assert_eq!((view.outage_began, view.outage_ended), (None, None));
    report(&mut group, &["n1"]);
    assert_eq!((drains(&group), first_wait(&mut group).0.as_str()), (2, "member-failed"));
}

#[test]
fn a_member_that_fails_soon_after_completion_raises_a_notice() {
    let file = SAMPLE.replace("[policy]\n", "[policy]\nwatch = \"1h\"\n")
        + "\n[[notify]]\non = [\"halt\"]\nrun = [\"/bin/true\"]\n";
    let mut group = started(&file, Strategy::Offline, "26.5.0");
    report(&mut group, &[]);
    report(&mut group, &["n2"]);
    let facts = group.facts();
    let told = |later| {
        errands(&group.state, &facts, LogTime(group.clock + later)).iter().any(|e| e.notice.subject == "n2")
    };
    assert_eq!([told(3_599_000), told(3_600_000)], [true, false]);
}

#[test]
fn a_migration_that_is_gone_at_the_next_reading_halts() {
    let written = format!("{BEFORE} as before, but it was written");
    for (feature, after, read, halts) in [
        (FEATURE, "26", BEFORE, true),
        (FEATURE, "26", "24", true),
        (FEATURE, "", written.as_str(), true),
        (FEATURE, "", "24", false),
        // Entries of 0.2.0 apply as they did.
        (6, "26", BEFORE, false),
    ] {
        let mut group = Group::at_level(feature, SAMPLE, "");
        let mut plan = group.plan("26.5.0");
        for step in &mut plan.steps {
            if let Action::UpgradeDatabase(upgrade) = &mut step.action {
                upgrade.schema.after = after.into();
            }
        }
        group.approve_and_start(&group.bound_here(plan.clone()));
        group.left = read.into();
        group.work(|_| false);
        assert_eq!(done(&group, &plan, 0).contains(&ActionKind::Unlock), !halts, "{after:?} {read}");
        if halts && read == BEFORE {
            group.left = "26".into();
            assert!(
                retry(&mut group).contains(&ActionKind::UpgradeDatabase) && group.state.rollout.is_none()
            );
        }
    }
}

#[test]
fn a_lost_migration_is_not_done_by_its_schema_version_alone() {
    let mut scenario = Scenario::new(|_| {});
    scenario.lose("26");
    let ola = person("ola", Role::Operator);
    assert_eq!(crate::common::scenario::code(&scenario.group.commit(Some(&ola), Command::Resume)), "LK3023");
    let database = "main".parse().unwrap();
    scenario.group.must(
        Some(&ola),
        Command::Takeover { database, to: None, restore_first: false, reason: "verified".into() },
    );
    assert!(!scenario.halted());
}

#[test]
fn retry_repeats_a_stale_backup_and_the_start_before_a_failed_check() {
    use ActionKind::{Backup, LockOut, Prove, ProveBackup, ProveNoWriters, StartService};
    let stale = OutcomeResult::Failed { code: "LK5223".into(), text: String::new(), verdict: None };
    for (kind, failure, repeated) in [
        (ProveBackup, stale, &[ProveNoWriters, Backup, ProveBackup][..]),
        (LockOut, bad(None), &[LockOut]),
        (Prove, bad(None), &[StartService, Prove]),
    ] {
        let mut scenario = Scenario::new(|_| {});
        let attempt = scenario.until(kind).attempt;
        scenario.group.outcome(&attempt, failure);
        assert_eq!(&retry(&mut scenario.group)[..repeated.len()], repeated);
    }
}

#[test]
fn a_failed_member_can_be_excluded() {
    let mut group = started(SAMPLE, Strategy::Offline, "26.5.0");
    report(&mut group, &["n2"]);
    group.must(
        Some(&person("ola", Role::Operator)),
        Command::Exclude { member: member("n2"), reason: "broken".into(), powered_off: false },
    );
    group.work(|_| false);
    report(&mut group, &[]);
    assert!(group.state.rollout.is_none());
}

#[test]
fn the_plan_may_answer_a_lost_migration_that_wrote_its_version() {
    let mut scenario = Scenario::new(|plan| {
        plan.policy.on_upgrader_loss = lockkeeper_core::cluster::OnUpgraderLoss::RestoreAndRegrant
    });
    scenario.lose("26");
    scenario.until(ActionKind::RestoreDatabase);
    assert!(!scenario.halted());
}

#[test]
fn while_a_member_starts_only_the_death_of_another_halts() {
    for (state, halts) in [(HealthState::Failing, false), (HealthState::Stopped, true)] {
        let mut group = Group::new(SAMPLE);
        let plan = group.plan("26.5.0");
        group.approve_and_start(&plan);
        group.work(|group| {
            done(group, &plan, 0).iter().filter(|kind| **kind == ActionKind::StartService).count() == 3
        });
        let reports = group.up.iter().filter_map(|name| {
            Some((name.clone(), Health { state, round: round(&group.state, name)?, ..Health::default() }))
        });
        group.health = Some(reports.collect());
        group.work(|_| false);
        assert_eq!(first_wait(&mut group).0, if halts { "member-failed" } else { "recheck" });
    }
}
