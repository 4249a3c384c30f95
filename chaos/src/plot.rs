//! What shall go wrong in a run: whatever its seed says, nothing, or one process killed at one exact place.

use crate::{fault::Victim, world::World};

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Plot {
    /// What the seed decides.
    #[default]
    Seed,
    /// Nothing.
    Quiet,
    /// A process is killed as soon as an entry with this index was applied anywhere.
    KillAtIndex(u64, Victim),
    /// A machine loses its power then.
    PowerAtIndex(u64, Victim),
    /// A process is killed at its n-th effect, counted over all hosts from 1.
    KillAtEffect(u64, Side),
    /// A machine loses its power there.
    PowerAtEffect(u64, Side),
    /// The migrating node's agent is killed at this moment of the vendor's tool.
    KillUpgrader(Moment),
    /// That machine loses its power then.
    PowerUpgrader(Moment),
}

/// Where the vendor's tool is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Moment {
    /// Nobody has started it.
    Before,
    /// It works.
    During,
    /// It has ended, and the log does not know.
    After,
}

impl Moment {
    pub const ALL: [Moment; 3] = [Moment::Before, Moment::During, Moment::After];

    /// Where it is now, while nobody has started it twice.
    pub fn of(world: &World) -> Self {
        match world.units.values().next().map(|unit| unit.end) {
            None => Moment::Before,
            Some(None) => Moment::During,
            Some(Some(_)) => Moment::After,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Side {
    /// The journal says that it begins, and nothing was done.
    Before,
    /// Everything was done, and nothing says so.
    After,
}

impl Plot {
    /// The place, if it is at an effect.
    pub const fn effect(self) -> Option<(u64, Side)> {
        match self {
            Plot::KillAtEffect(number, side) | Plot::PowerAtEffect(number, side) => Some((number, side)),
            Plot::Seed
            | Plot::Quiet
            | Plot::KillAtIndex(..)
            | Plot::PowerAtIndex(..)
            | Plot::KillUpgrader(_)
            | Plot::PowerUpgrader(_) => None,
        }
    }

    /// Whether the machine loses its power, and not just its process.
    pub const fn is_power(self) -> bool {
        matches!(self, Plot::PowerAtIndex(..) | Plot::PowerAtEffect(..) | Plot::PowerUpgrader(_))
    }
}
