//! Tells people what `[[notify]]` says, from this host while it leads.

use async_trait::async_trait;
use lockkeeper_adapters::{
    mail,
    notify::{chat, post, run},
};
use lockkeeper_coordinator::leader::notices::Messenger;
use lockkeeper_core::{
    cluster::{NoticeRoute, Receiver},
    rollout::notices::{Notice, Sent},
};
use lockkeeper_pages::Message;
use std::collections::BTreeMap;

pub struct NodePrograms {
    /// Whether this host's own policy lets the agent run commands of the cluster file.
    pub allowed: bool,
    /// `[console] public_url`, which replaces the agent's own address in links.
    pub public_url: Option<String>,
}

#[async_trait]
impl Messenger for NodePrograms {
    async fn tell(&self, to: &Receiver, route: &NoticeRoute, notice: &Notice, console: &str) -> Sent {
        let console = self.public_url.as_deref().unwrap_or(console);
        // Plain data with text keys always serialises.
        let json = serde_json::to_string(notice).unwrap_or_default();
        match to {
            Receiver::Webhook(address) => post(address, route, &json).await?,
            Receiver::Chat(room) => {
                let said = Message::new(notice, console).json(room.format);
                chat(room, route, &notice.id, &said.to_string()).await?;
            }
            Receiver::Mail(to) => {
                let said = Message::new(notice, console);
                // Mailboxes drop a Message-ID that they know, and two clusters may have the same notice id.
                let id = format!("{}.{}", notice.id, notice.cluster);
                return mail::send(to, route, &id, &said.title, &said.plain()).await;
            }
            Receiver::Run(_) if !self.allowed => {
                return Err("[policy] actions in this host's agent.toml do not allow `run`".to_owned());
            }
            Receiver::Run(argv) => {
                let env = BTreeMap::from([
                    ("LOCKKEEPER_NOTICE_ID".to_owned(), notice.id.clone()),
                    ("LOCKKEEPER_NOTICE_KIND".to_owned(), notice.kind.to_string()),
                ]);
                run(argv, env, &json).await.map_err(|failure| failure.to_string())?;
            }
        }
        Ok(BTreeMap::new())
    }
}
