//! A cluster without `schema.query`.

use crate::common::{
    SAMPLE, cluster,
    drive::{Group, good},
    observed, plan, plan_with,
};
use lockkeeper_core::{
    fault::FaultCode,
    guard::{Databases, Learnt, fit, pairs},
    plan::{Action, StepValue},
    rollout::{Command, OutcomeResult, StepPhase, stored::check_readable, trust::FEATURE},
};

const PLANNED: &str = "catalog:01";
const BACKED_UP: &str = "catalog:02";
const MIGRATED: &str = "catalog:03";

/// The sample with another line in place of its `schema`.
fn file(schema: &str) -> String {
    SAMPLE.replace(SAMPLE.lines().find(|line| line.starts_with("schema ")).unwrap(), schema)
}

/// A rollout whose tool succeeds and leaves `migrated`. Closing its attempt reads `closed`.
fn rollout(migrated: &str, closed: &str) -> Group {
    let (mut group, spec) = (Group::new(&file("")), cluster(&file("")));
    let plan = group.bound_here(plan(&spec, &observed(&spec, "20.6.1", PLANNED), "26.5.0").unwrap().0);
    group.approve_and_start(&plan);
    group.left = closed.into();
    while !group.lead().is_empty() || !group.assignments().is_empty() {
        for assignment in group.assignments() {
            let (name, value) = match &assignment.step.action {
                Action::Backup(step) => (StepValue::CatalogAtBackup.of(&step.database), BACKED_UP),
                Action::UpgradeDatabase(step) => (StepValue::CatalogMigrated.of(&step.database), migrated),
                _ => {
                    group.finish(&assignment);
                    continue;
                }
            };
            let mut result = good(&assignment);
            let OutcomeResult::Done { outputs, .. } = &mut result else { panic!() };
            outputs.insert(name, value.into());
            group.outcome(&assignment.attempt, result);
        }
    }
    group
}

#[test]
fn an_unchanged_catalog_is_a_success_unless_the_migration_had_changed_it() {
    assert!(rollout(BACKED_UP, BACKED_UP).state.rollout.is_none());
    let lost = rollout(MIGRATED, BACKED_UP).state.rollout.unwrap();
    let is_lost =
        |id| matches!(lost.phase(id), Some(StepPhase::Failed { code, .. }) if code == "migration-lost");
    assert!(lost.plan.steps.iter().any(|step| is_lost(step.id)));
}

#[test]
fn the_boot_guard_tolerates_a_changed_catalog_only_for_the_current_release() {
    let known = pairs(&rollout(MIGRATED, MIGRATED).state);
    let read = |value: &str| [("main".parse().unwrap(), value.to_owned())].into();
    let learnt = Learnt::from([("26.5.0".to_owned(), read("catalog:04"))]);
    for (version, value, wanted) in [
        ("26.5.0", MIGRATED, Databases::Fit),
        ("26.5.0", "catalog:04", Databases::Fit),
        ("26.5.0", "catalog:05", Databases::Unlike),
        ("26.5.0", BACKED_UP, Databases::Unfit),
        ("20.6.1", BACKED_UP, Databases::Fit),
        ("20.6.1", MIGRATED, Databases::Unfit),
        ("20.6.1", "catalog:05", Databases::Unfit),
        // The site has added a query.
        ("26.5.0", "26", Databases::Unlike),
    ] {
        assert_eq!(fit(&known, &learnt, version, &read(value)), wanted, "{version} {value}");
    }
}

#[test]
fn an_expected_version_and_an_adoption_need_a_query() {
    for (schema, adopt, code) in
        [("schema.after = '26'", false, FaultCode::AfterWithoutQuery), ("", true, FaultCode::AdoptUnjudged)]
    {
        let spec = cluster(&file(schema));
        let report = plan_with(&spec, &observed(&spec, "20.6.1", PLANNED), "26.5.0", adopt).unwrap_err();
        assert!(report.has(code), "{report}");
    }
}

#[test]
fn it_waits_until_every_agent_can_read_a_fingerprint() {
    let set = Command::SetCluster {
        text: file(""),
        profile: String::new(),
        spec: Box::new(crate::common::earlier::stored_by_0_5(&file(""))),
    };
    let mut group = Group::at_level(6, SAMPLE, "");
    assert!(check_readable(&group.state, &set).is_err());
    group.update_agents(FEATURE);
    assert!(check_readable(&group.state, &set).is_ok());
}
