//! Why something waits: one reason a file, and each gives the whole answer.
//!
//! Why a step that is due does not begin has two tables. What the log tells is asked by `apply` and by `next`, so that nothing is
//! proposed that is refused; what only the leader sees is asked by `next` alone. A new reason is a file here and its line in
//! [`BY_LOG`] or [`BY_SIGHT`]. What waits otherwise (for an agent, for a retry, as a whole) `why` asks by name.

mod executor;
mod facts;
pub(super) mod failed;
mod floor;
mod grant;
pub(super) mod health;
pub mod last_look;
pub mod loss;
mod may_run;
pub mod notice;
mod order;
mod quorum;
pub(super) mod remedy;
pub(super) mod serial;
pub(super) mod standbys;
mod start_time;
pub(super) mod stopped;
pub(super) mod temporary_changes;
mod twin;
pub(super) mod under_way;
mod upgrade;
mod upgrader;
pub mod window;
pub(super) mod worker;

use super::{advice::Advice, next::Facts, rejection::Rejection, state::Rollout, why::Owner};
use crate::plan::{Direction, Step};
use std::cell::OnceCell;

/// The ways, as they are looked at here.
const WAYS: [Direction; 3] = [Direction::Forward, Direction::Undo, Direction::Restore];

/// What people read of one reason to wait.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Wait {
    /// A [`Word`](super::word::Word) or an agent's code; each has a page.
    pub code: String,
    pub text: String,
    pub owner: Owner,
    /// How, the best first.
    pub actions: Vec<Advice>,
    /// Whether it holds back a step that is due; [`NoticeKind::Hold`](crate::cluster::NoticeKind::Hold) tells of that.
    pub holds: bool,
}

impl Wait {
    /// It lasts until a person does something.
    pub fn for_person(
        code: impl Into<String>,
        text: impl Into<String>,
        actions: impl IntoIterator<Item = Advice>,
    ) -> Self {
        Self {
            code: code.into(),
            text: text.into(),
            owner: Owner::Person,
            actions: actions.into_iter().collect(),
            holds: false,
        }
    }

    /// It ends by itself.
    pub fn for_rollout(code: impl Into<String>, text: impl Into<String>) -> Self {
        Self { owner: Owner::Rollout, ..Self::for_person(code, text, []) }
    }
}

type MakeWait<'a> = Box<dyn FnOnce(&Facts, String) -> Wait + 'a>;

/// Why `apply` refuses a step that is due, and what people read of it.
pub(super) struct Refusal<'a> {
    /// The same on every member.
    rejection: Rejection,
    /// Makes the wait of the rejection's text. Who ends it may depend on who is heard of.
    wait: MakeWait<'a>,
}

impl<'a> Refusal<'a> {
    fn new(rejection: Rejection, wait: impl FnOnce(&Facts, String) -> Wait + 'a) -> Self {
        Self { rejection, wait: Box::new(wait) }
    }

    pub fn wait(self, facts: &Facts) -> Wait {
        (self.wait)(facts, self.rejection.to_string())
    }
}

/// One pass over all steps, shared by the rules: without it every step of a tick would look at all others again, and a tick of
/// a thousand members would take minutes.
pub(super) struct Survey<'a> {
    rollout: &'a Rollout,
    frontier: order::Frontier,
    runs: OnceCell<serial::Runs<'a>>,
}

/// Why a step that is due is refused; none if this rule lets it go on.
type LogRule = for<'a> fn(&Survey<'a>, &Step) -> Option<Refusal<'a>>;

/// What the log tells, in the order in which people are told.
const BY_LOG: &[LogRule] =
    &[order::refuses, grant::refuses, may_run::refuses, standbys::refuses, loss::refuses, serial::refuses];

impl<'a> Survey<'a> {
    pub fn of(rollout: &'a Rollout) -> Self {
        Self { rollout, frontier: order::Frontier::of(rollout), runs: OnceCell::new() }
    }

    fn runs(&self) -> &serial::Runs<'a> {
        self.runs.get_or_init(|| serial::Runs::of(self.rollout))
    }

    /// The first reason why a step is refused now.
    pub fn refuses(&self, step: &Step) -> Option<Refusal<'a>> {
        BY_LOG.iter().find_map(|rule| rule(self, step))
    }

    /// The same as `apply` answers it.
    pub fn check(&self, step: &Step) -> Result<(), Rejection> {
        self.refuses(step).map_or(Ok(()), |refusal| Err(refusal.rejection))
    }
}

/// A rollout as the leader sees it, looked at once for all its steps.
pub(super) struct Sight<'a> {
    rollout: &'a Rollout,
    facts: &'a Facts,
    budget: Option<window::Budget<'a>>,
    /// None once users are out.
    last_look: Option<&'a last_look::LastLook>,
    unconfirmed: OnceCell<Option<Wait>>,
    /// Whether more than staging has been done.
    begun: OnceCell<bool>,
}

/// Why a step that is due waits; none if this rule lets it go on.
type SightRule = fn(&Sight<'_>, &Step) -> Option<Wait>;

/// What the log cannot tell, in the order in which people are told.
const BY_SIGHT: &[SightRule] = &[
    start_time::holds,
    facts::holds,
    floor::holds,
    quorum::holds,
    window::holds,
    last_look::holds,
    health::holds,
];

impl<'a> Sight<'a> {
    pub fn of(rollout: &'a Rollout, facts: &'a Facts) -> Self {
        let last_look = facts.last_look.as_ref().filter(|_| last_look::is_before_outage(rollout));
        Self {
            rollout,
            facts,
            budget: window::Budget::of(rollout, facts),
            last_look,
            unconfirmed: OnceCell::new(),
            begun: OnceCell::new(),
        }
    }

    /// The first reason why a step that is due does not begin now.
    pub fn holds(&self, step: &Step) -> Option<Wait> {
        BY_SIGHT.iter().find_map(|rule| rule(self, step)).map(|wait| Wait { holds: true, ..wait })
    }
}
