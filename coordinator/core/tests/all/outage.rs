//! People are told of an outage that lasts much longer than planned, and a hold knows when it is active.

use crate::common::{
    UNATTENDED_SAMPLE,
    drive::{Group, bad, good, person},
    member,
    scenario::Scenario,
};
use lockkeeper_core::{
    identity::Role,
    plan::{ActionKind, Phase, PlanReport},
    rollout::{
        Command, OutcomeResult, Owner,
        advice::Choice,
        hold::{BEGINS_OUTAGE, DRAINED, DrainFigures, FIGURES, HoldFigures},
        notices::Notice,
        why,
    },
    time::{LogTime, Millis},
    view::{
        rollout_view,
        service::{Users, errands},
    },
};

fn scenario(policy: &str, hold: &str) -> Scenario {
    let text = UNATTENDED_SAMPLE
        .replace("[policy]", &format!("[policy]\n{policy}"))
        .replace("[balancers.front]", &format!("[balancers.front]\n{hold}"));
    let mut group =
        Group::new(&format!("{text}\n[[notify]]\non = ['halt']\nwebhook = 'https://chat.example/hook'\n"));
    group.approve_and_start(&group.plan("26.5.0"));
    Scenario { group }
}

/// The notices that are due so many seconds later.
fn after(scenario: &mut Scenario, seconds: u64) -> Vec<Notice> {
    scenario.group.clock += seconds * 1000;
    let facts = scenario.group.facts();
    errands(&scenario.group.state, &facts, LogTime(scenario.group.clock))
        .into_iter()
        .map(|errand| errand.notice)
        .collect()
}

fn codes(notices: &[Notice]) -> Vec<&str> {
    notices.iter().map(|notice| notice.code.as_str()).collect()
}

#[test]
fn a_hanging_migration_is_told_once_without_any_policy() {
    let mut scenario = scenario("", "");
    let step = scenario.until(ActionKind::UpgradeDatabase).step.id;
    let forecast = PlanReport::new(&scenario.rollout().plan, None, Vec::new()).forecast.outage.0 / 1000;
    assert_eq!(after(&mut scenario, 2 * forecast), []);
    let told = after(&mut scenario, forecast + 10);
    assert_eq!((codes(&told), told[0].users), (vec!["outage-overdue"], Users::NotServed));
    assert_eq!(after(&mut scenario, 600)[0].id, told[0].id);

    let facts = scenario.group.facts();
    let waits = why(&scenario.group.state, &facts);
    assert!(waits.iter().all(|wait| wait.owner != Owner::Person));
    let outage = waits.iter().find(|wait| wait.code == "outage-overdue").unwrap();
    let choices: Vec<&Choice> = outage.actions.iter().map(|advice| &advice.choice).collect();
    assert!(
        matches!(choices[..], [Choice::Logs { .. }, Choice::Cancel { step: of }, Choice::Rollback { .. }] if *of == step),
        "{choices:?}"
    );
}

#[test]
fn a_spent_hold_is_told_only_while_users_are_out() {
    let mut scenario = scenario("", "hold = '30s'");
    assert_eq!(after(&mut scenario, 60), []);
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    assert_eq!(after(&mut scenario, 29), []);
    assert_eq!(codes(&after(&mut scenario, 2)), ["hold-spent"]);
    scenario.group.finish(&migration);
    scenario.until(ActionKind::MaintenanceOff);
    assert_eq!(after(&mut scenario, 0), []);
}

#[test]
fn a_slow_rollback_is_told_too_but_a_halt_speaks_for_itself() {
    for (policy, told) in [("on_failure = 'rollback'", true), ("on_failure = 'halt'", false)] {
        let mut scenario = scenario(policy, "hold = '30s'");
        scenario.group.left = "25".to_owned();
        let migration = scenario.until(ActionKind::UpgradeDatabase);
        scenario.group.outcome(&migration.attempt, bad(None));
        if told {
            scenario.until(ActionKind::RestoreDatabase);
        }
        assert_eq!(codes(&after(&mut scenario, 31)).contains(&"hold-spent"), told);
    }
}

