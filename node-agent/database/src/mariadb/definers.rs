//! Views and functions in a copy. The accounts that they act as have no rights there: the server would refuse a view that calls a
//! function, and print the others in other words. So in a copy they act as the administrator, and as whom they would act is read from
//! the dump.

use super::{
    capable::place,
    dump::FILES,
    inventory::{DEFINER, definer},
    programs::regex,
    session::Session,
    sql,
    tokens::unquoted,
};
use crate::{Answer, DatabaseCode};
use lockkeeper_core::inventory::Inventory;
use regex::bytes::Regex;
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

/// The views and functions of a dump, acting as whoever loads them.
pub(super) fn for_a_copy(dump: &[u8]) -> Vec<u8> {
    HEAD.replace_all(dump, b"${1}DEFINER=CURRENT_USER${3}").into_owned()
}

/// For each view and function of a dump: what a copy says of its definer, and what the dump says.
pub(super) struct Definers(BTreeMap<String, String>);

impl Definers {
    /// Of the dump in `directory`, which the session's account loads.
    pub(super) async fn of(session: &Session, directory: &Path) -> Answer<Self> {
        let account = session.value("select current_user()").await?;
        let (user, host) = account.rsplit_once('@').unwrap_or((&account, ""));
        let administrator = format!("{}@{}", sql::name(user), sql::name(host));
        let mut all = BTreeMap::new();
        for file in FILES[1..].iter().map(|file| directory.join(file)) {
            let dump = std::fs::read(&file).map_err(|error| place("read", &file, &error))?;
            for head in HEAD.captures_iter(&dump) {
                let [_, dumped, _, kind, name] = head.extract().1.map(String::from_utf8_lossy);
                let line = |account: &str| definer(&kind.to_lowercase(), &unquoted(&name), account);
                all.insert(line(&administrator), line(&dumped));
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
pub(super) async fn can_be_made_again(session: &Session, database: &str) -> Answer<()> {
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
