//! What `setup --remove` changes on a host.

use super::{
    HostUndo,
    agent::command,
    change::has_group,
    database,
    look::data_directory,
    record::{self, APPLIED, DIRECTORY, SECRETS, SetupRecord, WAITING, about},
    traces::{AGENTS_FILES, KEPT, is_release_note},
};
use crate::{
    cmd::hold,
    systemd::{Systemd, guards},
};
use lockkeeper_adapters::{
    balancer::Nginx, files::matching, release::discard_store, survey::sql::Administrator,
};
use lockkeeper_setup::{Family, removal::RecordEntry};
use std::path::Path;

/// With all that is in them, except what is mounted there.
async fn remove_trees(paths: &[&str]) -> Result<(), String> {
    command(&[&["rm", "-rf", "--one-file-system", "--"], paths].concat()).await
}

async fn upstream(name: &str, command: &[String]) -> Result<(), String> {
    async { Nginx::new(name, command)?.remove().await }.await.map_err(|failure| failure.to_string())
}

async fn entry(record: &SetupRecord, entry: RecordEntry) -> Result<(), String> {
    match &entry {
        RecordEntry::Guard(unit) if unit == lockkeeper_core::compose::GUARD_UNIT => {
            super::containers::disable().await
        }
        RecordEntry::Guard(unit) => {
            guards::disable(&Systemd::default(), unit).map(drop).map_err(|error| error.to_string())
        }
        RecordEntry::Upstream(name) => upstream(name, &[]).await,
        RecordEntry::Hold(target) => {
            hold::set(target, false, false).await.map_err(|failure| failure.to_string())?;
            record.forget(|other| *other == entry)
        }
        RecordEntry::Login(family, port) => {
            database::remove_login(&Administrator::new(*family, *port), record).await
        }
        RecordEntry::ServiceLogin(family, service) => {
            database::remove_login(&Administrator::new(*family, 0).inside(service), record).await
        }
        RecordEntry::Rule(port, rule) => {
            database::remove_rule(&Administrator::new(Family::Postgres, *port), record, rule).await
        }
        RecordEntry::Package(kind) if kind == "deb" => {
            command(&["apt-get", "-q", "-y", "-o", "DPkg::Lock::Timeout=100", "purge", "lockkeeper"]).await
        }
        RecordEntry::Package(_) => command(&["rpm", "-e", "lockkeeper"]).await,
        RecordEntry::Group if has_group().await? => command(&["groupdel", "lockkeeper"]).await,
        RecordEntry::Group => Ok(()),
        // These are described by their paths.
        RecordEntry::Secret(_) | RecordEntry::Settings | RecordEntry::Program => {
            record::remove(entry.describe())
        }
        RecordEntry::Unit => {
            record::remove(entry.describe())?;
            command(&["systemctl", "daemon-reload"]).await
        }
        RecordEntry::Complete
        | RecordEntry::LineEnd(_)
        | RecordEntry::RemovalBegun
        | RecordEntry::DatabaseDone
        | RecordEntry::LoginStays
        | RecordEntry::Kept(_) => record.forget(|other| *other == entry),
    }
}

pub async fn make(undo: HostUndo) -> Result<(), String> {
    let record = &SetupRecord::default();
    match undo {
        HostUndo::Note(entries, applied) => {
            if let Some(applied) = applied {
                record::directory(DIRECTORY, 0o755).and_then(|()| record::write(APPLIED, &applied, 0o600))?;
            }
            entries.iter().try_for_each(|entry| record.add(entry))
        }
        HostUndo::StopAgent => {
            command(&["systemctl", "disable", "lockkeeper"]).await?;
            command(&["systemctl", "stop", "lockkeeper"]).await?;
            let _had_not_failed = command(&["systemctl", "reset-failed", "lockkeeper"]).await;
            Ok(())
        }
        HostUndo::Upstream(name, command) => upstream(&name, &command).await,
        HostUndo::Entry(one) => entry(record, one).await,
        HostUndo::Store(path) => {
            discard_store(&path).map_err(about(&path))?;
            record::remove_empty(["/var/lib/lockkeeper-releases"]);
            Ok(())
        }
        HostUndo::ReleaseNotes(path) => {
            let notes = record::names(&path)?.into_iter().filter(|name| is_release_note(name));
            let notes = Vec::from_iter(notes.map(|name| Path::new(&path).join(name).display().to_string()));
            remove_trees(&Vec::from_iter(notes.iter().map(String::as_str))).await
        }
        HostUndo::Data => {
            let data = data_directory();
            let own = Vec::from_iter(
                AGENTS_FILES.split_whitespace().map(|name| data.join(name).display().to_string()),
            );
            remove_trees(&Vec::from_iter(own.iter().map(String::as_str))).await?;
            record::remove_empty(KEPT.map(|(name, _)| data.join(name)));
            Ok(())
        }
        HostUndo::Record => {
            remove_trees(&[WAITING, "/run/lockkeeper-commands"]).await?;
            let files = matching(Path::new("/run"), "lockkeeper-guard-*.allowed").into_iter();
            files.chain([APPLIED.into(), record.0.clone()]).try_for_each(record::remove)?;
            record::remove_empty([SECRETS, DIRECTORY, lockkeeper_agent::settings::DATA]);
            Ok(())
        }
    }
}
