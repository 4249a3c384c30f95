//! Applications of both kinds: they outlive the agent, are found again, and are proven gone.

use super::support::{
    again, carry_out, command, give_away, host, kill_9, lives, owner, pid_in, program, proven, script,
    wait_for, work,
};
use lockkeeper_adapters::{SystemHost, service::process::ProcessService};
use lockkeeper_agent::host::{Host, Postcheck, Precheck, Work};
use lockkeeper_core::{
    ids::{RolloutId, StepId},
    plan::{
        Action,
        action::{CommandSpec, Probe, Prove, ServiceAction, ServiceSpec},
    },
    time::Millis,
    version::Version,
};
use std::{fs, os::unix::fs::symlink, path::Path};

fn process(root: &Path, text: &str) -> ServiceAction {
    let mut command = script(text);
    command.user = "root".into();
    command.env.insert("D".into(), root.display().to_string());
    let log = root.join("app.log").display().to_string();
    service(ServiceSpec::Process { command, log, stop_wait: Millis::from_secs(30) })
}

fn service(service: ServiceSpec) -> ServiceAction {
    ServiceAction {
        member: super::support::member(),
        service,
        version: Version::new("2.0").unwrap(),
        jobs: None,
    }
}

fn start(action: &ServiceAction) -> Work {
    work(Action::StartService(action.clone()))
}

fn stop(action: &ServiceAction) -> Work {
    Work { step: StepId(2), ..work(Action::StopService(action.clone())) }
}

fn record(root: &Path) -> lockkeeper_adapters::service::detach::StartRecord {
    let service = ProcessService::new(&program(), root, &super::support::member());
    service.record().unwrap().expect("it was started")
}

async fn stop_for_good(host: &SystemHost, action: &ServiceAction) {
    carry_out(host, &stop(action)).await.unwrap();
}

const APP: &str = "echo \"up as $MODE\"; echo $$ > $D/pid; exec sleep 300";

#[tokio::test]
async fn it_starts_in_a_session_of_its_own_and_stops_for_good() {
    let root = tempfile::tempdir().unwrap();
    let (host, action) = (host(root.path()), process(root.path(), APP));
    give_away(root.path());
    assert!(matches!(host.precheck(&stop(&action)).await, Precheck::AlreadyDone(_)), "never started");
    let done = carry_out(&host, &start(&action)).await.unwrap();
    let pid = pid_in(&root.path().join("pid")).await;
    assert!(done.action_ms.is_some() && done.evidence.contains(&pid.to_string()), "{done:?}");
    let seen = lockkeeper_adapters::spawn::proc::process(pid).unwrap();
    assert_eq!((seen.session, seen.group), (pid, pid), "it leads its own session");
    assert_eq!(record(root.path()).leader.pid, pid);
    // Again: nothing is started twice.
    assert!(matches!(host.precheck(&start(&action)).await, Precheck::AlreadyDone(_)));
    assert_eq!(host.perform(&start(&action), &|_| {}).await.unwrap_err().code, "LK5103");
    assert_eq!(host.precheck(&stop(&action)).await, Precheck::Ready { captured: "running".into() });
    let stopped = carry_out(&host, &stop(&action)).await.unwrap();
    assert!(stopped.evidence.contains("after SIGTERM"), "{stopped:?}");
    assert!(!lives(pid));
    let log = root.path().join("app.log");
    assert_eq!(fs::read_to_string(&log).unwrap(), "up as \n");
    assert_eq!(owner(&log), owner(root.path()));
}

/// Whoever the directory belongs to could have root write anywhere.
#[tokio::test]
async fn a_log_leads_nowhere_else_from_somebody_elses_directory() {
    let (root, elsewhere) = (tempfile::tempdir().unwrap(), tempfile::NamedTempFile::new().unwrap());
    let (host, action) = (host(root.path()), process(root.path(), APP));
    symlink(elsewhere.path(), root.path().join("app.log")).unwrap();
    give_away(root.path());
    let started = carry_out(&host, &start(&action)).await;
    if owner(root.path()) == owner(elsewhere.path()) {
        // These tests may not give anything away.
        started.unwrap();
        stop_for_good(&host, &action).await;
    } else {
        let refused = started.unwrap_err();
        assert!(refused.text.contains("opening the log"), "{refused}");
        assert_eq!(fs::read_to_string(elsewhere.path()).unwrap(), "");
    }
}

