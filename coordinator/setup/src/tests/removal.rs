//! A removal undoes what setup did and nothing else, in an order that keeps the site up, wherever it breaks off.

use crate::{
    Hosts, agent_file, read_hosts,
    removal::{AgentSeen, RecordEntry, RemovalAction, RemovalSite, ServerSeen, Traces, Why, obstacles},
};
use lockkeeper_core::{
    cluster::{ClusterSpec, read_cluster},
    ids::MemberName,
    leftovers::Places,
    preflight::{Finding, FindingVerdict},
    profile::ProfileCatalog,
};
use std::collections::BTreeSet;

const INSTALLED: [&str; 7] =
    ["secret pg", "settings", "unit", "program", "group", "guard app.service", "upstream app"];
const ACCESS: [&str; 2] = ["login postgres 5432", "rule 5432 host all lockkeeper 10.0.0.1/32 md5"];

fn hosts() -> Hosts {
    read_hosts("hosts.toml", include_str!("../../../../deploy/sample/hosts.toml"), None).unwrap().0
}

fn name(text: &str) -> MemberName {
    text.parse().unwrap()
}

fn entries(lines: &[&str]) -> BTreeSet<RecordEntry> {
    let entry = |line: &&str| RecordEntry::parse(line).filter(|entry| entry.line() == *line).unwrap();
    lines.iter().map(entry).collect()
}

/// After setup and an upgrade. Each host has `present`, and `record`.
fn site(present: &[&str], record: &[&str]) -> RemovalSite {
    let hosts = hosts();
    let traces = hosts.hosts.iter().map(|host| {
        let traces = Traces {
            record: entries(record),
            present: entries(present),
            settings: Some(agent_file(&hosts, host)),
            agent_enabled: true,
            data: true,
            releases: vec!["/opt/app.lockkeeper".into()],
            kept: vec![(Why::Backup, "/backups/one".into())],
            agent: AgentSeen::default(),
        };
        (host.name.clone(), traces)
    });
    let server = ServerSeen {
        name: "db".into(),
        asked_on: Some(name("n1")),
        statements: vec!["drop database lockkeeper;".into()],
        kept: vec!["the database lk_copy_1".into()],
        ..ServerSeen::default()
    };
    RemovalSite { hosts: traces.collect(), servers: vec![server] }
}

fn recorded() -> RemovalSite {
    let mut site = site(&INSTALLED, &[&INSTALLED[..], &["complete"]].concat());
    site.hosts.get_mut(&name("db1")).unwrap().record.extend(entries(&ACCESS));
    site
}

/// Does one thing, and fails if it comes too early or too late.
fn apply(site: &mut RemovalSite, (on, undo): &(MemberName, RemovalAction)) {
    let anywhere = |is: &dyn Fn(&Traces) -> bool| site.hosts.values().any(is);
    let guarded =
        anywhere(&|traces| traces.present.iter().any(|entry| matches!(entry, RecordEntry::Guard(_))));
    let running = anywhere(&|traces| traces.agent_enabled);
    let needs_login = site.needs_database();
    let traces = site.hosts.get_mut(on).unwrap();
    match undo {
        RemovalAction::Note(entries) => traces.record.extend(entries.iter().cloned()),
        RemovalAction::StopAgent => {
            assert!(!guarded, "a guard is left without a quorum");
            traces.agent_enabled = false;
        }
        RemovalAction::CleanServer(..) => {
            assert!(!running, "an agent could create the fencing table again");
            site.servers[0].statements.clear();
        }
        RemovalAction::Remove(entry @ (RecordEntry::Login(..) | RecordEntry::Rule(..))) => {
            assert!(!needs_login && traces.record.remove(entry));
        }
        RemovalAction::Remove(entry @ RecordEntry::Hold(_)) => {
            assert!(traces.present.contains(&RecordEntry::Program) && traces.record.remove(entry));
        }
        RemovalAction::Remove(entry) => {
            assert!(traces.present.remove(entry));
            traces.settings.take_if(|_| *entry == RecordEntry::Settings);
        }
        RemovalAction::Releases(_) => traces.releases.clear(),
        RemovalAction::Data => traces.data = false,
        RemovalAction::Record => traces.record.clear(),
    }
    if !site.needs_database() {
        assert!(site.servers.iter().all(|server| server.statements.is_empty()), "the server is forgotten");
        site.servers.clear();
    }
}

