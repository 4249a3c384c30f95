//! What a database is made of, as lines that are equal for equal databases: names instead of oids, positions without
//! gaps, privileges written out. Objects of extensions are the extension's business.
//!
//! Without the parts that are marked as later ones, every line reads as it did in the first builds: their proofs hold a
//! hash of them. With those parts it reads as in 0.2.0, for the same reason. Marks and labels change neither.

use super::{
    further::{self, sorted},
    marked::{Catalog, generated, later, object, options, printed, printed_of, property, state},
    session::PostgresSession,
    trial::lasts,
};
use crate::Answer;

/// Reads the catalog of the session's database: everything in it.
pub async fn read(session: &PostgresSession) -> Answer<Catalog> {
    let mut catalog = Catalog::default();
    for (section, sql) in sections_sql() {
        catalog.first.insert(section, session.column(&sql, &[]).await?);
    }
    for (section, sql) in further::sections() {
        catalog.later.insert(section, session.column(&sql, &[]).await?);
    }
    catalog.later.insert("sequence never used", further::unused_sequences(session).await?);
    Ok(catalog)
}

/// Reads what the server keeps of the database `name` outside of it; any session of the server can.
pub async fn frame(session: &PostgresSession, name: &str) -> Answer<Catalog> {
    let mut catalog = Catalog::default();
    for (section, sql) in frame_sql() {
        catalog.first.insert(section, session.column(&sql, &[&name]).await?);
    }
    Ok(catalog)
}

/// Schemas that are the application's.
pub(super) const USER_SCHEMA: &str = "n.nspname !~ '^pg_' and n.nspname <> 'information_schema'";

/// Privileges of `acl`, written out and sorted; a missing list is the default one of `kind` and `owner`.
pub(super) fn acl(acl: &str, kind: char, owner: &str) -> String {
    acl_where(acl, kind, owner, "true")
}

/// The same, of those entries for which `which` holds.
fn acl_where(acl: &str, kind: char, owner: &str, which: &str) -> String {
    format!(
        "coalesce((select string_agg(line, ',' order by line) from (select case grantee when 0 then 'public' \
         else pg_get_userbyid(grantee)::text end || '=' || privilege_type || case when is_grantable then '*' else '' end \
         as line from aclexplode(coalesce({acl}, acldefault('{kind}', {owner}))) where {which}) privileges), '')"
    )
}

/// Leaves out what an extension brought.
pub(super) fn own(class: &str, oid: &str) -> String {
    format!(
        "not exists (select from pg_depend e where e.classid = '{class}'::regclass and e.objid = {oid} and e.deptype = 'e')"
    )
}

fn sections_sql() -> Vec<(&'static str, String)> {
    let mut all = containers();
    all.extend(relations());
    all.extend(programs());
    all.extend(rest());
    all
}

fn frame_sql() -> Vec<(&'static str, String)> {
    let here = "d.datname = $1";
    // A provider's locale has another column in each version, and before 15 there is only the system's.
    let beyond = "format(' provider %s locale %s rules %s tablespace %s', \
                  coalesce(to_jsonb(d)->>'datlocprovider', 'c'), \
                  coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale'), to_jsonb(d)->>'daticurules', \
                  (select s.spcname from pg_tablespace s where s.oid = d.dattablespace))";
    vec![
        (
            "database",
            format!(
                "select format('encoding %s, collation %s, ctype %s, owner %s, privileges %s', \
                 pg_encoding_to_char(d.encoding), d.datcollate, d.datctype, pg_get_userbyid(d.datdba), {}) || {} \
                 from pg_database d where {here}",
                acl_where("d.datacl", 'd', "d.datdba", &lasts("grantee")),
                later(beyond)
            ),
        ),
        (
            "setting",
            format!(
                "select format('for %s: %s', coalesce(r.rolname::text, 'all'), line) from pg_db_role_setting s \
                 join pg_database d on d.oid = s.setdatabase left join pg_roles r on r.oid = s.setrole, \
                 unnest(s.setconfig) line where {here} and {}",
                lasts("s.setrole")
            ),
        ),
    ]
}

