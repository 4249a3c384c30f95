//! Whether this process may be the node its files say: the machine is compared, then the peers are asked. Only then
//! is the store opened. Who is not trusted stands in quarantine.

use super::{
    NodeError,
    place::taken,
    quarantine::{Ended, stand},
};
use lockkeeper_agent::{
    clock::SystemClock,
    data::{DataDir, PEERS},
    identity::{Fingerprint, Identity, IdentityError, IdentityVerdict, Strength, WEAK, compare},
    journal::{Disk as _, FsDisk},
    platform::{boot_id, signals},
    quarantine::Reason,
    settings::Settings,
};
use lockkeeper_coordinator::{
    peers::claim::{Claim, ClaimAnswer},
    pki::PkiStore,
};
use lockkeeper_core::ids::MemberName;
use lockkeeper_proto::{
    port::{AgentInstance, Clock, View},
    transport::{Revocations, Tls, TlsDialer},
};
use std::{path::PathBuf, sync::Arc, time::Duration};
use tokio::sync::watch;
use tracing::{error, warn};

/// Between two questions to the peers while a weak identity waits for their word.
const ASK_AGAIN: Duration = Duration::from_secs(5);

/// Between two looks of a running agent at its machine. Whoever is copied with its memory is refused by its peers for as long.
const LOOK_EVERY: Duration = Duration::from_secs(5);

/// Between two words of a copy to the group that it is there.
const TELL_EVERY: Duration = Duration::from_secs(60);

/// For the group to hear of a copy before that cuts its own network.
const TOLD_WITHIN: Duration = Duration::from_secs(1);

/// More than the peers of the largest group with the longest names.
const PEERS_MAX: u64 = 256 * 1024;

/// A node that may open its store.
pub struct Trusted {
    pub identity: Identity,
    /// Which running of it this is.
    pub instance: AgentInstance,
}

/// The identity, once nothing speaks against it; none if the agent was told to stop while it stood in quarantine.
pub async fn trusted(settings: &Settings, data: &DataDir) -> Result<Option<Trusted>, NodeError> {
    let boot = boot_id(&settings.machine.root);
    let instance = AgentInstance::new(boot.as_deref(), uuid::Uuid::now_v7());
    let note = data.quarantine();
    if let Some(rival) = Reason::kept(&note).map_err(|e| directory(note, e))? {
        stand(settings, &rival, telling(settings, &rival)).await?;
        return Ok(None);
    }
    let suspicion = match identity(settings, data) {
        Ok(identity) => {
            let rival = match claim(settings, &instance)?.ask().await {
                ClaimAnswer::Free { .. } => replaced(settings).await,
                ClaimAnswer::Rival(why) => Some(why),
            };
            match rival {
                None => return Ok(Some(Trusted { identity, instance })),
                Some(why) => Reason::Rival(why),
            }
        }
        Err(error) => match Reason::of(&error) {
            Some(reason) => reason,
            None => return Err(error.into()),
        },
    };
    match &suspicion {
        Reason::Weak(_) => {}
        Reason::Rival(why) => {
            keep(data, &suspicion)?;
            // Those who were asked know; whoever else runs the original is told, too.
            drop(tokio::time::timeout(TOLD_WITHIN, tell_copy(settings, why)).await);
            stand(settings, &suspicion, telling(settings, &suspicion)).await?;
            return Ok(None);
        }
        Reason::Machine(_) => {
            stand(settings, &suspicion, std::future::pending()).await?;
            return Ok(None);
        }
    }
    // Looked at before its network is cut.
    let replaced = replaced(settings).await;
    let sealed = load(data)?;
    let asking = claim(settings, &instance)?;
    match stand(settings, &suspicion, confirmed(settings, &asking, data, replaced)).await? {
        Ended::Told => Ok(None),
        Ended::Released => {
            warn!(
                code = "LK6212",
                "a running peer confirms that the original is not alive: the identity is now bound to this machine"
            );
            Ok(Some(Trusted { identity: sealed_anew(settings, data, sealed)?, instance }))
        }
    }
}

/// Keeps the note of a rival, so that a restart does not forget it.
pub fn keep(data: &DataDir, reason: &Reason) -> Result<(), NodeError> {
    let path = data.quarantine();
    Ok(reason.keep(&path, SystemClock.wall_ms()).map_err(|e| directory(path, e))?)
}

/// Why another machine is this node although no agent lives under its name: that of the original may only be stopped. A node
/// that never noted others is too young to have been copied with a place of its own.
async fn replaced(settings: &Settings) -> Option<String> {
    if settings.data.join(PEERS).exists() { taken(settings).await } else { None }
}

/// Tells the group, and the original itself where it can be reached, that this machine is a copy.
pub async fn tell_copy(settings: &Settings, why: &str) {
    let instance = AgentInstance::new(boot_id(&settings.machine.root).as_deref(), uuid::Uuid::now_v7());
    match claim(settings, &instance) {
        Ok(mut telling) => {
            telling.peers.push((telling.me.clone(), settings.advertise.clone()));
            telling.tell_copy(why).await;
        }
        Err(error) => warn!(%error, "cannot report this copy to the cluster"),
    }
}

