//! Schedules of everything that may happen to a rollout, checked entry by entry.

use super::{
    SAMPLE,
    drive::{Group, LOSS, bad, good, original, person},
    oracle::Oracle,
    recover,
};
use lockkeeper_core::{
    cluster::OnUpgraderLoss,
    identity::Role,
    ids::StepId,
    plan::Plan,
    rollout::{Command, OutcomeResult, Reply, State, Status, StepPhase, apply, command::Verdict, stored},
};
use proptest::prelude::*;

/// What an amended plan's cluster file says instead of the sample's words.
const REWORDINGS: [(&str, &str); 4] = [
    ("__heartbeat__", "__lbheartbeat__"),
    ("\"/opt/kinto/bin/service\", \"start\"", "\"/opt/kinto/bin/service\", \"start\", \"--quiet\""),
    ("wait = \"60s\"", "wait = \"5s\""),
    ("max_failures     = 0", "max_failures     = 1"),
];

#[derive(Debug, Clone)]
pub enum Move {
    Lead,
    Finish(usize),
    Fail(usize, u8),
    Drop(usize),
    IntentOnly(usize),
    Repeat(usize),
    Stale(usize),
    Pause,
    Resume,
    Abort,
    Retry(usize),
    Down(usize),
    Up(usize),
    NewLeader(usize),
    Wait(u64),
    Left(usize),
    TakeOver(usize),
    Recover(usize),
    Restore(bool),
    Exclude(usize),
    Amend(usize),
}

pub fn policy() -> impl Strategy<Value = OnUpgraderLoss> {
    use OnUpgraderLoss::{Halt, RegrantIfUntouched, RestoreAndRegrant};
    prop::sample::select(vec![Halt, RegrantIfUntouched, RestoreAndRegrant])
}

/// Mostly the current level. A rollout that an earlier release began goes on at that release's level.
pub fn feature() -> impl Strategy<Value = u32> {
    prop_oneof![
        2 => Just(lockkeeper_core::rollout::trust::FEATURE),
        1 => prop::sample::select(vec![1, 6, 8, 9, 10]),
    ]
}

pub fn moves() -> impl Strategy<Value = Vec<Move>> {
    let one = prop_oneof![
        30 => Just(Move::Lead),
        40 => any::<usize>().prop_map(Move::Finish),
        2 => (any::<usize>(), 0..4u8).prop_map(|(n, v)| Move::Fail(n, v)),
        1 => any::<usize>().prop_map(Move::Drop),
        2 => any::<usize>().prop_map(Move::IntentOnly),
        3 => any::<usize>().prop_map(Move::Repeat),
        3 => any::<usize>().prop_map(Move::Stale),
        1 => Just(Move::Pause),
        2 => Just(Move::Resume),
        1 => Just(Move::Abort),
        3 => any::<usize>().prop_map(Move::Retry),
        1 => any::<usize>().prop_map(Move::Down),
        3 => any::<usize>().prop_map(Move::Up),
        1 => any::<usize>().prop_map(Move::NewLeader),
        2 => (0..30_000u64).prop_map(Move::Wait),
        2 => (0..3_usize).prop_map(Move::Left),
        3 => any::<usize>().prop_map(Move::TakeOver),
        1 => any::<usize>().prop_map(Move::Recover),
        2 => any::<bool>().prop_map(Move::Restore),
        2 => any::<usize>().prop_map(Move::Exclude),
        3 => any::<usize>().prop_map(Move::Amend),
    ];
    prop::collection::vec(one, 0..160)
}

pub struct Play {
    pub group: Group,
    oracle: Oracle,
    verified: usize,
    replayed: State,
}

impl Play {
    pub fn new() -> (Self, Plan) {
        Self::with(OnUpgraderLoss::Halt)
    }

    pub fn with(policy: OnUpgraderLoss) -> (Self, Plan) {
        Self::of(Group::new(SAMPLE), policy)
    }

    pub fn of(mut group: Group, policy: OnUpgraderLoss) -> (Self, Plan) {
        let mut plan = group.plan("26.5.0");
        plan.policy.on_upgrader_loss = policy;
        plan.hash = lockkeeper_core::plan::hash(&plan);
        group.approve_and_start(&plan);
        (Self { group, oracle: Oracle::default(), verified: 0, replayed: State::default() }, plan)
    }

