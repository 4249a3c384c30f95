//! Works to give a database's adapter, and how an agent goes through them; the same for every engine with a server.

use async_trait::async_trait;
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    cluster::SecretRef,
    ids::{Attempt, ClusterId, DatabaseName, Generation, LogIndex, MemberName, RolloutId, StepId, Token},
    plan::{
        Action, Targets,
        action::{DatabaseAction, SchemaProbe},
        trial::BackupChoice,
    },
    rollout::ClientAddress,
};
use lockkeeper_database::{Copied, DatabaseAdapter, ProgramEnd, ProgramRun, Programs, Secrets};
pub use lockkeeper_kit::wait::until as wait_for;
use secrecy::SecretString;
use std::{
    collections::{BTreeMap, BTreeSet},
    pin::pin,
    process::Stdio,
    sync::Arc,
    task::Poll,
    time::{Duration, Instant},
};

/// What the application's schema says.
pub const SCHEMA: &str = "select value from metadata where name = 'schema_version'";

/// Starts programs for the adapter as the shipped runner does, as far as a test needs it.
pub struct Direct;

#[async_trait]
impl Programs for Direct {
    async fn run(&self, run: ProgramRun) -> Result<ProgramEnd, String> {
        let (program, arguments) = run.argv.split_first().ok_or("no program")?;
        let output = tokio::process::Command::new(program)
            .args(arguments)
            .envs(&run.env)
            .stdin(run.input.map_or_else(Stdio::null, |file| std::fs::File::open(file).unwrap().into()))
            .kill_on_drop(true)
            .output();
        let output = tokio::time::timeout(run.timeout, output).await.map_err(|e| e.to_string())?;
        let output = output.map_err(|e| e.to_string())?;
        Ok(ProgramEnd {
            status: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        })
    }
}

/// Every secret of the tests is the login's name with a suffix.
pub struct Suffixed;

#[async_trait]
impl Secrets for Suffixed {
    async fn resolve(&self, reference: &SecretRef) -> Result<SecretString, String> {
        Ok(SecretString::from(reference.0.clone()))
    }
}

pub fn main_database() -> DatabaseName {
    DatabaseName::new("main").unwrap()
}

