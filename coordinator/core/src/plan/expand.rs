//! Turns the profile's stages into steps with edges, for every member, database and balancer.

mod answer;
mod balancer;
mod drain_ahead;
mod first;
mod jobs;
mod migration;
mod sequence;
mod stay;
mod temporary_changes;

use super::{
    action::{Action, ActionKind},
    adopt::{self, For},
    ahead,
    build::Build,
    limits, lockout,
    observed::{PlanInput, Servers},
    order::{Lane, Order},
    restore, rolling,
    step::{ChangeKey, Deadline, Direction, Phase, Serial, Step, Target, Who},
    switched,
};
use crate::{
    fault::{Fault, FaultCode},
    ids::{DatabaseName, Digest, MemberName, StepId},
    profile::{
        model::{On, Stage, StepTemplate, Wait},
        resolve::Unfilled,
        template::Template,
    },
    time::Millis,
    version::Version,
};
use std::collections::{BTreeMap, BTreeSet};

pub(super) struct Ways {
    pub(super) steps: Vec<Step>,
    pub(super) undo: Vec<Step>,
    pub(super) restore: Vec<Step>,
    /// See [`crate::spec::Access::migrated_with`].
    pub(super) migrated_with: BTreeMap<DatabaseName, DatabaseName>,
}

pub(super) struct Expansion<'a> {
    input: &'a PlanInput<'a>,
    from: &'a Version,
    upgraders: &'a BTreeMap<DatabaseName, Vec<MemberName>>,
    /// The databases in the order of their upgrade.
    databases: Vec<&'a DatabaseName>,
    /// The tree that was staged on some member before. Looked for once: every member's step asks.
    tree: Option<&'a Digest>,
    order: Order,
    steps: Vec<Step>,
    undo: Vec<Step>,
    restore: Vec<Step>,
    migrated_with: BTreeMap<DatabaseName, DatabaseName>,
    phase: Phase,
    /// Members that certainly come after the first is admitted.
    others: BTreeSet<MemberName>,
    whom: For,
    /// Servers that an adoption found out of their balancers.
    out: Servers,
    faults: Vec<Fault>,
}

/// What steps made from one template share.
struct Frame<'t> {
    stage: &'t Stage,
    template: &'t StepTemplate,
    way: Direction,
}

/// The parts of a step that differ from those of its template's other steps.
struct Made {
    action: Action,
    target: Target,
    who: Who,
    grant: Option<DatabaseName>,
    makes_change: Option<ChangeKey>,
    settles: Option<ChangeKey>,
    limits: (Deadline, Millis),
}

impl Made {
    fn new(action: Action, target: Target, who: Who, limits: (Deadline, Millis)) -> Self {
        Self { action, target, who, grant: None, makes_change: None, settles: None, limits }
    }
}

impl<'a> Expansion<'a> {
    pub(super) fn new(
        input: &'a PlanInput<'a>,
        from: &'a Version,
        upgraders: &'a BTreeMap<DatabaseName, Vec<MemberName>>,
    ) -> Self {
        // A release in use may have grown caches, so it is no measure for others.
        let members = input.cluster.members.keys().filter_map(|m| input.observed.members.get(m));
        let mut staged = members
            .filter(|seen| seen.version.as_ref() != Some(input.to))
            .filter_map(|seen| seen.release.as_ref());
        let mut faults = Vec::new();
        Self {
            input,
            from,
            upgraders,
            databases: sequence::databases(input, &mut faults),
            tree: staged.next(),
            order: Order::default(),
            steps: Vec::new(),
            undo: Vec::new(),
            restore: Vec::new(),
            migrated_with: BTreeMap::new(),
            phase: Phase::Before,
            others: BTreeSet::new(),
            whom: For::All,
            out: adopt::found_out(input),
            faults,
        }
    }

