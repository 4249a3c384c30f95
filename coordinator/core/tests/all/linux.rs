//! The profile `linux`: kinds of release, workers, reboots, and what a trial lets a plan expect.

use crate::{
    common::{
        catalog, cluster,
        drive::{BEFORE, Group, bad, person},
        member, observed, plan, version,
    },
    trial::{main, tried},
};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::FaultCode,
    identity::Role,
    ids::ClusterId,
    lint::lint,
    plan::{
        Action, ActionKind, Plan, PlanInput, Step, Strategy, Target,
        trial::{SchemaChange, Trial, TrialVerdict, TrialWay},
    },
    rollout::{Command, Status, amend::as_planned, authorise::authorise},
    time::Millis,
};

const SITE: &str = r#"
cluster = "shop"
profile = "linux"
members.n1.address = "10.0.0.1:7440"
members.n2.address = "10.0.0.2:7440"
members.job = { address = "10.0.0.3:7440", labels.role = "worker" }
reboot.patch = ["/usr/bin/patch-all"]
balancers.front = { kind = "haproxy", socket = "tcp://10.0.0.9:9999", backend = "app", hold = "30s", servers = { n1 = "n1", n2 = "n2" } }
databases.main = { engine = "postgres", instances = ["10.0.0.8:5432"], name = "shop", admin = { user = "lk", password = "file:/pg" } }
[parameters]
service = { units = ["shop"], roles.worker = "shop-worker tick.timer" }
schema = { query = "select v from meta", same = ["20.6.1 20.6.2"] }
upgrade.command = ["shop", "migrate"]
version.file = "/opt/shop/VERSION"
ready.http = "http://{member.host}/"
"#;
pub const DEB: &str = r#"kind = "deb", packages = ["shop"]"#;

pub fn site(release: &str) -> String {
    format!("{SITE}release = {{ {release} }}")
}

fn is_assigned(group: &Group, is: impl Fn(&Step) -> bool) -> bool {
    group.assignments().iter().any(|assignment| is(&assignment.step))
}

pub fn run_to(group: &mut Group, is: impl Fn(&Step) -> bool) {
    for _ in 0..100 {
        group.lead();
        if is_assigned(group, &is) {
            return;
        }
        group.assignments().iter().for_each(|assignment| group.finish(assignment));
    }
    panic!("the step was never assigned");
}

