//! What a database is and holds: its objects as the server describes them, and a checksum of every table.
//!
//! A restore copies pages, each with its own checksum, so this finds what went wrong around them: another backup, another state.
//!
//! Columns with fixed words, such as `type_desc`, have a collation of their own. Joined to a name they need that of the database, or
//! the server refuses the statement (error 451).

use super::{MsSql, session::SqlServerSession, sql::name};
use crate::{
    Answer, DatabaseCode,
    advisory::Catalog,
    backup::compare::{Description, Rows},
};
use async_trait::async_trait;
use std::collections::BTreeMap;

/// Every object of the application's, every column, every index and every piece of code.
const OBJECTS: &str = "
    select N'object ' + schema_name(schema_id) + N'.' + name + N' ' + type_desc collate database_default from sys.objects where is_ms_shipped = 0
    union all select N'column ' + object_name(c.object_id) + N'.' + c.name + N' ' + type_name(c.user_type_id) + N' '
               + convert(nvarchar(10), c.max_length) + N' ' + convert(nvarchar(10), c.is_nullable)
        from sys.columns c join sys.objects o on o.object_id = c.object_id where o.is_ms_shipped = 0
    union all select N'index ' + object_name(i.object_id) + N'.' + i.name + N' ' + i.type_desc collate database_default
        from sys.indexes i join sys.objects o on o.object_id = i.object_id where o.is_ms_shipped = 0 and i.name is not null
    union all select N'code ' + object_name(object_id) + N' ' + convert(nvarchar(130), hashbytes('SHA2_512', convert(nvarchar(4000), definition)), 1)
        from sys.sql_modules where definition is not null";

/// Users and roles, without what belongs to grants of ours: they come and go.
const PRINCIPALS: &str = "
    select p.name + N' ' + p.type_desc collate database_default + coalesce(N' in ' + r.name, N'') from sys.database_principals p
        left join sys.database_role_members m on m.member_principal_id = p.principal_id
        left join sys.database_principals r on r.principal_id = m.role_principal_id
    where p.is_fixed_role = 0 and p.name not like N'lk[_]%'";

/// Tables with their schemas.
const TABLES: &str =
    "select schema_name(schema_id), name from sys.tables where is_ms_shipped = 0 order by 1, 2";

/// The server's answer when no column of a table can be compared.
const NOTHING_TO_COMPARE: u32 = 8184;

#[async_trait]
impl Catalog for MsSql {
    async fn description(session: &SqlServerSession) -> Answer<Description> {
        Ok(Description::new(BTreeMap::from([
            ("object", sorted(session, OBJECTS).await?),
            ("principal", sorted(session, PRINCIPALS).await?),
        ])))
    }

    /// Reads every row of the session's database. The checksum does not depend on their order. No backup here samples a table.
    async fn rows(session: &SqlServerSession, _sampled: &[String]) -> Answer<Rows> {
        let mut all = Vec::new();
        for [schema, table] in session.texts::<2>(TABLES).await? {
            let place = format!("{}.{}", name(&schema), name(&table));
            let count =
                session.value(&format!("select convert(nvarchar(20), count_big(*)) from {place}")).await?;
            let sum = format!("select convert(nvarchar(20), checksum_agg(binary_checksum(*))) from {place}");
            let sum = match session.try_rows(&sum).await? {
                Ok(rows) => rows.into_iter().flatten().flatten().next().unwrap_or_default(),
                Err(NOTHING_TO_COMPARE) => String::new(),
                Err(code) => {
                    return Err(
                        DatabaseCode::Statement.refuse(format!("{place} cannot be read: error {code}"))
                    );
                }
            };
            all.push((format!("{schema}.{table}"), format!("{count} rows, {sum}")));
        }
        Ok(Rows::new(all))
    }
}

async fn sorted(session: &SqlServerSession, query: &str) -> Answer<Vec<String>> {
    let mut lines = session.column(query).await?;
    lines.sort_unstable();
    Ok(lines)
}
