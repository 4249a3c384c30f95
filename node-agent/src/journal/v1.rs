//! The stored format, version 1: structs of its own, frozen. They are never edited; a later format is a later file.
//!
//! Encoded with postcard: variants and fields by position. The golden bytes in the tests hold it still.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum RecordV1 {
    Origin { made_ms: u64 },
    Begin { key: KeyV1, target: TargetV1, kind: String, action: String },
    Captured { key: KeyV1, text: String },
    Start { key: KeyV1 },
    UnitStarted { key: KeyV1, unit: UnitV1 },
    End { key: KeyV1, ending: EndingV1 },
    Reported { key: KeyV1 },
    HighestToken { target: TargetV1, generation: u64, index: u64 },
    TornTail { bytes: u64 },
    InVain { key: KeyV1 },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyV1 {
    pub generation: u64,
    pub index: u64,
    pub rollout: u64,
    pub step: u32,
    pub attempt: u32,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum TargetV1 {
    Member(String),
    Balancer(String, String),
    Database(String),
    Maintenance(String),
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitV1 {
    pub name: String,
    pub pid: u32,
    pub started: u64,
    pub boot: String,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum EndingV1 {
    Done {
        evidence: String,
        outputs: BTreeMap<String, String>,
        read_back: Option<String>,
        action_ms: Option<(u64, u64)>,
    },
    Failed {
        code: String,
        text: String,
        verdict: Option<VerdictV1>,
    },
    Dropped,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum VerdictV1 {
    Untouched,
    Finished,
    Touched,
}

#[cfg(test)]
mod tests;
