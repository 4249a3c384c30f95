//! What all databases of a server share: its roles.

use super::session::PostgresSession;
use crate::Answer;

/// Advisory lock of whoever changes roles that others change as well: of two at the same time, PostgreSQL refuses the later.
const CHANGING: i64 = 7_809_632_618;

/// Waits until nobody else on this server changes them; the end of the transaction lets the next one go on.
pub async fn lock(session: &PostgresSession) -> Answer<()> {
    session.run(&format!("select pg_advisory_xact_lock({CHANGING})")).await
}
