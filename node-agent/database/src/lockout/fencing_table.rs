//! The grant ledger's rule: which act a token still allows, given what the ledger holds.
//!
//! Pure. Each engine reads its rows under a lock, asks here, acts, and writes its row in the same transaction.
//! Acts that shut are allowed whenever they cannot harm; acts that open are the checked ones.

use crate::shared::refusal::{Answer, DatabaseCode};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{
    ids::{ClusterId, DatabaseName, Generation, LogIndex, RolloutId, Token},
    rollout::{Mark, Marks},
};

/// Where a grant stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum GrantState {
    /// Its holder is being let in (engines whose act is not one transaction).
    Opening,
    /// Its holder may be in the database.
    Open,
    /// No new session of its holder can begin; that none is left is not yet proven.
    Closing,
    /// Its holder is proven out, or never got in. Final.
    Closed,
}

impl GrantState {
    /// The word in the ledger.
    pub const fn as_str(self) -> &'static str {
        match self {
            GrantState::Opening => "opening",
            GrantState::Open => "open",
            GrantState::Closing => "closing",
            GrantState::Closed => "closed",
        }
    }

    /// Reads the word in the ledger.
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

/// Where a door stands.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LockoutState {
    /// It is being shut (engines whose act is not one transaction).
    Locking,
    /// Everybody but the holder of an open grant is kept out.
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

    /// The word in the ledger.
    pub const fn as_str(self) -> &'static str {
        match self {
            LockoutState::Locking => "shutting",
            LockoutState::Locked => "shut",
            LockoutState::Open => "open",
        }
    }

    /// Reads the word in the ledger.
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

/// One grant in the ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrantRow {
    /// Whose.
    pub group: ClusterId,
    /// The grant's token.
    pub token: Token,
    /// Of which rollout.
    pub rollout: RolloutId,
    /// The holder's name, for people.
    pub member: String,
    /// Where it stands.
    pub state: GrantState,
    /// PostgreSQL: the timeline it was opened on; elsewhere 0.
    pub timeline: u64,
    /// SQLite: the file it was given; elsewhere empty.
    pub file: String,
}

/// A group's door in the ledger.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LockoutRow {
    /// Whose.
    pub group: ClusterId,
    /// Token of the last act on it.
    pub token: Token,
    /// Where it stands.
    pub state: LockoutState,
    /// What was taken and must be given back.
    pub captured: String,
    /// SQLite: the file that is live; elsewhere empty.
    pub live: String,
}

/// All the ledger holds on one database.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FencingRows {
    /// Grants of all groups.
    pub grants: Vec<GrantRow>,
    /// At most one door a group.
    pub lockouts: Vec<LockoutRow>,
    /// The last effect of each group.
    pub marks: Vec<(ClusterId, Mark)>,
}

impl FencingRows {
    /// What says that somebody upgrades the database: grants that are not closed, doors that are not open.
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
    /// To be done.
    New,
    /// The ledger says it was done; the world is looked at all the same.
    Again,
}

impl FencingRows {
    /// The highest token this group has shown here.
    pub fn highest(&self, group: &ClusterId) -> Option<Token> {
        let grants = self.grants.iter().filter(|row| row.group == *group).map(|row| row.token);
        let lockouts = self.lockouts.iter().filter(|row| row.group == *group).map(|row| row.token);
        grants.chain(lockouts).max()
    }

    /// The group's door, if it ever had one here.
    pub fn lockout(&self, group: &ClusterId) -> Option<&LockoutRow> {
        self.lockouts.iter().find(|row| row.group == *group)
    }

    /// The group's grant with this token.
    pub fn grant(&self, group: &ClusterId, token: Token) -> Option<&GrantRow> {
        self.grants.iter().find(|row| row.group == *group && row.token == token)
    }

    /// Whether this rollout ever had a grant here, so that its attempts may have written.
    pub fn granted_in(&self, group: &ClusterId, rollout: RolloutId) -> bool {
        self.grants.iter().any(|row| row.group == *group && row.rollout == rollout)
    }

    /// The grant's row in a new state. A grant the ledger never saw gets one, so that it can never be opened.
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

    /// Whether the group may shut the door.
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

    /// Whether the holder of the grant `token` may be let in on `timeline`.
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

    /// Whether the grant `token` may be closed. Closing shuts, so a lower token may close its own grant while no later one
    /// follows it; a grant the ledger does not know is closed too, so that it can never be opened afterwards.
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

    /// Whether the group may put a restored database in the place of the failed one: only behind a door it keeps shut,
    /// with every grant closed. The ledger goes on with this token, above all that was ever shown here.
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

    /// Whether this group may act as the one it is known as here, and with which mark; none if the ledger needs no other.
    ///
    /// A ledger that knows nothing of the group, or an earlier effect of it, is a new one or was taken back, and is raised.
    /// A generation is made by a person who answers for it that the one before is off.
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

    /// Refuses while another group holds a grant or the door, by its name.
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
    /// Whether its holder may still be in the database.
    pub const fn is_not_closed(&self) -> bool {
        match self.state {
            GrantState::Opening | GrantState::Open | GrantState::Closing => true,
            GrantState::Closed => false,
        }
    }
}

/// A mark's nonce in a ledger: neither engine has unsigned numbers.
pub fn nonce_word(nonce: u64) -> String {
    format!("{nonce:016x}")
}

/// Reads a mark's nonce.
pub fn parse_nonce(text: &str) -> Answer<u64> {
    u64::from_str_radix(text, 16).map_err(|_| {
        DatabaseCode::FencingTable.refuse(format!("the fencing table has the invalid nonce {text:?}"))
    })
}

/// Reads a token as a ledger that answers in texts holds it.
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
