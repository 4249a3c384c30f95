//! Monitors the database lockout for as long as the migration runs.
//!
//! That the lockout held at the start says little about a migration of an hour. The migrating node's own agent checks it:
//! that agent runs as long as the tool does, and if the node hangs, other agents lock it out.

use lockkeeper_database::{Answer, Refusal};
use std::time::Duration;
use tokio::sync::Notify;

/// Time between two looks. An intruder has this long to write; a look costs a few connections and queries.
const WATCH_EVERY: Duration = Duration::from_secs(2);

/// Runs `tool` to its end and `look`s all the while. Answers the first breach; the tool goes on all the same, because one
/// that is stopped in the middle leaves more to mend than a visitor does.
pub(super) async fn beside<T, Look: Future<Output = Answer<()>>>(
    tool: impl Future<Output = T>,
    look: impl Fn() -> Look,
) -> (T, Option<Refusal>) {
    let ended = Notify::new();
    let tool = async {
        let result = tool.await;
        ended.notify_one();
        result
    };
    let watch = async {
        let mut breach = None;
        loop {
            tokio::select! {
                () = ended.notified() => return breach,
                () = tokio::time::sleep(WATCH_EVERY) => {}
            }
            match look().await {
                Err(refusal) if refusal.code.is_breach() => {
                    tracing::error!(%refusal, "an unknown client connected during the migration");
                    breach.get_or_insert(refusal);
                }
                Err(refusal) => tracing::warn!(%refusal, "cannot check the database lockout"),
                Ok(()) => {}
            }
        }
    };
    tokio::join!(tool, watch)
}

#[cfg(test)]
mod tests {
    use super::*;
    use lockkeeper_database::DatabaseCode;
    use std::{
        future::ready,
        sync::atomic::{AtomicU32, Ordering},
    };

    /// Looks `n` times during a tool that takes eleven seconds; the third look answers `code`.
    async fn third_look(code: DatabaseCode) -> (u32, Option<DatabaseCode>) {
        let looks = AtomicU32::new(0);
        let tool = tokio::time::sleep(Duration::from_secs(11));
        let look = || match looks.fetch_add(1, Ordering::Relaxed) {
            2 => ready(Err(code.refuse("found"))),
            _ => ready(Ok(())),
        };
        let ((), breach) = beside(tool, look).await;
        (looks.into_inner(), breach.map(|refusal| refusal.code))
    }

    #[tokio::test(start_paused = true)]
    async fn a_breach_is_kept_and_the_tool_goes_on() {
        let told = Some(DatabaseCode::ClientAfterLockout);
        assert_eq!(third_look(DatabaseCode::ClientAfterLockout).await, (5, told));
    }

    #[tokio::test(start_paused = true)]
    async fn a_database_that_cannot_be_asked_is_no_breach() {
        assert_eq!(third_look(DatabaseCode::Unreachable).await, (5, None));
    }
}