/// Breaks off after every single thing, and plans again. `last_host_first` is the order in which hosts get through.
fn remove(site: &mut RemovalSite, keep_database: bool, last_host_first: bool) -> Vec<RemovalAction> {
    let mut done = Vec::new();
    while let Some(round) = site.rounds(&hosts(), keep_database).first() {
        let host = &round[if last_host_first { round.len() - 1 } else { 0 }].0;
        let next = round.iter().find(|(on, _)| on == host).unwrap();
        apply(site, next);
        done.push(next.1.clone());
        assert!(done.len() < 200, "it does not end: {done:?}");
    }
    done
}

fn removed(done: &[RemovalAction]) -> BTreeSet<RecordEntry> {
    done.iter()
        .filter_map(|undo| if let RemovalAction::Remove(entry) = undo { Some(entry.clone()) } else { None })
        .collect()
}

#[test]
fn all_that_was_recorded_goes_wherever_the_removal_breaks_off() {
    for last_host_first in [false, true] {
        let mut site = recorded();
        let done = remove(&mut site, false, last_host_first);
        assert_eq!(removed(&done), entries(&[&INSTALLED[..], &ACCESS].concat()));
        let bare = Traces { kept: vec![(Why::Backup, "/backups/one".into())], ..Traces::default() };
        assert!(site.hosts.values().all(|traces| *traces == bare), "{site:?}");
        assert!(site.left(&hosts(), false).iter().map(|left| left.kind).eq([Why::Backup; 4]));
    }
}

#[test]
fn what_was_there_before_setup_stays_and_is_listed() {
    let foreign = ["secret pg", "package deb", "group", "upstream app"];
    let mut site = site(&[&foreign[..], &["settings"]].concat(), &["complete", "settings"]);
    assert_eq!(removed(&remove(&mut site, false, false)), entries(&["settings"]));
    let left = site.left(&hosts(), false);
    assert_eq!(left.iter().filter(|left| left.kind == Why::NotFromSetup).count(), 4 * foreign.len());
}

#[test]
fn without_a_record_only_what_an_old_setup_must_have_made_goes() {
    let mut copied = site(&[&INSTALLED[..], &["secret own"]].concat(), &[]);
    assert_eq!(removed(&remove(&mut copied, false, false)), entries(&INSTALLED));

    let mut packaged = site(&["secret pg", "settings", "package deb", "group"], &[]);
    assert_eq!(removed(&remove(&mut packaged, false, false)), entries(&["secret pg", "settings"]));

    let mut by_hand = site(&INSTALLED, &[]);
    by_hand.hosts.values_mut().for_each(|traces| traces.settings = Some(String::new()));
    assert_eq!(removed(&remove(&mut by_hand, false, false)), entries(&["guard app.service", "upstream app"]));
}

#[test]
fn a_login_that_another_cluster_needs_stays_with_its_rules() {
    for (shared, keep_database) in [(true, false), (false, true)] {
        let mut site = recorded();
        site.servers[0].shared = shared;
        let listed = site.left(&hosts(), keep_database).into_iter().filter(|left| left.kind == Why::Database);
        assert_eq!(listed.count(), 1 + ACCESS.len());
        assert_eq!(removed(&remove(&mut site, keep_database, false)), entries(&INSTALLED));
    }
}

