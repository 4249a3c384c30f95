mod audit;
mod automatic;
mod closing;
mod failover;
mod left_out;

use super::*;
use crate::{
    watch::Seen,
    world::{Admin, EffectId, Fact, FencingState, LADDER, Line, NEW, OLD, Part, Principal, Tool, World},
};
use lockkeeper_core::{
    ids::{Attempt, Generation, LogIndex, MemberName, StepId, Token},
    plan::{Action, ActionKind, Direction, Step, Strategy, Target},
};

fn member(name: &str) -> MemberName {
    MemberName::new(name).unwrap()
}

fn token(index: u64) -> Token {
    Token { generation: Generation(1), index: LogIndex(index) }
}

fn world() -> World {
    let mut world = World::new(1, &[member("n1"), member("n2")], &[member("db1")], Tool::Transactional);
    world.database.replication = "off".into();
    world
}

fn line(site: &str, fact: Fact) -> Line {
    Line { at: 1, site: Some(member(site)), by: None, fact }
}

/// What is broken by these lines, in a world where all is well.
fn broken(lines: &[Line]) -> Vec<Name> {
    broken_in(&world(), lines)
}

fn broken_in(world: &World, lines: &[Line]) -> Vec<Name> {
    let mut invariants = Invariants::default();
    let case = |lines| Case { now: 1, world, lines, seen: &[], wishes: &[], approved: None, over: None };
    invariants.look(&case(&[]));
    invariants.look(&case(lines));
    invariants.broken().map(|violation| violation.name).collect()
}

#[test]
fn nothing_is_broken_by_nothing() {
    assert!(broken(&[]).is_empty());
}

#[test]
fn two_upgrades_at_once_are_seen() {
    let begin = |n: u64| line("n1", Fact::UpgradeBegan { token: token(n), migrating_node: member("n1") });
    let end = |n: u64, well| line("n1", Fact::UpgradeEnded { token: token(n), well, schema: 26 });
    let mut proven = world();
    proven.database.sets.insert("s".into(), proven.database.rows);
    proven.database.proven.insert("s".into());
    assert_eq!(broken_in(&proven, &[begin(5), begin(6)]), [Name::OneUpgrader]);
    assert_eq!(broken_in(&proven, &[begin(5), end(5, false), begin(5)]), [Name::OneUpgrader]);
    assert_eq!(broken_in(&proven, &[begin(5), end(5, true), begin(6)]), [Name::OneUpgrader]);
    assert!(broken_in(&proven, &[begin(5), end(5, false), begin(6), end(6, true)]).is_empty());
    assert_eq!(broken(&[begin(5)]), [Name::BackupBefore]);
}

#[test]
fn replication_during_an_upgrade_and_between_versions_is_seen() {
    let mut world = world();
    world.database.sets.insert("s".into(), world.database.rows);
    world.database.proven.insert("s".into());
    let begin = line("n1", Fact::UpgradeBegan { token: token(5), migrating_node: member("n1") });
    assert!(broken_in(&world, std::slice::from_ref(&begin)).is_empty());
    world.database.replication = "on".into();
    assert_eq!(broken_in(&world, &[begin]), [Name::ReplicationOff]);
}

#[test]
fn a_falling_token_and_a_late_write_are_seen() {
    let fencing_table =
        |n: u64| line("db1", Fact::FencingTable { token: token(n), state: FencingState::Open });
    assert_eq!(broken(&[fencing_table(7), fencing_table(6)]), [Name::TokenMonotone]);
    assert_eq!(
        broken(&[fencing_table(7), line("n1", Fact::UpgradeWrote { token: token(6) })]),
        [Name::TokenMonotone]
    );
    assert!(broken(&[fencing_table(7), line("n1", Fact::UpgradeWrote { token: token(7) })]).is_empty());
}

