//! The database from which a restore moves the tables in: restored beside the live one, and compared with what was verified.

use super::drop_programs;
use crate::{
    Answer, DatabaseCode,
    backup::{manifest::BackupVerification, set::BackupSet},
    engines::mariadb::{
        Found, MariaDb,
        definers::Definers,
        dump::{ActingAs, FILES},
        restore::{drop_database, end_own_sessions},
        server_copy::ServerCopy,
    },
};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{inventory::Fingerprinter, rollout::files::GOES_BACK};

/// 0.2.0 verified its sets with the definers of the dump.
fn acting(proof: &BackupVerification) -> ActingAs {
    if Fingerprinter::of(&proof.content).is_some() { ActingAs::StandIns } else { ActingAs::Dumped }
}

impl MariaDb {
    /// Returns its name. In a rollback that is the set's own copy, if it has one: only a further attempt at the migration needs
    /// the copy afterwards.
    pub(super) async fn beside(
        &self,
        work: &Work,
        found: &Found,
        set: &BackupSet,
        proof: &BackupVerification,
    ) -> Answer<String> {
        let session = &found.server.session;
        if let Some(copy) = ServerCopy::of(set)? {
            let current = copy.current_database(session).await?;
            end_own_sessions(session, &copy.database).await?;
            if current == copy.database && work.inputs.contains_key(GOES_BACK) {
                self.compare_copied_rows(found, set, &current).await?;
                drop_programs(session, &current).await?;
                let compared = async {
                    self.load(found, &set.directory, &FILES[1..2], &current, acting(proof)).await?;
                    self.compare_beside(found, (set, proof), &current, acting(proof)).await
                };
                match compared.await {
                    Ok(()) => return Ok(current),
                    Err(refusal) => {
                        tracing::warn!(%refusal, "the copy's small tables are restored from the dump")
                    }
                }
                drop_programs(session, &current).await?;
            }
        }
        let name = self.scratch_name(session, &self.database_for("restore", work.token), &work.cluster);
        self.restore_aside(found, (set, proof), &name).await.map(|()| name)
    }

    /// Restores the set as the new database `name`, and verifies it.
    pub(in crate::engines::mariadb) async fn restore_aside(
        &self,
        found: &Found,
        (set, proof): (&BackupSet, &BackupVerification),
        name: &str,
    ) -> Answer<()> {
        let (session, acting) = (&found.server.session, acting(proof));
        let large = match ServerCopy::of(set)? {
            Some(copy) => {
                Some((copy.current_database(session).await?, Vec::from_iter(copy.tables.into_keys())))
            }
            None => None,
        };
        self.restore_as(found, set, (&FILES[..2], acting), name, &set.manifest.cluster).await?;
        let completed = async {
            if let Some((current, tables)) = &large
                && let Some((table, why)) =
                    self.copy_tablespaces(found, (current, name), tables).await?.pop_first()
            {
                return Err(
                    DatabaseCode::BackupDamaged.refuse(format!("{current}.{table} cannot be copied: {why}"))
                );
            }
            self.compare_copied_rows(found, set, name).await?;
            self.compare_beside(found, (set, proof), name, acting).await
        };
        match completed.await {
            Ok(()) => Ok(()),
            Err(refusal) => drop_database(session, name).await.and(Err(refusal)),
        }
    }

    /// Adds the views to a database that has the rest of the set, and compares it.
    async fn compare_beside(
        &self,
        found: &Found,
        (set, proof): (&BackupSet, &BackupVerification),
        name: &str,
        acting: ActingAs,
    ) -> Answer<()> {
        // A view may name its own database, and then needs what the upgrade has broken there. The live database is compared in any
        // case when everything is back, and the failed tables are kept.
        if let Err(refusal) = self.load(found, &set.directory, &FILES[2..], name, acting).await {
            tracing::warn!(%refusal, "the backup's views cannot be created in the scratch database; it is compared after the swap");
            return Ok(());
        }
        let definers = Definers::of(&found.server.session, &set.directory, name).await?;
        let proven = (proof.content.as_str(), proof.reprinted.sampled.as_slice());
        let (content, _) = self.contents(found, name, proven, &|copy| definers.put_back(copy)).await?;
        if content == proof.content {
            return Ok(());
        }
        Err(DatabaseCode::BackupDiffers.refuse(format!(
            "restored as {name}, backup {} has content checksum {content}; it was verified with {}",
            set.manifest.set, proof.content
        )))
    }
}
