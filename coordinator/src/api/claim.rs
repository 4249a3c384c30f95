//! A starting agent asks whether another one lives under its name. Whoever is asked looks: at the incumbent's own
//! address, and at when it was last heard.

use super::Api;
use crate::{limits, peers::incumbents::Speaker};
use lockkeeper_core::{ids::MemberName, time::Millis};
use lockkeeper_proto::{
    client::group::{Claimed, GroupClient},
    port::{AgentInstance, Group as _},
    transport::{ExpectedPeer, TransportError},
};
use std::io;

/// For the incumbent to answer: it may be busy, but it is one round trip away.
const LOOK: Millis = Millis(1_500);

/// What the incumbent's address says.
enum Seen {
    /// Another running answers there.
    Alive,
    /// Nothing listens there.
    Gone,
    /// No answer, which proves nothing.
    Silent,
}

/// Keeps for the operators that a machine has a member's identity beside the member itself.
pub(super) fn copy_heard(api: &Api, name: &MemberName, speaker: &Speaker) {
    api.sightings.copy_heard(name, speaker.from, api.clock.boot(), api.clock.wall_ms());
}

pub(super) async fn claim(api: &Api, name: &MemberName, speaker: Speaker) -> Claimed {
    let view = api.group.follow().borrow().clone();
    let address = view.state.nodes.get(name).map(|node| node.address.clone());
    let seen = match &address {
        Some(address) if *name != api.me => look(api, name, address, &speaker.instance).await,
        Some(_) => Seen::Alive,
        None => Seen::Gone,
    };
    match seen {
        Seen::Alive => {
            let address = address.unwrap_or_default();
            tracing::warn!(code = "LK3311", member = %name, from = ?speaker.from, "a second agent claims the name of a running one");
            copy_heard(api, name, &speaker);
            Claimed::Alive(format!("{name} is running and answers at {address}"))
        }
        Seen::Gone => {
            api.incumbents.adopt(name, speaker, api.clock.boot());
            Claimed::Free { quorum: view.quorum }
        }
        Seen::Silent => match api.incumbents.hear(name, &speaker, api.clock.boot()) {
            Ok(()) => Claimed::Free { quorum: view.quorum },
            Err(rivalry) => Claimed::Recent(rivalry.to_string()),
        },
    }
}

/// Whether an agent answers as this member now: then its host is not off.
pub(super) async fn answers(api: &Api, member: &MemberName) -> bool {
    let Some(address) = api.group.follow().borrow().state.nodes.get(member).map(|node| node.address.clone())
    else {
        return false;
    };
    matches!(who(api, member, &address).await, Some(Ok(_)))
}

/// Which running answers as this member at that address; none: no answer in time.
async fn who(api: &Api, name: &MemberName, address: &str) -> Option<Result<AgentInstance, tonic::Status>> {
    let channel = api.dialer.channel(address, ExpectedPeer::Member(name.clone()));
    let client = GroupClient::new(channel, limits::MESSAGE_MAX).speaking_as(&api.instance);
    tokio::time::timeout(LOOK.into(), client.who()).await.ok()
}

async fn look(api: &Api, name: &MemberName, address: &str, claimant: &AgentInstance) -> Seen {
    match who(api, name, address).await {
        Some(Ok(instance)) if instance == *claimant => Seen::Silent,
        Some(Ok(_)) => Seen::Alive,
        Some(Err(status)) => match TransportError::behind(&status) {
            Some(TransportError::Connect { source, .. })
                if source.kind() == io::ErrorKind::ConnectionRefused =>
            {
                Seen::Gone
            }
            Some(_) => Seen::Silent,
            // It answered, if only that it does not know the question.
            None if status.code() == tonic::Code::Unimplemented => Seen::Alive,
            None => Seen::Silent,
        },
        None => Seen::Silent,
    }
}
