//! What each kind of action says of itself.

use super::Deadline;
use crate::time::Millis;

#[derive(Debug, Clone, Copy)]
pub struct Properties {
    pub by: Performer,
    pub placed_by: PlacedBy,
    /// Whether a finished step is done again after `lockkeeper recover`.
    pub after_recovery: AfterRecovery,
    /// How it makes sure that no copy of this group is at work.
    pub fencing: Fencing,
    /// Whether an attempt that was cut off may begin again. Each run of a migration needs an attempt of its own.
    pub repeatable: bool,
    /// Limits and estimate where the profile has none. No estimate knows how large anything is: trials and rehearsals measure that.
    pub limits: (Deadline, Millis),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Performer {
    /// Each member, on its own host.
    Member,
    /// A balancer's executor, for each member.
    Server,
    /// The executor of what all members share, once.
    Shared,
    /// As `Member`, or as `Shared` if the profile says so.
    MemberOrShared,
    /// The migrating member.
    Migrator,
    /// The database's executor, which must be another agent than the migrating one.
    BesideMigrator,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PlacedBy {
    Profile,
    /// No profile may: leaving it out or moving it would break a migration attempt or the order of a restore.
    Planner,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AfterRecovery {
    /// Its effect lasts, or later steps have built on it.
    Never,
    /// It only reads, and later steps rely on what it read.
    Always,
    /// Until its temporary change is reverted.
    WhileInForce,
    /// A lost member's host may be another one now.
    IfHostLost,
    /// The backup lay on a lost host. Past the point of no return a new one would be of another state.
    IfBackupLost,
    /// Until the point of no return.
    BeforeNoReturn,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Fencing {
    /// Not at all: nobody outside its host sees the action.
    Unseen,
    /// The fencing tables that can be read show no other group.
    Checked,
    /// It is also marked where that works: the migrating member may have no login but its temporary one.
    Attempted,
    /// It is marked first, or it does not begin.
    Required,
}
