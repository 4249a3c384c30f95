//! A completed upgrade goes back by itself if the errors are the release's, and only then.

use crate::common::{
    UNATTENDED_SAMPLE, cluster,
    drive::{Group, good, person},
    member,
    scenario::{Scenario, code, main},
};
use lockkeeper_core::{
    identity::Role,
    observe::{DatabaseFacts, Health, HealthState, HostFacts, Looks, Replication, Responses, ServerFacts},
    plan::{Action, ActionKind, StepValue, Strategy},
    preflight::neighbours::trouble,
    rollout::{
        Command, Facts, OutcomeResult, Rollout,
        after_completion::{Question, Watch, subject},
        closing::closing,
        next,
        responses::{before_key, cursor_key, queries},
        trust::FEATURE,
    },
    time::{BootTime, LogTime, Millis},
    view::service::{Users, errands},
};
use std::collections::BTreeMap;

const fn of(errors: u64, total: u64) -> Responses {
    Responses { total, errors, refused: 0, denied: None, waiting: 0 }
}

/// What each of the three members answers in a second.
type Traffic = [Responses; 3];
const BAD: Traffic = [of(1, 2); 3];
const GOOD: Traffic = [of(0, 2); 3];

fn file(policy: &str) -> String {
    let text = UNATTENDED_SAMPLE
        .replace("[policy]", &format!("[policy]\n{policy}"))
        .replace("after = \"26\"", "after = \"26\", same = [\"20.6.1 26.5.0\"]");
    format!("{text}\n[[notify]]\non = [\"halt\", \"done\"]\nwebhook = \"https://chat.example/hook\"\n")
}

/// A group, and the part of its leader that watches.
struct Site {
    scenario: Scenario,
    watch: Watch,
    /// What each member had answered before the upgrade.
    before: Responses,
    /// The question that the hosts answer with an obstacle.
    obstacle: Option<Question>,
    previews: u32,
    /// The texts of the notices of raised errors that were due, second by second.
    alarms: Vec<String>,
}

impl Site {
    fn begun(feature: u32, policy: &str, strategy: Strategy, before: Responses) -> Self {
        let mut group = Group::at_level(feature, &file(policy), "");
        group.approve_and_start(&group.plan_by(strategy, "26.5.0"));
        let scenario = Scenario { group };
        Self { scenario, watch: Watch::default(), before, obstacle: None, previews: 0, alarms: Vec::new() }
    }

    fn completed_with(feature: u32, policy: &str, strategy: Strategy, before: Responses) -> Self {
        let mut site = Self::begun(feature, policy, strategy, before);
        assert_eq!(site.settles("0"), "completed");
        site
    }

    fn completed() -> Self {
        Self::completed_with(FEATURE, "", Strategy::Offline, of(0, 100))
    }

    fn rollout(&self) -> &Rollout {
        let state = &self.scenario.group.state;
        state.rollout.as_ref().unwrap_or_else(|| state.history.back().unwrap())
    }

