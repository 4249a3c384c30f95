//! Whether another group under the same name acts here: checked in the databases' fencing tables before every effect that
//! others could see, because a copy of all members finds nothing wrong in itself.
//!
//! An effect on a shared target does not begin until it is marked in the fencing table. For an effect on this host alone the
//! table is only read: a start of the application must not wait for a table that this host has no login for.

use super::{Steps, engines::Engines};
use futures::future::join_all;
use lockkeeper_agent::host::{Failure, Precheck, Work};
use lockkeeper_core::step::properties::Fencing;
use lockkeeper_core::{cluster::DatabaseSpec, plan::Action};
use lockkeeper_database::{Answer, DatabaseAdapter, DatabaseCode, Refusal};
use std::{pin::Pin, sync::Arc, time::Duration};

/// How long a look that need not succeed may keep an action waiting.
const LOOK_WITHIN: Duration = Duration::from_secs(2);

/// What an action has to check or mark in the fencing tables.
enum Duty {
    /// Nothing: nobody outside this host sees it.
    Nothing,
    /// No twin may be seen; what cannot be read does not count.
    Look(Vec<Arc<dyn DatabaseAdapter>>),
    /// As above, and it is marked where that can be done.
    Mark(Vec<Arc<dyn DatabaseAdapter>>),
    /// It is marked first, or it does not begin.
    Must(Vec<Arc<dyn DatabaseAdapter>>),
}

fn duty(engines: &Engines, work: &Work) -> Result<Duty, Failure> {
    let every = || engines.all(&work.targets).map(|all| all.into_values().collect());
    let database = match &work.action {
        Action::UpgradeDatabase(step) => Some(&step.database),
        Action::CopyFiles(step) => Some(&step.database),
        other => other.on_database().map(|step| &step.database),
    };
    let marked = || match database {
        Some(name) => engines.during(work, name).map(|adapter| vec![adapter]),
        None => {
            let worked = work.targets.databases.iter().filter(|(_, spec)| manages_fencing_table(work, spec));
            worked.map(|(name, _)| engines.during(work, name)).collect()
        }
    };
    Ok(match work.action.kind().properties().fencing {
        Fencing::Unseen => Duty::Nothing,
        Fencing::Checked => Duty::Look(every()?),
        Fencing::Attempted => Duty::Mark(marked()?),
        Fencing::Required => Duty::Must(marked()?),
    })
}

/// Whether this host may write a database's fencing table: it may be its executor, and there is a login for it.
fn manages_fencing_table(work: &Work, spec: &DatabaseSpec) -> bool {
    let login = !spec.engine.has_server() || spec.admin.is_some();
    login && (spec.executors.is_empty() || spec.executors.contains(&work.me))
}

impl Steps {
    /// The result of the pre-check, if the fencing tables forbid the effect.
    pub(crate) async fn look_for_twin(&self, work: &Work) -> Option<Precheck> {
        let answer = match duty(&self.engines, work) {
            Ok(Duty::Nothing) => Ok(()),
            Ok(Duty::Look(adapters) | Duty::Mark(adapters)) => {
                lenient(adapters.iter().map(|a| a.look_group(work)).collect()).await
            }
            Ok(Duty::Must(adapters)) => all(adapters.iter().map(|a| a.look_group(work)).collect()).await,
            Err(failure) => return Some(Precheck::Unknown(failure.to_string())),
        };
        answer.err().map(Refusal::into_precheck)
    }

    /// Marks an effect in the fencing tables before it is begun.
    ///
    /// Drains that are handed out together have the same mark. They let one write it and then find it there, instead of queueing for
    /// the table's lock.
    pub(crate) async fn mark_effect(&self, work: &Work) -> Result<(), Failure> {
        let first = matches!(work.action, Action::Drain(_)).then(|| self.marking.try_lock());
        if matches!(first, Some(Err(_))) {
            drop(tokio::time::timeout(LOOK_WITHIN, self.marking.lock()).await);
        }
        let answer = match duty(&self.engines, work)? {
            Duty::Nothing => Ok(()),
            Duty::Look(adapters) => lenient(adapters.iter().map(|a| a.look_group(work)).collect()).await,
            Duty::Mark(adapters) => lenient(adapters.iter().map(|a| a.mark_group(work)).collect()).await,
            Duty::Must(adapters) => all(adapters.iter().map(|a| a.mark_group(work)).collect()).await,
        };
        Ok(answer?)
    }
}

type Asked<'a> = Pin<Box<dyn Future<Output = Answer<()>> + Send + 'a>>;

async fn all(asked: Vec<Asked<'_>>) -> Answer<()> {
    join_all(asked).await.into_iter().collect()
}

/// Only a twin that was seen counts.
async fn lenient(asked: Vec<Asked<'_>>) -> Answer<()> {
    for answer in join_all(asked.into_iter().map(|ask| tokio::time::timeout(LOOK_WITHIN, ask))).await {
        match answer {
            Ok(Err(refusal)) if refusal.code == DatabaseCode::TwinGroup => return Err(refusal),
            Ok(Err(refusal)) => tracing::debug!(%refusal, "cannot read a fencing table"),
            Ok(Ok(())) => {}
            Err(_) => tracing::debug!(within = ?LOOK_WITHIN, "reading a fencing table timed out"),
        }
    }
    Ok(())
}
