//! Whether a database still holds what its set holds, by what the server itself counts.
//!
//! For every table the server counts the rows that were written, and apart from them those that stayed: a transaction that was
//! rolled back moves the first alone. Catalogs are tables, so a change of structure shows in them, and large objects in theirs.
//! TRUNCATE counts no row but gives the table another file. Positions of sequences and settings are counted nowhere, so they are
//! read. What a session counted is there before the session is gone; up to version 14 it travelled by itself and could be lost, so
//! there the counts prove nothing.

use super::{
    ConnectedServers, Postgres,
    clone::{is_exact, outline, outline_like},
    equal::inside,
    loss::WriteCounters,
    session::{PostgresSession, Purpose},
};
use crate::{
    Answer, DatabaseCode,
    acts::{RowChange, Writes},
    adapter::left::{COMPARE_LIMIT, SINCE_BACKUP, UNPROVEN, Written},
    backup::manifest::BackupVerification,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;

/// Rows written in tables of the application and in the catalogs that change with its structure, since the counters
/// began. Vacuum and analyze do not move it.
const COUNTER: &str = "
    select format('%s+%s since %s',
        (select coalesce(sum(n_tup_ins + n_tup_upd + n_tup_del), 0) from pg_stat_user_tables
         where schemaname !~ '^pg_'),
        (select coalesce(sum(n_tup_ins + n_tup_upd + n_tup_del), 0) from pg_stat_sys_tables
         where schemaname = 'pg_catalog' and relname in ('pg_class', 'pg_attribute', 'pg_proc', 'pg_constraint',
             'pg_type', 'pg_namespace', 'pg_attrdef', 'pg_trigger', 'pg_rewrite', 'pg_policy', 'pg_enum')),
        (select coalesce(to_char(stats_reset at time zone 'UTC', 'YYYY-MM-DD HH24:MI:SS.US'), 'ever')
         from pg_stat_database where datname = current_database()))";

/// Which counters these are: they begin anew with another database, another server, a crash, and when somebody resets them.
/// Answers nothing where counters prove nothing.
const EPOCH: &str = "
    (select case when current_setting('server_version_num')::int >= 150000 and current_setting('track_counts') = 'on'
                      and not exists (select from pg_db_role_setting s, unnest(s.setconfig) line where line ilike 'track_counts=%')
        then md5(concat_ws(' ', d.oid, coalesce(pg_stat_get_db_stat_reset_time(d.oid)::text, 'never'),
                 (select coalesce(b.stats_reset::text, 'never') from pg_stat_bgwriter b),
                 {primary})) end
     from pg_database d where d.datname = current_database())";

/// A query with [`EPOCH`] wherever it says `{epoch}`. Without a timeline every start of the server may be a failover.
pub(super) fn with_epoch(query: &str, found: &ConnectedServers) -> String {
    with_epoch_of(query, found.place.has_positions())
}

pub(super) fn with_epoch_of(query: &str, has_timeline: bool) -> String {
    let primary = if has_timeline {
        "substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8)"
    } else {
        "pg_postmaster_start_time()"
    };
    query.replace("{epoch}", &EPOCH.replace("{primary}", primary))
}

/// The [`EPOCH`] of another database than the session's; empty where counters prove nothing.
pub(super) async fn epoch_of(
    found: &ConnectedServers,
    server: &PostgresSession,
    database: &str,
) -> Answer<String> {
    server.value(&with_epoch("select {epoch}", found).replace("current_database()", "$1"), &[&database]).await
}

/// Rows written in tables, large objects among them, and which counters these are. A view that is kept holds nothing of its own.
const ROWS: &str = "
    select coalesce(sum(pg_stat_get_tuples_inserted(c.oid) + pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid)), 0)
        || ' rows since ' || coalesce({epoch}, 'ever')
    from pg_class c join pg_namespace n on n.oid = c.relnamespace
    where c.relkind = 'r' and c.relpersistence <> 't'
      and (n.nspname !~ '^pg_' and n.nspname <> 'information_schema' or c.oid = 'pg_largeobject'::regclass)";

/// What has to be read where the counters prove nothing. Indexes and values that are stored out of line do not.
const UNCOUNTED_BYTES: &str = "
    select case when {epoch} is null then (select sum(relpages::bigint) * current_setting('block_size')::bigint
                                           from pg_class where relkind = 'r')::text end";

/// [`ROWS`] by table. That of large objects is always there, so that no answer is empty.
const TABLES: &str = "
select relid::text, format('%I.%I', schemaname, relname), (n_tup_ins + n_tup_upd + n_tup_del)::text from pg_stat_all_tables
 where relid = 'pg_largeobject'::regclass
    or schemaname !~ '^pg_' and schemaname <> 'information_schema' and n_tup_ins + n_tup_upd + n_tup_del > 0
       and relid in (select oid from pg_class where relkind = 'r')";

