//! A hold harms nobody: it delivers no request whose client has left, refuses what it has no room for, and waits for nothing endless.

use crate::{
    front::free_address,
    hold::{HAPROXY, Site, hold_bounded},
    hold_setup::PLAIN,
    proxy::still_waits,
    support::{carry_out, send, wait_for},
    web::{Page, Web},
};
use lockkeeper_adapters::balancer::{Admin, Nginx};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    plan::Action,
    rollout::hold::{BEGINS_OUTAGE, DRAINED, DrainFigures},
};
use std::{path::PathBuf, time::Duration};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
    task::{JoinHandle, JoinSet},
    time::{sleep, timeout},
};

/// Debian's limits. It passes WebSockets on.
const NGINX: &str = "daemon off; worker_processes 2; pid DIR/pid; error_log DIR/log notice; events { worker_connections 768; }
http {
    access_log off; client_max_body_size 50m; client_body_temp_path DIR/bodies;
    upstream app { server N1; server N2; }
    server { listen FRONT backlog=4096; location / {
        proxy_pass http://app; proxy_http_version 1.1; proxy_buffering off; proxy_send_timeout 2s;
        proxy_set_header Upgrade $http_upgrade; proxy_set_header Connection $http_connection;
    } }
}
";

/// With the lines of `setup`, and a time-out for servers that is shorter than the hold.
async fn prepared_haproxy(from: &str, to: &str) -> Site {
    let text = PLAIN.replace("client 1s", "client 90s").replace("server 90s", "server 2s").replace(from, to);
    let site = Site { auto: true, ..Site::haproxy(&text, 100, 0).await };
    site.runtime().enable_hold(false).await.unwrap();
    site
}

async fn prepared_nginx() -> Site {
    let site = Site { auto: true, ..Site::nginx_with(NGINX, 100).await };
    Nginx::new("app", &site.proxy.command).unwrap().enable_hold(false).await.unwrap();
    site
}

/// Returns the answer, which is empty if the connection was ended. Aborting it makes the client leave.
fn upload(site: &Site, size: usize) -> JoinHandle<String> {
    let front = site.proxy.front;
    tokio::spawn(async move {
        let (mut stream, mut answer) = (TcpStream::connect(front).await.unwrap(), String::new());
        let head = format!(
            "PUT /upload/{size} HTTP/1.1\r\nhost: x\r\nconnection: close\r\ncontent-length: {size}\r\n\r\n"
        );
        let _refused = stream.write_all(&[head.into_bytes(), vec![b'x'; size]].concat()).await;
        let _ended = stream.read_to_string(&mut answer).await;
        answer.to_lowercase()
    })
}

/// The process of the site's gate.
fn gate(site: &Site) -> PathBuf {
    let is_gate = |process: &PathBuf| {
        let words = std::fs::read_to_string(process.join("cmdline")).unwrap_or_default();
        words.contains(&format!("--gate\0{}/", site.proxy.root.path().display()))
    };
    std::fs::read_dir("/proc").unwrap().map(|entry| entry.unwrap().path()).find(is_gate).unwrap()
}

#[tokio::test]
async fn an_upload_is_delivered_only_if_its_client_has_waited() {
    const SIZES: [usize; 4] = [10, 100_000, 1_000_000, 20_000_000];
    for site in [prepared_haproxy("", "").await, prepared_nginx().await] {
        let ((open, _), web) = (site.begin().await, &site.proxy.webs[0]);
        let before = web.count();
        let [leaving, waiting] = [SIZES; 2].map(|sizes| sizes.map(|size| upload(&site, size)));
        sleep(Duration::from_secs(4)).await;
        leaving.iter().for_each(JoinHandle::abort);
        sleep(Duration::from_secs(1)).await;
        site.run(0, Action::Admit).await;
        let figures = site.end(&open).await;
        for answer in waiting {
            assert!(answer.await.unwrap().starts_with("http/1.1 200"), "{:?}", site.kind);
        }
        assert_eq!((web.count() - before, figures.held, figures.failed), (4, 8, 4), "{:?}", site.kind);
        assert!(upload(&site, 100_000).await.unwrap().starts_with("http/1.1 200"));
    }
}

#[tokio::test]
async fn where_no_gate_can_be_used_a_large_request_is_refused_at_once() {
    let site = prepared_haproxy("server N2 N2", "server N2 N2 send-proxy").await;
    let (open, _) = site.begin().await;
    let (small, large) = (upload(&site, 4096), upload(&site, 4097).await.unwrap());
    assert!(large.starts_with("http/1.1 503") && large.contains("retry-after"), "{large}");
    site.run(0, Action::Admit).await;
    assert!(small.await.unwrap().starts_with("http/1.1 200"));
    assert_eq!(site.end(&open).await.failed, 1);
}

