//! Why a command was rejected.

use super::{
    pattern::{Table, reword, verbatim},
    steps::change,
};
use std::error::Error;

/// The audit keeps only the text of a rejection, so texts are matched here and not variants. `cause` is looked up in `CAUSES`.
pub(super) const REJECTIONS: Table = &[
    ("the plan is stale: {cause..}", "the plan is out of date: {cause}"),
    (
        "four eyes: {by} approved this plan and may not also start it",
        "{by} approved this plan, so another person must start it (policy.four_eyes)",
    ),
    (
        "four eyes: {by} of a node's socket is no certain person; use --context with your own certificate",
        "policy.four_eyes requires a named person, and {by} is only a local account; use --context with your own certificate",
    ),
    (
        "stale token {found..}, the present one is {present..}",
        "this attempt was superseded: its token is {found}, the current one is {present}",
    ),
    (
        "past the point of no return: only resume, retry or restore are left",
        "the point of no return has passed, so the database may be modified; use lockkeeper resume, retry or rollback",
    ),
    (
        "step {step} waits: {member} is inside the serial run",
        "step {step} waits for {member}: members go one at a time",
    ),
    ("{member} may not do step {step}: {cause..}", "{member} may not run step {step}: {cause}"),
    (
        "a grant is open for this database, held by {member}",
        "the migration attempt on {member} has not ended yet",
    ),
    ("no grant is open for this database", "no migration of this database is in progress"),
    (
        "{target..} has an unsettled assignment, so its executor cannot change",
        "a step is still running for {target}, so no other agent can take over",
    ),
    (
        "the database was judged touched and the tool cannot resume: it must be restored first",
        "the database may be partly migrated and the migration tool cannot resume: restore the backup first",
    ),
    ("still owed: {key}", "{key} has not been reverted yet"),
    ("{name..} is not owed", "{name} is not a temporary change that waits to be reverted"),
    ("step {step} is not settled", "step {step} has not finished"),
    ("step {step} failed: use retry", "step {step} failed: use lockkeeper retry {step}"),
    ("step {step} is not under way", "step {step} is not running"),
    ("the plan is not valid: {cause..}", "the plan is not valid: {cause}"),
    (
        "the upgrade of {database} cannot be taken over: {cause..}",
        "the migration of {database} cannot be taken over: {cause}",
    ),
    ("{member} cannot be changed now: {cause..}", "{member} cannot be changed now: {cause}"),
    (
        "this needs feature {needs}, {has} is known to everybody; update the agents that are behind",
        "this needs feature {needs}, but some agents support only {has}; update the older agents",
    ),
    (
        "this needs feature {needs}, and an agent that joined has not said yet what it knows; it does so within seconds of its start",
        "this needs feature {needs}, and a new agent has not reported its version yet; try again a few seconds after it starts",
    ),
    ("roll-over of the authority: {cause..}", "CA rotation: {cause}"),
    (
        "the point of no return is not passed: abort gives everything back without a restore",
        "the migration has not begun, so no restore is needed: lockkeeper abort reverts all changes",
    ),
    (
        "a restore gives up {rows} rows that were written since the new version served",
        "restoring the backup loses {rows} rows written since the new version went live",
    ),
    (
        "a restore gives up what was written since the new version served, which cannot be counted",
        "restoring the backup loses everything that clients have written since; the rows cannot be counted",
    ),
    ("{name} cannot be excluded: {cause..}", "{name} cannot be excluded: {cause}"),
    (
        "no database of this rollout tells where sessions come from: stop what holds them on its own host",
        "the databases of this rollout do not report client addresses: stop the client on its own host",
    ),
    (
        "the rollout cannot go on by this plan: {cause..}",
        "the rollout cannot continue with this plan: {cause}",
    ),
    ("nothing can be rolled back: {cause..}", "nothing can be rolled back: {cause}"),
];

