//! Ways to an agent: which context or socket, which addresses in which order, and what it means when one fails.

use crate::{error::CliError, expiry, out, render::failure::without_code};
use lockkeeper_coordinator::{limits::MESSAGE_MAX, pki::OperatorContext};
use lockkeeper_platform::fs::is_served;
use lockkeeper_proto::{
    client::operator::{OperatorClient, ViewKind},
    transport::{
        Dialer as _, ExpectedPeer, Revocations, Tls, TlsDialer, TransportError, code_of, is_silence,
        local_channel, patient_local_channel,
    },
};
use std::{
    collections::BTreeMap,
    error::Error as _,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use tonic::{Code, Status};

/// Where an agent listens for people on its own machine, unless its settings say otherwise.
pub const DEFAULT_SOCKET: &str = lockkeeper_agent::settings::SOCKET;

/// How a person said where the cluster is.
#[derive(Debug, Clone, Default, clap::Args)]
pub struct Where {
    /// The cluster and identity to use: a context's name or file.
    ///
    /// A context holds the cluster's addresses and an operator's certificate; `init` and `operator create`
    /// write one. A value with a `/` or ending in `.toml` is a file; other values name one in the directory
    /// of contexts.
    #[arg(long, global = true, value_name = "NAME|FILE", env = "LOCKKEEPER_CONTEXT", hide_env_values = true)]
    #[arg(help_heading = "Connection")]
    pub context: Option<String>,
    /// The agent's socket on this machine (default: /run/lockkeeper/agent.sock, if it is there).
    #[arg(long, global = true, value_name = "PATH", env = "LOCKKEEPER_SOCKET", hide_env_values = true)]
    #[arg(help_heading = "Connection")]
    pub socket: Option<PathBuf>,
    /// The directory of contexts (default: ~/.config/lockkeeper).
    #[arg(long, global = true, value_name = "DIR", env = "LOCKKEEPER_CONTEXTS", hide_env_values = true)]
    #[arg(help_heading = "Connection")]
    pub contexts: Option<PathBuf>,
}

/// One way to one agent.
#[derive(Debug, Clone)]
pub struct Way {
    /// Its address or socket, for people.
    pub name: String,
    pub client: OperatorClient,
    /// The same for an agent that may be busy: it is waited for longer.
    patient: OperatorClient,
}

/// The ways that were found. Changes go only where the person meant; reading may fall back, which is said.
#[derive(Debug, Clone)]
pub struct Session {
    /// For changes, in order.
    change: Vec<Way>,
    /// For reading, in order; begins with those for changes.
    read: Vec<Way>,
    /// For addresses that views tell of; none without an operator's certificate.
    dialer: Option<TlsDialer>,
}

impl Where {
    pub fn directory(&self) -> Result<PathBuf, CliError> {
        match &self.contexts {
            Some(directory) => Ok(directory.clone()),
            None => Ok(std::env::home_dir().ok_or(CliError::NoHome)?.join(".config/lockkeeper")),
        }
    }

    /// The command that asks the same place for `words`, as a person would type it.
    pub fn command(&self, words: &str) -> String {
        match (&self.context, &self.socket) {
            (Some(context), _) => format!("lockkeeper --context {context} {words}"),
            (None, Some(socket)) => format!("lockkeeper --socket {} {words}", socket.display()),
            (None, None) => format!("lockkeeper {words}"),
        }
    }

    /// Finds the ways: the named context, else the named socket, else the default socket if it is there, else the
    /// only context. Must be called inside a runtime.
    pub fn session(&self) -> Result<Session, CliError> {
        if let Some(name) = &self.context {
            return Session::of_context(&self.named(name)?);
        }
        let default = Path::new(DEFAULT_SOCKET);
        let socket = match &self.socket {
            Some(path) => Some(path.as_path()),
            None => Some(default).filter(|path| is_served(path)),
        };
        match socket {
            Some(path) => {
                let change = vec![Way {
                    name: path.display().to_string(),
                    client: OperatorClient::new(local_channel(path.to_owned()), MESSAGE_MAX),
                    patient: OperatorClient::new(patient_local_channel(path.to_owned()), MESSAGE_MAX),
                }];
                // Another identity may have other rights, so only reading falls back on the context.
                let others =
                    self.only().ok().and_then(|path| Session::of(OperatorContext::read(&path).ok()?).ok());
                let (others, dialer) = others.map_or((Vec::new(), None), |s| (s.read, s.dialer));
                let read = change.iter().cloned().chain(others).collect();
                Ok(Session { change, read, dialer })
            }
            None => Session::of_context(&self.only()?),
        }
    }

    /// The agent of this machine, and nobody else.
    pub fn local(&self) -> Result<Session, CliError> {
        let socket = self.socket.clone().unwrap_or_else(|| DEFAULT_SOCKET.into());
        Self { context: None, socket: Some(socket), contexts: self.contexts.clone() }.session()
    }

    /// Writes addresses into the context this place leads to, behind those it has; a socket has none. True if the
    /// context knows more than before.
    pub fn remember(&self, addresses: impl Iterator<Item = String>) -> Result<bool, CliError> {
        let path = match (&self.context, &self.socket) {
            (Some(name), _) => self.named(name)?,
            (None, Some(_)) => return Ok(false),
            (None, None) if is_served(Path::new(DEFAULT_SOCKET)) => return Ok(false),
            (None, None) => self.only()?,
        };
        let mut context = OperatorContext::read(&path)?;
        let known = context.addresses.len();
        let directory = path.parent().unwrap_or(Path::new(".")).to_owned();
        for address in addresses {
            if !context.addresses.contains(&address) {
                context.addresses.push(address);
            }
        }
        // One that was put together by hand, under another name, is its owner's business.
        if context.addresses.len() == known || OperatorContext::path(&directory, &context.name) != path {
            return Ok(false);
        }
        context.write(&directory)?;
        Ok(true)
    }

    /// The context that was named; none if none was.
    pub fn named_context(&self) -> Result<Option<OperatorContext>, CliError> {
        self.context.as_ref().map(|name| Ok(OperatorContext::read(&self.named(name)?)?)).transpose()
    }

    /// Takes a new root into the context this place leads to, so that it goes on to trust agents after a roll-over; a
    /// socket needs none.
    pub fn trust(&self, root: &[u8]) -> Result<(), CliError> {
        let path = match (&self.context, &self.socket) {
            (Some(name), _) => self.named(name)?,
            (None, Some(_)) => return Ok(()),
            (None, None) if is_served(Path::new(DEFAULT_SOCKET)) => return Ok(()),
            (None, None) => self.only()?,
        };
        let mut context = OperatorContext::read(&path)?;
        let directory = path.parent().unwrap_or(Path::new(".")).to_owned();
        let known = context.credentials.roots.iter().any(|known| known == root);
        // As for addresses: one that was put together by hand is its owner's business.
        if known || OperatorContext::path(&directory, &context.name) != path {
            return Ok(());
        }
        context.credentials.roots.push(root.to_vec());
        context.write(&directory)?;
        Ok(())
    }

    fn named(&self, name: &str) -> Result<PathBuf, CliError> {
        let path = if name.contains('/') || name.ends_with(".toml") {
            PathBuf::from(name)
        } else {
            self.directory()?.join(format!("{name}.toml"))
        };
        if path.exists() { Ok(path) } else { Err(CliError::NoContext { name: name.to_owned(), path }) }
    }

    /// The only context there is.
    fn only(&self) -> Result<PathBuf, CliError> {
        let contexts = self.directory()?;
        let mut found: Vec<PathBuf> = match std::fs::read_dir(&contexts) {
            Ok(entries) => entries.filter_map(Result::ok).map(|entry| entry.path()).collect(),
            Err(_) => Vec::new(),
        };
        found.retain(|path| path.extension().is_some_and(|end| end == "toml"));
        found.sort();
        match found.as_slice() {
            [only] => Ok(only.clone()),
            [] => Err(CliError::NoWay { socket: DEFAULT_SOCKET.into(), contexts }),
            several => {
                let names = several.iter().filter_map(|p| p.file_stem()).map(|n| n.display().to_string());
                Err(CliError::Ambiguous { contexts, names: names.collect::<Vec<_>>().join(", ") })
            }
        }
    }
}

impl Way {
    fn to(dialer: &TlsDialer, address: &str) -> Self {
        let client = |channel| OperatorClient::new(channel, MESSAGE_MAX);
        Self {
            name: address.to_owned(),
            client: client(dialer.channel(address, ExpectedPeer::AnyNode)),
            patient: client(dialer.patient_channel(address, ExpectedPeer::AnyNode)),
        }
    }
}

impl Session {
    fn of_context(path: &Path) -> Result<Self, CliError> {
        Self::of(expiry::valid_context(path)?)
    }

    fn of(context: OperatorContext) -> Result<Self, CliError> {
        let tls = Tls::new(context.credentials, Revocations::none())?;
        let dialer = TlsDialer::new(tls);
        let ways: Vec<Way> = context.addresses.iter().map(|address| Way::to(&dialer, address)).collect();
        Ok(Self { change: ways.clone(), read: ways, dialer: Some(dialer) })
    }

    /// Ways for reading.
    pub fn ways(&self) -> &[Way] {
        &self.read
    }

    /// A way to an address that a view told of.
    pub fn way_to(&self, address: &str) -> Option<Way> {
        self.dialer.as_ref().map(|dialer| Way::to(dialer, address))
    }

    pub async fn view(&self, kind: ViewKind, linearizable: bool) -> Result<String, CliError> {
        let what = match kind {
            ViewKind::Status => "read the status",
            ViewKind::History => "read the history",
            ViewKind::Members => "read the members",
            ViewKind::Changes => "read the temporary changes",
            ViewKind::Locks => "read the locks",
            ViewKind::Doctor => "run the diagnosis",
            ViewKind::Cluster => "read the cluster file",
            ViewKind::Trust => "read operators and authorities",
            ViewKind::Audit => "read the audit",
        };
        let call = async |client: OperatorClient| client.view(kind, linearizable).await;
        match kind {
            ViewKind::Locks | ViewKind::Doctor => self.look(what, call).await,
            _ => self.read(what, call).await,
        }
    }

    /// Asks each way in turn until one answers, also with a refusal.
    pub async fn read<T>(
        &self,
        what: &'static str,
        call: impl AsyncFn(OperatorClient) -> Result<T, Status>,
    ) -> Result<T, CliError> {
        ask(&self.read, what, &ROUNDS, call).await
    }

    /// Like [`Session::read`] for what looks at every host: begun once, for it takes long and costs them something.
    pub async fn look<T>(
        &self,
        what: &'static str,
        call: impl AsyncFn(OperatorClient) -> Result<T, Status>,
    ) -> Result<T, CliError> {
        let answer = ask(&self.read, what, &[Round::Patient], call);
        crate::progress::during(format!("waiting for the agents to {what}"), answer).await
    }

    /// Like [`Session::read`] for a change. The same request may reach an agent twice, or two agents; its id makes that harmless.
    pub async fn change<T>(
        &self,
        what: &'static str,
        call: impl AsyncFn(OperatorClient) -> Result<T, Status>,
    ) -> Result<T, CliError> {
        self.change_seen_by("lockkeeper audit show", what, call).await
    }

    /// The same for a change that the command `seen_by` shows: without an answer nobody knows whether it was made.
    pub async fn change_seen_by<T>(
        &self,
        seen_by: &'static str,
        what: &'static str,
        call: impl AsyncFn(OperatorClient) -> Result<T, Status>,
    ) -> Result<T, CliError> {
        ask(&self.change, what, &ROUNDS, call).await.map_err(|error| match error {
            CliError::NoAnswer { what, tried, last, silent: true, .. } => {
                CliError::NoAnswer { what, tried, last, silent: true, seen_by: Some(seen_by) }
            }
            other => other,
        })
    }
}

/// How agents are asked in turn.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Round {
    /// Another one is asked soon after one has fallen silent.
    Quick,
    /// One that may be busy gets its time.
    Patient,
}

