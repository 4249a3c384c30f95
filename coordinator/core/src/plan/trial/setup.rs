//! What a trial does around the migration, by the steps that the plan has for the same member.

use crate::{
    ids::{DatabaseName, MemberName},
    plan::{
        Action, ActionKind, Plan, Step, Target,
        action::{Probe, ServiceSpec, SwitchRelease, Until},
    },
    profile::Profile,
    spec::trial::TrialSettings,
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const POOLER_PORT: u16 = 6432;

/// The next start in the sandbox finds what this one has left.
const STOP_WAIT: Millis = Millis::from_secs(10);

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct TrialSetup {
    pub release: String,
    /// From the cluster file.
    pub settings: TrialSettings,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub free_space: BTreeMap<DatabaseName, u64>,
    /// Links that are switched before the migration.
    pub switches: Vec<SwitchRelease>,
    /// The switch to the new release's directory, wherever the plan has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub directory: Option<SwitchRelease>,
    /// Directories that the plan copies before the migration, as (from, to). The sandbox shows each original at its copy's place.
    #[serde(default)]
    pub copies: Vec<(String, String)>,
    /// Steps that prepare the migration, and that a trial does not take.
    pub omitted: Vec<String>,
    /// How the new release is started, or why it is not; none from an agent older than 0.3.0.
    pub start: Option<Result<TrialStart, String>>,
    /// The same for the old release, after a rollback.
    #[serde(default)]
    pub old_start: Option<Result<TrialStart, String>>,
    /// The databases whose later writes a rollback would keep.
    #[serde(default)]
    pub keeps_writes: BTreeSet<DatabaseName>,
    /// Whether no plan stands behind the trial. Its migration may then use the application's own login.
    #[serde(skip)]
    pub local: bool,
    /// The plan will expect the schema version that this trial reaches, even an unchanged one.
    #[serde(default)]
    pub finds_schema: bool,
}

/// The start of a release on the copy.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct TrialStart {
    /// Links that are switched before it.
    pub switches: Vec<SwitchRelease>,
    pub service: ServiceSpec,
    pub until: Until,
    /// How long that may take to pass.
    pub within: Millis,
}

impl TrialSetup {
    /// Adds what only the profile says. `plan` and `member` are those that it was made for.
    pub fn follow(&mut self, profile: &Profile, plan: &Plan, member: &MemberName) {
        self.finds_schema = profile.schema.as_ref().is_some_and(|schema| schema.from_trial);
        let matters =
            |step: &&Step| profile.stages.iter().all(|stage| stage.affects_trial || stage.name != step.stage);
        let steps = own_steps(&plan.steps, member)
            .take_while(|step| step.action.kind() != ActionKind::UpgradeDatabase);
        self.omitted = omitted(&Vec::from_iter(steps.filter(matters)));
    }

    pub(super) fn of(plan: &Plan, member: &MemberName, settings: &TrialSettings) -> Self {
        let steps: Vec<&Step> = own_steps(&plan.steps, member).collect();
        let migration = steps
            .iter()
            .position(|step| step.action.kind() == ActionKind::UpgradeDatabase)
            .unwrap_or_default();
        let (before, _) = steps.split_at(migration);
        let mut settings = settings.clone();
        if settings.database_ports.is_empty()
            && plan.targets.databases.values().any(|database| !database.access.poolers.is_empty())
        {
            settings.database_ports.push(POOLER_PORT);
        }
        let start = match &settings.start {
            Some(command) if command.is_empty() => {
                Err("the cluster file says trial.start = false".to_owned())
            }
            _ if plan
                .steps
                .iter()
                .filter(|step| step.action.kind() == ActionKind::UpgradeDatabase)
                .count()
                > 1 =>
            {
                Err("its databases are migrated one at a time, and a trial copies them so".to_owned())
            }
            _ => start(&steps),
        };
        let release = plan.bound.members.get(member).map(|bound| bound.release.clone()).unwrap_or_default();
        Self {
            settings,
            free_space: BTreeMap::new(),
            release,
            switches: switches(before),
            directory: plan.link_switch_of(member).cloned(),
            copies: copies(before),
            omitted: omitted(before),
            start: Some(start),
            old_start: Some(self::start(&Vec::from_iter(own_steps(&plan.restore, member)))),
            keeps_writes: plan
                .migrated()
                .filter(|name| plan.cannot_keep_writes(name).is_none())
                .cloned()
                .collect(),
            local: false,
            finds_schema: false,
        }
    }
}

/// All steps but those on other members.
fn own_steps<'a>(steps: &'a [Step], member: &MemberName) -> impl Iterator<Item = &'a Step> {
    steps.iter().filter(move |step| !matches!(&step.target, Target::Member(other) if other != member))
}

fn start(steps: &[&Step]) -> Result<TrialStart, String> {
    let first = steps.iter().enumerate().find_map(|(at, step)| match &step.action {
        Action::StartService(start) => Some((steps.split_at(at), &start.service)),
        _ => None,
    });
    let ((before, after), service) = first.ok_or("the plan does not start it")?;
    if let Some(step) = omitted(before).first() {
        return Err(format!("it may need {step}"));
    }
    let check = after.iter().find_map(|step| match &step.action {
        Action::Prove(check) if check.by_hand.is_empty() => Some((check, step.deadline.hard)),
        _ => None,
    });
    let (check, within) = check.ok_or("it has no health check")?;
    let probes: Vec<Probe> =
        check.probes.iter().filter(|probe| !matches!(probe, Probe::Sql { .. })).cloned().collect();
    if probes.is_empty() {
        return Err("its health check asks only the live database".to_owned());
    }
    let log = match service {
        ServiceSpec::Process { log, .. } => log.clone(),
        ServiceSpec::Command { .. }
        | ServiceSpec::Windows(_)
        | ServiceSpec::Systemd { .. }
        | ServiceSpec::Compose { .. } => String::new(),
    };
    let until = Until {
        probes,
        settle: check.settle,
        interval: check.interval,
        stop_wait: STOP_WAIT,
        log,
        stays: false,
    };
    Ok(TrialStart { switches: switches(before), service: service.clone(), until, within })
}

fn switches(steps: &[&Step]) -> Vec<SwitchRelease> {
    steps
        .iter()
        .filter_map(|step| match &step.action {
            // Other kinds of release are installed with the migration.
            Action::SwitchRelease(switch) if switch.release.is_none() => Some(switch.clone()),
            _ => None,
        })
        .collect()
}

fn copies(steps: &[&Step]) -> Vec<(String, String)> {
    steps
        .iter()
        .filter_map(|step| match &step.action {
            Action::CopyFiles(copy) if !copy.ahead => Some((copy.from.clone(), copy.to.clone())),
            _ => None,
        })
        .collect()
}

fn omitted(steps: &[&Step]) -> Vec<String> {
    let omitted = steps.iter().filter(|step| match &step.action {
        Action::Run(run) => !run.only_looks(),
        _ => step.may_install(),
    });
    omitted
        .map(|step| format!("step {} ({}), which a trial does not run", step.id, step.action.kind()))
        .collect()
}
