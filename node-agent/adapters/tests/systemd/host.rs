//! Runs a test on a throw-away host with a real systemd: see `boot.sh`.

use std::{path::Path, process::Command};

/// Called first in a test. True on the host. Outside it runs the whole test there, and the caller returns.
pub fn is_on_host() -> bool {
    if Path::new("/etc/test-units").is_dir() {
        return true;
    }
    let (directory, thread) = (tempfile::tempdir().unwrap(), std::thread::current());
    let ended = Command::new("timeout")
        .args(["300", concat!(env!("CARGO_MANIFEST_DIR"), "/tests/systemd/boot.sh")])
        .args([directory.path(), &std::env::current_exe().unwrap()])
        .args(["--exact", "--nocapture", thread.name().unwrap()])
        .env_remove("TMPDIR")
        .output()
        .unwrap();
    let output = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    assert!(ended.status.success() && output.contains("1 passed"), "{output}");
    false
}

/// What a script prints; it must succeed.
pub fn sh(script: &str) -> String {
    let ended = Command::new("bash").args(["-euo", "pipefail", "-c", script]).output().unwrap();
    assert!(ended.status.success(), "{script}\n{}", String::from_utf8_lossy(&ended.stderr));
    String::from_utf8_lossy(&ended.stdout).into_owned()
}

/// Writes and loads units. Each begins with a line `== NAME`. Returns the names.
pub fn install(units: &str) -> Vec<&str> {
    let files = units.split("== ").skip(1).map(|file| file.split_once('\n').unwrap());
    let names = files
        .map(|(name, text)| std::fs::write(Path::new("/etc/test-units").join(name), text).map(|()| name));
    let names = names.collect::<Result<_, _>>().unwrap();
    sh("systemctl daemon-reload");
    names
}
