//! The upgrade step on a real SQLite database under lockout: one run of the tool, verified by the schema it leaves.

use super::support::{carry_out, cut_off, host, member, script, wait_for, work};
use lockkeeper_adapters::SystemHost;
use lockkeeper_agent::host::{Done, FactsQuery, Host, Postcheck, Precheck, Work};
use lockkeeper_core::{
    cluster::{DatabaseSpec, Engine, LockoutMethod},
    ids::{DatabaseName, Generation, LogIndex, MemberName, RolloutId, StepId, Token},
    plan::{
        Action, Targets,
        action::{
            CheckSchema, CommandSpec, CopyFiles, CredentialDelivery, DatabaseAction, OnAgentLoss, Probe,
            Prove, SchemaProbe, UpgradeDatabase,
        },
    },
    time::Millis,
};
use rusqlite::Connection;
use std::{collections::BTreeMap, fs, sync::Arc};
use tempfile::TempDir;

const SCHEMA: &str = "select version from schema";

/// What the vendor's tool does to the file `$DB`; `$D` is the bed.
pub const TOOL: &str = "echo ran >> $D/ran; python3 -c \"import sqlite3, sys; c = sqlite3.connect(sys.argv[1]); \
                    c.execute('update schema set version = 2'); c.commit()\" \"$DB\"";

pub struct Bed {
    pub root: TempDir,
    pub done: BTreeMap<String, String>,
    pub rollout: RolloutId,
    captured: String,
}

impl Bed {
    /// A database under lockout, with a migration attempt open for this member.
    pub async fn granted() -> Self {
        let root = tempfile::tempdir().unwrap();
        let data = root.path().join("db");
        fs::create_dir(&data).unwrap();
        let connection = Connection::open(data.join("main.db")).unwrap();
        connection
            .execute_batch("create table schema (version text); insert into schema values ('1')")
            .unwrap();
        drop(connection);
        std::os::unix::fs::symlink("main.db", data.join("current")).unwrap();
        let mut bed = Self { root, done: BTreeMap::new(), rollout: RolloutId(1), captured: String::new() };
        let host = bed.host();
        bed.database(&host, 1, 11, Action::Backup).await;
        bed.database(&host, 2, 12, Action::ProveBackup).await;
        let lockout = bed.work(3, 14, Action::LockOut(bed.action()));
        let Precheck::Ready { captured } = host.precheck(&lockout).await else {
            panic!("the door is not ready")
        };
        bed.captured = captured;
        for (step, index, action) in [
            (3, 14, Action::LockOut as fn(DatabaseAction) -> Action),
            (4, 20, Action::CreateLogin),
            (5, 20, Action::AdmitMigration),
        ] {
            bed.database(&host, step, index, action).await;
        }
        bed
    }

    pub fn host(&self) -> SystemHost {
        host(&self.root.path().join("agent"))
    }

    fn action(&self) -> DatabaseAction {
        DatabaseAction { database: main_database(), set: "set-1".into() }
    }

    pub fn work(&self, step: u32, index: u64, action: Action) -> Work {
        let text = |name: &str| self.root.path().join(name).display().to_string();
        let spec = DatabaseSpec {
            engine: Engine::Sqlite,
            instances: vec![text("db")],
            name: "main".into(),
            admin: None,
            tls: None,
            lockout: LockoutMethod::PathPerEpoch,
            owner: String::new(),
            infrastructure: Vec::new(),
            access: Default::default(),
            backups: text("backups"),
            executors: Vec::new(),
            backup_method: lockkeeper_core::cluster::BackupMethod::Dump,
            jobs: None,
            trial_server: None,
            accept_differences: Vec::new(),
            unproven: String::new(),
        };
        let databases = BTreeMap::from([(main_database(), spec)]);
        let targets = Targets { balancers: BTreeMap::new(), databases, members: BTreeMap::new() };
        // The migrating node runs the tool and makes the secret; another member manages the lockout.
        let accounts =
            matches!(action, Action::CreateLogin(_) | Action::UpgradeDatabase(_) | Action::Prove(_));
        let me = if accounts { member() } else { MemberName::new("n2").unwrap() };
        Work {
            me,
            rollout: self.rollout,
            step: StepId(step),
            token: token(index),
            targets: Arc::new(targets),
            inputs: self.done.clone(),
            grants: BTreeMap::from([(main_database(), (member(), token(20)))]),
            ..work(action)
        }
    }

    async fn database(
        &mut self,
        host: &SystemHost,
        step: u32,
        index: u64,
        action: fn(DatabaseAction) -> Action,
    ) -> Done {
        let done = carry_out(host, &self.work(step, index, action(self.action()))).await.unwrap();
        self.done.extend(done.outputs.clone());
        done
    }

