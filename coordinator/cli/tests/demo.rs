//! `lockkeeper demo` as a user runs it: plain and with every fault, checked by its own report and by an oracle that
//! links nothing of Lockkeeper. Two demos at a time: more would starve each other on two cores.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails, helpers included")]

use serde_json::Value;
use std::{
    path::Path,
    process::{Command, Output, Stdio},
    sync::{Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// For one demo on a machine that builds beside us; alone it takes a small part of it.
const PATIENCE: Duration = Duration::from_secs(300);

/// For everything a demo started to be gone after an interruption.
const GONE: Duration = Duration::from_secs(60);

/// Held by the test whose demos run.
static ONE: Mutex<()> = Mutex::new(());

fn alone() -> MutexGuard<'static, ()> {
    ONE.lock().unwrap_or_else(PoisonError::into_inner)
}

fn demo(keep: &Path) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_lockkeeper"));
    command.args(["demo", "--json", "--keep"]).arg(keep).stdin(Stdio::null());
    command
}

fn shown(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// Processes that have the directory in their command line: nothing of a demo runs without it.
fn of_the_demo(keep: &Path) -> Vec<String> {
    let keep = std::fs::canonicalize(keep).unwrap().display().to_string();
    let processes = std::fs::read_dir("/proc").unwrap().flatten();
    let lines = processes.filter_map(|entry| std::fs::read(entry.path().join("cmdline")).ok());
    lines
        .map(|line| String::from_utf8_lossy(&line).replace('\0', " "))
        .filter(|line| line.contains(&keep))
        .collect()
}

fn wait_for(what: &str, limit: Duration, mut done: impl FnMut() -> bool) {
    lockkeeper_kit::wait::wait_for(what, limit, || Ok(done().then_some(()))).unwrap();
}

fn succeeds(fault: &str) {
    let home = tempfile::tempdir().unwrap();
    let keep = home.path().join("kept");
    let begun = Instant::now();
    let output = demo(&keep).args(["--fault", fault]).output().unwrap();
    assert!(output.status.success(), "{fault}: {}", shown(&output));
    assert!(begun.elapsed() < PATIENCE, "{fault}: {:?}", begun.elapsed());

    let result: Value = serde_json::from_slice(&output.stdout).expect("one object on stdout");
    assert_eq!(result["state"], "completed", "{result:#}");
    let upgrader = fault.ends_with("-upgrader") || fault == "partition";
    let attempts = if upgrader { 2 } else { 1 };
    assert_eq!(
        (&result["database_upgrades"], &result["attempts"]),
        (&1.into(), &attempts.into()),
        "{result:#}"
    );
    let tokens: Vec<&str> =
        result["tokens"].as_array().unwrap().iter().map(|t| t.as_str().unwrap()).collect();
    assert_eq!(tokens.len(), attempts, "{result:#}");
    assert!(tokens.windows(2).all(|pair| number(pair[0]) < number(pair[1])), "{result:#}");
    let late = |key: &str| result["late_writes"][key].as_u64().unwrap();
    assert_eq!(late("landed"), 0, "{result:#}");
    assert_eq!(late("attempted") > 0, ["pause-upgrader", "partition"].contains(&fault), "{result:#}");
    assert!(!upgrader || result["upgrader"] != result["fault"]["victim"], "{result:#}");
    assert_eq!(result["requests"]["failed_outside_outage"], 0, "{result:#}");
    if fault == "none" {
        assert_eq!(result["requests"]["ok"], result["requests"]["total"], "{result:#}");
        assert!(result["hold"]["held"].as_u64() > Some(0) && result["hold"]["failed"] == 0, "{result:#}");
    }
    assert!(result["outage_ms"].as_u64() > Some(0), "{result:#}");
    assert_eq!((&result["owed"], &result["invariants"]["violated"]), (&empty(), &empty()), "{result:#}");
    assert_eq!(result["members"], serde_json::json!(["n1", "n2", "n3"]));
    for key in ["from", "to", "upgrader", "outage_ms", "wall_ms", "critical_path_ms", "overhead_ratio"] {
        assert!(!result[key].is_null(), "{key}: {result:#}");
    }
    assert!(result["wall_ms"].as_u64() >= result["critical_path_ms"].as_u64(), "{result:#}");
    tell_time(fault, result["wall_ms"].as_u64().unwrap());
    fault_is_told(fault, &result);
    assert_eq!(of_the_demo(&keep), Vec::<String>::new(), "nothing may outlive the demo");

    let verdict = oracle(&keep);
    assert!(verdict.status.success(), "{fault}: {}", shown(&verdict));
    if fault == "kill-leader" {
        wrong_figures_are_noticed(&keep, result);
    }
}

/// Shown by `tests/run`, beside the budget. No test fails by the speed of its machine.
fn tell_time(fault: &str, took: u64) {
    let line = format!("demo --fault {fault}: {:.1} s, budget 20 s\n", took as f64 / 1000.0);
    print!("{line}");
    #[expect(clippy::disallowed_methods, reason = "tests/run names the directory by the environment")]
    if let Some(tables) = std::env::var_os("LOCKKEEPER_TABLES") {
        let file = Path::new(&tables).join("demo.txt");
        let mut file = std::fs::OpenOptions::new().create(true).append(true).open(file).unwrap();
        std::io::Write::write_all(&mut file, line.as_bytes()).unwrap();
    }
}

fn oracle(keep: &Path) -> Output {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/oracle/demo.py");
    Command::new("python3").arg(script).arg("--keep").arg(keep).output().unwrap()
}

/// What only a whole demo reports, all of it wrong: the oracle must name each. `demo_parts` tries the rest.
fn wrong_figures_are_noticed(keep: &Path, mut result: Value) {
    for key in ["wall_ms", "critical_path_ms", "overhead_ratio", "leader_changes"] {
        result[key] = 50_000.into();
    }
    result["fault"]["landed"] = false.into();
    std::fs::write(keep.join("result.json"), result.to_string()).unwrap();
    let verdict = oracle(keep);
    assert!(!verdict.status.success(), "{}", shown(&verdict));
    let table = String::from_utf8_lossy(&verdict.stdout);
    for key in ["wall_ms", "critical_path_ms", "overhead_ratio", "leader_changes", "fault.landed"] {
        let row = table.lines().find(|line| line.split_whitespace().next() == Some(key));
        let noticed = row.is_some_and(|row| row.ends_with("DIFFERS"));
        assert!(noticed, "a wrong {key} was not noticed: {}", shown(&verdict));
    }
}

/// `1-38`, as something that can be compared.
fn number(token: &str) -> (u64, u64) {
    let (generation, index) = token.split_once('-').unwrap();
    (generation.parse().unwrap(), index.parse().unwrap())
}

fn empty() -> Value {
    Value::Array(Vec::new())
}

fn fault_is_told(kind: &str, result: &Value) {
    let fault = &result["fault"];
    assert_eq!(fault["kind"], kind, "{result:#}");
    if kind == "none" {
        assert!(fault["victim"].is_null(), "{result:#}");
        return;
    }
    assert_eq!(fault["landed"], true, "{result:#}");
    assert!(fault["during_step"].as_str().unwrap().contains("upgrade-database"), "{result:#}");
    assert!(fault["injected_at"].as_u64() < fault["cleared_at"].as_u64(), "{result:#}");
    assert!(result["members"].as_array().unwrap().contains(&fault["victim"]), "{result:#}");
    if kind == "clone" {
        let copy = &fault["copy"];
        assert_eq!((&copy["votes"], &copy["application_starts"]), (&0.into(), &0.into()), "{result:#}");
        assert_eq!(copy["code"], "LK6215", "{result:#}");
    }
    assert!(!fault["effect"].as_str().unwrap().is_empty(), "{result:#}");
}

#[test]
fn the_demo_succeeds_plain_and_with_every_fault_and_the_oracle_agrees() {
    let _alone = alone();
    let faults =
        ["none", "kill-leader", "pause-leader", "kill-upgrader", "pause-upgrader", "partition", "clone"];
    // Alone a demo keeps two cores busy for a quarter of its time. Both halves take about as long.
    std::thread::scope(|scope| {
        for half in faults.chunks(4) {
            scope.spawn(|| half.iter().for_each(|fault| succeeds(fault)));
        }
    });
}

#[test]
fn a_migration_that_fails_is_rolled_back_and_no_request_fails() {
    let _alone = alone();
    let home = tempfile::tempdir().unwrap();
    let keep = home.path().join("kept");
    let output = demo(&keep).args(["--fault", "fail-migration"]).output().unwrap();
    assert!(output.status.success(), "{}", shown(&output));
    let result: Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(result["state"], "restored", "{result:#}");
    assert_eq!((&result["database_upgrades"], &result["rows_lost"]), (&0.into(), &0.into()), "{result:#}");
    assert_eq!(result["requests"]["ok"], result["requests"]["total"], "{result:#}");
    assert!(result["hold"]["held"].as_u64() > Some(0), "{result:#}");
    assert!(result["fault"]["during_step"].as_str().unwrap().contains("upgrade-database"), "{result:#}");
    let verdict = oracle(&keep);
    assert!(verdict.status.success(), "{}", shown(&verdict));
}

#[test]
fn an_interrupted_demo_stops_its_upgrade_and_leaves_no_process_behind() {
    let _alone = alone();
    let home = tempfile::tempdir().unwrap();
    let keep = home.path().join("kept");
    let mut child = demo(&keep).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
    wait_for("the outage, in which the client's requests are held", PATIENCE, || {
        assert!(child.try_wait().unwrap().is_none(), "the demo ended by itself");
        keep.join("db/library.db.fenced").exists()
    });
    assert!(of_the_demo(&keep).len() > 5, "the demo, agents, balancer and client run");
    let pid = rustix::process::Pid::from_child(&child);
    rustix::process::kill_process(pid, rustix::process::Signal::INT).unwrap();
    wait_for("the demo to end", GONE, || child.try_wait().unwrap().is_some());
    assert_eq!(child.wait().unwrap().code(), Some(130));
    assert_eq!(of_the_demo(&keep), Vec::<String>::new());
    for member in ["n1", "n2", "n3"] {
        let log = std::fs::read_to_string(keep.join(format!("app-{member}.log"))).unwrap();
        assert_eq!(log.matches(r#""event":"start""#).count(), 1, "only the old release has run: {log}");
    }
}

#[test]
fn a_directory_that_holds_something_is_refused_before_anything_is_started() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("mine"), "x").unwrap();
    let output = demo(home.path()).output().unwrap();
    assert_eq!(output.status.code(), Some(1), "{}", shown(&output));
    assert!(shown(&output).contains("is not empty"), "{}", shown(&output));
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 1);
}
