//! What a profile wants to be looked at before a plan is made.

use super::{
    Profile,
    model::{CommandTemplate, Members, On, SettingTemplate, VersionTemplate, With},
    resolve::{TemplateScope, Unfilled, Versions},
};
use crate::{
    ids::{DatabaseName, MemberName, SettingName},
    spec::{ClusterSpec, CommandKind},
    step::{
        ActionKind,
        action::{CommandSpec, OnAgentLoss},
        limits,
    },
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum VersionQuery {
    /// First line of a file.
    File(String),
    /// The last path component a link points to.
    Link(String),
    /// First line of a command's output.
    Command(CommandSpec),
    /// What the package manager says, or the tag of the image.
    Release(Box<crate::step::release::Release>),
}

impl Profile {
    pub fn version_query(&self, spec: &ClusterSpec, member: &MemberName) -> Result<VersionQuery, Unfilled> {
        let scope = TemplateScope::new(self, spec).of_member(member);
        // Which versions the release is about makes no difference to this question.
        let any = &Version::new("0").map_err(|error| Unfilled::NoMeaning(error.to_string()))?;
        if let Some(release) =
            scope.with_versions(Versions { from: any, to: any, version: any }).release(any, any)?
        {
            return Ok(VersionQuery::Release(release));
        }
        scope.declared_version()?.map_or_else(|| scope.release_link().map(VersionQuery::Link), Ok)
    }

    /// The SQL that answers this database's schema version; empty if the profile has none.
    pub fn schema_query(&self, spec: &ClusterSpec, database: &DatabaseName) -> Result<String, Unfilled> {
        let scope = TemplateScope::new(self, spec).of_database(database);
        self.schema.as_ref().map_or(Ok(String::new()), |schema| scope.text(&schema.query))
    }

    /// The settings of databases that a rollout of this cluster changes.
    pub(crate) fn shared_changes<'a>(
        &'a self,
        scope: TemplateScope<'a>,
    ) -> impl Iterator<Item = &'a SettingTemplate> {
        let changed = move |setting: &&SettingTemplate| {
            self.steps_of(ActionKind::ChangeSetting).any(|step| {
                scope.holds(&step.when) && matches!(&step.with, With::Setting(name) if *name == setting.name)
            })
        };
        self.settings.iter().filter(|setting| setting.on == On::Database).filter(changed)
    }

    /// By setting, the command that tells whether a rollout could change it for this database. One that names the versions is
    /// left out: only a plan knows them.
    pub fn setting_looks(
        &self,
        spec: &ClusterSpec,
        database: &DatabaseName,
    ) -> Result<BTreeMap<SettingName, CommandSpec>, Unfilled> {
        let scope = TemplateScope::new(self, spec).of_database(database);
        let settings = self.shared_changes(scope);
        looks(&scope, settings.map(|setting| (setting, setting.said_ready(&scope).unwrap_or(&setting.read))))
    }

    /// The same for what a member changes of its own before the upgrade. What it changes later may not be there yet.
    pub fn own_setting_looks(
        &self,
        spec: &ClusterSpec,
        member: &MemberName,
    ) -> Result<BTreeMap<SettingName, CommandSpec>, Unfilled> {
        let scope = TemplateScope::new(self, spec).of_member(member);
        let steps = self.stages.iter().flat_map(|stage| &stage.steps);
        let early = steps.take_while(|step| step.kind != ActionKind::UpgradeDatabase);
        let changes = early.filter(|step| {
            let is_for = |members: &Members| spec.members.get(member).is_some_and(|own| members.hold(own));
            let here = step.on == On::Each && step.members.as_ref().is_none_or(is_for);
            step.kind == ActionKind::ChangeSetting && here && scope.holds(&step.when)
        });
        let settings = changes.filter_map(|step| {
            self.settings
                .iter()
                .find(|setting| matches!(&step.with, With::Setting(name) if *name == setting.name))
        });
        looks(&scope, settings.map(|setting| (setting, &setting.read)))
    }

    /// Paths in a release that each member has for itself.
    pub fn release_own(&self, spec: &ClusterSpec) -> Result<Vec<String>, Unfilled> {
        TemplateScope::new(self, spec).uncompared()
    }

    pub fn release_directory(
        &self,
        spec: &ClusterSpec,
        member: &MemberName,
        version: &Version,
    ) -> Result<String, Unfilled> {
        let versions = Versions { from: version, to: version, version };
        TemplateScope::new(self, spec).of_member(member).with_versions(versions).release_directory()
    }
}

