//! A first start that stays in service: its plan, the law about it, and the rollouts in which something goes wrong
//! meanwhile.

use crate::common::{
    SAMPLE, cases, catalog, cluster_with,
    drive::{Group, LOSS, bad, done, good, person},
    observed,
    play::{Move, Play, feature, moves, policy},
    scenario::{Scenario, main},
    version,
};
use lockkeeper_core::{
    cluster::OnUpgraderLoss,
    fault::FaultCode,
    identity::Role,
    ids::{ClusterId, DatabaseName, Digest, MemberName, RolloutId, StepId, Token},
    lint::lint,
    plan::{Action, ActionKind, Glyphs, Plan, PlanInput, PlanReport, Step, Strategy, plan},
    rollout::{Command, health::restart_mark, late_stop, strayed},
    view::{
        breakglass::{Hands, KnownLog, breakglass},
        rollout_view,
    },
};
use proptest::prelude::*;

const GUIDE_PROFILE: &str = include_str!("../../../../deploy/sample/profile.toml");

/// The profile of the guide, with a first start that stays.
fn profile() -> String {
    let stays = GUIDE_PROFILE.replace("settle = \"2s\" }", "stays = true }");
    stays.replace("\n[[credential]]", "after = \"26\"\n\n[[credential]]")
}

fn cluster() -> String {
    let (cluster, _) = SAMPLE.split_once("[parameters]").unwrap();
    cluster.replace("\"generic\"", "\"kinto-first-start\"") + "[parameters]\nroot = \"/opt/kinto\"\n"
}

fn planned(cluster: &str, profile: &str) -> (Plan, PlanReport) {
    let spec = cluster_with(cluster, profile);
    let catalog = catalog(profile);
    let input = PlanInput {
        cluster_id: &ClusterId("c-1".into()),
        cluster: &spec,
        cluster_version: 1,
        cluster_digest: &Digest::of(b"cluster"),
        profile: catalog.get(&spec.profile).unwrap(),
        observed: &observed(&spec, "20.6.1", "23"),
        strategy: Strategy::Offline,
        to: &version("26.5.0"),
        parent: None,
        adopt: false,
        timings: None,
        reboot: false,
    };
    let (plan, report) = plan(&input).unwrap_or_else(|report| panic!("{report}"));
    assert_eq!(lint(&plan).errors(), 0, "{}", lint(&plan));
    (plan, report)
}

fn scenario() -> Scenario {
    let mut group = Group::with_profile(&cluster(), &profile());
    let plan = group.plan("26.5.0");
    group.approve_and_start(&plan);
    Scenario { group }
}

/// What was done of the steps that end the stay, with its target.
fn ended_by(scenario: &Scenario) -> Vec<String> {
    let rollout = scenario.group.state.history.back().unwrap();
    let steps = rollout.plan.every_step().filter(|step| step.ends_stay && rollout.is_done(step.id));
    steps.map(|step| format!("{} {}", step.action.kind(), step.target)).collect()
}

fn exclude(scenario: &mut Scenario, member: &MemberName) {
    let exclude = Command::Exclude { member: member.clone(), reason: "lost".into(), powered_off: false };
    scenario.group.must(Some(&person("ada", Role::Admin)), exclude);
}

#[test]
fn the_plan_tells_that_it_stays_and_how_that_ends() {
    let (plan, report) = planned(&cluster(), &profile());
    assert_eq!(plan.feature(), 5, "older agents would take every step");
    let (_, usual) = planned(&cluster(), &profile().replace("stays = true", "stays = false"));
    assert_eq!(report.temporary_changes, usual.temporary_changes);
    assert!(report.forecast.outage < usual.forecast.outage);
    assert!(report.forecast.total > usual.forecast.total);
    insta::assert_snapshot!(report.text(Glyphs::Ascii));
}

#[test]
fn members_that_are_stopped_by_different_steps_are_restarted_each_by_its_own() {
    let stop =
        |members: &str| format!("[[stage.step]]\ndo = \"stop-service\"\nmembers = \"site {members} a\"\n");
    let apart = profile().replace("[[stage.step]]\ndo   = \"stop-service\"\n", &(stop("=") + &stop("!=")));
    assert_ne!(apart, profile());
    let (plan, _) = planned(&cluster(), &apart);
    let stops =
        plan.steps.iter().filter(|step| step.ends_stay && step.action.kind() == ActionKind::StopService);
    assert_eq!(stops.count(), 3);
}

