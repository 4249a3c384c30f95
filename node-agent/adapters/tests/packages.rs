//! Releases in packages, against real apt, dpkg, dnf and rpm. The cases are in `packages/cases.sh`. Each runs without a network
//! in throw-away overlays of this machine, which needs root.
#![cfg(target_os = "linux")]
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

use std::process::Command;

fn run(kind: &str, case: &str) {
    let runner = lockkeeper_kit::files::step_runner();
    let work = tempfile::tempdir().unwrap();
    let ended = Command::new("timeout")
        .args([
            "--signal=KILL",
            "600",
            "unshare",
            "--mount",
            "--net",
            "--pid",
            "--mount-proc",
            "--kill-child",
        ])
        .args(["sh", "-c", "exec bash \"$@\" 2>&1", "sh"])
        .args([concat!(env!("CARGO_MANIFEST_DIR"), "/tests/packages/cases.sh"), case])
        .env("KIND", kind)
        .env("RUNNER", runner)
        .env("WORK", work.path())
        .output()
        .unwrap();
    assert!(ended.status.success(), "{}", String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()));
}

macro_rules! cases {
    ($($case:ident),* $(,)?) => {$(
        mod $case {
            #[test]
            fn deb() {
                super::run("deb", stringify!($case));
            }

            #[test]
            fn rpm() {
                super::run("rpm", stringify!($case));
            }
        }
    )*};
}

cases!(
    scripts_change_the_real_program,
    only_the_migration_is_skipped,
    edits_return_in_a_rollback,
    equals_a_twin_upgraded_by_the_plain_tool,
    goes_either_way_after_a_crash,
    a_failed_script_fails_the_switch,
    the_steps_switch_many_files_both_ways,
    members_take_turns_on_a_shared_mount,
    dependencies_are_each_members_own,
    a_changed_or_rebuilt_package_is_staged_again,
    a_store_of_0_3_0_switches_both_ways,
);
