//! The fencing rules: which operations a token still allows, given the rows of the fencing table.
//!
//! Pure. Each engine reads its rows under a lock, asks here, acts, and writes its row in the same transaction.
//! Operations that revoke access are allowed whenever they cannot harm; those that give access are the checked ones.

use crate::shared::refusal::{Answer, DatabaseCode};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    ids::{ClusterId, DatabaseName, Generation, LogIndex, RolloutId, Token},
    rollout::{Mark, Marks},
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantState {
    /// The migration is being admitted (on engines where that is not one transaction).
    Opening,
    /// The migration may be connected.
    Open,
    /// The migration cannot open a new session; that none is left is not verified yet.
    Closing,
    /// The migration is verified to be out, or was never admitted. Final.
    Closed,
}

impl GrantState {
    /// The value stored in the fencing table.
    pub const fn as_str(self) -> &'static str {
        match self {
            GrantState::Opening => "opening",
            GrantState::Open => "open",
            GrantState::Closing => "closing",
            GrantState::Closed => "closed",
        }
    }

    /// Parses the value stored in the fencing table.
    pub fn parse(text: &str) -> Answer<Self> {
        match text {
            "opening" => Ok(GrantState::Opening),
            "open" => Ok(GrantState::Open),
            "closing" => Ok(GrantState::Closing),
            "closed" => Ok(GrantState::Closed),
            other => Err(DatabaseCode::FencingTable
                .refuse(format!("the fencing table has the unknown attempt state {other:?}"))),
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockoutState {
    /// The lockout is being applied (on engines where that is not one transaction).
    Locking,
    /// Everybody but the login of an open migration attempt is locked out.
    Locked,
    /// What was taken is given back.
    Open,
}

impl LockoutState {
    /// The state of the database, as messages name it.
    const fn description(self) -> &'static str {
        match self {
            LockoutState::Locking => "partly locked out",
            LockoutState::Locked => "locked out",
            LockoutState::Open => "unlocked",
        }
    }

    /// The value stored in the fencing table.
    pub const fn as_str(self) -> &'static str {
        match self {
            LockoutState::Locking => "shutting",
            LockoutState::Locked => "shut",
            LockoutState::Open => "open",
        }
    }

    /// Parses the value stored in the fencing table.
    pub fn parse(text: &str) -> Answer<Self> {
        match text {
            "shutting" => Ok(LockoutState::Locking),
            "shut" => Ok(LockoutState::Locked),
            "open" => Ok(LockoutState::Open),
            other => Err(DatabaseCode::FencingTable
                .refuse(format!("the fencing table has the unknown lockout state {other:?}"))),
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantRow {
    pub group: ClusterId,
    pub token: Token,
    pub rollout: RolloutId,
    /// The migrating node's name, for people.
    pub member: String,
    pub state: GrantState,
    /// PostgreSQL: the timeline it was opened on; elsewhere 0.
    pub timeline: u64,
    /// SQLite: the file it was given; elsewhere empty.
    pub file: String,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockoutRow {
    pub group: ClusterId,
    /// Token of the last act on it.
    pub token: Token,
    pub state: LockoutState,
    /// What was taken and must be given back.
    pub captured: String,
    /// SQLite: the file that is live; elsewhere empty.
    pub live: String,
}

/// All that the fencing table holds on one database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FencingRows {
    /// Grants of all groups.
    pub grants: Vec<GrantRow>,
    /// At most one per group.
    pub lockouts: Vec<LockoutRow>,
    /// The last effect of each group.
    pub marks: Vec<(ClusterId, Mark)>,
}

impl FencingRows {
    /// The signs of an upgrade in progress: unclosed migration attempts, and lockouts.
    pub fn busy(&self) -> Vec<String> {
        let grants = self.grants.iter().filter(|grant| grant.state != GrantState::Closed).map(|grant| {
            let GrantRow { group, token, rollout, member, state, .. } = grant;
            format!(
                "migration attempt {token} of {member} is {} (rollout {rollout}, group {})",
                state.as_str(),
                group.0
            )
        });
        let lockouts =
            self.lockouts.iter().filter(|lockout| lockout.state != LockoutState::Open).map(|lockout| {
                format!(
                    "the database is {} (token {}, group {})",
                    lockout.state.description(),
                    lockout.token,
                    lockout.group.0
                )
            });
        grants.chain(lockouts).collect()
    }
}

/// Whether an act is new or was done by an earlier call with the same token.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ActStatus {
    New,
    /// The fencing table says that it was done; the actual state is still checked.
    Again,
}

impl FencingRows {
    /// The highest token this group has shown here.
    pub fn highest(&self, group: &ClusterId) -> Option<Token> {
        let grants = self.grants.iter().filter(|row| row.group == *group).map(|row| row.token);
        let lockouts = self.lockouts.iter().filter(|row| row.group == *group).map(|row| row.token);
        grants.chain(lockouts).max()
    }

    /// The group's lockout row, if it ever had a lockout here.
    pub fn lockout(&self, group: &ClusterId) -> Option<&LockoutRow> {
        self.lockouts.iter().find(|row| row.group == *group)
    }

    pub fn grant(&self, group: &ClusterId, token: Token) -> Option<&GrantRow> {
        self.grants.iter().find(|row| row.group == *group && row.token == token)
    }

    /// Whether this rollout ever had a grant here, so that its attempts may have written.
    pub fn granted_in(&self, group: &ClusterId, rollout: RolloutId) -> bool {
        self.grants.iter().any(|row| row.group == *group && row.rollout == rollout)
    }

    /// The attempt's row in a new state. An attempt that the table never saw gets one, so that it can never be opened.
    pub fn grant_in(&self, work: &Work, state: GrantState, timeline: u64) -> GrantRow {
        match self.grant(&work.cluster, work.token) {
            Some(row) => GrantRow { state, ..row.clone() },
            None => GrantRow {
                group: work.cluster.clone(),
                token: work.token,
                rollout: work.rollout,
                member: String::new(),
                state,
                timeline,
                file: String::new(),
            },
        }
    }

    /// Whether the group may lock the database.
    pub fn may_lock_out(&self, group: &ClusterId, token: Token) -> Answer<ActStatus> {
        self.nobody_else(group)?;
        self.fresh(group, token, "lock out the database")?;
        Ok(match self.lockout(group) {
            Some(lockout) if lockout.token == token && lockout.state == LockoutState::Locked => {
                ActStatus::Again
            }
            Some(_) | None => ActStatus::New,
        })
    }

    /// Whether the migration of the attempt `token` may be admitted.
    pub fn may_admit(&self, group: &ClusterId, token: Token) -> Answer<ActStatus> {
        self.nobody_else(group)?;
        // A closed grant says so in its own words, before its token is called stale.
        if let Some(row) = self.grant(group, token)
            && matches!(row.state, GrantState::Closing | GrantState::Closed)
        {
            return Err(DatabaseCode::GrantClosed.refuse(format!(
                "migration attempt {token} is {} and cannot be opened again",
                row.state.as_str()
            )));
        }
        self.fresh(group, token, "admit the migrating node")?;
        if let Some(row) = self.grants.iter().find(|row| row.token != token && row.is_not_closed()) {
            return Err(DatabaseCode::GrantStillOpen.refuse(format!(
                "migration attempt {} of {} is {}; it must be closed before migration attempt {token} opens",
                row.token,
                row.member,
                row.state.as_str()
            )));
        }
        match self.lockout(group).map(|lockout| lockout.state) {
            Some(LockoutState::Locked) => {}
            Some(state @ (LockoutState::Locking | LockoutState::Open)) => {
                return Err(
                    DatabaseCode::NotLockedOut.refuse(format!("the database is {}", state.description()))
                );
            }
            None => return Err(DatabaseCode::NotLockedOut.refuse("this group never locked out the database")),
        }
        Ok(match self.grant(group, token) {
            Some(row) if row.state == GrantState::Open => ActStatus::Again,
            Some(_) | None => ActStatus::New,
        })
    }

    /// Whether the attempt `token` may be closed. Closing only revokes access, so a lower token may close its own attempt
    /// while no later one follows it. An unknown attempt is closed too, so that it can never be opened afterwards.
    pub fn may_close(&self, group: &ClusterId, token: Token) -> Answer<ActStatus> {
        match self.grant(group, token) {
            Some(row) if row.is_not_closed() => Ok(ActStatus::New),
            Some(_closed) => {
                let grants = self.grants.iter().filter(|row| row.group == *group).map(|row| row.token);
                not_below(grants.max(), token, "close the migration attempt")?;
                Ok(ActStatus::Again)
            }
            None => {
                self.fresh(group, token, "close the migration attempt")?;
                Ok(ActStatus::New)
            }
        }
    }

    /// Whether the group may give back what it took.
    pub fn may_open(&self, group: &ClusterId, token: Token) -> Answer<ActStatus> {
        self.nobody_else(group)?;
        self.fresh(group, token, "unlock the database")?;
        if let Some(row) = self.grants.iter().find(|row| row.is_not_closed()) {
            return Err(DatabaseCode::GrantStillOpen.refuse(format!(
                "migration attempt {} of {} is {}; it must be closed before the database is unlocked",
                row.token,
                row.member,
                row.state.as_str()
            )));
        }
        Ok(match self.lockout(group) {
            Some(lockout) if lockout.token == token && lockout.state == LockoutState::Open => {
                ActStatus::Again
            }
            Some(_) | None => ActStatus::New,
        })
    }

    /// Whether the group may replace the failed database with a restored one: only during its own lockout, with every
    /// attempt closed. The fencing table continues with this token, which is above all that it has seen.
    pub fn may_restore(&self, group: &ClusterId, token: Token) -> Answer<ActStatus> {
        self.nobody_else(group)?;
        self.fresh(group, token, "restore")?;
        if let Some(row) = self.grants.iter().find(|row| row.is_not_closed()) {
            return Err(DatabaseCode::GrantStillOpen.refuse(format!(
                "migration attempt {} of {} is {}; a restore waits until it is closed",
                row.token,
                row.member,
                row.state.as_str()
            )));
        }
        match self.lockout(group) {
            Some(lockout) if lockout.state == LockoutState::Locked && lockout.token == token => {
                Ok(ActStatus::Again)
            }
            Some(lockout) if lockout.state == LockoutState::Locked => Ok(ActStatus::New),
            Some(lockout) => {
                Err(DatabaseCode::NotLockedOut
                    .refuse(format!("the database is {}", lockout.state.description())))
            }
            None => Err(DatabaseCode::NotLockedOut.refuse("this group never locked out the database")),
        }
    }

    /// Whether this group may act as the one it is known as here, and with which mark; none if the table needs no other.
    ///
    /// A fencing table without the group, or with an earlier effect of it, is new or was restored, and is brought up to
    /// date. The person who starts a generation answers for the previous one being off.
    pub fn may_act(
        &self,
        group: &ClusterId,
        database: &DatabaseName,
        marks: &Marks,
        token: Token,
    ) -> Answer<Option<Mark>> {
        let newest = marks.newest(database);
        let Some((_, last)) = self.marks.iter().find(|(of, _)| of == group) else { return Ok(newest) };
        if marks.knows(last) {
            return Ok(newest.filter(|newest| newest.token > last.token));
        }
        let mine = newest.map_or(token, |newest| newest.token).generation;
        if last.token.generation < mine {
            return Ok(newest);
        }
        Err(DatabaseCode::TwinGroup.refuse(format!(
            "the last action of group {group} on {database} was {last}, which is not in this group's \
             log: another group of the same name uses this database, so one of the two is a clone of all \
             members"
        )))
    }

    /// Refuses, naming the group, while another group has a migration attempt or a lockout.
    pub fn nobody_else(&self, group: &ClusterId) -> Answer<()> {
        if let Some(row) = self.grants.iter().find(|row| row.group != *group && row.is_not_closed()) {
            return Err(DatabaseCode::ForeignGroup.refuse(format!(
                "group {} has migration attempt {} ({}, member {})",
                row.group,
                row.token,
                row.state.as_str(),
                row.member
            )));
        }
        if let Some(row) =
            self.lockouts.iter().find(|row| row.group != *group && row.state != LockoutState::Open)
        {
            return Err(DatabaseCode::ForeignGroup.refuse(format!(
                "group {} has the database {} since token {}",
                row.group,
                row.state.description(),
                row.token
            )));
        }
        Ok(())
    }

    pub(crate) fn fresh(&self, group: &ClusterId, token: Token, act: &str) -> Answer<()> {
        not_below(self.highest(group), token, act)
    }
}

fn not_below(highest: Option<Token>, token: Token, act: &str) -> Answer<()> {
    match highest {
        Some(highest) if token < highest => Err(DatabaseCode::StaleToken
            .refuse(format!("cannot {act} with token {token}: this database has seen {highest}"))),
        Some(_) | None => Ok(()),
    }
}

impl GrantRow {
    /// Whether the migration may still be connected.
    pub const fn is_not_closed(&self) -> bool {
        match self.state {
            GrantState::Opening | GrantState::Open | GrantState::Closing => true,
            GrantState::Closed => false,
        }
    }
}

/// A mark's nonce as it is stored: neither engine has unsigned numbers.
pub fn nonce_word(nonce: u64) -> String {
    format!("{nonce:016x}")
}

pub fn parse_nonce(text: &str) -> Answer<u64> {
    u64::from_str_radix(text, 16).map_err(|_| {
        DatabaseCode::FencingTable.refuse(format!("the fencing table has the invalid nonce {text:?}"))
    })
}

/// Parses a token from the text columns of a fencing table.
pub fn parse_token(generation: &str, index: &str) -> Answer<Token> {
    Ok(Token { generation: Generation(parse_count(generation)?), index: LogIndex(parse_count(index)?) })
}

/// The same for any number.
pub fn parse_count(text: &str) -> Answer<u64> {
    text.parse().map_err(|_| {
        DatabaseCode::FencingTable
            .refuse(format!("the fencing table has {text:?} where a number is expected"))
    })
}

#[cfg(test)]
mod tests;
