//! Who could enter the database, and who of them could write, from the server's and the database's catalogs.
//!
//! A login counts with everything it can get: its own rights, those of its roles and theirs, and those of everybody. What is
//! not known to be harmless counts as writing.

use super::{
    session::SqlServerSession,
    sql::{literal, name},
};
use crate::{Answer, advisory::logins::Account};
use std::collections::{BTreeMap, BTreeSet};

/// Logins of the server, of Windows (U, G) and of Microsoft Entra (E, X), with their number and whether they are kept out. A group
/// (G, X) is kept out by a denial, or for want of the right to connect.
const LOGINS: &str = "
    select p.name, N's' + convert(nvarchar(10), p.principal_id),
           case when p.is_disabled = 1
                  or exists (select 1 from sys.server_permissions where grantee_principal_id = p.principal_id and type = 'COSQ' and state = 'D')
                  or (p.type in ('G', 'X') and not exists (select 1 from sys.server_permissions
                                                   where grantee_principal_id = p.principal_id and type = 'COSQ' and state in ('G', 'W')))
                then N'1' else N'0' end
    from sys.server_principals p where p.type in ('S', 'U', 'G', 'E', 'X') and p.name not like N'##%'";

/// Who gets what from whom: logins and roles of the server (`s`), users and roles of the database (`d`).
const EDGES: &str = "
    select N's' + convert(nvarchar(10), member_principal_id), N's' + convert(nvarchar(10), role_principal_id)
        from sys.server_role_members
    union all select N's' + convert(nvarchar(10), l.principal_id), N'd' + convert(nvarchar(10), u.principal_id)
        from sys.server_principals l join {database}.sys.database_principals u on u.sid = l.sid where l.type in ('S', 'U', 'G', 'E', 'X')
    union all select N's' + convert(nvarchar(10), l.principal_id), N'd1'
        from sys.server_principals l join sys.databases b on b.owner_sid = l.sid where b.name = {literal}
    union all select N'd' + convert(nvarchar(10), member_principal_id), N'd' + convert(nvarchar(10), role_principal_id)
        from {database}.sys.database_role_members";

/// What each of them allows: connecting, writing, and lifting the lockout. Users can connect; `guest` (2) only if it was
/// enabled. All but three fixed roles can write; so can the owner of a schema, and whoever has a right that is not read-only.
/// The right to create databases, which other applications' logins often have, gives no access to this one.
const RIGHTS: &str = "
    select N's' + convert(nvarchar(10), r.principal_id), N'1', v.writes, v.opens
        from sys.server_principals r join (values
            (N'sysadmin', N'1', N'1'), (N'securityadmin', N'1', N'1'), (N'##MS_LoginManager##', N'1', N'1'),
            (N'##MS_DatabaseConnector##', N'0', N'0')
        ) v (name, writes, opens) on v.name = r.name where r.type = 'R'
    union all select N's' + convert(nvarchar(10), grantee_principal_id), N'1',
            case permission_name when N'CONNECT ANY DATABASE' then N'0' else N'1' end,
            case permission_name when N'CONNECT ANY DATABASE' then N'0' else N'1' end
        from sys.server_permissions where state in ('G', 'W') and (class = 101 and permission_name <> N'VIEW DEFINITION'
            or class = 100 and permission_name in (N'CONTROL SERVER', N'ALTER ANY LOGIN', N'ALTER ANY SERVER ROLE',
                N'IMPERSONATE ANY LOGIN', N'CONNECT ANY DATABASE'))
    union all select N's' + convert(nvarchar(10), principal_id), N'0', N'1', N'0' from sys.server_principals
        where type = 'R' and name in (N'dbcreator', N'##MS_DatabaseManager##')
    union all select N's' + convert(nvarchar(10), grantee_principal_id), N'0', N'1', N'0' from sys.server_permissions
        where state in ('G', 'W') and permission_name = N'ALTER ANY DATABASE'
    union all select N'd' + convert(nvarchar(10), principal_id), N'1', case principal_id when 1 then N'1' else N'0' end, N'0'
        from {database}.sys.database_principals where type in ('S', 'U', 'G', 'E', 'X') and principal_id not in (2, 3, 4)
    union all select N'd2', N'1', N'0', N'0' from {database}.sys.database_permissions
        where grantee_principal_id = 2 and type = 'CO' and state in ('G', 'W')
    union all select N'd' + convert(nvarchar(10), principal_id), N'0', N'1', N'0' from {database}.sys.database_principals
        where is_fixed_role = 1 and name not in (N'db_datareader', N'db_denydatareader', N'db_denydatawriter')
    union all select N'd' + convert(nvarchar(10), grantee_principal_id), N'0', N'1', N'0' from {database}.sys.database_permissions
        where state in ('G', 'W') and major_id >= 0 and permission_name not like N'VIEW %'
            and permission_name not in (N'CONNECT', N'SELECT', N'REFERENCES', N'SHOWPLAN')
    union all select N'd' + convert(nvarchar(10), principal_id), N'0', N'1', N'0' from {database}.sys.schemas
        where schema_id between 5 and 16383";

