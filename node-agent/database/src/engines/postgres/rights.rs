//! What an administrator's login lacks. It need not be superuser; then it gets by grants what a superuser has anyway.

use super::{Postgres, session::PostgresSession, sql};
use crate::{Answer, DatabaseCode};

/// Attributes and memberships that the login lacks for the database `$1`, whose objects the role `$2` owns, or its owner if that is empty; no
/// row for a superuser. From 16 on only who administers a role can give it to the login of an upgrade.
const LACKS: &str = "
    select concat_ws(' ', case when not r.rolcreaterole then 'createrole' end, case when not r.rolcreatedb then 'createdb' end),
           (select string_agg(quote_ident(m.rolname), ', ' order by m.rolname) from pg_roles m
            where (m.rolname in ('pg_read_all_stats', 'pg_signal_backend') or m.oid = d.datdba)
              and not pg_has_role(r.oid, m.oid, 'usage')
               or m.rolname = coalesce(nullif($2::text, ''), pg_get_userbyid(d.datdba)) and not m.rolsuper
              and current_setting('server_version_num')::int >= 160000 and not pg_has_role(r.oid, m.oid, 'usage with admin option'))
    from pg_roles r, pg_database d where r.rolname = current_user and d.datname = $1 and not r.rolsuper";

/// What the login cannot read whole: tables that are closed to it or show it some rows only, sequences, large objects. Of
/// an extension's tables a dump holds those alone that the extension names.
const UNREADABLE: &str = "
    select c.oid::regclass::text from pg_class c join pg_namespace n on n.oid = c.relnamespace
    where c.relkind in ('r', 'p', 'S') and c.relpersistence <> 't' and n.nspname !~ '^pg_' and n.nspname <> 'information_schema'
      and (not has_schema_privilege(n.oid, 'usage') or row_security_active(c.oid) or case when c.relkind = 'S'
           then not has_sequence_privilege(c.oid, 'select') else not has_table_privilege(c.oid, 'select') end)
      and (c.oid in (select unnest(x.extconfig) from pg_extension x) or not exists (select from pg_depend e
           where e.classid = 'pg_class'::regclass and e.objid = c.oid and e.deptype = 'e'))
    union all
    select 'large object ' || m.oid from pg_largeobject_metadata m
    where not (select r.rolsuper from pg_roles r where r.rolname = current_user) and not pg_has_role(m.lomowner, 'usage')
      and not exists (select from aclexplode(m.lomacl) a where a.privilege_type = 'SELECT'
                      and (a.grantee = 0 or pg_has_role(a.grantee, 'usage')))
    order by 1 limit 6";

impl Postgres {
    /// Refuses a login that lacks a right, with the statement that gives it.
    pub(super) async fn rights(&self, server: &PostgresSession, user: &str) -> Answer<String> {
        let rows = server.rows(LACKS, &[&self.spec.name, &self.spec.owner]).await?;
        let Some([attributes, roles]) = rows.into_iter().next().and_then(|row| <[_; 2]>::try_from(row).ok())
        else {
            return Ok("it is superuser".to_owned());
        };
        let user = sql::name(user);
        let attributes = attributes.filter(|attributes| !attributes.is_empty());
        let option = if server.version >= 16 { " with admin option" } else { "" };
        let give: Vec<String> = [
            attributes.map(|attributes| format!("alter role {user} {attributes}")),
            roles.map(|roles| format!("grant {roles} to {user}{option}")),
        ]
        .into_iter()
        .flatten()
        .collect();
        if give.is_empty() {
            return Ok("it is not a superuser and has the required privileges".to_owned());
        }
        Err(DatabaseCode::Admin
            .refuse(format!("it is not a superuser and lacks privileges; run: {}", give.join("; "))))
    }
}

/// Refuses the session's database as the place of the fencing table if an ordinary role created it: its triggers would run as ours.
pub(super) async fn own_fencing_table(session: &PostgresSession) -> Answer<()> {
    let other_owner = "select r.rolname::text from pg_database d join pg_roles r on r.oid = d.datdba
                    where d.datname = current_database() and not (r.rolsuper or r.rolcreaterole or r.rolname in (current_user, session_user))";
    match session.column(other_owner, &[]).await?.first() {
        None => Ok(()),
        Some(owner) => Err(DatabaseCode::Admin.refuse(format!(
            "the database {0} on {1} belongs to {owner}, which is no administrator, so it cannot hold the fencing table. If {owner} is \
             Lockkeeper's former login, give the database to the present one; otherwise rename it",
            super::fencing_table::FENCING_DATABASE,
            session.instance
        ))),
    }
}

/// Refuses a database that the session's login cannot read whole: its dump would end in the middle.
pub(super) async fn readable(live: &PostgresSession) -> Answer<()> {
    let closed = live.column(UNREADABLE, &[]).await?;
    if closed.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::Admin.refuse(format!(
        "the login cannot read all of {}: make it a member of their owner, or exempt it from their row \
         security policies (bypassrls)",
        closed.join(", ")
    )))
}
