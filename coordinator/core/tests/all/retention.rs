//! `policy.keep_upgrades` bounds what rollouts leave, and the log forgets none of it.

use crate::{
    clean_up::{made, made_dropping},
    common::{
        SAMPLE, cluster,
        drive::{Group, bad, person},
        member, version,
    },
};
use lockkeeper_core::{
    fault::FaultCode,
    identity::Role,
    lint::lint,
    plan::{Action, ActionKind, Glyphs, Strategy, action::Leftover},
    rollout::{
        Command, State, apply,
        left::LEFT_FEATURE,
        other_writes::OtherWrites,
        retention::{expired, saved_files_needed_from},
        rollback::{RollbackNeeds, approval_subject, candidate},
        stored,
        trust::FEATURE,
    },
};

pub fn file(policy: &str) -> String {
    SAMPLE
        .replace("directory = \"/opt/kinto\"", "directory = \"/opt/kinto\", source = \"/srv/new\"")
        .replace("[policy]\n", &format!("[policy]\n{policy}\n"))
}

fn site(policy: &str) -> Group {
    Group::new(&file(policy))
}

pub fn ends(group: &mut Group, state: &str) {
    group.work(|_| false);
    assert_eq!(group.state.rollout.as_ref().map(|rollout| rollout.status()), None);
    assert_eq!(group.state.history.back().unwrap().status().word(), state);
}

/// The plan from the release that the last upgrade led to.
pub fn start(group: &mut Group, from: u32, strategy: Strategy) {
    let spec = group.state.config.as_ref().unwrap().spec.clone();
    let seen = crate::common::observed(&spec, &format!("{from}.0"), crate::common::drive::BEFORE);
    let plan = crate::common::plan_by(strategy, &spec, &seen, &format!("{}.0", from + 1)).unwrap().0;
    let mut plan = group.bound_here(plan);
    // Backups are named by the plan's time, which stands still here.
    let every = plan.steps.iter_mut().chain(&mut plan.restore);
    for step in every {
        if let Action::Backup(step) | Action::ProveBackup(step) | Action::RestoreDatabase(step) =
            &mut step.action
        {
            step.set = format!("lk-{}", group.state.applied.0);
        }
    }
    plan.hash = lockkeeper_core::plan::hash(&plan);
    group.approve_and_start(&plan);
}

fn upgrade(group: &mut Group, from: u32) {
    start(group, from, Strategy::Offline);
    ends(group, "completed");
}

pub fn begin_rollback(group: &mut Group) {
    let rollout = candidate(&group.state, None).unwrap();
    let (id, (plan, _)) = (rollout.id, approval_subject(&group.state, rollout));
    if group.state.rollout.is_none() {
        let approve = Command::Approve { plan, reference: String::new(), credential: None };
        group.must(Some(&person("bea", Role::Approver)), approve);
    }
    let command = Command::Rollback { rollout: id, reason: "bad".into(), accept_loss: true };
    group.must(Some(&person("ola", Role::Operator)), command);
}

pub fn roll_back(group: &mut Group, state: &str) {
    for _ in 0..3 {
        begin_rollback(group);
        group.work(|_| false);
        if group.state.rollout.is_none() {
            break;
        }
    }
    ends(group, state);
}

pub fn fail(group: &mut Group, from: u32, at: ActionKind, state: &str) {
    start(group, from, Strategy::Offline);
    fail_at(group, at);
    roll_back(group, state);
}

/// Does every step well, until one of this kind fails.
pub fn fail_at(group: &mut Group, at: ActionKind) {
    let find = |group: &Group| group.assignments().into_iter().find(|one| one.step.action.kind() == at);
    while find(group).is_none() {
        group.assignments().iter().for_each(|assignment| group.finish(assignment));
        assert!(!group.lead().is_empty(), "{at} is never assigned");
    }
    let failing = find(group).unwrap();
    group.outcome(&failing.attempt, bad(None));
}

/// Removes what has expired, as the agents do.
pub fn tidy(group: &mut Group) {
    for member in group.state.nodes.keys().cloned().collect::<Vec<_>>() {
        for gone in expired(&group.state, &member) {
            group.must(None, Command::Removed { member: member.clone(), leftover: gone.directory });
        }
        assert_eq!(expired(&group.state, &member), []);
    }
}

fn word(holds: &Leftover) -> &str {
    match holds {
        Leftover::Release { version } => version.as_str(),
        Leftover::Files { .. } => "files",
        Leftover::Backup { .. } => "backup",
        Leftover::UnfinishedBackup { .. } => "unfinished",
        Leftover::Database { user_writes: true, .. } => "written",
        Leftover::Database { user_writes: false, .. } => "failed",
    }
}

fn words<'a>(all: impl Iterator<Item = (String, &'a Leftover)>) -> String {
    let counts = |(by, holds): &(String, &Leftover)| by == "n1" || !matches!(holds, Leftover::Release { .. });
    let mut words: Vec<&str> = all.filter(counts).map(|(_, holds)| word(holds)).collect();
    words.sort_unstable();
    words.join(" ")
}

