//! Plain wording for texts that are stored and therefore cannot change.
//!
//! Events and rejections are part of the replicated state and the audit chain, and the labels of a plan are part of its hash.
//! Every release must produce the same bytes, so they are reworded when they are shown. `apply` and the planner must never store
//! what this module returns. A text that no table knows is shown as it is.

mod events;
mod pattern;
mod rejections;
mod steps;

pub use events::{event, failure, is_detail};
pub use rejections::{rejection, stored_rejection};
pub use steps::{change, check, command, label, step_title, title_of};