    pub fn upgrade(&self, tool: &str, credential: CredentialDelivery) -> Work {
        let mut command: CommandSpec = script(tool);
        command.env.insert("D".into(), self.root.path().display().to_string());
        command.on_agent_loss = OnAgentLoss::Finish;
        let schema =
            SchemaProbe { query: SCHEMA.into(), before: "1".into(), after: "2".into(), may_stay: false };
        let database = main_database();
        let by_hand = Vec::new();
        let step = UpgradeDatabase {
            database,
            command,
            credential,
            schema,
            resumes: false,
            until: None,
            by_hand,
            installs: None,
        };
        self.work(6, 20, Action::UpgradeDatabase(step))
    }

    fn runs(&self) -> usize {
        fs::read_to_string(self.root.path().join("ran")).unwrap_or_default().lines().count()
    }
}

fn main_database() -> DatabaseName {
    DatabaseName::new("main").unwrap()
}

fn token(index: u64) -> Token {
    Token { generation: Generation(1), index: LogIndex(index) }
}

pub fn environment() -> CredentialDelivery {
    let variables = BTreeMap::from([("DB".to_owned(), "{database.main.path}".to_owned())]);
    CredentialDelivery::Environment { variables }
}

#[tokio::test]
async fn the_migrating_node_upgrades_the_file_of_its_grant_and_the_members_serve_it() {
    let mut bed = Bed::granted().await;
    let host = bed.host();
    let upgrade = bed.upgrade(TOOL, environment());
    assert_eq!(host.precheck(&upgrade).await, Precheck::Ready { captured: String::new() });
    let done = carry_out(&host, &upgrade).await.unwrap();
    assert!(done.evidence.contains("schema 1 -> 2, migration finished"), "{done:?}");
    assert!(done.action_ms.is_some());
    bed.database(&host, 7, 20, Action::CloseGrant).await;
    let open = Work { captured: Some(bed.captured.clone()), ..bed.work(8, 30, Action::Unlock(bed.action())) };
    let opened = carry_out(&host, &open).await.unwrap();
    assert_eq!(opened.read_back.as_ref(), Some(&bed.captured));
    // The application opens the link that the lockout manages, and a probe sees the schema through it.
    let link = bed.root.path().join("db/current").display().to_string();
    let mut look = script("test \"$DB\" = \"$LINK\" && test -e \"$DB\"");
    look.env = BTreeMap::from([("DB".into(), "{database.main.path}".into()), ("LINK".into(), link)]);
    let probes = vec![
        Probe::Command { command: look, contains: String::new() },
        Probe::Sql { database: main_database(), query: SCHEMA.into(), equals: "2".into() },
    ];
    let pace = Millis(0);
    let prove = Prove { member: member(), probes, settle: pace, interval: pace, by_hand: Vec::new() };
    let proof = carry_out(&host, &bed.work(9, 31, Action::Prove(prove))).await.unwrap();
    assert!(proof.evidence.contains("= 2"), "{proof:?}");
    // The version alone does not tell another attempt that the tool succeeded, and the tool is not run twice.
    let again = bed.upgrade(TOOL, environment());
    assert!(matches!(host.precheck(&super::support::again(&again)).await, Precheck::Mismatch { .. }));
    assert_eq!(bed.runs(), 1);
}

#[tokio::test]
async fn a_migration_runs_although_the_schema_has_the_expected_version() {
    let bed = Bed::granted().await;
    let mut upgrade = bed.upgrade("echo ran >> $D/ran", environment());
    let Action::UpgradeDatabase(step) = &mut upgrade.action else { panic!("it migrates") };
    step.schema.after.clone_from(&step.schema.before);
    carry_out(&bed.host(), &upgrade).await.unwrap();
    assert_eq!(bed.runs(), 1);
}

#[tokio::test]
async fn an_upgrade_outlives_its_agent_and_is_not_run_twice() {
    let bed = Bed::granted().await;
    let slow = format!("echo > $D/begun; while [ ! -e $D/go ]; do sleep 0.02; done; {TOOL}");
    let upgrade = bed.upgrade(&slow, environment());
    cut_off(&bed.host(), &upgrade, &bed.root.path().join("begun")).await;
    let second = bed.host();
    let Precheck::Running(unit) = second.precheck(&upgrade).await else { panic!("it runs") };
    fs::write(bed.root.path().join("go"), "").unwrap();
    second.adopt(&upgrade, &unit).await.unwrap();
    let Postcheck::Proven(done) = second.postcheck(&upgrade).await else { panic!("it is finished") };
    assert!(done.evidence.contains("migration finished"), "{done:?}");
    assert_eq!(bed.runs(), 1);
}

