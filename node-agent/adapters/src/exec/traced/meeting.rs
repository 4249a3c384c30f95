//! How a command finds the process that is to trace it. systemd may have started it, so the two need not be related.
//!
//! They meet at an abstract socket. Its name is public, so it is the hash of a token that only the command is given.

use crate::spawn::{POLL, proc::ProcessIdentity};
use nix::unistd::Pid;
use std::{
    io::{self, Read as _, Write as _},
    os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixListener, UnixStream},
    },
    time::Duration,
};

const TOKEN_MAX: u64 = 64;
const TOKEN_WITHIN: Duration = Duration::from_secs(5);

pub(crate) fn socket_name(token: &[u8]) -> String {
    format!("lockkeeper-{}", blake3::hash(token).to_hex())
}

pub(crate) fn listen(name: &str) -> io::Result<UnixListener> {
    UnixListener::bind_addr(&SocketAddr::from_abstract_name(name)?)
}

/// Returns once this process is traced, or its tracer has ended.
pub(crate) fn await_tracer(token: &str) -> io::Result<()> {
    let mut tracer =
        UnixStream::connect_addr(&SocketAddr::from_abstract_name(socket_name(token.as_bytes()))?)?;
    tracer.write_all(token.as_bytes())?;
    tracer.shutdown(std::net::Shutdown::Write)?;
    tracer.read(&mut [0]).map(drop)
}

/// The command that has the token. It goes on when the stream is dropped. None if the process that was to start it has ended.
#[expect(clippy::disallowed_methods, reason = "the end of the starter wakes no listener")]
pub(crate) fn await_command(
    listener: &UnixListener,
    name: &str,
    starter: &ProcessIdentity,
) -> io::Result<Option<(Pid, UnixStream)>> {
    listener.set_nonblocking(true)?;
    while starter.lives() {
        let Ok((stream, _)) = listener.accept() else {
            std::thread::sleep(POLL);
            continue;
        };
        let mut token = Vec::new();
        stream.set_read_timeout(Some(TOKEN_WITHIN))?;
        if (&stream).take(TOKEN_MAX).read_to_end(&mut token).is_ok() && socket_name(&token) == name {
            let pid = rustix::net::sockopt::socket_peercred(&stream)?.pid;
            return Ok(Some((Pid::from_raw(pid.as_raw_nonzero().get()), stream)));
        }
    }
    Ok(None)
}
