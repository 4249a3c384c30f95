//! Going on without a member that cannot come back: what still happens about it, what does not, and how it comes back.

use crate::common::{
    SAMPLE, cluster,
    drive::{Group, bad, person},
    member, observed, plan, plan_with, version,
};
use lockkeeper_core::{
    fault::FaultCode,
    guard::Opening,
    identity::Role,
    ids::{Attempt, BalancerName, MemberName},
    lint::lint,
    plan::{Action, ActionKind, ChangeKey, Glyphs, Plan, Strategy},
    rollout::{
        Command, Rejection, Reply, Rollout, Status, StepPhase,
        command::BlockedReport,
        late_stop,
        state::{GrantState, RevertState},
        why,
    },
};

fn exclude(name: &str) -> Command {
    Command::Exclude { member: member(name), reason: "its disk died".into(), powered_off: true }
}

/// Of a member that may run still.
fn cut_off(name: &str) -> Command {
    Command::Exclude { member: member(name), reason: "its switch died".into(), powered_off: false }
}

fn started(plan: impl Fn(&Group) -> Plan) -> Group {
    let mut group = Group::new(SAMPLE);
    let plan = plan(&group);
    group.approve_and_start(&plan);
    group
}

pub fn rollout(group: &Group) -> &Rollout {
    group.state.rollout.as_ref().or(group.state.history.back().map(AsRef::as_ref)).unwrap()
}

/// Leads and works until nothing more happens, or `until` says stop.
pub fn play(group: &mut Group, until: impl Fn(&Group) -> bool) {
    let mut idle = 0;
    while idle < 3 && group.state.rollout.is_some() && !until(group) {
        let before = group.log.len();
        group.clock += 11_000;
        group.lead();
        for assignment in group.assignments() {
            group.finish(&assignment);
        }
        idle = if group.log.len() == before { idle + 1 } else { 0 };
    }
}

pub fn phase(rollout: &Rollout, kind: ActionKind, target: &str) -> StepPhase {
    let step = rollout.way_steps().iter().find(|s| s.action.kind() == kind && s.target.to_string() == target);
    rollout.steps[&step.unwrap().id].phase.clone()
}

fn rejected(reply: &Reply) -> String {
    match reply {
        Reply::Rejected(Rejection::CannotExclude { reason, .. }) => reason.sentence(),
        other => panic!("{other:?}"),
    }
}

/// The whole story: its agent is lost, the rollout goes on without it, and an adoption brings it back.
#[test]
fn who_is_lost_is_left_out_and_comes_back_through_an_upgrade_of_its_own() {
    let ola = person("ola", Role::Operator);
    let mut group = started(|g| g.plan("26.5.0"));
    group.up.remove(&member("n2"));
    play(&mut group, |_| false);
    let facts = group.facts();
    let told = why(&group.state, &facts);
    assert!(told.iter().any(|w| w.remedy.contains("lockkeeper exclude n2 --reason R")), "{told:#?}");

    group.must(Some(&ola), exclude("n2"));
    play(&mut group, |_| false);
    let done = rollout(&group);
    assert!(matches!(done.status(), Status::Completed { .. }), "{:?}", done.status());
    assert!(matches!(phase(done, ActionKind::Drain, "front/n2"), StepPhase::Done { .. }), "it is taken out");
    for (kind, target) in [
        (ActionKind::StopService, "n2"),
        (ActionKind::StartService, "n2"),
        (ActionKind::Prove, "n2"),
        (ActionKind::Admit, "front/n2"),
    ] {
        assert_eq!(phase(done, kind, target), StepPhase::NotNeeded, "{kind} {target}");
    }
    let answered = RevertState::Accepted { by: "ola".into(), reason: "its disk died".into() };
    assert_eq!(done.temporary_changes[&ChangeKey("front/n2".into())].state, answered);
    assert!(done.events.iter().any(|e| e.kind.to_string().contains("n2 is excluded by ola: its disk died")));
    assert_eq!(group.state.excluded[&member("n2")].version, Some(version("20.6.1")));

    group.up.insert(member("n2"));
    let spec = cluster(SAMPLE);
    let mut seen = observed(&spec, "26.5.0", "26");
    seen.members.get_mut(&member("n2")).unwrap().version = Some(version("20.6.1"));
    let front = BalancerName::new("front").unwrap();
    seen.balancers.insert(front, [(member("n2"), "maint".to_owned())].into());
    let adopt = plan_with(&spec, &seen, "26.5.0", true).unwrap_or_else(|r| panic!("{r}")).0;
    let adopt = group.bound_here(adopt);
    let approve = Command::Approve { plan: adopt.hash.clone(), reference: "CHG-2".into(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approve);
    let apply = Command::Apply { plan: Box::new(adopt), skipped: [].into(), start_at: None };
    let stale = group.commit(Some(&ola), apply.clone());
    assert!(matches!(stale, Reply::Rejected(Rejection::StalePlan(_))), "not while it is excluded: {stale:?}");
    let include = Command::Include { member: member("n2"), reason: "new disk".into() };
    group.must(Some(&ola), include.clone());
    assert_eq!(group.commit(Some(&ola), include), Reply::Rejected(Rejection::NotExcluded(member("n2"))));
    group.must(Some(&ola), apply);
    play(&mut group, |_| false);
    let done = rollout(&group);
    assert!(matches!(done.status(), Status::Completed { .. }), "{:?}", done.status());
    for (kind, target) in
        [(ActionKind::StartService, "n2"), (ActionKind::Prove, "n2"), (ActionKind::Admit, "front/n2")]
    {
        assert!(matches!(phase(done, kind, target), StepPhase::Done { .. }), "{kind} {target}");
    }
}

#[test]
fn a_step_that_fails_for_ever_ends_with_the_member() {
    let mut group = started(|g| g.plan("26.5.0"));
    let fails = |g: &Group| {
        g.assignments()
            .into_iter()
            .find(|a| matches!(&a.step.action, Action::SwitchRelease(_)) && a.attempt.member == member("n2"))
    };
    while fails(&group).is_none() {
        group.clock += 10;
        group.lead();
        let (others, _): (Vec<_>, Vec<_>) =
            group.assignments().into_iter().partition(|a| a.step.action.kind() != ActionKind::SwitchRelease);
        others.iter().for_each(|a| group.finish(a));
    }
    let assignment = fails(&group).unwrap();
    group.outcome(&assignment.attempt, bad(None));
    assert!(matches!(rollout(&group).status(), Status::Halted { .. }));
    group.must(Some(&person("ola", Role::Operator)), exclude("n2"));
    assert_eq!(rollout(&group).status(), Status::Running);
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }));
}

