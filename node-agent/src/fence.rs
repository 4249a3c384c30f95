//! The remembered tokens: what was once done for a target under one token is never done under a lower one.
//!
//! Knows targets and tokens. Is rebuilt from the journal, so it outlives restarts. Does not know what an effect
//! is, and guards this host only: shared targets have a fence of their own, or one executor.

use crate::journal::record::AttemptKey;
use lockkeeper_core::{
    ids::{Attempt, StepId, Token},
    plan::Target,
};
use std::collections::BTreeMap;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Fence {
    highest: BTreeMap<Target, Token>,
}

/// An attempt whose right has passed to another.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Stale {
    #[error("token {found} for {target} is below {highest}, which was seen before")]
    Lower { target: Target, found: Token, highest: Token },
    /// The step was started under this token before; trying it again needs a new one.
    #[error("token {token} for {target} was used for attempt {used} at step {step}, not for attempt {found}")]
    Reused { target: Target, token: Token, step: StepId, used: Attempt, found: Attempt },
}

impl Fence {
    pub fn highest(&self, target: &Target) -> Option<Token> {
        self.highest.get(target).copied()
    }

    pub fn tokens(&self) -> impl Iterator<Item = (&Target, Token)> {
        self.highest.iter().map(|(target, token)| (target, *token))
    }

    /// Remembers a token; a lower one than before changes nothing.
    pub fn remember(&mut self, target: &Target, token: Token) {
        let highest = self.highest.entry(target.clone()).or_insert(token);
        *highest = (*highest).max(token);
    }

    /// Whether `key` may act on `target`. `started` are the attempts on it whose effect may have begun.
    ///
    /// All steps of a grant carry the grant's token, so an equal token passes for another step; for the same attempt
    /// at the same step, after a crash; and for the next attempt at a step whose earlier one never started. A step
    /// that was started once under a token needs a new right to be tried again.
    pub fn admits<'a>(
        &self,
        target: &Target,
        key: &AttemptKey,
        mut started: impl Iterator<Item = &'a AttemptKey>,
    ) -> Result<(), Stale> {
        let Some(highest) = self.highest(target) else { return Ok(()) };
        if key.token < highest {
            return Err(Stale::Lower { target: target.clone(), found: key.token, highest });
        }
        let same = |other: &AttemptKey| {
            other.token == key.token && other.rollout == key.rollout && other.step == key.step
        };
        match started.find(|other| same(other) && other.attempt != key.attempt) {
            None => Ok(()),
            Some(used) => Err(Stale::Reused {
                target: target.clone(),
                token: key.token,
                step: key.step,
                used: used.attempt,
                found: key.attempt,
            }),
        }
    }
}
