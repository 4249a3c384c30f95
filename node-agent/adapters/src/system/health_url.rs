//! Drains by health URL. The member's own agent makes the change, so the executor's part is to wait for the evidence.

use crate::{
    HostCode,
    balancer::{Admin, HealthUrls, health::Report},
};
use lockkeeper_agent::host::{Blocked, CAPACITY_FLOOR, Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{plan::action::BalancerServer, rollout::health_url::MEMBER_EXCLUDED};
use std::time::Duration;

/// Between two reports, each of which reads the member's socket table.
pub(super) const POLL: Duration = Duration::from_millis(150);

/// An excluded member's host may be off. A URL that does not answer fails every check.
fn is_gone(work: &Work, failure: &Failure) -> bool {
    work.inputs.contains_key(MEMBER_EXCLUDED) && failure.code == HostCode::HealthUrl.as_str()
}

fn unchecked(urls: HealthUrls, server: &str) -> Failure {
    HostCode::HealthUnchecked.failure(format!("no balancer checks {}", urls.url(server, "health")))
}

/// What decides before the checks that all balancers share.
pub(super) async fn precheck(
    work: &Work,
    urls: HealthUrls,
    server: &BalancerServer,
) -> Result<Option<Precheck>, Failure> {
    match urls.report(&server.server).await {
        Err(failure) if is_gone(work, &failure) => {
            Ok(Some(Precheck::Ready { captured: Admin::Ready.to_string() }))
        }
        Err(failure) => Err(failure),
        Ok(report) if report.checkers.is_empty() => {
            let Failure { code, text } = unchecked(urls, &server.server);
            let remedy = "point the balancer's health check at this URL".to_owned();
            Ok(Some(Precheck::Blocked(Blocked { code, text, remedy })))
        }
        Ok(_) => Ok(None),
    }
}

pub(super) async fn prove_drained(
    work: &Work,
    urls: HealthUrls,
    server: &BalancerServer,
) -> Result<Postcheck, Failure> {
    let proven = |evidence| Postcheck::Proven(Done { evidence, ..Done::default() });
    tokio::time::sleep(POLL).await;
    let report = match urls.report(&server.server).await {
        Err(failure) if is_gone(work, &failure) => {
            return Ok(proven(format!("excluded, and {}", failure.text)));
        }
        report => report?,
    };
    if !report.drained {
        return Ok(Postcheck::NotYet(format!(
            "the agent of {} has not drained it; if that agent is down, run there: lockkeeper health drain {}",
            server.member, server.balancer
        )));
    }
    let (seen, wait) = (format!("{}: {}", server.server, report.reading()), server.wait);
    Ok(match (report.noticed_for, report.connections) {
        (Some(_), Some(0)) if report.quiet => proven(seen),
        (noticed, _) if noticed.is_none_or(|since| since < wait) => Postcheck::NotYet(seen),
        (_, None) => proven(format!(
            "{}: drained; its connections cannot be counted, so they were given {wait}",
            server.server
        )),
        _ if report.quiet => {
            proven(format!("{seen}; they were still open after {wait}, and end when the application stops"))
        }
        _ if all_drained(work, urls, server).await => {
            proven(format!("{seen}; the balancer keeps sending requests while all members are drained"))
        }
        _ => Postcheck::NotYet(format!(
            "{seen}; new connections still arrive, so something ignores the health URL"
        )),
    })
}

/// Some balancers use every server when none passes its check. That must not prevent a planned outage.
async fn all_drained(work: &Work, urls: HealthUrls, server: &BalancerServer) -> bool {
    let spec = work.targets.balancers.get(&server.balancer);
    let servers: Vec<&str> = spec.iter().flat_map(|spec| spec.servers.values()).map(String::as_str).collect();
    !work.inputs.contains_key(CAPACITY_FLOOR)
        && urls.reports(&servers).await.iter().flatten().all(|report| report.drained)
}

/// For `check`: every URL answers and is checked. Returns warnings.
pub(super) async fn check(urls: HealthUrls, servers: &[&str]) -> Result<Vec<String>, Failure> {
    let is_checked =
        |report: &Result<Report, Failure>| report.as_ref().is_ok_and(|report| !report.checkers.is_empty());
    // A responder that has just started needs two checks to know its balancer.
    let begin = tokio::time::Instant::now();
    let mut reports = urls.reports(servers).await;
    while !reports.iter().all(is_checked) && begin.elapsed() < Duration::from_secs(6) {
        tokio::time::sleep(POLL * 3).await;
        reports = urls.reports(servers).await;
    }
    let mut warnings = Vec::new();
    for report in reports {
        let report = report?;
        if report.checkers.is_empty() {
            return Err(unchecked(urls, &report.server));
        }
        if report.connections.is_none() {
            warnings.push(format!(
                "connections to {} cannot be counted, so each drain takes all of drain.wait",
                report.server
            ));
        }
        if !report.drained && !report.passing {
            warnings.push(format!("{} fails the check of its health URL, and gets no users", report.server));
        }
    }
    Ok(warnings)
}
