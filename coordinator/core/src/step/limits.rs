//! Default limits of steps, each with its reason. A profile may set others; nothing is without one.

use super::Deadline;
use crate::time::Millis;

/// The most steps of a plan. A thousand members with two balancers and two databases make about 9,000.
pub const STEPS_MAX: usize = 20_000;

/// The largest plan file read, in bytes. A plan of a thousand members takes about 12 MB.
pub const PLAN_FILE_MAX: usize = 64 << 20;

/// Migration attempts in a row that the plan's policy starts without a person. After three lost upgraders, a fourth
/// will not help.
pub const REGRANTS_MAX: u32 = 3;

/// A command that says no limit: long enough for a service's start script, short enough to be noticed during an upgrade.
pub const COMMAND: Millis = Millis::from_secs(60);

/// A drain that says no wait: long enough for most requests that are under way.
pub const DRAIN_WAIT: Millis = Millis::from_secs(60);

/// What a drain needs beyond its own wait: the balancer's answers and the read-back.
pub const DRAIN_MARGIN: Millis = Millis::from_secs(60);

/// What a drain gets beyond that where the balancer must reload, or notice failing checks.
pub const NOTICE_MARGIN: Millis = Millis::from_secs(300);

/// How long a start and a health check take beyond the settle time, for the forecast.
pub const PROOF_ESTIMATE: Millis = Millis::from_secs(4);

/// The time in which a person is waited for does not count. What they did may be undone again before it is verified, and nothing
/// is gained by giving up on them before the next day.
pub const BY_HAND: Deadline =
    Deadline { soft: Millis::from_secs(30 * MINUTE), hard: Millis::from_secs(24 * HOUR) };

/// The linter takes no longer limit than this.
const HARD_MAX: Millis = Millis::from_secs(7 * 24 * HOUR);

/// Sooner than this nobody is told that a step takes longer than it was rehearsed: disks and starts vary by seconds.
const SOFT_MIN: Millis = Millis::from_secs(10);

/// Limits of a step that took so long in a rehearsal. People are told after twice that. An attempt's end is only ever put
/// off: a clone that was quick is no reason to end production's migration.
pub(crate) fn measured(limits: Deadline, took: Millis) -> Deadline {
    let hard = limits.hard.max(Millis(took.0.saturating_mul(4)).min(HARD_MAX));
    let soft = Millis(took.0.saturating_mul(2)).max(SOFT_MIN).min(hard);
    Deadline { soft, hard }
}

pub(super) const fn of(soft: u64, hard: u64, estimate_ms: u64) -> (Deadline, Millis) {
    (Deadline { soft: Millis::from_secs(soft), hard: Millis::from_secs(hard) }, Millis(estimate_ms))
}

pub(super) const MINUTE: u64 = 60;
pub(super) const HOUR: u64 = 60 * MINUTE;
