//! The relay's connections to the server. They use TLS by the same rules as Lockkeeper's own sessions.

use super::{ENCRYPT, Startup, login::read, send, traffic::field};
use crate::{
    engines::postgres::errors::RULES_CHECK,
    shared::{authority::encrypt, instance::Instance, purpose::CONNECT_LIMIT},
    trial::relay::Stream,
};
use std::io;
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::{TcpStream, UnixStream},
};

/// A connection on which the server has answered a startup message.
pub(super) struct Started {
    pub stream: Box<dyn Stream>,
    pub is_encrypted: bool,
    /// Kind and body of that answer.
    pub answer: (u8, Vec<u8>),
}

impl Started {
    fn is_refused_by_rules(&self) -> bool {
        self.answer.0 == b'E' && field(&self.answer.1, b'R') == RULES_CHECK
    }
}

/// Returns the connection, and whether it is encrypted.
pub(super) async fn connect(instance: &Instance, ask_for_tls: bool) -> io::Result<(Box<dyn Stream>, bool)> {
    if instance.host.starts_with('/') {
        let socket = format!("{}/.s.PGSQL.{}", instance.host, instance.port);
        return Ok((Box::new(UnixStream::connect(socket).await?), false));
    }
    let mut server =
        TcpStream::connect((crate::shared::containers::resolve(&instance.host).await?, instance.port))
            .await?;
    server.set_nodelay(true)?;
    if ask_for_tls {
        server.write_all([8, ENCRYPT[0]].map(u32::to_be_bytes).as_flattened()).await?;
        if server.read_u8().await? == b'S' {
            return Ok((Box::new(encrypt(server, instance).await?), true));
        }
    }
    if instance.tls.is_some() {
        return Err(io::Error::other("the server does not offer TLS"));
    }
    Ok((Box::new(server), false))
}

/// Connects, and sends the startup message `request`.
pub(super) async fn start(instance: &Instance, request: &[u8]) -> io::Result<Started> {
    let attempt = async |ask_for_tls| {
        let (mut stream, is_encrypted) = connect(instance, ask_for_tls).await?;
        send(&mut stream, request).await?;
        io::Result::Ok(Started { answer: read(&mut stream).await?, stream, is_encrypted })
    };
    let first = attempt(true).await?;
    // A `hostnossl` line may be the only one for this login.
    if first.is_encrypted && instance.tls.is_none() && first.is_refused_by_rules() {
        let second = attempt(false).await?;
        if !second.is_refused_by_rules() {
            return Ok(second);
        }
    }
    Ok(first)
}

/// The `sslmode` for this login's libpq. Its default, `prefer`, would go on without TLS after a failed handshake.
pub async fn ssl_mode(host: &str, port: u16, user: &str, database: &str) -> &'static str {
    let instance = Instance { host: host.to_owned(), port, tls: None };
    let startup =
        Startup { version: &[0, 3, 0, 0], user: user.as_bytes(), database: &[], settings: Vec::new() };
    let request = startup.request(startup.user, database, &[], &[]);
    match tokio::time::timeout(CONNECT_LIMIT, start(&instance, &request)).await {
        Ok(Ok(Started { is_encrypted: false, .. })) => "prefer",
        _ => "require",
    }
}
