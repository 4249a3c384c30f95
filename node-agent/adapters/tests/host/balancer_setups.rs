//! What a site's HAProxy derives by itself, in every way it can be set up: `check` changes nothing for anybody, and who is taken
//! out comes back.

use super::{
    balancer::Load,
    balancer_site::{Site, applications, failures},
    support::{carry_out, host},
    web::{Page, Web},
};
use lockkeeper_adapters::SystemHost;
use lockkeeper_agent::host::{CAPACITY_FLOOR, FactsQuery, Host, Precheck, Proof, Work};
use lockkeeper_core::{
    cluster::BalancerKind,
    ids::{BalancerName, MemberName},
    plan::Action,
};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

struct SetUp {
    name: &'static str,
    backends: &'static [(&'static str, &'static str)],
    /// What was done by hand before.
    by_hand: &'static str,
}

const PLAIN: &str = "  server n1 N1 check\n  server n2 N2 check";
const TRACKS: &str = "  server n1 N1 track app/n1\n  server n2 N2 track app/n2";

const fn plain(by_hand: &'static str) -> SetUp {
    SetUp { name: "plain", backends: &[("app", PLAIN)], by_hand }
}

const SET_UPS: [SetUp; 10] = [
    plain(""),
    SetUp {
        name: "SRV records",
        backends: &[("app", "  server-template n 2 _app._tcp.test resolvers r check init-addr none")],
        by_hand: "",
    },
    SetUp { name: "track", backends: &[("app", PLAIN), ("ws", TRACKS)], by_hand: "" },
    SetUp {
        name: "slowstart",
        backends: &[("app", "  server n1 N1 check slowstart 600s\n  server n2 N2 check slowstart 600s")],
        by_hand: "",
    },
    SetUp {
        name: "agent-check",
        backends: &[(
            "app",
            "  default-server agent-check agent-port AGENT agent-inter 100ms\n  server n1 N1 check\n  server n2 N2 check",
        )],
        by_hand: "",
    },
    plain("set server app/n1 state maint"),
    plain("set server app/n1 state drain"),
    plain("set server app/n1 weight 0"),
    plain("disable health app/n1"),
    SetUp {
        name: "track",
        backends: &[("app", PLAIN), ("ws", TRACKS)],
        by_hand: "set server app/n1 state maint",
    },
];

