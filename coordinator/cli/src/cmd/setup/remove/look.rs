//! What Lockkeeper has on the hosts and on the database servers.

use super::Cluster;
use crate::{
    cmd::setup::look::diagnosis,
    host::{HostError, HostInventory, HostRequest, Remotes, together},
};
use futures::future::join_all;
use lockkeeper_core::{
    cluster::Engine,
    ids::MemberName,
    leftovers::{FencingServer, ServerTraces},
};
use lockkeeper_setup::{
    Host,
    removal::{RecordEntry, RemovalSite, ServerSeen},
};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct RemovalSurvey {
    pub site: RemovalSite,
    /// By host and upstream, the command of its nginx.
    pub nginx: BTreeMap<MemberName, BTreeMap<String, Vec<String>>>,
}

/// The answer of `cluster show --json`, from the first host that has one.
pub async fn applied(remotes: &Remotes, hosts: &[Host]) -> Result<Option<String>, HostError> {
    let ask =
        |host| remotes.ask::<Option<String>>(host, HostRequest::Applied, "read the applied cluster file");
    Ok(together(join_all(hosts.iter().map(ask)).await)?.into_iter().flatten().next())
}

/// `ask_agent`: also what may forbid a removal, which takes longer.
pub async fn all(
    cluster: &Cluster<'_>,
    ask_agent: bool,
    keep_database: bool,
) -> Result<RemovalSurvey, HostError> {
    let (hosts, mut found) = (&cluster.hosts.hosts, RemovalSurvey::default());
    let looks = hosts.iter().map(|host| {
        let nginx = host.upstreams.iter().map(|upstream| upstream.command.clone()).collect();
        cluster.remotes.ask(
            host,
            HostRequest::Traces { places: cluster.places(host), nginx, ask_agent },
            "inspect it",
        )
    });
    for (host, HostInventory { traces, nginx }) in hosts.iter().zip(together(join_all(looks).await)?) {
        found.nginx.insert(host.name.clone(), nginx);
        found.site.hosts.insert(host.name.clone(), traces);
    }
    let answers =
        |host: &&Host| found.site.hosts.get(&host.name).is_some_and(|traces| traces.agent.cluster.is_some());
    if let Some(home) = hosts.iter().find(answers) {
        let view = diagnosis(cluster.remotes, home, 0).await?;
        found.site.hosts.entry(home.name.clone()).or_default().agent.findings = view.findings;
    }
    if found.site.needs_database() {
        for server in cluster.servers() {
            let seen = self::server(cluster, &found.site, &server, keep_database).await;
            found.site.servers.push(seen);
        }
    }
    Ok(found)
}

/// Asks from one executor after another, until one gets an answer.
async fn server(
    cluster: &Cluster<'_>,
    site: &RemovalSite,
    server: &FencingServer,
    keep_database: bool,
) -> ServerSeen {
    let mut seen = ServerSeen { name: server.name(), ..ServerSeen::default() };
    // Only the agent has the variables that another kind of password may come from.
    let has_password =
        server.access.admin.as_ref().is_some_and(|admin| admin.password.0.starts_with("file:"));
    if keep_database || !has_password || server.access.engine == Engine::Sqlserver {
        seen.kept.push(
            "everything of Lockkeeper, such as the database lockkeeper: the server was not inspected"
                .to_owned(),
        );
        // The login is needed to remove that by hand.
        seen.shared = true;
        return seen;
    }
    let executors = &server.access.executors;
    for host in
        cluster.hosts.hosts.iter().filter(|host| executors.is_empty() || executors.contains(&host.name))
    {
        let request = HostRequest::Server { server: Box::new(server.clone()), clean: false };
        let ServerTraces { inside, outside, kept, shared: others, locked } =
            match cluster.remotes.ask(host, request, "log in").await {
                Ok(traces) => traces,
                Err(error) => {
                    seen.error.get_or_insert(error.text);
                    continue;
                }
            };
        let mut kept = Vec::from_iter(kept.iter().map(|what| what.replace(char::is_control, "?")));
        if !others.is_empty() {
            kept.push(format!(
                "the database lockkeeper and temporary logins: it also serves {}",
                others.join(", ").replace(char::is_control, "?")
            ));
        }
        let records = site.hosts.values().flat_map(|traces| &traces.record);
        if let Some(admin) = &server.access.admin
            && (admin.user != "lockkeeper"
                || !records
                    .into_iter()
                    .any(|entry| matches!(entry, RecordEntry::Login(..) | RecordEntry::ServiceLogin(..))))
        {
            kept.push(format!(
                "the login {}, which setup did not create, and access rules that you added for it",
                admin.user
            ));
        }
        return ServerSeen {
            asked_on: Some(host.name.clone()),
            error: None,
            statements: [inside, outside].concat(),
            shared: !others.is_empty(),
            locked,
            kept,
            ..seen
        };
    }
    seen
}
