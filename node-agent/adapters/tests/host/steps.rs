//! Steps as the agent works them: commands with proofs, adoption, deadlines, facts.

use super::support::{again, carry_out, give_away, host, owner, pid_in, script, settings, work};
use lockkeeper_adapters::{HostSettings, SystemHost};
use lockkeeper_agent::{
    host::{FactsQuery, Host, Postcheck, Precheck, VersionQuery, Work},
    isolation::Rules,
};
use lockkeeper_core::{
    ids::Attempt,
    plan::{
        Action,
        action::{CommandSpec, Probe, Prove, RunCommand, Until},
    },
    time::Millis,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
};

fn with(root: &Path, text: &str) -> CommandSpec {
    let mut spec = script(text);
    spec.env.insert("D".into(), root.display().to_string());
    spec
}

fn run(root: &Path, text: &str, done: Option<&str>) -> Action {
    let done = done.map(|text| Probe::Command { command: with(root, text), contains: String::new() });
    Action::Run(RunCommand {
        command: with(root, text),
        done: done.into_iter().collect(),
        until: None,
        reboot: None,
    })
}

#[tokio::test]
async fn a_command_is_proven_by_its_probes_and_not_by_its_end() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let honest = work(run(root.path(), "touch $D/made", Some("test -e $D/made")));
    assert!(matches!(host.precheck(&honest).await, Precheck::Ready { .. }));
    carry_out(&host, &honest).await.unwrap();
    assert!(matches!(host.precheck(&again(&honest)).await, Precheck::AlreadyDone(_)), "seen, not remembered");
    // Ends with 0 and did nothing.
    let liar = again(&again(&work(run(root.path(), "true", Some("test -e $D/other")))));
    host.perform(&liar, &|_| {}).await.unwrap();
    assert!(matches!(host.postcheck(&liar).await, Postcheck::NotYet(_)));
}

#[tokio::test]
async fn a_failed_command_fails_the_attempt_and_the_next_attempt_is_a_new_unit() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let first = work(run(root.path(), "echo try >> $D/tries; test -e $D/mended", None));
    assert_eq!(host.perform(&first, &|_| {}).await.unwrap_err().code, "LK5002");
    // The same attempt again, after a crash: the result is read, nothing runs.
    let Precheck::Running(unit) = host.precheck(&first).await else { panic!() };
    assert_eq!(host.adopt(&first, &unit).await.unwrap_err().code, "LK5002");
    assert!(matches!(host.postcheck(&first).await, Postcheck::Refuted(_)));
    fs::write(root.path().join("mended"), "").unwrap();
    carry_out(&host, &again(&first)).await.unwrap();
    assert_eq!(fs::read_to_string(root.path().join("tries")).unwrap(), "try\ntry\n");
}

#[tokio::test]
async fn at_the_deadline_the_unit_is_ended_and_proven_gone() {
    let root = tempfile::tempdir().unwrap();
    let host = std::sync::Arc::new(host(root.path()));
    let work = work(run(root.path(), "echo $$ > $D/pid; exec sleep 300", None));
    let (acting, same) = (host.clone(), work.clone());
    let call = tokio::spawn(async move { acting.perform(&same, &|_| {}).await });
    let pid = pid_in(&root.path().join("pid")).await;
    call.abort();
    let Precheck::Running(unit) = host.precheck(&work).await else { panic!() };
    host.kill(&work, &unit).await.unwrap();
    assert!(!super::support::lives(pid));
    assert_eq!(host.adopt(&work, &unit).await.unwrap_err().code, "LK5006");
}

fn until(root: &Path, text: &str, log: &str) -> Option<Until> {
    let ready = Probe::Command { command: with(root, text), contains: String::new() };
    let file = root.join(log).display().to_string();
    let (must, must_not, harmless) = (Vec::new(), vec!["ERROR".into()], vec!["ERROR: no mail".into()]);
    let clean = Probe::Log { file: file.clone(), must, must_not, harmless };
    let (settle, interval) = (Millis(100), Millis(50));
    Some(Until {
        probes: vec![clean, ready],
        settle,
        interval,
        stop_wait: Millis::from_secs(20),
        stays: false,
        log: file,
    })
}

/// The product that upgrades when it is started for the first time has no tool that ends by itself.
#[tokio::test]
async fn an_application_is_stopped_once_it_has_done_its_work() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    give_away(root.path());
    let serve = "trap 'touch $D/stopped; exit 0' TERM; echo up; touch $D/up; while :; do sleep 0.02; done";
    let step = |text: &str| RunCommand {
        command: lockkeeper_core::plan::action::CommandSpec {
            user: "root".into(),
            ..with(root.path(), text)
        },
        done: Vec::new(),
        until: until(root.path(), "test -e $D/up", "app.log"),
        reboot: None,
    };
    let first = work(Action::Run(step(serve)));
    carry_out(&host, &first).await.unwrap();
    assert!(root.path().join("stopped").exists(), "it was asked to go");
    let log = root.path().join("app.log");
    assert!(fs::read_to_string(&log).unwrap().starts_with("up\n"));
    assert_eq!(owner(&log), owner(root.path()), "started as its own user, it goes on there");
    // It goes by itself before it is ready, or says what it must not: neither is success.
    fs::remove_file(root.path().join("up")).unwrap();
    let second = Work { attempt: Attempt(2), ..work(Action::Run(step("echo no database; exit 0"))) };
    let early = host.perform(&second, &|_| {}).await.unwrap_err();
    assert!(early.code == "LK5010" && early.text.contains("no database"), "{early}");
    let third = Work { attempt: Attempt(3), ..work(Action::Run(step("echo ERROR patch 7; sleep 300"))) };
    let refuted = host.perform(&third, &|_| {}).await.unwrap_err();
    assert!(refuted.code == "LK5354" && refuted.text.contains("ERROR patch 7"), "{refuted}");
}

