//! Holding requests in a real HAProxy and a real nginx, verified by what clients get and when.

use crate::{
    proxy::Proxy,
    support::{carry_out, targets, wait_for},
    web::{Page, Web},
};
use lockkeeper_adapters::{
    balancer::{
        Admin, Haproxy, HoldWatch, Nginx,
        hold::{Saved, release},
    },
    by_hand,
};
use lockkeeper_agent::host::{Host as _, Precheck, Work};
use lockkeeper_core::{
    plan::{
        Action,
        action::{BalancerServer, MaintenanceServer},
    },
    rollout::hold::{HoldFigures, OPEN, OpenHold},
    spec::{BalancerKind, Hold},
    time::Millis,
};
use std::{sync::Arc, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{UnixListener, UnixStream},
    task::JoinSet,
    time::{Instant, sleep, timeout},
};

/// Servers are named after their addresses, as with nginx.
pub const HAPROXY: &str = "global\n maxconn 200\n stats socket DIR/sock level admin
defaults\n mode http\n option abortonclose\n timeout connect 2s\n timeout client 90s\n timeout server 90s
listen page\n bind DIR/page\n http-request return status 418
listen app\n bind FRONT\n retries RETRIES\n option redispatch 1\n timeout queue 60s
 http-after-response set-header Retry-After 30 if { status 503 }
 server N1 N1\n server N2 N2 maxconn 50
 server hold 127.0.0.1:1 backup disabled no-check\n server sorry DIR/page backup disabled\n";

pub struct Site {
    pub proxy: Proxy,
    pub kind: BalancerKind,
    pub budget: u64,
    pub auto: bool,
}

pub fn on(at: BalancerServer) -> Action {
    Action::MaintenanceOn(MaintenanceServer { balancer: at.balancer, server: "sorry".into() })
}

fn off(at: BalancerServer) -> Action {
    Action::MaintenanceOff(MaintenanceServer { balancer: at.balancer, server: "sorry".into() })
}

impl Site {
    pub async fn haproxy(text: &str, budget: u64, retries: u64) -> Self {
        let proxy = Proxy::start(
            lockkeeper_kit::haproxy::WITH_MASTER,
            &text.replace("RETRIES", &retries.to_string()),
        )
        .await;
        let kind = BalancerKind::Haproxy {
            socket: format!("unix:{}", proxy.path("sock").display()),
            backend: "app".into(),
        };
        Self { proxy, kind, budget, auto: false }
    }

    pub async fn nginx(budget: u64) -> Self {
        Self::nginx_with(crate::nginx::CONFIGURATION, budget).await
    }

    pub async fn nginx_with(text: &str, budget: u64) -> Self {
        let (proxy, nginx, kind) = crate::nginx::start_with(text).await;
        nginx.enable(false).await.unwrap();
        Self { proxy, kind, budget, auto: false }
    }

    pub fn runtime(&self) -> Haproxy {
        Haproxy::new(&format!("unix:{}", self.proxy.path("sock").display()), "app").unwrap()
    }

    pub fn step(&self, nth: usize, action: fn(BalancerServer) -> Action) -> Work {
        let work = self.proxy.step(&self.kind, nth, 600_000, action);
        let mut balancers = work.targets.balancers.clone();
        for spec in balancers.values_mut() {
            spec.hold = Some(Hold { budget: Millis::from_secs(self.budget), pace: 2, auto: self.auto });
            spec.maintenance = matches!(self.kind, BalancerKind::Haproxy { .. }).then(|| "sorry".into());
        }
        Work { targets: Arc::new(targets(balancers)), inputs: [(OPEN.into(), "1".into())].into(), ..work }
    }

    pub async fn run(&self, nth: usize, action: fn(BalancerServer) -> Action) {
        carry_out(&self.proxy.host, &self.step(nth, action)).await.unwrap();
    }

    /// Holds and drains.
    pub async fn begin(&self) -> (OpenHold, HoldWatch) {
        let work = self.step(0, on);
        let seen = self.proxy.host.precheck(&work).await;
        let Precheck::Ready { captured } = seen else { panic!("{seen:?}") };
        let (balancer, spec) = work.targets.balancers.clone().pop_first().unwrap();
        let open = OpenHold {
            balancer,
            spec,
            id: "1".into(),
            round: work.token,
            captured,
            in_force: true,
            halted: false,
            per_request: false,
            goes_on: true,
        };
        let mut watch = HoldWatch::new(&self.proxy.path("data"), &open).unwrap();
        self.run(0, on).await;
        watch.look(&open).await.unwrap();
        tokio::join!(self.run(0, Action::Drain), self.run(1, Action::Drain));
        watch.look(&open).await.unwrap();
        (open, watch)
    }

