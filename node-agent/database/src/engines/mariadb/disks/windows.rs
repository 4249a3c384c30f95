//! An agent on Windows runs no trials, and does not look for the server's directories on its own host.

use super::session::MariadbSession;
use crate::Answer;
use std::path::PathBuf;

/// The directories that grow with a copy: none is known, as with a server on another host.
pub(super) async fn places(_session: &MariadbSession) -> Answer<Vec<PathBuf>> {
    Ok(Vec::new())
}

/// Nothing is known of the server's disk, so nothing is refused.
pub(super) async fn server_room(_session: &MariadbSession, _bytes: u64) -> Answer<()> {
    Ok(())
}
