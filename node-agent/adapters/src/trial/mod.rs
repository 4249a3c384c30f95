//! An upgrade that is tried beforehand: the live database is copied, and the vendor's tool upgrades the copy in a place where it reaches
//! nothing else. One trial at a time, in the background; whoever looks at this host is told how far it is.

mod changes;
mod live_writes;
mod local;
mod new_release;
mod release;
mod rollback;
mod run;
mod space;
mod start;
mod switch;
mod tables;
mod tls;
mod written;

pub use local::LocalTrial;

use crate::{
    HostCode, clock,
    exec::Job,
    files::blocking,
    sandbox::Apart,
    spawn::spool::{read_json, write_json},
    steps::engines::Engines,
};
use futures::future::BoxFuture;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    cluster::BackupMethod,
    ids::{DatabaseName, MemberName},
    plan::trial::{
        Trial, TrialAsk, TrialEnd, TrialHistory, TrialOrder, TrialPart, TrialReport, TrialVerdict, Trials,
    },
    time::{LogTime, Millis},
};
use lockkeeper_database::{
    Copied, Copier, DatabaseCode, Refusal, TrialCopy, shared::durable::make_private_dir,
};
use run::{Outcome, Run};
use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::sync::watch;

/// What is told of a trial whose copy a person gave up.
const GIVEN_UP: &str = "cancelled on request";

/// What is told of one that has restored a backup, and nothing more.
const BACKUP_ONLY: &str = "a copy-only backup was restored beside the database and checked by DBCC CHECKDB; \
    the vendor's upgrade tool was NOT run, so the migration is untested";

/// The trials of this host.
pub(crate) struct Tries {
    engines: Engines,
    member: MemberName,
    /// This very program, which knows `step-runner`.
    program: PathBuf,
    /// Holds everything about the one that is under way, and is gone with it.
    place: PathBuf,
    /// The last one of each database.
    notes: PathBuf,
    known: Mutex<Trials>,
    /// Those that have ended, for the log: the next one may begin before the group has heard of the last.
    ended: watch::Sender<TrialHistory>,
    /// Whether the one under way shall go on; none is under way without it.
    goes_on: Mutex<Option<watch::Sender<bool>>>,
    pub live_writes: live_writes::LiveWrites,
}

/// How a trial ended, for people.
type Came = (TrialVerdict, String);

