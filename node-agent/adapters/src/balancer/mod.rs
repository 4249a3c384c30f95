//! Balancers: taking one server out and putting it back, in the order that loses no request.
//!
//! Each kind implements [`Balancer`] in a module of its own, and has a line in [`open`].

pub mod admit;
pub mod apache;
pub mod drain;
mod files;
pub(crate) mod gate;
pub mod haproxy;
pub mod health;
pub mod hold;
mod members;
pub mod nginx;
pub mod nlb;
pub mod program;
mod reading;
mod requests;
#[cfg(unix)]
pub(crate) mod running;
pub(crate) mod sockets;
pub(crate) mod steps;

pub use haproxy::Haproxy;
pub use health::HealthUrls;
pub use nginx::Nginx;
pub use reading::{Admin, Away, CheckCounter, ServerReading};
pub use requests::Request;
pub use steps::HoldWatch;

use async_trait::async_trait;
use lockkeeper_agent::host::{Blocked, Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::{
    cluster::{BalancerKind, BalancerSpec},
    ids::BalancerName,
    output::quoted,
    plan::action::BalancerServer,
    time::Millis,
};
use std::{any::Any, collections::BTreeMap, time::Duration};

/// The adapter for a balancer of the cluster file. Nothing is asked yet.
pub fn open(kind: &BalancerKind) -> Result<Box<dyn Balancer>, Failure> {
    Ok(match kind {
        BalancerKind::Haproxy { socket, backend } => Box::new(Haproxy::new(socket, backend)?),
        BalancerKind::Program { command } => Box::new(program::Program::new(command)),
        BalancerKind::Nginx { upstream, command } => Box::new(Nginx::new(upstream, command)?),
        BalancerKind::Health { port, .. } => Box::new(HealthUrls { port: *port }),
        BalancerKind::Apache { manager, balancer, login, ca } => {
            Box::new(apache::Apache::new(manager, balancer, login.as_ref(), ca.as_deref())?)
        }
        BalancerKind::Nlb { port, .. } => Box::new(nlb::Nlb { port: *port }),
    })
}

pub type Entries = BTreeMap<BalancerName, BalancerSpec>;

/// One backend, upstream or pool. The methods without a default are all that a simple kind needs.
#[async_trait]
pub trait Balancer: Any + Send + Sync {
    async fn read(&self, server: &str) -> Result<ServerReading, Failure>;

    async fn set(&self, server: &str, admin: Admin) -> Result<ServerReading, Failure>;

    /// How often it is asked while something is awaited.
    fn poll(&self) -> Duration;

    /// For `lockkeeper check`: whether the servers of `spec` can be set. `all` are the entries that this host works. It changes
    /// nothing for users.
    async fn check(&self, spec: &BalancerSpec, all: &Entries) -> Result<BalancerCheck, Failure>;

    /// The command with which a person reads a server.
    fn read_by_hand(&self, server: &str) -> String;

    /// The command with which a person sets a server; `entry` is the balancer's name in the cluster file.
    fn set_by_hand(&self, entry: &str, server: &str, admin: Admin) -> String;

    /// The commands with which a person takes a server out.
    fn drain_by_hand(&self, entry: &str, server: &str) -> Vec<String> {
        let until =
            format!("{}   # until it has taken effect and no connection is left", self.read_by_hand(server));
        vec![self.set_by_hand(entry, server, Admin::Maint), until]
    }

    /// What a person does before setting a server to `ready`.
    fn before_ready_by_hand(&self, _entry: &str, _server: &str) -> Vec<String> {
        vec!["# the application must answer first".to_owned()]
    }

    /// The field of [`Self::read_by_hand`]'s output that holds the state, if that is not obvious.
    fn state_field(&self) -> Option<&'static str> {
        None
    }

    /// A server, for people.
    fn name_of(&self, server: &str) -> String {
        server.to_owned()
    }

    /// Reads several servers, in their order.
    async fn read_all(&self, servers: &[&str]) -> Result<Vec<ServerReading>, Failure> {
        let mut readings = Vec::with_capacity(servers.len());
        for server in servers {
            readings.push(self.read(server).await?);
        }
        Ok(readings)
    }

    /// Only the states of servers, in their order; none where it is unknown.
    async fn states(&self, servers: &[&str]) -> Result<Vec<Option<Admin>>, Failure> {
        Ok(self.read_all(servers).await?.into_iter().map(|reading| Some(reading.admin)).collect())
    }

    /// Between rollouts: whether its configuration still lets the servers of `spec` be drained. Only reads.
    async fn verify_setup(&self, _spec: &BalancerSpec) -> Result<(), Failure> {
        Ok(())
    }

    /// Whether its configuration allows `hold = "auto"`.
    async fn can_hold(&self, _spec: &BalancerSpec) -> bool {
        false
    }

    /// Whether a server that reads `found` is as it was `wanted`. Some balancers have no state between in and out: new clients go
    /// elsewhere at once, and open sessions go on. That is a drain too.
    fn keeps(&self, wanted: Admin, found: Admin) -> bool {
        found == wanted || (wanted, found) == (Admin::Drain, Admin::Maint)
    }

    /// Whether each member's own agent sets its server, as the log orders. The executor then only waits for the result.
    fn is_set_by_members(&self) -> bool {
        false
    }

    /// What decides about a drain before the checks that all kinds share.
    async fn precheck_drain(&self, _work: &Work, _at: &BalancerServer) -> Result<Option<Precheck>, Failure> {
        Ok(None)
    }

    /// The first act of [`drain::drain`]. Returns the rest of `wait`.
    async fn begin_drain(&self, _server: &str, wait: Millis) -> Result<Millis, Failure> {
        Ok(wait)
    }

    /// Ends the sessions that are still open on a server; their clients see an error. False if this kind cannot.
    async fn end_sessions(&self, _server: &str) -> Result<bool, Failure> {
        Ok(false)
    }

    /// What is open on these servers; none if this kind does not tell, or cannot now.
    async fn requests(&self, _servers: &[&str]) -> Option<Vec<Request>> {
        None
    }

    /// Ends some of [`Self::requests`].
    async fn end_requests(&self, _requests: &[Request]) -> Result<(), Failure> {
        Ok(())
    }

    /// Whether a drain is complete. Of a result only the evidence is used.
    async fn verify_drain(&self, _work: &Work, at: &BalancerServer) -> Result<Postcheck, Failure> {
        let reading = self.read(&at.server).await?;
        Ok(verdict(reading.is_out(), format!("{}: {reading}", self.name_of(&at.server))))
    }

    /// Why a server should not get users yet.
    async fn precheck_ready(&self, _server: &str) -> Option<Blocked> {
        None
    }

    /// Gives a server back in the state that was captured. It waits for a balancer that does not answer, without a limit of its
    /// own: the caller drops the future at the step's deadline. May be repeated.
    async fn admit(&self, server: &str, captured: Admin) -> Result<ServerReading, Failure> {
        admit::restore(self, server, captured).await
    }
}

