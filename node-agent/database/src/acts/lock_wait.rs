//! A migration that waits for another session's lock. Lockkeeper names the session; ending it is a person's decision.

use crate::shared::evidence::clip;
use lockkeeper_agent::host::Blocked;
use lockkeeper_core::rollout::Word;

/// A session in the way: who it is, and the statement that ends it.
pub type Blocker = [String; 2];

pub fn report(database: &str, blockers: Vec<Blocker>) -> Option<Blocked> {
    let (who, end): (Vec<String>, Vec<String>) = blockers.into_iter().map(<(String, String)>::from).unzip();
    (!who.is_empty()).then(|| Blocked {
        code: Word::LockWait.into(),
        text: clip(format!("the migration of {database} waits for a lock of {}", who.join("; "))),
        remedy: clip(format!(
            "let that transaction finish, or end it on the database server: {};",
            end.join("; ")
        )),
    })
}
