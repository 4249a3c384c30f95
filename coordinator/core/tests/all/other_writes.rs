//! What a rollout makes of writes by logins that the lockout admits.

use crate::common::{
    UNATTENDED_SAMPLE,
    drive::{BEFORE, Group, bad, good, person},
    member,
    scenario::{Scenario, main},
};
use lockkeeper_core::{
    identity::Role,
    observe::{ForeignLocks, HostFacts, Looks},
    plan::{ActionKind, Direction, StepValue},
    preflight::{gate, rollback::limits_of_site},
    profile::ProfileCatalog,
    rollout::{
        Command, OutcomeResult,
        automatic::needs_operator,
        loss::UNCOUNTED,
        other_writes::{LOSS_ACCEPTED, OTHER_WRITES_FEATURE, OtherWrites, WATCH, WATCH_UNTIL_UNLOCK},
        trust::FEATURE,
    },
    view::rollback::rollback,
};

fn site(on_failure: &str, feature: u32) -> Scenario {
    let text = UNATTENDED_SAMPLE.replace("[policy]", &format!("[policy]\non_failure = \"{on_failure}\""));
    let mut group = Group::at_level(feature, &text, "");
    group.approve_and_start(&group.plan("26.5.0"));
    Scenario { group }
}

fn finish(scenario: &mut Scenario, kind: ActionKind, more: impl IntoIterator<Item = (String, String)>) {
    let assignment = scenario.until(kind);
    let mut result = good(&assignment);
    if let OutcomeResult::Done { outputs, .. } = &mut result {
        outputs.extend(more);
    }
    scenario.group.outcome(&assignment.attempt, result);
}

/// The migration fails and leaves `schema`.
pub fn fail_migration(scenario: &mut Scenario, schema: &str, report: Option<&OtherWrites>) {
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.outcome(&migration.attempt, bad(None));
    let report = report.map(|report| report.output(&main()));
    finish(
        scenario,
        ActionKind::CloseGrant,
        report.into_iter().chain([(StepValue::SchemaFound.of(&main()), schema.into())]),
    );
}

fn seen() -> OtherWrites {
    OtherWrites::Seen("root wrote".into())
}

#[test]
fn a_write_during_the_migration_stops_the_automatic_restore() {
    let mut scenario = site("rollback", FEATURE);
    fail_migration(&mut scenario, "24", Some(&seen()));
    scenario.group.work(|_| false);
    assert!(needs_operator(scenario.rollout()) && scenario.rollout().way() == Direction::Forward);
    let preview = rollback(&scenario.group.state, scenario.rollout(), &Looks::new());
    assert!(preview.loses_rows() && preview.backups[&main()].lost.rows.is_none());
}

#[test]
fn it_goes_back_if_no_write_was_seen_or_nothing_has_to_be_restored() {
    for (schema, report) in
        [("24", OtherWrites::None), ("24", OtherWrites::Unknown("restart".into())), (BEFORE, seen())]
    {
        let mut scenario = site("rollback", FEATURE);
        fail_migration(&mut scenario, schema, Some(&report));
        assert_eq!(scenario.ends(), "restored", "{report:?}");
    }
}

#[test]
fn a_write_that_the_rollback_finds_must_be_accepted() {
    let mut scenario = site("rollback", FEATURE);
    fail_migration(&mut scenario, "24", Some(&OtherWrites::None));
    finish(&mut scenario, ActionKind::LockOut, [seen().output(&main())]);
    scenario.group.work(|_| false);
    assert!(needs_operator(scenario.rollout()));
    let accept = Command::Restore { reason: "a log table".into(), accept_loss: Some(UNCOUNTED) };
    scenario.group.must(Some(&person("ola", Role::Operator)), accept);
    assert!(scenario.until(ActionKind::RestoreDatabase).inputs.contains_key(LOSS_ACCEPTED));
    assert_eq!(scenario.ends(), "restored");
}

#[test]
fn the_watch_needs_new_agents_and_leaves_a_halt_to_its_operator() {
    for (on_failure, feature, expected) in [
        ("rollback", FEATURE, [true, true, false]),
        ("halt", FEATURE, [true, false, false]),
        ("rollback", OTHER_WRITES_FEATURE - 1, [false; 3]),
    ] {
        let inputs = site(on_failure, feature).until(ActionKind::CloseGrant).inputs;
        assert_eq!(
            [WATCH, WATCH_UNTIL_UNLOCK, LOSS_ACCEPTED].map(|input| inputs.contains_key(input)),
            expected
        );
    }
}

#[test]
fn check_and_plan_name_the_limits_of_the_automatic_rollback() {
    let limited = ForeignLocks {
        unwatched: vec!["sa".into()],
        uncounted: Some("large".into()),
        cannot_carry: Some("no grant".into()),
        ..ForeignLocks::default()
    };
    for (on_failure, seen, count) in
        [("rollback", limited.clone(), 3), ("rollback", ForeignLocks::default(), 0), ("halt", limited, 0)]
    {
        let scenario = site(on_failure, FEATURE);
        let looks: Looks =
            [(member("n1"), Ok(HostFacts { locks: [(main(), Ok(seen))].into(), ..HostFacts::default() }))]
                .into();
        let warnings = gate::warn(&looks, &scenario.rollout().plan);
        assert_eq!(warnings.iter().filter(|fault| fault.code.to_string() == "LK2033").count(), count);
        let (spec, catalog) =
            (&scenario.group.state.config.as_ref().unwrap().spec, ProfileCatalog::built_in());
        assert_eq!(limits_of_site(spec, catalog.get(&spec.profile).unwrap(), &looks).len(), count);
    }
}