impl dyn Balancer {
    /// This balancer as its own type, for what only one or two kinds can do: holding requests and counting responses.
    pub fn as_kind<K: Balancer>(&self) -> Option<&K> {
        (self as &dyn Any).downcast_ref()
    }
}

#[derive(Debug, Default)]
pub struct BalancerCheck {
    /// The servers of [`all_servers`] in their order, if the balancer knows their addresses.
    pub readings: Vec<ServerReading>,
    /// What else was verified or seen.
    pub seen: Vec<String>,
    /// The host of the balancer that answered, if it says.
    pub by: String,
    /// What a rollout could stumble over.
    pub warnings: Vec<String>,
}

/// The members' servers, then the maintenance server.
pub fn all_servers(spec: &BalancerSpec) -> Vec<&str> {
    spec.servers.values().chain(&spec.maintenance).map(String::as_str).collect()
}

fn verdict(done: bool, evidence: String) -> Postcheck {
    if done { Postcheck::Proven(Done { evidence, ..Done::default() }) } else { Postcheck::NotYet(evidence) }
}

/// The first line with something on it, not longer than an operator reads, marked as output.
fn first_line(answer: &str) -> String {
    let line = answer.lines().map(str::trim).find(|l| !l.is_empty()).unwrap_or("nothing");
    quoted(&String::from_iter(line.chars().take(200)))
}
