//! A whole group in one value: applies commands like the log does, plays leader and agents, keeps the log.

use lockkeeper_core::{
    identity::{Actor, Role},
    ids::{
        ClusterId, ClusterName, Digest, Generation, Incarnation, LogIndex, MemberName, NodeId, PlanHash,
        RequestId,
    },
    plan::{Action, ActionKind, Direction, Observed, Plan, StepValue},
    rollout::{
        Assignment, Command, Envelope, Facts, Hours, LastLook, MemberSight, OutcomeResult, Reply, State,
        amend::as_planned,
        apply, assignments_for,
        automatic::RECOVERY_FEATURE,
        command::{AttemptRef, Enrol, Verdict},
        next,
        trust::{FEATURE, TrustCommand},
    },
    time::{BootTime, LogTime},
    version::Version,
};
use std::collections::{BTreeMap, BTreeSet};

/// A group whose log is played by hand.
pub struct Group {
    pub state: State,
    pub log: Vec<(LogIndex, Envelope)>,
    pub clock: u64,
    pub leader: MemberName,
    /// Members whose agents are heard of.
    pub up: BTreeSet<MemberName>,
    pub last_seen: BTreeMap<MemberName, u64>,
    pub leading_since: u64,
    /// What the schema reads when a migration attempt is closed.
    pub left: String,
    /// Whether closing an attempt leaves a first start its login. It does not if it had begun to lock the
    /// migrating node out.
    pub keeps_login: bool,
    /// How the plan's maintenance window stands.
    pub hours: Option<Hours>,
    /// How the last check before the outage stands.
    pub last_look: Option<LastLook>,
    /// What the hosts say about an automatic rollback.
    pub rollback_look: Option<LastLook>,
    /// What the balancers count.
    pub responses: lockkeeper_core::rollout::responses::Counts,
    pub usage: lockkeeper_core::observe::Usage,
    /// What agents report of their applications; none: they are not asked.
    pub health: Option<BTreeMap<MemberName, lockkeeper_core::observe::Health>>,
    requests: u64,
}

/// What was done since the entry `from`, in the order of the log.
pub fn done(group: &Group, plan: &Plan, from: usize) -> Vec<ActionKind> {
    let step = |id| plan.every_step().find(|s| s.id == id).map(|s| s.action.kind());
    let outcomes = group.log[from..].iter().filter_map(|(_, envelope)| match &envelope.command {
        Command::Outcome { attempt, result: OutcomeResult::Done { .. } } => step(attempt.step),
        _ => None,
    });
    outcomes.collect()
}

#[track_caller]
pub fn place(kinds: &[ActionKind], kind: ActionKind) -> usize {
    kinds.iter().position(|k| *k == kind).unwrap_or_else(|| panic!("no {kind}: {kinds:?}"))
}

pub fn person(name: &str, role: Role) -> Actor {
    Actor { name: name.to_owned(), role, via: "n1".to_owned() }
}

impl Group {
    /// A group with these nodes enrolled, able to do everything, and the cluster file `text` applied.
    pub fn new(text: &str) -> Self {
        Self::with_profile(text, "")
    }

    pub fn with_profile(text: &str, profile: &str) -> Self {
        Self::at_level(FEATURE, text, profile)
    }

    /// A group at this feature level. A lower one than the current writes the log of an earlier release.
    pub fn at_level(feature: u32, text: &str, profile: &str) -> Self {
        let spec = super::cluster_with(text, profile);
        let names: Vec<MemberName> = spec.members.keys().chain(spec.witnesses.keys()).cloned().collect();
        let mut group = Self {
            state: State::default(),
            log: Vec::new(),
            clock: 1_795_212_000_000,
            leader: names[0].clone(),
            up: names.iter().cloned().collect(),
            last_seen: BTreeMap::new(),
            leading_since: 0,
            left: "26".to_owned(),
            keeps_login: true,
            hours: None,
            last_look: None,
            health: None,
            responses: BTreeMap::new(),
            usage: lockkeeper_core::observe::Usage::default(),
            rollback_look: None,
            requests: 0,
        };
        let cluster = ClusterId("c-1".into());
        let name = ClusterName::new("library").unwrap();
        group.must(None, Command::Init { cluster, name, generation: Generation(1) });
        let admin = person("ada", Role::Admin);
        for (at, member) in names.iter().enumerate() {
            let token = (at > 0).then(|| Digest::of(member.as_str().as_bytes()));
            if let Some(hash) = token.clone() {
                let expires = LogTime(group.clock + 3_600_000);
                group.must(Some(&admin), Command::TokenCreate { hash, member: member.clone(), expires });
            }
            group.must(
                None,
                Command::Enrol(Enrol {
                    member: member.clone(),
                    node_id: NodeId(at as u64 + 1),
                    incarnation: Incarnation(1),
                    address: format!("10.0.0.{at}:7440"),
                    fingerprint: Digest::of(b"machine"),
                    token,
                }),
            );
        }
        group.update_agents(feature);
        group.must(Some(&admin), group.set_cluster(text, profile));
        group
    }

