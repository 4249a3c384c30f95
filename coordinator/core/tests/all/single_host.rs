//! One agent both migrates a database and manages its lockout; the application is a superuser.

use crate::common::{
    UNATTENDED_SAMPLE, cluster,
    drive::{Group, bad, person},
    member, observed, plan,
    scenario::{Scenario, code},
};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::FaultCode,
    identity::Role,
    lint::lint,
    plan::ActionKind,
    profile::ProfileCatalog,
    rollout::{Command, assignment::SOLE_AGENT},
};

const WITNESSES: &str =
    "[witnesses.db1]\naddress = '10.77.0.20:7440'\n[witnesses.db2]\naddress = '10.77.0.21:7440'\n";

/// The sample with n1 as its only member and executor.
fn text(witnesses: &str, policy: &str) -> String {
    let (head, rest) = UNATTENDED_SAMPLE.split_once("[members.n2]").unwrap();
    format!("{head}{witnesses}[policy]\n{policy}{}", rest.split_once("[policy]").unwrap().1)
        .replace("capacity_floor   = 2", "")
        .replace(", n2 = \"n2\", n3 = \"n3\"", "")
        .replace("[\"db1\", \"n1\"]", "[\"n1\"]")
        .replace("[\"db1\", \"n3\"]", "[\"n1\"]")
}

fn started(witnesses: &str, policy: &str) -> Scenario {
    let mut group = Group::new(&text(witnesses, policy));
    group.approve_and_start(&group.plan("26.5.0"));
    Scenario { group }
}

#[test]
fn the_plan_has_one_warning() {
    for witnesses in ["", WITNESSES] {
        let spec = cluster(&text(witnesses, ""));
        let (plan, report) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
        let has = |code| report.warnings.iter().any(|warning| warning.code == code);
        assert!(has(FaultCode::SoleAgent) && !has(FaultCode::FewExecutors), "{:?}", report.warnings);
        let linted = lint(&plan);
        assert!(
            !linted.has(FaultCode::LawExecutorNotMigrating) && !linted.has(FaultCode::FewExecutors),
            "{linted}"
        );
    }
}

#[test]
fn an_unable_second_executor_does_not_leave_the_member_alone() {
    let spec = cluster(&text(WITNESSES, "").replace("[\"n1\"]", "[\"db1\", \"n1\"]"));
    let mut seen = observed(&spec, "20.6.1", "23");
    seen.members.get_mut(&member("db1")).unwrap().actions.remove(&ActionKind::LockOut);
    assert!(plan(&spec, &seen, "26.5.0").unwrap_err().has(FaultCode::NobodyMayUpgrade));
}

#[test]
fn it_upgrades_and_an_operator_rolls_back() {
    for witnesses in ["", WITNESSES] {
        let mut scenario = started(witnesses, "");
        assert!(scenario.until(ActionKind::AdmitMigration).inputs.contains_key(SOLE_AGENT));
        assert_eq!(scenario.ends(), "completed");

        let mut scenario = started(witnesses, "");
        scenario.until(ActionKind::StartService);
        let rollback =
            Command::Rollback { rollout: scenario.rollout().id, reason: "slow".into(), accept_loss: true };
        assert_eq!(code(&scenario.group.commit(Some(&person("ola", Role::Operator)), rollback)), "applied");
        assert_eq!(scenario.ends(), "restored");
    }
}

#[test]
fn a_failed_step_is_rolled_back_automatically() {
    use ActionKind::{AdmitMigration, Backup, CreateLogin, UpgradeDatabase};
    for (kind, end) in [
        (Backup, "aborted"),
        (CreateLogin, "aborted"),
        (AdmitMigration, "aborted"),
        (UpgradeDatabase, "restored"),
    ] {
        let mut scenario = started("", "on_failure = 'rollback'");
        scenario.group.left = "25".into();
        let assignment = scenario.until(kind);
        scenario.group.outcome(&assignment.attempt, bad(None));
        assert_eq!(scenario.ends(), end, "{kind}");
    }
}

#[test]
fn witnesses_wait_for_the_host_and_it_then_locks_its_own_migration_out() {
    let mut scenario = started(WITNESSES, "on_failure = 'rollback'");
    scenario.group.leader = member("db1");
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.up.remove(&member("n1"));
    scenario.group.clock += 60_000;
    scenario.group.work(|_| false);
    assert!(scenario.halted());
    scenario.group.left = "25".into();
    scenario.group.outcome(&migration.attempt, bad(None));
    assert_eq!(scenario.ends(), "restored");
}

#[test]
fn it_restores_and_migrates_again() {
    let mut scenario = started("", "");
    scenario.group.left = "25".into();
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    scenario.group.outcome(&migration.attempt, bad(None));
    scenario.close();
    assert_eq!(scenario.restore_first(), "applied");
    scenario.group.left = "26".into();
    assert_eq!(scenario.ends(), "completed");
}

#[test]
fn a_superuser_as_application_is_named_and_accepted() {
    let (head, rest) = UNATTENDED_SAMPLE.split_once("infrastructure = [").unwrap();
    let with =
        |keys: &str| format!("{head}{keys}{}", rest.split_once("\n]").unwrap().1).replace("owner  ", "# ");
    let spec = cluster(&with("infrastructure = []\napplication = 'app'\naccept_sysadmin = 'Ada'"));
    let (_, report) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
    assert!(report.warnings.iter().any(|warning| warning.message.contains("acts as the superuser app")));
    for (keys, code) in [
        ("accept_sysadmin = 'Ada'", FaultCode::SharedLogin),
        (
            "infrastructure = [{ login = 'app' }]\napplication = 'app'\naccept_sysadmin = 'Ada'",
            FaultCode::SharedLogin,
        ),
    ] {
        assert!(
            read_cluster("cluster.toml", &with(keys), &ProfileCatalog::built_in()).unwrap_err().has(code)
        );
    }
}
