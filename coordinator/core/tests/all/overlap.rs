//! Members stage side by side, and install their packages while the migration runs.

use crate::{
    common::{
        cluster,
        drive::{BEFORE, Group, bad, good, original, person},
        member, observed, plan,
        scenario::{Scenario, code, main},
        version,
    },
    linux::{DEB, site},
    stay::Echo,
    trial::tried,
};
use ActionKind::{CloseGrant, StageRelease, StopService, SwitchRelease, Unlock, UpgradeDatabase};
use lockkeeper_core::{
    identity::Role,
    ids::{MemberName, StepId},
    plan::{
        ActionKind, Observed, Strategy, Target,
        trial::{Trial, TrialReport, TrialVerdict, TrialWay},
    },
    rollout::{
        Assignment, Command, OutcomeResult, absent::unguarded_key, automatic::UNATTENDED_FEATURE,
        trust::FEATURE,
    },
    time::Millis,
    view::breakglass::{HandStep, KnownLog, breakglass},
};

const UNATTENDED: &str = "policy.on_failure = \"rollback\"\n";

fn start(text: &str, feature: u32) -> Scenario {
    let mut group = Group::at_level(feature, text, "");
    group.approve_and_start(&group.plan("26.5.0"));
    Scenario { group }
}

fn scenario(policy: &str) -> Scenario {
    start(&format!("{policy}{}", site(DEB)), FEATURE)
}

/// What is under way of this kind, once the leader has had its turn.
fn running(scenario: &mut Scenario, kind: ActionKind) -> Vec<Assignment> {
    scenario.group.lead();
    scenario.group.assignments().into_iter().filter(|it| it.step.action.kind() == kind).collect()
}

fn operator(scenario: &mut Scenario, command: Command) -> String {
    code(&scenario.group.commit(Some(&person("ola", Role::Operator)), command))
}

fn stop_without_guard(scenario: &mut Scenario) {
    for _ in 0..3 {
        let stop = scenario.until(StopService);
        let captured = original(&stop.step.action).to_owned();
        scenario.group.must(None, Command::RecordChange { attempt: stop.attempt.clone(), captured });
        let mut result = good(&stop);
        if let OutcomeResult::Done { outputs, .. } = &mut result {
            outputs.insert(unguarded_key(&stop.attempt.member), String::new());
        }
        scenario.group.outcome(&stop.attempt, result);
    }
}

fn dies(scenario: &mut Scenario, dead: &MemberName) {
    scenario.group.up.remove(dead);
    scenario.group.leader = scenario.group.up.first().unwrap().clone();
    scenario.group.clock += 60_000;
    scenario.group.work(|_| false);
}

fn after_trial(report: TrialReport) -> Observed {
    let spec = cluster(&site(DEB));
    let mut seen = observed(&spec, "20.6.1", BEFORE);
    let way = TrialWay::of(&plan(&spec, &seen, "26.5.0").unwrap().0);
    seen.trials.add(&main(), &Trial { way, report, ..tried(TrialVerdict::Succeeded, Millis(1)) });
    seen
}