/// Five readings: the counters' epoch, rows written, rows that stayed written, where sequences stand, and the database's settings. ANALYZE begins the count
/// of what stayed anew, so how often it ran goes with it; what it writes itself is left out. Settings go with both counts. A sequence that
/// this login may not read is never where it was.
const READING: &str = "
    with counted as (
        select c.oid, pg_relation_filenode(c.oid) as file,
               pg_stat_get_tuples_inserted(c.oid) + pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid) as begun,
               pg_stat_get_mod_since_analyze(c.oid) as stayed,
               pg_stat_get_analyze_count(c.oid) + pg_stat_get_autoanalyze_count(c.oid) as analyzed
        from pg_class c join pg_namespace n on n.oid = c.relnamespace
        where c.relkind in ('r', 'm') and not c.relisshared and c.relpersistence <> 't' and n.nspname !~ '^pg_(toast|temp)'
          and c.oid not in ('pg_statistic'::regclass, 'pg_statistic_ext_data'::regclass)),
    settings as (
        select coalesce(string_agg(line, ',' order by line), '') as lines from pg_db_role_setting s
        join pg_database d on d.oid = s.setdatabase, unnest(s.setconfig) line
        where d.datname = current_database() and s.setrole = 0)
    select {epoch},
        (select md5(string_agg(format('%s %s %s', oid, file, begun), ',' order by oid) || lines) from counted, settings group by lines),
        (select md5(string_agg(format('%s %s %s %s', oid, file, stayed, analyzed), ',' order by oid) || lines)
         from counted, settings group by lines),
        (select md5(coalesce(string_agg(format('%I.%I %s', schemaname, sequencename, last_value), ','
             order by schemaname, sequencename), '')) || case when bool_and(has_sequence_privilege(
             format('%I.%I', schemaname, sequencename), 'usage, select')) is false then clock_timestamp()::text else '' end
         from pg_sequences),
        (select md5(lines) from settings)";

/// Where the writes of a database stood when it held what its set holds, and what that was.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Held {
    /// See [`EPOCH`]; empty: the counters prove nothing.
    epoch: String,
    begun: String,
    stayed: String,
    sequences: String,
    /// What no comparison of content sees; empty: not known.
    settings: String,
    /// See [`inside`]; empty: not known.
    content: String,
}

impl Held {
    async fn read(found: &ConnectedServers, target: &PostgresSession, content: String) -> Answer<Self> {
        let row = target.rows(&with_epoch(READING, found), &[]).await?.into_iter().next();
        let Some([epoch, begun, stayed, sequences, settings]) = row
            .and_then(|row| <[Option<String>; 5]>::try_from(row).ok())
            .map(|columns| columns.map(Option::unwrap_or_default))
        else {
            return Err(DatabaseCode::QueryShape.refuse("the server's counters have an unexpected format"));
        };
        Ok(Self { epoch, begun, stayed, sequences, settings, content })
    }

    fn parse(text: &str) -> Option<Self> {
        let parts: Vec<&str> = text.split('/').collect();
        let [epoch, begun, stayed, sequences, settings, content] =
            <[&str; 6]>::try_from(parts).ok()?.map(str::to_owned);
        Some(Self { epoch, begun, stayed, sequences, settings, content })
    }

    fn text(&self) -> String {
        [&*self.epoch, &*self.begun, &*self.stayed, &*self.sequences, &*self.settings, &*self.content]
            .join("/")
    }

    /// Why nothing can have been written between `self` and `now`, if the counters tell.
    fn unwritten(&self, now: &Self) -> Option<&'static str> {
        if self.epoch.is_empty() || self.epoch != now.epoch {
            None
        } else if self.begun == now.begun {
            // No row was written, so a sequence that moved was moved on purpose.
            (self.sequences == now.sequences).then_some("by the server's counters nothing was written")
        } else if self.stayed == now.stayed {
            // Sequences do not go back with a transaction. The numbers that it leaves out do no harm.
            Some("by the server's counters all that was written was rolled back")
        } else {
            None
        }
    }
}

#[async_trait]
impl Writes for Postgres {
    async fn counter(&self, found: &ConnectedServers) -> Answer<String> {
        let target = self.inspector(found).await?;
        target.value(COUNTER, &[]).await
    }

    /// Somebody's temporary table moves the counter, and so does maintenance that gives tables other files.
    async fn unwritten(&self, found: &ConnectedServers) -> Answer<String> {
        let target = self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?;
        let rows = target.value(&with_epoch(ROWS, found), &[]).await?;
        Ok(format!("{rows} in {}", outline(&target).await?))
    }

    fn moved(backup: &str, now: &str) -> String {
        format!("the backup was taken at write counter {backup}, it is now {now}")
    }

