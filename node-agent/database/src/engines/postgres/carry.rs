//! Keeping later writes on PostgreSQL: its tables, and the database in which a rollback's changes are tried.

pub(super) mod writer;

use super::{
    ConnectedServers, Postgres,
    confined::{CATALOG, Confined, Means, READER, Reader as ConfinedReader},
    digest::ANYWHERE,
    fencing_table::ServerSession,
    restore::drop_database,
    sequences,
    session::{PostgresSession, Purpose},
    sql, timescale,
    writes::with_epoch_of,
};
use crate::{
    Answer, DatabaseCode,
    acts::Carrier,
    backup::{manifest::BackupVerification, set::BackupSet},
    carry::{Catalog, KeyEnd, Positions, Reader, Relation, Sink, Source, Sql, Writer},
};
use async_trait::async_trait;
use lockkeeper_core::carry::{
    merge::NULL,
    pairing::{ColumnShape, TableShape},
};
use serde::de::DeserializeOwned;

/// The name of the table `c` in the schema `n`, as a trial has it.
const NAME: &str = "concat(nullif(n.nspname, 'public') || '.', c.relname)";

/// The table `c` as `select` takes it.
const FROM: &str = "concat(case c.relkind when 'r' then 'only ' end, format('%I.%I', n.nspname, c.relname))";

/// Equal texts: no row was written to the tables `part.relid`. See [`super::loss`].
const MARK: &str = "md5(counters.epoch || string_agg(format('%s %s %s', part.relid::oid, pg_relation_filenode(part.relid),
    pg_stat_get_tuples_inserted(part.relid) + pg_stat_get_tuples_updated(part.relid) + pg_stat_get_tuples_deleted(part.relid)),
    ',' order by part.relid))";

/// A partitioned table counts as one, so its partitions may change. No restore brings pg_cron's tables back. Large objects are
/// compared as a table, and not carried. The sizes are asked for without a lock that would last.
const TABLES: &str = "
    with counters as materialized (select {epoch} as epoch)
    select {name}, c.oid::text, {from}, format('%I.%I', n.nspname, c.relname), {reader}, parts.*,
        (select json_agg(json_build_object('name', a.attname, 'id', a.attnum::text, 'kind', format_type(a.atttypid, a.atttypmod))
                         order by a.attnum)
         from pg_attribute a where a.attrelid = c.oid and a.attnum > 0 and not a.attisdropped and a.attgenerated = '')::text,
        (select json_agg(columns order by indisprimary desc, columns::text) from (
            select i.indisprimary, json_agg(a.attname order by a.attnum) as columns from pg_index i
            join pg_attribute a on a.attrelid = c.oid and a.attnum = any ((i.indkey::int2[])[0:i.indnkeyatts - 1])
            where i.indrelid = c.oid and i.indisunique and i.indisvalid and i.indpred is null and i.indexprs is null
            group by i.indexrelid, i.indisprimary having bool_and(a.attnotnull)) keys)::text
    from counters, pg_class c join pg_namespace n on n.oid = c.relnamespace,
         lateral (select {mark}, sum(pg_table_size(part.relid))::text
                  from (select c.oid::regclass union select relid from pg_partition_tree(c.oid) where c.relkind = 'p') part (relid)) parts
    where c.relkind in ('r', 'p') and not c.relispartition and c.relpersistence <> 't' and n.nspname !~ '^pg_'
      and n.nspname <> 'information_schema' and not exists (
          select from pg_depend d join pg_extension e on e.oid = d.refobjid
          where d.classid = 'pg_class'::regclass and d.objid = c.oid and d.deptype = 'e' and e.extname = 'pg_cron')
    union all
    select 'large objects', '', '(select oid, md5(lo_get(oid)) as data from pg_largeobject_metadata) objects', null, current_user::text, 'true',
           {mark}, sum(pg_table_size(part.relid))::text,
           '[{\"name\": \"oid\", \"id\": \"\", \"kind\": \"oid\"}, {\"name\": \"data\", \"id\": \"\", \"kind\": \"text\"}]', '[[\"oid\"]]'
    from counters, unnest('{pg_largeobject,pg_largeobject_metadata}'::regclass[]) part (relid) group by counters.epoch";

/// Two rows for each foreign key: its referring end, and the other.
const FOREIGN_KEYS: &str = "
    select (select {name} from pg_class c join pg_namespace n on n.oid = c.relnamespace
            where c.oid = coalesce(pg_partition_root(side.relation), side.relation)), {from},
           (select json_agg(a.attname order by place) from unnest(side.columns) with ordinality as each (number, place)
            join pg_attribute a on a.attrelid = side.relation and a.attnum = number)::text
    from pg_constraint k, lateral (values (1, k.conrelid, k.conkey), (2, k.confrelid, k.confkey)) side (place, relation, columns)
    join pg_class c on c.oid = side.relation join pg_namespace n on n.oid = c.relnamespace
    where k.contype = 'f' and k.conparentid = 0 and c.relpersistence <> 't' order by k.oid, side.place";

