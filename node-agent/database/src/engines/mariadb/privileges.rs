//! Privileges on one database: taken from those who also use others, and given back. An account can only be locked out of the whole
//! server, so that is left to accounts that have nothing else there.
//!
//! The server reports them as the statements that grant them again. They are stored in the fencing table before they are
//! revoked, and kept until each is read back.

use super::{Maria, application::OWNS, session::MariadbSession, sql};
use crate::{Answer, DatabaseCode, advisory::fencing_table::AccountLock, lockout::sessions::SAMPLE_GAP};
use lockkeeper_core::ids::ClusterId;
use std::collections::{BTreeMap, BTreeSet};

/// What was revoked and is not restored yet. Created when first needed: earlier builds did not have this table.
pub(super) const NOTES: &str = "
    create table if not exists lockkeeper.taken_1 (
        id bigint unsigned not null auto_increment primary key, name varchar(64) not null, grp varchar(128) not null,
        statement text not null, changed timestamp(6) not null default current_timestamp(6)) engine = InnoDB";
const HAS_NOTES: &str = "select count(*) from information_schema.tables where table_schema = 'lockkeeper' and table_name = 'taken_1'";

/// The server's answers to a REVOKE of what is not there: an earlier act took it.
const GONE: [u32; 3] = [1141, 1147, 1403];
/// And to a GRANT on a column or routine, or to an account or table, that was dropped meanwhile: its privileges went with it.
const DROPPED: [u32; 5] = [1054, 1133, 1146, 1305, 1410];
/// A privilege on a table that is not there can be given together with the one to make it.
const NO_TABLE: u32 = 1146;

/// How often it is looked whether others are through with what they had begun.
const ROUNDS: u32 = 100;

/// A line of SHOW GRANTS that is about a database or something in it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct Grant<'l> {
    rights: &'l str,
    object: &'l str,
    to: &'l str,
    passes_on: bool,
}

impl<'l> Grant<'l> {
    fn read(line: &'l str) -> Option<Self> {
        let (rights, rest) = split(line.strip_prefix("GRANT ")?, " ON ")?;
        let (object, to) = split(rest, " TO ")?;
        let (to, passes_on) = split(to, " WITH GRANT OPTION").map_or((to, false), |(to, _)| (to, true));
        let grant = Self { rights, object, to, passes_on };
        grant.database().is_some().then_some(grant)
    }

    /// The kind of routine, if it is about one.
    fn routine(&self) -> Option<&'l str> {
        let kinds = ["PROCEDURE ", "FUNCTION ", "PACKAGE BODY ", "PACKAGE "];
        kinds
            .into_iter()
            .find_map(|kind| self.object.starts_with(kind).then(|| self.object.split_at(kind.len()).0))
    }

    /// Name or pattern of the database, and whether all of it is meant.
    fn database(&self) -> Option<(String, bool)> {
        let place = self.object.strip_prefix(self.routine().unwrap_or_default())?;
        let (database, what) = split(place, ".")?;
        let name = database.strip_prefix('`')?.strip_suffix('`')?;
        Some((name.replace("``", "`"), what == "*"))
    }

    /// Login and host of whom it is for; a role has no host.
    fn key(&self) -> (String, String) {
        let plain = |name: &str| name.trim_matches('`').replace("``", "`");
        let (user, host) = split(self.to, "@").unwrap_or((self.to, ""));
        (plain(user), plain(host))
    }

    /// Takes it.
    fn revokes(&self) -> Vec<String> {
        let Self { rights, object, to, passes_on } = self;
        let mut statements = vec![format!("revoke {rights} on {object} from {to}")];
        if *passes_on {
            statements.push(format!("revoke grant option on {object} from {to}"));
        }
        statements
    }

    /// Whether `other` gives all of this, and maybe more.
    fn is_in(&self, other: &Self) -> bool {
        self.object == other.object
            && self.to == other.to
            && (!self.passes_on || other.passes_on)
            && (self.rights == "USAGE"
                || other.rights == "ALL PRIVILEGES"
                || self.each().is_subset(&other.each()))
    }

    /// Every privilege, on columns once for each: the server tells them in any order.
    fn each(&self) -> BTreeSet<(&'l str, &'l str)> {
        let one = |right: &'l str| match right.split_once(" (") {
            Some((right, columns)) => {
                let columns = columns.strip_suffix(')').unwrap_or(columns);
                outside_quotes(columns, ", ").map(|column| (right, column)).collect()
            }
            None => vec![(right, "")],
        };
        outside_quotes(self.rights, ", ").flat_map(one).collect()
    }
}

