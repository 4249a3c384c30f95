//! Invalid indexes, which a dump leaves out and a migration may still run into.

use super::session::PostgresSession;
use crate::{Answer, DatabaseCode};

/// That of a partitioned table is dumped, also while it is invalid.
const INVALID: &str = "
select format('%s.%I', c.relnamespace::regnamespace, c.relname),
       format('create index if not exists %I on %s.%I ((1)) where false', c.relname, t.relnamespace::regnamespace, t.relname)
from pg_index i join pg_class c on c.oid = i.indexrelid join pg_class t on t.oid = i.indrelid
where not i.indisvalid and c.relkind = 'i' and t.relkind in ('r', 'm') and t.relpersistence <> 't' order by 1";

/// Each one's name, and the statement that takes its name in a copy by an empty index.
pub(super) async fn indexes(live: &PostgresSession) -> Answer<Vec<[String; 2]>> {
    live.texts(INVALID).await
}

pub(super) async fn none(live: &PostgresSession) -> Answer<()> {
    let names: Vec<String> = indexes(live).await?.into_iter().map(|[name, _]| name).collect();
    if names.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::InvalidIndex.refuse(format!("rebuild or drop {}", names.join(", "))))
}

impl PostgresSession {
    /// The rows of a query with `N` columns; a null is an empty text.
    pub(super) async fn texts<const N: usize>(&self, query: &str) -> Answer<Vec<[String; N]>> {
        let rows = self
            .rows(query, &[])
            .await?
            .into_iter()
            .map(|row| Vec::from_iter(row.into_iter().map(Option::unwrap_or_default)).try_into());
        rows.map(|row| {
            row.map_err(|_| DatabaseCode::QueryShape.refuse("the catalog has an unexpected format"))
        })
        .collect()
    }
}
