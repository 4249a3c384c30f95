//! The stages that switch off what the cluster file names of a SQL Server, whatever the profile is.
//!
//! Everything goes off once the members have stopped. Replication and jobs come back before the first member starts, because rows
//! written without replication never arrive. The availability group comes last, so that users do not wait for its copies.

use super::{
    action::{ActionKind, BuiltInSetting, CommandSpec, Setting},
    limits,
    step::{Direction, Phase},
};
use crate::{
    ids::{DatabaseName, SettingName},
    profile::{
        model::{On, Stage, StepTemplate, Wait, With},
        resolve::TemplateScope,
        template::Template,
    },
    spec::{ClusterSpec, ServerSetting},
    version::Version,
};

/// The stages of one way, with those of the settings.
pub(super) fn around(
    mut stages: Vec<Stage>,
    cluster: &ClusterSpec,
    scope: TemplateScope<'_>,
    way: Direction,
) -> Vec<Stage> {
    let has =
        |stage: &Stage, kind| stage.steps.iter().any(|step| step.kind == kind && scope.holds(&step.when));
    let stage = |setting, kind| stage(cluster, setting, kind);
    let back = [ServerSetting::Publications, ServerSetting::AgentJobs];
    let start = stages.iter().position(|stage| has(stage, ActionKind::StartService));
    insert(
        &mut stages,
        start,
        back.into_iter().filter_map(|setting| stage(setting, ActionKind::RestoreSetting)),
    );
    if way != Direction::Undo {
        let stop = stages.iter().position(|stage| has(stage, ActionKind::StopService)).unwrap_or_default();
        let shared = |stage: &Stage| stage.steps.iter().any(|step| step.on != On::Each);
        let first = stages.iter().skip(stop).position(shared).map(|at| at + stop);
        let off =
            ServerSetting::ALL.into_iter().filter_map(|setting| stage(setting, ActionKind::ChangeSetting));
        insert(&mut stages, first, off);
    }
    let last = stage(ServerSetting::AvailabilityGroup, ActionKind::RestoreSetting);
    stages.extend(last.map(|stage| Stage { phase: Some(Phase::After), ..stage }));
    stages
}

/// The stage at that place waits for the new ones.
fn insert(stages: &mut Vec<Stage>, at: Option<usize>, new: impl Iterator<Item = Stage>) {
    let (at, new) = (at.unwrap_or(stages.len()), new.collect::<Vec<_>>());
    if let Some(next) = stages.get_mut(at).filter(|_| !new.is_empty()) {
        next.wait = Wait::All;
    }
    stages.splice(at..at, new);
}

/// None unless a database has the setting.
fn stage(cluster: &ClusterSpec, setting: ServerSetting, kind: ActionKind) -> Option<Stage> {
    let all = || cluster.databases.values().map(|spec| &spec.access.switched);
    all().find(|switched| switched.has(setting))?;
    let (off, on, hard) = match setting {
        ServerSetting::AgentJobs => ("pause jobs", "resume jobs", None),
        ServerSetting::Publications => {
            let longest = all().filter_map(|switched| Some(switched.replication.as_ref()?.timeout)).max();
            ("drop replication", "recreate replication", longest.map(|timeout| format!("{}ms", timeout.0)))
        }
        ServerSetting::AvailabilityGroup => ("leave the group", "rejoin the group", Some("24h".to_owned())),
    };
    let (name, undo) = if kind == ActionKind::ChangeSetting { (off, "revert") } else { (on, "") };
    let step = StepTemplate {
        with: With::Server(setting),
        undo: undo.to_owned(),
        hard: hard.map(Template::literal),
        ..StepTemplate::new(kind, On::Database)
    };
    Some(Stage::new(name, Wait::All, vec![step]))
}

/// Whether a step has something to do at this database.
pub(super) fn concerns(step: &StepTemplate, cluster: &ClusterSpec, database: &DatabaseName) -> bool {
    let With::Server(setting) = step.with else { return true };
    cluster.databases.get(database).is_some_and(|spec| spec.access.switched.has(setting))
}

/// `version` is the one that runs after this way.
pub(super) fn setting(setting: ServerSetting, database: &DatabaseName, version: &Version) -> Option<Setting> {
    let none = CommandSpec::plain(Vec::new(), limits::COMMAND);
    Some(Setting {
        name: SettingName::new(setting.as_str()).ok()?,
        read: none.clone(),
        write: none,
        value: ServerSetting::OFF.to_owned(),
        before: String::new(),
        by_hand: Vec::new(),
        loses_writes: setting != ServerSetting::AvailabilityGroup,
        built_in: Some(BuiltInSetting { database: database.clone(), setting, version: version.clone() }),
    })
}
