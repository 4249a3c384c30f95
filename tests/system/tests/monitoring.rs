//! Alert rules and dashboard of `deploy/monitoring`, by Prometheus' own tool: they are understood, each rule fires when it should, and no
//! metric is asked for that agents do not serve.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use serde_json::Value;
use std::{fs, path::Path, process::Command};

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/monitoring");

fn promtool(words: &[&str], home: &Path) {
    let out = Command::new("promtool").args(words).current_dir(home).output().unwrap();
    let told = [out.stdout, out.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat();
    assert!(out.status.success(), "promtool {words:?}: {told}");
}

/// Every query of a dashboard, with its variables as Grafana fills them in for "all".
fn queries(dashboard: &Value) -> Vec<String> {
    let panels = dashboard["panels"].as_array().unwrap();
    let targets = panels.iter().flat_map(|panel| panel["targets"].as_array().unwrap());
    let text =
        |target: &Value| target["expr"].as_str().unwrap().replace("$job", ".+").replace("$instance", ".+");
    targets.map(text).collect()
}

#[test]
fn each_alert_fires_when_it_should() {
    promtool(&["test", "rules", "alerts-test.yml"], Path::new(FOLDER));
}

#[test]
fn the_dashboard_asks_what_prometheus_understands() {
    let text = fs::read_to_string(format!("{FOLDER}/dashboard.json")).unwrap();
    let queries = queries(&serde_json::from_slice(text.as_bytes()).unwrap());
    assert!(queries.len() > 10, "{queries:?}");
    // A query is right if it could be recorded. JSON is YAML.
    let rule = |(number, query)| serde_json::json!({ "record": format!("query:{number}"), "expr": query });
    let rules: Vec<Value> = queries.iter().enumerate().map(rule).collect();
    let home = tempfile::tempdir().unwrap();
    let file = serde_json::json!({ "groups": [{ "name": "dashboard", "rules": rules }] });
    fs::write(home.path().join("rules.yml"), file.to_string()).unwrap();
    promtool(&["check", "rules", "rules.yml"], home.path());
}

#[test]
fn only_metrics_that_agents_serve_are_asked_for() {
    let served = fs::read_to_string(concat!(
        env!("CARGO_MANIFEST_DIR"),
        "/../../coordinator/src/telemetry/metrics.rs"
    ))
    .unwrap();
    for file in ["alerts.yml", "dashboard.json"] {
        let text = fs::read_to_string(format!("{FOLDER}/{file}")).unwrap();
        let names = text
            .split("lockkeeper_")
            .skip(1)
            .map(|rest| rest.split(|c: char| !c.is_ascii_lowercase() && c != '_').next().unwrap_or_default());
        let unknown: Vec<&str> = names.filter(|name| !served.contains(&format!("\"{name}\""))).collect();
        assert!(unknown.is_empty(), "{file}: agents serve no lockkeeper_{unknown:?}");
    }
}
