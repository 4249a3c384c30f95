//! Makes a member's health checks from a profile's templates.

use super::{
    action::{ActionKind, CommandSpec, Probe},
    limits,
};
use crate::{
    ids::MemberName,
    profile::{
        Profile, command_spec,
        proof::ProbeTemplate,
        resolve::{TemplateScope, Unfilled, Versions},
    },
    spec::{ClusterSpec, CommandKind},
    version::Version,
};

pub(super) fn probe_of(
    cluster: &ClusterSpec,
    scope: &TemplateScope<'_>,
    probe: &ProbeTemplate,
    kind: CommandKind,
) -> Result<Vec<Probe>, Unfilled> {
    Ok(match probe {
        ProbeTemplate::Http { url, status, contains, headers, json, timeout } => vec![Probe::Http {
            url: scope.text(url)?,
            status: scope.number(status)?,
            contains: scope.text(contains)?,
            headers: scope.table(headers)?,
            json: scope.table(json)?,
            timeout: scope.duration(timeout)?,
            https: scope.https(&scope.text(url)?)?,
        }],
        ProbeTemplate::Tcp { address, timeout } => {
            vec![Probe::Tcp { address: scope.text(address)?, timeout: scope.duration(timeout)? }]
        }
        ProbeTemplate::Sql { query, equals } => {
            let mut probes = Vec::new();
            for database in cluster.databases.keys() {
                let scope = scope.of_database(database);
                let (query, equals) = (scope.text(query)?, scope.text(equals)?);
                probes.push(Probe::Sql { database: database.clone(), query, equals });
            }
            probes
        }
        ProbeTemplate::Command { command, contains } => vec![Probe::Command {
            command: command_spec(scope, command, kind)?,
            contains: scope.text(contains)?,
        }],
        ProbeTemplate::Log { file, must, must_not, harmless } => vec![Probe::Log {
            file: scope.text(file)?,
            must: scope.list(must)?,
            must_not: scope.list(must_not)?,
            harmless: scope.list(harmless)?,
        }],
        ProbeTemplate::Settings { file, values } => {
            vec![Probe::Settings { file: scope.text(file)?, values: scope.table(values)? }]
        }
        ProbeTemplate::Unused(directory) => vec![Probe::Unused { directory: scope.text(directory)? }],
    })
}

/// The health check of a worker, which answers no requests.
pub(super) fn units_active(scope: &TemplateScope<'_>) -> Result<Vec<Probe>, Unfilled> {
    if scope.services_of_role()?.is_some() {
        let project = scope.project()?;
        let runs = |service: &String| Probe::Command {
            command: CommandSpec::plain(
                project.command(["ps", "--services", "--status=running", service]),
                limits::COMMAND,
            ),
            contains: service.clone(),
        };
        return Ok(project.services.iter().map(runs).collect());
    }
    let active = |unit| Probe::Command {
        command: CommandSpec::plain(
            vec!["systemctl".to_owned(), "is-active".to_owned(), unit],
            limits::COMMAND,
        ),
        contains: String::new(),
    };
    Ok(scope.units()?.into_iter().map(active).collect())
}

/// What passes when a member's application is ready, outside of any plan, while `version` is installed: what a rollback asks of it.
/// Logs are left out, because only a start says from where on they count, and so are databases, which are checked anyway.
pub fn ready_of(
    profile: &Profile,
    cluster: &ClusterSpec,
    member: &MemberName,
    version: &Version,
) -> Result<Vec<Probe>, String> {
    let versions = Versions { from: version, to: version, version };
    let scope = TemplateScope::new(profile, cluster).with_versions(versions).of_member(member);
    if scope.is_worker() {
        return units_active(&scope).map_err(|unfilled| unfilled.to_string());
    }
    let starts = profile.undo.iter().flat_map(|stage| &stage.steps);
    let starts = starts.filter(|step| step.kind == ActionKind::StartService && scope.holds(&step.when));
    let proofs = starts.filter_map(|step| step.prove.as_ref()).flat_map(|proof| &proof.probes);
    let told = proofs.filter(|probe| scope.holds(&probe.when)).map(|probe| &probe.what);
    let told = told.filter(|probe| !matches!(probe, ProbeTemplate::Log { .. } | ProbeTemplate::Sql { .. }));
    let mut probes = Vec::new();
    for probe in told {
        probes.extend(
            probe_of(cluster, &scope, probe, CommandKind::Health).map_err(|unfilled| unfilled.to_string())?,
        );
    }
    Ok(probes)
}
