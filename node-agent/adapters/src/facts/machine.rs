//! How this machine is, for `doctor`: its clock, its room, and what its identity proves. Looks only.

use crate::{clock, spawn::proc, systemd};
use lockkeeper_agent::{
    identity::{Identity, Signal, Strength, WEAK},
    journal::FsDisk,
};
use lockkeeper_core::observe::{MachineFacts, Room};
use lockkeeper_database::backup::space;
use std::{
    net::{IpAddr, UdpSocket},
    path::{Path, PathBuf},
};

/// Looks at the agent's data directory and those where backup sets go.
pub async fn look(data: PathBuf, backups: Vec<String>) -> MachineFacts {
    let looked = tokio::task::spawn_blocking(move || {
        let mut rooms = vec![room(&data)];
        for directory in backups.iter().filter(|directory| !directory.is_empty()) {
            rooms.push(room(Path::new(directory)));
        }
        (identity(&data.join("identity")), rooms)
    });
    let ((weak, machine_id), rooms) = match looked.await {
        Ok(looked) => looked,
        Err(error) => ((None, String::new()), vec![Err(format!("the check was interrupted: {error}"))]),
    };
    let ends_steps = ends_steps().await;
    // Last, so that the asker compares with the end of the call.
    MachineFacts { wall_ms: clock::wall_ms(), weak, machine_id, ends_steps, rooms }
}

/// Whether an address is one of this host's. No packet is sent: the kernel lets nobody speak from an address that it does
/// not have. With `ip_nonlocal_bind` it only refuses when a way is asked for.
pub fn is_own(ip: IpAddr) -> bool {
    /// Any; nothing is sent there.
    const PORT: u16 = 9;
    let local = |socket: UdpSocket| socket.connect((ip, PORT)).is_ok();
    ip.is_loopback() || UdpSocket::bind((ip, 0)).is_ok_and(local)
}

/// How systemd ends this agent's unit, if that ends what the agent started too. None without systemd.
async fn ends_steps() -> Option<String> {
    let unit = proc::service_of(std::process::id())?;
    let mode = systemd::kill_mode(&unit).await?;
    matches!(mode.as_str(), "control-group" | "mixed").then(|| format!("{unit}: KillMode={mode}"))
}

/// Whether the identity is weak, and the digest of the installation's id. One that cannot be read is told by the agent's own
/// start, which ends in quarantine.
fn identity(file: &Path) -> (Option<String>, String) {
    let loaded = FsDisk::new(file).ok().and_then(|mut disk| Identity::load(&mut disk).ok());
    let Some(Identity { fingerprint, .. }) = loaded else { return (None, String::new()) };
    let id = fingerprint.signals.iter().find(|(signal, _)| *signal == Signal::MachineId);
    let id = id.map(|(_, digest)| digest.0.clone()).unwrap_or_default();
    ((fingerprint.strength() == Strength::Weak).then(|| WEAK.to_owned()), id)
}

fn room(directory: &Path) -> Result<Room, String> {
    let (free, size) = space::room(directory).map_err(|refusal| refusal.text)?;
    Ok(Room { directory: directory.display().to_string(), free, size })
}
