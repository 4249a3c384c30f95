//! The directory that is being assembled. Nobody else gets into it until it is whole.

use super::inputs::Inputs;
use crate::{
    files::{
        failed,
        tree::{inside, metadata},
        write::{copy_entry, give_away_like, make_private, write_like},
    },
    trusted,
};
use lockkeeper_agent::host::Failure;
use lockkeeper_platform::fs::MetadataExt as _;
use std::{
    collections::BTreeMap,
    fs,
    io::Read,
    path::{Path, PathBuf},
};
use walkdir::DirEntry;

pub(super) struct Output<'a> {
    inputs: &'a Inputs<'a>,
    root: &'a Path,
    /// Each directory in it, and the one of the release in use whose owner and mode it gets.
    directories: BTreeMap<PathBuf, PathBuf>,
}

impl<'a> Output<'a> {
    pub(super) fn create(inputs: &'a Inputs<'a>, root: &'a Path) -> Result<Self, Failure> {
        make_private(root)?;
        Ok(Self { inputs, root, directories: [(PathBuf::new(), inputs.base.clone())].into() })
    }

    /// Makes a directory and those above it. Returns its model in the release in use.
    pub(super) fn directory(&mut self, path: &Path) -> Result<PathBuf, Failure> {
        if let Some(model) = self.directories.get(path) {
            return Ok(model.clone());
        }
        let (above, same) = (self.parent_of(path)?, self.inputs.base.join(path));
        let model = if same.symlink_metadata().is_ok_and(|found| found.is_dir()) { same } else { above };
        make_private(&self.root.join(path))?;
        self.directories.insert(path.to_owned(), model.clone());
        Ok(model)
    }

    fn parent_of(&mut self, path: &Path) -> Result<PathBuf, Failure> {
        self.directory(path.parent().unwrap_or(Path::new("")))
    }

    /// Copies an entry of the release in use.
    pub(super) fn copy(&mut self, entry: &DirEntry) -> Result<(), Failure> {
        let path = inside(&self.inputs.base, entry);
        if entry.file_type().is_dir() {
            return self.directory(path).map(drop);
        }
        self.parent_of(path)?;
        copy_entry(entry, &self.root.join(path))
    }

    /// Writes a file with the owner and mode of the site's file of that name, or else with the owner of its directory.
    pub(super) fn write(&mut self, path: &str, content: impl Read, is_program: bool) -> Result<(), Failure> {
        let (model, target) = (self.parent_of(Path::new(path))?, self.root.join(path));
        // The module tool changes a web archive as the owner of its directory.
        let replaced =
            self.inputs.site.get(path).filter(|entry| entry.file_type().is_file() && !path.ends_with(".war"));
        let (like, mode) = match replaced.map(metadata).transpose()? {
            Some(found) => (found.clone(), found.mode() & 0o777),
            None => {
                let found =
                    trusted::itself(&model).and_then(fs::metadata).map_err(failed("inspecting", &model))?;
                (found, if is_program { 0o755 } else { 0o644 })
            }
        };
        trusted::remove(&target).map_err(failed("replacing", &target))?;
        write_like(&target, content, &like, mode)
    }

    /// Gives the directories to their owners, the deepest first.
    pub(super) fn finish(self) -> Result<(), Failure> {
        self.directories
            .iter()
            .rev()
            .try_for_each(|(path, model)| give_away_like(model, &self.root.join(path)))
    }
}