#[test]
fn a_hold_does_not_shorten_the_drain_that_ends_a_stay() {
    let holding = cluster().replace("[balancers.front]", "[balancers.front]\nhold = '30s'");
    let (plan, _) = planned(&holding, &profile());
    let drains = plan.steps.iter().filter(|step| step.ends_stay && step.action.kind() == ActionKind::Drain);
    assert_eq!(drains.map(|step| step.estimate.0).collect::<Vec<_>>(), [60_000; 3]);
}

#[test]
fn where_it_cannot_stay_the_plan_is_the_usual_one_and_says_why() {
    let run = "[[stage]]\nname = \"convert\"\n[[stage.step]]\ndo = \"run\"\nwith = { command = [\"/bin/convert\"] }\n\
               prove = [{ command = [\"/bin/converted\"] }]\n\n[[stage]]\nname   = \"up\"";
    let page = profile().lines().find(|line| line.starts_with("verify ")).unwrap().to_owned();
    let alone = cluster().replace(", n3 = \"n3\" }", " }");
    for (cluster, profile, why) in [
        (cluster(), profile().replace("[[stage]]\nname   = \"up\"", run), "has run between"),
        (cluster(), profile().replacen(&page, "prove = [{ command = [\"/bin/up\"] }]", 1), "neither an http"),
        (alone, profile(), "users of n3"),
    ] {
        let (plan, report) = planned(&cluster, &profile);
        let told = report.warnings.iter().find(|warning| warning.code == FaultCode::CannotStay);
        assert!(told.is_some_and(|warning| warning.message.contains(why)), "{why}: {:?}", report.warnings);
        let stays = |step: &Step| matches!(&step.action, Action::UpgradeDatabase(upgrade) if upgrade.stays());
        assert!(!plan.every_step().any(|step| step.ends_stay || stays(step)), "{why}");
    }
}

#[test]
fn the_linter_refuses_a_stay_that_does_not_end_in_order() {
    let (plan, _) = planned(&cluster(), &profile());
    let ending = |steps: &[Step]| (0..steps.len()).filter(|at| steps[*at].ends_stay).collect::<Vec<_>>();
    let refused = |what: &str, change: &dyn Fn(&mut Plan)| {
        let mut wrong = plan.clone();
        change(&mut wrong);
        assert!(lint(&wrong).has(FaultCode::LawStayEnds), "{what}: {}", lint(&wrong));
    };
    let free = |step: &mut Step| (step.after, step.after_all) = (Vec::new(), None);
    assert_eq!((ending(&plan.steps).len(), ending(&plan.restore).len()), (3 * 5 + 1, 1));
    for at in ending(&plan.steps) {
        refused(&format!("{at} waits for nothing"), &|plan| free(&mut plan.steps[at]));
        refused(&format!("{at} is always taken"), &|plan| plan.steps[at].ends_stay = false);
    }
    let (drain, close) = (ending(&plan.steps)[0], ending(&plan.restore)[0]);
    refused("a drain owes nothing", &|plan| plan.steps[drain].makes_change = None);
    refused("the restore does not wait for the stops", &|plan| free(&mut plan.restore[close]));
    refused("the restore does not wait for it", &|plan| free(&mut plan.restore[close + 1]));
    refused("nothing stays", &|plan| {
        for step in &mut plan.steps {
            if let Action::UpgradeDatabase(upgrade) = &mut step.action {
                upgrade.until = None;
            }
        }
    });
}

