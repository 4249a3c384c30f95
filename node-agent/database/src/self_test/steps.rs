//! An upgrade's database steps without a cluster: each goes through the adapter's three calls, as under an agent, and hands its
//! outputs on to the later ones.

use super::{ScratchNames, unexpected};
use crate::{DatabaseAdapter, DatabaseCode};
use lockkeeper_agent::host::{Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::{Attempt, ClusterId, DatabaseName, Generation, LogIndex, MemberName, RolloutId, StepId, Token},
    plan::{Action, Targets, action::DatabaseAction},
    rollout::ClientAddress,
};
use secrecy::SecretString;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};
use tokio::time::{Instant, sleep};

/// What the application has stored before the upgrade. Every engine takes these statements.
pub(crate) const INSTALL: [&str; 2] = [
    "create table self_test (id int primary key, version nchar(1) not null)",
    "insert into self_test (id, version) values (1, '1')",
];

/// The migration: a change of the schema, and one of a row.
pub(crate) const MIGRATE: [&str; 2] =
    ["alter table self_test add note int", "update self_test set version = '2'"];

/// What the application writes afterwards.
pub(crate) const WRITE: &str = "update self_test set version = '3'";

/// Reads what those have written.
const VERSION: &str = "select version from self_test";

/// How long a step may be blocked or unfinished, such as by a session that is just closing or a standby that lags.
const PATIENCE: Duration = Duration::from_secs(30);
const PAUSE: Duration = Duration::from_millis(100);

/// The migrating node, and the node that does everything else.
const MIGRATES: &str = "migrating";
const EXECUTES: &str = "executor";

/// One upgrade of the scratch database.
pub(crate) struct Steps<'a> {
    adapter: &'a dyn DatabaseAdapter,
    database: DatabaseName,
    group: ClusterId,
    index: u64,
    inputs: BTreeMap<String, String>,
    captured: Option<String>,
    /// The token of the migration attempt, while it is open. Its steps all carry it.
    attempt: Option<Token>,
    permitted: BTreeSet<ClientAddress>,
}

fn member(name: &str) -> MemberName {
    MemberName::new(name).expect("letters are a name")
}

impl<'a> Steps<'a> {
    pub(crate) fn new(adapter: &'a dyn DatabaseAdapter, names: &ScratchNames) -> Self {
        Self {
            adapter,
            database: names.key(),
            group: ClusterId(names.database()),
            index: 0,
            inputs: BTreeMap::new(),
            captured: None,
            attempt: None,
            permitted: BTreeSet::new(),
        }
    }

    /// Whether the check for writers refuses to go on because of an unknown client.
    pub(crate) async fn finds_unknown_client(&mut self) -> Result<bool, Failure> {
        match self.adapter.precheck(&self.work(Action::ProveNoWriters)).await {
            Precheck::Blocked(blocked) if blocked.code == DatabaseCode::ForgottenNode.as_str() => Ok(true),
            Precheck::AlreadyDone(_) | Precheck::Ready { .. } => Ok(false),
            refused => Err(failure(refused)),
        }
    }

    /// Ends the database's sessions from this address, as after `lockkeeper exclude --address`.
    pub(crate) async fn end_sessions_from(&mut self, address: ClientAddress) -> Result<(), Failure> {
        self.permitted.insert(address);
        let ended = self.run(Action::ProveNoWriters).await;
        self.permitted.clear();
        ended
    }

    pub(crate) async fn lock_out(&mut self) -> Result<(), Failure> {
        self.run(Action::LockOut).await
    }

    pub(crate) async fn back_up(&mut self) -> Result<String, Failure> {
        self.run(Action::Backup).await?;
        Ok("a backup was taken, and nothing was written meanwhile".to_owned())
    }

    pub(crate) async fn verify(&mut self) -> Result<String, Failure> {
        self.run(Action::ProveBackup).await?;
        Ok("the backup was compared with the database".to_owned())
    }

    /// Opens a migration attempt. Answers what the migration tool would be given.
    pub(crate) async fn open_attempt(&mut self) -> Result<BTreeMap<String, SecretString>, Failure> {
        self.attempt = Some(self.next_token());
        self.run(Action::CreateLogin).await?;
        self.run(Action::AdmitMigration).await?;
        self.adapter.migration_values(&self.work(Action::CreateLogin)).await
    }

