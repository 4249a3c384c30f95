//! A pooler keeps the statements of clients that came during the lockout. They must not arrive after it.

use crate::exec::{Job, direct};
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::plan::{Action, limits};

/// Runs the database's `pooler_reset` if `work` unlocks it.
pub(crate) async fn reset(work: &Work) -> Result<(), Failure> {
    let Action::Unlock(step) = &work.action else { return Ok(()) };
    let command = work.targets.databases.get(&step.database).map(|database| &database.access.pooler_reset);
    let Some(command) = command.filter(|command| !command.is_empty()) else { return Ok(()) };
    let ran = direct::run(&Job::look(command.clone(), limits::COMMAND)).await;
    match ran.and_then(|ran| ran.check_exit("pooler_reset", &[])) {
        Err(failure) if work.attempt.0 <= 1 => Err(Failure {
            text: format!(
                "{}; drop the pooler's clients by hand: a retry unlocks even if this fails again",
                failure.text
            ),
            ..failure
        }),
        // The plan of a rollback cannot be amended, and users are out.
        Err(failure) => {
            tracing::warn!(%failure, "the database is unlocked without a reset of its pooler");
            Ok(())
        }
        Ok(()) => Ok(()),
    }
}
