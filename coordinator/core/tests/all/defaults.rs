//! What a cluster file means by the keys that it lacks.

use crate::common::{cluster, drive::BEFORE, observed, plan};
use lockkeeper_core::{
    cluster::{BackupMethod, ClusterSpec, OnFailure},
    plan::{ActionKind, Plan},
};

const FILE: &str = r#"cluster = "shop"
profile = "linux"
members = { n1.address = "10.0.0.1:7440", n2.address = "10.0.0.2:7440" }
[parameters]
release = { kind = "directories", directory = "/srv/shop" }
service.units = ["shop"]
schema.query = "select version from meta"
ready.tcp = "{member.host}:80"
upgrade.command = ["{release}/migrate"]
[databases.main]
engine = "postgres"
instances = ["10.0.0.9:5432"]
name = "shop"
admin = { user = "lockkeeper", password = "file:/etc/pg" }
[balancers.front]
kind = "haproxy"
socket = "tcp://10.0.0.8:9999"
backend = "app"
servers = { n1 = "n1", n2 = "n2" }
"#;

const AUDIT: &str = r#"
[databases.other]
engine = "postgres"
instances = ["10.0.0.9:5432"]
name = "audit"
admin = { user = "lockkeeper", password = "file:/etc/pg" }
"#;

fn planned(spec: &ClusterSpec, is_prepared: bool) -> Plan {
    let mut seen = observed(spec, "1.0", BEFORE);
    seen.can_hold.extend(spec.balancers.keys().filter(|_| is_prepared).cloned());
    let (plan, _) = plan(spec, &seen, "2.0").unwrap();
    let report = lockkeeper_core::lint::lint(&plan);
    assert!(report.errors() == 0, "{report}");
    plan
}

fn count(plan: &Plan, kind: ActionKind) -> usize {
    plan.steps.iter().chain(&plan.restore).filter(|step| step.action.kind() == kind).count()
}

#[test]
fn a_file_without_a_policy_behaves_as_that_of_discover() {
    let written = "[policy]\non_failure = 'rollback'\nlongest_outage = 'auto'\nprefer_rolling = true\nsettle_in_service = true\napprovals = 0";
    let spec = cluster(FILE);
    assert_eq!(spec.policy, cluster(&format!("{FILE}{written}")).policy);
    assert_eq!(spec.policy, cluster(&format!("{FILE}[policy]")).policy);
    assert_eq!((spec.policy.on_failure, spec.policy.keep_upgrades), (OnFailure::Rollback, None));
    assert!(spec.databases.values().all(|database| database.backup_method == BackupMethod::Auto));
    assert_eq!(cluster(&format!("{FILE}[policy]\nfour_eyes = true")).policy.approvals, 1);
}

#[test]
fn requests_are_held_if_the_balancer_is_prepared() {
    let holds = |key: &str, is_prepared| {
        count(&planned(&cluster(&format!("{FILE}{key}")), is_prepared), ActionKind::MaintenanceOn) > 0
    };
    assert_eq!(
        [holds("", true), holds("", false), holds("hold = false", true), holds("hold = 'auto'", false)],
        [true, false, false, true]
    );
}

#[test]
fn a_command_that_names_no_database_migrates_all_of_a_server_at_once() {
    let runs = |file: String| {
        let plan = planned(&cluster(&file), false);
        assert_eq!([ActionKind::Backup, ActionKind::RestoreDatabase].map(|kind| count(&plan, kind)), [2, 2]);
        assert_eq!(plan.migrated().count(), 2);
        count(&plan, ActionKind::UpgradeDatabase)
    };
    assert_eq!(runs(format!("{FILE}{AUDIT}")), 1);
    assert_eq!(runs(format!("{FILE}{}", AUDIT.replace("10.0.0.9", "10.0.0.10"))), 2);
    assert_eq!(
        runs(format!("{}{AUDIT}", FILE.replace("/migrate\"", "/migrate\", \"{credential.database}\""))),
        2
    );
}
