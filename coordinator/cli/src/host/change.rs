//! What `setup` changes on a host. Each change is in the record before, or as soon as, it is there.

use super::{
    HostChange, Waiting,
    agent::{self, command},
    containers, database, look,
    record::{self, APPLIED, DIRECTORY, PROGRAM, SECRETS, SETTINGS, SetupRecord, UNIT, WAITING, about},
};
use crate::{
    cmd::hold,
    systemd::{Systemd, drop_in::GuardCommand, guards},
};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use lockkeeper_adapters::{balancer::Nginx, spawn::Tool, survey::sql::Administrator};
use lockkeeper_core::compose::GUARD_UNIT;
use lockkeeper_discover::PackageKind;
use lockkeeper_platform::fs as platform;
use lockkeeper_setup::{Family, Upstream, removal::RecordEntry};
use std::{fs, path::Path};

const SERVICE: &str = include_str!("../../../../deploy/sample/lockkeeper.service");

/// The commands that install an rpm, of which the first that exists is used.
const RPM_INSTALLERS: [&[&str]; 4] = [
    &["dnf", "-y", "install"],
    &["yum", "-y", "install"],
    &["zypper", "--non-interactive", "install", "--allow-unsigned-rpm"],
    &["rpm", "-U", "--replacepkgs"],
];

pub async fn has_group() -> Result<bool, String> {
    Ok(Tool::new(["getent", "group", "lockkeeper"]).found(2).await?.is_some())
}

fn directories() -> Result<(), String> {
    record::directory(DIRECTORY, 0o755).and_then(|()| record::directory(SECRETS, 0o700))
}

async fn program(record: &SetupRecord) -> Result<(), String> {
    record.add_if_new(&RecordEntry::Unit, UNIT)?;
    record.add_if_new(&RecordEntry::Program, PROGRAM)?;
    if !has_group().await? {
        record.add(&RecordEntry::Group)?;
        command(&["groupadd", "--system", "lockkeeper"]).await?;
    }
    record::write(UNIT, SERVICE, 0o644)?;
    let draft = Path::new(PROGRAM).with_extension("setup");
    record::directory(draft.parent().unwrap_or(&draft), 0o755)?;
    let copied = fs::copy("/proc/self/exe", &draft).and_then(|_| platform::set_mode(&draft, 0o755));
    let done =
        copied.and_then(|()| platform::sync_file(&draft)).and_then(|()| platform::rename(&draft, PROGRAM));
    record::remove(&draft)?;
    done.map_err(about(PROGRAM))?;
    directories()?;
    command(&["systemctl", "daemon-reload"]).await
}

async fn package(record: &SetupRecord, kind: PackageKind, encoded: &str) -> Result<(), String> {
    record::directory(WAITING, 0o700)?;
    let file = format!("{WAITING}/lockkeeper.{}", kind.word());
    fs::write(&file, STANDARD.decode(encoded).map_err(|error| error.to_string())?).map_err(about(&file))?;
    record.add(&RecordEntry::Package(kind.word().to_owned()))?;
    if !has_group().await? {
        record.add(&RecordEntry::Group)?;
    }
    let installer = match kind {
        PackageKind::Deb => Some(&["apt-get", "-q", "-y", "-o", "DPkg::Lock::Timeout=100", "install"][..]),
        PackageKind::Rpm => RPM_INSTALLERS.into_iter().find(|words| Tool::find(words[0]).is_some()),
    };
    let installed = command(&[installer.ok_or("rpm is not installed")?, &[&file]].concat()).await;
    record::remove(&file)?;
    record::remove_empty([WAITING]);
    installed.and_then(|()| directories())
}

async fn guard(record: &SetupRecord, unit: &str) -> Result<(), String> {
    let service = look::service(unit)?;
    record.add(&RecordEntry::Guard(service.clone()))?;
    if unit == GUARD_UNIT {
        return containers::enable().await;
    }
    if agent::knows(&["guard", "enable"]).await {
        return command(&["lockkeeper", "guard", "enable", &service]).await;
    }
    // The installed build is too old to do it itself.
    let program = Tool::find("lockkeeper").ok_or("lockkeeper is not installed")?.display().to_string();
    let guard = GuardCommand { program, settings: SETTINGS.to_owned() };
    guards::enable(&Systemd::default(), &service, &guard).map(drop).map_err(|error| error.to_string())
}

