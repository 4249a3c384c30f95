//! What a rollout has done to a replicated database, where that is in the database's log, and which servers have it.
//!
//! `rules::standbys` holds steps back by it, `apply::failover` changes it, and [`watch`] says what agents do to keep it current.

pub mod watch;

use super::{Exclusion, Rollout};
use crate::{
    ids::{Attempt, DatabaseName, StepId, Token},
    observe::{Replication, Standby},
    plan::StepValue,
    time::{LogTime, Millis},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The feature from which the log keeps a [`History`].
pub const HISTORY_FEATURE: u32 = 8;

/// Standbys of one database that are tracked at most. Their observation has to fit into one output of a step.
pub const STANDBYS_MAX: usize = 16;

/// How long standbys may make no progress before a person is asked. A former primary rejoins sooner.
const STALLED_AFTER: Millis = Millis::from_secs(20);

/// Something that later steps rely on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FactKind {
    Lockout,
    Backup,
    Migration,
    Restore,
    Unlock,
}

impl FactKind {
    pub const fn word(self) -> &'static str {
        match self {
            FactKind::Lockout => "lockout",
            FactKind::Backup => "backup",
            FactKind::Migration => "migration",
            FactKind::Restore => "restore",
            FactKind::Unlock => "unlock",
        }
    }
}

/// Where a fact is in the database's history.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fact {
    pub step: StepId,
    pub token: Token,
    /// The primary's timeline then.
    pub timeline: u64,
    /// The end of its log then.
    pub position: u64,
    /// Whether every standby that counts was seen to have it.
    pub replicated: bool,
}

/// One database during one rollout.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History {
    /// Counts observations. An agent names the one it knew when it began to look, so that a late report is dropped.
    pub revision: u64,
    /// The last observation, with standbys that have vanished since an earlier one.
    pub seen: Option<Replication>,
    pub seen_at: LogTime,
    /// When the wait for standbys began, or one that is waited for last advanced.
    pub progress_at: LogTime,
    /// The latest fact of each kind.
    pub facts: BTreeMap<FactKind, Fact>,
    /// The log entry that recorded the last change of primary.
    pub failover: Option<Token>,
    /// The migration attempt of which the primary may have only a part.
    pub spanned: Option<Token>,
    /// Whether a failover has lifted the lockout since the backup, so that anybody may have written.
    pub exposed: bool,
    /// Attempts that were under way at a failover. They are repeated, whatever they report.
    pub interrupted: BTreeMap<StepId, Attempt>,
    /// Servers that are not waited for.
    pub excluded: BTreeMap<String, Exclusion>,
    /// For a rollback after the end: the cluster file's instances by then, in place of the plan's.
    pub instances: Vec<String>,
}

impl History {
    /// What a step was told; none while an agent of 0.2.0 or older is in the group.
    pub fn from_inputs(inputs: &BTreeMap<String, String>, database: &DatabaseName) -> Option<Self> {
        serde_json::from_slice(inputs.get(&StepValue::History.of(database))?.as_bytes()).ok()
    }

    /// The only timeline on which steps may act; none before the first observation.
    pub fn timeline(&self) -> Option<u64> {
        self.seen.as_ref().map(|seen| seen.timeline)
    }

    /// The servers beside the primary, as last seen.
    pub fn standbys(&self) -> impl Iterator<Item = &Standby> {
        self.seen.iter().flat_map(|seen| &seen.standbys)
    }

    pub fn excludes(&self, name: &str) -> bool {
        self.excluded.contains_key(name)
    }

    /// Whether the primary has changed after the step with this token was handed out.
    pub fn failed_over_since(&self, token: Token) -> bool {
        self.failover > Some(token)
    }

    /// The standbys that count and have not reached `position`.
    pub fn behind(&self, position: u64) -> impl Iterator<Item = &Standby> {
        self.standbys().filter(move |standby| {
            standby.promotable
                && standby.position < Some(position)
                && !standby.names().any(|name| self.excludes(name))
        })
    }

    /// The latest of the wanted facts that some standby lacks.
    pub fn unreplicated(&self, wanted: impl Fn(FactKind) -> bool) -> Option<(FactKind, &Fact)> {
        let open = self.facts.iter().filter(|(kind, fact)| wanted(**kind) && !fact.replicated);
        open.map(|(kind, fact)| (*kind, fact)).max_by_key(|(_, fact)| fact.token)
    }

    /// Whether waiting alone does not seem to help.
    pub const fn is_stalled(&self) -> bool {
        self.seen_at.0.saturating_sub(self.progress_at.0) >= STALLED_AFTER.0
    }

    /// The later of lockout and unlock, if a failover has taken it from the primary.
    pub fn lost_access_change(&self) -> Option<(FactKind, &Fact)> {
        let fence = &self.seen.as_ref().filter(|_| self.failover.is_some())?.fence;
        let both = [FactKind::Lockout, FactKind::Unlock].into_iter();
        let last =
            both.filter_map(|kind| Some((kind, self.facts.get(&kind)?))).max_by_key(|(_, fact)| fact.token);
        last.filter(|(_, fact)| fence.lockout < Some(fact.token))
    }

