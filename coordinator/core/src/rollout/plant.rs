//! The seam for planted bugs, which show that the simulation's invariants would notice. Only with the feature `plant`, which no
//! release has.
//!
//! A bug stands between the rollout machine and whoever asks it, and changes what goes in or comes out. The machine itself
//! knows of no bugs.

use super::{
    Assignment, Command, Envelope, Facts, Reply, State, apply as machine, assignment, next::next as propose,
};
use crate::{
    audit::AuditEntry,
    ids::{LogIndex, MemberName},
};
use std::{cell::RefCell, rc::Rc};

/// A bug. What it does not change is as without it.
pub trait PlantedBug {
    fn apply(&self, state: &mut State, index: LogIndex, envelope: &Envelope) -> (Reply, Option<AuditEntry>) {
        machine::apply_audited(state, index, envelope)
    }

    fn next(&self, state: &State, facts: &Facts) -> Vec<Command> {
        propose(state, facts)
    }

    fn assignments_for(&self, state: &State, me: &MemberName) -> Vec<Assignment> {
        assignment::assignments_for(state, me)
    }
}

struct NoBug;

impl PlantedBug for NoBug {}

thread_local! {
    // By thread, because a simulation runs in one.
    static PLANTED: RefCell<Rc<dyn PlantedBug>> = RefCell::new(Rc::new(NoBug));
}

/// Plants a bug in everything this thread runs from here on; `None` removes it.
pub fn plant(bug: Option<Rc<dyn PlantedBug>>) {
    PLANTED.set(bug.unwrap_or_else(|| Rc::new(NoBug)));
}

fn planted() -> Rc<dyn PlantedBug> {
    PLANTED.with_borrow(Rc::clone)
}

pub fn apply(state: &mut State, index: LogIndex, envelope: &Envelope) -> Reply {
    apply_audited(state, index, envelope).0
}

pub fn apply_audited(state: &mut State, index: LogIndex, envelope: &Envelope) -> (Reply, Option<AuditEntry>) {
    planted().apply(state, index, envelope)
}

pub fn next(state: &State, facts: &Facts) -> Vec<Command> {
    planted().next(state, facts)
}

pub fn assignments_for(state: &State, me: &MemberName) -> Vec<Assignment> {
    planted().assignments_for(state, me)
}