    pub async fn end(&self, open: &OpenHold) -> HoldFigures {
        self.end_counted(open).await.unwrap()
    }

    pub async fn end_counted(&self, open: &OpenHold) -> Option<HoldFigures> {
        let work = Work { captured: Some(open.captured.clone()), ..self.step(0, off) };
        let mut done = carry_out(&self.proxy.host, &work).await.unwrap();
        assert_eq!(done.read_back, work.captured);
        serde_json::from_str(&done.outputs.pop_first().unwrap().1).unwrap()
    }

    async fn end_by_hand(&self, open: &OpenHold) {
        let server = MaintenanceServer { balancer: open.balancer.clone(), server: "sorry".into() };
        let lines = by_hand::maintenance(&self.step(0, off).targets, &server, &open.captured).join("\n");
        let typed = tokio::process::Command::new("sh").args(["-ec", &lines]).output().await.unwrap();
        assert!(typed.status.success(), "{typed:?}");
    }

    async fn admit_cold(&self) -> Cold<'_> {
        let web = &self.proxy.webs[0];
        web.set(Page { delay: Duration::from_secs(600), ..Page::ok("cold") });
        let cold = Cold { web, before: web.count(), since: Instant::now() };
        self.run(0, Action::Admit).await;
        cold
    }

    /// Ten writes that are waiting when this returns.
    pub async fn requests(&self) -> JoinSet<String> {
        self.so_many_requests(10).await
    }

    pub async fn so_many_requests(&self, count: usize) -> JoinSet<String> {
        let mut all = JoinSet::new();
        for _ in 0..count {
            let mut stream = tokio::net::TcpStream::connect(self.proxy.front).await.unwrap();
            stream.write_all(b"POST / HTTP/1.0\r\ncontent-length: 0\r\n\r\n").await.unwrap();
            all.spawn(async move {
                let mut answer = String::new();
                stream.read_to_string(&mut answer).await.unwrap();
                answer.to_lowercase()
            });
        }
        sleep(Duration::from_millis(1200)).await;
        assert!(all.try_join_next().is_none());
        all
    }
}

/// A member that has been admitted and answers nothing yet.
struct Cold<'a> {
    web: &'a Web,
    before: u64,
    /// From before the admission, so that a slow machine cannot make the pace seem early.
    since: Instant,
}

impl Cold<'_> {
    /// The invariant: it has 2 requests at most, and twice as many for each 6 s of silence.
    fn requests(&self) -> u64 {
        let (count, silent) = (self.web.count() - self.before, self.since.elapsed());
        assert!(count <= 2 << (silent.as_secs() / 6), "{count} requests at a time after {silent:?}");
        count
    }

    async fn gets(&self, count: u64) {
        wait_for("requests at the member", || self.requests() >= count).await;
    }

    /// Begins to answer once it has had so many requests for 3 s, in which the pace is reconsidered.
    async fn warm_up_with(&self, count: u64) {
        self.gets(count).await;
        for _ in 0..30 {
            sleep(Duration::from_millis(100)).await;
            self.requests();
        }
        self.web.set(Page::ok("warm"));
    }
}

/// The invariant: every waiting request gets this answer within so many seconds.
pub async fn hold_bounded(requests: JoinSet<String>, seconds: u64, answer: &str) -> bool {
    let answers = timeout(Duration::from_secs(seconds), requests.join_all()).await;
    eprintln!("{answers:?}");
    answers.is_ok_and(|all| all.iter().all(|found| found.contains(answer)))
}

