//! Bugs of the rollout machine, planted from outside: each changes what the machine is shown, or what came of it.

use super::Planted;
use lockkeeper_core::rollout::automatic::Recourse;
use lockkeeper_core::{
    audit::AuditEntry,
    ids::{LogIndex, MemberName, StepId},
    plan::{ActionKind, Direction, Step, StepValue, Target},
    rollout::{
        Assignment, Command, Course, Envelope, Facts, OutcomeResult, Reply, Rollout, State, Status,
        StepPhase, Stop,
        apply::apply_audited,
        assignment::assignments_for,
        command::{HaltCause, Verdict},
        next::next,
        plant::PlantedBug,
        replication::FactKind,
        state::{Approval, GrantState, Restore, RevertState},
    },
};
use std::{cell::Cell, sync::Arc};

/// Every so many entries [`Planted::ApplyDrifts`] shows.
const DRIFTS_EVERY: u64 = 61;

pub(super) struct InMachine {
    planted: Planted,
    applied: Cell<u64>,
}

impl InMachine {
    pub(super) fn new(planted: Planted) -> Self {
        Self { planted, applied: Cell::new(0) }
    }

    /// The kind of step that others do not wait for any more.
    fn skipped(&self) -> Option<ActionKind> {
        match self.planted {
            Planted::StopUndrained => Some(ActionKind::Drain),
            Planted::AdmitUnproven => Some(ActionKind::Prove),
            Planted::StartUnswitched => Some(ActionKind::SwitchRelease),
            Planted::UpgradeUnsaved => Some(ActionKind::ProveBackup),
            Planted::UnknownClientPasses => Some(ActionKind::ProveNoWriters),
            _ => None,
        }
    }

    /// Whether a step goes on although the rollout was stopped or went back.
    fn lets_on(&self, rollout: &Rollout, step: &Step) -> bool {
        match (self.planted, rollout.status()) {
            (Planted::HaltAdmits, Status::Halted { .. }) => step.action.kind() == ActionKind::Admit,
            (Planted::PauseGoesOn, Status::Paused(_)) => rollout.way_of(step.id) == rollout.way(),
            (Planted::AbortGoesOn, Status::Aborting) => rollout.way_of(step.id) == Direction::Forward,
            _ => false,
        }
    }

    /// Shows the machine another rollout than there is. `about`: the one step it is asked about, if it is one.
    fn distort(&self, rollout: &mut Rollout, about: Option<StepId>) {
        let step = about.and_then(|id| rollout.step(id)).cloned();
        match self.planted {
            Planted::HaltAdmits | Planted::PauseGoesOn | Planted::AbortGoesOn
                if step.as_ref().is_none_or(|step| self.lets_on(rollout, step)) =>
            {
                rollout.stop = None;
                rollout.course.set_pause(None);
                if self.planted == Planted::AbortGoesOn {
                    rollout.course = Course::Forward { no_return: rollout.no_return(), pause: None };
                }
            }
            Planted::StartTogether | Planted::FloorIgnored => {
                let plan = Arc::make_mut(&mut rollout.plan);
                let ways = [&mut plan.steps, &mut plan.undo, &mut plan.restore];
                ways.into_iter().flatten().for_each(|step| step.serial = None);
                if self.planted == Planted::FloorIgnored {
                    plan.policy.capacity_floor = None;
                }
            }
            Planted::LeftOutRuns => rollout.excluded.may_run.clear(),
            Planted::EveryoneExecutes => {
                if let Some((Target::Balancer(_, member), shared)) =
                    step.and_then(|step| Some((step.target.clone(), step.target.shared()?)))
                {
                    rollout.executors.insert(shared, member);
                }
            }
            _ => {}
        }
        let Some(kind) = self.skipped() else { return };
        let plan = rollout.plan.clone();
        for step in plan.every_step().filter(|step| step.action.kind() == kind && Some(step.id) != about) {
            if let Some(record) = rollout.steps.get_mut(&step.id).filter(|record| !record.phase.is_settled())
            {
                record.phase = StepPhase::NotNeeded;
            }
        }
    }

