//! One command takes a rollout back at any stage, and after its end.

use crate::{
    clean_up,
    common::{
        SAMPLE, cluster,
        drive::{Group, done, person},
        scenario::code,
        version,
    },
};
use lockkeeper_core::{
    identity::Role,
    ids::RolloutId,
    plan::{ActionKind, Strategy},
    rollout::{
        Command, State, apply,
        rollback::{approval_subject, candidate},
        stored,
    },
    view::{picture::outage_ms, rollout_view},
};

fn started(strategy: Strategy) -> (Group, RolloutId) {
    let mut group =
        Group::new(&SAMPLE.replace("after = \"26\"", "after = \"26\", same = [\"20.6.1 26.5.0\"]"));
    group.approve_and_start(&group.plan_by(strategy, "26.5.0"));
    let id = group.state.rollout.as_ref().unwrap().id;
    (group, id)
}

fn completed(strategy: Strategy) -> (Group, RolloutId) {
    let (mut group, id) = started(strategy);
    assert_eq!(ends(&mut group), "completed");
    (group, id)
}

fn ends(group: &mut Group) -> &'static str {
    group.work(|_| false);
    assert_eq!(group.state.rollout.as_ref().map(|rollout| rollout.status()), None);
    group.state.history.back().unwrap().status().word()
}

fn roll_back(group: &mut Group, rollout: RolloutId) -> String {
    let command = Command::Rollback { rollout, reason: "bad release".into(), accept_loss: true };
    code(&group.commit(Some(&person("ola", Role::Operator)), command)).to_string()
}

fn approve(group: &mut Group) {
    let (plan, _) =
        approval_subject(&group.state, candidate(&group.state, Some(&version("20.6.1"))).unwrap());
    group.must(
        Some(&person("bea", Role::Approver)),
        Command::Approve { plan, reference: String::new(), credential: None },
    );
}

fn set_cluster(group: &mut Group, text: String) {
    let spec = Box::new(cluster(&text));
    group.must(Some(&person("ada", Role::Admin)), Command::SetCluster { text, profile: String::new(), spec });
}

#[test]
fn at_every_stage_each_member_gets_its_old_release_back() {
    for strategy in Strategy::ALL {
        for turns in 0.. {
            let (mut group, id) = started(strategy);
            for _ in 0..turns {
                group.assignments().iter().for_each(|assignment| group.finish(assignment));
                group.lead();
            }
            let ended = group.state.rollout.is_none();
            if ended {
                approve(&mut group);
            }
            for _ in 0..3 {
                assert_eq!(roll_back(&mut group, id), "applied", "{strategy:?} {turns}");
                group.work(|_| false);
                if group.state.rollout.is_none() {
                    break;
                }
            }
            let (state, last) = (ends(&mut group), &group.state.history[0]);
            assert_eq!(state, if last.no_return().is_some() { "restored" } else { "aborted" });
            let switches = last
                .plan
                .every_step()
                .filter(|s| s.action.kind() == ActionKind::SwitchRelease && last.is_done(s.id));
            let newest: std::collections::BTreeMap<_, _> =
                switches.map(|step| (&step.target, last.way_of(step.id))).collect();
            assert!(newest.values().all(|way| *way == last.way()), "{strategy:?} {turns}: {newest:?}");
            assert_eq!(roll_back(&mut group, id), "LK3042", "a second time");
            if ended {
                break;
            }
        }
    }
}

