//! Rows that the server keeps and would not take again: a restore asks every check and every foreign key anew. A check on the present
//! time was true once, and whoever loads rows with triggers switched off may leave some that refer to nothing.

use super::{
    ConnectedServers, Postgres,
    catalog::{USER_SCHEMA, own},
    confined::{CATALOG, Confined, Reader},
    session::Purpose,
};
use crate::{Answer, DatabaseCode};
use std::time::{Duration, Instant};

/// How long rows are read for that by day; small tables come first. What is left is found by a trial.
const LIMIT: Duration = Duration::from_secs(3);

/// What takes everything as it is.
const OTHER_WAY: &str = "let the server copy the files: backup_method = \"copy\"";

/// What a server answers where a name leads nowhere: functions, tables, columns, types.
const NOT_FOUND: [&str; 4] = ["42883", "42P01", "42703", "42704"];

/// Each check and each foreign key, with the query that counts a row which it would refuse. Where the other table has partitions, it
/// has further entries for each of them, which mean nothing by themselves. Columns and indexes that are made by a function refuse no
/// row, but the function must find what it names. Keys are compared by their own operators; that of a period says that two overlap, and
/// the periods that do must cover the row's.
fn questions() -> String {
    let own = own("pg_class", "c.oid");
    let of_table = format!(
        "from pg_constraint k join pg_class c on c.oid = k.conrelid join pg_namespace n on n.oid = c.relnamespace \
         where k.convalidated and c.relkind = 'r' and {USER_SCHEMA} and {own}"
    );
    format!(
        "select about, question, pg_get_userbyid(owner)::text from ( \
         select c.relpages as size, c.relowner as owner, format('check %I of %s', k.conname, k.conrelid::regclass) as about, \
         format('select count(*)::text from (select from only %s where not (%s) limit 1) t', k.conrelid::regclass, \
         pg_get_expr(k.conbin, k.conrelid)) as question {of_table} and k.contype = 'c' \
         union all select c.relpages, c.relowner, format('foreign key %I of %s', k.conname, k.conrelid::regclass), \
         (select format('select count(*)::text from (select from only %s c where %s and not exists (select from %s p where %s %s) limit 1) t', \
         k.conrelid::regclass, string_agg(format('c.%I is not null', a.attname), ' and '), k.confrelid::regclass, \
         string_agg(format('p.%I operator(%s.%s) c.%I', b.attname, o.oprnamespace::regnamespace, o.oprname, a.attname), ' and '), \
         max(format('having range_agg(p.%I) @> c.%I', b.attname, a.attname)) filter (where o.oprname = '&&')) \
         from unnest(k.conkey, k.confkey, k.conpfeqop) as pair (here, there, equal) join pg_operator o on o.oid = pair.equal \
         join pg_attribute a on a.attrelid = k.conrelid and a.attnum = pair.here \
         join pg_attribute b on b.attrelid = k.confrelid and b.attnum = pair.there) {of_table} and k.contype = 'f' \
         and not exists (select from pg_constraint u where u.oid = k.conparentid and u.conrelid = k.conrelid) \
         union all select c.relpages, c.relowner, format('index %s', i.indexrelid::regclass), format('select (count(x) * 0)::text from \
         (select row(%s)::text as x from only %s where %s limit 1) t', pg_get_expr(i.indexprs, i.indrelid), i.indrelid::regclass, \
         coalesce(pg_get_expr(i.indpred, i.indrelid), 'true')) \
         from pg_index i join pg_class c on c.oid = i.indrelid join pg_namespace n on n.oid = c.relnamespace \
         where i.indisvalid and c.relkind = 'r' and {USER_SCHEMA} and {own} and {by_index} \
         union all select c.relpages, c.relowner, format('column %I of %s', a.attname, c.oid::regclass), format('select (count(x) * 0)::text from \
         (select (%s)::text as x from only %s limit 1) t', pg_get_expr(d.adbin, d.adrelid), c.oid::regclass) \
         from pg_attrdef d join pg_attribute a on a.attrelid = d.adrelid and a.attnum = d.adnum join pg_class c on c.oid = d.adrelid \
         join pg_namespace n on n.oid = c.relnamespace \
         where a.attgenerated = 's' and c.relkind = 'r' and {USER_SCHEMA} and {own} and {by_column} \
         ) each order by size, about",
        by_index = by_function("pg_class", "i.indexrelid"),
        by_column = by_function("pg_attrdef", "d.oid"),
    )
}

/// Whether an object runs a function that is not the server's own.
fn by_function(class: &str, oid: &str) -> String {
    format!(
        "exists (select from pg_depend f where f.classid = '{class}'::regclass and f.objid = {oid} \
         and f.refclassid = 'pg_proc'::regclass)"
    )
}

impl Postgres {
    /// Refuses a database with such rows, as far as they are found in time: no dump of it can be restored.
    pub(super) async fn rows_fit(&self, found: &ConnectedServers) -> Answer<()> {
        let session = self.target(&found.primary.instance, &found.login, Purpose::ReadAll).await?;
        let questions = session.rows(&questions(), &[]).await?;
        if questions.is_empty() {
            return Ok(());
        }
        let path = self.applications_path(found).await?;
        let confined = Confined::begin(&session, None).await?;
        let begun = Instant::now();
        for question in questions {
            let Some(left) = LIMIT.checked_sub(begun.elapsed()) else { break };
            let [Some(about), Some(question), Some(owner)] = question.as_slice() else { continue };
            session.run(&format!("set local statement_timeout = {}", left.as_millis().max(1))).await?;
            let answer =
                confined.row(Reader::role(owner), path.as_deref().unwrap_or(CATALOG), question).await;
            match answer.map(|row| row.concat()).as_deref() {
                Ok("0") => {}
                Err(refusal) if refusal.code == DatabaseCode::Unreachable => return Err(refusal.clone()),
                Err(refusal) if NOT_FOUND.iter().any(|code| refusal.text.contains(code)) => {
                    return Err(DatabaseCode::Unsupported.refuse(format!(
                        "no dump of it can be restored: {about} runs a function that depends on a search \
                         path which is not the application's: {}. Give the function one (alter function \
                         ... set search_path), or {OTHER_WAY}",
                        refusal.text
                    )));
                }
                // It takes too long, or the table's owner cannot ask it.
                Err(_) => {}
                Ok(_) => {
                    return Err(DatabaseCode::Unsupported.refuse(format!(
                        "no dump of it can be restored: {about} would reject an existing row. Change the \
                         row or the constraint, or {OTHER_WAY}"
                    )));
                }
            }
        }
        Ok(())
    }
}
