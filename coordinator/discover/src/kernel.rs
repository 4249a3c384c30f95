//! The sockets of a host's services, as its kernel reports them.

use super::survey::Survey;
use lockkeeper_core::document::is_loopback;
use serde::{Deserialize, Serialize};

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct HeldSocket {
    pub role: SocketRole,
    /// The process's service; empty if it has none.
    pub unit: String,
    /// The file name of its executable.
    pub program: String,
}

/// What a socket is for. Addresses come with their port. Connections that came in are not observed.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SocketRole {
    /// It accepts TCP connections here.
    Listens((String, u16)),
    /// It is a TCP connection that the process has made, from and to.
    Connected((String, u16), (String, u16)),
    /// It accepts connections at this path.
    Unix(String),
}

/// An address and a port.
pub(super) type End<'a> = (&'a str, u16);

/// A TCP socket that a process holds.
#[derive(Clone, Copy)]
pub(super) struct Socket<'a> {
    pub local: End<'a>,
    /// The other end of a connection.
    pub peer: End<'a>,
    /// The process's service.
    pub unit: &'a str,
    /// The file name of its executable.
    pub program: &'a str,
}

pub(super) const LOOPBACK: core::net::IpAddr = core::net::IpAddr::V4(core::net::Ipv4Addr::LOCALHOST);

/// Whether only processes of the same host get there.
pub(super) fn is_local(host: &str) -> bool {
    ["localhost", "host.docker.internal"].contains(&host)
        || host.starts_with('/')
        || is_loopback(host)
        || lockkeeper_core::compose::service_at(host).is_some()
}

/// Reads `HOST:PORT`, also as `[::ffff:10.0.0.1]:80` or `127.0.0.53%lo:53`.
pub(super) fn end(text: &str) -> End<'_> {
    let (host, port) = text.rsplit_once(':').unwrap_or((text, ""));
    let host = host.split('%').next().unwrap_or_default().trim_matches(['[', ']']);
    (host.strip_prefix("::ffff:").unwrap_or(host), port.parse().unwrap_or_default())
}

impl HeldSocket {
    fn tcp<'a>(&'a self, local: &'a (String, u16), peer: End<'a>) -> Socket<'a> {
        Socket { local: (&local.0, local.1), peer, unit: &self.unit, program: &self.program }
    }
}

impl Survey {
    /// The TCP ports that are open.
    pub(super) fn listeners(&self) -> impl Iterator<Item = Socket<'_>> {
        self.sockets.iter().filter_map(|socket| match &socket.role {
            SocketRole::Listens(local) => Some(socket.tcp(local, ("", 0))),
            _ => None,
        })
    }

    /// The TCP connections that its processes have made.
    pub(super) fn connections(&self) -> impl Iterator<Item = Socket<'_>> {
        self.sockets.iter().filter_map(|socket| match &socket.role {
            SocketRole::Connected(local, (host, port)) => Some(socket.tcp(local, (host, *port))),
            _ => None,
        })
    }

    /// The path of each Unix socket that is open, with its service.
    pub(super) fn unix_listeners(&self) -> impl Iterator<Item = (&str, &str)> {
        self.sockets.iter().filter_map(|socket| match &socket.role {
            SocketRole::Unix(path) => Some((path.as_str(), socket.unit.as_str())),
            _ => None,
        })
    }
}
