//! A first start that stays in service, as real processes: who finds it, and who ends it.

use super::{
    support::{again, carry_out, kill_9, lives, member, pid_in, script, wait_for},
    upgrade::{Bed, TOOL, environment},
};
use lockkeeper_adapters::by_hand;
use lockkeeper_agent::host::{Done, Failure, Work};
use lockkeeper_core::{
    ids::{RolloutId, StepId},
    plan::{
        Action,
        action::{CredentialDelivery, Probe, Prove, ServiceAction, ServiceSpec, Until},
    },
    time::Millis,
    version::Version,
};
use std::{fs, net::TcpListener, path::PathBuf, process::Command};

/// One process that goes on talking, which a closed pipe would end.
const SERVES: &str = "exec python3 -c \"
import os, pathlib, signal, sys, time
bed = pathlib.Path(os.environ['D'])
signal.signal(signal.SIGTERM, lambda *_: sys.exit((bed / 'stopped').touch()))
(bed / 'pid').write_text(f'{os.getpid()}' + chr(10))
while True: print('up', flush=True); time.sleep(0.02)\"";

/// Runs a first start that does `migration` and then serves; answers what its step came to, and its process.
async fn first_start(
    bed: &mut Bed,
    migration: &str,
    credential: CredentialDelivery,
) -> (Result<Done, Failure>, u32) {
    let mut work = bed.upgrade(&format!("{migration}; {SERVES}"), credential);
    let Action::UpgradeDatabase(step) = &mut work.action else { panic!() };
    if matches!(step.credential, CredentialDelivery::FileTemplate { .. }) {
        step.command.argv.push("{credential.file}".into());
    }
    let up = script(&format!("test -s {}", file(bed, "pid").display()));
    step.until = Some(Until {
        probes: vec![Probe::Command { command: up, contains: String::new() }],
        settle: Millis(0),
        interval: Millis(20),
        stop_wait: Millis::from_secs(20),
        log: String::new(),
        stays: true,
    });
    let done = carry_out(&bed.host(), &work).await;
    bed.done.extend(done.iter().flat_map(|done| done.outputs.clone()));
    (done, pid_in(&file(bed, "pid")).await)
}

fn file(bed: &Bed, name: &str) -> PathBuf {
    bed.root.path().join(name)
}

/// What `close-grant` says when it has kept the login.
fn keep_login(bed: &mut Bed) {
    bed.done.insert("stay.main.login".into(), "lk_main_1_20".into());
}

/// Starts or stops the member's service, which runs for as long as the file `service` is there. Each time by a new agent.
async fn service(bed: &Bed, step: u32, action: fn(ServiceAction) -> Action) -> Done {
    carry_out(&bed.host(), &service_work(bed, step, action)).await.unwrap()
}

fn service_work(bed: &Bed, step: u32, action: fn(ServiceAction) -> Action) -> Work {
    let runs = file(bed, "service").display().to_string();
    let service = ServiceSpec::Command {
        start: script(&format!("touch {runs}")),
        stop: script(&format!("rm {runs}")),
        status: script(&format!("test -e {runs} || exit 3")),
        log: String::new(),
    };
    let action =
        action(ServiceAction { member: member(), service, version: Version::new("2").unwrap(), jobs: None });
    bed.work(step, 20, action)
}