#[tokio::test]
async fn a_large_request_that_has_waited_in_haproxy_itself_is_never_delivered() {
    for site in [Site::haproxy(HAPROXY, 30, 35).await, prepared_haproxy("", "").await] {
        let ((open, _), web) = (site.begin().await, &site.proxy.webs[0]);
        if site.auto {
            let pid = gate(&site).file_name().unwrap().to_str().unwrap().parse().unwrap();
            send(pid, rustix::process::Signal::KILL);
        }
        let (before, large) = (web.count(), upload(&site, 100_000));
        let small = site.requests().await;
        large.abort();
        site.run(0, Action::Admit).await;
        let figures = site.end(&open).await;
        assert!(hold_bounded(small, 10, "n1").await);
        assert_eq!((web.count() - before, figures.failed), (10, 1));
    }
}

#[tokio::test]
async fn a_member_that_accepts_no_connection_at_first_fails_no_held_request() {
    let late = free_address();
    let site =
        Site::nginx_with(&NGINX.replace("server N2;", &format!("server N2; server {late} down;")), 100).await;
    let ((open, _), requests) = (site.begin().await, site.requests().await);
    Nginx::new("app", &site.proxy.command).unwrap().set(&late.to_string(), Admin::Ready).await.unwrap();
    sleep(Duration::from_secs(2)).await;
    let _web = Web::at(late, Page::ok("late")).await;
    assert!(hold_bounded(requests, 30, "late").await);
    assert_eq!(site.end(&open).await.failed, 0);
}

/// Each returns its answer.
async fn many(site: &Site, count: usize) -> JoinSet<String> {
    let most = rustix::process::getrlimit(rustix::process::Resource::Nofile).maximum;
    let limit = rustix::process::Rlimit { current: most, maximum: most };
    rustix::process::setrlimit(rustix::process::Resource::Nofile, limit).unwrap();
    let mut all = JoinSet::new();
    for nth in 0..count {
        let mut stream = TcpStream::connect(site.proxy.front).await.unwrap();
        stream.write_all(b"POST / HTTP/1.0\r\ncontent-length: 0\r\n\r\n").await.unwrap();
        all.spawn(async move {
            let mut answer = String::new();
            let _dropped = stream.read_to_string(&mut answer).await;
            answer.to_lowercase()
        });
        if nth % 10 == 0 {
            sleep(Duration::from_millis(5)).await;
        }
    }
    all
}

#[tokio::test]
async fn beyond_its_capacity_nginx_answers_503_and_the_figures_count_it() {
    let text = NGINX.replace("worker_processes 2", "worker_processes 1");
    let site = Site::nginx_with(&text, 100).await;
    let (open, _) = site.begin().await;
    let mut requests = many(&site, 300).await;
    // Forty at a time, for which the connections suffice however slow the gate is.
    let mut refused = 0;
    for round in 1..=5 {
        let mut more = many(&site, 40).await;
        while refused < round * 40 - 6 {
            let answer = more.join_next().await.unwrap().unwrap();
            assert!(answer.contains(" 503 ") && answer.contains("retry-after"), "{answer:?}");
            refused += 1;
        }
        requests.spawn(async { more.join_all().await.concat() + "n1" });
    }
    site.run(0, Action::Admit).await;
    let figures = site.end(&open).await;
    assert!(hold_bounded(requests, 30, "n1").await);
    assert_eq!((figures.held, figures.failed), (306, 194));
}

#[tokio::test]
async fn if_nginx_itself_is_full_the_figures_are_unknown() {
    let text = NGINX.replace("worker_processes 2", "worker_processes 1").replace("768", "64");
    let site = Site::nginx_with(&text, 100).await;
    let (open, mut watch) = site.begin().await;
    let (_held, mut uploads) = (site.requests().await, Vec::new());
    for _ in 0..60 {
        let mut stream = TcpStream::connect(site.proxy.front).await.unwrap();
        let _dropped = stream.write_all(b"POST / HTTP/1.0\r\ncontent-length: 9\r\n\r\n").await;
        uploads.push(stream);
        sleep(Duration::from_millis(10)).await;
    }
    assert!(!uploads.last_mut().unwrap().read(&mut [0]).await.is_ok_and(|read| read > 0));
    watch.look(&open).await.unwrap();
    drop(uploads);
    site.run(0, Action::Admit).await;
    assert_eq!(site.end_counted(&open).await, None);
}

