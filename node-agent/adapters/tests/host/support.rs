//! What all these tests need: the runner's program, work to hand over, and waiting for a condition.

use lockkeeper_adapters::{HostSettings, SystemHost};
use lockkeeper_agent::{
    host::{Done, Failure, Host, Postcheck, Precheck, Work},
    isolation::Rules,
};
use lockkeeper_core::{
    cluster::{BalancerKind, BalancerSpec},
    ids::{Attempt, BalancerName, ClusterId, Generation, LogIndex, MemberName, RolloutId, StepId, Token},
    plan::{
        Action, Targets,
        action::{BalancerServer, CommandSpec, OnAgentLoss},
    },
    time::Millis,
};
pub use lockkeeper_kit::wait::eventually as wait_for;
use rustix::process::{Pid, Signal, kill_process};
use std::{
    collections::BTreeMap,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::Arc,
    time::{Duration, Instant},
};

pub use lockkeeper_kit::files::step_runner as program;

pub fn host(data: &Path) -> SystemHost {
    SystemHost::new(settings(data))
}

pub fn settings(data: &Path) -> HostSettings {
    HostSettings {
        data_dir: data.to_owned(),
        member: member(),
        program: program(),
        database_programs: PathBuf::new(),
        isolation: Rules::default(),
    }
}

pub fn member() -> MemberName {
    MemberName::new("n1").unwrap()
}

pub fn command(argv: &[&str]) -> CommandSpec {
    CommandSpec {
        argv: argv.iter().map(|a| (*a).to_owned()).collect(),
        env: BTreeMap::new(),
        dir: String::new(),
        shell: false,
        timeout: Millis::from_secs(60),
        success: vec![0],
        restart: Vec::new(),
        busy: Vec::new(),
        unit: String::new(),
        user: String::new(),
        on_agent_loss: OnAgentLoss::Kill,
    }
}

/// A script for `sh -c`.
pub fn script(text: &str) -> CommandSpec {
    CommandSpec { shell: true, ..command(&[text]) }
}

/// First attempt at step 1.
pub fn work(action: Action) -> Work {
    Work {
        cluster: ClusterId("test".into()),
        me: member(),
        rollout: RolloutId(1),
        step: StepId(1),
        attempt: Attempt(1),
        token: Token { generation: Generation(1), index: LogIndex(10) },
        action,
        targets: Arc::new(targets(BTreeMap::new())),
        inputs: BTreeMap::new(),
        captured: None,
        grants: BTreeMap::new(),
        makes_change: None,
        permitted: std::collections::BTreeSet::new(),
        held: Vec::new(),
        expected: None,
        marks: Arc::default(),
    }
}

pub fn targets(balancers: BTreeMap<BalancerName, BalancerSpec>) -> Targets {
    Targets { balancers, databases: BTreeMap::new(), members: BTreeMap::new() }
}

/// A step at n1's server, called n1 too, in the balancer `front`.
pub fn at_balancer(kind: BalancerKind, step: u32, wait: u64, action: fn(BalancerServer) -> Action) -> Work {
    let name = BalancerName::new("front").unwrap();
    let spec = BalancerSpec {
        kind,
        servers: BTreeMap::new(),
        maintenance: None,
        hold: None,
        hold_if_prepared: false,
        drain_wait: Millis(wait),
        admit_at_once: false,
        executors: Vec::new(),
    };
    let server =
        BalancerServer { balancer: name.clone(), member: member(), server: "n1".into(), wait: Millis(wait) };
    let targets = Arc::new(targets(BTreeMap::from([(name, spec)])));
    Work { step: StepId(step), targets, ..work(action(server)) }
}

/// The same step's next attempt.
pub fn again(work: &Work) -> Work {
    Work { attempt: Attempt(work.attempt.0 + 1), ..work.clone() }
}

/// Looks, acts, and looks until it is proven, as the agent does.
pub async fn carry_out(host: &SystemHost, work: &Work) -> Result<Done, Failure> {
    match host.precheck(work).await {
        Precheck::AlreadyDone(done) => return Ok(done),
        Precheck::Running(unit) => host.adopt(work, &unit).await?,
        Precheck::Ready { .. } => host.perform(work, &|_| {}).await?,
        other @ (Precheck::Mismatch { .. }
        | Precheck::Unknown(_)
        | Precheck::Blocked(_)
        | Precheck::Refused(_)) => {
            panic!("not ready: {other:?}")
        }
    }
    proven(host, work).await
}

/// Acts, and drops the call as soon as its command has made this file.
pub async fn cut_off(host: &SystemHost, work: &Work, made: &Path) {
    tokio::select! {
        ended = host.perform(work, &|_| {}) => panic!("it ended: {ended:?}"),
        () = wait_for("the command", || made.exists()) => {}
    }
}

pub async fn proven(host: &SystemHost, work: &Work) -> Result<Done, Failure> {
    let (begin, limit) = (Instant::now(), lockkeeper_kit::wait::scaled(Duration::from_secs(30)));
    loop {
        match host.postcheck(work).await {
            Postcheck::Proven(done) => return Ok(done),
            Postcheck::Refuted(failure) => return Err(failure),
            Postcheck::NotYet(why) => assert!(begin.elapsed() < limit, "not proven: {why}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// Whether a process is there and no zombie.
pub fn lives(pid: u32) -> bool {
    lockkeeper_adapters::spawn::proc::process(pid).is_some()
}

/// The process id that a script wrote into a file, once it has.
pub async fn pid_in(path: &Path) -> u32 {
    let mut pid = None;
    wait_for(&format!("a process id in {}", path.display()), || {
        pid = std::fs::read_to_string(path)
            .ok()
            .filter(|t| t.ends_with('\n'))
            .and_then(|t| t.trim().parse().ok());
        pid.is_some()
    })
    .await;
    pid.unwrap()
}

/// Gives a file to a user that nobody is, where these tests may.
pub fn give_away(path: &Path) {
    if rustix::process::geteuid().is_root() {
        std::os::unix::fs::chown(path, Some(4711), Some(4712)).unwrap();
    }
}

pub fn owner(path: &Path) -> (u32, u32) {
    let meta = std::fs::symlink_metadata(path).unwrap();
    (meta.uid(), meta.gid())
}

pub fn kill_9(pid: u32) {
    send(pid, Signal::KILL);
}

/// Sends a signal; only ever to a process that a test started.
pub fn send(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(i32::try_from(pid).unwrap()).unwrap(), signal).unwrap();
}
