//! `SystemHost`: the shipped implementation of the agent's `Host` port.
//!
//! Takes each action to the room that knows it. Knows nothing about order: whether a step may be done now was decided
//! elsewhere, and this host only looks, acts and tells what it saw.

mod answer;
mod attempt;
mod balancer;
pub mod before_start;
pub mod beside;
mod clean_up;
mod container;
mod copy;
mod drift;
mod engines;
mod facts;
mod fingerprint;
mod health;
mod hold;
mod hold_watch;
mod install;
mod judge;
mod login_file;
mod looking;
pub mod machine;
mod migration;
mod old_processes;
mod output;
mod pages;
mod pooler;
mod precondition;
mod prove;
mod reboot;
mod release;
mod responses;
mod rollback;
mod round_trip;
mod run;
mod service;
mod serving;
mod setting;
mod site_files;
mod stay;
mod timed;
mod trial;
mod twin;
mod units;
mod untouched;
mod unverified;
mod upgrade;
mod watch;

pub use attempt::{AttemptDir, Note};
pub use hold_watch::HoldWatch;
pub use round_trip::RoundTrip;
pub use timed::Timed;
pub use trial::LocalTrial;
pub use upgrade::BY_HAND_VARIABLE;

use crate::{HostCode, exec::unit::Units, probe::settle::Progress, template::Values};
use async_trait::async_trait;
use engines::Engines;
use lockkeeper_agent::{
    host::{Blocked, Done, FactsQuery, Failure, Host, HostFacts, Postcheck, Precheck, Unit, Work},
    isolation::Rules,
};
use lockkeeper_core::step::action::{StageRelease, SwitchRelease};
use lockkeeper_core::{
    ids::MemberName,
    plan::{Action, StepValue, trial::TrialHistory},
};
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};

/// What a host must know of itself.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The agent's data directory; `spool/`, `services/` and `grants/` below it are this crate's.
    pub data_dir: PathBuf,
    /// The member whose host this is.
    pub member: MemberName,
    /// The binary that knows `step-runner`: this very program.
    pub program: PathBuf,
    /// Directory of the database engines' programs; empty: the search path.
    pub database_programs: PathBuf,
    /// How a copy of this machine is to be isolated.
    pub isolation: Rules,
}

/// The host this agent runs on, and what it can reach.
pub struct SystemHost {
    settings: Settings,
    units: Units,
    engines: Engines,
    /// How far the proofs of running attempts are. Lost with the agent, and then begun anew: that is only slower.
    proofs: Mutex<BTreeMap<String, Progress>>,
    tries: Arc<trial::Tries>,
    slow: facts::SlowWork,
    drift: drift::DriftWatch,
}

impl SystemHost {
    /// Removes the rests of very old attempts from the spool, and touches nothing else until it is asked.
    pub fn new(settings: Settings) -> Self {
        attempt::prune(&settings.data_dir.join("spool"));
        Self::with_trials_in(&settings.data_dir.clone(), settings)
    }

    fn with_trials_in(trials: &Path, settings: Settings) -> Self {
        crate::exec::launch::like_service::use_program(&settings.program);
        let units = Units::new(&settings.program, settings.data_dir.join("spool"));
        let engines = Engines::new(&settings);
        let (member, program) = (settings.member.clone(), settings.program.clone());
        let tries = trial::Tries::new(engines.by_day(), trials, member, program);
        Self {
            units,
            engines,
            settings,
            proofs: Mutex::default(),
            tries,
            slow: facts::SlowWork::default(),
            drift: drift::DriftWatch::default(),
        }
    }

    /// The trials that have ended on this host, as they end.
    pub fn ended_trials(&self) -> tokio::sync::watch::Receiver<TrialHistory> {
        self.tries.ended()
    }

    fn attempt(&self, work: &Work) -> AttemptDir {
        AttemptDir::new(&self.settings.data_dir.join("spool"), work)
    }

    /// What later decisions need to know of this host.
    async fn add_observations(&self, work: &Work, done: &mut Done) {
        match &work.action {
            Action::StageRelease(_) => Box::pin(pages::note(work, &self.settings.member, done)).await,
            Action::StopService(action) if self.boots_unguarded(work, &action.service).await => {
                done.outputs
                    .insert(lockkeeper_core::rollout::absent::unguarded_key(&action.member), String::new());
            }
            _ => {}
        }
    }

    fn take_progress(&self, name: &str) -> Progress {
        self.proofs.lock().unwrap_or_else(PoisonError::into_inner).remove(name).unwrap_or_default()
    }