    /// Closes it, however far it came.
    pub(crate) async fn close_attempt(&mut self) -> Result<(), Failure> {
        let closed = self.run(Action::CloseGrant).await;
        self.attempt = None;
        closed
    }

    pub(crate) async fn restore(&mut self) -> Result<String, Failure> {
        self.run(Action::RestoreDatabase).await?;
        self.expect_version("1", "the restore").await?;
        Ok("the backup replaced the migrated database, and holds the old row".to_owned())
    }

    pub(crate) async fn unlock(&mut self) -> Result<(), Failure> {
        self.run(Action::Unlock).await
    }

    /// Reads the database as a `schema.query` does.
    pub(crate) async fn expect_version(&self, expected: &str, after: &str) -> Result<(), Failure> {
        match self.adapter.query_value(VERSION).await? {
            found if found == expected => Ok(()),
            found => Err(unexpected(format!("after {after} the row holds {found:?}, not {expected:?}"))),
        }
    }

    fn next_token(&mut self) -> Token {
        self.index += 1;
        Token { generation: Generation(1), index: LogIndex(self.index) }
    }

    pub(crate) fn work(&mut self, kind: fn(DatabaseAction) -> Action) -> Work {
        let action = kind(DatabaseAction { database: self.database.clone(), set: "backup".into() });
        let token = self.attempt.unwrap_or_else(|| self.next_token());
        let attempt = self.attempt.map(|token| (self.database.clone(), (member(MIGRATES), token)));
        Work {
            cluster: self.group.clone(),
            me: member(if matches!(action, Action::CreateLogin(_)) { MIGRATES } else { EXECUTES }),
            rollout: RolloutId(1),
            step: StepId(1),
            attempt: Attempt(1),
            token,
            targets: Arc::new(Targets { balancers: [].into(), databases: [].into(), members: [].into() }),
            inputs: self.inputs.clone(),
            captured: self.captured.clone().filter(|_| matches!(action, Action::Unlock(_))),
            action,
            grants: attempt.into_iter().collect(),
            makes_change: None,
            permitted: self.permitted.clone(),
            held: Vec::new(),
            expected: None,
            marks: Arc::default(),
        }
    }

    async fn run(&mut self, kind: fn(DatabaseAction) -> Action) -> Result<(), Failure> {
        let work = self.work(kind);
        let began = Instant::now();
        let captured = loop {
            match self.adapter.precheck(&work).await {
                Precheck::AlreadyDone(done) => {
                    self.inputs.extend(done.outputs);
                    return Ok(());
                }
                Precheck::Ready { captured } => break captured,
                Precheck::Blocked(_) if began.elapsed() < PATIENCE => sleep(PAUSE).await,
                refused => return Err(failure(refused)),
            }
        };
        if matches!(work.action, Action::LockOut(_)) {
            self.captured = Some(captured);
        }
        self.adapter.perform(&work).await?;
        let began = Instant::now();
        loop {
            match self.adapter.postcheck(&work).await {
                Postcheck::Proven(done) if work.captured.is_some() && done.read_back != work.captured => {
                    return Err(unexpected("the unlock did not give back what the lockout took"));
                }
                Postcheck::Proven(done) => {
                    self.inputs.extend(done.outputs);
                    return Ok(());
                }
                Postcheck::NotYet(_) if began.elapsed() < PATIENCE => sleep(PAUSE).await,
                Postcheck::NotYet(why) => return Err(with_code(why)),
                Postcheck::Refuted(failure) => return Err(failure),
            }
        }
    }
}

/// Why a step cannot begin.
fn failure(refused: Precheck) -> Failure {
    match refused {
        Precheck::Blocked(blocked) => Failure::new(blocked.code, &blocked.text),
        Precheck::Refused(failure) => failure,
        Precheck::Unknown(text) => with_code(text),
        Precheck::Mismatch { expected, found } => unexpected(format!("expected {expected}, found {found}")),
        Precheck::AlreadyDone(_) | Precheck::Ready { .. } | Precheck::Running(_) => {
            unexpected("the step is already running")
        }
    }
}

/// Of a text that may begin with the code of a refusal.
fn with_code(text: String) -> Failure {
    match DatabaseCode::leading(&text) {
        Some(code) => code.refuse(text.split_once("): ").map_or(text.as_str(), |(_, why)| why)).into(),
        None => unexpected(text),
    }
}
