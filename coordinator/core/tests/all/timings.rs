//! Times that a rehearsal measured: they come out of a completed rollout and go into a plan of the same way.

use crate::common::{
    SAMPLE, cluster,
    drive::{BEFORE, Group},
    observed, version,
};
use lockkeeper_core::{
    audit::Trail,
    fault::{FaultCode, Report},
    ids::{ClusterId, Digest, LogIndex},
    lint::lint,
    plan::{
        ActionKind, Glyphs, Observed, Plan, PlanInput, PlanReport, Step, Strategy, TargetRole, Timings,
        read_timings,
    },
    profile::ProfileCatalog,
    time::Millis,
    view::{HistoryRollout, Stamp, history},
};

/// What every agent needs for a step; those that are handed out together are done one after another.
const EACH: u64 = 700;

/// A group of clones that carried out its plan, or the beginning of it.
fn rehearsed(steps: usize) -> HistoryRollout {
    let mut clones = Group::new(SAMPLE);
    let plan = clones.plan("26.5.0");
    clones.approve_and_start(&plan);
    let mut done = 0;
    while done < steps {
        let led = clones.lead().len();
        let assignments = clones.assignments();
        if led == 0 && assignments.is_empty() {
            break;
        }
        for assignment in assignments {
            clones.clock += EACH;
            clones.finish(&assignment);
            done += 1;
        }
    }
    let stamp = Stamp {
        source: "n1".into(),
        as_of: clones.clock,
        applied: LogIndex(0),
        leader: None,
        term: 1,
        stale: false,
    };
    history(&clones.state, &Trail::default(), stamp).rollouts.pop().unwrap()
}

fn timings() -> Timings {
    rehearsed(usize::MAX).timings.expect("it is completed")
}

fn planned(to: &str, timings: Option<&Timings>) -> Result<(Plan, PlanReport), Report> {
    planned_after(to, timings, Vec::new())
}

fn planned_after(
    to: &str,
    timings: Option<&Timings>,
    earlier: Vec<Timings>,
) -> Result<(Plan, PlanReport), Report> {
    let spec = cluster(SAMPLE);
    let catalog = ProfileCatalog::built_in();
    lockkeeper_core::plan::plan(&PlanInput {
        cluster_id: &ClusterId("production".into()),
        cluster: &spec,
        cluster_version: 1,
        cluster_digest: &Digest::of(b"cluster"),
        profile: catalog.get(&spec.profile).unwrap(),
        observed: &Observed { earlier, ..observed(&spec, "20.6.1", BEFORE) },
        strategy: Strategy::Offline,
        to: &version(to),
        parent: None,
        adopt: false,
        timings,
        reboot: false,
    })
}

fn step(plan: &Plan, kind: ActionKind) -> &Step {
    plan.steps.iter().find(|step| step.action.kind() == kind).unwrap()
}

#[test]
fn a_completed_rollout_tells_what_its_steps_took() {
    assert_eq!(rehearsed(5).timings, None, "one that is under way tells nothing");
    let timings = timings();
    let of = |kind| timings.steps.iter().find(|measured| measured.step.action == kind);
    let upgrade = of(ActionKind::UpgradeDatabase).unwrap();
    assert_eq!(upgrade.took, Millis(EACH));
    assert!(matches!(&upgrade.step.on, TargetRole::Database(name) if name.as_str() == "main"));
    assert_eq!(of(ActionKind::Drain), None, "clones have no users to wait for");
    assert_eq!(read_timings("night.timings", &timings.text()).unwrap_or_else(|r| panic!("{r}")), timings);
}

#[test]
fn of_several_members_the_slowest_counts() {
    let (plan, _) = planned("26.5.0", None).unwrap_or_else(|r| panic!("{r}"));
    let timings = Timings::new(&plan, |id| Some(Millis(u64::from(id.0))));
    let stops: Vec<&Step> =
        plan.steps.iter().filter(|step| step.action.kind() == ActionKind::StopService).collect();
    let took: Vec<Millis> = timings
        .steps
        .iter()
        .filter(|measured| measured.step.action == ActionKind::StopService)
        .map(|measured| measured.took)
        .collect();
    assert_eq!(stops.len(), 3);
    assert_eq!(took, [Millis(u64::from(stops[2].id.0))]);
}

