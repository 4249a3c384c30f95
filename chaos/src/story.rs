//! What a seed's rollout is about. A seed's number says it, so that a new story changes nothing that other seeds do.

use crate::{
    product::Product,
    world::{LADDER, NEW, OLD},
};
use lockkeeper_core::plan::Strategy;

/// Seeds of a story.
const EACH: u64 = 1_000_000;

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Story {
    /// Everybody gets the new version, with an outage.
    #[default]
    Upgrade,
    /// Everybody is restarted, one after another, without an outage.
    Restart,
    /// An upgrade by a vendor's ladder. People ask for its top first, which is too far.
    Ladder,
    /// An upgrade while all members are copied, and the copies wake up.
    Twin,
    /// An upgrade that is cut off half-way, with a tool that cannot go on: only the whole set's restore is left.
    Restore,
    /// An upgrade by a product's own profile.
    Product(Product),
    /// An upgrade in which a member is lost for so long that people go on without it.
    LeftOut,
    /// An upgrade by a first start that stays in service.
    Stay,
    /// An upgrade of a replicated database whose primary changes.
    Failover,
    /// An upgrade that fails with `on_failure = "rollback"`.
    Unattended,
    /// The same with one lasting failure, while no operator acts.
    Alone,
    /// An upgrade of packages, which the other members install while the migration runs.
    Packages,
    /// An upgrade that an operator takes back while users write.
    Rollback,
}

impl Story {
    /// Every story, in the order of their seeds.
    pub const ALL: [Story; 16] = [
        Story::Upgrade,
        Story::Restart,
        Story::Ladder,
        Story::Twin,
        Story::Restore,
        Story::Product(Product::Alfresco),
        Story::Product(Product::Uwm),
        Story::Product(Product::Profisee),
        Story::Product(Product::PrysmChc),
        Story::LeftOut,
        Story::Stay,
        Story::Failover,
        Story::Unattended,
        Story::Alone,
        Story::Packages,
        Story::Rollback,
    ];

    pub fn of(seed: u64) -> Self {
        let number = usize::try_from(seed / EACH).unwrap_or(usize::MAX);
        Self::ALL.get(number).copied().unwrap_or_default()
    }

    /// The seed before its first one.
    pub fn before(self) -> u64 {
        Self::ALL.into_iter().take_while(|story| *story != self).map(|_| EACH).sum()
    }

    /// The version people plan for.
    pub const fn target(self) -> &'static str {
        match self {
            Story::Restart => OLD.0,
            Story::Upgrade
            | Story::Ladder
            | Story::Twin
            | Story::Restore
            | Story::Product(_)
            | Story::LeftOut
            | Story::Stay
            | Story::Failover
            | Story::Unattended
            | Story::Alone
            | Story::Packages
            | Story::Rollback => NEW.0,
        }
    }

    /// The version they would like best, and ask for until they are told that it is too far.
    pub const fn wish(self) -> &'static str {
        match self {
            Story::Ladder => LADDER[LADDER.len() - 1],
            Story::Upgrade
            | Story::Restart
            | Story::Twin
            | Story::Restore
            | Story::Product(_)
            | Story::LeftOut
            | Story::Stay
            | Story::Failover
            | Story::Unattended
            | Story::Alone
            | Story::Packages
            | Story::Rollback => self.target(),
        }
    }

    /// How members pass.
    pub const fn strategy(self) -> Strategy {
        match self {
            Story::Restart => Strategy::Rolling,
            Story::Upgrade
            | Story::Ladder
            | Story::Twin
            | Story::Restore
            | Story::Product(_)
            | Story::LeftOut
            | Story::Stay
            | Story::Failover
            | Story::Unattended
            | Story::Alone
            | Story::Packages
            | Story::Rollback => Strategy::Offline,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_number_tells_the_story() {
        for story in Story::ALL {
            assert_eq!(Story::of(story.before() + 1), story);
            assert_eq!(Story::of(story.before() + EACH - 1), story);
        }
        assert_eq!(Story::of(42), Story::Upgrade);
    }
}
