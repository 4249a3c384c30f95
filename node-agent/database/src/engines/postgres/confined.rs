//! Queries that can run the application's code, in the administrator's session but without its rights.
//!
//! Even a plain `select` from a table can: the planner evaluates the constant parts of its index expressions. `SET ROLE` is no boundary,
//! because a function can reset it. So each query runs inside a temporary SECURITY DEFINER function that belongs to the application's role,
//! where the server refuses every change of role. It is then rolled back, as triggers and cursors that it left would run at a commit.

use super::{errors::DENIED, session::PostgresSession, settings::written, sql};
use crate::{Answer, DatabaseCode, carry::Sink};
use lockkeeper_core::cluster::DatabaseSpec;

/// The search path of our own queries.
pub(super) const CATALOG: &str = "pg_catalog";

/// Answers the number of rows, a space, and the first row as the server prints a record.
const FUNCTION: &str = "
    create function pg_temp.lk_confined(query text, path text) returns text language plpgsql security definer as $$
    declare answer record; answered bigint;
    begin
        execute pg_catalog.concat('set local search_path to ', path);
        execute query into answer;
        get diagnostics answered = row_count;
        return pg_catalog.concat(answered, ' ', answer);
    end $$";

/// The same for a query that answers any number of arrays.
const ROWS_FUNCTION: &str = "
    create function pg_temp.lk_rows(query text, path text) returns setof text[] language plpgsql security definer as $$
    begin
        execute pg_catalog.concat('set local search_path to ', path);
        return query execute query;
    end $$";

/// Statements that make the function possible, and keep it out of the server's write counters and away from event triggers. A login that
/// is no superuser has to do without the last two.
const PREPARATIONS: &str = "
    select statement from pg_roles me, lateral (
        select 1, 'set local track_counts = off' where me.rolsuper
        union all select 2, format('alter event trigger %I disable', evtname) from pg_event_trigger
            where me.rolsuper and evtenabled in ('A', 'R') and current_setting('event_triggers', true) is distinct from 'off'
        union all select 3, format('grant temporary on database %I to current_user', current_database())
            where not has_database_privilege(current_database(), 'temporary')
        union all select 4, 'create extension plpgsql' where not exists (select from pg_language where lanname = 'plpgsql')
    ) needed (place, statement) where me.rolname = current_user order by place";

/// Whether the session's user is a superuser, whether the database has event triggers, and its name.
const SESSION: &str = "
    select (select bool_and(rolsuper) from pg_roles where rolname in (current_user, session_user))::text,
           exists (select from pg_event_trigger where evtenabled = 'O')::text, quote_ident(current_database())";

/// Roles to which only a superuser could give a temporary function.
const WITHOUT_TEMPORARY: &str = "select rolname::text from pg_roles where not has_database_privilege(oid, current_database(), 'temporary')";

/// The application's role: the `owner` of the cluster file (`$1`), the database's owner if anything in it is its own, the
/// `application` (`$2`), or whoever owns most. A superuser or our own login comes last, when nobody else owns any code.
const APPLICATION: &str = "
    with here as (select oid, datdba from pg_database where datname = current_database()),
    owners as (select refobjid as role, count(*) as objects from pg_shdepend, here where dbid = here.oid and deptype = 'o' group by 1)
    select r.rolname::text from here, pg_roles r left join owners on role = r.oid
    where r.rolname::text in ($1, $2) or r.oid = datdba or objects > 0
    order by r.rolsuper or r.rolname = session_user, r.rolname::text = $1 desc,
             r.oid = datdba and exists (select from owners o where pg_has_role(r.oid, o.role, 'usage')) desc,
             r.rolname::text = $2 desc, objects desc nulls last, 1 limit 1";

/// Two columns for [`Reader::of_table`], about the table `c` of `pg_class`.
pub(super) const READER: &str = "
    pg_get_userbyid(case when pg_has_role(c.relowner, 'usage') then c.relowner
                         else (select datdba from pg_database where datname = current_database()) end)::text,
    (pg_has_role(c.relowner, 'usage') and not c.relforcerowsecurity and has_table_privilege(c.relowner, c.oid, 'select')
     and has_schema_privilege(c.relowner, c.relnamespace, 'usage'))::text";

/// Tables that cannot be read without running somebody's function.
const RUN_CODE: &str = "
    with code as (
        select d.classid, d.objid from pg_depend d left join pg_operator o on d.refclassid = 'pg_operator'::regclass and o.oid = d.refobjid
        join pg_proc p on p.oid = case d.refclassid when 'pg_proc'::regclass then d.refobjid else o.oprcode::oid end
        join pg_roles r on r.oid = p.proowner where not r.rolsuper)
    select c.oid::regclass::text from pg_class c where c.relkind in ('r', 'p') and (
        ('pg_class'::regclass::oid, c.oid) in (select * from code) and c.relkind = 'p'
        or c.oid in (select indrelid from pg_index, code where classid = 'pg_class'::regclass and objid = indexrelid)
        or c.oid in (select stxrelid from pg_statistic_ext x, code where classid = 'pg_statistic_ext'::regclass and objid = x.oid)
        or c.reltype in (select castsource from pg_cast where castmethod = 'f'))
    order by 1 limit 6";

