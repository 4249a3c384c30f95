//! What the agent switches on SQL Server is part of every way of a plan, whatever the profile is.

use crate::{
    common::{cluster, observed, plan},
    products::{PRODUCTS, shipped},
};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::FaultCode,
    lint::lint,
    plan::{Action, ActionKind, Plan, PlanReport, Step, Target, commands, trial},
    preflight::trial::{TrialNeed, need},
    profile::ProfileCatalog,
    rollout::{Command, stored::fields_feature},
    time::LogTime,
};

fn planned(text: &str, (_, from, to, schema): (&str, &str, &str, &str)) -> Plan {
    let spec = cluster(text);
    plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|report| panic!("{report}")).0
}

/// The built-in settings among the steps that they must surround, without repetitions.
fn outline(way: &[Step]) -> String {
    let word = |step: &Step| match &step.action {
        Action::ChangeSetting(set) => set.built_in.as_ref().map(|_| format!("-{}", set.name)),
        Action::RestoreSetting(set) => set.built_in.as_ref().map(|_| format!("+{}", set.name)),
        Action::StopService(_) => Some("stop".to_owned()),
        Action::LockOut(_) => Some("lock".to_owned()),
        Action::Unlock(_) => Some("unlock".to_owned()),
        Action::StartService(_) => Some("start".to_owned()),
        Action::Admit(_) => Some("admit".to_owned()),
        _ => None,
    };
    let mut words: Vec<String> = way.iter().filter_map(word).collect();
    words.dedup();
    words.join(" ")
}

#[test]
fn replication_and_jobs_return_before_the_start_and_the_group_after_it() {
    let text = shipped("uwm").replace("# availability_replicas", "availability_replicas");
    let plan = planned(&text, PRODUCTS[3]);
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    let back = "unlock +publications +agent-jobs start admit +availability-group";
    let whole = format!("stop -agent-jobs -publications -availability-group lock {back}");
    assert_eq!([&plan.steps, &plan.undo, &plan.restore].map(|way| outline(way)), [&whole, back, &whole]);
    for (way, version) in [(&plan.steps, &plan.to), (&plan.restore, &plan.from)] {
        let recreated = way.iter().filter_map(|step| match &step.action {
            Action::RestoreSetting(set) if set.name.as_str() == "publications" => set.built_in.as_ref(),
            _ => None,
        });
        let recreated: Vec<_> = recreated.map(|own| (own.database.as_str(), &own.version)).collect();
        assert_eq!(recreated, [("personalization", version)]);
    }
    assert!(commands(&plan).iter().all(|command| !command.argv.is_empty()));
    let spec = cluster(&text);
    assert!(
        spec.databases
            .values()
            .flat_map(|database| &database.executors)
            .all(|name| spec.members.contains_key(name))
    );
    let apply = Command::Apply { plan: Box::new(plan), skipped: [].into(), start_at: None };
    assert_eq!(fields_feature(&apply), 9, "an older agent would run the empty commands");
}

#[test]
fn other_products_pause_jobs_and_leave_a_group_too() {
    for product in &PRODUCTS[1..3] {
        let more = "pause_jobs = true\navailability_replicas = ['sql9:1433']\naccept_untested";
        let plan = planned(&shipped(product.0).replace("\naccept_untested", &format!("\n{more}")), *product);
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        for way in [&plan.steps, &plan.restore] {
            let outline = outline(way);
            let parts =
                ["-agent-jobs -availability-group lock", "+agent-jobs start", "admit +availability-group"];
            assert!(parts.iter().all(|part| outline.contains(part)), "{}: {outline}", product.0);
        }
    }
}

/// Without a balancer the members' passes are told as "first" and "others".
#[test]
fn the_plans_table_shows_when_each_setting_returns() {
    let text = shipped("uwm").replace("# availability_replicas", "availability_replicas");
    let (head, rest) = text.split_once("[balancers.front]").unwrap();
    for text in [format!("{head}{}", rest.split_once("\n\n").unwrap().1), text.clone()] {
        let plan = planned(&text, PRODUCTS[3]);
        let lines = PlanReport::new(&plan, None, Vec::new()).lines;
        for step in &plan.steps {
            let Target::Database(database) = &step.target else { continue };
            let line = lines.iter().find(|line| line.steps.contains(&step.id)).unwrap();
            assert!(line.place.contains(database.as_str()), "step {} is hidden in {line:?}", step.id);
        }
    }
}

#[test]
fn a_subscriber_is_another_database_of_the_file() {
    let (text, right) = (shipped("uwm"), r#"subscribers = ["site-b"]"#);
    let subscribes: Vec<bool> =
        cluster(&text).databases.values().map(|spec| spec.access.switched.subscribes).collect();
    assert_eq!(subscribes, [false, false, true]);
    for (wrong, code) in [
        (r#"subscribers = ["site-c"]"#, FaultCode::UnknownReference),
        (r#"subscribers = ["personalization"]"#, FaultCode::UnknownReference),
        ("subscribers = []", FaultCode::UnknownReference),
        (r#"subscribers = ["site-b"], timeout = "0s""#, FaultCode::OutOfRange),
    ] {
        let refused = read_cluster("cluster.toml", &text.replace(right, wrong), &ProfileCatalog::built_in());
        assert!(refused.expect_err(wrong).has(code), "{wrong}");
    }
}

/// Profisee's migration is a dialog, which a trial of the backup does not need.
#[test]
fn a_trial_of_the_backup_can_be_asked_for_and_an_upgrade_makes_none() {
    for product in &PRODUCTS[1..] {
        let plan = planned(&shipped(product.0), *product);
        let member = plan.bound.members.keys().next().unwrap();
        let order =
            trial::order(&plan, member, &Default::default()).unwrap_or_else(|report| panic!("{report}"));
        let migrations = plan.steps.iter().filter(|step| step.action.kind() == ActionKind::UpgradeDatabase);
        assert_eq!(order.upgrades.len(), migrations.count());
        assert!(matches!(need(&plan, Default::default(), LogTime(0), false), TrialNeed::Impossible { .. }));
    }
}
