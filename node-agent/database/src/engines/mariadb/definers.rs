//! Views and functions in a copy. The accounts that they act as have no rights there: the server would refuse a view that calls a
//! function, and print the others in other words. So in a copy the views act as the administrator, and as whom they would act is read from
//! the dump. The server may run a function while it creates a view, so functions act as a locked account that has nothing but the copy.

use super::{
    Maria,
    capable::place,
    dump::FILES,
    inventory::{DEFINER, definer},
    programs::regex,
    session::MariadbSession,
    sql,
    tokens::unquoted,
};
use crate::{Answer, DatabaseCode, acts::Dialect as _, advisory::logins::Logins as _, trial::random};
use lockkeeper_core::{cluster::DatabaseSpec, inventory::Inventory};
use regex::bytes::{Captures, Regex};
use std::{collections::BTreeMap, path::Path, sync::LazyLock};

/// The head of a view or function in a dump: what is before its definer, the definer, and what is behind it, with kind and name.
static HEAD: LazyLock<Regex> = LazyLock::new(|| {
    regex(
        r"^(/\*!50013 |CREATE )(DEFINER=NAME(?:@(?:NAME|``))?)((?: SQL SECURITY \w+ \*/\r?\n/\*!50001| AGGREGATE)? (VIEW|FUNCTION) (NAME))",
    )
});

/// Views that call a function with the rights of their definer.
const CALLING: &str = "
    select table_name from information_schema.views where table_schema = {database} and security_type = 'DEFINER'
      and instr(view_definition, '`(') > 0 order by 1";

/// The error of a view whose definer lacks a right.
const UNUSABLE: u32 = 1356;

/// The login as which the functions of the database `copy` act.
fn stand_in(copy: &str) -> String {
    format!("lk_definer_{}", &blake3::hash(copy.as_bytes()).to_hex()[..16])
}

/// The same as a dump and the server write it.
fn stand_in_account(copy: &str) -> String {
    format!("{}@`%`", sql::name(&stand_in(copy)))
}

fn is_function(head: &Captures<'_>) -> bool {
    head[4].eq_ignore_ascii_case(b"function")
}

/// The views and functions of a dump for the database `copy`. Creates the account of the functions, if there are any.
pub(super) async fn for_a_copy(
    session: &MariadbSession,
    spec: &DatabaseSpec,
    copy: &str,
    dump: &[u8],
) -> Answer<Vec<u8>> {
    if HEAD.captures_iter(dump).any(|head| is_function(&head)) {
        let spec = DatabaseSpec { name: copy.to_owned(), owner: String::new(), ..spec.clone() };
        for statement in Maria::made(&spec, &stand_in(copy), &Maria::verifier_for(&spec)(&random(32).into()))
        {
            session.run(&statement).await?;
        }
    }
    let account = stand_in_account(copy);
    let acting = |head: &Captures<'_>| {
        let definer = if is_function(head) { account.as_str() } else { "CURRENT_USER" };
        [&head[1], b"DEFINER=", definer.as_bytes(), &head[3]].concat()
    };
    Ok(HEAD.replace_all(dump, acting).into_owned())
}

/// Drops that account, if `copy` has one.
pub(super) async fn forget(session: &MariadbSession, copy: &str) -> Answer<()> {
    let login = stand_in(copy);
    match Maria::is_off(session, &login).await? {
        Some(_) => session.run(&format!("drop user if exists {}", sql::account(&login))).await,
        None => Ok(()),
    }
}

/// For each view and function of a dump: what a copy says of its definer, and what the dump says.
pub(super) struct Definers(BTreeMap<String, String>);

impl Definers {
    /// Of the dump in `directory`, which the session's account loads into `copy`.
    pub(super) async fn of(session: &MariadbSession, directory: &Path, copy: &str) -> Answer<Self> {
        let account = session.value("select current_user()").await?;
        let (user, host) = account.rsplit_once('@').unwrap_or((&account, ""));
        let administrator = format!("{}@{}", sql::name(user), sql::name(host));
        let mut all = BTreeMap::new();
        for file in FILES[1..].iter().map(|file| directory.join(file)) {
            let dump = std::fs::read(&file).map_err(|error| place("read", &file, &error))?;
            for head in HEAD.captures_iter(&dump) {
                let [_, dumped, _, kind, name] = head.extract().1.map(String::from_utf8_lossy);
                let line = |account: &str| definer(&kind.to_lowercase(), &unquoted(&name), account);
                let in_copy =
                    if is_function(&head) { line(&stand_in_account(copy)) } else { line(&administrator) };
                all.insert(in_copy, line(&dumped));
            }
        }
        Ok(Self(all))
    }

    /// The inventory of a copy, as it would be with the dump's definers.
    pub(super) fn put_back(&self, copy: Inventory) -> Inventory {
        copy.map_content(|kind, line| {
            Some(self.0.get(&line).filter(|_| kind == DEFINER).cloned().unwrap_or(line))
        })
    }
}

/// Refuses views that a copy would take and the live database would not: their definer may not run a function that they call.
pub(super) async fn can_be_made_again(session: &MariadbSession, database: &str) -> Answer<()> {
    for view in session.column(&sql::about(CALLING, database)).await? {
        let columns = format!("select * from {}.{} limit 0", sql::name(database), sql::name(&view));
        if session.try_rows(&columns).await? == Err(UNUSABLE) {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "view {view} cannot be restored from a dump: its definer lacks a privilege, or an object \
                 that it uses is missing. Repair the view or drop it"
            )));
        }
    }
    Ok(())
}