/// Whose rights everybody in the database may borrow: the owner of one that the server trusts.
const TRUSTED: &str = "
    select coalesce(suser_sname(owner_sid), N'') from sys.databases where is_trustworthy_on = 1 and name = ";

/// What everybody has: `public` of the server and of the database, and `guest`.
const EVERYBODY: [&str; 3] = ["s2", "d0", "d2"];

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Rights {
    enter: bool,
    write: bool,
    open: bool,
}

/// Every login of the server, with what it may do in `database`.
pub async fn accounts(session: &SqlServerSession, database: &str) -> Answer<Vec<Account>> {
    let about =
        |query: &str| query.replace("{database}", &name(database)).replace("{literal}", &literal(database));
    let mut rights: BTreeMap<String, Rights> = BTreeMap::new();
    for [who, enter, write, open] in session.texts(&about(RIGHTS)).await? {
        let all = rights.entry(who).or_default();
        all.enter |= enter == "1";
        all.write |= write == "1";
        all.open |= open == "1";
    }
    let mut edges: BTreeMap<String, Vec<String>> = BTreeMap::new();
    for [from, to] in session.texts(&about(EDGES)).await? {
        edges.entry(from).or_default().push(to);
    }
    let account = |[name, id, locked]: [String; 3]| {
        let has = reach(&id, &rights, &edges);
        Account {
            login: name.clone(),
            name,
            locked: locked == "1",
            enters: has.enter,
            writes: has.enter && has.write,
            opens: has.open,
        }
    };
    Ok(session.texts(LOGINS).await?.into_iter().map(account).collect())
}

/// Whether a login is that of a service which every installation of SQL Server has, with all rights: the engine, its Agent, the writer
/// of shadow copies and Windows' own management. Nobody but these services can log in so.
pub fn is_service(login: &str) -> bool {
    let login = login.to_ascii_lowercase();
    login.strip_prefix("nt service\\").is_some_and(|name| {
        matches!(name, "mssqlserver" | "sqlserveragent" | "sqlwriter" | "winmgmt")
            || ["mssql$", "sqlagent$"].iter().any(|instance| name.starts_with(instance))
    })
}

/// Logins that are not kept out of the server.
pub async fn enabled(session: &SqlServerSession) -> Answer<BTreeSet<String>> {
    let logins = session.texts::<3>(LOGINS).await?;
    Ok(logins.into_iter().filter(|[_, _, locked]| locked == "0").map(|[name, _, _]| name).collect())
}

/// The owner whose rights a `db_owner` could assume, if they could lift the lockout; an owner that is no login counts.
pub async fn mighty_owner(
    session: &SqlServerSession,
    database: &str,
    accounts: &[Account],
) -> Answer<Option<String>> {
    let owners = session.column(&format!("{TRUSTED}{}", literal(database))).await?;
    let harmless = |owner: &String| accounts.iter().any(|account| account.name == *owner && !account.opens);
    Ok(owners.into_iter().find(|owner| !harmless(owner)))
}

/// Everything somebody can get by itself, by its roles and theirs, and as everybody.
fn reach(who: &str, rights: &BTreeMap<String, Rights>, edges: &BTreeMap<String, Vec<String>>) -> Rights {
    let mut all = Rights::default();
    let mut seen = BTreeSet::new();
    let mut open: Vec<&str> = [who].into_iter().chain(EVERYBODY).collect();
    while let Some(node) = open.pop() {
        if !seen.insert(node) {
            continue;
        }
        let more = rights.get(node).copied().unwrap_or_default();
        all.enter |= more.enter;
        all.write |= more.write;
        all.open |= more.open;
        open.extend(edges.get(node).into_iter().flatten().map(String::as_str));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;

    fn has(enter: bool, write: bool) -> Rights {
        Rights { enter, write, open: false }
    }

    #[test]
    fn the_servers_own_services_are_known_by_their_names() {
        for service in [r"NT SERVICE\MSSQLSERVER", r"NT Service\SQLAgent$SHOP", r"NT SERVICE\Winmgmt"] {
            assert!(is_service(service), "{service}");
        }
        for other in ["sa", r"NT SERVICE\Profisee", r"FIRM\MSSQLSERVER", r"NT AUTHORITY\SYSTEM"] {
            assert!(!is_service(other), "{other}");
        }
    }

    #[test]
    fn roles_of_roles_and_everybodys_rights_count() {
        let edges = |list: &[(&str, &str)]| {
            let mut edges: BTreeMap<String, Vec<String>> = BTreeMap::new();
            for (from, to) in list {
                edges.entry((*from).to_owned()).or_default().push((*to).to_owned());
            }
            edges
        };
        let staff = edges(&[("s9", "d5"), ("d5", "d6"), ("d6", "d5")]);
        let rights =
            BTreeMap::from([("d5".to_owned(), has(true, false)), ("d6".to_owned(), has(false, true))]);
        assert_eq!(reach("s9", &rights, &staff), has(true, true));
        assert_eq!(reach("s8", &rights, &staff), Rights::default());
        // A guest who was let in makes everybody a visitor.
        let guest = BTreeMap::from([("d2".to_owned(), has(true, false))]);
        assert_eq!(reach("s8", &guest, &staff), has(true, false));
    }
}
