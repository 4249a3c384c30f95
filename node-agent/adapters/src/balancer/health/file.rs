//! `health/BALANCER.json` in the data directory: all that a responder needs, so that it works without agent, log or quorum.

use crate::{
    HostCode,
    spawn::{
        background,
        spool::{read_json, read_optional, write_json},
    },
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    cluster::BalancerKind,
    ids::{BalancerName, MemberName, Token},
    rollout::{State, health_url::latest_order},
};
use serde::{Deserialize, Serialize};
use std::{
    fs::{self, File},
    path::{Path, PathBuf},
};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HealthFileEntry {
    /// The agent's version; a responder makes way when it changes.
    pub build: String,
    /// The version of the cluster file that the settings come from.
    pub config: u64,
    /// The application's address.
    pub server: String,
    pub port: u16,
    /// The application's own check; empty: it must accept a connection.
    pub path: String,
    /// Whether that check is made by HTTPS.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub https: bool,
    /// A PEM file that is trusted instead of the host's CAs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// The name that is asked for and that the certificate must have; absent: the server's host.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_name: Option<String>,
    /// Failed checks after which the balancer takes a server out.
    pub fall: u32,
    /// Passed checks after which it takes one in.
    pub rise: u32,
    /// The last order that was applied. An agent that replays its log meets older ones.
    pub order: Token,
    /// Whether checks fail.
    pub drained: bool,
}

impl HealthFileEntry {
    /// None if there is no such file.
    pub fn load(path: &Path) -> Result<Option<Self>, Failure> {
        Ok(read_json(path)?)
    }

    /// Atomic and durable.
    pub fn save(&self, path: &Path) -> Result<(), Failure> {
        Ok(write_json(path, self)?)
    }
}

pub fn path(data: &Path, balancer: &BalancerName) -> PathBuf {
    data.join("health").join(format!("{balancer}.json"))
}

fn all(data: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(data.join("health")).into_iter().flatten().flatten().map(|entry| entry.path());
    paths.filter(|path| path.extension().is_some_and(|extension| extension == "json")).collect()
}

/// Brings a member's files up to date with the cluster file and the rollout.
pub fn update(data: &Path, state: &State, me: &MemberName, build: &str) -> Result<(), Failure> {
    let Some(config) = &state.config else { return Ok(()) };
    let mut unused = all(data);
    for (name, spec) in &config.spec.balancers {
        let (BalancerKind::Health { port, path: check, https, ca, server_name, fall, rise }, Some(server)) =
            (&spec.kind, spec.servers.get(me))
        else {
            continue;
        };
        let path = path(data, name);
        unused.retain(|other| *other != path);
        // A damaged file is made anew from the log.
        let old = HealthFileEntry::load(&path).ok().flatten().unwrap_or_default();
        let newer = latest_order(state, name, me).filter(|(token, _)| *token > old.order);
        let (order, drained) = newer.unwrap_or((old.order, old.drained));
        let new = HealthFileEntry {
            build: build.to_owned(),
            config: config.version,
            server: server.clone(),
            port: *port,
            path: check.clone(),
            https: *https,
            ca: ca.clone(),
            server_name: server_name.clone(),
            fall: *fall,
            rise: *rise,
            order,
            drained,
        };
        if new != old && new.config >= old.config {
            new.save(&path)?;
        }
    }
    for path in unused {
        if read_optional::<HealthFileEntry>(&path)?.is_some_and(|entry| entry.config < config.version) {
            fs::remove_file(&path).map_err(|error| failed(&path, &error))?;
        }
    }
    Ok(())
}

/// The lock that a file's responder holds; none while one runs.
pub(super) fn claim(path: &Path) -> Result<Option<File>, Failure> {
    let lock = File::options().append(true).create(true).open(path.with_extension("lock"));
    let lock = lock.map_err(|error| failed(path, &error))?;
    Ok(lock.try_lock().is_ok().then_some(lock))
}

/// Starts `program health serve FILE` for each file that has no responder.
pub fn start_responders(data: &Path, program: &Path) -> Result<(), Failure> {
    for path in all(data) {
        let is_free = claim(&path)?.is_some();
        if is_free && HealthFileEntry::load(&path)?.is_some() {
            let arguments = ["health".as_ref(), "serve".as_ref(), path.as_os_str()];
            background::start(program, &arguments, &path.with_extension("log"))
                .map_err(|error| failed(program, &error))?;
        }
    }
    Ok(())
}

fn failed(path: &Path, error: &std::io::Error) -> Failure {
    HostCode::HealthUrl.failure(format!("{}: {error}", path.display()))
}