    /// What is wrong before an entry is applied.
    fn before(&self, state: &mut State, envelope: &Envelope) {
        match (self.planted, &envelope.command) {
            (Planted::ApplyDrifts, _) => {
                self.applied.set(self.applied.get() + 1);
                state.audit.count += u64::from(self.applied.get().is_multiple_of(DRIFTS_EVERY));
            }
            (Planted::ApplyUnapproved, Command::Apply { plan, .. }) => {
                let Some(actor) = &envelope.actor else { return };
                let signed = (0..plan.policy.approvals).map(|number| {
                    let actor = lockkeeper_core::identity::Actor {
                        name: format!("nobody-{number}"),
                        role: lockkeeper_core::identity::Role::Approver,
                        ..actor.clone()
                    };
                    Approval {
                        actor,
                        reference: String::new(),
                        at: state.time,
                        credential: None,
                        certificate: None,
                    }
                });
                state.approvals.insert(plan.hash.clone(), signed.collect());
            }
            _ => {}
        }
    }

    /// What is wrong after an entry was applied.
    fn after(&self, rollout: &mut Rollout, command: &Command) {
        match (self.planted, command) {
            (Planted::OldToken, Command::Elect { database, .. }) => {
                if let Some(grant) = rollout.grants.get_mut(database) {
                    grant.token.index = LogIndex(rollout.id.0);
                }
            }
            (Planted::AbortForgets, Command::Abort { .. }) => {
                for step in &rollout.plan.undo {
                    if let Some(record) = rollout.steps.get_mut(&step.id) {
                        record.phase = StepPhase::NotNeeded;
                    }
                }
                let at = rollout.started;
                rollout
                    .temporary_changes
                    .values_mut()
                    .for_each(|change| change.state = RevertState::Restored { at });
            }
            (Planted::LostIsOut, Command::Halt { cause: HaltCause::UpgraderLost { database, .. }, .. }) => {
                let Some(grant) = rollout.grants.get_mut(database) else { return };
                (grant.state, grant.verdict) = (GrantState::Closed, Some(Verdict::Untouched));
                let plan = rollout.plan.clone();
                let steps = plan.steps.iter().filter(|step| step.grant.as_ref() == Some(database));
                if steps.clone().any(|step| step.irreversible && rollout.is_done(step.id)) {
                    return;
                }
                for step in steps {
                    if let Some(record) = rollout.steps.get_mut(&step.id) {
                        record.phase = StepPhase::Pending;
                    }
                }
            }
            (Planted::TakeTouched, _) => {
                for grant in
                    rollout.grants.values_mut().filter(|grant| grant.verdict == Some(Verdict::Touched))
                {
                    grant.verdict = Some(Verdict::Untouched);
                }
                for record in rollout.steps.values_mut() {
                    if let StepPhase::Failed { verdict: verdict @ Some(Verdict::Touched), .. } =
                        &mut record.phase
                    {
                        *verdict = Some(Verdict::Untouched);
                    }
                }
            }
            (Planted::BackGoesOn, Command::Outcome { result: OutcomeResult::Done { .. }, .. }) => {
                rollout
                    .stop
                    .take_if(|stop| matches!(stop, Stop::Halted { cause: HaltCause::MemberLost { .. }, .. }));
            }
            (Planted::WorkersUncounted, Command::AutoRollback { .. }) => rollout.automatic.cause = None,
            (Planted::StandbysIgnored, _) => {
                let facts = rollout.databases.values_mut().flat_map(|history| history.facts.values_mut());
                facts.for_each(|fact| fact.replicated = true);
            }
            (Planted::FailoverTrusted, _) => {
                rollout.databases.values_mut().for_each(|history| history.spanned = None);
            }
            (Planted::LockoutForgotten, Command::DatabaseObserved { .. }) => {
                for history in rollout.databases.values_mut().filter(|history| history.exposed) {
                    history.facts.remove(&FactKind::Lockout);
                }
            }
            (Planted::HaltTurnsBack, _) => {
                if rollout.halted().is_some()
                    && let Course::Forward { no_return: Some(since), .. } = rollout.course
                {
                    let (by, reason) = ("nobody".to_owned(), String::new());
                    let decision = Restore { by, reason, since, accept_loss: None };
                    rollout.course = Course::Restore { no_return: since, decision };
                    rollout.stop = None;
                }
            }
            _ => {}
        }
    }
}

