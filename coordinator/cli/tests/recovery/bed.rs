//! A demo that is broken in the middle of its upgrade, and the binary run beside it.

pub use lockkeeper_kit::wait::until_some as wait_for;
use std::{
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

pub fn show(data: &Path, more: &[&str]) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_lockkeeper"));
    command.args(["emergency", "show", "--data"]).arg(data).args(more);
    command.output().unwrap()
}

pub fn text(output: &Output) -> String {
    format!("{}{}", String::from_utf8_lossy(&output.stdout), String::from_utf8_lossy(&output.stderr))
}

/// Each is held while a demo runs: two at a time, more would starve each other on two cores.
static PLACES: [Mutex<()>; 2] = [const { Mutex::new(()) }; 2];
/// Demos so far: they take turns at the places.
static STARTED: AtomicUsize = AtomicUsize::new(0);

/// A demo in a directory of its own; nothing of it outlives this value, however the test ends.
pub struct Demo {
    pub keep: PathBuf,
    child: Child,
    _home: tempfile::TempDir,
    _place: MutexGuard<'static, ()>,
}

impl Demo {
    pub fn start() -> Self {
        let turn = STARTED.fetch_add(1, Ordering::Relaxed) % PLACES.len();
        let place = PLACES[turn].lock().unwrap_or_else(PoisonError::into_inner);
        let home = tempfile::tempdir().unwrap();
        let keep = home.path().join("kept");
        let mut command = Command::new(env!("CARGO_BIN_EXE_lockkeeper"));
        command.args(["demo", "--json", "--keep"]).arg(&keep);
        let child = command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap();
        Self { keep, child, _home: home, _place: place }
    }

    pub fn data(&self, member: &str) -> PathBuf {
        self.keep.join(format!("agents/{member}/data"))
    }

    /// Processes of this demo whose command line has the word.
    pub fn pids(&self, word: &str) -> Vec<i32> {
        let keep = self.keep.display().to_string();
        let processes = std::fs::read_dir("/proc").unwrap().flatten();
        processes
            .filter_map(|entry| {
                let pid = entry.file_name().to_str()?.parse().ok()?;
                let line = std::fs::read(entry.path().join("cmdline")).ok()?;
                let line = String::from_utf8_lossy(&line).replace('\0', " ");
                (line.contains(&keep) && line.contains(word)).then_some(pid)
            })
            .collect()
    }

    pub fn signal(&self, word: &str, signal: rustix::process::Signal) {
        for pid in self.pids(word) {
            // One that has just ended is no concern.
            let _gone = rustix::process::kill_process(rustix::process::Pid::from_raw(pid).unwrap(), signal);
        }
    }

    /// Until the demo has ended by itself and with it everything it started.
    pub fn until_over(&mut self) {
        let child = &mut self.child;
        wait_for("the demo to end", || child.try_wait().unwrap());
    }

    /// The upgrade has begun, by the applications' own logs, and every node knows of it. Its tool is stopped (SIGSTOP):
    /// it runs for a second only, and what a test does in the middle of it may take longer.
    pub fn until_upgrading(&self) {
        wait_for("the upgrade to begin", || {
            ["n1", "n2", "n3"].iter().find(|member| {
                std::fs::read_to_string(self.keep.join(format!("app-{member}.log")))
                    .is_ok_and(|log| log.contains("upgrade-begin"))
            })
        });
        self.signal("app migrate", rustix::process::Signal::STOP);
        // A quorum is enough to begin; the third node may hear of it later.
        wait_for("every node to know of the upgrade", || {
            let knows = |member: &&str| {
                let sheet = show(&self.data(member), &["--json"]).stdout;
                let sheet: serde_json::Value = serde_json::from_slice(&sheet).unwrap_or_default();
                let rollout = &sheet["rollout"];
                rollout["point_of_no_return"].is_u64() && rollout["grants"][0]["database"] == "main"
            };
            ["n1", "n2", "n3"].iter().all(knows).then_some(())
        });
    }
}

impl Drop for Demo {
    fn drop(&mut self) {
        let _gone = self.child.kill();
        let _gone = self.child.wait();
        self.signal("", rustix::process::Signal::KILL);
    }
}