#[test]
fn every_kind_of_release_gives_safe_plans_and_compares_what_must_be_equal() {
    for (release, at_once) in [
        (r#"kind = "directories", directory = "/opt/shop""#, 3),
        (r#"kind = "in-place", path = "/opt/shop", install = ["get", "{version}"]"#, 3),
        (DEB, 1),
        (r#"kind = "rpm", packages = ["shop"]"#, 1),
        (r#"kind = "docker", image = "registry:5000/shop", files = ["/etc/shop"]"#, 1),
    ] {
        for strategy in Strategy::ALL {
            let mut group = Group::new(&site(release));
            let plan = group.plan_by(strategy, "20.6.2");
            assert_eq!(lint(&plan).errors(), 0, "{release}: {}", lint(&plan));
            assert!(plan.policy.upgraders.values().all(|may| *may == [member("n1"), member("n2")]));
            group.approve_and_start(&plan);
            group.lead();
            assert_eq!(group.assignments().len(), at_once, "{release}");
        }
    }
}

#[test]
fn an_incomplete_release_is_refused_with_the_file() {
    for (release, code) in [
        (r#"kind = "deb""#, FaultCode::MissingParameter),
        (r#"kind = "deb", packages = ["--purge"]"#, FaultCode::Unfilled),
        (r#"kind = "in-place", path = "/", install = ["get"]"#, FaultCode::Unfilled),
        (r#"kind = "deb", packages = ["shop"], data = ["media"]"#, FaultCode::Unfilled),
        (r#"kind = "in-place", path = "/opt/a", install = ["get"], data = ["../b"]"#, FaultCode::Unfilled),
        (r#"kind = "directories", directory = "/opt/a", data = ["/opt/a/media"]"#, FaultCode::Unfilled),
        (r#"kind = "podman", image = "shop:1", files = ["/etc/shop"]"#, FaultCode::Unfilled),
    ] {
        assert!(read_cluster("", &site(release), &catalog("")).unwrap_err().has(code), "{release}");
    }
}

#[test]
fn only_a_passed_trial_from_the_same_schema_sets_the_expected_one() {
    let spec = cluster(&site(DEB));
    for (verdict, before, after) in [
        (TrialVerdict::Succeeded, BEFORE, "77"),
        (TrialVerdict::Succeeded, "5", ""),
        (TrialVerdict::Failed, BEFORE, ""),
    ] {
        let mut seen = observed(&spec, "20.6.1", BEFORE);
        let mut trial = Trial {
            way: TrialWay::of(&plan(&spec, &seen, "26.5.0").unwrap().0),
            ..tried(verdict, Millis(1))
        };
        trial.report.schema = Some((before.into(), "77".into()));
        seen.trials.add(&main(), &trial);
        let steps = plan(&spec, &seen, "26.5.0").unwrap().0.steps;
        assert!(steps.iter().any(|step| matches!(&step.action, Action::UpgradeDatabase(upgrade) if upgrade.schema.after == after)), "{before}");
    }
}

#[test]
fn a_schema_version_that_stayed_in_the_trial_may_stay() {
    let spec = cluster(&site(DEB));
    let rows =
        SchemaChange { kind: "rows".into(), name: "runs".into(), change: "added".into(), detail: "1".into() };
    for changes in [Vec::new(), vec![rows]] {
        let mut seen = observed(&spec, "20.6.1", BEFORE);
        let way = TrialWay::of(&plan(&spec, &seen, "26.5.0").unwrap().0);
        let mut trial = Trial { way, ..tried(TrialVerdict::Succeeded, Millis(1)) };
        trial.report.schema = Some((BEFORE.into(), BEFORE.into()));
        trial.report.changes = changes;
        seen.trials.add(&main(), &trial);
        let steps = plan(&spec, &seen, "26.5.0").unwrap().0.steps;
        let expected = steps.iter().find_map(|step| match &step.action {
            Action::UpgradeDatabase(upgrade) => {
                Some((upgrade.schema.after.as_str(), upgrade.schema.may_stay))
            }
            _ => None,
        });
        assert_eq!(expected, Some(("", true)));
    }
}

#[test]
fn an_abort_returns_a_worker_whose_health_check_failed() {
    let mut group = Group::new(&site(DEB));
    group.approve_and_start(&group.plan_by(Strategy::Rolling, "20.6.2"));
    let of_worker =
        |kind| move |step: &Step| step.action.kind() == kind && step.target == Target::Member(member("job"));
    run_to(&mut group, of_worker(ActionKind::Prove));
    group.outcome(&group.assignments()[0].attempt, bad(None));
    group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "it crashes".into() });
    run_to(&mut group, of_worker(ActionKind::SwitchRelease));
}

fn reboot(group: &Group) -> Plan {
    let (config, catalog) = (group.state.config.as_ref().unwrap(), catalog(""));
    let (profile, seen) =
        (catalog.get(&config.spec.profile).unwrap(), observed(&config.spec, "20.6.1", BEFORE));
    let input = PlanInput {
        reboot: true,
        strategy: Strategy::Rolling,
        to: &version("20.6.1"),
        profile,
        observed: &seen,
        cluster: &config.spec,
        cluster_id: &ClusterId("c-1".into()),
        cluster_digest: &config.digest,
        cluster_version: config.version,
        adopt: false,
        parent: None,
        timings: None,
    };
    let (plan, _) = lockkeeper_core::plan::plan(&input).unwrap();
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    assert!(authorise(&group.state, profile, &plan, &seen).is_ok());
    plan
}

#[test]
fn a_reboot_waits_for_the_other_voters_and_outlasts_the_silence_of_its_host() {
    let mut group = Group::new(&site(DEB));
    group.leader = member("n2");
    group.approve_and_start(&reboot(&group));
    group.up.remove(&member("job"));
    group.clock += 60_000;
    group.lead();
    assert!(!is_assigned(&group, |_| true));

    group.up.insert(member("job"));
    run_to(&mut group, |step| step.action.reboots());
    assert_eq!(group.assignments()[0].attempt.member, member("n1"));
    group.up.remove(&member("n1"));
    group.clock += 60_000;
    assert!(group.lead().is_empty());

    group.up.insert(member("n1"));
    group.work(|_| false);
    assert!(matches!(group.state.history.back().unwrap().status(), Status::Completed { .. }));
}

#[test]
fn the_linter_refuses_a_reboot_of_a_running_member() {
    let mut plan = reboot(&Group::new(&site(DEB)));
    let reboot = plan.steps.iter().find(|step| step.action.reboots()).unwrap().clone();
    let id = plan.steps.iter().rfind(|step| step.target == reboot.target).unwrap().id;
    plan.steps[id.0 as usize - 1].action = reboot.action;
    assert!(lint(&plan).faults.iter().any(
        |fault| fault.code == FaultCode::LawRolling && fault.message.starts_with(&format!("step {id} "))
    ));
}

#[test]
fn with_a_hold_the_outage_begins_when_the_last_member_is_drained() {
    let mut group = Group::new(&site(DEB));
    group.approve_and_start(&group.plan_by(Strategy::Offline, "26.5.0"));
    let stop = |name| {
        move |step: &Step| {
            step.action.kind() == ActionKind::StopService && step.target == Target::Member(member(name))
        }
    };
    let began = |group: &Group| {
        lockkeeper_core::view::rollout_view(group.state.rollout.as_ref().unwrap()).outage_began
    };
    run_to(&mut group, stop("n2"));
    assert_eq!((group.assignments().len(), began(&group)), (1, None));
    run_to(&mut group, stop("n1"));
    assert!(began(&group).is_some());
}

#[test]
fn the_forecast_has_the_start_that_a_trial_measured() {
    let mut spec = cluster(&site(DEB));
    spec.policy.settle_in_service = false;
    let mut seen = observed(&spec, "20.6.1", BEFORE);
    let way = TrialWay::of(&plan(&spec, &seen, "26.5.0").unwrap().0);
    let mut trial = Trial { way, ..tried(TrialVerdict::Succeeded, Millis(1)) };
    trial.report.start_took = Some(Millis(90_000));
    seen.trials.add(&main(), &trial);
    let rest = plan(&spec, &seen, "26.5.0").unwrap().1.forecast.outage.0 - trial.whole().0;
    assert!((90_000..98_000).contains(&rest), "{rest}");
}

#[test]
fn a_disabled_member_is_not_the_one_that_serves_last() {
    let (spec, mut group) = (cluster(&site(DEB)), Group::new(&site(DEB)));
    let mut seen = observed(&spec, "20.6.1", BEFORE);
    let later = seen.clone();
    seen.balancers
        .insert(spec.balancers.keys().next().unwrap().clone(), [(member("n1"), "maint".into())].into());
    let first = group.bound_here(plan(&spec, &seen, "26.5.0").unwrap().0);
    let ahead = first.steps.iter().rfind(|step| step.stage == Step::AHEAD).unwrap();
    assert_eq!(ahead.target, Target::Member(member("n1")));
    group.approve_and_start(&first);
    let amended = as_planned(group.state.rollout.as_ref().unwrap(), &later);
    assert_eq!(plan(&spec, &amended, "26.5.0").unwrap().0.steps, first.steps);
}

#[test]
fn a_plan_asks_for_the_tried_release_unless_it_was_made_without_that_trial() {
    for release in [DEB, r#"kind = "directories", directory = "/opt/shop", source = "/srv/{version}""#] {
        let spec = cluster(&site(release));
        let mut seen = observed(&spec, "20.6.1", BEFORE);
        let without = plan(&spec, &seen, "26.5.0").unwrap().0;
        let mut trial = Trial { way: TrialWay::of(&without), ..tried(TrialVerdict::Succeeded, Millis(1)) };
        trial.report.release = "tried".into();
        seen.trials.add(&main(), &trial);
        let with = plan(&spec, &seen, "26.5.0").unwrap().0;
        for (made, tree) in [(without, ""), (with, "tried")] {
            assert_eq!(made.stage_of(&member("job")).unwrap().tree, tree);
            assert_eq!(seen.trials.unexpected(&made).is_some(), tree.is_empty());
            let mut again = seen.clone();
            again.trials = again.trials.expected_by(&made);
            assert_eq!(plan(&spec, &again, "26.5.0").unwrap().0, made);
        }
    }
}

#[test]
fn data_paths_reach_the_switch() {
    for (data, kept) in [("", None), (r#", data = ["./media/", "media/big"]"#, Some("media"))] {
        let text = site(&format!(r#"kind = "directories", directory = "/opt/shop"{data}"#));
        let plan = Group::new(&text).plan_by(Strategy::Offline, "20.6.2");
        let paths = &plan.link_switch_of(&member("n1")).unwrap().data;
        assert_eq!(*paths, Vec::from_iter(kept));
        assert_eq!(plan.stage_of(&member("n1")).unwrap().own, *paths);
    }
}

#[test]
fn a_migration_at_start_waits_for_any_kind_of_probe() {
    use serde_json::{Value, json};
    let with = |keys: &str| format!("{}\n{keys}", site(DEB));
    let waits_for = |keys: &str| -> Value {
        let spec = cluster(&with(keys));
        let (plan, _) = plan(&spec, &observed(&spec, "20.6.1", BEFORE), "26.5.0").unwrap();
        let until = plan.steps.iter().find_map(|step| match &step.action {
            Action::UpgradeDatabase(upgrade) => upgrade.until.as_ref(),
            _ => None,
        });
        json!(until.map(|until| &until.probes))
    };
    assert_eq!(waits_for(""), Value::Null);
    let log = |file: &str| json!([{ "probe": "log", "file": file, "must": ["up"], "must_not": [] }]);
    assert_eq!(waits_for("upgrade.until_line = 'up'"), log(""));
    assert_eq!(waits_for("upgrade.until_line = 'up'\nupgrade.until_log = '/l'"), log("/l"));
    let all =
        waits_for("upgrade.until = 'http://h/'\nupgrade.until_tcp = 'h:1'\nupgrade.until_command = ['/up']");
    let found = [&all[0]["url"], &all[1]["address"], &all[2]["command"]["argv"][0], &all[3]];
    assert_eq!(json!(found), json!(["http://h/", "h:1", "/up", null]));
    let no_line = read_cluster("", &with("upgrade.until_log = '/l'"), &catalog(""));
    assert!(no_line.unwrap_err().has(FaultCode::MissingParameter));
}
