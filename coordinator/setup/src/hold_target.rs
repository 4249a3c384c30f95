//! A backend or upstream that setup prepares for `hold = "auto"`.

use lockkeeper_core::{
    ids::MemberName,
    spec::{BalancerKind, BalancerSpec},
};
use serde::{Deserialize, Serialize};
use std::fmt;

/// See the module. A host's record has it as JSON.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum HoldTarget {
    /// The backend, and the runtime socket.
    Haproxy(String, String),
    /// The upstream, and nginx with its options.
    Nginx(String, Vec<String>),
}

impl HoldTarget {
    /// None unless the balancer runs on `host`. Of the executors that reach HAProxy by TCP, the first is taken for its host.
    pub(super) fn on(host: &MemberName, spec: &BalancerSpec) -> Option<Self> {
        spec.hold.filter(|hold| hold.auto && spec.executors.contains(host))?;
        match &spec.kind {
            BalancerKind::Haproxy { socket, backend } => (socket.starts_with("unix:")
                || spec.executors.first() == Some(host))
            .then(|| Self::Haproxy(backend.clone(), socket.clone())),
            BalancerKind::Nginx { upstream, command } => Some(Self::Nginx(upstream.clone(), command.clone())),
            _ => None,
        }
    }

    /// What it gets, unless it has sufficient values.
    pub fn lines(&self) -> Vec<String> {
        match self {
            Self::Haproxy(backend, _) => crate::haproxy::edit::all_lines(backend),
            Self::Nginx(..) => vec![
                format!(
                    "{}   (in each location that uses it)",
                    crate::nginx::hold_line("proxy_read_timeout")
                ),
                "worker_connections and worker_rlimit_nofile   (for 13,000 waiting requests)".to_owned(),
            ],
        }
    }
}

impl fmt::Display for HoldTarget {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Haproxy(backend, _) => write!(f, "HAProxy's backend {backend}"),
            Self::Nginx(upstream, _) => write!(f, "nginx's upstream {upstream}"),
        }
    }
}
