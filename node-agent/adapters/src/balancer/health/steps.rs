//! Health URLs as a [`Balancer`]. The member's own agent makes the change, so the executor's part is to wait for the evidence.

use super::{HealthUrls, ResponderReport};
use crate::{
    HostCode,
    balancer::{
        Admin, Balancer, BalancerCheck, Entries, ServerReading, all_servers,
        members::{self, is_gone},
        verdict,
    },
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Blocked, CAPACITY_FLOOR, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{cluster::BalancerSpec, plan::action::BalancerServer};
use lockkeeper_database::shared::shell::word;
use std::time::Duration;

#[async_trait]
impl Balancer for HealthUrls {
    async fn read(&self, server: &str) -> Result<ServerReading, Failure> {
        Ok(self.report(server).await?.reading())
    }

    async fn read_all(&self, servers: &[&str]) -> Result<Vec<ServerReading>, Failure> {
        Ok(members::or_down(self.readings(servers).await))
    }

    async fn states(&self, servers: &[&str]) -> Result<Vec<Option<Admin>>, Failure> {
        members::states(self.readings(servers).await)
    }

    async fn set(&self, server: &str, _: Admin) -> Result<ServerReading, Failure> {
        Err(members::only_its_agent(server))
    }

    fn is_set_by_members(&self) -> bool {
        true
    }

    /// Each report reads the member's socket table.
    fn poll(&self) -> Duration {
        Duration::from_millis(150)
    }

    /// A URL that does not answer fails every check.
    async fn precheck_drain(&self, work: &Work, at: &BalancerServer) -> Result<Option<Precheck>, Failure> {
        match self.report(&at.server).await {
            Err(failure) if is_gone(work, &failure) => {
                Ok(Some(Precheck::Ready { captured: Admin::Ready.to_string() }))
            }
            Err(failure) => Err(failure),
            Ok(report) if report.checkers.is_empty() => {
                let Failure { code, text, .. } = self.unchecked(&at.server);
                let remedy = "point the balancer's health check at this URL".to_owned();
                Ok(Some(Precheck::Blocked(Blocked { code, text, remedy })))
            }
            Ok(_) => Ok(None),
        }
    }

    async fn verify_drain(&self, work: &Work, at: &BalancerServer) -> Result<Postcheck, Failure> {
        let proven = |evidence| verdict(true, evidence);
        let report = match self.report(&at.server).await {
            Err(failure) if is_gone(work, &failure) => {
                return Ok(proven(format!("excluded, and {}", failure.message())));
            }
            report => report?,
        };
        if !report.drained {
            return Ok(Postcheck::NotYet(format!(
                "the agent of {} has not drained it; if that agent is down, run there: lockkeeper health drain {}",
                at.member, at.balancer
            )));
        }
        let (seen, wait) = (format!("{}: {}", at.server, report.reading()), at.wait);
        Ok(match (report.noticed_for, report.connections) {
            (Some(_), Some(0)) if report.quiet => proven(seen),
            (noticed, _) if noticed.is_none_or(|since| since < wait) => Postcheck::NotYet(seen),
            (_, None) => proven(format!(
                "{}: drained; its connections cannot be counted, so they were given {wait}",
                at.server
            )),
            _ if report.quiet => proven(format!(
                "{seen}; they were still open after {wait}, and end when the application stops"
            )),
            _ if self.all_drained(work, at).await => {
                proven(format!("{seen}; the balancer keeps sending requests while all members are drained"))
            }
            _ => Postcheck::NotYet(format!(
                "{seen}; new connections still arrive, so something ignores the health URL"
            )),
        })
    }

    /// Every URL must answer and be checked.
    async fn check(&self, spec: &BalancerSpec, _: &Entries) -> Result<BalancerCheck, Failure> {
        let servers = all_servers(spec);
        let is_checked = |report: &Result<ResponderReport, Failure>| {
            report.as_ref().is_ok_and(|report| !report.checkers.is_empty())
        };
        // A responder that has just started needs two checks to know its balancer.
        let begin = tokio::time::Instant::now();
        let mut reports = self.reports(&servers).await;
        while !reports.iter().all(is_checked) && begin.elapsed() < Duration::from_secs(6) {
            tokio::time::sleep(self.poll() * 3).await;
            reports = self.reports(&servers).await;
        }
        let mut warnings = Vec::new();
        for report in reports {
            let ResponderReport { server, checkers, connections, drained, passing, problem, .. } = report?;
            if checkers.is_empty() {
                return Err(self.unchecked(&server));
            }
            if connections.is_none() {
                warnings.push(format!(
                    "connections to {server} cannot be counted, so each drain takes all of drain.wait"
                ));
            }
            if !drained && !passing {
                let why = problem.map(|why| format!(": {why}")).unwrap_or_default();
                warnings.push(format!("{server} fails the check of its health URL, and gets no users{why}"));
            }
        }
        Ok(BalancerCheck { warnings, ..BalancerCheck::default() })
    }

    fn read_by_hand(&self, server: &str) -> String {
        format!("curl {}", word(&self.url(server, "state")))
    }

    fn set_by_hand(&self, entry: &str, server: &str, admin: Admin) -> String {
        let verb = if admin == Admin::Ready { "ready" } else { "drain" };
        format!("lockkeeper health {verb} {entry}   # on the host of {server}")
    }
}

impl HealthUrls {
    async fn readings(self, servers: &[&str]) -> Vec<Result<ServerReading, Failure>> {
        self.reports(servers).await.into_iter().map(|report| Ok(report?.reading())).collect()
    }

    fn unchecked(self, server: &str) -> Failure {
        HostCode::HealthUnchecked.failure(format!("no balancer checks {}", self.url(server, "health")))
    }

    /// Some balancers use every server when none passes its check. That must not prevent a planned outage.
    async fn all_drained(self, work: &Work, at: &BalancerServer) -> bool {
        let servers = work.targets.balancers.get(&at.balancer).map(all_servers).unwrap_or_default();
        !work.inputs.contains_key(CAPACITY_FLOOR)
            && self.reports(&servers).await.iter().flatten().all(|report| report.drained)
    }
}
