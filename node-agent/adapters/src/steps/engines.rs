//! Databases by name for one piece of work, and what their adapters need of this host.

use super::HostSettings;
use crate::{
    HostCode,
    database_means::{HostPrograms, database_means},
    spawn::priority::Priority,
};
use async_trait::async_trait;
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::{
    cluster::{DatabaseSpec, SecretRef},
    ids::DatabaseName,
    plan::Targets,
    rollout::replication::History,
};
use lockkeeper_database as database;
use lockkeeper_database::{DatabaseAdapter, Means, Secrets};
use secrecy::SecretString;
use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};
use tokio::sync::OnceCell;

/// Secrets that are fetched once, for as long as one look takes: a vault may need seconds for each answer.
struct Fetched {
    from: Arc<dyn Secrets>,
    kept: Mutex<BTreeMap<String, Arc<OnceCell<Result<SecretString, String>>>>>,
}

#[async_trait]
impl Secrets for Fetched {
    async fn resolve(&self, reference: &SecretRef) -> Result<SecretString, String> {
        let secret = {
            // The map is whole after every statement.
            let mut kept = self.kept.lock().unwrap_or_else(PoisonError::into_inner);
            kept.entry(reference.0.clone()).or_default().clone()
        };
        secret.get_or_init(|| self.from.resolve(reference)).await.clone()
    }
}

/// The one password that a person has given.
struct Given(SecretString);

#[async_trait]
impl Secrets for Given {
    async fn resolve(&self, _: &SecretRef) -> Result<SecretString, String> {
        Ok(self.0.clone())
    }
}

/// The name in a SQLite database's directory that members open; the lockout method `path-per-epoch` removes and restores
/// it (`database::engines::sqlite`).
const SQLITE_LINK: &str = "current";

/// Where what serves opens a database that is a file; `None` for one with a server.
pub(crate) fn serving_path(spec: &DatabaseSpec) -> Option<PathBuf> {
    let directory = spec.instances.first().filter(|_| !spec.engine.has_server())?;
    Some(Path::new(directory).join(SQLITE_LINK))
}

#[derive(Clone)]
pub(crate) struct Engines {
    means: Means,
    /// Held by whoever tries a database out: two people may ask at once, and the acts of two would meet.
    trials: Arc<Mutex<BTreeMap<DatabaseName, Arc<Alone>>>>,
}

/// One at a time.
pub(crate) type Alone = tokio::sync::Mutex<()>;

impl Engines {
    pub(crate) fn new(settings: &HostSettings) -> Self {
        let means = database_means(settings.data_dir.clone(), settings.database_programs.clone());
        Self { means, trials: Arc::default() }
    }

    /// The same for one look, which asks for each secret once, and finds out whether its logins get in now.
    pub(crate) fn for_one_look(&self) -> Self {
        let secrets = Arc::new(Fetched { from: self.means.secrets.clone(), kept: Mutex::default() });
        Self { means: Means { secrets, recent: None, ..self.means.clone() }, trials: self.trials.clone() }
    }

    /// The same with this password for every login.
    pub(crate) fn with_password(self, password: SecretString) -> Self {
        Self { means: Means { secrets: Arc::new(Given(password)), ..self.means }, ..self }
    }

    /// The same for a trial, whose programs run while this host serves users.
    pub(crate) fn by_day(&self) -> Self {
        let programs = Arc::new(HostPrograms(Priority::Low));
        Self { means: Means { programs, ..self.means.clone() }, trials: self.trials.clone() }
    }

    /// What is held while the database `name` is tried out.
    pub(crate) fn trial(&self, name: &DatabaseName) -> Arc<Alone> {
        let mut trials = self.trials.lock().unwrap_or_else(PoisonError::into_inner);
        trials.entry(name.clone()).or_default().clone()
    }

    pub(crate) fn open(
        &self,
        name: &DatabaseName,
        spec: &DatabaseSpec,
    ) -> Result<Arc<dyn DatabaseAdapter>, Failure> {
        database::dispatch::adapter(name, spec, &self.means).map(Arc::from)
    }

    /// The adapter of a database that the work names.
    pub(crate) fn of(
        &self,
        targets: &Targets,
        name: &DatabaseName,
    ) -> Result<Arc<dyn DatabaseAdapter>, Failure> {
        self.open(name, spec_of(targets, name)?)
    }

    /// The same for a step that acts on it, and may do so only on the primary that the log knows.
    pub(crate) fn during(
        &self,
        work: &Work,
        name: &DatabaseName,
    ) -> Result<Arc<dyn DatabaseAdapter>, Failure> {
        let mut adapter = database::dispatch::adapter(name, spec_of(&work.targets, name)?, &self.means)?;
        if let Some(history) = History::from_inputs(&work.inputs, name) {
            adapter.set_history(history);
        }
        Ok(adapter.into())
    }

    /// The adapters of all databases of the work.
    pub(crate) fn all(
        &self,
        targets: &Targets,
    ) -> Result<BTreeMap<DatabaseName, Arc<dyn DatabaseAdapter>>, Failure> {
        targets.databases.iter().map(|(name, spec)| Ok((name.clone(), self.open(name, spec)?))).collect()
    }
}

fn spec_of<'t>(targets: &'t Targets, name: &DatabaseName) -> Result<&'t DatabaseSpec, Failure> {
    targets.databases.get(name).ok_or_else(|| {
        HostCode::TargetMissing.failure(format!("the plan has no connection to database {name}"))
    })
}
