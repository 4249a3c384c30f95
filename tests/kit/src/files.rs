//! Where the kit's scripts and the cache are, and directories for servers that run under accounts of their own.

use anyhow::{Context as _, Result, ensure};
use std::{
    fs::{self, File, Permissions},
    os::unix::fs::PermissionsExt as _,
    path::{Path, PathBuf},
    process::Command,
};
use tempfile::TempDir;

/// A path below `tests/`.
pub fn in_tests(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).with_file_name(name)
}

/// The directory that all clones share.
pub fn cache() -> Result<PathBuf> {
    let asked = Command::new(in_tests("runner/cache-directory")).output()?;
    ensure!(asked.status.success(), "no cache: {}", String::from_utf8_lossy(&asked.stderr));
    Ok(String::from_utf8(asked.stdout)?.trim_end().into())
}

/// A path as an argument.
pub fn path(path: &Path) -> Result<&str> {
    path.to_str().with_context(|| format!("{} is no UTF-8", path.display()))
}

/// Lets other users (the database's) pass through a directory without listing it.
pub fn let_all_pass(directory: &Path) -> Result<()> {
    fs::set_permissions(directory, Permissions::from_mode(0o711))
        .with_context(|| format!("permissions of {}", directory.display()))
}

pub(crate) fn is_root() -> bool {
    rustix::process::geteuid().is_root()
}

/// Gives a tree to an account. Without root, servers run as the caller and nothing changes.
pub(crate) fn give_to(user: &str, tree: &Path) {
    if is_root() {
        let changed = Command::new("chown").arg("-R").arg(format!("{user}:")).arg(tree).status().unwrap();
        assert!(changed.success(), "there is no user {user}");
    }
}

/// A directory of this account. It is in `/tmp`, because a socket's path must be short.
pub(crate) fn home_of(user: &str) -> TempDir {
    let home = tempfile::Builder::new().prefix(&format!("lk{user}")).tempdir_in("/tmp").unwrap();
    give_to(user, home.path());
    home
}

pub(crate) fn copy(from: &Path, to: &Path) {
    let copied = Command::new("cp").arg("-aT").args([from, to]).status().unwrap();
    assert!(copied.success(), "{} cannot be copied", from.display());
}

/// An empty data directory from the cache. `make` fills it once for all tests and runs, which takes longer than most tests.
pub(crate) fn template(name: &str, user: &str, make: impl FnOnce(&Path)) -> PathBuf {
    let all = cache().unwrap().join("templates");
    fs::create_dir_all(&all).unwrap();
    let lock = File::create(all.join("lock")).unwrap();
    lock.lock().unwrap();
    let kept = all.join(name);
    if !kept.exists() {
        let home = home_of(user);
        let (made, part) = (home.path().join("data"), all.join("part"));
        make(&made);
        fs::remove_dir_all(&part).ok();
        copy(&made, &part);
        fs::rename(&part, &kept).unwrap();
    }
    kept
}

/// The program under which the tests of the adapters run commands. Cargo puts it some directories above a test's own program.
pub fn step_runner() -> PathBuf {
    let test = std::env::current_exe().unwrap();
    let found = test.ancestors().map(|above| above.join("examples/step-runner")).find(|path| path.exists());
    found.expect("examples/step-runner is missing: `tests/quick adapters` builds it")
}
