//! A load balancer, and how it is controlled.

use super::{AdminLogin, Hold};
use crate::{ids::MemberName, time::Millis};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct BalancerSpec {
    #[serde(flatten)]
    pub kind: BalancerKind,
    pub servers: BTreeMap<MemberName, String>,
    /// The server that answers users while no member does; absent: nobody answers them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub maintenance: Option<String>,
    /// Whether requests wait while no member serves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
    /// The file says nothing of a hold: a plan has [`Hold::AUTO`] if the balancer is prepared for it then.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub hold_if_prepared: bool,
    /// How long a drain waits for zero sessions before it is taken out all the same.
    pub drain_wait: Millis,
    /// Whether a member that has passed its health check gets users before a check of HAProxy has
    /// reached it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admit_at_once: bool,
    /// Who may act on it, in this order; empty: every voter.
    pub executors: Vec<MemberName>,
}

impl BalancerSpec {
    /// As a plan has it, which knows whether the balancer is prepared.
    #[must_use]
    pub fn with_default_hold(&self, is_prepared: bool) -> Self {
        let by_default = (self.hold_if_prepared && is_prepared).then_some(Hold::AUTO);
        Self { hold: self.hold.or(by_default), hold_if_prepared: false, ..self.clone() }
    }

    /// The server that its maintenance steps name; none if it has no such steps.
    pub fn outage_server(&self) -> Option<&str> {
        self.maintenance.as_deref().or(self.hold.map(|_| Hold::SERVER))
    }
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "kind", rename_all = "kebab-case")]
pub enum BalancerKind {
    /// HAProxy's runtime API.
    Haproxy {
        /// `tcp://host:port` or `unix:/path` of it.
        socket: String,
        backend: String,
    },
    /// Any other balancer, by a program of the site; what it has to do is in `docs/how-to/balancers.md`.
    Program {
        /// The program and its first arguments.
        command: Vec<String>,
    },
    /// Open-source nginx on the executor's host.
    Nginx {
        upstream: String,
        /// nginx and its options; empty: `nginx`.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        command: Vec<String>,
    },
    /// Any balancer that checks a URL which each member offers.
    Health {
        /// The port of that URL.
        port: u16,
        /// The application's own check; empty: it must accept a connection.
        #[serde(default, skip_serializing_if = "String::is_empty")]
        path: String,
        /// Whether that check is made by HTTPS.
        #[serde(default, skip_serializing_if = "std::ops::Not::not")]
        https: bool,
        /// A PEM file that is trusted instead of the host's CAs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ca: Option<String>,
        /// The name that is asked for and that the certificate must have; absent: the server's host.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        server_name: Option<String>,
        /// Failed checks after which the balancer takes a server out.
        fall: u32,
        /// Passed checks after which it takes one in.
        rise: u32,
    },
    /// Apache httpd's mod_proxy_balancer.
    Apache {
        manager: String,
        /// The balancer that the members' workers are in, without `balancer://`.
        balancer: String,
        /// For basic authentication at the manager.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        login: Option<AdminLogin>,
        /// A PEM file that is trusted instead of the host's CAs.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        ca: Option<String>,
    },
    /// Windows Network Load Balancing on the members' own hosts.
    Nlb {
        /// The cluster's primary IP address.
        address: String,
        /// Where each member's agent reports the state of its host.
        port: u16,
    },
}

/// What Lockkeeper can do with a kind of balancer. Readers, planner and rules ask here and keep no list of their own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct BalancerCapabilities {
    /// Whether requests can wait in it during an outage.
    pub holds: bool,
    pub control: Control,
    pub counts: Counting,
}

/// How a server is taken out and put back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    /// Any executor sends the balancer a command.
    Command,
    /// The agent on the balancer's host, its only executor, edits a file and reloads it.
    Reload,
    /// Each member's own agent sets its server, as the log orders.
    Members,
}

/// How the responses are counted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Counting {
    None,
    /// From the end of an access log, which does not tell the servers apart.
    WholeSite,
    /// Exactly, and for each server.
    PerServer,
}

impl BalancerKind {
    pub const fn capabilities(&self) -> BalancerCapabilities {
        let (holds, control, counts) = match self {
            Self::Haproxy { .. } => (true, Control::Command, Counting::PerServer),
            Self::Nginx { .. } => (true, Control::Reload, Counting::WholeSite),
            Self::Program { .. } | Self::Apache { .. } => (false, Control::Command, Counting::None),
            Self::Health { .. } | Self::Nlb { .. } => (false, Control::Members, Counting::None),
        };
        BalancerCapabilities { holds, control, counts }
    }

    pub const fn is_set_by_reload(&self) -> bool {
        matches!(self.capabilities().control, Control::Reload)
    }

    pub const fn is_set_by_members(&self) -> bool {
        matches!(self.capabilities().control, Control::Members)
    }
}
