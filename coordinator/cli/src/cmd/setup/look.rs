//! What hosts and their group look like.

use crate::host::{HostError, HostFacts, HostRequest, Remotes, View};
use lockkeeper_core::{
    identity::Role,
    preflight::doctor::DoctorView,
    rollout::people::CREDENTIALS_FEATURE,
    view::{StatusView, TrustView},
};
use lockkeeper_setup::{Database, GroupFacts, Host, Person};
use serde::{Deserialize, de::DeserializeOwned};

/// Looks at a host, and at the database server if that runs there.
pub async fn host(
    remotes: &Remotes,
    host: &Host,
    database: Option<&Database>,
) -> Result<HostFacts, HostError> {
    let database = database.filter(|database| database.host == host.name).cloned();
    remotes.ask(host, HostRequest::Look(Box::new((host.clone(), database))), "inspect it").await
}

/// The part of `cluster show --json` that counts here.
#[derive(Deserialize)]
struct InForce {
    version: u64,
    text: String,
}

/// Asks a host's agent for its group.
pub async fn group(remotes: &Remotes, home: &Host) -> Result<GroupFacts, HostError> {
    let doing = "ask its agent for the group";
    let status: StatusView = view(remotes, home, View::Status, doing).await?;
    let trust: TrustView = view(remotes, home, View::Operators, doing).await?;
    let file: InForce = view(remotes, home, View::ClusterFile, doing).await?;
    let person = |role: Option<Role>, revoked: bool| match (revoked, role) {
        (true, _) => Some(Person::Revoked),
        (false, role) => role.map(Person::Has),
    };
    let people = trust.operators.iter().filter_map(|o| {
        let role = o.role.as_deref().and_then(|role| role.parse().ok());
        Some((o.name.clone(), person(role, o.revoked.is_some())?))
    });
    let (now, renews) = (trust.stamp.as_of, trust.feature_floor >= CREDENTIALS_FEATURE);
    let expired = trust
        .operators
        .iter()
        .filter(|o| renews && o.revoked.is_none() && o.renewable_until.unwrap_or(o.expires) < now);
    Ok(GroupFacts {
        expired: expired.filter_map(|o| o.name.parse().ok()).collect(),
        cluster: status.cluster,
        members: status.members.iter().filter(|m| m.enrolled).map(|m| m.name.clone()).collect(),
        people: people.collect(),
        cluster_file: (file.version > 0).then_some(file.text),
    })
}

/// Waits until the group hears so many agents, and asks what is wrong.
pub async fn diagnosis(remotes: &Remotes, home: &Host, agents: usize) -> Result<DoctorView, HostError> {
    view(remotes, home, View::Diagnosis(agents), "get a diagnosis of all agents").await
}

async fn view<T: DeserializeOwned>(
    remotes: &Remotes,
    home: &Host,
    view: View,
    doing: &str,
) -> Result<T, HostError> {
    let json: String = remotes.ask(home, HostRequest::View(view), doing).await?;
    serde_json::from_slice(json.as_bytes()).map_err(|error| HostError::new(home, doing, &error.to_string()))
}
