//! StopService and StartService as steps, for every kind of service.

use super::{
    command,
    process::{ProcessService, Start, digest},
    stay::FirstStart,
};
use crate::{
    HostCode,
    compose::services::{self as composed, Wanted},
    exec::Job,
    probe::log::Mark,
    service_state::ServiceState,
    spawn::{End, RunResult, end::Ended, spool::write_json},
    steps::{Steps, reading_back, unverified::unverified},
    systemd,
    windows::application,
};
use lockkeeper_agent::host::{BUSY, Done, Failure, Postcheck, Precheck, Unit, Work};
use lockkeeper_core::{
    ids::Digest,
    plan::{
        Action, StepValue,
        action::{CommandSpec, ServiceAction, ServiceSpec},
    },
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

/// The captured words.
const RUNNING: &str = "running";
const STOPPED: &str = "stopped";

impl Steps {
    /// The verdict on a start or stop command's end. Its exit status is not the application's state: a script may complain of a
    /// stop that worked, and `systemctl` may still wait for an application that takes its time. So what a look finds counts too, and
    /// the step's own deadline is the limit.
    pub(crate) async fn check_service_result(
        &self,
        work: &Work,
        action: &ServiceAction,
        result: &RunResult,
    ) -> Result<String, Failure> {
        let ServiceSpec::Command { start, stop, .. } = &action.service else {
            return Err(HostCode::SpoolDamaged.failure("only a service of kind command runs in a unit"));
        };
        let stops = matches!(work.action, Action::StopService(_));
        let failure = match self.ended(work, if stops { stop } else { start }, result) {
            Err(failure) if failure.code != BUSY => failure,
            Ok(told) if !stops => return Ok(told + &self.start_others(work, &action.service).await?),
            ended => return ended,
        };
        let waits = result.end == End::TimedOut;
        match self.state(work, action).await? {
            ServiceState::Stopped { evidence } if stops => {
                Ok(format!("{evidence}, although {}", failure.message()))
            }
            ServiceState::Partly { evidence } if waits => Ok(format!("{evidence}; {}", failure.message())),
            ServiceState::Running { evidence, .. } if waits && !stops => {
                let others = self.start_others(work, &action.service).await?;
                Ok(format!("{evidence}, although {}{others}", failure.message()))
            }
            _ => Err(failure),
        }
    }

    fn process_service(&self, action: &ServiceAction) -> ProcessService {
        ProcessService::new(&self.settings.program, &self.settings.data_dir, &action.member)
    }

    fn filled(&self, work: &Work, command: &CommandSpec) -> Result<CommandSpec, Failure> {
        self.values(work).command(command)
    }

    /// What makes an application this one and no other: its command, without the token, which each attempt has anew.
    fn configuration(&self, work: &Work, command: &CommandSpec) -> Result<Digest, Failure> {
        let mut values = self.values(work);
        values.plain("token", "{token}");
        Ok(digest(&values.command(command)?))
    }

    pub(super) async fn state(&self, work: &Work, action: &ServiceAction) -> Result<ServiceState, Failure> {
        Ok(match &action.service {
            // A stop must work although nobody says any more where the database was.
            ServiceSpec::Process { command, .. } => {
                self.process_service(action).state(self.filled(work, command).ok().as_ref())
            }
            ServiceSpec::Command { status, .. } => {
                command::state(&Job::of_site(&self.filled(work, status)?, Vec::new())).await
            }
            ServiceSpec::Windows(service) => application::state(service).await,
            ServiceSpec::Systemd { units, wait, .. } => {
                systemd::state(&self.units_due(work, units, *wait)).await
            }
            ServiceSpec::Compose { project, .. } => {
                let wanted = match work.action {
                    Action::StopService(_) => Wanted::Stopped,
                    Action::StartService(_) | Action::Prove(_) => Wanted::Main,
                    _ => Wanted::All,
                };
                composed::state(project, wanted).await
            }
        })
    }

    pub(crate) async fn look_stopped(
        &self,
        work: &Work,
        action: &ServiceAction,
    ) -> Result<Precheck, Failure> {
        if let Some(running) = self.unit_of(work)? {
            return Ok(running);
        }
        if self.first_start(work)?.runs() {
            return Ok(Precheck::Ready { captured: RUNNING.to_owned() });
        }
        Ok(match self.state(work, action).await? {
            ServiceState::Stopped { evidence } => {
                self.note_stopped(work, &action.service)?;
                Precheck::AlreadyDone(Done { evidence, ..Done::default() })
            }
            ServiceState::Running { .. } | ServiceState::Partly { .. } => {
                self.note_running(work, &action.service)?;
                Precheck::Ready { captured: RUNNING.to_owned() }
            }
            ServiceState::Unknown { code, why } => Precheck::Unknown(code.failure(why).to_string()),
        })
    }

    pub(crate) async fn stop_service(
        &self,
        work: &Work,
        action: &ServiceAction,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Result<String, Failure> {
        let untouched = self.is_untouched(work)?;
        if self.end_first_start().await?
            && matches!(self.state(work, action).await?, ServiceState::Stopped { .. })
        {
            self.note_stopped(work, &action.service)?;
            return Ok("its first start was stopped".to_owned());
        }
        self.count_exits_anew(work, &action.service).await;
        let before = Box::pin(self.finish_jobs(work, action)).await?;
        self.note_stopped(work, &action.service)?;
        let told = match &action.service {
            ServiceSpec::Process { stop_wait, .. } => {
                let ended = self.process_service(action).stop((*stop_wait).into()).await?;
                match ended {
                    Ended::WasGone => "nothing was running".to_owned(),
                    Ended::Terminated => "it exited after SIGTERM".to_owned(),
                    Ended::Killed => {
                        format!("it did not exit within {stop_wait} after SIGTERM and was killed")
                    }
                }
            }
            ServiceSpec::Command { stop, .. } => {
                let job = Job::of_site(&self.filled(work, stop)?, Vec::new());
                let result = self.units.run(&self.attempt(work).name, job, started).await?;
                if untouched && matches!(result.end, End::NotStarted(_)) {
                    self.note_left(work, &action.service)?;
                }
                self.check_service_result(work, action, &result).await?
            }
            ServiceSpec::Systemd { units, wait, .. } => {
                let units = self.settings.units(units.clone(), *wait, Some(work.rollout));
                units.stop_own().await?;
                self.note_killed(work, units.killed().await);
                String::new()
            }
            ServiceSpec::Windows(service) => application::stop(service).await.map(|()| String::new())?,
            ServiceSpec::Compose { project, wait } => {
                composed::stop(project, *wait).await.map_err(super::compose_failed)?;
                self.note_killed(work, composed::killed(project).await);
                String::new()
            }
        };
        Ok((before + &told).trim_end().to_owned())
    }

    pub(crate) async fn prove_stopped(
        &self,
        work: &Work,
        action: &ServiceAction,
    ) -> Result<Postcheck, Failure> {
        Ok(match self.state(work, action).await? {
            ServiceState::Stopped { evidence } => {
                Postcheck::Proven(reading_back(work, self.attempt(work).done(evidence)?, STOPPED))
            }
            ServiceState::Unknown { code, why } => unverified(code.failure(why)),
            state @ (ServiceState::Running { .. } | ServiceState::Partly { .. }) => {
                Postcheck::NotYet(state.to_string())
            }
        })
    }

    /// Why the running application is not the one that this step starts; `None` if it is.
    fn differs(
        &self,
        work: &Work,
        action: &ServiceAction,
        version: Option<&str>,
    ) -> Result<Option<String>, Failure> {
        let ServiceSpec::Process { command, .. } = &action.service else {
            let repeated =
                work.inputs.contains_key(&lockkeeper_core::rollout::health::restart_mark(work.step));
            if repeated || (work.captured.as_deref() == Some(RUNNING) && self.is_untouched(work)?) {
                return Ok(None);
            }
            // Its start may have been ended with the agent that ran it, and have done its work all the same.
            return Ok(Some(format!(
                "running, but its version is unknown: stop it on this host, then lockkeeper retry {}",
                work.step.0
            )));
        };
        if version != Some(action.version.as_str()) {
            return Ok(Some(format!("running version {}", version.unwrap_or("unknown"))));
        }
        let same = self
            .process_service(action)
            .record()?
            .is_some_and(|r| self.configuration(work, command).is_ok_and(|wanted| r.about.digest == wanted));
        Ok((!same).then(|| format!("running version {} with another command or environment", action.version)))
    }

    /// Whether what runs was started by an earlier attempt at this very step: only an amended plan makes it read differently,
    /// and nobody is served there yet.
    fn is_superseded(&self, work: &Work, action: &ServiceAction) -> Result<bool, Failure> {
        let record = self.process_service(action).record()?;
        Ok(record.is_some_and(|r| self.attempt(work).follows(&r.about.attempt)))
    }

    pub(crate) async fn look_started(
        &self,
        work: &Work,
        action: &ServiceAction,
    ) -> Result<Precheck, Failure> {
        if let Some(running) = self.unit_of(work)? {
            return Ok(running);
        }
        match self.first_start(work)? {
            FirstStart::Serving => {
                let evidence = "its first start stays in service until the others serve".to_owned();
                let in_place = |database| (StepValue::StayMember.of(database), action.member.to_string());
                let outputs = work.targets.databases.keys().map(in_place).collect();
                let done = Done { evidence, outputs, ..Done::default() };
                return Ok(Precheck::AlreadyDone(reading_back(work, done, RUNNING)));
            }
            FirstStart::GivenUp => {
                return Ok(Precheck::Ready { captured: STOPPED.to_owned() });
            }
            FirstStart::Gone | FirstStart::Died => {}
        }
        let stays_stopped = work.captured.as_deref() == Some(STOPPED);
        Ok(match self.state(work, action).await? {
            ServiceState::Stopped { evidence } if stays_stopped => {
                let evidence = format!("{evidence}; it was stopped before this rollout, so it stays stopped");
                Precheck::AlreadyDone(reading_back(work, Done { evidence, ..Done::default() }, STOPPED))
            }
            ServiceState::Stopped { .. } => {
                self.note_stopped(work, &action.service)?;
                Precheck::Ready { captured: STOPPED.to_owned() }
            }
            // Its host was booted meanwhile, and systemd tries again and again what the boot guard refuses.
            ServiceState::Partly { .. }
                if !stays_stopped
                    && matches!(
                        action.service,
                        ServiceSpec::Command { .. }
                            | ServiceSpec::Systemd { .. }
                            | ServiceSpec::Compose { .. }
                    ) =>
            {
                self.note_stopped(work, &action.service)?;
                Precheck::Ready { captured: STOPPED.to_owned() }
            }
            // Compose replaces what runs another image, and leaves the rest.
            ServiceState::Running { .. }
                if !stays_stopped && matches!(action.service, ServiceSpec::Compose { .. }) =>
            {
                Precheck::Ready { captured: RUNNING.to_owned() }
            }
            ServiceState::Running { version, evidence } => {
                match self.differs(work, action, version.as_deref())? {
                    // A boot, or a stop that never began, has left units off that ran before.
                    None if !stays_stopped && self.others_are_missing(work, &action.service).await => {
                        Precheck::Ready { captured: RUNNING.to_owned() }
                    }
                    None if !stays_stopped => Precheck::AlreadyDone(reading_back(
                        work,
                        Done { evidence, ..Done::default() },
                        RUNNING,
                    )),
                    None => Precheck::Mismatch { expected: STOPPED.to_owned(), found: evidence },
                    Some(_)
                        if self.is_superseded(work, action)?
                            || matches!(action.service, ServiceSpec::Systemd { .. }) =>
                    {
                        Precheck::Ready { captured: RUNNING.to_owned() }
                    }
                    Some(found) => Precheck::Mismatch {
                        expected: format!("stopped, or running {}", action.version),
                        found,
                    },
                }
            }
            state @ ServiceState::Partly { .. } => Precheck::Mismatch {
                expected: "stopped, with no process left".to_owned(),
                found: state.to_string(),
            },
            ServiceState::Unknown { code, why } => Precheck::Unknown(code.failure(why).to_string()),
        })
    }

    pub(crate) async fn start_service(
        &self,
        work: &Work,
        action: &ServiceAction,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Result<String, Failure> {
        // What runs is stopped first, and that may be logged as a failure.
        self.count_exits_anew(work, &action.service).await;
        let told = Box::pin(self.start(work, action, started)).await;
        self.count_exits_anew(work, &action.service).await;
        told
    }

    async fn start(
        &self,
        work: &Work,
        action: &ServiceAction,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Result<String, Failure> {
        let attempt = self.attempt(work);
        self.end_first_start().await?;
        match &action.service {
            ServiceSpec::Process { command, log, stop_wait } => {
                if self.is_superseded(work, action)? {
                    self.process_service(action).stop((*stop_wait).into()).await?;
                }
                let filled = self.filled(work, command)?;
                let configuration = self.configuration(work, command)?;
                let start = Start {
                    filled: &filled,
                    digest: &configuration,
                    written: command,
                    log,
                    version: &action.version,
                    attempt: &attempt.name,
                };
                self.process_service(action).start(start).await?;
            }
            ServiceSpec::Command { start, log, .. } => {
                self.mark_log(log)?;
                if let Some(units) = self.units_behind(work, &action.service).await {
                    units.before_start().await?;
                }
                // Its output goes to files: what it leaves in the background may go on writing there.
                let job = Job::of_site(&self.filled(work, start)?, Vec::new()).spooling();
                let result = self.units.run(&attempt.name, job, started).await?;
                return self.check_service_result(work, action, &result).await;
            }
            ServiceSpec::Systemd { units, wait, log } => {
                self.mark_log(log)?;
                let first = super::units::first_units(work);
                return self
                    .settings
                    .units(units.clone(), *wait, Some(work.rollout))
                    .start(first.as_deref())
                    .await;
            }
            ServiceSpec::Windows(service) => {
                self.mark_log(&service.log)?;
                application::start(service).await?;
            }
            ServiceSpec::Compose { project, wait } => {
                let only_main = super::units::first_units(work).is_some_and(|first| !first.is_empty());
                composed::start(project, only_main, *wait).await.map_err(super::compose_failed)?;
            }
        }
        Ok(String::new())
    }

    /// Where a log that proofs read begins for this start.
    fn mark_log(&self, log: &str) -> Result<(), Failure> {
        if log.is_empty() {
            return Ok(());
        }
        let failed = |error| HostCode::Files.failure(format!("marking {log}: {error}"));
        let mark = Mark::of(Path::new(log)).map_err(failed)?;
        Ok(write_json(&self.log_mark(), &BTreeMap::from([(log, mark)]))?)
    }

    /// The last start's mark, by file.
    pub(super) fn log_mark(&self) -> PathBuf {
        self.settings.of_service("log.json")
    }

    pub(crate) async fn prove_started(
        &self,
        work: &Work,
        action: &ServiceAction,
    ) -> Result<Postcheck, Failure> {
        let attempt = self.attempt(work);
        Ok(match (self.state(work, action).await?, &action.service) {
            (ServiceState::Running { version, evidence }, ServiceSpec::Process { .. }) => {
                match self.differs(work, action, version.as_deref())? {
                    None => Postcheck::Proven(reading_back(work, attempt.done(evidence)?, RUNNING)),
                    Some(found) => Postcheck::Refuted(HostCode::ServiceState.failure(found)),
                }
            }
            (ServiceState::Running { version: Some(version), .. }, ServiceSpec::Compose { .. })
                if version != action.version.as_str() =>
            {
                Postcheck::Refuted(
                    HostCode::ServiceState.failure(format!("its container runs version {version}")),
                )
            }
            (
                state @ (ServiceState::Stopped { .. } | ServiceState::Partly { .. }),
                ServiceSpec::Compose { .. },
            ) => Postcheck::Refuted(
                HostCode::ServiceNotStarted
                    .failure(format!("it did not stay up: {state}; see docker compose logs")),
            ),
            (
                ServiceState::Running { evidence, .. },
                ServiceSpec::Command { .. }
                | ServiceSpec::Windows(_)
                | ServiceSpec::Systemd { .. }
                | ServiceSpec::Compose { .. },
            ) => Postcheck::Proven(reading_back(work, attempt.done(evidence)?, RUNNING)),
            (
                state @ (ServiceState::Stopped { .. } | ServiceState::Partly { .. }),
                ServiceSpec::Process { log, .. },
            ) => {
                let log = if log.is_empty() { String::new() } else { format!("; its log is {log}") };
                Postcheck::Refuted(
                    HostCode::ServiceNotStarted.failure(format!("it started, but is {state}{log}")),
                )
            }
            (
                state @ (ServiceState::Stopped { .. } | ServiceState::Partly { .. }),
                ServiceSpec::Systemd { .. },
            ) => Postcheck::Refuted(
                HostCode::ServiceNotStarted.failure(format!("it did not stay up: {state}; see journalctl")),
            ),
            // A status command may need a moment to see what the start command made.
            (
                state @ (ServiceState::Stopped { .. } | ServiceState::Partly { .. }),
                ServiceSpec::Command { .. } | ServiceSpec::Windows(_),
            ) => Postcheck::NotYet(state.to_string()),
            (ServiceState::Unknown { code, why }, _) => unverified(code.failure(why)),
        })
    }
}