#[test]
fn an_unlocked_database_and_an_unknown_client_inside_are_seen() {
    let mut open = world();
    open.database.admitted = Some((member("n1"), token(5), "v".into()));
    assert_eq!(broken_in(&open, &[]), [Name::LockedOut]);
    open.database.open = false;
    assert_eq!(broken_in(&open, &[]), [Name::LockedOut], "the members' own sessions are still there");
    open.database.sessions.clear();
    assert!(broken_in(&open, &[]).is_empty());
}

#[test]
fn stops_starts_and_admissions_out_of_order_are_seen() {
    let stopping = |sessions| line("n1", Fact::Stopping { sessions });
    let starting = |site: &str| line(site, Fact::Starting { version: OLD.0.into(), by_itself: false });
    let admin = |from, to| line("n1", Fact::Admin { from, to, sessions: 0 });
    let out = admin(Admin::Ready, Admin::Maint);
    let back = admin(Admin::Maint, Admin::Ready);
    let proved = line("n1", Fact::Proved { version: OLD.0.into() });
    assert_eq!(broken(&[stopping(0)]), [Name::DrainedBeforeStop]);
    assert_eq!(broken(&[out.clone(), stopping(2)]), [Name::DrainedBeforeStop]);
    assert!(broken(&[out.clone(), stopping(0)]).is_empty());
    assert_eq!(broken(&[starting("n1"), starting("n2")]), [Name::SerialStart]);
    assert_eq!(broken(&[out.clone(), starting("n1"), back.clone()]), [Name::ProvenBeforeAdmit]);
    assert!(broken(&[out, starting("n1"), proved, back, starting("n2")]).is_empty());
}

#[test]
fn effects_without_approval_and_stale_ones_are_seen() {
    let effect = |n: u64| Line {
        by: Some(EffectId {
            rollout: RolloutId(3),
            step: StepId(1),
            attempt: Attempt(1),
            token: token(n),
            kind: ActionKind::StageRelease,
            target: Target::Member(member("n1")),
        }),
        ..line("n1", Fact::Effect { changed: true })
    };
    // Nor does the audit know of them.
    assert_eq!(broken(&[effect(5)]), [Name::OnlyApproved, Name::AuditComplete]);
    assert_eq!(
        broken(&[effect(5), effect(4)]),
        [Name::OnlyApproved, Name::StaleRefused, Name::AuditComplete]
    );
}

#[test]
fn what_is_not_given_back_is_seen() {
    let before = world();
    let mut after = world();
    after.database.open = false;
    let mut invariants = Invariants::default();
    let look = |world, over| Case { now: 1, world, lines: &[], seen: &[], wishes: &[], approved: None, over };
    invariants.look(&look(&before, None));
    invariants.look(&look(&after, None));
    assert_eq!(invariants.broken().count(), 0, "it is not over yet");
    invariants.look(&look(&after, Some(&Outcome::Aborted)));
    assert_eq!(invariants.broken().map(|v| v.name).collect::<Vec<_>>(), [Name::ChangesReverted]);
}

/// Books of a made rollout, one check after another; nothing is broken before the first.
struct Scenario {
    plan: (Arc<Plan>, BTreeMap<RolloutId, PlanHash>),
    world: World,
    invariants: Invariants,
    entries: u64,
}

impl Scenario {
    fn new() -> Self {
        let (_, state) = crate::model::start().unwrap();
        let plan = (state.rollout.unwrap().plan, BTreeMap::new());
        let mut scenario = Self { plan, world: world(), invariants: Invariants::default(), entries: 100 };
        scenario.look(&[], &[], &[]);
        scenario
    }

    fn look(&mut self, seen: &[Observation], lines: &[Line], wishes: &[Wish]) {
        let approved = Some(&self.plan);
        self.invariants.look(&Case { now: 1, world: &self.world, lines, seen, wishes, approved, over: None });
    }

