//! Backup sets of MariaDB: a dump, whose large tables may be in a copy on the server instead.

use super::{
    Found, MariaDb,
    definers::{Definers, can_be_made_again},
    dump::{ActingAs, FILES},
    privileges,
    restore::{drop_database, end_own_sessions, made_with},
    server_copy::ServerCopy,
    session::MariadbSession,
    sql, writes,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Copies, Made, Proven, Reach as _, no_copy},
    backup::{dump_of_copy::Make, manifest::BackupVerification, set::BackupSet, space},
    shared::purpose::Purpose,
};
use async_trait::async_trait;
use lockkeeper_agent::host::Work;
use lockkeeper_core::ids::ClusterId;
use std::path::Path;

/// Bytes of a database, as far as the server knows.
const SIZE: &str = "select cast(coalesce(sum(data_length + index_length), 0) as unsigned) from information_schema.tables \
                    where table_schema = ";

/// Under which name a set says that it holds the privileges that are dropped with what they are on. Sets of earlier builds do not.
const HOLDS: &str = "holds";

pub(super) fn holds_privileges(set: &BackupSet) -> bool {
    set.manifest.make.contains_key(HOLDS)
}

/// Under which name a set says which sequences it has, if any.
const SEQUENCES: &str = "sequences";

pub(super) fn sequences(set: &BackupSet) -> Answer<Vec<String>> {
    let Some(names) = set.manifest.make.get(SEQUENCES) else { return Ok(Vec::new()) };
    serde_json::from_str(names).map_err(|error| {
        DatabaseCode::BackupDamaged.refuse(format!("the backup's sequence names cannot be read: {error}"))
    })
}

#[async_trait]
impl Copies for MariaDb {
    async fn room(&self, found: &Found) -> Answer<()> {
        super::galera::ensure_uniform(&found.server.session, &self.spec.name).await?;
        space::enough(&self.backups()?, self.size(found).await?)
    }

    async fn take(&self, found: &Found, directory: &Path, work: &Work) -> Answer<Made> {
        let mut make = self.dump_or_copy(found, directory, work).await?;
        make.extend(made_with(&found.server.session, &self.spec.name).await?);
        make.insert(HOLDS.to_owned(), "privileges on routines".to_owned());
        let names = format!(
            "select table_name from information_schema.tables where table_type = 'SEQUENCE' and table_schema = {}",
            sql::literal(&self.spec.name)
        );
        let names = found.server.session.column(&names).await?;
        if !names.is_empty() {
            make.insert(SEQUENCES.to_owned(), serde_json::json!(names).to_string());
        }
        // Privileges are the server's and outlive a restore, but those on routines.
        Ok((make, privileges::on_routines(&found.server.session, &work.cluster, &self.spec.name).await?))
    }

    async fn prove(
        &self,
        found: &Found,
        set: &BackupSet,
        scratch: &str,
        group: &ClusterId,
    ) -> Answer<Proven> {
        // The copy may have events of the original, which the server would run.
        self.prove_quiet(found, None, 1).await?;
        if holds_privileges(set) {
            let now = privileges::on_routines(&found.server.session, group, &self.spec.name).await?;
            let missing: Vec<&String> =
                now.iter().filter(|now| !set.manifest.properties.contains(now)).collect();
            if !missing.is_empty() {
                return Err(DatabaseCode::BackupDiffers.refuse(format!("the backup lacks {missing:?}")));
            }
        }
        can_be_made_again(&found.server.session, &self.spec.name).await?;
        if let Some(copy) = ServerCopy::of(set)? {
            return self.prove_copy(found, set, &copy).await;
        }
        let scratch = &self.scratch_name(&found.server.session, scratch, group);
        let definers = Definers::of(&found.server.session, &set.directory, scratch).await?;
        self.sweep_scratch(&found.server.session, group).await?;
        self.restore_as(found, set, (&FILES, ActingAs::StandIns), scratch, group).await?;
        let compared = self.compare(found, scratch, &[], &|copy| definers.put_back(copy)).await;
        drop_database(&found.server.session, scratch).await?;
        let proven = compared?;
        Ok(Proven {
            told: format!("restored as {scratch} and dropped again, equal in {}", proven.told),
            ..proven
        })
    }

    async fn has_client(&self, _set: &BackupSet) -> Answer<()> {
        let found = self.find_for(Purpose::Inspect).await?;
        self.fed(found.server.session.flavor().client(), &["--version"], "", &found, None).await
    }

    async fn is_on_primary(&self, set: &BackupSet) -> Answer<()> {
        let Some(copy) = ServerCopy::of(set)? else { return Ok(()) };
        let found = self.find_for(Purpose::Inspect).await?;
        let session = &found.server.session;
        // Tables that a restore has moved into the database may be written.
        if copy.places(session).await?.iter().any(|place| *place != copy.database) {
            return Ok(());
        }
        copy.current_database(session).await?;
        // That has shown every write, unless the server has forgotten some.
        if !copy.counted_since.is_empty() && copy.counted_since == writes::memory(session).await? {
            return Ok(());
        }
        self.compare_copied_rows(&found, set, &copy.database).await
    }

    fn carrier(&self) -> Option<&dyn crate::acts::Carrier<Found>> {
        Some(self)
    }

    async fn server_copies(&self, found: &Found, group: &ClusterId) -> Answer<Vec<String>> {
        self.copies(&found.server.session, group).await
    }

    async fn drop_copy(&self, found: &Found, name: &str) -> Answer<()> {
        end_own_sessions(&found.server.session, name).await?;
        drop_database(&found.server.session, name).await
    }

    async fn dump_copy(
        &self,
        found: &Found,
        (set, proof): (&BackupSet, &BackupVerification),
        directory: &Path,
        scratch: &str,
    ) -> Answer<(Make, Proven)> {
        let copy = ServerCopy::of(set)?.ok_or_else(|| no_copy(set))?;
        self.complete_dump(found, &copy, (set, proof), (directory, scratch)).await
    }
}

impl MariaDb {
    pub(super) async fn size(&self, found: &Found) -> Answer<u64> {
        size_of(&found.server.session, &self.spec.name).await
    }
}

pub(super) async fn size_of(session: &MariadbSession, database: &str) -> Answer<u64> {
    let size = session.value(&(session.flavor().system_views(SIZE) + &sql::literal(database))).await?;
    size.parse()
        .map_err(|_| DatabaseCode::QueryShape.refuse(format!("the database size is not a number: {size}")))
}
