//! The cables between the hosts: one switch in a namespace of its own, and a guard on the machine so that nothing
//! addressed to the bed can leave by the machine's real card. Knows addresses and links, no product.

use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use anyhow::{Result, bail, ensure};

use crate::{host::Host, process};

/// The network of every bed. Several beds may use it at once: their switches do not know each other.
const NETWORK: &str = "10.77.0.0/24";
/// A link command answers at once or never.
const LINK_WITHIN: Duration = Duration::from_secs(60);
/// Metrics to try for the guard's route, so that each run has and removes its own.
const METRICS: std::ops::Range<u32> = 17_700..17_800;

/// A blackhole route on the machine: a tool started outside the hosts that dials a bed's address fails at once
/// instead of following the default route out.
#[derive(Debug)]
pub struct Guard(u32);

impl Guard {
    /// Sets the route under a metric of this run's own.
    pub fn set() -> Result<Self> {
        for metric in METRICS {
            let number = metric.to_string();
            let ran = ip(&["route", "add", "blackhole", NETWORK, "metric", &number])?;
            if ran.code == 0 {
                return Ok(Self(metric));
            }
            if !ran.stderr.contains("File exists") {
                bail!("the guard route was refused: {}", ran.stderr);
            }
        }
        bail!(
            "no metric left for the guard route: are there old runs' routes? see `ip route show type blackhole`"
        )
    }
}

impl Drop for Guard {
    fn drop(&mut self) {
        let metric = self.0.to_string();
        if let Err(error) = ip(&["route", "del", "blackhole", NETWORK, "metric", &metric]) {
            tracing::warn!(%error, "the guard route stayed");
        }
    }
}

/// The words that run a command with a network and mounts of its own. With `processes` it also has its own processes, IPC and
/// `/dev/shm`, and all that it started is killed when it or its parent ends.
pub fn isolated(processes: bool) -> Vec<&'static str> {
    let unshare = ["unshare", "--net", "--mount"];
    if !processes {
        return unshare.into();
    }
    // The shell is process 1, and collects orphans.
    let init = ["bash", "-ec", r#"mount -t tmpfs tmpfs /dev/shm; "$@"; exit"#, "init"];
    let own = ["--ipc", "--pid", "--kill-child", "--mount-proc"];
    [&["setpriv", "--pdeathsig=KILL"], &unshare[..], &own, &init].concat()
}

/// The switch: a bridge on a host without an address, or in the network of an [`isolated`] script.
#[derive(Debug)]
pub struct Switch {
    host: Option<Host>,
}

impl Switch {
    /// The one in this process's network.
    pub const HERE: Self = Self { host: None };

    /// An empty switch.
    pub fn start(directory: &Path) -> Result<Self> {
        let switch = Self { host: Some(Host::bare("switch", directory)?) };
        switch.add_bridge()?;
        Ok(switch)
    }

    /// Creates [`Switch::HERE`], on which this process's network has these addresses.
    pub fn start_here(addresses: &[Ipv4Addr]) -> Result<()> {
        ensure!(
            ip(&["route"])?.ok()?.is_empty(),
            "this network is in use: run the script with `kit isolated`"
        );
        Self::HERE.add_bridge()?;
        Self::HERE.ip("link set dev lo up")?;
        // With /24 on a further address, local connections to it would come from the first.
        let mut prefixed = addresses.iter().zip([24].into_iter().chain(std::iter::repeat(32)));
        prefixed
            .try_for_each(|(address, bits)| Self::HERE.ip(&format!("address add {address}/{bits} dev br0")))
    }

    fn add_bridge(&self) -> Result<()> {
        // Without a fixed hardware address, a bridge changes it when a host is added.
        self.ip("link add br0 address 02:00:00:00:00:01 up type bridge forward_delay 0 stp_state 0")
    }

    fn ip(&self, words: &str) -> Result<()> {
        let argv: Vec<&str> = ["ip"].into_iter().chain(words.split(' ')).collect();
        let ran = match &self.host {
            Some(host) => host.run(LINK_WITHIN, &argv),
            None => process::run(LINK_WITHIN, &argv),
        };
        ran?.ok().map(drop)
    }

    /// A cable from the host's `eth0` to a port named after the host.
    pub fn plug(&self, host: &Host) -> Result<()> {
        let Some(address) = host.address() else { bail!("{} has no address", host.name()) };
        self.plug_network(host.name(), address, &format!("/proc/{}/ns/net", host.pid()))
    }

    /// The same for any host. `network` is the file of its network namespace.
    pub fn plug_network(&self, port: &str, address: Ipv4Addr, network: &str) -> Result<()> {
        let switch = self.host.as_ref().map_or_else(std::process::id, Host::pid).to_string();
        let peer = ["type", "veth", "peer", "name", port, "netns", &switch];
        ip(&[&["link", "add", "eth0", "netns", network], &peer[..]].concat())?.ok()?;
        self.ip(&format!("link set dev {port} master br0 up"))?;
        let up = format!("ip link set lo up; ip address add {address}/24 dev eth0; ip link set eth0 up");
        process::run(LINK_WITHIN, &["nsenter", &format!("--net={network}"), "sh", "-ec", &up])?.ok().map(drop)
    }

    /// Pulls a host's cable (the host sees no carrier) or puts it back.
    pub fn cable(&self, host: &str, state: Cable) -> Result<()> {
        let word = match state {
            Cable::In => "up",
            Cable::Out => "down",
        };
        self.ip(&format!("link set dev {host} {word}"))
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cable {
    In,
    Out,
}

fn ip(words: &[&str]) -> Result<process::Ran> {
    let mut argv = vec!["ip"];
    argv.extend_from_slice(words);
    process::run(LINK_WITHIN, &argv)
}
