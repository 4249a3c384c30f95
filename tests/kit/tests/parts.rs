//! What `tests/run` repeats of a failure at its end.

use lockkeeper_kit::{files::in_tests, systemd::sh};

#[test]
fn only_the_innermost_failed_part_is_repeated_with_its_cause() {
    let work = tempfile::tempdir().unwrap();
    let repeated = sh(&format!(
        "bash -euo pipefail <<'END'
        . '{}'; work='{}'; failures=$work/failures; : >$failures
        early() {{ seq 1000 1100; echo FAILED; seq 2000 2100; return 1; }}
        part group each early 'echo passed' false >/dev/null || echo status $?
        cat $failures\nEND",
        in_tests("runner/groups.sh").display(),
        work.path().display()
    ));
    let lines = Vec::from_iter(repeated.lines());
    assert_eq!(lines[0], "status 1");
    assert_eq!(Vec::from_iter(lines.iter().filter_map(|line| line.strip_prefix("-- "))), ["early", "false"]);
    for (line, is_kept) in
        [("1000", false), ("1100", true), ("2000", false), ("2100", true), ("passed", false)]
    {
        assert_eq!(lines.contains(&line), is_kept, "{line}");
    }
}