pub fn left(group: &Group) -> String {
    words(group.state.left.as_ref().unwrap().iter().map(|made| (made.member.to_string(), &made.gone.holds)))
}

fn offered(group: &Group) -> String {
    let plan = made(group).unwrap_or_else(|report| panic!("{report}")).0;
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    words(plan.steps.iter().map(|step| match (&step.action, &step.who) {
        (Action::CleanUp(gone), lockkeeper_core::plan::Who::Member(by)) => (by.to_string(), &gone.holds),
        other => panic!("{other:?}"),
    }))
}

/// The names of the failed databases that are kept, oldest first.
fn failed_names(group: &Group) -> Vec<String> {
    let targets =
        &group.state.history.iter().find(|rollout| !rollout.plan.is_clean_up()).unwrap().plan.targets;
    let failed = group
        .state
        .left
        .as_ref()
        .unwrap()
        .iter()
        .filter(|made| matches!(made.gone.holds, Leftover::Database { .. }));
    failed.map(|made| targets.name_of(&made.gone)).collect()
}

#[test]
fn what_ten_upgrades_leave_is_level_and_the_last_one_can_be_rolled_back() {
    let mut group = site("keep_upgrades = 1");
    for from in 30..40 {
        upgrade(&mut group, from);
        tidy(&mut group);
        assert!(from == 30 || left(&group) == format!("{from}.0 {}.0 backup", from + 1), "{}", left(&group));
    }
    let last = candidate(&group.state, None).unwrap();
    let is_last = |holds: &Leftover| matches!(holds, Leftover::Backup { rollout, .. } if *rollout == last.id);
    assert!(group.state.left.as_ref().unwrap().iter().any(|made| is_last(&made.gone.holds)));
    let report = lockkeeper_core::plan::PlanReport::new(&last.plan, None, Vec::new());
    assert!(report.text(Glyphs::Ascii).contains("\nkeeps "));

    let mut replayed = State::default();
    for (index, envelope) in &group.log {
        let bytes = stored::encode_envelope(envelope).unwrap();
        apply(&mut replayed, *index, &stored::decode_envelope(&bytes).unwrap());
    }
    assert_eq!(stored::decode_state(&stored::encode_state(&replayed)).unwrap(), group.state);
}

#[test]
fn saved_files_expire_with_the_backup_of_their_upgrade() {
    let (mut group, mut upgrades) = (site("keep_upgrades = 2"), Vec::new());
    assert_eq!(saved_files_needed_from(&group.state), None);
    for from in 30..34 {
        upgrade(&mut group, from);
        upgrades.push(group.state.history.back().unwrap().id);
        let needed = Some(upgrades[upgrades.len().saturating_sub(2)]);
        assert_eq!(saved_files_needed_from(&group.state), needed);
        tidy(&mut group);
        assert_eq!(saved_files_needed_from(&group.state), needed);
    }
    start(&mut group, 34, Strategy::Offline);
    assert_eq!(saved_files_needed_from(&group.state), None);

    let mut without = site("");
    (30..33).for_each(|from| upgrade(&mut without, from));
    assert_eq!(saved_files_needed_from(&without.state), None);
}

#[test]
fn without_the_policy_nothing_expires_and_a_clean_up_forgets_no_backup() {
    let mut group = site("");
    fail(&mut group, 30, ActionKind::UpgradeDatabase, "restored");
    (30..38).for_each(|from| upgrade(&mut group, from));
    tidy(&mut group);
    assert_eq!(offered(&group), format!("31.0 32.0 33.0 34.0 35.0 36.0 37.0{}", " backup".repeat(8)));
    let warnings = made(&group).unwrap().1.warnings;
    assert_eq!(warnings.iter().filter(|fault| fault.code == FaultCode::CleanUpLeaves).count(), 1);
}

#[test]
fn a_failed_database_with_writes_of_users_goes_only_by_its_name() {
    let mut group = site("keep_upgrades = 1");
    fail(&mut group, 30, ActionKind::UpgradeDatabase, "restored");
    tidy(&mut group);
    assert_eq!(left(&group), "31.0 backup failed");
    upgrade(&mut group, 30);
    roll_back(&mut group, "restored");
    (30..37).for_each(|from| upgrade(&mut group, from));
    tidy(&mut group);
    assert_eq!(left(&group), "36.0 37.0 backup written");
    assert_eq!(offered(&group), "36.0");
    let [name] = failed_names(&group).try_into().unwrap();
    let warnings = made(&group).unwrap().1.warnings;
    assert!(
        warnings.iter().any(|fault| fault.code == FaultCode::CleanUpLeaves && fault.help.ends_with(&name))
    );
    assert_eq!(made_dropping(&group, &["kinto"]).unwrap_err().faults[0].code, FaultCode::CleanUpTooEarly);
    group.approve_and_start(&made_dropping(&group, &[&name]).unwrap().0);
    assert_eq!(expired(&group.state, &member("n1")), []);
    ends(&mut group, "completed");
    assert_eq!(left(&group), "37.0 backup");
}

