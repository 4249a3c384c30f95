//! What hosts and group look like, made of what `host.sh` tells.

use super::{
    SetupError,
    ssh::{Answer, Calls, words},
};
use lockkeeper_core::{
    identity::Role,
    nginx::Configuration,
    rollout::people::CREDENTIALS_FEATURE,
    setup::{Application, Database, DatabaseSeen, Group, Host, HostSeen, Person, Upstream},
    view::{StatusView, TrustView},
};
use serde::{Deserialize, de::DeserializeOwned};

/// A host, and what an installation has to know of it.
#[derive(Debug, Clone, Default)]
pub struct Found {
    /// For the decisions.
    pub seen: HostSeen,
    /// Its processor, as `uname -m` says it.
    pub machine: String,
    /// Kinds of packages that it takes: `deb`, `rpm`.
    pub takes: Vec<String>,
    /// Whether systemd runs it.
    pub systemd: bool,
}

/// Looks at a host, and at the database server if that runs there.
pub async fn host(host: &Host, database: Option<&Database>) -> Result<Found, SetupError> {
    let mut calls = Calls::default();
    calls.add("look", "inspect it");
    host.units.iter().for_each(|unit| calls.add(&format!("application '{unit}'"), "inspect it"));
    for upstream in &host.upstreams {
        calls.add(&format!("upstream {} {}", words([&upstream.name]), nginx(upstream)), "inspect nginx");
    }
    for (nth, holder) in host.holders.iter().enumerate() {
        let check = format!("lockkeeper hold enable --check {}", words(holder.arguments()));
        calls.add(&format!("! {check} || say holder {nth}"), format!("inspect {holder}"));
    }
    if let Some(Database { dialect, port, rules, .. }) =
        database.filter(|database| database.host == host.name)
    {
        calls.add(&format!("database {} {port} {}", dialect.as_str(), words(rules)), "inspect the database");
    }
    Ok(found(host, &calls.run(host).await?))
}

/// The command of an upstream's nginx, as words of a call.
pub fn nginx(upstream: &Upstream) -> String {
    if upstream.command.is_empty() { "nginx".to_owned() } else { words(&upstream.command) }
}

/// If nginx lacks the upstream: the files that change when it is created, or why it cannot be.
fn absent(upstream: &Upstream, answer: &Answer) -> Option<Result<Vec<String>, String>> {
    let configuration = Configuration::read(&answer.named("nginx", &upstream.name)?);
    if configuration.upstreams().iter().any(|found| found.name == upstream.name) {
        return None;
    }
    Some(match &upstream.only_server {
        Some(address) => {
            configuration.conversion(&upstream.name, address).map(|to| to.texts.into_keys().collect())
        }
        None => Err("the balancer has several servers".to_owned()),
    })
}

fn database(answer: &Answer) -> Option<Result<DatabaseSeen, String>> {
    if let Some(error) = answer.one("database_error") {
        return Some(Err(error.trim().to_owned()));
    }
    let login = answer.one("database_logins")? != "0";
    Some(Ok(DatabaseSeen { login, rules: answer.all("rule").map(str::to_owned).collect() }))
}

fn found(host: &Host, answer: &Answer) -> Found {
    let is = |word: &str| answer.one(word) == Some("yes");
    let secrets = answer.all("secret").filter_map(|value| value.split_once(' '));
    let seen = HostSeen {
        program: answer.one("program").map(str::to_owned),
        service: is("service"),
        settings: answer.decoded("settings"),
        secrets: secrets.map(|(sum, name)| (name.to_owned(), sum.to_owned())).collect(),
        enrolled: is("enrolled"),
        enabled: is("enabled"),
        running: is("running"),
        outdated: is("outdated"),
        founding: is("founding"),
        unfetched: answer.all("unfetched").map(str::to_owned).collect(),
        upstreams: answer.all("upstream").map(str::to_owned).collect(),
        absent_upstreams: host
            .upstreams
            .iter()
            .filter_map(|upstream| Some((upstream.name.clone(), absent(upstream, answer)?)))
            .collect(),
        holders: answer
            .all("holder")
            .filter_map(|nth| host.holders.get(nth.parse::<usize>().ok()?).cloned())
            .collect(),
        database: database(answer),
        units: answer
            .all("application")
            .filter_map(|value| value.split_once(' '))
            .map(|(word, unit)| {
                let state = match word {
                    "guarded" => Application::Guarded,
                    "unguarded" => Application::Unguarded,
                    "old" => Application::OldGuard,
                    _ => Application::Missing,
                };
                (unit.to_owned(), state)
            })
            .collect(),
    };
    Found {
        seen,
        machine: answer.one("machine").unwrap_or_default().to_owned(),
        takes: answer.all("takes").map(str::to_owned).collect(),
        systemd: is("systemd"),
    }
}

/// The part of `cluster show --json` that counts here.
#[derive(Deserialize)]
struct InForce {
    version: u64,
    text: String,
}

/// Asks a host's agent for its group.
pub async fn group(home: &Host) -> Result<Group, SetupError> {
    let mut calls = Calls::default();
    calls.add("group", "ask its agent for the group");
    let answer = calls.run(home).await?;
    let status: StatusView = view(home, &answer, "status")?;
    let trust: TrustView = view(home, &answer, "operator")?;
    let file: InForce = view(home, &answer, "cluster")?;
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
    Ok(Group {
        expired: expired.filter_map(|o| o.name.parse().ok()).collect(),
        cluster: status.cluster,
        members: status.members.iter().filter(|m| m.enrolled).map(|m| m.name.clone()).collect(),
        people: people.collect(),
        cluster_file: (file.version > 0).then_some(file.text),
    })
}

/// One of the views that were asked for.
pub fn view<T: DeserializeOwned>(home: &Host, answer: &Answer, word: &str) -> Result<T, SetupError> {
    let text = answer.decoded(word).unwrap_or_default();
    serde_json::from_str(&text)
        .map_err(|error| SetupError::new(home, &format!("parse its answer to {word}"), &error.to_string()))
}