async fn upstream(record: &SetupRecord, upstream: &Upstream, create: bool) -> Result<(), String> {
    let enabled = async {
        let nginx = Nginx::new(&upstream.name, &upstream.command)?;
        match upstream.only_server.as_ref().filter(|_| create) {
            Some(server) => nginx.create(server, false).await,
            None => nginx.enable(false).await,
        }
    };
    enabled.await.map_err(|failure| failure.to_string())?;
    record.add(&RecordEntry::Upstream(upstream.name.clone()))
}

async fn start(record: &SetupRecord) -> Result<(), String> {
    // A removal that broke off is called off.
    record.forget(|entry| {
        matches!(
            entry,
            RecordEntry::RemovalBegun
                | RecordEntry::DatabaseDone
                | RecordEntry::LoginStays
                | RecordEntry::Kept(_)
        )
    })?;
    record::remove(APPLIED)?;
    command(&["systemctl", "enable", "lockkeeper"]).await?;
    command(&["systemctl", "start", "lockkeeper"]).await?;
    agent::gathered(0).await
}

async fn cluster_file(text: &str, profile: Option<&str>) -> Result<(), String> {
    let directory = Path::new(WAITING).join("files");
    let place = agent::fresh(&directory)?;
    let (cluster, own) = (format!("{place}/cluster.toml"), format!("{place}/profile.toml"));
    record::write(&cluster, text, 0o600)?;
    let mut argv = vec!["lockkeeper", "cluster", "apply", &cluster];
    if let Some(profile) = profile {
        record::write(&own, profile, 0o600)?;
        argv.extend(["--profile", &own]);
    }
    let applied = command(&argv).await;
    agent::destroy(&directory).await.and(applied)
}

pub async fn make(change: HostChange) -> Result<(), String> {
    let record = &SetupRecord::default();
    match change {
        HostChange::Program => program(record).await,
        HostChange::Package(kind, encoded) => package(record, kind, &encoded).await,
        HostChange::Secret { name, text } => {
            let path = Path::new(SECRETS).join(&name);
            record.add_if_new(&RecordEntry::Secret(name), &path)?;
            directories().and_then(|()| record::write(path, &format!("{text}\n"), 0o600))
        }
        HostChange::Settings(text) => {
            record.add_if_new(&RecordEntry::Settings, SETTINGS)?;
            directories().and_then(|()| record::write(SETTINGS, &text, 0o644))
        }
        HostChange::Guard(unit) => guard(record, &unit).await,
        HostChange::Upstream { upstream: wanted, create } => upstream(record, &wanted, create).await,
        HostChange::Hold(target) => {
            hold::set(&target, true, false).await.map_err(|failure| failure.to_string())?;
            record.add(&RecordEntry::Hold(target))
        }
        HostChange::Rules(port, lines) => {
            database::add_rules(&Administrator::new(Family::Postgres, port), record, &lines).await
        }
        HostChange::Login(server, sql) => {
            database::create_login(
                &Administrator::new(server.dialect, server.port).inside(&server.service),
                record,
                &sql,
            )
            .await
        }
        HostChange::Start => start(record).await,
        HostChange::Restart => {
            command(&["systemctl", "restart", "lockkeeper"]).await?;
            agent::gathered(0).await
        }
        HostChange::Found { cluster, member } => {
            let place = agent::fresh(&Waiting::Founding.directory())?;
            let root = format!("{place}/{cluster}-root.pem");
            agent::run(&[
                "--contexts",
                &place,
                "init",
                "--cluster",
                &cluster,
                "--name",
                &member,
                "--ca-out",
                &root,
            ])
            .await
            .map(drop)
        }
        HostChange::ClusterFile { text, profile } => cluster_file(&text, profile.as_deref()).await,
        HostChange::Join(token) => {
            agent::lockkeeper(&["join", "--token-file", "-"]).input(token + "\n").printed().await.map(drop)
        }
        HostChange::Person { name, role } => {
            let place = agent::fresh(&Waiting::Person(name.clone()).directory())?;
            agent::run(&["operator", "create", &name, "--role", &role, "-o", &place]).await.map(drop)
        }
        HostChange::Renew(name) => agent::run(&["operator", "renew", &name]).await.map(drop),
        HostChange::Fetched(waiting) => agent::destroy(&waiting.directory()).await,
    }
}
