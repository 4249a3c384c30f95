//! Balancers that are worked by a program: the one for Windows NLB on a stand-in for `nlb.exe`, and programs that fail.

use super::support::{at_balancer, carry_out, host, lives, pid_in};
use lockkeeper_agent::host::{FactsQuery, Host, Precheck, Work};
use lockkeeper_core::{
    cluster::BalancerKind,
    ids::{BalancerName, MemberName},
    plan::{Action, action::BalancerServer},
};
use std::{collections::BTreeMap, fs, path::Path};

/// The shipped program for NLB; n1 is the host whose state is in `n1.json`.
fn nlb(root: &Path, state: &str) -> BalancerKind {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
    let root = root.display();
    fs::write(format!("{root}/n1.json"), state).unwrap();
    // What `ssh` is elsewhere: called with a host, `nlb.exe` and its argument.
    let reach = format!(
        "state={root}/$1.json\nshift 2\nexec python3 {source}/tests/standins/common/windows.py \"$state\" nlb \"$@\"\n"
    );
    fs::write(format!("{root}/reach"), reach).unwrap();
    let command =
        ["/usr/bin/env", &format!("NLB=sh {root}/reach"), &format!("{source}/deploy/balancers/nlb")];
    BalancerKind::Program { command: command.map(str::to_owned).into() }
}

/// What `nlb.exe` was told, without questions.
fn told(root: &Path) -> Vec<String> {
    let told = fs::read_to_string(root.join("n1.json.told")).unwrap_or_default();
    told.lines().map(|line| line.trim_start_matches("nlb ").to_owned()).collect()
}

fn admit(kind: &BalancerKind, captured: &str) -> Work {
    Work { captured: Some(captured.into()), ..at_balancer(kind.clone(), 2, 0, Action::Admit) }
}

#[tokio::test]
async fn a_host_of_windows_nlb_is_out_once_it_has_stopped_and_comes_back() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let kind = nlb(root.path(), r#"{ "slow": 1, "nlb": { "runs": true, "open": 2 } }"#);
    let drain = at_balancer(kind.clone(), 1, 60_000, Action::Drain);

    // `check` tells it only what is so already.
    let name = BalancerName::new("front").unwrap();
    let mut spec = drain.targets.balancers[&name].clone();
    spec.servers = BTreeMap::from([(MemberName::new("n1").unwrap(), "n1".into())]);
    let prove = Some(BTreeMap::from([(name, spec)]));
    let facts = host.facts(&FactsQuery { prove, ..FactsQuery::default() }).await;
    assert_eq!(facts.proofs[0].seen, Ok("1 servers checked, their states are unchanged".to_owned()));
    assert_eq!(told(root.path()), Vec::<String>::new());

    assert_eq!(host.precheck(&drain).await, Precheck::Ready { captured: "ready".into() });
    let drained = carry_out(&host, &drain).await.unwrap();
    assert!(drained.evidence.contains("n1: admin maint, down, 0 sessions"), "{drained:?}");
    assert!(!drained.evidence.contains("forced"), "{drained:?}");
    assert_eq!(told(root.path()), ["drainstop"], "`stop` would have cut its connections");

    // It is in when it has converged, which takes a moment.
    let admitted = carry_out(&host, &admit(&kind, "ready")).await.unwrap();
    assert_eq!(admitted.read_back.as_deref(), Some("ready"));
    assert!(admitted.evidence.contains("admin ready, up"), "{admitted:?}");
    assert_eq!(told(root.path()), ["drainstop", "start"]);
}

