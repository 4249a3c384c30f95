//! What a step is told so that its host can look after the site's files.

use super::state::{Rollout, State, Status};
use crate::{
    observe::StagingQuery,
    plan::{Action, ActionKind, Direction, Plan, Step, Target, Who, trial::TrialWay},
};

/// The feature of `release.data`, and of the files in a trial's report.
pub const FILES_FEATURE: u32 = 9;

/// Input of a migration: the [`WrittenFiles`](crate::plan::trial::WrittenFiles) of its trial, as JSON.
pub const MIGRATION_WRITES: &str = "migration-writes";

/// Input of a switch or a start that belongs to a rollback.
pub const GOES_BACK: &str = "goes-back";

/// Input of staging a directory: the member's later switch, as JSON.
pub const LATER_SWITCH: &str = "later-switch";

/// Input of staging: the digest of a trial that passed after the plan was made.
pub const TRIED_LATER: &str = "tried-later";

/// Input of staging, a switch or a start: the findings that the person who started the rollout has skipped, one `CODE` or `CODE:SUBJECT` a line.
pub const SKIPPED: &str = "skipped";

/// The feature of the renames and the large changes in a trial's list of files.
pub const RENAMES_FEATURE: u32 = 11;

/// Input of a migration: the [`StagingQuery`] of its member, as JSON.
pub const STAGING: &str = "staging";

/// Input of a migration: the profile changes the members by commands of its own, such as an installer, and undoes that itself.
pub const OWN_COMMANDS: &str = "own-commands";

/// Output of a migration, followed by its step: that it has written files which the other members may lack.
pub const MIGRATION_FILES: &str = "migration-files.";

/// Output of a step of a rollback: the migration may have changed files that were not put back.
pub const FILES_UNKNOWN: &str = "files-unknown";

/// The most that the other members get of what a migration writes on one disk, by [`carried_size`]. It fits into one message.
pub const CARRIED_MAX: u64 = 8 << 20;

/// The bytes that files of these lengths take on their way to another member.
pub fn carried_size(lengths: impl Iterator<Item = u64>) -> u64 {
    /// For a file's path and permissions.
    const EACH: u64 = 512;
    lengths.map(|length| length + EACH).sum()
}

/// See [`OWN_COMMANDS`].
pub(crate) fn has_own_commands(plan: &Plan) -> bool {
    plan.steps.iter().any(|step| match (&step.action, &step.target) {
        (Action::Run(run), Target::Member(_)) => !run.only_looks(),
        _ => false,
    })
}

/// For the closing text of a rollback: the files that it has not put back.
pub(super) fn not_restored(rollout: &Rollout) -> impl Iterator<Item = String> {
    let (plan, is_back) =
        (&rollout.plan, matches!(rollout.status(), Status::Aborted { .. } | Status::Restored { .. }));
    let has_volumes = plan.steps.iter().any(|step| {
        matches!(&step.action, Action::StageRelease(stage) if stage.release.as_ref().is_some_and(|release| release.project().is_some()))
    });
    let has_started = rollout.has_tried(ActionKind::StartService) && plan.from != plan.to;
    let sentences = if has_volumes && (has_started || rollout.has_tried(ActionKind::UpgradeDatabase)) {
        vec![format!("The volumes may keep what {} wrote to them.", plan.to)]
    } else {
        let unknown = rollout.outputs.contains_key(FILES_UNKNOWN);
        let unknown =
            unknown.then(|| "Files that the migration changed may not all have been put back.".to_owned());
        let started =
            has_started.then(|| format!("Any files that {} wrote after its start remain.", plan.to));
        unknown.into_iter().chain(started).collect()
    };
    sentences.into_iter().filter(move |_| is_back)
}

pub(super) fn inputs(state: &State, rollout: &Rollout, step: &Step) -> Vec<(String, String)> {
    let plan = &rollout.plan;
    let skipped = || rollout.skipped.iter().cloned().reduce(|all, name| format!("{all}\n{name}"));
    let inputs = match (&step.action, &step.who) {
        (Action::UpgradeDatabase(upgrade), _) => {
            let trial = state.trials.deciding(&upgrade.database, &TrialWay::of(plan), rollout.started);
            let written = trial.and_then(|trial| {
                let mut written = trial.report.written.clone()?;
                // Another build may write other files.
                written.complete &= state.trials.unexpected(plan).is_none_or(|trial| !trial.precedes(plan));
                serde_json::to_string(&written).ok()
            });
            let member = super::assignment::attempt_at(rollout, step.id).map(|attempt| attempt.member);
            let staging = member.and_then(|member| StagingQuery::of(plan, &member, &state.trials));
            vec![
                (OWN_COMMANDS, has_own_commands(plan).then(String::new)),
                (MIGRATION_WRITES, written),
                (STAGING, staging.and_then(|staging| serde_json::to_string(&staging).ok())),
            ]
        }
        (Action::StageRelease(_), Who::Member(member)) => {
            let later = state.trials.vouching(plan).filter(|trial| !trial.precedes(plan));
            vec![
                (
                    LATER_SWITCH,
                    plan.link_switch_of(member).and_then(|switch| serde_json::to_string(switch).ok()),
                ),
                (SKIPPED, skipped()),
                (TRIED_LATER, later.map(|trial| trial.report.release.clone())),
            ]
        }
        (Action::SwitchRelease(_) | Action::StartService(_), _) => {
            vec![
                (GOES_BACK, (rollout.way_of(step.id) != Direction::Forward).then(String::new)),
                (SKIPPED, skipped()),
            ]
        }
        // The restore between two attempts at a migration is no rollback.
        (Action::RestoreDatabase(_), _) => {
            vec![(GOES_BACK, (rollout.way() == Direction::Restore).then(String::new))]
        }
        _ => Vec::new(),
    };
    inputs.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?))).collect()
}
