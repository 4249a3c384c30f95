//! Every kind of release, and the site's files in and around it. All but [`version`] and `steps` blocks.
//!
//! The agent itself works on [`directories`]. Releases in place, in packages and in images share one interface, and what
//! changes a host runs as a [`Task`] in a process of its own: it has its own mounts, outlives the agent, and works the same
//! in a trial's sandbox. A rollback is a switch to the version that staging has kept.

pub mod clean_up;
mod composed;
pub mod directories;
mod image;
mod in_place;
mod migration_files;
pub(crate) mod packages;
pub(crate) mod record;
pub(crate) mod steps;
mod store;
mod task;
mod tree;
pub mod version;

pub(crate) use composed::future_config;
pub(crate) use in_place::{Installation, is_same_build};
pub use migration_files::{MigrationFiles, Saves};
pub(crate) use migration_files::{Scope, is_temporary};
pub(crate) use store::Held;
pub use store::discard_store;
pub use task::{Migration, RoundTrip, Task};

use crate::{
    HostCode,
    trusted::{self, remove},
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{
    observe::FileFacts,
    step::{
        action::StageRelease,
        release::{Release, ReleaseKind},
    },
    version::Version,
};
use std::{
    fs, io,
    path::{Path, PathBuf},
};

/// In a version's directory: what identifies it. Written last, so staging has finished if it is there.
const DIGEST: &str = "digest";
/// Beside it: what people are told about the staged release, also when it is reused.
const NOTES: &str = "notes";
/// Beside it, for people: every file that goes out of use and may be the site's, one a line.
pub(crate) const UNCERTAIN_FILES: &str = "uncertain-files.txt";

/// Tells a task's lines for people from the output of the commands that it runs.
const TASK_NOTE: &str = "lockkeeper: note: ";

/// The files that a switch takes out of use although they may be the site's.
pub(crate) struct Doubtful {
    /// Those that look like the site's, or else all.
    pub paths: Vec<String>,
    /// Whether any does.
    pub is_likely: bool,
    /// Where the switch keeps them.
    pub kept: PathBuf,
}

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
    /// Whether what was staged, and what it was made from, are still the same. Changes nothing.
    fn is_unchanged(&self) -> bool;
    /// What the switch would do to the site's files. Changes nothing.
    fn preview(&self) -> io::Result<FileFacts>;
    /// Brings an interrupted switch to a state from which the next can begin. Returns whether there was one.
    fn recover(&self) -> io::Result<bool> {
        Ok(false)
    }
    /// Whether a switch has begun and not finished.
    fn is_unfinished(&self) -> bool;
    /// Changes nothing.
    fn doubtful(&self) -> io::Result<Option<Doubtful>> {
        Ok(None)
    }
    /// See [`package_files`].
    fn package_files(&self) -> Vec<String> {
        Vec::new()
    }
    /// Removes a version's directory from the store.
    fn discard(&self, directory: &Path) -> io::Result<()> {
        remove(directory)
    }
}

fn kind(release: &Release) -> Box<dyn Kind + '_> {
    match &release.kind {
        ReleaseKind::InPlace(spec) => Box::new(Installation { release, spec }),
        ReleaseKind::Deb(spec) => Box::new(packages::Packaged::deb(release, spec)),
        ReleaseKind::Rpm(spec) => Box::new(packages::Packaged::rpm(release, spec)),
        ReleaseKind::Image(spec) => match &spec.compose {
            Some(project) => Box::new(composed::Composed { release, image: &spec.name, project }),
            None => Box::new(image::Tagged { release, spec }),
        },
    }
}

pub fn installed(release: &Release) -> Result<String, Failure> {
    kind(&Held::open(release)).installed().map_err(|error| {
        // A slow version command says nothing against the installation.
        let is_slow = error.kind() == io::ErrorKind::TimedOut;
        (if is_slow { HostCode::CommandTimedOut } else { HostCode::NotInstalled }).failure(error.to_string())
    })
}

/// Fails if the release is known not to be stageable.
pub fn check(release: &Release) -> Result<(), Failure> {
    store::check(release)
        .and_then(|()| kind(release).check())
        .map_err(|error| HostCode::NotStaged.failure(error.to_string()))
}

/// Fails unless this host has the version, or can switch to it.
pub fn kept(release: &Release) -> Result<(), Failure> {
    let release = &*Held::open(release);
    let kept = if is_installed(release) { Ok(()) } else { kind(release).kept() };
    kept.map_err(|error| HostCode::NotStaged.failure(format!("release {} is gone: {error}", release.version)))
}

pub fn digest(release: &Release) -> Option<String> {
    staged_digest(&Held::open(release))
}

fn staged_digest(held: &Release) -> Option<String> {
    fs::read_to_string(stored(held, &held.version).join(DIGEST)).ok()
}