#[test]
fn the_upgrader_alone_is_restarted_when_all_serve() {
    let mut scenario = scenario();
    let before = rollout_view(scenario.rollout());
    assert_eq!(before.done, 0, "what may never be taken is not counted as done");
    scenario.until(ActionKind::Unlock);
    let (migrating_node, ..) = scenario.grant();
    assert_eq!(rollout_view(scenario.rollout()).total, before.total + 6);
    let (plan, entries) = (scenario.rollout().plan.clone(), scenario.group.log.len());
    let drain = scenario.until(ActionKind::Drain);
    let admitted =
        done(&scenario.group, &plan, entries).into_iter().filter(|kind| *kind == ActionKind::Admit);
    assert_eq!((admitted.count(), drain.floor), (3, Some(1)));
    assert_eq!(scenario.ends(), "completed");
    let restart = ["drain front/", "stop-service ", "start-service ", "prove ", "admit front/"];
    let wanted = restart.map(|step| format!("{step}{migrating_node}"));
    assert_eq!(ended_by(&scenario), [&wanted[..], &["close-grant main".to_owned()]].concat());
}

#[test]
fn a_first_start_that_was_locked_out_is_not_restarted() {
    let mut scenario = scenario();
    scenario.group.keeps_login = false;
    assert_eq!(scenario.ends(), "completed");
    assert_eq!(ended_by(&scenario), Vec::<String>::new());
}

/// After a failed health check the host is not told of the first start any more, so it starts the service. After a failed
/// admission users may be there, so it does that only if it finds the first start dead.
#[test]
fn what_it_fails_is_tried_again_behind_another_start() {
    for (fails, is_told) in [(ActionKind::Prove, false), (ActionKind::Admit, true)] {
        let mut scenario = scenario();
        let retried = |scenario: &mut Scenario| {
            let failing = scenario.until(fails);
            scenario.group.outcome(&failing.attempt, bad(None));
            scenario
                .group
                .must(Some(&person("ola", Role::Operator)), Command::Retry { step: failing.step.id });
            scenario.group.lead();
            scenario.group.assignments().remove(0)
        };
        let start = retried(&mut scenario);
        assert!(
            matches!(&start.step.action, Action::StartService(start) if start.member == scenario.grant().0)
        );
        assert_eq!(start.inputs.contains_key("stay.main.unit"), is_told, "{fails}");
        // The service is started this time, and the next failure leaves it running.
        scenario.group.outcome(&start.attempt, good(&start));
        let next = retried(&mut scenario);
        if fails == ActionKind::Prove {
            assert!(next.inputs.contains_key(&restart_mark(start.step.id)), "{:?}", next.inputs);
        } else {
            assert_eq!(next.step.action.kind(), fails);
        }
        assert_eq!(scenario.ends(), "completed");
    }
}

/// A balancer state from before the second drain shows the member as admitted, long after the first.
#[test]
fn only_the_second_drain_keeps_the_upgrader_out() {
    let mut scenario = scenario();
    scenario.until(ActionKind::Unlock);
    let second = scenario.until(ActionKind::Drain);
    scenario.group.finish(&second);
    assert_eq!(strayed(scenario.rollout(), |step| !step.ends_stay), []);
    assert_eq!(strayed(scenario.rollout(), |_| true), [second.step.id]);
}

#[test]
fn a_restore_takes_the_login_away_if_it_was_kept() {
    for (fails, ended) in [(ActionKind::UpgradeDatabase, 0), (ActionKind::Admit, 1)] {
        let mut scenario = scenario();
        let failing = scenario.until(fails);
        scenario.group.outcome(&failing.attempt, bad(None));
        scenario.close();
        let restore = Command::Restore { reason: "no".into(), accept_loss: Some(LOSS) };
        scenario.group.must(Some(&person("ola", Role::Operator)), restore);
        assert_eq!(scenario.ends(), "restored");
        assert_eq!(ended_by(&scenario), vec!["close-grant main"; ended], "{fails}");
    }
}

/// The unlock waits until its agent has stopped the first start, and that must not wait for a drain that follows
/// the unlock.
#[test]
fn an_upgrader_that_is_left_out_is_stopped_and_loses_its_login() {
    let mut scenario = scenario();
    let close = scenario.until(ActionKind::CloseGrant);
    scenario.group.finish(&close);
    let migrating_node = scenario.rollout().grants[&main()].member.clone();
    exclude(&mut scenario, &migrating_node);
    scenario.group.work(|_| false);
    assert!(late_stop(&scenario.group.state, &migrating_node, None, Default::default()).is_some());
    scenario.group.must(None, Command::LateStop { member: migrating_node });
    assert_eq!(scenario.ends(), "completed");
    assert_eq!(ended_by(&scenario), ["close-grant main"]);
}