fn containers() -> Vec<(&'static str, String)> {
    vec![
        (
            // A dump names no version: a copy gets the newest that the server has.
            "extension",
            format!(
                "select format('%I %s in %I', x.extname, {}, n.nspname) from pg_extension x \
                 join pg_namespace n on n.oid = x.extnamespace",
                printed("x.extversion")
            ),
        ),
        (
            "schema",
            format!(
                "select format('%I owner %s privileges %s', n.nspname, pg_get_userbyid(n.nspowner), {}) \
                 from pg_namespace n where {USER_SCHEMA} and {}",
                acl("n.nspacl", 'n', "n.nspowner"),
                own("pg_namespace", "n.oid")
            ),
        ),
        (
            "default privilege",
            "select format('of %s in %s for %s: %s', pg_get_userbyid(a.defaclrole), \
             coalesce(n.nspname::text, 'all'), a.defaclobjtype, (select string_agg(line, ',' order by line) from \
             (select case grantee when 0 then 'public' else pg_get_userbyid(grantee)::text end || '=' || privilege_type \
             || case when is_grantable then '*' else '' end as line from aclexplode(a.defaclacl)) privileges)) \
             from pg_default_acl a left join pg_namespace n on n.oid = a.defaclnamespace"
                .to_owned(),
        ),
    ]
}

