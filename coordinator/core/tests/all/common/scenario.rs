//! One rollout whose upgrader is lost or fails, played step by step.

use super::{
    SAMPLE,
    drive::{Group, migrated, person},
    member,
    oracle::Oracle,
};
use lockkeeper_core::{
    cluster::OnUpgraderLoss,
    identity::Role,
    ids::{DatabaseName, MemberName, Token},
    plan::{Action, ActionKind, Plan},
    rollout::{
        Assignment, Command, Owner, Reply, Rollout, State, Status, apply, state::GrantState, stored,
        trust::FEATURE, why,
    },
};

/// A rollout whose log is checked after the test.
pub struct Scenario {
    pub group: Group,
}

impl Drop for Scenario {
    fn drop(&mut self) {
        if std::thread::panicking() {
            return;
        }
        let (mut oracle, mut state) = (Oracle::default(), State::default());
        for (index, envelope) in &self.group.log {
            let bytes = stored::encode_envelope(envelope).unwrap();
            let read = stored::decode_envelope(&bytes).unwrap();
            assert_eq!(&read, envelope, "stored bytes read back");
            let before = state.clone();
            let reply = apply(&mut state, *index, &read);
            oracle.verify(&before, &read.command, &reply, &state);
        }
        assert_eq!(state.digest(), self.group.state.digest(), "same_log_same_state");
        let snapshot = stored::decode_state(&stored::encode_state(&state)).unwrap();
        assert_eq!(snapshot, state, "a snapshot reads back");
    }
}

impl Scenario {
    pub fn new(change: impl FnOnce(&mut Plan)) -> Self {
        Self::of_builds(FEATURE, change)
    }

    /// The same in a group whose agents all know `feature`.
    pub fn of_builds(feature: u32, change: impl FnOnce(&mut Plan)) -> Self {
        let mut group = Group::at_level(feature, SAMPLE, "");
        let mut plan = group.plan("26.5.0");
        change(&mut plan);
        plan.hash = lockkeeper_core::plan::hash(&plan);
        group.approve_and_start(&plan);
        Self { group }
    }

    pub fn rollout(&self) -> &Rollout {
        self.group.state.rollout.as_ref().expect("it is active")
    }

    pub fn grant(&self) -> (MemberName, Token, GrantState) {
        let grant = &self.rollout().grants[&main()];
        (grant.member.clone(), grant.token, grant.state)
    }

    pub fn halted(&self) -> bool {
        matches!(self.rollout().status(), Status::Halted { .. })
    }

    pub fn until(&mut self, kind: ActionKind) -> Assignment {
        self.group.until(kind)
    }

    /// The migrating node is lost at a step of this kind; it is locked out, and the database reads
    /// `left`.
    pub fn lose_at(&mut self, kind: ActionKind, left: &str) -> MemberName {
        self.until(kind);
        let (migrating_node, ..) = self.grant();
        self.group.up.remove(&migrating_node);
        self.group.clock += 60_000;
        self.group.lead();
        assert!(self.halted());
        self.group.left = left.to_owned();
        self.close();
        migrating_node
    }

    pub fn lose(&mut self, left: &str) -> MemberName {
        self.lose_at(ActionKind::UpgradeDatabase, left)
    }

    /// The executor verifies that the migrating node is locked out. The next attempt leaves the new schema, unless
    /// the test says otherwise.
    pub fn close(&mut self) {
        for _ in 0..5 {
            if self.grant().2 == GrantState::Closed {
                self.group.left = migrated(&self.rollout().plan);
                return;
            }
            // The executor of the lockout, or its hand-over first.
            self.group.lead();
            for assignment in self.group.assignments() {
                self.group.finish(&assignment);
            }
        }
        panic!("the grant is not closed");
    }

    pub fn takeover_as(&mut self, role: Role, to: Option<&str>) -> String {
        let command = Command::Takeover {
            database: main(),
            to: to.map(member),
            restore_first: false,
            reason: "host is dead".into(),
        };
        code(&self.group.commit(Some(&person("ola", role)), command))
    }

    pub fn restore_first(&mut self) -> String {
        let command = Command::Takeover {
            database: main(),
            to: None,
            restore_first: true,
            reason: "host is dead".into(),
        };
        code(&self.group.commit(Some(&person("ola", Role::Operator)), command))
    }

    pub fn takeover(&mut self, to: Option<&str>) -> String {
        self.takeover_as(Role::Operator, to)
    }

    pub fn resume(&mut self) -> String {
        code(&self.group.commit(Some(&person("ola", Role::Operator)), Command::Resume))
    }

    /// The first thing that waits, as a person is told.
    pub fn advice(&mut self) -> (Owner, String, String) {
        let facts = self.group.facts();
        let first = why(&self.group.state, &facts).into_iter().find(|w| w.subject.starts_with("rollout"));
        first.map(|w| (w.owner, w.text, w.remedy)).expect("a halted rollout waits")
    }

    pub fn ends(&mut self) -> &'static str {
        self.group.up = self.group.state.nodes.keys().cloned().collect();
        for _ in 0..200 {
            if self.group.state.rollout.is_none() {
                return self.group.state.history.back().unwrap().status().word();
            }
            let (led, assignments) = (self.group.lead(), self.group.assignments());
            if led.is_empty() && assignments.is_empty() {
                self.group.clock += 1_000;
            }
            for assignment in assignments {
                self.group.finish(&assignment);
            }
        }
        let facts = self.group.facts();
        panic!("it does not end: {:#?}", why(&self.group.state, &facts));
    }

    /// Who else may upgrade, and can be away: the leader always hears itself.
    pub fn another(&self) -> MemberName {
        let (migrating_node, ..) = self.grant();
        let rollout = self.rollout();
        let fits = |m: &&MemberName| **m != migrating_node && **m != self.group.leader;
        rollout.plan.policy.upgraders[&main()].iter().find(fits).expect("three members").clone()
    }
}

pub fn main() -> DatabaseName {
    DatabaseName::new("main").unwrap()
}

pub fn code(reply: &Reply) -> String {
    match reply {
        Reply::Applied { .. } => "applied".to_owned(),
        Reply::Rejected(rejection) => rejection.code().to_owned(),
    }
}

pub fn resuming(plan: &mut Plan) {
    for step in &mut plan.steps {
        if let Action::UpgradeDatabase(upgrade) = &mut step.action {
            upgrade.resumes = true;
        }
    }
}

pub fn regranting(plan: &mut Plan) {
    plan.policy.on_upgrader_loss = OnUpgraderLoss::RegrantIfUntouched;
}