#[tokio::test]
async fn it_outlives_a_killed_agent_and_is_found_by_the_next() {
    let root = tempfile::tempdir().unwrap();
    let mut spec = script("echo $$ > $D/pid; exec sleep 300");
    spec.env.insert("D".into(), root.path().display().to_string());
    let file = root.path().join("command.json");
    fs::write(&file, serde_json::to_vec(&spec).unwrap()).unwrap();
    let mut agent =
        std::process::Command::new(program()).arg("service").arg(root.path()).arg(&file).spawn().unwrap();
    let pid = pid_in(&root.path().join("pid")).await;
    agent.kill().unwrap();
    agent.wait().unwrap();
    assert!(lives(pid));
    let host = host(root.path());
    let action = ServiceAction {
        version: Version::new("1.0").unwrap(),
        ..service(ServiceSpec::Process { command: spec, log: String::new(), stop_wait: Millis(500) })
    };
    assert!(matches!(host.precheck(&start(&action)).await, Precheck::AlreadyDone(_)));
    stop_for_good(&host, &action).await;
    assert!(!lives(pid));
}

#[tokio::test]
async fn one_that_ignores_sigterm_is_killed_with_all_it_started() {
    let root = tempfile::tempdir().unwrap();
    let text =
        "trap '' TERM; setsid sleep 300 & echo $! > $D/child; echo $$ > $D/pid; while :; do sleep 0.05; done";
    let (host, mut action) = (host(root.path()), process(root.path(), text));
    let ServiceSpec::Process { stop_wait, .. } = &mut action.service else { panic!() };
    *stop_wait = Millis(500);
    carry_out(&host, &start(&action)).await.unwrap();
    let (pid, child) = (pid_in(&root.path().join("pid")).await, pid_in(&root.path().join("child")).await);
    let stopped = carry_out(&host, &stop(&action)).await.unwrap();
    assert!(stopped.evidence.contains("was killed"), "{stopped:?}");
    assert!(!lives(pid) && !lives(child));
}

#[tokio::test]
async fn leftovers_of_a_crash_are_seen_and_ended() {
    let root = tempfile::tempdir().unwrap();
    let text = "setsid sleep 300 & echo $! > $D/child; echo $$ > $D/pid; wait";
    let (host, action) = (host(root.path()), process(root.path(), text));
    carry_out(&host, &start(&action)).await.unwrap();
    let (pid, child) = (pid_in(&root.path().join("pid")).await, pid_in(&root.path().join("child")).await);
    kill_9(pid);
    wait_for("its end", || !lives(pid)).await;
    let Precheck::Mismatch { found, .. } = host.precheck(&start(&action)).await else {
        panic!("leftovers unseen")
    };
    assert!(found.contains(&child.to_string()), "{found}");
    stop_for_good(&host, &action).await;
    assert!(!lives(child));
}

#[tokio::test]
async fn what_cannot_begin_or_ends_at_once_is_no_start() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let missing = service(ServiceSpec::Process {
        command: command(&["/no/such/application"]),
        log: String::new(),
        stop_wait: Millis(500),
    });
    let failure = host.perform(&start(&missing), &|_| {}).await.unwrap_err();
    assert_eq!(failure.code, "LK5103");
    assert!(failure.text.contains("No such file"), "{failure}");
    let short = process(root.path(), "exit 1");
    host.perform(&start(&short), &|_| {}).await.unwrap();
    wait_for("its end", || !record(root.path()).leader.lives()).await;
    assert_eq!(proven(&host, &start(&short)).await.unwrap_err().code, "LK5103");
}

#[tokio::test]
async fn another_version_or_another_environment_is_not_taken_for_it() {
    let root = tempfile::tempdir().unwrap();
    let (host, action) = (host(root.path()), process(root.path(), APP));
    carry_out(&host, &start(&action)).await.unwrap();
    let newer = ServiceAction { version: Version::new("3.0").unwrap(), ..action.clone() };
    assert!(matches!(host.precheck(&start(&newer)).await, Precheck::Mismatch { .. }));
    let mut moved = action.clone();
    let ServiceSpec::Process { command, .. } = &mut moved.service else { panic!() };
    command.env.insert("MODE".into(), "other".into());
    assert!(matches!(host.precheck(&start(&moved)).await, Precheck::Mismatch { .. }));
    stop_for_good(&host, &action).await;
}

