//! Runs the install and version commands: as whom, and on which tree.

use super::Installation;
use crate::{
    exec::{Job, blocking::first_line, launch::account},
    release::{
        about, fail,
        tree::{Root, Writer},
    },
    spawn::blocking::{ASK_WITHIN, run},
    trusted::{self, Account},
};
use lockkeeper_core::tree::{Name, name};
use lockkeeper_platform::{
    fs::{self as platform, MetadataExt as _},
    handle::path_of,
};
use std::{
    fs, io,
    path::{Component, Path},
};

/// A path that may lead through a handle of this process, as another process must name it.
pub(super) fn for_others(path: &Path) -> io::Result<String> {
    let this = Path::new("/proc").join(fs::read_link("/proc/self")?);
    Ok(path
        .strip_prefix("/proc/self")
        .map_or_else(|_| path.to_owned(), |held| this.join(held))
        .display()
        .to_string())
}

/// Mounts onto what this process holds open, because the application's account may be able to change where a name leads.
pub(super) fn mount(options: &[&str], source: &Path, target: &Path) -> io::Result<()> {
    let (source, target) = (for_others(source)?, for_others(target)?);
    // The newer system calls do not follow the link to a handle.
    let mount = ["env", "LIBMOUNT_FORCE_MOUNT2=always", "mount", "--no-canonicalize"];
    run(&[&mount, options, &[&source, &target]].concat())
}

/// Whether a link's target stays inside a tree, provided that those of all other links do.
fn stays_inside(link: &[u8], target: &Path) -> bool {
    let up = target.components().take_while(|part| *part == Component::ParentDir).count();
    up + 1 < name::upwards(link).count()
        && target.components().skip(up).all(|part| matches!(part, Component::Normal(_) | Component::CurDir))
}

/// Takes out the links by which another account would lead a command of root out of the tree. Returns their paths, targets and owners.
fn take_out_links(tree: &mut Writer) -> io::Result<Vec<(Name, Name, Account)>> {
    let mut links = Vec::new();
    tree.root.walk(b"", &mut |path, handle| {
        let found = handle.metadata()?;
        if found.is_symlink()
            && !stays_inside(path, &path_of(&handle.link_target()?))
            && let Some(directory) = tree.root.metadata(name::split(path).unwrap_or_default().0)?
            && trusted::is_foreign(&found, &directory)
        {
            links.push((path.to_vec(), handle.link_target()?, (found.uid(), found.gid())));
        }
        Ok(true)
    })?;
    links.iter().try_for_each(|(path, ..)| tree.remove(path))?;
    Ok(links)
}

/// It gets root's group only if that is its own.
fn name_of((user, group): Account) -> String {
    if group == 0 { user.to_string() } else { format!("{user}:{group}") }
}

impl Installation<'_> {
    pub(super) fn words(&self) -> impl Iterator<Item = &str> {
        // An argument may be a script for a shell.
        self.spec.install.iter().flat_map(|argument| {
            argument.split(|c: char| c.is_whitespace() || "\"'=;&|<()".contains(c)).chain([argument.as_str()])
        })
    }

    /// The installation's owner, and the directory in which commands run.
    fn owner(&self) -> io::Result<(Account, &Path)> {
        let path = self.spec.path.as_str();
        let found = trusted::entry(Path::new(path)).and_then(fs::symlink_metadata).map_err(about(path))?;
        // A link's owner has chosen what it leads to.
        let is_roots_link = found.is_symlink() && found.uid() == 0;
        let found =
            if is_roots_link { trusted::target(Path::new(path)).and_then(fs::metadata)? } else { found };
        Ok(((found.uid(), found.gid()), Path::new(if Path::new(path).is_dir() { path } else { "/" })))
    }

    /// The first line that the version command prints. Without a declared account it runs as the installation's owner.
    pub(super) fn printed_version(&self) -> io::Result<String> {
        let (owner, directory) = self.owner()?;
        let user = match self.spec.version_user.as_str() {
            "" if owner.0 != 0 => name_of(owner),
            declared => declared.to_owned(),
        };
        let argv = &self.spec.version;
        first_line(&Job {
            dir: directory.display().to_string(),
            needs_home: true,
            ..Job::as_user(&user, argv, ASK_WITHIN)
        })
    }

    /// An install command as the installation's owner. Fails if that is root, and another account decides what it would do.
    pub(super) fn installer(&self, command: &[String]) -> io::Result<Vec<String>> {
        let ((owner, directory), path) = (self.owner()?, Path::new(&self.spec.path));
        let foreign = || {
            account::writer_of_code(command, directory).or_else(|| account::writers_of(path.parent()?).pop())
        };
        if let Some(user) = (owner.0 == 0).then(foreign).flatten() {
            return fail(format!(
                "the install command would run as root, but the account {user} can change a file that it may run, or a \
                 directory above {0}; let only root write those, or give {0} to that account",
                path.display()
            ));
        }
        Ok([account::prefix(&name_of(owner), directory)?, command.to_vec()].concat())
    }

    /// Does something while this process and its commands see `tree` at the installation's path, and an empty store.
    pub(super) fn in_place_of_installation<T>(
        &self,
        tree: &Path,
        work: impl FnOnce() -> io::Result<T>,
    ) -> io::Result<T> {
        let (path, store, mut files) =
            (Path::new(&self.spec.path), Path::new(&self.release.store), Writer::at(tree)?);
        let (Some(source), Some(target)) = (files.root.open(b"")?, Root::at(path)?.open(b"")?) else {
            return fail(format!("{} is gone", path.display()));
        };
        let links = if source.metadata()?.uid() == 0 { take_out_links(&mut files)? } else { Vec::new() };
        let shown_store = trusted::shown(store).display().to_string();
        mount(&["--bind"], &source.path(), &target.path())?;
        // A trial's sandbox lets writes to the store through.
        mount(&["-t", "tmpfs", "-o", "mode=0700"], Path::new("tmpfs"), store)?;
        let done = work();
        run(&["umount", "--lazy", &shown_store, &self.spec.path])?;
        // The command may have replaced any directory.
        let mut files = Writer::at(tree)?;
        for (link, target, (user, group)) in links {
            // As `mkdir -p` makes it.
            if files.root.is_directory(&link)? {
                files.remove_if_empty(&link)?;
            }
            if !files.root.has(&link)?
                && let Ok(place) = files.root.place(&link)
            {
                platform::symlink(path_of(&target), place.path())?;
                platform::lchown(place.path().as_path(), Some(user), Some(group))?;
            }
        }
        done
    }
}
