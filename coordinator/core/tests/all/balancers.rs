//! Two ways to work a balancer, in one form of plan and cluster file.

use crate::common::{SAMPLE, cluster, drive::Group, member, observed, plan};
use lockkeeper_core::{
    cluster::{BalancerKind, BalancerSpec},
    lint::lint,
    plan::{ActionKind, Targets},
    rollout::{Command, health_url::latest_order},
};

/// Logs, snapshots and plan files of groups that knew HAProxy only must go on reading, and hash alike.
#[test]
fn haproxy_is_kept_as_it_ever_was() {
    let kept = r#"{"kind":"haproxy","socket":"tcp://10.77.0.10:9999","backend":"app","servers":{"n1":"n1","n2":"n2","n3":"n3"},"drain_wait":60000,"executors":["db1","n1"]}"#;
    let spec = crate::common::earlier::stored_by_0_5(SAMPLE);
    let front = spec.balancers.values().next().unwrap();
    assert_eq!(serde_json::to_string(front).unwrap(), kept);
    assert_eq!(&serde_json::from_str::<BalancerSpec>(kept).unwrap(), front);
}

#[test]
fn a_plan_takes_the_program_along() {
    let mut spec = crate::common::earlier::stored_by_0_5(SAMPLE);
    let command = vec!["/usr/local/lib/lockkeeper/nlb".to_owned()];
    for balancer in spec.balancers.values_mut() {
        balancer.kind = BalancerKind::Program { command: command.clone() };
    }
    let (made, _) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
    assert_eq!(lint(&made).errors(), 0, "{}", lint(&made));
    let written = serde_json::to_string(&made.targets).unwrap();
    assert!(written.contains(r#""kind":"program","command":["/usr/local/lib/lockkeeper/nlb"]"#), "{written}");
    assert_eq!(serde_json::from_str::<Targets>(&written).unwrap(), made.targets);
}

/// Older agents would drop the key, and then wait where the others do not.
#[test]
fn admitting_at_once_is_for_agents_that_know_it() {
    let features = |text: String| {
        let spec = crate::common::earlier::stored_by_0_5(&text);
        let (made, _) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
        let set = Command::SetCluster { text, profile: String::new(), spec: Box::new(spec) };
        [set.feature(), made.feature()]
    };
    let with =
        |value| SAMPLE.replace("[balancers.front]", &format!("[balancers.front]\nadmit_at_once = {value}"));
    assert_eq!(features(with(true)), [6, 6]);
    assert_eq!(features(with(false)), [1, 1]);
}

#[test]
fn a_health_url_fails_from_the_committed_old_state_until_the_admission() {
    let entry =
        "[balancers.url]\nkind = 'health'\nport = 7480\nservers = { n2 = 'n2:80' }\n[balancers.front]";
    let mut group = Group::new(&SAMPLE.replace("[balancers.front]", entry));
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    let order = |group: &Group| latest_order(&group.state, &"url".parse().unwrap(), &member("n2"));
    let assigned = |group: &Group, kind| {
        group
            .assignments()
            .into_iter()
            .find(|a| a.step.action.kind() == kind && a.step.target.to_string() == "url/n2")
    };
    let advance = |group: &mut Group, kind, meanwhile| {
        while assigned(group, kind).is_none() {
            assert_eq!(order(group), meanwhile);
            let due = group.assignments();
            due.iter().for_each(|assignment| group.finish(assignment));
            assert!(group.lead().len() + due.len() > 0);
        }
    };
    advance(&mut group, ActionKind::Drain, None);
    assert_eq!(order(&group), None);
    let attempt = assigned(&group, ActionKind::Drain).unwrap().attempt;
    let drained = Some((attempt.token, true));
    let captured =
        crate::common::drive::original(&assigned(&group, ActionKind::Drain).unwrap().step.action).to_owned();
    group.must(None, Command::RecordChange { attempt, captured });
    advance(&mut group, ActionKind::Admit, drained);
    let admitted = Some((assigned(&group, ActionKind::Admit).unwrap().attempt.token, false));
    assert_eq!(order(&group), admitted);
    group.work(|group| group.state.rollout.is_none());
    assert_eq!(order(&group), admitted);
}

#[test]
fn a_plan_compares_its_forecast_with_the_budget_of_a_hold() {
    let fits = |budget: &str| {
        let spec = crate::common::earlier::stored_by_0_5(
            &SAMPLE.replace("[balancers.front]", &format!("[balancers.front]\nhold = '{budget}'")),
        );
        let (made, report) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
        let set = Command::SetCluster { text: String::new(), profile: String::new(), spec: Box::new(spec) };
        assert_eq!((lint(&made).errors(), lockkeeper_core::rollout::stored::fields_feature(&set)), (0, 8));
        assert_eq!(report.hold[0].wait, report.forecast.outage);
        report.hold[0].fits
    };
    assert_eq!([fits("2s"), fits("10min")], [false, true]);
}

#[test]
fn a_plan_does_not_know_whether_nginx_has_a_maintenance_page() {
    let page = |kind: Option<BalancerKind>, maintenance: Option<&str>| {
        let mut spec = cluster(&SAMPLE.replace("[balancers.front]", "[balancers.front]\nhold = '2s'"));
        let front = spec.balancers.values_mut().next().unwrap();
        front.kind = kind.unwrap_or_else(|| front.kind.clone());
        front.maintenance = maintenance.map(Into::into);
        let (_, report) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
        serde_json::to_value(&report.hold[0]).unwrap()["page"].as_bool()
    };
    let nginx = BalancerKind::Nginx { upstream: "app".into(), command: Vec::new() };
    assert_eq!(
        [page(None, None), page(None, Some("sorry")), page(Some(nginx), None)],
        [Some(false), Some(true), None]
    );
}

#[test]
fn only_members_above_the_capacity_floor_go_out_ahead_of_a_hold() {
    for (hold, floor, wanted) in
        [("", 1, ""), ("hold = '30s'", 2, "front/n3"), ("hold = '30s'", 0, "front/n2 front/n3")]
    {
        let mut spec = cluster(&SAMPLE.replace("[balancers.front]", &format!("[balancers.front]\n{hold}")));
        spec.policy.capacity_floor = floor;
        let (made, _) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
        let ahead = made.steps.iter().filter(|step| step.stage == lockkeeper_core::plan::Step::AHEAD);
        assert_eq!(ahead.map(|step| step.target.to_string()).collect::<Vec<_>>().join(" "), wanted);
        assert_eq!(lint(&made).errors(), 0);
    }
}
