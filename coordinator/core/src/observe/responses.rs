//! How many responses a balancer has passed on, and how many of them were server errors.

use crate::spec::BalancerSpec;
use serde::{Deserialize, Serialize};
use std::{fmt, iter::Sum};

/// Responses of some period.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Responses {
    /// All of them.
    pub total: u64,
    /// Those with a status of 500 to 599.
    pub errors: u64,
}

impl Responses {
    /// Counts the lines of an access log in the common or combined format. Other lines are ignored.
    pub fn in_access_log(text: &str) -> Self {
        // nginx escapes quotes within the request, so the second one on a line ends it.
        let status = |line: &str| {
            let status: u16 = line.split('"').nth(2)?.split_whitespace().next()?.parse().ok()?;
            (100..600).contains(&status).then_some(Self { total: 1, errors: u64::from(status >= 500) })
        };
        text.lines().filter_map(status).sum()
    }
}

impl Sum for Responses {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |a, b| Self {
            total: a.total.saturating_add(b.total),
            errors: a.errors.saturating_add(b.errors),
        })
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
    /// How the balancer is reached.
    pub spec: BalancerSpec,
    /// The server's name there.
    pub server: String,
    /// Where counting begins, as the balancer's adapter has written it.
    pub cursor: String,
}
