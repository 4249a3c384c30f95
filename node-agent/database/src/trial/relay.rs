//! What the relays of all engines share. A relay takes the sessions of a tool on trial to the copy of its database.

mod tls;

pub use tls::{ClientTls, DISTRUSTED};

use crate::{Answer, DatabaseCode, shared::instance::Instance};
use std::{
    io,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::{UnixListener, UnixStream},
};

/// Why a tool left before it had said who it is.
pub const UNENCRYPTED: &str = "it requires an encrypted connection, which the database server does not offer";

/// For the tool to say what it wants, and for the server to be reached.
pub const BEGIN_WITHIN: Duration = Duration::from_secs(30);

/// PostgreSQL's SQLSTATE for a full disk.
pub const DISK_FULL: &str = "53100";

#[derive(Debug, Clone)]
pub struct Route {
    pub instance: Instance,
    /// The database that the tool names.
    pub live: String,
    /// The one that it gets.
    pub copy: String,
    /// Who may come.
    pub login: String,
    /// Why a session was not let through, if one was not: then a tool that fails tells nothing.
    pub refused: RelayRefusals,
    /// Whether other logins come too. The live server checks their passwords, and they get a session of the trial's login.
    pub admits_application: Arc<AtomicBool>,
    /// For clients that ask for TLS.
    pub tls: ClientTls,
}

impl Route {
    pub fn offer_tls(&self, hosts: &[String]) -> Answer<String> {
        self.tls.certify(hosts).map_err(|error| {
            DatabaseCode::Secret.refuse(format!("the trial's TLS certificate cannot be made: {error}"))
        })
    }

    pub fn admit_application(&self) {
        self.admits_application.store(true, Ordering::Relaxed);
        for noted in [&self.refused.why, &self.refused.last_error] {
            noted.lock().unwrap_or_else(PoisonError::into_inner).take();
        }
    }

    /// Refuses whoever comes with another login: that one may get into the live database.
    pub fn is_login(&self, login: &[u8]) -> Result<(), String> {
        if login == self.login.as_bytes() || self.admits_application.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(format!(
            "it connects as {:?}, and not with the login that it was given",
            String::from_utf8_lossy(login)
        ))
    }

    /// Refuses whoever asks for another database.
    pub fn is_live(&self, database: &[u8]) -> Result<(), String> {
        if database == self.live.as_bytes() {
            return Ok(());
        }
        let asked = String::from_utf8_lossy(database);
        Err(format!(
            "it asks for the database {asked:?}; if it migrates that one too, add it to [databases] in the cluster file"
        ))
    }
}

#[derive(Debug, Clone, Default)]
pub struct RelayRefusals {
    why: Arc<Mutex<Option<String>>>,
    last_error: Arc<Mutex<Option<String>>>,
}

impl RelayRefusals {
    /// Keeps the server's error if its SQLSTATE is about data, constraints, dependencies, a statement itself, a stored function or a
    /// full disk.
    pub fn note_error(&self, state: &str, text: &str) {
        if ["22", "23", "2B", "42", "P0", DISK_FULL].iter().any(|class| state.starts_with(class)) {
            *self.last_error.lock().unwrap_or_else(PoisonError::into_inner) = Some(text.to_owned());
        }
    }

    /// The last of those.
    pub fn last_error(&self) -> Option<String> {
        self.last_error.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Keeps the first reason.
    pub fn note(&self, why: &str) {
        // One text, whole after every statement.
        self.why.lock().unwrap_or_else(PoisonError::into_inner).get_or_insert_with(|| why.to_owned());
    }

    /// The first reason.
    pub fn why(&self) -> Option<String> {
        self.why.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
}

/// Serves for as long as it is waited for.
pub async fn serve<F>(listener: UnixListener, pass: impl Fn(UnixStream) -> F)
where
    F: Future<Output = io::Result<()>> + Send + 'static,
{
    let mut sessions = tokio::task::JoinSet::new();
    loop {
        tokio::select! {
            arrived = listener.accept() => match arrived {
                Ok((stream, _)) => {
                    let session = pass(stream);
                    sessions.spawn(async move {
                        if let Err(error) = session.await {
                            tracing::debug!(%error, "a session of a trial ended");
                        }
                    });
                }
                Err(error) => {
                    tracing::warn!(%error, "a session of a trial could not be accepted");
                    tokio::time::sleep(Duration::from_millis(100)).await;
                }
            },
            Some(_ended) = sessions.join_next() => {}
        }
    }
}

pub trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}
impl<T: AsyncRead + AsyncWrite + Unpin + Send> Stream for T {}
