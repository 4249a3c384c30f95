//! The restore on a server with a binary log. Its readers may see only one database, by a filter on this server or by their own, of
//! which this server knows nothing. So no logged statement leads from one database to another: the failed tables leave without a trace
//! in the log, and the live database is emptied and loaded under its own name.
//!
//! The failed database has a marker until it has all tables. Once that is gone, the live one has nothing but a part of the backup.

use super::{drop_programs, is_kept_of, moves, tables};
use crate::{
    Answer,
    acts::{Reach as _, Restoring},
    backup::set::BackupSet,
    engines::mariadb::{
        Found, MariaDb,
        disks::server_room,
        dump::{ActingAs, FILES},
        marks,
        references::lead_back,
        restore::{made_as, made_with},
        session::MariadbSession,
        sql,
    },
    lockout::principals::no_leak,
    shared::{purpose::Purpose, workspace::Workspace},
};
use lockkeeper_agent::host::Work;

const MARKER: &str = "lk_keeping";

/// Whether this server, or another node of its cluster, writes a binary log.
pub(in crate::engines::mariadb) async fn has_binary_log(session: &MariadbSession) -> Answer<bool> {
    for node in [session].into_iter().chain(session.peers.iter().map(|peer| &peer.session)) {
        if node.value("select @@log_bin").await? != "0" {
            return Ok(true);
        }
    }
    Ok(false)
}

impl MariadbSession {
    /// Whether this login can keep statements out of the binary log. Other Galera nodes log what this one does not, and a provider
    /// keeps the privilege to itself.
    pub(in crate::engines::mariadb) async fn can_skip_log(&self) -> Answer<bool> {
        Ok(self.node.is_none() && self.try_rows("set session sql_log_bin = @@sql_log_bin").await?.is_ok())
    }
}

impl MariaDb {
    /// Replaces the live tables with those of a set that is a whole dump, and keeps the former in `failed`.
    pub(super) async fn replace_tables(
        &self,
        work: &Work,
        found: &Found,
        set: &BackupSet,
        failed: &str,
    ) -> Answer<()> {
        let (session, live) = (&found.server.session, self.spec.name.as_str());
        let kept = format!("select schema_name from information_schema.schemata where {}", is_kept_of(live));
        let logged = self.inside(found, live, Purpose::Restore).await?;
        let unlogged = self.inside(found, live, Purpose::Restore).await?;
        let can_hide = unlogged.can_skip_log().await?;
        if can_hide {
            unlogged.run("set session sql_log_bin = 0").await?;
        }
        let mut unfinished = None;
        for name in session.column(&kept).await? {
            if tables(session, &name).await?.iter().any(|table| table == MARKER) {
                unfinished = Some(name);
            }
        }
        if unfinished.is_some() || tables(session, failed).await?.is_empty() {
            if unfinished.is_none() {
                server_room(session, set.manifest.files.values().map(|file| file.bytes).sum()).await?;
                self.dump_failed_structure(found, set, failed).await?;
            }
            let keeper = can_hide.then_some(&unlogged);
            self.keep_tables(work, found, set, unfinished.as_deref().unwrap_or(failed), keeper).await?;
        } else {
            // Nobody can have used what an earlier attempt has loaded.
            no_leak(&self.sorted(found, None).await?)?;
        }
        let Some(Restoring { act, .. }) = Restoring::begin(self, work, found).await? else { return Ok(()) };
        // Replicas still have the tables that have left here, in whichever attempt.
        let (kept, mut names) = (session.column(&kept).await?, tables(session, live).await?);
        for name in &kept {
            names.extend(tables(session, name).await?);
        }
        names.sort_unstable();
        names.dedup();
        drop_programs(&logged, live).await?;
        act.release().await?;
        logged.run("set session foreign_key_checks = 0").await?;
        for table in names {
            logged.run(&format!("drop table if exists {}", sql::name(&table))).await?;
        }
        self.load_within_room(found, &set.directory, (&FILES[..1], ActingAs::Dumped), live).await?;
        for name in kept.iter().filter(|_| can_hide) {
            lead_back(&unlogged, name, live).await?;
        }
        self.compare_copied_rows(found, set, live).await
    }

    /// Puts the live tables into `failed`: it moves them by an `unlogged` session, or else copies them by a dump.
    async fn keep_tables(
        &self,
        work: &Work,
        found: &Found,
        set: &BackupSet,
        failed: &str,
        unlogged: Option<&MariadbSession>,
    ) -> Answer<()> {
        let (session, live) = (&found.server.session, self.spec.name.as_str());
        self.record_swap(work, found).await?;
        let Some(Restoring { act, .. }) = Restoring::begin(self, work, found).await? else { return Ok(()) };
        self.note_privileges(work, session, set).await?;
        act.release().await?;
        let comment = marks::comment(session, &crate::backup::failed::comment(work.rollout));
        let made = made_as(&made_with(session, live).await?);
        let create = format!("create database if not exists {} {made} {comment}", sql::name(failed));
        unlogged.unwrap_or(session).run(&create).await?;
        let inside = self.inside(found, failed, Purpose::Restore).await?;
        if unlogged.is_some() {
            inside.run("set session sql_log_bin = 0").await?;
        }
        inside.run(&format!("create table if not exists {MARKER} (id int primary key)")).await?;
        // A table with triggers does not move.
        drop_programs(&self.inside(found, live, Purpose::Restore).await?, live).await?;
        if unlogged.is_some() {
            for some in moves::renames(session, live, failed).await?.chunks(moves::AT_ONCE) {
                inside.run(&format!("rename table {}", some.join(", "))).await?;
            }
        } else {
            let workspace = Workspace::below(&self.means.data)?;
            self.dump(found, workspace.path(), live).await?;
            self.load_within_room(found, workspace.path(), (&FILES[..1], ActingAs::Dumped), failed).await?;
        }
        inside.run(&format!("drop table {MARKER}")).await
    }
}
