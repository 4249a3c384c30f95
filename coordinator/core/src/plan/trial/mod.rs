//! An upgrade that is tried beforehand on a copy of the live database: what a host is told of it, and what it
//! tells.
//!
//! Pure: nothing is tried here. Of a plan only that counts which the upgrade of its databases needs.

mod backup;
mod blame;
mod estimate;
mod exempt;
mod expect;
mod history;
mod lost_rows;
mod pages;
mod report;
mod rollback;
mod setup;
mod space;
mod tried;

pub(super) use backup::choose as choose_backups;
pub use backup::{LARGE_TABLE, faster_backup};
pub(super) use estimate::timed;
pub(super) use exempt::exempt_tables;
pub use exempt::{EXEMPT_BYTES_MAX, written_tables};
pub use expect::changes_database;
pub(super) use expect::{expect, let_unchanged_versions_stay};
pub use history::{TRIALS_KEPT, TrialHistory};
pub use lost_rows::{LOST_ROWS_FEATURE, LostRows, TableLoss, table_losses};
pub use pages::{PageDetail, PageFault, PageStatus, origin, untested};
pub use report::{
    BackupChoice, CopiedTables, Outline, SchemaChange, StartState, TableOutline, TrialReport, WrittenFiles,
    changes,
};
pub use rollback::{KeptWrites, RollbackTrial};
pub(super) use rollback::{discarding, rollbacks};
pub use setup::{TrialSetup, TrialStart};
pub use space::{SMALL_COPY, SPACE_CONFIRMED, parse_space};

use super::{
    Action, ActionKind, Plan, Step, Target, Targets, Who,
    action::{StageRelease, UpgradeDatabase},
    report::utc,
};
use crate::spec::{BackupMethodKind, DatabaseSpec};
use crate::{
    fault::{Fault, FaultCode, Report},
    ids::{DatabaseName, MemberName},
    spec::{BackupMethod, Engine},
    time::{LogTime, Millis},
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// For how long a trial predicts the upgrade: the data have grown by a few days' work then.
pub const FRESH: Millis = Millis::from_secs(7 * 24 * 3_600);

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrialAsk {
    /// Begin this one, unless one is under way.
    Begin(Box<TrialOrder>),
    /// Break off the one that is under way, and remove its copy.
    End,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TrialOrder {
    pub way: TrialWay,
    /// How the databases are reached.
    pub targets: Targets,
    /// The release with the vendor's tool, where the plan still has to bring it to this host.
    pub release: Option<StageRelease>,
    /// What is run on the copy of each database, one after the other.
    pub upgrades: Vec<UpgradeDatabase>,
    /// What is done around that.
    #[serde(default)]
    pub setup: TrialSetup,
    /// It is broken off when more sessions than this are at work on the server; none: however many.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub most_active: Option<u32>,
    /// Megabytes a second that the server reads and writes for the copy; none: as many as it can.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
    /// Bytes that copy and log may take of disks that the host cannot see; none: what a small database needs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub room: Option<u64>,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialWay {
    pub from: Version,
    pub to: Version,
    /// BLAKE3 of the profile.
    pub profile: String,
}

impl TrialWay {
    pub fn of(plan: &Plan) -> Self {
        Self { from: plan.from.clone(), to: plan.to.clone(), profile: plan.bound.profile_digest.clone() }
    }
}

/// A part of a trial, named like the step of the upgrade that it stands for.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrialPart {
    Backup,
    /// The dump is restored beside and compared.
    ProveBackup,
    /// The vendor's tool works on the copy.
    UpgradeDatabase,
}

impl TrialPart {
    pub const fn told(self) -> &'static str {
        match self {
            TrialPart::Backup => "backing up",
            TrialPart::ProveBackup => "restoring a copy and comparing it",
            TrialPart::UpgradeDatabase => "upgrading the copy",
        }
    }

    const fn stands_for(self) -> ActionKind {
        match self {
            TrialPart::Backup => ActionKind::Backup,
            TrialPart::ProveBackup => ActionKind::ProveBackup,
            TrialPart::UpgradeDatabase => ActionKind::UpgradeDatabase,
        }
    }
}