    async fn standing(&self, found: &ConnectedServers, _exempt: &[String]) -> Answer<String> {
        Ok(WriteCounters::read(self, found, "").await?.text())
    }

    async fn rows_since(
        &self,
        found: &ConnectedServers,
        earlier: &str,
        _exempt: &[String],
    ) -> Answer<RowChange> {
        let Some(earlier) = WriteCounters::parse(earlier) else { return Ok(RowChange::Unknown) };
        Ok(earlier.written(&WriteCounters::read(self, found, &earlier.newest).await?))
    }

    async fn uncounted_bytes(&self, found: &ConnectedServers) -> Answer<Option<u64>> {
        Ok(self.inspector(found).await?.value(&with_epoch(UNCOUNTED_BYTES, found), &[]).await?.parse().ok())
    }

    async fn table_counters(&self, found: &ConnectedServers) -> Answer<Vec<(String, String, u64)>> {
        let rows = self.inspector(found).await?.rows(TABLES, &[]).await?;
        let counter = |row: Vec<Option<String>>| {
            let [id, name, rows] = <[_; 3]>::try_from(row).ok()?;
            Some((id?, name?, rows?.parse().ok()?))
        };
        Ok(rows.into_iter().filter_map(counter).collect())
    }

    async fn held(&self, found: &ConnectedServers, content: &str) -> Answer<String> {
        let target = self.inspector(found).await?;
        Ok(Held::read(found, &target, content.to_owned()).await?.text())
    }

    /// Access is left out, as the lockout has changed it. A backup that an earlier build restored has no
    /// other verification.
    async fn holds(
        &self,
        found: &ConnectedServers,
        proof: &BackupVerification,
    ) -> Answer<(String, String, String)> {
        if proof.reprinted.is_empty() {
            let held =
                self.held(found, &found.primary.session, &self.spec.name, None, &proof.content).await?;
            return Ok((held.content, proof.content.clone(), held.inside));
        }
        let live = self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?;
        let proven = &proof.reprinted.copy;
        let (within, whole) = if is_exact(proven) {
            outline_like(&live, proven).await.map(|text| (text.clone(), text))?
        } else {
            inside(&live, proven).await?
        };
        Ok((within, proven.clone(), whole))
    }

    async fn unwritten_since(&self, found: &ConnectedServers, held: &str) -> Answer<Option<&'static str>> {
        let now = Held::read(found, &self.inspector(found).await?, String::new()).await?;
        Ok(Held::parse(held).and_then(|held| held.unwritten(&now)))
    }

    async fn written(&self, work: &Work, found: &ConnectedServers, held: Option<&str>) -> Answer<Written> {
        let held = match held.and_then(Held::parse) {
            Some(held) => held,
            // The migration was never admitted, or was admitted by an earlier build.
            None if self.is_as_backed_up(work, found).await? => return Ok(Written::Nothing(SINCE_BACKUP)),
            None => Held { content: self.proven_content(work).await, ..Held::default() },
        };
        let target = self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?;
        let now = Held::read(found, &target, String::new()).await?;
        if let Some(why) = held.unwritten(&now) {
            return Ok(Written::Nothing(why));
        }
        // The rows of a copy of files were never read.
        if held.content.is_empty() || is_exact(&held.content) {
            return Ok(Written::Perhaps(UNPROVEN.to_owned()));
        }
        if !held.settings.is_empty() && held.settings != now.settings {
            let why = "it differs from the verified backup: its settings were changed";
            return Ok(Written::Perhaps(why.to_owned()));
        }
        // The server gives up as well: nobody waits for the answer any more.
        target.run(&format!("set statement_timeout = {}", COMPARE_LIMIT.as_millis())).await?;
        Ok(Written::compared(&held.content, &inside(&target, &held.content).await?.0))
    }
}

#[cfg(test)]
mod tests {
    use super::Held;

    fn held(text: &str) -> Held {
        Held::parse(text).unwrap()
    }

    #[test]
    fn only_counters_of_one_epoch_prove_anything() {
        let before = held("e/1/1/s/o/c");
        assert!(before.unwritten(&held("e/1/1/s/o/")).unwrap().contains("nothing was written"));
        assert!(before.unwritten(&held("e/2/1/s/o/")).unwrap().contains("rolled back"));
        assert!(before.unwritten(&held("e/2/1/t/o/")).unwrap().contains("rolled back"));
        for moved in ["e/2/2/s/o/", "e/1/1/t/o/", "f/1/1/s/o/", "/1/1/s/o/"] {
            assert_eq!(before.unwritten(&held(moved)), None, "{moved}");
        }
        assert_eq!(held("/1/1/s/o/c").unwritten(&held("/1/1/s/o/")), None, "counters that prove nothing");
        assert_eq!(Held::parse("100+7 since ever"), None);
        assert_eq!(Held::parse(&before.text()), Some(before));
    }
}
