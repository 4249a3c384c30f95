//! In a rolling rollout no member is taken out unless as many as the capacity floor stay in the balancer.
//!
//! Source: the balancer's own settings at the moment one changes, and which machines have power. A member that somebody
//! had taken out before, or whose machine has been off for long, counts as out. Not stronger: who falls while another is
//! out makes it one fewer, and nobody could have known; an offline rollout takes everybody out and is none of this law's.

use super::{Case, Invariant, Name};
use crate::{
    cluster::CAPACITY_FLOOR,
    world::{Admin, Fact},
};
use lockkeeper_core::ids::MemberName;
use std::collections::BTreeMap;

/// Off for so long, a member is known to be lost: above every `lost_after`, and an election meanwhile. Ms.
const KNOWN_MS: u64 = 10_000;

#[derive(Debug, thiserror::Error)]
#[error("{member} is taken out and leaves {left:?} in the balancer, the floor is {CAPACITY_FLOOR}")]
struct Broken {
    member: MemberName,
    left: Vec<MemberName>,
}

#[derive(Default)]
pub struct CapacityFloor {
    /// What the balancer was told last.
    admin: BTreeMap<MemberName, Admin>,
    /// Machines without power, and since when.
    off: BTreeMap<MemberName, u64>,
}

impl CapacityFloor {
    fn left(&self, now: u64) -> Vec<MemberName> {
        let lost = |member: &MemberName| self.off.get(member).is_some_and(|since| since + KNOWN_MS < now);
        let ready = self.admin.iter().filter(|(member, admin)| **admin == Admin::Ready && !lost(member));
        ready.map(|(member, _)| member.clone()).collect()
    }
}

impl Invariant for CapacityFloor {
    fn name(&self) -> Name {
        Name::CapacityFloor
    }

    fn look(&mut self, case: &Case<'_>) -> Result<(), Box<dyn std::error::Error>> {
        if self.admin.is_empty() {
            let servers = case.world.balancer.servers.iter();
            self.admin = servers.map(|(member, server)| (member.clone(), server.admin)).collect();
        }
        let rolling = case.approved.is_some_and(|(plan, _)| plan.strategy.cycles_members());
        for line in case.lines {
            let Some(member) = &line.site else { continue };
            match &line.fact {
                Fact::Power { on: true } => drop(self.off.remove(member)),
                Fact::Power { on: false } => drop(self.off.insert(member.clone(), line.at)),
                Fact::Admin { from, to, .. } => {
                    self.admin.insert(member.clone(), *to);
                    let left = self.left(line.at);
                    if rolling && *from == Admin::Ready && left.len() < CAPACITY_FLOOR {
                        return Err(Broken { member: member.clone(), left }.into());
                    }
                }
                _ => {}
            }
        }
        Ok(())
    }
}
