//! The spool directory of one unit: who may start it, that it started, and how it ended.
//!
//! The directory is made with `mkdir`, which fails if it is there; `started` and `result.json` arrive whole, by link and
//! by rename. Whoever makes `started` first wins for good: a runner, or an agent that declares that nothing will run.

use super::{FORM, RunResult, proc::ProcessIdentity};
use lockkeeper_platform::fs::{self as platform, DirBuilderExt as _, OpenOptionsExt as _, sync_directory};
use serde::{Deserialize, Serialize};
use std::{
    fs,
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

/// The largest record that is written or read, in bytes. Lists that grow with a release belong in `release::record`.
const FILE_MAX: u64 = 64 << 20;

#[derive(Debug, thiserror::Error)]
pub enum SpoolError {
    #[error("{what} {path}: {source}")]
    Io { what: &'static str, path: PathBuf, source: io::Error },
    #[error("{path} cannot be parsed: {why}")]
    Damaged { path: PathBuf, why: String },
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Claim {
    /// This runner runs it.
    Runner(ProcessIdentity),
    /// Nothing ran and nothing ever will: an agent found the directory without a runner.
    Void,
}

#[derive(Debug, Clone)]
pub struct Spool {
    dir: PathBuf,
}

impl Spool {
    /// Names a directory, made or not.
    pub fn at(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into() }
    }

    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// Makes the directory, 0700. `false`: it was there, so this unit was begun before.
    pub fn create(&self) -> Result<bool, SpoolError> {
        let parent = self.dir.parent().unwrap_or(Path::new("/"));
        private_dirs(parent)?;
        match fs::DirBuilder::new().mode(0o700).create(&self.dir) {
            Ok(()) => sync_dir(parent).map(|()| true),
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            Err(source) => Err(SpoolError::Io { what: "making", path: self.dir.clone(), source }),
        }
    }

    /// Claims the unit. `false`: somebody else did.
    pub fn claim(&self, claim: &Claim) -> Result<bool, SpoolError> {
        let path = self.dir.join("started");
        let temporary = self.write_temporary("started", claim)?;
        let linked = fs::hard_link(&temporary, &path);
        let _leftover = fs::remove_file(&temporary);
        match linked {
            Ok(()) => sync_dir(&self.dir).map(|()| true),
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => Ok(false),
            Err(source) => Err(SpoolError::Io { what: "linking", path, source }),
        }
    }

    pub fn claimed(&self) -> Result<Option<Claim>, SpoolError> {
        read_json(&self.dir.join("started"))
    }

    pub fn finish(&self, result: &RunResult) -> Result<(), SpoolError> {
        let path = self.dir.join("result.json");
        let temporary = self.write_temporary("result", result)?;
        platform::rename(&temporary, &path).map_err(|source| SpoolError::Io {
            what: "renaming to",
            path,
            source,
        })?;
        sync_dir(&self.dir)
    }

    pub fn result(&self) -> Result<Option<RunResult>, SpoolError> {
        let path = self.dir.join("result.json");
        let result: Option<RunResult> = read_json(&path)?;
        match result {
            Some(r) if r.form != FORM => {
                Err(SpoolError::Damaged { path, why: format!("format {}, expected {FORM}", r.form) })
            }
            known => Ok(known),
        }
    }

    fn write_temporary(&self, name: &str, value: &impl Serialize) -> Result<PathBuf, SpoolError> {
        let path = self.dir.join(format!(".{name}.{}.tmp", uuid::Uuid::now_v7()));
        write_new(&path, value)?;
        Ok(path)
    }
}

/// Makes a directory with its parents, new ones 0700.
pub fn private_dirs(dir: &Path) -> Result<(), SpoolError> {
    fs::DirBuilder::new().recursive(true).mode(0o700).create(dir).map_err(|source| SpoolError::Io {
        what: "making",
        path: dir.to_owned(),
        source,
    })
}

fn write_new(path: &Path, value: &impl Serialize) -> Result<(), SpoolError> {
    let io = |what, source| SpoolError::Io { what, path: path.to_owned(), source };
    let bytes = serde_json::to_vec(value).map_err(|e| io("encoding", io::Error::other(e)))?;
    if bytes.len() as u64 > FILE_MAX {
        let why = format!("the record has {} bytes, and the limit is {FILE_MAX}", bytes.len());
        return Err(io("writing", io::Error::new(io::ErrorKind::FileTooLarge, why)));
    }
    let mut file = fs::OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)
        .map_err(|e| io("creating", e))?;
    file.write_all(&bytes).map_err(|e| io("writing", e))?;
    platform::sync_all(&file).map_err(|e| io("syncing", e))
}

/// Replaces a small JSON file: written beside, synced, renamed, directory synced. Mode 0600.
pub fn write_json(path: &Path, value: &impl Serialize) -> Result<(), SpoolError> {
    let parent = path.parent().unwrap_or(Path::new("/"));
    private_dirs(parent)?;
    let name = path.file_name().map(|n| n.to_string_lossy().into_owned()).unwrap_or_default();
    let temporary = parent.join(format!(".{name}.{}.tmp", uuid::Uuid::now_v7()));
    write_new(&temporary, value)?;
    platform::rename(&temporary, path).map_err(|source| SpoolError::Io {
        what: "renaming to",
        path: path.to_owned(),
        source,
    })?;
    sync_dir(parent)
}

/// Reads a small JSON file; `None` if it is not there.
pub fn read_json<T: for<'de> Deserialize<'de>>(path: &Path) -> Result<Option<T>, SpoolError> {
    let io = |what, source| SpoolError::Io { what, path: path.to_owned(), source };
    let damaged = |why: String| SpoolError::Damaged { path: path.to_owned(), why };
    let file = match fs::File::open(path) {
        Ok(file) => file,
        Err(e) if e.kind() == io::ErrorKind::NotFound => return Ok(None),
        Err(e) => return Err(io("opening", e)),
    };
    let mut bytes = Vec::new();
    file.take(FILE_MAX + 1).read_to_end(&mut bytes).map_err(|e| damaged(e.to_string()))?;
    if u64::try_from(bytes.len()).unwrap_or(u64::MAX) > FILE_MAX {
        return Err(damaged(format!("larger than {FILE_MAX} bytes")));
    }
    serde_json::from_slice(&bytes).map(Some).map_err(|e| damaged(e.to_string()))
}

/// Reads a record that a step can do without. A damaged one counts as missing, and is kept as `NAME.damaged`.
pub fn read_optional<T: for<'de> Deserialize<'de>>(path: &Path) -> Result<Option<T>, SpoolError> {
    match read_json(path) {
        Err(error @ SpoolError::Damaged { .. }) => {
            let moved = platform::rename(path, path.with_extension("damaged")).is_ok();
            tracing::warn!(%error, moved, "continuing without a damaged record");
            Ok(None)
        }
        read => read,
    }
}

/// Makes the directory's entries durable.
pub fn sync_dir(dir: &Path) -> Result<(), SpoolError> {
    sync_directory(dir).map_err(|source| SpoolError::Io { what: "syncing", path: dir.to_owned(), source })
}

impl From<SpoolError> for lockkeeper_agent::host::Failure {
    fn from(error: SpoolError) -> Self {
        let code = match &error {
            SpoolError::Io { .. } => crate::HostCode::Spool,
            SpoolError::Damaged { .. } => crate::HostCode::SpoolDamaged,
        };
        code.failure(error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spawn::End;

    #[test]
    fn a_unit_is_created_and_claimed_once() {
        let root = tempfile::tempdir().unwrap();
        let spool = Spool::at(root.path().join("spool/unit"));
        assert!(spool.create().unwrap());
        assert!(!spool.create().unwrap());
        assert_eq!(spool.claimed().unwrap(), None);
        assert!(spool.claim(&Claim::Void).unwrap());
        let late = Claim::Runner(ProcessIdentity { pid: 1, started: 1, boot: "b".into() });
        assert!(!spool.claim(&late).unwrap());
        assert_eq!(spool.claimed().unwrap(), Some(Claim::Void));
    }

    #[test]
    fn a_damaged_result_is_refused_by_name() {
        let root = tempfile::tempdir().unwrap();
        let spool = Spool::at(root.path().join("unit"));
        spool.create().unwrap();
        assert!(spool.result().unwrap().is_none());
        let good = RunResult {
            form: FORM,
            end: End::Exited(0),
            stdout: "x".into(),
            stderr: String::new(),
            began_ms: 1,
            ended_ms: 2,
        };
        spool.finish(&good).unwrap();
        assert_eq!(spool.result().unwrap(), Some(good));
        let path = spool.dir().join("result.json");
        let bytes = fs::read(&path).unwrap();
        for cut in 0..bytes.len() {
            fs::write(&path, &bytes[..cut]).unwrap();
            assert!(matches!(spool.result(), Err(SpoolError::Damaged { .. })), "cut at {cut}");
        }
    }

    #[test]
    fn a_record_is_either_readable_or_refused_when_written() {
        let root = tempfile::tempdir().unwrap();
        let path = root.path().join("record.json");
        let largest = "x".repeat(usize::try_from(FILE_MAX).unwrap() - "\"\"".len());
        write_json(&path, &largest).unwrap();
        write_json(&path, &format!("{largest}x")).unwrap_err();
        assert!(read_json(&path).unwrap() == Some(largest));
    }
}
