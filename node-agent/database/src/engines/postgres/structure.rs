//! A copy made from the structure of the live database alone, read and dropped again: the words in which a server prints
//! a copy can only be compared with those of another copy. The same shows by day whether this database can be restored.

use super::{
    ConnectedServers, Postgres, catalog,
    dump::What,
    extensions::LeftOut,
    marked::Catalog,
    restore::{Source, drop_database, settle},
    session::{PostgresSession, Purpose},
};
use crate::{Answer, DatabaseCode, Refusal, shared::workspace::Workspace};
use std::path::Path;

pub(super) fn unkept(path: &Path, error: &std::io::Error) -> Refusal {
    DatabaseCode::BackupPlace.refuse(format!("cannot save {}: {error}", path.display()))
}

/// What a copy of the structure is.
#[derive(Debug)]
pub(super) struct Copied {
    /// What is in it.
    pub inside: Catalog,
    /// What the server keeps of it outside.
    pub frame: Catalog,
    /// Extensions that it could not have.
    pub left_out: Vec<LeftOut>,
}

impl Postgres {
    /// Dumps the structure of `live`, restores it as `name`, reads that and drops it, whatever happens.
    pub(super) async fn copy_structure(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        live: &PostgresSession,
        name: &str,
        mark: &str,
    ) -> Answer<Copied> {
        let workspace = Workspace::below(&self.means.data)?;
        let file = &workspace.path().join("structure.dump");
        let (instance, login) = found.copies();
        self.dump(&found.login, file, live, What::Structure).await?;
        let (make, properties) = self.noted(found, live).await?;
        let source = Source { dump: file, make: &make, properties: &properties };
        let left_out = self.restore_as(server, instance, login, source, name, mark).await?;
        let read = async {
            let copy =
                PostgresSession::open(instance, name, login, Purpose::ReadAll).await?.ok_or_else(|| {
                    DatabaseCode::Statement.refuse(format!("{name} vanished while it was read"))
                })?;
            let inside = catalog::read(&copy).await?;
            drop(copy);
            settle(server, login, source, name).await?;
            Ok((inside, catalog::frame(server, name).await?))
        }
        .await;
        drop_database(server, name).await?;
        let (inside, frame) = read?;
        Ok(Copied { inside, frame, left_out })
    }
}
