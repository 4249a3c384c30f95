//! What a switch would do to the site's files on one host.

use crate::{
    ids::MemberName,
    plan::{
        Plan,
        action::{StageRelease, SwitchRelease},
        trial::TrialHistory,
    },
};
use serde::{Deserialize, Serialize};

/// How many paths each list of [`FileFacts`] holds.
const PATHS_MAX: usize = 200;

/// Asks a member about the release of a plan.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StagingQuery {
    pub stage: StageRelease,
    /// How the link is switched, if releases are directories.
    pub switch: Option<SwitchRelease>,
    /// The digest that a passed trial on this member had.
    pub tried: Option<String>,
}

impl StagingQuery {
    /// None if the member stages nothing.
    pub fn of(plan: &Plan, member: &MemberName, trials: &TrialHistory) -> Option<Self> {
        // A directory that was there at planning has been hashed already.
        let hashed = plan.bound.members.get(member).is_some_and(|bound| !bound.release.is_empty());
        let tried = trials.vouching(plan).filter(|trial| trial.on == *member && !hashed);
        Some(Self {
            stage: plan.stage_of(member)?.clone(),
            switch: plan.link_switch_of(member).cloned(),
            tried: tried.map(|trial| trial.report.release.clone()),
        })
    }
}

/// Asks the migrating node for files that its migration has written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackQuery {
    pub rollout: crate::ids::RolloutId,
    pub step: crate::ids::StepId,
    pub attempt: u32,
    /// Which of the disks that it has written to.
    pub part: usize,
}

/// Those files, in base64. They may be secret, and are only ever passed from one agent to another.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PackedFiles(pub String);

impl std::fmt::Debug for PackedFiles {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("PackedFiles").finish_non_exhaustive()
    }
}

/// What a rollback would do to files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileFacts {
    /// Written by the migration. They return to their state at the backup.
    pub put_back: Vec<String>,
    /// Changed by the site since the upgrade, in a way that the old release will not see. They stay on the host.
    pub set_aside: Vec<String>,
    /// How many paths the two lists leave out.
    pub more: usize,
    /// What could not be established, and why.
    pub unknown: Vec<String>,
}

impl FileFacts {
    pub fn unknown(why: impl Into<String>) -> Self {
        Self { unknown: vec![why.into()], ..Self::default() }
    }

    pub fn shorten(&mut self) {
        for paths in [&mut self.put_back, &mut self.set_aside] {
            paths.sort();
            paths.dedup();
            self.more += paths.len().saturating_sub(PATHS_MAX);
            paths.truncate(PATHS_MAX);
        }
    }
}
