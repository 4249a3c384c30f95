//! The maintenance window: what waits for it, what does not, and what people are told.

use crate::common::{
    SAMPLE,
    drive::{Group, person},
};
use lockkeeper_core::{
    identity::Role,
    plan::{ActionKind, Plan, Strategy},
    rollout::{Command, Hours, LastLook, Owner, Status, Why, Word, puts_users_out, why},
    time::Millis,
};

const WINDOW: &str =
    "[window]\ntz = \"Europe/Vienna\"\nstart = \"22:00\"\nend = \"05:00\"\nlast_start = \"01:30\"\n\n";

const fn minutes(n: u64) -> Millis {
    Millis(n * 60_000)
}

const fn open(left: u64, begin: u64) -> Option<Hours> {
    Some(Hours::Open { left: minutes(left), begin: minutes(begin), again: minutes(left + 1_020) })
}

const CLOSED: Option<Hours> = Some(Hours::Closed { again: minutes(90) });

fn started(by: Strategy, hours: Option<Hours>) -> (Group, Plan) {
    let mut file = SAMPLE.replace("[policy]", &format!("{WINDOW}[policy]"));
    if by == Strategy::Rolling {
        file = file.replace("schema  = { query", "schema  = { same = [\"20.6.1 26.5.0\"], query");
    }
    let mut group = Group::new(&file);
    let plan = group.plan_by(by, "26.5.0");
    group.hours = hours;
    group.approve_and_start(&plan);
    (group, plan)
}

fn waits(group: &mut Group, word: Word) -> Why {
    let facts = group.facts();
    let all = why(&group.state, &facts);
    all.iter().find(|why| why.code == word.as_str()).cloned().unwrap_or_else(|| panic!("{all:#?}"))
}

fn is_completed(group: &Group) -> bool {
    group.state.history.back().is_some_and(|r| matches!(r.status(), Status::Completed { .. }))
}

/// Whether a step of this kind was done by anybody.
fn done(group: &Group, kind: ActionKind) -> bool {
    let Some(rollout) = &group.state.rollout else { return true };
    rollout.plan.steps.iter().any(|s| s.action.kind() == kind && rollout.is_settled(s.id))
}

#[test]
fn nothing_begins_outside_and_it_goes_on_inside() {
    let (mut group, _) = started(Strategy::Offline, CLOSED);
    group.work(|_| false);
    assert!(group.assignments().is_empty());
    let told = waits(&mut group, Word::Window);
    assert_eq!(
        told.text,
        "the maintenance window 22:00 to 05:00 Europe/Vienna is closed; it opens in 1 h 30 min"
    );
    assert_eq!(told.owner, Owner::Rollout);
    group.hours = open(420, 210);
    group.work(|_| false);
    assert!(is_completed(&group));
}

/// Steps that nobody notices go on, and so does everything once users are out.
#[test]
fn what_would_stop_it_keeps_users_served_until_it_is_mended() {
    let (mut group, _) = started(Strategy::Offline, open(420, 210));
    for (look, owner) in [
        (LastLook::UnderWay, Owner::Rollout),
        (LastLook::Stops("main: somebody's psql".into()), Owner::Person),
    ] {
        group.last_look = Some(look);
        group.work(|_| false);
        assert!(done(&group, ActionKind::StageRelease) && !done(&group, ActionKind::Drain));
        let told = waits(&mut group, Word::LastLook);
        assert!(told.owner == owner && group.assignments().is_empty(), "{told:?}");
        let mut facts = group.facts();
        facts.last_look = None;
        assert!(group.state.rollout.as_ref().is_some_and(|rollout| puts_users_out(rollout, &facts)));
    }
    group.last_look = None;
    group.work(|group| done(group, ActionKind::StopService));
    group.last_look = Some(LastLook::Stops("too late".into()));
    group.work(|_| false);
    assert!(is_completed(&group));
}

#[test]
fn after_the_last_start_only_what_has_begun_goes_on() {
    let (mut group, _) = started(Strategy::Offline, open(200, 0));
    group.work(|_| false);
    let told = waits(&mut group, Word::Window);
    assert!(told.text.starts_with("it is past 01:30, the latest start in the window"), "{}", told.text);
    group.hours = open(420, 210);
    group.work(|group| done(group, ActionKind::Drain));
    group.hours = open(200, 0);
    group.work(|_| false);
    assert!(is_completed(&group));
}

/// Users are put out only if the forecast has them back in before the end, and a backup is not begun if the rollback
/// would not fit behind it.
#[test]
fn what_would_not_be_over_in_time_does_not_begin() {
    let (mut group, _) = started(Strategy::Offline, open(1, 1));
    group.work(|_| false);
    assert!(done(&group, ActionKind::StageRelease) && !done(&group, ActionKind::Drain));
    let told = waits(&mut group, Word::Window);
    assert!(
        told.text.contains("it takes 1 min 41 s") && told.text.contains("closes in 1 min 0 s"),
        "{}",
        told.text
    );
    group.hours = open(420, 210);
    group.work(|group| done(group, ActionKind::ProveNoWriters));
    group.hours = Some(Hours::Open { left: Millis(20_000), begin: Millis(0), again: minutes(1_020) });
    group.work(|_| false);
    assert!(!done(&group, ActionKind::Backup) && waits(&mut group, Word::Window).owner == Owner::Rollout);
    // Back it goes at any time.
    group.hours = CLOSED;
    group.must(Some(&person("ola", Role::Operator)), Command::Abort { reason: "morning".into() });
    group.work(|_| false);
    assert!(matches!(group.state.history.back().map(|r| r.status()), Some(Status::Aborted { .. })));
}

#[test]
fn after_the_point_of_no_return_the_window_holds_nothing_back() {
    let (mut group, _) = started(Strategy::Offline, open(420, 210));
    group.work(|group| group.state.rollout.as_ref().is_some_and(|r| r.no_return().is_some()));
    group.hours = CLOSED;
    group.work(|_| false);
    assert!(is_completed(&group));
}

#[test]
fn a_member_that_is_out_is_brought_back_in_also_after_the_end() {
    let (mut group, plan) = started(Strategy::Rolling, open(420, 210));
    group.work(|group| done(group, ActionKind::StopService));
    group.hours = CLOSED;
    group.work(|_| false);
    let rollout = group.state.rollout.as_ref().unwrap();
    let count =
        |kind| plan.steps.iter().filter(|s| s.action.kind() == kind && rollout.is_settled(s.id)).count();
    assert_eq!((count(ActionKind::Drain), count(ActionKind::Admit)), (1, 1));
    assert_eq!(rollout.changes_to_revert().count(), 0);
    waits(&mut group, Word::Window);
}

#[test]
fn without_a_clock_to_rely_on_it_holds_and_says_so() {
    for hours in [None, Some(Hours::Unsure { why: "the clock of n1 is 3 s behind most voters'".into() })] {
        let (mut group, _) = started(Strategy::Offline, hours);
        group.work(|_| false);
        assert!(group.assignments().is_empty());
        assert_eq!(waits(&mut group, Word::ClockSkew).owner, Owner::Person);
    }
}
