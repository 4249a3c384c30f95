//! Preparing a real HAProxy and a real nginx for holding requests, and undoing that.

use crate::hold::{Site, hold_bounded, on};
use lockkeeper_adapters::balancer::{Admin, Nginx};
use lockkeeper_core::plan::Action;
use std::time::Duration;
use tokio::time::sleep;

/// Nothing of a hold, and time-outs that are shorter than one.
pub const PLAIN: &str = "global\n zero-warning\n maxconn 200\n stats socket DIR/sock level admin
defaults\n mode http\n timeout connect 2s\n timeout client 1s\n timeout server 90s
listen page\n bind DIR/page\n http-request return status 418
listen app\n bind FRONT\n retries 1\n timeout queue 1s\n server N1 N1\n server N2 N2\n server sorry DIR/page backup disabled\n";

#[tokio::test]
async fn haproxy_holds_with_the_added_lines_and_loses_them_without_a_trace() {
    let site = Site { auto: true, ..Site::haproxy(PLAIN, 100, 0).await };
    let (haproxy, before, second) =
        (site.runtime(), site.proxy.text("main.conf"), site.proxy.webs[1].address.to_string());
    assert_eq!(site.proxy.check(&site.step(0, on)).await, Err("LK5515".into()));
    haproxy.set(&second, Admin::Maint).await.unwrap();
    assert_eq!(
        (haproxy.enable_hold(true).await.unwrap().len(), site.proxy.text("main.conf")),
        (1, before.clone())
    );

    assert_eq!(haproxy.enable_hold(false).await.unwrap(), [site.proxy.path("main.conf")]);
    assert_eq!(site.proxy.check(&site.step(0, on)).await, Ok(0));
    assert_eq!(site.proxy.answering().await, ["n1"], "the reload must let no server in");
    let pid = haproxy.info("Pid").await.unwrap();
    assert!(haproxy.enable_hold(false).await.unwrap().is_empty());
    assert_eq!(haproxy.info("Pid").await.unwrap(), pid);

    let (open, _) = site.begin().await;
    let requests = site.requests().await;
    assert_eq!(haproxy.disable_hold(false).await.unwrap_err().code, "LK5515");
    sleep(Duration::from_secs(2)).await;
    site.run(0, Action::Admit).await;
    site.end(&open).await;
    assert!(hold_bounded(requests, 5, "n1").await);

    haproxy.disable_hold(false).await.unwrap();
    assert_eq!(site.proxy.text("main.conf"), before);
    assert!(haproxy.read("hold").await.is_err() && haproxy.disable_hold(false).await.unwrap().is_empty());
}

#[tokio::test]
async fn files_that_haproxy_refuses_are_not_written_and_unloaded_ones_are_loaded() {
    let site = Site::haproxy(PLAIN, 100, 0).await;
    let (haproxy, file, before) =
        (site.runtime(), site.proxy.path("main.conf"), site.proxy.text("main.conf"));
    let (broken, count) =
        (format!("{before} nonsense\n"), || site.proxy.root.path().read_dir().unwrap().count());
    std::fs::write(&file, &broken).unwrap();
    let (files, pid) = (count(), haproxy.info("Pid").await.unwrap());
    assert_eq!(haproxy.enable_hold(false).await.unwrap_err().code, "LK5515");
    assert_eq!(
        (site.proxy.text("main.conf"), count(), haproxy.info("Pid").await.unwrap()),
        (broken, files, pid)
    );

    std::fs::write(&file, lockkeeper_setup::haproxy::edit::add(&[before], "app", "").unwrap().concat())
        .unwrap();
    haproxy.enable_hold(false).await.unwrap();
    haproxy.read("hold").await.unwrap();
}

#[tokio::test]
async fn a_backend_that_repeats_requests_is_not_offered_more_retries() {
    let site = Site::haproxy(&PLAIN.replace("mode http", "mode http\n retry-on 500"), 100, 0).await;
    let failure = site.runtime().enable_hold(true).await.unwrap_err();
    assert!(failure.code == "LK5515" && !failure.text.contains("retries 305"), "{failure}");
}

#[tokio::test]
async fn an_upstream_that_no_location_names_is_not_called_prepared() {
    let site = Site { auto: true, ..Site::nginx(100).await };
    let (nginx, before) = (Nginx::new("app", &site.proxy.command).unwrap(), site.proxy.text("main.conf"));
    let before =
        before.replace("events {}", "worker_rlimit_nofile 32768; events { worker_connections 16384; }");
    for (pass, is_prepared, warnings) in [
        ("set $to app; proxy_pass http://$to", false, 1),
        ("set $to app; proxy_read_timeout 425s; proxy_pass http://$to", true, 0),
        ("return 204", false, 0),
    ] {
        std::fs::write(site.proxy.path("main.conf"), before.replace("proxy_pass http://app", pass)).unwrap();
        let changed = nginx.enable_hold(false).await.map_err(|failure| failure.code);
        assert_eq!(changed, if is_prepared { Ok(Vec::new()) } else { Err("LK5515".into()) }, "{pass}");
        assert_eq!(site.proxy.check(&site.step(0, on)).await, Ok(warnings), "{pass}");
    }
}

#[tokio::test]
async fn nginx_holds_beyond_its_read_timeout_once_that_is_raised() {
    let site = Site { auto: true, ..Site::nginx(100).await };
    let nginx = Nginx::new("app", &site.proxy.command).unwrap();
    let before =
        site.proxy.text("main.conf").replace("access_log off;", "access_log off; proxy_read_timeout 1s;");
    std::fs::write(site.proxy.path("main.conf"), &before).unwrap();
    assert_eq!(site.proxy.check(&site.step(0, on)).await, Ok(2), "the time-out and the limits");
    assert_eq!(nginx.enable_hold(false).await.unwrap().len(), 1);
    assert!(nginx.enable_hold(false).await.unwrap().is_empty());
    assert_eq!(site.proxy.check(&site.step(0, on)).await, Ok(0));

    let (open, _) = site.begin().await;
    let requests = site.requests().await;
    site.run(0, Action::Admit).await;
    site.end(&open).await;
    assert!(hold_bounded(requests, 5, "n1").await);
    nginx.disable_hold(false).await.unwrap();
    assert_eq!(site.proxy.text("main.conf"), before);
}