    /// Replays what was committed since the last call from its stored bytes, and checks each entry.
    pub fn verify(&mut self) {
        for (index, envelope) in &self.group.log[self.verified..] {
            let bytes = stored::encode_envelope(envelope).unwrap();
            let read = stored::decode_envelope(&bytes).unwrap();
            assert_eq!(&read, envelope, "stored bytes read back");
            let before = self.replayed.clone();
            let reply = apply(&mut self.replayed, *index, &read);
            self.oracle.verify(&before, &read.command, &reply, &self.replayed);
        }
        self.verified = self.group.log.len();
        assert_eq!(self.replayed.digest(), self.group.state.digest(), "same_log_same_state");
    }

    pub fn make(&mut self, step: &Move) {
        let g = &mut self.group;
        let operator = person("ola", Role::Operator);
        let pick = |n: usize, g: &Group| {
            let all = g.assignments();
            (!all.is_empty()).then(|| all[n % all.len()].clone())
        };
        match *step {
            Move::Lead => drop(g.lead()),
            Move::Finish(n) => {
                if let Some(a) = pick(n, g) {
                    g.finish(&a);
                }
            }
            Move::Fail(n, v) => {
                let verdict =
                    [None, Some(Verdict::Untouched), Some(Verdict::Finished), Some(Verdict::Touched)];
                if let Some(a) = pick(n, g) {
                    g.outcome(&a.attempt, bad(verdict[usize::from(v)]));
                }
            }
            Move::Drop(n) => {
                if let Some(a) = pick(n, g).filter(|a| !a.step.irreversible) {
                    g.outcome(&a.attempt, OutcomeResult::Dropped);
                }
            }
            Move::IntentOnly(n) => {
                if let Some(a) = pick(n, g) {
                    let captured = original(&a.step.action).to_owned();
                    g.commit(None, Command::RecordChange { attempt: a.attempt, captured });
                }
            }
            Move::Repeat(n) => {
                let (_, old) = g.log[n % g.log.len()].clone();
                g.commit_as(&old.id.0, old.actor.as_ref(), old.command);
            }
            Move::Stale(n) => {
                if let Some(mut a) = pick(n, g) {
                    a.attempt.token.index.0 -= 1;
                    let reply = g.outcome(&a.attempt, good(&a));
                    assert!(matches!(reply, Reply::Rejected(_)), "stale_refused");
                }
            }
            Move::Pause => drop(g.commit(Some(&operator), Command::Pause { reason: "tea".into() })),
            Move::Resume => drop(g.commit(Some(&operator), Command::Resume)),
            Move::Abort => drop(g.commit(Some(&operator), Command::Abort { reason: "no".into() })),
            Move::Retry(n) => {
                let failed = failed(&g.state);
                if !failed.is_empty() {
                    g.commit(Some(&operator), Command::Retry { step: failed[n % failed.len()] });
                }
            }
            Move::Down(n) => {
                let all: Vec<_> = g.up.iter().cloned().collect();
                if all.len() > 2 {
                    g.up.remove(&all[n % all.len()]);
                }
            }
            Move::Up(n) => {
                let all: Vec<_> = g.state.nodes.keys().cloned().collect();
                g.up.insert(all[n % all.len()].clone());
            }
            Move::NewLeader(n) => {
                let all: Vec<_> = g.up.iter().cloned().collect();
                g.leader = all[n % all.len()].clone();
                g.leading_since = g.clock;
                g.last_seen.clear();
            }
            Move::Wait(ms) => g.clock += ms,
            Move::Left(n) => g.left = ["23", "24", "26"][n].to_owned(),
            Move::TakeOver(n) => {
                let Some(rollout) = &g.state.rollout else { return };
                let database =
                    rollout.plan.targets.databases.keys().next().expect("the sample has one").clone();
                let to = rollout.plan.policy.upgraders[&database].get(n % 4).cloned();
                let restore_first = n % 3 == 0;
                g.commit(
                    Some(&operator),
                    Command::Takeover { database, to, restore_first, reason: "it is lost".into() },
                );
            }
            Move::Recover(n) => recover::recover(g, n),
            Move::Restore(accept) => {
                let accept_loss = accept.then_some(LOSS);
                g.commit(Some(&operator), Command::Restore { reason: "no".into(), accept_loss });
            }
            Move::Exclude(n) => {
                let member = g.state.nodes.keys().nth(n % g.state.nodes.len()).unwrap().clone();
                let by = person("ada", [Role::Operator, Role::Admin][n % 2]);
                g.commit(
                    Some(&by),
                    Command::Exclude { member, reason: "it is lost".into(), powered_off: n % 3 == 1 },
                );
            }
            Move::Amend(n) => drop(g.amend(REWORDINGS[n % REWORDINGS.len()])),
        }
    }