async fn check(site: &Site, host: &SystemHost, backends: &[(&str, &str)]) -> Vec<Proof> {
    let spec = |name: &str| (BalancerName::new(name).unwrap(), site.spec(name));
    let prove = Some(backends.iter().map(|(name, _)| spec(name)).collect());
    host.facts(&FactsQuery { prove, ..FactsQuery::default() }).await.proofs
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_changes_nothing_for_anybody() {
    for SetUp { name, backends, by_hand } in SET_UPS {
        let what = format!("{name}, {by_hand:?}");
        let webs = applications().await;
        let site =
            Site::start(webs.each_ref().map(|web| web.as_ref().unwrap().address), backends, "up").await;
        if !by_hand.is_empty() {
            assert_eq!(site.ask(by_hand).await.as_deref(), Some("\n"), "{what}");
        }
        for front in &site.fronts {
            assert_eq!(failures(*front, 200).await, Vec::<String>::new(), "{what}: before");
        }
        let before = site.states().await;
        let proofs = check(&site, &host(site.root.path()), backends).await;
        assert_eq!(site.states().await, before, "{what}: {proofs:?}");
        for front in &site.fronts {
            assert_eq!(failures(*front, 200).await, Vec::<String>::new(), "{what}: after");
        }
        assert!(
            proofs.len() >= backends.len() && proofs.iter().all(|proof| proof.seen.is_ok()),
            "{proofs:?}"
        );
        // What follows from elsewhere is over when that is.
        site.ask("set server app/n1 state ready; set server app/n1 weight 100%").await.unwrap();
        site.all_serve().await;
    }
}

/// Takes every member out, one after the other, with its application restarted, under load on every frontend.
async fn roll(SetUp { name, backends, by_hand }: &SetUp) {
    let what = format!("{name}, {by_hand:?}");
    let mut webs = applications().await;
    let site = Site::start(webs.each_ref().map(|web| web.as_ref().unwrap().address), backends, "up").await;
    if !by_hand.is_empty() {
        assert_eq!(site.ask(by_hand).await.as_deref(), Some("\n"), "{what}");
    }
    let (before, host) = (site.states().await, host(&site.root.path().join("data")));
    let loads: Vec<Load> = site.fronts.iter().map(|front| Load::start(*front, 2, "")).collect();
    let mut id = 0;
    // Somebody has to serve meanwhile.
    let rolled: &[&str] = if by_hand.is_empty() { &["n2", "n1"] } else { &["n1"] };
    for server in rolled.iter().copied() {
        let mut admissions: Vec<Work> = Vec::new();
        for (backend, _) in *backends {
            id += 2;
            let drain = site.step(id, backend, server, Action::Drain);
            let Precheck::Ready { captured } = host.precheck(&drain).await else { panic!("{what}") };
            carry_out(&host, &drain).await.unwrap();
            let admit = site.step(id + 1, backend, server, Action::Admit);
            admissions.push(Work { captured: Some(captured), ..admit });
        }
        let application = site.application(server).await;
        webs[application].take().unwrap().stop().await;
        for load in &loads {
            load.serve(10).await;
        }
        let page = Page { delay: Duration::from_millis(5), ..Page::ok(server) };
        webs[application] = Some(Web::at(site.applications[application], page).await);
        // Side by side, and the one that tracks first.
        admissions.reverse();
        let all = futures::future::join_all(admissions.iter().map(|admit| carry_out(&host, admit)));
        let ended = tokio::time::timeout(Duration::from_secs(60), all).await;
        for (done, admit) in ended.unwrap_or_else(|_| panic!("{what}: not all end")).iter().zip(&admissions) {
            let done = done.as_ref().unwrap_or_else(|failure| panic!("{what}: {failure}"));
            assert_eq!(done.read_back, admit.captured, "{what}: {done:?}");
        }
    }
    // Whoever was out warms up anew.
    let warm = |rows: Vec<String>| {
        rows.into_iter().map(|row| row.replace(" 1 0 1 1", " 2 0 1 1")).collect::<Vec<_>>()
    };
    assert_eq!(warm(site.states().await), warm(before), "{what}: all are as they were");
    for load in loads {
        load.serve(10).await;
        assert_eq!(load.failures().await, Vec::<String>::new(), "{what}");
    }
    site.ask("set server app/n1 state ready; set server app/n1 weight 100%").await.unwrap();
    site.all_serve().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn whoever_is_taken_out_comes_back_to_what_it_was() {
    for set_up in &SET_UPS {
        roll(set_up).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_warns_of_what_sets_servers_behind_its_back() {
    let webs = applications().await;
    let addresses = webs.each_ref().map(|web| web.as_ref().unwrap().address);
    for (set_up, word) in [(&SET_UPS[1], "by SRV records"), (&SET_UPS[4], "undoes a drain")] {
        let site = Site::start(addresses, set_up.backends, "up").await;
        let proofs = check(&site, &host(site.root.path()), set_up.backends).await;
        let warned: Vec<&Proof> = proofs.iter().filter(|proof| proof.warns).collect();
        assert_eq!(warned.len(), 1, "{proofs:?}");
        assert!(warned.iter().all(|proof| proof.seen.as_ref().unwrap().contains(word)), "{warned:?}");
    }
}

/// Whoever is in a backend that nobody named would be stopped with users on it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_check_warns_of_a_backend_that_was_forgotten() {
    let webs = applications().await;
    let addresses = webs.each_ref().map(|web| web.as_ref().unwrap().address);
    let site = Site::start(addresses, &[("app", PLAIN), ("api", PLAIN), ("ws", TRACKS)], "up").await;
    let host = host(site.root.path());
    for (named, forgotten) in [(&["app"][..], true), (&["app", "api"], false)] {
        let named: Vec<(&str, &str)> = named.iter().map(|name| (*name, "")).collect();
        let proofs = check(&site, &host, &named).await;
        let warned: Vec<&String> =
            proofs.iter().filter(|proof| proof.warns).filter_map(|proof| proof.seen.as_ref().ok()).collect();
        assert_eq!(warned.len(), usize::from(forgotten), "{proofs:?}");
        assert!(warned.iter().all(|text| text.starts_with("api/n1, api/n2 are in no entry")), "{warned:?}");
    }
}

/// Its application must not be stopped: the agent would let users in to it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_agent_that_says_ready_fails_the_drain_while_all_serve() {
    let webs = applications().await;
    let addresses = webs.each_ref().map(|web| web.as_ref().unwrap().address);
    let site = Site::start(addresses, SET_UPS[4].backends, "ready").await;
    let host = host(&site.root.path().join("data"));
    let failure = host.perform(&site.step(1, "app", "n1", Action::Drain), &|_| {}).await.unwrap_err();
    assert_eq!(failure.code, "LK5505", "{failure}");
    site.all_serve().await;
}

/// This is found before the upgrade, by a query and not by trying.
#[tokio::test]
async fn a_socket_that_may_not_set_is_found_without_setting() {
    let webs = applications().await;
    let site =
        Site::start(webs.each_ref().map(|web| web.as_ref().unwrap().address), &[("app", PLAIN)], "up").await;
    let mut spec = site.spec("app");
    let socket = format!("unix:{}/operator.sock", site.root.path().display());
    spec.kind = BalancerKind::Haproxy { socket, backend: "app".into() };
    let prove = Some(BTreeMap::from([(BalancerName::new("app").unwrap(), spec)]));
    let facts = host(site.root.path()).facts(&FactsQuery { prove, ..FactsQuery::default() }).await;
    let why = facts.proofs[0].seen.as_ref().unwrap_err();
    assert!(why.contains("LK5502") && why.contains("`level operator`"), "{why}");
}

/// While a name has no address its server's checks rest, and begin again from "up": nobody is let in by that.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_without_an_address_is_awaited() {
    let mut webs = applications().await;
    let addresses = webs.each_ref().map(|web| web.as_ref().unwrap().address);
    let line = |name: &str, address: SocketAddr| {
        let port = address.port();
        format!(
            "  server {name} {name}.test:{port} check fall 1 resolvers r resolve-prefer ipv4 init-addr none\n"
        )
    };
    let lines = line("n1", addresses[0]) + &line("n2", addresses[1]);
    let site = Site::start(addresses, &[("app", &lines)], "up").await;
    let host = host(&site.root.path().join("data"));
    carry_out(&host, &site.step(1, "app", "n1", Action::Drain)).await.unwrap();
    site.names.store(false, Ordering::SeqCst);
    site.reads(["0 33", "0 32"]).await;
    let before = site.states().await;
    let proofs = check(&site, &host, &[("app", "")]).await;
    assert_eq!(site.states().await, before, "{proofs:?}");
    assert!(proofs[0].seen.as_ref().unwrap().contains("its name has no address now"), "{proofs:?}");

    webs[0].take().unwrap().stop().await;
    let admit = Work { captured: Some("ready".into()), ..site.step(2, "app", "n1", Action::Admit) };
    let early = tokio::time::timeout(Duration::from_millis(500), host.perform(&admit, &|_| {})).await;
    assert!(early.is_err(), "it was let in without an address: {early:?}");
    let back = async {
        site.names.store(true, Ordering::SeqCst);
        // It is dead, and HAProxy calls it up for a moment.
        site.reads(["0 8", "2 0"]).await;
        Web::at(addresses[0], Page::ok("n1")).await
    };
    let (admitted, _web) = tokio::join!(carry_out(&host, &admit), back);
    assert_eq!(admitted.unwrap().read_back.as_deref(), Some("ready"));
    site.all_serve().await;
}

/// HAProxy deals out SRV records as they come, so `servers` has the hosts and not HAProxy's names.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_host_is_found_wherever_its_srv_record_has_put_it() {
    let mut webs = applications().await;
    let addresses = webs.each_ref().map(|web| web.as_ref().unwrap().address);
    let site = Site::start(addresses, SET_UPS[1].backends, "up").await;
    let (host, load) = (host(&site.root.path().join("data")), Load::start(site.fronts[0], 2, ""));
    for (id, at) in [(1, 0), (3, 1)] {
        let server = ["n1.test", "n2.test"][at];
        carry_out(&host, &site.step(id, "app", server, Action::Drain)).await.unwrap();
        webs[at].take().unwrap().stop().await;
        load.serve(10).await;
        webs[at] = Some(Web::at(addresses[at], Page::ok(server)).await);
        let admit = site.step(id + 1, "app", server, Action::Admit);
        carry_out(&host, &Work { captured: Some("ready".into()), ..admit }).await.unwrap();
    }
    assert_eq!(load.failures().await, Vec::<String>::new());
    site.all_serve().await;
    let mut spec = site.spec("app");
    let hosts = [("n1", "n1.test"), ("n3", "n3.test")];
    spec.servers = hosts.map(|(name, host)| (MemberName::new(name).unwrap(), host.to_owned())).into();
    let name = BalancerName::new("app").unwrap();
    let balancers = BTreeMap::from([(name.clone(), spec)]);
    let seen = host.facts(&FactsQuery { balancers, ..FactsQuery::default() }).await.balancers.remove(&name);
    let ready = BTreeMap::from([(MemberName::new("n1").unwrap(), "ready".to_owned())]);
    assert_eq!(seen, Some(Ok(ready)), "who has no record has no users");
    let unknown = site.step(5, "app", "n3.test", Action::Drain);
    let Precheck::Blocked(why) = host.precheck(&unknown).await else { panic!("its record may come") };
    assert!(why.text.contains("no SRV record of \"n3.test\" now"), "{why:?}");
}

