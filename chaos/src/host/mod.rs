//! The fake host: the agent's `Host` over the shared world. It stands for the adapters and keeps their promises:
//! checks change nothing, every action may be repeated, an unlock compares the token with the fencing table.
//!
//! Effects take virtual time and land somewhere in the middle of it, so a pause or a crash finds them before, in and
//! after. Knows nothing of rollouts.

mod balancer;
mod carry;
mod database;
mod member;
mod replication;
mod restore;
mod setting;
mod stay;
mod twin;
mod upgrade;

use crate::{
    plant::{self, Planted},
    plot::Side,
    sim::{Power, SimClock},
    world::{Admin, EffectId, Fact, Misfortune, Shared, Thing, World},
};
use async_trait::async_trait;
use balancer::answer_before;
use lockkeeper_agent::host::{
    Blocked, DatabaseFacts, Done, FactsQuery, Failure, Host, HostFacts, Postcheck, Precheck, Unit, Work,
};
use lockkeeper_core::observe::{Health, HealthState, Replication};
use lockkeeper_core::{
    ids::MemberName,
    plan::{Action, Target},
    step::properties::Fencing,
    time::Millis,
};
use lockkeeper_proto::port::{Clock as _, Observer};
use rand::RngExt as _;
use std::sync::MutexGuard;

/// How long a host tries to reach a shared thing before it gives up.
const REACH_TIMEOUT: Millis = Millis(1_000);

#[derive(Clone)]
pub struct FakeHost {
    me: MemberName,
    world: Shared,
    clock: SimClock,
    power: Power,
}

/// The result of an action, before it is verified.
type Acted = Result<(), Failure>;

fn failure(code: &str, text: impl Into<String>) -> Failure {
    Failure::new(code, &text.into())
}

fn unreachable() -> Failure {
    failure("SIM01", "it cannot be reached from this host")
}

fn proven(evidence: impl Into<String>) -> Done {
    Done { evidence: evidence.into(), ..Done::default() }
}

/// Evidence that a captured value is back, if this step reverts a change.
fn given_back(work: &Work, value: impl Into<String>) -> Done {
    let value = value.into();
    let read_back = work.captured.is_some().then(|| value.clone());
    Done { evidence: value, read_back, ..Done::default() }
}

impl FakeHost {
    pub fn new(me: MemberName, world: Shared, clock: SimClock, power: Power) -> Self {
        Self { me, world, clock, power }
    }