#[tokio::test]
async fn ten_thousand_requests_wait_in_a_prepared_nginx_in_little_memory() {
    let site = prepared_nginx().await;
    let (open, _) = site.begin().await;
    let (mut requests, gate) = (many(&site, 10_000).await, gate(&site));
    wait_for("all at the gate", || gate.join("fd").read_dir().unwrap().count() > 10_000).await;
    let status = std::fs::read_to_string(gate.join("status")).unwrap();
    let kilobytes = status
        .lines()
        .find_map(|line| line.strip_prefix("VmHWM:")?.split_whitespace().next()?.parse::<u64>().ok());
    eprintln!("the gate's memory: {kilobytes:?} kB");
    assert!(kilobytes.unwrap() < 100_000 && requests.try_join_next().is_none());
    site.run(0, Action::Admit).await;
    let (figures, answers) = tokio::join!(site.end(&open), requests.join_all());
    assert_eq!(answers.iter().filter(|answer| answer.ends_with("n1")).count(), 10_000);
    assert_eq!((figures.held, figures.failed), (10_000, 0));
}

/// A site on which only n1 serves, and which may hold requests for long.
async fn last_members() -> [Site; 2] {
    let haproxy = HAPROXY.replace("queue 60s", "queue 305s");
    let sites = [Site::haproxy(&haproxy, 300, 305).await, Site::nginx_with(NGINX, 300).await];
    for site in &sites {
        site.run(0, crate::hold::on).await;
        site.run(1, Action::Drain).await;
    }
    sites
}

/// The drain with which the outage begins. Open requests get `wait` ms before it, and as long during it.
async fn last_drain(site: &Site, wait: u64) -> DrainFigures {
    let mut work: Work = site.step(0, Action::Drain);
    work.inputs.insert(BEGINS_OUTAGE.into(), String::new());
    if let Action::Drain(at) = &mut work.action {
        at.wait.0 = wait;
    }
    let done = carry_out(&site.proxy.host, &work).await.unwrap();
    serde_json::from_str(&done.outputs[&format!("{DRAINED}{}", work.step.0)]).unwrap()
}

/// A connection on which the response has begun.
async fn begun(site: &Site, path: &str) -> TcpStream {
    let upgrade = if path == "/socket" { "connection: upgrade\r\nupgrade: x" } else { "connection: close" };
    let mut stream = TcpStream::connect(site.proxy.front).await.unwrap();
    stream
        .write_all(format!("GET {path} HTTP/1.1\r\nhost: x\r\n{upgrade}\r\n\r\n").as_bytes())
        .await
        .unwrap();
    stream.read_u8().await.unwrap();
    stream
}

/// Whether the download was complete.
async fn download(site: &Site) -> JoinHandle<bool> {
    let (mut stream, mut all) = (begun(site, "/download").await, Vec::new());
    tokio::spawn(async move {
        stream.read_to_end(&mut all).await.is_ok() && String::from_utf8_lossy(&all).contains("complete")
    })
}

#[tokio::test]
async fn idle_connections_are_ended_at_once_and_a_slow_request_is_answered() {
    for site in last_members().await {
        let mut idle =
            [begun(&site, "/socket").await, begun(&site, "/events").await, begun(&site, "/unchunked").await];
        idle[0].write_all(b"pong").await.unwrap();
        let slow = site.proxy.slow_request().await;
        let meanwhile = async {
            for stream in &mut idle {
                let _reset = stream.read_to_end(&mut Vec::new()).await;
            }
            site.proxy.webs[0].set(Page::ok("done"));
        };
        let both = async { tokio::join!(last_drain(&site, 600_000), meanwhile).0 };
        assert_eq!(timeout(Duration::from_secs(60), both).await.unwrap().cut, 3, "{:?}", site.kind);
        assert_eq!(slow.await.unwrap().unwrap().0, 200);
    }
}

#[tokio::test]
async fn a_download_ends_while_its_member_still_serves() {
    for site in last_members().await {
        let (download, mut drain) = (download(&site).await, Box::pin(last_drain(&site, 600_000)));
        still_waits(&mut drain, 4000).await;
        assert_eq!(site.proxy.answering().await, ["n1"]);
        site.proxy.webs[0].set(Page::ok("n1"));
        let figures = drain.await;
        assert!(download.await.unwrap() && figures.cut == 0 && figures.served_ms >= 2000, "{figures:?}");
    }
}

#[tokio::test]
async fn a_download_that_has_had_its_time_is_cut_before_any_other_request() {
    for site in last_members().await {
        let slow = site.proxy.slow_request().await;
        let download = download(&site).await;
        let meanwhile = async {
            let is_complete = download.await.unwrap();
            site.proxy.webs[0].set(Page::ok("done"));
            is_complete
        };
        let (figures, is_complete) = tokio::join!(last_drain(&site, 5000), meanwhile);
        assert!(!is_complete && figures.cut == 1 && figures.served_ms >= 5000, "{figures:?}");
        assert_eq!(slow.await.unwrap().unwrap().0, 200);
    }
}
