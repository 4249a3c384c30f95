//! A member that is away for so long that people give it up: what is wrong with its host, what they find there, and how it
//! comes back.

use super::nemesis::ways;
use crate::{bed::Bed, people::Plug};
use lockkeeper_core::ids::MemberName;

/// A process or a machine stays away until it is called back.
const UNTIL_CALLED: u64 = u64::MAX;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lost {
    /// Its host has no power.
    Power,
    /// Its host reaches nobody and nothing. Its application runs on there, and goes on when the link is back.
    Link {
        /// People pull the host's plug when they are asked to; else its agent comes back.
        pulled: bool,
    },
    /// Only its agent is gone. Its application works on in the database.
    Agent,
}

impl Lost {
    pub(super) fn strike(self, bed: &mut Bed, who: &MemberName) {
        let plug = match self {
            Lost::Power => {
                bed.power_off(who, UNTIL_CALLED);
                Plug::Out
            }
            Lost::Link { pulled } => {
                ways(bed, who, |net, a, b| net.partition(a, b));
                bed.world.lock().unplug(who);
                if pulled { Plug::ToPull } else { Plug::In }
            }
            Lost::Agent => {
                bed.kill(who, UNTIL_CALLED);
                Plug::In
            }
        };
        bed.people.give_up(who, plug);
    }

    pub(super) fn heal(self, bed: &mut Bed, who: &MemberName) {
        bed.people.welcome(who);
        match self {
            Lost::Power | Lost::Agent => bed.call_back(who),
            Lost::Link { .. } => {
                ways(bed, who, |net, a, b| net.repair(a, b));
                bed.world.lock().plug_in(who);
            }
        }
    }
}
