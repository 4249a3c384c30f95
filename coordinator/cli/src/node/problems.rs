//! Settings of `agent.toml` that the agent runs without, and outdated boot guards, for its log and for `doctor`.

use crate::systemd::{Systemd, guards::standing};
use async_trait::async_trait;
use lockkeeper_agent::settings::{Socket, SocketGroup};
use lockkeeper_core::observe::{FactsQuery, HostFacts, SettingProblem};
use lockkeeper_proto::port::Observer;
use tokio::sync::watch;

/// Adds them to what `host` observes.
pub(super) struct WithProblems<O> {
    pub host: O,
    pub socket: Option<SettingProblem>,
    pub certificate: watch::Receiver<Option<SettingProblem>>,
}

#[async_trait]
impl<O: Observer> Observer for WithProblems<O> {
    async fn observe(&self, query: &FactsQuery) -> HostFacts {
        let mut facts = self.host.observe(query).await;
        if query.machine {
            facts.settings.extend(self.socket.iter().cloned().chain(self.certificate.borrow().clone()));
            facts.settings.extend(tokio::task::spawn_blocking(outdated_guards).await.unwrap_or_default());
        }
        facts
    }
}

/// The boot guards of this host that give root the application's environment.
pub fn outdated_guards() -> Vec<SettingProblem> {
    let outdated = standing(&Systemd::default()).into_iter().filter(|guard| guard.outdated);
    outdated
        .map(|guard| SettingProblem {
            code: "LK7453".to_owned(),
            text: format!(
                "the boot guard in {} runs as root with the environment of {}",
                guard.file.display(),
                guard.unit
            ),
            remedy: "lockkeeper guard update, on that host".to_owned(),
        })
        .collect()
}

/// Logs and returns the problem if the socket's group was not `found`. On Windows the pipe has no group.
pub(super) fn check_socket_group(socket: &Socket, found: Option<u32>) -> Option<SettingProblem> {
    let (SocketGroup::Named(name), None, true) = (&socket.group, found, cfg!(unix)) else { return None };
    let text = format!(
        "[socket] group {name:?} was not in /etc/group when the agent started, so only root can use its socket"
    );
    if !socket.group_is_set {
        tracing::info!("{text}");
        return None;
    }
    let (code, remedy) =
        ("LK7140", "create the group or correct its name in agent.toml, then restart the agent");
    tracing::warn!(code, "{text}");
    Some(SettingProblem { code: code.to_owned(), text, remedy: remedy.to_owned() })
}
