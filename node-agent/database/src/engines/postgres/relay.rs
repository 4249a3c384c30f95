//! Takes the sessions of a tool that knows the live database alone to a copy of it.
//! Whoever asks for another database, or comes with another login, is refused.
//!
//! The tool's TLS, if it asks for it, ends here; the connection to the server has its own.

mod login;
mod server;
mod traffic;

pub use server::ssl_mode;
pub(super) use traffic::RelayNames;

use super::session::{Instance, Login};
use crate::trial::relay::{BEGIN_WITHIN, DISTRUSTED, Route, Stream, UNENCRYPTED};
use bytes::{Buf, BufMut, BytesMut};
use std::{io, sync::Arc};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::UnixStream,
};

/// Requests that come before a session, by the number in the place of the protocol's version.
const CANCEL: u32 = 80_877_102;
const ENCRYPT: [u32; 2] = [80_877_103, 80_877_104];

/// The longest beginning of a session that the server itself reads, in bytes.
const BEGIN_MAX: u32 = 10_000;

/// The longest message before a log-in that is looked at, in bytes.
const MESSAGE_MAX: u32 = 64 * 1024;

/// An SQLSTATE.
const INSUFFICIENT_PRIVILEGE: &str = "42501";

/// How sessions get to one copy.
#[derive(Clone)]
pub(super) struct Relay {
    pub route: Route,
    /// The live server.
    pub primary: Instance,
    /// Its socket, if it is on this host.
    pub socket: Option<Instance>,
    /// The trial's login.
    pub login: Login,
    /// Stands in for it where `pg_hba.conf` lets new logins into the live database only.
    pub admin: Login,
    /// No stored function could turn such a session back into the administrator.
    pub may_borrow: bool,
    /// What the trial's login has in the copy, but for its role.
    pub settings: Vec<[String; 2]>,
    pub names: RelayNames,
    /// Whether the application may find TLS at the live server or its pooler.
    pub encrypts: bool,
}

impl Relay {
    /// The same for the sessions that come to `first`: with its password, and reporting to it.
    pub fn beside(&self, first: &Self) -> Self {
        let Route { refused, admits_application, .. } = first.route.clone();
        Self {
            route: Route { refused, admits_application, ..self.route.clone() },
            login: Login::new(self.login.user.clone(), first.login.password.clone()),
            ..self.clone()
        }
    }
}

/// One session, to its end. `others` lead to the further databases of the migration.
pub(super) async fn pass(tool: UnixStream, first: Arc<Relay>, others: Vec<Arc<Relay>>) -> io::Result<()> {
    let way = &first.route;
    // The sandbox gives its end a name if the client came by a Unix socket. Other rules apply there, such as peer authentication.
    let is_local = tool.peer_addr().is_ok_and(|peer| !peer.is_unnamed());
    let (mut tool, begun) = tokio::time::timeout(BEGIN_WITHIN, begin(Box::new(tool), way)).await??;
    let wanted = match begun {
        Begin::Cancel(request) => {
            let (mut server, _) = server::connect(&way.instance, true).await?;
            return send(&mut server, &request).await;
        }
        Begin::Session(wanted) => wanted,
    };
    let mut startup = match Startup::read(&wanted, way) {
        Ok(startup) => startup,
        Err(why) => {
            way.refused.note(&why);
            return send(&mut tool.stream, &refusal(&why)).await;
        }
    };
    let relay = others.iter().find(|other| other.route.live.as_bytes() == startup.database).unwrap_or(&first);
    let is_tool = startup.user == way.login.as_bytes();
    if let Err(why) = relay.route.is_live(startup.database) {
        if is_tool && startup.database != super::admit::MAINTENANCE.as_bytes() {
            // The real migration would be refused too.
            way.refused.note_error(INSUFFICIENT_PRIVILEGE, &why);
        } else {
            way.refused.note(&why);
        }
        return send(&mut tool.stream, &refusal(&why)).await;
    }
    if is_tool {
        startup.user = relay.route.login.as_bytes();
    }
    let live = relay.socket.as_ref().filter(|_| is_local).unwrap_or(&relay.primary);
    let entered = tokio::time::timeout(BEGIN_WITHIN, login::enter(&mut tool, &startup, relay, live)).await?;
    match entered
        .inspect_err(|error| way.refused.note(&format!("a session could not connect to the copy: {error}")))?
    {
        Some(session) => traffic::pass(tool.stream, session, relay).await,
        None => Ok(()),
    }
}

