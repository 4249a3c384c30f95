//! Notes whom a command in the sandbox tries to reach in vain. All of this network's packets are the sandbox's own.

use crate::sandbox::{Apart, REFUSED};
use rustix::net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Write as _},
    net::{SocketAddr, UdpSocket},
    path::Path,
};

/// Different lines that are noted of one kind.
const NOTED_MAX: usize = 50;

/// Watches for as long as this process lives.
pub(super) fn watch(dir: &Path, apart: &Apart) -> io::Result<()> {
    let notes = File::options().create(true).append(true).open(dir.join(REFUSED))?;
    let own: BTreeSet<u16> =
        apart.services.iter().map(|service| service.port).chain(apart.own_ports.iter().copied()).collect();
    for family in [AddressFamily::INET, AddressFamily::INET6] {
        // Without such a socket, only what the command prints tells.
        let Ok(raw) = socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, Some(ipproto::TCP)) else {
            continue;
        };
        let own = own.clone();
        note(notes.try_clone()?, raw.into(), move |packet, from| {
            let port = refusing_port(behind_header(packet, from)?).filter(|port| !own.contains(port))?;
            Some(format!("a connection to {}", SocketAddr::new(from.ip(), port)))
        });
        let Ok(raw) = socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, Some(ipproto::UDP)) else {
            continue;
        };
        // Many servers look up their own host when they start, and work without an answer.
        let host = rustix::system::uname().nodename().to_string_lossy().into_owned();
        note(notes.try_clone()?, raw.into(), move |packet, from| {
            let name = asked_name(behind_header(packet, from)?).filter(|name| !is_host(name, &host))?;
            Some(format!("the address of {name}"))
        });
    }
    Ok(())
}

fn note(
    mut notes: File,
    socket: UdpSocket,
    read: impl Fn(&[u8], SocketAddr) -> Option<String> + Send + 'static,
) {
    std::thread::spawn(move || {
        let (mut packet, mut noted) = ([0; 400], BTreeSet::new());
        while noted.len() < NOTED_MAX
            && let Ok((length, from)) = socket.recv_from(&mut packet)
        {
            if let Some(line) = packet
                .get(..length)
                .and_then(|packet| read(packet, from))
                .filter(|line| noted.insert(line.clone()))
            {
                let _disk_is_watched = notes.write_all(format!("{line}\n").as_bytes());
            }
        }
    });
}

/// Only a packet of IPv4 comes with its header.
fn behind_header(packet: &[u8], from: SocketAddr) -> Option<&[u8]> {
    packet.get(if from.is_ipv4() { usize::from(packet.first()? & 0xf) * 4 } else { 0 }..)
}

/// A port on which nobody listens answers with a reset of sequence number 0.
fn refusing_port(tcp: &[u8]) -> Option<u16> {
    const RESET: u8 = 0x04;
    match tcp {
        [high, low, _, _, 0, 0, 0, 0, _, _, _, _, _, flags, ..] if flags & RESET != 0 => {
            Some(u16::from_be_bytes([*high, *low]))
        }
        _ => None,
    }
}

/// The name in a question to a name server, unless that asks for the name of an address.
fn asked_name(udp: &[u8]) -> Option<String> {
    const HEADERS: usize = 8 + 12;
    let (mut rest, mut labels) =
        (udp.get(HEADERS..).filter(|_| udp.get(2..4) == Some(&[0, 53]))?, Vec::new());
    while let Some((length @ 1.., behind)) = rest.split_first() {
        let (label, behind) = behind.split_at_checked(usize::from(*length))?;
        labels.push(label.escape_ascii().to_string());
        rest = behind;
    }
    (labels.last()? != "arpa").then(|| labels.join("."))
}

/// The resolver may add a search domain.
fn is_host(name: &str, host: &str) -> bool {
    name.strip_prefix(host).is_some_and(|rest| rest.is_empty() || rest.starts_with('.'))
}

#[test]
fn only_the_hosts_own_name_is_no_refusal() {
    let verdicts = ["web1", "web1.example.test", "web10", "cache"].map(|name| is_host(name, "web1"));
    assert_eq!(verdicts, [true, true, false, false]);
}