#[test]
fn a_name_drops_only_that_failed_database_also_without_the_policy() {
    let mut group = site("");
    for _twice in 0..2 {
        upgrade(&mut group, 30);
        roll_back(&mut group, "restored");
    }
    let [first, second] = failed_names(&group).try_into().unwrap();
    group.approve_and_start(&made_dropping(&group, &[&first]).unwrap().0);
    ends(&mut group, "completed");
    assert_eq!(failed_names(&group), [second]);
}

#[test]
fn after_a_full_disk_a_clean_up_keeps_the_release_in_use_and_the_last_good_backup() {
    let mut group = site("");
    (30..32).for_each(|from| upgrade(&mut group, from));
    fail(&mut group, 32, ActionKind::Backup, "aborted");
    assert_eq!(offered(&group), "31.0 33.0 backup backup unfinished");
    let plan = made(&group).unwrap().0;
    assert_eq!(plan.to, version("32.0"));
    group.approve_and_start(&plan);
    ends(&mut group, "completed");
    assert_eq!(left(&group), "32.0 backup");
    assert!(group.state.left.as_ref().unwrap().iter().any(|made| made.verified));
}

#[test]
fn releases_stay_as_far_as_rollbacks_reach() {
    let text = file("keep_upgrades = 1")
        .replace("after = \"26\"", "after = \"26\", same = [\"32.0 33.0 34.0 35.0\"]");
    let mut group = Group::new(&text);
    (29..32).for_each(|from| upgrade(&mut group, from));
    for from in 32..35 {
        start(&mut group, from, Strategy::Rolling);
        ends(&mut group, "completed");
    }
    tidy(&mut group);
    assert_eq!(left(&group), "31.0 32.0 33.0 34.0 35.0 backup");
}

#[test]
fn a_cluster_file_is_known_to_end_the_rollback_before_it_is_applied() {
    let mut group = site("");
    assert_eq!(RollbackNeeds::now(&group.state), None);
    upgrade(&mut group, 30);
    let needs = serde_json::to_string(&RollbackNeeds::now(&group.state).unwrap()).unwrap();
    let needs: RollbackNeeds = serde_json::from_str(&needs).unwrap();
    for (text, fits) in [
        (file("keep_upgrades = 3"), true),
        (file("").replace("n3", "n4"), false),
        (file("").replace(":5432", ":5433"), false),
    ] {
        let spec = Box::new(cluster(&text));
        assert_eq!(needs.met_by(&spec).is_ok(), fits, "{text}");
        group.must(
            Some(&person("ada", Role::Admin)),
            Command::SetCluster { text, profile: String::new(), spec },
        );
        assert_eq!(candidate(&group.state, None).is_ok(), fits);
    }
}

#[test]
fn a_failed_database_expires_only_if_nobody_else_is_known_to_have_written() {
    for (report, stays) in [
        (Some(OtherWrites::None), false),
        (Some(OtherWrites::Unknown("restart".into())), true),
        (Some(OtherWrites::Seen("root".into())), true),
        (None, true),
    ] {
        let feature = if report.is_some() { FEATURE } else { LEFT_FEATURE };
        let mut group = Group::at_level(feature, &file("keep_upgrades = 1"), "");
        start(&mut group, 1, Strategy::Offline);
        let mut scenario = crate::common::scenario::Scenario { group };
        crate::other_writes::fail_migration(&mut scenario, "24", report.as_ref());
        let group = &mut scenario.group;
        roll_back(group, "restored");
        upgrade(group, 1);
        tidy(group);
        let is_database = |made: &lockkeeper_core::rollout::left::Made| {
            matches!(made.gone.holds, Leftover::Database { .. })
        };
        assert_eq!(group.state.left.as_ref().unwrap().iter().any(is_database), stays, "{report:?}");
    }
}

#[test]
fn a_clean_up_plan_names_a_failed_database_as_its_server_does() {
    let mut group = site("keep_upgrades = 1");
    fail(&mut group, 1, ActionKind::Admit, "restored");
    let (mut plan, report) = made_dropping(&group, &[&failed_names(&group)[0]]).unwrap();
    let failed = plan.steps.iter().find_map(|step| match &step.action {
        Action::CleanUp(gone) if matches!(gone.holds, Leftover::Database { .. }) => Some(gone.clone()),
        _ => None,
    });
    let failed = failed.unwrap();
    let Leftover::Database { set, token, .. } = &failed.holds else { unreachable!() };
    assert!(serde_json::to_string(&report).unwrap().contains(&format!("kinto_failed_{set}")));
    plan.targets.databases.values_mut().for_each(|spec| spec.engine = lockkeeper_core::spec::Engine::Mariadb);
    assert_eq!(
        plan.targets.name_of(&failed),
        format!("kinto__failed_{}_{}", token.generation.0, token.index.0)
    );
}