#[test]
fn after_the_end_it_needs_an_approval_under_the_file_in_force_and_counts_its_outage() {
    let (mut group, id) = completed(Strategy::Offline);
    let before = group.state.history.clone();
    assert_eq!(roll_back(&mut group, id), "LK3005");
    approve(&mut group);
    set_cluster(&mut group, format!("{SAMPLE}# changed\n"));
    assert_eq!(roll_back(&mut group, id), "LK3005");
    assert_eq!(group.state.history, before);
    approve(&mut group);
    group.clock += 8 * 3_600_000;
    assert_eq!(roll_back(&mut group, id), "applied");
    group.work(|group| done(group, &before[0].plan, 0).contains(&ActionKind::RestoreDatabase));
    group.clock += 79_000;
    assert_eq!(ends(&mut group), "restored");
    assert_eq!(outage_ms(&rollout_view(&group.state.history[0]), group.clock), Some(79_000));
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
fn a_repeated_command_never_goes_one_upgrade_further() {
    let (mut group, first) = completed(Strategy::Offline);
    group.approve_and_start(&group.plan("27.0.0"));
    let second = group.state.rollout.as_ref().unwrap().id;
    assert_eq!([roll_back(&mut group, first), roll_back(&mut group, second)], ["LK3042", "applied"]);
    assert_eq!(ends(&mut group), "aborted");
    assert!(candidate(&group.state, None).is_err());
    assert_eq!(candidate(&group.state, Some(&version("20.6.1"))).unwrap().id, first);
}

#[test]
fn a_restart_keeps_it_possible_and_a_clean_up_or_another_database_does_not() {
    let mut group = clean_up::after(&["26.4.0", "26.5.0"]);
    assert_eq!(candidate(&group.state, None).unwrap().plan.to, version("26.5.0"));
    group.approve_and_start(&clean_up::made(&group).unwrap().0);
    ends(&mut group);
    assert_eq!(candidate(&group.state, None).unwrap_err().code(), "LK3042");

    let (mut group, id) = completed(Strategy::Offline);
    group.approve_and_start(&group.plan_by(Strategy::Rolling, "20.6.1"));
    ends(&mut group);
    assert_eq!(candidate(&group.state, None).unwrap().id, id);
    set_cluster(&mut group, SAMPLE.replace(":5432", ":5433"));
    assert_eq!(roll_back(&mut group, id), "LK3042");
}

#[test]
fn users_are_out_again_and_nothing_more_is_lost_once_the_backup_is_restored() {
    use lockkeeper_core::view::{picture::outage_ended, rollback::rollback};
    let (mut group, id) = completed(Strategy::Offline);
    approve(&mut group);
    assert_eq!(roll_back(&mut group, id), "applied");
    for (done, backups) in [(ActionKind::LockOut, 1), (ActionKind::Unlock, 0)] {
        group.work(|group| {
            group.state.rollout.as_ref().is_some_and(|rollout| {
                rollout.plan.restore.iter().any(|step| step.action.kind() == done && rollout.is_done(step.id))
            })
        });
        let rollout = group.state.rollout.as_ref().unwrap();
        assert_eq!(rollback(&group.state, rollout, &[].into()).backups.len(), backups, "{done}");
        assert_eq!(outage_ended(&rollout_view(rollout)), None);
    }
    assert_eq!(ends(&mut group), "restored");
    assert!(outage_ended(&rollout_view(&group.state.history[0])).is_some());
}

#[test]
fn without_a_balancer_the_day_before_a_rollback_is_no_outage() {
    let (head, rest) = SAMPLE.split_once("[balancers.front]").unwrap();
    let mut group =
        Group::new(&format!("{head}[databases.main]{}", rest.split_once("[databases.main]").unwrap().1));
    group.approve_and_start(&group.plan("26.5.0"));
    let id = group.state.rollout.as_ref().unwrap().id;
    assert_eq!(ends(&mut group), "completed");
    group.clock += 86_400_000;
    approve(&mut group);
    assert_eq!(roll_back(&mut group, id), "applied");
    group.lead();
    group.clock += 700;
    assert_eq!(ends(&mut group), "restored");
    assert_eq!(outage_ms(&rollout_view(group.state.history.back().unwrap()), group.clock), Some(700));
}

#[test]
fn no_loss_is_promised_only_if_every_member_has_established_it_for_its_files() {
    use lockkeeper_core::{
        observe::{FileFacts, HostFacts, RollbackFacts},
        view::rollback::rollback,
    };
    let (group, _) = completed(Strategy::Rolling);
    for (files, loses, promised) in [
        (Some(FileFacts::default()), false, true),
        (Some(FileFacts { set_aside: vec!["/opt/upload".into()], ..FileFacts::default() }), true, false),
        (Some(FileFacts::unknown("no record")), false, false),
        (None, false, false),
    ] {
        let answers = [("n1", Some(FileFacts::default())), ("n2", files)].map(|(name, files)| {
            let rollback = Some(RollbackFacts { files, ..RollbackFacts::default() });
            (crate::common::member(name), Ok(HostFacts { rollback, ..HostFacts::default() }))
        });
        let view = rollback(&group.state, &group.state.history[0], &answers.into());
        assert_eq!((view.loses_data, view.loses_rows()), (loses, false));
        assert_eq!(view.about_files().concat().contains("no data is lost"), promised);
    }
}
