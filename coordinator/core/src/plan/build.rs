//! Makes actions from a profile's templates, filled in for one member or database.

use super::{
    action::{
        Action, ActionKind, CheckSchema, CommandSpec, CopyFiles, CredentialDelivery, DatabaseAction, Probe,
        Prove, RunCommand, SchemaProbe, ServiceAction, ServiceSpec, Setting, StageRelease, SwitchRelease,
        Until, UpgradeDatabase, WindowsService,
    },
    expand::Problem,
    observed::PlanInput,
    probes::{probe_of, units_active},
    rolling, stay,
};
use crate::{
    fault::{Fault, FaultCode},
    ids::{DatabaseName, Digest, MemberName},
    path::lies_in,
    profile::{
        Profile, command_spec,
        model::{Alternative, CredentialTemplate, ServiceTemplate, StepTemplate, With},
        proof::{ProbeTemplate, ProofTemplate, UntilTemplate},
        resolve::{TemplateScope, Unfilled, Versions},
    },
    spec::CommandKind,
    step::release::Release,
    version::Version,
};

/// Makes actions of one way.
#[derive(Clone, Copy)]
pub(super) struct Build<'a> {
    input: &'a PlanInput<'a>,
    versions: Versions<'a>,
    /// Hash of the tree every member's staged release must have, if one was staged before.
    tree: Option<&'a Digest>,
}

impl<'a> Build<'a> {
    /// `version` is the one the steps are about: the new one in the upgrade, the old one in a rollback.
    pub(super) fn new(
        input: &'a PlanInput<'a>,
        from: &'a Version,
        version: &'a Version,
        tree: Option<&'a Digest>,
    ) -> Self {
        Self { input, versions: Versions { from, to: input.to, version }, tree }
    }

