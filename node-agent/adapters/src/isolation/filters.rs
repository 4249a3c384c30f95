//! An isolation as filters of the Windows Filtering Platform. Pure.
//!
//! They stand where connections are authorised. Windows asks there again for every existing connection once a filter is added, so
//! what a clone brought along is cut: <https://learn.microsoft.com/windows/win32/fwp/ale-re-authorization>.

use super::rules::Isolation;
use lockkeeper_agent::isolation::Allowed;
use std::{fmt, net::IpAddr};

/// Who begins a connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Direction {
    /// Another machine.
    In,
    /// This one.
    Out,
}

/// What a filter does. One that lets through comes before the one that blocks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rule {
    Loopback,
    /// Lets it talk to an address, or to one of its TCP ports.
    Permit(IpAddr, Option<u16>),
    /// Lets the DHCP client keep its lease: UDP between these ports.
    Dhcp {
        /// On this machine.
        client: u16,
        /// On the far end.
        server: u16,
    },
    /// Lets one ICMPv6 type through, without which no IPv6 address is reachable.
    NeighbourDiscovery(u8),
    Block,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Filter {
    pub direction: Direction,
    /// For IPv6, else for IPv4.
    pub v6: bool,
    pub rule: Rule,
}

/// Its name, which says all of it: filters cannot be edited, only added and deleted, so they are read back by their names.
impl fmt::Display for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let direction = if self.direction == Direction::In { "in" } else { "out" };
        write!(f, "Lockkeeper isolation, IPv{} {direction}: ", if self.v6 { 6 } else { 4 })?;
        match self.rule {
            Rule::Loopback => f.write_str("permit loopback"),
            Rule::Permit(address, None) => write!(f, "permit {address}"),
            Rule::Permit(address, Some(port)) => write!(f, "permit {address} TCP {port}"),
            Rule::Dhcp { client, server } => write!(f, "permit DHCP, UDP {client} with {server}"),
            Rule::NeighbourDiscovery(kind) => write!(f, "permit neighbour discovery, ICMPv6 type {kind}"),
            Rule::Block => f.write_str("block"),
        }
    }
}

/// What a machine needs to keep its address and reach its administrator.
fn addressing(direction: Direction, v6: bool) -> Vec<Rule> {
    if !v6 {
        return vec![Rule::Dhcp { client: 68, server: 67 }];
    }
    // Router advertisement or solicitation, then neighbour solicitation and advertisement.
    let kinds = [if direction == Direction::In { 134 } else { 133 }, 135, 136];
    kinds.into_iter().map(Rule::NeighbourDiscovery).chain([Rule::Dhcp { client: 546, server: 547 }]).collect()
}

pub fn of(isolation: &Isolation) -> Vec<Filter> {
    let mut filters = Vec::new();
    for direction in [Direction::In, Direction::Out] {
        for v6 in [false, true] {
            let permits = isolation.allow.iter().filter_map(|allowed| match *allowed {
                Allowed::Address(address) => Some((address, None)),
                // Answers belong to the connection that was let out.
                Allowed::Port(to) => (direction == Direction::Out).then_some((to.ip(), Some(to.port()))),
            });
            let permits = permits
                .filter(|(address, _)| address.is_ipv6() == v6)
                .map(|(address, port)| Rule::Permit(address, port));
            let rules = permits.chain(addressing(direction, v6)).chain([Rule::Loopback, Rule::Block]);
            filters.extend(rules.map(|rule| Filter { direction, v6, rule }));
        }
    }
    filters
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::BTreeSet, net::SocketAddr};

    /// What Windows does with a TCP connection whose far end this is: without a filter that matches it goes through.
    fn passes(filters: &[Filter], direction: Direction, far: &str) -> bool {
        let far: SocketAddr = far.parse().unwrap();
        let layer =
            || filters.iter().filter(|filter| filter.direction == direction && filter.v6 == far.is_ipv6());
        let permits = |filter: &Filter| match filter.rule {
            Rule::Loopback => far.ip().is_loopback(),
            Rule::Permit(address, port) => address == far.ip() && port.is_none_or(|port| port == far.port()),
            Rule::Dhcp { .. } | Rule::NeighbourDiscovery(_) | Rule::Block => false,
        };
        layer().any(permits) || !layer().any(|filter| filter.rule == Rule::Block)
    }

    #[test]
    fn an_isolated_windows_host_keeps_dhcp_and_neighbour_discovery() {
        let filters = of(&Isolation::default());
        let permitted = |v6, rule| {
            [Direction::In, Direction::Out].map(|direction| filters.contains(&Filter { direction, v6, rule }))
        };
        assert_eq!(permitted(false, Rule::Dhcp { client: 68, server: 67 }), [true, true]);
        assert_eq!(permitted(true, Rule::Dhcp { client: 546, server: 547 }), [true, true]);
        for (kind, ways) in [
            (128, [false; 2]),
            (133, [false, true]),
            (134, [true, false]),
            (135, [true; 2]),
            (136, [true; 2]),
        ] {
            assert_eq!(permitted(true, Rule::NeighbourDiscovery(kind)), ways, "ICMPv6 type {kind}");
        }
    }

    #[test]
    fn filters_of_windows_let_through_what_is_allowed_and_nothing_else() {
        let allow = ["10.0.0.5", "10.0.0.20:1433", "fd00::5"].map(|text| text.parse().unwrap());
        let filters = of(&Isolation { allow: allow.into() });
        for (far, incoming, outgoing) in [
            ("127.0.0.1:80", true, true),
            ("[::1]:80", true, true),
            ("10.0.0.5:3389", true, true),
            ("[fd00::5]:1", true, true),
            ("10.0.0.20:1433", false, true),
            ("10.0.0.20:445", false, false),
            ("10.0.0.21:1433", false, false),
            ("[fd00::6]:1", false, false),
        ] {
            let found = [Direction::In, Direction::Out].map(|direction| passes(&filters, direction, far));
            assert_eq!(found, [incoming, outgoing], "{far}");
        }
        assert!(passes(&[], Direction::Out, "10.0.0.21:1433"), "the control");
        let names: BTreeSet<String> = filters.iter().map(ToString::to_string).collect();
        assert_eq!(names.len(), filters.len());
    }
}
