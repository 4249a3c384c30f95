//! The smallest server that speaks TDS 7.4: greeting, TLS inside greetings, log-in, and batches answered by a [`World`].

use super::world::{Reply, World};
use rustls::{ServerConfig, ServerConnection, StreamOwned};
use std::{
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    sync::{Arc, Mutex},
};

/// The server's answer to a greeting: version and that everything is encrypted.
const GREETING: [u8; 18] = [0, 0, 11, 0, 6, 1, 0, 17, 0, 1, 0xff, 16, 0, 0, 0, 0, 0, 1];

/// The end of an answer; the second byte is 2 after an error.
const DONE: [u8; 13] = [0xfd, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0];

pub struct LogIn {
    pub user: String,
    pub password: String,
    pub database: String,
    /// The whole message, as far as it is text.
    pub text: String,
}

pub trait Script: Send + Sync + 'static {
    /// The new session's id, or the number of the error that refuses it.
    fn log_in(&self, asked: &LogIn) -> Result<u32, u32>;

    /// Answers a batch of a session that is `inside` a database.
    fn answer(&self, session: u32, inside: &str, sql: &str) -> Reply;

    fn log_out(&self, _session: u32) {}
}

/// By itself the world lets everybody in, and does not tell their connections apart.
impl Script for Arc<Mutex<World>> {
    fn log_in(&self, asked: &LogIn) -> Result<u32, u32> {
        self.lock().unwrap().log_in(&asked.text);
        Ok(0)
    }

    fn answer(&self, _session: u32, inside: &str, sql: &str) -> Reply {
        self.lock().unwrap().answer(inside, sql)
    }
}

/// Listens on a port of its own until the test ends, and answers which.
pub fn start(config: ServerConfig, script: Arc<dyn Script>) -> u16 {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let port = listener.local_addr().unwrap().port();
    let config = Arc::new(config);
    std::thread::spawn(move || {
        for tcp in listener.incoming() {
            let (config, script) = (config.clone(), script.clone());
            // A client that goes away ends its session.
            std::thread::spawn(move || serve(tcp.unwrap(), config, &*script).unwrap_or_default());
        }
    });
    port
}

fn serve(mut tcp: TcpStream, config: Arc<ServerConfig>, script: &dyn Script) -> io::Result<()> {
    receive(&mut tcp)?;
    send(&mut tcp, 0x04, &GREETING)?;
    let mut tls = ServerConnection::new(config).unwrap();
    while tls.is_handshaking() {
        let (kind, flight) = receive(&mut tcp)?;
        assert_eq!(kind, 0x12, "a handshake travels in greetings");
        let mut rest = flight.as_slice();
        while !rest.is_empty() {
            tls.read_tls(&mut rest)?;
            tls.process_new_packets().map_err(io::Error::other)?;
        }
        let mut answer = Vec::new();
        while tls.wants_write() {
            tls.write_tls(&mut answer)?;
        }
        if !answer.is_empty() {
            send(&mut tcp, 0x12, &answer)?;
        }
    }
    let mut stream = StreamOwned::new(tls, tcp);
    let (kind, login) = receive(&mut stream)?;
    assert_eq!(kind, 0x10, "the client greeted a second time");
    // A log-in names each of its texts by its offset and its length in characters.
    let number = |at: usize| usize::from(u16::from_le_bytes([login[at], login[at + 1]]));
    let field = |at: usize| &login[number(at)..][..number(at + 2) * 2];
    let password: Vec<u8> = field(44).iter().map(|byte| (byte ^ 0xa5).rotate_left(4)).collect();
    let [user, password, database, text] = [field(40), &password, field(68), &login].map(text);
    let asked = LogIn { user, password, database, text };
    let session = match script.log_in(&asked) {
        Ok(session) => session,
        Err(error) => return send(&mut stream, 0x04, &written(&Reply::Error(error))),
    };
    let ended = answer_batches(&mut stream, |sql| script.answer(session, &asked.database, sql));
    script.log_out(session);
    ended
}

fn answer_batches(mut stream: impl Read + Write, answer: impl Fn(&str) -> Reply) -> io::Result<()> {
    send(&mut stream, 0x04, &[acknowledged(), DONE.to_vec()].concat())?;
    loop {
        let (kind, batch) = receive(&mut stream)?;
        assert_eq!(kind, 0x01, "the adapter sends batches alone");
        // Before the text stand headers, with their length first.
        let headers = u32::from_le_bytes([batch[0], batch[1], batch[2], batch[3]]);
        let reply = answer(&text(&batch[headers as usize..]));
        if matches!(reply, Reply::Gone) {
            return Ok(());
        }
        send(&mut stream, 0x04, &written(&reply))?;
    }
}

/// A whole message and its kind; a long one comes in several packets.
fn receive(stream: &mut impl Read) -> io::Result<(u8, Vec<u8>)> {
    let mut message = Vec::new();
    loop {
        let mut header = [0_u8; 8];
        stream.read_exact(&mut header)?;
        let length = usize::from(u16::from_be_bytes([header[2], header[3]]));
        let mut payload = vec![0_u8; length - header.len()];
        stream.read_exact(&mut payload)?;
        message.extend(payload);
        if header[1] & 1 == 1 {
            return Ok((header[0], message));
        }
    }
}

fn send(stream: &mut impl Write, kind: u8, payload: &[u8]) -> io::Result<()> {
    let [high, low] = u16::try_from(payload.len() + 8).unwrap().to_be_bytes();
    stream.write_all(&[[kind, 1, high, low, 0, 0, 1, 0].as_slice(), payload].concat())?;
    stream.flush()
}

/// Pairs of bytes as text; what is no text is read all the same.
fn text(bytes: &[u8]) -> String {
    String::from_utf16le_lossy(bytes)
}

fn utf16(text: &str) -> Vec<u8> {
    text.encode_utf16().flat_map(u16::to_le_bytes).collect()
}

/// A token with its length.
fn token(kind: u8, body: &[u8]) -> Vec<u8> {
    [[kind].as_slice(), &u16::try_from(body.len()).unwrap().to_le_bytes(), body].concat()
}

fn acknowledged() -> Vec<u8> {
    let name = "scripted";
    let body = [[1, 0x74, 0, 0, 4, name.len() as u8].as_slice(), &utf16(name), &[16, 0, 0, 0]].concat();
    token(0xad, &body)
}

fn written(reply: &Reply) -> Vec<u8> {
    match reply {
        Reply::Gone => Vec::new(),
        Reply::Error(code) => {
            let message = "as the script says";
            let body = [
                code.to_le_bytes().as_slice(),
                &[1, 16],
                &(message.len() as u16).to_le_bytes(),
                &utf16(message),
                &[0, 0, 1, 0, 0, 0],
            ]
            .concat();
            let mut done = DONE;
            done[1] = 2;
            [token(0xaa, &body), done.to_vec()].concat()
        }
        Reply::Rows(rows) => {
            let mut bytes = Vec::new();
            if let Some(first) = rows.first() {
                bytes.push(0x81);
                bytes.extend((first.len() as u16).to_le_bytes());
                for _column in first {
                    // nvarchar(4000), nullable, of the usual collation, without a name.
                    bytes.extend([0, 0, 0, 0, 1, 0, 0xe7, 0x40, 0x1f, 9, 4, 0xd0, 0, 0x34, 0]);
                }
            }
            for row in rows {
                bytes.push(0xd1);
                for value in row {
                    let value = utf16(value);
                    bytes.extend(u16::try_from(value.len()).unwrap().to_le_bytes());
                    bytes.extend(value);
                }
            }
            bytes.extend(DONE);
            bytes
        }
    }
}