/// Where nobody answers quickly, those that were merely silent are asked once more.
const ROUNDS: [Round; 2] = [Round::Quick, Round::Patient];

/// From this long a silence on nothing is gained by asking once more.
const SILENT_FOR: Duration = Duration::from_secs(10);

async fn ask<T>(
    ways: &[Way],
    what: &'static str,
    rounds: &[Round],
    call: impl AsyncFn(OperatorClient) -> Result<T, Status>,
) -> Result<T, CliError> {
    let (mut tried, mut last) = (BTreeMap::new(), None);
    let mut asked: Vec<(usize, &Way)> = ways.iter().enumerate().collect();
    let mut silent = false;
    for round in rounds {
        for (at, way) in std::mem::take(&mut asked) {
            let (client, begun) =
                (if *round == Round::Quick { &way.client } else { &way.patient }, Instant::now());
            match call(client.clone()).await {
                Ok(answer) => {
                    tried.remove(&at);
                    if !tried.is_empty() {
                        let tried: Vec<String> = tried.into_values().collect();
                        out::say(&format!("note: {}; {} answered", tried.join("; "), way.name));
                    }
                    return Ok(answer);
                }
                Err(status) if another_may_answer(&status) => {
                    let waited = begun.elapsed();
                    last = code_of(&status).map(ToOwned::to_owned).or(last);
                    if is_silence(&status) {
                        silent = true;
                        asked.extend((waited < SILENT_FOR).then_some((at, way)));
                    }
                    tried.insert(at, format!("{}: {}", way.name, unanswered(&status, waited)));
                }
                Err(status) => {
                    let code = code_of(&status).map(ToOwned::to_owned);
                    let text = without_code(&reason(&status)).to_owned();
                    return Err(CliError::Answered { what, code, text });
                }
            }
        }
    }
    Err(CliError::NoAnswer { what, tried: tried.into_values().collect(), last, silent, seen_by: None })
}