    /// Makes these moves, each of them checked, and lets the rollout end; answers how.
    pub fn play_out(&mut self, schedule: &[Move]) -> &'static str {
        for step in schedule {
            self.make(step);
            self.verify();
        }
        let end = self.settle();
        self.verify();
        end
    }

    /// Faults stop, everybody is up, people resume and retry: the rollout must end or need a restore.
    pub fn settle(&mut self) -> &'static str {
        let operator = person("ola", Role::Operator);
        self.group.up = self.group.state.nodes.keys().cloned().collect();
        self.group.leading_since = self.group.clock;
        for _ in 0..2_000 {
            // The end waits up to a minute for a member that the policy has excluded.
            let waits = self.group.state.rollout.iter().any(|r| r.excluded_unasked().next().is_some());
            self.group.clock += if waits { 110 } else { 10 };
            if self.group.state.rollout.is_none() {
                return self.group.state.history.back().map_or("none", |r| r.status().word());
            }
            for step in failed(&self.group.state) {
                // A migration that changed nothing may be repeated, and whoever does so has fixed it.
                if self.group.left == super::drive::BEFORE {
                    self.group.left = "26".to_owned();
                }
                let retry = self.group.commit(Some(&operator), Command::Retry { step });
                if matches!(retry, Reply::Rejected(lockkeeper_core::rollout::Rejection::RestoreNeeded)) {
                    let restore = Command::Restore { reason: "touched".into(), accept_loss: None };
                    self.group.commit(Some(&operator), restore);
                }
            }
            self.accept_loss(&operator);
            self.switch_off(&operator);
            if matches!(
                self.group.state.rollout.as_ref().map(|r| r.status()),
                Some(Status::Paused { .. } | Status::Halted { .. })
            ) {
                self.group.commit(Some(&operator), Command::Resume);
            }
            self.group.lead();
            for assignment in self.group.assignments() {
                self.group.finish(&assignment);
            }
        }
        let facts = self.group.facts();
        panic!("it does not end: {:#?}", lockkeeper_core::rollout::why(&self.group.state, &facts));
    }

    /// What keeps a database locked out is off, or its agent has stopped it: by turns.
    fn switch_off(&mut self, operator: &lockkeeper_core::identity::Actor) {
        let left_out = self.group.state.rollout.as_ref().and_then(|r| r.excluded.may_run.first().cloned());
        let Some(member) = left_out else { return };
        if self.group.clock % 20 == 0 {
            self.group.must(None, Command::LateStop { member });
        } else {
            let off = Command::Exclude { member, reason: "its plug is out".into(), powered_off: true };
            self.group.must(Some(operator), off);
        }
    }

    /// A person accepts what `why` says is lost, by the line it gives.
    fn accept_loss(&mut self, operator: &lockkeeper_core::identity::Actor) {
        let facts = self.group.facts();
        let waits = lockkeeper_core::rollout::why(&self.group.state, &facts);
        let Some(wait) = waits.iter().find(|w| w.code == "loss-not-accepted") else { return };
        let (_, rows) = wait.remedy.split_once("--accept-loss ").expect("the line to write");
        let accept_loss = Some(rows.split(' ').next().unwrap().parse().expect("a count"));
        self.group.must(Some(operator), Command::Restore { reason: "accepted".into(), accept_loss });
    }
}

pub fn failed(state: &State) -> Vec<StepId> {
    let Some(rollout) = &state.rollout else { return Vec::new() };
    rollout
        .steps
        .iter()
        .filter(|(_, r)| matches!(r.phase, StepPhase::Failed { .. }))
        .map(|(id, _)| *id)
        .collect()
}
