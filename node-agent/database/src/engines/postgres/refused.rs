//! The clients that the lockout turned away. Only the server's log names them, and only to a login that may read it.

use super::session::PostgresSession;

/// The logging collector's file, else the one that Debian's `pg_ctlcluster` writes.
const POSITION: &str = "
    select (pg_stat_file(file)).size || ' ' || file from coalesce(pg_current_logfile('stderr'),
        '/var/log/postgresql/postgresql-' || replace(current_setting('cluster_name'), '/', '-') || '.log') file";

/// Lines of the file `$1`, within 16 MB from byte `$2`, that refuse the database `$3`. A log may mix encodings.
const REFUSALS: &str = r#"
    select left(line, 200) from unnest(string_to_array(encode(pg_read_binary_file($1, $2::text::bigint, 16000000), 'escape'), E'\n')) line
    where strpos(line, 'FATAL:') > 0 and strpos(line, 'permission denied for database "' || $3 || '"') > 0"#;

/// How many of the last refusals are quoted.
const QUOTED: usize = 5;

pub(super) async fn position(session: &PostgresSession) -> Option<String> {
    session.value(POSITION, &[]).await.ok()
}

/// What `log_line_prefix` says of each: on Debian its time and login.
pub(super) async fn since(session: &PostgresSession, position: &str, database: &str) -> Option<String> {
    let (offset, file) = position.split_once(' ')?;
    let lines = session.column(REFUSALS, &[&file, &offset, &database]).await.ok()?;
    let last: Vec<&str> = lines
        .iter()
        .rev()
        .take(QUOTED)
        .filter_map(|line| line.split("FATAL:").next())
        .map(str::trim)
        .collect();
    (!lines.is_empty()).then(|| {
        format!("logins refused during the lockout: {} in {file}, last {}", lines.len(), last.join(", "))
    })
}
