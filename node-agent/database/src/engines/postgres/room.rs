//! Room on the server's own disk: a restored copy and its log lie beside everybody's data there. Where the server runs on
//! this host its free space can be seen; elsewhere see [`df`].

mod df;
pub(super) mod locks;
pub(super) mod sessions;

use super::{
    ConnectedServers, Postgres,
    extensions::LeftOut,
    fencing_table::ServerSession,
    restore::{Source, drop_database},
    session::{PostgresSession, Purpose},
};
use crate::{Answer, DatabaseCode, backup::space};
use lockkeeper_core::plan::trial::size;
use std::{
    fs,
    path::{Path, PathBuf},
};

/// Size of the database, its tablespace and where that lies, and what tells whether the server runs here. Names of
/// directories are for superusers and `pg_read_all_settings`.
const SIZE: &str = "
    select pg_database_size(d.oid)::text, s.spcname::text, pg_tablespace_location(s.oid),
           current_setting('data_directory', true), extract(epoch from pg_postmaster_start_time())::bigint::text
    from pg_database d join pg_tablespace s on s.oid = d.dattablespace where d.datname = current_database()";

/// The same for whoever may not read the directory's name.
const SIZE_ALONE: &str = "
    select pg_database_size(d.oid)::text, s.spcname::text, null, null, null
    from pg_database d join pg_tablespace s on s.oid = d.dattablespace where d.datname = current_database()";

/// Where the tablespace `$1` lies; nothing for those among the server's data.
const TABLESPACE: &str = "select pg_tablespace_location(oid) from pg_tablespace where spcname = $1";

/// How far the two clocks of a server's start may be apart, in seconds: the file is written a little earlier.
const START_SLACK: u64 = 60;

/// Where a database lies.
pub(super) struct Storage {
    pub bytes: u64,
    tablespace: String,
    /// The directories of its tablespace and of the server's data, if they are this host's.
    here: Option<(PathBuf, PathBuf)>,
}

impl Storage {
    /// The directories that grow with a copy; none if they are not this host's.
    pub fn places(self) -> Vec<PathBuf> {
        self.here.into_iter().flat_map(|(copy, data)| [copy, data.join("pg_wal"), data]).collect()
    }
}

impl Postgres {
    /// As [`Self::restore_as`], for as long as the server has room. How much of its log it keeps meanwhile is not known before.
    pub(super) async fn restore_within_room(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        source: Source<'_>,
        name: &str,
        mark: &str,
    ) -> Answer<Vec<LeftOut>> {
        let places = async { self.storage(found).await.map(Storage::places) };
        let (instance, login) = found.copies();
        let restore = self.restore_as(server, instance, login, source, name, mark);
        match space::unless_full(places, restore).await {
            Ok(restored) => restored,
            Err(full) => drop_database(server, name).await.and(Err(full)),
        }
    }

    /// How much room a copy needs on the server, and whether it is there as far as this host can see.
    pub(super) async fn server_room(&self, found: &ConnectedServers) -> Answer<String> {
        let Storage { bytes, tablespace, here } = self.storage(found).await?;
        let megabytes = bytes.div_ceil(1_000_000);
        let needed = format!(
            "{} needs {megabytes} MB in tablespace {tablespace} for the restored copy, and up to as much for its WAL",
            found.copies().0
        );
        let Some((copy, _)) = here else {
            return Ok(format!("{needed}; its free disk space is unknown: check it there"));
        };
        // The server reuses the log's files, unless something holds them back; so that part is only told.
        space::enough(&copy, bytes)?;
        Ok(format!("{needed}; {} has disk space for the copy", copy.display()))
    }

    /// The same for the preflight checks, which also ask a server on another host.
    pub(super) async fn check_server_room(&self, found: &ConnectedServers) -> Answer<String> {
        let storage = self.storage(found).await?;
        let Some(measured) = self.measured(found, &storage).await else {
            return self.server_room(found).await;
        };
        match measured.too_small(|_| 0) {
            Some(why) => Err(DatabaseCode::BackupPlace.refuse(why)),
            None => Ok(format!("{} has disk space for a copy of {}", found.copies().0, size(storage.bytes))),
        }
    }

    /// Refuses if this host sees that the files of `database` would not fit beside the live one's. Users wait for that copy, so what
    /// cannot be told does not stop it.
    pub(super) async fn room_for(&self, found: &ConnectedServers, database: &str) -> Answer<()> {
        let Ok(Storage { here: Some((place, _)), .. }) = self.storage(found).await else { return Ok(()) };
        let size =
            found.primary.session.value("select pg_database_size($1::text::name)::text", &[&database]).await;
        size.ok().and_then(|size| size.parse().ok()).map_or(Ok(()), |bytes| space::enough(&place, bytes))
    }

    /// How large a copy is, and where it would lie.
    pub(super) async fn storage(&self, found: &ConnectedServers) -> Answer<Storage> {
        let live = Storage::of(&self.inspector(found).await?).await?;
        let Some((instance, login)) = &found.trial_server else { return Ok(live) };
        let there = ServerSession::open(instance, login, Purpose::Inspect).await?.session;
        let place = there.column(TABLESPACE, &[&live.tablespace]).await?.concat();
        let here = Storage::of(&there)
            .await?
            .here
            .map(|(_, data)| (if place.is_empty() { data.clone() } else { PathBuf::from(place) }, data));
        Ok(Storage { here, ..live })
    }
}

impl Storage {
    /// That of the session's database.
    async fn of(target: &PostgresSession) -> Answer<Self> {
        let rows = match target.rows(SIZE, &[]).await {
            Err(refusal) if refusal.code == DatabaseCode::Admin => target.rows(SIZE_ALONE, &[]).await?,
            other => other?,
        };
        let row = rows.into_iter().next().and_then(|row| <[Option<String>; 5]>::try_from(row).ok());
        let Some([Some(size), Some(tablespace), location, data, started]) = row else {
            return Err(DatabaseCode::QueryShape.refuse("cannot read the size of the database"));
        };
        let bytes: u64 = size.parse().map_err(|_| {
            DatabaseCode::QueryShape.refuse(format!("the database size is not a number: {size}"))
        })?;
        let data = data.map(PathBuf::from).filter(|data| runs_here(data, started.as_deref()));
        let location = location.filter(|place| !place.is_empty()).map(PathBuf::from);
        Ok(Self {
            bytes,
            tablespace,
            here: data.map(|data| (location.unwrap_or_else(|| data.clone()), data)),
        })
    }
}

/// Whether the server whose data are said to lie in `data` is the one that runs on this host: its first process notes there
/// when it began.
fn runs_here(data: &Path, started: Option<&str>) -> bool {
    let noted = fs::read_to_string(data.join("postmaster.pid")).ok();
    let noted = noted.as_deref().and_then(|text| text.lines().nth(2)?.trim().parse::<u64>().ok());
    let started = started.and_then(|text| text.parse::<u64>().ok());
    noted.zip(started).is_some_and(|(noted, started)| noted.abs_diff(started) <= START_SLACK)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_directory_of_another_server_is_not_taken_for_this_one() {
        let home = tempfile::tempdir().unwrap();
        assert!(!runs_here(home.path(), Some("1000")), "nothing runs there");
        fs::write(home.path().join("postmaster.pid"), "17\n/data\n1000\n5432\n").unwrap();
        assert!(runs_here(home.path(), Some("1001")));
        assert!(!runs_here(home.path(), Some("9000")), "it was restored from another host");
        assert!(!runs_here(home.path(), None));
    }
}