/// Splits at the first `word` outside of quotes and brackets.
fn split<'l>(text: &'l str, word: &str) -> Option<(&'l str, &'l str)> {
    let (mut quoted, mut depth) = (false, 0_u32);
    for (at, letter) in text.char_indices() {
        if !quoted && depth == 0 && text.get(at..).is_some_and(|rest| rest.starts_with(word)) {
            return Some((text.get(..at)?, text.get(at + word.len()..)?));
        }
        match letter {
            '`' => quoted = !quoted,
            '(' if !quoted => depth += 1,
            ')' if !quoted => depth = depth.saturating_sub(1),
            _ => {}
        }
    }
    None
}

fn outside_quotes<'l>(text: &'l str, word: &'static str) -> impl Iterator<Item = &'l str> {
    let mut rest = Some(text);
    std::iter::from_fn(move || {
        let text = rest?;
        let (first, more) = split(text, word).map_or((text, None), |(first, more)| (first, Some(more)));
        rest = more;
        Some(first)
    })
}

/// What `who`, an account or role as statements take it, has on the database and in it.
async fn held(session: &MariadbSession, database: &str, who: &str) -> Answer<Vec<String>> {
    let mut held = Vec::new();
    for line in session.column(&format!("show grants for {who}")).await? {
        let Some((name, whole)) = Grant::read(&line).and_then(|grant| grant.database()) else { continue };
        let here = if whole {
            let like =
                format!("select {} collate utf8mb4_bin like {}", sql::literal(database), sql::literal(&name));
            session.value(&like).await? == "1"
        } else {
            name == database
        };
        if here {
            held.push(line);
        }
    }
    Ok(held)
}

/// Takes from each of `whom` what it has on the database.
pub async fn take(
    act: &AccountLock<'_, Maria>,
    group: &ClusterId,
    database: &str,
    whom: &BTreeSet<String>,
) -> Answer<()> {
    let session = act.session();
    let mut taken = Vec::new();
    for who in whom {
        taken.extend(held(session, database, who).await?);
    }
    // The fencing database of an earlier release can lack this table.
    if session.value(HAS_NOTES).await? == "0" {
        session.run(NOTES).await?;
    }
    note(session, group, database, &taken).await?;
    for grant in taken.iter().filter_map(|line| Grant::read(line)) {
        for revoke in grant.revokes() {
            run_unless(session, &revoke, &GONE).await?;
        }
    }
    Ok(())
}

/// Keeps statements that give something, each once.
async fn note(
    session: &MariadbSession,
    group: &ClusterId,
    database: &str,
    statements: &[String],
) -> Answer<()> {
    if statements.is_empty() {
        return Ok(());
    }
    session.run(NOTES).await?;
    let known: BTreeSet<String> =
        noted(session, group, database).await?.into_iter().map(|[_, text]| text).collect();
    for statement in statements.iter().filter(|&statement| !known.contains(statement)) {
        let note = format!(
            "insert into lockkeeper.taken_1 (name, grp, statement) values ({}, {}, {})",
            sql::literal(database),
            sql::literal(&group.0),
            sql::literal(statement)
        );
        session.run(&note).await?;
    }
    Ok(())
}

/// What is to be given back: number and statement, in the order in which it was taken.
pub async fn noted(session: &MariadbSession, group: &ClusterId, database: &str) -> Answer<Vec<[String; 2]>> {
    if session.value(HAS_NOTES).await? == "0" {
        return Ok(Vec::new());
    }
    let notes = format!(
        "select id, statement from lockkeeper.taken_1 where name = {} and grp = {} order by id",
        sql::literal(database),
        sql::literal(&group.0)
    );
    session.texts(&notes).await
}

/// The accounts from which the lockout took [`OWNS`] on the database.
pub async fn owners_taken(
    session: &MariadbSession,
    group: &ClusterId,
    database: &str,
) -> Answer<Vec<[String; 2]>> {
    let notes = noted(session, group, database).await?;
    let owns = |grant: &Grant<'_>| {
        grant.object.ends_with(".*")
            && (grant.rights == "ALL PRIVILEGES"
                || OWNS.iter().all(|right| grant.each().contains(&(right, ""))))
    };
    let owners = notes.iter().filter_map(|[_, line]| Grant::read(line)).filter(owns).map(|grant| grant.key());
    Ok(owners.filter(|(_, host)| !host.is_empty()).map(Into::into).collect())
}

