//! `lockkeeper setup --remove`: looks at the hosts, asks `lockkeeper_setup::removal` for the next round, does it over ssh, and looks again.

mod look;
mod report;

use super::{Args, consent, files::Files};
use crate::{
    cmd::Context,
    error::CliError,
    exit::Exit,
    host::{self, HostError, HostRequest, Remotes, together},
    out,
};
use futures::future::join_all;
use lockkeeper_coordinator::pki::OperatorContext;
use lockkeeper_core::{
    cluster::{ClusterSpec, read_cluster},
    fault::Report as Faults,
    leftovers::{FencingServer, Places, ServerTraces},
    profile::ProfileCatalog,
};
use lockkeeper_setup::{
    Host, Hosts,
    removal::{KeptItem, RecordEntry, RemovalAction, Round, Why, obstacles},
};
use look::RemovalSurvey;
use report::RemovalReport;
use serde::Deserialize;
use std::{collections::BTreeSet, path::PathBuf};

const QUESTION: &str =
    "Remove Lockkeeper? Its history is deleted, and no upgrade can be rolled back afterwards.";

/// The hosts, and the cluster file that their agents use.
struct Cluster<'r> {
    remotes: &'r Remotes,
    hosts: Hosts,
    spec: Option<ClusterSpec>,
    catalog: ProfileCatalog,
    /// The answer of `cluster show --json`. Hosts keep it, for a run that continues after the agents were stopped.
    applied: Option<String>,
}

#[derive(Deserialize)]
struct Applied {
    text: String,
    #[serde(default)]
    profile_text: String,
}

impl<'r> Cluster<'r> {
    /// The applied cluster file counts, since it says where upgrades have been. The local one stands in for it.
    async fn read(files: Files, remotes: &'r Remotes) -> Result<Self, CliError> {
        let Files { mut hosts, mut spec, mut catalog, .. } = files;
        let applied = look::applied(remotes, &hosts.hosts).await?;
        let texts = applied
            .as_deref()
            .map(|json| crate::cmd::parse::<Applied>("the cluster file", json))
            .transpose()?;
        if let Some(Applied { text, profile_text }) = texts.filter(|applied| !applied.text.is_empty()) {
            let unreadable =
                |faults: Faults| CliError::BadAnswer { what: "the cluster file", reason: faults.text() };
            catalog = ProfileCatalog::built_in();
            if !profile_text.is_empty() {
                catalog.add("profile", &profile_text).map_err(unreadable)?;
            }
            spec = Some(read_cluster("cluster.toml", &text, &catalog).map_err(unreadable)?.0);
        }
        if let Some((spec, profile)) =
            spec.as_ref().and_then(|spec| Some((spec, catalog.get(&spec.profile)?)))
        {
            hosts.complete(spec, profile);
        }
        Ok(Self { remotes, hosts, spec, catalog, applied })
    }

    fn places(&self, host: &Host) -> Places {
        let places =
            |spec: &ClusterSpec| Some(Places::of(spec, self.catalog.get(&spec.profile)?, &host.name));
        self.spec.as_ref().and_then(places).unwrap_or_default()
    }

    fn servers(&self) -> Vec<FencingServer> {
        self.spec.iter().flat_map(FencingServer::all).collect()
    }
}