/// One trial of one database. The log and the audit's digests hold its JSON: a new field must be left out where it has its default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Trial {
    pub way: TrialWay,
    /// Whose host tried it.
    pub on: MemberName,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub by: String,
    /// When it began, by the host's clock.
    pub began: LogTime,
    /// What is being done, or was when it ended.
    pub part: TrialPart,
    pub took: BTreeMap<TrialPart, Millis>,
    /// Size of the live database.
    pub bytes: u64,
    #[serde(rename = "way_back", default, skip_serializing_if = "BackupMethod::is_dump")]
    pub backup_method: BackupMethod,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rate: Option<u32>,
    /// The trial server that held the copy; none: the live server did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server: Option<String>,
    /// How it ended; none while it is under way.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub end: Option<TrialEnd>,
    #[serde(default, skip_serializing_if = "TrialReport::is_empty")]
    pub report: TrialReport,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrialEnd {
    /// When, by the host's clock.
    pub at: LogTime,
    pub verdict: TrialVerdict,
    /// What was seen, for people.
    pub told: String,
}

/// The last trial of each database.
pub type Trials = BTreeMap<DatabaseName, Trial>;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tried {
    /// Whose host tries; none where several were asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub member: Option<MemberName>,
    /// The last trial of each database.
    pub trials: Trials,
    /// Those before them that still decide about an upgrade.
    #[serde(default, skip_serializing_if = "TrialHistory::is_empty")]
    pub earlier: TrialHistory,
    /// What would stop the rollout at this moment, with its remedy; known to whoever began the trial.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub in_the_way: Vec<String>,
    /// A part of what the member's last trial has printed, and the offset of the next part, if that was asked.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub output: Option<(String, u64)>,
}

impl TrialOrder {
    pub fn databases(&self) -> impl Iterator<Item = &DatabaseName> {
        self.upgrades.iter().flat_map(|upgrade| self.targets.migrated_by(&upgrade.database))
    }

    /// Whether a host that was told to begin this answers that it does. One that is busy answers with the trials that it had.
    pub fn is_under_way(&self, told: &Trials) -> bool {
        // An agent of an older build does not keep who asked.
        let is_mine = |trial: &Trial| trial.by.is_empty() || trial.by == self.by;
        told.values().any(|trial| {
            trial.end.is_none() && trial.way == self.way && trial.rate == self.rate && is_mine(trial)
        })
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TrialVerdict {
    /// The copy was upgraded.
    Succeeded,
    /// The upgrade would have failed too.
    Failed,
    /// Inconclusive: it was broken off, or the sandbox or the copy may be the cause of its failure.
    Open,
}

impl TrialVerdict {
    pub const fn as_str(self) -> &'static str {
        match self {
            TrialVerdict::Succeeded => "succeeded",
            TrialVerdict::Failed => "failed",
            TrialVerdict::Open => "open",
        }
    }
}

impl Trial {
    /// All that the upgrade will have to do again.
    pub fn whole(&self) -> Millis {
        Millis(self.took.values().map(|took| took.0).sum())
    }

    /// Whether it passed with other files than the plan has staged. A failure stands until the next trial.
    fn is_outdated(&self, plan: &Plan) -> bool {
        let staged =
            plan.bound.members.get(&self.on).map(|bound| &bound.release).filter(|tree| !tree.is_empty());
        self.end.as_ref().is_some_and(|end| end.verdict == TrialVerdict::Succeeded)
            && staged.is_some_and(|tree| !self.report.release.is_empty() && *tree != self.report.release)
    }

