//! Each deed as requests to its host, and what becomes of the answers.

use super::local::Local;
use crate::host::{HostChange, HostError, HostRequest, Waiting};
use base64::{Engine as _, engine::general_purpose::STANDARD};
use lockkeeper_core::ids::MemberName;
use lockkeeper_setup::{Deed, Host, HostAction, SetupFacts};
use std::collections::BTreeMap;

/// Name and text of the files that wait on a host. It decides about its own files only.
async fn fetch(
    local: &Local<'_>,
    host: &Host,
    waiting: &Waiting,
    doing: &str,
) -> Result<Vec<(String, String)>, HostError> {
    let mut files: Vec<(String, String)> =
        local.remotes.ask(host, HostRequest::Fetch(waiting.clone()), doing).await?;
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_');
    files.retain(|(name, _)| name.chars().all(is_plain) && !name.starts_with('.'));
    Ok(files)
}

/// Does one deed. `token` lets the host join.
pub async fn on_host(
    local: &Local<'_>,
    host: &Host,
    deed: &Deed,
    token: Option<&String>,
) -> Result<(), HostError> {
    let doing = &deed.to_string();
    let make = async |change| local.remotes.ask::<()>(host, HostRequest::Change(change), doing).await;
    let change = match deed {
        Deed::Install => match &local.remotes.package {
            Some(package) => HostChange::Package(package.kind, STANDARD.encode(&package.bytes)),
            None => HostChange::Program,
        },
        Deed::Secret(name) => HostChange::Secret {
            name: name.clone(),
            text: local.secrets.get(name).cloned().unwrap_or_default(),
        },
        Deed::Settings(text) => HostChange::Settings(text.clone()),
        Deed::Guard(unit) => HostChange::Guard(unit.clone()),
        Deed::Upstream(upstream) => HostChange::Upstream { upstream: upstream.clone(), create: false },
        Deed::NewUpstream(upstream, _) => HostChange::Upstream { upstream: upstream.clone(), create: true },
        Deed::Hold(target) => HostChange::Hold(target.clone()),
        Deed::Rules(database, lines) => HostChange::Rules(database.port, lines.clone()),
        Deed::Login(database) => HostChange::Login(database.clone(), local.login()?.to_owned()),
        Deed::Start => HostChange::Start,
        Deed::Renew(name) => HostChange::Renew(name.to_string()),
        Deed::Restart => HostChange::Restart,
        Deed::Found(cluster) => {
            local.free().map_err(|error| HostError::new(host, doing, &error.to_string()).code("LK7009"))?;
            HostChange::Found { cluster: cluster.to_string(), member: host.name.to_string() }
        }
        Deed::Fetch => {
            local.keep_founding(host, &fetch(local, host, &Waiting::Founding, doing).await?)?;
            HostChange::Fetched(Waiting::Founding)
        }
        Deed::ClusterFile => HostChange::ClusterFile {
            text: local.wanted.cluster_file.clone().unwrap_or_default(),
            profile: local.profile.clone(),
        },
        Deed::Join => HostChange::Join(token.cloned().unwrap_or_default()),
        Deed::Person(name, role) => {
            local.free_for(host, name)?;
            make(HostChange::Person { name: name.to_string(), role: role.to_string() }).await?;
            let waiting = Waiting::Person(name.to_string());
            local.keep_person(host, name, &fetch(local, host, &waiting, doing).await?)?;
            HostChange::Fetched(waiting)
        }
    };
    make(change).await
}

/// Lets the group make a token for everybody who is to join. They go from one connection into another, and into no file.
pub async fn tokens(
    local: &Local<'_>,
    seen: &SetupFacts,
    acts: &[HostAction],
) -> Result<BTreeMap<MemberName, String>, HostError> {
    let mut all = BTreeMap::new();
    if let Some(home) = seen.home(&local.wanted.hosts) {
        for HostAction { on, .. } in acts.iter().filter(|act| act.deed == Deed::Join) {
            let doing = format!("make a token for {on}");
            all.insert(
                on.clone(),
                local.remotes.ask(home, HostRequest::Token(on.to_string()), &doing).await?,
            );
        }
    }
    Ok(all)
}
