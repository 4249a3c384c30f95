//! Who could enter the database, and who of them could write, from the server's tables of privileges.
//!
//! An account counts with everything it can get: its own privileges, those of roles it could switch to, those of
//! everybody, and those of another account that it may stand for.
//!
//! An account that has something else on the server is not kept out of all of it: see [`Lockout`].

use super::{
    Flavor, managed, mysql, privileges,
    session::MariadbSession,
    sql::{self, literal},
    swap::is_kept_of,
};
use crate::{Answer, DatabaseCode, advisory::logins::Account, shared::managed::PROVIDERS_ACCOUNT};
use std::collections::{BTreeMap, BTreeSet};

/// Accounts and roles with their global privileges, as the server stores them.
const ACCOUNTS: &str = "
    select user, host, coalesce(json_value(priv, '$.access'), '0'), coalesce(json_value(priv, '$.account_locked'), '0'),
           coalesce(json_value(priv, '$.is_role'), '0') from mysql.global_priv";

/// Which roles an account or a role has.
const ROLES: &str = "select user, host, role, '' from mysql.roles_mapping";

/// Routines of the database that act as whoever made them.
const DEFINERS: &str =
    "select count(*) from information_schema.routines where security_type = 'DEFINER' and routine_schema = ";

/// Accounts and roles that something in the database acts as.
const ACTING: &str = "
    select definer from information_schema.views where table_schema = {database}
    union select definer from information_schema.routines where routine_schema = {database}
    union select definer from information_schema.triggers where event_object_schema = {database}
    union select definer from information_schema.events where event_schema = {database}";

/// The bits of global privileges, which the server keeps on disk and never renumbers.
mod bit {
    const fn all(bits: &[u32]) -> u64 {
        let (mut mask, mut at) = (0, 0);
        while at < bits.len() {
            mask |= 1 << bits[at];
            at += 1;
        }
        mask
    }
    /// INSERT, UPDATE, DELETE, CREATE, DROP, INDEX, ALTER, CREATE VIEW, CREATE ROUTINE, ALTER ROUTINE, EVENT, TRIGGER,
    /// DELETE HISTORY.
    pub const WRITE: u64 = all(&[1, 2, 3, 4, 5, 12, 13, 21, 23, 24, 26, 27, 29]);
    /// SELECT, REFERENCES, CREATE TEMPORARY TABLES, LOCK TABLES, SHOW VIEW.
    pub const READ: u64 = all(&[0, 11, 16, 17, 22]);
    /// EXECUTE.
    pub const RUN: u64 = all(&[18]);
    /// SUPER, CREATE USER: the account could unlock others.
    pub const OPEN: u64 = all(&[15, 25]);
    /// RELOAD: with a right to write everywhere, also into the tables of privileges, it could unlock others.
    pub const RELOAD: u64 = all(&[6]);
}

/// Other people's databases: not the server's own, not the fencing table's, and none made from `{database}`.
const OTHERS: &str = "
    select schema_name from information_schema.schemata
    where schema_name not in ('mysql', 'sys', 'information_schema', 'performance_schema', 'lockkeeper', {database})
        and schema_name not like 'lk\\_%' and not {kept}";

/// How an account is kept out of one database, as the end of the name that it is kept out by.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Lockout {
    /// It has nothing else on the server: it is locked. So is every account in a lockout by an earlier build.
    Lock,
    /// It has more: what it has on this database is taken.
    Take,
    /// What lets it in lets it into others as well, so it cannot be taken for one database.
    Cannot,
}

/// The end of a name that cannot be kept out.
const EVERYWHERE: &str = " on *";

