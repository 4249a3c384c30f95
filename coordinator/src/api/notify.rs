//! Test notices, sent by the messenger that sends real ones.

use super::{Api, plans::precondition};
use crate::{leader::notices::console_url, limits};
use futures::future::join_all;
use lockkeeper_core::{
    cluster::ClusterSpec,
    ids::MemberName,
    rollout::{
        State,
        notify_test::{TestReport, TestResult, notice, results},
    },
    time::LogTime,
};
use lockkeeper_proto::{
    client::group::GroupClient,
    pb::OperatorNotifyTestRequest,
    port::{Group as _, View},
    transport::{TransportError, is_silence},
};
use std::sync::Arc;
use tonic::{Code, Status};

/// There is no target, or no such sender.
const NOT_SENT: &str = "LK3111";

impl Api {
    /// Lets the requested nodes send; returns a [`TestReport`] as JSON.
    pub(super) async fn notify_test(
        &self,
        request: &OperatorNotifyTestRequest,
        requested_by: &str,
    ) -> Result<String, Status> {
        let view = self.newest_view().await;
        let (spec, nodes) = (with_targets(&view.state)?, &view.state.nodes);
        let voters = self.group.consensus().leadership().borrow().voter_names();
        let senders = nodes.iter().filter(|(name, _)| match request.from.as_str() {
            _ if request.all_voters => voters.contains(name),
            "" => *name == view.leader.as_ref().unwrap_or(&self.me),
            from => name.as_str() == from,
        });
        let sending = senders.map(|(name, node)| self.test_from(name, &node.address, spec, requested_by));
        let answers = join_all(sending.collect::<Vec<_>>()).await;
        if answers.is_empty() {
            let voters: Vec<&str> = voters.iter().map(MemberName::as_str).collect();
            let text = format!("no node {:?} has joined; the voters are {}", request.from, voters.join(", "));
            return Err(precondition(NOT_SENT, text));
        }
        serde_json::to_string(&TestReport { results: answers.concat() })
            .map_err(|e| Status::internal(e.to_string()))
    }

    async fn test_from(
        &self,
        node: &MemberName,
        address: &str,
        spec: &ClusterSpec,
        requested_by: &str,
    ) -> Vec<TestResult> {
        let call = |channel| async {
            GroupClient::new(channel, limits::MESSAGE_MAX).notify_test(requested_by).await
        };
        let answer = if *node == self.me {
            self.send_test_notice(requested_by).await
        } else {
            self.links.ask(node, address, call).await
        };
        answer.unwrap_or_else(|status| {
            let failed = Err(match TransportError::behind(&status) {
                Some(error) => format!("cannot reach the agent on {node}: {error}"),
                None if status.code() == Code::Unimplemented => {
                    format!("the agent on {node} is older than 0.3.0")
                }
                None if is_silence(&status) => format!("the agent on {node} did not answer"),
                None => status.message().to_owned(),
            });
            spec.notify
                .iter()
                .zip(1..)
                .flat_map(|(notify, entry)| results(node, entry, &notify.to, &failed))
                .collect()
        })
    }

    /// Sends from this node to all targets at once, without retries.
    pub(super) async fn send_test_notice(&self, requested_by: &str) -> Result<Vec<TestResult>, Status> {
        let view = self.newest_view().await;
        let spec = with_targets(&view.state)?;
        let Some(messenger) = &self.messenger else {
            return Err(precondition(NOT_SENT, format!("{} does not send notices", self.me)));
        };
        let notice = notice(&spec.cluster, &self.me, requested_by, LogTime(self.clock.wall_ms()));
        tracing::info!(notice = %notice.id, requested_by, "sending a test notice");
        let console = console_url(&view.state, &self.me);
        let sending: Vec<_> = spec
            .notify
            .iter()
            .map(|notify| messenger.tell(&notify.to, &notify.route, &notice, &console))
            .collect();
        let sent = join_all(sending).await;
        let entries = spec.notify.iter().zip(sent).zip(1..);
        Ok(entries.flat_map(|((notify, sent), entry)| results(&self.me, entry, &notify.to, &sent)).collect())
    }

    /// Includes a cluster file that was applied a moment ago. Without a quorum the local state will do.
    async fn newest_view(&self) -> Arc<View> {
        self.group.read().await.unwrap_or_else(|_| self.group.follow().borrow().clone())
    }
}

fn with_targets(state: &State) -> Result<&ClusterSpec, Status> {
    match &state.config {
        Some(config) if !config.spec.notify.is_empty() => Ok(&config.spec),
        Some(_) | None => Err(precondition(NOT_SENT, "no [[notify]] target is configured".to_owned())),
    }
}
