//! The flight recorder: a script of commands and decisions, and the player that repeats it.
//!
//! A script comes from a group's log (`record export`). The player compares every state and every decision with what the
//! script says. Secrets are references in everything a command holds, so none is in a record. This module knows nothing
//! about files, logs on disk or agents.

mod digest;
mod file;
mod player;
mod script;

pub use file::{RecordFault, parse, render};
pub use player::{Played, Player, ReplayDifference, play, seal};
pub use script::{Decision, Head, Script, ScriptEntry, ScriptSource, assemble};