#[tokio::test]
async fn a_connection_that_never_ends_meets_the_named_deadline() {
    let root = tempfile::tempdir().unwrap();
    let kind = nlb(root.path(), r#"{ "slow": 0, "nlb": { "runs": true, "open": 3600 } }"#);
    let drain = at_balancer(kind, 1, 500, Action::Drain);
    let drained = carry_out(&host(root.path()), &drain).await.unwrap();
    assert!(drained.evidence.contains("drain forced at its deadline: 1 sessions"), "{drained:?}");
    assert_eq!(told(root.path()), ["drainstop", "stop"]);
}

#[tokio::test]
async fn a_host_that_was_stopped_before_stays_so() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let kind = nlb(root.path(), r#"{ "slow": 0, "nlb": { "runs": false, "open": 0 } }"#);
    let drain = at_balancer(kind.clone(), 1, 500, Action::Drain);
    assert_eq!(host.precheck(&drain).await, Precheck::Ready { captured: "maint".into() });
    carry_out(&host, &drain).await.unwrap();
    assert!(carry_out(&host, &admit(&kind, "maint")).await.unwrap().evidence.contains("stays out"));
    assert_eq!(told(root.path()), Vec::<String>::new());
}

#[tokio::test]
async fn a_yes_without_a_deed_is_found_and_an_unknown_answer_is_never_out() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    let kind = nlb(root.path(), r#"{ "slow": 0, "nlb": { "runs": true, "open": 0, "deaf": true } }"#);
    let drain = at_balancer(kind, 1, 500, Action::Drain);
    let lied = host.perform(&drain, &|_| {}).await.unwrap_err();
    assert!(lied.code == "LK5505" && lied.text.contains("reads back: admin ready"), "{lied}");

    fs::remove_file(root.path().join("n1.json")).unwrap();
    let Precheck::Blocked(why) = host.precheck(&drain).await else { panic!() };
    assert!(why.code == "LK5502" && why.text.contains("n1 answers to nlb.exe query"), "{why:?}");
}

/// A program of one line; `$1` is `state`, `set` or `end`.
fn line(script: &str, action: fn(BalancerServer) -> Action) -> Work {
    let command = ["/bin/sh", "-c", script, "program"].map(str::to_owned).into();
    at_balancer(BalancerKind::Program { command }, 1, 500, action)
}

#[tokio::test]
async fn programs_that_fail_or_say_something_else_are_told_apart() {
    let root = tempfile::tempdir().unwrap();
    let host = host(root.path());
    for (script, code, text) in [
        (
            "echo no such pool >&2; echo and more >&2; exit 3",
            "LK5502",
            "exited with status 3; output: ⟦no such pool",
        ),
        ("echo maint", "LK5503", "it answered \"⟦maint⟧\""),
        ("echo gone down 0", "LK5503", "known: ready|drain|maint up|down SESSIONS"),
        ("exit 0", "LK5503", "it answered \"⟦nothing⟧\""),
    ] {
        for work in [line(script, Action::Drain), line(script, Action::Admit)] {
            // A program that fails may do better once its balancer is back; one that says something else will not.
            let why = match host.precheck(&work).await {
                Precheck::Blocked(blocked) if code == "LK5502" => {
                    format!("{}: {}", blocked.code, blocked.text)
                }
                Precheck::Unknown(why) if code != "LK5502" => why,
                other => panic!("{script}: {other:?}"),
            };
            assert!(why.contains(code) && why.contains(text), "{script}: {why}");
            assert_eq!(host.perform(&work, &|_| {}).await.unwrap_err().code, code, "{script}");
        }
    }
}

#[tokio::test]
async fn a_program_that_hangs_is_ended_with_all_it_started() {
    let root = tempfile::tempdir().unwrap();
    let file = root.path().join("pid");
    let script = format!("sleep 600 & echo $! > {}; wait", file.display());
    let Precheck::Blocked(why) = host(root.path()).precheck(&line(&script, Action::Drain)).await else {
        panic!()
    };
    assert!(why.code == "LK5501" && why.text.contains("no answer within 7 s"), "{why:?}");
    assert!(!lives(pid_in(&file).await));
}

/// What a server is may follow from elsewhere and pass: a program that was told so would make it last.
#[tokio::test]
async fn a_check_tells_a_program_only_that_who_serves_shall_serve() {
    let root = tempfile::tempdir().unwrap();
    let told = root.path().join("told");
    let script = format!(
        "case $1:$2 in state:n1) echo ready up 3 ;; state:n2) echo maint down 0 ;; state:n3) echo drain up 1 ;; \
         state:n4) echo ready down 0 ;; *) echo $* >> {} ;; esac",
        told.display()
    );
    let work = line(&script, Action::Drain);
    let name = BalancerName::new("front").unwrap();
    let mut spec = work.targets.balancers[&name].clone();
    let servers = ["n1", "n2", "n3", "n4"].map(|name| (MemberName::new(name).unwrap(), name.to_owned()));
    spec.servers = BTreeMap::from(servers);
    let prove = Some(BTreeMap::from([(name, spec)]));
    let facts = host(root.path()).facts(&FactsQuery { prove, ..FactsQuery::default() }).await;
    let seen = facts.proofs[0].seen.as_ref().unwrap();
    assert!(
        seen.starts_with("4 servers checked, their states are unchanged; n2 is out and was only read"),
        "{seen}"
    );
    assert_eq!(fs::read_to_string(&told).unwrap(), "set n1 ready\n");
}
