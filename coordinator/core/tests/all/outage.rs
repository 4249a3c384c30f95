//! People are told of an outage that lasts much longer than planned, and a hold knows when it is in force.

use crate::common::{
    UNATTENDED_SAMPLE,
    drive::{Group, bad, person},
    member,
    night::Night,
};
use lockkeeper_core::{
    identity::Role,
    plan::{ActionKind, PlanReport},
    rollout::{Command, Owner, advice::Choice, notices::Notice, why},
    time::LogTime,
    view::service::{Users, errands},
};

fn night(policy: &str, hold: &str) -> Night {
    let text = UNATTENDED_SAMPLE
        .replace("[policy]", &format!("[policy]\n{policy}"))
        .replace("[balancers.front]", &format!("[balancers.front]\n{hold}"));
    let mut group =
        Group::new(&format!("{text}\n[[notify]]\non = ['halt']\nwebhook = 'https://chat.example/hook'\n"));
    group.approve_and_start(&group.plan("26.5.0"));
    Night { group }
}

/// The notices that are due so many seconds later.
fn after(night: &mut Night, seconds: u64) -> Vec<Notice> {
    night.group.clock += seconds * 1000;
    let facts = night.group.facts();
    errands(&night.group.state, &facts, LogTime(night.group.clock))
        .into_iter()
        .map(|errand| errand.notice)
        .collect()
}

fn codes(notices: &[Notice]) -> Vec<&str> {
    notices.iter().map(|notice| notice.code.as_str()).collect()
}

#[test]
fn a_hanging_migration_is_told_once_without_any_policy() {
    let mut night = night("", "");
    let step = night.until(ActionKind::UpgradeDatabase).step.id;
    let forecast = PlanReport::new(&night.rollout().plan, None, Vec::new()).forecast.outage.0 / 1000;
    assert_eq!(after(&mut night, 2 * forecast), []);
    let told = after(&mut night, forecast + 10);
    assert_eq!((codes(&told), told[0].users), (vec!["outage-overdue"], Users::NotServed));
    assert_eq!(after(&mut night, 600)[0].id, told[0].id);

    let facts = night.group.facts();
    let waits = why(&night.group.state, &facts);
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
    let mut night = night("", "hold = '30s'");
    assert_eq!(after(&mut night, 60), []);
    let migration = night.until(ActionKind::UpgradeDatabase);
    assert_eq!(after(&mut night, 29), []);
    assert_eq!(codes(&after(&mut night, 2)), ["hold-spent"]);
    night.group.finish(&migration);
    night.until(ActionKind::MaintenanceOff);
    assert_eq!(after(&mut night, 0), []);
}

#[test]
fn a_slow_rollback_is_told_too_but_a_halt_speaks_for_itself() {
    for (policy, told) in [("on_failure = 'rollback'", true), ("on_failure = 'halt'", false)] {
        let mut night = night(policy, "hold = '30s'");
        night.group.left = "25".to_owned();
        let migration = night.until(ActionKind::UpgradeDatabase);
        night.group.outcome(&migration.attempt, bad(None));
        if told {
            night.until(ActionKind::RestoreDatabase);
        }
        assert_eq!(codes(&after(&mut night, 31)).contains(&"hold-spent"), told);
    }
}

#[test]
fn the_outage_of_a_later_rollback_counts_from_its_own_start() {
    let mut night = night("", "hold = '30s'");
    let rollout = night.rollout().id;
    assert_eq!(night.ends(), "completed");
    night.group.clock += 3_600_000;
    let subject = lockkeeper_core::rollout::rollback::approval_subject(
        &night.group.state,
        &night.group.state.history[0],
    )
    .0;
    let approve = Command::Approve { plan: subject, reference: String::new(), credential: None };
    night.group.must(Some(&person("bea", Role::Approver)), approve);
    let back = Command::Rollback { rollout, reason: "slow".into(), accept_loss: true };
    night.group.must(Some(&person("ola", Role::Operator)), back);
    night.until(ActionKind::RestoreDatabase);
    assert_eq!(after(&mut night, 29), []);
    assert_eq!(codes(&after(&mut night, 2)), ["hold-spent"]);
}

#[test]
fn a_hold_is_in_force_until_the_step_that_ends_it_begins() {
    let mut night = night("", "hold = '30s'");
    let migration = night.until(ActionKind::UpgradeDatabase);
    assert!(night.rollout().holds_for(&member("db1"))[0].in_force);
    night.group.finish(&migration);
    night.until(ActionKind::MaintenanceOff);
    assert!(!night.rollout().holds_for(&member("db1"))[0].in_force);
}
