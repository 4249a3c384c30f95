//! Running jobs before a stop, and the site's commands around it.

use super::support::{again, carry_out, host, member, script, work};
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::{
    ids::StepId,
    observe::ExpectedService,
    plan::{
        Action,
        action::{CommandSpec, Jobs, Probe, Prove, ServiceAction, ServiceSpec},
    },
    rollout::jobs::{OCCASION, Occasion, RunningJobs},
    time::Millis,
    version::Version,
};
use lockkeeper_kit::systemd::{install, is_on_host, sh};
use std::{fs, path::Path};

/// So long that a test which waits for it fails.
const FOREVER: Millis = Millis::from_secs(3600);

fn inside(root: &Path, text: &str) -> CommandSpec {
    CommandSpec { dir: root.display().to_string(), user: "root".into(), ..script(text) }
}

fn action(service: ServiceSpec, jobs: Option<Jobs>) -> ServiceAction {
    ServiceAction {
        member: member(),
        service,
        version: Version::new("1.0").unwrap(),
        jobs: jobs.map(Box::new),
    }
}

/// A running application. Its jobs are the lines of the file `jobs`, which its stop copies to `at-stop`.
fn application(root: &Path, jobs: Jobs) -> ServiceAction {
    fs::write(root.join("runs"), "").unwrap();
    fs::write(root.join("jobs"), "export\nmail\n").unwrap();
    let [start, stop, status] =
        ["touch runs", "cp jobs at-stop; rm runs", "test -e runs || exit 3"].map(|text| inside(root, text));
    action(ServiceSpec::Command { start, stop, status, log: String::new() }, Some(jobs))
}

fn on(occasion: &Occasion, work: Work) -> Work {
    Work { inputs: [(OCCASION.to_owned(), serde_json::to_string(occasion).unwrap())].into(), ..work }
}

fn stop(action: &ServiceAction) -> Work {
    Work { step: StepId(2), ..work(Action::StopService(action.clone())) }
}

fn reported(work: &Work, done: &Done) -> RunningJobs {
    done.outputs
        .get(&RunningJobs::key(work.step))
        .map(|json| serde_json::from_str(json).unwrap())
        .unwrap_or_default()
}

#[tokio::test]
async fn a_member_is_stopped_once_its_jobs_have_ended() {
    let root = tempfile::tempdir().unwrap();
    // Once the queue is paused, a job ends whenever they are listed.
    let command = Some(inside(root.path(), "cat jobs; test ! -e paused || sed -i 1d jobs"));
    let jobs = Jobs {
        command,
        before_stop: Some(inside(root.path(), "touch paused")),
        wait: FOREVER,
        ..Jobs::default()
    };
    let overdue = RunningJobs { count: 2, ..RunningJobs::default() };
    let stop = on(&Occasion::Planned { overdue }, stop(&application(root.path(), jobs)));
    let done = carry_out(&host(root.path()), &stop).await.unwrap();
    assert_eq!(fs::read_to_string(root.path().join("at-stop")).unwrap(), "");
    assert!(reported(&stop, &done).is_empty());
}

#[tokio::test]
async fn jobs_that_outlast_the_wait_are_cut_off_and_counted() {
    let root = tempfile::tempdir().unwrap();
    let (host, command) = (host(root.path()), Some(inside(root.path(), "cat jobs")));
    let waiting = |wait| application(root.path(), Jobs { command: command.clone(), wait, ..Jobs::default() });
    let wait = work(Action::WaitForJobs(waiting(Millis(1))));
    let done = carry_out(&host, &wait).await.unwrap();
    assert!(done.outputs.contains_key(lockkeeper_core::rollout::jobs::JOBS_SEEN));
    let overdue = reported(&wait, &done);
    assert!(overdue.count == 2 && root.path().join("runs").exists());
    let stop = on(&Occasion::Planned { overdue: overdue.clone() }, stop(&waiting(FOREVER)));
    assert_eq!(reported(&stop, &carry_out(&host, &stop).await.unwrap()), overdue);
    // A second attempt finds the member stopped, and still knows.
    assert_eq!(reported(&stop, &carry_out(&host, &again(&stop)).await.unwrap()), overdue);
}

#[tokio::test]
async fn a_failing_command_ends_the_upgrade_but_no_rollback() {
    let root = tempfile::tempdir().unwrap();
    let (host, fails) = (host(root.path()), Some(inside(root.path(), "echo >>tried; exit 1")));
    let command = Some(inside(root.path(), "exit 1"));
    let jobs =
        Jobs { command, before_stop: fails.clone(), after_start: fails, wait: FOREVER, query: String::new() };
    let action = application(root.path(), jobs);
    assert_eq!(
        carry_out(&host, &work(Action::WaitForJobs(action.clone()))).await.unwrap_err().code,
        "LK5002"
    );
    assert_eq!(carry_out(&host, &stop(&action)).await.unwrap_err().code, "LK5002");

    let probes = vec![Probe::Command { command: inside(root.path(), "true"), contains: String::new() }];
    let check =
        Prove { member: member(), probes, settle: Millis(0), interval: Millis(10), by_hand: Vec::new() };
    let expected = Some(ExpectedService { service: action.clone(), releases: [].into() });
    let check = Work { step: StepId(3), expected, ..work(Action::Prove(check)) };
    assert_eq!(carry_out(&host, &check).await.unwrap_err().code, "LK5002");
    carry_out(&host, &on(&Occasion::Rollback, again(&check))).await.unwrap();

    let stop = on(&Occasion::Failure, again(&stop(&action)));
    assert!(reported(&stop, &carry_out(&host, &stop).await.unwrap()).unknown);
    assert_eq!(
        fs::read_to_string(root.path().join("tried")).unwrap().len(),
        3,
        "not for a release that has failed"
    );
}

#[tokio::test]
async fn a_timers_job_and_a_killed_worker_are_named_without_a_setting() {
    if !is_on_host() {
        return;
    }
    let timer = "[Timer]\nOnActiveSec=1h\n";
    install(&format!(
        "== web.service\n[Service]\nExecStart=/bin/sleep infinity\n\
         == worker.service\n[Service]\nExecStart=/bin/sleep infinity\nKillSignal=SIGCONT\nTimeoutStopSec=100ms\n\
         == long.timer\n{timer}== long.service\n[Service]\nType=oneshot\nExecStart=/bin/sleep infinity\n\
         == idle.timer\n{timer}== idle.service\n[Service]\nType=oneshot\nExecStart=/bin/true\n"
    ));
    sh("systemctl start web worker long.timer idle.timer; systemctl start --no-block long; \
        until [ $(systemctl show --value -p ActiveState long) = activating ]; do sleep 0.05; done");
    let waiting = |wait| {
        let units = ["web.service", "worker.service", "long.timer", "idle.timer"].map(str::to_owned).into();
        action(ServiceSpec::Systemd { units, wait, log: String::new() }, None)
    };
    let data = tempfile::tempdir().unwrap();
    let (host, wait) = (host(data.path()), work(Action::WaitForJobs(waiting(Millis(1)))));
    let overdue = reported(&wait, &carry_out(&host, &wait).await.unwrap());
    assert_eq!(Vec::from_iter(&overdue.units), ["long.service"]);
    assert_eq!(sh("systemctl is-active long.timer"), "active\n", "the wait changes nothing");
    let stop = on(&Occasion::Planned { overdue }, stop(&waiting(FOREVER)));
    let cut_off = reported(&stop, &carry_out(&host, &stop).await.unwrap());
    assert_eq!(Vec::from_iter(&cut_off.units), ["long.service", "worker.service"]);
}