    /// Every step succeeds. With all members stopped, a rollback finds `loss` rows.
    fn settles(&mut self, loss: &str) -> &'static str {
        let group = &mut self.scenario.group;
        group.responses.clear();
        for _ in 0..300 {
            group.lead();
            group.clock += 100 * u64::from(group.state.rollout.is_some());
            for assignment in group.assignments() {
                let more = match &assignment.step.action {
                    Action::Drain(at) => vec![
                        (before_key(at), serde_json::to_string(&self.before).unwrap()),
                        (cursor_key(at), "here".to_owned()),
                    ],
                    action if action.kind() == ActionKind::ProveNoWriters => {
                        vec![(StepValue::Loss.of(&main()), loss.to_owned())]
                    }
                    _ => {
                        group.finish(&assignment);
                        continue;
                    }
                };
                if assignment.step.makes_change.is_some() {
                    let captured = crate::common::drive::original(&assignment.step.action).to_owned();
                    group.must(None, Command::RecordChange { attempt: assignment.attempt.clone(), captured });
                }
                let mut result = good(&assignment);
                if let OutcomeResult::Done { outputs, .. } = &mut result {
                    outputs.extend(more);
                }
                group.outcome(&assignment.attempt, result);
            }
        }
        self.rollout().status().word()
    }

    /// The second in which the leader turns the upgrade back, if it does. `change` alters what it observes.
    fn run_with(&mut self, seconds: u64, traffic: Traffic, change: impl Fn(&mut Facts)) -> Option<u64> {
        let group = &mut self.scenario.group;
        (1..=seconds).find(|_| {
            group.clock += 1_000;
            let now = LogTime(group.clock);
            let names =
                group.state.nodes.keys().flat_map(|node| queries(&group.state, node, now).into_keys());
            for (name, added) in names.zip(traffic) {
                let count = group.responses.entry(name).or_default();
                *count = [*count, added].into_iter().sum();
            }
            let mut facts = group.facts();
            let healthy = Health { state: HealthState::Healthy, ..Health::default() };
            facts.health = Some(group.up.iter().map(|name| (name.clone(), healthy.clone())).collect());
            change(&mut facts);
            if let Some(question) = self.watch.question() {
                self.previews += u32::from(question == Question::Preview);
                self.watch
                    .answer((self.obstacle == Some(question)).then(|| "OBSTACLE".to_owned()), facts.now);
            }
            facts.after_completion = self.watch.observe(&group.state, &facts);
            let due = errands(&group.state, &facts, now).into_iter().map(|errand| errand.notice);
            self.alarms.extend(due.filter(|notice| notice.code == "errors-rose").map(|notice| notice.text));
            next(&group.state, &facts)
                .into_iter()
                .any(|command| code(&group.commit(None, command)) == "applied")
        })
    }

    fn run(&mut self, seconds: u64, traffic: Traffic) -> Option<u64> {
        self.run_with(seconds, traffic, |_| {})
    }

    /// Neither the leader nor the log lets it go back.
    #[track_caller]
    fn stays(&mut self) {
        assert_eq!(self.run(90, BAD), None);
        let command = Command::AutoReopen { rollout: self.rollout().id, text: String::new() };
        assert_ne!(code(&self.scenario.group.commit(None, command)), "applied");
    }

    fn operator(&mut self, command: Command) {
        self.scenario.group.must(Some(&person("ola", Role::Operator)), command);
    }
}

#[test]
fn lasting_errors_of_all_members_roll_it_back_without_an_approval_or_an_alarm() {
    for (strategy, end) in [(Strategy::Offline, "restored"), (Strategy::Rolling, "aborted")] {
        let mut site = Site::completed_with(FEATURE, "", strategy, of(0, 100));
        assert_eq!(site.run(600, [of(0, 0); 3]), None);
        let from = site.scenario.group.log.len();
        assert!(site.run(60, BAD).is_some_and(|second| (20..=30).contains(&second)));
        assert_eq!((site.previews, site.alarms.len()), (1, 0));
        assert_eq!(site.settles("0"), end);
        let (group, rollout) = (&site.scenario.group, site.rollout());
        assert_eq!(rollout.automatic.cause.as_ref().unwrap().code(), "errors-rose");
        assert!(closing(rollout, Users::Served, None).unwrap().contains("5xx"));
        let done = crate::common::drive::done(group, &rollout.plan, from);
        assert_eq!(done.iter().filter(|kind| **kind == ActionKind::SwitchRelease).count(), 3);
        let facts = site.scenario.group.facts();
        let due = errands(&site.scenario.group.state, &facts, facts.wall.unwrap());
        assert_eq!(Vec::from_iter(due.iter().map(|errand| &*errand.notice.code)), ["automatic-rollback"]);
        site.stays();
    }
}

#[test]
fn earlier_good_answers_do_not_hide_a_late_fault() {
    let mut site = Site::completed();
    assert_eq!(site.run(3_000, GOOD), None);
    assert!(site.run(60, BAD).is_some());
}

