//! Where the address leads under which the others reach this node: to this host, or to another machine that answers
//! there. A copy has the same address in its settings, and another one on its network card.

use super::memory::Memory;
use lockkeeper_adapters::facts::machine::is_own;
use lockkeeper_agent::settings::Settings;
use lockkeeper_core::guard::AddressLocation;
use std::{
    io::ErrorKind,
    net::{IpAddr, SocketAddr},
    time::Duration,
};
use tokio::{net::TcpStream, time::timeout};

/// For a name; a number needs no resolver.
const RESOLVED_WITHIN: Duration = Duration::from_secs(1);
/// For a machine on the same site to answer, also that nothing listens there.
const ANSWERS_WITHIN: Duration = Duration::from_secs(1);

/// Where this node's address leads now. It tells something only where it led to this host when the group was last heard:
/// behind a translated address it never does.
pub async fn place(settings: &Settings) -> AddressLocation {
    if Memory::read(&settings.data).home != settings.advertise {
        return AddressLocation::Here;
    }
    let addresses = resolved(&settings.advertise).await;
    if addresses.is_empty() || addresses.iter().any(|address| is_own(address.ip())) {
        return AddressLocation::Here;
    }
    let looks = futures::future::join_all(addresses.into_iter().map(answers)).await;
    if looks.contains(&true) { AddressLocation::Taken } else { AddressLocation::Left }
}

/// Why another machine is this node, if one answers in its place.
pub async fn taken(settings: &Settings) -> Option<String> {
    (place(settings).await == AddressLocation::Taken).then(|| told_taken(settings))
}

/// For people.
pub fn told_taken(settings: &Settings) -> String {
    format!(
        "another machine answers at {}, this node's last known address, which this host does not have",
        settings.advertise
    )
}

/// Whether the others' way to this node leads to this host.
pub async fn leads_here(settings: &Settings) -> bool {
    resolved(&settings.advertise).await.iter().any(|address| is_own(address.ip()))
}

async fn resolved(address: &str) -> Vec<SocketAddr> {
    match timeout(RESOLVED_WITHIN, tokio::net::lookup_host(address)).await {
        Ok(Ok(found)) => found.collect(),
        Ok(Err(_)) | Err(_) => Vec::new(),
    }
}

/// Whether a machine is there, by an answer of any kind. One whose firewall drops the question still says whose its
/// address is, if it is on the same wire.
async fn answers(address: SocketAddr) -> bool {
    match timeout(ANSWERS_WITHIN, TcpStream::connect(address)).await {
        Ok(Ok(_)) => true,
        Ok(Err(error)) => matches!(error.kind(), ErrorKind::ConnectionRefused | ErrorKind::ConnectionReset),
        Err(_) => {
            let table = std::fs::read_to_string("/proc/net/arp").unwrap_or_default();
            is_neighbour(&table, address.ip())
        }
    }
}

/// Whether the kernel's table of neighbours has a card for this address.
fn is_neighbour(table: &str, ip: IpAddr) -> bool {
    /// The flag of a complete entry.
    const COMPLETE: u32 = 0x2;
    table.lines().skip(1).any(|line| {
        let fields: Vec<&str> = line.split_ascii_whitespace().collect();
        let flags =
            fields.get(2).and_then(|flags| u32::from_str_radix(flags.trim_start_matches("0x"), 16).ok());
        fields.first().and_then(|text| text.parse::<IpAddr>().ok()) == Some(ip)
            && flags.is_some_and(|flags| flags & COMPLETE != 0)
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::net::{Ipv4Addr, Ipv6Addr};

    #[test]
    fn only_a_hosts_own_addresses_are_its_own() {
        assert!(is_own(IpAddr::V4(Ipv4Addr::LOCALHOST)) && is_own(IpAddr::V6(Ipv6Addr::LOCALHOST)));
        // For documentation: nobody has it.
        assert!(!is_own(IpAddr::V4(Ipv4Addr::new(192, 0, 2, 1))));
    }

    #[test]
    fn a_neighbour_is_there_when_its_card_is_known() {
        let table = "IP address       HW type     Flags       HW address            Mask     Device\n\
                     10.77.0.12       0x1         0x2         02:00:00:00:00:02     *        eth0\n\
                     10.77.0.13       0x1         0x0         00:00:00:00:00:00     *        eth0\n";
        let known = |last| is_neighbour(table, IpAddr::V4(Ipv4Addr::new(10, 77, 0, last)));
        assert_eq!([12, 13, 14].map(known), [true, false, false]);
    }
}
