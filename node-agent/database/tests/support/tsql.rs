//! Microsoft's own parsers of T-SQL (`tests/oracle/tsql.py`), for statements that no server takes here.

use std::{
    io::Write as _,
    path::PathBuf,
    process::{Command, Stdio},
};

/// What the parsers say against `batches`; none if nothing.
pub fn faults(batches: &[String]) -> Option<String> {
    assert!(!batches.is_empty(), "nothing to parse");
    let tests = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests");
    let installed = lockkeeper_kit::files::cache().unwrap().join("bed/venv");
    let script = tests.join("oracle/tsql.sh");
    let mut checker = Command::new(script)
        .arg(installed)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    checker.stdin.take().unwrap().write_all(&serde_json::to_vec(batches).unwrap()).unwrap();
    let ended = checker.wait_with_output().unwrap();
    let said = String::from_utf8(ended.stdout).unwrap();
    let counted =
        said.lines().last().is_some_and(|line| line.starts_with(&format!("{} batches, ", batches.len())));
    assert!(counted, "{said}{}", String::from_utf8_lossy(&ended.stderr));
    (!ended.status.success()).then_some(said)
}
