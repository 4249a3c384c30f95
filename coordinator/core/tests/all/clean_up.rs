//! The clean-up removes what the log names as left by rollouts, when none is active, and nothing that is needed.

use crate::common::{
    SAMPLE,
    drive::{Group, person},
    member,
};
use lockkeeper_core::{
    cluster::BackupMethod,
    fault::{FaultCode, Report},
    identity::Role,
    ids::DatabaseName,
    lint::lint,
    plan::{Action, ActionKind, Glyphs, Plan, PlanReport, action::CopyFiles, hash},
    profile::ProfileCatalog,
    rollout::{Command, Reply, clean_up, left::LEFT_FEATURE},
    time::LogTime,
};
use std::sync::Arc;

/// A group that stages its releases itself, after one rollout for each of these versions.
pub fn after(versions: &[&str]) -> Group {
    let staged = "release = { directory = \"/opt/kinto\"";
    assert!(SAMPLE.contains(staged));
    let mut group = Group::new(&SAMPLE.replace(staged, &format!("{staged}, source = \"/srv/new\"")));
    for version in versions {
        let plan = group.plan(version);
        group.approve_and_start(&plan);
        ends(&mut group, "completed");
    }
    group
}

fn ends(group: &mut Group, state: &str) {
    group.work(|group| group.state.rollout.is_none());
    assert!(group.state.rollout.is_none(), "it does not end");
    assert_eq!(group.state.history.back().unwrap().status().word(), state);
}

pub fn made(group: &Group) -> Result<(Plan, PlanReport), Report> {
    made_dropping(group, &[])
}

/// The same with `--drop` for each of these names.
pub fn made_dropping(group: &Group, named: &[&str]) -> Result<(Plan, PlanReport), Report> {
    let (state, catalog) = (&group.state, ProfileCatalog::built_in());
    let config = state.config.as_deref().unwrap();
    let profile = catalog.get(&config.spec.profile).unwrap();
    clean_up::make(
        state,
        state.group.as_ref().unwrap(),
        config,
        profile,
        LogTime(group.clock),
        &named.iter().map(|name| (*name).to_owned()).collect(),
    )
}

fn directories(group: &Group) -> Vec<String> {
    let plan = made(group).unwrap_or_else(|report| panic!("{report}")).0;
    let directory = |action: &Action| match action {
        Action::CleanUp(gone) => gone.directory.clone(),
        other => panic!("{other:?}"),
    };
    plan.steps.iter().map(|step| directory(&step.action)).collect()
}

fn apply(group: &mut Group, plan: &Plan) -> Reply {
    let approve = Command::Approve { plan: plan.hash.clone(), reference: "CHG-9".into(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approve);
    group.commit(
        Some(&person("ola", Role::Operator)),
        Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None },
    )
}

/// The log does not name it as left any more.
#[track_caller]
fn stale(reply: &Reply) {
    assert!(matches!(reply, Reply::Rejected(rejection) if rejection.code() == "LK3004"), "{reply:?}");
}

/// What somebody copied in a finished rollout.
fn copied(group: &mut Group, rollout: usize, set: &str, from: &str, to: &str) {
    // So that the list is derived from the history again.
    group.state.left = None;
    let rollout = Arc::make_mut(&mut group.state.history[rollout]);
    let steps = &mut Arc::make_mut(&mut rollout.plan).steps;
    let other = |kind| matches!(kind, ActionKind::ProveNoWriters | ActionKind::CopyFiles);
    let step = steps.iter_mut().find(|step| other(step.action.kind())).unwrap();
    let database = DatabaseName::new("main").unwrap();
    let copy = CopyFiles { database, set: set.into(), from: from.into(), to: to.into(), ahead: false };
    step.action = Action::CopyFiles(copy);
}

#[test]
fn the_release_and_the_set_before_the_last_ones_go_once() {
    let mut group = after(&["26.5.0"]);
    let nothing = made(&group).unwrap_err();
    assert!(nothing.errors() == 0 && nothing.has(FaultCode::NothingToDo), "{nothing}");
    group = after(&["26.5.0", "26.6.0"]);
    let (plan, report) = made(&group).unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let first = &group.state.history[0].plan;
    let set = first.steps.iter().find_map(|step| match &step.action {
        Action::Backup(backup) => Some(format!("/var/lib/lockkeeper/backups/{}", backup.set)),
        _ => None,
    });
    let mut wanted = vec!["/opt/kinto/26.5.0".to_owned(); 3];
    wanted.extend(set);
    assert_eq!(directories(&group), wanted);
    let text = report.text(Glyphs::Ascii);
    for words in ["n1 n2 n3  remove release 26.5.0:", "26.6.0 final", "1 approval"] {
        assert!(text.contains(words), "{words:?} is missing:\n{text}");
    }
    let reply = apply(&mut group, &plan);
    assert!(matches!(reply, Reply::Applied { .. }), "{reply:?}");
    ends(&mut group, "completed");
    assert!(made(&group).unwrap_err().has(FaultCode::NothingToDo));
}

