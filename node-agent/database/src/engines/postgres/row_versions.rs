//! Tells whether rows were written, where the server's counters cannot.
//!
//! Every row carries the transaction that wrote it, also after VACUUM, a crash or a failover. So an insert, update or delete changes
//! the number of rows or the sum over those transactions. That is much cheaper to read than the values.

use super::{
    confined::{Confined, READER, Reader},
    digest,
    session::PostgresSession,
};
use crate::{Answer, DatabaseCode};

/// Also those of extensions, if the login may read them. No restore brings pg_cron's back.
const TABLES: &str = "
    select c.oid::regclass::text, {reader} from pg_class c join pg_namespace n on n.oid = c.relnamespace
    left join (pg_depend d join pg_extension e on e.oid = d.refobjid)
        on d.classid = 'pg_class'::regclass and d.objid = c.oid and d.deptype = 'e'
    where c.relkind = 'r' and c.relpersistence <> 't' and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'
      and (e.oid is null or e.extname <> 'pg_cron' and has_table_privilege(c.oid, 'select'))
    order by c.oid";

const VERSIONS: &str =
    "select count(*) || ' ' || coalesce(sum(hashtextextended(xmin::text, 0)), 0) as versions from only ";

/// Equal texts: no row of the session's database was written in between.
pub(super) async fn read(session: &PostgresSession) -> Answer<String> {
    let confined = Confined::begin(session, None).await?;
    let mut hasher = blake3::Hasher::new();
    for table in session.rows(&TABLES.replace("{reader}", READER), &[]).await? {
        let [Some(name), Some(role), Some(has_access)] = table.as_slice() else {
            return Err(DatabaseCode::QueryShape.refuse("the catalog has an unexpected format"));
        };
        let (reader, query) = (Reader::of_table(role, has_access), format!("{VERSIONS}{name}"));
        let versions = digest::of_tables(session, &confined, reader, &query).await?;
        hasher.update(format!("{name} {}\n", versions.concat()).as_bytes());
    }
    hasher.update(digest::large_objects(session).await?.as_bytes());
    confined.end().await?;
    Ok(hasher.finalize().to_hex()[..32].to_owned())
}