    /// Adds every way: forward, back before the point of no return, and back after it.
    pub(super) fn every_way(&mut self) {
        if self.input.adopt {
            self.adopted();
            return;
        }
        if let Some((forward, back)) = rolling::stages(self.input, self.from) {
            for stage in &forward {
                self.stage(stage, Direction::Forward);
            }
            self.turn_back();
            for stage in &back {
                self.stage(stage, Direction::Undo);
            }
            return;
        }
        let scope = self.build(Direction::Forward).scope();
        let cluster = self.input.cluster;
        let around = |stages, way| switched::around(stages, cluster, scope, way);
        let forward = self.waiting_for_jobs(ahead::stages(self.input, scope));
        let forward = lockout::widened(forward, scope, self.input.observed.lockout_gaps);
        for stage in &around(forward, Direction::Forward) {
            self.stage(stage, Direction::Forward);
        }
        self.end_stay();
        self.turn_back();
        for stage in &around(self.input.profile.undo.clone(), Direction::Undo) {
            self.stage(stage, Direction::Undo);
        }
        self.turn_back();
        let restore = Some(restore::stages(self.input.profile)).filter(|stages| !stages.is_empty());
        for stage in restore.into_iter().flat_map(|stages| around(stages, Direction::Restore)) {
            if stage.steps.iter().any(|step| step.kind == ActionKind::RestoreDatabase) {
                self.lock_out_first_start(Direction::Restore);
            }
            self.stage(&stage, Direction::Restore);
        }
    }

    /// An adoption's steps: forward, and an abort that unlocks the database. There is nothing to restore.
    fn adopted(&mut self) {
        let new = adopt::new_members(self.input);
        let old: BTreeSet<MemberName> =
            self.input.cluster.members.keys().filter(|m| !new.contains(*m)).cloned().collect();
        for (whom, stage) in adopt::stages(self.input) {
            self.whom = whom;
            self.stage(&stage, Direction::Forward);
            // Users are served again: those who follow notice nothing any more.
            if whom == For::New && stage.steps.iter().any(|s| s.kind == ActionKind::Admit) {
                self.others.clone_from(&old);
            }
        }
        self.whom = For::All;
        self.turn_back();
        for stage in adopt::undo(self.input) {
            self.stage(&stage, Direction::Undo);
        }
    }

    fn is_for(&self, member: &MemberName) -> bool {
        let seen = self.input.observed.members.get(member).and_then(|seen| seen.version.as_ref());
        match self.whom {
            For::All => true,
            For::New => seen == Some(self.input.to),
            For::Old => seen != Some(self.input.to),
        }
    }

    /// Steps added from here on lead back and depend on none of those before.
    fn turn_back(&mut self) {
        self.order.restart();
        self.phase = Phase::Outage;
        self.others.clear();
    }

    /// What was made, and what stood in the way.
    pub(super) fn finish(self) -> (Ways, Vec<Fault>) {
        let Self { steps, undo, restore, migrated_with, faults, .. } = self;
        (Ways { steps, undo, restore, migrated_with }, faults)
    }

    fn stage(&mut self, stage: &Stage, way: Direction) {
        let scope = self.build(way).scope();
        let taken = |s: &&StepTemplate| {
            scope.holds(&s.when) && temporary_changes::belongs(s, way, self.input.profile)
        };
        let steps: Vec<&StepTemplate> = stage.steps.iter().filter(taken).collect();
        let first = self.databases.first().copied().cloned();
        if stage.first_upgrader
            && way == Direction::Forward
            && let Some(may) = first.as_ref().and_then(|d| self.upgraders.get(d))
        {
            let may: BTreeSet<&MemberName> = may.iter().collect();
            self.others = self.input.cluster.members.keys().filter(|m| !may.contains(m)).cloned().collect();
        }
        if steps.iter().any(|s| matches!(s.kind, ActionKind::Drain | ActionKind::StopService)) {
            self.phase = Phase::Outage;
        }
        let has = |kind| steps.iter().any(|s| s.kind == kind);
        let answered = way != Direction::Undo && has(ActionKind::Drain) && self.answer_on(way);
        self.order.begin(if answered { Wait::All } else { stage.wait });
        if steps.first().is_some_and(|s| s.on == On::Each) {
            let ahead = if answered { self.drained_ahead(stage, way) } else { BTreeSet::new() };
            let early = Stage { name: Step::AHEAD.to_owned(), ..stage.clone() };
            let leaders: BTreeSet<_> = ahead.iter().copied().chain(self.starts_first(stage, way)).collect();
            let mut members: Vec<_> = self.input.cluster.members.iter().collect();
            // Users wait for no worker.
            members
                .sort_by_key(|(member, _)| (!leaders.contains(member), scope.of_member(member).is_worker()));
            for (nth, (member, spec)) in members.into_iter().enumerate() {
                if !self.is_for(member) {
                    continue;
                }
                let stage = if ahead.contains(member) { &early } else { stage };
                self.order.enter(Lane::Member(member.clone()));
                for template in steps.iter().filter(|s| s.members.as_ref().is_none_or(|m| m.hold(spec))) {
                    self.on_member(&Frame { stage, template, way }, member, first.as_ref());
                }
                if nth + 1 == leaders.len() {
                    self.order.end();
                    self.order.begin(Wait::All);
                }
            }
        } else {
            for database in self.databases.clone() {
                // Databases have a fixed order, so "one after another" is an edge and no run.
                if !stage.serial {
                    self.order.enter(Lane::Database(database.clone()));
                }
                let cluster = self.input.cluster;
                for template in steps.iter().filter(|step| switched::concerns(step, cluster, database)) {
                    self.on_database(&Frame { stage, template, way }, database);
                }
            }
        }
        self.order.end();
        if has(ActionKind::Admit) {
            self.answer_off(way);
        }
    }