    /// The command that applies a cluster file, as this group's agents can store it.
    pub fn set_cluster(&self, text: &str, profile: &str) -> Command {
        let spec = super::cluster_with(text, profile);
        let spec =
            if self.state.floor() < RECOVERY_FEATURE { super::earlier::with_dumps(spec) } else { spec };
        Command::SetCluster { text: text.to_owned(), profile: profile.to_owned(), spec: Box::new(spec) }
    }

    /// Commits one command and says what applying it answered.
    pub fn commit(&mut self, actor: Option<&Actor>, command: Command) -> Reply {
        self.requests += 1;
        self.commit_as(&format!("r{}", self.requests), actor, command)
    }

    pub fn commit_as(&mut self, id: &str, actor: Option<&Actor>, command: Command) -> Reply {
        let index = LogIndex(self.state.applied.0 + 1);
        let envelope = Envelope {
            id: RequestId(id.to_owned()),
            time: LogTime(self.clock),
            actor: actor.cloned(),
            trace: String::new(),
            command,
        };
        let reply = apply(&mut self.state, index, &envelope);
        self.log.push((index, envelope));
        reply
    }

    pub fn must(&mut self, actor: Option<&Actor>, command: Command) {
        let kind = command.kind();
        match self.commit(actor, command) {
            Reply::Applied { .. } => {}
            Reply::Rejected(rejection) => panic!("{kind:?}: {rejection}"),
        }
    }

    /// The plan for the current cluster file, approved by one and started by another person.
    pub fn plan(&self, to: &str) -> Plan {
        self.plan_by(lockkeeper_core::plan::Strategy::Offline, to)
    }

    pub fn plan_by(&self, strategy: lockkeeper_core::plan::Strategy, to: &str) -> Plan {
        let config = self.state.config.as_ref().expect("a cluster file is in force");
        self.planned(&super::observed(&config.spec, "20.6.1", BEFORE), strategy, &super::version(to), None)
    }

    /// The plan by which the active rollout can go on, by the current cluster file and whatever is seen by now.
    pub fn amended(&self) -> Plan {
        let (rollout, config) =
            (self.state.rollout.as_ref().expect("active"), self.state.config.as_ref().expect("a file"));
        let plan = &rollout.plan;
        let observed = as_planned(rollout, &super::observed(&config.spec, "26.5.0", "26"));
        self.planned(&observed, plan.strategy, &plan.to, Some(&plan.hash))
    }

    /// The cluster file is reworded, or worded as before, and the rollout's plan amended by it, approved and started.
    pub fn amend(&mut self, (was, is): (&str, &str)) -> Reply {
        let config = self.state.config.as_ref().expect("a cluster file is in force");
        let (text, profile) = (&config.text, config.profile.clone());
        let text = if text.contains(was) { text.replace(was, is) } else { text.replace(is, was) };
        let set = self.set_cluster(&text, &profile);
        let set = self.commit(Some(&person("ada", Role::Admin)), set);
        if matches!(set, Reply::Rejected(_)) || self.state.rollout.is_none() {
            return set;
        }
        let plan = self.amended();
        let approve =
            Command::Approve { plan: plan.hash.clone(), reference: "CHG-2".into(), credential: None };
        self.must(Some(&person("bea", Role::Approver)), approve);
        self.commit(
            Some(&person("ola", Role::Operator)),
            Command::Apply { plan: Box::new(plan), skipped: [].into(), start_at: None },
        )
    }

