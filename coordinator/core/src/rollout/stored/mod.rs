//! Bytes that outlive a build: what is in the log, in snapshots, on the wire between agents.
//!
//! Each format is a module of its own structs that are never edited after release; a new format is a new module.
//! It also holds every sentence that is hashed or stored. The bytes are pinned by tests.
//! This module knows nothing about where the bytes are kept.

mod fields;
pub mod v1;

pub use fields::{check_readable, fields_feature};
pub use v1::{
    decode_envelope, decode_reply, decode_snapshot, decode_state, encode_envelope, encode_reply,
    encode_snapshot, encode_state, shown_rejection,
};

#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum StoredError {
    #[error("LK3201: empty, expected a version byte")]
    Empty,
    #[error("LK3202: format version {found}, this release supports up to {known}")]
    Version { found: u8, known: u8 },
    #[error("LK3203: {what} does not decode: {detail}")]
    Malformed { what: &'static str, detail: String },
}
