//! Sentences that `apply` puts where the words of an agent or an operator otherwise stand: results of steps, and reasons.
//!
//! They are part of the state's digest, and none may change. Where there are two, `plain` chooses that of feature level 11.

use crate::{
    ids::{DatabaseName, MemberName, StepId},
    plan::ChangeKey,
    rollout::loss::Loss,
};

/// Stands for the operator where the policy has decided.
pub const BY_POLICY: &str = "policy.on_failure";
pub const AGENT_SILENT: &str = "its agent does not answer";
pub const STOPPED_BY_AGENT: &str = "its agent has stopped its application";
pub const PAUSED_FOR_ROLLBACK: &str = "for a rollback, which can begin when the migration has ended";

pub fn stopped_by_step(step: StepId) -> String {
    format!("step {step} stopped its application")
}

pub fn powered_off(by: &str, reason: &str) -> String {
    format!("{by} says that its host is off: {reason}")
}

pub fn member_lost(member: &MemberName, step: StepId) -> String {
    format!("{member} was lost while it had step {step}")
}

pub fn no_answer(member: &MemberName, step: StepId) -> String {
    format!("{member} is past the deadline of step {step} and says nothing")
}

pub fn read_back(key: &ChangeKey, value: &str) -> String {
    format!("{key} reads back as {value:?}")
}

pub fn migration_lost(database: &DatabaseName, schema: &str) -> String {
    format!("the migration of {database} succeeded, but now its schema reads {schema}")
}

/// `earlier` is the code and text of a failure that it replaces.
pub fn failed_over(database: &DatabaseName, primary: &str, earlier: Option<(&str, &str)>) -> String {
    let earlier = earlier.map(|(code, text)| format!("; before that was known: {code}: {text}"));
    let earlier = earlier.unwrap_or_default();
    format!("{database} failed over to {primary}, which may have only a part of the migration{earlier}")
}

pub fn lost_but_finished(member: &MemberName, schema: &str) -> String {
    format!("{member} was lost; the database was judged finished ({schema})")
}

pub fn lost_and_locked_out(plain: bool, member: &MemberName, schema: Option<&str>) -> String {
    let schema = schema.unwrap_or("nothing");
    if plain {
        format!("{member} stopped responding and is locked out; schema version: {schema}")
    } else {
        format!("{member} was lost and is proven out; the database reads {schema}")
    }
}

pub fn restored_differently(plain: bool, database: &DatabaseName, now: Option<&str>, before: &str) -> String {
    let now = now.map_or_else(|| "nothing".to_owned(), |value| format!("{value:?}"));
    if plain {
        format!(
            "after the restore {database} has schema version {now}, but before the upgrade it had {before:?}"
        )
    } else {
        format!("{database} reads {now} after its restore, and read {before:?} before the upgrade")
    }
}

pub fn identity_lost(plain: bool, member: &MemberName) -> String {
    if plain {
        format!("{member} was running this step and was removed when the cluster was recovered")
    } else {
        format!("{member} was lost with its identity while it had this step")
    }
}

pub fn accepted_as_complete(plain: bool, member: &MemberName, code: &str, by: &str) -> String {
    if plain {
        format!(
            "{member} reported {code}, but the database has the new schema version; accepted as complete by {by}"
        )
    } else {
        format!("{code} of {member}, but the database was judged finished; recorded by {by}")
    }
}

/// Why an automatic rollback has put the new release back in service.
pub fn rollback_obstacle(failed: Option<StepId>, loss: Loss) -> String {
    match (failed, loss) {
        (Some(step), _) => format!("step {step} of the rollback has failed"),
        (None, Loss::Rows(0)) => "the rollback cannot continue".to_owned(),
        (None, Loss::Rows(rows)) => format!("{rows} rows were written since the database was unlocked"),
        (None, Loss::Uncounted) => {
            "the database has changed since it was unlocked, or its writes cannot be counted".to_owned()
        }
    }
}

pub const NO_PLACE_FOR_WRITES: &str = "the rollback would lose later writes that nobody has accepted to lose";
