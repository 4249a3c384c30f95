//! Commands of code that may block: a step-runner, or a thread of its own.

use super::{End, POLL, RunResult, UNIT_MARK, command, direct, end::Family, proc};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::time::Millis;
use lockkeeper_core::wording;
use std::{
    collections::BTreeMap,
    io,
    process::{Command, ExitStatus},
    time::{Duration, Instant},
};

/// The limit of a question. Other commands have that of their step.
pub(crate) const ASK_WITHIN: Millis = Millis::from_secs(30);

pub(crate) fn clean(argv: &[&str]) -> io::Result<Command> {
    let argv: Vec<String> = argv.iter().map(|word| (*word).to_owned()).collect();
    let mut command = command(&argv, false, &BTreeMap::new(), "")?;
    command.envs(std::env::var_os(UNIT_MARK).map(|mark| (UNIT_MARK, mark)));
    Ok(command)
}

/// On a thread of its own, because the caller's may be driving a runtime.
pub(crate) fn wait_for<T: Send>(work: impl Future<Output = Result<T, Failure>> + Send) -> io::Result<T> {
    let run = || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(work).map_err(|failure| io::Error::other(failure.message()))
    };
    std::thread::scope(|scope| scope.spawn(run).join())
        .map_err(|_| io::Error::other("waiting for a command broke off"))?
}

/// The variable that makes a command a part of this process's unit, if it is in one.
pub(crate) fn unit_mark() -> BTreeMap<String, String> {
    let mark = std::env::var_os(UNIT_MARK);
    mark.iter().map(|mark| (UNIT_MARK.to_owned(), mark.to_string_lossy().into_owned())).collect()
}

pub(crate) fn failed(argv: &[String], result: &RunResult) -> io::Error {
    let output = [result.stdout.trim(), result.stderr.trim()].join("\n");
    io::Error::other(result.failure(&wording::command(argv)).with_output(&output).message())
}

/// What a command has printed, if it has succeeded.
pub(crate) fn answer(argv: &[String], result: &RunResult) -> io::Result<String> {
    if result.end == End::Exited(0) { Ok(result.stdout.trim().to_owned()) } else { Err(failed(argv, result)) }
}

/// How a command ended. At the limit it is killed, with all that it has started.
pub(crate) fn status_within(command: &mut Command, limit: Duration) -> io::Result<ExitStatus> {
    let mark = (direct::LOOK_MARK.to_owned(), uuid::Uuid::now_v7().to_string());
    let (mut child, began) = (command.env(&mark.0, &mark.1).spawn()?, Instant::now());
    let family = Family { leader: proc::identity(child.id())?, mark, spare: None };
    wait_for(async {
        while matches!(child.try_wait(), Ok(None)) {
            if began.elapsed() >= limit {
                family.end(Duration::ZERO).await?;
            }
            tokio::time::sleep(POLL).await;
        }
        Ok(())
    })?;
    child.wait()
}

pub(crate) fn run_within(argv: &[&str], limit: Duration) -> io::Result<()> {
    succeeded(argv, clean(argv).and_then(|mut command| status_within(&mut command, limit)))
}

/// Runs a tool with this process's environment, in the C locale.
pub(crate) fn with_own_environment(
    program: &std::path::Path,
    arguments: &[&str],
) -> io::Result<std::process::Output> {
    Command::new(program).args(arguments).env("LC_ALL", "C").output()
}

/// Runs a command whose output is this process's.
pub(crate) fn run(argv: &[&str]) -> io::Result<()> {
    succeeded(argv, clean(argv)?.status())
}

fn succeeded(argv: &[&str], status: io::Result<ExitStatus>) -> io::Result<()> {
    let status = status.map_err(|error| io::Error::other(format!("{}: {error}", wording::command(argv))))?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!("{} failed ({status})", wording::command(argv))))
    }
}

/// Turns this process into a command, with its environment. Returns only if that fails.
pub(crate) fn replace_process(argv: &[String], dir: &str) -> io::Error {
    let Some((program, arguments)) = argv.split_first() else {
        return io::Error::other("the command is empty");
    };
    let mut command = Command::new(program);
    command.args(arguments).current_dir(if dir.is_empty() { "/" } else { dir });
    #[cfg(unix)]
    let error = std::os::unix::process::CommandExt::exec(&mut command);
    #[cfg(windows)]
    let error = io::Error::from(io::ErrorKind::Unsupported);
    io::Error::other(format!("{program}: {error}"))
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    /// The kernel forgets `--kill-child` when the child changes its account.
    #[test]
    fn a_limit_ends_another_accounts_process_in_its_own_namespace() {
        let seconds = format!("600.{}", std::process::id());
        let line =
            format!("unshare --pid --fork --kill-child setpriv --reuid=nobody env -i setsid sleep {seconds}");
        let mut command = clean(&line.split(' ').collect::<Vec<_>>()).unwrap();
        assert_eq!(status_within(&mut command, Duration::from_secs(3)).unwrap().code(), None);
        assert!(proc::all().unwrap().iter().all(|process| !proc::argv(process.pid).contains(&seconds)));
    }
}