    pub(super) fn scope(&self) -> TemplateScope<'a> {
        TemplateScope::new(self.input.profile, self.input.cluster).with_versions(self.versions)
    }

    pub(super) fn member_action(
        &self,
        step: &StepTemplate,
        member: &'a MemberName,
    ) -> Result<Action, Problem> {
        let scope = self.scope().of_member(member);
        let version = self.versions.version.clone();
        let release = self.release(&scope)?;
        // Other kinds of release have no link, and no directory of the site's.
        let stored =
            release.as_ref().map(|release| format!("{}/{version}", release.store)).unwrap_or_default();
        match step.kind {
            ActionKind::StageRelease if release.is_some() => Ok(Action::StageRelease(StageRelease {
                source: String::new(),
                directory: stored,
                version,
                tree: String::new(),
                own: Vec::new(),
                release,
                assembly: None,
            })),
            ActionKind::SwitchRelease if release.is_some() => Ok(Action::SwitchRelease(SwitchRelease {
                link: String::new(),
                data: Vec::new(),
                directory: stored,
                version,
                release,
            })),
            ActionKind::StageRelease => Ok(Action::StageRelease(StageRelease {
                source: match scope.archive()? {
                    Some(archive) => archive,
                    None => scope.text(&self.input.profile.release.source)?,
                },
                assembly: scope.assembly(self.versions.from)?,
                directory: scope.release_directory()?,
                version,
                tree: self.tree.map(|digest| digest.0.clone()).unwrap_or_default(),
                own: scope.uncompared()?,
                release: None,
            })),
            ActionKind::SwitchRelease => Ok(Action::SwitchRelease(SwitchRelease {
                link: scope.release_link()?,
                data: scope.data()?,
                directory: scope.release_directory()?,
                version,
                release: None,
            })),
            ActionKind::StopService => {
                let from = self.versions.from;
                Ok(Action::StopService(Self::service(self.input.profile, &scope, member, from)?))
            }
            ActionKind::WaitForJobs => {
                let from = self.versions.from;
                Ok(Action::WaitForJobs(Self::service(self.input.profile, &scope, member, from)?))
            }
            ActionKind::StartService => {
                Ok(Action::StartService(Self::service(self.input.profile, &scope, member, &version)?))
            }
            ActionKind::Prove => match &step.prove {
                Some(proof) => {
                    let by_hand = scope.list(&step.by_hand)?;
                    Ok(Action::Prove(Prove { by_hand, ..self.prove(proof, member, step.kind)? }))
                }
                None => Err(misplaced(step.kind)),
            },
            ActionKind::Run => self.run(&scope, step),
            ActionKind::ChangeSetting | ActionKind::RestoreSetting | ActionKind::KeepSetting => {
                self.setting(&scope, step)
            }
            ActionKind::Drain
            | ActionKind::Admit
            | ActionKind::ProveNoWriters
            | ActionKind::Backup
            | ActionKind::ProveBackup
            | ActionKind::LockOut
            | ActionKind::CreateLogin
            | ActionKind::AdmitMigration
            | ActionKind::UpgradeDatabase
            | ActionKind::CloseGrant
            | ActionKind::Unlock
            | ActionKind::RestoreDatabase
            | ActionKind::CheckSchema
            | ActionKind::CopyFiles
            | ActionKind::CleanUp
            | ActionKind::MaintenanceOn
            | ActionKind::MaintenanceOff => Err(misplaced(step.kind)),
        }
    }

    /// The change to the version that the steps are about, unless releases are directories.
    pub(super) fn release(&self, scope: &TemplateScope<'a>) -> Result<Option<Box<Release>>, Unfilled> {
        let Versions { from, to, version } = self.versions;
        scope.release(version, if version == to { from } else { to })
    }

    fn run(&self, scope: &TemplateScope<'a>, step: &StepTemplate) -> Result<Action, Problem> {
        if let With::Planned(run) = &step.with {
            return Ok(Action::Run(run.clone()));
        }
        let With::Run { command, until } = &step.with else { return Err(misplaced(step.kind)) };
        let done = step.prove.as_ref().map(|proof| self.probes(scope, &proof.probes, CommandKind::Step));
        Ok(Action::Run(RunCommand {
            command: command_spec(scope, command, CommandKind::Step)?,
            done: done.transpose()?.unwrap_or_default(),
            until: self.until(scope, until.as_ref())?,
            reboot: None,
        }))
    }

    fn setting(&self, scope: &TemplateScope<'a>, step: &StepTemplate) -> Result<Action, Problem> {
        let With::Setting(name) = &step.with else { return Err(misplaced(step.kind)) };
        let found = self.input.profile.settings.iter().find(|setting| setting.name == *name);
        let Some(template) = found else { return Err(misplaced(step.kind)) };
        let setting = Setting {
            name: name.clone(),
            read: command_spec(scope, &template.read, CommandKind::Step)?,
            write: command_spec(scope, &template.write, CommandKind::Step)?,
            value: scope.text(&template.value)?,
            before: scope.text(&template.before)?,
            by_hand: scope.list(&step.by_hand)?,
            loses_writes: template.loses_writes,
            built_in: None,
        };
        match step.kind {
            ActionKind::ChangeSetting => Ok(Action::ChangeSetting(setting)),
            ActionKind::RestoreSetting => Ok(Action::RestoreSetting(setting)),
            ActionKind::KeepSetting => Ok(Action::KeepSetting(setting)),
            kind => Err(misplaced(kind)),
        }
    }

    fn until(
        &self,
        scope: &TemplateScope<'a>,
        until: Option<&UntilTemplate>,
    ) -> Result<Option<Until>, Problem> {
        let applies = |until: &&UntilTemplate| until.probes.iter().any(|probe| scope.holds(&probe.when));
        let Some(until) = until.filter(applies) else { return Ok(None) };
        Ok(Some(Until {
            probes: self.probes(scope, &until.probes, CommandKind::Health)?,
            settle: scope.duration(&until.settle)?,
            interval: scope.duration(&until.interval)?,
            stop_wait: scope.duration(&until.stop_wait)?,
            log: scope.text(&until.log)?,
            stays: scope.flag(&until.stays)?,
        }))
    }

    pub(super) fn service(
        profile: &Profile,
        scope: &TemplateScope<'_>,
        member: &MemberName,
        version: &Version,
    ) -> Result<ServiceAction, Problem> {
        let service = match scope.choose(&profile.service) {
            None => return Err(problem("no [[service]] of the profile applies")),
            Some(ServiceTemplate::Process { command, log, stop_wait }) => ServiceSpec::Process {
                command: command_spec(scope, command, CommandKind::Process)?,
                log: scope.text(log)?,
                stop_wait: scope.duration(stop_wait)?,
            },
            Some(ServiceTemplate::Command { start, stop, status, log }) => ServiceSpec::Command {
                start: command_spec(scope, start, CommandKind::Control)?,
                stop: command_spec(scope, stop, CommandKind::Control)?,
                status: command_spec(scope, status, CommandKind::Control)?,
                log: scope.text(log)?,
            },
            Some(ServiceTemplate::Systemd { wait, log, .. }) => match scope.units()? {
                units if units.is_empty() => return Err(problem("the service names no unit")),
                units => ServiceSpec::Systemd { units, wait: scope.duration(wait)?, log: scope.text(log)? },
            },
            Some(ServiceTemplate::Compose { wait, .. }) => {
                ServiceSpec::Compose { project: scope.project()?, wait: scope.duration(wait)? }
            }
            Some(ServiceTemplate::Windows { sc, appcmd, sites, pools, services, wait, log }) => {
                let service = WindowsService {
                    sc: scope.list(sc)?,
                    appcmd: scope.list(appcmd)?,
                    sites: scope.list(sites)?,
                    pools: scope.list(pools)?,
                    services: scope.list(services)?,
                    wait: scope.duration(wait)?,
                    log: scope.text(log)?,
                };
                // Of nothing it would be true that all of it is stopped.
                if service.sites.is_empty() && service.pools.is_empty() && service.services.is_empty() {
                    return Err(problem("the service names no site, no pool and no service"));
                }
                ServiceSpec::Windows(service)
            }
        };
        Ok(ServiceAction { member: member.clone(), service, version: version.clone(), jobs: None })
    }

    /// What is done once for a database and what belongs to it, by its executor.
    pub(super) fn shared_action(
        &self,
        step: &StepTemplate,
        database: &'a DatabaseName,
    ) -> Result<Action, Problem> {
        let scope = self.scope().of_database(database);
        match (step.kind, &step.with) {
            (ActionKind::Run, _) => self.run(&scope, step),
            (_, With::Setting(_)) => self.setting(&scope, step),
            (kind, With::Server(setting)) => {
                match (kind, super::switched::setting(*setting, database, self.versions.version)) {
                    (ActionKind::ChangeSetting, Some(setting)) => Ok(Action::ChangeSetting(setting)),
                    (ActionKind::RestoreSetting, Some(setting)) => Ok(Action::RestoreSetting(setting)),
                    _ => Err(misplaced(kind)),
                }
            }
            (ActionKind::CopyFiles, With::Copy { from, to, .. } | With::CopyAhead { from, to }) => {
                let (from, to) = (scope.text(from)?, scope.text(to)?);
                // The new release would write into what the old one goes back to.
                if lies_in(&to, &from) || lies_in(&from, &to) {
                    return Err(problem("files would be copied into their own directory"));
                }
                let (database, set) = (database.clone(), self.set(database));
                if let With::Copy { ahead, .. } = &step.with {
                    scope.flag(ahead)?;
                }
                let ahead = matches!(step.with, With::CopyAhead { .. });
                Ok(Action::CopyFiles(CopyFiles { database, set, from, to, ahead }))
            }
            (kind, _) => self.database_action(kind, database),
        }
    }

    pub(super) fn database_action(
        &self,
        kind: ActionKind,
        database: &DatabaseName,
    ) -> Result<Action, Problem> {
        let action = DatabaseAction { database: database.clone(), set: self.set(database) };
        match kind {
            ActionKind::ProveNoWriters => Ok(Action::ProveNoWriters(action)),
            ActionKind::Backup => Ok(Action::Backup(action)),
            ActionKind::ProveBackup => Ok(Action::ProveBackup(action)),
            ActionKind::LockOut => Ok(Action::LockOut(action)),
            ActionKind::CreateLogin => Ok(Action::CreateLogin(action)),
            ActionKind::AdmitMigration => Ok(Action::AdmitMigration(action)),
            ActionKind::CloseGrant => Ok(Action::CloseGrant(action)),
            ActionKind::Unlock => Ok(Action::Unlock(action)),
            ActionKind::RestoreDatabase => Ok(Action::RestoreDatabase(action)),
            ActionKind::CheckSchema => Ok(Action::CheckSchema(CheckSchema {
                database: database.clone(),
                schema: self.finished(database)?,
            })),
            ActionKind::StageRelease
            | ActionKind::SwitchRelease
            | ActionKind::Drain
            | ActionKind::Admit
            | ActionKind::WaitForJobs
            | ActionKind::StopService
            | ActionKind::StartService
            | ActionKind::UpgradeDatabase
            | ActionKind::Prove
            | ActionKind::Run
            | ActionKind::CopyFiles
            | ActionKind::ChangeSetting
            | ActionKind::RestoreSetting
            | ActionKind::KeepSetting
            | ActionKind::CleanUp
            | ActionKind::MaintenanceOn
            | ActionKind::MaintenanceOff => Err(misplaced(kind)),
        }
    }

    /// What a finished schema reads; empty if neither the profile nor, in an adoption, an earlier rollout says it.
    pub(super) fn finished(&self, database: &DatabaseName) -> Result<SchemaProbe, Unfilled> {
        let scope = self.scope().of_database(database);
        let (query, mut after) = match &self.input.profile.schema {
            Some(schema) => (scope.text(&schema.query)?, scope.text(&schema.after)?.trim().to_owned()),
            None => Default::default(),
        };
        if after.is_empty() {
            after = super::adopt::proven_schema(self.input, database).unwrap_or_default();
        }
        Ok(SchemaProbe { query, before: String::new(), after, may_stay: false })
    }

    /// Whether the migration may leave the schema version as it is.
    fn schema_may_stay(&self) -> Result<bool, Problem> {
        let Some(schema) =
            self.input.profile.schema.as_ref().filter(|_| !self.input.observed.schema_must_change)
        else {
            return Ok(false);
        };
        let groups = rolling::groups(&schema.same, self.input)
            .map_err(|_| problem("schema.same is not a list of space-separated versions"))?;
        Ok(schema.may_stay || rolling::are_together(&groups, self.versions.from, self.versions.to))
    }

    /// Name of the backup set: the database, and one id for all that a rollout saves, databases and files. It is unique, because
    /// no two plans rest on facts of one moment for one target.
    fn set(&self, database: &DatabaseName) -> String {
        let first = self.input.cluster.databases.keys().next().unwrap_or(database);
        let seed = format!(
            "{}\n{first}\n{}\n{}\n{}",
            self.input.cluster_id, self.versions.from, self.input.to, self.input.observed.at.0
        );
        let digest = Digest::of(seed.as_bytes());
        format!("lk-{database}-{}", digest.0.get(..10).unwrap_or_default())
    }

    /// The upgrade of a database. It is done by the elected member, so its texts must be the same for all that may
    /// be elected: a plan leaves nothing open but who.
    pub(super) fn upgrade(
        &self,
        step: &StepTemplate,
        database: &'a DatabaseName,
        may: &'a [MemberName],
    ) -> Result<UpgradeDatabase, Problem> {
        let With::Upgrade { command, resumes, until } = &step.with else { return Err(misplaced(step.kind)) };
        let mut made: Option<(&MemberName, CommandSpec, CredentialDelivery, Option<Until>)> = None;
        for member in may {
            let scope = self.scope().of_member(member).of_database(database);
            let command = command_spec(&scope, command, CommandKind::Migration)?;
            let credential = self.credential(&scope)?;
            let until = self.until(&scope, until.as_ref())?;
            match &made {
                None => made = Some((member, command, credential, until)),
                Some((_, c, d, u)) if *c == command && *d == credential && *u == until => {}
                Some((other, c, _, _)) => {
                    return Err(Problem::Fault(Box::new(
                        Fault::new(
                            FaultCode::DependsOnElection,
                            format!("the upgrade of {database} would differ between {other} and {member}"),
                        )
                        .found(format!("{:?} and {:?}", c.argv, command.argv))
                        .allowed("the same command on every member that may migrate")
                        .help("use a path that is the same everywhere instead of {member.…} or {release}"),
                    )));
                }
            }
        }
        let Some((member, command, credential, until)) = made else {
            let Some(role) = self.input.profile.role_for(self.input.cluster, database) else {
                return Err(problem("no member may migrate it"));
            };
            let fault = Fault::new(FaultCode::NoUpgrader, format!("no member may migrate {database}"))
                .help(format!("write labels = {{ role = {role:?} }}, or no role for a member that has all"));
            return Err(Problem::Fault(Box::new(fault)));
        };
        if command.argv == [crate::compose::FIRST_START] && until.is_none() {
            return Err(problem("a first start does not end by itself, so it needs upgrade.until"));
        }
        let scope = self.scope().of_database(database);
        let (query, after) = match &self.input.profile.schema {
            Some(schema) => (scope.text(&schema.query)?, scope.text(&schema.after)?.trim().to_owned()),
            None => (String::new(), String::new()),
        };
        let before =
            self.input.observed.databases.get(database).map(|d| d.schema.clone()).unwrap_or_default();
        let may_stay = self.schema_may_stay()? && !query.is_empty() && after.is_empty();
        Ok(UpgradeDatabase {
            database: database.clone(),
            command,
            credential,
            schema: SchemaProbe { query, before, after, may_stay },
            resumes: scope.flag(resumes)?,
            until: until
                .map(|until| Until { stays: until.stays && stay::obstacle(self.input).is_none(), ..until }),
            by_hand: scope.list(&step.by_hand)?,
            installs: self.release(&scope.of_member(member))?,
        })
    }

    fn credential(&self, scope: &TemplateScope<'_>) -> Result<CredentialDelivery, Unfilled> {
        Ok(match scope.choose(&self.input.profile.credential) {
            None => CredentialDelivery::None,
            Some(CredentialTemplate::Environment(table)) => {
                CredentialDelivery::Environment { variables: scope.table(table)? }
            }
            Some(CredentialTemplate::Application { user, files, variables }) => {
                CredentialDelivery::Application {
                    unit: scope.main_unit().unwrap_or_default(),
                    user: scope.text(user)?,
                    files: scope.list(files)?,
                    variables: scope.table(variables)?,
                }
            }
            Some(CredentialTemplate::FileTemplate(file)) => {
                CredentialDelivery::FileTemplate { template: scope.text(file)? }
            }
        })
    }

    /// A member's health check for a step of the kind `of`.
    pub(super) fn prove(
        &self,
        proof: &ProofTemplate,
        member: &'a MemberName,
        of: ActionKind,
    ) -> Result<Prove, Problem> {
        let kind = if of == ActionKind::StartService { CommandKind::Health } else { CommandKind::Step };
        let scope = self.scope().of_member(member);
        Ok(Prove {
            member: member.clone(),
            probes: if scope.is_worker() {
                units_active(&scope)?
            } else {
                self.probes(&scope, &proof.probes, kind)?
            },
            settle: scope.duration(&proof.settle)?,
            interval: scope.duration(&proof.interval)?,
            by_hand: Vec::new(),
        })
    }

    fn probes(
        &self,
        scope: &TemplateScope<'a>,
        all: &[Alternative<ProbeTemplate>],
        kind: CommandKind,
    ) -> Result<Vec<Probe>, Problem> {
        let mut probes = Vec::new();
        for probe in all.iter().filter(|p| scope.holds(&p.when)).map(|p| &p.what) {
            probes.extend(probe_of(self.input.cluster, scope, probe, kind)?);
        }
        // Silence is never success: a health check needs a probe.
        if probes.is_empty() {
            return Err(problem("the health check has no probe"));
        }
        Ok(probes)
    }
}

fn problem(text: &'static str) -> Problem {
    Problem::Fault(Box::new(
        Fault::new(FaultCode::Unfilled, text)
            .help("see [parameters] of the cluster file and lockkeeper profile show"),
    ))
}

/// The profile reader lets no step through that has no meaning at its place.
fn misplaced(kind: ActionKind) -> Problem {
    Problem::Fault(Box::new(Fault::new(FaultCode::BadStep, format!("the step {kind} has no meaning here"))))
}
