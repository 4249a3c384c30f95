//! Which groups `tests/run --resume` leaves out, in a repository that holds only the runner.

use lockkeeper_kit::{files::in_tests, systemd::sh};

#[test]
fn resume_leaves_out_only_what_has_passed_on_this_commit() {
    let repository = tempfile::tempdir().unwrap();
    let there = |script: &str| {
        let path = repository.path().display();
        sh(&format!("cd '{path}'; unset \"${{!GIT_@}}\"; export GIT_CONFIG_GLOBAL=/dev/null\n{script}"))
    };
    let commit = "git add .; git -c user.name=test -c user.email=test@example.com commit -qm test";
    let record = |verdicts: &str| {
        there(&format!(
            ". tests/runner/groups.sh; printf '%s %s\\n' {verdicts} | while read -r group verdict; do
            note_verdict \"$(git rev-parse HEAD)\" $group $verdict; done"
        ))
    };
    let groups = |options: &str| -> Vec<String> {
        there(&format!("tests/run --dry-run {options}")).split_whitespace().map(Into::into).collect()
    };
    let tests = in_tests("").display().to_string();
    there(&format!(
        "git init -q; echo target >.gitignore; mkdir tests; cp -r '{tests}'/{{run,runner}} tests; {commit}"
    ));
    let all = groups("--all");
    assert_eq!(groups("--all --resume"), all);

    // The name of another group contains `simulation`.
    record("simulation ok sites ok unit FAILED raft ok raft FAILED");
    let mut rest = all.clone();
    rest.retain(|group| group != "simulation" && group != "sites");
    assert_eq!(rest.len(), all.len() - 2);
    assert_eq!(groups("--all --resume"), rest);
    assert_eq!(groups("--all"), all);
    assert!(!groups("--resume sites").contains(&"sites".into()));

    // A changed tree is not that commit.
    assert_eq!(there("touch new; tests/run --dry-run --all --resume || echo $?"), "64\n");
    record("lint ok");
    there("rm new");
    assert_eq!(groups("--all --resume"), rest);

    there(&format!("touch new; {commit}"));
    assert_eq!(groups("--all --resume"), all);
}