/// The causes that rejections carry as text.
pub(super) const CAUSES: Table = &[
    (
        "step {step} was {was..}, and is {now..} or waits for others",
        "it changes the kind or order of step {step}: before ({was}), now ({now})",
    ),
    ("it goes back", "a rollback is in progress"),
    ("the rollout goes back", "a rollback is in progress"),
    (
        "step {step..} is under way, its outcome comes first",
        "step {step} is still running; wait for it to end",
    ),
    ("{member} is not proven out of {database} yet", "{member} is not locked out of {database} yet"),
    ("{member} is not proven out yet", "{member} is not locked out yet"),
    (
        "the set of {database} is being put back, and older agents are there",
        "{database} is being restored, and some agents are too old to change the plan meanwhile",
    ),
    ("step {step..} is done, and would do something else", "it changes step {step}, which is already done"),
    (
        "it leads from {from} to {to} another way",
        "it upgrades from {from} to {to} with other versions or another strategy",
    ),
    ("{name} is not what it was when the plan was made", "{name} has changed since the plan was made"),
    ("{name} is another database than when the plan was made", "{name} now points to a different database"),
    ("its agent did not announce {kind}", "its agent does not support or allow {kind}"),
    ("it held the grant whose work is taken back", "it ran the migration that is being rolled back"),
    ("it holds the grant", "it is the migrating node"),
    ("it does not hold the grant", "it is not the migrating node"),
    ("this rollout has nothing to do at it", "this rollout does not use it"),
    (
        "{left} would be left, an operator alone may go down to {floor}; an admin may go further",
        "{left} would be left; going below {floor} requires an admin",
    ),
    (
        "it holds the grant of {database}, and is proven out of it first",
        "it is migrating {database} and must be locked out first",
    ),
    (
        "nobody else can do what is left to do at {target..}",
        "no other agent can run the remaining steps for {target}",
    ),
    (
        "the backup set of {database} lies on it, and the way back needs it",
        "it stores the backup of {database}, which the rollback needs",
    ),
    (
        "the backup set of {database} lies on it, and without it nothing leads back; an admin may decide that",
        "it stores the backup of {database}, so rollback would become impossible; this requires an admin",
    ),
    ("the plan does not name it as an upgrader", "the plan does not allow it to migrate"),
    ("it is the executor of this database's door", "it manages the lockout of this database"),
    ("the rollout whose plan it amends is over", "the rollout that it amends has ended"),
    ("its content does not have its hash", "its content does not match its hash"),
    ("it was carried out already", "it has already been applied"),
    (
        "it leaves out {then..}, and excluded is {now..}",
        "the excluded members have changed from {then} to {now}",
    ),
    (
        "{member} was enrolled anew (incarnation {number})",
        "{member} has joined again since (incarnation {number})",
    ),
    ("no cluster file is in force", "no cluster file has been applied"),
    (
        "cluster file version {now} is in force, it rests on {then}",
        "it was made for version {then} of the cluster file, and the current version is {now}",
    ),
    (
        "step {step} removes what this log does not name as left",
        "step {step} removes something that no earlier rollout left behind",
    ),
    ("it holds no way back after the point of no return", "it has no steps to restore a backup"),
    ("its upgrade is done; `lockkeeper resume` goes on", "it is complete; continue with `lockkeeper resume`"),
    ("its upgrade is under way", "it is still running"),
    ("the plan holds no restore of it", "the plan has no step to restore it"),
    (
        "nothing could tell that it is untouched again",
        "there is no schema version to verify a restore against",
    ),
    ("members were started since its set was taken", "members have been started since the backup"),
    ("the plan leaves it to a person", "the plan requires an operator's decision"),
    (
        "the rollout was not halted by the loss of its upgrader",
        "the rollout did not halt because of an unreachable migrating node",
    ),
    ("its upgrader was not lost", "the migrating node did not stop responding"),
    ("its set is being put back", "its backup is being restored"),
    ("{count} upgraders were lost one after another", "{count} migrating nodes in a row stopped responding"),
    ("it was not judged untouched", "the database may have been modified"),
    ("it has had no upgrader", "it has not started"),
    ("{member} holds its grant", "{member} is still migrating it"),
    ("{member} is not among the plan's upgraders", "the plan does not allow {member} to migrate"),
    (
        "{member} is the only one that can work its door",
        "{member} is the only agent that can manage the lockout, so it cannot also migrate",
    ),
    ("it holds the grant of {database} in rollout {id}", "it is migrating {database} in rollout {id}"),
    ("step {step} of rollout {id} is its own", "it must run step {step} of rollout {id}"),
    ("it stands at {stage}; not through: {names..}", "it is at stage {stage}, waiting for {names}"),
    ("it stands at {stage}", "it is at stage {stage}"),
    ("{member} is not through {stage} yet", "{member} has not completed stage {stage} yet"),
    ("the log knows of no upgrade", "no upgrade is recorded"),
    ("the clean-up {id} has accepted the last upgrade", "clean-up {id} has made the last upgrade final"),
];

/// A `Rejection` in plain words. Its `Display` is what the audit chain stores.
pub fn rejection(rejection: &impl Error) -> String {
    stored_rejection(&rejection.to_string())
}

/// The text of a rejection, as in an audit entry, in plain words.
pub fn stored_rejection(stored: &str) -> String {
    reword(REJECTIONS, stored, |name, value| match name {
        "cause" => reword(CAUSES, value, verbatim),
        "key" => change(value),
        _ => value.to_owned(),
    })
}
