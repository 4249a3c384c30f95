//! What agents do for backups between rollouts, and what waits for that.

use crate::{
    common::{
        cluster,
        drive::{Group, good, person},
    },
    retention::{begin_rollback, ends, fail, fail_at, file, left, roll_back, start, tidy},
};
use lockkeeper_core::{
    identity::Role,
    plan::{Action, ActionKind, StepValue, Strategy},
    rollout::{
        Command, OutcomeResult, State, apply,
        backup_jobs::{BackupTask, due},
        closing::closing,
        notices::Users,
        stored,
    },
    time::LogTime,
};

fn copying_site(keep: u32) -> Group {
    let text = file(&format!("keep_upgrades = {keep}"));
    let mut group = Group::new(&text);
    let text = text.replace("[databases.main]\n", "[databases.main]\nbackup_method = \"auto\"\n");
    let spec = Box::new(cluster(&text));
    group.must(Some(&person("ada", Role::Admin)), Command::SetCluster { text, profile: String::new(), spec });
    group
}

/// Does every step well. Those of this `kind` also report `value`. Returns the undumped copies that the backup was told of.
fn work(group: &mut Group, kind: ActionKind, (value, text): (StepValue, &str)) -> Option<String> {
    let mut told = None;
    while !group.lead().is_empty() || !group.assignments().is_empty() {
        for assignment in group.assignments() {
            let (action, mut result) = (&assignment.step.action, good(&assignment));
            if let (Action::Backup(step) | Action::RestoreDatabase(step), OutcomeResult::Done { outputs, .. }) =
                (action, &mut result)
                && action.kind() == kind
            {
                told = assignment.inputs.get(&StepValue::UndumpedCopies.of(&step.database)).cloned();
                outputs.insert(value.of(&step.database), text.to_owned());
                group.outcome(&assignment.attempt, result);
            } else {
                group.finish(&assignment);
            }
        }
    }
    told
}

/// An upgrade whose backup is the database `copy` on the server.
fn upgrade(group: &mut Group, from: u32, copy: &str) -> Option<String> {
    group.clock += 1000;
    start(group, from, Strategy::Offline);
    assert_eq!(tasks(group), [], "nothing is done during a rollout");
    let told = work(group, ActionKind::Backup, (StepValue::BackupCopy, copy));
    ends(group, "completed");
    told
}

/// Those of the member that takes the backups.
fn tasks(group: &Group) -> Vec<BackupTask> {
    let all = group.state.nodes.keys().map(|member| due(&group.state, member, LogTime(group.clock)));
    all.max_by_key(Vec::len).unwrap().into_iter().map(|job| job.task).collect()
}

fn kept_copies(group: &Group) -> Vec<String> {
    let keep = |task| if let BackupTask::DropCopies { keep, .. } = task { Some(keep) } else { None };
    tasks(group).into_iter().find_map(keep).unwrap()
}

/// Whether a trial's dump from just before the last rollout goes now.
fn trial_dump_goes(group: &Group) -> bool {
    let made = LogTime(group.state.history.back().unwrap().started.0 - 1);
    tasks(group).iter().any(|task| matches!(task, BackupTask::RemoveTrialDump { before } if made < *before))
}

/// Reports the first dump that is due, if there is one.
fn dump(group: &mut Group) -> bool {
    for member in group.state.nodes.keys().cloned().collect::<Vec<_>>() {
        for job in due(&group.state, &member, LogTime(group.clock)) {
            if let BackupTask::DumpCopy { directory } = job.task {
                group.must(None, Command::Dumped { member, backup: directory });
                return true;
            }
        }
    }
    false
}

#[test]
fn an_older_dump_and_the_trials_stay_until_the_new_copy_is_dumped() {
    let mut group = copying_site(1);
    upgrade(&mut group, 30, "first");
    assert!(dump(&mut group));
    assert_eq!(upgrade(&mut group, 31, "second"), None);
    tidy(&mut group);
    assert_eq!((left(&group).as_str(), trial_dump_goes(&group)), ("31.0 32.0 backup backup", false));
    assert!(dump(&mut group) && !dump(&mut group));
    tidy(&mut group);
    assert_eq!((left(&group).as_str(), trial_dump_goes(&group)), ("31.0 32.0 backup", true));
    assert_eq!(kept_copies(&group), ["second"]);

    let mut replayed = State::default();
    for (index, envelope) in &group.log {
        apply(
            &mut replayed,
            *index,
            &stored::decode_envelope(&stored::encode_envelope(envelope).unwrap()).unwrap(),
        );
    }
    assert_eq!(stored::decode_state(&stored::encode_state(&replayed)).unwrap(), group.state);
}

#[test]
fn the_next_upgrade_keeps_a_copy_that_has_no_dump_yet() {
    let mut group = copying_site(2);
    upgrade(&mut group, 30, "first");
    assert_eq!(upgrade(&mut group, 31, "second").as_deref(), Some("first"));
    assert!(dump(&mut group));
    assert_eq!(kept_copies(&group), ["first", "second"]);
    assert!(dump(&mut group));
    assert_eq!(kept_copies(&group), ["second"]);
}

#[test]
fn a_copy_that_a_rollback_has_used_is_not_dumped_and_replaces_no_dump() {
    let mut group = copying_site(1);
    upgrade(&mut group, 30, "first");
    assert!(dump(&mut group));
    upgrade(&mut group, 31, "second");
    roll_back(&mut group, "restored");
    assert!(!dump(&mut group) && !trial_dump_goes(&group));
    tidy(&mut group);
    assert_eq!(left(&group).matches("backup").count(), 2);
}

#[test]
fn what_a_failed_backup_has_left_on_the_server_is_dropped() {
    let mut group = copying_site(1);
    fail(&mut group, 30, ActionKind::Backup, "aborted");
    assert_eq!(kept_copies(&group), [""; 0]);
    assert!(!dump(&mut group) && !trial_dump_goes(&group));
}

#[test]
fn the_closing_text_names_what_was_not_restored() {
    let mut group = copying_site(1);
    start(&mut group, 30, Strategy::Offline);
    fail_at(&mut group, ActionKind::UpgradeDatabase);
    // The first request only ends the migration.
    for _twice in 0..2 {
        begin_rollback(&mut group);
        work(&mut group, ActionKind::RestoreDatabase, (StepValue::NotRestored, "slot one\nslot two"));
    }
    ends(&mut group, "restored");
    let text = closing(group.state.history.back().unwrap(), Users::Served, None).unwrap();
    assert!(text.contains("slot one; slot two"), "{text}");
}