    fn put_progress(&self, name: &str, progress: Progress) {
        self.proofs.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), progress);
    }

    /// What the work itself fills: the token, and where databases are. What serves opens a SQLite database by its link,
    /// which the door keeps; the path that earlier steps told is that of one grant.
    fn values(&self, work: &Work) -> Values {
        let mut values = Values::default();
        values.plain("token", attempt::token_word(work.token));
        for (name, value) in &work.inputs {
            if matches!(StepValue::read(name), Some((StepValue::Path, _))) {
                values.plain(name.clone(), value.clone());
            }
        }
        for (name, spec) in &work.targets.databases {
            if let Some(link) = engines::serving_path(spec) {
                values.plain(StepValue::Path.of(name), link.display().to_string());
            }
        }
        values
    }
}

/// A pre-check from a fallible look: what cannot be looked at is unknown.
fn looked(look: Result<Precheck, Failure>) -> Precheck {
    look.unwrap_or_else(|failure| Precheck::Unknown(failure.to_string()))
}

/// A post-check from a fallible look.
fn proven(look: Result<Postcheck, Failure>) -> Postcheck {
    look.unwrap_or_else(unverified::unverified)
}

/// Adds what was read back, if the step gives something back.
fn reading_back(work: &Work, done: Done, value: &str) -> Done {
    Done { read_back: work.captured.as_ref().map(|_| value.to_owned()), ..done }
}

/// Runs blocking file work. It goes on when the caller stops waiting, which every such work must bear.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, Failure> + Send + 'static,
) -> Result<T, Failure> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(HostCode::Files.failure(format!("the file work broke off: {error}"))),
    }
}

#[async_trait]
impl Host for SystemHost {
    async fn precheck(&self, work: &Work) -> Precheck {
        if let Some(refused) = self.look_for_twin(work).await {
            return refused;
        }
        if let Some(refused) = copy::not_whole(work).await {
            return refused;
        }
        let seen = match &work.action {
            Action::StageRelease(StageRelease { release: Some(_), .. })
            | Action::SwitchRelease(SwitchRelease { release: Some(_), .. }) => {
                looked(self.look_installed(work))
            }
            Action::Run(_) if work.action.reboots() => looked(self.look_rebooted(work).await),
            Action::StageRelease(step) => looked(release::look_staged(work, step).await),
            Action::SwitchRelease(step) if self.has_files_to_put_back(work) => {
                match looked(release::look_switched(work, step)) {
                    Precheck::AlreadyDone(_) | Precheck::Ready { .. } => {
                        Precheck::Ready { captured: String::new() }
                    }
                    refused => refused,
                }
            }
            Action::SwitchRelease(step) => {
                looked(self.blocked_by_old_processes(work, looked(release::look_switched(work, step))).await)
            }
            Action::Drain(server) => balancer::looked(balancer::look_drained(work, server).await),
            Action::Admit(server) => balancer::looked(balancer::look_admitted(work, server).await),
            Action::MaintenanceOn(server) if let Some(spec) = hold::spec(work, server) => {
                balancer::looked(hold::look_on(work, server, spec).await)
            }
            Action::MaintenanceOff(server) if let Some(spec) = hold::spec(work, server) => balancer::looked(
                balancer::states(spec).await.map(|_| Precheck::Ready { captured: String::new() }),
            ),
            Action::MaintenanceOn(server) => balancer::looked(answer::look_on(work, server).await),
            Action::MaintenanceOff(server) => balancer::looked(answer::look_off(work, server).await),
            Action::ChangeSetting(step) => looked(self.look_changed(work, step).await),
            Action::RestoreSetting(step) => looked(self.look_restored(work, step).await),
            Action::KeepSetting(_) => Precheck::Ready { captured: String::new() },
            Action::StopService(action) => looked(self.look_stopped(work, action).await),
            Action::StartService(action) => looked(self.look_started(work, action).await),
            Action::Prove(step) => self.look_for_proof(work, step).await,
            Action::JudgeSchema(_) => Precheck::Ready { captured: String::new() },
            Action::CopyFiles(step) => looked(copy::look(step).await),
            Action::CleanUp(step) => looked(self.look_removed(work, step).await),
            Action::Run(step) => looked(self.look_run(work, step).await),
            Action::UpgradeDatabase(step) => looked(self.look_upgraded(work, step).await),
            Action::ProveNoWriters(step)
            | Action::Backup(step)
            | Action::ProveBackup(step)
            | Action::ShutDoor(step)
            | Action::MintCredential(step)
            | Action::AdmitHolder(step)
            | Action::CloseGrant(step)
            | Action::OpenDoor(step)
            | Action::RestoreDatabase(step) => match self.engines.during(work, &step.database) {
                Ok(adapter) => self.precheck_with_catalog(work, adapter.precheck(work).await).await,
                Err(failure) => Precheck::Unknown(failure.to_string()),
            },
        };
        if let Precheck::AlreadyDone(mut done) = seen {
            self.add_observations(work, &mut done).await;
            return Precheck::AlreadyDone(done);
        }
        if !matches!(seen, Precheck::Ready { .. }) {
            return seen;
        }
        if let Some(blocked) = self.look_held(work).await {
            return blocked;
        }
        precondition::require(work).await.map_or_else(Precheck::Refused, |()| seen)
    }

