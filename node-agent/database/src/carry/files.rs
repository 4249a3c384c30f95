//! The directory `carry` of a backup set. The set's manifest does not cover it.

use crate::{
    Answer,
    backup::set::{CARRY, place},
    shared::durable,
};
use lockkeeper_platform::fs::OpenOptionsExt as _;
use serde::{Serialize, de::DeserializeOwned};
use std::{
    fs::{self, File, OpenOptions, TryLockError},
    io::{self, BufReader, BufWriter, Write as _},
    path::{Path, PathBuf},
    time::Duration,
};

/// The state of the database that a preview restores.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, serde::Deserialize)]
pub(crate) enum Preview {
    /// It is being restored or written to.
    Unfinished,
    /// It equals the backup, as long as the server says this of it.
    Ready(String),
    /// A restore may be moving its tables.
    Taken,
}

const PREVIEW: &str = "preview.json";

#[derive(Debug, Clone)]
pub(crate) struct Store(PathBuf);

impl Store {
    pub fn of(set: &Path) -> Self {
        Self(set.join(CARRY))
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.join(name)
    }

    fn create(&self, name: &str) -> Answer<File> {
        let (path, mut options) = (self.path(name), OpenOptions::new());
        durable::make_private_dir(&self.0)
            .and_then(|()| options.write(true).create(true).truncate(true).mode(0o600).open(&path))
            .map_err(|error| place("create", &path, &error))
    }

    /// Waits until nobody else on this host previews or restores the backup. Dropping the file ends that.
    pub async fn lock(&self) -> Answer<File> {
        let file = self.create("lock")?;
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(50)).await,
                Err(TryLockError::Error(error)) => return Err(place("lock", &self.0, &error)),
            }
        }
    }

    pub fn put(&self, name: &str, value: &impl Serialize) -> Answer<()> {
        let path = self.path(name);
        durable::make_private_dir(&self.0)
            .and_then(|()| durable::write_private(&path, &serde_json::to_vec(value)?))
            .map_err(|error| place("write", &path, &error))
    }

    pub fn get<T: DeserializeOwned>(&self, name: &str) -> Answer<Option<T>> {
        let path = self.path(name);
        match fs::read(&path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(|error| place("read", &path, &error)),
        }
    }

    pub fn remove(&self, name: &str) -> Answer<()> {
        let path = self.path(name);
        durable::remove_file_if_there(&path).map_err(|error| place("remove", &path, &error))
    }

    pub fn digest(&self, name: &str) -> Answer<String> {
        let (path, mut hasher) = (self.path(name), blake3::Hasher::new());
        File::open(&path)
            .and_then(|mut file| io::copy(&mut file, &mut hasher))
            .map_err(|error| place("read", &path, &error))?;
        Ok(hasher.finalize().to_hex().to_string())
    }

    /// With the time since it was last set.
    pub fn preview(&self) -> Answer<Option<(Preview, Duration)>> {
        let age = fs::metadata(self.path(PREVIEW)).and_then(|file| file.modified()).ok();
        let age = age.and_then(|written| written.elapsed().ok()).unwrap_or(Duration::MAX);
        Ok(self.get(PREVIEW)?.map(|state| (state, age)))
    }

    pub fn set_preview(&self, state: Option<Preview>) -> Answer<()> {
        state.map_or_else(|| self.remove(PREVIEW), |state| self.put(PREVIEW, &state))
    }

    /// Begins a file with a line of JSON for each value.
    pub fn write_lines(&self, name: &str) -> Answer<Lines> {
        Ok(Lines { file: BufWriter::new(self.create(name)?), path: self.path(name) })
    }

    pub fn lines<T: DeserializeOwned>(&self, name: &str) -> Answer<impl Iterator<Item = Answer<T>> + use<T>> {
        let path = self.path(name);
        let file = File::open(&path).map_err(|error| place("open", &path, &error))?;
        Ok(io::BufRead::lines(BufReader::new(file)).map(move |line| {
            line.and_then(|line| Ok(serde_json::from_str(&line)?))
                .map_err(|error| place("read", &path, &error))
        }))
    }
}

pub(crate) struct Lines {
    file: BufWriter<File>,
    path: PathBuf,
}

impl Lines {
    pub fn push(&mut self, value: &impl Serialize) -> Answer<()> {
        let written = serde_json::to_writer(&mut self.file, value).map_err(io::Error::from);
        written.and_then(|()| self.file.write_all(b"\n")).map_err(|error| place("write", &self.path, &error))
    }

    /// `must_last`: whether it is needed after a power failure.
    pub fn finish(mut self, must_last: bool) -> Answer<()> {
        let synced =
            self.file.flush().and_then(|()| if must_last { durable::sync_file(&self.path) } else { Ok(()) });
        synced.map_err(|error| place("write", &self.path, &error))
    }
}
