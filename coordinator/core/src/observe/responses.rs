//! How many responses a balancer has passed on, and how many of them were server errors.

use crate::spec::BalancerSpec;
use serde::{Deserialize, Serialize};
use std::{fmt, iter::Sum};

/// Statuses that a crawler gets, or a user who has to log in again or slow down.
const HARMLESS: [u16; 6] = [401, 404, 407, 408, 410, 429];

/// What nginx logs for a client that left before its answer.
const CLIENT_LEFT: u16 = 499;

/// Responses of some period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Responses {
    /// All requests that have ended.
    pub total: u64,
    /// Those with a status of 500 to 599, also from the balancer itself, and those that got no answer.
    pub errors: u64,
    /// Those with a status of 400 to 499.
    pub refused: u64,
    /// Those of the refused that are no missing page, expired login or rate limit; none if the balancer does not tell statuses.
    pub denied: Option<u64>,
    /// Requests that are waiting for their answer.
    pub waiting: u64,
}

impl Responses {
    /// Those that were answered with a status below 400.
    pub const fn good(&self) -> u64 {
        self.total.saturating_sub(self.errors).saturating_sub(self.refused)
    }

    /// What has been added since `earlier`; none if the counters have begun again.
    pub fn since(&self, earlier: &Self) -> Option<Self> {
        // A request without an answer is told from a waiting one only by an estimate, which may fall.
        let errors = self.errors.saturating_sub(earlier.errors);
        let refused = self.refused.checked_sub(earlier.refused)?;
        let total = self.good().checked_sub(earlier.good())? + errors + refused;
        Some(Self { total, errors, refused, denied: None, waiting: self.waiting })
    }

    /// Counts the lines of an access log in the common or combined format. Other lines are ignored.
    pub fn in_access_log(text: &str) -> Self {
        // nginx escapes quotes within the request, so the second one on a line ends it.
        let status = |line: &str| {
            let status: u16 = line.split('"').nth(2)?.split_whitespace().next()?.parse().ok()?;
            let refused = (400..CLIENT_LEFT).contains(&status);
            (100..600).contains(&status).then_some(Self {
                total: 1,
                errors: u64::from(status >= CLIENT_LEFT),
                refused: u64::from(refused),
                denied: Some(u64::from(refused && !HARMLESS.contains(&status))),
                waiting: 0,
            })
        };
        text.lines().filter_map(status).sum()
    }
}

impl Sum for Responses {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        let add = |a: Self, b: Self| Self {
            total: a.total.saturating_add(b.total),
            errors: a.errors.saturating_add(b.errors),
            refused: a.refused.saturating_add(b.refused),
            denied: a.denied.into_iter().chain(b.denied).reduce(u64::saturating_add),
            waiting: a.waiting.saturating_add(b.waiting),
        };
        all.fold(Self::default(), add)
    }
}

impl fmt::Display for Responses {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {}", self.errors, self.total)
    }
}

/// Asks for the responses of one server since its admission.
#[derive(Debug, Clone, PartialEq)]
pub struct ResponsesQuery {
    pub spec: BalancerSpec,
    /// The server's name in the balancer.
    pub server: String,
    /// Where counting begins, as the balancer's adapter has written it.
    pub cursor: String,
}
