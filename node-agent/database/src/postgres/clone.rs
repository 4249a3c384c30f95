//! Backup sets that the server makes and keeps by itself: a copy of the closed database's files, at the speed of its disk. Such a set
//! has no file of its own; its manifest names the database.
//!
//! A copy of files is exact by construction, so no row is compared, neither now nor after a restore. The catalogs are compared, and
//! the server is asked whether anybody wrote to the copy. Sizes tell nothing: autovacuum is kept out while the server copies, and
//! shortens files as soon as that is done.

use super::{
    Found, Postgres, catalog,
    equal::subscriptions,
    ledger::Server,
    lost_copy::RETAKEN,
    restore::{Source, drop_database, give_settings, properties, settle},
    sequences,
    session::{Purpose, Session},
    shared, sql,
    swap::alone_in,
};
use crate::{
    Answer, DatabaseCode,
    acts::{Made, Proven, Reach},
    backup::{
        compare::Description,
        manifest::{COPY, Proof, Reprinted},
        set::BackupSet,
    },
    door::login::LOGIN_MAX,
};
use lockkeeper_core::ids::{ClusterId, Token};

/// Names the copy's number, which it keeps when a rollback renames it.
pub(super) const OID: &str = "copy-oid";

/// Names the positions of its sequences there.
const SEQUENCES: &str = "sequences";

/// Names the timeline on which it was taken.
pub(super) const TIMELINE: &str = "timeline";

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
pub(super) async fn outline(session: &Session) -> Answer<String> {
    Ok(text(&catalog::read(session).await?.whole()))
}

/// The same, read in the way in which `proven` was: sets of 0.2.0 include the positions of sequences.
pub(super) async fn outline_like(session: &Session, proven: &str) -> Answer<String> {
    let catalog = catalog::read(session).await?;
    let whole = text(&catalog.whole());
    Ok(if whole == proven { whole } else { text(&catalog.replicated()) })
}

/// Refuses unless the session's database is what `copy` was verified as. Sequences may stand further on.
pub(super) async fn as_verified(session: &Session, copy: &str, set: &BackupSet, proof: &Proof) -> Answer<()> {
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
pub(super) async fn unwritten(session: &Session, copy: &str) -> Answer<()> {
    match session.value(WRITTEN, &[]).await?.as_str() {
        "0" => Ok(()),
        written => Err(DatabaseCode::BackupDiffers
            .refuse(format!("the copy {copy} was modified: the server counts {written} written rows"))),
    }
}

fn text(catalog: &Description) -> String {
    let hash = blake3::hash(format!("{catalog:?}").as_bytes());
    format!("{EXACT}{}", &hash.to_hex()[..32])
}

/// From PostgreSQL 18 on, lets this session's copies share their blocks with the original, where the file system can.
const CLONE_FILES: &str = "
    select set_config(name, 'clone', false) from pg_settings where name = 'file_copy_method' and 'clone' = any(enumvals)";

/// PostgreSQL before 15 knows no other way.
fn strategy(version: u32) -> &'static str {
    if version >= 15 { " strategy file_copy" } else { "" }
}