impl TemplateScope<'_> {
    /// The `[[version]]` that applies.
    pub(super) fn declared_version(&self) -> Result<Option<VersionQuery>, Unfilled> {
        let query = self.choose(&self.profile.version).map(|template| match template {
            VersionTemplate::File(file) => self.text(file).map(VersionQuery::File),
            VersionTemplate::Link(link) => self.text(link).map(VersionQuery::Link),
            VersionTemplate::Command(command) => {
                command_spec(self, command, CommandKind::Version).map(VersionQuery::Command)
            }
        });
        query.transpose()
    }
}

impl SettingTemplate {
    /// Its `ready`, unless that is a parameter that the cluster file leaves empty.
    pub(crate) fn said_ready(&self, scope: &TemplateScope<'_>) -> Option<&CommandTemplate> {
        let ready = self.ready.as_ref()?;
        let empty = scope.list(&ready.argv).is_ok_and(|argv| argv.is_empty());
        (!empty).then_some(ready)
    }
}

/// These commands by setting, but for those that name the versions.
fn looks<'a>(
    scope: &TemplateScope<'_>,
    commands: impl Iterator<Item = (&'a SettingTemplate, &'a CommandTemplate)>,
) -> Result<BTreeMap<SettingName, CommandSpec>, Unfilled> {
    let looks = commands.map(|(setting, command)| {
        Ok((setting.name.clone(), command_spec(scope, command, CommandKind::Step)?))
    });
    looks.filter(|look| !matches!(look, Err(Unfilled::NoMeaning(_)))).collect()
}

pub(crate) fn command_spec(
    scope: &TemplateScope<'_>,
    command: &CommandTemplate,
    kind: CommandKind,
) -> Result<CommandSpec, Unfilled> {
    let argv = scope.list(&command.argv)?;
    if argv.first().is_none_or(String::is_empty) {
        return Err(Unfilled::NotA(argv.join(" "), "a command: the program is missing"));
    }
    let unit = super::units::service_name(&scope.text(&command.unit)?)?;
    let is_in_container = kind == CommandKind::Migration
        && matches!(
            scope.text(&scope.profile.release.kind).as_deref(),
            Ok("podman" | "docker" | super::release::COMPOSE)
        );
    // A unit or a container brings its own default.
    let accounts = &scope.spec.accounts;
    let user = match (accounts.named(kind), scope.text(&command.user)?) {
        ("", of_profile) if !of_profile.is_empty() => of_profile,
        _ if unit.is_empty() && !is_in_container => accounts.of(kind, &argv),
        (named, _) => named.to_owned(),
    };
    let outlives_agent = matches!(kind, CommandKind::Migration | CommandKind::Process);
    let on_agent_loss = if outlives_agent { OnAgentLoss::Finish } else { OnAgentLoss::Kill };
    Ok(CommandSpec {
        argv,
        env: scope.table(&command.env)?,
        dir: scope.text(&command.dir)?,
        shell: command.shell,
        timeout: command.timeout.as_ref().map_or(Ok(limits::COMMAND), |t| scope.duration(t))?,
        success: command.success.clone(),
        restart: command.restart.clone(),
        busy: command.busy.clone(),
        on_agent_loss,
        unit,
        user,
    })
}
