//! An operator edits a plan file and recomputes its hash: nothing starts that the cluster file does not lead to.

use crate::{
    clean_up,
    common::{
        SAMPLE, catalog,
        drive::{BEFORE, Group, bad, person},
        observed,
        scenario::Scenario,
    },
};
use lockkeeper_core::{
    fault::FaultCode,
    identity::Role,
    ids::{Digest, LogIndex, RequestId},
    plan::{ActionKind, Observed, Plan, Rehearsed, Strategy, check_fresh, commands, hash},
    rollout::{
        Command, Envelope, Reply, State, apply,
        authorise::{PlanRefusal, authorise},
    },
    time::Millis,
};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};

const SEED: &str = "authorise 1";
const WINDOW: &str = "\n[window]\ntz = \"UTC\"\nstart = \"22:00\"\nend = \"04:00\"\n";

/// A group, with what its hosts would answer.
struct Site {
    state: State,
    profile: lockkeeper_core::profile::Profile,
    now: Observed,
}

impl Site {
    fn of(group: &Group, version: &str) -> Self {
        let config = group.state.config.as_ref().unwrap();
        let profile = catalog(&config.profile).get(&config.spec.profile).unwrap().clone();
        Self { state: group.state.clone(), profile, now: observed(&config.spec, version, BEFORE) }
    }

    fn authorise(&self, plan: &Plan) -> Result<(), PlanRefusal> {
        authorise(&self.state, &self.profile, plan, &self.now)
    }

    /// Whether it starts, even if an approver signs it unread.
    fn starts(&self, plan: &Plan) -> bool {
        if self.authorise(plan).is_err() || check_fresh(plan, &self.now).is_err() {
            return false;
        }
        let mut state = self.state.clone();
        let mut commit = |name: &str, role, command| {
            let (id, actor) = (RequestId(name.into()), Some(person(name, role)));
            let (next, time) = (LogIndex(state.applied.0 + 1), state.time);
            apply(&mut state, next, &Envelope { id, time, actor, trace: String::new(), command })
        };
        commit(
            "bea",
            Role::Approver,
            Command::Approve { plan: plan.hash.clone(), reference: String::new(), credential: None },
        );
        matches!(
            commit(
                "ola",
                Role::Operator,
                Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None }
            ),
            Reply::Applied { .. }
        )
    }

    /// The fields of which a change starts, and how many changes were tried.
    fn open_fields(&self, plan: &Plan) -> (BTreeSet<String>, usize) {
        assert!(self.starts(plan), "{:?}", self.authorise(plan));
        let whole = serde_json::to_value(plan).unwrap();
        let mut places = BTreeMap::new();
        collect(&whole, "", "", &mut places);
        let (mut open, mut tried) = (BTreeSet::new(), 0);
        for (field, pointers) in places {
            let pointer =
                pointers.iter().min_by_key(|at| Digest::of(format!("{SEED}{at}").as_bytes())).unwrap();
            for other in changes(whole.pointer(pointer).unwrap()) {
                let mut edited = whole.clone();
                *edited.pointer_mut(pointer).unwrap() = other;
                let Ok(mut edited) = serde_json::from_slice::<Plan>(edited.to_string().as_bytes()) else {
                    continue;
                };
                edited.hash = hash(&edited);
                if edited != *plan {
                    tried += 1;
                    open.extend(self.starts(&edited).then(|| field.clone()));
                }
            }
        }
        (open, tried)
    }
}

/// The places of each field. Fields of different actions count separately; of its places the seed picks one.
fn collect(value: &Value, field: &str, pointer: &str, places: &mut BTreeMap<String, Vec<String>>) {
    places.entry(field.to_owned()).or_default().push(pointer.to_owned());
    let field = value["do"].as_str().map_or(field.to_owned(), |kind| format!("{field}={kind}"));
    for (key, inner) in value.as_object().into_iter().flatten() {
        collect(inner, &format!("{field}/{key}"), &format!("{pointer}/{}", key.replace('/', "~1")), places);
    }
    for (at, inner) in value.as_array().into_iter().flatten().enumerate() {
        collect(inner, &format!("{field}/*"), &format!("{pointer}/{at}"), places);
    }
}