impl PlantedBug for InMachine {
    fn apply(&self, state: &mut State, index: LogIndex, envelope: &Envelope) -> (Reply, Option<AuditEntry>) {
        self.before(state, envelope);
        let audit = state.audit.clone();
        let running = state.rollout.as_ref().is_some_and(|rollout| rollout.status() == Status::Running);
        let (asked, about) = match &envelope.command {
            Command::Assign { step, .. } => (true, Some(*step)),
            Command::Elect { .. } => (running, None),
            _ => (false, None),
        };
        let real = state.rollout.as_ref().filter(|_| asked).cloned();
        if let Some(rollout) = state.rollout.as_mut().filter(|_| asked) {
            self.distort(rollout, about);
        }
        let (reply, entry) = apply_audited(state, index, envelope);
        if let (Some(rollout), Some(real)) = (&mut state.rollout, real) {
            // What the machine was shown goes; what it did stays.
            let Rollout { plan, mut course, stop, excluded, executors, steps, .. } = real;
            if let Course::Forward { no_return, .. } = &mut course {
                *no_return = rollout.no_return();
            }
            (rollout.plan, rollout.course, rollout.stop) = (plan, course, stop);
            (rollout.excluded, rollout.executors) = (excluded, executors);
            rollout.steps.extend(steps.into_iter().filter(|(id, _)| Some(*id) != about));
        }
        if let (Some(rollout), Reply::Applied { .. }) = (&mut state.rollout, &reply) {
            self.after(rollout, &envelope.command);
        }
        if self.planted == Planted::AuditSkips && envelope.actor.is_none() {
            state.audit = audit;
            return (reply, None);
        }
        (reply, entry)
    }

    fn next(&self, state: &State, facts: &Facts) -> Vec<Command> {
        if self.planted == Planted::NoRecheck {
            return next(state, &Facts { health: None, ..facts.clone() });
        }
        let mut all = next(state, facts);
        if self.planted == Planted::AbsentAwaited {
            all.retain(|command| {
                !matches!(command, Command::AutoContinue { recourse: Recourse::Exclude(_), .. })
            });
        }
        let Some(rollout) = &state.rollout else { return all };
        let step = |id: StepId| rollout.step(id);
        if self.planted == Planted::EveryoneExecutes {
            for command in &mut all {
                if let Command::Assign { step: id, member, .. } = command
                    && let Some(Target::Balancer(_, own)) = step(*id).map(|step| &step.target)
                {
                    *member = own.clone();
                }
            }
        }
        let mut shown = rollout.clone();
        self.distort(&mut shown, None);
        let stops = matches!(
            all.first(),
            Some(Command::Halt { .. } | Command::Finish { .. } | Command::Regrant { .. })
        );
        if stops || shown == *rollout {
            return all;
        }
        let stopped = shown.status() != rollout.status();
        for command in next(&State { rollout: Some(shown), ..State::default() }, facts) {
            let goes = match &command {
                Command::Assign { step: id, .. } => {
                    !stopped || step(*id).is_some_and(|step| self.lets_on(rollout, step))
                }
                Command::SetExecutor { .. } => true,
                Command::Elect { .. } => !stopped,
                _ => false,
            };
            if goes && !all.contains(&command) {
                all.push(command);
            }
        }
        all
    }

    fn assignments_for(&self, state: &State, me: &MemberName) -> Vec<Assignment> {
        let mut all = assignments_for(state, me);
        if let Some(rollout) = &state.rollout {
            for one in &mut all {
                one.wanted |= self.lets_on(rollout, &one.step);
                let is_carry = |name: &str| matches!(StepValue::read(name), Some((StepValue::Carry, _)));
                if self.planted == Planted::CarryForgotten {
                    one.inputs.retain(|name, _| !is_carry(name));
                } else if self.planted == Planted::ConsentAssumed && rollout.automatic.cause.is_some() {
                    for (_, consent) in one.inputs.iter_mut().filter(|(name, _)| is_carry(name)) {
                        *consent = r#"{"all":true}"#.to_owned();
                    }
                }
            }
        }
        all
    }
}