#[test]
fn it_needs_the_policy_the_feature_and_a_recent_completion() {
    let completed = |feature, policy| Site::completed_with(feature, policy, Strategy::Offline, of(0, 100));
    completed(FEATURE, "on_failure = \"halt\"").stays();
    completed(10, "").stays();
    for (policy, seconds) in [("", 3_600), ("watch = \"10min\"", 600)] {
        let mut site = completed(FEATURE, policy);
        site.scenario.group.clock += (seconds - 5) * 1_000;
        let group = &site.scenario.group;
        assert!(subject(&group.state, LogTime(group.clock)).is_some());
        site.stays();
    }
    for (planned, now) in [("", "on_failure = \"halt\""), ("on_failure = \"halt\"", "")] {
        let (mut site, text) = (completed(FEATURE, planned), file(now));
        let command = Command::SetCluster { spec: Box::new(cluster(&text)), text, profile: String::new() };
        site.scenario.group.must(Some(&person("ada", Role::Admin)), command);
        site.stays();
    }
}

#[test]
fn errors_that_are_not_those_of_all_members_only_raise_the_alarm() {
    for (what, traffic) in [
        ("one member", [of(2, 2), of(0, 2), of(0, 2)]),
        ("all but one", [of(2, 2), of(2, 2), of(0, 2)]),
        ("one is drained", [of(2, 2), of(2, 2), of(0, 0)]),
        ("a small share", [of(2, 10); 3]),
    ] {
        let mut site = Site::completed();
        assert_eq!((site.run(600, traffic), site.previews), (None, 0), "{what}");
        assert!(site.alarms.len() > 550, "{what}");
    }
}

#[test]
fn errors_that_end_or_are_refusals_are_no_evidence() {
    for afterwards in [GOOD, [of(0, 0); 3]] {
        let mut site = Site::completed();
        assert_eq!(site.run(15, [of(50, 50); 3]), None);
        assert_eq!(site.run(600, afterwards), None);
    }
    assert_eq!(Site::completed().run(600, [Responses { refused: 9, ..of(0, 9) }; 3]), None);
}

#[test]
fn a_url_that_failed_before_the_upgrade_or_an_unknown_past_is_no_evidence() {
    for before in [of(3, 100), of(0, 2)] {
        let mut site = Site::completed_with(FEATURE, "", Strategy::Offline, before);
        assert_eq!(site.run(600, [of(50, 51); 3]), None);
        assert!(!site.alarms.is_empty());
    }
}

#[test]
fn any_doubt_about_a_member_or_the_balancer_only_raises_the_alarm() {
    fn n2(facts: &mut Facts) -> &mut Health {
        facts.health.as_mut().unwrap().get_mut(&member("n2")).unwrap()
    }
    fn all(facts: &mut Facts, state: HealthState) {
        facts.health.iter_mut().flatten().for_each(|(_, health)| health.state = state);
    }
    type Doubt = fn(&mut Facts);
    let doubts: [(&str, Doubt); 9] = [
        ("a stopped member", |facts| n2(facts).state = HealthState::Stopped),
        ("a stopped site", |facts| all(facts, HealthState::Stopped)),
        ("checks fail everywhere", |facts| all(facts, HealthState::Failing)),
        ("unknown health", |facts| n2(facts).state = HealthState::Unknown),
        ("an old result", |facts| n2(facts).age = Millis::from_secs(90)),
        ("a silent agent", |facts| _ = facts.members.remove(&member("n2"))),
        ("a server is not counted", |facts| drop(facts.responses.pop_last())),
        ("a lost balancer", |facts| facts.balancer_lost = true),
        ("leaders change", |facts| facts.leading_since = BootTime(facts.now.0 / 15_000)),
    ];
    for (what, doubt) in doubts {
        let mut site = Site::completed();
        assert_eq!((site.run_with(200, BAD, doubt), site.previews), (None, 0), "{what}");
        assert!(!site.alarms.is_empty() || what == "leaders change", "{what}");
    }
}

#[test]
fn after_a_neighbours_trouble_the_application_has_time_to_recover() {
    let mut site = Site::completed();
    site.obstacle = Some(Question::Neighbours);
    assert_eq!(site.run(20, BAD), None);
    assert!(site.alarms[0].contains("OBSTACLE"));
    site.obstacle = None;
    assert_eq!(site.run(240, BAD), None);
    assert!(site.run(120, BAD).is_some());
}