    /// A line of the history, seen at `at` ms.
    fn tell(&mut self, at: u64, step: Option<&Step>, text: &str) {
        self.entries += 1;
        let (index, step) = (LogIndex(self.entries), step.map(|step| step.id));
        let seen = Seen::Event { index, step, text: text.to_owned() };
        self.look(&[Observation { at, who: member("n1"), seen }], &[], &[]);
    }

    /// Something that the first attempt at a step did at `at` ms.
    fn does(&mut self, at: u64, step: &Step, fact: Fact) {
        let by = EffectId {
            rollout: RolloutId(100),
            step: step.id,
            attempt: Attempt(1),
            token: token(100),
            kind: step.action.kind(),
            target: step.target.clone(),
        };
        self.look(&[], &[Line { at, site: Some(member("n1")), by: Some(by), fact }], &[]);
    }

    fn step(&self, way: Direction, kind: ActionKind) -> Step {
        self.plan.0.way(way).iter().find(|step| step.action.kind() == kind).unwrap().clone()
    }

    /// These scenarios have no audit, which its own invariant notices.
    fn broken(&self) -> Vec<Name> {
        let names = self.invariants.broken().map(|violation| violation.name);
        names.filter(|name| *name != Name::AuditComplete).collect()
    }
}

#[test]
fn an_effect_of_who_is_not_executor_is_seen() {
    for (executor, broken) in [("n1", vec![]), ("n2", vec![Name::OneExecutor])] {
        let mut scenario = Scenario::new();
        let drain = scenario.step(Direction::Forward, ActionKind::Drain);
        scenario.tell(1, None, &format!("{executor} is executor of {}", drain.target.shared().unwrap()));
        scenario.does(2, &drain, Fact::Effect { changed: true });
        assert_eq!(scenario.broken(), broken);
    }
}

#[test]
fn an_unlock_in_a_halt_is_seen() {
    for (begun, broken) in [(900, vec![]), (4_000, vec![Name::HaltKeepsLockout])] {
        let mut scenario = Scenario::new();
        let open = scenario.step(Direction::Forward, ActionKind::Unlock);
        scenario.tell(1_000, None, "HALT: member-lost");
        scenario.does(begun, &open, Fact::Begun);
        scenario.does(5_000, &open, Fact::Unlocked);
        assert_eq!(scenario.broken(), broken);
    }
}

#[test]
fn a_way_forward_after_an_abort_or_a_pause_is_seen() {
    for (way, at, broken) in [
        (Direction::Forward, 2_000, vec![]),
        (Direction::Forward, 4_000, vec![Name::AbortIsFinal]),
        (Direction::Undo, 4_000, vec![]),
    ] {
        let mut scenario = Scenario::new();
        let start = scenario.step(way, ActionKind::StartService);
        scenario.look(&[], &[], &[Wish::Abort]);
        scenario.tell(1_000, None, "aborted by ola: as ordered");
        scenario.does(at, &start, Fact::Begun);
        assert_eq!(scenario.broken(), broken);
    }
    for (paused_first, broken) in [(false, vec![]), (true, vec![Name::AbortIsFinal])] {
        let mut scenario = Scenario::new();
        let drain = scenario.step(Direction::Forward, ActionKind::Drain);
        let mut lines = [(None, "paused by ola: as ordered"), (Some(&drain), "drain front/n1 handed to n1")];
        if !paused_first {
            lines.reverse();
        }
        for (step, text) in lines {
            scenario.tell(1_000, step, text);
        }
        scenario.does(9_000, &drain, Fact::Begun);
        assert_eq!(scenario.broken(), broken);
    }
}

#[test]
fn a_release_that_does_not_fit_the_schema_is_seen() {
    let starting = |version: &str| line("n1", Fact::Starting { version: version.into(), by_itself: false });
    assert_eq!(broken(&[starting(NEW.0)]), [Name::VersionMatch]);
    assert!(broken(&[starting(OLD.0)]).is_empty());
    let mut upgraded = world();
    upgraded.database.schema = NEW.1;
    assert_eq!(broken_in(&upgraded, &[]), [Name::VersionMatch], "the old release still runs");
}

