//! Views as text for people, and as JSON for scripts. Pure functions from a view and a moment to text: nothing here
//! asks an agent or writes anywhere, except `live`, which redraws a terminal.

pub mod audit;
pub mod breakglass;
pub mod changes;
pub mod commands;
pub mod doctor;
pub mod failure;
pub mod faults;
pub mod fold;
pub mod halt;
pub mod history;
pub mod impact;
pub mod json;
pub mod live;
pub mod locks;
pub mod members;
pub mod moment;
pub mod paint;
pub mod rollback;
pub mod source;
pub mod status;
pub mod step;
pub mod table;
pub mod temporary_changes;
pub mod trial;
pub mod trust;
pub mod visible;
pub mod why;

/// Shared with the console.
pub use lockkeeper_core::view::picture;

#[cfg(test)]
mod tests;