    pub fn planned(
        &self,
        observed: &Observed,
        strategy: lockkeeper_core::plan::Strategy,
        to: &Version,
        parent: Option<&PlanHash>,
    ) -> Plan {
        let config = self.state.config.as_ref().expect("a cluster file is in force");
        let catalog = super::catalog(&config.profile);
        let input = lockkeeper_core::plan::PlanInput {
            cluster_id: &ClusterId("c-1".into()),
            cluster: &config.spec,
            cluster_version: config.version,
            cluster_digest: &config.digest,
            profile: catalog.get(&config.spec.profile).expect("built in"),
            observed,
            strategy,
            to,
            parent,
            adopt: false,
            timings: None,
            reboot: false,
        };
        match lockkeeper_core::plan::plan(&input) {
            Ok((plan, _)) => plan,
            Err(report) => panic!("{report}"),
        }
    }

    /// A plan made elsewhere, bound to this group's current cluster file.
    pub fn bound_here(&self, mut plan: Plan) -> Plan {
        let config = self.state.config.as_ref().expect("a cluster file is in force");
        (plan.bound.cluster_version, plan.bound.cluster_digest) = (config.version, config.digest.0.clone());
        plan.hash = lockkeeper_core::plan::hash(&plan);
        plan
    }

    /// All agents are of a build that knows this feature level, and the group uses it.
    pub fn update_agents(&mut self, feature: u32) {
        for member in self.state.nodes.keys().cloned().collect::<Vec<_>>() {
            let (agent_version, actions) = ("0.2.0".to_owned(), ActionKind::in_policies().collect());
            self.must(None, Command::Announce { member, agent_version, feature, actions });
        }
        if feature > self.state.floor() {
            self.must(None, Command::Trust(TrustCommand::RaiseFloor { feature }));
        }
    }

    pub fn approve_and_start(&mut self, plan: &Plan) {
        self.left = migrated(plan);
        let approve =
            Command::Approve { plan: plan.hash.clone(), reference: "CHG-1".into(), credential: None };
        self.must(Some(&person("bea", Role::Approver)), approve);
        self.must(
            Some(&person("ola", Role::Operator)),
            Command::Apply { plan: Box::new(plan.clone()), skipped: [].into(), start_at: None },
        );
    }

    pub fn facts(&mut self) -> Facts {
        for member in &self.up {
            self.last_seen.insert(member.clone(), self.clock);
        }
        Facts {
            now: BootTime(self.clock),
            me: self.leader.clone(),
            leading_since: BootTime(self.leading_since),
            members: self
                .last_seen
                .iter()
                .map(|(m, at)| (m.clone(), MemberSight { last_seen: Some(BootTime(*at)) }))
                .collect(),
            assigned: BTreeMap::new(),
            bound_differs: None,
            strayed: Vec::new(),
            window: self.hours.clone(),
            last_look: self.last_look.clone(),
            wall: Some(LogTime(self.clock)),
            responses: self.responses.clone(),
            usage: self.usage.clone(),
            rollback_look: self.rollback_look.clone(),
            site_look: None,
            after_completion: None,
            balancer_lost: false,
            health: self.health.clone(),
        }
    }

    /// One turn of the leader loop; answers what it proposed.
    pub fn lead(&mut self) -> Vec<(Command, Reply)> {
        let facts = self.facts();
        let commands = next(&self.state, &facts);
        commands.into_iter().map(|c| (c.clone(), self.commit(None, c))).collect()
    }

    /// Leads and does everything well until nothing moves, or `until` says so.
    pub fn work(&mut self, until: impl Fn(&Self) -> bool) {
        while !until(self) {
            let led = self.lead().len();
            let assignments = self.assignments();
            if led == 0 && assignments.is_empty() {
                return;
            }
            for assignment in assignments {
                self.finish(&assignment);
            }
        }
    }

    /// Goes on until an agent is handed a step of this kind; answers the assignment, not begun.
    pub fn until(&mut self, kind: ActionKind) -> Assignment {
        for _ in 0..200 {
            self.lead();
            let all = self.assignments();
            if let Some(found) = all.iter().find(|a| a.step.action.kind() == kind) {
                return found.clone();
            }
            for assignment in all {
                self.finish(&assignment);
            }
        }
        panic!("{kind} is never handed out");
    }

    pub fn assignments(&self) -> Vec<Assignment> {
        self.up.iter().flat_map(|m| assignments_for(&self.state, m)).collect()
    }

