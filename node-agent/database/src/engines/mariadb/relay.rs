//! Relays the sessions of a tool on trial to the copy: a request for the live database gets the copy, and any login but the
//! trial's is refused. What the server denies is noted, because the real migration's login may be allowed to do it.
//!
//! The tool talks without compression, and its TLS ends here; the connection to the server has its own.

mod rename;

use super::{
    Flavor, Maria,
    mysql::password,
    packet::{Hello, PASSWORD_CACHED, PASSWORD_WANTED, Packet},
    session::cache_password,
    sql,
    tunnel::greeted,
};
use crate::{
    advisory::session::Protocol as _,
    shared::{authority::encrypt, instance::Login, purpose::Purpose},
    trial::relay::{BEGIN_WITHIN, DISTRUSTED, Route, Stream, UNENCRYPTED},
};
use std::{
    io,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};
use tokio::{
    io::{AsyncRead, AsyncWrite, BufReader},
    net::{TcpStream, UnixStream},
    time::timeout,
};

/// Commands, by their first byte.
const QUIT: u8 = 0x01;
const USE: u8 = 0x02;
const QUERY: u8 = 0x03;
const CHANGE_USER: u8 = 0x11;
const PREPARE: u8 = 0x16;

/// Errors for a database, table, column, routine or global privilege that is denied, and for a view that reads one.
const DENIED: [u16; 6] = [1044, 1227, 1142, 1143, 1370, 1356];

/// Errors for a full disk or table, which have no SQLSTATE of their own.
const FULL: [u16; 2] = [1021, 1114];

/// Why a client of MySQL could not finish its login.
const NOT_CACHED: &str =
    "its password is wrong or not in the server's cache, and it does not use TLS to send it";

/// The live name of each database, and that of its copy.
type Names = [[String; 2]];

/// One session, to its end.
pub(super) async fn pass(
    tool: UnixStream,
    route: Arc<Route>,
    names: Vec<[String; 2]>,
    login: Login,
    flavor: Flavor,
) -> io::Result<()> {
    if flavor == Flavor::MySql {
        // Each time, because FLUSH PRIVILEGES empties the cache.
        cache_password(&route.instance, &login).await;
    }
    let (tool, server) = match timeout(BEGIN_WITHIN, log_in(Box::new(tool), &route, &names, &login)).await {
        Ok(Ok(both)) => both,
        failed => {
            // A server blocks a host after a hundred log-ins in a row that were broken off, and the application runs there too.
            let _counts_anew = Maria::open(&route.instance, None, &login, Purpose::Inspect).await;
            return failed?.map(drop);
        }
    };
    let ((from_tool, to_tool), (from_server, to_server)) = (tokio::io::split(tool), tokio::io::split(server));
    let rename_rows = AtomicBool::new(false);
    tokio::select! {
        ended = commands(BufReader::new(from_tool), to_server, &route, &names, &rename_rows) => ended,
        ended = answers(BufReader::new(from_server), to_tool, &route, &names, &rename_rows) => ended,
    }
}

/// Passes the greeting on. Returns the tool's connection, its answer, and whether that came over TLS.
async fn greet(
    mut tool: Box<dyn Stream>,
    mut greeting: Packet,
    route: &Route,
) -> io::Result<(Box<dyn Stream>, Packet, bool)> {
    let encrypts = greeting.offers_tls();
    greeting.limit_offer(route.tls.is_offered());
    greeting.write(&mut tool).await?;
    let said = Packet::read(&mut tool).await.inspect_err(|_| {
        if encrypts && !route.tls.is_offered() {
            route.refused.note(UNENCRYPTED);
        }
    })?;
    if !(encrypts && route.tls.is_offered() && said.asks_for_tls()) {
        return Ok((tool, said, false));
    }
    let mut tool = route.tls.accept(tool, &route.refused).await?;
    let said = Packet::read(&mut tool).await.inspect_err(|_| route.refused.note(DISTRUSTED))?;
    Ok((tool, said.without_tls(), true))
}

