//! Backup sets that the server makes and keeps by itself: a copy of the closed database, block by block. Such a set has no file of its
//! own; its manifest names the database. It is [dumped](super::copy_dump) after the outage.
//!
//! Such a copy is exact by construction, so no row is compared during the outage. The catalogs are compared, and
//! [the server is asked](super::copy_check) whether anybody wrote to the copy. Sizes tell nothing: autovacuum is kept out while the server
//! copies, and shortens files as soon as that is done.

use super::{
    ConnectedServers, Postgres, catalog,
    copy_check::{EPOCH, allow_connections, while_open},
    equal::subscriptions,
    fencing_table::ServerSession,
    lost_copy::RETAKEN,
    restore::{Source, drop_database, give_settings, properties, settle},
    room::Storage,
    sequences,
    session::{PostgresSession, Purpose},
    shared, sql,
    swap::alone_in,
    timescale,
    writes::epoch_of,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Made, Proven},
    backup::{
        compare::Description,
        manifest::{BackupVerification, COPY, Reprinted},
        set::BackupSet,
        space,
    },
    lockout::login::LOGIN_MAX,
};
use lockkeeper_agent::host::Work;
use lockkeeper_core::ids::ClusterId;

/// Names the copy's number, which it keeps when a rollback renames it.
pub(super) const OID: &str = "copy-oid";

/// Names the positions of its sequences there.
const SEQUENCES: &str = "sequences";

/// Names the timeline on which it was taken.
pub(super) const TIMELINE: &str = "timeline";

/// All that a manifest says only of a copy.
pub(super) const OF_COPY: [&str; 5] = [COPY, OID, SEQUENCES, TIMELINE, EPOCH];

/// Begins what such a set is proven to hold. Texts of two kinds are never equal.
const EXACT: &str = "files ";

/// Whether the login may copy the database `$1`, which is no template.
const MAY_COPY: &str = "
    select (r.rolsuper or r.rolcreatedb and pg_has_role(r.oid, d.datdba, 'USAGE'))::text from pg_roles r, pg_database d
    where r.rolname = current_user and d.datname = $1";

/// How often somebody wrote to a copy, whose counters begin at zero. TRUNCATE counts no row but that of its table in the catalog;
/// VACUUM and ANALYZE move none of these.
const WRITTEN: &str = "
    select (pg_stat_get_tuples_updated('pg_class'::regclass)
            + sum(pg_stat_get_tuples_inserted(c.oid) + pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid)))::text
    from pg_class c where c.relkind = 'r' and c.oid >= 16384 or c.oid = 'pg_largeobject'::regclass";

/// The database that a set is a copy of files in; none for a dump.
pub(super) fn copy_of(set: &BackupSet) -> Option<&str> {
    set.manifest.make.get(COPY).map(String::as_str)
}

/// Whether this is what such a set was proven to hold.
pub(super) fn is_exact(held: &str) -> bool {
    held.starts_with(EXACT)
}

/// What a database is by its catalog alone, for sets whose rows nobody compares.
pub(super) async fn outline(session: &PostgresSession) -> Answer<String> {
    Ok(text(&catalog::read(session).await?.whole()))
}

/// The same, read in the way in which `proven` was: sets of 0.2.0 include the positions of sequences.
pub(super) async fn outline_like(session: &PostgresSession, proven: &str) -> Answer<String> {
    let catalog = catalog::read(session).await?;
    let whole = text(&catalog.whole());
    Ok(if whole == proven { whole } else { text(&catalog.replicated()) })
}

/// Refuses unless the session's database is what `copy` was verified as. Sequences may stand further on.
pub(super) async fn as_verified(
    session: &PostgresSession,
    copy: &str,
    set: &BackupSet,
    proof: &BackupVerification,
) -> Answer<()> {
    let held = outline_like(session, &proof.content).await?;
    if held != proof.content {
        return Err(DatabaseCode::BackupDiffers
            .refuse(format!("{copy} is {held} and was verified as {}", proof.content)));
    }
    let is_original = proof.reprinted.otherwise.iter().all(|line| line != RETAKEN);
    let Some(positions) = set.manifest.make.get(SEQUENCES).filter(|_| is_original) else { return Ok(()) };
    match sequences::behind(session, positions).await?.first() {
        None => Ok(()),
        Some(name) => Err(DatabaseCode::BackupDiffers
            .refuse(format!("sequence {name} in {copy} was set back since the backup"))),
    }
}

/// Refuses if the server has counted a write to the session's database, which is `copy`.
pub(super) async fn unwritten(session: &PostgresSession, copy: &str) -> Answer<()> {
    match session.value(WRITTEN, &[]).await?.as_str() {
        "0" => Ok(()),
        written => Err(DatabaseCode::BackupDiffers
            .refuse(format!("the copy {copy} was modified: the server counts {written} written rows"))),
    }
}

