//! The encrypted connection below the client library. Until TDS 8.0 client and server greet each other by a packet called
//! PRELOGIN, and their TLS handshake travels inside such packets; afterwards TLS is the outermost layer.
//!
//! The library is built without TLS, since it would bring a second provider (docs/internals/decisions/0020-sqlserver.md). It greets once
//! more, and is answered here that the server has no encryption: what it sends from then on is encrypted by this.

use crate::{
    Answer, DatabaseCode,
    shared::{
        authority::{roots, unusable},
        instance::Instance,
    },
};
use futures::io::{AsyncRead as ClientRead, AsyncWrite as ClientWrite};
use rustls::ClientConfig;
use rustls_pki_types::ServerName;
use std::{
    io, mem,
    path::Path,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, ReadBuf},
    net::TcpStream,
};
use tokio_rustls::{TlsConnector, client::TlsStream};

/// Bytes of a packet's header: kind, whether it is the last of a message, length (2), and four that do not matter here.
const HEADER: usize = 8;
/// Kind of a greeting, and of what carries a handshake.
const PRELOGIN: u8 = 0x12;
/// Kind of everything that a server answers.
const RESPONSE: u8 = 0x04;

/// The option of a greeting that says how its sender encrypts.
const ENCRYPTION: u8 = 1;
/// Everything is encrypted.
const ON: u8 = 1;
/// Nothing can be.
const NOT_SUPPORTED: u8 = 2;
/// As [`ON`], and the other one has no choice.
const REQUIRED: u8 = 3;

/// A greeting: a table of its options (number, offset, length), then their values: version, encryption, instance, thread,
/// and several statements at once.
const fn greeting(encryption: u8) -> [u8; 39] {
    [
        0, 0, 26, 0, 6, ENCRYPTION, 0, 32, 0, 1, 2, 0, 33, 0, 1, 3, 0, 34, 0, 4, 4, 0, 38, 0, 1,
        0xff, // the table
        11, 0, 0, 0, 0, 0, encryption, 0, 0, 0, 0, 0, 0,
    ]
}

/// One packet that is a whole message.
fn packet(kind: u8, payload: &[u8]) -> Vec<u8> {
    // A flight of a handshake has a few thousand bytes.
    let [high, low] = u16::try_from(payload.len() + HEADER).unwrap_or(u16::MAX).to_be_bytes();
    [[kind, 1, high, low, 0, 0, 1, 0].as_slice(), payload].concat()
}

/// The length that a packet's header tells, without the header; none while it is not whole.
fn payload_length(header: &[u8]) -> Option<usize> {
    match header {
        [_, _, high, low, _, _, _, _, ..] => {
            Some(usize::from(u16::from_be_bytes([*high, *low])).saturating_sub(HEADER))
        }
        _ => None,
    }
}

/// How the sender of a greeting encrypts.
fn encryption(greeting: &[u8]) -> Option<u8> {
    let mut options = greeting.chunks(5).take_while(|option| option.first() != Some(&0xff));
    options.find_map(|option| match option {
        [ENCRYPTION, high, low, _, _] => {
            greeting.get(usize::from(u16::from_be_bytes([*high, *low]))).copied()
        }
        _ => None,
    })
}

/// Connects to a server certified by the authority in `authority` (PEM) for the name that it is reached by.
pub async fn open(instance: &Instance, authority: &Path) -> Answer<Wire> {
    let config = config(authority)?;
    let gone = |why: String| DatabaseCode::Unreachable.refuse(format!("{instance} cannot be reached: {why}"));
    let name = ServerName::try_from(instance.host.clone()).map_err(|error| gone(error.to_string()))?;
    let (tcp, answer) = greet(instance).await.map_err(|error| gone(error.to_string()))?;
    if !matches!(encryption(&answer), Some(ON | REQUIRED)) {
        return Err(gone("it does not offer TLS".to_owned()));
    }
    let connector = TlsConnector::from(Arc::new(config));
    let refused = |error: io::Error| {
        gone(format!(
            "TLS: {error}. It needs TLS 1.2: SQL Server up to 2014 has it by an update, and on Windows before 2016 the \
             server's certificate must have an ECDSA key"
        ))
    };
    let mut tls = connector.connect(name, Handshake::new(tcp)).await.map_err(refused)?;
    tls.get_mut().0.wraps = false;
    Ok(Wire { tls, greeting: Vec::new(), answer: packet(RESPONSE, &greeting(NOT_SUPPORTED)) })
}

async fn greet(instance: &Instance) -> io::Result<(TcpStream, Vec<u8>)> {
    let mut tcp = TcpStream::connect((instance.host.as_str(), instance.port)).await?;
    tcp.set_nodelay(true)?;
    tcp.write_all(&packet(PRELOGIN, &greeting(ON))).await?;
    let mut header = [0_u8; HEADER];
    tcp.read_exact(&mut header).await?;
    let mut answer = vec![0_u8; payload_length(&header).unwrap_or_default()];
    tcp.read_exact(&mut answer).await?;
    Ok((tcp, answer))
}