    /// Whether it tells of this way at this time.
    pub fn counts(&self, way: &TrialWay, now: LogTime) -> bool {
        let fresh =
            |end: &TrialEnd| end.verdict != TrialVerdict::Open && now.0.saturating_sub(end.at.0) < FRESH.0;
        self.way == *way && self.end.as_ref().is_some_and(fresh)
    }
}

/// What a plan does to databases, in its order.
fn upgrades(plan: &Plan) -> impl Iterator<Item = &UpgradeDatabase> {
    plan.steps.iter().filter_map(|step| match &step.action {
        Action::UpgradeDatabase(upgrade) => Some(upgrade),
        _ => None,
    })
}

/// The databases of which a trial only restores and checks a backup.
pub fn backup_only(plan: &Plan) -> BTreeSet<DatabaseName> {
    let limited =
        |spec: &DatabaseSpec| spec.engine.capabilities().backup_trial && !spec.engine.capabilities().trial;
    let upgraded = upgrades(plan).map(|upgrade| &upgrade.database);
    upgraded.filter(|database| plan.targets.databases.get(*database).is_some_and(limited)).cloned().collect()
}

/// What `member` would try of a plan, or why nothing.
pub fn order(
    plan: &Plan,
    member: &MemberName,
    settings: &crate::spec::trial::TrialSettings,
) -> Result<TrialOrder, Report> {
    let refused = |text: &str, found: String, help: &str| {
        Report::one(Fault::new(FaultCode::TrialImpossible, text).found(found).help(help))
    };
    let upgrades: Vec<UpgradeDatabase> = upgrades(plan).cloned().collect();
    if upgrades.is_empty() {
        return Err(refused(
            "there is nothing to try",
            "this plan upgrades no database".to_owned(),
            "plan and apply it",
        ));
    }
    for upgrade in &upgrades {
        let database = &upgrade.database;
        let engine = plan.targets.databases.get(database).map(|spec| spec.engine);
        if !engine.is_some_and(|engine| engine.capabilities().backup_trial) {
            let able = Engine::titles(|can| can.backup_trial).join(" nor ");
            let text = format!("{database} is a database of neither {able}");
            return Err(refused("this upgrade cannot be tried on a copy", text, REHEARSE));
        }
        let specs = plan.targets.migrated_by(database).filter_map(|name| plan.targets.databases.get(name));
        if specs.filter(|spec| spec.trial_server.is_some()).count() > 1 {
            let text = format!(
                "{database} is migrated with other databases, and a trial server holds one at a time"
            );
            return Err(refused(
                "this upgrade cannot be tried on a copy",
                text,
                "give only one of them a trial_server",
            ));
        }
        if !upgrade.by_hand.is_empty() && !backup_only(plan).contains(database) {
            let text = format!("the migration of {database} has a manual step");
            return Err(refused("this upgrade cannot be tried on a copy", text, REHEARSE));
        }
    }
    let stages = |step: &Step| match &step.action {
        Action::StageRelease(stage)
            if step.who == Who::Member(member.clone())
                && (!stage.source.is_empty() || stage.release.is_some()) =>
        {
            Some(stage.clone())
        }
        _ => None,
    };
    Ok(TrialOrder {
        way: TrialWay::of(plan),
        targets: plan.targets.clone(),
        release: plan.steps.iter().find_map(stages),
        setup: TrialSetup::of(plan, member, settings),
        upgrades,
        most_active: None,
        rate: None,
        room: None,
        by: String::new(),
    })
}

const REHEARSE: &str = "rehearse it on isolated clones: lockkeeper rehearse --help";

/// The trials of the databases that a plan upgrades, in the plan's order; none unless every one of them counts.
fn counting<'t>(plan: &Plan, trials: &'t TrialHistory, now: LogTime) -> Vec<(DatabaseName, &'t Trial)> {
    let way = TrialWay::of(plan);
    let mut found: Vec<(DatabaseName, &Trial)> = Vec::new();
    for name in plan.migrated() {
        let Some(trial) = trials.deciding(name, &way, now).filter(|trial| !trial.is_outdated(plan)) else {
            return Vec::new();
        };
        if found.iter().all(|(database, _)| *database != *name) {
            found.push((name.clone(), trial));
        }
    }
    found
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TrialObjection {
    /// One has not ended on this member.
    UnderWay(MemberName),
    /// The one that decides has failed.
    Failed { on: MemberName, told: String },
    /// One must have passed.
    NonePassed,
}

/// What speaks against beginning a plan, by the trials that are known. `asked`: each upgrade must have been tried.
pub fn against(
    plan: &Plan,
    trials: &TrialHistory,
    now: LogTime,
    asked: bool,
) -> Vec<(DatabaseName, TrialObjection)> {
    let way = TrialWay::of(plan);
    let upgraded: BTreeSet<&DatabaseName> = plan.migrated().collect();
    let objection = |database: &DatabaseName| {
        if let Some(trial) = trials.under_way(database) {
            return Some(TrialObjection::UnderWay(trial.on.clone()));
        }
        // The upgrade does not restore what a program keeps, so only a trial by this very program shows that it can be restored.
        let backup_method = plan.targets.databases.get(database).map(|spec| &spec.backup_method);
        let program = backup_method.filter(|backup_method| matches!(backup_method, BackupMethod::Program(_)));
        let trial = trials.deciding(database, &way, now).filter(|trial| !trial.is_outdated(plan));
        let trial = trial.filter(|trial| program.is_none_or(|program| trial.backup_method == *program));
        // A backup that could be restored says nothing of the migration.
        let trial = trial.filter(|trial| !(trial.report.backup_only && trial.passed()));
        match trial.and_then(|trial| Some((&trial.on, trial.end.as_ref()?))) {
            Some((on, end)) => (end.verdict == TrialVerdict::Failed)
                .then(|| TrialObjection::Failed { on: on.clone(), told: end.told.clone() }),
            None => (asked || program.is_some()).then_some(TrialObjection::NonePassed),
        }
    };
    upgraded.into_iter().filter_map(|database| Some((database.clone(), objection(database)?))).collect()
}

/// Gives a plan the times that its databases took in their trials, and answers what people are told of those. Limits stay.
pub(super) fn put_on(plan: &mut Plan, trials: &TrialHistory) -> Vec<String> {
    let mut lines = Vec::new();
    for (database, trial) in counting(plan, trials, plan.observed) {
        let database = &database;
        estimate::put_on(plan, trial);
        let backup_method = plan.targets.databases.get(database).map(|spec| spec.backup_method.clone());
        // Else the upgrade makes its backup in another way than the trial, or at another speed.
        let alike = backup_method.as_ref().is_some_and(BackupMethod::is_dump)
            && matches!(
                trial.backup_method,
                BackupMethod::Dump | BackupMethod::Auto | BackupMethod::Tablespaces { .. }
            )
            && trial.rate.is_none();
        for (part, took) in
            trial.took.iter().filter(|(part, _)| alike || **part == TrialPart::UpgradeDatabase)
        {
            // Two hops of one database were tried one after the other.
            let steps = steps_for(plan, database, *part);
            let each = took.0.div_ceil(u64::try_from(steps.len()).unwrap_or(1).max(1));
            steps.into_iter().for_each(|step| step.estimate = Millis(each));
        }
        let untimed = match backup_method {
            _ if alike => "",
            Some(BackupMethod::Copy) => {
                backup::estimate_copy(plan, database, trial);
                "; the upgrade's backup is not timed, but estimated at 200 MB/s"
            }
            Some(BackupMethod::Tablespaces { .. }) => {
                if let Some(BackupChoice::Tablespaces { tables, .. }) = &trial.report.backup {
                    backup::estimate_tablespaces(plan, database, trial, tables);
                }
                "; the copying of files is not timed, but estimated at 200 MB/s"
            }
            _ => "; the upgrade's backup is not timed",
        };
        let elsewhere =
            trial.server.as_ref().map(|server| format!("; times are those of trial server {server}"));
        lines.push(told(database, trial) + &elsewhere.unwrap_or_default() + untimed);
        lines.extend(trial.report.loss_warning());
        lines.extend(trial.report.pages_warning().map(str::to_owned));
        lines.extend(trial.report.carried_files(plan));
        let spec = plan
            .targets
            .databases
            .get(database)
            .filter(|spec| spec.backup_method.is_dump() && trial.backup_method.is_dump());
        if spec.is_some_and(|spec| {
            spec.engine.capabilities().backup_methods.iter().any(|(_, it)| *it == BackupMethodKind::Auto)
        }) {
            lines.extend(faster_backup(trial.bytes).map(|advice| format!("{database}: {advice}")));
        }
    }
    lines
}

/// The steps of the upgrade that a part of a trial stands for.
fn steps_for<'p>(plan: &'p mut Plan, database: &DatabaseName, part: TrialPart) -> Vec<&'p mut Step> {
    let target = Target::Database(database.clone());
    plan.steps
        .iter_mut()
        .filter(|step| step.action.kind() == part.stands_for() && step.target == target)
        .collect()
}

fn told(database: &DatabaseName, trial: &Trial) -> String {
    let Some(end) = &trial.end else { return format!("{database}: running on {}", trial.on) };
    let came = match end.verdict {
        TrialVerdict::Succeeded if trial.report.backup_only => "backup restored, migration NOT tried",
        TrialVerdict::Succeeded => "the copy was upgraded",
        TrialVerdict::Failed => "FAILED: see lockkeeper trial",
        TrialVerdict::Open => "inconclusive",
    };
    let (on, size, whole) = (&trial.on, size(trial.bytes), trial.whole());
    format!("{database}, {} on {on}, {size} in {whole}: {came}", utc(end.at))
}

/// `41.2 GB`, `7 MB`.
pub fn size(bytes: u64) -> String {
    let megabytes = bytes.div_ceil(1_000_000);
    if megabytes < 1_000 {
        format!("{megabytes} MB")
    } else {
        format!("{}.{} GB", megabytes / 1_000, megabytes / 100 % 10)
    }
}
