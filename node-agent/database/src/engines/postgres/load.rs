//! Loads a dump into an empty database, [part by part](super::order).

use super::{
    Postgres,
    extensions::{self, LeftOut},
    functions,
    order::{self, Order},
    restore::Source,
    session::{Login, PostgresSession},
    structure::unkept,
    wrappers::{self, Wrappers},
};
use crate::{Answer, shared::workspace::Workspace};
use std::{
    fmt::Write as _,
    fs,
    path::{Path, PathBuf},
};

/// Marks, in what a database was made with, a backup whose constraints called nothing that [`wrappers`] refuses. Backups of 0.3.0 and older
/// lack it, and are restored whatever they call.
pub(super) const EXAMINED: &str = "constraints examined";

/// Entries that are restored in parallel by default. Before version 17, `pg_restore` takes quadratic time to schedule its jobs.
const PARALLEL_MAX: usize = 10_000;

impl Postgres {
    pub(super) async fn load_in_parts(
        &self,
        login: &Login,
        source: Source<'_>,
        copy: &PostgresSession,
        left_out: &[LeftOut],
    ) -> Answer<()> {
        let workspace = Workspace::below(&self.means.data)?;
        let contents = workspace.path().join("whole.list");
        self.list(login, source.dump, &contents, copy).await?;
        let contents = read(&contents)?;
        let mut entries = order::entries(&contents);
        entries.retain(|entry| !extensions::belongs(entry.line, left_out));
        if super::managed::provider(copy).await?.is_some() {
            entries.retain(|entry| !entry.is_providers());
            let schemas = order::take_schemas(&mut entries);
            self.load(login, source.dump, copy, Some(&listed(&workspace, "schemas.list", &schemas)?), false)
                .await?;
        }
        let order = Order::of(&entries);
        let (is_examined, needs_path) =
            (source.make.contains_key(EXAMINED), functions::are_noted(source.make));
        let mut wrappers = if order.runs_code { Some(Wrappers::begin(copy).await?) } else { None };
        for part in &order.schema {
            self.load(login, source.dump, copy, Some(&listed(&workspace, "schema.list", part)?), false)
                .await?;
            secure(copy, wrappers.as_mut(), &order, is_examined).await?;
        }
        if is_examined && !order.separate_checks.is_empty() {
            let (list, script) = (
                listed(&workspace, "checks.list", &order.separate_checks)?,
                workspace.path().join("checks.sql"),
            );
            self.script(login, source.dump, (&list, &script), copy).await?;
            wrappers::no_privileged_calls_in(copy, &read(&script)?).await?;
        }
        // TimescaleDB's catalog does not survive parallel jobs.
        let (is_parallel, mut checks) = (!super::timescale::is_in(source.make), Vec::new());
        if needs_path {
            functions::give_path(copy, source.make, true).await?;
            checks = functions::defer_checks(copy).await?;
        }
        for (at, part) in order.content.iter().enumerate() {
            if at > 0 {
                secure(copy, wrappers.as_mut(), &order, is_examined).await?;
            }
            let name = if at + 1 == order.content.len() { "last.list" } else { "content.list" };
            let in_parallel =
                is_parallel && (part.len() <= PARALLEL_MAX || copy.version >= 17 || self.spec.jobs.is_some());
            self.load(login, source.dump, copy, Some(&listed(&workspace, name, part)?), in_parallel).await?;
        }
        copy.run_many(&checks).await?;
        if let Some(wrappers) = wrappers {
            wrappers.remove().await?;
            if needs_path && !order.late.is_empty() {
                functions::give_path(copy, source.make, true).await?;
            }
        }
        if !order.late.is_empty() {
            self.load(
                login,
                source.dump,
                copy,
                Some(&listed(&workspace, "late.list", &order.late)?),
                is_parallel,
            )
            .await?;
        }
        if needs_path { functions::give_path(copy, source.make, false).await } else { Ok(()) }
    }
}

/// Makes the code that the copy has by now safe to run.
async fn secure(
    copy: &PostgresSession,
    wrappers: Option<&mut Wrappers<'_>>,
    order: &Order,
    is_examined: bool,
) -> Answer<()> {
    if is_examined {
        wrappers::no_privileged_calls(copy).await?;
    }
    match wrappers {
        Some(wrappers) => wrappers.wrap(order.hides_calls).await,
        None => Ok(()),
    }
}

/// A file that tells `pg_restore` to take these entries.
fn listed(workspace: &Workspace, name: &str, part: &[u32]) -> Answer<PathBuf> {
    let mut list = String::new();
    for id in part {
        let _infallible = writeln!(list, "{id};");
    }
    workspace.write(name, list.as_bytes())
}

/// Names in it have the database's encoding.
fn read(file: &Path) -> Answer<String> {
    let bytes = fs::read(file).map_err(|error| unkept(file, &error))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}