#[tokio::test]
async fn success_needs_both_the_exit_status_and_the_schema() {
    let bed = Bed::granted().await;
    let host = bed.host();
    let idle = bed.upgrade("exit 0", environment());
    host.perform(&idle, &|_| {}).await.unwrap();
    let Postcheck::Refuted(failure) = host.postcheck(&idle).await else { panic!("it did nothing") };
    assert!(failure.code == "LK5002" && failure.text.contains("the schema version is still"), "{failure}");
    let next = |work: &Work| super::support::again(work);
    let crash = next(&bed.upgrade("exit 7", environment()));
    let failure = host.perform(&crash, &|_| {}).await.unwrap_err();
    assert!(
        failure.text.contains("status 7") && failure.text.contains("the schema version is still 1"),
        "{failure}"
    );
    let grumble = next(&next(&bed.upgrade(&format!("{TOOL}; echo sorry >&2; exit 1"), environment())));
    let failure = carry_out(&host, &grumble).await.unwrap_err();
    assert!(failure.code == "LK5002" && failure.text.contains("sorry"), "{failure}");
    assert!(matches!(host.postcheck(&grumble).await, Postcheck::Refuted(_)));
}

/// Whoever works a dialog reads on that host what to do there.
#[tokio::test]
async fn a_command_that_waits_for_a_person_is_told_what_to_show() {
    let bed = Bed::granted().await;
    let tool = format!("echo \"$LOCKKEEPER_BY_HAND\" > $D/shown; {TOOL}");
    let mut upgrade = bed.upgrade(&tool, environment());
    let Action::UpgradeDatabase(step) = &mut upgrade.action else { panic!() };
    step.by_hand = vec!["choose the database".to_owned(), "Next".to_owned()];
    carry_out(&bed.host(), &upgrade).await.unwrap();
    let shown = fs::read_to_string(bed.root.path().join("shown")).unwrap();
    assert_eq!(shown, "choose the database\nNext\n");
}

#[tokio::test]
async fn a_credential_file_is_there_for_the_tool_alone() {
    let bed = Bed::granted().await;
    let host = Arc::new(bed.host());
    let template = bed.root.path().join("tool.ini");
    fs::write(&template, "file={database.main.path}\n").unwrap();
    let tool = "echo $1 > $D/name.tmp; mv $D/name.tmp $D/name; while [ ! -e $D/go ]; do sleep 0.02; done; \
                DB=$(sed s/file=// \"$1\"); "
        .to_owned()
        + TOOL;
    let delivery = CredentialDelivery::FileTemplate { template: template.display().to_string() };
    let mut upgrade = bed.upgrade(&tool, delivery);
    let Action::UpgradeDatabase(step) = &mut upgrade.action else { panic!() };
    step.command.argv.push("{credential.file}".into());
    let (acting, same) = (host.clone(), upgrade.clone());
    let call = tokio::spawn(async move { acting.perform(&same, &|_| {}).await });
    let name = bed.root.path().join("name");
    wait_for("the tool", || name.exists()).await;
    let path = fs::read_to_string(&name).unwrap();
    let mode = std::os::unix::fs::PermissionsExt::mode(&fs::metadata(path.trim()).unwrap().permissions());
    assert_eq!(mode & 0o777, 0o600);
    fs::write(bed.root.path().join("go"), "").unwrap();
    call.await.unwrap().unwrap();
    assert!(!std::path::Path::new(path.trim()).exists(), "removed as soon as the tool has ended");
    assert!(matches!(host.postcheck(&upgrade).await, Postcheck::Proven(_)));
}

/// What somebody upgraded by hand is relied on while it reads what was expected, and no longer; a look is no effect.
#[tokio::test]
async fn a_finished_schema_is_checked_and_another_one_refuted() {
    let bed = Bed::granted().await;
    let host = bed.host();
    let schema =
        SchemaProbe { query: SCHEMA.into(), before: String::new(), after: "2".into(), may_stay: false };
    let check = bed.work(9, 30, Action::CheckSchema(CheckSchema { database: main_database(), schema }));
    assert!(matches!(host.precheck(&check).await, Precheck::Ready { captured } if captured.is_empty()));
    host.perform(&check, &|_| {}).await.unwrap();
    let granted = bed.done["database.main.path"].clone();
    for (value, finished) in [("1", false), ("1.5", false), ("2", true), ("3", false)] {
        let update = format!("update schema set version = '{value}'");
        Connection::open(&granted).unwrap().execute_batch(&update).unwrap();
        match host.postcheck(&check).await {
            Postcheck::Proven(done) => {
                assert!(finished, "{value} passed");
                assert!(done.evidence.contains("has schema 2"), "{}", done.evidence);
            }
            Postcheck::Refuted(failure) => {
                assert!(!finished && failure.code == "LK5353", "{value}: {failure}");
                assert!(failure.to_string().contains(value), "{failure}");
            }
            Postcheck::NotYet(why) => panic!("{value}: {why}"),
        }
    }
}