/// Names of servers and members may be crossed in a file, and HAProxy crosses them by itself where they come by SRV records.
#[tokio::test]
async fn another_member_s_host_is_not_taken_out() {
    let webs = applications().await;
    let site =
        Site::start(webs.each_ref().map(|web| web.as_ref().unwrap().address), &[("app", PLAIN)], "up").await;
    let host = host(site.root.path());
    let mut drain = site.step(1, "app", "n1", Action::Drain);
    for (own, other, goes) in [
        ("10.77.0.11", "127.0.0.1", false),
        ("127.0.0.1", "127.0.0.1", true),
        ("10.77.0.11", "10.77.0.12", true),
        ("n1.example", "127.0.0.1", true),
    ] {
        let hosts =
            [("n1", own), ("n2", other)].map(|(name, at)| (MemberName::new(name).unwrap(), at.to_owned()));
        let (hosts, prove) = (BTreeMap::from(hosts), Some(drain.targets.balancers.clone()));
        let checked = host.facts(&FactsQuery { prove, hosts: hosts.clone(), ..FactsQuery::default() }).await;
        assert!(
            goes || checked.proofs[0].seen.as_ref().is_err_and(|why| why.starts_with("LK5504")),
            "{checked:?}"
        );
        Arc::make_mut(&mut drain.targets).members = hosts;
        match host.precheck(&drain).await {
            Precheck::Ready { .. } => assert!(goes, "{own} {other}"),
            Precheck::Mismatch { found, .. } => assert!(!goes && found.contains("the host of n2"), "{found}"),
            seen => panic!("{seen:?}"),
        }
    }
}