#[tokio::test]
async fn held_requests_are_released_at_the_pace_and_counted() {
    for site in [Site::haproxy(HAPROXY, 30, 35).await, Site::nginx(30).await] {
        assert_eq!(site.proxy.check(&site.step(0, on)).await, Ok(0));
        let (begin, web) = (Instant::now(), &site.proxy.webs[0]);
        let (open, _) = site.begin().await;
        let (requests, before) = (site.requests().await, web.count());
        let cold = site.admit_cold().await;
        let (figures, ()) = tokio::join!(site.end(&open), cold.warm_up_with(2));
        assert!(hold_bounded(requests, 5, "warm").await);
        assert_eq!((figures.held, figures.failed, web.count() - before), (10, 0, 10));
        assert!((2000..=begin.elapsed().as_millis()).contains(&figures.longest_wait_ms.into()), "{figures}");
        assert_eq!(site.proxy.answering().await, ["warm"]);
    }
}

#[tokio::test]
async fn a_member_that_is_slow_to_answer_at_first_is_not_flooded() {
    for site in [Site::haproxy(HAPROXY, 30, 35).await, Site::nginx(30).await] {
        let (open, _) = site.begin().await;
        let requests = site.so_many_requests(100).await;
        let cold = site.admit_cold().await;
        tokio::join!(site.end(&open), cold.warm_up_with(4));
        assert!(hold_bounded(requests, 10, "warm").await);
    }
}

#[tokio::test]
async fn requests_wait_while_a_member_fails_its_checks_under_the_released_ones() {
    let site = Site::haproxy(HAPROXY, 30, 35).await;
    let ((open, _), web) = (site.begin().await, &site.proxy.webs[0]);
    let health = async |state: &str| {
        let mut socket = UnixStream::connect(site.proxy.path("sock")).await.unwrap();
        let command = format!("set server app/{} health {state}\n", web.address);
        socket.write_all(command.as_bytes()).await.unwrap();
        socket.read_to_end(&mut Vec::new()).await.unwrap();
    };
    let early = site.requests().await;
    let cold = site.admit_cold().await;
    let meanwhile = async {
        cold.gets(2).await;
        health("down").await;
        // New requests would line up behind a queue in any case.
        drop(early);
        while site.runtime().stat().await.unwrap().count("BACKEND", "qcur") > 0 {
            sleep(Duration::from_millis(50)).await;
        }
        let late = site.requests().await;
        web.set(Page::ok("warm"));
        health("up").await;
        late
    };
    let (_, late) = tokio::join!(site.end(&open), meanwhile);
    assert!(hold_bounded(late, 10, "warm").await);
}

#[tokio::test]
async fn the_time_before_the_outage_does_not_raise_the_pace() {
    let site = Site::nginx(30).await;
    site.run(0, on).await;
    sleep(Duration::from_secs(5)).await;
    tokio::join!(site.run(0, Action::Drain), site.run(1, Action::Drain));
    let requests = site.requests().await;
    site.admit_cold().await.warm_up_with(2).await;
    assert!(hold_bounded(requests, 10, "warm").await);
}

#[tokio::test]
async fn if_the_member_leaves_again_the_rest_is_held_and_released_at_the_first_pace() {
    let site = Site::nginx(60).await;
    site.begin().await;
    let (requests, web) = (site.so_many_requests(20).await, &site.proxy.webs[0]);
    let (cold, nginx) = (site.admit_cold().await, Nginx::new("app", &site.proxy.command).unwrap());
    cold.gets(4).await;
    nginx.set(&web.address.to_string(), Admin::Maint).await.unwrap();
    web.set(Page::ok("warm"));
    sleep(Duration::from_secs(1)).await;
    site.admit_cold().await.warm_up_with(2).await;
    assert!(hold_bounded(requests, 10, "warm").await);
}

#[tokio::test]
async fn a_reading_that_arrives_late_does_not_end_the_pacing() {
    let site = Site::haproxy(HAPROXY, 30, 35).await;
    let (open, _) = site.begin().await;
    let (socket, far) = (site.proxy.path("sock"), site.proxy.path("far"));
    let listener = UnixListener::bind(&far).unwrap();
    tokio::spawn(async move {
        while let Ok((mut client, _)) = listener.accept().await {
            let (mut question, mut answer) = (Vec::new(), Vec::new());
            let mut haproxy = UnixStream::connect(&socket).await.unwrap();
            client.read_buf(&mut question).await.unwrap();
            haproxy.write_all(&question).await.unwrap();
            haproxy.read_to_end(&mut answer).await.unwrap();
            if String::from_utf8_lossy(&answer).contains(",BACKEND,") {
                sleep(Duration::from_millis(1300)).await;
            }
            client.write_all(&answer).await.unwrap();
        }
    });
    let far = Haproxy::new(&format!("unix:{}", far.display()), "app").unwrap();
    let (saved, requests) = (Saved::parse(&open.captured).unwrap(), site.requests().await);
    let cold = site.admit_cold().await;
    tokio::join!(release(&far, &saved, open.spec.hold.unwrap()), cold.warm_up_with(2)).0.unwrap();
    assert!(hold_bounded(requests, 10, "warm").await);
}