    async fn perform(&self, work: &Work, started: &(dyn Fn(Unit) + Send + Sync)) -> Result<(), Failure> {
        self.mark_effect(work).await?;
        self.note_replaced(work).await?;
        let attempt = self.attempt(work);
        match &work.action {
            _ if let Some(task) = install::task(work) => {
                self.install(work, task, started).await?;
                self.end_old_processes(work).await
            }
            Action::Run(step) if work.action.reboots() => self.reboot(work, &step.command).await,
            Action::StageRelease(step) => attempt.noting(release::stage(work, step)).await,
            Action::SwitchRelease(step) => {
                attempt.noting(self.switch_link(work, step)).await?;
                self.end_old_processes(work).await
            }
            Action::Drain(server) => attempt.noting(balancer::drain(work, server)).await,
            Action::Admit(server) => attempt.noting(balancer::admit(work, server)).await,
            Action::MaintenanceOn(server) if let Some(spec) = hold::spec(work, server) => {
                attempt.noting(self.hold_on(work, spec)).await
            }
            Action::MaintenanceOff(server) if let Some(spec) = hold::spec(work, server) => {
                attempt.noting(self.hold_off(work, server, spec)).await
            }
            Action::MaintenanceOn(server) => attempt.noting(answer::on(work, server)).await,
            Action::MaintenanceOff(server) => attempt.noting(answer::off(work, server)).await,
            Action::ChangeSetting(step) => self.write_setting(work, step, &step.value, started).await,
            Action::RestoreSetting(step) => {
                self.write_setting(work, step, setting::before(work, step), started).await
            }
            Action::KeepSetting(_) => Ok(()),
            Action::StopService(action) => attempt.noting(self.stop_service(work, action, started)).await,
            Action::StartService(action) => {
                self.settle_migration_files(work).await?;
                attempt.noting(self.start_service(work, action, started)).await
            }
            Action::Prove(step) => self.begin_proof(work, &step.probes),
            // All of it is the look afterwards.
            Action::JudgeSchema(_) => Ok(()),
            Action::CopyFiles(step) => attempt.noting(copy::copy(step)).await,
            Action::CleanUp(step) => attempt.noting(self.remove(work, step)).await,
            Action::Run(step) => self.run_command(work, step, started).await,
            Action::UpgradeDatabase(step) => self.upgrade(work, step, started).await,
            Action::ProveNoWriters(step)
            | Action::Backup(step)
            | Action::ProveBackup(step)
            | Action::ShutDoor(step)
            | Action::MintCredential(step)
            | Action::AdmitHolder(step)
            | Action::CloseGrant(step)
            | Action::OpenDoor(step)
            | Action::RestoreDatabase(step) => {
                pooler::reset(work).await?;
                self.engines.during(work, &step.database)?.perform(work).await
            }
        }
    }

    async fn adopt(&self, work: &Work, unit: &Unit) -> Result<(), Failure> {
        if let Some(task) = install::task(work) {
            self.resume(work, task).await?;
            return self.end_old_processes(work).await;
        }
        let ended = self.units.wait(unit);
        if let Action::UpgradeDatabase(step) = &work.action {
            return self.attempt(work).noting(self.watched(work, step, ended)).await;
        }
        let result = ended.await?;
        self.attempt(work)
            .noting(async {
                match &work.action {
                    Action::StartService(action) | Action::StopService(action) => {
                        self.judge_service(work, action, &result).await
                    }
                    Action::ChangeSetting(step) | Action::RestoreSetting(step) => {
                        self.ended(work, &step.write, &result)
                    }
                    Action::Run(step) => self.ended(work, &step.command, &result),
                    _ => Err(HostCode::SpoolDamaged.failure(format!(
                        "{} never runs in a unit, but one was recorded",
                        work.action.kind()
                    ))),
                }
            })
            .await
    }

