//! The probe `unused` against real processes that use a directory in every way there is.

use lockkeeper_adapters::{
    probe::{self, ProbeResult, Surroundings},
    template::Values,
};
use lockkeeper_core::plan::action::Probe;
use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command},
    time::{Duration, Instant},
};

/// How long a condition may take on a loaded machine.
const PATIENCE: Duration = Duration::from_secs(30);

async fn look(directory: &Path) -> ProbeResult {
    let probe = Probe::Unused { directory: directory.display().to_string() };
    let (values, databases, marks) = (Values::default(), BTreeMap::new(), BTreeMap::new());
    probe::look(&probe, &Surroundings { values: &values, databases: &databases, marks: &marks }).await
}

/// Looks until it is seen so: a process takes a moment to map its files, and a killed one to go.
async fn wait_until(directory: &Path, what: &str, seen: impl Fn(&ProbeResult) -> bool) {
    let begin = Instant::now();
    loop {
        let sight = look(directory).await;
        if seen(&sight) {
            return;
        }
        assert!(begin.elapsed() < PATIENCE, "waited {PATIENCE:?} for: {what}; found {sight:?}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Nobody is found to use it. A machine may have processes that are closed to whoever runs this test: then it does not
/// pass, and they are named.
fn is_free(sight: &ProbeResult) -> bool {
    match sight {
        ProbeResult::Passed(_) => true,
        ProbeResult::Missed(why) => !why.contains(" uses ") && why.contains("cannot be inspected"),
        ProbeResult::Never(_) => false,
    }
}

/// A process that is left over until the test lets go of it.
struct Left(Child);

impl Drop for Left {
    fn drop(&mut self) {
        self.0.kill().unwrap();
        self.0.wait().unwrap();
    }
}

/// A library that this process has mapped, so that another one can have a copy of it mapped.
fn library() -> PathBuf {
    let maps = fs::read_to_string("/proc/self/maps").unwrap();
    let files = maps.lines().filter_map(|line| line.split_whitespace().nth(5));
    files.map(PathBuf::from).find(|file| file.display().to_string().contains("/libc.so")).unwrap()
}

#[tokio::test]
async fn who_uses_a_directory_is_named_until_it_is_gone() {
    let root = tempfile::tempdir().unwrap();
    // As the kernel names it.
    let root = fs::canonicalize(root.path()).unwrap();
    let (release, link) = (root.join("releases/1.0"), root.join("current"));
    let neighbour = root.join("releases/1.0.1");
    fs::create_dir_all(&release).unwrap();
    fs::create_dir(&neighbour).unwrap();
    std::os::unix::fs::symlink("releases/1.0", &link).unwrap();
    let (open, deleted, mapped) = (release.join("index"), release.join("old"), release.join("copy.so"));
    fs::write(&open, "1").unwrap();
    fs::write(&deleted, "1").unwrap();
    fs::copy(library(), &mapped).unwrap();
    let sleep = || {
        let mut command = Command::new("sleep");
        command.arg("300").current_dir("/");
        command
    };
    let (mut opens, mut keeps, mut works, mut maps) = (sleep(), sleep(), sleep(), sleep());
    opens.stdin(File::open(&open).unwrap());
    keeps.stdin(File::open(&deleted).unwrap());
    works.current_dir(&release);
    maps.env("LD_PRELOAD", &mapped);
    fs::remove_file(&deleted).unwrap();

    wait_until(&link, "nobody to use it yet", is_free).await;
    for (mut command, what) in [(opens, &open), (keeps, &deleted), (works, &release), (maps, &mapped)] {
        let left = Left(command.spawn().unwrap());
        let named = format!("sleep (pid {}) uses {}", left.0.id(), what.display());
        let is_named =
            |sight: &ProbeResult| matches!(sight, ProbeResult::Missed(why) if why.contains(&named));
        wait_until(&link, &named, is_named).await;
        wait_until(&neighbour, "the neighbour to be free", is_free).await;
        drop(left);
        wait_until(&link, "it to be let go", is_free).await;
    }
}

#[tokio::test]
async fn a_directory_that_is_not_there_is_not_proven_free() {
    let root = tempfile::tempdir().unwrap();
    let sight = look(&root.path().join("mistyped")).await;
    assert!(matches!(&sight, ProbeResult::Missed(why) if why.contains("No such file")), "{sight:?}");
}
