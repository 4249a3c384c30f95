//! HAProxy's runtime API: one connection a command, a deadline, a bounded answer, every set read back.
//!
//! An empty answer means done and text means trouble, whatever the exit of the tool that carried it. Knows nothing about
//! the order of draining.

mod admit;
pub mod answer;
mod lines;
mod master;
#[cfg(unix)]
pub(super) mod running;
mod steps;
pub(super) mod streams;

use super::{Admin, ServerReading, first_line};
use crate::code::HostCode;
use answer::{AnswerError, Backend};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use std::{collections::BTreeSet, net::SocketAddr, path::PathBuf, time::Duration};
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::TcpStream,
};

/// From connecting to the end of the answer. A command takes about a millisecond; a balancer that is reloading answers
/// within a second.
const ANSWER_LIMIT: Duration = Duration::from_secs(3);

/// The longest answer read, in bytes: a line of `show stat` has about 500, so this is some two thousand servers.
const ANSWER_MAX: u64 = 1024 * 1024;

/// The longest list of streams, which is about 20,000 of them.
const STREAMS_MAX: u64 = 32 * ANSWER_MAX;

#[derive(Debug, Clone, PartialEq, Eq)]
enum Socket {
    Unix(PathBuf),
    Tcp(String),
}

/// One backend of one HAProxy.
#[derive(Debug, Clone)]
pub struct Haproxy {
    socket: Socket,
    backend: String,
}

impl Haproxy {
    /// `socket` is `tcp://host:port` or `unix:/path`.
    pub fn new(socket: &str, backend: &str) -> Result<Self, Failure> {
        let parsed = match socket.split_once(':') {
            Some(("unix", path)) => Socket::Unix(PathBuf::from(path.strip_prefix("//").unwrap_or(path))),
            Some(("tcp", rest)) => Socket::Tcp(rest.trim_start_matches('/').to_owned()),
            Some((_, _)) | None => {
                return Err(HostCode::BalancerUnreachable.failure(format!(
                    "{socket:?} is not a runtime socket; allowed: unix:/path, tcp://host:port"
                )));
            }
        };
        Ok(Self { socket: parsed, backend: checked(backend)?.to_owned() })
    }

    async fn ask(&self, command: &str) -> Result<String, Failure> {
        self.ask_up_to(command, ANSWER_MAX).await
    }

    /// Every open stream in detail.
    pub(super) async fn streams(&self) -> Result<String, Failure> {
        self.ask_up_to("show sess all", STREAMS_MAX).await
    }

    async fn ask_up_to(&self, command: &str, max: u64) -> Result<String, Failure> {
        let exchange = async {
            match &self.socket {
                #[cfg(unix)]
                Socket::Unix(path) => talk(tokio::net::UnixStream::connect(path).await?, command, max).await,
                #[cfg(windows)]
                Socket::Unix(_) => Err(std::io::ErrorKind::Unsupported.into()),
                Socket::Tcp(address) => talk(TcpStream::connect(address).await?, command, max).await,
            }
        };
        let unreachable = |why: String| {
            HostCode::BalancerUnreachable.failure(format!("{command:?} to {}: {why}", self.place()))
        };
        match tokio::time::timeout(ANSWER_LIMIT, exchange).await {
            Err(_) => Err(unreachable(format!("no answer within {} s", ANSWER_LIMIT.as_secs()))),
            Ok(Err(error)) => Err(unreachable(error.to_string())),
            Ok(Ok(answer)) => Ok(answer),
        }
    }

    fn place(&self) -> String {
        match &self.socket {
            Socket::Unix(path) => format!("unix:{}", path.display()),
            Socket::Tcp(address) => format!("tcp://{address}"),
        }
    }

    async fn state(&self) -> Result<String, Failure> {
        self.ask(&format!("show servers state {}", self.backend)).await
    }

    pub async fn read(&self, server: &str) -> Result<ServerReading, Failure> {
        let reading = self.read_all(&[server]).await?.pop();
        reading.ok_or_else(|| self.not_read(&AnswerError::NoServer(server.to_owned())))
    }

    /// The same of several, in their order, by three questions for all of them.
    pub async fn read_all(&self, servers: &[&str]) -> Result<Vec<ServerReading>, Failure> {
        servers.iter().try_for_each(|server| checked(server).map(drop))?;
        let Some(first) = servers.first() else { return Ok(Vec::new()) };
        let not_read = |error| self.not_read(&error);
        let state = self.state().await?;
        let backend = Backend::read(&self.backend, &state).map_err(not_read)?;
        // By its number: a frontend may have the same name, and would be shown in its place.
        let stat = self.ask(&format!("show stat {} 4 -1", backend.number(first).map_err(not_read)?)).await?;
        let conn = self.ask(&format!("show servers conn {}", self.backend)).await?;
        backend.readings(servers, &stat, &conn).map_err(not_read)
    }

