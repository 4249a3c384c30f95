//! Gets a client of the relay a session in the copy.

use super::{Login, MESSAGE_MAX, Relay, Startup, Stream, connect, framed, traffic::field, unbound};
use bytes::BytesMut;
use postgres_protocol::{
    authentication::{
        md5_hash,
        sasl::{ChannelBinding, SCRAM_SHA_256, ScramSha256},
    },
    message::frontend,
};
use secrecy::ExposeSecret as _;
use std::io;
use tokio::{
    io::{AsyncRead, AsyncReadExt as _, AsyncWriteExt as _},
    net::UnixStream,
};

/// Numbers of the server's requests during a login.
const OK: u32 = 0;
const CLEAR: u32 = 3;
const MD5: u32 = 5;
const SASL: u32 = 10;
const SASL_CONTINUE: u32 = 11;
const SASL_FINAL: u32 = 12;

/// The error for a login that no line of `pg_hba.conf` admits.
const NO_RULE: &str = "28000";

/// A setting that no server knows. It ends a session right after its password was checked, before any login trigger.
const ONLY_CHECK: [&str; 2] = ["lockkeeper_trial_only_checks_this_login", "on"];

/// A session in the copy.
pub(super) struct Entered {
    pub server: Box<dyn Stream>,
    /// It is the administrator's, acting as the copy's owner.
    pub borrowed: bool,
}

enum Answer {
    Accepted,
    NoRule,
    /// The client was told, or has left to ask for a password.
    Refused,
}

/// None if the server has refused the client's own login.
pub(super) async fn enter(
    client: &mut UnixStream,
    startup: &Startup<'_>,
    relay: &Relay,
) -> io::Result<Option<Entered>> {
    let route = &relay.route;
    let is_tool = startup.user == route.login.as_bytes();
    let (instance, request) = if is_tool {
        (&route.instance, startup.request(startup.user, &route.copy, &[], &[]))
    } else {
        (&relay.primary, startup.request(startup.user, &route.live, &[], &ONLY_CHECK))
    };
    let mut server = connect(instance).await?;
    server.write_all(&request).await?;
    let entered = match pass_login(client, &mut server).await? {
        Answer::Refused => return Ok(None),
        Answer::Accepted if is_tool => Entered { server, borrowed: false },
        // The application may be admitted from its pooler's host only.
        Answer::Accepted | Answer::NoRule => match log_in(relay, startup, &relay.login).await? {
            Some(server) => Entered { server, borrowed: false },
            None if !relay.may_borrow => return Err(io::Error::other(super::traffic::OWN_RULE)),
            None => {
                let server = log_in(relay, startup, &relay.admin).await?;
                Entered {
                    server: server
                        .ok_or_else(|| io::Error::other("pg_hba.conf allows no connection to it"))?,
                    borrowed: true,
                }
            }
        },
    };
    client.write_all(&framed(b'R', &OK.to_be_bytes())).await?;
    Ok(Some(entered))
}

async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
    let (kind, length) = (from.read_u8().await?, from.read_u32().await?);
    if !(4..=MESSAGE_MAX).contains(&length) {
        return Err(io::Error::other(format!("a message of {length} bytes")));
    }
    let mut body = vec![0; length as usize - 4];
    from.read_exact(&mut body).await?;
    Ok((kind, body))
}

fn request(kind: u8, body: &[u8]) -> Option<(u32, &[u8])> {
    body.split_first_chunk()
        .filter(|_| kind == b'R')
        .map(|(number, rest)| (u32::from_be_bytes(*number), rest))
}

/// Lets both talk up to the server's decision. Only a refusal of the password is passed on.
async fn pass_login(client: &mut UnixStream, server: &mut Box<dyn Stream>) -> io::Result<Answer> {
    loop {
        server.flush().await?;
        let (kind, body) = read(server).await?;
        let asked = request(kind, &body).map(|(number, _)| number);
        if asked == Some(OK) {
            return Ok(Answer::Accepted);
        }
        if kind == b'E' && field(&body, b'C') == NO_RULE {
            return Ok(Answer::NoRule);
        }
        client.write_all(&framed(kind, &unbound(kind, &body))).await?;
        if kind == b'E' {
            return Ok(Answer::Refused);
        }
        if asked.is_some_and(|number| number != SASL_FINAL) {
            let Ok((kind, body)) = read(client).await else { return Ok(Answer::Refused) };
            server.write_all(&framed(kind, &body)).await?;
        }
    }
}

/// With a login of ours, as the copy's owner; none if no rule admits it.
async fn log_in(relay: &Relay, startup: &Startup<'_>, login: &Login) -> io::Result<Option<Box<dyn Stream>>> {
    let (user, password) = (login.user.as_bytes(), login.password.expose_secret().as_bytes());
    let mut server = connect(&relay.route.instance).await?;
    let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
    let defaults = if login.user == relay.route.login { &[][..] } else { &relay.settings };
    let mut next: BytesMut =
        startup.request(user, &relay.route.copy, defaults, &["role", &relay.names.stand_in]);
    loop {
        server.write_all_buf(&mut next).await?;
        server.flush().await?;
        let (kind, body) = read(&mut server).await?;
        match request(kind, &body) {
            Some((OK, _)) => return Ok(Some(server)),
            Some((CLEAR, _)) => frontend::password_message(password, &mut next)?,
            Some((MD5, &[a, b, c, d])) => {
                frontend::password_message(md5_hash(user, password, [a, b, c, d]).as_bytes(), &mut next)?
            }
            Some((SASL, _)) => frontend::sasl_initial_response(SCRAM_SHA_256, scram.message(), &mut next)?,
            Some((SASL_CONTINUE, challenge)) => {
                scram.update(challenge)?;
                frontend::sasl_response(scram.message(), &mut next)?;
            }
            Some((SASL_FINAL, proof)) => scram.finish(proof)?,
            Some((other, _)) => {
                return Err(io::Error::other(format!("the server wants authentication method {other}")));
            }
            None if kind != b'E' => {}
            None if field(&body, b'C') == NO_RULE => return Ok(None),
            None => return Err(io::Error::other(field(&body, b'M'))),
        }
    }
}