#[tokio::test]
async fn a_spent_budget_or_a_halt_ends_the_wait() {
    for (budget, halted) in [(4, false), (50, true)] {
        for (site, answer) in
            [(Site::haproxy(HAPROXY, budget, 60).await, " 418 "), (Site::nginx(budget).await, "retry-after")]
        {
            let (open, mut watch) = site.begin().await;
            let (requests, open) = (site.requests().await, OpenHold { halted, goes_on: !halted, ..open });
            let mut answered = std::pin::pin!(hold_bounded(requests, 8, answer));
            loop {
                watch.look(&open).await.unwrap();
                if let Ok(bounded) = timeout(Duration::from_millis(100), &mut answered).await {
                    assert!(bounded);
                    break;
                }
            }
            let figures = site.end(&open).await;
            assert_eq!((figures.held, figures.failed), (10, 10));
        }
    }
}

#[tokio::test]
async fn with_a_limit_for_each_request_a_late_one_is_still_held() {
    for site in [Site::haproxy(HAPROXY, 6, 60).await, Site::nginx(6).await] {
        let (open, mut watch) = site.begin().await;
        let (open, began) = (OpenHold { per_request: true, ..open }, Instant::now());
        // The first request starts the clock of a shared budget.
        let _first = site.so_many_requests(1).await;
        while began.elapsed() < Duration::from_secs(7) {
            watch.look(&open).await.unwrap();
            sleep(Duration::from_millis(100)).await;
        }
        let late = site.requests().await;
        site.run(0, Action::Admit).await;
        assert!(hold_bounded(late, 10, "n1").await);
    }
}

#[tokio::test]
async fn waits_are_bounded_without_any_agent() {
    let planted = Site::haproxy(HAPROXY, 3, 300).await;
    assert_eq!(planted.proxy.check(&planted.step(0, on)).await, Ok(1));
    for (site, bounded) in
        [(Site::haproxy(HAPROXY, 3, 4).await, true), (Site::nginx(3).await, true), (planted, false)]
    {
        site.begin().await;
        assert_eq!(hold_bounded(site.requests().await, 6, "retry-after: 30").await, bounded);
    }
}

#[tokio::test]
async fn a_halt_after_the_first_admission_lifts_the_pace() {
    let site = Site::haproxy(HAPROXY, 3, 10).await;
    let ((open, mut watch), web) = (site.begin().await, &site.proxy.webs[0]);
    let (_requests, before) = (site.requests().await, web.count());
    web.set(Page { delay: Duration::from_secs(600), ..Page::ok("slow") });
    site.run(0, Action::Admit).await;
    watch.look(&OpenHold { halted: true, goes_on: false, ..open }).await.unwrap();
    wait_for("all requests at the member", || web.count() == before + 10).await;
}

#[tokio::test]
async fn check_finds_each_missing_line() {
    for line in
        ["option abortonclose", "retries RETRIES", "option redispatch 1", "timeout queue 60s", "server hold"]
    {
        let site = Site::haproxy(&HAPROXY.replace(line, "#"), 30, 35).await;
        assert_eq!(site.proxy.check(&site.step(0, on)).await, Err("LK5515".into()), "{line}");
    }
    let site = Site::nginx(90).await;
    assert_eq!(site.proxy.check(&site.step(0, on)).await, Ok(1));
}

#[tokio::test]
async fn check_warns_if_users_would_get_503_without_retry_after() {
    let without = HAPROXY.replace("http-after-response", "# http-after-response");
    for (text, page, warnings) in [(HAPROXY, None, 0), (&without, Some("sorry"), 0), (&without, None, 1)] {
        let site = Site::haproxy(text, 30, 35).await;
        let work = site.step(0, on);
        let mut balancers = work.targets.balancers.clone();
        balancers.values_mut().for_each(|spec| spec.maintenance = page.map(Into::into));
        let work = Work { targets: Arc::new(targets(balancers)), ..work };
        assert_eq!(site.proxy.check(&work).await, Ok(warnings), "{page:?}");
    }
}

