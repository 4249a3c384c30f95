//! What an installation has to remember between two commands, as files beside the installer's logs.

use super::files;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::version::Version;
use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

const UNCONFIGURED: &str = "unconfigured";

/// Their directory.
#[derive(Debug, Clone, Copy)]
pub struct Notes<'a>(pub &'a Path);

/// One file, which may not exist.
#[derive(Debug)]
pub struct NoteFile(pub PathBuf);

impl NoteFile {
    pub fn exists(&self) -> bool {
        self.0.exists()
    }

    pub(super) fn read(&self) -> Result<Option<String>, Failure> {
        match fs::read_to_string(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            read => read.map(Some).map_err(files(&self.0)),
        }
    }

    /// Writes it to the disk: the server may be restarted during an installation.
    pub fn write(&self, text: &str) -> Result<(), Failure> {
        let written = fs::File::create(&self.0).and_then(|mut file| {
            file.write_all(text.as_bytes())?;
            lockkeeper_platform::fs::sync_all(&file)
        });
        written.map_err(files(&self.0))
    }

    pub fn remove(&self) -> Result<(), Failure> {
        match fs::remove_file(&self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(files(&self.0)),
        }
    }
}

impl Notes<'_> {
    pub(super) fn path(self, package: &str, extension: &str) -> PathBuf {
        self.0.join(format!("{}.{extension}", package.replace(['/', '\\'], "_")))
    }

    /// This server has the product, although it was uninstalled for a moment.
    pub(super) fn removed(self, package: &str) -> NoteFile {
        NoteFile(self.path(package, "removed"))
    }

    /// The full version that a release had before it was upgraded.
    pub(super) fn build(self, package: &str, release: &Version) -> NoteFile {
        NoteFile(self.path(package, &format!("{release}.build")))
    }

    /// The package was installed from scratch and has no configuration yet. Holds the package's name.
    pub fn unconfigured(self, package: &str) -> NoteFile {
        NoteFile(self.path(package, UNCONFIGURED))
    }

    /// An installation from scratch was configured on this server.
    pub fn configured(self) -> NoteFile {
        NoteFile(self.0.join("configured"))
    }

    /// The packages that wait for their configuration, sorted.
    pub fn to_configure(self) -> Result<Vec<String>, Failure> {
        let entries = match fs::read_dir(self.0) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(files(self.0))?,
        };
        let mut packages = Vec::new();
        for entry in entries {
            let path = entry.map_err(files(self.0))?.path();
            if path.extension().is_some_and(|extension| extension == UNCONFIGURED) {
                packages.extend(NoteFile(path).read()?);
            }
        }
        packages.sort();
        Ok(packages)
    }
}
