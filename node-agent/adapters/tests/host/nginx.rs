//! A real nginx, verified by its files, its own log and who answers.

use crate::{
    front::free_address,
    proxy::{Proxy, still_waits},
    support::carry_out,
    web::Page,
};
use lockkeeper_adapters::balancer::{Admin, Nginx};
use lockkeeper_core::{cluster::BalancerKind, plan::Action};
use std::{fs, pin::pin};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

pub const CONFIGURATION: &str =
    "daemon off; worker_processes 2; pid DIR/pid; error_log DIR/log notice; events {}
http {
    access_log off;
    upstream app {
        server N1 weight=2 max_fails=0; # the big one
        server N2;
        keepalive 4;
    }
    server { listen FRONT; location / { proxy_pass http://app; proxy_next_upstream off; } }
}
";
const OURS: &str = "lockkeeper/app.servers";

pub async fn start() -> (Proxy, Nginx, BalancerKind) {
    start_with(CONFIGURATION).await
}

pub async fn start_with(configuration: &str) -> (Proxy, Nginx, BalancerKind) {
    // Longer than the output that is kept of other commands.
    let text = configuration.to_owned() + &"# padding\n".repeat(8000);
    let proxy = Proxy::start(&["/usr/sbin/nginx", "-c"], &text).await;
    let nginx = Nginx::new("app", &proxy.command).unwrap();
    let kind = BalancerKind::Nginx { upstream: "app".into(), command: proxy.command.clone() };
    (proxy, nginx, kind)
}

fn reloads(proxy: &Proxy) -> usize {
    proxy.text("log").matches(": reconfiguring").count()
}

#[tokio::test]
async fn enabling_is_checked_repeatable_and_reversible() {
    let (proxy, nginx, kind) = start().await;
    let (before, step) = (proxy.text("main.conf"), proxy.step(&kind, 0, 0, Action::Drain));
    assert_eq!(proxy.check(&step).await, Err("LK5510".into()));
    assert_eq!(Nginx::new("ap", &proxy.command).unwrap().enable(false).await.unwrap_err().code, "LK5510");
    assert_eq!(nginx.enable(true).await.unwrap().len(), 2);
    assert!(!proxy.path("lockkeeper").exists());

    let rejects = format!("test ! -e {} && exec nginx \"$@\"\n", proxy.path(OURS).display());
    fs::write(proxy.path("rejects"), rejects).unwrap();
    let command =
        [&["sh".to_owned(), proxy.path("rejects").display().to_string()], &proxy.command[1..]].concat();
    assert_eq!(Nginx::new("app", &command).unwrap().enable(false).await.unwrap_err().code, "LK5511");
    assert!(proxy.text("main.conf") == before && !proxy.path(OURS).exists());

    assert_eq!(nginx.enable(false).await.unwrap().len(), 2);
    assert!(nginx.enable(false).await.unwrap().is_empty());
    assert_eq!(proxy.check(&step).await, Ok(0));
    let enabled = proxy.text("main.conf");
    let direct = format!("location /x {{ proxy_pass http://{}/; }} location / ", proxy.webs[0].address);
    fs::write(proxy.path("main.conf"), enabled.replace("location / ", &direct)).unwrap();
    assert_eq!(proxy.check(&step).await, Ok(1));
    fs::write(proxy.path("main.conf"), enabled).unwrap();

    nginx.disable(false).await.unwrap();
    assert!(proxy.text("main.conf") == before && !proxy.path(OURS).exists());
    assert!(nginx.disable(false).await.unwrap().is_empty());
    assert_eq!(reloads(&proxy), 0);
}

/// A second port of nginx stands in for the application, and tells what it receives.
const PLAIN: &str = "daemon off; pid DIR/pid; error_log DIR/log notice; events {}
http {
    access_log off;
    proxy_set_header X-Site inherited;
    server {
        listen FRONT;
        location / {
            proxy_pass http://APP;
        }
        location /outer/ { proxy_pass http://APP/inner/; }
        location /own/ { proxy_set_header Host own; proxy_redirect off; proxy_pass http://APP; }
    }
    server {
        listen APP;
        add_header Received \"$http_host $http_x_site $uri\";
        return 302 http://$http_host/inner/next;
    }
}
";

#[tokio::test]
async fn a_plain_proxy_pass_becomes_an_upstream_that_nobody_notices() {
    let application = free_address().to_string();
    let proxy = Proxy::start(&["/usr/sbin/nginx", "-c"], &PLAIN.replace("APP", &application)).await;
    let nginx = Nginx::new("app", &proxy.command).unwrap();
    let answers = async || {
        let mut all = Vec::new();
        for path in ["/", "/outer/page", "/own/"] {
            let (mut stream, mut answer) =
                (tokio::net::TcpStream::connect(proxy.front).await.unwrap(), String::new());
            stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: shop\r\n\r\n").as_bytes()).await.unwrap();
            stream.read_to_string(&mut answer).await.unwrap();
            let counts = |line: &&str| line.starts_with("Location:") || line.starts_with("Received:");
            all.extend(answer.lines().filter(counts).map(str::to_owned));
        }
        all
    };
    let (text, before) = (proxy.text("main.conf"), answers().await);
    assert!(before.contains(&format!("Received: {application} inherited /inner/page")), "{before:?}");
    assert!(before.iter().any(|line| line.ends_with("/outer/next")), "{before:?}");

    assert_eq!(nginx.create("127.0.0.1:1", false).await.unwrap_err().code, "LK5510");
    assert_eq!(nginx.create(&application, true).await.unwrap().len(), 2);
    fs::write(
        proxy.path("rejects"),
        format!("test ! -e {} && exec nginx \"$@\"\n", proxy.path(OURS).display()),
    )
    .unwrap();
    let command =
        [&["sh".to_owned(), proxy.path("rejects").display().to_string()], &proxy.command[1..]].concat();
    assert_eq!(
        Nginx::new("app", &command).unwrap().create(&application, false).await.unwrap_err().code,
        "LK5511"
    );
    assert!(proxy.text("main.conf") == text && !proxy.path(OURS).exists());

    nginx.create(&application, false).await.unwrap();
    assert!(nginx.create(&application, false).await.unwrap().is_empty());
    nginx.set(&application, Admin::Maint).await.unwrap();
    assert_eq!(answers().await, [""; 0], "a location still passes to the address");
    nginx.set(&application, Admin::Ready).await.unwrap();
    assert_eq!(answers().await, before);

    nginx.disable(false).await.unwrap();
    assert_eq!(proxy.text("main.conf"), text);
    assert_eq!(fs::read_dir(proxy.path("lockkeeper")).unwrap().count(), 1, "only the lock stays");
}

#[tokio::test]
async fn a_drain_waits_for_what_old_workers_still_do() {
    let (proxy, nginx, kind) = start().await;
    nginx.enable(false).await.unwrap();
    let before = proxy.text(OURS);
    let (request, step) = (proxy.slow_request().await, proxy.step(&kind, 0, 60_000, Action::Drain));
    let mut drain = pin!(carry_out(&proxy.host, &step));
    still_waits(&mut drain, 3000).await;
    proxy.webs[0].set(Page::ok("n1"));
    drain.await.unwrap();
    assert_eq!(request.await.unwrap().unwrap().0, 200);
    assert_eq!(proxy.answering().await, ["n2"]);
    carry_out(&proxy.host, &proxy.step(&kind, 0, 0, Action::Admit)).await.unwrap();
    assert_eq!(proxy.answering().await, ["n1", "n2"]);
    assert_eq!((proxy.text(OURS), reloads(&proxy)), (before, 2));

    // An upload has no upstream connection until it is complete.
    let mut upload = tokio::net::TcpStream::connect(proxy.front).await.unwrap();
    upload.write_all(b"POST / HTTP/1.0\r\ncontent-length: 2\r\n\r\na").await.unwrap();
    let step = proxy.step(&kind, 0, 60_000, Action::Drain);
    let mut drain = pin!(carry_out(&proxy.host, &step));
    still_waits(&mut drain, 3000).await;
    upload.write_all(b"b").await.unwrap();
    let mut answer = String::new();
    upload.read_to_string(&mut answer).await.unwrap();
    drop(upload);
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
    drain.await.unwrap();
}

#[tokio::test]
async fn concurrent_drains_share_a_reload_and_end_what_outlasts_them() {
    let (proxy, nginx, kind) = start().await;
    nginx.enable(false).await.unwrap();
    let request = proxy.slow_request().await;
    for _ in 0..2 {
        let [one, two] = [0, 1].map(|nth| proxy.step(&kind, nth, 500, Action::Drain));
        tokio::try_join!(carry_out(&proxy.host, &one), carry_out(&proxy.host, &two)).unwrap();
        assert_eq!(reloads(&proxy), 1);
    }
    assert_eq!(request.await.unwrap().unwrap().0, 502);
    assert_eq!(proxy.answering().await, ["502"]);
}

#[tokio::test]
async fn a_change_that_nginx_does_not_take_is_undone() {
    let (proxy, nginx, kind) = start().await;
    let original = proxy.text("main.conf");
    nginx.enable(false).await.unwrap();
    let (main, ours) = (proxy.text("main.conf"), proxy.text(OURS));
    let taken = std::net::TcpListener::bind(free_address()).unwrap();
    let unloadable = main.replace("listen ", &format!("listen {}; listen ", taken.local_addr().unwrap()));
    for (text, code) in [(main.clone() + "typo;", "LK5511"), (original, "LK5510"), (unloadable, "LK5512")] {
        fs::write(proxy.path("main.conf"), text).unwrap();
        let failure = carry_out(&proxy.host, &proxy.step(&kind, 0, 0, Action::Drain)).await.unwrap_err();
        assert_eq!((failure.code.as_str(), &proxy.text(OURS)), (code, &ours), "{failure}");
        assert_eq!(proxy.answering().await, ["n1", "n2"]);
    }
}

#[tokio::test]
async fn a_file_that_was_written_but_not_loaded_is_not_believed() {
    let (proxy, nginx, kind) = start().await;
    nginx.enable(false).await.unwrap();
    let ours = proxy.text(OURS);
    fs::write(proxy.path(OURS), ours.replace("max_fails=0", "max_fails=0 down")).unwrap();
    carry_out(&proxy.host, &proxy.step(&kind, 0, 0, Action::Drain)).await.unwrap();
    assert_eq!(proxy.answering().await, ["n2"]);
    fs::write(proxy.path(OURS), ours).unwrap();
    carry_out(&proxy.host, &proxy.step(&kind, 0, 0, Action::Admit)).await.unwrap();
    assert_eq!(proxy.answering().await, ["n1", "n2"]);
}

#[tokio::test]
async fn a_response_that_pauses_after_a_full_buffer_outlasts_a_reload() {
    let application = tokio::net::TcpListener::bind(free_address()).await.unwrap();
    let location = format!(
        "location /paused {{ proxy_pass http://{}; }} location / ",
        application.local_addr().unwrap()
    );
    let proxy =
        Proxy::start(&["/usr/sbin/nginx", "-c"], &CONFIGURATION.replace("location / ", &location)).await;
    let nginx = Nginx::new("app", &proxy.command).unwrap();
    nginx.enable(false).await.unwrap();
    let mut client = tokio::net::TcpStream::connect(proxy.front).await.unwrap();
    client.write_all(b"GET /paused HTTP/1.0\r\n\r\n").await.unwrap();
    let (mut served, _) = application.accept().await.unwrap();
    assert!(served.read(&mut [0; 4096]).await.unwrap() > 0);

    nginx.set(&proxy.webs[0].address.to_string(), Admin::Maint).await.unwrap();
    assert_eq!(nginx.undecided().await.unwrap(), 0);
    served.write_all(format!("{:x<4096}", "HTTP/1.0 200 OK\r\n\r\n").as_bytes()).await.unwrap();
    tokio::time::sleep(std::time::Duration::from_millis(500)).await;
    served.write_all(b"end").await.unwrap();
    drop(served);
    let mut answer = String::new();
    client.read_to_string(&mut answer).await.unwrap();
    assert!(answer.ends_with("xend"), "{}", proxy.text("log"));
    let exits = || proxy.text("log").matches("exited with code 0").count();
    crate::support::wait_for("the old workers to exit", || exits() == 2 * reloads(&proxy)).await;
}