#[test]
fn nothing_goes_until_all_members_have_one_release() {
    let mut group = after(&["26.5.0", "26.6.0"]);
    let plan = made(&group).unwrap_or_else(|report| panic!("{report}")).0;
    let next = group.plan("26.7.0");
    group.approve_and_start(&next);
    assert!(made(&group).unwrap_err().has(FaultCode::CleanUpTooEarly), "while it runs");
    let abort = Command::Abort { reason: "the vendor called".into() };
    group.must(Some(&person("ola", Role::Operator)), abort);
    ends(&mut group, "aborted");
    assert!(!directories(&group).contains(&"/opt/kinto/20.6.1".into()), "all members are back on it");
    let mut group = after(&["26.5.0", "26.6.0"]);
    let exclude =
        Command::Exclude { member: member("n2"), reason: "its disk died".into(), powered_off: false };
    group.must(Some(&person("ola", Role::Operator)), exclude);
    assert!(made(&group).unwrap_err().has(FaultCode::CleanUpTooEarly), "it has the old release");
    stale(&apply(&mut group, &plan));
}

#[test]
fn a_plan_that_names_anything_else_is_refused() {
    let mut group = after(&["26.5.0", "26.6.0"]);
    let plan = made(&group).unwrap_or_else(|report| panic!("{report}")).0;
    let mut other = plan.clone();
    let Action::CleanUp(gone) = &mut other.steps[0].action else { panic!("{plan:?}") };
    gone.directory = "/opt/kinto/26.6.0".into();
    other.hash = hash(&other);
    stale(&apply(&mut group, &other));
    other.steps[0].action = group.plan("26.7.0").steps[0].action.clone();
    assert!(lint(&other).has(FaultCode::LawCleanUp));
}

#[test]
fn copied_files_go_when_newer_ones_took_their_place() {
    let mut group = after(&["26.5.0", "26.6.0"]);
    copied(&mut group, 0, "lk-1", "/data/1", "/data/2");
    copied(&mut group, 1, "lk-2", "/data/2", "/data/3");
    let all = directories(&group);
    assert!(!all.contains(&"/data/2".into()), "hosts without an agent may still use it: {all:?}");
    assert!(!all.contains(&"/data/1".into()), "no rollout made it: {all:?}");
    assert!(!all.contains(&"/data/3".into()), "it is in use: {all:?}");
    copied(&mut group, 1, "lk-2", "/data/1", "/data/2");
    let all = directories(&group);
    assert!(all.contains(&"/data/2.lk-1".into()) && !all.contains(&"/data/2".into()), "{all:?}");
    // A release that holds files in use stays.
    copied(&mut group, 0, "lk-1", "/data/1", "/opt/kinto/26.5.0/data");
    let all = directories(&group);
    assert!(!all.iter().any(|directory| directory.starts_with("/opt")), "{all:?}");
}

/// A set that its server keeps can only be removed by who reaches the server.
#[test]
fn a_clean_up_knows_where_the_server_keeps_its_copies() {
    let targets = |group: &Group| made(group).unwrap_or_else(|report| panic!("{report}")).0.targets.databases;
    let mut group = after(&["26.5.0", "26.6.0"]);
    assert_eq!(targets(&group).len(), 1, "a failed database is dropped there too");
    // A plan that 0.3.0 made named the server only for a copy.
    group.state.trust.feature_floor = LEFT_FEATURE - 1;
    for (method, needed) in [(BackupMethod::Dump, 0), (BackupMethod::Copy, 1)] {
        for rollout in &mut group.state.history {
            let plan = Arc::make_mut(&mut Arc::make_mut(rollout).plan);
            plan.targets.databases.values_mut().for_each(|spec| spec.backup_method = method.clone());
        }
        assert_eq!(targets(&group).len(), needed, "{method:?}");
    }
}
