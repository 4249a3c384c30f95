//! A container image whose tag stands in a unit or an environment file. Its digest is the image's ID, which is the same
//! whether it was pulled or loaded.

use super::{
    DIGEST, Kind, about, digest, fail, record, stored,
    tree::{Root, Writer},
};
use crate::{
    exec::blocking::ask,
    spawn::{blocking::run, is_in_sandbox},
    trusted,
};
use lockkeeper_core::{
    observe::FileFacts,
    step::release::{Image, Release},
    version::Version,
};
use lockkeeper_platform::fs as platform;
use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

pub(super) struct Tagged<'a> {
    pub release: &'a Release,
    pub spec: &'a Image,
}

impl Tagged<'_> {
    fn reference(&self, version: &Version) -> String {
        format!("{}:{version}", self.spec.name)
    }

    fn id(&self, version: &Version) -> io::Result<String> {
        let id = ask(&[&self.spec.engine, "image", "inspect", "--format={{.Id}}", &self.reference(version)])?;
        Ok(id.trim_start_matches("sha256:").to_owned())
    }

    /// No registry has such an image.
    fn is_local(&self) -> bool {
        self.spec.name.starts_with("localhost/")
    }

    /// The files that this member has, with their texts.
    fn files(&self) -> io::Result<Vec<(&str, String)>> {
        let present = self.spec.files.iter().filter(|file| Path::new(file).exists());
        present.map(|file| Ok((file.as_str(), trusted::read_to_string(file).map_err(about(file))?))).collect()
    }

    fn keep_old(&self) -> io::Result<()> {
        fs::write(stored(self.release, &self.release.replaces).join(DIGEST), self.id(&self.release.replaces)?)
    }
}

impl Kind for Tagged<'_> {
    fn installed(&self) -> io::Result<String> {
        let files = self.files()?;
        let tags: BTreeSet<&str> =
            files.iter().flat_map(|(_, text)| self.spec.tags(text).into_iter().map(|at| &text[at])).collect();
        match Vec::from_iter(tags).as_slice() {
            [tag] => Ok((*tag).to_owned()),
            tags => fail(format!(
                "expected one tag of {} in {}, found {tags:?}",
                self.spec.name,
                self.spec.files.join(", ")
            )),
        }
    }

    fn check(&self) -> io::Result<()> {
        self.id(&self.release.replaces)?;
        if self.is_local() { self.id(&self.release.version).map(drop) } else { Ok(()) }
    }

    fn stage(&self) -> io::Result<String> {
        self.keep_old()?;
        let version = &self.release.version;
        let pulled = if self.is_local() {
            Ok(())
        } else {
            run(&[&self.spec.engine, "pull", &self.reference(version)])
        };
        // A host without access to the registry may have loaded it.
        self.id(version).or_else(|missing| pulled.and(Err(missing)))
    }

    fn kept(&self) -> io::Result<()> {
        // A sandbox cannot reach the engine. The trial has found both images when it staged the release.
        if is_in_sandbox() {
            return Ok(());
        }
        match (self.id(&self.release.version)?, digest(self.release)) {
            (id, Some(staged)) if id != staged => {
                fail(format!("{} is now image {id}, and was {staged}", self.reference(&self.release.version)))
            }
            _ => Ok(()),
        }
    }

    fn is_reusable(&self) -> bool {
        self.kept().and_then(|()| self.keep_old()).is_ok()
    }

    fn is_unchanged(&self) -> bool {
        self.kept().is_ok()
    }

    fn is_unfinished(&self) -> bool {
        self.installed().is_err()
    }

    /// Only the tag changes, and volumes stay.
    fn preview(&self) -> io::Result<FileFacts> {
        Ok(FileFacts::default())
    }

    fn switch(&self) -> io::Result<()> {
        for (file, mut text) in self.files()? {
            for at in self.spec.tags(&text).into_iter().rev() {
                text.replace_range(at, self.release.version.as_str());
            }
            rewrite(file, &text)?;
        }
        Ok(())
    }
}

/// Gives a file of the site another text, at once.
pub(super) fn rewrite(file: &str, text: &str) -> io::Result<()> {
    let real = trusted::resolve(Path::new(file)).map_err(about(file))?;
    let Some(original) = Root::at(&real)?.open(b"")? else { return fail(format!("{file} is gone")) };
    // A copy has the original's owner and permissions.
    let new = PathBuf::from(format!("{}.lockkeeper-new", real.display()));
    Writer::at(&new)?.replace(b"", &original)?;
    let copy = trusted::itself(&new)?;
    fs::write(&copy, text)?;
    platform::sync_file(&copy)?;
    record::rename(&new, &real)
}
