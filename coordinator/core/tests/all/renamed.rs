//! Renamed keys and values: both names give the same result.

use crate::common::{SAMPLE, cluster};
use lockkeeper_core::{
    cluster::read_cluster,
    fault::{FaultCode, Report},
    profile::{ProfileCatalog, read_profile},
};

const PROFILE: &str = include_str!("../../../../deploy/sample/profile.toml");

/// Databases and receivers that use every renamed key and value.
const MORE: &str = r#"
[databases.windows]
engine = "sqlserver"
instances = ["sql:1433"]
name = "app"
admin = { user = "lk", password = "env:PW" }
tls = { ca = "file:/ca.pem" }
backup_method = "snapshot"
accept_untested = "Ada"
migration_accounts = { n1 = 'D\a', n2 = 'D\b', n3 = 'D\c' }
[databases.file]
engine = "sqlite"
instances = ["/srv"]
name = "app"
lockout = "rename-file"
[[notify]]
on = ["action-needed", "revert-overdue"]
run = ["/bin/page"]
"#;

const KEYS: [(&str, &str); 4] = [
    ("backup_method", "way_back"),
    ("lockout", "door"),
    ("accept_untested", "unproven"),
    ("migration_accounts", "holders"),
];

const PROFILE_NAMES: [(&str, &str); 6] = [
    ("upgrade_paths =", "ladder ="),
    ("verify =", "prove ="),
    ("verify-no-writers", "prove-no-writers"),
    ("verify-backup", "prove-backup"),
    ("unlock-database", "open-door"),
    ("lock-database", "shut-door"),
];

fn replaced(text: &str, names: &[(&str, &str)]) -> String {
    names.iter().fold(text.to_owned(), |text, (from, to)| {
        assert!(text.contains(from), "{from}");
        text.replace(from, to)
    })
}

/// Repeats the last line that sets `key`, under the former name.
fn with_both(text: &str, key: &str, former: &str) -> String {
    let line = text.lines().rfind(|line| line.starts_with(key)).unwrap();
    text.replacen(line, &format!("{line}\n{}", line.replacen(key, former, 1)), 1)
}

fn codes(report: &Report) -> Vec<FaultCode> {
    report.faults.iter().map(|fault| fault.code).collect()
}

#[test]
fn a_cluster_file_reads_the_same_under_former_names() {
    for loss in
        [("retry-if-unmodified", "regrant-if-untouched"), ("restore-and-retry", "restore-and-regrant")]
    {
        let text = replaced(SAMPLE, &[("loss = \"halt\"", &format!("loss = {:?}", loss.0))]) + MORE;
        let values = [
            loss,
            ("rename-file", "path-per-epoch"),
            ("action-needed", "gate"),
            ("revert-overdue", "owed-age"),
        ];
        assert_eq!(cluster(&text), cluster(&replaced(&replaced(&text, &KEYS), &values)));
        let stored = serde_json::to_string(&cluster(&text)).unwrap();
        for (current, former) in KEYS.iter().chain(&values) {
            assert!(stored.contains(former) && !stored.contains(current), "{former}: {stored}");
        }
    }
}

#[test]
fn a_profile_reads_the_same_under_former_names() {
    let read = |text: &str, on: &str| {
        let text = replaced(text, &[("\nwith = ", &format!("\non = {on:?}\nwith = "))]);
        let profile = read_profile("p.toml", &text).unwrap();
        (profile.ladder, profile.stages, profile.undo)
    };
    assert_eq!(read(PROFILE, "upgrader"), read(&replaced(PROFILE, &PROFILE_NAMES), "holder"));
}

#[test]
fn both_names_of_a_key_are_one_error() {
    for (key, former) in KEYS {
        let text = with_both(&format!("{SAMPLE}{MORE}"), key, former);
        let report = read_cluster("c.toml", &text, &ProfileCatalog::built_in()).unwrap_err();
        assert_eq!(codes(&report), [FaultCode::DuplicateKey], "{report}");
        assert!([key, former].iter().all(|name| report.faults[0].message.contains(name)), "{report}");
    }
    for (key, former) in &PROFILE_NAMES[..2] {
        let report = read_profile("p.toml", &with_both(PROFILE, key, former)).unwrap_err();
        assert_eq!(codes(&report), [FaultCode::DuplicateKey], "{report}");
    }
}
