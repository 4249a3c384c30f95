//! Any balancer with health checks, through a URL on each member.
//!
//! The member's agent writes what the log orders into a [`file`]. A [`responder`], which outlives the agent, answers checks from that
//! file and observes what the balancer makes of them. The executor of a step only reads its [`ResponderReport`].

mod checkers;
pub mod file;
pub mod responder;
mod steps;

use super::{Admin, ServerReading, members};
use crate::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// What a responder says at `/state`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ResponderReport {
    pub server: String,
    pub drained: bool,
    pub passing: bool,
    /// Why the application's own check failed last time, if it did.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub problem: Option<String>,
    /// Who checks regularly.
    pub checkers: Vec<String>,
    /// Since when all of them have had the present answer often enough.
    pub noticed_for: Option<Millis>,
    /// Open connections to the application; none if they cannot be counted.
    pub connections: Option<u64>,
    /// Whether no new connection was seen for a whole interval between checks.
    pub quiet: bool,
}

impl ResponderReport {
    /// In the terms of other balancers.
    pub fn reading(&self) -> ServerReading {
        let admin = if self.drained { Admin::Maint } else { Admin::Ready };
        let status = match (self.checkers.join(", "), self.noticed_for) {
            (nobody, _) if nobody.is_empty() => "no balancer checks the health URL".to_owned(),
            _ if !self.drained && !self.passing => match &self.problem {
                Some(why) => format!("the application fails its check: {why}"),
                None => "the application fails its check".to_owned(),
            },
            (who, None) => format!("waiting for more checks by {who}"),
            (who, Some(_)) => format!("noticed by {who}"),
        };
        let up = self.passing && self.noticed_for.is_some();
        ServerReading { status, ..ServerReading::plain(admin, up, self.connections.unwrap_or_default()) }
    }
}

/// The health URLs of one balancer's members.
#[derive(Debug, Clone, Copy)]
pub struct HealthUrls {
    pub port: u16,
}

impl HealthUrls {
    /// A URL of the responder on a server's host.
    pub fn url(self, server: &str, path: &str) -> String {
        format!("http://{}:{}/{path}", server.rsplit_once(':').map_or(server, |(host, _)| host), self.port)
    }

    pub async fn report(self, server: &str) -> Result<ResponderReport, Failure> {
        let url = self.url(server, "state");
        let report = members::report::<ResponderReport>(&url, Duration::from_secs(4))
            .await?
            .filter(|report| report.server == server);
        report.ok_or_else(|| {
            HostCode::BalancerAnswer.failure(format!("{url} is not Lockkeeper's health URL for {server}"))
        })
    }

    /// The same of several at once, in their order.
    pub async fn reports(self, servers: &[&str]) -> Vec<Result<ResponderReport, Failure>> {
        futures::future::join_all(servers.iter().map(|server| self.report(server))).await
    }
}