pub async fn run(context: &Context, args: &Args, files: Files, remotes: &Remotes) -> Result<Exit, CliError> {
    let (cluster, keep) = (Cluster::read(files, remotes).await?, args.keep_database);
    let (hosts, mut report) =
        (&cluster.hosts, RemovalReport::new(args.json, cluster.hosts.cluster.to_string()));
    let local = local_files(context, args, hosts);
    let left = |found: &RemovalSurvey| -> BTreeSet<KeptItem> {
        found.site.left(hosts, keep).into_iter().chain(local.clone()).collect()
    };
    let mut may_begin = args.yes;
    // The site may change while the question waits, so it is checked again after the answer.
    let mut found = loop {
        let found = look::all(&cluster, true, keep).await?;
        let (against, rounds) =
            (obstacles(hosts, cluster.spec.as_ref(), &found.site), found.site.rounds(hosts, keep));
        if !against.is_empty() {
            return report.blocked(against).map(|()| Exit::Blocked);
        }
        if args.dry_run || rounds.is_empty() {
            report.done(rounds.iter().flatten(), "would ");
            return report
                .end(left(&found))
                .map(|()| if rounds.is_empty() { Exit::Done } else { Exit::Changes });
        }
        if may_begin {
            break found;
        }
        report::preview(rounds.iter().flatten(), &left(&found));
        if out::require_terminal().is_err() {
            out::say("to remove all this, add --yes");
        }
        consent::ask(QUESTION, false).await?;
        may_begin = true;
    };

    // Once the login and the records are gone, nobody can tell this any more.
    let mut in_database = Vec::new();
    let mut earlier: Vec<Round> = Vec::new();
    while let Some(round) = found.site.rounds(hosts, keep).into_iter().next() {
        if let Some((host, undo)) = round.first().filter(|_| earlier.contains(&round)) {
            let text = format!("{host}: this action reported success but had no effect: {undo}");
            return Err(CliError::Setup { code: "LK7306", text });
        }
        in_database = left(&found).into_iter().filter(|left| left.kind == Why::Database).collect();
        carry_out(&cluster, &found, &round, &mut report).await?;
        earlier.push(round);
        found = look::all(&cluster, false, keep).await?;
        // Dropping the login now would strand what is on the server.
        if let Some(text) = found.site.servers.iter().find_map(|server| server.error.clone()) {
            return Err(CliError::Setup { code: "LK7302", text });
        }
    }
    report.end(left(&found).into_iter().chain(in_database).collect()).map(|()| Exit::Done)
}

/// What setup wrote on this machine. A cluster of the same name elsewhere may still need it.
fn local_files(context: &Context, args: &Args, hosts: &Hosts) -> Vec<KeptItem> {
    let root = args.ca_out.clone().unwrap_or_else(|| PathBuf::from(format!("{}-root.pem", hosts.cluster)));
    let people = hosts.people.keys().map(|name| PathBuf::from(name.as_str()));
    let contexts = context.place.directory().into_iter().chain(people);
    let all = contexts.flat_map(|directory| OperatorContext::files(&directory, &hosts.cluster)).chain([root]);
    let left =
        |path: PathBuf| KeptItem { kind: Why::Local, host: String::new(), what: path.display().to_string() };
    all.filter(|path| path.exists()).map(left).collect()
}

/// Does one round: each host's part in its order, the hosts at the same time.
async fn carry_out(
    cluster: &Cluster<'_>,
    found: &RemovalSurvey,
    round: &Round,
    report: &mut RemovalReport,
) -> Result<(), CliError> {
    let report = std::cell::RefCell::new(report);
    let work = cluster.hosts.hosts.iter().map(async |host| {
        for step in round.iter().filter(|(name, _)| *name == host.name) {
            on_host(cluster, found, host, &step.1).await?;
            report.borrow_mut().done([step], "");
        }
        Ok(())
    });
    together(join_all(work).await)?;
    Ok(())
}

async fn on_host(
    cluster: &Cluster<'_>,
    found: &RemovalSurvey,
    host: &Host,
    undo: &RemovalAction,
) -> Result<(), HostError> {
    let doing = &undo.to_string();
    let request = match undo {
        RemovalAction::Note(entries) => host::HostUndo::Note(entries.clone(), cluster.applied.clone()),
        RemovalAction::StopAgent => host::HostUndo::StopAgent,
        RemovalAction::CleanServer(name, _) => {
            for server in cluster.servers().into_iter().filter(|server| server.name() == *name) {
                let request = HostRequest::Server { server: Box::new(server), clean: true };
                cluster.remotes.ask::<ServerTraces>(host, request, doing).await?;
            }
            return Ok(());
        }
        RemovalAction::Releases(path) if cluster.places(host).store.as_ref() == Some(path) => {
            host::HostUndo::Store(path.clone())
        }
        RemovalAction::Releases(path) => host::HostUndo::ReleaseNotes(path.clone()),
        RemovalAction::Data => host::HostUndo::Data,
        RemovalAction::Record => host::HostUndo::Record,
        RemovalAction::Remove(RecordEntry::Upstream(name)) => {
            let command = found.nginx.get(&host.name).and_then(|commands| commands.get(name));
            host::HostUndo::Upstream(name.clone(), command.cloned().unwrap_or_default())
        }
        RemovalAction::Remove(entry) => host::HostUndo::Entry(entry.clone()),
    };
    cluster.remotes.ask(host, HostRequest::Undo(request), doing).await
}
