//! `lockkeeper setup --remove`: looks at the hosts, asks `core::setup::removal` for the next round, does it over ssh, and looks again.

mod look;
mod report;

use super::{
    Args, SetupError, consent,
    files::Files,
    ssh::{Answer, Calls, words},
    together,
};
use crate::{cmd::Scene, error::CliError, exit::Exit, out};
use futures::future::join_all;
use lockkeeper_coordinator::pki::OperatorContext;
use lockkeeper_core::{
    cluster::{ClusterSpec, read_cluster},
    fault::Report as Faults,
    profile::ProfileCatalog,
    setup::{
        Host, Hosts,
        removal::{Entry, Left, Places, Round, Server, Undo, Why, obstacles},
    },
};
use look::Found;
use report::Report;
use serde::Deserialize;
use std::{collections::BTreeSet, path::PathBuf};

const FUNCTIONS: &str = concat!(
    include_str!("../host.sh"),
    include_str!("../database.sh"),
    include_str!("host.sh"),
    include_str!("database.sh")
);

const QUESTION: &str =
    "Remove Lockkeeper? Its history is deleted, and no upgrade can be rolled back afterwards.";

async fn run_on(host: &Host, calls: Calls) -> Result<Answer, SetupError> {
    calls.run_with(FUNCTIONS, host.name.as_str(), &host.ssh).await
}

/// The hosts, and the cluster file that their agents use.
struct Cluster {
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

impl Cluster {
    /// The applied cluster file counts, since it says where upgrades have been. The local one stands in for it.
    async fn read(files: Files) -> Result<Self, CliError> {
        let Files { mut hosts, mut spec, mut catalog, .. } = files;
        let applied = look::applied(&hosts.hosts).await?;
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
        Ok(Self { hosts, spec, catalog, applied })
    }

    fn places(&self, host: &Host) -> Places {
        let places =
            |spec: &ClusterSpec| Some(Places::of(spec, self.catalog.get(&spec.profile)?, &host.name));
        self.spec.as_ref().and_then(places).unwrap_or_default()
    }

    fn servers(&self) -> Vec<Server> {
        self.spec.iter().flat_map(Server::all).collect()
    }
}

pub async fn run(scene: &Scene, args: &Args, files: Files) -> Result<Exit, CliError> {
    let (cluster, keep) = (Cluster::read(files).await?, args.keep_database);
    let (hosts, mut report) = (&cluster.hosts, Report::new(args.json, cluster.hosts.cluster.to_string()));
    let local = local_files(scene, args, hosts);
    let left = |found: &Found| -> BTreeSet<Left> {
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
fn local_files(scene: &Scene, args: &Args, hosts: &Hosts) -> Vec<Left> {
    let root = args.ca_out.clone().unwrap_or_else(|| PathBuf::from(format!("{}-root.pem", hosts.cluster)));
    let people = hosts.people.keys().map(|name| PathBuf::from(name.as_str()));
    let contexts = scene.place.directory().into_iter().chain(people);
    let all = contexts.flat_map(|directory| OperatorContext::files(&directory, &hosts.cluster)).chain([root]);
    let left =
        |path: PathBuf| Left { kind: Why::Local, host: String::new(), what: path.display().to_string() };
    all.filter(|path| path.exists()).map(left).collect()
}

/// Does one round: each host's part in its order, the hosts at the same time.
async fn carry_out(
    cluster: &Cluster,
    found: &Found,
    round: &Round,
    report: &mut Report,
) -> Result<(), CliError> {
    let report = std::cell::RefCell::new(report);
    let work = cluster.hosts.hosts.iter().map(async |host| {
        let (own, mut calls) = (round.iter().filter(|(name, _)| *name == host.name), Calls::default());
        for (_, undo) in own.clone() {
            calls.add(&call(cluster, found, host, undo), undo);
            if let (Undo::Note(_), Some(applied)) = (undo, &cluster.applied) {
                calls.add("keep_applied", undo);
                calls.file(applied.as_bytes());
            }
        }
        if !calls.is_empty() {
            run_on(host, calls).await?;
            report.borrow_mut().done(own, "");
        }
        Ok(())
    });
    together(join_all(work).await)?;
    Ok(())
}

/// The call of `host.sh` or `database.sh` that does it.
fn call(cluster: &Cluster, found: &Found, host: &Host, undo: &Undo) -> String {
    match undo {
        Undo::Note(entries) => format!("note {}", words(entries.iter().map(Entry::line))),
        Undo::StopAgent => "stop_agent".to_owned(),
        Undo::CleanServer(name, _) => {
            let connection =
                cluster.servers().iter().find(|server| server.name() == *name).and_then(look::connection);
            format!("clean_server {}", connection.unwrap_or_default())
        }
        Undo::Releases(path) if cluster.places(host).store.as_ref() == Some(path) => {
            format!("remove_store {}", words([path]))
        }
        Undo::Releases(path) => format!("remove_release_notes {}", words([path])),
        Undo::Data => "remove_data".to_owned(),
        Undo::Record => "remove_record".to_owned(),
        Undo::Remove(entry) => match entry {
            Entry::Guard(unit) => format!("remove_guard {}", words([unit])),
            Entry::Upstream(name) => {
                let nginx = found.nginx.get(&(host.name.to_string(), name.clone()));
                format!("remove_upstream {} {}", words([name]), nginx.map_or("nginx", String::as_str))
            }
            Entry::Hold(holder) => {
                format!(
                    "lockkeeper hold disable {}; forget {}",
                    words(holder.arguments()),
                    words([entry.line()])
                )
            }
            Entry::Login(dialect, port) => format!("remove_login {} {port}", dialect.as_str()),
            Entry::Rule(port, line) => format!("remove_rule {port} {}", words([line])),
            Entry::Package(kind) => format!("remove_package {}", words([kind])),
            Entry::Group => "remove_group".to_owned(),
            // These are described by their paths.
            Entry::Secret(_) | Entry::Settings | Entry::Unit | Entry::Program => {
                format!("remove_file {}", words([entry.describe()]))
            }
            Entry::Complete
            | Entry::RemovalBegun
            | Entry::DatabaseDone
            | Entry::LoginStays
            | Entry::Kept(_) => {
                format!("forget {}", words([entry.line()]))
            }
        },
    }
}
