//! What the installed release brought, as opposed to what the site has made of it.
//!
//! Lockkeeper knows that of a release that it installed. For any other, it lets the install command unpack the old version into an
//! empty directory. That works for archives that are still on the host.

use super::Installation;
use crate::{
    exec::blocking::run,
    release::{
        Kind as _, remove,
        tree::{Root, Scan, Writer, mount_points},
        with,
    },
};
use lockkeeper_core::tree::Tree;
use std::{io, path::Path};

/// Nobody has asked for the old version's side effects. So the command gets no network, sees no process and no socket in /run, and
/// can write only to the empty directory. The arguments are the mounts to protect, `--`, those to hide, `--`, and the command.
const CONFINED: &str = r#"exec >/dev/null 2>&1
while [ "$1" != -- ]; do [ ! -w "$1" ] || ! mountpoint -q "$1" || mount -o remount,bind,ro "$1" || exit; shift; done; shift
while [ "$1" != -- ]; do mount -t tmpfs tmpfs "$1" || exit; shift; done; shift
exec "$@""#;

const NAMESPACES: [&str; 8] =
    ["unshare", "--mount", "--net", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc"];

impl Installation<'_> {
    /// Empty if nothing is known. A command without `sources` on this host gets less time: it may be waiting for the network.
    pub(super) fn shipped(&self, has_sources: bool) -> io::Result<Tree> {
        let earlier = self.old_version();
        match earlier.staged()? {
            Some(staged) if earlier.switches() % 2 == 1 && !staged.shipped.is_empty() => Ok(staged.shipped),
            _ => self.unpack_old(if has_sources { "600" } else { "20" }),
        }
    }

    fn unpack_old(&self, seconds: &str) -> io::Result<Tree> {
        let (path, old) = (self.spec.path.as_str(), self.release.replaces.as_str());
        let for_old = |word: &String| {
            word.split(path)
                .map(|part| part.replace(self.release.version.as_str(), old))
                .collect::<Vec<_>>()
                .join(path)
        };
        let command: Vec<String> = self.spec.install.iter().map(for_old).collect();
        let top =
            Root::at(path)?.open(b"")?.filter(|_| command != self.spec.install && Path::new(path).is_dir());
        let Some(top) = top else { return Ok(Tree::new()) };
        let (empty, real) = (self.new_version().0.join("old-release"), Path::new(path).canonicalize()?);
        Writer::at(&empty)?.copy(b"", &top)?;

        let protected = mount_points()?.into_iter().filter(|mount| !mount.starts_with(&real));
        let is_unused = |top: &&str| {
            !real.starts_with(top) && !command.iter().any(|word| word.contains(&format!("{top}/")))
        };
        let mut arguments: Vec<String> = protected.map(|mount| mount.display().to_string()).collect();
        arguments.extend(
            ["--", "/run"].into_iter().chain(Some("/tmp").filter(is_unused)).chain(["--"]).map(str::to_owned),
        );
        arguments.extend(self.as_owner(&command)?);
        let confined = [
            &["timeout", "--foreground", "--signal=KILL", seconds],
            &NAMESPACES[..],
            &["sh", "-c", CONFINED, "sh"],
        ]
        .concat();

        run(&["mount", "--bind", &empty.to_string_lossy(), path])?;
        // It may fail at a write elsewhere, after it has unpacked the release.
        let _version_decides = run(&with(&confined, &arguments));
        let is_old = self.installed().is_ok_and(|version| version == old);
        run(&["umount", "--lazy", path])?;
        let mut found = Scan::default();
        if is_old {
            found.add_tree(&Root::at(&empty)?, b"", &|_| false)?;
        }
        remove(&empty).map(|()| found.tree)
    }
}
