//! Windows Network Load Balancing. A host can be drained only on that host, so each member's agent works its own ([`host`]) as the
//! log orders, through WMI ([`wmi`]). The executor of a step only reads the member's [`Report`].

pub mod host;
mod wmi;

use super::{
    Admin, Balancer, BalancerCheck, Entries, ServerReading, all_servers,
    members::{self, is_gone},
    verdict,
};
use crate::HostCode;
use async_trait::async_trait;
use futures::future::join_all;
use lockkeeper_agent::host::{Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{cluster::BalancerSpec, plan::action::BalancerServer};
use serde::{Deserialize, Serialize};
use std::time::Duration;
use wmi::{Node, Problem, Status};

/// For a report, which may have to wait for PowerShell.
const REPORT_LIMIT: Duration = Duration::from_secs(25);

/// What a member's agent says at `/state`.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Report {
    /// Its host, as in `servers`.
    server: String,
    node: Result<Node, Problem>,
    /// Why its latest order is not carried out.
    refused: Option<String>,
    /// Whether its latest drain ended connections.
    forced: bool,
}

#[derive(Debug, Clone)]
pub struct Nlb {
    pub port: u16,
}

impl Nlb {
    async fn report(&self, server: &str) -> Result<(Node, Report), Failure> {
        let url = format!("http://{server}:{}/state", self.port);
        let report =
            members::report::<Report>(&url, REPORT_LIMIT).await?.filter(|report| report.server == server);
        let report = report.ok_or_else(|| {
            HostCode::BalancerAnswer
                .failure(format!("{url} is not the NLB state of the member on {server}; check `servers`"))
        })?;
        Ok((report.node.clone().map_err(|problem| problem.failure(server))?, report))
    }

    async fn readings(&self, servers: &[&str]) -> Vec<Result<ServerReading, Failure>> {
        join_all(servers.iter().map(|server| self.read(server))).await
    }
}

/// NLB does not say how many connections a host has, so 1 stands for any.
fn reading(node: &Node, report: &Report) -> ServerReading {
    let (admin, up, sessions, word) = match node.status {
        Status::Converged => (Admin::Ready, true, 1, "converged"),
        Status::Converging => (Admin::Ready, false, 1, "converging"),
        Status::Draining => (Admin::Maint, false, 1, "draining"),
        Status::Stopped => (Admin::Maint, false, 0, "stopped"),
        Status::Suspended => (Admin::Maint, false, 0, "suspended by somebody, who must resume and start it"),
    };
    let status = report.refused.as_ref().map_or_else(|| word.to_owned(), |why| format!("{word}; {why}"));
    ServerReading { status, ..ServerReading::plain(admin, up, sessions) }
}

#[async_trait]
impl Balancer for Nlb {
    async fn read(&self, server: &str) -> Result<ServerReading, Failure> {
        self.report(server).await.map(|(node, report)| reading(&node, &report))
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

    fn poll(&self) -> Duration {
        Duration::from_millis(300)
    }

    async fn precheck_drain(&self, work: &Work, at: &BalancerServer) -> Result<Option<Precheck>, Failure> {
        let gone = self.report(&at.server).await.is_err_and(|failure| is_gone(work, &failure));
        Ok(gone.then(|| Precheck::Ready { captured: Admin::Ready.to_string() }))
    }

    async fn verify_drain(&self, work: &Work, at: &BalancerServer) -> Result<Postcheck, Failure> {
        let (node, report) = match self.report(&at.server).await {
            Err(failure) if is_gone(work, &failure) => {
                let advice = "NLB drops a host that is off; if it still runs, stop NLB there by hand";
                return Ok(verdict(true, format!("excluded, and {}; {advice}", failure.message())));
            }
            report => report?,
        };
        let reading = reading(&node, &report);
        let mut evidence = format!("{}: {reading}", at.server);
        if report.forced {
            evidence += &format!(
                "; drain forced at its deadline: connections were still open after {} and were ended",
                at.wait
            );
        }
        Ok(verdict(reading.is_out(), evidence))
    }

    async fn check(&self, spec: &BalancerSpec, _: &Entries) -> Result<BalancerCheck, Failure> {
        let servers = all_servers(spec);
        let mut warnings = Vec::new();
        for (server, report) in
            servers.iter().zip(join_all(servers.iter().map(|server| self.report(server))).await)
        {
            let (node, _) = report?;
            if node.joins_at_boot {
                warnings.push(format!(
                    "{server} joins NLB when it boots, so after a restart during the upgrade it gets users until Lockkeeper \
                     notices; set its initial host state to Stopped for the upgrade"
                ));
            }
            if node.status == Status::Converging {
                warnings
                    .push(format!("{server} has not converged; if that lasts, the hosts' port rules differ"));
            }
        }
        Ok(BalancerCheck { warnings, ..BalancerCheck::default() })
    }

    fn read_by_hand(&self, server: &str) -> String {
        format!("nlb.exe query   # on {server}")
    }

    /// Without the cluster's address, which would mean all its hosts.
    fn set_by_hand(&self, _: &str, server: &str, admin: Admin) -> String {
        let verb = if admin == Admin::Ready { "start" } else { "drainstop" };
        format!("nlb.exe {verb}   # on {server}")
    }
}
