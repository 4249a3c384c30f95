//! Makes a loaded copy fit for a trial: its tables are stored like the live ones, and nothing leads out of it.

use crate::{
    Answer,
    advisory::logins::Logins as _,
    engines::mariadb::{Maria, MariaDb, session::MariadbSession, sql},
};
use std::collections::BTreeMap;

/// What acts as somebody else than `{account}`.
const OTHERS: &str = "
    select table_name from information_schema.views where table_schema = {database} and definer <> {account}
    union all select routine_name from information_schema.routines where routine_schema = {database} and definer <> {account}
    union all select trigger_name from information_schema.triggers where event_object_schema = {database} and definer <> {account}
    union all select event_name from information_schema.events where event_schema = {database} and definer <> {account}";

/// Columns that count by a sequence, which they name with its database.
const COUNTED: &str = "
    select c.table_name, c.column_name, c.column_default from information_schema.columns c
    where c.table_schema = {database} and c.column_default not like '''%' and instr(c.column_default, {sequence}) > 0
      and c.table_name not in (select table_name from information_schema.views where table_schema = {database})";

/// The row format of each table. A live one may have kept an earlier default.
const ROW_FORMATS: &str = "
    select table_name, upper(row_format) from information_schema.tables
    where table_schema = {database} and engine = 'InnoDB' and upper(row_format) in ('COMPACT', 'REDUNDANT', 'DYNAMIC') order by 1";

impl MariaDb {
    /// A dump leaves out a row format that was the default, and limits such as that of a row's size depend on it. Returns
    /// what still differs.
    pub(super) async fn match_row_formats(
        &self,
        session: &MariadbSession,
        copy: &str,
    ) -> Answer<Vec<String>> {
        let copied = session.texts::<2>(&sql::about(ROW_FORMATS, copy)).await?;
        let copied: BTreeMap<String, String> = copied.into_iter().map(Into::into).collect();
        let mut differing = session.texts::<2>(&sql::about(ROW_FORMATS, &self.spec.name)).await?;
        differing.retain(|[table, format]| copied.get(table).is_some_and(|other| other != format));
        let (mut named, mut left) = (Vec::new(), Vec::new());
        for [table, format] in differing {
            // The live table may be too wide for its format already. Without the right to say so, the next statement fails.
            let _may_be_denied = session.try_rows("set session innodb_strict_mode = off").await?;
            let alter =
                format!("alter table {}.{} row_format = {format}", sql::name(copy), sql::name(&table));
            let list = if session.try_rows(&alter).await?.is_ok() { &mut named } else { &mut left };
            list.push(format!("{table} ({format})"));
        }
        let note = |tables: Vec<String>, what: &str| {
            (!tables.is_empty()).then(|| format!("{what}: {}", tables.join(", ")))
        };
        let left = note(left, "the copy lacks the row format of");
        let named =
            note(named, "a migration that rebuilds these tables keeps their old row format only in the copy");
        Ok(left.into_iter().chain(named).collect())
    }

    /// Cuts what still leads from the copy to the live database, and lets its login in; or tells why that would not be safe.
    pub(super) async fn hand_over(&self, session: &MariadbSession, copy: &str) -> Answer<Option<String>> {
        let live = self.spec.name.as_str();
        let others = sql::about(OTHERS, copy).replace("{account}", &sql::literal(&format!("{copy}@%")));
        if let Some(other) = session.column(&others).await?.first() {
            return Ok(Some(format!(
                "{other} would act as another account in the copy, and could reach production"
            )));
        }
        let events = "select event_name from information_schema.events where event_schema = {database}";
        for event in session.column(&sql::about(events, copy)).await? {
            let (account, event) = (sql::account(copy), sql::name(&event));
            session
                .run(&format!("alter definer = {account} event {}.{event} disable", sql::name(copy)))
                .await?;
        }
        self.use_own_sequences(session, copy).await?;
        // What everybody may do, by the role PUBLIC or an account without a name, this login may do too.
        if Maria::accounts(session, live).await?.iter().any(|account| account.login == copy && account.enters)
        {
            return Ok(Some(format!("every account has privileges on {live}, so the tool could reach it")));
        }
        session.run(&Maria::on(copy)).await.map(|()| None)
    }

    pub(super) async fn use_own_sequences(&self, session: &MariadbSession, copy: &str) -> Answer<()> {
        let [from, to] =
            [self.spec.name.as_str(), copy].map(|database| format!("val({}.", sql::name(database)));
        let counted = sql::about(COUNTED, copy).replace("{sequence}", &sql::literal(&from));
        for [table, column, default] in session.texts::<3>(&counted).await? {
            let (table, column, default) =
                (sql::name(&table), sql::name(&column), default.replace(&from, &to));
            session
                .run(&format!(
                    "alter table {}.{table} alter column {column} set default ({default})",
                    sql::name(copy)
                ))
                .await?;
        }
        Ok(())
    }
}
