//! Ports that no other test is given while this process runs.

use std::{
    net::{Ipv4Addr, SocketAddr, TcpListener},
    ops::Range,
    os::{
        linux::net::SocketAddrExt as _,
        unix::net::{self, UnixListener},
    },
    sync::Mutex,
};

/// Below those of the demo, and those that the kernel gives to clients.
const PORTS: Range<u16> = 10_000..20_000;
const BLOCK: u16 = 50;

/// The ports that are left of this process's newest block, and what holds all its blocks.
static RESERVED: Mutex<(Range<u16>, Vec<UnixListener>)> = Mutex::new((0..0, Vec::new()));

/// A block is held by an abstract socket: it needs no file, ends with the process, and belongs to one network namespace as ports do.
fn reserve() -> (Range<u16>, UnixListener) {
    let held = PORTS.step_by(BLOCK.into()).find_map(|first| {
        let name = net::SocketAddr::from_abstract_name(format!("lockkeeper-test-ports-{first}")).ok()?;
        Some((first..first + BLOCK, UnixListener::bind_addr(&name).ok()?))
    });
    held.expect("other tests hold all ports")
}

/// A port on which nobody listens.
pub fn free() -> u16 {
    let mut reserved = RESERVED.lock().unwrap();
    loop {
        if let Some(port) = reserved.0.find(|port| TcpListener::bind((Ipv4Addr::LOCALHOST, *port)).is_ok()) {
            return port;
        }
        let (block, reservation) = reserve();
        reserved.0 = block;
        reserved.1.push(reservation);
    }
}

/// The first of fifty ports in a row, for a program that chooses among them.
pub fn block() -> u16 {
    let (block, reservation) = reserve();
    RESERVED.lock().unwrap().1.push(reservation);
    block.start
}

pub fn free_address() -> SocketAddr {
    (Ipv4Addr::LOCALHOST, free()).into()
}

/// The same with a loopback address of its own, for a server that stands for a host.
pub fn own_address() -> SocketAddr {
    let port = free();
    let [high, low] = port.to_be_bytes();
    (Ipv4Addr::new(127, high, low, 1), port).into()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::collections::BTreeSet;

    #[test]
    fn no_port_is_given_twice_or_from_the_block_of_another_process() {
        let (theirs, _reservation) = reserve();
        let given: BTreeSet<u16> = (0..3 * BLOCK).map(|_| free()).collect();
        assert_eq!(given.len(), usize::from(3 * BLOCK));
        assert!(!given.iter().any(|port| theirs.contains(port)));
    }
}