#[test]
fn a_rollback_that_nobody_asked_for_is_seen() {
    for (asked, broken) in [(vec![Wish::Restore(None)], vec![]), (vec![], vec![Name::NoSilentRollback])] {
        let mut scenario = Scenario::new();
        let drain = scenario.step(Direction::Restore, ActionKind::Drain);
        scenario.look(&[], &[], &asked);
        scenario.does(1, &drain, Fact::Begun);
        assert_eq!(scenario.broken(), broken);
    }
    let mut scenario = Scenario::new();
    scenario.world.database.sets.insert("s".into(), scenario.world.database.rows);
    scenario.world.database.proven.insert("s".into());
    let (upgrade, undo) = (
        scenario.step(Direction::Forward, ActionKind::UpgradeDatabase),
        scenario.step(Direction::Undo, ActionKind::Admit),
    );
    scenario.does(1, &undo, Fact::Begun);
    assert!(scenario.broken().is_empty());
    scenario.does(2, &upgrade, Fact::UpgradeBegan { token: token(100), migrating_node: member("n1") });
    scenario.does(3, &undo, Fact::Begun);
    assert_eq!(scenario.broken(), [Name::NoSilentRollback]);
}

#[test]
fn success_without_a_proof_is_seen() {
    for (proven, broken) in [(true, vec![]), (false, vec![Name::SuccessIsProven])] {
        let mut scenario = Scenario::new();
        let prove = scenario.step(Direction::Forward, ActionKind::ProveBackup);
        scenario.tell(1, Some(&prove), "prove-backup main handed to n1, token 1.101");
        if let (true, Action::ProveBackup(backup)) = (proven, &prove.action) {
            scenario.world.database.proven.insert(backup.set.clone());
        }
        scenario.look(&[], &[], &[]);
        scenario.tell(2, Some(&prove), "prove-backup main done");
        assert_eq!(scenario.broken(), broken);
    }
    // A member that lost its power in the moment in which it passed its health check shows nothing of
    // that any more.
    for (proven, broken) in [(true, vec![]), (false, vec![Name::SuccessIsProven])] {
        let mut scenario = Scenario::new();
        scenario.world.sites.values_mut().for_each(|site| site.proved = None);
        let prove = scenario.step(Direction::Forward, ActionKind::Prove);
        scenario.tell(1, Some(&prove), "prove n1 handed to n1, token 1.101");
        if proven {
            scenario.does(2, &prove, Fact::Proved { version: NEW.0.into() });
        }
        scenario.tell(3, Some(&prove), "prove n1 done");
        assert_eq!(scenario.broken(), broken);
    }
    let mut scenario = Scenario::new();
    scenario.tell(1, None, "completed");
    assert_eq!(scenario.broken(), [Name::SuccessIsProven]);
}

#[test]
fn a_gate_that_opens_by_itself_is_seen() {
    for (asked, broken) in [(vec![Wish::Resume], vec![]), (vec![Wish::Retry], vec![Name::GatesHold])] {
        let mut scenario = Scenario::new();
        let drain = scenario.step(Direction::Forward, ActionKind::Drain);
        scenario.tell(1, None, "HALT: member-lost");
        scenario.look(&[], &[], &asked);
        scenario.tell(2, None, "resumed by ola");
        scenario.tell(3, Some(&drain), "drain front/n1 handed to n1");
        scenario.does(4, &drain, Fact::Begun);
        assert_eq!(scenario.broken(), broken);
    }
    let mut scenario = Scenario::new();
    let drain = scenario.step(Direction::Forward, ActionKind::Drain);
    scenario.tell(1, None, "HALT: member-lost");
    scenario.tell(2, Some(&drain), "drain front/n1 handed to n1");
    scenario.does(3, &drain, Fact::Begun);
    assert_eq!(scenario.broken(), [Name::GatesHold]);
}

