//! Functions that a restore runs: for indexes, checks, columns that are made of others, and views that are kept. The application finds
//! tables and functions by its search path, and a restore has none; so each of these functions gets it for as long as that takes.

use super::{
    ConnectedServers, Postgres,
    catalog::{USER_SCHEMA, own},
    load::EXAMINED,
    restore::properties,
    session::PostgresSession,
    settings::LoginSettings,
    wrappers,
};
use crate::{Answer, DatabaseCode, acts::Admits};
use std::collections::{BTreeMap, BTreeSet};

/// Names them where it is kept what a database is made with, one a line.
const RUNS: &str = "functions";

/// The same for the search path, as SET takes it.
const PATH: &str = "search path";

/// Functions without a search path of their own that something refers to which a restore fills or makes.
fn used() -> String {
    format!(
        "select distinct p.oid::regprocedure::text from pg_depend d join pg_proc p on p.oid = d.refobjid \
         join pg_namespace n on n.oid = p.pronamespace join pg_language l on l.oid = p.prolang \
         where d.refclassid = 'pg_proc'::regclass and d.classid in ('pg_class'::regclass, 'pg_constraint'::regclass, \
         'pg_attrdef'::regclass, 'pg_rewrite'::regclass) and p.prokind = 'f' and l.lanname not in ('c', 'internal') \
         and not exists (select from unnest(p.proconfig) line where line like 'search\\_path=%') \
         and pg_has_role(p.proowner, 'usage') and {USER_SCHEMA} and {} order by 1",
        own("pg_proc", "p.oid")
    )
}

impl Postgres {
    /// What the session's database is made with, and what a dump leaves out, for a copy that is restored.
    pub(super) async fn noted(
        &self,
        found: &ConnectedServers,
        target: &PostgresSession,
    ) -> Answer<(BTreeMap<String, String>, Vec<String>)> {
        let (mut make, statements) = properties(target).await?;
        wrappers::no_privileged_calls(target).await?;
        make.insert(EXAMINED.to_owned(), "yes".to_owned());
        let used = target.column(&used(), &[]).await?;
        if !used.is_empty()
            && let Some(path) = self.applications_path(found).await?
        {
            make.insert(RUNS.to_owned(), used.join("\n"));
            make.insert(PATH.to_owned(), path);
        }
        Ok((make, statements))
    }

    /// Where the application looks for names; none where that is not clear, which `check` says on its own.
    pub(super) async fn applications_path(&self, found: &ConnectedServers) -> Answer<Option<String>> {
        let (session, usual) = (&found.primary.session, self.usual_path(found).await?);
        let settings = async {
            let owner = self.owner(session).await?;
            let (admin, off) = (&found.login.user, BTreeSet::new());
            let settings = LoginSettings::of_application(session, &self.spec, admin, &owner, &usual, &off);
            Answer::Ok(settings.await?.path(&usual, &owner))
        };
        match settings.await {
            Ok(path) => Ok(Some(path)),
            Err(refusal)
                if [DatabaseCode::Unsupported, DatabaseCode::MightyOwner].contains(&refusal.code) =>
            {
                Ok(None)
            }
            Err(refusal) => Err(refusal),
        }
    }
}

/// Whether something has to be done between the parts of a restore.
pub(super) fn are_noted(make: &BTreeMap<String, String>) -> bool {
    make.contains_key(RUNS)
}

/// Gives the functions of the session's database the search path, or takes it again. One that is not there, or is somebody else's,
/// is left alone: what it does is told by the restore.
pub(super) async fn give_path(
    copy: &PostgresSession,
    make: &BTreeMap<String, String>,
    give: bool,
) -> Answer<()> {
    copy.without_event_triggers().await?;
    let path = make.get(PATH).map(String::as_str).unwrap_or_default();
    let act = if give { format!("set search_path to {path}") } else { "reset search_path".to_owned() };
    for function in make.get(RUNS).into_iter().flat_map(|names| names.lines()) {
        if let Err(code) = copy.try_run(&format!("alter function {function} {act}")).await? {
            tracing::debug!(function, code = code.code(), "its search path stays as it is");
        }
    }
    Ok(())
}

/// Checks that call a function, each with the statement that drops it and those that make it again.
const CHECKS: &str = "
select format('alter table %s drop constraint %I', k.conrelid::regclass, k.conname),
       format('alter table %1$s add constraint %2$I %3$s; comment on constraint %2$I on %1$s is %4$L', k.conrelid::regclass, k.conname,
              pg_get_constraintdef(k.oid), obj_description(k.oid, 'pg_constraint'))
from pg_constraint k join pg_class c on c.oid = k.conrelid
where k.contype = 'c' and k.coninhcount = 0 and k.convalidated and pg_has_role(c.relowner, 'usage')
  and exists (select from pg_depend d join pg_proc p on p.oid = d.refobjid where d.classid = 'pg_constraint'::regclass
              and d.objid = k.oid and d.refclassid = 'pg_proc'::regclass and p.probin is null)";

/// A check's function may read a table whose rows come later. Drops such checks, and answers what makes them again.
pub(super) async fn defer_checks(copy: &PostgresSession) -> Answer<Vec<String>> {
    let (drops, adds): (Vec<_>, Vec<_>) =
        copy.texts(CHECKS).await?.into_iter().map(|[drop, add]| (drop, add)).unzip();
    copy.run_many(&drops).await.map(|()| adds)
}
