//! Gets a client of the relay a session in the copy.

use super::{
    Client, Login, MESSAGE_MAX, Relay, Startup, Stream, framed, send,
    server::{Started, start},
    traffic::field,
    unbound,
};
use crate::shared::instance::Instance;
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
use tokio::io::{AsyncRead, AsyncReadExt as _};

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

/// Why a client left that was asked for its password.
const NO_PASSWORD: &str = "it has no password, or insists on SCRAM (channel_binding, require_auth), which cannot pass the trial's relay over TLS";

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

/// None if the server has refused the client's own login. That of the application is checked at `live`.
pub(super) async fn enter(
    client: &mut Client,
    startup: &Startup<'_>,
    relay: &Relay,
    live: &Instance,
) -> io::Result<Option<Entered>> {
    let route = &relay.route;
    let is_tool = startup.user == route.login.as_bytes();
    let (instance, request) = if is_tool {
        (&route.instance, startup.request(startup.user, &route.copy, &[], &[]))
    } else {
        (live, startup.request(startup.user, &route.live, &[], &ONLY_CHECK))
    };
    let Started { stream: mut server, is_encrypted, answer } = start(instance, &request).await?;
    let both_sides = client.is_encrypted && is_encrypted;
    let client = &mut client.stream;
    let entered = match pass_login(client, &mut server, answer, startup.user, both_sides, relay).await? {
        Answer::Refused => return Ok(None),
        Answer::Accepted if is_tool => Entered { server, borrowed: false },
        // The application may be admitted from its pooler's host only, or as its own account.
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
    send(client, &framed(b'R', &OK.to_be_bytes())).await?;
    Ok(Some(entered))
}

pub(super) async fn read(from: &mut (impl AsyncRead + Unpin)) -> io::Result<(u8, Vec<u8>)> {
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
///
/// With TLS on `both_sides`, SCRAM notices the relay between them. Then the client is asked for its password, and the relay answers.
async fn pass_login(
    client: &mut Box<dyn Stream>,
    server: &mut Box<dyn Stream>,
    (mut kind, mut body): (u8, Vec<u8>),
    user: &[u8],
    both_sides: bool,
    relay: &Relay,
) -> io::Result<Answer> {
    loop {
        if both_sides && matches!(request(kind, &body), Some((SASL, _))) {
            send(client, &framed(b'R', &CLEAR.to_be_bytes())).await?;
            let Ok((b'p', password)) = read(client).await else {
                relay.route.refused.note(NO_PASSWORD);
                return Ok(Answer::Refused);
            };
            let password = password.strip_suffix(&[0]).unwrap_or(&password);
            (kind, body) = authenticate(server, (kind, body), user, password).await?;
        }
        let asked = request(kind, &body).map(|(number, _)| number);
        if asked == Some(OK) {
            return Ok(Answer::Accepted);
        }
        if kind == b'E' && field(&body, b'C') == NO_RULE {
            return Ok(Answer::NoRule);
        }
        send(client, &framed(kind, &unbound(kind, &body))).await?;
        if kind == b'E' {
            return Ok(Answer::Refused);
        }
        if asked.is_some_and(|number| number != SASL_FINAL) {
            let Ok((kind, body)) = read(client).await else { return Ok(Answer::Refused) };
            send(server, &framed(kind, &body)).await?;
        }
        (kind, body) = read(server).await?;
    }
}

/// With a login of ours, as the copy's owner; none if no rule admits it.
async fn log_in(relay: &Relay, startup: &Startup<'_>, login: &Login) -> io::Result<Option<Box<dyn Stream>>> {
    let (user, password) = (login.user.as_bytes(), login.password.expose_secret().as_bytes());
    let defaults = if login.user == relay.route.login { &[][..] } else { &relay.settings };
    let request = startup.request(user, &relay.route.copy, defaults, &["role", &relay.names.stand_in]);
    let Started { stream: mut server, answer, .. } = start(&relay.route.instance, &request).await?;
    match authenticate(&mut server, answer, user, password).await? {
        (b'E', error) if field(&error, b'C') == NO_RULE => Ok(None),
        (b'E', error) => Err(io::Error::other(field(&error, b'M'))),
        _ => Ok(Some(server)),
    }
}

/// Answers the server's requests, from its `first` message on. Returns the last one: it accepts the login, or is an error.
async fn authenticate(
    server: &mut Box<dyn Stream>,
    first: (u8, Vec<u8>),
    user: &[u8],
    password: &[u8],
) -> io::Result<(u8, Vec<u8>)> {
    let mut scram = ScramSha256::new(password, ChannelBinding::unsupported());
    let (mut kind, mut body) = first;
    loop {
        let mut next = BytesMut::new();
        match request(kind, &body) {
            None if kind != b'E' => {}
            Some((OK, _)) | None => return Ok((kind, body)),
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
        }
        send(server, &next).await?;
        (kind, body) = read(server).await?;
    }
}
