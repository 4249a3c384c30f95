//! Restarts and results of workers and timers, as a real systemd records them.

use super::support::{carry_out, command, host, member, work};
use lockkeeper_adapters::SystemHost;
use lockkeeper_agent::host::{FactsQuery, Host, Work};
use lockkeeper_core::{
    ids::StepId,
    observe::{ExitWatch, ExpectedService, Health, HealthQuery, HealthState},
    plan::{
        Action,
        action::{Probe, Prove, ServiceAction, ServiceSpec},
    },
    time::Millis,
    version::Version,
};
use lockkeeper_kit::systemd::{install, is_on_host, sh};

/// Each run adds a line to `/srv/NAME.runs`, and fails if `/srv/NAME.broken` exists.
fn install_units() {
    let service = |name: &str, settings: &str| {
        format!(
            "== {name}.service\n[Unit]\nStartLimitIntervalSec=0\n[Service]\n{settings}\n\
             ExecStart=/bin/sh -c 'sleep 0.1; echo >>/srv/{name}.runs; test ! -e /srv/{name}.broken'\n"
        )
    };
    let timer = "== cron.timer\n[Timer]\nOnActiveSec=100ms\nOnUnitInactiveSec=300ms\nAccuracySec=10ms\n";
    let web = "== web.service\n[Service]\nExecStart=/bin/sleep infinity\n";
    install(
        &[
            web,
            timer,
            &service("cron", "Type=oneshot"),
            &service("worker", "Restart=always\nRestartSec=300ms"),
        ]
        .concat(),
    );
}

fn start_journal() {
    install(
        "== systemd-journald.socket\n[Socket]\nListenDatagram=/run/systemd/journal/socket\nPassCredentials=yes\n\
         == systemd-journald.service\n[Service]\nType=notify\nExecStart=/lib/systemd/systemd-journald\n",
    );
    sh(
        "systemctl start systemd-journald.socket; systemctl start systemd-journald; systemctl log-target journal",
    );
}

/// Waits until it has ended four more times.
fn runs_again(name: &str) {
    sh(&format!(": >/srv/{name}.runs; until [ $(wc -l </srv/{name}.runs) -ge 5 ]; do sleep 0.05; done"));
}

fn service(units: &[&str]) -> ServiceAction {
    let units = units.iter().map(|unit| (*unit).to_owned()).collect();
    let service = ServiceSpec::Systemd { units, wait: Millis::from_secs(60), log: String::new() };
    ServiceAction { member: member(), service, version: Version::new("1.0").unwrap(), jobs: None }
}

fn expected(service: &ServiceAction) -> ExpectedService {
    ExpectedService { service: service.clone(), releases: [].into() }
}

async fn health(host: &SystemHost, service: &ServiceAction, probes: &[Probe]) -> Health {
    let query = HealthQuery { expected: expected(service), probes: probes.to_vec(), databases: [].into() };
    let query =
        FactsQuery { health: Some(query), exits: Some(ExitWatch::Afterwards), ..FactsQuery::default() };
    host.facts(&query).await.health.unwrap()
}

async fn stop(host: &SystemHost, service: &ServiceAction) {
    carry_out(host, &work(Action::StopService(service.clone()))).await.unwrap();
}

async fn start(host: &SystemHost, service: &ServiceAction) {
    carry_out(host, &Work { step: StepId(2), ..work(Action::StartService(service.clone())) }).await.unwrap();
}

#[tokio::test]
async fn only_failures_that_came_with_the_release_count() {
    if !is_on_host() {
        return;
    }
    install_units();
    start_journal();
    let (data, service) =
        (tempfile::tempdir().unwrap(), service(&["web.service", "worker.service", "cron.timer"]));
    let host = host(data.path());
    sh("touch /srv/cron.broken; systemctl start web worker cron.timer");
    runs_again("cron");
    stop(&host, &service).await;
    start(&host, &service).await;
    // The job fails as before, and the worker exits on purpose.
    runs_again("cron");
    for _ in 0..5 {
        let seen = health(&host, &service, &[]).await;
        assert_eq!(seen.state, HealthState::Healthy, "{seen:?}");
    }
    sh("touch /srv/worker.broken");
    runs_again("worker");
    let seen = health(&host, &service, &[]).await;
    assert!(seen.state == HealthState::Failing && seen.text.contains("worker.service"), "{seen:?}");
    assert!(!seen.fails_users());
}

#[tokio::test]
async fn without_a_journal_the_result_of_a_timers_service_tells() {
    if !is_on_host() {
        return;
    }
    install_units();
    install("== cron.timer\n[Timer]\nOnActiveSec=1h\n");
    let (data, service) = (tempfile::tempdir().unwrap(), service(&["web.service", "cron.timer"]));
    let host = host(data.path());
    sh("systemctl start web cron.timer cron.service");
    stop(&host, &service).await;
    start(&host, &service).await;
    assert_eq!(health(&host, &service, &[]).await.state, HealthState::Healthy);
    sh("touch /srv/cron.broken; ! systemctl start cron.service");
    let seen = health(&host, &service, &[]).await;
    assert!(seen.state == HealthState::Failing && seen.text.contains("cron.service"), "{seen:?}");
}

#[tokio::test]
async fn a_worker_may_exit_on_purpose_and_a_server_may_not() {
    if !is_on_host() {
        return;
    }
    install_units();
    start_journal();
    let (data, service) = (tempfile::tempdir().unwrap(), service(&["worker.service"]));
    let host = host(data.path());
    start(&host, &service).await;
    let check = |step, argv: &[&str]| {
        let probes = vec![Probe::Command { command: command(argv), contains: String::new() }];
        let check = Prove {
            member: member(),
            probes,
            settle: Millis(2000),
            interval: Millis(100),
            by_hand: Vec::new(),
        };
        Work { step: StepId(step), expected: Some(expected(&service)), ..work(Action::Prove(check)) }
    };
    carry_out(&host, &check(3, &["systemctl", "is-active", "worker.service"])).await.unwrap();
    assert_eq!(carry_out(&host, &check(4, &["false"])).await.unwrap_err().code, "LK5103");
}
