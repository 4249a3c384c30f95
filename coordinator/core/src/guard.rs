//! The boot guard: whether the application may start on this host now. One pure function over what could be seen.
//!
//! The guard errs where it costs least. A member that a rollout stopped, or whose version does not fit the schema, would
//! damage data: it is refused whatever else is not known. A healthy application outside a rollout is never kept from
//! starting for want of an agent or a quorum, as long as what was last known is young. Knows nothing about how things
//! are looked at.

pub mod drift;
mod fingerprints;
mod whose;

pub use crate::rollout::Opening;
pub use whose::{AddressLocation, Asked, Heard, PATIENCE, Whose, whose};

use crate::{
    ids::DatabaseName,
    plan::{Action, ActionKind},
    rollout::{Rollout, State},
    time::Millis,
    version::Version,
    view::{RolloutState, RolloutView, StepState, StepView},
};
use std::collections::{BTreeMap, BTreeSet};

/// How old the last known idle state may be before it proves nothing.
pub const GUARD_TRUST: Millis = Millis::from_secs(24 * 3600);

/// How long `emergency guard-open` without a time waits for the one start it lets through.
pub const OPEN_ONCE: Millis = Millis::from_secs(3600);

pub const OPEN_MAX: Millis = Millis::from_secs(24 * 3600);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum IdentityMatch {
    /// There is none: no agent was ever enrolled here, or its package was purged.
    None,
    /// The same machine, and nobody else lives under its name as far as this host knows.
    InOrder,
    Isolated,
    /// Another machine, a known rival, an unverified isolation, or files that cannot be believed: perhaps a clone.
    Suspicious,
}

/// What a rollout means for this member's application.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemberStanding {
    Idle,
    /// One is, and it has not touched this member's application.
    Untouched,
    /// It stopped this member, or is about to, and has not started it again.
    Stopped,
    /// It starts this member now.
    Starting,
    /// It started this member again.
    Started,
    /// A person left this member out, and nobody included it since.
    Excluded,
}

/// Whose word the standing is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Knowledge {
    /// A quorum confirmed it just now.
    Committed,
    /// This node's last word, not older than [`GUARD_TRUST`].
    Young,
    /// This node's last word, older.
    Old,
    Nothing,
}

/// What was read of the databases, with sessions that write nothing.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Databases {
    Unread,
    /// A fencing table shows an open migration attempt or a lockout: an upgrade is under way.
    Busy,
    /// A schema is not the one that a plan says goes with the version that is about to start.
    Unfit,
    /// A schema is not the one this host saw that version work with, and no plan speaks of it; or a fencing table
    /// records its database at another place.
    Unlike,
    /// Every schema fits.
    Fit,
    /// Read, but which schema this version needs is not known.
    NeverSeen,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct GuardFacts {
    pub identity: IdentityMatch,
    pub standing: MemberStanding,
    pub knowledge: Knowledge,
    pub databases: Databases,
    /// A person opened the guard on this host (`emergency guard-open`), and that still counts.
    pub opened: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum GuardVerdict {
    Allow(Reason),
    Warn(Reason),
    Refuse(Reason),
}

impl GuardVerdict {
    pub const fn reason(self) -> Reason {
        match self {
            GuardVerdict::Allow(reason) | GuardVerdict::Warn(reason) | GuardVerdict::Refuse(reason) => reason,
        }
    }

    pub const fn starts(self) -> bool {
        match self {
            GuardVerdict::Allow(_) | GuardVerdict::Warn(_) => true,
            GuardVerdict::Refuse(_) => false,
        }
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, strum::IntoStaticStr, strum::VariantArray)]
pub enum Reason {
    /// No agent belongs to this host.
    #[strum(serialize = "LK7411")]
    NoAgent,
    /// The identity is not this machine's, or an isolation is not verified.
    #[strum(serialize = "LK7412")]
    Identity,
    #[strum(serialize = "LK7413")]
    Isolated,
    #[strum(serialize = "LK7414")]
    Opened,
    #[strum(serialize = "LK7415")]
    Stopped,
    /// Somebody upgrades a database.
    #[strum(serialize = "LK7416")]
    Busy,
    #[strum(serialize = "LK7417")]
    Unfit,
    /// A schema is not what this host saw before, or a database is not where it was.
    #[strum(serialize = "LK7418")]
    Unlike,
    /// A quorum says so.
    #[strum(serialize = "LK7419")]
    Committed,
    /// No quorum, but the databases fit.
    #[strum(serialize = "LK7420")]
    Fits,
    /// No quorum and no proof by the databases; what was last known is idle and young.
    #[strum(serialize = "LK7421")]
    LastKnown,
    /// Nothing speaks for it.
    #[strum(serialize = "LK7422")]
    Unknown,
    #[strum(serialize = "LK7425")]
    Excluded,
}

impl Reason {
    /// Its code, with a page in `deploy/errors/`.
    pub fn code(self) -> &'static str {
        self.into()
    }

    pub const fn text(self) -> &'static str {
        match self {
            Reason::NoAgent => "no agent is set up on this host",
            Reason::Identity => "this host does not match its recorded identity: it may be a clone",
            Reason::Isolated => "this host is verified to be isolated from production",
            Reason::Opened => "an operator overrode the boot guard on this host",
            Reason::Stopped => "a rollout stopped this member and has not started it again",
            Reason::Busy => "a database migration is in progress",
            Reason::Unfit => "a database's schema does not match the version that is about to start",
            Reason::Unlike => "a database or its schema has changed since this version last ran successfully",
            Reason::Committed => "the cluster allows the start",
            Reason::Fits => "there is no quorum, but every schema matches and no migration is in progress",
            Reason::LastKnown => {
                "there is no quorum and the databases give no answer either way, but the cluster was recently seen idle"
            }
            Reason::Unknown => "there is no quorum, and nothing else shows that starting is safe",
            Reason::Excluded => "this member was excluded and has not been included again",
        }
    }
}

