//! What agents see of pages and of writes once a rollout has let users in. `rollout::usage` asks for it.

use crate::{
    ids::DatabaseName,
    plan::{action::Probe, trial::PageStatus},
    spec::DatabaseSpec,
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// Questions, each under a name that its answer gets too.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct UsageQuery {
    pub pages: BTreeMap<String, PagesQuery>,
    pub writes: BTreeMap<String, WritesQuery>,
}

/// Pages as they were before the upgrade, and where to ask for them again.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct PagesQuery {
    /// They have the address.
    pub probes: Vec<Probe>,
    pub pages: Vec<PageStatus>,
    /// Whether only scripts and style sheets count. A balancer may refuse an agent's request for reasons of its own.
    pub only_assets: bool,
}

#[derive(Debug, Clone, PartialEq)]
pub struct WritesQuery {
    pub database: DatabaseName,
    pub spec: DatabaseSpec,
    /// Tables that the release writes without any user.
    pub ignored: Vec<String>,
}

/// What could not be observed is left out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Usage {
    /// What is wrong with the first broken page; none if all work.
    pub pages: BTreeMap<String, Option<String>>,
    pub writes: BTreeMap<String, WriteActivity>,
}

/// Writes to the live database during the trial, and now.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct WriteActivity {
    /// For how long it was read during the trial, about once a second.
    pub measured: Millis,
    /// How many of those readings showed a write. Rows are not counted, because one request may write thousands.
    pub busy: u32,
    /// For how long nothing has been written since the question was first asked; none once something has.
    pub silent: Option<Millis>,
}

impl UsageQuery {
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty() && self.writes.is_empty()
    }
}

impl Usage {
    pub fn is_empty(&self) -> bool {
        self.pages.is_empty() && self.writes.is_empty()
    }

    pub fn add(&mut self, more: Self) {
        self.pages.extend(more.pages);
        self.writes.extend(more.writes);
    }

    /// Keeps only the good answers to `query`, and returns the questions that remain. A bad answer may not last, so it is asked again.
    pub fn settle(&mut self, mut query: UsageQuery) -> UsageQuery {
        self.pages.retain(|name, broken| broken.is_none() && query.pages.remove(name).is_some());
        self.writes.retain(|name, writes| writes.silent.is_none() && query.writes.remove(name).is_some());
        query
    }
}