impl Lockout {
    /// The account that a name is about, and the way. A host holds no spaces, so no account's own name ends like that.
    pub fn of<'n>(name: &'n str, database: &str) -> (&'n str, Self) {
        if let Some(account) = name.strip_suffix(EVERYWHERE) {
            return (account, Lockout::Cannot);
        }
        let taken = name.strip_suffix(database).and_then(|rest| rest.strip_suffix(" on "));
        taken.map_or((name, Lockout::Lock), |account| (account, Lockout::Take))
    }
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
struct Rights {
    enter: bool,
    write: bool,
    run: bool,
    open: bool,
    /// Has something on the server that is not about this database.
    elsewhere: bool,
    /// Enters by what is about other databases too.
    everywhere: bool,
}

impl Rights {
    fn global(access: u64) -> Self {
        let may = |mask: u64| access & mask != 0;
        let enter = may(bit::WRITE | bit::READ | bit::RUN | bit::OPEN);
        Self {
            enter,
            elsewhere: access != 0,
            everywhere: enter,
            write: may(bit::WRITE | bit::OPEN),
            run: may(bit::RUN),
            open: may(bit::OPEN) || (may(bit::WRITE) && may(bit::RELOAD)),
        }
    }

    fn add(&mut self, other: Self) {
        self.enter |= other.enter;
        self.write |= other.write;
        self.run |= other.run;
        self.open |= other.open;
        self.elsewhere |= other.elsewhere;
        self.everywhere |= other.everywhere;
    }
}

/// Login and host; a role of MariaDB has no host.
pub type AccountKey = (String, String);

/// The server's tables of privileges, as far as they are about one database.
struct Stored {
    /// Login, host, and whether it is locked.
    accounts: Vec<(String, String, bool)>,
    rights: BTreeMap<AccountKey, Rights>,
    roles: BTreeMap<AccountKey, Vec<AccountKey>>,
}

async fn read(session: &MariadbSession, database: &str) -> Answer<Stored> {
    let mut stored = Stored { accounts: Vec::new(), rights: BTreeMap::new(), roles: BTreeMap::new() };
    let flavor = session.flavor();
    let accounts = flavor.pick(ACCOUNTS.to_owned(), mysql::accounts::query());
    for [user, host, access, locked, role] in session.texts(&accounts).await? {
        let access = access.parse().map_err(|_| {
            DatabaseCode::QueryShape
                .refuse(format!("the privileges of {user}@{host} are not a number: {access}"))
        })?;
        stored.rights.entry((user.clone(), host.clone())).or_default().add(Rights::global(access));
        if !yes(&role) {
            stored.accounts.push((user, host, yes(&locked)));
        }
    }
    for [user, host, here, others, write, run] in session.texts(&granted(flavor, database)).await? {
        let (here, others) = (yes(&here), yes(&others));
        let more = Rights {
            enter: here,
            write: here && yes(&write),
            run: here && yes(&run),
            open: false,
            elsewhere: others,
            everywhere: here && others,
        };
        stored.rights.entry((user, host)).or_default().add(more);
    }
    // What another database's lockout revoked comes back with that unlock.
    for key in privileges::taken_elsewhere(session, database).await? {
        stored.rights.entry(key).or_default().elsewhere = true;
    }
    for [user, host, role, role_host] in session.texts(flavor.pick(ROLES, mysql::accounts::ROLES)).await? {
        stored.roles.entry((user, host)).or_default().push((role, role_host));
    }
    if flavor == Flavor::MySql {
        stored
            .roles
            .insert(("PUBLIC".to_owned(), String::new()), mysql::accounts::mandatory_roles(session).await?);
    }
    Ok(stored)
}

/// Every account of the server, with what it may do in `database`, by the name that it is kept out by.
pub async fn accounts(session: &MariadbSession, database: &str) -> Answer<Vec<Account>> {
    Ok(classified_accounts(session, database).await?.into_iter().map(|(account, _harmed)| account).collect())
}

/// Accounts that would be locked although they use other databases: views, routines or triggers of this one act as them, and would
/// fail without their privileges.
pub async fn harmed(session: &MariadbSession, database: &str) -> Answer<Vec<String>> {
    let all = classified_accounts(session, database).await?;
    Ok(all.into_iter().filter_map(|(account, harmed)| harmed.then_some(account.name)).collect())
}