/// The last upgrade knows more of this cluster than a profile's estimates, though it was another one.
#[test]
fn a_plan_takes_its_forecast_from_the_last_upgrade() {
    let mut last = timings();
    for measured in &mut last.steps {
        match measured.step.action {
            ActionKind::Backup => measured.took = Millis::from_secs(900),
            ActionKind::UpgradeDatabase => measured.took = Millis(1),
            _ => {}
        }
    }
    let (estimated, _) = planned("26.6.0", None).unwrap_or_else(|r| panic!("{r}"));
    let (plan, report) = planned_after("26.6.0", None, vec![last.clone()]).unwrap_or_else(|r| panic!("{r}"));
    let (was, is) = (step(&estimated, ActionKind::Backup), step(&plan, ActionKind::Backup));
    assert_eq!((is.estimate, is.deadline), (Millis::from_secs(900), was.deadline));
    let upgrade = |plan| step(plan, ActionKind::UpgradeDatabase).estimate;
    assert_eq!(upgrade(&plan), upgrade(&estimated), "a quick migration says nothing of the next");
    assert!(report.text(Glyphs::Ascii).contains("(based on 20.6.1 -> 26.5.0, not rehearsed)"));
    // Of another profile or strategy nothing is taken, and a rehearsal of this very way knows better.
    let other = Timings { strategy: Strategy::Rolling, ..last.clone() };
    assert_eq!(planned_after("26.6.0", None, vec![other]).unwrap_or_else(|r| panic!("{r}")).0, estimated);
    let rehearsed = planned_after("26.5.0", Some(&timings()), vec![last]).unwrap_or_else(|r| panic!("{r}"));
    assert_eq!(rehearsed.0, planned("26.5.0", Some(&timings())).unwrap_or_else(|r| panic!("{r}")).0);
}

#[test]
fn a_plan_takes_its_forecast_and_limits_from_a_rehearsal() {
    let mut timings = timings();
    let slow = timings.steps.iter_mut().find(|m| m.step.action == ActionKind::StartService).unwrap();
    slow.took = Millis::from_secs(400);
    let (estimated, told) = planned("26.5.0", None).unwrap_or_else(|r| panic!("{r}"));
    assert!(told.text(Glyphs::Ascii).contains("(estimated, not rehearsed)"));
    let (plan, report) = planned("26.5.0", Some(&timings)).unwrap_or_else(|r| panic!("{r}"));

    let (was, is) = (step(&estimated, ActionKind::Backup), step(&plan, ActionKind::Backup));
    assert_eq!((is.estimate, is.deadline.soft), (Millis(EACH), Millis::from_secs(10)));
    assert_eq!(is.deadline.hard, was.deadline.hard, "no attempt ends sooner because clones were quick");
    let start = step(&plan, ActionKind::StartService);
    assert_eq!((start.estimate, start.deadline.soft), (Millis::from_secs(400), Millis::from_secs(800)));
    assert_eq!(start.deadline.hard, Millis::from_secs(1600), "the usual ten minutes would have been too few");
    let drain = |plan| step(plan, ActionKind::Drain).clone();
    assert_eq!(drain(&plan), drain(&estimated));
    assert_eq!(plan.undo, estimated.undo);

    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    assert_ne!(plan.hash, estimated.hash);
    let from = plan.bound.rehearsed.as_ref().unwrap();
    assert_eq!(from.timings, Digest::of(timings.text().as_bytes()));
    let text = report.text(Glyphs::Ascii);
    let count = format!("{} of {} steps as measured on library", from.steps, plan.steps.len());
    assert!(text.contains("(as rehearsed)") && text.contains(&count), "{text}");
}

/// Users are put out if the forecast fits into the window, and estimates are the same for any size.
#[test]
fn a_window_that_relies_on_estimates_is_warned_of() {
    let window = "[window]\ntz = \"UTC\"\nstart = \"22:00\"\nend = \"05:00\"\n\n[policy]";
    let window = cluster(&SAMPLE.replace("[policy]", window)).window;
    let warns = |plan: &Plan| {
        let report = PlanReport::new(plan, None, Vec::new());
        report.warnings.iter().any(|warning| warning.code == FaultCode::WindowGuessed)
    };
    let measured = timings();
    for (timings, warned) in [(None, true), (Some(&measured), false)] {
        let (mut plan, _) = planned("26.5.0", timings).unwrap_or_else(|r| panic!("{r}"));
        assert!(!warns(&plan), "no window, nothing relies on it");
        plan.policy.window.clone_from(&window);
        assert_eq!(warns(&plan), warned);
    }
}

#[test]
fn timings_of_another_way_are_refused() {
    let timings = timings();
    let refused = |timings: &Timings| planned("26.5.0", Some(timings)).err().unwrap();
    let other = Timings { profile_digest: "0".repeat(64), ..timings.clone() };
    assert!(refused(&other).has(FaultCode::TimingsOther));
    let other = Timings { to: version("26.6.0"), ..timings.clone() };
    assert!(refused(&other).has(FaultCode::TimingsOther));
    let newer = timings.text().replace("\"timings\":1", "\"timings\":2");
    for text in ["", "{}", newer.as_str()] {
        let report = read_timings("night.timings", text).err().unwrap();
        assert!(report.has(FaultCode::TimingsUnreadable), "{report}");
    }
}
