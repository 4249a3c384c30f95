//! Installs a release that is one file.
//!
//! A copy that is mounted on the file cannot be removed or renamed over, as `install`, `mv`, `tar` and `rsync` do. So the command
//! first gets an overlay of the file's whole directory.

use super::{
    Installation,
    command::{for_others, mount},
};
use crate::{
    release::{
        fail,
        tree::{Root, Writer, name_of},
    },
    spawn::blocking::run,
    trusted,
};
use lockkeeper_core::tree::name;
use lockkeeper_platform::{fs::MetadataExt as _, handle::Handle};
use std::{fs, io, path::Path};

fn opened(root: &Root, path: &[u8]) -> io::Result<Handle> {
    root.open(path)?.map_or_else(|| fail(format!("{} is gone", root.show(path))), Ok)
}

impl Installation<'_> {
    /// Does something while this process and its commands see the file `tree` at the installation's path.
    pub(super) fn in_place_of_single_file(
        &self,
        tree: &Path,
        work: impl Fn() -> io::Result<()>,
    ) -> io::Result<()> {
        let scratch = tree.with_file_name("overlay");
        fs::create_dir_all(&scratch)?;
        mount(&["-t", "tmpfs", "-o", "mode=0700"], Path::new("tmpfs"), &scratch)?;
        let overlaid = self.in_overlay(tree, &scratch, &work);
        run(&["umount", "--lazy", &trusted::shown(&scratch).display().to_string()])?;
        fs::remove_dir(&scratch)?;
        // What it writes beside the file must be real, and it may need a mount that the overlay hides.
        overlaid.or_else(|first| {
            self.in_place_of_installation(tree, work).map_err(|second| {
                io::Error::other(format!("{first}; and when only the file is a copy: {second}"))
            })
        })
    }

    /// What is at the installation's path afterwards becomes `tree`. Fails if anything else in the directory was changed.
    fn in_overlay(&self, tree: &Path, scratch: &Path, work: impl Fn() -> io::Result<()>) -> io::Result<()> {
        let path = Path::new(&self.spec.path);
        let (Some(above), Some(file)) =
            (path.parent().filter(|above| above.parent().is_some()), path.file_name())
        else {
            return fail("a file in / can only be overwritten".to_owned());
        };
        let (file, directory, mut copy) =
            (name_of(Path::new(file)), trusted::directory(above)?, Writer::at(tree)?);
        let (mut upper, mut spare) =
            (Writer::at(&scratch.join("upper"))?, Writer::at(&scratch.join("work"))?);
        upper.copy(b"", &directory)?;
        upper.copy(&file, &opened(&copy.root, b"")?)?;
        spare.make_directory(b"")?;
        let layers = [opened(&upper.root, b"")?, opened(&spare.root, b"")?];
        let [lower, top, spare] = [&directory, &layers[0], &layers[1]].map(|held| for_others(&held.path()));
        let identity = || fs::symlink_metadata(path).map(|found| (found.dev(), found.ino()));
        let (live, options) =
            (identity()?, format!("lowerdir={},upperdir={},workdir={}", lower?, top?, spare?));
        mount(&["-t", "overlay", "-o", &options], Path::new("overlay"), &directory.path())?;
        let done = if identity()? == live { fail(format!("{} has moved", above.display())) } else { work() };
        run(&["umount", "--lazy", &above.display().to_string()])?;
        done?;

        let mut others = Vec::new();
        upper.root.walk(b"", &mut |found, _| {
            others.extend(
                (!found.is_empty() && found != file).then(|| String::from_utf8_lossy(found).into_owned()),
            );
            Ok(found.is_empty())
        })?;
        if !others.is_empty() {
            return fail(format!(
                "the install command also changes {} in {}",
                name::listed(&others),
                above.display()
            ));
        }
        let installed = opened(&upper.root, &file)?;
        if !installed.metadata()?.is_file() {
            return fail(format!("the install command leaves no plain file at {}", path.display()));
        }
        copy.replace(b"", &installed)
    }
}
