//! Setting servers. Every reload closes clients' idle connections, so changes that arrive together share one.

use super::{Nginx, files, instance::Instance};
use crate::{HostCode, balancer::Admin};
use lockkeeper_agent::host::Failure;
use lockkeeper_setup::nginx::edit;
use std::{
    path::PathBuf,
    sync::{Mutex, PoisonError},
    time::Duration,
};
use tokio::sync::oneshot;

/// How long a drain waits for others, which begin a few commits apart. Users wait for all other changes, and those come one by one.
const GATHER: Duration = Duration::from_millis(250);

struct Change {
    file: PathBuf,
    /// A server and whether it is to be down. Without one, only the gate's line is brought up to date.
    server: Option<(String, bool)>,
    done: oneshot::Sender<Result<(), Failure>>,
}

static WAITING: Mutex<Vec<Change>> = Mutex::new(Vec::new());

impl Nginx {
    /// Puts a state into effect; there is none between in and out. Does not reload if it is in effect already.
    pub async fn set(&self, server: &str, admin: Admin) -> Result<(), Failure> {
        self.told(&[server]).await?;
        self.change(Some((server.to_owned(), admin != Admin::Ready))).await
    }

    pub(super) async fn change(&self, server: Option<(String, bool)>) -> Result<(), Failure> {
        let (nginx, instance) = (self.clone(), self.instance().await?.clone());
        let (file, (done, outcome)) = (self.file(&instance), oneshot::channel());
        let drains = server.as_ref().is_some_and(|(_, down)| *down);
        let change = Change { file: file.clone(), server, done };
        WAITING.lock().unwrap_or_else(PoisonError::into_inner).push(change);
        // A task of its own, so that a cancelled step leaves no untested file behind.
        tokio::spawn(async move {
            if drains {
                tokio::time::sleep(GATHER).await;
            }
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
        let wanted: Vec<&(String, bool)> =
            changes.iter().filter_map(|change| change.server.as_ref()).collect();
        let after =
            wanted.iter().fold(before.clone(), |text, (server, down)| edit::set_down(&text, server, *down));
        let after = edit::with_gate(&after, self.gate(instance).report().map(|gate| gate.port));
        let servers: Vec<&str> = wanted.iter().map(|(server, _)| server.as_str()).collect();
        // Configuration management may have taken the include away.
        let test = async || {
            let configuration = instance.tested().await?;
            self.verify(instance, &configuration, &servers).map(|()| configuration)
        };
        if after == before && after == loaded {
            return test().await.map(drop);
        }
        let (file, record) = (self.file(instance), self.loaded_file(instance));
        // Until the reload is verified, the workers may have either state of these servers.
        let changed = lockkeeper_setup::nginx::servers(&loaded)
            .into_iter()
            .filter(|line| servers.iter().any(|s| line.is(s)));
        files::replace(
            &record,
            &edit::cut(&loaded, &changed.map(|line| line.span).collect::<Vec<_>>(), "").0,
        )?;
        files::replace(&file, &after)?;
        let outcome = async { instance.reload(&test().await?).await };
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