/// Values are compared as a record prints them, which runs no cast of the application and ignores collations.
struct Expressions;

fn hash_of(columns: &[&ColumnShape]) -> String {
    let names = Vec::from_iter(columns.iter().map(|column| sql::name(&column.name)));
    format!("pg_catalog.hashtextextended(row({})::text, 0::bigint)", names.join(", "))
}

fn unless_null(column: &ColumnShape, value: &str, null: &str) -> String {
    format!("case pg_catalog.num_nulls({}) when 0 then {value} else '{null}' end", sql::name(&column.name))
}

impl Sql for Expressions {
    fn name(&self, name: &str) -> String {
        sql::name(name)
    }

    fn hash(&self, columns: &[&ColumnShape]) -> String {
        format!("({} & {})", hash_of(columns), i64::MAX)
    }

    /// A number is its own hash, with its high bits folded into the low ones.
    fn key_hash(&self, columns: &[&ColumnShape]) -> String {
        match columns {
            [only] if ["smallint", "integer", "bigint"].contains(&only.kind.as_str()) => {
                let number =
                    format!("(coalesce({}::bigint, -1::bigint) & {})", sql::name(&only.name), i64::MAX);
                format!("({number} # ({number} >> 17) # ({number} >> 39))")
            }
            _ => self.hash(columns),
        }
    }

    /// Of the transaction that wrote the row. Its age counts from the reader's transaction, so another age is taken off.
    fn version(&self, key_hash: &str) -> Option<String> {
        Some(format!(
            "pg_catalog.hashint4extended((pg_catalog.age(xmin)::bigint - pg_catalog.age('3'::xid))::bit(32)::integer, {key_hash})"
        ))
    }

    fn hashes(&self, columns: &[&ColumnShape]) -> String {
        let each = columns
            .iter()
            .map(|column| unless_null(column, &format!("pg_catalog.to_hex({})", hash_of(&[column])), NULL));
        format!("pg_catalog.array_to_string(array[{}]::text[], ' ')", Vec::from_iter(each).join(", "))
    }

    /// Always with escapes, which is how a session shows bytes that are no letters.
    fn literal(&self, column: &ColumnShape) -> String {
        let text = format!("pg_catalog.concat({}) collate \"C\"", sql::name(&column.name));
        let quoted =
            format!("pg_catalog.concat('E', pg_catalog.ltrim(pg_catalog.quote_literal({text}), 'E'))");
        unless_null(column, &quoted, "null")
    }

    fn text(&self, literal: &str) -> Option<String> {
        Some(literal.strip_prefix("E'")?.strip_suffix('\'')?.to_owned())
    }

    fn is_among(&self, number: &str, list: &str) -> String {
        format!("({number}) in (select pg_catalog.unnest('{{{list}}}'::bigint[]))")
    }

    fn values(&self) -> &'static str {
        "overriding system value values"
    }
}

fn parsed<T: DeserializeOwned + Default>(json: &str) -> Answer<T> {
    let unexpected =
        |error| DatabaseCode::QueryShape.refuse(format!("the catalog has an unexpected format: {error}"));
    if json.is_empty() { Ok(T::default()) } else { serde_json::from_str(json).map_err(unexpected) }
}

async fn catalog(session: &PostgresSession, has_timeline: bool) -> Answer<Catalog> {
    let filled = |query: &str| query.replace("{name}", NAME).replace("{from}", FROM);
    let query =
        with_epoch_of(&filled(TABLES).replace("{reader}", READER).replace("{mark}", MARK), has_timeline);
    let mut catalog = Catalog { tables: Default::default(), foreign_keys: Vec::new(), sql: &Expressions };
    for [name, id, from, into, role, has_access, mark, bytes, columns, keys] in session.texts(&query).await? {
        let (mark, into) =
            (Some(mark).filter(|mark| !mark.is_empty()), Some(into).filter(|into| !into.is_empty()));
        let (columns, keys, bytes) =
            (parsed::<Vec<_>>(&columns)?, parsed(&keys)?, bytes.parse().unwrap_or(0));
        if !columns.is_empty() {
            let shape = TableShape { name: name.clone(), id, columns, keys, mark, bytes };
            let role_has_access = has_access == "true";
            catalog
                .tables
                .insert(name, Relation { shape, from, into, is_transactional: true, role, role_has_access });
        }
    }
    for ends in session.texts::<3>(&filled(FOREIGN_KEYS)).await?.as_chunks::<2>().0 {
        let [child, parent] =
            ends.clone().map(|[table, from, columns]| Ok(KeyEnd { table, from, columns: parsed(&columns)? }));
        catalog.foreign_keys.push((child?, parent?));
    }
    Ok(catalog)
}

struct TableReader {
    session: PostgresSession,
    means: Means,
    /// The search path for functions that name others without their schema.
    anywhere: String,
}