    /// What servers were told, in their order, by one question. None: it has no SRV record now, and so no users.
    pub async fn told(&self, servers: &[&str]) -> Result<Vec<Option<Admin>>, Failure> {
        let state = self.state().await?;
        let backend = Backend::read(&self.backend, &state).map_err(|error| self.not_read(&error))?;
        let told = |server: &&str| match backend.told(checked(server)?) {
            Err(AnswerError::NoRecord(_)) => Ok(None),
            told => told.map(Some).map_err(|error| self.not_read(&error)),
        };
        servers.iter().map(told).collect()
    }

    /// The addresses of those servers that have a fixed one, each with whether it gets requests.
    pub(super) async fn places(&self, servers: &[String]) -> Result<Vec<(SocketAddr, bool)>, Failure> {
        let state = self.state().await?;
        let backend = Backend::read(&self.backend, &state).map_err(|error| self.not_read(&error))?;
        Ok(servers.iter().filter_map(|server| backend.place(server)).collect())
    }

    /// Points a server at a port of HAProxy's own host.
    pub(super) async fn point(&self, server: &str, port: u16) -> Result<(), Failure> {
        // Its answer is text also when it has obeyed.
        let said = self
            .ask(&format!("set server {} addr 127.0.0.1 port {port}", self.target(server).await?))
            .await?;
        if self.places(&[server.to_owned()]).await?.iter().any(|(place, _)| place.port() == port) {
            return Ok(());
        }
        let text = format!("{} did not take port {port}: {}", self.name_of(server), first_line(&said));
        Err(HostCode::BalancerReadBack.failure(text))
    }

    fn not_read(&self, error: &AnswerError) -> Failure {
        let code = match error {
            AnswerError::NoServer(_) | AnswerError::Refused(_) => HostCode::BalancerNoServer,
            // It comes when its application does.
            AnswerError::NoRecord(_) => HostCode::BalancerUnreachable,
            AnswerError::Column { .. } => HostCode::BalancerAnswer,
        };
        code.failure(format!("backend {} at {}: {error}", self.backend, self.place()))
    }

    /// `backend/server` as commands need it. A name with a dot may be that of a host that an SRV record has put somewhere.
    async fn target(&self, server: &str) -> Result<String, Failure> {
        let (backend, server) = (&self.backend, checked(server)?);
        if !server.contains('.') {
            return Ok(format!("{backend}/{server}"));
        }
        let state = self.state().await?;
        let own = Backend::read(backend, &state).and_then(|backend| backend.own_name(server));
        Ok(format!("{backend}/{}", checked(own.map_err(|error| self.not_read(&error))?)?))
    }

    /// Whether this socket may set servers, and on which host HAProxy runs. It says so itself, and nothing is set for that: what a
    /// server is "set as it stands" would stay, although HAProxy derived it, or although somebody changed it in the same moment.
    pub async fn may_set(&self) -> Result<String, Failure> {
        let answer = self.ask("show cli level").await?;
        match answer.trim() {
            "admin" => {}
            level @ ("operator" | "user") => {
                return Err(HostCode::BalancerRefused.failure(format!(
                    "{} has `level {level}`; setting servers needs `level admin` at its `stats socket`",
                    self.place()
                )));
            }
            _ => {
                return Err(HostCode::BalancerAnswer.failure(format!(
                    "\"show cli level\" to {}: it answered {:?}; known: admin, operator, user",
                    self.place(),
                    first_line(&answer)
                )));
            }
        }
        let info = self.ask("show info").await?;
        // Up to 2.4 there may be several, each with states of its own, and a socket leads to one of them.
        if let Some(processes) = answer::info(&info, "Nbproc").parse().ok().filter(|n: &u32| *n > 1) {
            return Err(HostCode::BalancerRefused.failure(format!(
                "HAProxy at {} runs {processes} processes, and only one of them would take a server out; \
                 write `nbthread {processes}` in place of `nbproc {processes}`",
                self.place()
            )));
        }
        Ok(answer::info(&info, "node").to_owned())
    }

    /// Servers in any backend that lead to the places of `members` and are neither named themselves, nor out whenever one is that
    /// is named. Both are backend and server.
    pub async fn unnamed(
        &self,
        members: &[(&str, &str)],
        others: &[(&str, &str)],
    ) -> Result<Vec<String>, Failure> {
        let state = self.ask("show servers state").await?;
        let mut found = answer::unnamed(&state, members, others).map_err(|error| self.not_read(&error))?;
        let backends: BTreeSet<u32> = found.iter().map(|server| server.number).collect();
        for number in backends {
            let tracking = answer::tracking(&self.ask(&format!("show stat {number} 4 -1")).await?);
            found.retain(|server| !tracking.contains(&server.name));
        }
        Ok(found.into_iter().map(|server| server.name).collect())
    }

    /// Whether the other one is asked at the same place.
    pub fn is_at(&self, other: &Self) -> bool {
        self.socket == other.socket
    }

    pub fn backend(&self) -> &str {
        &self.backend
    }