#[test]
fn each_danger_to_the_site_forbids_it() {
    let count = |change: &dyn Fn(&mut AgentSeen, &mut ServerSeen)| {
        let mut site = recorded();
        change(&mut site.hosts.get_mut(&name("n2")).unwrap().agent, &mut site.servers[0]);
        obstacles(&hosts(), None, &site).len()
    };
    let finding = |code: &str| Finding {
        subject: "n1".into(),
        verdict: FindingVerdict::Warning,
        text: String::new(),
        code: code.into(),
        remedy: String::new(),
    };
    assert_eq!(
        count(&|agent, _| (agent.cluster, agent.findings) = (Some("library".into()), vec![finding("LK8013")])),
        0
    );
    assert_eq!(count(&|agent, _| agent.findings = vec![finding("left-out")]), 1);
    assert_eq!(count(&|agent, _| agent.rollout = Some(1)), 1);
    assert_eq!(count(&|agent, _| agent.trial = true), 1);
    assert_eq!(count(&|agent, _| agent.needed = Some("isolated".into())), 1);
    assert_eq!(count(&|agent, _| agent.cluster = Some("museum".into())), 1);
    assert_eq!(count(&|agent, _| agent.agents = ["n1".into(), "n9".into()].into()), 1);
    assert_eq!(count(&|_, server| server.error = Some("down".into())), 1);
    assert_eq!(count(&|_, server| server.locked = vec!["kinto".into()]), 1);

    let text = include_str!("../../../../deploy/sample/cluster.toml");
    let (mut spec, _) = read_cluster("cluster.toml", text, &ProfileCatalog::built_in()).unwrap();
    assert_eq!(obstacles(&hosts(), Some(&spec), &recorded()).len(), 0);
    spec.balancers = linux("kind = \"deb\", packages = [\"shop\"]").balancers;
    assert_eq!(obstacles(&hosts(), Some(&spec), &recorded()).len(), 1);
}

/// A cluster with this release, behind a balancer that checks the health URL.
fn linux(release: &str) -> ClusterSpec {
    let text = format!(
        r#"cluster = "shop"
        profile = "linux"
        members = {{ n1.address = "10.0.0.1:7440", n2.address = "10.0.0.2:7440" }}
        witnesses.db1.address = "10.0.0.3:7440"
        balancers.front = {{ kind = "health", port = 7480, servers = {{ n1 = "10.0.0.1:80", n2 = "10.0.0.2:80" }} }}
        [databases.main]
        engine = "postgres"
        instances = ["10.0.0.3:5432"]
        name = "shop"
        admin = {{ user = "lockkeeper", password = "file:/etc/lockkeeper/secrets/pg" }}
        [parameters]
        release = {{ {release} }}
        service.units = ["shop"]
        version.command = ["/opt/shop/bin/shop", "version"]
        upgrade.command = ["/opt/shop/bin/shop", "migrate"]
        ready.http = "http://{{member.host}}/""#
    );
    read_cluster("cluster.toml", &text, &ProfileCatalog::built_in()).unwrap().0
}

#[test]
fn each_kind_of_release_has_its_place() {
    let catalog = ProfileCatalog::built_in();
    for (release, store, releases) in [
        (
            r#"kind = "in-place", path = "/opt/shop", install = ["cp", "/srv/{version}", "bin"]"#,
            Some("/opt/shop.lockkeeper"),
            None,
        ),
        (r#"kind = "deb", packages = ["shop"]"#, Some("/var/lib/lockkeeper-releases/shop"), None),
        (r#"kind = "directories", directory = "/opt/shop""#, None, Some("/opt/shop")),
    ] {
        let spec = linux(release);
        let of = |host| Places::of(&spec, catalog.get(&spec.profile).unwrap(), &name(host));
        assert_eq!((of("n1").store.as_deref(), of("n1").releases.as_deref()), (store, releases));
        assert_eq!(
            of("db1"),
            Places { backups: ["/var/lib/lockkeeper/backups".into()].into(), ..Places::default() }
        );
    }
}

#[test]
fn the_lines_of_a_hold_go_before_the_upstream_and_the_program() {
    let holds = [r#"hold {"haproxy":["app","unix:/run/h.sock"]}"#, r#"hold {"nginx":["app",[]]}"#];
    let mut site = site(&INSTALLED, &[&INSTALLED[..], &holds, &["complete"]].concat());
    let done = remove(&mut site, false, false);
    assert!(removed(&done).is_superset(&entries(&holds)));
    let place =
        |line| done.iter().position(|undo| *undo == RemovalAction::Remove(RecordEntry::parse(line).unwrap()));
    assert!(place(holds[1]) < place("upstream app"));
}
