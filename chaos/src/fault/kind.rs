//! What can go wrong.

use super::lost::Lost;
use crate::{people::Order, world::Thing};
use std::fmt;

/// Whom a fault befalls; chosen when it strikes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Victim {
    Leader,
    /// The node of the open migration attempt; the leader, if there is none.
    MigratingNode,
    /// The agent that manages the database lockout.
    Executor,
    /// Who has an assignment.
    Worker,
    /// Whose step waits for a person who does it by hand.
    ByHand,
    /// The n-th machine.
    Number(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// Messages on all ways of the victim are lost now and then, per thousand.
    Loss(Victim, u32),
    /// Messages on all ways of the victim take so long, ms.
    Delay(Victim, u64),
    /// Messages on all ways of the victim are kept and delivered together at the end.
    Hold(Victim),
    /// The victim hears nobody and nobody hears it.
    Partition(Victim),
    /// Nobody hears the victim, but it hears everybody.
    Mute(Victim),
    /// The victim hears nobody, but everybody hears it.
    Deaf(Victim),
    /// The agent's process is killed.
    Kill(Victim),
    Power(Victim),
    /// Power loss in the middle of the n-th sync from now.
    Torn(Victim, u32),
    /// The agent's process is stopped by a signal.
    Stop(Victim),
    /// The whole machine is suspended.
    Suspend(Victim),
    /// The victim's wall clock jumps by so many ms.
    Skew(Victim, i64),
    /// The victim's boot clock goes faster or slower, in microseconds a second.
    Drift(Victim, i64),
    /// The victim does not reach a shared thing.
    Cut(Victim, Thing),
    /// Effects go wrong, so many of a thousand.
    Misfortune(u32),
    /// Effects take so many times as long.
    Slowness(u32),
    /// Somebody nobody knows logs in to the database.
    UnknownClient,
    /// Proposals are said again later, so many of a thousand.
    Echo(u32),
    /// The next statement to the database's fencing table arrives late. Its sender is killed meanwhile, or loses its
    /// connection and goes on.
    Late {
        dies: bool,
    },
    /// All members are copied, and the copies wake up so many ms later.
    Twin(u64),
    /// Old connections of the victim are said again, byte by byte.
    Replay(Victim),
    Person(Order),
    /// The victim is away for so long that people give it up.
    Lost(Victim, Lost),
    /// The backup set that is about to be verified is not what the database holds.
    Backup {
        /// Somebody wrote after it was taken; else it lost its end.
        written: bool,
    },
    /// On every server that is in, somebody works who never leaves.
    Sticky,
    /// Status pages answer slowly.
    Page {
        /// Later than the plan waits for them.
        late: bool,
    },
    /// Somebody starts the application by hand wherever it is stopped, past the boot guard.
    StartedByHand,
    /// Replication stalls. At the fault's end the primary dies, and a standby is promoted without the tail of the log.
    Failover,
    /// At the fault's end a standby is promoted with the whole log.
    Switchover,
    /// A standby dies for good.
    StandbyLost,
    /// The new release exits at its start, on this machine or on all.
    CannotStart(Option<Victim>),
}

impl Kind {
    pub const fn word(self) -> &'static str {
        match self {
            Kind::Loss(..) => "loss",
            Kind::Delay(..) => "delay",
            Kind::Hold(_) => "hold",
            Kind::Partition(_) => "partition",
            Kind::Mute(_) => "mute (one way)",
            Kind::Deaf(_) => "deaf (one way)",
            Kind::Kill(_) => "kill",
            Kind::Power(_) => "power loss",
            Kind::Torn(..) => "power loss in a sync",
            Kind::Stop(_) => "stop (process)",
            Kind::Suspend(_) => "suspend (machine)",
            Kind::Skew(..) => "clock jump",
            Kind::Drift(..) => "clock drift",
            Kind::Cut(_, Thing::Database) => "cut from database",
            Kind::Cut(_, Thing::Balancer) => "cut from balancer",
            Kind::Misfortune(_) => "effects go wrong",
            Kind::Slowness(_) => "effects are slow",
            Kind::UnknownClient => "stranger logs in",
            Kind::Echo(_) => "commands duplicated",
            Kind::Late { dies: true } => "statement late, agent killed",
            Kind::Late { dies: false } => "statement late, connection lost",
            Kind::Twin(_) => "whole group copied",
            Kind::Replay(_) => "messages replayed",
            Kind::Person(Order::Pause) => "person pauses",
            Kind::Person(Order::Resume) => "person resumes",
            Kind::Person(Order::Abort) => "person aborts",
            Kind::Person(Order::Rollback) => "person rolls back",
            Kind::Person(Order::Restore) => "person restores",
            Kind::Person(Order::Retry(_)) => "person retries",
            Kind::Person(Order::ApplyAgain) => "person applies again",
            Kind::Lost(_, Lost::Power) => "given up, without power",
            Kind::Lost(_, Lost::Link { .. }) => "given up, cut off",
            Kind::Lost(_, Lost::Agent) => "given up, without its agent",
            Kind::Backup { written: false } => "backup cut short",
            Kind::Backup { written: true } => "written after the backup",
            Kind::Sticky => "sessions never end",
            Kind::Page { late: false } => "status page slow",
            Kind::Page { late: true } => "status page over its limit",
            Kind::StartedByHand => "application started by hand",
            Kind::Failover => "database failover",
            Kind::Switchover => "database switchover",
            Kind::StandbyLost => "standby lost",
            Kind::CannotStart(_) => "new release cannot start",
        }
    }

    /// Whether it makes a process stand still and go on later.
    pub const fn pauses(self) -> bool {
        matches!(self, Kind::Stop(_) | Kind::Suspend(_))
    }

    /// Whether it makes a machine fall silent for the others.
    pub const fn silences(self) -> bool {
        match self {
            Kind::Partition(_)
            | Kind::Mute(_)
            | Kind::Hold(_)
            | Kind::Stop(_)
            | Kind::Suspend(_)
            | Kind::Lost(..) => true,
            Kind::Loss(..)
            | Kind::Delay(..)
            | Kind::Deaf(_)
            | Kind::Kill(_)
            | Kind::Power(_)
            | Kind::Torn(..)
            | Kind::Skew(..)
            | Kind::Drift(..)
            | Kind::Cut(..)
            | Kind::Misfortune(_)
            | Kind::Slowness(_)
            | Kind::UnknownClient
            | Kind::Echo(_)
            | Kind::Late { .. }
            | Kind::Twin(_)
            | Kind::Replay(_)
            | Kind::Person(_)
            | Kind::Backup { .. }
            | Kind::Sticky
            | Kind::Page { .. }
            | Kind::Failover
            | Kind::Switchover
            | Kind::StandbyLost
            | Kind::CannotStart(_)
            | Kind::StartedByHand => false,
        }
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.word())
    }
}