async fn classified_accounts(session: &MariadbSession, database: &str) -> Answer<Vec<(Account, bool)>> {
    let Stored { accounts, rights, roles } = read(session, database).await?;
    let running = session.value(&format!("{DEFINERS}{}", literal(database))).await? != "0";
    // Nobody is harmed by a lock where there is nothing else to use.
    let others = !session.column(&others(database)).await?.is_empty();
    // An account that is locked already is listed as a whole: an earlier lockout may have locked it.
    let apart = |key: &AccountKey, locked: bool| {
        let has = reach(key, &rights, &roles);
        others && has.enter && has.elsewhere && !locked && !has.open
    };
    // To answer, the server opens every table, and waits for whoever changes one. During the lockout nobody needs the answer.
    let mut acting = Vec::new();
    if accounts.iter().any(|(login, host, locked)| apart(&(login.clone(), host.clone()), *locked)) {
        acting = session.column(&sql::about(ACTING, database)).await?;
    }
    // A role stands there without a host, and in some places without the sign before it.
    let acts = |(user, host): &AccountKey| {
        acting.contains(&format!("{user}@{host}")) || (host.is_empty() && acting.contains(user))
    };
    let provider = managed::provider(session).await?;
    let account = |(login, host, locked): (String, String, bool)| {
        let mut name = format!("{login}@{host}");
        let is_providers = provider.is_some_and(|provider| provider.owns_account(&login, &host));
        let key = (login.clone(), host);
        let mut has = reach(&key, &rights, &roles);
        has.write |= has.run && running;
        // Whatever its privileges are, only the provider can lock it.
        if is_providers {
            name.push_str(PROVIDERS_ACCOUNT);
            has.open = true;
        }
        let apart = apart(&key, locked) && !is_providers;
        let harmed = apart && !has.everywhere && closure(&key, &roles).iter().any(acts);
        if apart && has.everywhere {
            name.push_str(EVERYWHERE);
        } else if apart && !harmed {
            name = format!("{name} on {database}");
        }
        (Account { name, login, locked, enters: has.enter, writes: has.write, opens: has.open }, harmed)
    };
    Ok(accounts.into_iter().map(account).collect())
}

/// Who has what `accounts` can get, each as SHOW GRANTS takes it: themselves, their roles, and everybody.
pub async fn grantees(
    session: &MariadbSession,
    database: &str,
    accounts: &BTreeSet<&str>,
) -> Answer<BTreeSet<String>> {
    let Stored { accounts: all, rights, roles } = read(session, database).await?;
    let named = all.into_iter().map(|(login, host, _)| (login, host));
    let wanted = named.filter(|(login, host)| accounts.contains(format!("{login}@{host}").as_str()));
    let keys: BTreeSet<AccountKey> = wanted.flat_map(|key| closure(&key, &roles)).collect();
    let has = |key: &&AccountKey| rights.get(key).is_some_and(|rights| rights.enter);
    Ok(keys.iter().filter(has).map(|(user, host)| privileges::principal(user, host)).collect())
}

/// Whether a role could unlock accounts; `None` when there is no such role.
pub async fn role_opens(session: &MariadbSession, database: &str, role: &str) -> Answer<Option<bool>> {
    let stored = read(session, database).await?;
    let key = session.flavor().pick((role.to_owned(), String::new()), mysql::accounts::role(role));
    Ok(stored.rights.contains_key(&key).then(|| reach(&key, &stored.rights, &stored.roles).open))
}

fn others(database: &str) -> String {
    sql::about(OTHERS, database).replace("{kept}", &is_kept_of(database))
}

