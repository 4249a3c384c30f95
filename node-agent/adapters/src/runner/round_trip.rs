//! Switches to a release and back inside a trial's sandbox, by the same steps that an agent carries out in a rollout.

use crate::{
    HostCode,
    files::{blocking, on_files},
    release::{
        self, MigrationFiles, RoundTrip,
        directories::{data, link, stage},
    },
    spawn::{is_in_sandbox, transcript},
    steps::HostSettings,
    system::SystemHost,
};
use lockkeeper_agent::host::{Failure, Host as _, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::{Attempt, ClusterId, Generation, LogIndex, RolloutId, StepId, Token},
    plan::Targets,
    rollout::{files::GOES_BACK, old_processes::OLD_PROCESSES},
    step::{Action, action::SwitchRelease, release::Release},
};
use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// No real rollout has this number, so the records of real ones are not mistaken for the trial's.
const ROLLOUT: RolloutId = RolloutId(0);

/// How long a process that a package's script has started may take to end. A rollout would wait much longer.
const LEFTOVER_WAIT: Duration = Duration::from_secs(10);
const POLL: Duration = Duration::from_millis(200);

impl RoundTrip {
    pub(crate) fn run(&self) -> io::Result<()> {
        if !is_in_sandbox() {
            return Err(io::Error::other("a switch can be tried only in a trial's sandbox"));
        }
        let settings = HostSettings {
            data_dir: self.data_dir.clone(),
            member: self.member.clone(),
            program: std::env::current_exe()?,
            database_programs: PathBuf::new(),
            isolation: Default::default(),
        };
        // A host that found the running trial's files would take them for a crashed agent's, and drop the copy.
        let host = SystemHost::with_trials_in(&self.data_dir.join("no-trials"), settings);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(self.forward_and_back(&host)).map_err(io::Error::other)
    }

    async fn forward_and_back(&self, host: &SystemHost) -> Result<(), Failure> {
        if let Some(step) = self.stage.clone() {
            blocking(move || stage::stage(&step)).await?;
        }
        for switch in self.switches.iter().filter(|switch| switch.release.is_none()).cloned() {
            on_files(move || data::share(&switch, Path::new(&switch.directory))).await?;
        }
        // A migration runs before a link is switched, but after any other kind of release is installed.
        let installs = self.switches.iter().find_map(|switch| switch.release.clone());
        if installs.is_none() {
            self.save_files(None).await?;
        }
        let mut rollback = Vec::new();
        for (step, switch) in (1..).step_by(2).zip(&self.switches) {
            let captured = carry_out(host, &self.work(step, switch.clone())).await;
            let captured = captured.map_err(during(format!("the switch to {}", switch.version)))?;
            rollback.extend(captured.map(|captured| self.undo(step + 1, switch, captured)));
        }
        if installs.is_some() {
            self.save_files(installs).await?;
        }
        for work in rollback.iter().rev() {
            carry_out(host, work).await.map_err(during(format!("the switch back to {}", self.from)))?;
        }
        Ok(())
    }

    async fn save_files(&self, installed: Option<Box<Release>>) -> Result<(), Failure> {
        let (files, written) =
            (MigrationFiles::new(&self.data_dir, ROLLOUT, StepId(0)), self.written.clone());
        let saved = on_files(move || files.save(&written, installed.as_deref())).await;
        saved.map_err(during("saving the files that the migration writes".to_owned()))
    }

    /// A step during the database lockout. It has no databases, so it does not use the fencing table.
    fn work(&self, step: u32, switch: SwitchRelease) -> Work {
        Work {
            cluster: ClusterId("trial".to_owned()),
            me: self.member.clone(),
            rollout: ROLLOUT,
            step: StepId(step),
            attempt: Attempt(1),
            token: Token { generation: Generation(0), index: LogIndex(0) },
            action: Action::SwitchRelease(switch),
            targets: Arc::new(Targets { balancers: [].into(), databases: [].into(), members: [].into() }),
            inputs: [(OLD_PROCESSES.to_owned(), String::new())].into(),
            captured: None,
            grants: [].into(),
            makes_change: None,
            permitted: [].into(),
            held: Vec::new(),
            expected: None,
            marks: Arc::default(),
        }
    }

    /// `captured` is what the link pointed to before.
    fn undo(&self, step: u32, switch: &SwitchRelease, captured: String) -> Work {
        let mut back = SwitchRelease { version: self.from.clone(), ..switch.clone() };
        match back.release.as_deref_mut() {
            Some(release) => std::mem::swap(&mut release.version, &mut release.replaces),
            None => back.directory = link::place(back.link.as_ref(), &captured).display().to_string(),
        }
        let mut work =
            Work { captured: switch.release.is_none().then_some(captured), ..self.work(step, back) };
        work.inputs.insert(GOES_BACK.to_owned(), String::new());
        work
    }
}

/// The output has been printed already.
fn during(what: String) -> impl FnOnce(Failure) -> Failure {
    move |failure| Failure { text: format!("{what} failed: {}", failure.text), ..failure }.with_output("")
}

/// Returns what the step has captured; none if it had nothing to do.
async fn carry_out(host: &SystemHost, work: &Work) -> Result<Option<String>, Failure> {
    let refused = |why: String| Err(HostCode::NotInstalled.failure(why));
    let captured = match host.precheck(work).await {
        Precheck::Ready { captured } => captured,
        Precheck::AlreadyDone(_) => return Ok(None),
        Precheck::Refused(failure) => return Err(failure),
        Precheck::Mismatch { expected, found } => {
            return refused(format!("expected {expected}, found {found}"));
        }
        Precheck::Unknown(why) => return refused(why),
        Precheck::Blocked(blocked) => return refused(blocked.text),
        Precheck::Running(unit) => return refused(format!("{} has run before", unit.name)),
    };
    let performed = host.perform(work, &|_| ()).await;
    if let Ok(mut output) =
        File::open(host.steps.units.spool(&host.steps.attempt(work).name).dir().join(transcript::FILE))
    {
        let _only_for_people = io::copy(&mut output, &mut io::stderr());
    }
    performed?;
    let began = Instant::now();
    loop {
        match host.postcheck(work).await {
            Postcheck::Proven(_) => return Ok(Some(captured)),
            Postcheck::Refuted(failure) => return Err(failure),
            Postcheck::NotYet(_) if began.elapsed() < LEFTOVER_WAIT => sleep(POLL).await,
            Postcheck::NotYet(why) => {
                release::note(&format!("the rollout would wait after a switch: {why}"));
                return Ok(Some(captured));
            }
        }
    }
}