#[test]
fn the_last_member_that_is_left_waits_for_nobody() {
    let mut scenario = scenario();
    let admit = scenario.until(ActionKind::Admit);
    scenario.group.finish(&admit);
    let (migrating_node, ..) = scenario.grant();
    let members: Vec<MemberName> = scenario.rollout().plan.bound.members.keys().cloned().collect();
    for other in members.iter().filter(|member| **member != migrating_node) {
        exclude(&mut scenario, other);
    }
    assert_eq!(scenario.until(ActionKind::Drain).floor, None);
    assert_eq!(scenario.ends(), "completed");
}

/// Answers with what it was asked for.
pub struct Echo;

impl Hands for Echo {
    fn act(&self, _: &Plan, action: &Action, _: Option<&str>) -> Vec<String> {
        vec![action.kind().to_string()]
    }

    fn lock_out_migration(&self, _: &Plan, _: &DatabaseName, _: Token) -> Vec<String> {
        vec!["holder out".to_owned()]
    }

    fn stop_unit(&self, _: RolloutId, _: StepId) -> Vec<String> {
        vec!["stop unit".to_owned()]
    }

    fn restore(&self, _: &Plan, _: &DatabaseName, _: &str) -> Vec<String> {
        vec!["restore".to_owned()]
    }
}

#[test]
fn whoever_goes_on_by_hand_is_told_to_end_the_stay() {
    let mut scenario = scenario();
    scenario.until(ActionKind::Drain);
    let lines = |scenario: &Scenario| {
        let known = KnownLog { committed: &scenario.group.state, last: &scenario.group.state };
        let sheet = breakglass(known, &Echo).rollout.unwrap();
        let forward: Vec<String> = sheet.forward.into_iter().flat_map(|step| step.lines).collect();
        (forward.join(", "), sheet.backups.into_iter().flat_map(|set| set.lines).collect::<Vec<_>>())
    };
    assert!(!lines(&scenario).0.contains("stop unit"));
    scenario.until(ActionKind::Unlock);
    scenario.until(ActionKind::Drain);
    let (forward, restore) = lines(&scenario);
    assert_eq!(forward, "drain, stop unit, stop-service, stop unit, start-service, prove, admit, holder out");
    let commands: Vec<&String> = restore.iter().filter(|line| !line.starts_with('#')).collect();
    assert_eq!(commands, ["stop unit", "holder out", "restore"]);
}

#[test]
fn a_member_that_starts_anew_after_a_recovery_keeps_its_turn_through_a_second_one() {
    // The bits of the lost members. The second is the upgrader, which would go first.
    for (done, first_lost, second_lost, rounds) in [(27, 2, 4, 5), (30, 8, 4, 3), (33, 2, 4, 4)] {
        let group = Group::with_profile(&cluster(), &profile());
        let (mut play, _) = Play::of(group, OnUpgraderLoss::Halt);
        play.group.keeps_login = true;
        play.group.work(|group| group.state.rollout.as_ref().is_none_or(|r| rollout_view(r).done >= done));
        let mut schedule = vec![Move::Recover(first_lost), Move::Resume];
        for _ in 0..rounds {
            schedule.extend([Move::Lead, Move::Finish(0), Move::Finish(0)]);
        }
        schedule.push(Move::Recover(second_lost));
        assert_eq!(play.play_out(&schedule), "completed");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: cases(64), max_shrink_iters: 2_000, ..ProptestConfig::default() })]

    /// Schedules are short, so they begin anywhere from the migration attempt to the last step.
    #[test]
    fn every_schedule_ends_the_stay(
        settled in 13..38_usize, keeps_login in prop::bool::weighted(0.9), schedule in moves(), policy in policy(),
        feature in feature()
    ) {
        let group = Group::at_level(feature.max(5), &cluster(), &profile());
        let (mut play, _) = Play::of(group, policy);
        play.group.keeps_login = keeps_login;
        play.group.work(|group| group.state.rollout.as_ref().is_none_or(|r| rollout_view(r).done as usize >= settled));
        let end = play.play_out(&schedule);
        prop_assert!(["completed", "aborted", "restored"].contains(&end), "{}", end);
    }
}
