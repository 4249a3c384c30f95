//! Marks a scratch database as ours, so that only ours are dropped after a crash. MariaDB keeps the mark as the database's comment.
//! MySQL has no such comments, so a hash of the mark ends the name.

use super::{session::MariadbSession, sql};

fn suffix(mark: &str) -> String {
    format!("_{}", &blake3::hash(mark.as_bytes()).to_hex()[..10])
}

/// The name for a new database with this mark.
pub(super) fn name(session: &MariadbSession, stem: &str, mark: &str) -> String {
    format!("{stem}{}", session.flavor().pick("", &suffix(mark)))
}

/// The clause of CREATE DATABASE that stores the mark.
pub(super) fn comment(session: &MariadbSession, mark: &str) -> String {
    session.flavor().pick(format!("comment {}", sql::literal(mark)), String::new())
}

/// A condition on `information_schema.schemata` that finds the databases with this mark.
pub(super) fn condition(session: &MariadbSession, mark: &str) -> String {
    session.flavor().pick(
        format!("binary schema_comment = {}", sql::literal(mark)),
        format!("schema_name regexp '{}$'", suffix(mark)),
    )
}