/// HAProxy spreads its first checks over their interval, so that of n2 is half an hour away.
#[tokio::test]
async fn only_a_site_that_says_so_lets_a_member_in_before_a_check() {
    let webs = applications().await;
    let seldom = [("app", "  server n1 N1 check inter 1h\n  server n2 N2 check inter 1h")];
    let site = Site::start(webs.each_ref().map(|web| web.as_ref().unwrap().address), &seldom, "up").await;
    let host = host(site.root.path());
    let at_once = |mut work: Work| {
        Arc::make_mut(&mut work.targets).balancers.values_mut().for_each(|spec| spec.admit_at_once = true);
        work
    };
    let admit = |id, captured: &str| Work {
        captured: Some(captured.into()),
        ..site.step(id, "app", "n2", Action::Admit)
    };
    let mut next = site.step(5, "app", "n1", Action::Drain);
    next.inputs.insert(CAPACITY_FLOOR.into(), "1".into());
    carry_out(&host, &site.step(1, "app", "n2", Action::Drain)).await.unwrap();
    assert!(carry_out(&host, &at_once(admit(2, "maint"))).await.unwrap().evidence.contains("stays out"));
    assert!(matches!(host.precheck(&at_once(next.clone())).await, Precheck::Blocked(_)));

    let done = carry_out(&host, &at_once(admit(3, "ready"))).await.unwrap();
    assert!(done.evidence.contains("without the balancer's check"), "{done:?}");
    // Nobody told HAProxy that checks had passed: one that fails takes the server out.
    assert!(done.evidence.contains("UP 1/3"), "{done:?}");
    assert_eq!(failures(site.fronts[0], 4).await, Vec::<String>::new());
    assert!(webs[1].as_ref().unwrap().count() > 0);
    assert!(matches!(host.precheck(&at_once(admit(4, "ready"))).await, Precheck::AlreadyDone(_)));
    assert!(matches!(host.precheck(&at_once(next.clone())).await, Precheck::Ready { .. }));
    // Any other site would still wait, for the admission and with the next member.
    assert!(matches!(host.precheck(&admit(4, "ready")).await, Precheck::Ready { .. }));
    assert!(matches!(host.precheck(&next).await, Precheck::Blocked(_)));

    site.ask("set server app/n2 health down").await.unwrap();
    assert!(matches!(host.precheck(&at_once(next)).await, Precheck::Blocked(_)), "n2 has failed since");
}
