//! The world's own books: what happened to it, in order. The oracles read these and nothing else of the outside.

use super::{Admin, FencingState, Part, Principal};
use lockkeeper_core::{
    ids::{Attempt, MemberName, RolloutId, StepId, Token},
    plan::{ActionKind, Target},
};
use std::fmt;

/// What an effect calls itself: the attempt it belongs to, as the agent said it.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct EffectId {
    pub rollout: RolloutId,
    pub step: StepId,
    pub attempt: Attempt,
    pub token: Token,
    pub kind: ActionKind,
    pub target: Target,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Fact {
    /// An agent ordered its host to carry the effect out.
    Begun,
    /// The effect was carried out and changed something (or would have, had it not been so already).
    Effect {
        changed: bool,
    },
    /// A release directory was filled.
    Staged {
        version: String,
    },
    /// The link to the release in use was moved.
    Linked {
        version: String,
    },
    /// A service began to start, by an effect or by its machine's switching on or a person's hand.
    Starting {
        version: String,
        by_itself: bool,
    },
    /// A service answers.
    Serving {
        version: String,
    },
    /// A service refused to serve: its release does not fit the schema.
    Refused {
        version: String,
        schema: u32,
    },
    /// A timer wrote into a schema that is not that of its release.
    TimerMisfit {
        version: String,
        schema: u32,
    },
    /// A service began to stop.
    Stopping {
        sessions: u32,
    },
    Ended,
    /// A slow status page answered, or was not waited for any longer.
    Page {
        in_time: bool,
    },
    /// A member passed its health check, without a break for the whole time.
    Proved {
        version: String,
    },
    /// The balancer's setting of a member was changed.
    Admin {
        from: Admin,
        to: Admin,
        sessions: u32,
    },
    /// The balancer ended sessions that did not end in time.
    Forced {
        sessions: u32,
    },
    /// A request was answered by this member, or not.
    Answer {
        version: String,
        well: bool,
    },
    /// Everybody but infrastructure was locked out.
    LockedOut,
    Unlocked,
    /// The fencing table took a token.
    FencingTable {
        token: Token,
        state: FencingState,
    },
    /// The fencing table refused a token that is below the highest.
    FencingRefused {
        token: Token,
        highest: Token,
    },
    /// A temporary login was created for the migrating node.
    MigrationAdmitted {
        token: Token,
        migrating_node: MemberName,
    },
    /// That login is gone and its sessions with it; the schema was so then.
    MigrationLockedOut {
        token: Token,
        schema: u32,
    },
    Connected {
        who: Principal,
    },
    /// A session ended or was ended.
    Disconnected {
        who: Principal,
    },
    /// Nobody can write, as the session list says.
    NoWriters,
    BackupTaken {
        set: String,
        rows: u64,
    },
    /// A backup set was verified by restoring it.
    BackupProven {
        set: String,
    },
    /// A backup set was not what the database holds, so it is not verified.
    BackupRefused {
        set: String,
    },
    /// A verified backup took the database's place.
    Restored {
        set: String,
        rows: u64,
    },
    /// The state after the migration was recorded.
    Recorded,
    /// A restore added so many later rows to its backup.
    Carried {
        kept: u64,
    },
    /// A restore would have lost more than it was allowed to, and changed nothing.
    RestoreRefused,
    /// A part of a set was put into the restored database; the backup under this token wrote it.
    PartRestored {
        part: Part,
        set: String,
        taken: Token,
    },
    /// The upgrade tool was started as a unit.
    UnitStarted {
        unit: String,
    },
    /// An upgrade began in the database.
    UpgradeBegan {
        token: Token,
        migrating_node: MemberName,
    },
    /// It wrote.
    UpgradeWrote {
        token: Token,
    },
    /// It was refused: its login is void.
    UpgradeRefused {
        token: Token,
    },
    /// It ended in the database.
    UpgradeEnded {
        token: Token,
        well: bool,
        schema: u32,
    },
    /// Its run stays in service.
    Stayed,
    /// The login that such a run had kept is gone.
    StayEnded,
    Power {
        on: bool,
    },
    Frozen {
        frozen: bool,
    },
    /// A statement to the fencing table was held up on its way; whoever sent it does not wait for
    /// it.
    Late {
        ms: u64,
    },
    /// A copy of the group let its migrating node in.
    TwinAdmitted,
    /// The fencing table did not take a copy of the group for the group.
    TwinRefused,
    /// The copy is off, and its migrating node out.
    TwinOut,
    /// A standby was promoted, with this schema and this highest token in its fencing table.
    FailedOver {
        schema: u32,
        highest: Option<Token>,
        lost_lockout: bool,
        lost_unlock: bool,
        lost_migration: bool,
        lost_restore: bool,
    },
    /// An effect went wrong, as ordered.
    Misfortune {
        what: String,
    },
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Line {
    /// When, virtual ms.
    pub at: u64,
    /// On or from which machine.
    pub site: Option<MemberName>,
    /// By which effect; none for what happens by itself.
    pub by: Option<EffectId>,
    pub fact: Fact,
}

/// All lines, oldest first.
#[derive(Debug, Default)]
pub struct Books {
    lines: Vec<Line>,
}

impl Books {
    pub fn write(&mut self, line: Line) {
        self.lines.push(line);
    }

    pub fn lines(&self) -> &[Line] {
        &self.lines
    }
}

impl fmt::Display for EffectId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rollout, step, attempt, token, kind, target } = self;
        write!(f, "{kind} {target} (rollout {rollout} step {step} attempt {attempt} token {token})")
    }
}

impl fmt::Display for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let site = self.site.as_ref().map_or("-", MemberName::as_str);
        write!(f, "{:>8} {site:<4} {:?}", self.at, self.fact)?;
        match &self.by {
            Some(by) => write!(f, " by {by}"),
            None => Ok(()),
        }
    }
}
