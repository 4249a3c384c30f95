//! Kinds of objects that few applications have, and what is kept beside the usual ones. The first builds did not read them.

use super::{
    catalog::{USER_SCHEMA, acl, own},
    marked::{printed, state},
    session::PostgresSession,
    sql,
};
use crate::Answer;

/// Sequences that were never asked, by schema and name: the server's list does not say where they would begin.
const UNUSED: &str = "
    select s.schemaname::text, s.sequencename::text from pg_sequences s
    where s.last_value is null and s.schemaname !~ '^pg_' and s.schemaname <> 'information_schema'
      and not exists (select from pg_depend e where e.classid = 'pg_class'::regclass and e.deptype = 'e'
                      and e.objid = format('%I.%I', s.schemaname, s.sequencename)::regclass)
    order by 1, 2";

/// How many sequences are asked at once.
const AT_ONCE: usize = 200;

/// Where each sequence that was never asked would begin.
pub async fn unused_sequences(session: &PostgresSession) -> Answer<Vec<String>> {
    let names = session.rows(UNUSED, &[]).await?;
    let mut lines = Vec::new();
    for some in names.chunks(AT_ONCE) {
        let each = some.iter().filter_map(|row| {
            let [Some(schema), Some(name)] = row.as_slice() else { return None };
            let name = format!("{}.{}", sql::name(schema), sql::name(name));
            let begins = format!(
                "{} || ' ' || last_value || case when is_called then ' called' else '' end",
                sql::literal(&name)
            );
            Some(format!("select {} from {name}", state(&begins)))
        });
        lines.extend(session.column(&each.collect::<Vec<_>>().join(" union all "), &[]).await?);
    }
    Ok(lines)
}

/// Objects of `class` that neither the server nor an extension brought, each with `more`.
fn objects(class: &str, more: &str) -> String {
    format!(
        "select (i).type || ' ' || (i).identity || {more} from (select o.*, \
         pg_identify_object('{class}'::regclass, o.oid, 0) as i from {class} o where o.oid >= 16384 and {}) o",
        own(class, "o.oid")
    )
}

/// Options as one text; a dump writes them in the order of their names.
pub(super) fn sorted(options: &str) -> String {
    format!("(select string_agg(line, ',' order by line) from unnest({options}) line)")
}

/// Privileges of others than the owner on objects of `class` that the server or an extension brought, where somebody
/// changed them. Who owns an extension is not kept by a dump.
fn changed(class: &str, prefix: &str, kind: &str, catalogs: &str) -> String {
    let (list, owner) = (format!("o.{prefix}acl"), format!("o.{prefix}owner"));
    let others = |list: &str| {
        format!(
            "coalesce((select string_agg(a.grantee::regrole || '=' || a.privilege_type || case when a.is_grantable then '*' \
             else '' end, ',' order by a.grantee::regrole::text, a.privilege_type) \
             from aclexplode(coalesce({list}, acldefault({kind}, {owner}))) a where a.grantee <> {owner}), '')"
        )
    };
    let (now, then) = (others(&list), others("p.initprivs"));
    format!(
        "select coalesce('of extension ' || (select quote_ident(x.extname) from pg_extension x where x.oid = e.refobjid) || ': ', '') \
         || (pg_identify_object('{class}'::regclass, o.oid, 0)).identity || ' ' || {now} from {class} o \
         left join pg_init_privs p on p.classoid = '{class}'::regclass and p.objoid = o.oid and p.objsubid = 0 \
         left join pg_depend e on e.classid = '{class}'::regclass and e.objid = o.oid and e.deptype = 'e' \
         where {list} is not null and (e.objid is not null or {catalogs}) and {now} <> {then}"
    )
}

/// Every section with the query that reads its lines.
pub fn sections() -> Vec<(&'static str, String)> {
    let mut all = beside();
    all.extend(rare());
    all
}

fn beside() -> Vec<(&'static str, String)> {
    vec![
        (
            // One line for all: a table of documents may have millions.
            "large object",
            format!(
                "select {} from pg_largeobject_metadata m",
                state(&format!(
                    "count(*) || ' ' || coalesce(sum(hashtextextended(m.oid || ' ' || pg_get_userbyid(m.lomowner) || ' ' || {}, 0)::numeric), 0)",
                    acl("m.lomacl", 'L', "m.lomowner")
                ))
            ),
        ),
        (
            "comment on public",
            "select d.description from pg_description d where d.classoid = 'pg_namespace'::regclass \
             and d.objoid = to_regnamespace('public')"
                .to_owned(),
        ),
        (
            "security label",
            "select format('%s on %s %s: %s', l.provider, (pg_identify_object(l.classoid, l.objoid, l.objsubid)).type, \
             (pg_identify_object(l.classoid, l.objoid, l.objsubid)).identity, l.label) from pg_seclabel l"
                .to_owned(),
        ),
        (
            "changed privilege",
            [
                changed(
                    "pg_class",
                    "rel",
                    "(case o.relkind when 'S' then 's' else 'r' end)::\"char\"",
                    "o.relnamespace = 'pg_catalog'::regnamespace",
                ),
                changed("pg_proc", "pro", "'f'", "o.pronamespace = 'pg_catalog'::regnamespace"),
                changed("pg_namespace", "nsp", "'n'", "o.nspname = 'pg_catalog'"),
            ]
            .join(" union all "),
        ),
        (
            "user mapping",
            format!("select format('%s at %s: %s', m.usename, m.srvname, {}) from pg_user_mappings m", sorted("m.umoptions")),
        ),
        (
            "foreign table",
            format!(
                "select format('%s at %s: %s', t.ftrelid::regclass, s.srvname, {}) from pg_foreign_table t \
                 join pg_foreign_server s on s.oid = t.ftserver join pg_class c on c.oid = t.ftrelid \
                 join pg_namespace n on n.oid = c.relnamespace where {USER_SCHEMA} and {}",
                sorted("t.ftoptions"),
                own("pg_class", "c.oid")
            ),
        ),
    ]
}