    async fn obstacle(&self, work: &Work) -> Option<Blocked> {
        if let Action::ChangeSetting(setting) | Action::RestoreSetting(setting) = &work.action {
            return self.setting_wait(work, setting).await;
        }
        let Action::UpgradeDatabase(step) = &work.action else { return None };
        let seen = self.engines.during(work, &step.database).ok()?.lock_wait(work).await;
        seen.inspect_err(
            |refusal| tracing::debug!(%refusal, "whether the migration waits for a lock is unknown"),
        )
        .ok()?
    }

    async fn replication(&self, work: &Work) -> Option<lockkeeper_core::observe::Replication> {
        let adapter = self.engines.during(work, &work.action.on_database()?.database).ok()?;
        let seen = adapter.replication(Some(&work.cluster)).await;
        seen.inspect_err(|refusal| tracing::debug!(%refusal, "the database's primary is unknown")).ok()?
    }

    async fn kill(&self, work: &Work, unit: &Unit) -> Result<(), Failure> {
        self.units.kill(unit).await?;
        self.end_failed_stay(work).await?;
        self.forget_credential(work);
        Ok(())
    }

    async fn postcheck(&self, work: &Work) -> Postcheck {
        let mut seen = match &work.action {
            Action::StageRelease(step @ StageRelease { release: Some(release), .. }) => {
                proven(self.prove_fetched(work, step, release).await)
            }
            Action::SwitchRelease(SwitchRelease { release: Some(release), .. }) => {
                proven(self.without_old_processes(work, self.prove_installed(work, release)).await)
            }
            Action::Run(_) if work.action.reboots() => {
                Postcheck::NotYet("the host has not rebooted yet".to_owned())
            }
            Action::StageRelease(step) => proven(self.prove_staged(work, step).await),
            Action::SwitchRelease(step) => {
                proven(self.without_old_processes(work, async { self.prove_switched(work, step) }).await)
            }
            Action::Drain(server) => proven(self.prove_drained(work, server).await),
            Action::Admit(server) => proven(self.prove_admitted(work, server).await),
            Action::MaintenanceOn(server) if let Some(spec) = hold::spec(work, server) => {
                proven(self.prove_hold_on(work, spec).await)
            }
            Action::MaintenanceOff(server) if let Some(spec) = hold::spec(work, server) => {
                proven(self.prove_hold_off(work, spec).await)
            }
            Action::MaintenanceOn(server) => proven(self.prove_answer(work, server, true).await),
            Action::MaintenanceOff(server) => proven(self.prove_answer(work, server, false).await),
            Action::ChangeSetting(step) => proven(self.prove_setting(work, step, &step.value).await),
            Action::RestoreSetting(step) => {
                proven(self.prove_setting(work, step, setting::before(work, step)).await)
            }
            Action::KeepSetting(step) => Postcheck::Proven(self.kept(work, step).await),
            Action::StopService(action) => proven(self.prove_stopped(work, action).await),
            Action::StartService(action) => proven(self.prove_started(work, action).await),
            Action::Prove(step) => self.prove(work, step).await,
            Action::JudgeSchema(step) => self.judge_schema(work, step).await,
            Action::CopyFiles(step) => proven(self.prove_copied(work, step).await),
            Action::CleanUp(step) => proven(self.prove_removed(work, step).await),
            Action::Run(step) => proven(self.prove_run(work, step).await),
            Action::UpgradeDatabase(step) => {
                let verified = proven(self.prove_upgraded(work, step).await);
                if matches!(verified, Postcheck::Refuted(_)) {
                    self.give_up_stay(work).await;
                }
                verified
            }
            Action::ProveNoWriters(step)
            | Action::Backup(step)
            | Action::ProveBackup(step)
            | Action::ShutDoor(step)
            | Action::MintCredential(step)
            | Action::AdmitHolder(step)
            | Action::CloseGrant(step)
            | Action::OpenDoor(step)
            | Action::RestoreDatabase(step) => match self.engines.during(work, &step.database) {
                Ok(adapter) => self.postcheck_with_catalog(work, adapter.postcheck(work).await).await,
                Err(failure) => Postcheck::Refuted(failure),
            },
        };
        if let Postcheck::Proven(done) = &mut seen {
            self.add_observations(work, done).await;
        }
        seen
    }

    async fn remove_saved_files(&self, needed_from: lockkeeper_core::ids::RolloutId) -> Result<(), Failure> {
        let data_dir = self.settings.data_dir.clone();
        site_files::on_files(move || crate::release::MigrationFiles::remove_before(&data_dir, needed_from))
            .await
    }

    async fn facts(&self, query: &FactsQuery) -> HostFacts {
        self.look_at_host(query).await
    }
}