    /// The agent succeeds: it records a temporary change first, if there is one, then the outcome.
    pub fn finish(&mut self, assignment: &Assignment) {
        if !assignment.wanted {
            self.outcome(&assignment.attempt, OutcomeResult::Dropped);
            return;
        }
        if assignment.step.makes_change.is_some() {
            let captured = original(&assignment.step.action).to_owned();
            self.commit(None, Command::RecordChange { attempt: assignment.attempt.clone(), captured });
        }
        let mut result = good(assignment);
        if let (Action::CloseGrant(a), OutcomeResult::Done { outputs, .. }) =
            (&assignment.step.action, &mut result)
        {
            outputs.insert(StepValue::SchemaFound.of(&a.database), self.left.clone());
            let runs_on = assignment.inputs.contains_key(&StepValue::StayUnit.of(&a.database));
            if runs_on && self.keeps_login && assignment.step.grant.is_some() {
                outputs.insert(StepValue::StayLogin.of(&a.database), "lk_main".to_owned());
            }
        }
        if let (Action::StartService(start), OutcomeResult::Done { outputs, .. }) =
            (&assignment.step.action, &mut result)
            && !assignment.step.ends_stay
            && let Some(rollout) = self.state.rollout.as_ref().filter(|r| r.way() == Direction::Forward)
        {
            let told = |value: StepValue, database| assignment.inputs.contains_key(&value.of(database));
            for (database, _) in rollout.grants.iter().filter(|(_, grant)| grant.member == start.member) {
                if told(StepValue::StayUnit, database) && told(StepValue::StayLogin, database) {
                    outputs.insert(StepValue::StayMember.of(database), start.member.to_string());
                }
            }
        }
        self.outcome(&assignment.attempt, result);
    }

    pub fn outcome(&mut self, attempt: &AttemptRef, result: OutcomeResult) -> Reply {
        self.commit(None, Command::Outcome { attempt: attempt.clone(), result })
    }
}

/// What the schema reads before the upgrade, and after a restore.
pub const BEFORE: &str = "23";

/// What it reads after a migration that went well.
pub fn migrated(plan: &Plan) -> String {
    let expected = plan.steps.iter().find_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) => Some(upgrade.schema.after.as_str()),
        _ => None,
    });
    expected.filter(|after| !after.is_empty()).unwrap_or("26").to_owned()
}

/// Rows the new version wrote, as the count before a restore says.
pub const LOSS: u64 = 17;

/// What a setting was before anybody touched it.
pub fn original(action: &Action) -> &'static str {
    match action.kind() {
        ActionKind::Drain => "ready",
        ActionKind::StopService => "running",
        _ => "open",
    }
}

pub fn good(assignment: &Assignment) -> OutcomeResult {
    let mut outputs = BTreeMap::new();
    if let Action::CloseGrant(a) = &assignment.step.action {
        outputs.insert(StepValue::SchemaFound.of(&a.database), "26".to_owned());
    }
    if let Action::UpgradeDatabase(a) = &assignment.step.action
        && a.stays()
    {
        outputs.insert(StepValue::StayUnit.of(&a.database), "unit".to_owned());
    }
    if let Action::RestoreDatabase(a) = &assignment.step.action {
        outputs.insert(StepValue::SchemaFound.of(&a.database), BEFORE.to_owned());
        if assignment.inputs.contains_key(lockkeeper_core::rollout::other_writes::WATCH) {
            let (key, none) = lockkeeper_core::rollout::other_writes::OtherWrites::None.output(&a.database);
            outputs.insert(key.clone(), assignment.inputs.get(&key).cloned().unwrap_or(none));
        }
    }
    if let Action::ProveNoWriters(a) = &assignment.step.action
        && assignment.plan.restore.iter().any(|s| s.id == assignment.step.id)
    {
        outputs.insert(StepValue::Loss.of(&a.database), LOSS.to_string());
    }
    OutcomeResult::Done {
        evidence: format!("{} seen", assignment.step.action.kind()),
        outputs,
        read_back: assignment.captured.clone().filter(|_| assignment.step.settles.is_some()),
        action_ms: None,
    }
}

pub fn bad(verdict: Option<Verdict>) -> OutcomeResult {
    OutcomeResult::Failed { code: "LK5001".into(), text: "it did not work".into(), verdict }
}