#[test]
fn split_states_votes_taken_back_and_dead_processes_are_seen() {
    let world = world();
    let saw = |who: &str, seen| Observation { at: 1, who: member(who), seen };
    let look = |seen: &[Observation]| {
        let mut invariants = Invariants::default();
        invariants.look(&Case {
            now: 1,
            world: &world,
            lines: &[],
            seen,
            wishes: &[],
            approved: None,
            over: None,
        });
        invariants.broken().map(|violation| violation.name).collect::<Vec<_>>()
    };
    let state = |who, digest: &str| saw(who, Seen::State { index: LogIndex(4), digest: digest.into() });
    assert_eq!(look(&[state("n1", "a"), state("n2", "b")]), [Name::SameLogSameState]);
    assert!(look(&[state("n1", "a"), state("n2", "a")]).is_empty());
    let vote = |term, node| saw("n1", Seen::Vote { term, node, committed: false });
    assert_eq!(look(&[vote(3, 2), vote(3, 1)]), [Name::NoDoubleVote]);
    assert!(look(&[vote(3, 1), vote(3, 2), vote(4, 1)]).is_empty());
    assert_eq!(look(&[saw("n1", Seen::Ended { why: "store".into() })]), [Name::StaysAlive]);
}

#[test]
fn a_restore_from_parts_of_two_sets_is_seen() {
    let by = |n: u64, fact| Line {
        by: Some(EffectId {
            rollout: RolloutId(3),
            step: StepId(1),
            attempt: Attempt(1),
            token: token(n),
            kind: ActionKind::RestoreDatabase,
            target: Target::Member(member("n1")),
        }),
        ..line("db1", fact)
    };
    let taken = |n| by(n, Fact::BackupTaken { set: "s".into(), rows: 1 });
    let proven = by(6, Fact::BackupProven { set: "s".into() });
    let part = |part, set: &str, n| by(9, Fact::PartRestored { part, set: set.into(), taken: token(n) });
    let one_set = |lines: &[Line]| broken(lines).contains(&Name::OneSet);
    let (dump, settings) = (part(Part::Dump, "s", 5), part(Part::Settings, "s", 5));
    assert!(!one_set(&[taken(5), proven.clone(), dump.clone(), settings.clone()]));
    assert!(one_set(&[taken(5), proven.clone(), dump.clone(), part(Part::Settings, "earlier", 0)]), "mixed");
    assert!(one_set(&[taken(5), dump.clone(), settings]), "never proven");
    assert!(one_set(&[taken(5), proven, taken(7), dump, part(Part::Settings, "s", 7)]), "taken again");
}

#[test]
fn a_forgotten_member_and_an_overlooked_unknown_client_are_seen() {
    let (n1, n2) = (Principal::App(member("n1")), Principal::App(member("n2")));
    let out = |who: &Principal| line("db1", Fact::Disconnected { who: who.clone() });
    let taken = line("db1", Fact::BackupTaken { set: "s".into(), rows: world().database.rows });
    let unknown_client = line("db1", Fact::Connected { who: Principal::UnknownClient });
    assert!(broken(&[out(&n1), out(&n2), taken.clone()]).is_empty());
    let (ended, locked) = (out(&Principal::UnknownClient), line("db1", Fact::LockedOut));
    let by_lockout = [unknown_client.clone(), out(&n1), out(&n2), ended, locked, taken.clone()];
    assert!(broken(&by_lockout).contains(&Name::NobodyForgotten));
    assert_eq!(broken(&[unknown_client, out(&n1), out(&n2), taken]), [Name::NobodyForgotten]);

    let proved = |site: &str| line(site, Fact::Proved { version: NEW.0.into() });
    let forgotten = |lines: &[Line]| {
        let (world, mut invariants) = (world(), Invariants::default());
        let case =
            |lines, over| Case { now: 1, world: &world, lines, seen: &[], wishes: &[], approved: None, over };
        invariants.look(&case(&[], None));
        invariants.look(&case(lines, Some(&Outcome::Completed)));
        invariants.broken().any(|violation| violation.name == Name::NobodyForgotten)
    };
    assert!(!forgotten(&[proved("n1"), proved("n2")]));
    assert!(forgotten(&[proved("n1")]), "n2 has the old version");
    assert!(forgotten(&[proved("n1"), proved("n2"), line("n2", Fact::Stopping { sessions: 0 })]));
}

