//! What a database's adapter needs of this host: its secrets and its programs.

use crate::{
    compose::clients,
    exec::{Job, direct},
    secret,
    spawn::{End, Tool, priority::Priority},
};
use async_trait::async_trait;
use lockkeeper_core::{cluster::SecretRef, time::Millis};
use lockkeeper_database::{Means, ProgramEnd, ProgramRun, Programs, Secrets, shared::recent::RecentSessions};
use secrecy::SecretString;
use std::{fs::File, path::PathBuf, sync::Arc};

/// With a directory for `data`, and that of the engine's programs.
pub fn database_means(data: PathBuf, bin: PathBuf) -> Means {
    let (secrets, programs) = (Arc::new(HostSecrets), Arc::new(HostPrograms(Priority::Usual)));
    Means { data, secrets, programs, bin, recent: Some(RecentSessions::default()) }
}

/// This host's client for MariaDB or MySQL, without option files and with TLS if the server offers it.
pub(crate) fn remote_mysql() -> &'static [&'static str] {
    if Tool::find("mariadb").is_some() {
        &["mariadb", "--no-defaults", "--ssl"]
    } else {
        &["mysql", "--no-defaults"]
    }
}

/// References resolved on this host.
struct HostSecrets;

#[async_trait]
impl Secrets for HostSecrets {
    async fn resolve(&self, reference: &SecretRef) -> Result<SecretString, String> {
        secret::resolve(reference).await.map_err(|failure| failure.to_string())
    }
}

/// Programs of the engines, run directly: they end with the call.
pub(crate) struct HostPrograms(pub(crate) Priority);

#[async_trait]
impl Programs for HostPrograms {
    async fn run(&self, run: ProgramRun) -> Result<ProgramEnd, String> {
        let timeout = Millis(u64::try_from(run.timeout.as_millis()).unwrap_or(u64::MAX));
        let job = Job { env: run.env, ..Job::look(run.argv, timeout) };
        let open = |path: PathBuf| File::open(&path).map_err(|error| format!("{}: {error}", path.display()));
        let result = direct::fed(&job, run.input.map(open).transpose()?, self.0).await;
        let result = result.map_err(|failure| failure.to_string())?;
        let status = match result.end {
            End::Exited(code) => Some(code),
            End::Signalled(_)
            | End::TimedOut
            | End::AgentLost
            | End::Killed
            | End::NotStarted(_)
            | End::Through(_)
            | End::Early(_)
            | End::Refuted(_) => None,
        };
        Ok(ProgramEnd { status, stdout: result.stdout, stderr: result.stderr })
    }

    async fn run_client(&self, image: &str, run: ProgramRun) -> Result<ProgramEnd, String> {
        if image.is_empty() || Tool::find("docker").is_none() {
            return self.run(run).await;
        }
        let (run, client) = clients::in_image(image, &run);
        let end = self.run(run).await?;
        if end.status.is_some() {
            client.ended();
        }
        Ok(end)
    }
}
