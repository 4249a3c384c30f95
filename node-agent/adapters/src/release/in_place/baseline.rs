//! What the installed release brought, as opposed to what the site has made of it.
//!
//! Lockkeeper knows that of a release that it installed. For any other, it runs the install command with the old version's number:
//! in an empty directory, or else on a copy of the upgraded installation. That works for archives that are still on the host.

use super::{
    Installation,
    build::{copy_tree, written},
    npm, python,
};
use crate::{
    files::wildcard,
    release::{
        Kind as _, remove,
        tree::{Root, Scan, Writer, mount_points},
        with,
    },
    spawn::blocking::run_within,
};
use lockkeeper_core::tree::{Baseline, InstallEffect, Name, Tree};
use lockkeeper_platform::handle::path_of;
use std::{
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

/// Nobody has asked for the old version's side effects. So the command gets no network, sees no process and no socket in /run, and
/// can write only to its scratch tree. The arguments are the mounts to protect, `--`, those to hide, `--`, and the command.
const CONFINED: &str = r#"exec >/dev/null 2>&1
while [ "$1" != -- ]; do [ ! -w "$1" ] || ! mountpoint -q "$1" || mount -o remount,bind,ro "$1" || exit; shift; done; shift
while [ "$1" != -- ]; do mount -t tmpfs tmpfs "$1" || exit; shift; done; shift
exec "$@""#;

const NAMESPACES: [&str; 8] =
    ["unshare", "--mount", "--net", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"];

/// What the command wrote for the old version, and whether it ran to its end.
type OldRun = (Tree, bool);

/// Adds what pip and npm have recorded in `live` about the files that are different in `upgraded`.
pub(in crate::release) fn from_package_records(
    baseline: &mut Baseline,
    new: InstallEffect<'_>,
    live: &Path,
    upgraded: &Path,
) -> io::Result<()> {
    if python::has_packages(new.before) || npm::has_packages(new.before) {
        let live = Root::at(live)?;
        python::complete(baseline, new, &live, &Root::at(upgraded)?);
        npm::complete(baseline, new, &live);
    }
    Ok(())
}

impl Installation<'_> {
    /// `new` is what the command has just done to the copy, and `first` the installation at the first staging.
    pub(super) fn baseline(
        &self,
        first: &Tree,
        new: InstallEffect<'_>,
        data: &[Name],
    ) -> io::Result<Baseline> {
        let earlier = self.old_version();
        let recorded = earlier.staged()?.map(|staged| staged.baseline);
        let mut baseline =
            match recorded.filter(|known| earlier.switches() % 2 == 1 && !known.shipped.is_empty()) {
                Some(mut known) => {
                    let is_needed =
                        known.undecided.iter().any(|path| new.before.get(path) != new.after.get(path));
                    if is_needed && let Some((shipped, succeeded)) = self.run_old(new, data)? {
                        let found = Baseline::from_old_run(shipped, succeeded, first, new);
                        known.undecided.retain(|path| found.undecided.contains(path));
                        known.shipped = found.shipped.into_iter().chain(known.shipped).collect();
                    }
                    known
                }
                None => {
                    let (shipped, succeeded) = self.run_old(new, data)?.unwrap_or_default();
                    Baseline::from_old_run(shipped, succeeded, first, new)
                }
            };
        from_package_records(&mut baseline, new, self.spec.path.as_ref(), &self.new_version().tree(0))?;
        Ok(baseline)
    }

    /// The paths and patterns that the command names, and that match nothing of a release. It can only mean to delete them.
    pub(super) fn targets(&self, baseline: &Baseline, new: InstallEffect<'_>) -> Vec<String> {
        let inside = |word: &'_ str| {
            let path = Path::new(word).strip_prefix(&self.spec.path).unwrap_or(Path::new(word));
            path.strip_prefix(".").unwrap_or(path).components().collect::<PathBuf>().display().to_string()
        };
        let matches =
            |word: &str, tree: &Tree| tree.keys().any(|path| wildcard::covers(word, &path_of(path)));
        let is_deleted = |word: &String| {
            let first = word.split(['/', '*']).next().unwrap_or_default();
            (word.contains('*') || new.before.contains_key(first.as_bytes()))
                && !matches(word, new.after)
                && !matches(word, &baseline.shipped)
        };
        self.words().map(inside).filter(is_deleted).collect()
    }

    /// None unless the old version is installed afterwards.
    fn run_old(&self, new: InstallEffect<'_>, data: &[Name]) -> io::Result<Option<OldRun>> {
        let (path, old) = (self.spec.path.as_str(), self.release.replaces.as_str());
        let for_old = |word: &str| {
            let parts = word.split(path).map(|part| part.replace(self.release.version.as_str(), old));
            parts.collect::<Vec<_>>().join(path)
        };
        let command: Vec<String> = self.spec.install.iter().map(|word| for_old(word)).collect();
        let sources: Vec<String> = self
            .words()
            .filter(|word| word.starts_with('/') && for_old(word) != *word && Path::new(word).exists())
            .map(for_old)
            .collect();
        let has_sources = sources.iter().any(|source| Path::new(source).exists());
        // npm would need the network, and its lock file tells as much.
        let is_npm =
            self.words().any(|word| Path::new(word).ends_with("npm")) && npm::has_packages(new.before);
        if (is_npm && !has_sources) || command == self.spec.install || (!sources.is_empty() && !has_sources) {
            return Ok(None);
        }
        // Without sources on this host, it may be waiting for the network.
        let seconds = if has_sources { 600 } else { 20 };
        let (scratch, mut found) = (self.new_version().0.join("old-release"), None);
        if let Some(top) = Root::at(path)?.open(b"")?.filter(|_| Path::new(path).is_dir()) {
            Writer::at(&scratch)?.copy(b"", &top)?;
            found = self.run_confined(&command, seconds, &scratch)?;
            remove(&scratch)?;
        }
        // Python's packages tell as much, and pip would need the network.
        if found.is_none() && (has_sources || !python::has_packages(new.before)) {
            let mut copy = Writer::at(&scratch)?;
            // The disk may have no space for it, and the upgrade can do without.
            let Ok(Scan { tree: before, .. }) =
                copy_tree(&Root::at(self.new_version().tree(0))?, &mut copy, data)
            else {
                return remove(&scratch).map(|()| None);
            };
            let began = self.new_version().now()?;
            found = self.run_confined(&command, seconds, &scratch)?;
            if let Some((after, _)) = &mut found {
                let written = written(&before, after, &Root::at(&scratch)?, began)?;
                *after = Baseline::default()
                    .after(InstallEffect { before: &before, after, written: &written })
                    .shipped;
            }
            remove(&scratch)?;
        }
        Ok(found)
    }

    fn run_confined(&self, command: &[String], seconds: u64, scratch: &Path) -> io::Result<Option<OldRun>> {
        let real = fs::canonicalize(&self.spec.path)?;
        let protected = mount_points()?.into_iter().filter(|mount| !mount.starts_with(&real));
        let is_unused = |top: &&str| {
            !real.starts_with(top) && !command.iter().any(|word| word.contains(&format!("{top}/")))
        };
        let mut arguments: Vec<String> = protected.map(|mount| mount.display().to_string()).collect();
        arguments.extend(
            ["--", "/run"].into_iter().chain(Some("/tmp").filter(is_unused)).chain(["--"]).map(str::to_owned),
        );
        let confined = [&NAMESPACES[..], &["sh", "-c", CONFINED, "sh"]].concat();
        let (succeeded, is_old) = self.in_place_of_installation(scratch, || {
            // It may fail at a write elsewhere, after it has unpacked the release.
            let ran = self.installer(command).and_then(|command| {
                run_within(&with(&confined, &[arguments, command].concat()), Duration::from_secs(seconds))
            });
            Ok((ran.is_ok(), self.installed().is_ok_and(|version| version == self.release.replaces.as_str())))
        })?;
        let mut found = Scan::default();
        if is_old {
            found.add_tree(&Root::at(scratch)?, b"", &|_| false)?;
        }
        Ok(is_old.then_some((found.tree, succeeded)))
    }
}