/// Passes on what both say until the server has let the tool in. Returns the connections to tool and server.
async fn log_in(
    tool: Box<dyn Stream>,
    route: &Route,
    names: &Names,
    login: &Login,
) -> io::Result<(Box<dyn Stream>, Box<dyn Stream>)> {
    let (server, greeting) = greeted(&route.instance).await?;
    let offers_tls = greeting.offers_tls();
    let (mut client, said, is_encrypted) = greet(tool, greeting, route).await?;
    let tool = &mut client;
    let mut hello = match redirected(&said.body, route, names) {
        Ok(hello) => hello,
        Err(why) => {
            route.refused.note(&why);
            said.refusal(&why).write(tool).await?;
            return Err(io::Error::other(why));
        }
    };
    // The application's own login has nothing in the copy, so the server only checks its password.
    let (wanted, is_application) = (hello.clone(), hello.user != route.login.as_bytes());
    if is_application {
        hello.database.iter_mut().for_each(Vec::clear);
    }
    let (mut server, ahead) = secured(server, offers_tls, &mut hello, route).await?;
    let ahead = ahead.wrapping_sub(is_encrypted.into());
    let mut next = Packet { number: said.number, body: hello.bytes() };
    loop {
        next.number = next.number.wrapping_add(ahead);
        next.write(&mut server).await?;
        let mut answer = Packet::read(&mut server).await?;
        answer.number = answer.number.wrapping_sub(ahead);
        if answer.body == PASSWORD_CACHED {
            answer.write(tool).await?;
            answer = Packet::read(&mut server).await?;
            answer.number = answer.number.wrapping_sub(ahead);
        }
        let wants_password = answer.body == PASSWORD_WANTED;
        let stands_in = is_application && answer.is_ok();
        if stands_in {
            Packet { number: 0, body: vec![QUIT] }.write(&mut server).await?;
        }
        // Over TLS a password is sent as it is, and otherwise encrypted with the server's key.
        if wants_password && !is_encrypted && offers_tls {
            route.refused.note(NOT_CACHED);
        }
        if stands_in {
            let entered = log_in_for(wanted.clone(), route, login).await;
            (server, answer.body) = entered.inspect_err(|error| {
                route.refused.note(&format!("a session could not connect to the copy: {error}"))
            })?;
        }
        answer.write(tool).await?;
        if answer.is_ok() || answer.error().is_some() {
            return Ok((client, server));
        }
        next = Packet::read(tool).await.inspect_err(|_| {
            if wants_password {
                route.refused.note(NOT_CACHED);
            }
        })?;
    }
}

/// Encrypts if the server offers it. The wish for that is one packet more, and every packet of a log-in is counted.
async fn secured(
    mut server: TcpStream,
    offers_tls: bool,
    hello: &mut Hello,
    route: &Route,
) -> io::Result<(Box<dyn Stream>, u8)> {
    if !offers_tls {
        return Ok((Box::new(server), 0));
    }
    Packet { number: 1, body: hello.encrypted() }.write(&mut server).await?;
    Ok((Box::new(encrypt(server, &route.instance).await?), 1))
}

/// A session of the trial's login with the abilities of this client, and the server's last answer.
async fn log_in_for(
    mut hello: Hello,
    route: &Route,
    login: &Login,
) -> io::Result<(Box<dyn Stream>, Vec<u8>)> {
    let (server, greeting) = greeted(&route.instance).await?;
    let challenge =
        greeting.challenge().ok_or_else(|| io::Error::other("the server accepts no connection"))?;
    hello.log_in_as(&login.user, &crate::lockout::native::proof(&login.password, &challenge));
    let (mut server, ahead) = secured(server, greeting.offers_tls(), &mut hello, route).await?;
    Packet { number: 1 + ahead, body: hello.bytes() }.write(&mut server).await?;
    let mut answer = Packet::read(&mut server).await?;
    if let Some((plugin, challenge)) = answer.plugin_switch() {
        let body = if plugin == b"caching_sha2_password" {
            password::proof(&login.password, challenge)
        } else {
            crate::lockout::native::proof(&login.password, challenge).to_vec()
        };
        Packet { number: answer.number.wrapping_add(1), body }.write(&mut server).await?;
        answer = Packet::read(&mut server).await?;
    }
    if answer.body == PASSWORD_CACHED {
        answer = Packet::read(&mut server).await?;
    }
    if answer.is_ok() {
        Ok((server, answer.body))
    } else {
        Err(io::Error::other(answer.error().unwrap_or_default().1))
    }
}

