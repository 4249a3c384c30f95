//! What agents know of each other beside the log: connections, signs of life, and copies under one name.

pub mod alarm;
pub mod claim;
pub(crate) mod gate;
pub mod greeting;
pub mod incumbents;
pub mod links;
pub mod presence;
pub mod roster;
pub mod sight;
pub(crate) mod strayed;
