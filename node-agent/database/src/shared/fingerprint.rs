//! The queries that stand in for a missing `schema.query`; see [`lockkeeper_core::step::fingerprint`].
//!
//! A restored backup must give the same value, so they read names and types, but no ids, owners, privileges or expressions that
//! the server reformats. Hashes are summed, which needs no sort order and has no length limit. Plans and boot guards keep the
//! values: once released, a query must keep its result.

use lockkeeper_core::cluster::Engine;

/// Without partitions, which come and go, and without what belongs to extensions.
const POSTGRES: &str = "with spaces as (select oid, nspname from pg_catalog.pg_namespace \
        where nspname !~ '^pg_' and nspname <> 'information_schema'), \
    extensions as (select classid, objid from pg_catalog.pg_depend where deptype = 'e'), \
    relations as (select c.oid, concat_ws(' ', nspname, relname, relkind) as name \
        from pg_catalog.pg_class c join spaces s on s.oid = relnamespace \
        where relkind in ('r', 'p', 'v', 'm', 'f', 'c', 'S') and not relispartition \
        and c.oid not in (select objid from extensions where classid = 'pg_class'::regclass)), \
    lines (line) as (select name from relations \
        union all select concat_ws(' ', name, attname, typname, case when name ~ ' [rp]$' then atttypmod end, attnotnull) \
            from relations r join pg_catalog.pg_attribute on attrelid = r.oid and attnum > 0 \
            join pg_catalog.pg_type t on t.oid = atttypid \
        union all select concat_ws(' ', name, relname, indisunique) from relations r \
            join pg_catalog.pg_index on indrelid = r.oid and indisvalid join pg_catalog.pg_class i on i.oid = indexrelid \
        union all select concat_ws(' ', name, conname, contype) from relations r \
            join pg_catalog.pg_constraint on conrelid = r.oid and conparentid = 0 and contype in ('c', 'f') \
        union all select concat_ws(' ', name, tgname) from relations r \
            join pg_catalog.pg_trigger on tgrelid = r.oid and not tgisinternal \
        union all select concat_ws(' ', typname, enumlabel) from pg_catalog.pg_enum join pg_catalog.pg_type t on t.oid = enumtypid \
        union all select concat_ws(' ', nspname, proname, pronargs, prosrc) from pg_catalog.pg_proc p \
            join spaces s on s.oid = pronamespace \
            where p.oid not in (select objid from extensions where classid = 'pg_proc'::regclass)) \
    select 'catalog:' || left(encode(sha256(coalesce(sum( \
        ('x' || left(encode(sha256(convert_to(line, getdatabaseencoding())), 'hex'), 14))::bit(56)::bigint \
    ), 0)::text::bytea), 'hex'), 12) from lines";

/// Without the columns of views, which are hidden while their definer is locked out.
const MARIADB: &str = "select concat('catalog:', left(sha2(coalesce(sum(cast(conv(left(line, 14), 16, 10) as unsigned)), 0), 256), 12)) from ( \
    select sha2(concat_ws(' ', hex(table_name), hex(table_type)), 256) as line \
        from information_schema.tables where table_schema = database() \
    union all select sha2(concat_ws(' ', hex(table_name), hex(column_name), hex(data_type), character_maximum_length, \
        numeric_precision, numeric_scale, hex(is_nullable)), 256) from information_schema.columns where table_schema = database() \
        and table_name not in (select table_name from information_schema.views where table_schema = database()) \
    union all select sha2(concat_ws(' ', hex(table_name), hex(index_name), seq_in_index, hex(column_name), non_unique), 256) \
        from information_schema.statistics where table_schema = database() \
    union all select sha2(concat_ws(' ', hex(event_object_table), hex(trigger_name)), 256) \
        from information_schema.triggers where event_object_schema = database() \
    union all select sha2(hex(routine_name), 256) from information_schema.routines where routine_schema = database()) as hashes";

/// Before SQL Server 2016 at most 8000 bytes can be hashed, so the length stands in for the rest of a module.
const SQLSERVER: &str = "select N'catalog:' + lower(left(convert(nvarchar(64), hashbytes('SHA2_256', convert(nvarchar(40), \
        coalesce(sum(convert(decimal(38, 0), convert(bigint, substring(line, 1, 7)))), 0))), 2), 12)) from ( \
    select object_id, hashbytes('SHA2_256', concat(schema_name(schema_id), N' ', name, N' ', type collate database_default)) as line \
        from sys.objects \
    union all select object_id, hashbytes('SHA2_256', concat(object_name(object_id), N' ', name collate database_default, N' ', \
        system_type_id, N' ', max_length, N' ', scale, N' ', is_nullable)) from sys.columns \
    union all select object_id, hashbytes('SHA2_256', concat(object_name(object_id), N' ', name collate database_default, N' ', is_unique)) \
        from sys.indexes where is_hypothetical = 0 \
    union all select object_id, hashbytes('SHA2_256', concat(datalength(definition), N' ', convert(nvarchar(3900), definition))) \
        from sys.sql_modules) as hashes join sys.objects own on own.object_id = hashes.object_id and own.is_ms_shipped = 0";

/// SQLite has no hash function: this returns the text, of which `sha256sum` gives the fingerprint.
pub(crate) const SQLITE: &str = "select group_concat(sql, ';') from \
    (select sql from sqlite_master where name not glob 'sqlite_*' order by type, name)";

/// Hexadecimal digits of a fingerprint.
pub(crate) const DIGITS: usize = 12;

/// `query`, or the engine's fingerprint query if it is empty.
pub fn or_default(engine: Engine, query: &str) -> &str {
    match engine {
        _ if !query.trim().is_empty() => query,
        Engine::Postgres => POSTGRES,
        Engine::Mariadb | Engine::Mysql => MARIADB,
        Engine::Sqlserver => SQLSERVER,
        Engine::Sqlite => SQLITE,
    }
}

/// The fingerprint for what [`SQLITE`] returned. `sqlite3` prints it with a line end.
#[cfg(unix)]
pub(crate) fn of_text(text: &str) -> String {
    use sha2::{Digest as _, Sha256};
    let digest = Sha256::digest(format!("{text}\n"));
    let number = digest.iter().take(DIGITS / 2).fold(0_u64, |number, byte| (number << 8) | u64::from(*byte));
    format!("{}{number:0DIGITS$x}", lockkeeper_core::step::fingerprint::PREFIX)
}
