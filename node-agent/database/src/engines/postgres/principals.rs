//! Who could enter the database, and who of them could write.

use super::{
    managed::is_providers,
    session::{PostgresRow, PostgresSession},
};
use crate::{Answer, DatabaseCode, lockout::principals::Connector, shared::managed::PROVIDERS_ACCOUNT};
use std::collections::BTreeSet;

/// Roles that may log in and may connect to the database `$1`.
const CONNECTORS: &str = "
    select r.rolname::text, r.rolsuper::text, {is_providers}::text from pg_roles r, pg_database d
    where d.datname = $1 and r.rolcanlogin
      and (r.rolsuper or has_database_privilege(r.oid, d.oid, 'CONNECT')) order by 1";

/// Roles that can write in the database of the session, themselves or by a role they are a member of: by a privilege
/// on a table, column, sequence or schema, as owner, or by a function that acts as a writer. A role that could make
/// itself a member counts as well. Large objects and temporary tables are left out: everybody may make those.
///
/// Privileges are read from the objects' own lists: to ask for every role on every object takes longer than anybody waits.
const WRITERS: &str = "
    with space as (
        select n.* from pg_namespace n where n.nspname <> 'information_schema' and n.nspname !~ '^pg_'
    ), relation as (
        select c.* from pg_class c join space n on n.oid = c.relnamespace where c.relkind in ('r', 'p', 'v', 'm', 'f', 'S')
    ), given as (
        select r.oid as role from pg_roles r where r.rolsuper or r.rolcreaterole or r.rolname = 'pg_write_all_data'
        union select d.datdba from pg_database d where d.datname = current_database()
        union select a.grantee from pg_database d, aclexplode(d.datacl) a
              where d.datname = current_database() and a.privilege_type = 'CREATE'
        union select n.nspowner from space n
        union select a.grantee from space n, aclexplode(n.nspacl) a where a.privilege_type = 'CREATE'
        union select c.relowner from relation c
        union select a.grantee from relation c, aclexplode(c.relacl) a
              where a.privilege_type in ('INSERT', 'UPDATE', 'DELETE', 'TRUNCATE', 'TRIGGER') or (c.relkind = 'S' and a.privilege_type = 'USAGE')
        union select a.grantee from relation c join pg_attribute t on t.attrelid = c.oid and t.attacl is not null, aclexplode(t.attacl) a
              where a.privilege_type in ('INSERT', 'UPDATE')
    ), direct as (
        select r.oid from pg_roles r where exists (select from given g where g.role = 0 or pg_has_role(r.oid, g.role, 'MEMBER'))
    ), definer as (
        select distinct a.grantee as role from pg_proc p join space n on n.oid = p.pronamespace,
            aclexplode(coalesce(p.proacl, acldefault('f', p.proowner))) a
        where p.prosecdef and a.privilege_type = 'EXECUTE' and p.proowner in (select oid from direct)
    )
    select r.rolname::text from pg_roles r
    where r.oid in (select oid from direct)
       or exists (select from definer g where g.role = 0 or pg_has_role(r.oid, g.role, 'MEMBER'))
    order by 1";

/// Logins that have the privileges of one of the roles `$1`, and that role.
const INHERITING: &str = "
    select l.rolname::text, p.rolname::text from pg_roles l, pg_roles p
    where l.rolcanlogin and not l.rolsuper and l.oid <> p.oid and p.rolname = any($1)
      and pg_has_role(l.oid, p.oid, 'USAGE')";

/// Who of `stay` can keep the privilege to connect: it reaches every member of a role, so a role stays only if its members
/// do.
pub async fn without_followers(
    session: &PostgresSession,
    stay: BTreeSet<String>,
) -> Answer<BTreeSet<String>> {
    let roles: Vec<&String> = stay.iter().collect();
    let mut pairs = Vec::new();
    for row in session.rows(INHERITING, &[&roles]).await? {
        if let Ok([Some(login), Some(role)]) = <[Option<String>; 2]>::try_from(row) {
            pairs.push((login, role));
        }
    }
    Ok(alone(stay, &pairs))
}

/// Those of `stay` none of whose followers, by (login, role), is outside of it.
fn alone(mut stay: BTreeSet<String>, pairs: &[(String, String)]) -> BTreeSet<String> {
    while let Some((_, role)) =
        pairs.iter().find(|(login, role)| stay.contains(role) && !stay.contains(login))
    {
        stay.remove(role);
    }
    stay
}

/// Roles that may log in and connect to `database`; asked from any database of the server.
pub async fn connectors(session: &PostgresSession, database: &str) -> Answer<Vec<Connector>> {
    let query = CONNECTORS.replace("{is_providers}", &is_providers("r.oid"));
    session.rows(&query, &[&database]).await?.into_iter().map(connector).collect()
}

/// Roles that can write in the session's database.
pub async fn writers(target: &PostgresSession) -> Answer<BTreeSet<String>> {
    let read_only = super::watch::read_only(target, None).await?;
    Ok(target.column(WRITERS, &[]).await?.into_iter().filter(|role| !read_only.contains(role)).collect())
}

fn connector(row: PostgresRow) -> Answer<Connector> {
    match <[Option<String>; 3]>::try_from(row) {
        Ok([Some(role), Some(superuser), Some(is_providers)]) => {
            let account = format!("{role}{}", if is_providers == "true" { PROVIDERS_ACCOUNT } else { "" });
            Ok(Connector { account, login: role, superuser: superuser == "true" })
        }
        Ok(_) | Err(_) => Err(DatabaseCode::QueryShape.refuse("the catalog lists a role without a name")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_role_stays_only_with_all_who_have_its_privileges() {
        let stay =
            |names: &[&str]| -> BTreeSet<String> { names.iter().map(|name| (*name).to_owned()).collect() };
        let pairs =
            [("a", "b"), ("b", "c"), ("x", "a")].map(|(login, role)| (login.to_owned(), role.to_owned()));
        assert_eq!(alone(stay(&["c", "b", "a", "d"]), &pairs), stay(&["d"]));
        assert_eq!(alone(stay(&["c", "b", "a", "x"]), &pairs), stay(&["a", "b", "c", "x"]));
        assert_eq!(alone(stay(&["c"]), &pairs), stay(&[]));
    }
}