/// The same log-in for the copy, or why not.
fn redirected(said: &[u8], route: &Route, names: &Names) -> Result<Hello, String> {
    let mut hello = Hello::read(said).ok_or(UNENCRYPTED)?;
    route.is_login(&hello.user)?;
    if let Some(database) = hello.database.as_mut().filter(|name| !name.is_empty()) {
        match names.iter().find(|pair| pair.iter().any(|name| name.as_bytes() == database)) {
            Some([_, copy]) => *database = copy.clone().into_bytes(),
            None => route.is_live(database)?,
        }
    }
    Ok(hello)
}

async fn commands(
    mut tool: impl AsyncRead + Unpin,
    mut server: impl AsyncWrite + Unpin,
    route: &Route,
    names: &Names,
    rename_rows: &AtomicBool,
) -> io::Result<()> {
    let (mut last, mut knows_live_name) = (0, false);
    loop {
        let mut packet = Packet::read(&mut tool).await?;
        // Counting begins anew with each command, and also in the middle of a long file that is sent.
        let is_command = packet.number == 0 && last != u8::MAX;
        last = packet.number;
        if is_command {
            // A client that asks by the live name expects it in the answers. Others have learned the copy's.
            let reads_catalog = matches!(packet.body.split_first(), Some((&QUERY, text)) if rename::reads_catalog(text) && !names.iter().any(|[_, copy]| rename::mentions(text, copy)));
            for pair in names {
                knows_live_name |= redirect(&mut packet, route, pair).map_err(io::Error::other)?;
            }
            rename_rows.store(knows_live_name && reads_catalog, Ordering::Relaxed);
        }
        packet.write(&mut server).await?;
    }
}

/// Turns a command for the live database into one for the copy. Returns whether a statement was changed.
fn redirect(packet: &mut Packet, route: &Route, [live, copy]: &[String; 2]) -> Result<bool, &'static str> {
    match packet.body.split_first() {
        Some((&CHANGE_USER, _)) => {
            let why = "it changes its login in the middle of a session";
            route.refused.note(why);
            return Err(why);
        }
        Some((&USE, name)) if name == live.as_bytes() => packet.body = [&[USE], copy.as_bytes()].concat(),
        Some((&kind @ (QUERY | PREPARE), text)) => {
            // Rows of a prepared statement have another format, and would keep the copy's name.
            let renamed = rename::statements(text, live, copy, kind == QUERY);
            let changed = renamed.is_some_and(|text| packet.replace([&[kind], text.as_slice()].concat()));
            if asks_of(&packet.body, live) {
                route.refused.note("it queries the live database by name, which the trial hides");
            }
            return Ok(changed);
        }
        Some(_) | None => {}
    }
    Ok(false)
}

/// The server's catalog has no rows of what is denied, and says no error: the tool would take its database for empty.
pub(super) fn asks_of(statement: &[u8], database: &str) -> bool {
    rename::mentions(statement, "information_schema") && rename::mentions(statement, &sql::literal(database))
}

async fn answers(
    mut server: impl AsyncRead + Unpin,
    mut tool: impl AsyncWrite + Unpin,
    route: &Route,
    names: &Names,
    rename_rows: &AtomicBool,
) -> io::Result<()> {
    let mut goes_on = false;
    loop {
        let mut packet = Packet::read(&mut server).await?;
        for [live, copy] in names.iter().filter(|_| !goes_on && rename_rows.load(Ordering::Relaxed)) {
            if let Some(row) = rename::row(&packet.body, copy, live) {
                packet.replace(row);
            }
        }
        if let Some((_, text)) = packet.error().filter(|(code, _)| !goes_on && DENIED.contains(code)) {
            route.refused.note(&format!("it accesses something outside of the copy ({text})"));
        } else if let Some((_, text)) = packet.error().filter(|(code, _)| !goes_on && FULL.contains(code)) {
            route.refused.note_error(crate::trial::relay::DISK_FULL, &text);
        } else if let Some((_, text)) = packet.error().filter(|_| !goes_on) {
            route
                .refused
                .note_error(&String::from_utf8_lossy(packet.body.get(4..9).unwrap_or_default()), &text);
        }
        goes_on = packet.is_full();
        packet.write(&mut tool).await?;
    }
}