/// Who was let in already is taken out once more.
#[test]
fn who_was_let_in_is_taken_out_again() {
    let mut group = started(|g| g.plan("26.5.0"));
    let in_again = |g: &Group| {
        let admitted = |name: &str| {
            matches!(phase(rollout(g), ActionKind::Admit, &format!("front/{name}")), StepPhase::Done { .. })
        };
        ["n1", "n2", "n3"].into_iter().find(|name| admitted(name))
    };
    play(&mut group, |g| in_again(g).is_some() && g.assignments().is_empty());
    let first = in_again(&group).unwrap();
    group.must(Some(&person("ola", Role::Operator)), exclude(first));
    let drain = |g: &Group| phase(rollout(g), ActionKind::Drain, &format!("front/{first}"));
    assert_eq!(drain(&group), StepPhase::Pending);
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }), "{:?}", rollout(&group).status());
    assert!(matches!(drain(&group), StepPhase::Done { .. }));
    let change = &rollout(&group).temporary_changes[&ChangeKey(format!("front/{first}"))].state;
    assert!(matches!(change, RevertState::Accepted { .. }), "{change:?}");
}

#[test]
fn who_cannot_be_missed_stays() {
    let (ola, ada) = (person("ola", Role::Operator), person("ada", Role::Admin));
    let mut group = started(|g| g.plan("26.5.0"));
    for name in ["db1", "n9"] {
        let reply = group.commit(Some(&ada), exclude(name));
        assert_eq!(
            reply,
            Reply::Rejected(Rejection::UnknownMember(member(name))),
            "no application of the cluster"
        );
    }
    let viewer = group.commit(Some(&person("vic", Role::Viewer)), exclude("n2"));
    assert!(matches!(viewer, Reply::Rejected(Rejection::Forbidden { .. })), "{viewer:?}");
    group.lead();
    let busy = group.commit(Some(&ola), exclude("n2"));
    assert!(rejected(&busy).contains("its outcome comes first"), "{busy:?}");

    let open = |g: &Group| rollout(g).grants.values().any(|grant| grant.state == GrantState::Open);
    play(&mut group, open);
    let migrating_node: MemberName = rollout(&group).grants.values().next().unwrap().member.clone();
    let held = group.commit(Some(&ada), exclude(migrating_node.as_str()));
    assert!(rejected(&held).contains("holds the grant of main"), "{held:?}");

    let others: Vec<MemberName> =
        ["n1", "n2", "n3"].map(member).into_iter().filter(|m| *m != migrating_node).collect();
    play(&mut group, |g| !open(g) && g.assignments().is_empty());
    let exclude = |member: &MemberName| cut_off(member.as_str());
    group.must(Some(&ola), exclude(&others[0]));
    let twice = group.commit(Some(&ola), exclude(&others[0]));
    assert!(rejected(&twice).contains("excluded already, by ola"), "{twice:?}");
    let floor = group.commit(Some(&ola), exclude(&others[1]));
    assert!(rejected(&floor).contains("an operator alone may go down to 2"), "{floor:?}");
    group.must(Some(&ada), exclude(&others[1]));
    let last = group.commit(Some(&ada), exclude(&migrating_node));
    assert!(rejected(&last).contains("the last member"), "{last:?}");
    let include =
        group.commit(Some(&ola), Command::Include { member: others[0].clone(), reason: "r".into() });
    assert!(matches!(include, Reply::Rejected(Rejection::DuringRollout(_))), "{include:?}");
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }));
}

