//! The sockets of a host's services, as its kernel reports them.

use super::survey::Survey;
use crate::document::is_loopback;

/// An address and a port.
pub(super) type End<'a> = (&'a str, u16);

/// A socket that a process holds.
#[derive(Clone, Copy)]
pub(super) struct Socket<'a> {
    pub local: End<'a>,
    /// The other end of a connection.
    pub peer: End<'a>,
    /// The process's service, or `-`.
    pub unit: &'a str,
    /// The file name of its executable.
    pub program: &'a str,
}

pub(super) fn is_local(host: &str) -> bool {
    host == "localhost" || host.starts_with('/') || is_loopback(host)
}

/// `ss` writes `[::ffff:10.0.0.1]:80`, `127.0.0.53%lo:53` and `*:80`.
pub(super) fn end(text: &str) -> End<'_> {
    let (host, port) = text.rsplit_once(':').unwrap_or((text, ""));
    let host = host.split('%').next().unwrap_or_default().trim_matches(['[', ']']);
    (host.strip_prefix("::ffff:").unwrap_or(host), port.parse().unwrap_or_default())
}

impl Survey {
    /// Lines of kind, local end, peer, unit and program.
    fn sockets(&self, kind: &'static str) -> impl Iterator<Item = [&str; 4]> {
        self.text("sockets").lines().filter_map(move |line| {
            line.strip_prefix(kind)?.strip_prefix(' ')?.split(' ').collect::<Vec<_>>().try_into().ok()
        })
    }

    fn tcp(&self, kind: &'static str) -> impl Iterator<Item = Socket<'_>> {
        self.sockets(kind).map(|[local, peer, unit, program]| Socket {
            local: end(local),
            peer: end(peer),
            unit,
            program,
        })
    }

    /// The TCP ports that are open.
    pub(super) fn listeners(&self) -> impl Iterator<Item = Socket<'_>> {
        self.tcp("listen")
    }

    /// The TCP connections that its processes have made.
    pub(super) fn connections(&self) -> impl Iterator<Item = Socket<'_>> {
        self.tcp("connect")
    }

    /// The path of each Unix socket that is open, with its service.
    pub(super) fn unix_listeners(&self) -> impl Iterator<Item = (&str, &str)> {
        self.sockets("unix").map(|[path, _, unit, _]| (path, unit))
    }
}
