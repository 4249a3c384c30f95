//! Health URLs behind a real HAProxy that has no runtime socket. The tests write the file, as a member's agent would.

use crate::{
    front::free_address,
    proxy::{Proxy, certificate, still_waits},
    support::{carry_out, wait_for},
    web::Page,
};
use lockkeeper_adapters::{
    balancer::{
        HealthUrls,
        health::{file::HealthFileEntry, responder},
    },
    http,
};
use lockkeeper_agent::host::{CAPACITY_FLOOR, Host as _, Precheck};
use lockkeeper_core::{cluster::BalancerKind, plan::Action, rollout::health_url::MEMBER_EXCLUDED};
use std::pin::pin;

async fn start(check: &str) -> (Proxy, BalancerKind) {
    let port = free_address().port();
    let text = format!(
        "global\n maxconn 100\ndefaults\n mode http\n retries 0\n timeout connect 2s\n timeout client 60s\n timeout server 60s\n \
         timeout check 10s\nlisten app\n bind FRONT\n option httpchk GET /health\n \
         default-server {check} port {port} inter 500ms fall 4 rise 3\n server n1 N1\n server n2 N2\n"
    );
    let proxy = Proxy::start(lockkeeper_kit::haproxy::ALONE, &text).await;
    for (nth, web) in proxy.webs.iter().enumerate() {
        let (server, file) = (web.address.to_string(), proxy.path(&format!("{nth}.json")));
        HealthFileEntry {
            server,
            port,
            path: "/check".into(),
            fall: 4,
            rise: 3,
            ..HealthFileEntry::default()
        }
        .save(&file)
        .unwrap();
        tokio::spawn(async move { responder::serve(&file).await.unwrap() });
    }
    (
        proxy,
        BalancerKind::Health {
            port,
            path: "/check".into(),
            https: false,
            ca: None,
            server_name: None,
            fall: 4,
            rise: 3,
        },
    )
}

fn set(proxy: &Proxy, drained: bool) {
    let file = proxy.path("0.json");
    HealthFileEntry { drained, ..HealthFileEntry::load(&file).unwrap().unwrap() }.save(&file).unwrap();
}

#[tokio::test]
async fn steps_end_when_the_balancer_has_noticed_and_requests_are_done() {
    let (proxy, kind) = start("check").await;
    let step = |nth, action: fn(_) -> Action| proxy.step(&kind, nth, 60_000, action);
    // The responders have just started, and on a busy machine HAProxy's second check comes later than `check` waits.
    let known = async { while proxy.check(&step(0, Action::Drain)).await == Err("LK5514".into()) {} };
    tokio::time::timeout(std::time::Duration::from_secs(120), known).await.unwrap();
    assert_eq!(proxy.check(&proxy.step(&kind, 0, 0, Action::Drain)).await, Ok(0));
    carry_out(&proxy.host, &step(1, Action::Admit)).await.unwrap();
    set(&proxy, true);
    carry_out(&proxy.host, &step(0, Action::Drain)).await.unwrap();
    assert_eq!(proxy.answering().await, ["n2"]);
    let mut last = step(1, Action::Drain);
    last.inputs.insert(CAPACITY_FLOOR.into(), "1".into());
    assert!(matches!(proxy.host.precheck(&last).await, Precheck::Blocked(b) if b.code == "capacity-floor"));
    set(&proxy, false);
    carry_out(&proxy.host, &step(0, Action::Admit)).await.unwrap();
    assert_eq!(proxy.answering().await, ["n1", "n2"]);

    let (request, work) = (proxy.slow_request().await, step(0, Action::Drain));
    set(&proxy, true);
    let mut drain = pin!(carry_out(&proxy.host, &work));
    still_waits(&mut drain, 5000).await;
    proxy.webs[0].set(Page::ok("n1"));
    drain.await.unwrap();
    assert_eq!(request.await.unwrap().unwrap().0, 200);

    let downs = || proxy.text("stderr").matches("app/n2 is DOWN").count();
    let before = downs();
    proxy.webs[1].set(Page { status: 500, ..Page::ok("n2") });
    wait_for("HAProxy to drop the failing application", || downs() > before).await;
}

#[tokio::test]
async fn an_unchecked_or_silent_url_blocks_a_drain_unless_the_member_is_excluded() {
    let (proxy, kind) = start("").await;
    let mut drain = proxy.step(&kind, 0, 0, Action::Drain);
    assert_eq!(proxy.check(&drain).await, Err("LK5514".into()));
    assert!(matches!(proxy.host.precheck(&drain).await, Precheck::Blocked(b) if b.code == "LK5514"));
    std::fs::remove_file(proxy.path("0.json")).unwrap();
    assert_eq!(proxy.check(&drain).await, Err("LK5513".into()));
    assert!(matches!(proxy.host.precheck(&drain).await, Precheck::Blocked(b) if b.code == "LK5513"));
    drain.inputs.insert(MEMBER_EXCLUDED.into(), String::new());
    carry_out(&proxy.host, &drain).await.unwrap();
}

#[tokio::test]
async fn the_application_is_asked_by_https_with_its_ca_and_name() {
    let (files, secure) = (certificate("app.example"), free_address());
    let text = format!(
        "daemon off; pid DIR/pid; error_log DIR/log; events {{}} http {{ access_log off; server {{ listen FRONT; listen {secure} ssl; \
         ssl_certificate {0}/cert.pem; ssl_certificate_key {0}/key.pem; return 200; }} }}",
        files.path().display()
    );
    let proxy = Proxy::start(&["/usr/sbin/nginx", "-c"], &text).await;
    let ca = files.path().join("ca.pem").display().to_string();
    let cases = [
        (true, Some(&ca), Some("app.example"), true),
        (true, Some(&ca), Some("other.example"), false),
        (true, Some(&ca), None, false),
        (true, None, Some("app.example"), false),
        (false, None, None, false),
    ];
    for (nth, (https, ca, name, passes)) in cases.into_iter().enumerate() {
        let (urls, file) = (HealthUrls { port: free_address().port() }, proxy.path(&format!("{nth}.json")));
        let (server, ca, server_name) = (secure.to_string(), ca.cloned(), name.map(str::to_owned));
        let url = http::parse(&urls.url(&server, "health")).unwrap();
        let entry = HealthFileEntry {
            server,
            port: urls.port,
            path: "/".into(),
            https,
            ca,
            server_name,
            ..HealthFileEntry::default()
        };
        entry.save(&file).unwrap();
        tokio::spawn(async move { responder::serve(&file).await.unwrap() });
        wait_for("the responder", || std::net::TcpStream::connect((secure.ip(), urls.port)).is_ok()).await;
        let status = http::exchange(&url, http::HttpRequest::default()).await.unwrap().status;
        let problem = urls.report(&entry.server).await.unwrap().problem;
        assert_eq!((status.is_success(), problem.is_none()), (passes, passes), "{entry:?}: {problem:?}");
    }
}