#[tokio::test]
async fn a_touched_schema_is_not_begun_on_and_facts_name_it() {
    let bed = Bed::granted().await;
    let upgrade = bed.upgrade(TOOL, environment());
    let granted = bed.done["database.main.path"].clone();
    Connection::open(granted).unwrap().execute_batch("update schema set version = '1.5'").unwrap();
    let Precheck::Mismatch { expected, found } = bed.host().precheck(&upgrade).await else {
        panic!("touched")
    };
    assert!(expected.contains("schema 1") && found.contains("schema 1.5"), "{expected} {found}");
    let spec = upgrade.targets.databases[&main_database()].clone();
    let query = lockkeeper_agent::host::DatabaseQuery { spec, schema: SCHEMA.into() };
    let databases = BTreeMap::from([(main_database(), query)]);
    let facts = bed.host().facts(&FactsQuery { databases, ..FactsQuery::default() }).await;
    assert_eq!(facts.databases[&main_database()].as_ref().unwrap().schema, "1.5");
}

/// No engine but PostgreSQL tries a new login, and a member that is no executor is asked nothing else about the database.
#[tokio::test]
async fn an_upgrader_that_cannot_reach_the_database_is_found_by_day() {
    let bed = Bed::granted().await;
    let spec = bed.upgrade(TOOL, environment()).targets.databases[&main_database()].clone();
    let seen = async |spec: DatabaseSpec| {
        let enter = BTreeMap::from([(main_database(), spec)]);
        let query = FactsQuery { prove: Some(BTreeMap::new()), enter, ..FactsQuery::default() };
        let [proof] = bed.host().facts(&query).await.proofs.try_into().unwrap();
        proof.seen
    };
    assert_eq!(seen(spec.clone()).await.as_deref(), Ok("the database is reached"));
    let away = bed.root.path().join("not-mounted").display().to_string();
    let refused = seen(DatabaseSpec { instances: vec![away], ..spec }).await.unwrap_err();
    assert!(refused.contains("not-mounted"), "{refused}");
}

/// The set is the database and the files that were copied in the same pause: an old database on changed files is corrupt, and
/// nobody would notice.
#[tokio::test]
async fn a_set_goes_back_whole_or_not_at_all() {
    let mut bed = Bed::granted().await;
    let host = bed.host();
    let text = |name: &str| bed.root.path().join(name).display().to_string();
    let (from, to) = (text("1/content"), text("2/content"));
    let original = bed.root.path().join("1/content/a.bin");
    fs::create_dir_all(&from).unwrap();
    fs::write(&original, "one").unwrap();
    let copy = CopyFiles { database: main_database(), set: "set-1".into(), from, to, ahead: false };
    // The advance copy is not yet the backup, which also has what users write afterwards.
    let ahead = Action::CopyFiles(CopyFiles { ahead: true, ..copy.clone() });
    let early = carry_out(&host, &bed.work(6, 20, ahead)).await.unwrap();
    assert!(early.outputs.is_empty() && early.evidence.contains("files copied: 1"), "{early:?}");
    assert!(!bed.root.path().join("2/content").exists());
    fs::write(bed.root.path().join("1/content/b.bin"), "later").unwrap();
    let copied = carry_out(&host, &bed.work(7, 21, Action::CopyFiles(copy))).await.unwrap();
    assert_eq!(fs::read_to_string(bed.root.path().join("2/content/b.bin")).unwrap(), "later");
    assert!(!bed.root.path().join("2/.content.lockkeeper-copying").exists());
    bed.done.extend(copied.outputs);
    let restore = bed.work(8, 30, Action::RestoreDatabase(bed.action()));
    let open = bed.work(9, 31, Action::Unlock(bed.action()));
    let refused = async |work: &Work| match host.precheck(work).await {
        Precheck::Refused(failure) if failure.code == "LK5306" => failure.text,
        _ => String::new(),
    };
    assert_eq!(refused(&restore).await, "");
    fs::write(&original, "two").unwrap();
    assert!(refused(&restore).await.contains("1/content/a.bin was changed"));
    assert_eq!(refused(&open).await, "", "who gives no set back does not need them");
}

#[tokio::test]
async fn a_schema_query_that_the_migration_has_broken_is_not_waited_for() {
    let bed = Bed::granted().await;
    let tool = TOOL.replace("update schema set version = 2", "drop table schema");
    let (host, work) = (bed.host(), bed.upgrade(&tool, environment()));
    host.perform(&work, &|_| {}).await.unwrap();
    let result = host.postcheck(&work).await;
    assert!(matches!(result, Postcheck::Refuted(_)), "{result:?}");
}