    /// The world now. The caller holds it for one read or one change.
    fn world(&self) -> MutexGuard<'_, World> {
        self.world.lock()
    }

    /// Never returns on a machine that has lost its power: what is dead does nothing more.
    async fn live(&self) {
        if self.power.is_off() {
            std::future::pending::<()>().await;
        }
    }

    async fn wait(&self, ms: u64) {
        self.live().await;
        self.clock.sleep(Millis(ms)).await;
        self.live().await;
    }

    fn chance(&self, range: std::ops::Range<u64>) -> u64 {
        let mut world = self.world();
        let slowness = u64::from(world.luck.slowness);
        world.random.random_range(range).saturating_mul(slowness)
    }

    fn effect(&self, work: &Work) -> EffectId {
        let target = target(work, &self.me);
        EffectId {
            rollout: work.rollout,
            step: work.step,
            attempt: work.attempt,
            token: work.token,
            kind: work.action.kind(),
            target,
        }
    }

    async fn reach(&self, thing: Thing) -> Result<(), Failure> {
        let begun = self.clock.boot();
        while self.world().cut.contains(&(self.me.clone(), thing)) {
            self.wait(100).await;
            if self.clock.boot().since(begun) > REACH_TIMEOUT {
                return Err(unreachable());
            }
        }
        Ok(())
    }

    async fn look(&self, work: &Work) -> Result<Precheck, Failure> {
        self.wait(1).await;
        match &work.action {
            Action::StageRelease(step) => Ok(self.look_staged(step)),
            Action::SwitchRelease(step) => Ok(self.look_switched(step)),
            Action::StopService(step) => Ok(self.look_stopped(step, work)),
            Action::StartService(step) => Ok(self.look_started(step, work)),
            Action::Prove(step) => Ok(self.look_done_by_hand(step)),
            Action::CheckSchema(_) | Action::Run(_) | Action::CopyFiles(_) | Action::CleanUp(_) => {
                Ok(Precheck::Ready { captured: String::new() })
            }
            Action::Drain(step) => self.look_drained(step, work).await,
            Action::Admit(step) => self.look_admitted(step, work).await,
            Action::MaintenanceOn(_) | Action::MaintenanceOff(_) => self.look_answer().await,
            Action::ChangeSetting(step) => self.look_setting(step, &step.value, work).await,
            Action::RestoreSetting(step) => self.look_setting(step, setting::before(step, work), work).await,
            Action::KeepSetting(_) | Action::WaitForJobs(_) => {
                Ok(Precheck::Ready { captured: String::new() })
            }
            Action::ProveNoWriters(_) => self.look_no_writers().await,
            Action::Backup(_)
            | Action::ProveBackup(_)
            | Action::CreateLogin(_)
            | Action::AdmitMigration(_)
            | Action::CloseGrant(_) => Ok(Precheck::Ready { captured: String::new() }),
            Action::LockOut(_) => self.check_lockout().await,
            Action::Unlock(step) => self.look_open(step, work).await,
            Action::RestoreDatabase(step) => self.look_restored(step, work).await,
            Action::UpgradeDatabase(step) => self.look_upgraded(step, work).await,
        }
    }

    async fn act(&self, work: &Work, started: &(dyn Fn(Unit) + Send + Sync)) -> Acted {
        let by = self.effect(work);
        match &work.action {
            Action::StageRelease(step) => self.stage(step, &by).await,
            Action::SwitchRelease(step) => self.switch(step, &by).await,
            Action::StopService(step) => self.stop(step, &by).await,
            Action::StartService(step) => self.start(step, &by).await,
            Action::Prove(step) => self.probe(step, &by).await,
            Action::Run(_) | Action::CheckSchema(_) | Action::CopyFiles(_) | Action::CleanUp(_) => Ok(()),
            Action::Drain(step) => self.drain(step, &by).await,
            Action::Admit(step) => self.admit(step, work, &by).await,
            Action::MaintenanceOn(_) => self.answer(Admin::Ready, &by).await,
            Action::MaintenanceOff(_) => self.answer(answer_before(work), &by).await,
            Action::ChangeSetting(step) => self.set(step, &step.value, &by).await,
            Action::RestoreSetting(step) => self.set(step, setting::before(step, work), &by).await,
            Action::KeepSetting(_) | Action::WaitForJobs(_) => Ok(()),
            Action::ProveNoWriters(_) => self.prove_no_writers(&by).await,
            Action::Backup(step) => self.back_up(step, &by).await,
            Action::ProveBackup(step) => self.prove_backup(step, &by).await,
            Action::LockOut(_) => self.lock_out(&by).await,
            Action::CreateLogin(_) => self.create_login(&by).await,
            Action::AdmitMigration(step) => self.admit_migration(step, work, &by).await,
            Action::CloseGrant(step) if stay::is_kept(step, work) => self.drop_kept_login(&by).await,
            Action::CloseGrant(step) => self.close_grant(stay::runs_on(step, work), &by).await,
            Action::Unlock(step) => self.unlock(step, work, &by).await,
            Action::RestoreDatabase(step) => self.restore(step, work, &by).await,
            Action::UpgradeDatabase(step) => self.upgrade(step, &by, started).await,
        }
    }

    async fn prove(&self, work: &Work) -> Result<Postcheck, Failure> {
        self.wait(1).await;
        match &work.action {
            Action::StageRelease(step) => Ok(self.prove_staged(step)),
            Action::SwitchRelease(step) => Ok(self.prove_switched(step)),
            Action::StopService(step) => Ok(self.prove_stopped(step, work)),
            Action::StartService(step) => Ok(self.prove_started(step, work)),
            Action::Prove(step) => Ok(self.prove_probed(step)),
            Action::Run(_) | Action::CopyFiles(_) | Action::CleanUp(_) => {
                Ok(Postcheck::Proven(proven("ran")))
            }
            Action::CheckSchema(step) => self.schema_checked(step).await,
            Action::Drain(step) => self.prove_drained(step).await,
            Action::Admit(step) => self.prove_admitted(step, work).await,
            Action::MaintenanceOn(_) => self.prove_answer(Admin::Ready, work).await,
            Action::MaintenanceOff(_) => self.prove_answer(answer_before(work), work).await,
            Action::ChangeSetting(step) => self.prove_set(step, &step.value, work).await,
            Action::RestoreSetting(step) => self.prove_set(step, setting::before(step, work), work).await,
            Action::WaitForJobs(_) => Ok(Postcheck::Proven(proven("no job is running"))),
            Action::KeepSetting(_) => Ok(Postcheck::Proven(proven("stays"))),
            Action::ProveNoWriters(step) => self.no_writers_proven(step, work).await,
            Action::Backup(step) => Ok(self.backup_taken(step)),
            Action::ProveBackup(step) => Ok(self.backup_proven(step)),
            Action::LockOut(step) => self.verify_lockout(step, work).await,
            Action::CreateLogin(step) => Ok(self.verify_login_created(step, work)),
            Action::AdmitMigration(_) => self.verify_admitted_migration(work).await,
            Action::CloseGrant(step) if stay::is_kept(step, work) => self.prove_login_dropped().await,
            Action::CloseGrant(step) => self.prove_closed(step, work).await,
            Action::Unlock(step) => self.prove_open(step, work).await,
            Action::RestoreDatabase(step) => self.prove_restored(step, work).await,
            Action::UpgradeDatabase(step) => self.prove_upgraded(step, work).await,
        }
    }

    fn count_effect(&self, by: &EffectId) -> u64 {
        let mut world = self.world();
        world.note(Some(&self.me), Some(by), Fact::Begun);
        world.effects += 1;
        world.effects
    }

    /// Never returns at the place where this run's process is to be killed.
    async fn strike(&self, number: u64, side: Side) {
        let here = {
            let mut world = self.world();
            let here = world.strike == Some((number, side));
            if here {
                world.strike = None;
                world.struck = Some(self.me.clone());
            }
            here
        };
        if here {
            std::future::pending::<()>().await;
        }
    }

    async fn act_with_luck(&self, work: &Work, started: &(dyn Fn(Unit) + Send + Sync)) -> Acted {
        let by = self.effect(work);
        match self.misfortune(work, &by) {
            None => self.act(work, started).await,
            Some(Misfortune::FailsUndone) => Err(failure("SIM02", "it failed")),
            Some(Misfortune::FailsDone) => {
                self.act(work, started).await?;
                Err(failure("SIM03", "it failed, it says"))
            }
            Some(Misfortune::SaysDone) => Ok(()),
        }
    }

    /// What goes wrong with the next effect, if anything does. The upgrade tool has misfortunes of its own.
    fn misfortune(&self, work: &Work, by: &EffectId) -> Option<Misfortune> {
        if matches!(work.action, Action::UpgradeDatabase(_)) {
            return None;
        }
        let mut world = self.world();
        let luck = world.luck;
        let drawn = luck.draw(&mut world.random)?;
        world.note(Some(&self.me), Some(by), Fact::Misfortune { what: drawn.word().to_owned() });
        Some(drawn)
    }
}

