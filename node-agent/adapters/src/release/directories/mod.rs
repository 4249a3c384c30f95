//! Releases that are directories behind a link. These work on every system, and without root.

pub(crate) mod assembly;
pub(crate) mod data;
pub mod link;
pub(crate) mod retire;
pub(crate) mod site_files;
pub mod stage;
