//! What `setup` finds on a host.

use super::{
    HostFacts, Waiting, agent, checksum, database,
    record::{self, SECRETS, SETTINGS, WAITING},
};
use crate::{
    cmd::hold,
    error::CliError,
    systemd::{Systemd, drop_in::PREFIX},
};
use lockkeeper_adapters::{balancer::Nginx, spawn::Tool, survey::sql::Administrator};
use lockkeeper_agent::settings::{DATA, SOCKET};
use lockkeeper_discover::PackageKind;
use lockkeeper_setup::{
    ApplicationUnit, Database, Host, HostSeen, Upstream, data_directory as named_directory,
};
use std::{
    fs,
    path::{Path, PathBuf},
};

/// The agent's.
pub fn data_directory() -> PathBuf {
    let named = record::read(SETTINGS).ok().flatten().and_then(|text| named_directory(&text));
    named.as_deref().unwrap_or(DATA).into()
}

/// The unit itself, or the service that it starts.
pub fn service(unit: &str) -> Result<String, String> {
    if unit.ends_with(".service") {
        return Ok(unit.to_owned());
    }
    let shown = Systemd::default()
        .manager
        .show(unit, "Triggers")
        .map_err(|refusal| CliError::from(refusal).to_string())?;
    Ok(shown.text("Triggers").to_owned())
}

async fn application(unit: &str) -> Result<ApplicationUnit, String> {
    if unit == lockkeeper_core::compose::GUARD_UNIT {
        return super::containers::standing().await;
    }
    let manager = Systemd::default().manager;
    let facts = |unit: &str| manager.unit(unit).map_err(|refusal| CliError::from(refusal).to_string());
    if facts(unit)?.load != "loaded" {
        return Ok(ApplicationUnit::Missing);
    }
    let service = service(unit)?;
    if manager.lacks_guard(&service).is_some() {
        return Ok(ApplicationUnit::Unguarded);
    }
    Ok(if facts(&service)?.guarded {
        // Until it reloads, systemd remembers a unit that was deleted.
        let is_whole = agent::tool(&["systemctl", "cat", &format!("{PREFIX}{service}")]).succeeds().await?;
        if is_whole { ApplicationUnit::Guarded } else { ApplicationUnit::Unguarded }
    } else if agent::knows(&["guard", "update"]).await || Tool::find("lockkeeper").is_none() {
        ApplicationUnit::Unguarded
    } else {
        ApplicationUnit::OldGuard
    })
}

/// An upstream that is neither enabled nor absent is tried, which tells what is wrong with it.
async fn upstream(
    seen: &mut HostSeen,
    Upstream { name, only_server, command }: &Upstream,
) -> Result<(), String> {
    let (configuration, _) = Nginx::inspect(command).await.map_err(|failure| failure.to_string())?;
    if configuration.upstreams().iter().all(|found| found.name != *name) {
        let files = match only_server {
            Some(address) => configuration.conversion(name, address).map(|to| to.texts.into_keys().collect()),
            None => Err("the balancer has several servers".to_owned()),
        };
        seen.absent_upstreams.insert(name.clone(), files);
    } else if Nginx::new(name, command)
        .map_err(|failure| failure.to_string())?
        .enable(true)
        .await
        .is_ok_and(|files| files.is_empty())
    {
        seen.upstreams.insert(name.clone());
    }
    Ok(())
}

async fn installation() -> Result<HostSeen, String> {
    let mut secrets = std::collections::BTreeMap::new();
    for name in record::secrets()? {
        // As agents read it: without the line end.
        let text = record::read(Path::new(SECRETS).join(&name))?.unwrap_or_default();
        secrets.insert(name, checksum(text.trim_end_matches('\n').as_bytes()));
    }
    let (running, changed) =
        (agent::is("is-active").await?, |path| fs::metadata(path).and_then(|found| found.modified()).ok());
    let version = agent::run(&["--version"]).await.ok();
    Ok(HostSeen {
        program: version.map(|version| version.trim_start_matches("lockkeeper ").to_owned()),
        service: agent::tool(&["systemctl", "cat", "lockkeeper.service"]).succeeds().await?,
        settings: record::read(SETTINGS)?,
        secrets,
        enrolled: data_directory().join("identity").exists(),
        enabled: agent::is("is-enabled").await?,
        running,
        outdated: running && changed(SOCKET).is_some_and(|started| changed(SETTINGS) > Some(started)),
        founding: Waiting::Founding.directory().is_dir(),
        unfetched: record::names(Path::new(WAITING).join("people"))?.into_iter().collect(),
        ..HostSeen::default()
    })
}

/// `server` is the database server, if that runs here.
pub async fn host(host: &Host, server: Option<&Database>) -> Result<HostFacts, String> {
    let takes = [(PackageKind::Deb, "dpkg"), (PackageKind::Rpm, "rpm")].into_iter();
    let takes = takes.filter_map(|(kind, tool)| Tool::find(tool).map(|_| kind)).collect();
    let found = HostFacts { machine: std::env::consts::ARCH.to_owned(), takes, ..HostFacts::default() };
    if !Systemd::default().runs() {
        return Ok(found);
    }
    let mut seen = installation().await?;
    for unit in &host.units {
        seen.units.insert(unit.clone(), application(unit).await?);
    }
    for wanted in &host.upstreams {
        upstream(&mut seen, wanted).await?;
    }
    for target in &host.hold_targets {
        // One that cannot be asked is tried last, which tells why.
        if hold::set(target, true, true).await.is_ok_and(|files| files.is_empty()) {
            seen.hold_targets.insert(target.clone());
        }
    }
    if let Some(server) = server {
        seen.database = Some(
            database::look(
                &Administrator::new(server.dialect, server.port).inside(&server.service),
                &server.rules,
            )
            .await,
        );
    }
    Ok(HostFacts { seen, systemd: true, ..found })
}
