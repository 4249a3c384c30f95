//! Pages and reports of rollouts that are played here, read in Chromium by `tests/system/scripts/console_pages.py`.

use crate::{
    common::{
        SAMPLE, UNATTENDED_SAMPLE,
        drive::{Group, bad, good, person},
        scenario::{Scenario, main},
    },
    history::{
        fail_unattended, loss_accepted_by_another, outcomes, roll_back_afterwards, rolling_group, told,
    },
    page::{elements, stamp},
    trial::tried,
};
use lockkeeper_core::{
    identity::Role,
    plan::{
        ActionKind, Plan, PlanReport, Strategy,
        trial::{SchemaChange, TrialVerdict},
    },
    rollout::{Command, OutcomeResult, hold, trust::FEATURE},
    time::{LogTime, Millis},
};
use lockkeeper_pages::{dialog, report};
use serde_json::{Value, json};
use std::{
    fs,
    path::{Path, PathBuf},
    process::{self, Stdio},
};

/// What an operator's page is sent, and the report of the last rollout. `facts` are what the reader should find there.
fn scene(group: &mut Group, facts: Value) -> Value {
    let has_rollout = group.state.rollout.is_some() || !group.state.history.is_empty();
    let report = has_rollout.then(|| report("library", &told(group), &stamp(group), &|at| at.to_string()));
    let sections = elements(group, &person("ola", Role::Operator));
    json!({ "stamp": stamp(group), "sections": sections, "report": report, "facts": facts })
}

fn with_trial(mut group: Group) -> Group {
    let mut trial = tried(TrialVerdict::Succeeded, Millis(1));
    let [kind, name, change, detail] = ["table", "tags", "added", "id bigint"].map(str::to_owned);
    trial.report.changes.push(SchemaChange { kind, name, change, detail });
    group.must(None, Command::TrialEnded { database: main(), trial: Box::new(trial) });
    group
}

fn holding(sample: &str) -> Group {
    Group::new(&sample.replace("[balancers.front]", "[balancers.front]\nhold = \"30s\""))
}

fn submit(group: &mut Group, plan: &Plan) -> Value {
    group.must(Some(&person("ola", Role::Operator)), Command::Submit { plan: Box::new(plan.clone()) });
    let lines = PlanReport::new(plan, None, Vec::new()).lines;
    scene(group, json!({ "lines": Vec::from_iter(lines.into_iter().map(|line| line.steps)) }))
}

fn accepted_loss() -> Value {
    let (mut group, at) = loss_accepted_by_another(FEATURE);
    scene(&mut group, json!({ "at": at }))
}

fn rolling() -> [(&'static str, Value); 3] {
    let mut group = with_trial(rolling_group());
    let plan = group.plan_by(Strategy::Rolling, "26.5.0");
    let submitted = submit(&mut group, &plan);
    group.approve_and_start(&plan);
    group.work(|_| false);
    let completed = scene(&mut group, Value::Null);
    let at = roll_back_afterwards(&mut group);
    [
        ("rolling plan", submitted),
        ("completed", completed),
        ("rolled back", scene(&mut group, json!({ "at": at }))),
    ]
}

fn unattended() -> [(&'static str, Value); 3] {
    let mut scenario = fail_unattended(with_trial(holding(UNATTENDED_SAMPLE)));
    let group = &mut scenario.group;
    let facts = json!({ "outcomes": outcomes(group) });
    let (failed, mut plan) = (scene(group, facts), group.plan("26.5.0"));
    // The same plan cannot be applied twice.
    plan.observed = LogTime(group.clock);
    plan.hash = lockkeeper_core::plan::hash(&plan);
    let submitted = submit(group, &plan);
    let reject = Command::Withdraw { plan: plan.hash, reason: "not today".into() };
    group.must(Some(&person("bea", Role::Approver)), reject);
    [("automatic rollback", failed), ("second plan", submitted), ("rejected", scene(group, Value::Null))]
}

fn scheduled() -> Value {
    let mut group = Group::new(SAMPLE);
    let (plan, start) = (group.plan("26.5.0"), group.clock + 3_600_000);
    let approve = Command::Approve { plan: plan.hash.clone(), reference: String::new(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approve);
    let apply = Command::Apply { plan: Box::new(plan), skipped: [].into(), start_at: Some(LogTime(start)) };
    group.must(Some(&person("ola", Role::Operator)), apply);
    group.work(|_| false);
    scene(&mut group, json!({ "at": start }))
}

/// A migration that takes a minute longer than its estimate, and then fails.
fn slow_migration() -> [(&'static str, Value); 4] {
    let mut scenario = Scenario::new(|_| {});
    let migration = scenario.until(ActionKind::UpgradeDatabase);
    let (group, half) = (&mut scenario.group, migration.step.estimate.0 / 2);
    let [begun, halfway, late] = [0, half, half + 60_000].map(|more| {
        group.clock += more;
        scene(group, json!({ "step": migration.step.id }))
    });
    group.outcome(&migration.attempt, bad(None));
    scenario.close();
    let halted = scene(&mut scenario.group, Value::Null);
    [("migrating", begun), ("halfway", halfway), ("late", late), ("halted", halted)]
}

/// A hold without a maintenance page, during which no request comes.
fn quiet_hold() -> [(&'static str, Value); 2] {
    let mut group = holding(SAMPLE);
    group.approve_and_start(&group.plan("26.5.0"));
    let mut scenario = Scenario { group };
    scenario.until(ActionKind::MaintenanceOn);
    let begins = scene(&mut scenario.group, Value::Null);
    let release = scenario.until(ActionKind::MaintenanceOff);
    let mut result = good(&release);
    if let OutcomeResult::Done { outputs, .. } = &mut result {
        let figures = json!(hold::HoldFigures::default()).to_string();
        outputs.insert(format!("{}{}", hold::FIGURES, release.step.id), figures);
    }
    scenario.group.outcome(&release.attempt, result);
    [("hold begins", begins), ("nothing held", scene(&mut scenario.group, Value::Null))]
}

fn run(program: PathBuf, arguments: &[&Path]) -> String {
    let output = process::Command::new(&program).args(arguments).stderr(Stdio::inherit()).output().unwrap();
    assert!(output.status.success(), "{} ended with {}", program.display(), output.status);
    String::from_utf8(output.stdout).unwrap()
}

#[test]
fn pages_and_reports_say_what_happened() {
    let scenes = [("accepted loss", accepted_loss()), ("scheduled", scheduled())].into_iter();
    let scenes = scenes.chain(rolling()).chain(unattended()).chain(slow_migration()).chain(quiet_hold());
    let fixtures = json!({ "scenes": Value::from_iter(scenes), "pause": dialog::pause() });

    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let (scripts, shots) = (root.join("tests/system/scripts"), root.join("target/bed/shots"));
    fs::create_dir_all(&shots).unwrap();
    let file = shots.join("pages.json");
    fs::write(&file, fixtures.to_string()).unwrap();
    let venvs = Path::new(run(root.join("tests/runner/cache-directory"), &[]).trim_end()).join("bed/venv");
    run(scripts.join("browser.sh"), &[&venvs]);
    print!("{}", run(venvs.join("browser/bin/python"), &[&scripts.join("console_pages.py"), &file, &shots]));
}
