//! What the agent lends to an adapter: a directory, secrets, and a way to start programs.

use super::{instance::Login, recent::RecentSessions};
use crate::{Answer, DatabaseCode};
use async_trait::async_trait;
use lockkeeper_core::{
    cluster::{AdminLogin, DatabaseSpec, SecretRef},
    ids::DatabaseName,
};
use secrecy::SecretString;
use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

/// Finds secrets by reference, on this host.
#[async_trait]
pub trait Secrets: Send + Sync {
    /// The secret behind `reference`; the error says what is wrong and never holds the secret.
    async fn resolve(&self, reference: &SecretRef) -> Result<SecretString, String>;
}

/// One run of a program of the engine, such as `pg_dump`.
#[derive(Debug, Clone)]
pub struct ProgramRun {
    /// Program and arguments; never a secret.
    pub argv: Vec<String>,
    /// Additional environment; never a secret, only paths of files that hold one.
    pub env: BTreeMap<String, String>,
    /// The file that it reads as its standard input.
    pub input: Option<PathBuf>,
    /// Ended and failed after this long.
    pub timeout: Duration,
}

#[derive(Debug, Clone)]
pub struct ProgramEnd {
    /// Exit status; `None` when a signal or the time-out ended it.
    pub status: Option<i32>,
    /// Standard output, cut at a limit of the implementation that is at least 64 KiB.
    pub stdout: String,
    /// The last lines of standard error.
    pub stderr: String,
}

/// Starts programs and waits for them. The future owns the run: dropping it ends the process group.
#[async_trait]
pub trait Programs: Send + Sync {
    /// Runs to the end; the error says that it could not be started.
    async fn run(&self, run: ProgramRun) -> Result<ProgramEnd, String>;

    /// The same for a client program that may come from this image.
    async fn run_client(&self, _image: &str, run: ProgramRun) -> Result<ProgramEnd, String> {
        self.run(run).await
    }
}

/// What every adapter needs of its surroundings.
#[derive(Clone)]
pub struct Means {
    /// The agent's data directory; grants' secrets are kept below `grants/`.
    pub data: PathBuf,
    pub secrets: Arc<dyn Secrets>,
    pub programs: Arc<dyn Programs>,
    /// Directory of the engine's programs, empty to take those of the server's version, or else those of the search path.
    pub bin: PathBuf,
    /// Sessions of a moment ago; none where each look has to log in.
    pub recent: Option<RecentSessions>,
}

/// The administrator whom the cluster file names, with the password that this host finds.
pub(crate) async fn administrator(name: &DatabaseName, spec: &DatabaseSpec, means: &Means) -> Answer<Login> {
    let admin = spec.admin.as_ref().ok_or_else(|| {
        DatabaseCode::Admin.refuse(format!("database {name} has no `admin` in the cluster file"))
    })?;
    login_of(admin, means).await
}

/// A login of the cluster file, with its password.
pub(crate) async fn login_of(admin: &AdminLogin, means: &Means) -> Answer<Login> {
    let password = means.secrets.resolve(&admin.password).await.map_err(|why| {
        DatabaseCode::Secret.refuse(format!("the password of {} cannot be read: {why}", admin.user))
    })?;
    Ok(Login::new(admin.user.clone(), password))
}
