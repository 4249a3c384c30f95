//! Running other programs with a deadline. Knows no host and no product.

pub use crate::wait::wait_for;
use crate::{files::is_root, wait::scaled};
use anyhow::{Context, Result, bail};
use std::{
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

/// What a program that ran to its end left behind.
#[derive(Debug)]
pub struct Ran {
    /// Exit status; 124 when the deadline ended it.
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
}

impl Ran {
    /// The standard output of a success; anything else is an error that holds both streams.
    pub fn ok(self) -> Result<String> {
        if self.code != 0 {
            bail!("exit {}\n--- stdout\n{}\n--- stderr\n{}", self.code, self.stdout, self.stderr);
        }
        Ok(self.stdout)
    }
}

/// A command that `timeout` ends after `within`: TERM first, KILL two seconds later.
pub fn limited(within: Duration, argv: &[&str]) -> Vec<String> {
    let mut all =
        vec!["timeout".into(), "-k".into(), "2".into(), format!("{:.1}", scaled(within).as_secs_f64())];
    all.extend(argv.iter().map(|word| (*word).to_owned()));
    all
}

/// Runs `argv` here (on the machine, not on a host) to its end, at most `within`.
pub fn run(within: Duration, argv: &[&str]) -> Result<Ran> {
    let words = limited(within, argv);
    finish(Command::new(&words[0]).args(&words[1..])).with_context(|| format!("running {argv:?}"))
}

/// Writes a file that can be run at once. Another process writes it: a child that any test is just starting would inherit this
/// process's open file, and the kernel does not execute a file that is open for writing.
pub fn script(path: &Path, text: &str) -> Result<()> {
    let write = r#"printf %s "$1" >"$0" && chmod 755 "$0""#;
    finish(Command::new("sh").args(["-c", write]).arg(path).arg(text))?.ok().map(drop)
}

/// Runs a command that carries its own deadline to its end.
pub fn finish(command: &mut Command) -> Result<Ran> {
    let output = command.stdin(Stdio::null()).output()?;
    Ok(Ran {
        code: output.status.code().unwrap_or(-1),
        stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
        stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
    })
}

/// The words that run `argv` under an account. Without root it runs as the caller.
pub fn as_user(user: &str, argv: &[&str]) -> Vec<String> {
    let change = ["setpriv", "--reuid", user, "--regid", user, "--init-groups"];
    change.iter().filter(|_| is_root()).chain(argv).map(ToString::to_string).collect()
}

/// Starts a watcher outside the caller's process group, and becomes the program. The kernel's signal at a parent's death would
/// come when a mere thread ends, and not at all once the program has changed its account.
const TIE: &str = r#"setsid --fork sh -c '
    runs() { read -r stat <"/proc/$1/stat" && case ${stat##*") "} in Z*) false ;; esac; }
    while runs $1 && runs $2; do sleep 0.3; done
    runs $2 && kill -s $0 $2 && kill -s CONT $2' "$1" "$2" $$ </dev/null >/dev/null 2>&1 && shift 2 && exec "$@""#;

/// The words that run `argv` and send it a signal (`KILL`, `TERM`) when the process `owner` has ended, in whichever way.
pub fn tied(owner: u32, signal: &str, argv: &[&str]) -> Vec<String> {
    ["sh", "-c", TIE, "sh", signal, &owner.to_string()].iter().chain(argv).map(ToString::to_string).collect()
}

/// A command without input, in a directory that every account may enter.
pub fn command(argv: &[String]) -> Command {
    let mut command = Command::new(&argv[0]);
    command.args(&argv[1..]).current_dir("/").stdin(Stdio::null());
    command
}

/// A command's words, for functions that borrow them.
pub fn words(argv: &[String]) -> Vec<&str> {
    argv.iter().map(String::as_str).collect()
}