pub fn token(index: u64) -> Token {
    Token { generation: Generation(1), index: LogIndex(index) }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Do {
    Quiet,
    Backup,
    Prove,
    LockOut,
    CreateLogin,
    Admit,
    Close,
    Open,
    Restore,
}

/// How long a condition is waited for: only what never comes takes as long, also on a machine that is busy.
const WAIT: Duration = Duration::from_secs(120);

/// Works of one rollout, with outputs handed on as the coordinator does.
#[derive(Debug, Clone)]
pub struct Rollout {
    pub cluster: ClusterId,
    pub id: RolloutId,
    pub inputs: BTreeMap<String, String>,
    pub grants: BTreeMap<DatabaseName, (MemberName, Token)>,
    pub captured: Option<String>,
    pub permitted: BTreeSet<ClientAddress>,
}

impl Rollout {
    pub fn new(cluster: &str) -> Self {
        Self {
            cluster: ClusterId(cluster.into()),
            id: RolloutId(7),
            inputs: BTreeMap::new(),
            grants: BTreeMap::new(),
            captured: None,
            permitted: BTreeSet::new(),
        }
    }

    pub fn granted(mut self, member: &str, at: Token) -> Self {
        self.grants.insert(main_database(), (MemberName::new(member).unwrap(), at));
        self
    }

    pub fn work(&self, me: &str, what: Do, at: Token) -> Work {
        let action = DatabaseAction { database: main_database(), set: "set-7".into() };
        Work {
            cluster: self.cluster.clone(),
            me: MemberName::new(me).unwrap(),
            rollout: self.id,
            step: StepId(1),
            attempt: Attempt(1),
            token: at,
            action: match what {
                Do::Quiet => Action::ProveNoWriters(action),
                Do::Backup => Action::Backup(action),
                Do::Prove => Action::ProveBackup(action),
                Do::LockOut => Action::LockOut(action),
                Do::CreateLogin => Action::CreateLogin(action),
                Do::Admit => Action::AdmitMigration(action),
                Do::Close => Action::CloseGrant(action),
                Do::Open => Action::Unlock(action),
                Do::Restore => Action::RestoreDatabase(action),
            },
            targets: Arc::new(Targets {
                balancers: BTreeMap::new(),
                databases: BTreeMap::new(),
                members: BTreeMap::new(),
            }),
            inputs: self.inputs.clone(),
            captured: if what == Do::Open { self.captured.clone() } else { None },
            grants: self.grants.clone(),
            makes_change: None,
            permitted: self.permitted.clone(),
            held: Vec::new(),
            expected: None,
            marks: Arc::default(),
        }
    }

    /// Does one step as an agent does: look, act, look; outputs and the captured value are handed on.
    pub async fn step(&mut self, adapter: &dyn DatabaseAdapter, me: &str, what: Do, at: Token) -> Done {
        self.try_step(adapter, me, what, at).await.unwrap_or_else(|why| panic!("{why}"))
    }

    /// Locks the database and lets `n2` in under token 20; answers its login and password.
    pub async fn admitted(
        &mut self,
        executor: &dyn DatabaseAdapter,
        migrator: &dyn DatabaseAdapter,
    ) -> [String; 2] {
        self.step(executor, "n1", Do::LockOut, token(11)).await;
        self.step(migrator, "n2", Do::CreateLogin, token(20)).await;
        self.step(executor, "n1", Do::Admit, token(20)).await;
        let values = migrator.migration_values(&self.work("n2", Do::CreateLogin, token(20))).await.unwrap();
        ["credential.user", "credential.password"]
            .map(|key| secrecy::ExposeSecret::expose_secret(&values[key]).to_owned())
    }

    /// The same, for a step that may be refused.
    pub async fn try_step(
        &mut self,
        adapter: &dyn DatabaseAdapter,
        me: &str,
        what: Do,
        at: Token,
    ) -> Result<Done, String> {
        let work = self.work(me, what, at);
        let done = match adapter.precheck(&work).await {
            Precheck::AlreadyDone(done) => done,
            Precheck::Ready { captured } => {
                if what == Do::LockOut {
                    self.captured = Some(captured);
                }
                adapter.perform(&work).await.map_err(|failure| format!("{what:?}: {failure}"))?;
                proven(adapter, &work).await
            }
            other => return Err(format!("{what:?}: {other:?}")),
        };
        self.inputs.extend(done.outputs.clone());
        Ok(done)
    }
}

/// Acts, and dies after so many steps of the future. Answers whether it got to the end.
pub async fn dies_after(adapter: &dyn DatabaseAdapter, work: &Work, polls: u32) -> bool {
    let mut left = 0..polls;
    dies_when(adapter, work, || left.next().is_none()).await
}

/// The same, but `dies` is asked before each step.
pub async fn dies_when(adapter: &dyn DatabaseAdapter, work: &Work, mut dies: impl FnMut() -> bool) -> bool {
    let mut act = pin!(adapter.perform(work));
    std::future::poll_fn(|context| {
        if dies() {
            return Poll::Ready(false);
        }
        act.as_mut().poll(context).map(|ended| {
            ended.unwrap();
            true
        })
    })
    .await
}

/// The backup method that a trial finds.
pub async fn choice(adapter: &dyn DatabaseAdapter) -> Option<BackupChoice> {
    let copier = adapter.copier().unwrap();
    let Copied::Ready(copy) = copier.copy(None, &|_| {}).await.unwrap() else { panic!("no copy") };
    let choice = copy.backup();
    drop(copy);
    copier.clean().await.unwrap();
    choice
}

/// Looks as an agent does: what is not so yet, such as a standby that has not replayed, is looked at again.
async fn proven(adapter: &dyn DatabaseAdapter, work: &Work) -> Done {
    let begun = Instant::now();
    loop {
        match adapter.postcheck(work).await {
            Postcheck::Proven(done) => return done,
            Postcheck::NotYet(_) if begun.elapsed() < lockkeeper_kit::wait::scaled(WAIT) => {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            other => panic!("{:?}: {other:?}", work.action.kind()),
        }
    }
}

/// The code of a refusal, whichever of the three answers it is.
pub async fn refused(adapter: &dyn DatabaseAdapter, work: &Work) -> String {
    match adapter.precheck(work).await {
        Precheck::Blocked(blocked) => blocked.code,
        Precheck::Unknown(text) => text.split(' ').next().unwrap_or_default().to_owned(),
        Precheck::Refused(failure) => failure.code,
        Precheck::Ready { .. } => panic!("ready"),
        other => panic!("{other:?}"),
    }
}

/// The failure of acting without having looked.
pub async fn act_refused(adapter: &dyn DatabaseAdapter, work: &Work) -> Failure {
    adapter.perform(work).await.expect_err("the act was expected to be refused")
}

/// The entries of `accept_differences` that a refusal offers.
pub fn offered(refusal: &Failure) -> Vec<String> {
    assert_eq!(refusal.code, "LK5222", "{refusal}");
    let list = refusal.text.split_once("accept_differences = ").map_or("[]", |(_, list)| list);
    serde_json::from_str(list).unwrap()
}

pub fn probe() -> SchemaProbe {
    SchemaProbe { query: SCHEMA.into(), before: "23".into(), after: "26".into(), may_stay: false }
}

/// The `credential.*` values that the migrating node is given.
pub async fn credential(migrator: &dyn DatabaseAdapter, work: &Work) -> BTreeMap<String, String> {
    let values = migrator.migration_values(work).await.unwrap().into_iter();
    values.map(|(key, value)| (key, secrecy::ExposeSecret::expose_secret(&value).to_owned())).collect()
}
