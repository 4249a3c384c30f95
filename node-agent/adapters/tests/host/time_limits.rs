//! A time limit ends a child that has left its command's session, account and environment.

use super::support::{host, lives, pid_in, program, script, wait_for};
use lockkeeper_adapters::exec::{End, Job, direct, unit::Units};
use lockkeeper_core::time::Millis;
use std::path::PathBuf;
use tempfile::TempDir;

const CHILD: &str = "env -i setsid setpriv --reuid=nobody sleep 600";

/// A job that writes its child's process id into a file.
fn job(text: &str) -> (TempDir, PathBuf, Job) {
    let root = tempfile::tempdir().unwrap();
    let _names_the_step_runner = host(root.path());
    let file = root.path().join("pid");
    let text = text.replace("CHILD", CHILD).replace("NOTE", &format!("echo $! >{}", file.display()));
    (root, file, Job { timeout: Millis::from_secs(5), ..Job::new(&script(&text), Vec::new()) })
}

/// The child is an orphan, has closed its output, and ignores SIGTERM.
const ORPHAN: &str = "(trap '' TERM; CHILD >/dev/null 2>&1 & NOTE); sleep 600";

#[tokio::test]
async fn of_a_step() {
    let (root, file, job) = job(ORPHAN);
    let ran = Units::new(program(), root.path().join("spool")).run("u", job, &|_| ()).await.unwrap();
    assert_eq!((ran.end, lives(pid_in(&file).await)), (End::TimedOut, false));
}

#[tokio::test]
async fn of_a_check_even_if_the_command_itself_has_exited() {
    for text in [ORPHAN, "CHILD & NOTE"] {
        let (_root, file, job) = job(text);
        let ran = direct::run(&job).await.unwrap();
        assert_eq!((ran.end, lives(pid_in(&file).await)), (End::TimedOut, false), "{text}");
    }
}

#[tokio::test]
async fn of_a_caller_that_stops_waiting() {
    let (_root, file, job) = job(ORPHAN);
    let job = Job { timeout: Millis::from_secs(120), ..job };
    let detached = async {
        let pid = pid_in(&file).await;
        wait_for("the child", || lockkeeper_adapters::spawn::proc::argv(pid) == ["sleep", "600"]).await;
        pid
    };
    let pid = tokio::select! {
        ended = direct::run(&job) => panic!("{ended:?}"),
        pid = detached => pid,
    };
    wait_for("its end", || !lives(pid)).await;
}
