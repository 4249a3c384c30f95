//! Every program that a plan names, with the hosts on which it may run.

use super::{
    Action, Direction, Plan, SharedTarget, Step, Who,
    action::{CommandSpec, CredentialDelivery, Jobs, Probe, ServiceSpec, Until, UpgradeDatabase},
};
use crate::{
    command_line::changes_account,
    ids::{MemberName, StepId},
    spec::{BackupMethod, BalancerKind},
    step::{account::AccountQuery, release::ReleaseKind},
};
use serde::Serialize;
use std::collections::BTreeMap;

/// One entry of `plan show --commands`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct PlannedCommand {
    /// None for the program of a balancer or database, which several steps call.
    pub step: Option<StepId>,
    /// Whether that step belongs to the upgrade or to a rollback.
    pub direction: Option<Direction>,
    pub purpose: String,
    /// It runs on one of these.
    pub hosts: Vec<MemberName>,
    /// The account that runs it. `agent` is that of the host's agent.
    pub user: String,
    /// How to ask a host whether it would refuse the command, unless that has an account.
    #[serde(skip)]
    pub query: Option<AccountQuery>,
    pub argv: Vec<String>,
    pub shell: bool,
    pub env: BTreeMap<String, String>,
    /// Working directory, empty for the root.
    pub dir: String,
}

impl PlannedCommand {
    fn program(purpose: &str, argv: &[String]) -> Self {
        Self { purpose: purpose.to_owned(), user: "agent".to_owned(), argv: argv.to_vec(), ..Self::default() }
    }

    fn of(purpose: &str, spec: &CommandSpec) -> Self {
        Self::new(purpose, spec, false)
    }

    fn migration(step: &UpgradeDatabase) -> Self {
        let mut command = step.command.clone();
        if let CredentialDelivery::Application { unit, user, .. } = &step.credential {
            if command.unit.is_empty() {
                command.unit.clone_from(unit);
            }
            if !user.is_empty() {
                command.user.clone_from(user);
            }
        }
        let planned = Self::new("migrate", &command, true);
        match step.installs.as_deref().map(|release| &release.kind) {
            Some(ReleaseKind::Image(image))
                if command.user.is_empty() && (!command.unit.is_empty() || image.compose.is_some()) =>
            {
                Self { user: "user of the container".to_owned(), query: None, ..planned }
            }
            _ => planned,
        }
    }

    fn new(purpose: &str, spec: &CommandSpec, of_application: bool) -> Self {
        Self {
            user: match (spec.user.as_str(), spec.unit.as_str()) {
                ("", "")
                    if of_application
                        && !spec.argv.first().is_some_and(|program| changes_account(program)) =>
                {
                    "user of the service".to_owned()
                }
                ("", "") => "agent".to_owned(),
                ("", unit) => format!("user of {unit}"),
                (user, _) => user.to_owned(),
            },
            query: AccountQuery::about(purpose, spec, of_application),
            shell: spec.shell,
            env: spec.env.clone(),
            dir: spec.dir.clone(),
            ..Self::program(purpose, &spec.argv)
        }
    }
}

/// The commands of the steps in their order, then the programs of balancers and databases.
pub fn commands(plan: &Plan) -> Vec<PlannedCommand> {
    let mut all = Vec::new();
    for direction in [Direction::Forward, Direction::Undo, Direction::Restore] {
        for step in plan.way(direction) {
            all.extend(of_action(&step.action).into_iter().map(|command| PlannedCommand {
                step: Some(step.id),
                direction: Some(direction),
                hosts: hosts(plan, step),
                ..command
            }));
        }
    }
    let mut add = |hosts, purpose: String, argv: &[String]| {
        all.push(PlannedCommand { hosts, ..PlannedCommand::program(&purpose, argv) });
    };
    for (name, balancer) in &plan.targets.balancers {
        if let BalancerKind::Program { command } | BalancerKind::Nginx { command, .. } = &balancer.kind
            && !command.is_empty()
        {
            add(executors(plan, &SharedTarget::Balancer(name.clone())), format!("balancer {name}"), command);
        }
    }
    for (name, database) in &plan.targets.databases {
        if !database.access.pooler_reset.is_empty() {
            add(
                executors(plan, &SharedTarget::Database(name.clone())),
                format!("pooler of {name}"),
                &database.access.pooler_reset,
            );
        }
        if let BackupMethod::Program(command) = &database.backup_method {
            add(executors(plan, &SharedTarget::Database(name.clone())), format!("backup of {name}"), command);
        }
        if let Some(command) = database.admin.as_ref().and_then(|admin| admin.password.0.strip_prefix("cmd:"))
        {
            let argv: Vec<String> = command.split_whitespace().map(str::to_owned).collect();
            add(plan.targets.members.keys().cloned().collect(), format!("password of {name}"), &argv);
        }
    }
    all
}

/// The commands of an action that declare no account.
pub(crate) fn undeclared(action: &Action) -> impl Iterator<Item = AccountQuery> {
    of_action(action).into_iter().filter_map(|command| command.query)
}

fn executors(plan: &Plan, target: &SharedTarget) -> Vec<MemberName> {
    plan.policy.executors.iter().filter(|(of, _)| of == target).flat_map(|(_, who)| who.clone()).collect()
}

