//! How this machine is, for `doctor`: its clock, its room, and what its identity proves. Looks only.

use crate::{
    clock,
    exec::{Job, direct},
};
use lockkeeper_agent::{
    identity::{Identity, Signal, Strength, WEAK},
    journal::FsDisk,
};
use lockkeeper_core::{
    observe::{MachineFacts, Room},
    time::Millis,
};
use lockkeeper_database::backup::space;
use std::{
    net::{IpAddr, UdpSocket},
    path::{Path, PathBuf},
};

/// For systemd to answer.
const ANSWER: Millis = Millis::from_secs(2);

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
    let groups = std::fs::read_to_string("/proc/self/cgroup").ok()?;
    let unit = own_unit(&groups)?;
    let show = ["systemctl", "show", "--property=KillMode", unit];
    let told = direct::run(&Job::look(show.map(str::to_owned).to_vec(), ANSWER)).await.ok()?.stdout;
    ends_all(told.trim()).then(|| format!("{unit}: {}", told.trim()))
}

/// The service that a process belongs to, by its control groups.
fn own_unit(groups: &str) -> Option<&str> {
    groups.lines().filter_map(|line| line.rsplit('/').next()).find(|unit| unit.ends_with(".service"))
}

/// Whether a unit's end is that of all its processes.
fn ends_all(kill_mode: &str) -> bool {
    matches!(kill_mode, "KillMode=control-group" | "KillMode=mixed")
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_that_ends_with_all_it_started_is_named() {
        assert_eq!(own_unit("0::/system.slice/lockkeeper.service\n"), Some("lockkeeper.service"));
        let older = "12:pids:/system.slice/lk.service\n1:name=systemd:/system.slice/lk.service\n0::/\n";
        assert_eq!(own_unit(older), Some("lk.service"));
        assert_eq!(own_unit("0::/user.slice/user-0.slice/session-4.scope\n"), None);
        for (mode, ends) in [("control-group", true), ("mixed", true), ("process", false), ("none", false)] {
            assert_eq!(ends_all(&format!("KillMode={mode}")), ends, "{mode}");
        }
        assert!(!ends_all(""), "nobody answered");
    }
}