#[derive(Debug, Clone, Copy)]
pub(super) struct Reader<'a> {
    role: &'a str,
    /// Otherwise the administrator lends its access to the tables, through a view. Functions still run as the role.
    has_access: bool,
}

impl<'a> Reader<'a> {
    /// The role with nothing but its own privileges.
    pub const fn role(role: &'a str) -> Self {
        Self { role, has_access: true }
    }

    /// Who reads all rows of a table, from the columns of [`READER`]. Only for queries without the application's text in them.
    pub fn of_table(role: &'a str, has_access: &str) -> Self {
        Self { role, has_access: has_access == "true" }
    }
}

/// A transaction for such queries. It is never committed.
pub(super) struct Confined<'s> {
    session: &'s PostgresSession,
    /// None on a standby, which can create no function: see [`tables_that_run_code`].
    means: Option<Means>,
}

pub(super) struct Means {
    is_superuser: bool,
    database: String,
    without_temporary: Vec<String>,
}

impl<'s> Confined<'s> {
    /// All queries see one moment: the one that another session exported, if it is given.
    pub async fn begin(session: &'s PostgresSession, moment: Option<&str>) -> Answer<Self> {
        // The database's owner can switch on what makes the planner read check constraints.
        session.run("set search_path = pg_catalog; set constraint_exclusion = off").await?;
        let is_standby = session.is_in_recovery().await?;
        let access = if is_standby { "read only" } else { "read write" };
        let moment = moment.map(|moment| format!("; set transaction snapshot {}", sql::literal(moment)));
        let moment = moment.unwrap_or_default();
        session.run(&format!("begin isolation level repeatable read {access}{moment}")).await?;
        let means = if is_standby { Ok(None) } else { prepare(session).await.map(Some) };
        if means.as_ref().is_err_and(|refusal| refusal.code != DatabaseCode::Unreachable) {
            session.run("rollback").await?;
        }
        let means = means?;
        session.run("savepoint confined").await?;
        Ok(Self { session, means })
    }

    /// The columns of the only row of `query`; a null is an empty text. `path` is as SET takes it. Afterwards the transaction is as it
    /// began, also after a failure, and holds no lock on any table.
    pub async fn row(&self, reader: Reader<'_>, path: &str, query: &str) -> Answer<Vec<String>> {
        let answer = self.ask(reader, path, query).await;
        if !answer.as_ref().is_err_and(|refusal| refusal.code == DatabaseCode::Unreachable) {
            self.session.run("rollback to savepoint confined").await?;
        }
        match answer?.split_once(' ') {
            Some(("1", record)) => Ok(columns(record)),
            Some(("0", _)) | None => Err(DatabaseCode::QueryShape.refuse("the query returned no row")),
            Some((rows, _)) => Err(DatabaseCode::QueryShape
                .refuse(format!("the query must return one row with one column, found {rows} rows"))),
        }
    }

    /// For whoever owns the session, and goes on with [`Means::each_row`].
    pub fn into_means(self) -> Option<Means> {
        self.means
    }

    /// Undoes everything.
    pub async fn end(self) -> Answer<()> {
        self.session.run("rollback").await
    }

    async fn ask(&self, reader: Reader<'_>, path: &str, query: &str) -> Answer<String> {
        let Some(means) = &self.means else {
            self.session.run(&format!("set local search_path to {path}")).await?;
            return self
                .session
                .value(&format!("select concat('1 ', answer.*) from ({query}) answer"), &[])
                .await;
        };
        let query = means.hand_over(self.session, reader, "lk_confined", query).await?;
        self.session.value("select pg_temp.lk_confined($1, $2)", &[&query, &path]).await
    }
}

impl Means {
    /// As [`Confined::row`], for a query whose only column is an array of texts.
    pub async fn each_row(
        &self,
        session: &PostgresSession,
        reader: Reader<'_>,
        (path, query): (&str, &str),
        sink: Sink<'_>,
    ) -> Answer<()> {
        session.run(ROWS_FUNCTION).await?;
        let query = self.hand_over(session, reader, "lk_rows", query).await?;
        let read = session.each_array("select * from pg_temp.lk_rows($1, $2)", [query, path], sink).await;
        if !read.as_ref().is_err_and(|refusal| refusal.code == DatabaseCode::Unreachable) {
            session.run("rollback to savepoint confined").await?;
        }
        read
    }

