//! Whether this very database would come back from a dump: tried by day, without its rows.

use super::{
    Found, Maria, MariaDb,
    capable::PREFIX,
    dump::{Content, FILES},
    restore::{drop_database, made_as, made_with},
    sql,
    tables::EXACT_DEFAULT,
};
use crate::{
    Answer, DatabaseCode,
    advisory::{Catalog, session::Purpose},
    workspace::Workspace,
};

/// Views that act as an account which was dropped. Nobody can use them, and the server describes them in words that it does not take
/// back; so the error of a restore would name a column instead.
const ORPHANS: &str = "
    select concat(table_name, ' (', definer, ')') from information_schema.views v
    where table_schema = {database} and security_type = 'DEFINER' and not exists (
        select 1 from mysql.global_priv p where v.definer in (concat(p.user, '@', p.host), p.user)) order by 1";

impl MariaDb {
    /// Dumps what the database is made of, loads it beside, and compares.
    pub(super) async fn structure(&self, found: &Found) -> Answer<String> {
        let session = &found.server.session;
        // Every agent is asked at the same time, and one copy tells for all.
        if session.value(&format!("select get_lock({}, 0)", self.trial())).await? != "1" {
            return Ok("another agent is trying it".to_owned());
        }
        let copy = format!("{PREFIX}{}", uuid::Uuid::now_v7().simple());
        let done = self.copied(found, &copy).await;
        drop_database(session, &copy).await?;
        session.run(&format!("do release_lock({})", self.trial())).await?;
        done
    }

    /// Name of the lock of whoever tries it.
    fn trial(&self) -> String {
        sql::literal(&format!("lockkeeper check {}", self.name))
    }

    async fn copied(&self, found: &Found, copy: &str) -> Answer<String> {
        let session = &found.server.session;
        let orphans = session.column(&sql::about(ORPHANS, &self.spec.name)).await?;
        if !orphans.is_empty() {
            return Err(DatabaseCode::Unsupported.refuse(format!(
                "no dump can bring these views back, as the accounts that they act as were dropped: {}. Drop the views, or give each \
                 another definer",
                orphans.join(", ")
            )));
        }
        let now = session.value("select unix_timestamp()").await?;
        let made = made_as(&made_with(session, &self.spec.name).await?);
        let comment = sql::literal(&format!("lockkeeper check {now}"));
        session.run(&format!("create database {} {made} comment {comment}", sql::name(copy))).await?;
        let workspace = Workspace::below(&self.means.data)?;
        let directory = workspace.path();
        self.dump_content(found, directory, &self.spec.name, Content::Structure).await?;
        self.load(found, directory, &FILES, copy).await?;
        self.same_structure(found, copy, by_day).await
    }

    /// Compares what the live database and a copy are made of, each line as `meaning` has it.
    pub(super) async fn same_structure(
        &self,
        found: &Found,
        copy: &str,
        meaning: impl Fn(String) -> Option<String>,
    ) -> Answer<String> {
        let live = self.inside(found, &self.spec.name, Purpose::Inspect).await?;
        let beside = self.inside(found, copy, Purpose::Inspect).await?;
        let (there, here) = futures::try_join!(Maria::description(&live), Maria::description(&beside))?;
        let (there, here) = (there.filter_map(&meaning), here.filter_map(&meaning));
        match there.differences(&here).as_slice() {
            [] => Ok(format!("{} objects came back as they are", there.lines())),
            differences => Err(DatabaseCode::BackupDiffers.refuse(differences.join("; "))),
        }
    }
}

/// A line of a description without what changes while the application works. Events are left out of the copy, where the server
/// would run them, and without rows not every column tells its exact default.
pub(super) fn by_day(line: String) -> Option<String> {
    if line.starts_with("event ") || line.starts_with(EXACT_DEFAULT) {
        return None;
    }
    let counted = |line: &str| match line.split_once(" AUTO_INCREMENT=") {
        Some((before, after)) if line.starts_with(") ENGINE=") => {
            format!("{before}{}", after.trim_start_matches(|letter: char| letter.is_ascii_digit()))
        }
        Some(_) | None => line.to_owned(),
    };
    Some(Maria::meaning(line).split('\n').map(counted).collect::<Vec<_>>().join("\n"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_changes_by_itself_is_no_difference() {
        let line = |next: &str| {
            format!("table t | CREATE TABLE `t` (\n  `id` int\n) ENGINE=InnoDB{next} DEFAULT CHARSET=utf8mb4")
        };
        assert_eq!(by_day(line(" AUTO_INCREMENT=57")), by_day(line("")));
        assert_eq!(by_day("event e | ...".to_owned()), None);
    }
}
