//! Shared files that are copied while users work: where that stands in a plan, and what waits for it.

use crate::{
    common::{
        cluster,
        drive::{Group, done},
        observed, plan,
    },
    products::{PRODUCTS, sample},
};
use lockkeeper_core::{
    fault::FaultCode,
    lint::lint,
    plan::{Action, ActionKind, Observed, Phase, Plan},
    rollout::{Command, Hours, amend::as_planned},
    time::Millis,
};

const WINDOW: &str = "\n[window]\ntz = \"UTC\"\nstart = \"20:00\"\nend = \"06:00\"\nlast_start = \"22:00\"\n";

fn planned(text: &str) -> Plan {
    let ((_, from, to, schema), spec) = (PRODUCTS[0], cluster(text));
    let (plan, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|r| panic!("{r}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    plan
}

/// Where a plan copies ahead.
fn places(plan: &Plan) -> Vec<usize> {
    (0..plan.steps.len()).filter(|at| plan.steps[*at].action.is_copy_ahead()).collect()
}

#[test]
fn content_is_copied_right_before_the_outage_and_finished_in_it() {
    let plan = planned(&sample("alfresco"));
    let outage = plan.steps.iter().position(|step| step.phase == Phase::Outage).unwrap();
    assert_eq!(places(&plan), [outage - 1]);
    assert_eq!(
        Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None }.feature(),
        4,
        "release 0.1.0 cannot read it"
    );
    // Whoever takes the copy of the day for that of the backup would lose what users wrote since.
    let mut wrong = plan.clone();
    for step in &mut wrong.steps {
        if let Action::CopyFiles(files) = &mut step.action {
            files.ahead = true;
        }
    }
    assert!(lint(&wrong).has(FaultCode::LawFilesWithSet), "{}", lint(&wrong));
}

#[test]
fn nothing_is_copied_ahead_into_a_release_or_against_the_cluster_file() {
    let text = sample("alfresco");
    let line = text.lines().find(|line| line.starts_with("content ")).unwrap();
    let (old, new) = ("old = \"/srv/alfresco/{from}\"", "new = \"/srv/alfresco/{to}\"");
    let with = |keys: &str| places(&planned(&text.replace(line, &format!("content = {{ {old}, {keys} }}"))));
    assert_eq!(with(new).len(), 1);
    assert_eq!(with(&format!("{new}, ahead = false")).len(), 0);
    assert_eq!(with("new = \"/opt/alfresco/{to}/alf_data\"").len(), 0);
}

#[test]
fn the_copy_does_not_wait_for_the_window_and_does_not_begin_the_rollout() {
    let text = sample("alfresco") + WINDOW;
    let mut group = Group::new(&text);
    let plan = group.bound_here(planned(&text));
    assert!(matches!(places(&plan)[..], [0, _]), "{:?}", places(&plan));
    group.approve_and_start(&plan);
    let (hours, again) = (|n: u64| Millis(n * 3_600_000), Millis(86_400_000));
    for too_late in [Hours::Closed { again }, Hours::Open { left: hours(7), begin: Millis(0), again }] {
        group.hours = Some(too_late);
        group.work(|_| false);
        assert_eq!(done(&group, &plan, 0), [ActionKind::CopyFiles]);
    }
    group.hours = Some(Hours::Open { left: hours(10), begin: hours(2), again });
    group.work(|_| false);
    assert!(group.state.rollout.is_none());
}

/// A rollout that release 0.1.0 began has no such step.
#[test]
fn an_amended_plan_copies_ahead_only_if_the_first_one_does() {
    let ((_, from, to, schema), text) = (PRODUCTS[0], sample("alfresco"));
    let spec = cluster(&text);
    for nothing_ahead in [false, true] {
        let seen = observed(&spec, from, schema);
        let (first, _) = plan(&spec, &Observed { nothing_ahead, ..seen.clone() }, to).unwrap();
        let mut group = Group::new(&text);
        let first = group.bound_here(first);
        group.approve_and_start(&first);
        let (again, _) = plan(&spec, &as_planned(group.state.rollout.as_ref().unwrap(), &seen), to).unwrap();
        assert_eq!((places(&again), places(&again).is_empty()), (places(&first), nothing_ahead));
    }
}