#[test]
fn the_outage_of_a_later_rollback_counts_from_its_own_start() {
    let mut scenario = scenario("", "hold = '30s'");
    let rollout = scenario.rollout().id;
    assert_eq!(scenario.ends(), "completed");
    scenario.group.clock += 3_600_000;
    let subject = lockkeeper_core::rollout::rollback::approval_subject(
        &scenario.group.state,
        &scenario.group.state.history[0],
    )
    .0;
    let approve = Command::Approve { plan: subject, reference: String::new(), credential: None };
    scenario.group.must(Some(&person("bea", Role::Approver)), approve);
    let back = Command::Rollback { rollout, reason: "slow".into(), accept_loss: true };
    scenario.group.must(Some(&person("ola", Role::Operator)), back);
    assert!(
        !scenario.until(ActionKind::Drain).inputs.contains_key(BEGINS_OUTAGE),
        "a rollback waits for no download"
    );
    scenario.until(ActionKind::RestoreDatabase);
    assert_eq!(after(&mut scenario, 29), []);
    assert_eq!(codes(&after(&mut scenario, 2)), ["hold-spent"]);
}

#[test]
fn a_hold_is_in_force_until_the_step_that_ends_it_begins() {
    let mut scenario = scenario("", "hold = '30s'");
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    assert!(scenario.rollout().holds_for(&member("db1"))[0].in_force);
    scenario.group.finish(&migration);
    scenario.until(ActionKind::MaintenanceOff);
    assert!(!scenario.rollout().holds_for(&member("db1"))[0].in_force);
}

#[test]
fn the_outage_begins_when_the_last_member_leaves_and_not_while_it_finishes_downloads() {
    let mut scenario = scenario("", "hold = '30s'");
    let mut drain = scenario.until(ActionKind::Drain);
    while !drain.inputs.contains_key(BEGINS_OUTAGE) {
        assert_eq!(drain.step.stage, lockkeeper_core::plan::Step::AHEAD);
        scenario.group.finish(&drain);
        drain = scenario.until(ActionKind::Drain);
    }
    let began = scenario.group.clock;
    assert_eq!(after(&mut scenario, 61), []);
    let with = |assignment, key: String, json| {
        let mut result = good(assignment);
        let OutcomeResult::Done { outputs, .. } = &mut result else { unreachable!() };
        outputs.insert(key, json);
        result
    };
    let figures = serde_json::to_string(&DrainFigures { served_ms: 60_000, cut: 2 }).unwrap();
    scenario
        .group
        .commit(None, Command::RecordChange { attempt: drain.attempt.clone(), captured: "ready".into() });
    scenario.group.outcome(&drain.attempt, with(&drain, format!("{DRAINED}{}", drain.step.id.0), figures));
    assert!(rollout_view(scenario.rollout()).outage_began.unwrap().abs_diff(began + 60_000) < 1000);
    assert_eq!(after(&mut scenario, 1), []);

    let (off, figures) =
        (scenario.until(ActionKind::MaintenanceOff), HoldFigures { held: 5, ..HoldFigures::default() });
    scenario
        .group
        .outcome(&off.attempt, with(&off, format!("{FIGURES}1"), serde_json::to_string(&figures).unwrap()));
    assert_eq!(scenario.rollout().hold_figures(), Some(HoldFigures { cut: 2, ..figures }));
}

/// Whether the rollout halts when the new release has been starting until the outage has lasted so long. Its migration took `slowness`
/// times as long as all steps up to then were expected to.
fn halts_at(limit: Millis, slowness: u64, lasted: impl Fn(Millis) -> u64) -> bool {
    let mut group = Group::new(UNATTENDED_SAMPLE);
    let mut plan = group.plan("26.5.0");
    plan.steps.iter_mut().for_each(|step| step.estimate = Millis(1_000));
    plan.policy.longest_outage = Some(limit);
    plan.hash = lockkeeper_core::plan::hash(&plan);
    group.approve_and_start(&plan);
    let mut scenario = Scenario { group };
    let (began, migration) = (scenario.group.clock, scenario.until(ActionKind::UpgradeDatabase));
    let before = plan.steps.iter().filter(|step| step.phase == Phase::Outage && step.id <= migration.step.id);
    scenario.group.clock += slowness * 1_000 * before.count() as u64;
    scenario.group.finish(&migration);
    scenario.until(ActionKind::Prove);
    scenario.group.clock = began + lasted(lockkeeper_core::plan::outage(&plan));
    scenario.group.lead();
    scenario.halted()
}

#[test]
fn a_starting_release_gets_as_much_more_time_as_a_rollback_would_take() {
    let limit = Millis::from_secs(600);
    assert!(!halts_at(limit, 0, |forecast| limit.0 + forecast.0));
    assert!(halts_at(limit, 0, |forecast| limit.0 + forecast.0 + 1));
    assert!(!halts_at(limit, 6, |forecast| limit.0 + 3 * forecast.0), "a slow machine restores slowly");
    let short = Millis::from_secs(5);
    assert!(!halts_at(short, 0, |_| 2 * short.0) && halts_at(short, 0, |_| 2 * short.0 + 1));
}