fn rare() -> Vec<(&'static str, String)> {
    let owned = |column: &str| format!("pg_get_userbyid(o.{column})");
    let with = |format: &str, values: &[&str]| format!("format('{format}', {})", values.join(", "));
    vec![
        (
            "publication",
            // What a version does not know is missing in all copies on that server.
            objects(
                "pg_publication",
                "' ' || (to_jsonb(o) - 'oid' - 'i' - 'pubowner')::text || ' owner ' || pg_get_userbyid(o.pubowner)",
            ),
        ),
        (
            "foreign server",
            objects(
                "pg_foreign_server",
                &with(
                    " by %s type %s version %s options %s owner %s privileges %s",
                    &[
                        "(select w.fdwname from pg_foreign_data_wrapper w where w.oid = o.srvfdw)",
                        "o.srvtype",
                        "o.srvversion",
                        &sorted("o.srvoptions"),
                        &owned("srvowner"),
                        &acl("o.srvacl", 'S', "o.srvowner"),
                    ],
                ),
            ),
        ),
        (
            "operator",
            objects(
                "pg_operator",
                &with(
                    " runs %s commutes %s negates %s merges %s hashes %s owner %s",
                    &[
                        "o.oprcode",
                        "o.oprcom::regoperator",
                        "o.oprnegate::regoperator",
                        "o.oprcanmerge",
                        "o.oprcanhash",
                        &owned("oprowner"),
                    ],
                ),
            ),
        ),
        (
            "operator class",
            objects(
                "pg_opclass",
                &with(
                    " default %s stores %s owner %s",
                    &["o.opcdefault", "nullif(o.opckeytype, 0)::regtype", &owned("opcowner")],
                ),
            ),
        ),
        (
            "operator family's member",
            format!(
                "select (pg_identify_object('pg_amop'::regclass, a.oid, 0)).identity || ' ' || a.amopopr::regoperator \
                 from pg_amop a where a.oid >= 16384 and {family} union all \
                 select (pg_identify_object('pg_amproc'::regclass, a.oid, 0)).identity || ' ' || a.amproc::oid::regprocedure \
                 from pg_amproc a where a.oid >= 16384 and {support}",
                family = own("pg_opfamily", "a.amopfamily"),
                support = own("pg_opfamily", "a.amprocfamily")
            ),
        ),
        (
            "cast",
            objects(
                "pg_cast",
                &with(
                    " by %s %s %s",
                    &["nullif(o.castfunc, 0)::regprocedure", "o.castcontext", "o.castmethod"],
                ),
            ),
        ),
        (
            "collation",
            // Versions are those of the server's libraries.
            objects(
                "pg_collation",
                &with(
                    " provider %s deterministic %s locale %s %s %s rules %s owner %s",
                    &[
                        "o.collprovider",
                        "o.collisdeterministic",
                        "o.collcollate",
                        "o.collctype",
                        "coalesce(to_jsonb(o)->>'colllocale', to_jsonb(o)->>'colliculocale')",
                        "to_jsonb(o)->>'collicurules'",
                        &owned("collowner"),
                    ],
                ),
            ),
        ),
        (
            "text search",
            format!(
                "{} union all select format('%s: %s %s %s', m.mapcfg::regconfig, m.maptokentype, m.mapseqno, \
                 m.mapdict::regdictionary) from pg_ts_config_map m where m.mapcfg >= 16384 and {}",
                objects(
                    "pg_ts_dict",
                    &with(" options %s owner %s", &[&printed("o.dictinitoption"), &owned("dictowner")]),
                ),
                own("pg_ts_config", "m.mapcfg")
            ),
        ),
        ("transform", objects("pg_transform", "''")),
        (
            "language",
            objects(
                "pg_language",
                &with(
                    " trusted %s owner %s privileges %s",
                    &["o.lanpltrusted", &owned("lanowner"), &acl("o.lanacl", 'l', "o.lanowner")],
                ),
            ),
        ),
    ]
}
