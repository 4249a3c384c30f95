//! Counting what a restore would lose: rows written since the unlock.
//!
//! The engine's own counters are compared, which also count rows of transactions that were rolled back and rows the
//! application wrote for itself, so the count is never below the number of acknowledged writes. A table takes its count along when
//! it is dropped, and TRUNCATE counts no row but gives the table another file: unless every table is there with the file it had, it
//! is not known how much was written. Where the counters may miss a write, as before version 15, the rows themselves are compared.

use super::{ConnectedServers, Postgres, row_versions, session::Purpose, writes::with_epoch};
use crate::{
    Answer, DatabaseCode,
    acts::{RowChange, SCAN_LIMIT, SCAN_MAX, Writes},
};

/// The newest table's number, or `$1`; the tables up to it with their files; rows written in them, and in newer tables; and which
/// counters these are. Large objects are rows of a catalog. A view that is kept holds nothing of its own. pg_cron
/// logs each job that the lockout refuses.
const ROWS: &str = "
    with counted as (
        select c.oid::bigint as id, pg_relation_filenode(c.oid) as file,
               pg_stat_get_tuples_inserted(c.oid) + pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid) as written
        from pg_class c join pg_namespace n on n.oid = c.relnamespace
        where c.relkind = 'r' and c.relpersistence <> 't' and (n.nspname, c.relname) <> ('cron', 'job_run_details')
          and (n.nspname !~ '^pg_' and n.nspname <> 'information_schema' or c.oid = 'pg_largeobject'::regclass)),
    known as (select coalesce(nullif($1, '')::bigint, max(id)) as newest from counted)
    select newest::text,
        (select md5(string_agg(format('%s %s', id, file), ',' order by id)) from counted where id <= newest),
        (select coalesce(sum(written), 0)::text from counted where id <= newest),
        (select coalesce(sum(written), 0)::text from counted where id > newest), {epoch}
    from known";

/// Where the counters stand.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct WriteCounters {
    /// The newest table's number.
    pub newest: String,
    tables: String,
    rows: u64,
    newer: u64,
    /// Empty: the counters prove nothing.
    epoch: String,
    /// Then: [`row_versions::read`], or empty if that could not be read.
    versions: String,
}

impl WriteCounters {
    /// Reads them as they are now; `newest` as in an earlier reading, or empty.
    pub async fn read(adapter: &Postgres, found: &ConnectedServers, newest: &str) -> Answer<Self> {
        let target = adapter.inspector(found).await?;
        let row = target.rows(&with_epoch(ROWS, found), &[&newest]).await?.into_iter().next();
        let columns = row.and_then(|row| <[Option<String>; 5]>::try_from(row).ok());
        let read = columns.map(|columns| columns.map(Option::unwrap_or_default)).and_then(
            |[newest, tables, rows, newer, epoch]| {
                let (rows, newer) = (rows.parse().ok()?, newer.parse().ok()?);
                Some(Self { newest, tables, rows, newer, epoch, versions: String::new() })
            },
        );
        let mut read = read.ok_or_else(|| {
            DatabaseCode::QueryShape.refuse("the server's counters have an unexpected format")
        })?;
        if read.epoch.is_empty() && adapter.uncounted_bytes(found).await? <= Some(SCAN_MAX) {
            let reader = adapter.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?;
            reader.run(&format!("set statement_timeout = {}", SCAN_LIMIT.as_millis())).await?;
            match tokio::time::timeout(SCAN_LIMIT, row_versions::read(&reader)).await {
                Ok(Ok(versions)) => read.versions = versions,
                Ok(Err(refusal)) => tracing::warn!(%refusal, "cannot read the tables to compare them"),
                Err(_elapsed) => tracing::warn!("the tables could not be read in time to compare them"),
            }
        }
        Ok(read)
    }

    /// The output of the unlock step.
    pub fn text(&self) -> String {
        let counters = format!("{}/{}/{}/{}", self.newest, self.tables, self.rows, self.epoch);
        // With a fifth part 0.4.0 counts nothing, as it should on such a server.
        if self.versions.is_empty() { counters } else { format!("{counters}/{}", self.versions) }
    }

    /// Reads that; none if an earlier build left it.
    pub fn parse(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.split('/').chain([""]).take(5).collect();
        let [newest, tables, rows, epoch, versions] = <[&str; 5]>::try_from(parts).ok()?.map(str::to_owned);
        Some(Self { newest, tables, rows: rows.parse().ok()?, newer: 0, epoch, versions })
    }

    /// What was written since.
    pub fn written(&self, now: &Self) -> RowChange {
        if !self.versions.is_empty() && !now.versions.is_empty() {
            return if self.versions == now.versions { RowChange::Rows(0) } else { RowChange::Uncounted };
        }
        let counted = now.rows.checked_sub(self.rows).and_then(|rows| rows.checked_add(now.newer));
        match counted.filter(|_| self.epoch == now.epoch) {
            _ if self.tables != now.tables => RowChange::Uncounted,
            Some(rows) if !self.epoch.is_empty() => RowChange::Rows(rows),
            Some(1..) => RowChange::Uncounted,
            Some(0) | None => RowChange::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{RowChange::*, WriteCounters};

    #[test]
    fn counters_are_compared_only_when_they_are_the_same_ones() {
        let now = |tables: &str, rows, newer, epoch: &str| WriteCounters {
            newest: "17000".into(),
            tables: tables.into(),
            rows,
            newer,
            epoch: epoch.into(),
            versions: String::new(),
        };
        let before = WriteCounters::parse("17000/t/100/e").unwrap();
        assert_eq!(before.written(&now("t", 117, 0, "e")), Rows(17));
        assert_eq!(before.written(&now("t", 100, 0, "e")), Rows(0));
        assert_eq!(before.written(&now("t", 100, 1000, "e")), Rows(1000), "a newer table");
        assert_eq!(before.written(&now("u", 100, 1000, "e")), Uncounted, "a table is gone or was emptied");
        assert_eq!(before.written(&now("t", 117, 0, "f")), Unknown, "the counters began anew");
        assert_eq!(before.written(&now("t", 3, 0, "e")), Unknown);
        assert_eq!(WriteCounters::parse("17000/t/100/").unwrap().written(&now("t", 100, 0, "")), Unknown);
        let old = |text| WriteCounters::parse(text).unwrap();
        for (later, change) in [
            ("1/t/5//v", Rows(0)),
            ("1/t/9//v", Rows(0)),
            ("1/t/5//w", Uncounted),
            ("1/t/9/", Uncounted),
            ("1/t/5/", Unknown),
        ] {
            assert_eq!(old("1/t/5//v").written(&old(later)), change, "{later}");
        }
        assert_eq!(WriteCounters::parse("100+7 since ever"), None, "a reading of an earlier build");
    }
}
