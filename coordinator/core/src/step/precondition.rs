//! What must hold for a step to work. [`Action::preconditions`](super::Action::preconditions) says which step needs what.

use super::action::{
    Action, CommandSpec, CredentialDelivery, Probe, Prove, ServiceAction, ServiceSpec, Setting, StageRelease,
    SwitchRelease, UpgradeDatabase,
};
use super::release::{Release, ReleaseKind};
use crate::{
    ids::{BalancerName, DatabaseName, SettingName},
    path::is_absolute,
};
use serde::{Deserialize, Serialize};

/// One thing that a step needs, of every agent that may get the step.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Precondition {
    /// Something on its own host.
    Host(HostCondition),
    /// The application's status and its health check agree.
    Application,
    /// The agent can set the balancer's servers.
    Balancer(BalancerName),
    /// The agent can lock the database, back it up and restore it.
    Database(DatabaseName),
    /// Nobody writes once the members are stopped.
    OnlyMembersWrite(DatabaseName),
    /// A temporary login gets in from the host, and no other tool holds the migration's lock.
    Migratable(DatabaseName),
    /// systemd starts a command with the settings of this service.
    Launch(String),
    /// The command that resets its poolers can be started, if it has one.
    PoolerReset(DatabaseName),
    /// The setting can be read and changed.
    Setting(SettingName),
}

/// What a host can tell without changing anything.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HostCondition {
    /// The system would start this program.
    Program(String),
    Directory(String),
    File(String),
    /// This is a link, or nothing is there.
    Link(String),
    /// This template can be filled in, and has a place for the password.
    LoginTemplate(String),
    /// One of these URLs or `HOST:PORT` leads to this host.
    OwnAddress(Vec<String>),
    /// Nothing is known that would keep this release from being staged.
    Release(Box<Release>),
}

impl HostCondition {
    /// The file that it is about, which an earlier step may make.
    pub const fn path_mut(&mut self) -> Option<&mut String> {
        match self {
            Self::Program(path) | Self::Directory(path) | Self::File(path) | Self::LoginTemplate(path) => {
                Some(path)
            }
            Self::Link(_) | Self::OwnAddress(_) | Self::Release(_) => None,
        }
    }
}

impl Action {
    /// The preconditions on its host without which the step cannot work, so that it does not begin. Those that only predict
    /// trouble are left to the preflight checks, where a person can waive them.
    ///
    /// `reverts`: the step puts a recorded value back.
    pub fn start_conditions(&self, reverts: bool) -> Vec<HostCondition> {
        let conditions = self.preconditions().into_iter().filter_map(|need| match (self, need) {
            // A health check waits for what is not there yet.
            (Self::Prove(_), _) => None,
            // The link gets its recorded target, whatever directory the plan names.
            (Self::SwitchRelease(_), Precondition::Host(HostCondition::Directory(_))) if reverts => None,
            // The server may ask for no password.
            (_, Precondition::Host(HostCondition::LoginTemplate(path))) => Some(HostCondition::File(path)),
            (_, Precondition::Host(condition)) => Some(condition),
            // The adapter of a database, a balancer or a setting evaluates these in its own check before the step.
            _ => None,
        });
        conditions.collect()
    }
}

/// Whether a path is known before the rollout.
fn is_fixed(path: &str) -> bool {
    !path.is_empty() && !["{database.", "{token}", "{setting."].iter().any(|value| path.contains(value))
}

pub(super) fn directory(path: &str) -> Vec<Precondition> {
    Vec::from_iter(is_fixed(path).then(|| Precondition::Host(HostCondition::Directory(path.to_owned()))))
}

pub(super) fn command(command: &CommandSpec) -> Vec<Precondition> {
    let program = command.argv.first().filter(|_| !command.shell).and_then(|program| {
        match (is_absolute(program), program.contains('/')) {
            (false, true) => Some(format!("{}/{program}", command.dir)),
            (false, false) if command.env.contains_key("PATH") => None,
            _ => Some(program.clone()),
        }
    });
    let program =
        program.filter(|program| is_fixed(program)).map(HostCondition::Program).map(Precondition::Host);
    program.into_iter().chain(directory(&command.dir)).collect()
}