#[tokio::test]
async fn it_serves_in_the_place_of_the_service_until_that_is_stopped() {
    let mut bed = Bed::granted().await;
    let template = file(&bed, "tool.ini");
    fs::write(&template, "{database.main.path}").unwrap();
    let delivery = CredentialDelivery::FileTemplate { template: template.display().to_string() };
    let (done, pid) =
        first_start(&mut bed, &format!("printf $1 > $D/name; DB=$(cat $1); {TOOL}"), delivery).await;
    assert!(done.unwrap().outputs.contains_key("stay.main.unit"));
    keep_login(&mut bed);
    let credential = PathBuf::from(fs::read_to_string(file(&bed, "name")).unwrap());
    let started = service(&bed, 9, Action::StartService).await;
    assert!(started.evidence.contains("its first start stays"), "{started:?}");
    assert!(lives(pid) && credential.exists() && !file(&bed, "service").exists());

    let port = TcpListener::bind("127.0.0.1:0").unwrap();
    let probes = vec![
        Probe::Tcp { address: port.local_addr().unwrap().to_string(), timeout: Millis::from_secs(5) },
        Probe::Command {
            command: script(&format!("touch {}", file(&bed, "asked").display())),
            contains: String::new(),
        },
    ];
    let prove = Action::Prove(Prove {
        member: member(),
        probes,
        settle: Millis(0),
        interval: Millis(20),
        by_hand: Vec::new(),
    });
    carry_out(&bed.host(), &bed.work(10, 20, prove.clone())).await.unwrap();
    assert!(!file(&bed, "asked").exists(), "a command speaks of the service");

    service(&bed, 11, Action::StopService).await;
    assert!(!lives(pid) && file(&bed, "stopped").exists() && !credential.exists());
    service(&bed, 12, Action::StartService).await;
    carry_out(&bed.host(), &bed.work(13, 20, prove)).await.unwrap();
    assert!(file(&bed, "service").exists() && file(&bed, "asked").exists());
}

#[tokio::test]
async fn the_service_is_started_where_it_has_lost_its_login_or_its_life() {
    for dies in [false, true] {
        let mut bed = Bed::granted().await;
        let (done, pid) = first_start(&mut bed, TOOL, environment()).await;
        assert!(done.is_ok() && lives(pid));
        if dies {
            keep_login(&mut bed);
            kill_9(pid);
            wait_for("its end", || !lives(pid)).await;
        }
        service(&bed, 9, Action::StartService).await;
        assert!(!lives(pid) && file(&bed, "service").exists(), "dies: {dies}");
    }
}

#[tokio::test]
async fn a_second_attempt_starts_the_service_if_it_is_dead_or_given_up() {
    for dies in [false, true] {
        let mut bed = Bed::granted().await;
        let (_, pid) = first_start(&mut bed, TOOL, environment()).await;
        keep_login(&mut bed);
        service(&bed, 9, Action::StartService).await;
        if dies {
            kill_9(pid);
            let probes = vec![Probe::Command { command: script("exit 1"), contains: String::new() }];
            let (settle, interval) = (Millis(0), Millis(100));
            let prove =
                Action::Prove(Prove { member: member(), probes, settle, interval, by_hand: Vec::new() });
            let failure = carry_out(&bed.host(), &bed.work(10, 20, prove)).await.unwrap_err();
            assert!(failure.text.contains("has exited") && failure.text.contains("retry"), "{failure}");
        } else {
            let found =
                carry_out(&bed.host(), &again(&service_work(&bed, 9, Action::StartService))).await.unwrap();
            assert!(lives(pid) && found.outputs["stay.main.member"] == "n1");
            bed.done.remove("stay.main.unit");
        }
        carry_out(&bed.host(), &again(&service_work(&bed, 9, Action::StartService))).await.unwrap();
        assert!(!lives(pid) && file(&bed, "service").exists(), "dies: {dies}");
    }
}

#[tokio::test]
async fn one_that_answers_with_the_old_schema_does_not_stay() {
    let mut bed = Bed::granted().await;
    let (done, pid) = first_start(&mut bed, "true", environment()).await;
    assert!(done.unwrap_err().text.contains("the schema reads \"1\""));
    assert!(!lives(pid) && file(&bed, "stopped").exists());
}

#[tokio::test]
async fn the_lines_for_a_person_stop_it_and_nothing_else() {
    let mut bed = Bed::granted().await;
    // No other test has a rollout of this number, and the lines look at the whole machine.
    let rollout = RolloutId(u64::from(std::process::id()) << 8);
    bed.rollout = rollout;
    let (_, pid) = first_start(&mut bed, TOOL, environment()).await;
    let paste = |step: u32| {
        let lines = by_hand::stop_unit(rollout, StepId(step)).join("\n");
        assert!(Command::new("sh").args(["-c", &lines]).status().unwrap().success());
    };
    paste(60);
    assert!(lives(pid));
    paste(6);
    assert!(file(&bed, "stopped").exists());
    wait_for("its end", || !lives(pid)).await;
}