#[async_trait]
impl Reader for TableReader {
    async fn each_row(
        &mut self,
        table: &Relation,
        query: &str,
        columns: usize,
        sink: Sink<'_>,
    ) -> Answer<()> {
        let names = Vec::from_iter((0..columns).map(|at| format!("c{at}")));
        let query = format!(
            "select array[{}::text] from ({query}) answer ({})",
            names.join("::text, "),
            names.join(", ")
        );
        let reader = ConfinedReader::of_table(&table.role, if table.role_has_access { "true" } else { "" });
        // The server has all rows before it sends the first.
        let mut has_rows = false;
        let mut noting = |row| {
            has_rows = true;
            sink(row)
        };
        match self.means.each_row(&self.session, reader, (CATALOG, &query), &mut noting).await {
            Err(refusal) if refusal.code == DatabaseCode::Statement && !has_rows => {
                self.means.each_row(&self.session, reader, (&self.anywhere, &query), sink).await
            }
            read => read,
        }
    }
}

/// Those of the session's database.
pub(super) async fn tables(session: PostgresSession, has_timeline: bool) -> Answer<Source> {
    // Compiling these expressions takes longer than evaluating them.
    session.run("set idle_in_transaction_session_timeout = 0; set work_mem = '64MB'; set jit = off").await?;
    let standby = || DatabaseCode::Primary.refuse(format!("{} has become a standby", session.instance));
    // First, because the transaction switches the write counters off, and no table would have a mark.
    let (catalog, anywhere) = (catalog(&session, has_timeline).await?, session.value(ANYWHERE, &[]).await?);
    let means = Confined::begin(&session, None).await?.into_means().ok_or_else(standby)?;
    Ok(Source { catalog, reader: Box::new(TableReader { session, means, anywhere }) })
}

impl Postgres {
    /// A session in the live database, or in a restored one that admits nobody and stays so.
    pub(super) async fn enter_closed(
        &self,
        found: &ConnectedServers,
        name: &str,
        purpose: Purpose,
    ) -> Answer<PostgresSession> {
        let (server, instance) = (&found.primary.session, &found.primary.instance);
        if name == self.spec.name {
            return self.target(instance, &found.login, purpose).await;
        }
        let allowed =
            server.value("select datallowconn::text from pg_database where datname = $1", &[&name]).await?;
        let alter = format!("alter database {}", sql::name(name));
        // Its privileges are those of the lockout.
        server.run(&format!("{alter} allow_connections true connection limit -1")).await?;
        let session = PostgresSession::open(instance, name, &found.login, purpose).await;
        server.run(&format!("{alter} allow_connections {allowed} connection limit 0")).await?;
        session?.ok_or_else(|| {
            DatabaseCode::BackupDiffers.refuse(format!("{name} vanished while it was restored"))
        })
    }
}

#[async_trait]
impl Carrier<ConnectedServers> for Postgres {
    async fn read_tables(&self, found: &ConnectedServers, database: &str) -> Answer<Source> {
        tables(self.enter_closed(found, database, Purpose::ReadAll).await?, found.place.has_positions()).await
    }

    async fn write_tables(&self, found: &ConnectedServers, database: &str) -> Answer<Box<dyn Writer>> {
        Ok(Box::new(
            writer::TableWriter::begin(self.enter_closed(found, database, Purpose::Restore).await?).await?,
        ))
    }

    fn preview_name(&self, _found: &ConnectedServers, set: &BackupSet) -> String {
        self.database_for("preview", set.manifest.token)
    }

    async fn restore_preview(
        &self,
        found: &ConnectedServers,
        set: &BackupSet,
        proof: BackupVerification,
    ) -> Answer<()> {
        self.may_carry(found).await?;
        let (name, login) = (self.preview_name(found, set), &found.login);
        let server = ServerSession::open(&found.primary.instance, login, Purpose::Restore).await?.session;
        self.restore_aside(found, &server, (set, proof), &name).await?;
        if set.manifest.copy().is_none() {
            self.analyze(found, &name).await;
        }
        server.run(&format!("alter database {} allow_connections false", sql::name(&name))).await
    }

    async fn preview_stamp(&self, found: &ConnectedServers, name: &str) -> Answer<String> {
        let stamp = "select concat(oid, ' ', pg_postmaster_start_time(), ' ', (select stats_reset from pg_stat_bgwriter))
                     from pg_database where datname = $1";
        Ok(found.primary.session.column(stamp, &[&name]).await?.concat())
    }

    async fn drop_preview(&self, found: &ConnectedServers, name: &str) -> Answer<()> {
        let server = ServerSession::open(&found.primary.instance, &found.login, Purpose::Restore).await?;
        drop_database(&server.session, name).await
    }

    async fn may_carry(&self, found: &ConnectedServers) -> Answer<()> {
        let session = self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?;
        if timescale::noted(&session).await?.is_some() {
            return Err(DatabaseCode::Unsupported.refuse("rows cannot be copied into TimescaleDB's chunks"));
        }
        writer::may_skip_triggers(&session, &found.login.user).await
    }

    async fn positions(&self, found: &ConnectedServers) -> Answer<Positions> {
        sequences::reached(&self.inspector(found).await?).await
    }
}