#[test]
fn a_hop_that_is_too_far_is_seen() {
    let linked = |version: &str| line("n1", Fact::Linked { version: version.into() });
    assert!(broken(&[linked(LADDER[2]), linked(LADDER[3])]).is_empty());
    assert_eq!(broken(&[linked(LADDER[3])]), [Name::HopLimit]);
    assert_eq!(broken(&[linked("27.9.9")]), [Name::HopLimit]);
}

#[test]
fn two_groups_with_a_grant_each_are_seen() {
    let ours = line("db1", Fact::MigrationAdmitted { token: token(5), migrating_node: member("n1") });
    let out = line("db1", Fact::MigrationLockedOut { token: token(5), schema: 23 });
    let (theirs, gone) = (line("db1", Fact::TwinAdmitted), line("db1", Fact::TwinOut));
    assert_eq!(broken(&[ours.clone(), theirs.clone()]), [Name::OneGroup]);
    assert_eq!(broken(&[theirs.clone(), ours.clone()]), [Name::OneGroup]);
    assert!(broken(&[ours.clone(), out, theirs, gone, ours]).is_empty());
}

#[test]
fn what_destroys_data_twice_is_seen() {
    let started = line("n1", Fact::UnitStarted { unit: "u".into() });
    let mut half_done = world();
    half_done.database.schema = 24;
    let again = |world: &World| broken_in(world, &[started.clone()]).contains(&Name::DestructiveOnce);
    assert!(again(&half_done));
    half_done.luck.tool = Tool::Resumes;
    assert!(!again(&half_done));
    let restored = line("db1", Fact::Restored { set: "s".into(), rows: 1 });
    let twice = |lines: &[Line]| broken(lines).contains(&Name::DestructiveOnce);
    assert!(!twice(&[restored.clone(), restored.clone(), line("db1", Fact::Unlocked)]));
    assert!(twice(&[restored.clone(), line("db1", Fact::Unlocked), restored]));
}

#[test]
fn too_few_in_the_balancer_are_seen() {
    let (_, state) = crate::model::start().unwrap();
    let plan = state.rollout.unwrap().plan;
    let out = |site: &str| line(site, Fact::Admin { from: Admin::Ready, to: Admin::Drain, sessions: 0 });
    let three = || World::new(1, &[member("n1"), member("n2"), member("n3")], &[], Tool::Transactional);
    let broken = |world: &World, strategy, lines: &[Line]| {
        let approved = (Arc::new(Plan { strategy, ..(*plan).clone() }), BTreeMap::new());
        let mut invariants = Invariants::default();
        let case =
            Case { now: 1, world, lines, seen: &[], wishes: &[], approved: Some(&approved), over: None };
        invariants.look(&Case { lines: &[], ..case });
        invariants.look(&case);
        invariants.broken().any(|violation| violation.name == Name::CapacityFloor)
    };
    assert!(!broken(&three(), Strategy::Rolling, &[out("n1")]));
    assert!(broken(&three(), Strategy::Rolling, &[out("n1"), out("n2")]));
    assert!(!broken(&three(), Strategy::Offline, &[out("n1"), out("n2")]));
    let mut short = three();
    short.take_out(2);
    assert!(broken(&short, Strategy::Rolling, &[out("n1")]), "n3 was out before");
    let off = Line { at: 0, ..line("n3", Fact::Power { on: false }) };
    let later = Line { at: 60_000, ..out("n1") };
    assert!(broken(&three(), Strategy::Rolling, &[off, later]), "n3 is dead");
}
