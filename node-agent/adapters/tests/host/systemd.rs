//! Stop and start by a real systemd's graph.

use super::support::{again, carry_out, command, host, member, work};
use lockkeeper_agent::host::{Host, Precheck, Work};
use lockkeeper_core::{
    ids::StepId,
    plan::{
        Action,
        action::{ServiceAction, ServiceSpec},
    },
    step::release::NOTE,
    time::Millis,
    version::Version,
};
use lockkeeper_kit::systemd::{install, is_on_host, sh};

const UNITS: &str = "
== shop.service
[Service]
ExecStart=/bin/sleep infinity
== shop.socket
[Socket]
ListenStream=127.0.0.1:5000
== shop.path
[Path]
PathChanged=/srv/wake
== mailer.service
[Unit]
Requires=shop.service
After=shop.service
[Service]
ExecStartPre=/usr/bin/test ! -e /srv/broken
ExecStart=/bin/sleep infinity
== digest.service
[Unit]
PartOf=mailer.service
[Service]
ExecStart=/bin/sleep infinity
== unused.service
[Unit]
BindsTo=shop.service
[Service]
ExecStart=/bin/sleep infinity
== report.timer
[Timer]
OnActiveSec=1h
== report.service
[Unit]
Requires=shop.service
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'sleep 1; echo done >>/srv/report'
== poll.timer
[Timer]
OnActiveSec=1h
== poll.service
[Unit]
Wants=shop.service
[Service]
Type=oneshot
ExecStart=/bin/sh -c 'sleep 3; echo polled >>/srv/report'
== proxy.service
[Unit]
Wants=shop.service
[Service]
ExecStart=/bin/sleep infinity
";

fn active() -> String {
    sh(
        "systemctl list-units --type=service,socket,path,timer --state=active --plain --no-legend | cut -d' ' -f1 | grep -v dbus | xargs",
    )
}

fn steps(service: ServiceSpec) -> (Work, Work) {
    let action =
        ServiceAction { member: member(), service, version: Version::new("1.0").unwrap(), jobs: None };
    (
        work(Action::StopService(action.clone())),
        Work { step: StepId(2), ..work(Action::StartService(action)) },
    )
}

fn by_units() -> ServiceSpec {
    ServiceSpec::Systemd {
        units: vec!["shop.service".into()],
        wait: Millis::from_secs(60),
        log: String::new(),
    }
}

fn start_all() -> String {
    install(UNITS);
    sh(
        "systemctl start shop.socket shop.path; systemctl start shop mailer digest proxy report.timer poll.timer",
    );
    active()
}

#[tokio::test]
async fn nothing_starts_a_stopped_service_and_what_ran_runs_again() {
    if !is_on_host() {
        return;
    }
    let before = start_all();
    let [start, stop, status] =
        ["start", "stop", "is-active"].map(|verb| command(&["systemctl", verb, "shop"]));
    for service in [by_units(), ServiceSpec::Command { start, stop, status, log: String::new() }] {
        let (data, (stop, start)) = (tempfile::tempdir().unwrap(), steps(service));
        sh("rm -f /srv/report; systemctl start --no-block report poll");
        carry_out(&host(data.path()), &stop).await.unwrap();
        assert_eq!(sh("sort /srv/report"), "done\npolled\n", "running jobs finish first");
        assert!(std::net::TcpStream::connect("127.0.0.1:5000").is_err());
        sh("date >/srv/wake; while systemctl is-active --quiet digest; do sleep 0.05; done");
        assert_eq!(active(), "proxy.service\n");
        // Neither a second attempt nor a new agent forgets what ran.
        host(data.path()).perform(&again(&stop), &|_| {}).await.unwrap();
        carry_out(&host(data.path()), &start).await.unwrap();
        assert_eq!(active(), before);
        assert_eq!(sh("wc -l </srv/report; systemctl show --value -p ActiveState report"), "2\ninactive\n");
    }
}

#[tokio::test]
async fn an_idle_socket_is_no_stopped_service_and_a_failed_dependent_is_named() {
    if !is_on_host() {
        return;
    }
    start_all();
    let (data, (stop, start)) = (tempfile::tempdir().unwrap(), steps(by_units()));
    let host = host(data.path());
    carry_out(&host, &stop).await.unwrap();
    sh("systemctl start shop.socket; touch /srv/broken");
    assert!(matches!(host.precheck(&again(&stop)).await, Precheck::Ready { .. }));
    let evidence = carry_out(&host, &start).await.unwrap().evidence;
    assert!(
        evidence.lines().any(|line| line.starts_with(NOTE) && line.contains("mailer.service")),
        "{evidence}"
    );
    assert_eq!(sh("systemctl is-active shop shop.socket"), "active\nactive\n");
}

#[tokio::test]
async fn damaged_records_do_not_keep_the_application_stopped() {
    if !is_on_host() {
        return;
    }
    start_all();
    let (data, (stop, start)) = (tempfile::tempdir().unwrap(), steps(by_units()));
    carry_out(&host(data.path()), &stop).await.unwrap();
    for record in std::fs::read_dir(data.path().join("services/n1")).unwrap() {
        std::fs::write(record.unwrap().path(), "{").unwrap();
    }
    let done = carry_out(&host(data.path()), &start).await.unwrap();
    assert!(active().contains("shop.service"));
    assert!(done.evidence.contains(NOTE), "its workers are unknown: {}", done.evidence);
}