/// What an action acts on, as the world sees it.
fn target(work: &Work, me: &MemberName) -> Target {
    match &work.action {
        Action::Drain(step) | Action::Admit(step) => {
            Target::Balancer(step.balancer.clone(), step.member.clone())
        }
        Action::MaintenanceOn(step) | Action::MaintenanceOff(step) => {
            Target::Maintenance(step.balancer.clone())
        }
        Action::ProveNoWriters(step)
        | Action::Backup(step)
        | Action::ProveBackup(step)
        | Action::LockOut(step)
        | Action::CreateLogin(step)
        | Action::AdmitMigration(step)
        | Action::CloseGrant(step)
        | Action::Unlock(step)
        | Action::RestoreDatabase(step) => Target::Database(step.database.clone()),
        Action::UpgradeDatabase(step) => Target::Database(step.database.clone()),
        Action::CheckSchema(step) => Target::Database(step.database.clone()),
        Action::CopyFiles(step) => Target::Database(step.database.clone()),
        // A command does not say for whom it is run. One that would go on serving is the try of a release, once for all.
        Action::Run(run) if run.until.is_some() => setting::database(me),
        Action::StageRelease(_)
        | Action::SwitchRelease(_)
        | Action::StopService(_)
        | Action::StartService(_)
        | Action::Prove(_)
        | Action::CleanUp(_)
        | Action::WaitForJobs(_)
        | Action::Run(_) => Target::Member(me.clone()),
        Action::ChangeSetting(step) | Action::RestoreSetting(step) | Action::KeepSetting(step) => {
            setting::target(step, me)
        }
    }
}

