//! Commands of code that may block: a step-runner, or a thread of its own. They stay in their caller's process group.

use super::{UNIT_MARK, runner::command};
use std::{collections::BTreeMap, io, process::Command};

/// The limit of a question. Other commands have that of their step.
const ASK_WITHIN: [&str; 3] = ["timeout", "--kill-after=2", "30"];

pub(super) fn clean(argv: &[&str]) -> io::Result<Command> {
    let argv: Vec<String> = argv.iter().map(|word| (*word).to_owned()).collect();
    let mut command = command(&argv, false, &BTreeMap::new(), "")?;
    command.envs(std::env::var_os(UNIT_MARK).map(|mark| (UNIT_MARK, mark)));
    Ok(command)
}

/// What a command that changes nothing prints.
pub(crate) fn ask(argv: &[&str]) -> io::Result<String> {
    let ended = clean(&[&ASK_WITHIN, argv].concat())?.output()?;
    let [out, err] =
        [ended.stdout, ended.stderr].map(|text| String::from_utf8_lossy(&text).trim().to_owned());
    if ended.status.success() {
        return Ok(out);
    }
    Err(io::Error::other(format!(
        "{} failed ({}): {}",
        argv.join(" "),
        ended.status,
        [out, err].join("\n").trim()
    )))
}

/// Whether a command that changes nothing succeeded, and both its outputs. For slow ones, and those whose failure is an answer.
pub(crate) fn report(argv: &[&str]) -> io::Result<(bool, String)> {
    let ended =
        clean(&[&["timeout", "--kill-after=2", "600"], argv].concat())?.env("LC_ALL", "C.UTF-8").output()?;
    let text = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    match ended.status.code() {
        // These are the statuses of `timeout` itself.
        None | Some(124..=127 | 137) => {
            Err(io::Error::other(format!("{} failed ({}): {text}", argv.join(" "), ended.status)))
        }
        Some(code) => Ok((code == 0, text)),
    }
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
    let status =
        clean(argv)?.status().map_err(|error| io::Error::other(format!("{}: {error}", argv.join(" "))))?;
    if status.success() {
        Ok(())
    } else {
        Err(io::Error::other(format!("{} failed ({status})", argv.join(" "))))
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