#[tokio::test]
async fn an_amended_command_takes_the_place_of_what_this_step_started() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let action = process(root.path(), "exec sleep 300");
    carry_out(&host, &start(&action)).await.unwrap();
    let first = record(root.path()).leader.pid;
    let amended = process(root.path(), "exec sleep 301");
    let other_step = Work { step: StepId(2), ..start(&amended) };
    assert!(
        matches!(host.precheck(&other_step).await, Precheck::Mismatch { .. }),
        "not what that step started"
    );
    carry_out(&host, &again(&start(&amended))).await.unwrap();
    assert!(!lives(first) && lives(record(root.path()).leader.pid));
    stop_for_good(&host, &amended).await;
}

#[tokio::test]
async fn another_attempts_token_does_not_make_it_another_application() {
    let root = tempfile::tempdir().unwrap();
    let (host, mut action) =
        (host(root.path()), process(root.path(), "echo \"token $TOKEN\"; exec sleep 300"));
    let ServiceSpec::Process { command, .. } = &mut action.service else { panic!() };
    command.env.insert("TOKEN".into(), "{token}".into());
    carry_out(&host, &start(&action)).await.unwrap();
    let later =
        lockkeeper_core::ids::Token { index: lockkeeper_core::ids::LogIndex(99), ..start(&action).token };
    let again = Work { token: later, ..super::support::again(&start(&action)) };
    assert!(matches!(host.precheck(&again).await, Precheck::AlreadyDone(_)));
    let log = root.path().join("app.log");
    wait_for("its first line", || fs::read_to_string(&log).is_ok_and(|t| t == "token 1-10\n")).await;
    stop_for_good(&host, &action).await;
}

#[tokio::test]
async fn one_that_somebody_else_started_is_seen_but_not_touched() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    // An argument list nothing else on the machine has.
    let seconds = format!("{}.5", 100_000 + std::process::id());
    let action = service(ServiceSpec::Process {
        command: command(&["sleep", &seconds]),
        log: String::new(),
        stop_wait: Millis(500),
    });
    let mut unknown = std::process::Command::new("sleep").arg(&seconds).spawn().unwrap();
    wait_for(
        "the stranger",
        || matches!(lockkeeper_adapters::spawn::proc::argv(unknown.id()).first(), Some(a) if a == "sleep"),
    )
    .await;
    for work in [start(&action), stop(&action)] {
        let Precheck::Unknown(why) = host.precheck(&work).await else { panic!("unseen") };
        assert!(why.contains("LK5101") && why.contains(&unknown.id().to_string()), "{why}");
    }
    assert!(lives(unknown.id()));
    unknown.kill().unwrap();
    unknown.wait().unwrap();
}

#[tokio::test]
async fn what_was_stopped_before_stays_stopped() {
    let root = tempfile::tempdir().unwrap();
    let (host, action) = (host(root.path()), process(root.path(), APP));
    let back = Work { captured: Some("stopped".into()), ..start(&action) };
    let Precheck::AlreadyDone(done) = host.precheck(&back).await else { panic!() };
    assert_eq!(done.read_back.as_deref(), Some("stopped"));
    let back = Work { captured: Some("running".into()), ..start(&action) };
    assert_eq!(carry_out(&host, &back).await.unwrap().read_back.as_deref(), Some("running"));
    stop_for_good(&host, &action).await;
}

/// A daemon with commands of its own, as distributions have them.
fn daemon(root: &Path) -> ServiceAction {
    let with = |text: &str| -> CommandSpec {
        let mut spec = script(text);
        spec.env.insert("D".into(), root.display().to_string());
        spec
    };
    service(ServiceSpec::Command {
        start: with("echo began >> $D/starts; sleep 300 & echo $! > $D/pid; exit 0"),
        stop: with(
            "kill $(cat $D/pid); while kill -0 $(cat $D/pid) 2>/dev/null; do sleep 0.02; done; rm $D/pid",
        ),
        status: with(
            "[ -e $D/odd ] && exit 4; [ -e $D/pid ] || exit 3; kill -0 $(cat $D/pid) 2>/dev/null || exit 3; echo fine",
        ),
        log: root.join("app.log").display().to_string(),
    })
}