async fn send(to: &mut Box<dyn Stream>, bytes: &[u8]) -> io::Result<()> {
    to.write_all(bytes).await?;
    to.flush().await
}

/// The relay's end of a client's connection.
struct Client {
    stream: Box<dyn Stream>,
    is_encrypted: bool,
}

/// What a client begins with.
enum Begin {
    /// A whole request to cancel a statement of another session.
    Cancel(BytesMut),
    /// What stands behind the length of a session's begin.
    Session(BytesMut),
}

async fn begin(mut tool: Box<dyn Stream>, way: &Route) -> io::Result<(Client, Begin)> {
    let (mut asked, mut is_encrypted) = (false, false);
    loop {
        let length = match tool.read_u32().await {
            Err(error) if asked => {
                way.refused.note(if is_encrypted { DISTRUSTED } else { UNENCRYPTED });
                return Err(error);
            }
            length => length?,
        };
        if !(8..=BEGIN_MAX).contains(&length) {
            return Err(io::Error::other(format!("a startup message of {length} bytes")));
        }
        let mut rest = BytesMut::zeroed(length as usize - 4);
        tool.read_exact(&mut rest).await?;
        match rest.clone().get_u32() {
            code if code == ENCRYPT[0] && way.tls.is_offered() && !is_encrypted => {
                send(&mut tool, b"S").await?;
                tool = way.tls.accept(tool, &way.refused).await?;
                (asked, is_encrypted) = (true, true);
            }
            code if ENCRYPT.contains(&code) => {
                send(&mut tool, b"N").await?;
                asked = true;
            }
            CANCEL => {
                let mut whole = BytesMut::new();
                whole.put_u32(length);
                whole.extend_from_slice(&rest);
                return Ok((Client { stream: tool, is_encrypted }, Begin::Cancel(whole)));
            }
            _version => return Ok((Client { stream: tool, is_encrypted }, Begin::Session(rest))),
        }
    }
}

/// What a client asks for.
#[derive(Debug)]
struct Startup<'a> {
    version: &'a [u8],
    user: &'a [u8],
    database: &'a [u8],
    /// Names and values in turn.
    settings: Vec<&'a [u8]>,
}

impl<'a> Startup<'a> {
    /// Or why it is refused.
    fn read(begin: &'a [u8], way: &Route) -> Result<Self, String> {
        let (version, rest) = begin.split_at_checked(4).ok_or("it sent no startup message")?;
        let mut words = rest.split(|byte| *byte == 0);
        let (mut startup, mut database) =
            (Self { version, user: &[], database: &[], settings: Vec::new() }, None);
        while let Some(name) = words.next().filter(|name| !name.is_empty()) {
            let value = words.next().ok_or("a setting has no value")?;
            match name {
                b"database" => database = Some(value),
                b"user" => startup.user = value,
                b"replication" => return Err("it asks for a replication connection".to_owned()),
                _ => startup.settings.extend([name, value]),
            }
        }
        way.is_login(startup.user)?;
        // Without a name the server takes the login's.
        startup.database = database.unwrap_or(startup.user);
        Ok(startup)
    }

    /// The same for this login and database. The client's settings outweigh `defaults`, and `forced` ones outweigh those.
    fn request(&self, user: &[u8], database: &str, defaults: &[[String; 2]], forced: &[&str]) -> BytesMut {
        let words = [b"user", user]
            .into_iter()
            .chain(defaults.iter().flatten().map(String::as_bytes))
            .chain(self.settings.iter().copied());
        let mut body = self.version.to_vec();
        for word in words.chain(forced.iter().copied().chain(["database", database, ""]).map(str::as_bytes)) {
            body.extend(word.iter().chain(&[0]));
        }
        framed(0, &body).split_off(1)
    }
}

/// An error as the server would send it.
fn refusal(why: &str) -> BytesMut {
    let text = format!("a trial of Lockkeeper refuses this session: {why}");
    let fields = [("S", "FATAL"), ("V", "FATAL"), ("C", "28000"), ("M", text.as_str())];
    let mut body = BytesMut::new();
    for (kind, value) in fields {
        body.extend_from_slice(kind.as_bytes());
        body.extend_from_slice(value.as_bytes());
        body.put_u8(0);
    }
    body.put_u8(0);
    framed(b'E', &body)
}

fn framed(kind: u8, body: &[u8]) -> BytesMut {
    let mut message = BytesMut::new();
    message.put_u8(kind);
    // Never longer than what was read or written here.
    message.put_u32(u32::try_from(body.len() + 4).unwrap_or(u32::MAX));
    message.extend_from_slice(body);
    message
}

