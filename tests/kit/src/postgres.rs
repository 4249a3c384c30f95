//! PostgreSQL: its programs, the commands that create and start a server, and a whole [`Server`] on loopback.

mod server;

pub use server::Server;

use crate::{files, process, wait};
use anyhow::{Context as _, Result, ensure};
use std::{
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::LazyLock,
    time::Duration,
};

const USER: &str = "postgres";
const WITHIN: Duration = Duration::from_secs(120);

static PROGRAMS: LazyLock<PathBuf> = LazyLock::new(|| {
    if let Some(named) = std::env::var_os("LOCKKEEPER_POSTGRES") {
        return named.into();
    }
    let installed = std::fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
    let servers =
        installed.map(|version| version.path().join("bin")).filter(|bin| bin.join("initdb").exists());
    servers.max().expect("PostgreSQL is not installed: apt-get install postgresql (tests/run does it)")
});

/// The server's programs: those in `LOCKKEEPER_POSTGRES`, else Debian's.
pub fn bin() -> PathBuf {
    PROGRAMS.clone()
}

/// The server's version, such as `15.20`.
fn version() -> String {
    let said = Command::new(bin().join("postgres")).arg("--version").output().unwrap().stdout;
    String::from_utf8(said).unwrap().split_whitespace().nth(2).unwrap().to_owned()
}

pub fn major() -> u32 {
    version().split('.').next().unwrap().parse().unwrap()
}

/// Gives a tree to the server's account.
pub fn give_away(tree: &Path) {
    files::give_to(USER, tree);
}

/// The command for a program under the server's account, since the server refuses to run as root. A name is one of [`bin`].
pub fn program(name: &str, arguments: &[&str]) -> Vec<String> {
    let program = bin().join(name).display().to_string();
    process::as_user(USER, &[&[program.as_str()], arguments].concat())
}

/// The command that creates a data directory, with more options of `initdb`.
pub fn create(data: &str, more: &[&str]) -> Vec<String> {
    program(
        "initdb",
        &[&["-D", data, "-U", USER, "-A", "trust", "-E", "UTF8", "--locale=C.UTF-8", "-N"], more].concat(),
    )
}

/// The command that runs a server in the foreground.
pub fn serve(data: &str) -> Vec<String> {
    program("postgres", &["-D", data])
}

/// Starts a server in the background, and waits until it is ready. It ends when the process `owner` does, which one that
/// `pg_ctl` started would not. `settings` are such as `port=5433`.
pub fn start(owner: u32, data: &str, log: &str, settings: &[&str]) -> Result<()> {
    let postgres = bin().join("postgres");
    let logged = ["setsid", "sh", "-c", r#"umask 077 && exec "$@" >>"$0" 2>&1"#, log];
    let mut words = [&logged[..], &[files::path(&postgres)?, "-D", data]].concat();
    words.extend(settings.iter().flat_map(|setting| ["-c", setting]));
    let argv = process::tied(owner, "QUIT", &process::words(&process::as_user(USER, &words)));
    let mut server = process::command(&argv).stdout(Stdio::null()).spawn()?;
    let pid = server.id().to_string();
    let ready = wait::wait_for("PostgreSQL to start", WITHIN, || {
        let file = std::fs::read_to_string(Path::new(data).join("postmaster.pid")).unwrap_or_default();
        let lines: Vec<&str> = file.lines().map(str::trim).collect();
        let ready = matches!(lines[..], [first, .., "ready" | "standby"] if first == pid);
        Ok((ready || server.try_wait()?.is_some()).then_some(ready))
    });
    std::thread::spawn(move || server.wait());
    let said = || std::fs::read_to_string(log).unwrap_or_default();
    ensure!(ready.with_context(said)?, "PostgreSQL does not start in {data}:\n{}", said());
    Ok(())
}

/// The command that does something to a running server, such as `["promote"]`, and waits until it is done.
pub fn control(data: &str, words: &[&str]) -> Vec<String> {
    let seconds = wait::scaled(WITHIN).as_secs().to_string();
    program("pg_ctl", &[&["-D", data, "-w", "-t", &seconds], words].concat())
}

/// Runs one of these commands here.
pub fn run(argv: &[String]) -> Result<()> {
    process::finish(&mut process::command(argv))?.ok().with_context(|| argv.join(" ")).map(drop)
}
