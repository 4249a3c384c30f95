//! A real HAProxy under load: what is drained loses no request, what is admitted is there.

use super::{
    front::Front,
    support::{carry_out, host, proven, wait_for},
    web::{Page, Web, get},
};
use lockkeeper_adapters::balancer::{Admin, Haproxy};
use lockkeeper_agent::host::{CAPACITY_FLOOR, FactsQuery, Host, Precheck, Work};
use lockkeeper_core::{
    cluster::BalancerSpec,
    ids::{BalancerName, MemberName, StepId},
    plan::{Action, action::MaintenanceServer},
};
use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

async fn pair() -> (Web, Web) {
    let page = |name: &str| Page { delay: Duration::from_millis(15), ..Page::ok(name) };
    (Web::start(page("n1")).await, Web::start(page("n2")).await)
}

/// Clients without retries, until they are stopped.
pub struct Load {
    stop: Arc<AtomicBool>,
    good: Arc<AtomicU64>,
    clients: Vec<tokio::task::JoinHandle<Vec<String>>>,
}

impl Load {
    pub fn start(address: SocketAddr, clients: usize, cookie: &'static str) -> Self {
        let (stop, good) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicU64::new(0)));
        let clients = (0..clients)
            .map(|_| {
                let (stop, good) = (stop.clone(), good.clone());
                tokio::spawn(async move {
                    let mut failed = Vec::new();
                    while !stop.load(Ordering::SeqCst) {
                        match get(address, cookie).await {
                            Ok((200, _)) => drop(good.fetch_add(1, Ordering::SeqCst)),
                            Ok((status, body)) => failed.push(format!("{status} {body}")),
                            Err(error) => failed.push(error.to_string()),
                        }
                    }
                    failed
                })
            })
            .collect();
        Self { stop, good, clients }
    }

    /// Waits until `more` further requests were good.
    pub async fn serve(&self, more: u64) {
        let enough = self.good.load(Ordering::SeqCst) + more;
        wait_for("requests to be served", || self.good.load(Ordering::SeqCst) >= enough).await;
    }

    pub async fn failures(self) -> Vec<String> {
        self.stop.store(true, Ordering::SeqCst);
        let mut failed = Vec::new();
        for client in self.clients {
            failed.extend(client.await.unwrap());
        }
        failed
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn out_and_in_again_under_load_loses_no_request() {
    let (n1, n2) = pair().await;
    let front = Front::start(3, n1.address, n2.address).await;
    let host = host(&front.data());
    let load = Load::start(front.address, 6, "");
    // Clients with n1's cookie: persistence pierces a drain.
    let sticky = Load::start(front.address, 2, "cookie: SRV=n1\r\n");
    load.serve(50).await;
    sticky.serve(20).await;

    assert_eq!(host.precheck(&front.drain(5000)).await, Precheck::Ready { captured: "ready".into() });
    let drained = carry_out(&host, &front.drain(5000)).await.unwrap();
    assert!(drained.evidence.contains("maint") && !drained.evidence.contains("forced"), "{drained:?}");
    let when_out = n1.count();
    load.serve(50).await;
    sticky.serve(20).await;
    assert_eq!(n1.count(), when_out, "nobody reaches it, also not with its cookie");

    // The member is stopped, upgraded, and started again on the same address.
    n1.stop().await;
    load.serve(20).await;
    let n1 = Web::at(front.servers[0], Page { delay: Duration::from_millis(15), ..Page::ok("n1") }).await;
    let admitted = carry_out(&host, &front.admit("ready")).await.unwrap();
    assert_eq!(admitted.read_back.as_deref(), Some("ready"), "{admitted:?}");
    load.serve(50).await;
    wait_for("traffic on n1", || n1.count() > 5).await;
    assert_eq!((load.failures().await, sticky.failures().await), (vec![], vec![]), "requests failed");
    assert!(matches!(host.precheck(&front.admit("ready")).await, Precheck::AlreadyDone(_)));
    drop(n2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn drain_alone_is_pierced_by_cookies_and_the_step_is_not() {
    let (n1, n2) = pair().await;
    let front = Front::start(3, n1.address, n2.address).await;
    front.balancer().set("n1", Admin::Drain).await.unwrap();
    let sticky = Load::start(front.address, 2, "cookie: SRV=n1\r\n");
    sticky.serve(10).await;
    assert!(
        n1.count() > 0,
        "if this fails, HAProxy no longer lets cookies pierce a drain, and the order can be simpler"
    );
    // An operator's drain is captured as such, and goes back to it.
    let host = host(&front.data());
    assert_eq!(host.precheck(&front.drain(5000)).await, Precheck::Ready { captured: "drain".into() });
    carry_out(&host, &front.drain(1000)).await.unwrap();
    let when_out = n1.count();
    sticky.serve(20).await;
    assert_eq!(n1.count(), when_out);
    let admitted = carry_out(&host, &front.admit("drain")).await.unwrap();
    assert_eq!(admitted.read_back.as_deref(), Some("drain"));
    assert!(admitted.evidence.contains("stays out"), "{admitted:?}");
    assert_eq!(sticky.failures().await, Vec::<String>::new());
    drop(n2);
}

async fn a_dead_application_is_never_admitted(fall: u32) {
    let (n1, n2) = pair().await;
    let front = Front::start(fall, n1.address, n2.address).await;
    let host = host(&front.data());
    let load = Load::start(front.address, 4, "");
    // They pierce a drain as long as the server counts as up.
    let sticky = Load::start(front.address, 2, "cookie: SRV=n1\r\n");
    carry_out(&host, &front.drain(2000)).await.unwrap();
    n1.stop().await;
    let failed = front.failed_checks("n1").await;
    // Straight out of maintenance HAProxy calls it up, without one check.
    let early =
        tokio::time::timeout(Duration::from_millis(1500), host.perform(&front.admit("ready"), &|_| {})).await;
    assert!(early.is_err(), "it was admitted dead: {early:?}");
    let reading = front.balancer().read("n1").await.unwrap();
    assert_eq!((reading.admin, reading.up), (Admin::Drain, false), "{reading}");
    // A check finds it dead within a second. Until then clients with a cookie would have been sent there.
    assert_eq!(front.failed_checks("n1").await, failed, "it counted as up until a check failed");
    let begun = load.good.load(Ordering::SeqCst);
    let again = Web::at(front.servers[0], Page { delay: Duration::from_millis(15), ..Page::ok("n1") }).await;
    carry_out(&host, &front.admit("ready")).await.unwrap();
    wait_for("traffic on n1", || again.count() > 5).await;
    assert!(load.good.load(Ordering::SeqCst) > begun);
    assert_eq!(
        (load.failures().await, sticky.failures().await),
        (vec![], vec![]),
        "a client met the dead application"
    );
    drop(n2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn up_after_maintenance_is_not_believed() {
    a_dead_application_is_never_admitted(3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn up_after_maintenance_is_not_believed_with_fall_1_either() {
    a_dead_application_is_never_admitted(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_an_operator_had_in_maintenance_stays_there() {
    let (n1, n2) = pair().await;
    let front = Front::start(3, n1.address, n2.address).await;
    front.balancer().set("n1", Admin::Maint).await.unwrap();
    let host = host(&front.data());
    assert_eq!(host.precheck(&front.drain(500)).await, Precheck::Ready { captured: "maint".into() });
    carry_out(&host, &front.drain(500)).await.unwrap();
    let done = carry_out(&host, &front.admit("maint")).await.unwrap();
    assert_eq!(done.read_back.as_deref(), Some("maint"));
    assert_eq!(front.balancer().read("n1").await.unwrap().admin, Admin::Maint);
    drop(n2);
}

/// Somebody else took a member out before: the group does not know it, the balancer does.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nobody_is_taken_out_below_the_capacity_floor() {
    let (n1, n2) = pair().await;
    let front = Front::start(3, n1.address, n2.address).await;
    let host = host(&front.data());
    let mut drain = front.drain(500);
    let targets = Arc::make_mut(&mut drain.targets);
    for spec in targets.balancers.values_mut() {
        spec.servers = ["n1", "n2"].map(|name| (MemberName::new(name).unwrap(), name.to_owned())).into();
    }
    drain.inputs.insert(CAPACITY_FLOOR.into(), "1".into());
    assert_eq!(host.precheck(&drain).await, Precheck::Ready { captured: "ready".into() });
    front.balancer().set("n2", Admin::Maint).await.unwrap();
    let Precheck::Blocked(blocked) = host.precheck(&drain).await else { panic!("nobody would be left") };
    assert_eq!(blocked.code, "capacity-floor");
    assert!(
        blocked.text.contains("only 0 would be left") && blocked.text.contains("n2 (admin maint"),
        "{blocked:?}"
    );
    drain.inputs.clear();
    assert_eq!(host.precheck(&drain).await, Precheck::Ready { captured: "ready".into() }, "with an outage");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_never_ends_meets_the_named_deadline() {
    let (n1, n2) = pair().await;
    let front = Front::start(3, n1.address, n2.address).await;
    n1.set(Page { delay: Duration::from_secs(60), ..Page::ok("never") });
    let address = front.address;
    let slow = tokio::spawn(async move { get(address, "cookie: SRV=n1\r\n").await });
    wait_for("the slow request", || n1.count() == 1).await;
    let host = host(&front.data());
    let done = carry_out(&host, &front.drain(300)).await.unwrap();
    assert!(done.evidence.contains("drain forced at its deadline: 1 sessions"), "{done:?}");
    let ended =
        tokio::time::timeout(Duration::from_secs(30), slow).await.expect("its session was ended").unwrap();
    assert!(!matches!(ended, Ok((200, _))), "{ended:?}");
    drop(n2);
}

/// On a busy server the count never falls to zero while cookies pierce the drain, so requests arrive up to its last moment.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_request_that_comes_late_in_a_drain_has_as_long_as_the_first() {
    let (n1, n2) = pair().await;
    let front = Front::start(3, n1.address, n2.address).await;
    n1.set(Page { delay: Duration::from_secs(2), ..Page::ok("n1") });
    let (host, drain) = (host(&front.data()), front.drain(6000));
    let mut requests = Vec::new();
    let keep_coming = async {
        loop {
            requests.push(tokio::spawn(get(front.address, "cookie: SRV=n1\r\n")));
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
    };
    let take_out = async {
        wait_for("a busy server", || n1.count() > 3).await;
        carry_out(&host, &drain).await.unwrap()
    };
    let done = tokio::select! {
        done = take_out => done,
        () = keep_coming => unreachable!(),
    };
    assert!(!done.evidence.contains("forced"), "{done:?}");
    assert!(n1.count() > 20, "only {} pierced the drain", n1.count());
    for request in requests {
        assert_eq!(request.await.unwrap().unwrap().0, 200);
    }
    drop(n2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lost_drain_is_set_again() {
    let (n1, n2) = pair().await;
    let front = Front::start(3, n1.address, n2.address).await;
    n1.set(Page { delay: Duration::from_secs(60), ..Page::ok("slow") });
    let address = front.address;
    let slow = tokio::spawn(async move { get(address, "cookie: SRV=n1\r\n").await });
    wait_for("the slow request", || n1.count() == 1).await;
    let (host, drain) = (host(&front.data()), front.drain(60_000));
    let meddle = async {
        let balancer = front.balancer();
        let drains = async |looks: u32| {
            let mut left = looks;
            while left > 0 {
                tokio::time::sleep(Duration::from_millis(10)).await;
                left =
                    if balancer.read("n1").await.unwrap().admin == Admin::Drain { left - 1 } else { looks };
            }
        };
        // Not at once: whoever set it reads it back first, and would call it refused.
        drains(10).await;
        let _set_again_already = balancer.set("n1", Admin::Ready).await;
        drains(1).await;
        // Only now may the request end, and with it the drain.
        n1.set(Page::ok("slow"));
    };
    let both = async { tokio::join!(host.perform(&drain, &|_| {}), meddle) };
    let (performed, ()) = tokio::time::timeout(Duration::from_secs(50), both).await.expect("it is set again");
    performed.unwrap();
    let done = proven(&host, &drain).await.unwrap();
    assert!(done.evidence.contains("lost the setting 1 times"), "{done:?}");
    assert!(matches!(slow.await.unwrap(), Ok((200, _))), "and the request still ended well");
    drop(n2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_wrong_name_and_a_dead_socket_are_told_apart() {
    let (n1, n2) = pair().await;
    let front = Front::start(3, n1.address, n2.address).await;
    let host = host(&front.data());
    let tcp = format!("tcp://{}", front.control);
    assert!(matches!(host.precheck(&front.work(1, &tcp, 100, Action::Drain)).await, Precheck::Ready { .. }));
    let mut unknown = front.work(1, &tcp, 100, Action::Drain);
    let Action::Drain(server) = &mut unknown.action else { panic!() };
    server.server = "n9".into();
    let Precheck::Mismatch { found, .. } = host.precheck(&unknown).await else { panic!() };
    assert!(found.contains("LK5504"), "{found}");
    assert_eq!(front.balancer().set("n9", Admin::Drain).await.unwrap_err().code, "LK5502");
    assert_eq!(front.balancer().set("n1; quit", Admin::Drain).await.unwrap_err().code, "LK5504");
    let nowhere = front.work(1, "unix:/no/such/socket", 100, Action::Drain);
    let Precheck::Blocked(silent) = host.precheck(&nowhere).await else { panic!() };
    assert_eq!(silent.code, "LK5501", "{silent:?}");
    assert_eq!(Haproxy::new("/no/scheme", "app").unwrap_err().code, "LK5501");
    drop(n2);
}

/// Users get the page exactly while no member is in, and it is on before the first is taken out.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_maintenance_answer_is_there_while_no_member_is() {
    let (n1, n2) = pair().await;
    let front = Front::start(2, n1.address, n2.address).await;
    let (host, balancer) = (host(&front.data()), front.balancer());
    let server =
        |name: &str| MaintenanceServer { balancer: BalancerName::new("front").unwrap(), server: name.into() };
    let step = |id, action| Work { step: StepId(id), action, ..front.drain(500) };
    let on = step(7, Action::MaintenanceOn(server("sorry")));
    assert_eq!(host.precheck(&on).await, Precheck::Ready { captured: "maint".into() });
    // As long as nobody is there to answer, the step is not done, and nobody would be taken out.
    let early = tokio::time::timeout(Duration::from_millis(700), host.perform(&on, &|_| {})).await;
    assert!(early.is_err(), "it was switched on dead: {early:?}");
    let page = Web::at(front.sorry, Page::ok("sorry")).await;
    carry_out(&host, &on).await.unwrap();
    let who = async || get(front.address, "").await.unwrap().1;
    assert_ne!(who().await, "sorry", "members are in");
    for name in ["n1", "n2"] {
        balancer.set(name, Admin::Maint).await.unwrap();
    }
    assert_eq!(who().await, "sorry");
    balancer.set("n2", Admin::Ready).await.unwrap();
    assert_eq!(who().await, "n2", "one is enough");
    let off = step(8, Action::MaintenanceOff(server("sorry")));
    let off = Work { captured: Some("maint".into()), ..off };
    assert_eq!(carry_out(&host, &off).await.unwrap().read_back.as_deref(), Some("maint"));
    assert_eq!(balancer.read("sorry").await.unwrap().admin, Admin::Maint);
    assert!(matches!(host.precheck(&off).await, Precheck::AlreadyDone(_)));
    // A server without `backup` would get users while members are in.
    let wrong = step(9, Action::MaintenanceOn(server("n1")));
    let Precheck::Mismatch { expected, .. } = host.precheck(&wrong).await else { panic!() };
    assert!(expected.contains("`backup`"), "{expected}");
    drop(page);
}

#[tokio::test]
async fn a_check_may_set_servers_and_changes_none() {
    let (n1, n2) = pair().await;
    let front = Front::start(2, n1.address, n2.address).await;
    let balancer = front.balancer();
    balancer.set("n1", Admin::Maint).await.unwrap();
    let name = BalancerName::new("front").unwrap();
    let mut spec = front.drain(1000).targets.balancers[&name].clone();
    let ask = async |spec: &BalancerSpec| {
        let prove = Some(BTreeMap::from([(name.clone(), spec.clone())]));
        let mut facts = host(&front.data()).facts(&FactsQuery { prove, ..FactsQuery::default() }).await;
        assert_eq!(facts.proofs.len(), 1, "{facts:?}");
        assert_eq!(facts.proofs[0].by.is_empty(), facts.proofs[0].seen.is_err(), "on which host: {facts:?}");
        facts.proofs.remove(0).seen
    };
    let member = |name: &str| lockkeeper_core::ids::MemberName::new(name).unwrap();
    spec.servers = BTreeMap::from([(member("n1"), "n1".into()), (member("n2"), "n2".into())]);
    assert_eq!(ask(&spec).await, Ok("2 servers checked, their states are unchanged".to_owned()));
    assert_eq!(balancer.read("n1").await.unwrap().admin, Admin::Maint);
    let ready = balancer.read("n2").await.unwrap();
    assert!(ready.admin == Admin::Ready && ready.check_passed(), "{ready}");
    spec.servers.insert(member("n3"), "n3".into());
    assert!(ask(&spec).await.is_err_and(|why| why.contains("n3")));
}

/// HAProxy could do so up to 2.4, and what a socket sets is set in one process.
#[tokio::test]
async fn a_balancer_of_several_processes_is_refused() {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
    let root = tempfile::tempdir().unwrap();
    let path = root.path().join("run.sock");
    let listener = tokio::net::UnixListener::bind(&path).unwrap();
    let answers = tokio::spawn(async move {
        for answer in ["admin\n\n", "Nbthread: 1\nNbproc: 4\nnode: lb1\n\n"] {
            let (mut stream, _) = listener.accept().await.unwrap();
            let _asked = stream.read(&mut [0; 64]).await.unwrap();
            stream.write_all(answer.as_bytes()).await.unwrap();
        }
    });
    let refused =
        Haproxy::new(&format!("unix:{}", path.display()), "app").unwrap().may_set().await.unwrap_err();
    assert!(refused.code == "LK5502" && refused.text.contains("`nbthread 4`"), "{refused}");
    answers.await.unwrap();
}

/// A balancer knows no tokens: the database's fencing table decides which of two groups may control it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_of_the_whole_group_drains_and_admits_nothing() {
    let (n1, n2) = pair().await;
    let front = Front::start(2, n1.address, n2.address).await;
    let host = host(&front.data());
    let database = lockkeeper_core::ids::DatabaseName::new("main").unwrap();
    let directory = tempfile::tempdir().unwrap();
    std::os::unix::fs::symlink("main.db", directory.path().join("current")).unwrap();
    let spec = lockkeeper_core::cluster::DatabaseSpec {
        engine: lockkeeper_core::cluster::Engine::Sqlite,
        instances: vec![directory.path().to_string_lossy().into_owned()],
        name: "main".into(),
        admin: None,
        tls: None,
        lockout: lockkeeper_core::cluster::LockoutMethod::PathPerEpoch,
        owner: String::new(),
        infrastructure: Vec::new(),
        access: Default::default(),
        backups: String::new(),
        executors: Vec::new(),
        backup_method: lockkeeper_core::cluster::BackupMethod::Dump,
        jobs: None,
        trial_server: None,
        accept_differences: Vec::new(),
        unproven: String::new(),
    };
    let of_group = |work: Work, nonces: &[u64]| {
        let mut targets = (*work.targets).clone();
        targets.databases.insert(database.clone(), spec.clone());
        let mut marks = lockkeeper_core::rollout::Marks::default();
        for (index, nonce) in (10..).zip(nonces) {
            let token =
                lockkeeper_core::ids::Token { index: lockkeeper_core::ids::LogIndex(index), ..work.token };
            marks.add([&database], lockkeeper_core::rollout::Mark { token, nonce: *nonce });
        }
        Work { targets: Arc::new(targets), marks: marks.into(), ..work }
    };
    // Copied after the first effect; the original went on.
    carry_out(&host, &of_group(front.drain(100), &[1])).await.unwrap();
    carry_out(&host, &of_group(front.admit("ready"), &[1, 2])).await.unwrap();
    let copy = of_group(front.drain(100), &[1, 3]);
    let Precheck::Refused(refusal) = host.precheck(&copy).await else { panic!("the look lets it pass") };
    assert_eq!(refusal.code, "LK5239");
    for work in [copy, of_group(front.admit("ready"), &[1, 3])] {
        assert_eq!(host.perform(&work, &|_| {}).await.unwrap_err().code, "LK5239");
    }
    let n1_now = front.balancer().read("n1").await.unwrap();
    assert_eq!(n1_now.admin, Admin::Ready, "the original's last word stands");
    carry_out(&host, &of_group(front.drain(100), &[1, 2, 4])).await.unwrap();

    // Who cannot ask does not act either.
    let away = directory.path().with_extension("away");
    std::fs::rename(directory.path(), &away).unwrap();
    let admit = of_group(front.admit("ready"), &[1, 2, 4, 5]);
    assert!(host.perform(&admit, &|_| {}).await.is_err());
    assert_eq!(front.balancer().read("n1").await.unwrap().admin, Admin::Maint);
    std::fs::rename(&away, directory.path()).unwrap();
    carry_out(&host, &admit).await.unwrap();
    drop(n2);
}
