//! Asks for the group's word about this member, and whether it is a word about this host: the local agent first, then
//! the peers, who answer a copy as they answer the member.

use super::{
    place::{place, told_taken},
    trust::peers,
};
use crate::{
    connect::{self, Where},
    error::CliError,
};
use futures::future::join_all;
use lockkeeper_agent::{clock::SystemClock, quarantine::Reason, settings::Settings};
use lockkeeper_coordinator::{limits::MESSAGE_MAX, pki::PkiStore};
use lockkeeper_core::{
    guard::{Asked, Heard, Whose, whose},
    ids::MemberName,
    rollout::State,
    time::Millis,
    view::StatusView,
};
use lockkeeper_proto::{
    client::operator::{OperatorClient, ViewKind},
    port::Clock as _,
    transport::{Dialer as _, ExpectedPeer, Revocations, Tls, TlsDialer},
};
use std::{collections::BTreeMap, path::PathBuf, time::Duration};

/// For the local agent, then for all peers at once, to confirm with a quorum. An election takes about a second.
const CONFIRMED_WITHIN: Duration = Duration::from_secs(3);
/// Between two rounds, while an agent starts or a leader is elected.
const AGAIN: Duration = Duration::from_millis(300);

pub enum Word {
    /// A quorum confirmed this view, and it is about this host.
    Confirmed(Box<StatusView>),
    /// Nobody could say, each with the reason.
    None(Vec<String>),
    /// This host's own agent stands in quarantine, and tells whom it can.
    Quarantine(String),
    /// Another machine is this member.
    Another(String),
    /// Nobody could say, and this host is not where the member was.
    Astray(Vec<String>),
}

/// What this host's agent says.
enum Own {
    Confirms(Box<StatusView>),
    Quarantine(String),
    /// It is not there, only starts, or hears no quorum.
    Silent(String),
}

/// Asks until it is clear, for [`lockkeeper_core::guard::PATIENCE`] and the last answers.
pub async fn word(settings: &Settings, state: Option<&State>) -> Word {
    let begun = SystemClock.boot();
    let waited = || SystemClock.boot().since(begun);
    loop {
        let mut whys = match own(settings).await {
            Own::Confirms(view) => return Word::Confirmed(view),
            Own::Quarantine(why) => return Word::Quarantine(why),
            Own::Silent(why) => vec![why],
        };
        let without = waited();
        let (peers, place) = tokio::join!(by_peers(settings, state), place(settings));
        let told = match &peers {
            Ok(told) => told.heard,
            Err(why) => {
                whys.push(why.clone());
                Heard::Unknown
            }
        };
        match (whose(Asked { without, waited: waited(), heard: told, place }), peers) {
            (Whose::Open, _) => tokio::time::sleep(AGAIN).await,
            (Whose::This, Ok(told)) => return Word::Confirmed(told.view),
            (Whose::Another, _) => {
                // The agent that was heard may have become this host's own while the peers were asked.
                return match own(settings).await {
                    Own::Confirms(view) => Word::Confirmed(view),
                    Own::Quarantine(why) => Word::Quarantine(why),
                    Own::Silent(_) => Word::Another(match told {
                        Heard::Ago(Millis(ms)) if place != lockkeeper_core::guard::AddressLocation::Taken => {
                            format!(
                                "another agent has the name {} and was seen {ms} ms ago, while this host's agent was silent",
                                settings.name
                            )
                        }
                        Heard::Ago(_) | Heard::Never | Heard::Unknown => told_taken(settings),
                    }),
                };
            }
            (Whose::Astray, _) => {
                whys.push(format!(
                    "this node's last known address is {0}, which this host does not have; check that its network \
                     is up, or if it has another address now, write it into agent.toml (advertise)",
                    settings.advertise
                ));
                return Word::Astray(whys);
            }
            (Whose::This | Whose::Nobody, _) => return Word::None(whys),
        }
    }
}

