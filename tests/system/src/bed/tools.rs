//! What the bed needs from the machine: root, installed releases, its own files' place. A missing part is an error
//! that says what is missing, never a skipped test.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::thread;
use std::time::Duration;

use anyhow::{Context, Result, ensure};

use lockkeeper_kit::files::in_tests;
pub use lockkeeper_kit::files::{let_all_pass, path};
pub use lockkeeper_kit::process::script;

use super::process;

/// A first installation fetches some 60 packages twice, or two archives of 160 MB; on a slow line that takes minutes.
const INSTALL_WITHIN: Duration = Duration::from_secs(900);

/// All tests with a bed before one's own.
const ENDS_WITHIN: Duration = Duration::from_secs(7200);

/// The virtual environments of both Kinto releases, shared by all members.
#[derive(Debug, Clone)]
pub struct Releases {
    root: PathBuf,
}

impl Releases {
    /// The environment of one release, for example `20.6.1`.
    pub fn environment(&self, version: &str) -> PathBuf {
        self.root.join(format!("kinto-{version}"))
    }
}

/// Namespaces need root.
pub fn require_root() -> Result<()> {
    ensure!(
        rustix::process::geteuid().is_root(),
        "the bed makes network, mount and process namespaces and needs root: run it with sudo"
    );
    Ok(())
}

/// Installs both Kinto releases in the cache, or finds them there (a stamp file tells).
pub fn releases() -> Result<Releases> {
    Ok(Releases { root: installed("venv", "venvs.sh")? })
}

/// Builds both Keycloak releases for MySQL in the cache, or finds them there; each is a directory named after its version.
pub fn keycloaks() -> Result<PathBuf> {
    installed("keycloak-mysql", "keycloak/releases.sh")
}

/// The directory of this MySQL's programs; see `tests/runner/mysql`.
pub fn mysql(version: &str) -> Result<PathBuf> {
    Ok(process::run(INSTALL_WITHIN, &[path(&in_tests("runner/mysql"))?, version])?.ok()?.trim().into())
}

/// The Python that drives a browser.
pub fn browser() -> Result<PathBuf> {
    Ok(installed("venv", "browser.sh")?.join("browser/bin/python"))
}

pub fn powershell() -> Result<PathBuf> {
    Ok(installed("powershell", "powershell.sh")?.join("bin/pwsh"))
}

/// Where pictures of pages are left for people.
pub fn shots() -> Result<PathBuf> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../target/bed/shots");
    fs::create_dir_all(&directory)?;
    Ok(fs::canonicalize(directory)?)
}

fn installed(product: &str, script: &str) -> Result<PathBuf> {
    let (root, program) = (cache()?.join(product), scripts().join(script));
    process::run(INSTALL_WITHIN, &[path(&program)?, path(&root)?])?
        .ok()
        .with_context(|| format!("installing releases (tests/system/scripts/{script})"))?;
    Ok(root)
}

/// How much of the machine a bed needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Share {
    /// Most of the time it waits for a deadline of its own.
    Light,
    /// Its applications calculate, or people load them all the time.
    Heavy,
}

impl Share {
    const fn places(self) -> usize {
        match self {
            Self::Light => 1,
            Self::Heavy => 2,
        }
    }
}

/// Holds a share of the machine, which has two places a core; waits for other tests' beds to end.
pub fn hold(share: Share) -> Result<Vec<File>> {
    let directory = cache()?;
    fs::create_dir_all(&directory)?;
    let cores = thread::available_parallelism()?.get();
    let mut free = (0..2 * cores)
        .map(|place| File::create(directory.join(format!("place-{place}"))))
        .collect::<Result<Vec<_>, _>>()?;
    // One chooses at a time: a heavy bed would else wait until the last light one ended.
    let turn = File::create(directory.join("turn"))?;
    turn.lock()?;
    let mut held = Vec::new();
    process::wait_for("another bed's end", ENDS_WITHIN, || {
        while held.len() < share.places()
            && let Some(place) = free.iter().position(|place| place.try_lock().is_ok())
        {
            held.push(free.remove(place));
        }
        Ok((held.len() == share.places()).then_some(()))
    })?;
    Ok(held)
}

pub fn scripts() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts")
}

/// A file of a product's stand-in.
pub fn standin(product: &str, file: &str) -> PathBuf {
    in_tests("standins").join(product).join(file)
}

/// What the beds of all clones share.
fn cache() -> Result<PathBuf> {
    Ok(lockkeeper_kit::files::cache()?.join("bed"))
}
