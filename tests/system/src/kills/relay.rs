//! Stands between the agents and the balancer's socket. What changes something there is an act in the books of `effect.sh`,
//! and the chosen one kills the agent that sent it. Every text is passed on as it came.

use anyhow::Result;
use rustix::{
    fs::{FlockOperation, flock},
    net::sockopt::socket_peercred,
    process::{Pid, Signal, kill_process},
};
use std::{
    fs::{self, File},
    io::{BufRead as _, BufReader, Read as _, Write as _},
    os::unix::net::{UnixListener, UnixStream},
    path::{Path, PathBuf},
    thread,
};

pub fn socket(root: &Path) -> PathBuf {
    root.join("relay.sock")
}

/// Begins to pass on what the balancer that listens at `balancer` is told. Its threads end with the test's process.
pub fn start(root: &Path, balancer: PathBuf) -> Result<()> {
    let listener = UnixListener::bind(socket(root))?;
    let root = root.to_path_buf();
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let (root, balancer) = (root.clone(), balancer.clone());
            // A thread each: an agent that is stopped in the middle of a command holds up nobody else.
            thread::spawn(move || {
                // Whoever hung up needs no answer.
                drop(pass_on(&root, &balancer, stream));
            });
        }
    });
    Ok(())
}

/// One connection has one line, and the balancer obeys all commands of a line in one go: they are one act.
fn pass_on(root: &Path, balancer: &Path, mut agent: UnixStream) -> Result<()> {
    let mut line = String::new();
    BufReader::new(&agent).read_line(&mut line)?;
    let command = line.trim();
    if command.is_empty() {
        return Ok(());
    }
    let effect = if only_asks(command) { None } else { Some(count(root, command)?) };
    if let Some(effect) = effect
        && strike(root, effect, "before", &agent)?
    {
        // It died before it could say this.
        return Ok(());
    }
    let answer = ask(balancer, command)?;
    if let Some(effect) = effect {
        strike(root, effect, "after", &agent)?;
    }
    Ok(agent.write_all(&answer)?)
}

fn only_asks(line: &str) -> bool {
    line.split(';').map(str::trim).all(|command| command.is_empty() || command.starts_with("show "))
}

fn ask(balancer: &Path, command: &str) -> Result<Vec<u8>> {
    let mut stream = UnixStream::connect(balancer)?;
    writeln!(stream, "{command}")?;
    let mut answer = Vec::new();
    stream.read_to_end(&mut answer)?;
    Ok(answer)
}

/// Books an act; answers which it is, from 1.
fn count(root: &Path, act: &str) -> Result<usize> {
    // Given back when it is closed.
    let lock = File::options().append(true).open(root.join("lock"))?;
    flock(&lock, FlockOperation::LockExclusive)?;
    let book = root.join("effects");
    note(&book, act)?;
    Ok(fs::read_to_string(book)?.lines().count())
}

/// Kills the agent at the other end if this side of this act is the chosen one; answers whether it did.
fn strike(root: &Path, effect: usize, side: &str, agent: &UnixStream) -> Result<bool> {
    let (chosen, here) = (root.join("chosen"), format!("{effect} {side}"));
    if fs::read_to_string(&chosen)?.trim() != here {
        return Ok(false);
    }
    fs::write(chosen, "\n")?;
    let Some(pid) = agent_of(socket_peercred(agent)?.pid) else {
        note(&root.join("corrupt"), &format!("effect {effect} found no agent above it"))?;
        return Ok(false);
    };
    fs::write(root.join("struck"), here)?;
    kill_process(pid, Signal::KILL)?;
    Ok(true)
}

/// The agent among a process and its ancestors, by its own command line.
fn agent_of(mut pid: Pid) -> Option<Pid> {
    loop {
        let seen = |file: &str| fs::read_to_string(format!("/proc/{pid}/{file}")).ok();
        if seen("cmdline")?.replace('\0', " ").contains(" agent run ") {
            return Some(pid);
        }
        let status = seen("status")?;
        let parent = status.lines().find_map(|line| line.strip_prefix("PPid:"))?;
        pid = Pid::from_raw(parent.trim().parse().ok()?)?;
    }
}

fn note(book: &Path, line: &str) -> Result<()> {
    let mut file = File::options().create(true).append(true).open(book)?;
    Ok(writeln!(file, "{line}")?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_is_passed_on_and_a_line_that_changes_something_is_one_act() {
        let root = tempfile::tempdir().unwrap();
        for book in ["effects", "chosen", "lock"] {
            fs::write(root.path().join(book), "").unwrap();
        }
        let balancer = root.path().join("balancer.sock");
        let listener = UnixListener::bind(&balancer).unwrap();
        thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let mut line = String::new();
                BufReader::new(&stream).read_line(&mut line).unwrap();
                write!(stream, "heard {line}").unwrap();
            }
        });
        start(root.path(), balancer).unwrap();
        let drain = "set server app/n1 state drain; set server app/n1 health down";
        let end = "shutdown sessions server app/n1";
        for command in ["show stat app 4 -1", drain, "show info; show version", end] {
            let answer = ask(&socket(root.path()), command).unwrap();
            assert_eq!(String::from_utf8(answer).unwrap(), format!("heard {command}\n"));
        }
        let acts = fs::read_to_string(root.path().join("effects")).unwrap();
        assert_eq!(acts, format!("{drain}\n{end}\n"));
    }
}