fn text(catalog: &Description) -> String {
    let hash = blake3::hash(catalog.stored().as_bytes());
    format!("{EXACT}{}", &hash.to_hex()[..32])
}

/// Why a copy that this server makes could be wrong on a standby or in a server that is recovered from a base backup.
///
/// Before version 15 the log says only "copy this directory", which is replayed with whatever the directory holds by then. A running base
/// backup and a standby that is cut off do not show, so that is safe only where the log is too small for either.
pub(super) async fn why_no_copy(session: &PostgresSession) -> Answer<Option<String>> {
    let [version, level] =
        ["server_version_num", "wal_level"].map(|name| format!("select current_setting('{name}')"));
    let version = session.value(&version, &[]).await?.parse().unwrap_or(0);
    Ok(why_unsafe(version, &session.value(&level, &[]).await?).map(str::to_owned))
}

fn why_unsafe(version: u32, wal_level: &str) -> Option<&'static str> {
    match version {
        ..150_000 if wal_level != "minimal" => Some(
            "before PostgreSQL 15, standbys and base backups may get a copy wrong unless wal_level is minimal",
        ),
        150_000..150_006 | 160_000..160_002 => {
            Some("before PostgreSQL 15.6 and 16.2, a crash or a running base backup may lose files of a copy")
        }
        _ => None,
    }
}

/// Where the system sorts in another way since its last upgrade, a server refuses to copy a database, unless the copy says the same of
/// itself: it is as good as the original.
async fn sorted_by(server: &PostgresSession, database: &str) -> Answer<String> {
    let version =
        "select coalesce(to_jsonb(d)->>'datcollversion', '') from pg_database d where d.datname = $1";
    let version = server.value(version, &[&database]).await?;
    Ok(if version.is_empty() {
        String::new()
    } else {
        format!(" collation_version {}", sql::literal(&version))
    })
}

impl Postgres {
    pub(super) fn copy_mark(&self, group: &ClusterId) -> String {
        format!(
            "backup of {} by lockkeeper for group {group}; drop it when the upgrade is accepted",
            self.name
        )
    }

    /// Refuses unless the login may copy `database`.
    pub(super) async fn has_right_to_copy(&self, found: &ConnectedServers, database: &str) -> Answer<()> {
        if found.primary.session.value(MAY_COPY, &[&database]).await? == "true" {
            return Ok(());
        }
        Err(DatabaseCode::Admin.refuse(format!(
            "{0} may not copy {database}: grant it the role that owns the database, and alter role {0} createdb",
            found.login.user
        )))
    }

    /// Beforehand nobody can copy it. But it is known whether that is safe, who may, and whether a restore could give it its settings back.
    pub(super) async fn may_copy(&self, found: &ConnectedServers) -> Answer<String> {
        let (session, name) = (&found.primary.session, &self.spec.name);
        refuse_unsafe(session).await?;
        self.has_right_to_copy(found, name).await?;
        let (_, properties) = properties(&self.inspector(found).await?).await?;
        // They are set to what they are, and even that is taken back.
        session.begin().await?;
        let tried = async {
            shared::lock(session).await?;
            give_settings(session, &found.login, &properties, name).await
        };
        let tried = tried.await;
        session.rollback().await?;
        tried.map(|()| format!("{} may copy it", found.login.user))
    }

    /// Copies the live database while nobody is in it.
    pub(super) async fn copy_files(&self, found: &ConnectedServers, work: &Work) -> Answer<Made> {
        let (name, server) = (self.database_for("copy", work.token), &found.primary.session);
        if name.len() > LOGIN_MAX {
            return Err(DatabaseCode::LoginName.refuse(format!("{name} is too long for a database's name")));
        }
        refuse_unsafe(server).await?;
        // This login waits for a copy that an earlier attempt has left running.
        let target = self.target(&found.primary.instance, &found.login, Purpose::Inspect).await?;
        let (mut make, properties) = properties(&target).await?;
        make.insert(SEQUENCES.to_owned(), sequences::positions(&target).await?);
        make.insert(TIMELINE.to_owned(), found.place.timeline.to_string());
        drop(target);
        self.drop_earlier_copies(found, work).await?;
        self.server_room(found).await?;
        self.duplicate(found, &self.spec.name, &name, &self.copy_mark(&work.cluster)).await?;
        timescale::keep_scheduler_out(server, &make, &name, true).await?;
        make.insert(
            OID.to_owned(),
            server.value("select oid::text from pg_database where datname = $1", &[&name]).await?,
        );
        make.insert(EPOCH.to_owned(), epoch_of(found, server, &name).await?);
        make.insert(COPY.to_owned(), name);
        Ok((make, properties))
    }

