//! Sends notices to people while this node leads, and commits what came of each.
//!
//! Which are due `core::rollout::notices` says. A leader that dies between sending and committing leaves the notice to the next
//! one, which sends it again under the same id.

use crate::{group::local_group::LocalGroup, limits};
use async_trait::async_trait;
use futures::future::join_all;
use lockkeeper_core::{
    cluster::{NoticeKind, NoticeRoute, Receiver},
    ids::{MemberName, RequestId},
    rollout::{
        Command, Facts, State,
        notices::{Errand, Notice, Sent},
    },
    time::{BootTime, LogTime, Millis},
    view::{Audience, service::errands},
};
use lockkeeper_proto::port::{Clock, Group as _, Proposal};
use std::{collections::BTreeMap, sync::Arc};
use tokio::sync::watch;
use tracing::{info, warn};

/// Carries a notice to whoever shall be told.
#[async_trait]
pub trait Messenger: Send + Sync + 'static {
    /// Hands a notice over; why it was not taken, if so. `console` is where people can look.
    async fn tell(&self, to: &Receiver, route: &NoticeRoute, notice: &Notice, console: &str) -> Sent;
}

pub struct Notices {
    pub me: MemberName,
    pub group: Arc<LocalGroup>,
    /// What the leader loop sees; none while this node does not lead.
    pub facts: watch::Receiver<Option<Facts>>,
    pub clock: Arc<dyn Clock>,
    pub messenger: Arc<dyn Messenger>,
}

impl Notices {
    pub async fn run(self) {
        let mut since: BTreeMap<String, BootTime> = BTreeMap::new();
        loop {
            self.clock.sleep(limits::NOTICE_TICK).await;
            let facts = self.facts.borrow().clone();
            let Some(facts) = facts else {
                since.clear();
                continue;
            };
            let state = self.group.follow().borrow().state.clone();
            let now = self.clock.boot();
            let wall = LogTime(self.clock.wall_ms());
            let mut due = errands(&state, &facts, wall);
            // Worth a copy of the state only now: cut out of a finished notice, output takes along what follows it.
            if !due.is_empty() {
                due = errands(&Audience::Others.state(&state), &facts, wall);
            }
            since.retain(|key, _| due.iter().any(|errand| errand.key == *key));
            due.retain(|errand| {
                let begun = *since.entry(errand.key.clone()).or_insert(now);
                now.since(begun) >= pause(errand)
            });
            join_all(due.iter().map(|errand| self.send(errand))).await;
            for errand in due {
                since.remove(&errand.key);
            }
        }
    }

    async fn send(&self, errand: &Errand) {
        let Errand { to, route, notice, .. } = errand;
        let console = console_url(&self.group.follow().borrow().state, &self.me);
        for result in errand.results(self.messenger.tell(to, route, notice, &console).await) {
            let key = &result.key;
            match &result.error {
                None => info!(notice = %notice.id, %to, "notice delivered"),
                Some(why) => {
                    warn!(code = "notice-failed", notice = %notice.id, %to, %key, %why, "notice not delivered")
                }
            }
            let id = RequestId(uuid::Uuid::now_v7().to_string());
            let proposal =
                Proposal { id, actor: None, trace: String::new(), command: Command::Notified(result) };
            if let Err(error) = self.group.propose_here(proposal).await {
                warn!(%error, notice = %notice.id, "cannot record the delivery; the notice will be sent again");
                return;
            }
        }
    }
}

/// The console of the sending node, which is known to be alive.
pub(crate) fn console_url(state: &State, sender: &MemberName) -> String {
    format!("https://{}/", state.nodes.get(sender).map_or("", |node| node.address.as_str()))
}

/// How long a notice waits before it is sent: a hold may be over in a moment, and who failed gets time to come back.
fn pause(errand: &Errand) -> Millis {
    match (errand.tries, errand.notice.kind) {
        (0, NoticeKind::Hold | NoticeKind::Gate) => limits::NOTICE_HOLD_LASTS,
        (0, NoticeKind::Halt | NoticeKind::ChangeAge | NoticeKind::Done | NoticeKind::Test) => Millis(0),
        (tries, _) => Millis(limits::NOTICE_AGAIN.0 << (tries.min(10) - 1)),
    }
}