/// The agents that may get a step.
pub(crate) fn hosts(plan: &Plan, step: &Step) -> Vec<MemberName> {
    match &step.who {
        Who::Member(member) => vec![member.clone()],
        Who::MigratingNode(database) => plan.policy.upgraders.get(database).cloned().unwrap_or_default(),
        Who::Executor | Who::ExecutorNotMigrating => {
            step.target.shared().map(|target| executors(plan, &target)).unwrap_or_default()
        }
    }
}

fn of_action(action: &Action) -> Vec<PlannedCommand> {
    let one = |purpose, spec| vec![PlannedCommand::of(purpose, spec)];
    let until = |until: &Option<Until>| until.iter().flat_map(|until| of_probes(&until.probes)).collect();
    match action {
        Action::WaitForJobs(member) => member.jobs.iter().flat_map(|jobs| listing(jobs)).collect(),
        Action::StopService(stop) => {
            let before = stop.jobs.iter().flat_map(|jobs| {
                jobs.before_stop
                    .iter()
                    .map(|spec| PlannedCommand::of("before stop", spec))
                    .chain(listing(jobs))
            });
            before.chain(of_service(&stop.service, false)).collect()
        }
        Action::StartService(start) => {
            let after = start.jobs.iter().flat_map(|jobs| &jobs.after_start);
            let after = after.map(|spec| PlannedCommand::of("after start", spec));
            of_service(&start.service, true).into_iter().chain(after).collect()
        }
        Action::UpgradeDatabase(upgrade) => {
            [vec![PlannedCommand::migration(upgrade)], until(&upgrade.until)].concat()
        }
        Action::Run(run) => [one("run", &run.command), of_probes(&run.done), until(&run.until)].concat(),
        Action::Prove(prove) => of_probes(&prove.probes),
        Action::ChangeSetting(setting) | Action::RestoreSetting(setting) | Action::KeepSetting(setting) => {
            let both = [one("read setting", &setting.read), one("write setting", &setting.write)];
            if setting.built_in.is_some() { Vec::new() } else { both.concat() }
        }
        Action::StageRelease(stage) => match stage.release.as_ref().map(|release| &release.kind) {
            Some(ReleaseKind::InPlace(tree)) => vec![PlannedCommand {
                user: "owner of the installation".to_owned(),
                ..PlannedCommand::program("install", &tree.install)
            }],
            _ => Vec::from_iter(stage.assembly.as_ref().map(|assembly| PlannedCommand {
                user: "owner of the installation".to_owned(),
                ..PlannedCommand::program("install modules", &assembly.tool)
            })),
        },
        Action::SwitchRelease(_)
        | Action::Drain(_)
        | Action::Admit(_)
        | Action::ProveNoWriters(_)
        | Action::Backup(_)
        | Action::ProveBackup(_)
        | Action::LockOut(_)
        | Action::CreateLogin(_)
        | Action::AdmitMigration(_)
        | Action::CloseGrant(_)
        | Action::Unlock(_)
        | Action::RestoreDatabase(_)
        | Action::CheckSchema(_)
        | Action::MaintenanceOn(_)
        | Action::MaintenanceOff(_)
        | Action::CopyFiles(_)
        | Action::CleanUp(_) => Vec::new(),
    }
}

fn listing(jobs: &Jobs) -> Option<PlannedCommand> {
    Some(PlannedCommand::new("list jobs", jobs.command.as_ref()?, true))
}

fn of_service(service: &ServiceSpec, starts: bool) -> Vec<PlannedCommand> {
    match service {
        ServiceSpec::Process { command, .. } => {
            starts.then(|| PlannedCommand::of("start", command)).into_iter().collect()
        }
        ServiceSpec::Command { start, stop, status, .. } => {
            let change =
                if starts { PlannedCommand::of("start", start) } else { PlannedCommand::of("stop", stop) };
            vec![change, PlannedCommand::of("status", status)]
        }
        ServiceSpec::Systemd { units, .. } => {
            let (purpose, verb) = if starts { ("start", "restart") } else { ("stop", "stop") };
            vec![PlannedCommand::program(
                purpose,
                &[&["systemctl".to_owned(), verb.to_owned()], &units[..]].concat(),
            )]
        }
        ServiceSpec::Compose { project, .. } if starts => {
            vec![PlannedCommand::program(
                "start",
                &project.for_services(&[&crate::compose::UP[..], &["--detach"]].concat()),
            )]
        }
        ServiceSpec::Compose { project, .. } => {
            vec![PlannedCommand::program("stop", &project.for_services(&["stop"]))]
        }
        ServiceSpec::Windows(windows) => {
            vec![
                PlannedCommand::program("services", &windows.sc),
                PlannedCommand::program("sites", &windows.appcmd),
            ]
        }
    }
}

fn of_probes(probes: &[Probe]) -> Vec<PlannedCommand> {
    let commands = probes.iter().filter_map(|probe| match probe {
        Probe::Command { command, .. } => Some(PlannedCommand::new("check", command, true)),
        _ => None,
    });
    commands.collect()
}
