//! Carries one attempt to its end: does what the machine says and tells it what came of it.
//!
//! Nothing is decided here except how long to wait. Dropping the future at any point is safe: records are written
//! without waiting in between, and the host promises the same for its effects.

mod waiting;

use super::{
    context::Context,
    heard::{Doubt, Heard},
    limits::{KILL_DEADLINE, LOOK_EVERY, PROVE_EVERY, START_DEADLINE, TRY_EVERY},
    machine::{self, AttemptEvent, AttemptFacts, AttemptStage},
    trace,
};
use crate::{
    code::AgentCode,
    host::{BUSY, Blocked, Done, Failure, Postcheck, Precheck, Unit, Work},
    journal::{AttemptKey, Disorder, Ending, JournalError, Record},
    plant::{self, Plant},
};
use lockkeeper_core::{
    ids::{Digest, LogIndex, RequestId},
    plan::Targets,
    rollout::{Assignment, Command, Marks, OutcomeResult, Reply, command::BlockedReport, marks::TWIN_GROUP},
    time::{BootTime, Millis},
};
use lockkeeper_proto::port::View;
use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError,
    atomic::{AtomicBool, AtomicU32, Ordering},
};

/// Why the executor, and with it the agent, must stop.
#[derive(Debug, thiserror::Error)]
pub enum TaskError {
    /// The agent may not act without its memory.
    #[error("the journal of attempts")]
    Journal(#[from] JournalError),
    /// A bug in the driver.
    #[error("LK6010: internal error: the executor's state is inconsistent")]
    Impossible(#[from] machine::Impossible),
    /// An attempt ended in a panic, so what it did is only known to the journal: the next life looks.
    #[error("LK6010: an attempt ended in a panic")]
    Panicked(#[source] tokio::task::JoinError),
}

pub struct RunningAttempt {
    context: Arc<Context>,
    key: AttemptKey,
    targets: Arc<Targets>,
    trace: String,
    begun: BootTime,
    /// Since when its time counts; none while a person is waited for, who has all the time there is.
    counted: Mutex<Option<BootTime>>,
    seen: LogIndex,
    assignment: Mutex<Assignment>,
    marks: Mutex<Arc<Marks>>,
    known: Mutex<AttemptFacts>,
    soft_told: AtomicBool,
    heard: Mutex<Heard>,
    doubt: Mutex<Doubt>,
    tellings: AtomicU32,
}

impl RunningAttempt {
    /// Takes an assignment up where the journal left it. `seen` is the log index of the view it was in.
    pub fn new(context: Arc<Context>, assignment: Assignment, seen: LogIndex) -> Self {
        let key = AttemptKey::from(&assignment.attempt);
        let begun = context.clock.boot();
        let entry = context.entry(&key);
        let known = AttemptFacts {
            repeatable: machine::is_repeatable(assignment.step.action.kind())
                || plant::is(Plant::RepeatUpgrade),
            makes_change: assignment.step.makes_change.is_some(),
            captured: entry.as_ref().and_then(|e| e.captured.clone()),
            started: entry.as_ref().is_some_and(|e| e.started),
            in_vain: false,
            unit: entry.and_then(|e| e.unit),
            told: context.told(&key),
            unproven: None,
            cancelled: false,
        };
        Self {
            key,
            targets: Arc::new(assignment.plan.targets.clone()),
            trace: trace::traceparent(&tracing::Span::current()),
            begun,
            counted: Mutex::new(Some(begun)),
            seen,
            assignment: Mutex::new(assignment),
            marks: Mutex::new(context.group.follow().borrow().state.marks.clone()),
            known: Mutex::new(known),
            soft_told: AtomicBool::new(false),
            heard: Mutex::default(),
            doubt: Mutex::default(),
            tellings: AtomicU32::new(0),
            context,
        }
    }

    pub async fn run(&self) -> Result<(), TaskError> {
        let mut stage = machine::first(self.context.entry(&self.key).as_ref());
        while stage != AttemptStage::Over {
            let event = if stage.waits() {
                // The interruption first: past its deadline nothing may begin, not even by chance.
                tokio::select! {
                    biased;
                    event = self.interruption(&stage) => event,
                    event = self.carry_out(&stage) => event,
                }
            } else {
                self.carry_out(&stage).await
            }?;
            tracing::debug!(stage = stage.word(), event = event.word(), "attempt continues");
            stage = stage.next(event, &self.known())?;
        }
        Ok(())
    }

    async fn carry_out(&self, stage: &AttemptStage) -> Result<AttemptEvent, TaskError> {
        let (context, key) = (&self.context, self.key);
        Ok(match stage {
            AttemptStage::Begin => self.begin()?,
            AttemptStage::Look => {
                let view = context.group.follow().borrow().clone();
                self.refresh(context.assignment(&view, &key), &view);
                let seen = self.look().await;
                self.count(&seen);
                AttemptEvent::Saw(seen)
            }
            AttemptStage::Tell(blocked) => self.tell(blocked.as_ref()).await,
            AttemptStage::Rest => {
                let pause = if self.known().in_vain { TRY_EVERY } else { LOOK_EVERY };
                self.pause(pause).await
            }
            AttemptStage::Settle => {
                self.doubt().await;
                self.pause(PROVE_EVERY).await
            }
            AttemptStage::Capture(text) => {
                context.record(&Record::Captured { key, text: text.clone() })?;
                self.known().captured = Some(text.clone());
                AttemptEvent::Journalled
            }
            AttemptStage::RecordChange(captured) => self.record_change(captured).await,
            AttemptStage::Confirm => self.confirm().await,
            AttemptStage::Start { asked } => self.start(*asked)?,
            AttemptStage::Act => {
                // What was in the way of an earlier start is over.
                self.known().unproven = None;
                let result = self.watching(self.act()).await;
                self.performed(result)?
            }
            AttemptStage::Adopt(unit) => {
                if self.known().unit.as_ref() != Some(unit) {
                    context.record(&Record::UnitStarted { key, unit: unit.clone() })?;
                }
                self.set_unit(unit);
                let result = self.watching(context.host.adopt(&self.work(), unit)).await;
                self.performed(result)?
            }
            AttemptStage::Prove => match context.host.postcheck(&self.work()).await {
                Postcheck::NotYet(_) if plant::is(Plant::BelieveSilence) => {
                    AttemptEvent::Proof(Postcheck::Proven(Done::default()))
                }
                answer => {
                    if let Postcheck::NotYet(why) = &answer {
                        self.known().unproven = Some(why.clone());
                    }
                    AttemptEvent::Proof(answer)
                }
            },
            AttemptStage::Kill(unit) => AttemptEvent::Killed(self.kill(unit).await),
            AttemptStage::End(ending) => {
                context.record(&Record::End { key, ending: ending.clone() })?;
                AttemptEvent::Journalled
            }
            AttemptStage::Report(ending) => self.report("outcome", outcome(ending)).await,
            AttemptStage::Refuse(failure) => self.report("refused", failed(failure)).await,
            AttemptStage::Close => {
                context.record(&Record::Reported { key })?;
                AttemptEvent::Journalled
            }
            // The loop ends before.
            AttemptStage::Over => AttemptEvent::Acknowledged,
        })
    }

    fn begin(&self) -> Result<AttemptEvent, TaskError> {
        let step = self.assignment().step.clone();
        let kind = step.action.kind();
        if !self.context.allowed.contains(&kind.allowed_as()) {
            let text = format_args!("this agent's policy does not allow {kind}");
            return Ok(AttemptEvent::Refused(AgentCode::ActionNotAllowed.failure(text)));
        }
        // Plain data with text keys always serialises; the digest only tells one action from another.
        let action = Digest::of(&serde_json::to_vec(&step.action).unwrap_or_default());
        self.admitted(&Record::Begin { key: self.key, target: step.target, kind, action })
    }

    fn start(&self, asked: BootTime) -> Result<AttemptEvent, TaskError> {
        let late = || self.context.clock.boot().since(asked) > START_DEADLINE;
        if late() {
            return Ok(AttemptEvent::Late);
        }
        if plant::is(Plant::SkipStart) {
            self.known().started = true;
            return Ok(AttemptEvent::Journalled);
        }
        let event = self.admitted(&Record::Start { key: self.key })?;
        self.known().started = self.context.entry(&self.key).is_some_and(|entry| entry.started);
        // The sync may have taken long, or the machine was paused in it.
        Ok(if event == AttemptEvent::Journalled && late() { AttemptEvent::Late } else { event })
    }

    /// Writes a record that needs a right, or says that the right has passed.
    fn admitted(&self, record: &Record) -> Result<AttemptEvent, TaskError> {
        let mut journal = self.context.journal();
        match journal.attempts().check_order(record) {
            Ok(()) => {
                journal.append(record)?;
                Ok(AttemptEvent::Journalled)
            }
            Err(Disorder::Stale(stale)) => Ok(AttemptEvent::Refused(AgentCode::TokenRefused.failure(stale))),
            Err(other) => Ok(AttemptEvent::Refused(AgentCode::TokenRefused.failure(other))),
        }
    }

    async fn tell(&self, blocked: Option<&Blocked>) -> AttemptEvent {
        let told = self.known().told.clone();
        let now = self.context.clock.boot();
        if !self.heard.lock().unwrap_or_else(PoisonError::into_inner).is_news(told.as_ref(), blocked, now) {
            return AttemptEvent::Told(false);
        }
        let report = blocked.map(|b| BlockedReport {
            code: b.code.clone(),
            text: b.text.clone(),
            remedy: b.remedy.clone(),
        });
        let told = self.told(report).await;
        if told {
            self.known().told = blocked.cloned();
        }
        AttemptEvent::Told(told)
    }

    /// Tells the group what a proof answers that has not held for a while: each answer once, and none too soon after another.
    async fn doubt(&self) {
        let now = self.context.clock.boot();
        let Some(why) = self.known().unproven.clone() else { return };
        {
            let mut doubt = self.doubt.lock().unwrap_or_else(PoisonError::into_inner);
            if !doubt.is_news(&why, now) {
                return;
            }
        }
        // One that was not heard is no loss: it is for people who watch.
        let _told = self.told(Some(BlockedReport::not_yet(why))).await;
    }

    async fn told(&self, report: Option<BlockedReport>) -> bool {
        let n = self.tellings.fetch_add(1, Ordering::Relaxed);
        let id = self.request(&format!("blocked-{}-{n}", self.begun.0));
        let command =
            Command::ReportBlocked { attempt: self.key.reference(&self.context.me), blocked: report };
        self.context.propose(id, &self.trace, command).await.is_ok()
    }

    async fn record_change(&self, captured: &str) -> AttemptEvent {
        let attempt = self.key.reference(&self.context.me);
        let command = Command::RecordChange { attempt, captured: captured.to_owned() };
        match self.context.insist(&self.request("owe"), &self.trace, &command).await {
            Reply::Applied { .. } => AttemptEvent::ChangeRecorded,
            Reply::Rejected(rejection) => {
                tracing::info!(%rejection, "the group rejected the temporary change");
                AttemptEvent::NotCurrent
            }
        }
    }

    async fn confirm(&self) -> AttemptEvent {
        if plant::is(Plant::SkipConfirm) {
            return AttemptEvent::Current { asked: self.context.clock.boot() };
        }
        let (asked, view) = self.context.ask().await;
        match self.context.assignment(&view, &self.key) {
            Some(assignment) if assignment.wanted => {
                self.refresh(Some(assignment), &view);
                AttemptEvent::Current { asked }
            }
            Some(_) | None => AttemptEvent::NotCurrent,
        }
    }

    fn unit_started(&self, unit: Unit) {
        self.set_unit(&unit);
        // A failed write closes the journal, so the next record of this attempt stops the agent.
        if let Err(error) = self.context.record(&Record::UnitStarted { key: self.key, unit }) {
            tracing::error!(%error, code = error.code(), "the unit could not be journalled");
        }
    }

    fn set_unit(&self, unit: &Unit) {
        let mut known = self.known();
        known.unit = Some(unit.clone());
        // A unit is there, so the effect has begun, whatever else is remembered.
        known.started = true;
    }

    async fn kill(&self, unit: &Unit) -> Result<(), Failure> {
        let work = self.work();
        tokio::select! {
            // The result first: what is gone by the deadline must not be called still there.
            biased;
            result = self.context.host.kill(&work, unit) => result,
            () = self.context.clock.sleep(KILL_DEADLINE) => {
                Err(AgentCode::UnitNotGone.failure(format_args!("still running after {KILL_DEADLINE}")))
            }
        }
    }

    async fn report(&self, word: &str, result: OutcomeResult) -> AttemptEvent {
        match &result {
            OutcomeResult::Done { .. } => tracing::info!("attempt done"),
            OutcomeResult::Failed { code, text, .. } => tracing::error!(%code, %text, "attempt failed"),
            OutcomeResult::Dropped => tracing::info!("attempt released before it started"),
        }
        let command = Command::Outcome { attempt: self.key.reference(&self.context.me), result };
        match self.context.insist(&self.request(word), &self.trace, &command).await {
            Reply::Applied { .. } => {}
            Reply::Rejected(rejection) => {
                tracing::info!(%rejection, "the outcome came too late and was ignored")
            }
        }
        AttemptEvent::Acknowledged
    }

    async fn pause(&self, duration: Millis) -> AttemptEvent {
        self.context.clock.sleep(duration).await;
        AttemptEvent::Rested
    }

    fn request(&self, word: &str) -> RequestId {
        let AttemptKey { token, rollout, step, attempt } = self.key;
        let (generation, index) = (token.generation, token.index.0);
        RequestId(format!("{}/{word}/{generation}.{index}/{rollout}.{step}.{attempt}", self.context.me))
    }

    async fn look(&self) -> Precheck {
        match self.context.host.precheck(&self.work()).await {
            Precheck::Refused(failure) if failure.code == TWIN_GROUP => {
                self.hear().await;
                self.context.host.precheck(&self.work()).await
            }
            Precheck::Unknown(text) if self.may_be_booting() => Precheck::Blocked(Blocked {
                code: AgentCode::StateUnknown.as_str().to_owned(),
                text,
                remedy: "wait: the host may still be starting its services".to_owned(),
            }),
            seen => seen,
        }
    }

    fn may_be_booting(&self) -> bool {
        let Context { started, clock, group, me, .. } = &*self.context;
        started.may_be_booting(&**clock, &group.follow().borrow().state, me)
    }

    async fn act(&self) -> Result<(), Failure> {
        match self.context.host.perform(&self.work(), &|unit| self.unit_started(unit)).await {
            // Nothing was done, and the right to do it was just confirmed again.
            Err(failure) if failure.code == TWIN_GROUP && self.hear().await => {
                self.context.host.perform(&self.work(), &|unit| self.unit_started(unit)).await
            }
            result => result,
        }
    }

    /// Keeps in mind whether others were in the way. Then the attempt counts as not started, in a later life as well: the group
    /// may take it back, and nothing runs that would have to be ended.
    fn performed(&self, result: Result<(), Failure>) -> Result<AttemptEvent, TaskError> {
        let busy = result.as_ref().err().filter(|failure| failure.code == BUSY);
        if busy.is_some() {
            self.context.record(&Record::InVain { key: self.key })?;
        }
        let mut known = self.known();
        known.in_vain = busy.is_some();
        if let Some(failure) = busy {
            known.unproven = Some(failure.message());
            known.started = false;
            known.unit = None;
        }
        drop(known);
        Ok(AttemptEvent::Performed(result))
    }

    /// Learns the group's marks up to now, and answers whether this attempt may still start. A mark that is known
    /// afterwards was made by a colleague who was ahead; one that is not was made by another group.
    async fn hear(&self) -> bool {
        loop {
            let (asked, view) = self.context.ask().await;
            let latest = self.context.assignment(&view, &self.key);
            let wanted = latest.as_ref().is_some_and(|assignment| assignment.wanted);
            self.refresh(latest, &view);
            if !wanted || self.context.clock.boot().since(asked) <= START_DEADLINE {
                return wanted;
            }
        }
    }

    fn refresh(&self, latest: Option<Assignment>, view: &View) {
        if let Some(latest) = latest {
            *self.assignment() = latest;
        }
        *self.marks.lock().unwrap_or_else(PoisonError::into_inner) = view.state.marks.clone();
    }

    fn work(&self) -> Work {
        let marks = self.marks.lock().unwrap_or_else(PoisonError::into_inner).clone();
        self.context.work(&self.assignment(), &self.targets, &marks)
    }

    fn assignment(&self) -> MutexGuard<'_, Assignment> {
        self.assignment.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn known(&self) -> MutexGuard<'_, AttemptFacts> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn outcome(ending: &Ending) -> OutcomeResult {
    match ending {
        Ending::Done(done) => OutcomeResult::Done {
            evidence: done.evidence.clone(),
            outputs: done.outputs.clone(),
            read_back: done.read_back.clone(),
            action_ms: done.action_ms,
        },
        Ending::Failed { failure, verdict } => {
            OutcomeResult::Failed { code: failure.code.clone(), text: failure.message(), verdict: *verdict }
        }
        Ending::Dropped => OutcomeResult::Dropped,
    }
}

fn failed(failure: &Failure) -> OutcomeResult {
    OutcomeResult::Failed { code: failure.code.clone(), text: failure.message(), verdict: None }
}
