//! SQL Server was never tried on a real server: no cluster file gets by without somebody who accepts that, and no plan
//! leaves it unsaid.

use crate::common::{SAMPLE, cluster, observed, plan};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::FaultCode,
    plan::{Glyphs, PlanReport},
    profile::ProfileCatalog,
};

const ACCEPTED: &str = "unproven = \"Ada: tried on a copy\"";

/// The sample cluster on SQL Server, with these lines more in its database.
fn file(lines: &str) -> String {
    let engine = "engine         = \"postgres\"";
    assert!(SAMPLE.contains(engine));
    SAMPLE.replace(engine, &format!("engine = \"sqlserver\"\n{lines}"))
}

fn faults(lines: &str) -> String {
    match read_cluster("cluster.toml", &file(lines), &ProfileCatalog::built_in()) {
        Ok(_) => String::new(),
        Err(report) => {
            assert!(report.has(FaultCode::MissingKey), "{report}");
            report.text()
        }
    }
}

#[test]
fn sql_server_needs_somebody_who_accepts_it() {
    let tls = "tls = { ca = \"file:/etc/ca.pem\" }";
    assert!(faults(tls).contains("write accept_untested"));
    assert!(faults(ACCEPTED).contains("lacks the key \"tls\""));
    assert_eq!(faults(&format!("{tls}\n{ACCEPTED}")), "");
}

/// The sample with all that SQL Server needs, and these lines more.
fn accepted(lines: &str) -> String {
    file(&format!("tls = {{ ca = \"file:/etc/ca.pem\" }}\n{ACCEPTED}\n{lines}"))
}

/// Whether it can log in depends on the agent that tries, which `check` asks.
#[test]
fn the_administrator_may_be_an_account_of_windows() {
    let spec = cluster(&accepted("").replace("user = \"lockkeeper\"", r"user = 'FIRM\lockkeeper'"));
    let users: Vec<_> = spec.databases.values().map(|one| &one.admin.as_ref().unwrap().user).collect();
    assert_eq!(users, [r"FIRM\lockkeeper"]);
}

#[test]
fn everybody_who_may_upgrade_has_an_account_of_its_own() {
    let read = |accounts: &str| {
        let text = accepted(&format!("holders = {{ {accounts} }}"));
        let text = text.replace("user = \"lockkeeper\"", r"user = 'FIRM\lk'");
        read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).err().map(|report| report.text())
    };
    assert_eq!(read(r"n1 = 'FIRM\a', n2 = 'FIRM\b', n3 = 'FIRM\c'"), None);
    for (accounts, told) in [
        (r"n1 = 'FIRM\a', n2 = 'FIRM\b'", "n3 may run the migration but has no account"),
        (r"n1 = 'FIRM\a', n2 = 'FIRM\b', n3 = 'firm\A'", "share an account"),
        (r"n1 = 'FIRM\a', n2 = 'FIRM\b', n3 = 'c'", "is not a Windows account"),
        (r"n1 = 'FIRM\a', n2 = 'FIRM\b', n3 = 'FIRM\LK'", "cannot be locked out"),
        (r"n1 = 'FIRM\a', n2 = 'FIRM\b', n3 = 'FIRM\c', n9 = 'FIRM\d'", "n9"),
    ] {
        let said = read(accounts).unwrap_or_default();
        assert!(said.contains(told), "{accounts}: {said}");
    }
}

#[test]
fn a_snapshot_is_a_backup_method_of_sql_server_alone() {
    let spec = cluster(&accepted("way_back = \"snapshot\""));
    let (_, report) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
    assert!(report.text(Glyphs::Unicode).contains("compare the snapshot"));
    let postgres = SAMPLE.replace("engine         =", "way_back = \"snapshot\"\nengine =");
    for wrong in [postgres, accepted("way_back = \"copy\"")] {
        let report = read_cluster("cluster.toml", &wrong, &ProfileCatalog::built_in()).unwrap_err();
        assert!(report.text().contains("way_back"), "{report}");
    }
}

#[test]
fn every_plan_says_that_it_is_not_proven_and_who_accepts_that() {
    let spec = cluster(&file(&format!("tls = {{ ca = \"file:/etc/ca.pem\" }}\n{ACCEPTED}")));
    let (made, report) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
    assert!(report.warnings.iter().any(|warning| warning.code == FaultCode::EngineUnproven));
    // A plan that was kept as a file says it again.
    let shown = PlanReport::new(&made, None, Vec::new()).text(Glyphs::Unicode);
    // Lines are wrapped at the screen's width.
    let words = shown.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(words.contains("not tested on a real server; accepted: \"Ada: tried on a copy\""), "{shown}");
    assert!(words.contains("fencing table: advisory"), "{shown}");
    // Whoever accepts it is in the hash that is approved.
    let mut other = spec.clone();
    other.databases.values_mut().for_each(|database| database.unproven = "Bob".to_owned());
    let (second, _) = plan(&other, &observed(&other, "20.6.1", "23"), "26.5.0").unwrap();
    assert_ne!(made.hash, second.hash);
}

#[test]
fn consent_to_a_sysadmin_is_shown_with_the_plan_and_approved_with_it() {
    let planned = |lines: &str| {
        let spec = cluster(&accepted(lines));
        let (made, _) = plan(&spec, &observed(&spec, "20.6.1", "23"), "26.5.0").unwrap();
        let warnings = PlanReport::new(&made, None, Vec::new()).warnings;
        (made.hash, warnings.iter().any(|warning| warning.code == FaultCode::SysadminMigration))
    };
    let (with, without) = (planned("accept_sysadmin = 'Ada'"), planned(""));
    assert!(with.1 && !without.1 && with.0 != without.0);
    for wrong in ["service_login = 'app'", "accept_sysadmin = 'Ada'\nservice_login = 'Lockkeeper'"] {
        let report = read_cluster("cluster.toml", &accepted(wrong), &ProfileCatalog::built_in()).unwrap_err();
        assert!(report.has(FaultCode::SharedLogin), "{report}");
    }
}

#[test]
fn only_sql_server_has_named_instances() {
    let read = |text: &str, instance: &str| {
        let line = text.lines().find(|line| line.starts_with("instances")).unwrap();
        let text = text.replace(line, &format!("instances = ['{instance}']"));
        read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).map(drop)
    };
    for good in [r"sql1\UWM", r"sql1.example.com\UWM_2:50123", r"[fd00::1]\UWM"] {
        read(&accepted(""), good).unwrap();
        assert!(read(SAMPLE, good).unwrap_err().has(FaultCode::BadAddress), "{good}");
    }
    for bad in
        [r"sql1\", r"\UWM", r"sql1\\UWM", r"sql1\UWM,1433", r"sql1:1433\UWM", r"sql1\UWM:0", "sql1,1433"]
    {
        assert!(read(&accepted(""), bad).unwrap_err().has(FaultCode::BadAddress), "{bad}");
    }
}