/// The decision, in the order of the table in `docs/how-to/boot-guard.md`.
pub const fn guard(seen: GuardFacts) -> GuardVerdict {
    match seen.identity {
        IdentityMatch::Suspicious => return GuardVerdict::Refuse(Reason::Identity),
        IdentityMatch::None => return GuardVerdict::Allow(Reason::NoAgent),
        IdentityMatch::Isolated => return GuardVerdict::Warn(Reason::Isolated),
        IdentityMatch::InOrder => {}
    }
    // A clone is not opened by this: that needs its isolation verified or lifted.
    if seen.opened {
        return GuardVerdict::Warn(Reason::Opened);
    }
    match (seen.standing, seen.knowledge) {
        (MemberStanding::Stopped, _) => return GuardVerdict::Refuse(Reason::Stopped),
        (MemberStanding::Excluded, _) => return GuardVerdict::Refuse(Reason::Excluded),
        // The rollout knows what it starts, on which schema, and who migrates meanwhile.
        (MemberStanding::Starting, Knowledge::Committed) => return GuardVerdict::Allow(Reason::Committed),
        (
            MemberStanding::Idle
            | MemberStanding::Untouched
            | MemberStanding::Starting
            | MemberStanding::Started,
            _,
        ) => {}
    }
    match (seen.databases, seen.knowledge) {
        // What the rollout has started again may be started again by its supervisor while another database is upgraded.
        (Databases::Busy, Knowledge::Committed) if matches!(seen.standing, MemberStanding::Started) => {
            GuardVerdict::Allow(Reason::Committed)
        }
        (Databases::Busy, _) => GuardVerdict::Refuse(Reason::Busy),
        (Databases::Unfit, _) => GuardVerdict::Refuse(Reason::Unfit),
        // Somebody upgraded by hand or moved a server, with everybody there: only a plan's word counts against that.
        (Databases::Unlike, Knowledge::Committed) => GuardVerdict::Warn(Reason::Unlike),
        (Databases::Unlike, _) => GuardVerdict::Refuse(Reason::Unlike),
        (Databases::Unread | Databases::Fit | Databases::NeverSeen, Knowledge::Committed) => {
            GuardVerdict::Allow(Reason::Committed)
        }
        (Databases::Fit, Knowledge::Young | Knowledge::Old | Knowledge::Nothing) => {
            GuardVerdict::Warn(Reason::Fits)
        }
        (Databases::Unread | Databases::NeverSeen, Knowledge::Young) => match seen.standing {
            MemberStanding::Idle => GuardVerdict::Warn(Reason::LastKnown),
            MemberStanding::Untouched
            | MemberStanding::Stopped
            | MemberStanding::Starting
            | MemberStanding::Started
            | MemberStanding::Excluded => GuardVerdict::Refuse(Reason::Unknown),
        },
        (Databases::Unread | Databases::NeverSeen, Knowledge::Old | Knowledge::Nothing) => {
            GuardVerdict::Refuse(Reason::Unknown)
        }
    }
}

/// Which of two moments of this machine's wall clock and the log's make a last word [`Knowledge::Young`]. A word from
/// the future is as good as none: one of both clocks is wrong.
pub const fn age(now: u64, word: u64) -> Knowledge {
    if word > now.saturating_add(GUARD_TRUST.0) || now.saturating_sub(word) > GUARD_TRUST.0 {
        Knowledge::Old
    } else {
        Knowledge::Young
    }
}