/// TLS 1.2 alone: what 1.3 sends after its handshake would come when the packets are no longer wrapped.
fn config(authority: &Path) -> Answer<ClientConfig> {
    let provider = Arc::new(lockkeeper_agent::crypto_provider());
    let builder = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS12])
        .map_err(|error| unusable(authority, &error.to_string()))?;
    Ok(builder.with_root_certificates(roots(authority)?).with_no_client_auth())
}

/// The connection below TLS. While both sides shake hands, each flight is one packet.
struct Handshake {
    tcp: TcpStream,
    wraps: bool,
    /// What is read of a packet's header.
    header: Vec<u8>,
    /// What is still to come of a packet.
    left: usize,
    /// What was written and is in no packet yet.
    flight: Vec<u8>,
    /// What is left of the packet that is being sent.
    sending: Vec<u8>,
}

impl Handshake {
    const fn new(tcp: TcpStream) -> Self {
        Self { tcp, wraps: true, header: Vec::new(), left: 0, flight: Vec::new(), sending: Vec::new() }
    }

    /// Reads at most `most` bytes that go no further than this.
    fn read(&mut self, context: &mut Context<'_>, most: usize) -> Poll<io::Result<Vec<u8>>> {
        let mut bytes = vec![0_u8; most];
        let mut buffer = ReadBuf::new(&mut bytes);
        ready!(Pin::new(&mut self.tcp).poll_read(context, &mut buffer))?;
        let read = buffer.filled().len();
        bytes.truncate(read);
        Poll::Ready(Ok(bytes))
    }

    fn send(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        loop {
            if self.sending.is_empty() {
                if self.flight.is_empty() {
                    return Poll::Ready(Ok(()));
                }
                self.sending = packet(PRELOGIN, &mem::take(&mut self.flight));
            }
            let sent = ready!(Pin::new(&mut self.tcp).poll_write(context, &self.sending))?;
            if sent == 0 {
                return Poll::Ready(Err(io::ErrorKind::WriteZero.into()));
            }
            self.sending.drain(..sent);
        }
    }
}

impl AsyncRead for Handshake {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        if !this.wraps {
            return Pin::new(&mut this.tcp).poll_read(context, buffer);
        }
        while this.left == 0 {
            let read = ready!(this.read(context, HEADER - this.header.len()))?;
            if read.is_empty() {
                return Poll::Ready(Ok(()));
            }
            this.header.extend(read);
            if let Some(length) = payload_length(&this.header) {
                this.left = length;
                this.header.clear();
            }
        }
        let read = ready!(this.read(context, this.left.min(buffer.remaining())))?;
        this.left -= read.len();
        buffer.put_slice(&read);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Handshake {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if !this.wraps {
            return Pin::new(&mut this.tcp).poll_write(context, bytes);
        }
        this.flight.extend_from_slice(bytes);
        Poll::Ready(Ok(bytes.len()))
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        let this = self.get_mut();
        ready!(this.send(context))?;
        Pin::new(&mut this.tcp).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tcp).poll_shutdown(context)
    }
}

/// What the client library speaks through.
pub struct Wire {
    tls: TlsStream<Handshake>,
    /// What the library said of its greeting, which the server has heard already.
    greeting: Vec<u8>,
    /// What is left of the answer to it.
    answer: Vec<u8>,
}

impl Wire {
    fn greeted(&self) -> bool {
        payload_length(&self.greeting).is_some_and(|length| self.greeting.len() >= length + HEADER)
    }
}

impl ClientRead for Wire {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &mut [u8],
    ) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if !this.answer.is_empty() {
            let length = this.answer.len().min(bytes.len());
            for (to, from) in bytes.iter_mut().zip(this.answer.drain(..length)) {
                *to = from;
            }
            return Poll::Ready(Ok(length));
        }
        let mut buffer = ReadBuf::new(bytes);
        ready!(Pin::new(&mut this.tls).poll_read(context, &mut buffer))?;
        Poll::Ready(Ok(buffer.filled().len()))
    }
}

impl ClientWrite for Wire {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        let this = self.get_mut();
        if !this.greeted() {
            this.greeting.extend_from_slice(bytes);
            return Poll::Ready(Ok(bytes.len()));
        }
        Pin::new(&mut this.tls).poll_write(context, bytes)
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tls).poll_flush(context)
    }

    fn poll_close(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.get_mut().tls).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_greeting_says_how_it_encrypts() {
        for how in [0, ON, NOT_SUPPORTED, REQUIRED] {
            assert_eq!(encryption(&greeting(how)), Some(how));
        }
        assert_eq!(encryption(&[]), None);
        // Of an offset that leads nowhere nothing is believed.
        assert_eq!(encryption(&[ENCRYPTION, 9, 9, 0, 1, 0xff]), None);
    }

    #[test]
    fn a_packet_tells_its_length() {
        let packet = packet(PRELOGIN, b"hello");
        assert_eq!(packet, [0x12, 1, 0, 13, 0, 0, 1, 0, b'h', b'e', b'l', b'l', b'o']);
        assert_eq!(payload_length(&packet), Some(5));
        assert_eq!(payload_length(&packet[..7]), None);
    }
}