/// Its start command is through before anybody proves it, and what it logged in between counts.
#[tokio::test]
async fn a_proof_reads_what_a_service_with_commands_logged_since_its_start() {
    let root = tempfile::tempdir().unwrap();
    let (host, log) = (host(root.path()), root.path().join("app.log"));
    fs::write(&log, "No changes were made to the schema (last week)\n").unwrap();
    let mut action = daemon(root.path());
    let ServiceSpec::Command { start: begin, .. } = &mut action.service else { panic!() };
    begin.argv[0].insert_str(0, "echo patched >> $D/app.log; ");
    carry_out(&host, &start(&action)).await.unwrap();
    let says = |text: &str| {
        let (file, must) = (log.display().to_string(), vec![text.into()]);
        let probe = Probe::Log { file, must, must_not: Vec::new(), harmless: Vec::new() };
        let (settle, interval) = (Millis(0), Millis(50));
        let member = super::support::member();
        let prove = Prove { member, probes: vec![probe], settle, interval, by_hand: Vec::new() };
        Work { step: StepId(3), ..work(Action::Prove(prove)) }
    };
    carry_out(&host, &says("patched")).await.unwrap();
    let old = Work { step: StepId(4), ..says("No changes") };
    host.perform(&old, &|_| {}).await.unwrap();
    assert!(matches!(host.postcheck(&old).await, Postcheck::NotYet(_)), "that was another start");
    carry_out(&host, &stop(&action)).await.unwrap();
}

#[tokio::test]
async fn a_service_with_commands_is_started_once_and_its_daemon_lives_on() {
    let root = tempfile::tempdir().unwrap();
    let (host, action) = (host(root.path()), daemon(root.path()));
    carry_out(&host, &start(&action)).await.unwrap();
    let pid = pid_in(&root.path().join("pid")).await;
    assert!(lives(pid));
    // The agent died before it journalled the end: the same attempt is adopted, not started again.
    let Precheck::Running(unit) = host.precheck(&start(&action)).await else { panic!() };
    host.adopt(&start(&action), &unit).await.unwrap();
    host.kill(&start(&action), &unit).await.unwrap();
    assert!(lives(pid), "a unit that has ended is not ended again, with what it left on purpose");
    assert_eq!(fs::read_to_string(root.path().join("starts")).unwrap(), "began\n");
    let later = super::support::again(&start(&action));
    assert!(matches!(host.precheck(&later).await, Precheck::Mismatch { .. }), "running as what?");
    stop_for_good(&host, &action).await;
    assert!(!lives(pid));
}

/// The rollout was aborted after it had recorded the temporary change, but before the stop (otherwise LK6104 in the
/// rollback).
#[tokio::test]
async fn one_that_was_to_be_stopped_and_never_was_is_given_back_as_it_runs() {
    let root = tempfile::tempdir().unwrap();
    let (host, action) = (host(root.path()), daemon(root.path()));
    carry_out(&host, &start(&action)).await.unwrap();
    let pid = pid_in(&root.path().join("pid")).await;
    let next = |work: Work| Work { rollout: RolloutId(2), ..work };
    let back = Work { step: StepId(3), captured: Some("running".into()), ..next(start(&action)) };
    assert!(matches!(host.precheck(&back).await, Precheck::Mismatch { .. }), "nobody looked before");
    let stop = next(stop(&action));
    assert!(matches!(host.precheck(&stop).await, Precheck::Ready { .. }));
    // A stop that could not begin has touched nothing.
    let mut broken = action.clone();
    let ServiceSpec::Command { stop: command, .. } = &mut broken.service else { panic!() };
    *command = super::support::command(&["/no/such/program"]);
    let fails = Work { step: StepId(5), ..next(self::stop(&broken)) };
    assert_eq!(host.perform(&fails, &|_| {}).await.unwrap_err().code, "LK5004");
    let Precheck::AlreadyDone(done) = host.precheck(&back).await else { panic!("it runs as it ran") };
    assert_eq!(done.read_back.as_deref(), Some("running"));
    assert!(lives(pid));

    // Stopped once, what runs is another, whoever started it; a later look at it changes nothing.
    carry_out(&host, &stop).await.unwrap();
    carry_out(&host, &Work { step: StepId(4), ..back.clone() }).await.unwrap();
    assert!(matches!(host.precheck(&super::support::again(&stop)).await, Precheck::Ready { .. }));
    assert!(matches!(host.precheck(&back).await, Precheck::Mismatch { .. }), "started since");
    stop_for_good(&host, &action).await;
}