#[async_trait]
impl Host for FakeHost {
    async fn precheck(&self, work: &Work) -> Precheck {
        if let Err(twin) = self.no_twin(work, false) {
            return Precheck::Refused(twin);
        }
        // The real host waits until it can read the fencing table. With more agents the step fails here, which is the harder case.
        if work.action.kind().properties().fencing == Fencing::Required
            && self.world().sites.len() == 1
            && let Err(Failure { code, text, .. }) = self.reach(Thing::Database).await
        {
            return Precheck::Blocked(Blocked { code, text, remedy: "bring the server back".into() });
        }
        match self.look(work).await {
            Ok(seen) => self.precheck_on_timeline(work, seen),
            Err(failure) => Precheck::Unknown(failure.to_string()),
        }
    }

    async fn perform(&self, work: &Work, started: &(dyn Fn(Unit) + Send + Sync)) -> Result<(), Failure> {
        self.live().await;
        self.no_twin(work, true)?;
        let number = self.count_effect(&self.effect(work));
        self.strike(number, Side::Before).await;
        let acted = self.perform_on_timeline(work, self.act_with_luck(work, started)).await;
        if let (Action::Admit(admit), Ok(())) = (&work.action, &acted) {
            self.world().first_user(&admit.member);
        }
        self.strike(number, Side::After).await;
        acted
    }

    async fn adopt(&self, _work: &Work, unit: &Unit) -> Result<(), Failure> {
        self.live().await;
        if plant::is(Planted::AdoptStartsAgain) {
            self.world().start_again(&unit.name);
        }
        self.unit_ended(&unit.name).await
    }

    async fn replication(&self, _work: &Work) -> Option<Replication> {
        self.reach(Thing::Database).await.ok()?;
        let seen = self.observe_replication()?;
        // The answer is already old when it arrives.
        self.wait(20).await;
        Some(seen)
    }

    async fn kill(&self, _work: &Work, unit: &Unit) -> Result<(), Failure> {
        self.wait(20).await;
        self.world().kill_unit(&unit.name);
        Ok(())
    }

    async fn postcheck(&self, work: &Work) -> Postcheck {
        match self.prove(work).await {
            Ok(seen) => self.postcheck_on_timeline(work, seen),
            Err(failure) => Postcheck::NotYet(failure.to_string()),
        }
    }

    async fn facts(&self, query: &FactsQuery) -> HostFacts {
        self.wait(1).await;
        let world = self.world();
        let site = world.sites.get(&self.me);
        let version = site.map(|s| s.link.clone()).filter(|v| !v.is_empty());
        let cut = world.cut.contains(&(self.me.clone(), Thing::Database));
        let database = if cut {
            Err("it cannot be reached from this host".to_owned())
        } else {
            Ok(DatabaseFacts { identity: "7438/main".into(), schema: world.database.schema.to_string() })
        };
        let servers = if world.cut.contains(&(self.me.clone(), Thing::Balancer)) {
            Err("it cannot be reached from this host".to_owned())
        } else {
            Ok(world
                .balancer
                .servers
                .iter()
                .map(|(m, server)| (m.clone(), server.admin.to_string()))
                .collect())
        };
        let health = query.health.as_ref().map(|_| {
            let state = match site {
                Some(site) if site.answers().is_some() => HealthState::Healthy,
                Some(_) | None => HealthState::Stopped,
            };
            Health {
                state,
                text: if state.is_failure() { "it does not answer".into() } else { String::new() },
                ..Health::default()
            }
        });
        HostFacts {
            health,
            version: version.map(Ok),
            balancers: query.balancers.keys().map(|name| (name.clone(), servers.clone())).collect(),
            databases: query.databases.keys().map(|name| (name.clone(), database.clone())).collect(),
            locked: query
                .lockouts
                .keys()
                .filter(|_| !cut)
                .map(|name| (name.clone(), !world.database.open))
                .collect(),
            rollback: query.rollback.as_ref().map(|query| self.preview(&world, query)),
            ..HostFacts::default()
        }
    }
}

#[async_trait]
impl Observer for FakeHost {
    async fn observe(&self, query: &FactsQuery) -> HostFacts {
        self.facts(query).await
    }
}