pub(super) fn service(step: &ServiceAction, starts: bool) -> Vec<Precondition> {
    let mut needs = match (&step.service, starts) {
        (ServiceSpec::Process { command: run, .. } | ServiceSpec::Command { start: run, .. }, true)
        | (ServiceSpec::Command { stop: run, .. }, false) => command(run),
        (ServiceSpec::Process { .. }, false)
        | (ServiceSpec::Windows(_) | ServiceSpec::Systemd { .. } | ServiceSpec::Compose { .. }, _) => {
            Vec::new()
        }
    };
    needs.push(Precondition::Application);
    needs
}

pub(super) fn migration(step: &UpgradeDatabase) -> Vec<Precondition> {
    // The release brings the tool along.
    let mut needs = if step.installs.is_some() { Vec::new() } else { command(&step.command) };
    if let CredentialDelivery::Application { files, .. } = &step.credential {
        needs.extend(files.iter().cloned().map(HostCondition::File).map(Precondition::Host));
    }
    if let CredentialDelivery::FileTemplate { template } = &step.credential {
        let told_otherwise = step.command.env.values().any(|value| value.contains("{credential.password}"));
        let condition = if told_otherwise { HostCondition::File } else { HostCondition::LoginTemplate };
        needs.push(Precondition::Host(condition(template.clone())));
    }
    let unit = match &step.credential {
        CredentialDelivery::Application { unit, .. } if step.command.unit.is_empty() => unit,
        _ => &step.command.unit,
    };
    // The unit of an image only starts the engine.
    let is_image =
        step.installs.as_ref().is_some_and(|release| matches!(release.kind, ReleaseKind::Image(_)));
    needs.extend((!unit.is_empty() && !is_image).then(|| Precondition::Launch(unit.clone())));
    needs.push(Precondition::Migratable(step.database.clone()));
    needs
}

pub(super) fn health_check(step: &Prove) -> Vec<Precondition> {
    // A person may yet install what is asked.
    if !step.by_hand.is_empty() {
        return Vec::new();
    }
    let programs = step.probes.iter().flat_map(|probe| match probe {
        Probe::Command { command: run, .. } => command(run),
        _ => Vec::new(),
    });
    // A service's name leads to no other host.
    let addresses = step
        .probes
        .iter()
        .filter_map(Probe::address)
        .filter(|address| !crate::compose::is_service_address(address));
    let addresses: Vec<String> = addresses.map(str::to_owned).collect();
    programs
        .chain((!addresses.is_empty()).then_some(Precondition::Host(HostCondition::OwnAddress(addresses))))
        .collect()
}

pub(super) fn setting(step: &Setting) -> Vec<Precondition> {
    [command(&step.write), vec![Precondition::Setting(step.name.clone())]].concat()
}

pub(super) fn stage(step: &StageRelease) -> Vec<Precondition> {
    match (&step.release, &step.assembly) {
        (Some(release), _) => vec![Precondition::Host(HostCondition::Release(release.clone()))],
        (None, Some(assembly)) => {
            let archives = [&step.source, &assembly.previous].map(|path| HostCondition::File(path.clone()));
            let tool = assembly.tool.first().cloned().map(HostCondition::Program);
            let needs = archives.into_iter().chain(tool).map(Precondition::Host);
            needs.chain(directory(&assembly.additions)).collect()
        }
        (None, None) => directory(if step.source.is_empty() { &step.directory } else { &step.source }),
    }
}

pub(super) fn switch(step: &SwitchRelease) -> Vec<Precondition> {
    match step.release {
        Some(_) => Vec::new(),
        None => {
            [vec![Precondition::Host(HostCondition::Link(step.link.clone()))], directory(&step.directory)]
                .concat()
        }
    }
}
