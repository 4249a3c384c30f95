//! The samples of products on Windows, which name parts and no script, and the defaults that make commands of those names.

use crate::{
    common::{cluster, drive::Group, observed, plan},
    products::{PRODUCTS, sample, shipped},
};
use lockkeeper_core::{
    cluster::read_cluster,
    lint::lint,
    plan::{Action, ActionKind, Plan, action::CredentialDelivery},
    profile::{BUILT_IN, ProfileCatalog, read_profile},
};
use serde_json::Value;

fn planned((profile, from, to, schema): (&str, &str, &str, &str)) -> Plan {
    let spec = cluster(&shipped(profile));
    plan(&spec, &observed(&spec, from, schema), to).unwrap_or_else(|report| panic!("{report}")).0
}

/// The first word of every command, wherever it stands.
fn programs<'v>(value: &'v Value, all: &mut Vec<&'v str>) {
    match value {
        Value::Object(fields) => {
            all.extend(fields.get("argv").and_then(|argv| argv[0].as_str()));
            fields.values().for_each(|field| programs(field, all));
        }
        Value::Array(items) => items.iter().for_each(|item| programs(item, all)),
        _ => {}
    }
}

/// What is said of a cluster file, when it is read or when it is planned with.
fn refusal(text: &str, (_, from, to, schema): (&str, &str, &str, &str)) -> String {
    match read_cluster("cluster.toml", text, &ProfileCatalog::built_in()) {
        Err(report) => report.text(),
        Ok(_) => {
            let spec = cluster(text);
            plan(&spec, &observed(&spec, from, schema), to).expect_err("it is refused").text()
        }
    }
}

#[test]
fn a_sample_runs_nothing_that_a_site_would_have_to_write() {
    for product in &PRODUCTS[1..] {
        let plan = planned(*product);
        assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
        let (whole, mut all) = (serde_json::to_value(&plan).unwrap(), Vec::new());
        programs(&whole, &mut all);
        assert!(all.len() > 20, "{all:?}");
        all.retain(|program| *program != "lockkeeper" && !program.ends_with("/replication/sqlserver"));
        assert_eq!(all, [""; 0], "{}", product.0);
    }
}

/// A command that waits for a person whom nobody tells would wait for a day.
#[test]
fn whoever_is_waited_for_is_told_and_gets_the_login() {
    for product in &PRODUCTS[1..] {
        let plan = planned(*product);
        for step in plan.steps.iter().chain(&plan.undo).chain(&plan.restore) {
            let argv = match &step.action {
                Action::UpgradeDatabase(upgrade) => {
                    assert!(matches!(upgrade.credential, CredentialDelivery::Environment { .. }));
                    assert!(!upgrade.by_hand.is_empty());
                    &upgrade.command.argv
                }
                Action::ChangeSetting(setting) | Action::RestoreSetting(setting) => &setting.write.argv,
                _ => continue,
            };
            assert_eq!(argv.iter().any(|word| word == "--by-hand"), !step.dialog().is_empty(), "{argv:?}");
        }
    }
}

#[test]
fn a_command_that_is_left_out_is_missed_unless_its_parts_are_named() {
    let without = |line: &str| {
        let text = sample("uwm");
        assert!(text.contains(line), "{line}");
        refusal(&text.replace(line, ""), PRODUCTS[3])
    };
    let said = without("stop   = [\"/opt/uwm/site\", \"stop\"]");
    assert!(said.contains(r#""service.stop" is not set, and its default needs "windows.sites""#), "{said}");
    assert!(without("login = \"/etc/uwm/answers.template\"").contains("upgrade.login"));
    let said = refusal(&shipped("prysm-chc").replace("tool = \"hand\"", ""), PRODUCTS[2]);
    assert!(said.contains("upgrade.run"), "{said}");
}

#[test]
fn a_default_is_made_of_parameters_that_can_stand_there() {
    let (_, text) = BUILT_IN.iter().find(|(name, _)| name.contains("uwm")).unwrap();
    let used = "\"--within\", \"{parameter.windows.directories}\"";
    assert!(text.contains(used));
    for (wrong, told) in [
        ("\"{parameter.windows.directory}\"", "did you mean"),
        ("\"--within={parameter.windows.directories}\"", "as a whole list element"),
        ("\"{parameter.service.start}\"", "itself refers to parameters"),
    ] {
        let said = read_profile("mine.toml", &text.replace(used, wrong)).expect_err(wrong).text();
        assert!(said.contains(told) && said.contains("website.own"), "{said}");
    }
}

/// A wrong name would otherwise be found when users are out.
#[test]
fn what_a_member_changes_before_the_upgrade_can_be_read_by_day() {
    let spec = cluster(&shipped("prysm-chc"));
    let (_, text) = BUILT_IN.iter().find(|(name, _)| name.contains("prysm-chc")).unwrap();
    let profile = read_profile("prysm-chc.toml", text).unwrap();
    let looks = profile.own_setting_looks(&spec, spec.members.keys().next().unwrap()).unwrap();
    let names: Vec<&str> = looks.keys().map(|name| name.as_str()).collect();
    assert_eq!(names, ["auto-start", "cloud-port", "log-service"]);
}

/// The program for replication is on the executor alone. A member on Windows that tried it would wait for good, with users out.
#[test]
fn settings_of_a_database_are_read_again_by_its_executor() {
    let text = sample("uwm").replace("lockout   =", "executors = [\"n3\"]\nlockout   =");
    let (spec, (_, from, to, schema)) = (cluster(&text), PRODUCTS[3]);
    let mut group = Group::new(&text);
    let plan = group.bound_here(plan(&spec, &observed(&spec, from, schema), to).unwrap().0);
    group.approve_and_start(&plan);
    let (mut read, mut upgraders) = (Vec::new(), Vec::new());
    while group.state.rollout.is_some() {
        let led = group.lead().len();
        let assignments = group.assignments();
        assert!(led + assignments.len() > 0, "it stands still after entry {}", group.state.applied);
        for assignment in assignments {
            let (kind, member) = (assignment.step.action.kind(), assignment.attempt.member.to_string());
            upgraders.extend((kind == ActionKind::UpgradeDatabase).then(|| member.clone()));
            if assignment.held.iter().any(|setting| setting.name.as_str() == "replication") {
                read.push((kind, member));
            }
            group.finish(&assignment);
        }
    }
    assert!(!upgraders.contains(&"n3".to_owned()), "{upgraders:?}");
    assert_eq!(read, vec![(ActionKind::AdmitHolder, "n3".to_owned()); 3]);
}
