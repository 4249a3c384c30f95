//! The agent's local endpoint on Windows: a named pipe. Windows lets only the system and administrators write to it, and nobody
//! from another machine, so whoever calls is one of them.

use super::{
    error::TransportError,
    io::{Incoming, PeerIo},
    limits,
    peer::{PeerIdentity, PeerInfo},
};
use std::{io, path::Path, sync::Arc, time::Duration};
use tokio::net::windows::named_pipe::{ClientOptions, NamedPipeClient, NamedPipeServer, ServerOptions};

/// Windows has no numbers of users; this one is Unix' for who may do everything.
const SYSTEM: PeerIdentity = PeerIdentity::Unix { uid: 0, gid: 0, pid: None };

/// All instances of a pipe are taken for a moment.
const BUSY: i32 = 231;
/// Until the next try.
const PAUSE: Duration = Duration::from_millis(20);

/// Makes the pipe and accepts on it. Must be called inside a tokio runtime. `LK4017` if another process has made one of this
/// name. Rights of a group are for Linux.
pub fn listen_local(path: &Path, _group: Option<u32>) -> Result<Incoming, TransportError> {
    let first = ServerOptions::new().first_pipe_instance(true).create(path).map_err(|source| match source
        .kind()
    {
        io::ErrorKind::PermissionDenied => TransportError::SocketInUse { path: path.to_owned() },
        _ => TransportError::Socket { action: "make", path: path.to_owned(), source: Arc::new(source) },
    })?;
    let path = path.to_owned();
    let accepted = futures::stream::unfold(first, move |mut waiting| {
        let path = path.clone();
        async move {
            loop {
                match accept(waiting, &path).await {
                    Ok((caller, next)) => return Some((Ok(caller), next)),
                    Err((error, back)) => {
                        tracing::warn!(%error, "cannot accept on the local pipe");
                        tokio::time::sleep(limits::ACCEPT_PAUSE).await;
                        waiting = back;
                    }
                }
            }
        }
    });
    Ok(Box::pin(accepted))
}

/// The next caller, and an instance for the one after it: there is always one, so that the name stays ours.
async fn accept(
    waiting: NamedPipeServer,
    path: &Path,
) -> Result<(PeerIo, NamedPipeServer), (io::Error, NamedPipeServer)> {
    if let Err(error) = waiting.connect().await {
        return Err((error, waiting));
    }
    match ServerOptions::new().create(path) {
        Ok(next) => {
            let info = PeerInfo { identity: SYSTEM, address: None, certificate: None };
            Ok((PeerIo::new(waiting, info), next))
        }
        Err(error) => {
            // Whoever called is sent away, or nobody could be let in any more.
            let _gone = waiting.disconnect();
            Err((error, waiting))
        }
    }
}

/// Reaches the agent that listens there.
pub(super) async fn dial_local(path: &Path) -> io::Result<NamedPipeClient> {
    loop {
        match ClientOptions::new().open(path) {
            Err(error) if error.raw_os_error() == Some(BUSY) => tokio::time::sleep(PAUSE).await,
            opened => return opened,
        }
    }
}