/// Privileges on databases and on what is in them, and those who may stand for another account. Each with whether it is about
/// `database`, and whether about another one that is there. A stored database name is a pattern.
fn granted(flavor: Flavor, database: &str) -> String {
    let (others, database) = (others(database), literal(database));
    let writing =
        ["insert", "update", "delete", "create", "drop", "alter", "index", "create_view", "create_routine"]
            .into_iter()
            .chain(["alter_routine", "event", "trigger"])
            .chain(flavor.pick(Some("delete_history"), None))
            .map(|privilege| format!("{privilege}_priv = 'Y'"))
            .collect::<Vec<_>>()
            .join(" or ");
    format!(
        "with others as ({others})
         select user, host, {database} like db, exists (select 1 from others where schema_name like db), {writing}, execute_priv = 'Y'
             from mysql.db
         union all select user, host, db = {database}, db in (select schema_name from others),
                                   table_priv regexp 'Insert|Update|Delete|Create|Drop|Alter|Index|Trigger'
                                   or column_priv regexp 'Insert|Update', 0 from mysql.tables_priv
         union all select user, host, db = {database}, db in (select schema_name from others),
                                   proc_priv regexp 'Alter', proc_priv regexp 'Execute' from mysql.procs_priv
         union all select user, host, 1, 1, 1, 0 from mysql.proxies_priv"
    )
}

/// Everything somebody can get by itself, by its roles and theirs, and as everybody.
fn reach(
    who: &AccountKey,
    rights: &BTreeMap<AccountKey, Rights>,
    roles: &BTreeMap<AccountKey, Vec<AccountKey>>,
) -> Rights {
    let mut all = Rights::default();
    for key in closure(who, roles) {
        all.add(rights.get(&key).copied().unwrap_or_default());
    }
    all
}

/// Somebody, its roles and theirs, and everybody.
fn closure(who: &AccountKey, roles: &BTreeMap<AccountKey, Vec<AccountKey>>) -> BTreeSet<AccountKey> {
    let mut seen = BTreeSet::new();
    let mut open = vec![who.clone(), ("PUBLIC".to_owned(), String::new())];
    while let Some(key) = open.pop() {
        if seen.insert(key.clone()) {
            open.extend(roles.get(&key).into_iter().flatten().cloned());
        }
    }
    seen
}

fn yes(text: &str) -> bool {
    matches!(text, "1" | "true")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(user: &str, host: &str) -> AccountKey {
        (user.into(), host.into())
    }

    #[test]
    fn roles_of_roles_and_everybodys_rights_count() {
        let write = Rights { enter: true, write: true, ..Rights::default() };
        let rights = BTreeMap::from([(key("owner", ""), write)]);
        let roles = BTreeMap::from([
            (key("app", "%"), vec![key("staff", "")]),
            // Roles may hold each other in a circle.
            (key("staff", ""), vec![key("owner", ""), key("staff", "")]),
        ]);
        assert_eq!(reach(&key("app", "%"), &rights, &roles), write);
        assert_eq!(reach(&key("app", "localhost"), &rights, &roles), Rights::default());
        let public = BTreeMap::from([(key("PUBLIC", ""), write)]);
        assert_eq!(reach(&key("anybody", "%"), &public, &roles), write);
    }

    #[test]
    fn a_name_tells_how_its_account_is_kept_out() {
        assert_eq!(Lockout::of("app@%", "shop"), ("app@%", Lockout::Lock));
        assert_eq!(Lockout::of("app@% on shop @ sea", "shop @ sea"), ("app@%", Lockout::Take));
        assert_eq!(Lockout::of("app@% on *", "shop"), ("app@%", Lockout::Cannot));
    }

    #[test]
    fn global_privileges_are_read_bit_by_bit() {
        assert!(!Rights::global((1 << 8) | (1 << 20)).enter, "PROCESS and BINLOG MONITOR enter no database");
        assert!(!Rights::global(1 << 17).write, "LOCK TABLES alone does not write");
        assert!(!Rights::global(1 << 1).open, "INSERT alone does not open the door");
        assert!(Rights::global((1 << 1) | (1 << 6)).open, "with RELOAD it does");
        assert!(Rights::global(u64::MAX).open);
    }
}