    fn build(&self, way: Direction) -> Build<'a> {
        let version = match way {
            Direction::Forward => self.input.to,
            Direction::Undo | Direction::Restore => self.from,
        };
        Build::new(self.input, self.from, version, self.tree)
    }

    fn on_member(&mut self, frame: &Frame<'_>, member: &MemberName, first: Option<&DatabaseName>) {
        let kind = frame.template.kind;
        let build = self.build(frame.way);
        let serial = frame.stage.serial.then(|| Serial {
            run: frame.stage.name.clone(),
            member: member.clone(),
            first: first.filter(|_| frame.stage.first_upgrader).cloned(),
            together: frame.stage.together,
        });
        if matches!(kind, ActionKind::Drain | ActionKind::Admit) {
            let made = self.balancer_steps(frame, member);
            let ids =
                made.into_iter().map(|made| self.push(frame, made, serial.clone(), Some(member))).collect();
            self.order.advance(ids);
            return;
        }
        // After the point of no return it is the new release that is stopped.
        let stops_new =
            (frame.way == Direction::Restore || self.rolls_back(frame)) && kind == ActionKind::StopService;
        let made_by = if stops_new { self.build(Direction::Forward) } else { build };
        let action = made_by.member_action(frame.template, member);
        let runs_new = stops_new || (kind == ActionKind::StartService && frame.way == Direction::Forward);
        let running = if runs_new { Direction::Forward } else { Direction::Undo };
        let action = action.and_then(|action| self.with_jobs(action, member, running));
        let Some(action) = self.taken(frame, action).flatten() else { return };
        let (deadline, estimate) = self.limits(frame.template, kind);
        let limits = (jobs::deadline(&action, deadline), estimate);
        let mut made = Made::new(action, Target::Member(member.clone()), Who::Member(member.clone()), limits);
        (made.makes_change, made.settles) = temporary_changes::keys(&made.action, &made.target);
        let service = made.settles.clone();
        let id = self.push(frame, made, serial.clone(), Some(member));
        self.order.advance(vec![id]);
        if kind == ActionKind::Prove || kind == ActionKind::Run {
            return;
        }
        if let Some(proof) = &frame.template.prove {
            let prove = build.prove(proof, member, kind);
            let Some(prove) = self.taken(frame, prove) else { return };
            let hard = self.duration(&proof.within);
            let limits = (
                Deadline { soft: Millis(hard.0 / 2), hard },
                Millis(prove.settle.0.saturating_add(limits::PROOF_ESTIMATE.0)),
            );
            let target = Target::Member(member.clone());
            let mut made = Made::new(Action::Prove(prove), target, Who::Member(member.clone()), limits);
            // In an abort a step runs only while its change is unreverted; the health check goes with the start.
            let with_start =
                frame.way == Direction::Undo && kind == ActionKind::StartService && !self.rolls_back(frame);
            made.settles = service.filter(|_| with_start);
            let id = self.push(frame, made, serial, Some(member));
            self.order.advance(vec![id]);
        }
    }

    fn on_database(&mut self, frame: &Frame<'_>, database: &DatabaseName) {
        let kind = frame.template.kind;
        let build = self.build(frame.way);
        let target = Target::Database(database.clone());
        let limits = self.limits(frame.template, kind);
        if kind == ActionKind::UpgradeDatabase {
            return self.migration(frame, database, limits);
        }
        let Some(action) = self.taken(frame, build.shared_action(frame.template, database)) else { return };
        let mut made = Made::new(action, target, Who::Executor, limits);
        (made.makes_change, made.settles) = temporary_changes::keys(&made.action, &made.target);
        let id = self.push(frame, made, None, None);
        self.order.advance(vec![id]);
    }

    fn push(
        &mut self,
        frame: &Frame<'_>,
        made: Made,
        serial: Option<Serial>,
        member: Option<&MemberName>,
    ) -> StepId {
        let (id, before) = self.order.next();
        let kind = made.action.kind();
        let own = kind == frame.template.kind;
        let late = member.is_some_and(|m| self.others.contains(m));
        let phase = frame.stage.phase.unwrap_or(if late { Phase::After } else { self.phase });
        let while_changed = self.while_changed(frame, &made.target, member);
        let step = Step {
            id,
            stage: frame.stage.name.clone(),
            phase,
            irreversible: kind == ActionKind::UpgradeDatabase,
            action: made.action,
            target: made.target,
            who: made.who,
            after: before.steps,
            after_all: before.all,
            after_any: Vec::new(),
            serial,
            while_changed,
            ends_stay: false,
            grant: made.grant,
            makes_change: made.makes_change,
            settles: made.settles,
            deadline: made.limits.0,
            estimate: made.limits.1,
            facts: frame.template.facts.clone(),
            undo: if own { frame.template.undo.clone() } else { String::new() },
            about: if own { frame.stage.tells(frame.template).to_owned() } else { String::new() },
        };
        match frame.way {
            Direction::Forward => self.steps.push(step),
            Direction::Undo => self.undo.push(step),
            Direction::Restore => self.restore.push(step),
        }
        id
    }

    /// Whether these steps put a member back that a rolling plan took out.
    fn rolls_back(&self, frame: &Frame<'_>) -> bool {
        self.input.strategy.cycles_members() && frame.way == Direction::Undo
    }

    fn limits(&mut self, template: &StepTemplate, kind: ActionKind) -> (Deadline, Millis) {
        let (mut deadline, mut estimate) = kind.properties().limits;
        if !template.by_hand.is_empty() {
            deadline = limits::BY_HAND;
        }
        if let Some(soft) = &template.soft {
            deadline.soft = self.duration(soft);
        }
        if let Some(hard) = &template.hard {
            deadline.hard = self.duration(hard);
        }
        if let Some(given) = &template.estimate {
            estimate = self.duration(given);
        }
        // A soft limit beyond the hard one would never be told.
        deadline.soft = deadline.soft.min(deadline.hard);
        (deadline, estimate)
    }

    fn duration(&mut self, template: &Template) -> Millis {
        match self.build(Direction::Forward).scope().duration(template) {
            Ok(duration) => duration,
            Err(error) => {
                self.faults.push(Fault::new(FaultCode::Unfilled, format!("a limit cannot be read: {error}")));
                Millis(0)
            }
        }
    }

    /// The value, or a fault once for all members.
    fn taken<T>(&mut self, frame: &Frame<'_>, made: Result<T, Problem>) -> Option<T> {
        let fault = match made {
            Ok(value) => return Some(value),
            Err(Problem::Unfilled(error)) => {
                let code = match error {
                    Unfilled::Parameter(_) | Unfilled::Default(_, _) => FaultCode::MissingParameter,
                    Unfilled::ParameterType(_, _)
                    | Unfilled::MemberValue { .. }
                    | Unfilled::NoMeaning(_)
                    | Unfilled::NotA(_, _)
                    | Unfilled::Slot(_, _) => FaultCode::Unfilled,
                };
                Fault::new(code, error.to_string())
                    .found(format!("needed by {} of stage {:?}", frame.template.kind, frame.stage.name))
                    .help("see [parameters] of the cluster file and lockkeeper profile show")
            }
            Err(Problem::Fault(fault)) => *fault,
        };
        if !self.faults.iter().any(|f| f.code == fault.code && f.message == fault.message) {
            self.faults.push(fault);
        }
        None
    }
}

#[derive(Debug)]
pub(super) enum Problem {
    Unfilled(Unfilled),
    Fault(Box<Fault>),
}

impl From<Unfilled> for Problem {
    fn from(error: Unfilled) -> Self {
        Problem::Unfilled(error)
    }
}