#[test]
fn an_obstacle_is_named_in_the_alarm_and_seldom_asked_about_again() {
    let mut site = Site::completed();
    site.obstacle = Some(Question::Preview);
    assert_eq!((site.run(600, BAD), site.previews), (None, 2));
    assert!(site.alarms[0].contains("OBSTACLE"));
}

#[test]
fn a_loss_that_shows_only_after_the_stop_reinstates_the_release_for_good() {
    let mut site = Site::completed();
    site.run(60, BAD).unwrap();
    assert_eq!(site.settles("2"), "halted");
    let halt = site.rollout().halted().unwrap();
    assert!(halt.code() == "back-in-service" && halt.to_string().contains("5xx"), "{halt}");
    site.operator(Command::Resume);
    assert_eq!(site.settles("0"), "completed");
    site.stays();
}

#[test]
fn errors_that_an_operator_has_accepted_stay_accepted() {
    let mut site = Site::begun(FEATURE, "", Strategy::Offline, of(0, 100));
    let cause = lockkeeper_core::rollout::command::HaltCause::ErrorsRose { text: String::new() };
    let rollout = site.rollout().id;
    site.scenario.group.must(None, Command::Halt { rollout, cause });
    site.operator(Command::Resume);
    assert_eq!(site.settles("0"), "completed");
    site.stays();
}

#[test]
fn databases_and_balancers_must_be_seen_to_be_in_order() {
    let mut rollout = Site::completed().rollout().clone();
    let primary = Replication { primary: "db1:5432".to_owned(), timeline: 1, ..Replication::default() };
    rollout.databases.entry(main()).or_default().seen = Some(primary.clone());
    let front = rollout.plan.targets.balancers.keys().next().unwrap().clone();
    let servers = |state: &str| {
        BTreeMap::from([(front.clone(), Ok(BTreeMap::from([(member("n1"), state.to_owned())])))])
    };
    let led_by = |replication| {
        BTreeMap::from([(
            main(),
            Ok(ServerFacts { replication: Some(replication), ..ServerFacts::default() }),
        )])
    };
    let sound = HostFacts {
        databases: [(main(), Ok(DatabaseFacts { identity: String::new(), schema: "26".to_owned() }))].into(),
        balancers: servers("ready"),
        servers: led_by(primary.clone()),
        ..HostFacts::default()
    };
    let lockkeeper_core::rollout::Status::Completed { at } = rollout.status() else {
        panic!("not completed")
    };
    let trouble =
        |rollout, looks: &Looks| trouble(rollout, looks, lockkeeper_core::time::LogTime(at.0 + 60_000));
    let up_for = |seconds| {
        let servers = ServerFacts { uptime: Some(Millis::from_secs(seconds)), ..ServerFacts::default() };
        Ok(HostFacts { servers: [(main(), Ok(servers))].into(), ..sound.clone() })
    };
    let beside = |other| Looks::from([(member("n1"), Ok(sound.clone())), (member("n2"), other)]);
    assert_eq!(trouble(&rollout, &beside(up_for(61))), None);
    for other in [
        Err("no route".to_owned()),
        up_for(59),
        Ok(HostFacts::all_late(Millis(1))),
        Ok(HostFacts { databases: [(main(), Err("refused".to_owned()))].into(), ..sound.clone() }),
        Ok(HostFacts { servers: [(main(), Err("no primary".to_owned()))].into(), ..sound.clone() }),
        Ok(HostFacts { servers: led_by(Replication { timeline: 2, ..primary.clone() }), ..sound.clone() }),
        Ok(HostFacts { balancers: [(front.clone(), Err("refused".to_owned()))].into(), ..sound.clone() }),
        Ok(HostFacts { balancers: servers("drain"), ..sound.clone() }),
    ] {
        assert!(trouble(&rollout, &beside(other.clone())).is_some(), "{other:?}");
    }
    assert!(trouble(&rollout, &Looks::new()).is_some());
}
