//! What an attempt left in a database, reported once the migration is verified to be locked out.
//!
//! The schema's version says whether an upgrade is finished, not whether one was begun: most tools change rows first and
//! write the version last. So an unchanged version is reported as such only if no write has lasted. Otherwise the answer says
//! so and is no longer a version, so that every check counts the database as modified.

use super::DatabaseAdapter;
use crate::{
    Answer,
    backup::set::BackupSet,
    lockout::schema_state::same,
    shared::{blocking, evidence::clip},
};
use lockkeeper_agent::host::{Done, Failure, Work};
use lockkeeper_core::{ids::DatabaseName, plan::StepValue};
use std::{path::PathBuf, time::Duration};

/// How long the content may be compared while a grant is closed, which everybody waits for. What takes longer stays unknown.
pub(crate) const COMPARE_LIMIT: Duration = Duration::from_secs(120);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Written {
    /// No, and what says so.
    Nothing(&'static str),
    /// Yes, or nobody can tell; with the reason.
    Perhaps(String),
}

impl Written {
    /// By the content that the set was proven to hold, empty if that is not known, and what there is now.
    pub fn compared(held: &str, now: &str) -> Self {
        if !held.is_empty() && held == now {
            Written::Nothing("its content equals the verified backup")
        } else {
            Written::Perhaps("its content differs from the verified backup".to_owned())
        }
    }
}

/// Nobody noted how the writes stood before the grant.
#[cfg(unix)]
pub(crate) const UNMARKED: &str = "its write counters before the migration are not known";

/// What says so where nobody was let in.
pub(crate) const SINCE_BACKUP: &str = "nothing was written since the backup";

/// Something was written, which may have been taken back.
pub(crate) const UNPROVEN: &str = "it was written to, and there is no verified backup to compare with";

/// What the set in `directory` was proven to hold in this rollout; empty if it is not on this host.
pub(crate) async fn proven_content(name: &DatabaseName, work: &Work, directory: Answer<PathBuf>) -> String {
    let (digest, rollout) = (work.inputs.get(&StepValue::BackupDigest.of(name)).cloned(), work.rollout);
    let proof = blocking(move || BackupSet::expected(&directory?, digest.as_ref())?.proven_in(rollout)).await;
    proof.map(|proof| proof.of_live().to_owned()).unwrap_or_default()
}

/// Adds what a migration attempt left as the output `judge.NAME`. `written` is only asked where the version reads as before.
pub(crate) async fn left(
    name: &DatabaseName,
    work: &Work,
    mut done: Done,
    read: Result<String, Failure>,
    written: impl Future<Output = Answer<Written>>,
) -> Done {
    let plan = |value: StepValue| work.inputs.get(&value.of(name));
    let read = match read {
        // Surrounding blanks do not make another version, but the later comparison is exact.
        Ok(value) if plan(StepValue::SchemaAfter).is_some_and(|after| same(&value, after)) => {
            Ok(match plan(StepValue::SchemaUnended) {
                None => plan(StepValue::SchemaAfter).cloned().unwrap_or(value),
                Some(_) => {
                    format!("{value}, but the first start that writes it was not seen to finish")
                }
            })
        }
        // Comparing every row would only prolong the outage of a migration that succeeded.
        Ok(value) if [StepValue::SchemaBefore, StepValue::CatalogMigrated].map(plan) == [Some(&value); 2] => {
            Ok(format!("{value} as before, but the migration has run"))
        }
        Ok(value) if plan(StepValue::SchemaBefore).is_some_and(|before| same(&value, before)) => {
            let limit = COMPARE_LIMIT.as_secs();
            let perhaps = match tokio::time::timeout(COMPARE_LIMIT, written).await {
                Err(_elapsed) => Some(format!("it could not be compared with its backup within {limit} s")),
                Ok(Ok(Written::Nothing(why))) => {
                    done.evidence = format!("{}; {why}", done.evidence);
                    None
                }
                Ok(Ok(Written::Perhaps(why))) => Some(why),
                Ok(Err(refusal)) => Some(format!("whether anything was written is not known: {refusal}")),
            };
            Ok(match perhaps {
                None => plan(StepValue::SchemaBefore).cloned().unwrap_or(value),
                Some(why) => clip(format!("{value} as before, but {why}")),
            })
        }
        other => other,
    };
    with_schema_read(name, done, read)
}

/// What a migration attempt left: the schema's version as the output `judge.NAME`, and a sentence for the evidence.
/// A schema that cannot be read is told and leaves no output; then the attempt counts as having touched the database.
pub(crate) async fn with_schema_version(
    adapter: &dyn DatabaseAdapter,
    name: &DatabaseName,
    work: &Work,
    done: Done,
) -> Done {
    match schema_query(name, work) {
        Some(query) => with_schema_read(name, done, adapter.query_value(query).await),
        None => done,
    }
}

/// What the schema's version is asked with, if the plan upgrades the database.
pub(crate) fn schema_query<'w>(name: &DatabaseName, work: &'w Work) -> Option<&'w String> {
    work.inputs.get(&StepValue::SchemaQuery.of(name))
}

/// [`with_schema_version`], by an answer that is there already.
fn with_schema_read(name: &DatabaseName, mut done: Done, read: Result<String, Failure>) -> Done {
    let told = match read {
        Ok(value) => {
            let told = format!("; the schema reads {value}");
            done.outputs.insert(StepValue::SchemaFound.of(name), value);
            told
        }
        Err(failure) => format!("; the schema cannot be read: {failure}"),
    };
    done.evidence = clip(done.evidence + &told);
    done
}