/// What a rollout means for the application of `me`: the last thing that was done with its service. Over a view,
/// because that is what an agent answers; the state on a disk is made one first.
pub fn standing(rollout: Option<&RolloutView>, me: &str) -> MemberStanding {
    let Some(rollout) = rollout.filter(|r| !r.state.is_final()) else {
        return MemberStanding::Idle;
    };
    let of_mine = |step: &&StepView| {
        step.target == me && matches!(step.kind(), Some(ActionKind::StopService | ActionKind::StartService))
    };
    let when = |step: &StepView| step.began.or(step.ended);
    let begun = rollout.steps.iter().filter(of_mine).filter_map(|step| Some((when(step)?, step.id, step)));
    let Some((_, _, last)) = begun.max_by_key(|(when, id, _)| (*when, *id)) else {
        return MemberStanding::Untouched;
    };
    match (last.kind(), last.state) {
        (Some(ActionKind::StartService), StepState::Assigned) => MemberStanding::Starting,
        (Some(ActionKind::StartService), StepState::Done) => MemberStanding::Started,
        // A start that failed left it stopped, or half started; a stop that failed may have stopped it.
        _ => MemberStanding::Stopped,
    }
}

/// Schemas that go with a version, by database.
pub type Pairs = BTreeMap<String, BTreeMap<DatabaseName, BTreeSet<String>>>;

/// Schemas this host saw a version work with, by database; the newest.
pub type Learnt = BTreeMap<String, BTreeMap<DatabaseName, String>>;

/// The pairs that the plans of a state's rollouts tell: a plan's source version goes with the schema it was bound to, its
/// target version with the schema after it, and with the one that an adoption found. Operators may have accepted others.
pub fn pairs(state: &State) -> Pairs {
    let mut pairs = Pairs::new();
    for rollout in state.history.iter().map(AsRef::as_ref).chain(&state.rollout) {
        add(&mut pairs, rollout);
        fingerprints::add(&mut pairs, rollout);
    }
    state.accepted.iter().for_each(|accepted| drift::add(&mut pairs, accepted));
    pairs
}

fn add(pairs: &mut Pairs, rollout: &Rollout) {
    let mut put = |version: &Version, database: &DatabaseName, schema: &str| {
        if !schema.is_empty() {
            let of = pairs.entry(version.to_string()).or_default();
            of.entry(database.clone()).or_default().insert(schema.to_owned());
        }
    };
    // Who upgraded by hand did so before an adoption is planned.
    let bound_to = if rollout.plan.adopt.is_some() { &rollout.plan.to } else { &rollout.plan.from };
    for (database, bound) in &rollout.plan.bound.databases {
        put(bound_to, database, &bound.schema);
    }
    for step in &rollout.plan.steps {
        if let Action::UpgradeDatabase(upgrade) = &step.action {
            put(&rollout.plan.to, &upgrade.database, &upgrade.schema.after);
        }
    }
}

/// Whether the schemas that were read go with the version. A plan's word counts before what this host saw.
pub fn fit(
    pairs: &Pairs,
    learnt: &Learnt,
    version: &str,
    schemas: &BTreeMap<DatabaseName, String>,
) -> Databases {
    let (planned, seen) = (pairs.get(version), learnt.get(version));
    let (mut unlike, mut all) = (false, !schemas.is_empty());
    for (database, schema) in schemas {
        let fitting =
            planned.and_then(|p| p.get(database)).filter(|set| fingerprints::comparable(set, schema));
        match (fitting, seen.and_then(|s| s.get(database))) {
            (Some(fitting), _) if fitting.contains(schema) => {}
            (Some(fitting), known) if fingerprints::may_drift(pairs, database, fitting, schema) => {
                unlike |= known != Some(schema)
            }
            (Some(_), _) => return Databases::Unfit,
            (None, Some(known)) if known == schema => {}
            (None, Some(_)) => unlike = true,
            (None, None) => all = false,
        }
    }
    match (unlike, all) {
        (true, _) => Databases::Unlike,
        (false, true) => Databases::Fit,
        (false, false) => Databases::NeverSeen,
    }
}

/// What it means that not every database could be read. One whose fencing table records it at another place may be a
/// copy, and then this host may be one that nobody noticed. Whoever moved it has a quorum, or opens the guard.
pub const fn unread(elsewhere: bool) -> Databases {
    if elsewhere { Databases::Unlike } else { Databases::Unread }
}

/// What the last rollout says where no database proves a fit: whoever starts the version that a completed rollout left,
/// or the one that a rollout taken back went for, is out of step with the group.
pub fn out_of_step(databases: Databases, last: Option<&RolloutView>, version: &str) -> Databases {
    let Some(last) = last.filter(|last| last.from != last.to) else { return databases };
    let left = match last.state {
        RolloutState::Completed => &last.from,
        RolloutState::Aborted | RolloutState::Restored => &last.to,
        _ => return databases,
    };
    match databases {
        Databases::Unread | Databases::Unlike | Databases::NeverSeen if version == left => Databases::Unfit,
        Databases::Unread
        | Databases::Busy
        | Databases::Unfit
        | Databases::Unlike
        | Databases::Fit
        | Databases::NeverSeen => databases,
    }
}

#[cfg(test)]
mod tests;