#[test]
fn the_others_switch_once_the_migration_has_begun_and_the_unlock_waits_for_all() {
    let mut scenario = scenario("policy.on_failure = \"halt\"\n");
    let migration = scenario.until(UpgradeDatabase);
    let early = running(&mut scenario, SwitchRelease);
    assert_eq!(early.len(), 2);
    assert!(early.iter().all(|switch| switch.attempt.member != migration.attempt.member));
    scenario.group.finish(&early[0]);
    scenario.group.finish(&migration);
    for kind in [CloseGrant, SwitchRelease] {
        let mut all = running(&mut scenario, kind);
        all.retain(|step| step.attempt != early[1].attempt);
        assert_eq!(all.len(), 1, "{kind}");
        scenario.group.finish(&all[0]);
    }
    assert!(running(&mut scenario, Unlock).is_empty());
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn nobody_switches_while_an_abort_is_possible() {
    let mut scenario = scenario("policy.on_failure = \"halt\"\n");
    let admission = scenario.until(ActionKind::AdmitMigration);
    scenario.group.finish(&admission);
    let (rollout, other) = (scenario.rollout(), scenario.another());
    let is_theirs = |target: &Target| *target == Target::Member(other.clone());
    let switch = rollout.plan.steps.iter().find(|s| s.action.kind() == SwitchRelease && is_theirs(&s.target));
    let assign = Command::Assign { rollout: rollout.id, step: switch.unwrap().id, member: other };
    assert_ne!(code(&scenario.group.commit(None, assign)), "applied");
    assert_eq!(operator(&mut scenario, Command::Abort { reason: "not now".into() }), "applied");
    assert_eq!(scenario.ends(), "aborted");
}

#[test]
fn links_older_agents_and_hosts_without_a_guard_wait_for_the_migration() {
    let mut unguarded = scenario("");
    stop_without_guard(&mut unguarded);
    let links = start(&site(r#"kind = "directories", directory = "/opt/shop""#), FEATURE);
    for mut scenario in [links, start(&site(DEB), UNATTENDED_FEATURE), unguarded] {
        scenario.until(UpgradeDatabase);
        assert!(running(&mut scenario, SwitchRelease).is_empty());
        assert_eq!(scenario.ends(), "completed");
    }
}

#[test]
fn a_failed_migration_or_switch_takes_every_member_back() {
    for fails in [UpgradeDatabase, SwitchRelease] {
        let mut scenario = scenario(UNATTENDED);
        scenario.until(UpgradeDatabase);
        let failed = running(&mut scenario, fails).remove(0);
        scenario.group.outcome(&failed.attempt, bad(None));
        assert_eq!(scenario.ends(), "restored", "{fails}");
        let ended = &scenario.group.state.history[0];
        let back = ended.plan.restore.iter().filter(|step| step.action.kind() == SwitchRelease);
        assert_eq!(back.filter(|step| ended.is_done(step.id)).count(), 3);
    }
}

#[test]
fn an_operator_retries_a_switch_that_failed_during_the_migration_or_goes_back() {
    for (end, has_run) in [("completed", true), ("restored", true), ("completed", false), ("restored", false)]
    {
        let mut scenario = scenario("policy.on_failure = \"halt\"\n");
        let migration = scenario.until(UpgradeDatabase);
        let failed = running(&mut scenario, SwitchRelease).remove(0);
        scenario.group.outcome(&failed.attempt, bad(None));
        scenario
            .group
            .outcome(&migration.attempt, if has_run { good(&migration) } else { OutcomeResult::Dropped });
        scenario.group.left = if has_run { "26" } else { BEFORE }.into();
        scenario.group.work(|_| false);
        assert!(scenario.halted());
        scenario.group.left = "26".into();
        let command = match end {
            "completed" => Command::Retry { step: failed.step.id },
            _ => Command::Restore { reason: "it cannot be installed".into(), accept_loss: Some(17) },
        };
        assert_eq!(operator(&mut scenario, command), "applied", "{end}");
        assert_eq!(scenario.ends(), end);
    }
}

#[test]
fn a_member_that_dies_in_its_switch_is_left_behind() {
    let mut scenario = scenario(UNATTENDED);
    scenario.until(UpgradeDatabase);
    assert_eq!(running(&mut scenario, SwitchRelease).len(), 2);
    dies(&mut scenario, &member("job"));
    // The end waits for its return.
    scenario.group.clock += 60_000;
    scenario.group.work(|_| false);
    assert_eq!(scenario.group.state.history[0].status().word(), "completed");
    assert!(scenario.group.state.excluded.contains_key(&member("job")));
}

#[test]
fn no_backup_is_restored_under_a_lost_migrating_node_that_would_boot_the_new_release() {
    let mut scenario = scenario(UNATTENDED);
    stop_without_guard(&mut scenario);
    let migrating_node = scenario.until(UpgradeDatabase).attempt.member;
    scenario.group.left = "25".into();
    dies(&mut scenario, &migrating_node);
    assert!(scenario.group.state.excluded.is_empty() && scenario.halted());
}

#[test]
fn the_manual_runbook_switches_back_before_it_unlocks() {
    let links = start(&site(r#"kind = "directories", directory = "/opt/shop""#), FEATURE);
    for (mut scenario, from) in [(scenario(""), UpgradeDatabase), (links, Unlock)] {
        for (at, switches) in [(ActionKind::Backup, 0), (from, 3)] {
            scenario.until(at);
            let known = KnownLog { committed: &scenario.group.state, last: &scenario.group.state };
            let back = breakglass(known, &Echo).rollout.unwrap().back;
            let kind = |step: &HandStep| scenario.rollout().step(StepId(step.step)).unwrap().action.kind();
            let first = Vec::from_iter(back.iter().map(kind).take(switches + 1));
            assert_eq!(first, [vec![SwitchRelease; switches], vec![Unlock]].concat(), "{at}");
        }
    }
}

#[test]
fn members_stage_side_by_side_if_a_trial_names_the_digest() {
    for (release, at_once) in [("", 1), ("digest", 3)] {
        let mut group = Group::new(&site(DEB));
        let seen = after_trial(TrialReport { release: release.into(), ..TrialReport::default() });
        group.approve_and_start(&group.planned(&seen, Strategy::Offline, &version("26.5.0"), None));
        assert_eq!(running(&mut Scenario { group }, StageRelease).len(), at_once);
    }
}

#[test]
fn the_forecast_counts_staging_once_and_only_the_part_of_a_switch_that_outlasts_the_migration() {
    let forecast = |stage, switch| {
        let (stage_took, switch_took) = (Some(Millis(stage)), Some(Millis(switch)));
        let seen = after_trial(TrialReport {
            release: "digest".into(),
            stage_took,
            switch_took,
            ..TrialReport::default()
        });
        plan(&cluster(&site(DEB)), &seen, "26.5.0").unwrap().1.forecast
    };
    let (quick, hour) = (forecast(0, 0), 3_600_000);
    assert_eq!(forecast(hour, 0).total.0 - quick.total.0, hour);
    assert_eq!(forecast(hour, 1_000).outage, quick.outage);
    assert_eq!(forecast(0, 2 * hour).outage.0 - forecast(0, hour).outage.0, hour);
}