/// Why a call has no answer. What the libraries say of a silent peer is a word of theirs, such as "http2 error".
fn unanswered(status: &Status, waited: Duration) -> String {
    if !is_silence(status) {
        return reason(status);
    }
    match waited.as_secs() {
        0 => format!("the connection broke: {}", reason(status)),
        seconds => format!("did not answer for {seconds} s; its host may be busy"),
    }
}

/// Whether the failure lies with the agent or the way to it, not with what was asked.
pub fn another_may_answer(status: &Status) -> bool {
    if TransportError::behind(status).is_some() {
        return true;
    }
    match code_of(status) {
        // No leader here, no answer in time, this node is stopping, this node holds no issuing key.
        Some(code) => matches!(code, "LK3101" | "LK3102" | "LK3103" | "LK3107"),
        None => matches!(
            status.code(),
            Code::Unavailable | Code::DeadlineExceeded | Code::Cancelled | Code::Unknown | Code::Internal
        ),
    }
}

/// What went wrong, with code and cause, on one line.
pub fn reason(status: &Status) -> String {
    match TransportError::behind(status) {
        Some(error) => match error.source() {
            Some(cause) => format!("{error}: {cause}"),
            None => error.to_string(),
        },
        None if status.message().is_empty() => format!("{:?}", status.code()),
        None => status.message().to_owned(),
    }
}
