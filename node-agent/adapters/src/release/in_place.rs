//! A directory or file at a fixed path.
//!
//! The install command upgrades a copy, which it sees at that path: a virtualenv has its own path in its scripts. A switch is then
//! two renames, and the original is what a rollback returns to.

use super::{DIGEST, Kind, about, expect_version, fail, remove, stored, with};
use crate::exec::blocking::{ask, run};
use lockkeeper_core::{
    decode::trimmed,
    plan::trial::size,
    step::release::{InPlace, Release, version_in},
};
use lockkeeper_platform::fs::{self as platform, MetadataExt};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

const TREE: &str = "tree";
/// Files whose times say when the copy was begun, and when the install command was.
const COPYING: &str = "copying";
const INSTALLING: &str = "installing";

pub(super) struct Tree<'a> {
    pub release: &'a Release,
    pub spec: &'a InPlace,
}

/// Where the version lies while it is not in use.
pub(crate) fn saved_tree(release: &Release) -> PathBuf {
    stored(release, &release.version).join(TREE)
}

impl Tree<'_> {
    fn mark(&self, name: &str) -> PathBuf {
        saved_tree(self.release).with_file_name(name)
    }

    /// A command as the installation's owner runs it, who can change what it would run as root.
    fn as_owner(&self, command: &[String]) -> io::Result<Vec<String>> {
        let found = fs::metadata(&self.spec.path).map_err(about(&self.spec.path))?;
        let account = ask(&["getent", "passwd", &found.uid().to_string()]).unwrap_or_default();
        let home = account.split(':').nth(5);
        let prefix = [
            "setpriv".to_owned(),
            format!("--reuid={}", found.uid()),
            format!("--regid={}", found.gid()),
            if home.is_some() { "--init-groups" } else { "--clear-groups" }.to_owned(),
            "env".to_owned(),
            format!("--chdir={}", if found.is_dir() { &self.spec.path } else { "/" }),
            format!("HOME={}", home.unwrap_or("/")),
        ];
        Ok([&prefix, command].concat())
    }

    /// Files of the installation that were written after it was copied, by their paths in it.
    fn written_since(&self) -> io::Result<Vec<PathBuf>> {
        let since = self.mark(COPYING).metadata()?.modified()?;
        let mut written = Vec::new();
        for entry in walkdir::WalkDir::new(&self.spec.path)
            .min_depth(1)
            .into_iter()
            .filter_entry(|entry| entry.file_name() != "__pycache__")
        {
            let entry = entry?;
            if !entry.file_type().is_dir() && entry.metadata()?.modified()? > since {
                written.extend(entry.path().strip_prefix(&self.spec.path).map(Path::to_owned));
            }
        }
        Ok(written)
    }

    /// Brings such files into the copy, unless the install command has replaced them there.
    fn catch_up(&self) -> io::Result<()> {
        let changed =
            |path: &Path| path.symlink_metadata().ok().map(|found| (found.ctime(), found.ctime_nsec()));
        let Some(installing) = changed(&self.mark(INSTALLING)) else { return Ok(()) };
        let copy = saved_tree(self.release);
        let written = self
            .written_since()?
            .into_iter()
            .filter(|file| changed(&copy.join(file)).is_none_or(|at| at <= installing));
        let (files, copy): (Vec<String>, _) =
            (written.map(|file| file.display().to_string()).collect(), copy.to_string_lossy());
        let command = [
            "env",
            "--chdir",
            &self.spec.path,
            "cp",
            "-a",
            "--parents",
            "--remove-destination",
            "-t",
            &copy,
            "--",
        ];
        files.chunks(200).try_for_each(|some| run(&with(&command, some)))
    }
}

impl Kind for Tree<'_> {
    fn installed(&self) -> io::Result<String> {
        let printed = ask(&with(&[], &self.as_owner(&self.spec.version)?))?;
        Ok(version_in(trimmed(printed.lines().next().unwrap_or_default())).to_owned())
    }

    fn check(&self) -> io::Result<()> {
        let path = &self.spec.path;
        if fs::symlink_metadata(path).map_err(about(path))?.is_symlink() {
            return fail(format!("{path} is a link; use release.kind = \"directories\", or name its target"));
        }
        let is_source = |word: &&String| {
            word.starts_with('/')
                && word.contains(self.release.version.as_str())
                && !word.contains([' ', '*', '['])
                && !Path::new(word).starts_with(path)
        };
        for source in self.spec.install.iter().filter(is_source) {
            fs::metadata(source).map_err(about(source))?;
        }
        let real = fs::canonicalize(path)?;
        match ask(&["findmnt", "--list", "--noheadings", "--output=TARGET"])?
            .lines()
            .find(|mount| Path::new(mount.trim_end()).starts_with(&real))
        {
            Some(mount) => fail(format!(
                "{mount} is a mount point, and cannot move with {path}; mount it elsewhere and link to it"
            )),
            None => Ok(()),
        }
    }

    fn stage(&self) -> io::Result<String> {
        let (path, copy) = (&self.spec.path, saved_tree(self.release).display().to_string());
        let bytes: u64 = walkdir::WalkDir::new(path)
            .into_iter()
            .flatten()
            .flat_map(|entry| entry.metadata())
            .map(|found| found.len())
            .sum();
        let (free, _) = platform::room(Path::new(&self.release.store))?;
        if free < 2 * bytes {
            return fail(format!(
                "copying and upgrading {path} needs {}, and {} are free",
                size(2 * bytes),
                size(free)
            ));
        }
        fs::write(self.mark(COPYING), "")?;
        run(&["cp", "-a", "--reflink=auto", "--no-target-directory", path, &copy])?;
        fs::write(self.mark(INSTALLING), "")?;
        run(&["mount", "--bind", &copy, path])?;
        run(&with(&[], &self.as_owner(&self.spec.install)?))?;
        expect_version(self.release)?;
        run(&["umount", "--lazy", path])?;
        Ok(format!("build {}", uuid::Uuid::now_v7()))
    }

    fn kept(&self) -> io::Result<()> {
        let tree = saved_tree(self.release);
        tree.metadata().map(drop).map_err(about(&tree.to_string_lossy()))
    }

    fn is_reusable(&self) -> bool {
        self.kept().is_ok() && self.written_since().is_ok_and(|files| files.is_empty())
    }

    fn switch(&self) -> io::Result<()> {
        let (path, aside) = (Path::new(&self.spec.path), stored(self.release, &self.release.replaces));
        if path.exists() {
            self.catch_up()?;
            // What has been in use is not a staged release any more.
            [DIGEST, COPYING, INSTALLING, TREE].iter().try_for_each(|name| remove(&aside.join(name)))?;
            platform::rename(path, aside.join(TREE)).map_err(about(&self.spec.path))?;
            platform::sync_directory(&aside)?;
        }
        platform::rename(saved_tree(self.release), path).map_err(about(&self.spec.path))?;
        platform::sync_directory(path.parent().unwrap_or(path))
    }
}