/// Where the system sorts in another way since its last upgrade, a server refuses to copy a database, unless the copy says the same of
/// itself: it is as good as the original.
async fn sorted_by(server: &Session, database: &str) -> Answer<String> {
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

    /// By day nobody can copy it; but who may is known, and whether a restore could give it its settings back.
    pub(super) async fn may_copy(&self, found: &Found) -> Answer<String> {
        let (session, name) = (&found.primary.session, &self.spec.name);
        match session.value(MAY_COPY, &[name]).await?.as_str() {
            "true" => {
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
            _ => Err(DatabaseCode::Admin.refuse(format!(
                "{0} may not copy {name}: grant it the role that owns the database, and alter role {0} createdb",
                found.login.user
            ))),
        }
    }

    /// Copies the live database while nobody is in it. What an earlier rollout kept so goes first: the room is for one.
    pub(super) async fn copy_files(&self, found: &Found, group: &ClusterId, token: Token) -> Answer<Made> {
        let name = format!("lk_copy_{}_{}_{}", self.name, token.generation.0, token.index.0);
        if name.len() > LOGIN_MAX {
            return Err(DatabaseCode::LoginName.refuse(format!("{name} is too long for a database's name")));
        }
        let instance = &found.primary.instance;
        let target = self.target(instance, &found.login, Purpose::Inspect).await?;
        let (mut make, properties) = properties(&target).await?;
        make.insert(SEQUENCES.to_owned(), sequences::positions(&target).await?);
        make.insert(TIMELINE.to_owned(), found.place.timeline.to_string());
        drop(target);
        let server = Server::open(instance, &found.login, Purpose::Restore).await?.session;
        let mark = self.copy_mark(group);
        let earlier =
            "select datname::text from pg_database where shobj_description(oid, 'pg_database') = $1";
        for earlier in server.column(earlier, &[&mark]).await? {
            drop_database(&server, &earlier).await?;
        }
        self.server_room(found).await?;
        // The server would look only every tenth of a second whether it is gone.
        self.leave();
        self.duplicate(found, &server, &self.spec.name, &name, &mark).await?;
        server.run(&format!("alter database {} allow_connections false", sql::name(&name))).await?;
        make.insert(
            OID.to_owned(),
            server.value("select oid::text from pg_database where datname = $1", &[&name]).await?,
        );
        make.insert(COPY.to_owned(), name);
        Ok((make, properties))
    }

    /// Makes `to` of the files of `from`, into which nobody comes until it is done. Only Lockkeeper may enter it.
    pub(super) async fn duplicate(
        &self,
        found: &Found,
        server: &Session,
        from: &str,
        to: &str,
        mark: &str,
    ) -> Answer<()> {
        let other = Server::open(&found.primary.instance, &found.login, Purpose::Ledger).await?.session;
        let name = sql::name(to);
        let copy = format!(
            "create database {name} template {}{}{} connection limit 0",
            sql::name(from),
            strategy(server.version),
            sorted_by(server, from).await?
        );
        let clones = !server.column(CLONE_FILES, &[]).await?.is_empty();
        match alone_in(server, &other, from, &copy).await {
            // Some kernels and file systems refuse the system call.
            Err(refusal) if clones && refusal.code == DatabaseCode::Statement => {
                tracing::warn!(%refusal, "cannot clone the database's files; copying them");
                server.run("set file_copy_method = copy").await?;
                alone_in(server, &other, from, &copy).await?;
            }
            copied => copied?,
        }
        for statement in [
            format!("comment on database {name} is {}", sql::literal(mark)),
            format!("revoke connect, temporary on database {name} from public"),
            format!("alter database {name} connection limit -1"),
        ] {
            server.run(&statement).await?;
        }
        Ok(())
    }

    /// That the copy is there, and is by its catalog what the live database is, and was not written to.
    pub(super) async fn prove_files(&self, found: &Found, copy: &str) -> Answer<Proven> {
        let (instance, login) = (&found.primary.instance, &found.login);
        let server = Server::open(instance, login, Purpose::Restore).await?.session;
        let name = sql::name(copy);
        server.run(&format!("alter database {name} allow_connections true")).await?;
        let compared = async {
            let beside = self.in_copy(found, copy).await?;
            let live = self.target(instance, login, Purpose::ReadAll).await?;
            let (there, here) = futures::try_join!(catalog::read(&live), catalog::read(&beside))?;
            self.same(&there.whole().into_inventory(), &here.whole().into_inventory())?;
            unwritten(&beside, copy).await?;
            Ok((there.to_string(), text(&there.replicated()), subscriptions(&live).await?))
        };
        let compared = compared.await;
        server.run(&format!("alter database {name} allow_connections false")).await?;
        let (told, held, otherwise) = compared?;
        Ok(Proven {
            told: format!("the server's own copy {copy} is equal in {told}"),
            content: held.clone(),
            reprinted: Reprinted { copy: held.clone(), live: held, otherwise, sampled: Vec::new() },
        })
    }

    /// Puts what the copy holds into the new database `beside`. The copy stays: it may be needed once more.
    pub(super) async fn copy_back(
        &self,
        found: &Found,
        server: &Session,
        (copy, source): (&str, Source<'_>),
        (set, proof): (&BackupSet, &Proof),
        beside: &str,
        mark: &str,
    ) -> Answer<()> {
        self.room_for(found, copy).await?;
        self.duplicate(found, server, copy, beside, mark).await?;
        let filled = async {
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

    /// Removes the copy of a set that nobody needs any more.
    pub(super) async fn forget_files(&self, group: &ClusterId, copy: &str) -> Answer<()> {
        let found = self.find_for(Purpose::Restore).await?;
        let server = Server::open(&found.primary.instance, &found.login, Purpose::Restore).await?.session;
        let ours = "select count(*)::text from pg_database where datname = $1 and shobj_description(oid, 'pg_database') = $2";
        if server.value(ours, &[&copy, &self.copy_mark(group)]).await? == "0" {
            return Ok(());
        }
        drop_database(&server, copy).await
    }
}