    pub async fn uptime(&self) -> Result<Millis, Failure> {
        let seconds = answer::uptime(&self.ask("show info").await?)
            .map_err(|error| HostCode::BalancerAnswer.failure(format!("{}: {error}", self.place())))?;
        Ok(Millis::from_secs(seconds))
    }

    pub async fn stat(&self) -> Result<answer::Stat, Failure> {
        let not_read = |error| self.not_read(&error);
        let id = Backend::read(&self.backend, &self.state().await?)
            .and_then(|backend| backend.id())
            .map_err(not_read)?;
        answer::Stat::read(&self.ask(&format!("show stat {id} 7 -1")).await?).map_err(not_read)
    }

    pub async fn info(&self, key: &str) -> Result<String, Failure> {
        Ok(answer::info(&self.ask("show info").await?, key).to_owned())
    }

    /// Its configuration files with their texts, if it runs on this host and they can be read.
    pub async fn files(&self) -> Option<Vec<(PathBuf, String)>> {
        if let Socket::Tcp(address) = &self.socket {
            let stream = super::sockets::connect(address).await?;
            let (here, there) = (stream.local_addr().ok()?.ip(), stream.peer_addr().ok()?.ip());
            (here == there || there.is_loopback()).then_some(())?;
        }
        // In a container it has other process ids, and other files.
        let pid = self.info("Pid").await.ok()?.parse().ok()?;
        crate::spawn::proc::argv(pid).first().filter(|program| program.contains("haproxy"))?;
        let files = self.ask("show env HAPROXY_CFGFILES").await.ok()?;
        let read = |file: &str| {
            Some((file.into(), std::fs::read_to_string(file.starts_with('/').then_some(file)?).ok()?))
        };
        files.trim().strip_prefix("HAPROXY_CFGFILES=")?.split(';').map(read).collect()
    }

    /// Sets how many requests a server gets at a time; 0 is no limit.
    pub async fn limit(&self, server: &str, limit: u64) -> Result<(), Failure> {
        self.command(&format!("set maxconn server {} {limit}", self.target(server).await?)).await
    }

    pub async fn set(&self, server: &str, admin: Admin) -> Result<ServerReading, Failure> {
        self.command(&format!("set server {} state {admin}", self.target(server).await?)).await?;
        let reading = self.read(server).await?;
        if reading.admin == admin {
            return Ok(reading);
        }
        Err(HostCode::BalancerReadBack
            .failure(format!("{}/{server} was set to {admin}, but reads back: {reading}", self.backend)))
    }

    /// Takes a checked server out of maintenance into drain and declares it down until its own checks say otherwise.
    /// Both stand on one line, so that no more than a moment lies between them; clients with the server's cookie reach it then.
    pub async fn drain_distrusted(&self, server: &str) -> Result<(), Failure> {
        let name = self.target(server).await?;
        self.command(&format!("set server {name} state drain; set server {name} health down")).await
    }

    /// Lets users to a server that its checks have reached, without waiting for as many of them as bring one up that had failed.
    pub async fn let_in(&self, server: &str) -> Result<ServerReading, Failure> {
        let name = self.target(server).await?;
        self.command(&format!("set server {name} health up")).await?;
        self.set(server, Admin::Ready).await
    }

    async fn command(&self, command: &str) -> Result<(), Failure> {
        let answer = self.ask(command).await?;
        if answer.trim().is_empty() {
            return Ok(());
        }
        let said = first_line(&answer);
        Err(HostCode::BalancerRefused
            .failure(format!("{command:?} to {}: it answered {said:?}", self.place())))
    }

    /// `backend/server`, for people.
    pub fn name_of(&self, server: &str) -> String {
        format!("{}/{server}", self.backend)
    }
}

/// Names go into a command line where `;` and line ends part commands.
pub(super) fn checked(name: &str) -> Result<&str, Failure> {
    let good = !name.is_empty()
        && name.len() <= 128
        && name.chars().all(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '.' | ':'));
    if good {
        return Ok(name);
    }
    Err(HostCode::BalancerNoServer
        .failure(format!("{name:?} is not a backend's or server's name; allowed: letters, digits, - _ . :")))
}

async fn talk(
    mut stream: impl AsyncRead + AsyncWrite + Unpin,
    command: &str,
    max: u64,
) -> std::io::Result<String> {
    stream.write_all(format!("{command}\n").as_bytes()).await?;
    let mut answer = Vec::new();
    let mut limited = stream.take(max + 1);
    limited.read_to_end(&mut answer).await?;
    if u64::try_from(answer.len()).unwrap_or(u64::MAX) > max {
        return Err(std::io::Error::other(format!("an answer of more than {max} bytes")));
    }
    // The last line is empty. Without it the process ended while it answered, and no answer at all would read as "done".
    if answer != b"\n" && !answer.ends_with(b"\n\n") {
        return Err(std::io::Error::other("the answer was truncated"));
    }
    String::from_utf8(answer).map_err(|_| std::io::Error::other("an answer that is not text"))
}
