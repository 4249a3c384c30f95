//! `SystemHost`: the shipped implementation of the agent's `Host` port.
//!
//! Takes each action to the module that knows it. Knows nothing about order: whether a step may be done now was decided
//! elsewhere, and this host only looks, acts and tells what it saw.

mod timed;

pub use timed::Timed;

use crate::{
    HostCode,
    balancer::steps::{self as balancer, answer, hold},
    facts::{Inspector, precondition},
    files::on_files,
    migration::pooler,
    release::steps::{directories, install},
    service::pages,
    steps::{HostSettings, Steps, attempt, copy, looked, proven, setting},
};
use async_trait::async_trait;
use lockkeeper_agent::host::{
    Blocked, Done, FactsQuery, Failure, Host, HostFacts, Postcheck, Precheck, Unit, Work,
};
use lockkeeper_core::{
    ids::ClusterId,
    plan::{Action, trial::TrialHistory},
    rollout::backup_jobs::BackupJob,
    step::action::{StageRelease, SwitchRelease},
};
use std::{path::Path, sync::Arc};

/// The host this agent runs on, and what it can reach.
pub struct SystemHost {
    pub(crate) steps: Arc<Steps>,
    inspector: Inspector,
}

impl SystemHost {
    /// Removes the rests of very old attempts from the spool, and touches nothing else until it is asked.
    pub fn new(settings: HostSettings) -> Self {
        attempt::prune(&settings.data_dir.join("spool"));
        Self::with_trials_in(&settings.data_dir.clone(), settings)
    }

    pub(crate) fn with_trials_in(trials: &Path, settings: HostSettings) -> Self {
        let steps = Arc::new(Steps::new(settings));
        Self { inspector: Inspector::new(steps.clone(), trials), steps }
    }

    /// The trials that have ended on this host, as they end.
    pub fn ended_trials(&self) -> tokio::sync::watch::Receiver<TrialHistory> {
        self.inspector.tries.ended()
    }

    /// What its steps ask other agents. Call it once.
    pub fn questions(&self) -> tokio::sync::mpsc::Receiver<crate::steps::Question> {
        self.steps.peers.questions()
    }

    /// What later decisions need to know of this host.
    async fn add_observations(&self, work: &Work, done: &mut Done) {
        Box::pin(self.steps.note_migration_files(work, done)).await;
        if matches!(work.action, Action::WaitForJobs(_) | Action::StopService(_)) {
            self.steps.report_jobs(work, done);
        }
        match &work.action {
            Action::StageRelease(_) => Box::pin(pages::note(work, &self.steps.settings.member, done)).await,
            Action::StopService(action) if self.steps.boots_unguarded(work, &action.service).await => {
                done.outputs
                    .insert(lockkeeper_core::rollout::absent::unguarded_key(&action.member), String::new());
            }
            _ => {}
        }
    }
}

