//! What `setup --remove` changes on a host.

use super::{
    Undo,
    agent::command,
    change::has_group,
    database,
    look::data_directory,
    record::{self, APPLIED, DIRECTORY, Record, SECRETS, WAITING, about},
    traces::{AGENTS_FILES, KEPT, is_release_note},
};
use crate::{
    cmd::hold,
    systemd::{Systemd, guards},
};
use lockkeeper_adapters::{
    balancer::Nginx, files::matching, release::discard_store, survey::sql::Administrator,
};
use lockkeeper_setup::{Family, removal::Entry};
use std::path::Path;

/// With all that is in them, except what is mounted there.
async fn remove_trees(paths: &[&str]) -> Result<(), String> {
    command(&[&["rm", "-rf", "--one-file-system", "--"], paths].concat()).await
}

async fn upstream(name: &str, command: &[String]) -> Result<(), String> {
    async { Nginx::new(name, command)?.remove().await }.await.map_err(|failure| failure.to_string())
}

async fn entry(record: &Record, entry: Entry) -> Result<(), String> {
    match &entry {
        Entry::Guard(unit) if unit == lockkeeper_core::compose::GUARD_UNIT => {
            super::containers::disable().await
        }
        Entry::Guard(unit) => {
            guards::disable(&Systemd::default(), unit).map(drop).map_err(|error| error.to_string())
        }
        Entry::Upstream(name) => upstream(name, &[]).await,
        Entry::Hold(holder) => {
            hold::set(holder, false, false).await.map_err(|failure| failure.to_string())?;
            record.forget(|other| *other == entry)
        }
        Entry::Login(family, port) => {
            database::remove_login(&Administrator::new(*family, *port), record).await
        }
        Entry::ServiceLogin(family, service) => {
            database::remove_login(&Administrator::new(*family, 0).inside(service), record).await
        }
        Entry::Rule(port, rule) => {
            database::remove_rule(&Administrator::new(Family::Postgres, *port), record, rule).await
        }
        Entry::Package(kind) if kind == "deb" => {
            command(&["apt-get", "-q", "-y", "-o", "DPkg::Lock::Timeout=100", "purge", "lockkeeper"]).await
        }
        Entry::Package(_) => command(&["rpm", "-e", "lockkeeper"]).await,
        Entry::Group if has_group().await? => command(&["groupdel", "lockkeeper"]).await,
        Entry::Group => Ok(()),
        // These are described by their paths.
        Entry::Secret(_) | Entry::Settings | Entry::Program => record::remove(entry.describe()),
        Entry::Unit => {
            record::remove(entry.describe())?;
            command(&["systemctl", "daemon-reload"]).await
        }
        Entry::Complete
        | Entry::LineEnd(_)
        | Entry::RemovalBegun
        | Entry::DatabaseDone
        | Entry::LoginStays
        | Entry::Kept(_) => record.forget(|other| *other == entry),
    }
}

pub async fn make(undo: Undo) -> Result<(), String> {
    let record = &Record::default();
    match undo {
        Undo::Note(entries, applied) => {
            if let Some(applied) = applied {
                record::directory(DIRECTORY, 0o755).and_then(|()| record::write(APPLIED, &applied, 0o600))?;
            }
            entries.iter().try_for_each(|entry| record.add(entry))
        }
        Undo::StopAgent => {
            command(&["systemctl", "disable", "lockkeeper"]).await?;
            command(&["systemctl", "stop", "lockkeeper"]).await?;
            let _had_not_failed = command(&["systemctl", "reset-failed", "lockkeeper"]).await;
            Ok(())
        }
        Undo::Upstream(name, command) => upstream(&name, &command).await,
        Undo::Entry(one) => entry(record, one).await,
        Undo::Store(path) => {
            discard_store(&path).map_err(about(&path))?;
            record::remove_empty(["/var/lib/lockkeeper-releases"]);
            Ok(())
        }
        Undo::ReleaseNotes(path) => {
            let notes = record::names(&path)?.into_iter().filter(|name| is_release_note(name));
            let notes = Vec::from_iter(notes.map(|name| Path::new(&path).join(name).display().to_string()));
            remove_trees(&Vec::from_iter(notes.iter().map(String::as_str))).await
        }
        Undo::Data => {
            let data = data_directory();
            let own = Vec::from_iter(
                AGENTS_FILES.split_whitespace().map(|name| data.join(name).display().to_string()),
            );
            remove_trees(&Vec::from_iter(own.iter().map(String::as_str))).await?;
            record::remove_empty(KEPT.map(|(name, _)| data.join(name)));
            Ok(())
        }
        Undo::Record => {
            remove_trees(&[WAITING, "/run/lockkeeper-commands"]).await?;
            let files = matching(Path::new("/run"), "lockkeeper-guard-*.allowed").into_iter();
            files.chain([APPLIED.into(), record.0.clone()]).try_for_each(record::remove)?;
            record::remove_empty([SECRETS, DIRECTORY, lockkeeper_agent::settings::DATA]);
            Ok(())
        }
    }
}
