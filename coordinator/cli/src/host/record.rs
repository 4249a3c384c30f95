//! Lockkeeper's files on a host, and the record of which of them `setup` has made.

use crate::files::{Existing, write_text};
use lockkeeper_core::decode;
use lockkeeper_platform::fs::DirBuilderExt as _;
use lockkeeper_setup::removal::RecordEntry;
use std::{
    fs, io,
    path::{Path, PathBuf},
};

pub const DIRECTORY: &str = "/etc/lockkeeper";
pub const SETTINGS: &str = lockkeeper_agent::settings::FILE;
pub const SECRETS: &str = "/etc/lockkeeper/secrets";
/// The applied cluster file, for a removal that continues after the agents were stopped.
pub const APPLIED: &str = "/etc/lockkeeper/removal-cluster.json";
pub const UNIT: &str = "/etc/systemd/system/lockkeeper.service";
pub const PROGRAM: &str = "/usr/local/bin/lockkeeper";
/// Where keys wait until they are fetched.
pub const WAITING: &str = "/var/lib/lockkeeper-setup";

const HEADING: &str = "# What `lockkeeper setup` changed on this host, for `lockkeeper setup --remove`.\n";

/// An error that names its file.
pub fn about(path: impl AsRef<Path>) -> impl Fn(io::Error) -> String {
    move |error| format!("{}: {error}", path.as_ref().display())
}

/// None if the file or directory is not there.
pub fn optional<T>(path: impl AsRef<Path>, done: io::Result<T>) -> Result<Option<T>, String> {
    match done {
        Err(error) if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {
            Ok(None)
        }
        done => done.map(Some).map_err(about(path)),
    }
}

pub fn read(path: impl AsRef<Path>) -> Result<Option<String>, String> {
    Ok(optional(&path, fs::read(&path))?.map(|bytes| decode::lossy(&bytes).into_owned()))
}

pub fn write(path: impl AsRef<Path>, text: &str, mode: u32) -> Result<(), String> {
    write_text(path.as_ref(), text, mode, Existing::Replace).map_err(|error| error.to_string())
}

pub fn remove(path: impl AsRef<Path>) -> Result<(), String> {
    optional(&path, fs::remove_file(&path)).map(drop)
}

/// The names in a directory, in order.
pub fn names(directory: impl AsRef<Path>) -> Result<Vec<String>, String> {
    let entries = fs::read_dir(&directory).and_then(|entries| entries.collect::<io::Result<Vec<_>>>());
    let all = optional(&directory, entries)?.into_iter().flatten();
    let mut all = Vec::from_iter(all.map(|entry| entry.file_name().to_string_lossy().into_owned()));
    all.sort_unstable();
    Ok(all)
}

pub fn secrets() -> Result<Vec<String>, String> {
    Ok(names(SECRETS)?.into_iter().filter(|name| Path::new(SECRETS).join(name).is_file()).collect())
}

/// Makes a directory and those above it. One that exists keeps its mode.
pub fn directory(path: impl AsRef<Path>, mode: u32) -> Result<(), String> {
    fs::DirBuilder::new().recursive(true).mode(mode).create(&path).map_err(about(&path))
}

/// Removes those of these directories that are empty, in this order.
pub fn remove_empty<P: AsRef<Path>>(directories: impl IntoIterator<Item = P>) {
    directories.into_iter().for_each(|directory| drop(fs::remove_dir(directory)));
}

/// The file `setup-changes`. Lines that this release does not know stay as they are.
pub struct SetupRecord(pub PathBuf);

impl Default for SetupRecord {
    fn default() -> Self {
        Self(Path::new(DIRECTORY).join("setup-changes"))
    }
}

impl SetupRecord {
    pub fn entries(&self) -> Result<Vec<RecordEntry>, String> {
        Ok(read(&self.0)?.unwrap_or_default().lines().filter_map(RecordEntry::parse).collect())
    }

    pub fn add(&self, entry: &RecordEntry) -> Result<(), String> {
        let text = match read(&self.0)? {
            Some(text) => text,
            // A release that kept no record has been here.
            None if self.0.with_file_name("agent.toml").exists() => HEADING.to_owned(),
            None => format!("{HEADING}{}\n", RecordEntry::Complete.line()),
        };
        if text.lines().any(|line| line == entry.line()) {
            return Ok(());
        }
        directory(self.0.parent().unwrap_or(&self.0), 0o755)?;
        write(&self.0, &format!("{text}{}\n", entry.line()), 0o644)
    }

    /// Adds it if this file is about to be made.
    pub fn add_if_new(&self, entry: &RecordEntry, path: impl AsRef<Path>) -> Result<(), String> {
        if path.as_ref().exists() { Ok(()) } else { self.add(entry) }
    }

    pub fn forget(&self, which: impl Fn(&RecordEntry) -> bool) -> Result<(), String> {
        let Some(text) = read(&self.0)? else { return Ok(()) };
        let rest = text.split_inclusive('\n').filter(|line| {
            !RecordEntry::parse(line.trim_end_matches('\n')).is_some_and(|entry| which(&entry))
        });
        let rest = String::from_iter(rest);
        if rest == text { Ok(()) } else { write(&self.0, &rest, 0o644) }
    }
}
