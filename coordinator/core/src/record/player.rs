//! Applies every entry and recomputes every decision of a script, and says where the first one differs.

use super::{Decision, Script, ScriptEntry, digest::Digester};
use crate::{
    ids::{Digest, LogIndex},
    rollout::{State, apply, next},
};
use serde::Serialize;

/// Everything that was compared.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize)]
pub struct Played {
    /// Commands applied; the state's digest was compared after each.
    pub entries: u64,
    /// Of these, compared with the audit written when the command was applied first.
    pub audited: u64,
    /// Decisions that were recomputed.
    pub decisions: u64,
}

/// The first place where playing gives something else than the script says.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ReplayDifference {
    #[error("LK3611: entry {found} comes after entry {before}: the record is out of order")]
    Order { before: LogIndex, found: LogIndex },
    /// The audit the node wrote at the time differs.
    #[error(
        "LK3612: replaying entry {index} ({what}) gives a different result: audit {found}, recorded {expected}"
    )]
    Audit { index: LogIndex, what: String, expected: String, found: String },
    #[error("LK3613: after entry {index} ({what}) the state differs: digest {found}, recorded {expected}")]
    State { index: LogIndex, what: String, expected: Digest, found: Digest },
    #[error("LK3614: after entry {after} the leader decides differently: {found}, recorded {expected}")]
    Decision { after: LogIndex, expected: String, found: String },
    /// The state the node held at the end is not the one its log leads to.
    #[error(
        "LK3615: the node's final state, at entry {index}, does not match its log: digest {expected}, replayed {found}"
    )]
    Live {
        index: LogIndex,
        /// What the node held.
        expected: Digest,
        /// What playing gives.
        found: Digest,
    },
}

impl ReplayDifference {
    pub const fn code(&self) -> &'static str {
        match self {
            ReplayDifference::Order { .. } => "LK3611",
            ReplayDifference::Audit { .. } => "LK3612",
            ReplayDifference::State { .. } => "LK3613",
            ReplayDifference::Decision { .. } => "LK3614",
            ReplayDifference::Live { .. } => "LK3615",
        }
    }
}

#[derive(Debug, Clone)]
pub struct Player {
    state: State,
    played: Played,
    digester: Digester,
}

impl Player {
    pub fn new(base: State) -> Self {
        Self { state: base, played: Played::default(), digester: Digester::default() }
    }

    pub fn state(&self) -> &State {
        &self.state
    }

    /// Applies a command and answers the digest of the state after it.
    ///
    /// # Errors
    /// When entries are out of order, or the audit differs from what was written at the time.
    pub fn apply(&mut self, entry: &ScriptEntry) -> Result<Digest, ReplayDifference> {
        if entry.index <= self.state.applied {
            return Err(ReplayDifference::Order { before: self.state.applied, found: entry.index });
        }
        apply(&mut self.state, entry.index, &entry.envelope);
        self.played.entries += 1;
        if let Some(audit) = &entry.audit {
            self.played.audited += 1;
            if *audit != self.state.audit {
                return Err(ReplayDifference::Audit {
                    index: entry.index,
                    what: format!("{:?}", entry.envelope.command.kind()),
                    expected: audit.digest.clone(),
                    found: self.state.audit.digest.clone(),
                });
            }
        }
        Ok(self.digester.of(&self.state))
    }

    /// Recomputes the decision.
    pub fn decide(&mut self, decision: &Decision) -> Result<(), ReplayDifference> {
        self.played.decisions += 1;
        let commands = next(&self.state, &decision.facts);
        if commands == decision.commands {
            return Ok(());
        }
        let words = |commands: &[crate::rollout::Command]| format!("{commands:?}");
        Err(ReplayDifference::Decision {
            after: decision.after,
            expected: words(&decision.commands),
            found: words(&commands),
        })
    }

    /// Entries without a command (a new leader's first, a change of voters) only move the index.
    fn reached(&mut self, index: LogIndex) {
        self.state.applied = self.state.applied.max(index);
    }
}

/// Fills in the digest of the state after every entry.
///
/// # Errors
/// When the audit written at the time does not fit what is applied now.
pub fn seal(mut script: Script) -> Result<Script, ReplayDifference> {
    let mut player = Player::new(script.base.clone());
    for entry in &mut script.entries {
        entry.state = player.apply(entry)?;
    }
    Ok(script)
}

/// Plays a whole script.
///
/// # Errors
/// The first difference.
pub fn play(script: &Script) -> Result<Played, ReplayDifference> {
    let mut player = Player::new(script.base.clone());
    let mut decisions = script.decisions.iter().peekable();
    for entry in &script.entries {
        while let Some(decision) = decisions.next_if(|d| d.after < entry.index) {
            player.decide(decision)?;
        }
        let found = player.apply(entry)?;
        if found != entry.state {
            let (index, expected) = (entry.index, entry.state.clone());
            let what = format!("{:?}", entry.envelope.command.kind());
            return Err(ReplayDifference::State { index, what, expected, found });
        }
    }
    for decision in decisions {
        player.decide(decision)?;
    }
    player.reached(script.head.to);
    if let Some(live) = &script.head.live {
        let found = player.state.digest();
        if found != *live {
            return Err(ReplayDifference::Live { index: script.head.to, expected: live.clone(), found });
        }
    }
    Ok(player.played)
}
