//! What the engines share in removing Lockkeeper's objects from a server, for `setup --remove`.

use crate::{Answer, DatabaseCode};
use lockkeeper_core::leftovers::ServerTraces;

/// How Lockkeeper names its scratch databases.
pub(crate) const SCRATCH: &str = "^lk_(trial|check|scratch|preview)_[a-z0-9_-]+$";

/// Nothing is removed while a lockout needs it to end.
pub(crate) fn refuse_if_locked(traces: &ServerTraces) -> Answer<()> {
    match traces.locked.first() {
        Some(name) => {
            Err(DatabaseCode::FencingTable.refuse(format!("the database {name} is still locked out")))
        }
        None => Ok(()),
    }
}