/// Excluded before anything began: the plan is not about it, says so, and rests on it.
#[test]
fn a_plan_leaves_out_who_is_excluded_and_says_so() {
    let spec = cluster(SAMPLE);
    let mut seen = observed(&spec, "20.6.1", "23");
    seen.members.get_mut(&member("n2")).unwrap().reachable = false;
    seen.members.get_mut(&member("n2")).unwrap().version = None;
    seen.excluded.insert(member("n2"));
    let (made, report) = plan(&spec, &seen, "26.5.0").unwrap_or_else(|r| panic!("{r}"));
    assert_eq!(lint(&made).errors(), 0, "{}", lint(&made));
    assert!(made.every_step().all(|step| !step.target.to_string().contains("n2")));
    assert!(report.text(Glyphs::Ascii).contains("exclude already: n2"), "{}", report.text(Glyphs::Ascii));
    let mut wrong = made.clone();
    wrong.policy.executors[0].1.push(member("n2"));
    assert!(lint(&wrong).has(FaultCode::LawNobodyForgotten));

    let mut group = Group::new(SAMPLE);
    group.up.remove(&member("n2"));
    let made = group.bound_here(made);
    let approve = Command::Approve { plan: made.hash.clone(), reference: "CHG-1".into(), credential: None };
    group.must(Some(&person("bea", Role::Approver)), approve);
    let (ola, apply) = (
        person("ola", Role::Operator),
        Command::Apply { plan: Box::new(made), skipped: [].into(), start_at: None },
    );
    let stale = group.commit(Some(&ola), apply.clone());
    assert!(matches!(stale, Reply::Rejected(Rejection::StalePlan(_))), "{stale:?}");
    group.must(Some(&ola), exclude("n2"));
    group.must(Some(&ola), apply);
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }));
}

fn opened(at: u64) -> Opening {
    let (by, reason) = ("uid:0".to_owned(), "INC-7".to_owned());
    Opening { by, reason, opened: at, until: at + 1, once: true, uses: 1, last_use: None }
}

/// What runs on a host that was cut off is stopped by its own agent once it hears, unless a person said otherwise there.
#[test]
fn who_was_left_out_is_stopped_late_and_once() {
    let ola = person("ola", Role::Operator);
    let due = |group: &Group, opening: Option<&Opening>| {
        late_stop(&group.state, &member("n2"), opening, Attempt(7)).map(|stop| stop.step.action.kind())
    };
    let mut group = started(|g| g.plan("26.5.0"));
    assert_eq!(due(&group, None), None, "nobody is excluded");
    group.must(Some(&ola), exclude("n2"));
    assert_eq!(due(&group, None), None, "users reach it still");
    let out = |g: &Group| matches!(phase(rollout(g), ActionKind::Drain, "front/n2"), StepPhase::Done { .. });
    play(&mut group, out);
    assert_eq!(due(&group, None), Some(ActionKind::StopService));
    play(&mut group, |_| false);
    assert!(group.state.rollout.is_none());
    let since = group.state.excluded[&member("n2")].at.0;
    assert_eq!(due(&group, None), Some(ActionKind::StopService));
    assert_eq!(due(&group, Some(&opened(since - 1))), Some(ActionKind::StopService));
    assert_eq!(due(&group, Some(&opened(since))), None, "it was started on purpose");
    assert!(late_stop(&group.state, &member("n1"), None, Attempt(7)).is_none(), "the others serve");

    group.must(None, Command::LateStop { member: member("n2") });
    assert!(group.state.excluded[&member("n2")].stopped.is_some());
    assert_eq!(due(&group, None), None, "what is started now is a person's");
    let other = group.commit(None, Command::LateStop { member: member("n1") });
    assert_eq!(other, Reply::Rejected(Rejection::NotExcluded(member("n1"))));
}