fn relations() -> Vec<(&'static str, String)> {
    let kinds = "c.relkind in ('r', 'p', 'v', 'm', 'f', 'c')";
    let own_relation = own("pg_class", "c.oid");
    // Where a parent got a column after its child was made, a restored child has its columns in another order.
    let number = "row_number() over (partition by c.oid order by a.attnum)";
    let place = format!(
        "case when not c.relispartition and exists (select from pg_inherits i where i.inhrelid = c.oid) \
         then {} else {number}::text end",
        printed(number)
    );
    let default = printed("pg_get_expr(f.adbin, f.adrelid)");
    let more = later(&format!(
        "format(' has default %s stored %s packed %s target %s options %s %s', f.oid is not null, {}, {}, {}, {}, {})",
        property("storage", "a.attstorage"),
        property("compression", "to_jsonb(a)->>'attcompression'"),
        property("statistics target", "a.attstattarget"),
        options("", "a.attoptions"),
        sorted("a.attfdwoptions")
    ));
    // A type that an extension brought is the extension's, whose owner no dump keeps; the server lists it as a relation of its own.
    let of_extension = "exists (select from pg_depend e where e.classid = 'pg_type'::regclass and e.objid = c.reltype \
                        and e.deptype = 'e')";
    let unless_extensions =
        |value: &str| format!("case when {of_extension} then {} else {value}::text end", printed(value));
    // What a partition has of its parent's constraints gets its names anew, and so does a NOT NULL that nobody named.
    let is_generated =
        "k.conparentid <> 0 or k.contype = 'n' and (not k.conislocal or k.conname ~ '_not_null[0-9]*$')";
    let name = "format('%I', k.conname)";
    let constraint = format!("case when {is_generated} then {} else {name} end", generated(name));
    let constrained =
        "case when k.conrelid <> 0 then k.conrelid::regclass::text else k.contypid::regtype::text end";
    let of_constraint = object(&format!(
        "case when {is_generated} then 'without a name' else {name} end || ' on ' || {constrained}"
    ));
    let of_relation = object("format('%I.%I', n.nspname, c.relname)");
    let of_column = object("format('%I.%I.%I', n.nspname, c.relname, a.attname)");
    let of_index = object("i.indexrelid::regclass");
    vec![
        (
            "relation",
            format!(
                "select format('%s %I.%I owner %s privileges %s persistence %s options %s security %s%s bound %s of %s \
                 populated %s identity %s definition %s', c.relkind, n.nspname, c.relname, {}, \
                 {}, c.relpersistence, {}, \
                 c.relrowsecurity, c.relforcerowsecurity, {}, \
                 (select string_agg(i.inhparent::regclass::text, ',' order by i.inhseqno) from pg_inherits i \
                 where i.inhrelid = c.oid), {}, c.relreplident, {}) || {} || {of_relation} \
                 from pg_class c join pg_namespace n on n.oid = c.relnamespace where {kinds} and {USER_SCHEMA} and {own_relation}",
                unless_extensions("pg_get_userbyid(c.relowner)"),
                unless_extensions(&acl("c.relacl", 'r', "c.relowner")),
                options("", "c.reloptions"),
                printed("pg_get_expr(c.relpartbound, c.oid)"),
                state("c.relispopulated"),
                printed(
                    "case when c.relkind in ('v', 'm') then pg_get_viewdef(c.oid) \
                     when c.relkind = 'p' then pg_get_partkeydef(c.oid) end"
                ),
                later(&format!(
                    "format(' kept by %s in %s, of type %s, beside it %s', \
                     (select m.amname from pg_am m where m.oid = c.relam), \
                     (select s.spcname from pg_tablespace s where s.oid = c.reltablespace), \
                     nullif(c.reloftype, 0)::regtype, {})",
                    options("toast ", "(select b.reloptions from pg_class b where b.oid = c.reltoastrelid)")
                ))
            ),
        ),
        (
            "column",
            format!(
                "select format('%I.%I %s %I %s%s default %s identity %s generated %s collation %s privileges %s', \
                 n.nspname, c.relname, {place}, a.attname, \
                 format_type(a.atttypid, a.atttypmod), case when a.attnotnull then ' not null' else '' end, \
                 {default}, a.attidentity, a.attgenerated, \
                 (select l.collname from pg_collation l where l.oid = a.attcollation), \
                 (select string_agg(line, ',' order by line) from (select case grantee when 0 then 'public' \
                 else pg_get_userbyid(grantee)::text end || '=' || privilege_type as line from aclexplode(a.attacl)) p)) \
                 || {more} || {of_column} from pg_attribute a join pg_class c on c.oid = a.attrelid join pg_namespace n on n.oid = c.relnamespace \
                 left join pg_attrdef f on f.adrelid = a.attrelid and f.adnum = a.attnum \
                 where a.attnum > 0 and not a.attisdropped and {kinds} and {USER_SCHEMA} and {own_relation}"
            ),
        ),
        (
            "constraint",
            format!(
                "select format('%s on %s: %s validated %s', {constraint}, {constrained}, {}, k.convalidated) \
                 || {} || {of_constraint} \
                 from pg_constraint k join pg_namespace n on n.oid = k.connamespace \
                 where {USER_SCHEMA} and {} and {} and {}",
                printed("pg_get_constraintdef(k.oid)"),
                later(
                    "format(' kind %s of %s to %s match %s update %s delete %s deferrable %s deferred %s', k.contype, \
                     (select string_agg(a.attname, ',' order by a.attname) from pg_attribute a \
                     where a.attrelid = k.conrelid and a.attnum = any (k.conkey)), nullif(k.confrelid, 0)::regclass, \
                     k.confmatchtype, k.confupdtype, k.confdeltype, k.condeferrable, k.condeferred)"
                ),
                own("pg_class", "k.conrelid"),
                own("pg_type", "k.contypid"),
                own("pg_constraint", "k.oid")
            ),
        ),
        (
            // An index that is not valid is not dumped, and the engine does not use it.
            "index",
            format!(
                "select format('%s clustered %s identity %s', {}, i.indisclustered, i.indisreplident) || {} || {of_index} \
                 from pg_index i join pg_class c on c.oid = i.indrelid join pg_class x on x.oid = i.indexrelid \
                 join pg_namespace n on n.oid = c.relnamespace where i.indisvalid and {USER_SCHEMA} and {own_relation}",
                printed("pg_get_indexdef(i.indexrelid)"),
                later(&format!(
                    "format(' named %s on %s by %s unique %s primary %s keys %s options %s in %s', i.indexrelid::regclass, \
                     i.indrelid::regclass, (select m.amname from pg_am m where m.oid = x.relam), i.indisunique, \
                     i.indisprimary, i.indnkeyatts, {}, \
                     (select s.spcname from pg_tablespace s where s.oid = x.reltablespace))",
                    options("", "x.reloptions")
                ))
            ),
        ),
        (
            "sequence",
            format!(
                "select format('%I.%I %s start %s from %s to %s by %s cycle %s cache %s last %s owner %s privileges %s', \
                 n.nspname, c.relname, s.data_type, s.start_value, s.min_value, s.max_value, s.increment_by, s.cycle, \
                 s.cache_size, {}, pg_get_userbyid(c.relowner), {}) || {} \
                 from pg_class c join pg_namespace n on n.oid = c.relnamespace \
                 join pg_sequences s on s.schemaname = n.nspname and s.sequencename = c.relname \
                 where c.relkind = 'S' and {USER_SCHEMA} and {own_relation}",
                state("s.last_value"),
                acl("c.relacl", 's', "c.relowner"),
                later(
                    "format(' of %s', (select d.refobjid::regclass || '.' || a.attname from pg_depend d join pg_attribute a \
                     on a.attrelid = d.refobjid and a.attnum = d.refobjsubid where d.classid = 'pg_class'::regclass \
                     and d.objid = c.oid and d.refclassid = 'pg_class'::regclass and d.deptype in ('a', 'i')))"
                )
            ),
        ),
    ]
}