/// Never done: tells the group again and again that a copy is here, so that nobody has to find out. One that cuts its own
/// network has told it before.
async fn telling(settings: &Settings, reason: &Reason) {
    if settings.isolation.configured {
        return std::future::pending().await;
    }
    loop {
        tell_copy(settings, &reason.text()).await;
        tokio::time::sleep(TELL_EVERY).await;
    }
}

/// Writes down whom to ask at the next start, whenever the group's nodes change.
pub async fn remember_peers(mut views: watch::Receiver<Arc<View>>, me: MemberName, path: PathBuf) {
    let mut known = None;
    loop {
        let state = views.borrow_and_update().state.clone();
        let others = state.nodes.iter().filter(|(name, _)| **name != me);
        let peers: Vec<(MemberName, String)> =
            others.map(|(n, node)| (n.clone(), node.address.clone())).collect();
        if known.as_ref() != Some(&peers) {
            let written = serde_json::to_vec(&peers)
                .map_err(std::io::Error::other)
                .and_then(|text| FsDisk::new(&path)?.replace(&text));
            match written {
                Ok(()) => known = Some(peers),
                Err(error) => {
                    warn!(code = "LK7117", %error, "cannot save the list of peers for the next start")
                }
            }
        }
        if views.changed().await.is_err() {
            return;
        }
    }
}

/// Done when the machine under this process has become another one. A virtual machine that is copied or taken back with its
/// memory goes on in the middle, without any start. Cards may come and go: they only count at a start.
pub async fn moved(settings: &Settings, identity: &Identity) -> IdentityError {
    let (root, sources) = (&settings.machine.root, &settings.machine.sources);
    loop {
        tokio::time::sleep(LOOK_EVERY).await;
        let now = Fingerprint::seal(&identity.cluster, &signals(root, sources));
        if let IdentityVerdict::Changed { changes, reverted } = compare(&identity.fingerprint, &now, sources)
        {
            return IdentityError::Machine { name: identity.name.clone(), changes, reverted };
        }
    }
}

/// Done when a running peer said that the original is not alive; never once one said that it is.
async fn confirmed(settings: &Settings, asking: &Claim, data: &DataDir, replaced: Option<String>) {
    loop {
        let answer = match (asking.ask().await, &replaced) {
            (ClaimAnswer::Free { confirmed: true }, Some(why)) => ClaimAnswer::Rival(why.clone()),
            (answer, _) => answer,
        };
        match answer {
            ClaimAnswer::Free { confirmed: true } => return,
            ClaimAnswer::Free { confirmed: false } => tokio::time::sleep(ASK_AGAIN).await,
            ClaimAnswer::Rival(why) => {
                let reason = Reason::Rival(why);
                error!(code = reason.code(), "{}", reason.text());
                if let Err(error) = keep(data, &reason) {
                    error!(%error, "cannot record the duplicate agent: a restart will check again");
                }
                return telling(settings, &reason).await;
            }
        }
    }
}

fn claim(settings: &Settings, instance: &AgentInstance) -> Result<Claim, NodeError> {
    let pki = settings.data.join("pki");
    let credentials = PkiStore::open(&pki)?.load_node()?.ok_or(NodeError::NoCertificate { path: pki })?;
    let peers = peers(settings);
    tracing::debug!(name = %settings.name, peers = peers.len(), "asking the peers");
    Ok(Claim {
        me: settings.name.clone(),
        instance: instance.clone(),
        peers,
        dialer: Arc::new(TlsDialer::new(Tls::new(credentials, Revocations::none())?)),
        clock: Arc::new(SystemClock),
    })
}

/// The other nodes, as the group last named them. A list that cannot be read is a list of nobody: the running peers' own
/// refusal is the second line.
pub fn peers(settings: &Settings) -> Vec<(MemberName, String)> {
    let path = settings.data.join(PEERS);
    let bytes = FsDisk::new(&path).and_then(|mut disk| disk.read(PEERS_MAX));
    bytes.ok().flatten().and_then(|bytes| serde_json::from_slice(&bytes).ok()).unwrap_or_default()
}

fn identity(settings: &Settings, data: &DataDir) -> Result<Identity, IdentityError> {
    let (root, sources) = (&settings.machine.root, &settings.machine.sources);
    let checked = load(data)?.check(&settings.name, &signals(root, sources), sources)?;
    if checked.strength == Strength::Weak {
        warn!("{WEAK}");
    }
    Ok(checked.identity)
}

fn load(data: &DataDir) -> Result<Identity, IdentityError> {
    Identity::load(&mut disk(data)?)
}

fn sealed_anew(settings: &Settings, data: &DataDir, identity: Identity) -> Result<Identity, IdentityError> {
    let machine = &settings.machine;
    let fingerprint = Fingerprint::seal(&identity.cluster, &signals(&machine.root, &machine.sources));
    let anew = Identity { fingerprint, ..identity };
    anew.replace(&mut disk(data)?)?;
    Ok(anew)
}

fn disk(data: &DataDir) -> Result<FsDisk, IdentityError> {
    let path = data.identity();
    FsDisk::new(&path).map_err(|e| directory(path, e))
}

fn directory(path: PathBuf, source: std::io::Error) -> IdentityError {
    IdentityError::Directory { path, source }
}