/// Left out of a plan from the beginning, it fits until a database is upgraded without it.
#[test]
fn who_was_excluded_before_is_stopped_from_the_point_of_no_return() {
    let ola = person("ola", Role::Operator);
    let due = |group: &Group| late_stop(&group.state, &member("n2"), None, Attempt(7)).is_some();
    let mut group = started(|g| g.plan("26.5.0"));
    group.must(Some(&ola), Command::Abort { reason: "not tonight".into() });
    play(&mut group, |_| false);
    group.must(Some(&ola), cut_off("n2"));
    assert!(!due(&group), "it runs what the others run");
    let spec = cluster(SAMPLE);
    let mut seen = observed(&spec, "20.6.1", "23");
    seen.excluded.insert(member("n2"));
    let made = plan(&spec, &seen, "26.5.0").unwrap_or_else(|r| panic!("{r}")).0;
    let made = group.bound_here(made);
    group.approve_and_start(&made);
    play(&mut group, |g| rollout(g).no_return().is_some());
    assert!(due(&group));
    play(&mut group, |_| false);
    assert!(due(&group));
    assert!(group.state.rollout.is_some(), "the database stays shut while n2 may run");
    group.must(None, Command::LateStop { member: member("n2") });
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }));
}

/// The old release of a member that nobody could stop would write into the new schema.
#[test]
fn an_upgraded_database_stays_locked_out_while_who_is_left_out_may_run() {
    let ola = person("ola", Role::Operator);
    let held = |group: &mut Group| {
        let facts = group.facts();
        let all = why(&group.state, &facts);
        all.into_iter().find(|w| w.code == "may-run").map(|w| w.remedy)
    };
    for by_hand in [true, false] {
        let mut group = started(|g| g.plan("26.5.0"));
        group.up.remove(&member("n2"));
        play(&mut group, |_| false);
        group.must(Some(&ola), cut_off("n2"));
        play(&mut group, |_| false);
        assert!(rollout(&group).no_return().is_some(), "the others are upgraded");
        assert_eq!(phase(rollout(&group), ActionKind::Unlock, "main"), StepPhase::Pending);
        let remedy = held(&mut group).expect("it says what it waits for");
        assert!(remedy.contains("lockkeeper exclude n2 --powered-off --reason R"), "{remedy}");
        group.up.insert(member("n2"));
        group.lead();
        let remedy = held(&mut group).expect("it runs still");
        assert!(
            remedy.contains("its agent is stopping") && remedy.contains("exclude n2 --powered-off"),
            "{remedy}"
        );
        if by_hand {
            group.must(Some(&ola), exclude("n2"));
            group.must(Some(&ola), exclude("n2"));
        } else {
            group.must(None, Command::LateStop { member: member("n2") });
        }
        assert_eq!(held(&mut group), None);
        play(&mut group, |_| false);
        assert!(
            matches!(rollout(&group).status(), Status::Completed { .. }),
            "{:?}",
            rollout(&group).status()
        );
    }
}

/// Whoever upgraded the database by hand passed the point of no return there.
#[test]
fn an_adopted_database_stays_locked_out_as_well() {
    let ola = person("ola", Role::Operator);
    let spec = cluster(SAMPLE);
    let mut group = Group::new(SAMPLE);
    let made = plan_with(&spec, &observed(&spec, "20.6.1", "26"), "26.5.0", true);
    let made = group.bound_here(made.unwrap_or_else(|r| panic!("{r}")).0);
    group.approve_and_start(&made);
    group.up.remove(&member("n2"));
    play(&mut group, |_| false);
    group.must(Some(&ola), cut_off("n2"));
    play(&mut group, |_| false);
    assert_eq!(phase(rollout(&group), ActionKind::Unlock, "main"), StepPhase::Pending);
    assert!(late_stop(&group.state, &member("n2"), None, Attempt(7)).is_some());
    group.must(None, Command::LateStop { member: member("n2") });
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }), "{:?}", rollout(&group).status());
}