/// The accounts from which the lockouts of other databases have revoked something.
pub async fn taken_elsewhere(session: &MariadbSession, database: &str) -> Answer<Vec<(String, String)>> {
    if session.value(HAS_NOTES).await? == "0" {
        return Ok(Vec::new());
    }
    let notes = format!("select statement from lockkeeper.taken_1 where name <> {}", sql::literal(database));
    let notes = session.column(&notes).await?;
    Ok(notes.iter().filter_map(|line| Grant::read(line)).map(|grant| grant.key()).collect())
}

/// Gives back what was taken, and reads each back. What an upgrade dropped took its privileges along.
pub async fn give_back(act: &AccountLock<'_, Maria>, group: &ClusterId, database: &str) -> Answer<()> {
    let session = act.session();
    let notes = noted(session, group, database).await?;
    let mut given: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for [_, statement] in &notes {
        let grant = Grant::read(statement).ok_or_else(|| {
            DatabaseCode::FencingTable
                .refuse(format!("the fencing table has the invalid privilege {statement:?}"))
        })?;
        if give(session, &grant, statement).await? {
            given.entry(grant.to).or_default().push((grant, statement));
        } else {
            tracing::warn!(%statement, "a privilege is not restored because its object or account was dropped");
        }
    }
    // Once for each account, which may have a privilege on every table.
    for (account, grants) in given {
        let lines = session.column(&format!("show grants for {account}")).await?;
        let mut shown: BTreeMap<&str, Vec<Grant<'_>>> = BTreeMap::new();
        for grant in lines.iter().filter_map(|line| Grant::read(line)) {
            shown.entry(grant.object).or_default().push(grant);
        }
        for (grant, statement) in grants {
            if !shown.get(grant.object).into_iter().flatten().any(|now| grant.is_in(now)) {
                return Err(DatabaseCode::NotReturned
                    .refuse(format!("{statement} was run, but the server does not show the privilege")));
            }
        }
    }
    for some in notes.chunks(1000) {
        let numbers: Vec<&str> = some.iter().map(|[number, _]| number.as_str()).collect();
        session.run(&format!("delete from lockkeeper.taken_1 where id in ({})", numbers.join(", "))).await?;
    }
    Ok(())
}

/// Whether it could be given.
async fn give(session: &MariadbSession, grant: &Grant<'_>, statement: &str) -> Answer<bool> {
    match session.try_rows(statement).await? {
        Ok(_) => return Ok(true),
        Err(NO_TABLE) if !grant.rights.contains('(') => {}
        Err(code) if DROPPED.contains(&code) => return Ok(false),
        // The error's own words.
        Err(_) => return session.run(statement).await.map(|()| true),
    }
    // The server keeps privileges on a table that is not there for the next one of its name.
    let Grant { rights, object, to, passes_on } = grant;
    let option = if *passes_on { " with grant option" } else { "" };
    session.run(&format!("grant create, {rights} on {object} to {to}{option}")).await?;
    session.run(&format!("revoke create on {object} from {to}")).await?;
    Ok(true)
}

pub(super) async fn run_unless(session: &MariadbSession, statement: &str, fine: &[u32]) -> Answer<()> {
    match session.try_rows(statement).await? {
        Ok(_) => Ok(()),
        Err(code) if fine.contains(&code) => Ok(()),
        Err(_) => session.run(statement).await,
    }
}

/// Waits until the transactions are over in which these logins had written before: from another database one may have written in
/// this one as well, and commits when it likes. Those in this one are ended anyway. Tables without transactions are written at once,
/// which shows.
pub async fn settled(session: &MariadbSession, database: &str, logins: &BTreeSet<String>) -> Answer<()> {
    if logins.is_empty() {
        return Ok(());
    }
    let whose = logins.iter().map(|login| sql::literal(login)).collect::<Vec<_>>().join(", ");
    let begun = format!(
        "select concat('session ', p.id, ' of ', p.user, ' in ', coalesce(p.db, 'none'), ', transaction since ', t.trx_started)
         from information_schema.innodb_trx t join information_schema.processlist p on p.id = t.trx_mysql_thread_id
         where p.user in ({whose}) and (t.trx_tables_locked > 0 or t.trx_rows_modified > 0)
             and coalesce(p.db, '') <> {}",
        sql::literal(database)
    );
    let mut before: BTreeSet<String> = session.column(&begun).await?.into_iter().collect();
    for _round in 0..ROUNDS {
        if before.is_empty() {
            return Ok(());
        }
        tokio::time::sleep(SAMPLE_GAP).await;
        let now: BTreeSet<String> = session.column(&begun).await?.into_iter().collect();
        before.retain(|begun| now.contains(begun));
    }
    Err(DatabaseCode::SessionsRemain.refuse(format!(
        "these transactions wrote before the lockout, possibly to this database, and are still open \
         after {} s: {}",
        (SAMPLE_GAP * ROUNDS).as_secs(),
        before.into_iter().collect::<Vec<_>>().join("; ")
    )))
}

