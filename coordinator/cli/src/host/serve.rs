//! `lockkeeper host`: answers requests until its input ends.

use super::{HostRefusal, HostRequest, Observation, agent, change, look, traces, undo};
use crate::{error::CliError, exit::Exit, out, version::VERSION};
use lockkeeper_adapters::{database_means, survey, survey::sql::Administrator};
use lockkeeper_discover::{Arrival, Survey};
use lockkeeper_platform::{
    fs::OpenOptionsExt as _,
    signal::{SignalKind, signal},
};
use serde::Serialize;
use serde_json::Value;
use std::{
    fs::{File, TryLockError},
    io::{self, Write},
    time::Duration,
};
use tokio::{
    io::{AsyncBufReadExt as _, BufReader},
    time::Instant,
};

const LOCK: &str = "/run/lockkeeper-setup.lock";
const LOCK_WITHIN: Duration = Duration::from_secs(120);

pub async fn serve() -> Result<Exit, CliError> {
    // Whoever asked may be gone in the middle. What was begun is ended all the same, and the next run waits for that.
    let ignore = |kind| signal(kind).map_err(|source| CliError::Start { action: "catch signals", source });
    let _ignored = (ignore(SignalKind::hangup())?, ignore(SignalKind::interrupt())?);
    let mut requests = BufReader::new(tokio::io::stdin()).lines();
    let mut answers = take_stdout().map_err(CliError::Output)?;
    let mut send = |line: Value| out::to_reader(&mut answers, &format!("{line}\n"));
    send(Value::from(VERSION))?;
    while let Ok(Some(line)) = requests.next_line().await {
        let answer = match serde_json::from_str(&line) {
            Ok(request) => Box::pin(answer(request)).await,
            Err(_) => {
                Err(HostRefusal::Failed(format!("lockkeeper {VERSION} there does not know this request")))
            }
        };
        // Whoever asks is root here.
        let answer = answer.map_err(|refusal| match refusal {
            HostRefusal::Failed(why) => HostRefusal::Failed(lockkeeper_core::output::plain(&why)),
            other => other,
        });
        send(serde_json::json!(answer))?;
    }
    Ok(Exit::Done)
}

/// Keeps standard output for the answers. What the work itself or its programs print would be taken for one.
#[cfg(unix)]
fn take_stdout() -> io::Result<impl Write> {
    let own = std::os::fd::AsFd::as_fd(&io::stdout()).try_clone_to_owned()?;
    nix::unistd::dup2_stdout(File::options().write(true).open("/dev/null")?)?;
    Ok(File::from(own))
}

/// `setup` works only on Linux hosts.
#[cfg(windows)]
fn take_stdout() -> io::Result<impl Write> {
    Ok(io::stdout())
}

/// Excludes another `setup` while the result lives.
async fn lock() -> Result<File, HostRefusal> {
    let failed = |error| HostRefusal::Failed(format!("{LOCK}: {error}"));
    let (file, began) =
        (File::options().append(true).create(true).mode(0o600).open(LOCK).map_err(failed)?, Instant::now());
    loop {
        match file.try_lock() {
            Ok(()) => return Ok(file),
            Err(TryLockError::WouldBlock) if began.elapsed() > LOCK_WITHIN => return Err(HostRefusal::Busy),
            Err(TryLockError::WouldBlock) => tokio::time::sleep(Duration::from_millis(50)).await,
            Err(TryLockError::Error(error)) => return Err(failed(error)),
        }
    }
}

async fn answer(request: HostRequest) -> Result<Value, HostRefusal> {
    fn json(answer: Result<impl Serialize, String>) -> Result<Value, HostRefusal> {
        serde_json::to_value(answer.map_err(HostRefusal::Failed)?)
            .map_err(|error| HostRefusal::Failed(error.to_string()))
    }
    let _lock = if matches!(request, HostRequest::Observe(_)) { None } else { Some(lock().await?) };
    match request {
        HostRequest::Observe(observation) => json(Ok(Box::pin(observe(observation)).await)),
        HostRequest::Look(asked) => json(Box::pin(look::host(&asked.0, asked.1.as_ref())).await),
        HostRequest::View(view) => json(agent::view(view).await),
        HostRequest::Token(member) => json(agent::run(&["token", "create", &member]).await),
        HostRequest::Fetch(waiting) => json(agent::fetch(&waiting)),
        HostRequest::Change(asked) => json(Box::pin(change::make(asked)).await),
        HostRequest::Applied => json(traces::applied().await),
        HostRequest::Traces { places, nginx, ask_agent } => {
            json(Box::pin(traces::all(&places, nginx, ask_agent)).await)
        }
        HostRequest::Server { server, clean } => {
            let means = database_means(look::data_directory(), Default::default());
            let found =
                Box::pin(lockkeeper_database::dispatch::removal::traces(&server, &means, clean)).await;
            json(found.map_err(|refusal| refusal.to_string()))
        }
        HostRequest::Undo(asked) => json(Box::pin(undo::make(asked)).await),
    }
}

async fn observe(observation: Observation) -> Survey {
    match observation {
        Observation::Site { unit, configs } => {
            let connection = std::env::var_os("SSH_CONNECTION").unwrap_or_default();
            let address = |nth| connection.to_str()?.split(' ').nth(nth)?.parse().ok();
            let arrival = Arrival {
                from: address(0),
                to: address(2),
                by_sudo: std::env::var_os("SUDO_USER").is_some(),
            };
            Survey { arrival, ..survey::site(&unit, &configs).await }
        }
        Observation::Names(names) => survey::resolve(names).await,
        Observation::Sessions(family, port, service) => {
            Administrator::new(family, port).inside(&service).sessions().await
        }
        Observation::Database(questions) => survey::sql::ask(&questions).await,
        Observation::Responses(requests) => survey::probe(&requests).await,
    }
}