    /// Gives the temporary `function` to the reader's role. Returns the query that it has to run.
    async fn hand_over<'q>(
        &self,
        session: &PostgresSession,
        reader: Reader<'_>,
        function: &str,
        query: &'q str,
    ) -> Answer<&'q str> {
        let role = sql::name(reader.role);
        let mut statements = Vec::new();
        if self.without_temporary.iter().any(|other| other == reader.role) {
            statements.push(format!("grant temporary on database {} to {role}", self.database));
        }
        statements.push(format!("alter function pg_temp.{function}(text, text) owner to {role}"));
        let query = if reader.has_access {
            query
        } else {
            statements.push(format!("create temporary view lk_lent as {query}"));
            statements.push(format!("grant select on pg_temp.lk_lent to {role}"));
            "table pg_temp.lk_lent"
        };
        // Not needed for the boundary; but code that asks for `session_user` gets the application's answer.
        if self.is_superuser {
            statements.push(format!("set local session authorization {role}"));
        }
        statements.push("set local transaction_read_only = on".to_owned());
        session.run(&statements.join("; ")).await.map_err(|refusal| match refusal.code {
            DatabaseCode::Admin => {
                let why = refusal.text.trim_start_matches(DENIED);
                refusal.code.refuse(format!("permission denied to read as {role}: {why}"))
            }
            _ => refusal,
        })?;
        Ok(query)
    }
}

async fn prepare(session: &PostgresSession) -> Answer<Means> {
    let (facts, mut statements) =
        futures::try_join!(session.texts::<3>(SESSION), session.column(PREPARATIONS, &[]))?;
    let [is_superuser, has_triggers, database] = facts.into_iter().next().unwrap_or_default();
    // Managed servers allow this without a superuser, and only trying tells.
    let without_triggers = "savepoint triggers; set local session_replication_role = replica";
    if has_triggers == "true" && session.try_run(without_triggers).await?.is_err() {
        session.run("rollback to savepoint triggers").await?;
    }
    statements.push(FUNCTION.to_owned());
    session.run(&statements.join("; ")).await?;
    let is_superuser = is_superuser == "true";
    let without_temporary =
        if is_superuser { Vec::new() } else { session.column(WITHOUT_TEMPORARY, &[]).await? };
    Ok(Means { is_superuser, database, without_temporary })
}

/// Some of the tables that must not be read on a standby, because their indexes, statistics or casts call functions of the application.
#[cfg_attr(windows, expect(dead_code, reason = "no trials there"))]
pub(super) async fn tables_that_run_code(session: &PostgresSession) -> Answer<Vec<String>> {
    session.column(RUN_CODE, &[]).await
}

/// The one value of an operator's query, in a new session that still has its login's usual search path. It runs as the application's
/// role, or as `stand_in` in a trial's copy.
pub(super) async fn operators_value(
    session: PostgresSession,
    spec: &DatabaseSpec,
    stand_in: Option<&str>,
    query: &str,
) -> Answer<String> {
    if query == crate::shared::fingerprint::or_default(spec.engine, "") {
        // It reads only the catalog.
        session.run("set search_path = pg_catalog").await?;
        return session.value(query, &[]).await;
    }
    let usual = session.value("show search_path", &[]).await?;
    let confined = Confined::begin(&session, None).await?;
    if confined.means.is_none() {
        return Err(DatabaseCode::Primary.refuse(format!("{} has become a standby", session.instance)));
    }
    let role = match stand_in.or(spec.access.superuser()) {
        Some(role) => role.to_owned(),
        None => session.value(APPLICATION, &[&spec.owner, &spec.access.application]).await?,
    };
    // `$user` stays the login's schema, so that the live database and a copy find the same tables.
    let login = sql::name(spec.admin.as_ref().map_or("", |admin| &admin.user));
    let path = written("search_path", &usual.replace("\"$user\"", &login).replace("$user", &login));
    let mut row = confined.row(Reader::role(&role), &path, query).await.map_err(|refusal| match refusal.code {
        DatabaseCode::Admin => refusal.code.refuse(format!(
            "{}. The query runs as the application's role, {role}: that role needs the privileges, and {login} must be a \
             member of it. If it is the wrong role, set `owner` in the cluster file, or --owner of a local trial",
            refusal.text.trim_start_matches(DENIED)
        )),
        _ => refusal,
    })?;
    confined.end().await?;
    match row.as_mut_slice() {
        [only] => Ok(std::mem::take(only)),
        row => Err(DatabaseCode::QueryShape.refuse(format!(
            "the query must return one row with one column, found a row with {} columns",
            row.len()
        ))),
    }
}

/// The columns of a printed record, such as `(1,"a ""b""",)`.
fn columns(record: &str) -> Vec<String> {
    let inside = record.strip_prefix('(').and_then(|rest| rest.strip_suffix(')')).unwrap_or(record);
    let (mut all, mut column, mut quoted) = (Vec::new(), String::new(), false);
    let mut letters = inside.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '"' | '\\' if quoted && letters.peek() == Some(&letter) => column.extend(letters.next()),
            '"' => quoted = !quoted,
            ',' if !quoted => all.push(std::mem::take(&mut column)),
            letter => column.push(letter),
        }
    }
    all.push(column);
    all
}

#[cfg(test)]
mod tests {
    use super::columns;

    #[test]
    fn a_record_is_split_into_its_columns() {
        assert_eq!(columns("(23)"), ["23"]);
        assert_eq!(columns("()"), [""]);
        assert_eq!(columns(r#"("",,"a, ""b"" \\ (c)","""")"#), ["", "", r#"a, "b" \ (c)"#, "\""]);
    }
}