/// What stands for the database's name in a set, which may be restored under another.
const DATABASE: &str = "{database}";

/// Statements that give the privileges on routines again: the server drops them with the routine.
pub async fn on_routines(session: &MariadbSession, group: &ClusterId, database: &str) -> Answer<Vec<String>> {
    let whose = format!(
        "select distinct user, host from mysql.procs_priv where db = {} order by 1, 2",
        sql::literal(database)
    );
    // The lockout may have taken some.
    let mut lines: Vec<String> =
        noted(session, group, database).await?.into_iter().map(|[_, line]| line).collect();
    for [user, host] in session.texts::<2>(&whose).await? {
        lines.extend(held(session, database, &principal(&user, &host)).await?);
    }
    let mut all = BTreeSet::new();
    for line in lines {
        let Some((grant, kind)) = Grant::read(&line).and_then(|grant| Some((grant, grant.routine()?))) else {
            continue;
        };
        let (own, any) = (format!("{kind}{}.", sql::name(database)), format!("{kind}{DATABASE}."));
        all.insert(line.replacen(grant.object, &grant.object.replacen(&own, &any, 1), 1));
    }
    Ok(all.into_iter().collect())
}

/// Stores statements of [`on_routines`] for the unlock: nobody may run a routine before it.
pub async fn note_routines(
    session: &MariadbSession,
    group: &ClusterId,
    database: &str,
    set: &[String],
) -> Answer<()> {
    let named = |statement: &String| statement.replacen(DATABASE, &sql::name(database), 1);
    note(session, group, database, &set.iter().map(named).collect::<Vec<_>>()).await
}

/// An account or role as SHOW GRANTS takes it. A role has no host.
pub fn principal(user: &str, host: &str) -> String {
    match (user, host) {
        ("PUBLIC", "") => "public".to_owned(),
        (role, "") => sql::literal(role),
        _ => format!("{}@{}", sql::literal(user), sql::literal(host)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_server_says_is_taken_apart_whatever_things_are_called() {
        let line = "GRANT SELECT (`a ON b`, `c`), UPDATE ON `my``db`.`x TO y` TO `web`@`%` WITH GRANT OPTION";
        let grant = Grant::read(line).unwrap();
        assert_eq!(grant.database(), Some(("my`db".to_owned(), false)));
        assert_eq!(
            grant.revokes(),
            [
                "revoke SELECT (`a ON b`, `c`), UPDATE on `my``db`.`x TO y` from `web`@`%`",
                "revoke grant option on `my``db`.`x TO y` from `web`@`%`"
            ]
        );
        assert_eq!(grant.key(), ("web".to_owned(), "%".to_owned()));
        let whole = Grant::read("GRANT ALL PRIVILEGES ON `app\\_b`.* TO PUBLIC").unwrap();
        assert_eq!(whole.database(), Some(("app\\_b".to_owned(), true)));
        let routine = Grant::read("GRANT EXECUTE ON PACKAGE BODY `d`.`p` TO `r`").unwrap();
        assert_eq!(
            (routine.routine(), routine.database()),
            (Some("PACKAGE BODY "), Some(("d".to_owned(), false)))
        );
        for other in [
            "GRANT `role` TO `web`@`%`",
            "GRANT USAGE ON *.* TO `web`@`%` IDENTIFIED BY PASSWORD '*AA'",
            "GRANT PROXY ON ''@'%' TO 'root'@'localhost' WITH GRANT OPTION",
            "SET DEFAULT ROLE `r` FOR `web`@`%`",
        ] {
            assert_eq!(Grant::read(other), None, "{other}");
        }
    }

    #[test]
    fn a_privilege_is_back_when_the_server_shows_it_or_more() {
        let read = |rights: &'static str| Grant { rights, object: "`d`.*", to: "`w`@`%`", passes_on: false };
        let (some, more) =
            (read("SELECT, UPDATE (`a`, `b`)"), read("INSERT, SELECT, UPDATE (`b`, `c, d`, `a`)"));
        assert!(some.is_in(&more) && some.is_in(&read("ALL PRIVILEGES")) && !more.is_in(&some));
        assert!(!Grant { passes_on: true, ..some }.is_in(&more));
    }
}