async fn own(settings: &Settings) -> Own {
    let place = Where {
        context: None,
        socket: Some(settings.socket.path.clone()),
        contexts: Some(PathBuf::from("/nonexistent")),
    };
    let asked = async { place.session()?.view(ViewKind::Status, true).await };
    match tokio::time::timeout(CONFIRMED_WITHIN, asked).await {
        Ok(Ok(json)) => match fresh(&json) {
            Ok(view) => Own::Confirms(Box::new(view)),
            Err(why) => Own::Silent(format!("the agent: {why}")),
        },
        Ok(Err(CliError::Answered { code: Some(code), text, .. })) if Reason::has_code(&code) => {
            Own::Quarantine(format!("{code}: {text}"))
        }
        Ok(Err(error)) => Own::Silent(format!("the agent: {error}")),
        Err(_) => Own::Silent(format!("the agent did not confirm within {} s", CONFIRMED_WITHIN.as_secs())),
    }
}

fn fresh(json: &str) -> Result<StatusView, String> {
    let view: StatusView = serde_json::from_slice(json.as_bytes()).map_err(|e| e.to_string())?;
    if view.stamp.stale { Err("it has no quorum".to_owned()) } else { Ok(view) }
}

/// What the peers that hear a quorum say.
struct Told {
    view: Box<StatusView>,
    /// The latest word of any agent with this node's name.
    heard: Heard,
}

/// A view is asked for, as every build answers it: the question changes nothing for who has this node's name.
async fn by_peers(settings: &Settings, state: Option<&State>) -> Result<Told, String> {
    let mut all: BTreeMap<MemberName, String> = peers(settings).into_iter().collect();
    for (name, node) in
        state.iter().flat_map(|state| &state.nodes).filter(|(name, _)| **name != settings.name)
    {
        all.insert(name.clone(), node.address.clone());
    }
    let credentials = PkiStore::open(settings.data.join("pki")).and_then(|store| store.load_node());
    let credentials = credentials.map_err(|e| e.to_string())?.ok_or("this node has no certificate")?;
    let dialer = TlsDialer::new(Tls::new(credentials, Revocations::none()).map_err(|e| e.to_string())?);
    let asks = all.iter().map(|(name, address)| {
        let channel = dialer.channel(address, ExpectedPeer::Member(name.clone()));
        async move {
            let client = OperatorClient::new(channel, MESSAGE_MAX);
            // Each has a limit of its own: one whose packets vanish must not hide another's answer.
            match tokio::time::timeout(CONFIRMED_WITHIN, client.view(ViewKind::Status, true)).await {
                Ok(Ok(json)) => fresh(&json).map_err(|why| format!("{name}: {why}")),
                Ok(Err(status)) => Err(format!("{name}: {}", connect::reason(&status))),
                Err(_) => Err(format!("{name} did not confirm within {} s", CONFIRMED_WITHIN.as_secs())),
            }
        }
    });
    let (mut views, mut whys) = (Vec::new(), Vec::new());
    for answer in join_all(asks).await {
        match answer {
            Ok(view) => views.push(view),
            Err(why) => whys.push(why),
        }
    }
    let heard = heard(&views, &settings.name);
    match views.into_iter().next() {
        Some(_) if heard == Heard::Unknown => {
            Err(format!("the leader did not report its last contact with {}", settings.name))
        }
        Some(view) => Ok(Told { view: Box::new(view), heard }),
        None if whys.is_empty() => Err("there is no peer to ask".to_owned()),
        None => Err(whys.join("; ")),
    }
}

/// The latest word of an agent named `me` that any of these views knows of. That there was none only a leader can say.
fn heard(views: &[StatusView], me: &MemberName) -> Heard {
    let silence = |view: &StatusView| view.members.iter().find(|m| m.name == me.as_str())?.last_seen;
    let led = |view: &StatusView| view.stamp.leader.as_ref() == Some(&view.stamp.source);
    match views.iter().filter_map(silence).min() {
        Some(ms) => Heard::Ago(Millis(ms)),
        None if views.iter().any(led) => Heard::Never,
        None => Heard::Unknown,
    }
}