/// systemd waits between two starts of what fails again and again, and ends with the status of a stopped service. It would start the
/// old release in the middle of the upgrade.
#[tokio::test]
async fn one_that_waits_for_its_next_start_is_stopped_too() {
    let root = tempfile::tempdir().unwrap();
    let (host, mut action) = (host(root.path()), daemon(root.path()));
    let waits = root.path().join("waits");
    fs::write(&waits, "").unwrap();
    let ServiceSpec::Command { stop: end, status, .. } = &mut action.service else { panic!() };
    status.argv[0].insert_str(0, "[ -e $D/waits ] && echo activating && exit 3; ");
    end.argv[0] = "rm $D/waits".into();
    assert_eq!(host.precheck(&stop(&action)).await, Precheck::Ready { captured: "running".into() });
    // Its host was booted after the stop: the start takes over from systemd.
    assert_eq!(host.precheck(&start(&action)).await, Precheck::Ready { captured: "stopped".into() });
    carry_out(&host, &stop(&action)).await.unwrap();
    assert!(!waits.exists());
    assert!(matches!(host.precheck(&again(&stop(&action))).await, Precheck::AlreadyDone(_)));
}

/// `systemctl` waits as long as the application takes, which is longer than a command may. Scripts complain of stops that worked.
#[tokio::test]
async fn what_a_look_finds_counts_more_than_how_a_command_ended() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let says = |state: &str| fs::write(root.path().join("state"), format!("{state}\n")).unwrap();
    let with = |text: &str| -> CommandSpec {
        let mut spec = CommandSpec { timeout: Millis(300), ..script(text) };
        spec.env.insert("D".into(), root.path().display().to_string());
        spec
    };
    let unit = |start: &str, stop: &str| {
        let status = CommandSpec {
            timeout: Millis::from_secs(30),
            ..with("cat $D/state; grep -q ^active $D/state || exit 3")
        };
        service(ServiceSpec::Command { start: with(start), stop: with(stop), status, log: String::new() })
    };
    let slow = unit("echo activating > $D/state; sleep 60", "echo deactivating > $D/state; sleep 60");
    says("active");
    host.perform(&stop(&slow), &|_| {}).await.unwrap();
    assert!(
        matches!(host.postcheck(&stop(&slow)).await, Postcheck::NotYet(why) if why.contains("deactivating"))
    );
    says("failed");
    assert!(proven(&host, &stop(&slow)).await.unwrap().evidence.contains("timed out after"));
    host.perform(&start(&slow), &|_| {}).await.unwrap();
    assert!(
        matches!(host.postcheck(&start(&slow)).await, Postcheck::NotYet(why) if why.contains("activating"))
    );
    says("active");
    proven(&host, &start(&slow)).await.unwrap();

    let later = |step, work: Work| Work { step: StepId(step), ..work };
    let fails = later(3, stop(&unit("exit 1", "exit 1")));
    assert_eq!(host.perform(&fails, &|_| {}).await.unwrap_err().code, "LK5002", "it runs on");
    let complains = later(4, stop(&unit("exit 1", "echo inactive > $D/state; exit 1")));
    assert!(carry_out(&host, &complains).await.unwrap().evidence.contains("although"));
    let fails = later(5, start(&unit("exit 1", "exit 1")));
    assert_eq!(host.perform(&fails, &|_| {}).await.unwrap_err().code, "LK5002", "it never started");
}

#[tokio::test]
async fn a_status_that_is_no_answer_is_unknown() {
    let root = tempfile::tempdir().unwrap();
    fs::write(root.path().join("odd"), "").unwrap();
    let mut action = daemon(root.path());
    let ServiceSpec::Command { status, .. } = &mut action.service else { panic!() };
    status.argv[0].insert_str(0, "echo 'Failed to connect to bus' >&2; ");
    let Precheck::Unknown(why) = host(root.path()).precheck(&stop(&action)).await else { panic!() };
    assert!(why.contains("LK5102") && why.contains("Failed to connect to bus"), "{why}");
}