#[async_trait]
impl Host for SystemHost {
    async fn precheck(&self, work: &Work) -> Precheck {
        let host = &self.steps;
        if let Some(refused) = host.look_for_twin(work).await {
            return refused;
        }
        if let Some(refused) = copy::not_whole(work).await {
            return refused;
        }
        let seen = match &work.action {
            Action::StageRelease(StageRelease { release: Some(_), .. })
            | Action::SwitchRelease(SwitchRelease { release: Some(_), .. }) => {
                looked(host.look_installed(work))
            }
            Action::Run(_) if work.action.reboots() => looked(host.look_rebooted(work).await),
            Action::StageRelease(step) => looked(directories::look_staged(work, step).await),
            Action::SwitchRelease(step) if host.has_files_to_put_back(work) => {
                match looked(directories::look_switched(work, step)) {
                    Precheck::AlreadyDone(_) | Precheck::Ready { .. } => {
                        Precheck::Ready { captured: String::new() }
                    }
                    refused => refused,
                }
            }
            Action::SwitchRelease(step) => looked(
                host.blocked_by_old_processes(work, looked(directories::look_switched(work, step))).await,
            ),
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
            Action::ChangeSetting(step) => looked(host.look_changed(work, step).await),
            Action::RestoreSetting(step) => looked(host.look_restored(work, step).await),
            Action::KeepSetting(_) | Action::WaitForJobs(_) => Precheck::Ready { captured: String::new() },
            Action::StopService(action) => looked(host.look_stopped(work, action).await),
            Action::StartService(action) => looked(host.look_started(work, action).await),
            Action::Prove(step) => host.look_for_proof(work, step).await,
            Action::CheckSchema(_) => Precheck::Ready { captured: String::new() },
            Action::CopyFiles(step) => looked(copy::look(step).await),
            Action::CleanUp(step) => looked(host.look_removed(work, step).await),
            Action::Run(step) => looked(host.look_run(work, step).await),
            Action::UpgradeDatabase(step) => looked(host.look_upgraded(work, step).await),
            Action::ProveNoWriters(step)
            | Action::Backup(step)
            | Action::ProveBackup(step)
            | Action::LockOut(step)
            | Action::CreateLogin(step)
            | Action::AdmitMigration(step)
            | Action::CloseGrant(step)
            | Action::Unlock(step)
            | Action::RestoreDatabase(step) => match host.engines.during(work, &step.database) {
                Ok(adapter) => {
                    let seen = host.precheck_together(work, adapter.precheck(work).await).await;
                    host.precheck_with_catalog(work, seen).await
                }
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
        if let Some(blocked) = host.look_held(work).await {
            return blocked;
        }
        precondition::require(work).await.map_or_else(Precheck::Refused, |()| seen)
    }

    async fn perform(&self, work: &Work, started: &(dyn Fn(Unit) + Send + Sync)) -> Result<(), Failure> {
        let host = &self.steps;
        host.mark_effect(work).await?;
        host.note_replaced(work).await?;
        let attempt = host.attempt(work);
        match &work.action {
            _ if let Some(task) = install::task(work) => {
                host.install(work, task, started).await?;
                host.end_old_processes(work).await
            }
            Action::Run(step) if work.action.reboots() => host.reboot(work, &step.command).await,
            Action::StageRelease(step) => attempt.noting(directories::stage(work, step)).await,
            Action::SwitchRelease(step) => {
                attempt.noting(host.switch_link(work, step)).await?;
                host.end_old_processes(work).await
            }
            Action::Drain(server) => {
                Box::pin(host.survey_front(work, server)).await;
                attempt.noting(host.drain(work, server)).await
            }
            Action::Admit(server) => {
                attempt.noting(balancer::admit(work, server, &host.settings.data_dir)).await
            }
            Action::MaintenanceOn(server) if let Some(spec) = hold::spec(work, server) => {
                attempt.noting(host.hold_on(work, server, spec)).await
            }
            Action::MaintenanceOff(server) if let Some(spec) = hold::spec(work, server) => {
                attempt.noting(host.hold_off(work, server, spec)).await
            }
            Action::MaintenanceOn(server) => attempt.noting(answer::on(work, server)).await,
            Action::MaintenanceOff(server) => attempt.noting(answer::off(work, server)).await,
            Action::ChangeSetting(step) => host.write_setting(work, step, &step.value, started).await,
            Action::RestoreSetting(step) => {
                host.write_setting(work, step, setting::before(work, step), started).await
            }
            Action::KeepSetting(_) => Ok(()),
            Action::WaitForJobs(action) => attempt.noting(Box::pin(host.wait_for_jobs(work, action))).await,
            Action::StopService(action) => attempt.noting(host.stop_service(work, action, started)).await,
            Action::StartService(action) => {
                host.settle_migration_files(work).await?;
                let notes = Box::pin(host.receive_migration_files(work)).await?;
                attempt.noting(async { Ok(notes + &host.start_service(work, action, started).await?) }).await
            }
            Action::Prove(step) => host.begin_proof(work, &step.probes),
            // All of it is the look afterwards.
            Action::CheckSchema(_) => Ok(()),
            Action::CopyFiles(step) => attempt.noting(copy::copy(step)).await,
            Action::CleanUp(step) => attempt.noting(host.remove(work, step)).await,
            Action::Run(step) => host.run_command(work, step, started).await,
            Action::UpgradeDatabase(step) => host.upgrade(work, step, started).await,
            Action::ProveNoWriters(step)
            | Action::Backup(step)
            | Action::ProveBackup(step)
            | Action::LockOut(step)
            | Action::CreateLogin(step)
            | Action::AdmitMigration(step)
            | Action::CloseGrant(step)
            | Action::Unlock(step)
            | Action::RestoreDatabase(step) => {
                pooler::reset(work).await?;
                host.perform_together(work, &step.database).await
            }
        }
    }

    async fn adopt(&self, work: &Work, unit: &Unit) -> Result<(), Failure> {
        let host = &self.steps;
        if let Some(task) = install::task(work) {
            host.resume(work, task).await?;
            return host.end_old_processes(work).await;
        }
        let ended = host.units.wait(unit);
        if let Action::UpgradeDatabase(step) = &work.action {
            return host.attempt(work).noting(host.watched(work, step, ended)).await;
        }
        let result = ended.await?;
        host.attempt(work)
            .noting(async {
                match &work.action {
                    Action::StartService(action) | Action::StopService(action) => {
                        host.check_service_result(work, action, &result).await
                    }
                    Action::ChangeSetting(step) | Action::RestoreSetting(step) => {
                        host.ended(work, &step.write, &result)
                    }
                    Action::Run(step) => host.ended(work, &step.command, &result),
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
            return self.steps.setting_wait(work, setting).await;
        }
        let Action::UpgradeDatabase(step) = &work.action else { return None };
        let seen = self.steps.engines.during(work, &step.database).ok()?.lock_wait(work).await;
        seen.inspect_err(
            |refusal| tracing::debug!(%refusal, "whether the migration waits for a lock is unknown"),
        )
        .ok()?
    }

    async fn replication(&self, work: &Work) -> Option<lockkeeper_core::observe::Replication> {
        let adapter = self.steps.engines.during(work, &work.action.on_database()?.database).ok()?;
        let seen = adapter.replication(Some(&work.cluster)).await;
        seen.inspect_err(|refusal| tracing::debug!(%refusal, "the database's primary is unknown")).ok()?
    }

    async fn kill(&self, work: &Work, unit: &Unit) -> Result<(), Failure> {
        self.steps.units.kill(unit).await?;
        self.steps.end_failed_stay(work).await?;
        self.steps.forget_credential(work);
        Ok(())
    }

    async fn postcheck(&self, work: &Work) -> Postcheck {
        let host = &self.steps;
        let mut seen = match &work.action {
            Action::StageRelease(step @ StageRelease { release: Some(release), .. }) => {
                proven(host.prove_fetched(work, step, release).await)
            }
            Action::SwitchRelease(SwitchRelease { release: Some(release), .. }) => {
                proven(host.without_old_processes(work, host.prove_installed(work, release)).await)
            }
            Action::Run(_) if work.action.reboots() => {
                Postcheck::NotYet("the host has not rebooted yet".to_owned())
            }
            Action::StageRelease(step) => proven(host.prove_staged(work, step).await),
            Action::SwitchRelease(step) => {
                proven(host.without_old_processes(work, async { host.prove_switched(work, step) }).await)
            }
            Action::Drain(server) => proven(host.prove_drained(work, server).await),
            Action::Admit(server) => proven(host.prove_admitted(work, server).await),
            Action::MaintenanceOn(server) if let Some(spec) = hold::spec(work, server) => {
                proven(host.prove_hold_on(work, spec).await)
            }
            Action::MaintenanceOff(server) if let Some(spec) = hold::spec(work, server) => {
                proven(host.prove_hold_off(work, spec).await)
            }
            Action::MaintenanceOn(server) => proven(host.prove_answer(work, server, true).await),
            Action::MaintenanceOff(server) => proven(host.prove_answer(work, server, false).await),
            Action::ChangeSetting(step) => proven(host.prove_setting(work, step, &step.value).await),
            Action::RestoreSetting(step) => {
                proven(host.prove_setting(work, step, setting::before(work, step)).await)
            }
            Action::KeepSetting(step) => Postcheck::Proven(host.kept(work, step).await),
            Action::WaitForJobs(_) => proven(host.jobs_awaited(work)),
            Action::StopService(action) => proven(host.prove_stopped(work, action).await),
            Action::StartService(action) => proven(host.prove_started(work, action).await),
            Action::Prove(step) => host.prove(work, step).await,
            Action::CheckSchema(step) => host.check_schema(work, step).await,
            Action::CopyFiles(step) => proven(host.prove_copied(work, step).await),
            Action::CleanUp(step) => proven(host.prove_removed(work, step).await),
            Action::Run(step) => proven(host.prove_run(work, step).await),
            Action::UpgradeDatabase(step) => {
                let verified = proven(host.prove_upgraded(work, step).await);
                if matches!(verified, Postcheck::Refuted(_)) {
                    host.give_up_stay(work).await;
                }
                verified
            }
            Action::ProveNoWriters(step)
            | Action::Backup(step)
            | Action::ProveBackup(step)
            | Action::LockOut(step)
            | Action::CreateLogin(step)
            | Action::AdmitMigration(step)
            | Action::CloseGrant(step)
            | Action::Unlock(step)
            | Action::RestoreDatabase(step) => match host.engines.during(work, &step.database) {
                Ok(adapter) => {
                    let seen = host.postcheck_together(work, adapter.postcheck(work).await).await;
                    host.postcheck_with_catalog(work, seen).await
                }
                Err(failure) => Postcheck::Refuted(failure),
            },
        };
        if let Postcheck::Proven(done) = &mut seen {
            self.add_observations(work, done).await;
        }
        seen
    }

    async fn remove_saved_files(&self, needed_from: lockkeeper_core::ids::RolloutId) -> Result<(), Failure> {
        let data_dir = self.steps.settings.data_dir.clone();
        on_files(move || crate::release::MigrationFiles::remove_before(&data_dir, needed_from)).await
    }

    async fn run_backup_job(&self, group: &ClusterId, job: &BackupJob) -> Result<(), Failure> {
        let adapter = self.steps.engines.by_day().open(&job.database, &job.spec)?;
        Ok(adapter.run_backup_task(group, &job.task).await?)
    }

    async fn facts(&self, query: &FactsQuery) -> HostFacts {
        self.inspector.look_at_host(query).await
    }
}