fn programs() -> Vec<(&'static str, String)> {
    let role = "case o when 0 then 'public' else pg_get_userbyid(o)::text end";
    let roles =
        |order: &str| format!("(select string_agg({role}, ',' order by {order}) from unnest(p.polroles) o)");
    vec![
        (
            "function",
            format!(
                "select format('%s owner %s privileges %s: %s', p.oid::regprocedure, pg_get_userbyid(p.proowner), {}, \
                 case when p.prokind = 'a' then (select format('%s %s %s', g.aggtransfn, g.aggfinalfn, \
                 g.agginitval) from pg_aggregate g where g.aggfnoid = p.oid) else {} end) || {} \
                 from pg_proc p join pg_namespace n on n.oid = p.pronamespace where {USER_SCHEMA} and {}",
                acl("p.proacl", 'f', "p.proowner"),
                printed_of("p.oid::regprocedure", "pg_get_functiondef(p.oid)"),
                later(
                    "format(' in %s %s%s%s%s%s settings %s body %s', (select l.lanname from pg_language l \
                     where l.oid = p.prolang), p.prokind, p.provolatile, p.proparallel, p.proisstrict, p.prosecdef, \
                     p.proconfig, md5(p.prosrc))"
                ),
                own("pg_proc", "p.oid")
            ),
        ),
        (
            "trigger",
            format!(
                "select format('%s enabled %s', {}, t.tgenabled) || {} from pg_trigger t \
                 join pg_class c on c.oid = t.tgrelid join pg_namespace n on n.oid = c.relnamespace \
                 where not t.tgisinternal and {USER_SCHEMA} and {}",
                printed_of("format('%I on %s', t.tgname, t.tgrelid::regclass)", "pg_get_triggerdef(t.oid)"),
                later(
                    "format(' named %I on %s runs %s at %s with %s', t.tgname, t.tgrelid::regclass, \
                     t.tgfoid::regprocedure, t.tgtype, encode(t.tgargs, 'hex'))"
                ),
                own("pg_class", "c.oid")
            ),
        ),
        (
            "rule",
            format!(
                "select format('%s enabled %s', {}, r.ev_enabled) || {} from pg_rewrite r \
                 join pg_class c on c.oid = r.ev_class join pg_namespace n on n.oid = c.relnamespace \
                 where r.rulename <> '_RETURN' and {USER_SCHEMA} and {}",
                printed_of("format('%I on %s', r.rulename, r.ev_class::regclass)", "pg_get_ruledef(r.oid)"),
                later(
                    "format(' named %I on %s for %s instead %s', r.rulename, r.ev_class::regclass, r.ev_type, r.is_instead)"
                ),
                own("pg_class", "c.oid")
            ),
        ),
        (
            "policy",
            format!(
                "select format('%I on %s for %s to %s permissive %s using %s check %s', p.polname, \
                 p.polrelid::regclass, p.polcmd, {}, p.polpermissive, {}, {}) || {} from pg_policy p where {}",
                // A dump names them in another order.
                printed(&roles("1")),
                printed_of(
                    "format('%I on %s', p.polname, p.polrelid::regclass)",
                    "pg_get_expr(p.polqual, p.polrelid)"
                ),
                printed("pg_get_expr(p.polwithcheck, p.polrelid)"),
                later(&format!("' of ' || {}", roles(role))),
                own("pg_class", "p.polrelid")
            ),
        ),
        (
            "event trigger",
            format!(
                "select format('%I on %s runs %s enabled %s', v.evtname, v.evtevent, v.evtfoid::regprocedure, \
                 v.evtenabled) from pg_event_trigger v where {}",
                own("pg_event_trigger", "v.oid")
            ),
        ),
    ]
}

