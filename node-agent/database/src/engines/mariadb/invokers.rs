//! Code of the application that runs with its caller's rights. A session cannot give up its privileges, and the server evaluates parts of
//! a view even to describe, dump or create it. So queries are kept from such code, and `check` names the views that remain.

use super::{session::MariadbSession, sql};
use crate::{Answer, DatabaseCode, shared::query::names};

/// Routines and views with SQL SECURITY INVOKER. Neither this nor the next query opens a view.
const INVOKERS: &str = "
    select lower(routine_type), routine_name from information_schema.routines where routine_schema = {database} and security_type = 'INVOKER'
    union all select 'view', table_name from information_schema.views where table_schema = {database} and security_type = 'INVOKER'";

/// Views that call such a function, or read a file, which also a view with a definer does with its caller's rights.
const VIEWS: &str = "
    select v.table_name from information_schema.views v where v.table_schema = {database}
      and (instr(v.view_definition, 'load_file(') > 0 or exists (
          select 1 from information_schema.routines r where r.routine_type = 'FUNCTION' and r.security_type = 'INVOKER'
            and r.routine_schema <> 'sys' and instr(lower(v.view_definition), lower(concat(replace(r.routine_name, '`', '``'), '`('))) > 0))
    order by 1 limit 6";

/// Refuses an operator's query that names one of them.
pub(super) async fn not_in(session: &MariadbSession, database: &str, query: &str) -> Answer<()> {
    let invokers = session.texts::<2>(&sql::about(INVOKERS, database)).await?;
    match invokers.iter().find(|[_, name]| names(query, name)) {
        None => Ok(()),
        Some([kind, name]) => Err(DatabaseCode::Unsupported.refuse(format!(
            "the query uses the {kind} {name}, which has SQL SECURITY INVOKER and would run with the administrator's rights. Give it \
             SQL SECURITY DEFINER, or read a table"
        ))),
    }
}

/// The warning for `check`.
pub(super) async fn none_in_views(session: &MariadbSession, database: &str) -> Answer<()> {
    let views = session.column(&sql::about(VIEWS, database)).await?;
    if views.is_empty() {
        return Ok(());
    }
    Err(DatabaseCode::InvokerCode.refuse(format!(
        "the views {} call LOAD_FILE or a function with SQL SECURITY INVOKER, which can run with the administrator's rights",
        views.join(", ")
    )))
}