/// It was stopped once, and a person let its host start the application since.
#[test]
fn who_was_let_start_again_is_waited_for_anew() {
    let ola = person("ola", Role::Operator);
    let mut group = Group::new(SAMPLE);
    group.must(Some(&ola), cut_off("n2"));
    assert!(
        late_stop(&group.state, &member("n2"), None, Attempt(7)).is_none(),
        "no plan says how to stop it"
    );
    group.must(Some(&ola), exclude("n2"));
    let since = group.state.excluded[&member("n2")].at.0;
    group.must(None, Command::GuardOpened { member: member("n2"), opening: opened(since + 1) });
    let spec = cluster(SAMPLE);
    let mut seen = observed(&spec, "20.6.1", "23");
    seen.excluded.insert(member("n2"));
    let made = group.bound_here(plan(&spec, &seen, "26.5.0").unwrap_or_else(|r| panic!("{r}")).0);
    group.approve_and_start(&made);
    play(&mut group, |_| false);
    assert_eq!(phase(rollout(&group), ActionKind::Unlock, "main"), StepPhase::Pending);
    group.must(Some(&ola), exclude("n2"));
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }), "{:?}", rollout(&group).status());
}

/// What the rollout itself has stopped, and not started since, is waited for no more.
#[test]
fn who_was_stopped_before_it_was_lost_needs_no_word() {
    let mut group = started(|g| g.plan("26.5.0"));
    let stopped =
        |g: &Group| matches!(phase(rollout(g), ActionKind::StopService, "n2"), StepPhase::Done { .. });
    play(&mut group, stopped);
    group.up.remove(&member("n2"));
    play(&mut group, |_| false);
    group.must(Some(&person("ola", Role::Operator)), cut_off("n2"));
    let off = group.state.excluded[&member("n2")].off.clone();
    assert!(off.is_some_and(|why| why.ends_with("stopped its application")));
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }), "{:?}", rollout(&group).status());
}

/// A restart one by one goes on past the one that died while it was out.
#[test]
fn a_rolling_plan_goes_on_past_the_one_that_died() {
    let text = SAMPLE.replace("capacity_floor   = 2", "capacity_floor   = 1");
    let mut group = Group::new(&text);
    let plan = group.plan_by(Strategy::Rolling, "20.6.1");
    group.approve_and_start(&plan);
    let stopped = |g: &Group| {
        let down =
            |name: &str| matches!(phase(rollout(g), ActionKind::StopService, name), StepPhase::Done { .. });
        ["n1", "n2", "n3"].into_iter().find(|name| down(name))
    };
    play(&mut group, |g| stopped(g).is_some());
    let first = stopped(&group).unwrap();
    group.up.remove(&member(first));
    // Whoever leads is never silent to itself.
    group.leader = member("db1");
    play(&mut group, |_| false);
    assert!(group.state.rollout.is_some(), "it waits for {first}");
    group.must(Some(&person("ola", Role::Operator)), exclude(first));
    play(&mut group, |_| false);
    assert!(matches!(rollout(&group).status(), Status::Completed { .. }), "{:?}", rollout(&group).status());
}

/// An excluded member may still run: its sessions count as an unknown client's, and people are told
/// whose they may be.
#[test]
fn an_unknown_clients_address_is_permitted_and_handed_on() {
    let ola = person("ola", Role::Operator);
    let mut group = started(|g| g.plan("26.5.0"));
    group.must(Some(&ola), exclude("n2"));
    let quiet =
        |g: &Group| g.assignments().into_iter().find(|a| a.step.action.kind() == ActionKind::ProveNoWriters);
    while quiet(&group).is_none() {
        group.lead();
        let all = group.assignments();
        all.iter()
            .filter(|a| a.step.action.kind() != ActionKind::ProveNoWriters)
            .for_each(|a| group.finish(a));
    }
    let assignment = quiet(&group).unwrap();
    assert!(assignment.permitted.is_empty());
    let text = "main has address 10.77.0.12, program \"app\"; nothing was ended".to_owned();
    let blocked = BlockedReport { code: "LK5202".into(), text, remedy: "stop what holds the session".into() };
    group.must(None, Command::ReportBlocked { attempt: assignment.attempt, blocked: Some(blocked) });
    let facts = group.facts();
    let told = why(&group.state, &facts);
    assert!(told[0].remedy.contains("if it is n2, which is excluded"), "{told:#?}");
    let permit = Command::PermitAddress { address: "10.77.0.12".parse().unwrap(), reason: "it is n2".into() };
    group.must(Some(&ola), permit);
    let permitted: Vec<String> = quiet(&group).unwrap().permitted.iter().map(ToString::to_string).collect();
    assert_eq!(permitted, ["10.77.0.12"]);
}
