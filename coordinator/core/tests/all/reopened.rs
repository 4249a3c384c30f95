//! A site that somebody has reopened by hand stays open until an operator decides.

use crate::{
    common::{
        drive::done,
        member,
        scenario::{Scenario, main},
    },
    following::status,
    recovery::{fail, operator, scenario, scenario_with, settles},
};
use ActionKind::{Admit, Backup, Drain, LockOut, StartService, StopService, UpgradeDatabase};
use HealthState::{Failing, Healthy, Stopped};
use lockkeeper_core::{
    observe::HealthState,
    plan::ActionKind,
    rollout::{
        Command, Facts, next,
        reopened::{Site, SiteLook, subject, was_quiet},
        strayed,
    },
    time::LogTime,
    view::{
        end::End,
        service::{Users, users},
    },
};

fn site(scenario: &Scenario, server: &str, health: HealthState, locked: Option<bool>) -> Site {
    let balancers = scenario.rollout().plan.targets.balancers.keys();
    Site {
        after_pause: false,
        servers: balancers.map(|name| (name.clone(), [(member("n2"), server.to_owned())].into())).collect(),
        health: [(member("n2"), health)].into(),
        locked: locked.map(|locked| (main(), locked)).into_iter().collect(),
    }
}

fn lead_with(scenario: &mut Scenario, look: SiteLook) -> usize {
    let facts = Facts { site_look: Some(look), ..scenario.group.facts() };
    let commands = next(&scenario.group.state, &facts);
    for command in &commands {
        scenario.group.must(None, command.clone());
    }
    commands.len()
}

#[test]
fn a_reload_a_reboot_or_a_failover_alone_is_no_reopening() {
    let mut scenario = scenario();
    scenario.until(Backup);
    for (server, health, locked, is_reopened) in [
        ("ready", Healthy, Some(false), true),
        ("ready", Failing, Some(false), true),
        ("maint", Healthy, Some(false), false),
        ("ready", Stopped, Some(false), false),
        ("ready", Healthy, Some(true), false),
        ("ready", Healthy, None, false),
    ] {
        let found = site(&scenario, server, health, locked).reopened(scenario.rollout());
        assert_eq!(found.is_some(), is_reopened, "{server} {health:?} {locked:?}");
    }
}

#[test]
fn without_a_lockout_it_counts_only_after_a_pause_and_never_once_the_rollout_admits() {
    let mut scenario = scenario();
    scenario.until(StartService);
    let site = site(&scenario, "ready", Healthy, None);
    assert_eq!(site.reopened(scenario.rollout()), None);
    assert_eq!(Site { after_pause: true, ..site }.reopened(scenario.rollout()), Some(&member("n2")));
    let quiet = |later| was_quiet(scenario.rollout(), LogTime(scenario.group.clock + later));
    assert_eq!([10_000, 20_000].map(quiet), [false, true]);
    assert!(subject(&scenario.group.state).is_some());
    scenario.until(Admit);
    assert!(subject(&scenario.group.state).is_none());
}

#[test]
fn the_policy_neither_rolls_back_nor_drains_and_status_says_what_is_so() {
    let mut scenario = scenario();
    fail(&mut scenario, UpgradeDatabase);
    assert_eq!(lead_with(&mut scenario, SiteLook::UnderWay), 0);
    assert_eq!(lead_with(&mut scenario, SiteLook::Reopened(member("n2"))), 1);
    assert_eq!(settles(&mut scenario), "halted");
    assert_eq!(strayed(scenario.rollout(), |_| true), []);
    let view = status(&mut scenario);
    let rollout = view.rollout.as_ref().unwrap();
    assert_eq!((users(&view, rollout), rollout.end(view.stamp.as_of)), (Users::Served, Some(End::Halted)));

    let (plan, from) = (scenario.rollout().plan.clone(), scenario.group.log.len());
    let back = Command::Rollback { rollout: scenario.rollout().id, reason: "bad".into(), accept_loss: true };
    assert_eq!(operator(&mut scenario, back), "applied");
    assert_eq!(
        site(&scenario, "ready", Healthy, Some(false)).reopened(scenario.rollout()),
        None,
        "it was decided"
    );
    assert_eq!(settles(&mut scenario), "restored");
    assert!(done(&scenario.group, &plan, from).contains(&Drain));
}

#[test]
fn going_on_takes_users_out_in_order_first() {
    let mut scenario = scenario_with("on_failure = \"halt\"", &[]);
    scenario.until(Backup);
    lead_with(&mut scenario, SiteLook::Reopened(member("n2")));
    assert_eq!(settles(&mut scenario), "halted");
    assert_eq!(scenario.rollout().halted().unwrap().code(), "reopened-by-hand");
    let (plan, from) = (scenario.rollout().plan.clone(), scenario.group.log.len());
    assert_eq!(scenario.resume(), "applied");
    assert_eq!(settles(&mut scenario), "completed");
    let mut kinds = done(&scenario.group, &plan, from);
    kinds.retain(|kind| [Drain, StopService, LockOut, Backup].contains(kind));
    kinds.dedup();
    assert_eq!(kinds, [Drain, StopService, LockOut, Backup]);
}
