//! Notes whom a command in the sandbox tries to reach in vain. All of this network's packets are the sandbox's own.

use crate::sandbox::{ACCEPTED, Apart, REFUSED};
use rustix::{
    fs::{FileType, inotify},
    net::{AddressFamily, SocketFlags, SocketType, ipproto, socket_with},
};
use std::{
    collections::BTreeSet,
    fs::File,
    io::{self, Write as _},
    net::{SocketAddr, UdpSocket},
    os::unix::net::UnixListener,
    path::Path,
};

/// Different lines that are noted of one kind.
const NOTED_MAX: usize = 50;

/// Servers that a command may reach through a file. The sandbox shows the host's socket, but not its server.
const SOCKETS: [&str; 7] = [
    "/run/docker.sock",
    "/run/podman/podman.sock",
    "/run/systemd/private",
    "/run/mysqld/mysqld.sock",
    "/var/lib/mysql/mysql.sock",
    "/run/redis/redis-server.sock",
    "/run/redis/redis.sock",
];

/// Watches for as long as this process lives.
pub(super) fn watch(dir: &Path, apart: &Apart) -> io::Result<()> {
    let open = |name| File::options().create(true).append(true).open(dir.join(name));
    let notes = open(REFUSED)?;
    for path in SOCKETS {
        if let Ok(listener) = replace_socket(path) {
            note_callers(notes.try_clone()?, listener, path);
        }
    }
    // Packages call it too, and do without it. A start script does not.
    if apart.daemon {
        let _not_installed = note_systemctl(notes.try_clone()?);
    }
    let own: BTreeSet<u16> =
        apart.services.iter().map(|service| service.port).chain(apart.own_ports.iter().copied()).collect();
    for family in [AddressFamily::INET, AddressFamily::INET6] {
        // Without such a socket, no refusal is seen.
        let tcp = || socket_with(family, SocketType::RAW, SocketFlags::CLOEXEC, Some(ipproto::TCP));
        let (Ok(raw), Ok(second)) = (tcp(), tcp()) else { continue };
        note(open(ACCEPTED)?, second.into(), |packet, from| {
            Some(format!(":{}", accepting_port(behind_header(packet, from)?)?))
        });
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

/// Only in the sandbox's layer, and only if the host has the socket.
fn replace_socket(path: &str) -> io::Result<UnixListener> {
    if FileType::from_raw_mode(rustix::fs::lstat(path)?.st_mode) != FileType::Socket {
        return Err(io::ErrorKind::InvalidInput.into());
    }
    std::fs::remove_file(path)?;
    let listener = UnixListener::bind(path)?;
    lockkeeper_platform::fs::set_mode(Path::new(path), 0o777)?;
    Ok(listener)
}

fn note_callers(mut notes: File, listener: UnixListener, path: &'static str) {
    std::thread::spawn(move || {
        // The first caller waits until it is noted. Later ones are refused.
        if let Ok(_caller) = listener.accept() {
            let _disk_is_watched = notes.write_all(format!("a connection to {path}\n").as_bytes());
        }
    });
}

/// In the sandbox it ignores a start, and exits with 0. Running a program opens its file.
fn note_systemctl(mut notes: File) -> io::Result<()> {
    let events = inotify::init(inotify::CreateFlags::CLOEXEC)?;
    inotify::add_watch(&events, "/bin/systemctl", inotify::WatchFlags::OPEN)?;
    std::thread::spawn(move || {
        if rustix::io::read(&events, &mut [0; 512]).is_ok() {
            let _disk_is_watched = notes.write_all(b"a call of systemctl\n");
        }
    });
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

/// A port on which somebody listens answers with both of these flags.
fn accepting_port(tcp: &[u8]) -> Option<u16> {
    const SYN_ACK: u8 = 0x12;
    (tcp.get(13)? & SYN_ACK == SYN_ACK).then(|| u16::from_be_bytes([tcp[0], tcp[1]]))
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