    /// Takes in an observation. Under one primary a standby that vanishes is still expected; a new primary has its own.
    pub(super) fn observe(&mut self, mut now: Replication, at: LogTime) {
        let same_primary = self.timeline() == Some(now.timeline);
        for known in self.standbys().filter(|_| same_primary) {
            let (same, mut others): (Vec<_>, Vec<_>) = now
                .standbys
                .into_iter()
                .partition(|standby| standby.names().any(|name| known.is_called(name)));
            let mut merged = known.clone();
            merged.position = same.iter().filter_map(|standby| standby.position).max();
            merged.promotable =
                same.iter().map(|standby| standby.promotable).max().unwrap_or(known.promotable);
            merged
                .aliases
                .extend(same.iter().flat_map(Standby::names).filter(|name| **name != known.name).cloned());
            others.push(merged);
            now.standbys = others;
        }
        now.standbys.sort_by(|one, other| one.name.cmp(&other.name));
        let advanced = |before: &Standby| {
            now.standbys
                .iter()
                .any(|standby| standby.is_called(&before.name) && standby.position > before.position)
        };
        let awaited = self.unreplicated(|_| true).filter(|_| same_primary);
        if awaited.is_none_or(|(_, fact)| self.behind(fact.position).any(advanced)) {
            self.progress_at = at;
        }
        // What was put back on a new primary has a new place in its log.
        let repairing = self.lost_access_change().map(|(kind, _)| kind).filter(|_| same_primary);
        if let Some(fact) = repairing.and_then(|kind| self.facts.get_mut(&kind)) {
            *fact = Fact { timeline: now.timeline, position: now.position, replicated: false, ..*fact };
        }
        (self.seen, self.seen_at, self.revision) = (Some(now), at, self.revision + 1);
        self.mark_replicated();
    }

    /// A dead server cannot say which slot is its own, so it appears twice: by its `listed` address and by that slot. Once
    /// all dead servers of one kind are excluded, as many of the other kind are the same ones. Returns those further names.
    pub(super) fn exclude_other_names(&mut self, listed: &[String]) -> Vec<String> {
        let unmatched =
            self.standbys().filter(|standby| standby.position.is_none() && standby.aliases.is_empty());
        let (addresses, slots): (Vec<_>, Vec<_>) =
            unmatched.map(|standby| standby.name.clone()).partition(|name| listed.contains(name));
        let mut further = Vec::new();
        for (done, others) in [(&addresses, &slots), (&slots, &addresses)] {
            let all: Option<Vec<&Exclusion>> = done.iter().map(|name| self.excluded.get(name)).collect();
            let Some(exclusion) = all.and_then(|all| all.last().copied().cloned()) else { continue };
            for name in others.iter().filter(|_| others.len() <= done.len()) {
                if !self.excludes(name) {
                    self.excluded.insert(name.clone(), exclusion.clone());
                    further.push(name.clone());
                }
            }
        }
        self.mark_replicated();
        further
    }

    pub(super) fn mark_replicated(&mut self) {
        let mut facts = std::mem::take(&mut self.facts);
        for fact in facts.values_mut() {
            fact.replicated |= self.behind(fact.position).next().is_none();
        }
        self.facts = facts;
    }
}

impl Rollout {
    /// By database, the event that announced its last failover, for as long as that event is kept.
    pub fn failovers(&self) -> BTreeMap<String, String> {
        let announced = |(name, history): (&DatabaseName, &History)| {
            let index = history.failover?.index;
            Some((name.to_string(), self.events.iter().find(|event| event.index == index)?.kind.to_string()))
        };
        self.databases.iter().filter_map(announced).collect()
    }

    /// Whether clients could write to a database since its backup because a failover lifted the lockout.
    pub fn is_exposed(&self, database: &DatabaseName) -> bool {
        self.databases.get(database).is_some_and(|history| history.exposed)
    }

    /// Whether the primary may have only a part of the last migration attempt, or its end without its middle.
    pub(super) fn spans_failover(&self, database: &DatabaseName) -> bool {
        let spanned = self.databases.get(database).and_then(|history| history.spanned);
        self.grants.get(database).is_some_and(|grant| spanned == Some(grant.token))
    }

    /// Whether the latest attempt at a step was under way at a failover.
    pub(super) fn is_interrupted(&self, step: StepId) -> bool {
        self.record(step).is_some_and(|record| {
            self.databases.values().any(|history| history.interrupted.get(&step) == Some(&record.attempt))
        })
    }

    /// The outputs of earlier steps, and the history of each database.
    pub(super) fn inputs_with_history(&self) -> BTreeMap<String, String> {
        let (mut inputs, empty) = (self.outputs.clone(), History::default());
        for name in self.plan.targets.databases.keys() {
            let history = serde_json::to_string(self.databases.get(name).unwrap_or(&empty));
            inputs.extend(history.map(|text| (StepValue::History.of(name), text)));
        }
        inputs
    }
}
