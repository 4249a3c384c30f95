//! What MySQL does differently from MariaDB, where the difference is more than a word. A query here returns the same columns as
//! the MariaDB query that it stands in for.

pub(super) mod accounts;
pub(super) mod password;

use super::{session::MariadbSession, sql};
use crate::{Answer, DatabaseCode, lockout::sessions::SAMPLE_GAP};
use std::time::Duration;

/// How long a login that is under way may take before it counts as stalled.
const LOGIN_WITHIN: Duration = Duration::from_secs(3);

/// Address, identity, and whether it is read-only.
pub(super) const PLACE: &str = "
    select concat(@@hostname, ':', @@port), @@server_uuid, @@read_only";

/// Databases of checks that began more than an hour ago. Their names hold a version 7 UUID, which begins with its time.
pub(super) const OLD_CHECKS: &str = "
    select schema_name from information_schema.schemata where schema_name regexp '^lk_check_[0-9a-f]{32}(_r)?$'
        and conv(substring(schema_name, 10, 12), 16, 10) / 1000 < unix_timestamp() - 3600";

/// Which transaction waits for which.
pub(super) const LOCK_WAITS: &str = "
    (select blocking_engine_transaction_id blocking_trx_id, requesting_engine_transaction_id requesting_trx_id
     from performance_schema.data_lock_waits)";

/// The session that loads a dump must accept every table that exists, and add no primary key to it.
pub(super) const LOAD_SETTINGS: &str = "--init-command=set session autocommit = 1, innodb_strict_mode = 0, sql_require_primary_key = 0 \
    /*!80030 , sql_generate_invisible_primary_key = 0 */ /*!80400 , restrict_fk_on_non_standard_key = 0 */";

/// The same as far as the login may set it. A provider may keep SESSION_VARIABLES_ADMIN to itself; then a table that needs one of these
/// settings fails the restore that `check` tries.
pub(super) async fn permitted_load_settings(session: &MariadbSession) -> Answer<String> {
    const DENIED: [u32; 2] = [1227, 1235];
    let mut settings = LOAD_SETTINGS.to_owned();
    let restricted = [
        "innodb_strict_mode",
        "sql_require_primary_key",
        "sql_generate_invisible_primary_key",
        "restrict_fk_on_non_standard_key",
    ];
    for name in restricted {
        let tried = session.try_rows(&format!("set session {name} = @@session.{name}")).await?;
        if tried.is_err_and(|code| DENIED.contains(&code)) {
            settings = settings.replace(&format!(", {name} = 0"), "");
        }
    }
    Ok(settings)
}

/// The collation of each column. SHOW CREATE TABLE prints it differently after a restore, so it is compared from here.
pub(super) const COLLATIONS: &str = "
    select concat(c.table_name, '.', c.column_name, ': ', c.collation_name) from information_schema.columns c
    join information_schema.tables t on t.table_schema = c.table_schema and t.table_name = c.table_name
    where t.table_schema = database() and t.table_type <> 'VIEW' and c.collation_name is not null";

/// Waits for the logins that are under way, and kills those that stall. The server may have read their account before it was locked,
/// and lists them without a name, so those of other applications cannot be told apart.
pub(super) async fn end_stalled_logins(session: &MariadbSession) -> Answer<()> {
    let under_way = "select id from information_schema.processlist where user = 'unauthenticated user'";
    let (mut stalled, mut waited) = (session.column(under_way).await?, Duration::ZERO);
    while !stalled.is_empty() && waited < LOGIN_WITHIN {
        tokio::time::sleep(SAMPLE_GAP).await;
        waited += SAMPLE_GAP;
        let now = session.column(under_way).await?;
        stalled.retain(|id| now.contains(id));
    }
    for id in stalled {
        super::managed::kill(session, &id).await?.map_err(|code| {
            DatabaseCode::Admin.refuse(format!("the stalled login {id} cannot be ended: error {code}"))
        })?;
    }
    Ok(())
}

/// Prepared transactions, as XA ROLLBACK takes them.
pub(super) async fn prepared(session: &MariadbSession) -> Answer<Vec<String>> {
    let id = |[format, length, _, hex]: [String; 4]| {
        let (global, branch) = hex.strip_prefix("0x")?.split_at_checked(2 * length.parse::<usize>().ok()?)?;
        Some(format!("{},{},{format}", hex_literal(global), hex_literal(branch)))
    };
    let ids: Option<Vec<String>> =
        session.texts("xa recover convert xid").await?.into_iter().map(id).collect();
    ids.ok_or_else(|| {
        DatabaseCode::QueryShape.refuse("XA RECOVER lists a transaction in an unexpected format")
    })
}

/// A literal for these bytes, as text where they are plain.
fn hex_literal(hex: &str) -> String {
    let plain = |at: usize| {
        let letter = char::from(u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()?);
        (letter.is_ascii_alphanumeric() || " ._-:".contains(letter)).then_some(letter)
    };
    let text: Option<String> = (0..hex.len()).step_by(2).map(plain).collect();
    text.map_or_else(|| format!("X'{hex}'"), |text| sql::literal(&text))
}
