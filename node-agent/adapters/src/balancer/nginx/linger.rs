//! Keeps nginx's old workers running until their responses are complete.
//!
//! After a reload a worker exits once it has no timer left. nginx 1.22 and its neighbours set none for a response whose first part
//! exactly fills the buffer, as those of Go's server do, and so cut it off. A connection that has sent nothing yet has a timer.

use super::instance::Worker;
use crate::balancer::sockets::{self, Socket};
use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, Ipv4Addr, SocketAddr},
    time::Duration,
};
use tokio::{
    net::{TcpSocket, TcpStream},
    time::{Instant, sleep, timeout},
};

/// These connections come from an address of their own, so that no agent takes them for users.
const SOURCE: IpAddr = IpAddr::V4(Ipv4Addr::new(127, 76, 75, 1));

/// An idle worker accepts so many connections before another gets its turn.
const TURN: usize = 16;

const OPEN_MAX: usize = 256;

/// For reaching all workers. The reload does not wait for one that accepts nothing.
const OPEN_LIMIT: Duration = Duration::from_millis(500);

/// By default nginx closes a silent connection after this time.
const LINGER_MAX: Duration = Duration::from_secs(60);

/// The first version that needs no such help.
pub(super) const FIXED_IN: [u32; 3] = [1, 24, 0];

/// Whether this is nginx's end of such a connection.
pub(super) fn is_ours(socket: &Socket) -> bool {
    socket.remote.ip() == SOURCE
}

/// At most one silent connection to each worker.
#[derive(Default)]
pub(super) struct Connections(Vec<(Worker, TcpStream)>);

impl Connections {
    /// Connects to one of `ports` on which the workers listen. Whatever fails leaves the reload as nginx makes it.
    pub async fn open(mut workers: Vec<Worker>, ports: &BTreeSet<u16>) -> Self {
        let mut kept = Self::default();
        if let Some(address) = workers.first().and_then(|worker| listener(worker, ports)) {
            let _partly = timeout(OPEN_LIMIT, kept.reach(&mut workers, address)).await;
        }
        kept
    }

    async fn reach(&mut self, workers: &mut Vec<Worker>, address: SocketAddr) -> io::Result<()> {
        let batch = (TURN * workers.len()).min(OPEN_MAX);
        while !workers.is_empty() {
            let mut streams = Vec::new();
            for _ in 0..batch {
                let socket = TcpSocket::new_v4()?;
                socket.bind(SocketAddr::new(SOURCE, 0))?;
                streams.push(socket.connect(address).await?);
            }
            sleep(Duration::from_millis(20)).await;
            let table = sockets::all()?;
            for worker in std::mem::take(workers) {
                let own = worker.sockets().unwrap_or_default();
                let accepted = |stream: &TcpStream| {
                    let from = stream.local_addr().ok();
                    table.iter().any(|socket| Some(socket.remote) == from && own.contains(&socket.inode))
                };
                match streams.iter().position(accepted) {
                    Some(nth) => self.0.push((worker, streams.swap_remove(nth))),
                    None => workers.push(worker),
                }
            }
        }
        Ok(())
    }

    /// Closes each connection once its worker has no other.
    pub async fn close_when_idle(mut self) {
        let begin = Instant::now();
        while !self.0.is_empty() && begin.elapsed() < LINGER_MAX {
            sleep((begin.elapsed() / 4).max(Duration::from_millis(100))).await;
            let Ok(table) = sockets::all() else { return };
            self.0.retain(|(worker, _)| {
                let own = worker.sockets().unwrap_or_default();
                table.iter().any(|socket| socket.open && own.contains(&socket.inode) && !is_ours(socket))
            });
        }
    }
}

fn listener(worker: &Worker, ports: &BTreeSet<u16>) -> Option<SocketAddr> {
    let own = worker.sockets().ok()?;
    let mut address = sockets::all()
        .ok()?
        .into_iter()
        .filter(|socket| socket.listens && own.contains(&socket.inode))
        .map(|socket| socket.local)
        .find(|address| address.is_ipv4() && ports.contains(&address.port()))?;
    if address.ip().is_unspecified() {
        address.set_ip(Ipv4Addr::LOCALHOST.into());
    }
    Some(address)
}
