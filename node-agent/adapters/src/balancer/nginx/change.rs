//! Setting servers. Every reload closes clients' idle connections, so changes that arrive together share one.

use super::{Nginx, files, instance::Instance};
use crate::{HostCode, balancer::Admin};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::nginx::edit;
use std::{
    path::PathBuf,
    sync::{Mutex, PoisonError},
    time::Duration,
};
use tokio::sync::oneshot;

/// How long a change waits for others. Steps of one stage begin a few commits apart.
const GATHER: Duration = Duration::from_millis(250);

struct Change {
    file: PathBuf,
    server: String,
    down: bool,
    done: oneshot::Sender<Result<(), Failure>>,
}

static WAITING: Mutex<Vec<Change>> = Mutex::new(Vec::new());

impl Nginx {
    /// Puts a state into effect; there is none between in and out. Does not reload if it is in effect already.
    pub async fn set(&self, server: &str, admin: Admin) -> Result<(), Failure> {
        self.told(&[server]).await?;
        let (nginx, instance) = (self.clone(), self.instance().await?.clone());
        let (file, (done, outcome)) = (self.file(&instance), oneshot::channel());
        let change =
            Change { file: file.clone(), server: server.to_owned(), down: admin != Admin::Ready, done };
        WAITING.lock().unwrap_or_else(PoisonError::into_inner).push(change);
        // A task of its own, so that a cancelled step leaves no untested file behind.
        tokio::spawn(async move {
            tokio::time::sleep(GATHER).await;
            let lock = files::lock(&instance.directory).await;
            let mut changes: Vec<Change> = WAITING
                .lock()
                .unwrap_or_else(PoisonError::into_inner)
                .extract_if(.., |c| c.file == file)
                .collect();
            changes.retain(|change| !change.done.is_closed());
            let outcome = match lock {
                _ if changes.is_empty() => return,
                Ok(_held) => nginx.apply(&instance, &changes).await,
                Err(failure) => Err(failure),
            };
            for change in changes {
                let _cancelled = change.done.send(outcome.clone());
            }
        });
        outcome.await.unwrap_or_else(|_| Err(HostCode::NginxReload.failure("the change was interrupted")))
    }

    async fn apply(&self, instance: &Instance, changes: &[Change]) -> Result<(), Failure> {
        let (before, loaded) = self.texts(instance, &instance.workers()?)?;
        let after = changes
            .iter()
            .fold(before.clone(), |text, change| edit::set_down(&text, &change.server, change.down));
        let servers: Vec<&str> = changes.iter().map(|change| change.server.as_str()).collect();
        // Configuration management may have taken the include away.
        let test = async || self.verify(instance, &instance.tested().await?, &servers);
        if after == before && after == loaded {
            return test().await;
        }
        let (file, record) = (self.file(instance), self.loaded_file(instance));
        // Until the reload is verified, the workers may have either state of these servers.
        let changed = lockkeeper_core::nginx::servers(&loaded)
            .into_iter()
            .filter(|line| servers.iter().any(|s| line.is(s)));
        files::replace(
            &record,
            &edit::cut(&loaded, &changed.map(|line| line.span).collect::<Vec<_>>(), "").0,
        )?;
        files::replace(&file, &after)?;
        let outcome = async {
            test().await?;
            instance.reload().await
        };
        let Err(failure) = outcome.await else { return files::replace(&record, &after) };
        files::replace(&file, &before)?;
        if failure.code == HostCode::NginxReload.as_str() {
            // In case the first one was only slow.
            let _failed_again = instance.signal_reload().await;
        }
        files::replace(&record, &loaded)?;
        Err(Failure { text: format!("{}; {} was put back", failure.text, file.display()), ..failure })
    }
}
