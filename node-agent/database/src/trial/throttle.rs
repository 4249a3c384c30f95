//! Holding a trial to a rate, so that users of the same server do not notice it. No server has such a setting: its programs get
//! their rows through a slow port of ours.

use crate::{Answer, DatabaseCode, shared::instance::Instance};
use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _},
    net::{TcpListener, TcpStream},
    task::{JoinHandle, JoinSet},
    time::Instant,
};

/// Bytes that pass at once.
const CHUNK: usize = 16 * 1024;

/// Time that a pause makes up for afterwards: timers are coarser than a chunk takes.
const BURST: Duration = Duration::from_millis(10);

/// Bytes a second.
#[derive(Debug, Clone, Copy)]
pub struct Rate(pub u64);

impl Rate {
    #[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
    pub fn megabytes(megabytes: u32) -> Self {
        Self(u64::from(megabytes.max(1)) * 1_000_000)
    }

    /// For each of two that read at the same time.
    pub const fn halved(self) -> Self {
        Self(self.0 / 2)
    }

    fn time_for(self, bytes: usize) -> Duration {
        Duration::from_nanos(u64::try_from(bytes).unwrap_or(u64::MAX).saturating_mul(1_000_000_000) / self.0)
    }
}

/// A port on this host that leads to a server, for as long as it is kept. What is encrypted passes as it is.
pub struct Throttle {
    pub address: SocketAddr,
    task: JoinHandle<()>,
}

impl Drop for Throttle {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Throttle {
    pub async fn before(instance: &Instance, rate: Rate) -> Answer<Self> {
        let refused =
            |error| DatabaseCode::Program.refuse(format!("cannot open a port for rate limiting: {error}"));
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(refused)?;
        let address = listener.local_addr().map_err(refused)?;
        let server = (instance.address().await?, instance.port);
        let task = tokio::spawn(async move {
            let mut sessions = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                // A session that breaks is told of by its program.
                sessions.spawn(session(client, server.clone(), rate));
            }
        });
        Ok(Self { address, task })
    }
}

async fn session(mut client: TcpStream, server: (String, u16), rate: Rate) -> io::Result<()> {
    let mut server = TcpStream::connect(server).await?;
    client.set_nodelay(true)?;
    server.set_nodelay(true)?;
    // An index may take hours without a word, and firewalls forget idle connections.
    #[cfg(unix)]
    {
        rustix::net::sockopt::set_socket_keepalive(&server, true)?;
        rustix::net::sockopt::set_tcp_keepidle(&server, crate::shared::purpose::KEEP_ALIVE)?;
    }
    let ((from_client, to_client), (from_server, to_server)) = (client.split(), server.split());
    tokio::try_join!(pass(from_client, to_server, rate), pass(from_server, to_client, rate)).map(drop)
}

async fn pass(
    mut from: impl AsyncRead + Unpin,
    mut to: impl AsyncWrite + Unpin,
    rate: Rate,
) -> io::Result<()> {
    let (mut chunk, mut paid_until) = (vec![0; CHUNK], Instant::now());
    loop {
        let length = from.read(&mut chunk).await?;
        let Some(bytes) = chunk.get(..length).filter(|bytes| !bytes.is_empty()) else {
            return to.shutdown().await;
        };
        to.write_all(bytes).await?;
        paid_until = paid_until.max(Instant::now()) + rate.time_for(length);
        if paid_until > Instant::now() + BURST {
            tokio::time::sleep_until(paid_until - BURST / 2).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn every_byte_passes_and_none_too_soon() {
        let sent: Vec<u8> = (0..3_000_000_u32).map(|n| n.to_le_bytes()[1]).collect();
        let (mut got, begun) = (Vec::new(), Instant::now());
        pass(sent.as_slice(), &mut got, Rate::megabytes(2)).await.unwrap();
        assert!(got == sent);
        // By the runtime's own clock, which moves only when all sleep.
        assert!((1_480..=1_510).contains(&begun.elapsed().as_millis()), "{:?}", begun.elapsed());
    }
}
