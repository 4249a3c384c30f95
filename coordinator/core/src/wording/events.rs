//! Events and step results of a rollout.

use super::{
    pattern::{Table, capture, reword, verbatim},
    steps::{change, title_of},
};
use crate::step::ActionKind;

/// What `apply` records in a rollout.
pub(super) const EVENTS: Table = &[
    ("not proven yet: {text..}", "health check has not passed yet: {text}"),
    ("no longer true: {text..}", "a completed step now counts as failed: {text}"),
    ("blocked: {text..}", "blocked: {text}"),
    (
        "{kind} {target} handed to {member}, token {token..} once more: somebody else let it in",
        "{kind} ({target}): repeated by {member}, because it was re-enabled outside Lockkeeper; token {token}",
    ),
    (
        "{kind} {target} handed to {member}, token {token..}",
        "{kind} ({target}): assigned to {member}, token {token}",
    ),
    ("{kind} {target} done", "{kind} ({target}): done"),
    ("{kind} {target} failed: {code}", "{kind} ({target}) failed: {code}"),
    ("{member} is executor of {target..}", "{member} runs the steps for {target}"),
    (
        "{member} is elected to upgrade {database}, token {token..}",
        "{member} is chosen to migrate {database}, token {token}",
    ),
    ("{member} gave it back unstarted", "{member} did not start the step; it can be assigned again"),
    ("owes {key}", "temporary change: {key}"),
    ("{by} answers for {key}: {reason..}", "{by} accepted that {key} is not reverted: {reason}"),
    ("HALT: upgrader-lost", "HALT: the migrating node stopped responding (upgrader-lost)"),
    ("HALT: owed-differs", "HALT: a reverted setting does not have its original value (owed-differs)"),
    ("HALT: twin-group", "HALT: a clone of this cluster uses the same database (twin-group)"),
    (
        "goes on by plan {new} instead of {old}, by {by}, step {steps..} made again",
        "{by} replaced plan {old} with {new}; repeating step {steps}",
    ),
    ("goes on by plan {new} instead of {old}, by {by}", "{by} replaced plan {old} with {new}"),
    (
        "the balancer {balancer} is excluded by {by}: {reason..}; {who} answers for {keys..}",
        "balancer {balancer} is excluded by {by}: {reason}; left for {who} to revert: {keys}",
    ),
    (
        "{member} is excluded by {by}: {reason..}; {who} answers for {keys..}",
        "{member} is excluded by {by}: {reason}; left for {who} to revert: {keys}",
    ),
    (
        "{member}, excluded, does not run: {text..}",
        "the application of excluded member {member} is stopped: {text}",
    ),
    (
        "{by} permits that sessions from {address} are ended: {reason..}",
        "{by} allowed terminating sessions from {address}: {reason}",
    ),
    (
        "restore by {by}: {reason..}, whatever was written since is given up",
        "restore by {by}: {reason}; accepted losing all writes since the backup",
    ),
    (
        "restore by {by}: {reason..}, {rows} rows written since are given up",
        "restore by {by}: {reason}; accepted losing {rows} rows written since the backup",
    ),
    (
        "{database} is taken over by {by}, its proven set is restored first: {reason..}",
        "{by} restarted the migration of {database}, restoring the backup first: {reason}",
    ),
    (
        "{database} is taken over by {by} for {member}, its proven set is restored first: {reason..}",
        "{by} restarted the migration of {database} on {member}, restoring the backup first: {reason}",
    ),
    (
        "{database} is taken over by {by} for {member}: {reason..}",
        "{by} restarted the migration of {database} on {member}: {reason}",
    ),
    ("{database} is taken over by {by}: {reason..}", "{by} restarted the migration of {database}: {reason}"),
    (
        "{database} is finished, says {by}: {reason..}",
        "{by} confirmed that the migration of {database} is complete: {reason}",
    ),
    (
        "{database} is touched: its proven set is restored, then another grant, as the plan says",
        "{database} counts as modified: restoring the backup, then migrating again (policy.on_upgrader_loss)",
    ),
    (
        "{database} can be upgraded: another grant, as the plan says",
        "migrating {database} again (policy.on_upgrader_loss)",
    ),
];

/// Results of steps that `apply` writes itself, in place of an agent.
pub(super) const FAILURES: Table = &[
    (
        "{member} was lost; the database was judged finished ({schema..})",
        "{member} stopped responding; the database has the new schema version ({schema})",
    ),
    (
        "{member} was lost and is proven out; the database reads {schema..}",
        "{member} stopped responding and is locked out; schema version: {schema}",
    ),
    (
        "{database} reads {now..} after its restore, and read {before..} before the upgrade",
        "after the restore {database} has schema version {now}, but before the upgrade it had {before}",
    ),
    (
        "{member} was lost with its identity while it had this step",
        "{member} was running this step and was removed when the cluster was recovered",
    ),
    (
        "{code} of {member}, but the database was judged finished; recorded by {by}",
        "{member} reported {code}, but the database has the new schema version; accepted as complete by {by}",
    ),
];

/// Events that only tell how work is distributed, as stored and as shown.
const DETAILS: [&str; 6] = [
    "{kind} {target} handed to {member}, token ({token..})",
    "{member} is executor of {target..}",
    "{member} runs the steps for {target..}",
    "{member} gave it back unstarted",
    "{member} did not start the step; it can be assigned again",
    "({target}): assigned to {member}, token {token..}",
];

/// A stored event in plain words.
pub fn event(stored: &str) -> String {
    reword(EVENTS, stored, |name, value| match name {
        "kind" => title_of(value).to_owned(),
        "key" => change(value),
        _ => value.to_owned(),
    })
}

/// Whether an event, stored or reworded, is only of interest with `--verbose`.
pub fn is_detail(text: &str) -> bool {
    let mut titles = ActionKind::ALL.into_iter().map(super::step_title);
    let matches = |text: &str| DETAILS.iter().any(|pattern| capture(pattern, text).is_some());
    matches(text) || titles.any(|title| text.strip_prefix(title).map(str::trim_start).is_some_and(matches))
}

/// The stored failure text or evidence of a step in plain words.
pub fn failure(stored: &str) -> String {
    reword(FAILURES, stored, verbatim)
}