/// Ways to log in, without those that are bound to an encryption which the tool does not see: it would take them for an attack.
fn unbound(kind: u8, body: &[u8]) -> Vec<u8> {
    /// The number of the message that lists them.
    const WAYS: [u8; 4] = [0, 0, 0, 10];
    let Some(ways) = body.strip_prefix(&WAYS).filter(|_| kind == b'R') else { return body.to_vec() };
    let kept = ways.split(|byte| *byte == 0).filter(|way| !way.is_empty() && !way.ends_with(b"-PLUS"));
    let mut left = WAYS.to_vec();
    for way in kept {
        left.extend_from_slice(way);
        left.push(0);
    }
    left.push(0);
    left
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn way() -> Route {
        let instance = Instance::parse("127.0.0.1:5432").unwrap();
        Route {
            instance,
            live: "shop".into(),
            copy: "lk_trial_1".into(),
            login: "lk_1".into(),
            refused: Default::default(),
            tls: Default::default(),
            admits_application: Arc::default(),
        }
    }

    fn redirected(begin: &[u8], way: &Route) -> Result<BytesMut, String> {
        let startup = Startup::read(begin, way)?;
        way.is_live(startup.database)?;
        Ok(startup.request(startup.user, &way.copy, &[], &[]))
    }

    fn begin_of(words: &[&str]) -> Vec<u8> {
        let mut begin = vec![0, 3, 0, 0];
        for word in words {
            begin.extend_from_slice(word.as_bytes());
            begin.push(0);
        }
        begin.push(0);
        begin
    }

    #[test]
    fn only_the_name_of_the_database_is_another() {
        let begin = begin_of(&["user", "lk_1", "database", "shop", "options", "-c x=y"]);
        let request = redirected(&begin, &way()).unwrap();
        let wanted = begin_of(&["user", "lk_1", "options", "-c x=y", "database", "lk_trial_1"]);
        assert_eq!(request[..4], u32::try_from(wanted.len() + 4).unwrap().to_be_bytes());
        assert_eq!(request[4..], wanted);
        for (words, named) in [
            (["user", "lk_1", "database", "postgres"].as_slice(), "postgres"),
            (&["user", "shop", "database", "shop"], "shop"),
            (&["user", "lk_1"], "lk_1"),
            (&["database", "shop"], "login"),
            (&[], "login"),
        ] {
            let why = redirected(&begin_of(words), &way()).unwrap_err();
            assert!(why.contains(named), "{why}");
        }
    }

    /// Most clients go on without encryption if none is offered; one that does not is no sign that the
    /// upgrade would fail.
    #[tokio::test]
    async fn a_tool_that_insists_on_encryption_is_noted() {
        for insists in [false, true] {
            let (mut tool, relay) = tokio::io::duplex(256);
            let way = way();
            let asks = async {
                tool.write_all(&[0, 0, 0, 8]).await.unwrap();
                tool.write_u32(ENCRYPT[0]).await.unwrap();
                assert_eq!(tool.read_u8().await.unwrap(), b'N');
                if !insists {
                    let begin = begin_of(&["user", "lk_1"]);
                    tool.write_u32(u32::try_from(begin.len() + 4).unwrap()).await.unwrap();
                    tool.write_all(&begin).await.unwrap();
                }
                drop(tool);
            };
            let (begun, ()) = tokio::join!(begin(Box::new(relay), &way), asks);
            assert_eq!((begun.is_err(), way.refused.why().is_some()), (insists, insists));
        }
    }

    #[test]
    fn an_offer_that_a_client_would_take_for_an_attack_is_left_out() {
        let offer = |ways: &[&str]| {
            let mut body = vec![0, 0, 0, 10];
            ways.iter().for_each(|way| body.extend_from_slice(format!("{way}\0").as_bytes()));
            body.push(0);
            body
        };
        let both = offer(&["SCRAM-SHA-256-PLUS", "SCRAM-SHA-256"]);
        assert_eq!(unbound(b'R', &both), offer(&["SCRAM-SHA-256"]));
        assert_eq!(unbound(b'E', &both), both);
        assert_eq!(unbound(b'R', &[0, 0, 0, 5, 1, 2, 3, 4]), [0, 0, 0, 5, 1, 2, 3, 4]);
    }

    proptest! {
        #[test]
        fn whatever_a_client_begins_with_is_read_or_refused(begin: Vec<u8>) {
            if let Ok(request) = redirected(&begin, &way()) {
                prop_assert!(request.windows(10).any(|part| part == b"lk_trial_1"));
            }
        }
    }
}
