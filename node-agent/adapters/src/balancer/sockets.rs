//! TCP sockets as the kernel lists them, for balancers that do not count their sessions.

use std::{io, net::SocketAddr, time::Duration};
use tokio::net::TcpStream;

/// One socket. IPv4 addresses are never in their IPv6 form.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Socket {
    pub local: SocketAddr,
    pub remote: SocketAddr,
    pub listens: bool,
    /// Whether a request or its response may still travel on it.
    pub open: bool,
    /// Whether it has data that its peer has not taken yet.
    pub is_sending: bool,
    pub inode: u64,
}

/// All sockets in this process's network namespace.
pub(crate) fn all() -> io::Result<Vec<Socket>> {
    of_process("self")
}

/// The same for a process by its name in `/proc`.
#[cfg(unix)]
pub(crate) fn of_process(process: &str) -> io::Result<Vec<Socket>> {
    use procfs_core::{
        ExplicitSystemInfo, FromReadSI as _,
        net::{TcpNetEntries, TcpState},
    };
    let is_little_endian = cfg!(target_endian = "little");
    let system =
        ExplicitSystemInfo { boot_time_secs: 0, ticks_per_second: 0, page_size: 0, is_little_endian };
    let plain = |address: SocketAddr| SocketAddr::new(address.ip().to_canonical(), address.port());
    let mut all = Vec::new();
    for table in ["tcp", "tcp6"] {
        let file = match std::fs::File::open(format!("/proc/{process}/net/{table}")) {
            Err(error) if table == "tcp6" && error.kind() == io::ErrorKind::NotFound => continue,
            file => file?,
        };
        let entries = TcpNetEntries::from_read(file, &system).map_err(io::Error::other)?;
        all.extend(entries.0.into_iter().map(|entry| Socket {
            local: plain(entry.local_address),
            remote: plain(entry.remote_address),
            listens: entry.state == TcpState::Listen,
            open: matches!(
                entry.state,
                TcpState::Established | TcpState::SynSent | TcpState::SynRecv | TcpState::CloseWait
            ),
            is_sending: entry.tx_queue > 0,
            inode: entry.inode,
        }));
    }
    Ok(all)
}

#[cfg(windows)]
pub(crate) fn of_process(_: &str) -> io::Result<Vec<Socket>> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "counting connections needs Linux"))
}

/// A connection to `HOST:PORT`, if something accepts one soon.
pub(super) async fn connect(address: &str) -> Option<TcpStream> {
    tokio::time::timeout(Duration::from_millis(1500), TcpStream::connect(address)).await.ok()?.ok()
}
