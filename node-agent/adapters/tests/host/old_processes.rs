//! A switch during a lockout is not done while the release that it replaces still runs.

use super::support::{again, carry_out, host, proven, wait_for, work};
use lockkeeper_agent::host::{Host, Postcheck, Precheck, Work};
use lockkeeper_core::{
    plan::{Action, action::SwitchRelease},
    rollout::old_processes::OLD_PROCESSES,
    version::Version,
};
use std::{
    fs,
    io::Read as _,
    process::{Child, Command, Stdio},
};
use tempfile::TempDir;

/// `ended_after` is none outside of a lockout.
fn site(ended_after: Option<&str>) -> (TempDir, Work) {
    let root = tempfile::tempdir().unwrap();
    for version in ["1.0", "2.0"] {
        fs::create_dir(root.path().join(version)).unwrap();
        fs::write(root.path().join(version).join("job"), "echo; read -r line").unwrap();
    }
    std::os::unix::fs::symlink("1.0", root.path().join("current")).unwrap();
    let [link, directory] = ["current", "2.0"].map(|name| root.path().join(name).display().to_string());
    let version = Version::new("2.0").unwrap();
    let mut work = work(Action::SwitchRelease(SwitchRelease {
        link,
        directory,
        version,
        data: Vec::new(),
        release: None,
    }));
    work.inputs.extend(ended_after.map(|wait| (OLD_PROCESSES.to_owned(), wait.to_owned())));
    (root, work)
}

/// Runs until its input is closed.
fn job(root: &TempDir) -> Child {
    let mut job = Command::new("sh")
        .arg(root.path().join("current/job"))
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()
        .unwrap();
    job.stdout.as_mut().unwrap().read_exact(&mut [0]).unwrap();
    job
}

#[tokio::test]
async fn an_old_job_is_waited_for_and_named_but_no_shell_and_no_new_job() {
    let (root, switch) = site(Some(""));
    let (host, mut old) = (host(&root.path().join("agent")), job(&root));
    let mut shell =
        Command::new("sh").current_dir(root.path().join("1.0")).stdin(Stdio::piped()).spawn().unwrap();
    host.perform(&switch, &|_| {}).await.unwrap();
    let pid = format!("pid {}", old.id());
    assert!(matches!(host.postcheck(&switch).await, Postcheck::NotYet(why) if why.contains(&pid)));
    assert!(
        matches!(host.precheck(&again(&switch)).await, Precheck::Blocked(blocked) if blocked.text.contains(&pid))
    );
    assert_eq!(old.try_wait().unwrap(), None, "the plan does not end it");
    let mut new = job(&root);
    old.wait().unwrap();
    proven(&host, &switch).await.unwrap();
    assert!(matches!(host.precheck(&again(&switch)).await, Precheck::AlreadyDone(_)));
    new.wait().unwrap();
    shell.wait().unwrap();
}

#[tokio::test]
async fn it_is_ended_only_if_the_plan_says_so_and_ignored_outside_of_a_lockout() {
    let (root, switch) = site(Some("100"));
    let mut old = job(&root);
    let done = carry_out(&host(&root.path().join("agent")), &switch).await.unwrap();
    assert!(done.evidence.contains(&format!("pid {}", old.id())), "{}", done.evidence);
    wait_for("its end", || old.try_wait().unwrap().is_some()).await;

    let (root, switch) = site(None);
    let mut old = job(&root);
    carry_out(&host(&root.path().join("agent")), &switch).await.unwrap();
    assert_eq!(old.try_wait().unwrap(), None);
    old.wait().unwrap();
}

#[tokio::test]
async fn a_damaged_record_neither_stops_a_switch_nor_hides_an_old_job() {
    let (root, switch) = site(Some(""));
    let records = root.path().join("agent/services/n1");
    fs::create_dir_all(&records).unwrap();
    fs::write(records.join("old-processes.json"), "{").unwrap();
    let (host, mut old) = (host(&root.path().join("agent")), job(&root));
    host.perform(&switch, &|_| {}).await.unwrap();
    assert!(matches!(host.postcheck(&switch).await, Postcheck::NotYet(_)));
    old.wait().unwrap();
    proven(&host, &switch).await.unwrap();
}

#[tokio::test]
async fn a_directory_in_place_of_the_link_is_not_waited_for() {
    let (root, switch) = site(Some(""));
    let host = host(&root.path().join("agent"));
    host.perform(&switch, &|_| {}).await.unwrap();
    fs::remove_file(root.path().join("current")).unwrap();
    fs::create_dir(root.path().join("current")).unwrap();
    assert!(matches!(host.postcheck(&switch).await, Postcheck::Refuted(failure) if failure.code == "LK5302"));
}