impl Tries {
    /// Reads what is known, and removes what an agent that ended in the middle of one has left.
    pub(crate) fn new(engines: Engines, data: &Path, member: MemberName, program: PathBuf) -> Arc<Self> {
        let notes = data.join("trials.json");
        let known = read_json::<Trials>(&notes).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot load earlier trials");
            None
        });
        let known = known.unwrap_or_default();
        let place = data.join("run/trial");
        let tries = Arc::new(Self {
            engines,
            member,
            program,
            place,
            notes,
            ended: watch::Sender::new(TrialHistory::default().with([&known])),
            known: Mutex::new(known),
            goes_on: Mutex::default(),
            live_writes: live_writes::LiveWrites::default(),
        });
        let databases: Vec<DatabaseName> = tries.known().keys().cloned().collect();
        for database in &databases {
            tries.end(database, (TrialVerdict::Open, "its agent exited".to_owned()));
        }
        if let (Ok(Some(order)), Ok(runtime)) =
            (read_json::<TrialOrder>(&tries.order()), tokio::runtime::Handle::try_current())
        {
            // Until that is done no other one begins.
            let going = watch::Sender::new(false);
            *tries.goes_on() = Some(going);
            let left = tries.clone();
            runtime.spawn(async move {
                for database in order.databases() {
                    left.clean(&order, database).await;
                }
                left.over().await;
            });
        }
        tries
    }

    /// What the commands of the last trial have printed.
    pub(crate) fn output(&self) -> PathBuf {
        self.notes.with_file_name("trial-output")
    }

    fn order(&self) -> PathBuf {
        self.place.join("order.json")
    }

    // Both are whole after every statement.
    fn goes_on(&self) -> std::sync::MutexGuard<'_, Option<watch::Sender<bool>>> {
        self.goes_on.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn known(&self) -> std::sync::MutexGuard<'_, Trials> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn ended(&self) -> watch::Receiver<TrialHistory> {
        self.ended.subscribe()
    }

    /// The last trial of each database, after `ask` was heard.
    pub(crate) fn told(self: &Arc<Self>, ask: Option<&TrialAsk>) -> Option<Trials> {
        match ask {
            Some(TrialAsk::Begin(order)) => return Some(self.begin(order)),
            Some(TrialAsk::End) => {
                if let Some(going) = self.goes_on().as_ref() {
                    going.send_replace(false);
                }
            }
            None => {}
        }
        let known = self.known().clone();
        (ask.is_some() || !known.is_empty()).then_some(known)
    }

    /// Answers the trials as they are at the begin, so that the new ones are told from the last by having no end.
    fn begin(self: &Arc<Self>, order: &TrialOrder) -> Trials {
        let mut goes_on = self.goes_on();
        if goes_on.is_some() {
            return self.known().clone();
        }
        let (going, until) = watch::channel(true);
        *goes_on = Some(going);
        drop(goes_on);
        // The later trial decides, also if this host's clock was set back between the two.
        let after = self.ended.borrow().iter().map(|(_, trial)| trial.began.0.saturating_add(1)).max();
        let began = LogTime(clock::wall_ms().max(after.unwrap_or_default()));
        for database in order.databases() {
            let spec = order.targets.databases.get(database);
            let backup_only = spec.is_some_and(|spec| !spec.engine.capabilities().trial);
            let release = if backup_only { String::new() } else { order.setup.release.clone() };
            let trial = Trial {
                way: order.way.clone(),
                on: self.member.clone(),
                by: order.by.clone(),
                began,
                part: TrialPart::Backup,
                took: [].into(),
                bytes: 0,
                backup_method: spec.map(|spec| spec.backup_method.clone()).unwrap_or_default(),
                rate: order.rate,
                server: spec.and_then(|spec| Some(spec.trial_server.as_ref()?.instance.clone())),
                end: None,
                report: TrialReport { release, backup_only, ..TrialReport::default() },
            };
            self.known().insert(database.clone(), trial);
        }
        let _of_the_last_one = std::fs::remove_file(self.output());
        let begun = self.known().clone();
        self.store(&begun);
        let (tries, order) = (self.clone(), order.clone());
        tokio::spawn(async move {
            tokio::select! {
                () = tries.all(&order, until) => {}
                () = Box::pin(tries.live_writes.measure(&tries.engines, &order)) => {}
            }
            tries.over().await;
        });
        begun
    }

    fn store(&self, known: &Trials) {
        if let Err(error) = write_json(&self.notes, known) {
            tracing::warn!(%error, "cannot save the trial; it will be lost when this agent exits");
        }
    }

    async fn remove_place(&self) -> Result<(), Failure> {
        let place = self.place.clone();
        blocking(move || {
            lockkeeper_database::shared::durable::remove_dir_if_there(&place)
                .map_err(|error| HostCode::Files.failure(format!("removing {}: {error}", place.display())))
        })
        .await
    }

    /// Lets the next one begin.
    async fn over(&self) {
        if let Err(failure) = self.remove_place().await {
            tracing::warn!(%failure, "cannot remove the files of a trial");
        }
        *self.goes_on() = None;
    }

    async fn all(&self, order: &TrialOrder, mut goes_on: watch::Receiver<bool>) {
        let mut databases: Vec<&DatabaseName> = Vec::new();
        for upgrade in &order.upgrades {
            if !databases.contains(&&upgrade.database) {
                databases.push(&upgrade.database);
            }
        }
        for database in databases {
            // Of a database that another host copies nothing is ours.
            let ours = AtomicBool::new(true);
            let came = tokio::select! {
                came = self.one(order, database, &ours) => came,
                _ = goes_on.wait_for(|goes_on| !goes_on) => (TrialVerdict::Open, GIVEN_UP.to_owned()),
                active = self.loaded(order, database) => {
                    (TrialVerdict::Open, format!("cancelled because {active} sessions are active on the server"))
                }
            };
            for database in order.targets.migrated_by(database) {
                if ours.load(Ordering::Relaxed) {
                    self.clean(order, database).await;
                }
            }
            for database in order.targets.migrated_by(database) {
                self.end(database, came.clone());
            }
        }
    }

    fn end(&self, database: &DatabaseName, (verdict, told): Came) {
        let mut known = self.known();
        if let Some(trial) = known.get_mut(database).filter(|trial| trial.end.is_none()) {
            trial.end = Some(TrialEnd { at: LogTime(clock::wall_ms()), verdict, told });
            self.ended.send_modify(|ended| ended.add(database, trial));
            self.store(&known);
        }
    }

    /// Comes back when users need the server for themselves. Who cannot be asked is not loaded: the trial itself would notice.
    async fn loaded(&self, order: &TrialOrder, database: &DatabaseName) -> u32 {
        if let Some(most) = order.most_active
            && let Ok(adapter) = self.engines.of(&order.targets, database)
            && let Some(copier) = adapter.copier()
            && let Ok(active) = copier.loaded(most).await
        {
            return active;
        }
        std::future::pending().await
    }

    async fn clean(&self, order: &TrialOrder, database: &DatabaseName) {
        let cleaned = async {
            match self.engines.of(&order.targets, database)?.copier() {
                Some(copier) => copier.clean().await.map_err(Failure::from),
                None => Ok(()),
            }
        };
        if let Err(failure) = cleaned.await {
            tracing::warn!(%failure, %database, "cannot remove the trial copy; the next trial removes it");
        }
    }

    async fn one(&self, order: &TrialOrder, database: &DatabaseName, ours: &AtomicBool) -> Came {
        match self.watched(order, database, ours).await {
            Ok(told) => (TrialVerdict::Succeeded, told),
            Err((verdict, failure)) => (verdict, failure.to_string()),
        }
    }

    /// Tries one database for as long as there is room.
    async fn watched(
        &self,
        order: &TrialOrder,
        database: &DatabaseName,
        ours: &AtomicBool,
    ) -> Result<String, (TrialVerdict, Failure)> {
        self.remove_place().await.map_err(open)?;
        write_json(&self.order(), order).map_err(|error| open(error.into()))?;
        if order.targets.databases.get(database).is_some_and(|spec| spec.engine.capabilities().trial) {
            self.try_sandbox().await.map_err(open)?;
        }
        self.with_copies(order, Vec::from_iter(order.targets.migrated_by(database)), Vec::new(), ours).await
    }

    /// Copies the databases that are `due`, and migrates them with those that are `copied`. The space of each is watched to the end.
    fn with_copies<'a>(
        &'a self,
        order: &'a TrialOrder,
        mut due: Vec<&'a DatabaseName>,
        mut copied: Vec<(&'a DatabaseName, Box<dyn TrialCopy>)>,
        ours: &'a AtomicBool,
    ) -> BoxFuture<'a, Outcome<String>> {
        Box::pin(async move {
            let Some(database) = due.pop() else { return self.migrated(order, copied).await };
            let adapter = self.engines.of(&order.targets, database).map_err(open)?;
            let Some(copier) = adapter.copier() else {
                return Err(open(
                    HostCode::NotApart.failure(format!("{database} cannot be copied while it is used")),
                ));
            };
            let rest = async {
                let Some(copy) = self.copied(order, database, copier, ours).await? else {
                    return Ok(BACKUP_ONLY.to_owned());
                };
                copied.push((database, copy));
                self.with_copies(order, due, copied, ours).await
            };
            self.within_space(order, database, copier, rest).await
        })
    }

    /// Runs the migration of the last of these copies, which migrates the others too.
    async fn migrated(
        &self,
        order: &TrialOrder,
        mut others: Vec<(&DatabaseName, Box<dyn TrialCopy>)>,
    ) -> Outcome<String> {
        let Some((database, mut copy)) = others.pop() else { return Ok(BACKUP_ONLY.to_owned()) };
        for (_, other) in &others {
            copy.include(other.as_ref()).await.map_err(|refusal| open(refusal.into()))?;
        }
        let run = |database, copy, others| Run {
            tries: self,
            order,
            database,
            copy,
            others,
            image: Default::default(),
        };
        let others = others.iter().map(|(database, copy)| run(*database, copy.as_ref(), Vec::new()));
        match run(database, copy.as_ref(), others.collect()).all().await {
            Err(failed) => Err(copy.lost().await.map_or(failed, |lost| open(lost.into()))),
            passed => passed,
        }
    }

    /// Makes an empty sandbox, so that a host which cannot is found before the database is copied.
    async fn try_sandbox(&self) -> Result<(), Failure> {
        let dir = self.place.join("empty");
        make_private_dir(&dir)
            .map_err(|error| HostCode::Files.failure(format!("{}: {error}", dir.display())))?;
        let job = Job::look(vec!["true".to_owned()], Millis(60_000));
        Apart::default().run(&self.program, &dir, &job).await.map(drop)
    }

    /// The fingerprint of the live database's catalog, if it can be read.
    async fn live_structure(&self, order: &TrialOrder, database: &DatabaseName) -> Option<String> {
        let engine = order
            .targets
            .databases
            .get(database)
            .map(|spec| spec.engine)
            .filter(|engine| engine.capabilities().trial)?;
        let adapter = self.engines.of(&order.targets, database).ok()?;
        adapter.query_value(lockkeeper_database::shared::fingerprint::or_default(engine, "")).await.ok()
    }

    /// Copies a database. None if no tool can work on the copy.
    async fn copied(
        &self,
        order: &TrialOrder,
        database: &DatabaseName,
        copier: &dyn Copier,
        ours: &AtomicBool,
    ) -> Outcome<Option<Box<dyn TrialCopy>>> {
        let part = Mutex::new((TrialPart::Backup, clock::boot()));
        let begins = |next: TrialPart| {
            let mut part = part.lock().unwrap_or_else(PoisonError::into_inner);
            let now = clock::boot();
            if let Some(trial) = self.known().get_mut(database) {
                if next != part.0 {
                    trial.took.insert(part.0, now.since(part.1));
                }
                trial.part = next;
            }
            *part = (next, now);
        };
        let structure = self.live_structure(order, database).await;
        let copy = match copier.copy(order.rate, &begins).await {
            Ok(copy) => copy,
            // The copy is compared with the structure that the live database has by then.
            Err(refusal)
                if refusal.code == DatabaseCode::BackupDiffers
                    && structure
                        .zip(self.live_structure(order, database).await)
                        .is_some_and(|(then, now)| then != now) =>
            {
                let why = format!(
                    "the structure of {database} changed while it was copied; repeat the trial when that has ended"
                );
                return Err(open(HostCode::NotApart.failure(why)));
            }
            Err(refusal) => return Err(uncopied(order, database, refusal)),
        };
        let copy = match copy {
            Copied::Ready(copy) => copy,
            Copied::Checked { bytes } => {
                if let Some(trial) = self.known().get_mut(database) {
                    let (last, since) = *part.lock().unwrap_or_else(PoisonError::into_inner);
                    trial.took.insert(last, clock::boot().since(since));
                    trial.bytes = bytes;
                }
                return Ok(None);
            }
            Copied::Elsewhere => {
                ours.store(false, Ordering::Relaxed);
                let why = "another trial of the same database is running, here or on another host";
                return Err(open(HostCode::NotApart.failure(why)));
            }
            Copied::Occupied(server) => {
                ours.store(false, Ordering::Relaxed);
                let why = format!("another trial uses {server} at this moment; try again when it has ended");
                return Err(open(DatabaseCode::TrialServer.refuse(why).into()));
            }
            Copied::NotApart(why) => return Err(open(HostCode::NotApart.failure(why))),
        };
        if let Some(trial) = self.known().get_mut(database) {
            (trial.bytes, trial.report.backup) = (copy.bytes(), copy.backup());
        }
        begins(TrialPart::UpgradeDatabase);
        Ok(Some(copy))
    }
}

/// A failure that says nothing about the real upgrade.
const fn open(failure: Failure) -> (TrialVerdict, Failure) {
    (TrialVerdict::Open, failure)
}

/// What a failure to make the copy says about the upgrade. Nothing, if the server was unreachable or the upgrade does not need what
/// failed: a dump where the server copies, disk space for one where a program keeps the backup.
fn uncopied(order: &TrialOrder, database: &DatabaseName, refusal: Refusal) -> (TrialVerdict, Failure) {
    let backup_method = order.targets.databases.get(database).map(|spec| &spec.backup_method);
    match (backup_method, refusal.code) {
        _ if order.setup.local => open(refusal.into()),
        (Some(BackupMethod::Copy | BackupMethod::Snapshot), _)
        | (Some(BackupMethod::Program(_)), DatabaseCode::BackupPlace)
        | (_, DatabaseCode::Unreachable | DatabaseCode::NodesNotInSync | DatabaseCode::TrialServer) => {
            open(refusal.into())
        }
        _ => (TrialVerdict::Failed, refusal.into()),
    }
}
