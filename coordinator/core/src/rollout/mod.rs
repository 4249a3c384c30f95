//! The replicated rollout machine: state, commands, and what follows from them.
//!
//! `apply` is the only way to change the state and is the same on every member; `next` runs on the leader alone and
//! only proposes. Neither reads a clock. This module knows nothing about Raft, agents' journals or adapters.

pub mod absent;
pub mod accepted;
pub mod advice;
pub mod after_completion;
pub mod amend;
pub mod apply;
mod aside;
pub mod assignment;

pub mod authorise;
pub mod automatic;
pub mod backup_jobs;
mod blocked;
mod cause;
pub mod clean_up;
pub mod closing;
pub mod command;
pub(crate) mod event;
pub mod evidence;
pub mod excluded;
pub mod exempt;
mod feature;
pub mod files;
mod halt;
pub mod health;
pub mod health_url;
pub mod hold;
pub mod jobs;
pub mod keeping;
pub mod kept_rows;
mod kind;
mod late_stop;
pub mod left;
pub mod limits;
pub mod marks;
pub mod next;
pub mod notices;
pub mod notify_test;
pub mod old_processes;
pub mod other_writes;
pub(crate) mod outage;
mod outlook;
pub mod people;
#[cfg(feature = "plant")]
pub mod plant;
mod proven;
pub(crate) mod reinstate;
pub mod rejection;
pub mod reopened;
pub mod replication;
pub mod responses;
pub mod retention;
mod returning;
pub mod rollback;
mod rules;
pub mod state;
mod stay;
pub mod stored;
mod strayed;
pub mod trace;
mod trials;
pub mod trust;
pub mod usage;
pub mod why;
pub mod word;

pub use crate::cluster::ClientAddress;
pub use assignment::Assignment;
pub use cause::Cause;
pub use command::{Command, Envelope, OutcomeResult, Reply};
pub use event::EventKind;
pub use excluded::{Excluded, Exclusion};
pub use late_stop::late_stop;
pub use marks::{Mark, Marks};
pub use next::{Facts, MemberSight, note_assigned, puts_users_out};
pub use proven::{earlier, proven, took};
pub use rejection::Rejection;
pub use rules::{last_look::LastLook, loss, window::Hours};
pub use state::{Course, Opening, Rollout, State, Status, StepPhase, StepRecord, Stop, was_out};
pub use strayed::strayed;
pub use trials::untold_trials;
pub use trust::TrustCommand;
pub use why::{Owner, Why, why};
pub use word::Word;

#[cfg(feature = "plant")]
pub use plant::{apply, apply_audited, assignments_for, next};
#[cfg(not(feature = "plant"))]
pub use {
    apply::{apply, apply_audited},
    assignment::assignments_for,
    next::next,
};
