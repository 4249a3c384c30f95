//! Each deed as calls of `host.sh`, and what becomes of the answers.

use super::{
    SetupError, World,
    local::{Local, Release},
    look::{self, Found},
    ssh::{Answer, Calls, words},
};
use crate::error::CliError;
use lockkeeper_core::preflight::doctor::DoctorView;
use lockkeeper_core::{
    ids::MemberName,
    setup::{Act, Deed, Host, removal::Entry},
};
use std::{collections::BTreeMap, fs};

const SERVICE: &str = include_str!("../../../../../deploy/sample/lockkeeper.service");
const GUARD: &str = include_str!("../../../../../deploy/sample/app.service.d/lockkeeper.conf");
const GUARD_UNIT: &str = include_str!("../../../../../deploy/sample/lockkeeper-guard-app.service");
const RULES_SCRIPT: &str = include_str!("../discover/pg_hba.sh");

/// Does the acts of one host in their order.
pub async fn on_host(
    local: &Local,
    host: &Host,
    found: &Found,
    acts: &[&Act],
    token: Option<&String>,
) -> Result<(), SetupError> {
    let mut calls = Calls::default();
    for Act { deed, .. } in acts {
        match deed {
            // A long file ends the input of a connection.
            Deed::Install => install(local, host, found).await?,
            Deed::Secret(name) => {
                calls.add(&format!("secret '{name}'"), deed);
                calls.file(format!("{}\n", local.secrets.get(name).map_or("", String::as_str)).as_bytes());
            }
            Deed::Settings(text) => {
                calls.add("settings", deed);
                calls.file(text.as_bytes());
            }
            Deed::Guard(unit) => {
                calls.add(&format!("guard '{unit}'"), deed);
                calls.file(GUARD_UNIT.as_bytes());
                calls.file(GUARD.as_bytes());
            }
            Deed::Upstream(upstream) => {
                calls.add(
                    &format!("enable_upstream {} -- {}", words([&upstream.name]), look::nginx(upstream)),
                    deed,
                );
            }
            Deed::NewUpstream(upstream, _) => {
                let arguments =
                    [&upstream.name, "--server", upstream.only_server.as_deref().unwrap_or_default()];
                calls
                    .add(&format!("enable_upstream {} -- {}", words(arguments), look::nginx(upstream)), deed);
            }
            Deed::Hold(holder) => {
                calls.add(&format!("lockkeeper hold enable {}", words(holder.arguments())), deed);
                calls.add(&format!("record {}", words([Entry::Hold(holder.clone()).line()])), deed);
            }
            Deed::Rules(database, lines) => {
                calls.add(&format!("add_rules {} {}", database.port, words(lines)), deed);
                calls.file(RULES_SCRIPT.as_bytes());
            }
            Deed::Login(database) => {
                calls.add(&format!("create_login {} {}", database.dialect.as_str(), database.port), deed);
                calls.file(local.login()?.as_bytes());
            }
            Deed::Start => calls.add("start", deed),
            Deed::Renew(name) => calls.add(&format!("renew {name}"), deed),
            Deed::Restart => calls.add("restart", deed),
            Deed::Found(cluster) => {
                local.free().map_err(|error| {
                    SetupError::new(host, &deed.to_string(), &error.to_string()).code("LK7009")
                })?;
                calls.add(&format!("found {cluster} {}", host.name), deed);
            }
            Deed::Fetch => {
                let answer = alone(host, "fetch founding", deed).await?;
                local.keep_founding(host, &answer.files())?;
                calls.add("fetched founding", "remove the root key there");
            }
            Deed::ClusterFile => {
                calls
                    .add(if local.profile.is_some() { "cluster_file profile" } else { "cluster_file" }, deed);
                calls.file(local.wanted.cluster_file.as_deref().unwrap_or_default().as_bytes());
                if let Some(profile) = &local.profile {
                    calls.file(profile.as_bytes());
                }
            }
            Deed::Join => {
                calls.add("join", deed);
                calls.line(token.map_or("", String::as_str));
            }
            Deed::Person(name, role) => {
                local.free_for(host, name)?;
                let answer = alone(host, &format!("person {name} {role}"), deed).await?;
                local.keep_person(host, name, &answer.files())?;
                calls.add(&format!("fetched people/{name}"), format!("remove the key of {name} there"));
            }
        }
    }
    if !calls.is_empty() {
        calls.run(host).await?;
    }
    Ok(())
}

async fn alone(host: &Host, call: &str, does: impl ToString) -> Result<Answer, SetupError> {
    let mut calls = Calls::default();
    calls.add(call, does);
    calls.run(host).await
}

async fn install(local: &Local, host: &Host, found: &Found) -> Result<(), SetupError> {
    let mut calls = Calls::default();
    match &local.release {
        Release::Package(kind, bytes) => {
            calls.add(&format!("package {kind} {}", bytes.len()), "install the package");
            calls.rest(bytes);
        }
        Release::Program(path) => {
            let bytes = fs::read(path).map_err(|error| {
                SetupError::new(host, &format!("read {}", path.display()), &error.to_string())
            })?;
            calls.add(
                &format!("program {}", bytes.len()),
                format!("install this program on {}", found.machine),
            );
            calls.file(SERVICE.as_bytes());
            calls.rest(&bytes);
        }
    }
    calls.run(host).await.map(drop)
}

/// Lets the group make a token for everybody who is to join. They go from one connection into another, and into no file.
pub async fn tokens(
    local: &Local,
    world: &World,
    acts: &[Act],
) -> Result<BTreeMap<MemberName, String>, CliError> {
    let mut calls = Calls::default();
    for act in acts.iter().filter(|act| act.deed == Deed::Join) {
        calls.add(&format!("token {}", act.on), format!("make a token for {}", act.on));
    }
    let Some(home) = world.seen.home(&local.wanted.hosts).filter(|_| !calls.is_empty()) else {
        return Ok(BTreeMap::new());
    };
    let answer = calls.run(home).await?;
    let token = |value: &str| {
        let (name, token) = value.split_once(' ')?;
        Some((name.parse().ok()?, token.to_owned()))
    };
    Ok(answer.all("token").filter_map(token).collect())
}

/// Waits until the group hears all of its agents, and asks what is wrong.
pub async fn check(home: &Host, agents: usize) -> Result<DoctorView, SetupError> {
    let mut calls = Calls::default();
    calls.add(&format!("gathered {agents}"), "reach every agent");
    calls.add("diagnosis", "ask for a diagnosis");
    look::view(home, &calls.run(home).await?, "doctor")
}