#[tokio::test]
async fn the_last_drain_waits_for_requests_but_not_for_long_lived_connections() {
    let site = Site::haproxy(&HAPROXY.replace("queue 60s", "queue 305s"), 300, 305).await;
    site.run(0, on).await;
    site.run(1, Action::Drain).await;
    let mut open = Vec::new();
    for head in ["/socket HTTP/1.1\r\nconnection: upgrade\r\nupgrade: x", "/events HTTP/1.1"] {
        let mut stream = tokio::net::TcpStream::connect(site.proxy.front).await.unwrap();
        stream.write_all(format!("GET {head}\r\nhost: x\r\n\r\n").as_bytes()).await.unwrap();
        stream.read_u8().await.unwrap();
        open.push(stream);
    }
    let slow = site.proxy.slow_request().await;
    let mut drain = Box::pin(site.run(0, Action::Drain));
    crate::proxy::still_waits(&mut drain, 4000).await;
    site.proxy.webs[0].set(Page::ok("done"));
    timeout(Duration::from_secs(30), drain).await.unwrap();
    assert_eq!(slow.await.unwrap().unwrap().0, 200);
}

#[tokio::test]
async fn a_drain_is_cut_short_only_once_nobody_serves() {
    for site in [Site::haproxy(HAPROXY, 3, 5).await, Site::nginx(3).await] {
        site.run(0, on).await;
        let _slow = site.proxy.slow_request().await;
        let mut drain = Box::pin(site.run(0, Action::Drain));
        crate::proxy::still_waits(&mut drain, 4000).await;
        let both = async { tokio::join!(drain, site.run(1, Action::Drain)) };
        timeout(Duration::from_secs(30), both).await.unwrap();
    }
}

#[tokio::test]
async fn long_lived_connections_do_not_use_up_the_pace() {
    for site in [Site::haproxy(HAPROXY, 30, 35).await, Site::nginx(30).await] {
        let ((open, _), mut streams) = (site.begin().await, Vec::new());
        for _ in 0..100 {
            let mut stream = tokio::net::TcpStream::connect(site.proxy.front).await.unwrap();
            stream.write_all(b"GET /events HTTP/1.1\r\nhost: x\r\n\r\n").await.unwrap();
            streams.push(stream);
        }
        let requests = site.requests().await;
        site.run(0, Action::Admit).await;
        assert!(tokio::join!(site.end(&open), hold_bounded(requests, 10, "n1")).1);
    }
}

#[tokio::test]
async fn no_request_is_left_in_the_queue_when_pacing_ends_before_it_is_empty() {
    let text = HAPROXY.replace("maxconn 200", "maxconn 200\n tune.maxpollevents 10");
    for by_hand in [false, true] {
        let site = Site::haproxy(&text, 3, 30).await;
        let ((open, _), web) = (site.begin().await, &site.proxy.webs[0]);
        let requests = site.so_many_requests(100).await;
        web.set(Page { delay: Duration::from_secs(600), ..Page::ok("cold") });
        site.run(0, Action::Admit).await;
        if by_hand {
            site.end_by_hand(&open).await;
        } else {
            site.end(&open).await;
        }
        web.set(Page::ok("warm"));
        assert!(hold_bounded(requests, 15, "warm").await);
    }
}

#[tokio::test]
async fn a_hold_is_set_again_after_a_reload_and_the_figures_say_so() {
    let site = Site::haproxy(HAPROXY, 30, 35).await;
    let (open, mut watch) = site.begin().await;
    let _stranded = site.so_many_requests(3).await;
    watch.look(&open).await.unwrap();
    site.proxy.reload(&site.runtime()).await;

    watch.look(&OpenHold { in_force: false, ..open.clone() }).await.unwrap();
    assert_eq!(site.runtime().read("hold").await.unwrap().admin, Admin::Maint);
    watch.look(&open).await.unwrap();
    tokio::join!(site.run(0, Action::Drain), site.run(1, Action::Drain));
    let requests = site.requests().await;
    site.run(0, Action::Admit).await;
    let figures = site.end(&open).await;
    assert!(hold_bounded(requests, 5, "n1").await);
    assert_eq!((figures.held, figures.failed, figures.reloads), (13, 3, 1));
}
