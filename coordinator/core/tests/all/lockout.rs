//! The database is locked from before its backup until every member has the new release.

use crate::{
    common::{
        SAMPLE, catalog, cluster, cluster_with,
        drive::{Group, done, place},
        observed, plan, version,
    },
    products::{PRODUCTS, sample},
};
use lockkeeper_core::{
    fault::FaultCode,
    ids::{ClusterId, Digest},
    lint::lint,
    plan::{
        ActionKind::{Backup, LockOut, SwitchRelease, Unlock},
        Observed, PlanInput, Strategy,
        lockout::LockoutGaps,
    },
    rollout::amend::as_planned,
};

#[test]
fn every_built_in_profile_locks_first_and_unlocks_last() {
    let products = PRODUCTS.map(|(name, from, to, schema)| (sample(name), from, to, schema));
    for (text, from, to, schema) in
        products.into_iter().chain([(SAMPLE.to_owned(), "20.6.1", "26.5.0", "23")])
    {
        let spec = cluster(&text);
        let kinds: Vec<_> = plan(&spec, &observed(&spec, from, schema), to)
            .unwrap()
            .0
            .steps
            .iter()
            .map(|step| step.action.kind())
            .collect();
        assert!(place(&kinds, LockOut) < place(&kinds, Backup), "{}", spec.profile);
        assert!(!kinds[place(&kinds, Unlock)..].contains(&SwitchRelease), "{}", spec.profile);
    }
}

#[test]
fn one_member_that_is_not_switched_keeps_it_locked() {
    let mut group = Group::new(SAMPLE);
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    let slow = plan.steps.iter().find(|step| step.action.kind() == SwitchRelease).unwrap().id;
    for _ in 0..100 {
        group.lead();
        group
            .assignments()
            .iter()
            .filter(|assignment| assignment.step.id != slow)
            .for_each(|assignment| group.finish(assignment));
    }
    assert_eq!(done(&group, &plan, 0).last(), Some(&SwitchRelease));
    assert!(!done(&group, &plan, 0).contains(&Unlock));
}

#[test]
fn a_rollout_of_an_earlier_release_is_amended_in_its_own_order() {
    let (spec, mut group) = (cluster(SAMPLE), Group::new(SAMPLE));
    let (seen, lockout_gaps) =
        (observed(&spec, "20.6.1", "23"), LockoutGaps { during_backup: true, before_switch: true });
    let first =
        group.bound_here(plan(&spec, &Observed { lockout_gaps, ..seen.clone() }, "26.5.0").unwrap().0);
    group.approve_and_start(&first);
    let (again, _) =
        plan(&spec, &as_planned(group.state.rollout.as_ref().unwrap(), &seen), "26.5.0").unwrap();
    assert_eq!((LockoutGaps::of(&again), lint(&again).errors()), (lockout_gaps, 0));
    assert_eq!(again.steps, first.steps);
}

#[test]
fn it_is_not_moved_past_a_command_of_the_profile() {
    let command = "do = \"run\"\non = \"database\"\nwith = { command = [\"/bin/true\"] }\nprove = [{ command = [\"/bin/true\"] }]\n[[stage.step]]\n";
    let generic = lockkeeper_core::profile::BUILT_IN[0].1.replace("\"generic\"", "\"own\"");
    let profile = generic.replace("do   = \"shut-door\"", &format!("{command}do = \"shut-door\""));
    let spec = cluster_with(&SAMPLE.replace("\"generic\"", "\"own\""), &profile);
    let (plan, report) = lockkeeper_core::plan::plan(&PlanInput {
        cluster_id: &ClusterId("c-1".into()),
        cluster: &spec,
        cluster_version: 1,
        cluster_digest: &Digest::of(b"cluster"),
        profile: catalog(&profile).get(&spec.profile).unwrap(),
        observed: &observed(&spec, "20.6.1", "23"),
        strategy: Strategy::Offline,
        to: &version("26.5.0"),
        parent: None,
        adopt: false,
        timings: None,
        reboot: false,
    })
    .unwrap();
    assert_eq!(LockoutGaps::of(&plan), LockoutGaps { during_backup: true, before_switch: false });
    assert_eq!(report.warnings.iter().filter(|fault| fault.code == FaultCode::LockoutGap).count(), 1);
}

#[test]
fn only_a_switch_waits_for_old_processes_and_ends_them_only_by_policy() {
    use lockkeeper_core::{
        rollout::old_processes::{OLD_PROCESSES, ended_after},
        time::Millis,
    };
    for (policy, wanted) in [("", None), ("end_old_processes = \"30s\"", Some(Millis::from_secs(30)))] {
        let mut group = Group::new(&SAMPLE.replacen("[policy]", &format!("[policy]\n{policy}"), 1));
        let (plan, mut switches) = (group.plan("26.5.0"), 0);
        group.approve_and_start(&plan);
        for _ in 0..100 {
            group.lead();
            for assignment in group.assignments() {
                let planned = plan.steps.iter().find(|step| step.id == assignment.step.id).unwrap();
                let is_switch = planned.action.kind() == SwitchRelease;
                assert_eq!(assignment.inputs.contains_key(OLD_PROCESSES), is_switch);
                assert_eq!(assignment.step.deadline.hard > planned.deadline.hard, is_switch);
                assert_eq!(ended_after(&assignment.inputs), wanted.filter(|_| is_switch));
                switches += usize::from(is_switch);
                group.finish(&assignment);
            }
        }
        assert_eq!(switches, plan.bound.members.len());
    }
}