fn rest() -> Vec<(&'static str, String)> {
    // Kinds that are rare: that each object is there, under its name, is enough.
    let others = [
        "pg_operator",
        "pg_opclass",
        "pg_opfamily",
        "pg_cast",
        "pg_collation",
        "pg_conversion",
        "pg_ts_config",
        "pg_ts_dict",
        "pg_language",
        "pg_foreign_data_wrapper",
        "pg_foreign_server",
        "pg_publication",
    ]
    .map(|class| {
        format!(
            "select (pg_identify_object('{class}'::regclass, o.oid, 0)).type || ' ' || \
             (pg_identify_object('{class}'::regclass, o.oid, 0)).identity from {class} o \
             where o.oid >= 16384 and {}",
            own(class, "o.oid")
        )
    });
    vec![
        (
            "type",
            format!(
                "select format('%s %I.%I owner %s privileges %s base %s%s default %s labels %s range of %s', t.typtype, \
                 n.nspname, t.typname, pg_get_userbyid(t.typowner), {}, format_type(t.typbasetype, t.typtypmod), \
                 case when t.typnotnull then ' not null' else '' end, {}, \
                 (select string_agg(e.enumlabel, ',' order by e.enumsortorder) from pg_enum e where e.enumtypid = t.oid), \
                 (select g.rngsubtype::regtype from pg_range g where g.rngtypid = t.oid)) \
                 from pg_type t join pg_namespace n on n.oid = t.typnamespace \
                 where t.typtype in ('e', 'd', 'r') and {USER_SCHEMA} and {}",
                acl("t.typacl", 'T', "t.typowner"),
                printed_of("format('%I.%I', n.nspname, t.typname)", "t.typdefault"),
                own("pg_type", "t.oid")
            ),
        ),
        (
            "statistics",
            format!(
                "select {} || {} from pg_statistic_ext x \
                 join pg_namespace n on n.oid = x.stxnamespace where {USER_SCHEMA}",
                printed_of("format('%I.%I', n.nspname, x.stxname)", "pg_get_statisticsobjdef(x.oid)"),
                later(
                    "format(' named %I.%I on %s owner %s target %s', n.nspname, x.stxname, x.stxrelid::regclass, \
                     pg_get_userbyid(x.stxowner), x.stxstattarget)"
                )
            ),
        ),
        (
            "comment",
            "select format('on %s %s: %s', (pg_identify_object(s.classoid, s.objoid, s.objsubid)).type, \
             (pg_identify_object(s.classoid, s.objoid, s.objsubid)).identity, s.description) from pg_description s \
             where s.objoid >= 16384 and not exists (select from pg_depend e where e.classid = s.classoid \
             and e.objid = s.objoid and e.deptype = 'e')"
                .to_owned(),
        ),
        (
            "published table",
            format!(
                "select format('%I: %I.%I', pubname, schemaname, tablename) || {} from pg_publication_tables p",
                later(&printed("format(' columns %s rows %s', to_jsonb(p)->>'attnames', to_jsonb(p)->>'rowfilter')"))
            ),
        ),
        ("other object", others.join(" union all ")),
    ]
}