    /// Makes `to` a copy of `from`, into which nobody comes until it is done. The copy is closed, and only Lockkeeper could enter it.
    /// Ends before the server's disk is full.
    pub(super) async fn duplicate(
        &self,
        found: &ConnectedServers,
        from: &str,
        to: &str,
        mark: &str,
    ) -> Answer<()> {
        let places = std::future::ready(self.storage(found).await.map(Storage::places));
        // The server would look only every tenth of a second whether our own session is gone.
        self.leave();
        let open = |purpose| ServerSession::open(&found.primary.instance, &found.login, purpose);
        let (server, other) =
            (open(Purpose::Restore).await?.session, open(Purpose::FencingTable).await?.session);
        // Otherwise the server finishes the copy of a client that has gone, and keeps everybody out of the database meanwhile.
        let _not_on_every_server = server.try_run("set client_connection_check_interval = 200").await?;
        let name = sql::name(to);
        // Every block goes through the log, so that standbys and base backups get the same copy.
        let strategy = if server.version >= 15 { " strategy wal_log" } else { "" };
        let copy = format!(
            "create database {name} template {}{strategy}{} connection limit 0 allow_connections false",
            sql::name(from),
            sorted_by(&server, from).await?
        );
        space::unless_full(places, alone_in(&server, &other, from, &copy)).await??;
        let finish = format!(
            "revoke connect, temporary on database {name} from public; alter database {name} connection limit -1;
             comment on database {name} is {}",
            sql::literal(mark)
        );
        server.run(&finish).await
    }

    /// That the copy is there, and is by its catalog what the live database is, and was not written to.
    pub(super) async fn prove_files(&self, found: &ConnectedServers, copy: &str) -> Answer<Proven> {
        let (instance, login) = (&found.primary.instance, &found.login);
        let server = ServerSession::open(instance, login, Purpose::Restore).await?.session;
        let compared = async {
            let beside = self.in_copy(found, copy).await?;
            let live = self.target(instance, login, Purpose::ReadAll).await?;
            let (there, here) = futures::try_join!(catalog::read(&live), catalog::read(&beside))?;
            self.same(&there.whole().into_inventory(), &here.whole().into_inventory())?;
            unwritten(&beside, copy).await?;
            Ok((there.to_string(), text(&there.replicated()), subscriptions(&live).await?))
        };
        let (told, held, otherwise) = while_open(&server, copy, compared).await?;
        Ok(Proven {
            told: format!("the server's own copy {copy} is equal in {told}"),
            content: held.clone(),
            reprinted: Reprinted { copy: held.clone(), live: held, otherwise, sampled: Vec::new() },
        })
    }

    /// Puts what the copy holds into the new database `beside`. The copy stays: it may be needed once more.
    pub(super) async fn copy_back(
        &self,
        found: &ConnectedServers,
        server: &PostgresSession,
        (copy, source): (&str, Source<'_>),
        (set, proof): (&BackupSet, &BackupVerification),
        beside: &str,
        mark: &str,
    ) -> Answer<()> {
        self.room_for(found, copy).await?;
        self.check_copy(found, copy, set).await?;
        self.duplicate(found, copy, beside, mark).await?;
        let filled = async {
            timescale::keep_scheduler_out(server, source.make, beside, true).await?;
            allow_connections(server, beside, true).await?;
            let session = self.in_copy(found, beside).await?;
            as_verified(&session, copy, set, proof).await?;
            drop(session);
            source.give_back(server, &found.login, beside).await?;
            settle(server, &found.login, source, beside).await?;
            Ok(())
        };
        let filled = filled.await;
        if filled.is_err() {
            drop_database(server, beside).await?;
        }
        filled
    }
}

async fn refuse_unsafe(session: &PostgresSession) -> Answer<()> {
    why_no_copy(session).await?.map_or(Ok(()), |why| Err(DatabaseCode::Unsupported.refuse(why)))
}

#[cfg(test)]
mod tests {
    use super::why_unsafe;

    #[test]
    fn a_copy_is_safe_where_every_block_is_logged_or_nobody_can_replay_the_log() {
        for (version, level) in
            [(150_006, "replica"), (160_002, "logical"), (180_000, "replica"), (140_020, "minimal")]
        {
            assert_eq!(why_unsafe(version, level), None, "{version}");
        }
        for (version, level) in
            [(130_022, "replica"), (140_020, "logical"), (150_005, "replica"), (160_001, "minimal")]
        {
            assert!(why_unsafe(version, level).is_some(), "{version}");
        }
    }
}
