//! Whether what the group says of a member is said of this host.
//!
//! A copy has the member's name and certificate, so the peers answer it as they answer the member itself. What tells them
//! apart is who else is there: an agent that is heard under this name while this host has none, or a machine that answers
//! where this node used to be.

use crate::time::Millis;

/// After so long an agent that was only starting has said whether it may be this node, and one that lives elsewhere was
/// heard several times.
pub const PATIENCE: Millis = Millis(6_000);

/// A host may get its address late in its boot, as by DHCP. Until then it looks like a copy without a network.
const ADDRESS_WITHIN: Millis = Millis(30_000);

/// What an agent said just before it ended may be heard of so much later.
const ON_ITS_WAY: Millis = Millis(2_000);

/// Where the address leads under which the others reach this node.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AddressLocation {
    /// To this host, or it never did: then it tells nothing.
    Here,
    /// It led to this host when the group was last heard, now it does not, and nobody answers there.
    Left,
    /// It led to this host when the group was last heard, and now another machine answers there.
    Taken,
}

/// What the peers that hear a quorum heard under this node's name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Heard {
    /// No such peer answered.
    Unknown,
    /// They heard no agent.
    Never,
    /// An agent, so long ago.
    Ago(Millis),
}

/// What was seen while no agent of this host could speak for the group.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Asked {
    /// How long there had been none when the peers were asked.
    pub without: Millis,
    /// How long there has been none now.
    pub waited: Millis,
    pub heard: Heard,
    /// Where this node's address leads.
    pub place: AddressLocation,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Whose {
    /// Not known yet: ask again.
    Open,
    This,
    /// Another machine: this one is a copy.
    Another,
    /// Nobody can say, and this host is not where the node was.
    Astray,
    /// Nobody can say; what this host knows by itself counts.
    Nobody,
}

pub fn whose(asked: Asked) -> Whose {
    let silence = match asked.heard {
        Heard::Unknown | Heard::Never => None,
        Heard::Ago(silence) => Some(silence),
    };
    if asked.place == AddressLocation::Taken
        || silence.is_some_and(|silence| silence.0.saturating_add(ON_ITS_WAY.0) < asked.without.0)
    {
        return Whose::Another;
    }
    match (asked.heard, asked.place) {
        (Heard::Unknown, _) if asked.waited < PATIENCE => Whose::Open,
        (Heard::Unknown, AddressLocation::Left) if asked.waited < ADDRESS_WITHIN => Whose::Open,
        (Heard::Unknown, AddressLocation::Left | AddressLocation::Taken) => Whose::Astray,
        (Heard::Unknown, AddressLocation::Here) => Whose::Nobody,
        (Heard::Never | Heard::Ago(_), _) if asked.without < PATIENCE => Whose::Open,
        // An agent that is stopped for maintenance, also on a host that got another address meanwhile.
        (Heard::Never | Heard::Ago(_), _) => Whose::This,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64, heard: Heard, place: AddressLocation) -> Whose {
        whose(Asked { without: Millis(ms), waited: Millis(ms), heard, place })
    }

    /// The original is heard every second, whenever the peers are asked; at the latest when patience ends it is clear.
    #[test]
    fn an_agent_that_is_heard_while_this_host_has_none_is_anothers() {
        for silence in [0, 900, 1_900, 3_900] {
            let heard = |ms| at(ms, Heard::Ago(Millis(silence)), AddressLocation::Here);
            assert_eq!(heard(PATIENCE.0), Whose::Another, "{silence}");
            for ms in (0..PATIENCE.0).step_by(100) {
                assert_ne!(heard(ms), Whose::This, "{silence} at {ms}");
            }
        }
    }

    /// Its last word is as old as this host is without it, or a little younger.
    #[test]
    fn an_agent_of_this_host_that_has_ended_is_its_own() {
        for late in [0, 500, 1_999] {
            for ms in (0..20_000).step_by(100) {
                let heard = Heard::Ago(Millis(u64::saturating_sub(ms, late)));
                let wanted = if ms < PATIENCE.0 { Whose::Open } else { Whose::This };
                assert_eq!(at(ms, heard, AddressLocation::Here), wanted, "{late} at {ms}");
                assert_eq!(
                    at(ms, heard, AddressLocation::Left),
                    wanted,
                    "it got another address; {late} at {ms}"
                );
            }
        }
        assert_eq!(at(PATIENCE.0, Heard::Never, AddressLocation::Here), Whose::This, "the leader is new");
    }

    #[test]
    fn a_machine_in_this_nodes_place_is_the_node_whatever_the_peers_say() {
        for heard in [Heard::Unknown, Heard::Never, Heard::Ago(Millis(3_600_000))] {
            for ms in [0, PATIENCE.0] {
                assert_eq!(at(ms, heard, AddressLocation::Taken), Whose::Another, "{heard:?} at {ms}");
            }
        }
    }

    /// After a power failure nobody leads for a while, and every host is where it was.
    #[test]
    fn without_a_quorum_a_host_counts_where_its_node_was() {
        assert_eq!(at(PATIENCE.0 - 1, Heard::Unknown, AddressLocation::Here), Whose::Open);
        assert_eq!(at(PATIENCE.0, Heard::Unknown, AddressLocation::Here), Whose::Nobody);
    }

    #[test]
    fn a_host_whose_address_comes_late_is_waited_for() {
        assert_eq!(at(20_000, Heard::Unknown, AddressLocation::Left), Whose::Open);
        assert_eq!(at(20_000, Heard::Never, AddressLocation::Here), Whose::This);
        assert_eq!(at(ADDRESS_WITHIN.0, Heard::Unknown, AddressLocation::Left), Whose::Astray);
    }
}
