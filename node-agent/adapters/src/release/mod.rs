//! Releases in place, in packages and in images, behind one interface. All of it blocks.
//!
//! What changes a host runs as a [`Task`] in a process of its own: it has its own mounts, outlives the agent, and works the same
//! in a trial's sandbox. A rollback is a switch to the version that staging has kept.

mod deb;
mod image;
mod in_place;
mod packages;
mod rpm;
mod skipped;
mod task;

pub(crate) use in_place::saved_tree;
pub use task::{Migration, Task};

use crate::HostCode;
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    step::release::{Release, ReleaseKind},
    version::Version,
};
use lockkeeper_platform::fs::{DirBuilderExt, MetadataExt};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// In a version's directory: what identifies it. Written last, so staging has finished if it is there.
const DIGEST: &str = "digest";
/// In the store: the version before the last switch, which a rollback may still need.
const PREVIOUS: &str = "previous";

/// One kind of release.
trait Kind {
    /// The installed version; an error unless it is installed completely.
    fn installed(&self) -> io::Result<String>;
    /// Fails if staging is known to fail. Changes nothing.
    fn check(&self) -> io::Result<()>;
    /// Prepares the switch and its rollback, and returns the new version's digest.
    fn stage(&self) -> io::Result<String>;
    /// Fails unless what a switch needs is still there.
    fn kept(&self) -> io::Result<()>;
    /// Whether what was staged earlier can be used as it is.
    fn is_reusable(&self) -> bool;
    /// Installs the version, from any state that an interrupted switch may leave.
    fn switch(&self) -> io::Result<()>;
}

fn kind(release: &Release) -> Box<dyn Kind + '_> {
    match &release.kind {
        ReleaseKind::InPlace(spec) => Box::new(in_place::Tree { release, spec }),
        ReleaseKind::Deb(spec) => Box::new(packages::Packaged { release, spec, manager: &deb::Dpkg }),
        ReleaseKind::Rpm(spec) => Box::new(packages::Packaged { release, spec, manager: &rpm::Rpm }),
        ReleaseKind::Image(spec) => Box::new(image::Tagged { release, spec }),
    }
}

/// The installed version.
pub fn installed(release: &Release) -> Result<String, Failure> {
    kind(release).installed().map_err(|error| HostCode::NotInstalled.failure(error.to_string()))
}

/// Fails if the release is known not to be stageable.
pub fn check(release: &Release) -> Result<(), Failure> {
    kind(release).check().map_err(|error| HostCode::NotStaged.failure(error.to_string()))
}

/// Fails unless this host has the version, or can switch to it.
pub fn kept(release: &Release) -> Result<(), Failure> {
    let kept = if is_installed(release) { Ok(()) } else { kind(release).kept() };
    kept.map_err(|error| HostCode::NotStaged.failure(format!("release {} is gone: {error}", release.version)))
}

/// The digest of the staged release.
pub fn digest(release: &Release) -> Option<String> {
    fs::read_to_string(stored(release, &release.version).join(DIGEST)).ok()
}

fn is_installed(release: &Release) -> bool {
    kind(release).installed().is_ok_and(|version| version == release.version.as_str())
}

fn stored(release: &Release, version: &Version) -> PathBuf {
    Path::new(&release.store).join(version.as_str())
}

fn lock(release: &Release) -> io::Result<fs::File> {
    // It may lie in a directory of the application's user, and what is in it gets deleted.
    if fs::symlink_metadata(&release.store)
        .is_ok_and(|found| !found.is_dir() || found.uid() != lockkeeper_platform::process::user())
    {
        return fail(format!("{} is a link, or belongs to another user; move it away", release.store));
    }
    for version in [&release.version, &release.replaces] {
        fs::DirBuilder::new().recursive(true).mode(0o700).create(stored(release, version))?;
    }
    let lock = fs::File::open(&release.store)?;
    lock.lock()?;
    Ok(lock)
}

/// A version can be published twice, so what was staged before is used only if it is the `expected` one.
fn stage(release: &Release, expected: &str) -> io::Result<()> {
    let (_lock, kind) = (lock(release)?, kind(release));
    if digest(release).is_some_and(|digest| digest == expected) && kind.is_reusable() {
        return Ok(());
    }
    kind.check()?;
    let previous = fs::read_to_string(Path::new(&release.store).join(PREVIOUS)).unwrap_or_default();
    for entry in fs::read_dir(&release.store)? {
        let path = entry?.path();
        let is = |version: &str| path.file_name().is_some_and(|name| name == version);
        if path.is_dir() && !is(release.replaces.as_str()) && (!is(&previous) || is(release.version.as_str()))
        {
            remove(&path)?;
        }
    }
    let directory = stored(release, &release.version);
    fs::create_dir_all(&directory)?;
    let digest = kind.stage().inspect_err(|_| drop(remove(&directory)))?;
    fs::write(directory.join(DIGEST), digest)?;
    crate::exec::blocking::run(&["sync", "--file-system", &release.store])
}

fn switch(release: &Release) -> io::Result<()> {
    if !is_installed(release) {
        let (_lock, kind) = (lock(release)?, kind(release));
        kind.kept()?;
        fs::write(Path::new(&release.store).join(PREVIOUS), release.replaces.as_str())?;
        kind.switch()?;
        expect_version(release)?;
    }
    if Path::new("/run/systemd/system").is_dir() && !crate::exec::apart::is_inside() {
        crate::exec::blocking::run(&["systemctl", "daemon-reload"])?;
    }
    Ok(())
}

fn expect_version(release: &Release) -> io::Result<()> {
    match kind(release).installed()? {
        found if found == release.version.as_str() => Ok(()),
        found => fail(format!("after the installation the version is {found}, not {}", release.version)),
    }
}

fn remove(path: &Path) -> io::Result<()> {
    match path.symlink_metadata() {
        Ok(found) if found.is_dir() => fs::remove_dir_all(path),
        Ok(_) => fs::remove_file(path),
        Err(_) => Ok(()),
    }
}

fn fail<T>(text: String) -> io::Result<T> {
    Err(io::Error::other(text))
}

/// Names the file in an error.
fn about(path: &str) -> impl Fn(io::Error) -> io::Error {
    move |error| io::Error::other(format!("{path}: {error}"))
}

/// A command with further arguments.
fn with<'a>(command: &[&'a str], more: &'a [String]) -> Vec<&'a str> {
    command.iter().copied().chain(more.iter().map(String::as_str)).collect()
}

/// Writes a new file with the owner and mode of `original`.
fn write_like(original: &str, path: &str, content: &[u8]) -> io::Result<()> {
    remove(Path::new(path))?;
    crate::exec::blocking::run(&[
        "cp",
        "--attributes-only",
        "--preserve=all",
        "--dereference",
        original,
        path,
    ])?;
    fs::write(path, content)
}