/// Nobody says that it is done: the step sees it.
#[tokio::test]
async fn what_a_person_has_to_do_is_waited_for() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let probe = Probe::Command { command: with(root.path(), "test -e $D/removed"), contains: String::new() };
    let by_hand = vec!["Edit an Existing Instance".to_owned(), "Remove this Instance".to_owned()];
    let (settle, interval) = (Millis(0), Millis(50));
    let prove = Prove { member: super::support::member(), probes: vec![probe], settle, interval, by_hand };
    let work = work(Action::Prove(prove));
    let Precheck::Blocked(blocked) = host.precheck(&work).await else { panic!("it is not done yet") };
    assert_eq!(blocked.code, "by-hand");
    assert!(blocked.remedy.contains("Edit an Existing Instance; Remove this Instance"), "{blocked:?}");
    fs::write(root.path().join("removed"), "").unwrap();
    carry_out(&host, &work).await.unwrap();
}

#[tokio::test]
async fn a_placeholder_nobody_fills_starts_nothing() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let mut step = RunCommand {
        command: with(root.path(), "touch $D/ran"),
        done: Vec::new(),
        until: None,
        reboot: None,
    };
    step.command.env.insert("URL".into(), "sqlite:{database.main.path}?t={token}".into());
    let mut work = work(Action::Run(step));
    assert_eq!(host.perform(&work, &|_| {}).await.unwrap_err().code, "LK5403");
    assert!(!root.path().join("ran").exists());
    work.inputs = BTreeMap::from([("database.main.path".to_owned(), "/d/app.1.db".to_owned())]);
    carry_out(&host, &work).await.unwrap();
    assert!(root.path().join("ran").exists());
}

#[tokio::test]
async fn facts_answer_each_for_itself() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let file = root.path().join("VERSION");
    fs::write(&file, "20.6.1\nbuild 7\n").unwrap();
    fs::create_dir(root.path().join("20.6.1")).unwrap();
    let link = root.path().join("current");
    std::os::unix::fs::symlink("releases/20.6.1", &link).unwrap();
    let ask = async |version| {
        let query = FactsQuery {
            version: Some(version),
            release: root.path().join("20.6.1").display().to_string(),
            ..FactsQuery::default()
        };
        host.facts(&query).await
    };
    for version in [
        VersionQuery::File(file.display().to_string()),
        VersionQuery::Link(link.display().to_string()),
        VersionQuery::Command(script("echo 20.6.1")),
    ] {
        let facts = ask(version).await;
        assert_eq!(facts.version, Some(Ok("20.6.1".to_owned())));
        assert_eq!(facts.release.unwrap().unwrap().len(), 64);
    }
    let broken = ask(VersionQuery::Command(script("exit 1"))).await;
    assert!(broken.version.unwrap().is_err() && broken.release.unwrap().is_ok());
}

/// An agent that may not is refused by `nft`, which is to be known beforehand. The drill of clones demands that it works.
#[tokio::test]
async fn the_rules_of_an_isolation_are_tried_where_there_are_any() {
    let root = tempfile::tempdir().unwrap();
    let ask = async |configured, prove| {
        let allow = BTreeSet::from(["10.77.0.30", "[fd00::1]:5432"].map(|text| text.parse().unwrap()));
        let isolation = Rules { configured, allow, ..Rules::default() };
        let host = SystemHost::new(HostSettings { isolation, ..settings(root.path()) });
        host.facts(&FactsQuery { prove, ..FactsQuery::default() }).await.isolation
    };
    assert_eq!(ask(false, Some(BTreeMap::new())).await, None);
    assert_eq!(ask(true, None).await, None, "a look on a timer proves nothing");
    match ask(true, Some(BTreeMap::new())).await.unwrap() {
        Ok(seen) => assert_eq!(seen, "nft would accept them"),
        Err(why) => assert!(why.starts_with("LK5601: "), "{why}"),
    }
}

#[tokio::test]
async fn a_step_does_not_begin_until_its_preconditions_hold() {
    use std::os::unix::fs::PermissionsExt as _;
    let root = tempfile::tempdir().unwrap();
    let (host, tool, dir) = (host(root.path()), root.path().join("tool"), root.path().join("dir"));
    let mut command = super::support::command(&[tool.to_str().unwrap()]);
    command.dir = dir.display().to_string();
    let step = work(Action::Run(RunCommand { command, done: Vec::new(), until: None, reboot: None }));
    let refusal = async || match host.precheck(&step).await {
        Precheck::Refused(failure) => failure.code,
        other => panic!("{other:?}"),
    };
    assert_eq!(refusal().await, "LK5004");
    fs::write(&tool, "#!/bin/sh\ntouch made\n").unwrap();
    assert_eq!(refusal().await, "LK5004");
    fs::set_permissions(&tool, fs::Permissions::from_mode(0o755)).unwrap();
    assert_eq!(refusal().await, "LK8010");
    fs::create_dir(&dir).unwrap();
    carry_out(&host, &step).await.unwrap();
    assert!(dir.join("made").exists());
    // An attempt that has begun is adopted, even if it removed its own program.
    fs::remove_file(&tool).unwrap();
    assert!(matches!(host.precheck(&step).await, Precheck::Running(_)));
}