fn changes(value: &Value) -> Vec<Value> {
    match value {
        Value::Null => vec![json!("main")],
        Value::Bool(flag) => vec![json!(!flag)],
        Value::Number(number) => vec![json!(number.as_u64().unwrap().checked_sub(1).unwrap_or(1))],
        Value::String(text) => vec![json!(match text.as_str() {
            "offline" => "rolling".to_owned(),
            "rolling" => "offline".to_owned(),
            "halt" => "regrant-if-untouched".to_owned(),
            "before" | "after" => "outage".to_owned(),
            "outage" => "after".to_owned(),
            "kill" => "finish".to_owned(),
            "finish" => "kill".to_owned(),
            "22:00" | "04:00" => "12:00".to_owned(),
            other => format!("{other}1"),
        })],
        Value::Array(items) if items.is_empty() => vec![json!(["n1"])],
        Value::Array(items) => vec![json!(items[1..])],
        Value::Object(entries) if entries.is_empty() => vec![json!({ "LD_PRELOAD": "/x.so" })],
        Value::Object(_) => vec![Value::Null],
    }
}

#[track_caller]
fn assert_open(site: &Site, plan: &Plan, harmless: &[&str]) {
    let (open, tried) = site.open_fields(plan);
    assert!(tried > 30, "{tried}");
    assert_eq!(open, harmless.iter().map(ToString::to_string).collect());
}

#[test]
fn no_changed_field_of_an_upgrade_starts() {
    let group = Group::new(&format!("{SAMPLE}{WINDOW}"));
    assert_open(&Site::of(&group, "20.6.1"), &group.plan("26.5.0"), &[]);
}

#[test]
fn of_a_restart_without_a_window_only_the_date_and_forecast_can_be_changed() {
    let group = Group::new(SAMPLE);
    let plan = group.plan_by(Strategy::Rolling, "20.6.1");
    assert_open(&Site::of(&group, "20.6.1"), &plan, &["/observed", "/steps/*/estimate"]);
}

#[test]
fn of_an_amendment_only_the_forecast_can_be_changed() {
    let mut scenario = Scenario::new(|_| {});
    let health_check = scenario.until(ActionKind::Prove);
    scenario.group.outcome(&health_check.attempt, bad(None));
    assert_open(&Site::of(&scenario.group, "20.6.1"), &scenario.group.amended(), &["/steps/*/estimate"]);
}

#[test]
fn of_a_clean_up_only_the_date_can_be_changed() {
    let group = clean_up::after(&["26.4.0", "26.5.0"]);
    assert_open(&Site::of(&group, "26.5.0"), &clean_up::made(&group).unwrap().0, &["/observed"]);
}

#[test]
fn a_rehearsal_cannot_shorten_the_limit_of_a_step() {
    let group = Group::new(SAMPLE);
    let (site, mut plan) = (Site::of(&group, "20.6.1"), group.plan("26.5.0"));
    plan.bound.rehearsed =
        Some(Rehearsed { timings: Digest::of(b""), cluster: plan.cluster.clone(), steps: 1 });
    (plan.steps[0].estimate, plan.steps[0].deadline.soft) = (Millis::from_secs(20), Millis::from_secs(40));
    plan.hash = hash(&plan);
    assert!(site.starts(&plan));
    plan.steps[0].deadline.hard = Millis::from_secs(80);
    plan.hash = hash(&plan);
    assert!(
        matches!(site.authorise(&plan), Err(PlanRefusal::NotDerived(report)) if report.has(FaultCode::PlanNotDerived))
    );
}

#[test]
fn a_plan_cannot_take_the_name_of_an_earlier_backup() {
    let mut group = Group::new(SAMPLE);
    let mut plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "later".into() });
    group.work(|group| group.state.rollout.is_none());
    plan.steps[0].estimate.0 += 1;
    plan.hash = hash(&plan);
    let refused = Site::of(&group, "20.6.1").authorise(&plan);
    assert!(matches!(refused, Err(PlanRefusal::Outdated(rejection)) if rejection.code() == "LK3004"));
}

#[test]
fn every_command_in_the_file_is_listed_with_its_hosts() {
    let plan = Group::new(SAMPLE).plan("26.5.0");
    let whole = serde_json::to_value(&plan).unwrap();
    let mut places = BTreeMap::new();
    collect(&whole, "", "", &mut places);
    let in_file = places.values().flatten().filter(|at| at.ends_with("/argv"));
    let in_file: BTreeSet<String> = in_file.map(|at| whole.pointer(at).unwrap().to_string()).collect();
    let listed = commands(&plan);
    assert_eq!(in_file, listed.iter().map(|command| json!(command.argv).to_string()).collect());
    let migration = listed.iter().find(|command| command.purpose == "migrate").unwrap();
    assert_eq!(json!(migration.hosts), json!(["n1", "n2", "n3"]));
}