/// Whether staging would now give the release that had this digest in a trial.
pub fn is_as_tried(step: &StageRelease, tried: &str) -> bool {
    match &step.release {
        Some(release) => {
            digest(release).is_some_and(|digest| digest == tried) && kind(&Held::open(release)).is_unchanged()
        }
        None if directories::assembly::is_outdated(step).unwrap_or(true) => false,
        None => crate::files::tree::release_hash(directories::stage::content(step), &step.own)
            .is_ok_and(|hash| hash == tried),
    }
}

/// What a switch to the release would do to the site's files.
pub fn files(release: &Release) -> io::Result<FileFacts> {
    let release = &*Held::open(release);
    if is_installed(release) { Ok(FileFacts::default()) } else { kind(release).preview() }
}

pub(crate) fn doubtful(release: &Release) -> io::Result<Option<Doubtful>> {
    kind(&Held::open(release)).doubtful()
}

/// The files and directories of the release's packages, as they are installed now.
pub(crate) fn package_files(release: &Release) -> Vec<String> {
    kind(release).package_files()
}

/// Whether a switch in place was interrupted. One that fails takes itself back, and a package manager's failure looks no different
/// from its crash.
pub(crate) fn was_interrupted(release: &Release) -> bool {
    matches!(release.kind, ReleaseKind::InPlace(_)) && kind(&Held::open(release)).is_unfinished()
}

/// Tells people something from within a task.
pub(crate) fn note(text: &str) {
    use io::Write as _;
    // The install command may not have ended its line.
    let _nobody_reads = writeln!(io::stdout(), "\n{TASK_NOTE}{text}");
}

/// The notes in a task's output.
pub(crate) fn notes_in(output: &str) -> impl Iterator<Item = String> {
    output.lines().filter_map(|line| Some(line.strip_prefix(TASK_NOTE)?.to_owned()))
}

/// Whether a sandbox has discarded files that the install command wrote outside the installation.
pub(crate) fn is_partly_staged(release: &Release) -> bool {
    let release = &*Held::open(release);
    matches!(&release.kind, ReleaseKind::InPlace(spec) if Installation { release, spec }.is_confined())
}

fn is_installed(release: &Release) -> bool {
    kind(release).installed().is_ok_and(|version| version == release.version.as_str())
}

fn stored(release: &Release, version: &Version) -> PathBuf {
    Path::new(&release.store).join(version.as_str())
}

fn stage(release: &Release, expected: &str) -> io::Result<()> {
    let release = &*Held::lock(release)?;
    build_or_reuse(release, expected)?;
    fs::read_to_string(stored(release, &release.version).join(NOTES))
        .unwrap_or_default()
        .lines()
        .for_each(note);
    Ok(())
}

/// A version can be published twice, so what was staged before is used only if it is the `expected` one.
fn build_or_reuse(release: &Release, expected: &str) -> io::Result<()> {
    let kind = kind(release);
    kind.recover()?;
    // The directory of an installed version holds what its rollback needs.
    if staged_digest(release)
        .is_some_and(|digest| (digest == expected && kind.is_reusable()) || is_installed(release))
    {
        return Ok(());
    }
    kind.check()?;
    let build = || {
        store::prune(release, kind.as_ref())?;
        let directory = stored(release, &release.version);
        fs::create_dir_all(&directory)?;
        let digest = kind.stage().inspect_err(|_| drop(remove(&directory)))?;
        fs::write(directory.join(DIGEST), &digest).map(|()| digest)
    };
    let digest = build()?;
    if let ReleaseKind::InPlace(spec) = &release.kind {
        Installation { release, spec }.compare(&digest, expected, build)?;
    }
    store::sync(release)
}

fn switch(release: &Release) -> io::Result<()> {
    if !is_installed(&Held::open(release)) {
        let release = &*Held::lock(release)?;
        let kind = kind(release);
        let was_interrupted = kind.recover()?;
        if !(was_interrupted && is_installed(release)) {
            kind.kept()?;
            kind.switch()?;
        }
        store::record_previous(release)?;
        expect_version(release)?;
    }
    crate::systemd::reload()
}

/// Leaves one version wholly installed. It begins no switch, because a rollback may be under way by now.
fn recover(release: &Release) -> io::Result<()> {
    let release = &*Held::lock(release)?;
    let kind = kind(release);
    if kind.is_unfinished() && !kind.recover()? {
        kind.kept()?;
        kind.switch()?;
    }
    if kind.installed()? == release.version.as_str() {
        store::record_previous(release)?;
    }
    crate::systemd::reload()
}

fn expect_version(release: &Release) -> io::Result<()> {
    match kind(release).installed()? {
        found if found == release.version.as_str() => Ok(()),
        found => fail(format!("after the installation the version is {found}, not {}", release.version)),
    }
}

fn fail<T>(text: String) -> io::Result<T> {
    Err(io::Error::other(text))
}

/// Names the file in an error.
fn about(path: &str) -> impl Fn(io::Error) -> io::Error {
    move |error| {
        io::Error::new(error.kind(), format!("{}: {error}", trusted::shown(Path::new(path)).display()))
    }
}

fn with<'a>(command: &[&'a str], more: &'a [String]) -> Vec<&'a str> {
    command.iter().copied().chain(more.iter().map(String::as_str)).collect()
}
