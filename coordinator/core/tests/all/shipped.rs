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
        // PowerShell runs deploy/sample/uwm.ps1.
        all.retain(|program| !["lockkeeper", "powershell.exe"].contains(program));
        assert_eq!(all, [""; 0], "{}", product.0);
    }
}

/// A command that waits for a person whom nobody tells would wait for a day.
#[test]
fn whoever_is_waited_for_is_told_and_gets_the_login() {
    for (profile, from, to, schema) in &PRODUCTS[1..] {
        let spec = cluster(&shipped(profile).replace("tool = \"cmdlets\"", "tool = \"hand\""));
        let (plan, _) = plan(&spec, &observed(&spec, from, schema), to).unwrap();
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
    assert!(without("read  = [\"/opt/uwm/site\", \"installed\"]").contains("installation.read"));
    let said = refusal(&shipped("prysm-chc").replace("tool = \"hand\"", "tool = \"command\""), PRODUCTS[2]);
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
    let (_, text) = BUILT_IN.iter().find(|(name, _)| name.contains("prysm-chc-v2")).unwrap();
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
    assert_eq!(read, vec![(ActionKind::AdmitMigration, "n3".to_owned()); 3]);
}

#[test]
fn prysm_needs_its_license_database_and_consent_to_a_sysadmin() {
    let text = shipped("prysm-chc");
    assert!(refusal(&text.replace("accept_sysadmin", "# "), PRODUCTS[2]).contains("[LK2080]"));
    let (head, rest) = text.split_once("[databases.licensing]").unwrap();
    let without = format!("{head}{}", rest.split_once("\n\n").unwrap().1);
    assert!(refusal(&without, PRODUCTS[2]).contains("LK1202"));
}

/// Enabling them may start a pool, and a start halts if something runs already.
#[test]
fn automatic_starts_of_iis_return_only_after_the_start() {
    for (profile, from, to, schema) in &PRODUCTS[2..] {
        for name in [(*profile).to_owned(), format!("by-scripts/{profile}")] {
            let plan = planned((&name, from, to, schema));
            assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
            let mut found = 0;
            for way in [&plan.steps, &plan.undo, &plan.restore] {
                for (at, step) in way.iter().enumerate() {
                    if matches!(&step.action, Action::RestoreSetting(one) if one.name.as_str() == "auto-start")
                    {
                        let mut earlier = way[..at].iter().filter(|other| other.target == step.target);
                        assert!(
                            earlier.any(|other| other.action.kind() == ActionKind::StartService),
                            "{name}"
                        );
                        found += 1;
                    }
                }
            }
            assert!(found >= 6, "{name}: {found}");
        }
    }
}
