//! Completes the dump of a set with the rows of its copy, after the outage; and the checksums that say what those rows were.

use super::{
    Found, MariaDb,
    disks::server_room,
    dump::{ActingAs, FILES},
    restore::drop_database,
    server_copy::ServerCopy,
    session::MariadbSession,
    tables,
};
use crate::{
    Answer, DatabaseCode,
    acts::Proven,
    backup::{
        dump_of_copy::Make,
        manifest::{BackupVerification, COPY},
        set::{BackupSet, place},
        space,
    },
    shared::{blocking, purpose::Purpose},
};
use std::{collections::BTreeMap, path::Path};

/// Under which name a set has the [`Checksums`] of its copied tables. Sets of 0.5.0 lack it.
pub(super) const CHECKSUMS: &str = "checksums";

/// For each table the number of its rows and a checksum of their values, read from the live database during the backup.
pub(super) type Checksums = BTreeMap<String, String>;

/// Those of some tables of the session's database.
pub(super) async fn checksums(session: &MariadbSession, of: &[String]) -> Answer<Checksums> {
    let database = session.value("select database()").await?;
    let mut all = Checksums::new();
    for table in tables::all(session, &database).await?.into_iter().filter(|table| of.contains(&table.name)) {
        let sum = session.texts::<2>(&table.checksum()).await?.concat().join(" rows, ");
        all.insert(table.name, sum);
    }
    Ok(all)
}

impl MariaDb {
    /// Refuses unless `database` has every row that the set's copied tables had.
    pub(super) async fn compare_copied_rows(
        &self,
        found: &Found,
        set: &BackupSet,
        database: &str,
    ) -> Answer<()> {
        let Some(noted) = set.manifest.make.get(CHECKSUMS) else { return Ok(()) };
        let noted: Checksums = serde_json::from_str(noted).map_err(|error| {
            DatabaseCode::BackupDamaged.refuse(format!("the backup's checksums cannot be read: {error}"))
        })?;
        let session = self.inside(found, database, Purpose::ReadAll).await?;
        let now = checksums(&session, &Vec::from_iter(noted.keys().cloned())).await?;
        match noted.iter().find(|(table, sum)| now.get(*table) != Some(sum)) {
            None => Ok(()),
            Some((table, sum)) => Err(DatabaseCode::BackupDiffers.refuse(format!(
                "{database}.{table} differs from the backup: it has {}, and had {sum}",
                now.get(table).map_or("no rows", String::as_str)
            ))),
        }
    }

    /// See [`crate::acts::Copies::dump_copy`]. The set's own files were verified during the outage, and are taken as they are. Only the
    /// tables are restored now, because the server would run the events.
    pub(super) async fn complete_dump(
        &self,
        found: &Found,
        copy: &ServerCopy,
        (set, proof): (&BackupSet, &BackupVerification),
        (directory, scratch): (&Path, &str),
    ) -> Answer<(Make, Proven)> {
        let (session, group) = (&found.server.session, &set.manifest.cluster);
        self.sweep_scratch(session, group).await?;
        if copy.current_database(session).await? != copy.database {
            return Err(DatabaseCode::BackupDamaged
                .refuse(format!("tables of the copy {} were moved", copy.database)));
        }
        let dump = async {
            let (from, to) = (set.directory.clone(), directory.to_owned());
            blocking(move || {
                let copy = |file: &&str| std::fs::copy(from.join(file), to.join(file)).map(drop);
                FILES.iter().try_for_each(copy).map_err(|error| place("copy the dump to", &to, &error))
            })
            .await?;
            for table in tables::all(session, &copy.database).await? {
                if copy.tables.contains_key(&table.name) {
                    self.append_rows(found, directory, &copy.database, &table, &["--no-create-info"]).await?;
                }
            }
            Ok(())
        };
        space::while_serving(directory, dump).await?;
        server_room(session, super::backup::size_of(session, &copy.database).await?).await?;
        let dump = BackupSet { directory: directory.to_owned(), ..set.clone() };
        self.restore_as(found, &dump, (&FILES[..1], ActingAs::StandIns), scratch, group).await?;
        let compared = self.compare_copied_rows(found, set, scratch).await;
        compared.and(drop_database(session, scratch).await)?;
        let mut make = set.manifest.make.clone();
        make.remove(COPY);
        let told = format!(
            "completed from {}, restored as {scratch} and dropped again, equal in every row of its {} large tables",
            copy.database,
            copy.tables.len()
        );
        Ok((make, Proven { told, content: proof.content.clone(), reprinted: proof.reprinted.clone() }))
    }
}
