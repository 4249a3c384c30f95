//! A request that waits in the gate. All of it is read, because only its end shows that the client has left.

use std::{
    io::{self, Read as _, Seek as _, Write as _},
    path::Path,
    sync::atomic::{AtomicU64, Ordering},
};
use tempfile::SpooledTempFile;
use tokio::{
    io::{AsyncWrite, AsyncWriteExt as _},
    net::TcpStream,
};

/// A larger request waits on disk.
const IN_MEMORY_MAX: usize = 4096;

/// For all requests together, but never more than a quarter of what is free: the backup may need that disk.
const ON_DISK_MAX: u64 = 2 << 30;

const CHUNK: usize = 64 * 1024;

/// The disk space that waiting requests may still take.
pub(super) struct DiskBudget(AtomicU64);

impl DiskBudget {
    pub fn of(directory: &Path) -> Self {
        let free = lockkeeper_platform::fs::room(directory).map_or(0, |(free, _)| free);
        Self(ON_DISK_MAX.min(free / 4).into())
    }
}

/// Why a request cannot wait any longer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Stop {
    ClientLeft,
    NoSpace,
}

pub(super) struct Request<'b> {
    bytes: SpooledTempFile,
    length: usize,
    budget: &'b DiskBudget,
    taken: u64,
}

impl Drop for Request<'_> {
    fn drop(&mut self) {
        self.budget.0.fetch_add(self.taken, Ordering::Relaxed);
    }
}

impl<'b> Request<'b> {
    pub fn new(directory: &Path, budget: &'b DiskBudget) -> Self {
        Self { bytes: tempfile::spooled_tempfile_in(IN_MEMORY_MAX, directory), length: 0, budget, taken: 0 }
    }

    /// Keeps what the client sends. Nothing is lost if the future is dropped.
    pub async fn receive(&mut self, client: &TcpStream) -> Stop {
        loop {
            let read = client.readable().await.map_err(|_| Stop::ClientLeft);
            if let Err(stop) = read.and_then(|()| self.take_from(client)) {
                return stop;
            }
            tokio::task::coop::consume_budget().await;
        }
    }

    fn take_from(&mut self, client: &TcpStream) -> Result<(), Stop> {
        let mut chunk = Vec::with_capacity(CHUNK);
        match client.try_read_buf(&mut chunk) {
            Err(error) if error.kind() == io::ErrorKind::WouldBlock => return Ok(()),
            Ok(0) | Err(_) => return Err(Stop::ClientLeft),
            Ok(read) => self.length += read,
        }
        if self.length > IN_MEMORY_MAX {
            let more = self.length as u64 - self.taken;
            let taking =
                self.budget.0.try_update(Ordering::Relaxed, Ordering::Relaxed, |left| left.checked_sub(more));
            taking.map_err(|_| Stop::NoSpace)?;
            self.taken += more;
        }
        self.bytes.write_all(&chunk).map_err(|_| Stop::NoSpace)
    }

    /// Sends what has been received so far.
    pub async fn send(mut self, server: &mut (impl AsyncWrite + Unpin)) -> io::Result<()> {
        self.bytes.rewind()?;
        let mut chunk = vec![0; CHUNK.min(self.length)];
        loop {
            match self.bytes.read(&mut chunk)? {
                0 => return Ok(()),
                read => server.write_all(&chunk[..read]).await?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use tokio::net::TcpListener;

    #[tokio::test]
    async fn large_requests_share_the_disk_and_small_ones_need_none() {
        let (directory, budget) = (tempfile::tempdir().unwrap(), DiskBudget(50_000.into()));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let receive = async |size: usize| {
            let mut client = TcpStream::connect(listener.local_addr().unwrap()).await.unwrap();
            client.write_all(&vec![7; size]).await.unwrap();
            drop(client);
            let mut request = Request::new(directory.path(), &budget);
            (request.receive(&listener.accept().await.unwrap().0).await, request)
        };
        let (stop, first) = receive(50_000).await;
        let others = [receive(IN_MEMORY_MAX + 1).await.0, receive(IN_MEMORY_MAX).await.0];
        assert_eq!((stop, others), (Stop::ClientLeft, [Stop::NoSpace, Stop::ClientLeft]));
        let mut sent = Vec::new();
        first.send(&mut sent).await.unwrap();
        assert_eq!((sent, receive(50_000).await.0), (vec![7; 50_000], Stop::ClientLeft));
        assert_eq!(directory.path().read_dir().unwrap().count(), 0);
    }
}
