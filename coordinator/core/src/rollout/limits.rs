//! Bounds of the replicated state, each with its reason.

pub use crate::plan::limits::REGRANTS_MAX;

/// Answers kept for repeated requests of people; their clients repeat within seconds. What agents repeat needs no
/// memory: an outcome names its attempt and token.
pub const REQUESTS_KEPT: usize = 256;

/// Finished rollouts kept whole for `history` and `status`. Each holds its plan (about 1 KiB a step).
pub const ROLLOUTS_KEPT: usize = 5;

/// Events kept of one rollout. A step makes about three and 50 members have about 450 steps. The state is copied
/// on write while somebody watches it, so this is also a bound on that copy.
pub const EVENTS_KEPT: usize = 4_000;

/// Captured values and evidence, in bytes. They are on every member, so that break-glass needs one directory only.
pub const TEXT_MAX: usize = 4096;

/// Outputs of one step.
pub const OUTPUTS_MAX: usize = 16;

/// Join tokens that may be open at a time: more than members plus witnesses of the largest cluster (50).
pub const JOIN_TOKENS_MAX: usize = 128;

/// Marks of effects kept for each database. A database's fencing table is marked by every one of them that lands, so only
/// that many in a row that never reached it would make a group forget its own; the largest cluster (50 members) makes about
/// 250 in a rollout. Each has about 60 bytes.
pub const MARKS_KEPT: usize = 256;

/// Operators the group remembers, revoked ones for ever: ten times the people who ever work on one cluster.
pub const OPERATORS_MAX: usize = 1_000;

/// Authorities trusted at once: old and new while one is replaced, and two to spare; as many as the transport takes.
pub const AUTHORITIES_MAX: usize = 4;

/// How often a notice is sent to a receiver that fails. With pauses that double from 10 s on that is five minutes: whoever
/// is not there by then is told of by `status --why` and `doctor`.
pub const NOTICE_TRIES: u32 = 6;

/// What became of so many notices is kept. A rollout makes a handful for each receiver, and those of the last two matter.
pub const NOTICES_KEPT: usize = 256;

/// Characters kept of why a notice was not taken.
pub const NOTICE_ERROR_MAX: usize = 300;

/// Plans with approvals that were not applied yet.
pub const APPROVED_PLANS_MAX: usize = 64;

/// How often a rollout's plan may be amended: whoever needs more does not know the way, and a rehearsal is what helps.
pub const AMENDMENTS_MAX: usize = 32;

/// Addresses whose sessions one rollout may end: a person names each, so more than that is a mistake.
pub const ADDRESSES_MAX: usize = 64;

/// Certificates and links that the log lists. Expired ones make room, except revoked certificates and each person's newest.
pub const CREDENTIALS_MAX: usize = 8_000;

/// Unexpired links of one person, so that a viewer's script cannot use up [`CREDENTIALS_MAX`]. One every five minutes fits.
pub const LINKS_MAX: usize = 200;

/// Halts, and failed attempts, kept of one rollout; the oldest are dropped. Each has up to [`TEXT_MAX`] bytes.
pub const INCIDENTS_KEPT: usize = 100;
