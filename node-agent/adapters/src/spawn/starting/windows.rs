//! Windows: a family is a job object. What has left it is still found by the mark in its environment.

use crate::spawn::{
    POLL,
    job_object::{self, Tree},
};
use process_wrap::tokio::CommandWrap;
use std::{
    fs::{File, OpenOptions},
    io,
    os::windows::process::CommandExt as _,
    path::{Path, PathBuf},
};
use tokio::{
    io::Stdin,
    process::{Child, Command},
    runtime::Runtime,
};

/// `DETACHED_PROCESS`: it has no console that could be closed under it.
const DETACHED: u32 = 0x8;
/// `CREATE_NEW_PROCESS_GROUP`: Ctrl-C at the agent's console is not for it.
const OWN_GROUP: u32 = 0x200;
/// `CREATE_NO_WINDOW`: a program of the console gets one that nobody sees.
const NO_WINDOW: u32 = 0x0800_0000;

/// Without these Windows' own programs fail: they name its directories and nothing that is secret.
const SYSTEM: [&str; 29] = [
    "ALLUSERSPROFILE",
    "APPDATA",
    "COMPUTERNAME",
    "CommonProgramFiles",
    "CommonProgramFiles(x86)",
    "CommonProgramW6432",
    "ComSpec",
    "HOMEDRIVE",
    "HOMEPATH",
    "LOCALAPPDATA",
    "NUMBER_OF_PROCESSORS",
    "OS",
    "PATH",
    "PATHEXT",
    "PROCESSOR_ARCHITECTURE",
    "ProgramData",
    "ProgramFiles",
    "ProgramFiles(x86)",
    "ProgramW6432",
    "PSModulePath",
    "PUBLIC",
    "SystemDrive",
    "SystemRoot",
    "TEMP",
    "TMP",
    "USERDOMAIN",
    "USERNAME",
    "USERPROFILE",
    "windir",
];

/// Files take their rights from their directory.
pub fn show_files() {}

/// Orphans of the command stay in the job object of this process.
pub fn adopt_orphans() -> io::Result<()> {
    job_object::enter()
}

/// What the agent says to its runner. It ends with the agent.
pub fn from_agent() -> io::Result<Stdin> {
    Ok(tokio::io::stdin())
}

/// Whoever reads from the agent does so on a thread that cannot be called back.
pub fn nobody_waits(runtime: Runtime) {
    runtime.shutdown_background();
}

/// The file that tells a runner to end its command: there are no signals to a process without a console.
fn wish(spool: &Path) -> PathBuf {
    spool.join("end")
}

/// Comes back when this runner is told to end its command.
pub fn told_to_end(spool: &Path) -> io::Result<impl Future<Output = ()>> {
    let wish = wish(spool);
    Ok(async move {
        while !wish.exists() {
            tokio::time::sleep(POLL * 10).await;
        }
    })
}

/// Tells the runner of a unit to end its command.
pub fn end_runner(_pid: u32, spool: &Path) {
    if let Err(error) = File::create(wish(spool)) {
        tracing::warn!(%error, "cannot signal the step-runner to stop");
    }
}

/// A command that a shell reads.
pub fn by_shell(program: &str, arguments: &[String]) -> std::process::Command {
    let shell = std::env::var_os("ComSpec").unwrap_or_else(|| "cmd.exe".into());
    let mut command = std::process::Command::new(shell);
    // The shell reads its line by rules of its own, so it gets the text as it stands.
    command.args(["/d", "/s", "/c"]).raw_arg(format!("\"{program}\"")).args(arguments);
    command
}

/// What every command finds in its environment, and nothing else of the agent's.
pub fn environment(command: &mut std::process::Command) {
    let system = SYSTEM.iter().filter_map(|name| Some((name, std::env::var_os(name)?)));
    command.env_clear().envs(system).creation_flags(NO_WINDOW);
}

/// Has a command outlive this agent.
pub fn own_session(command: &mut CommandWrap) {
    // A step-runner can pass on only the system variables that it was given.
    environment(command.command_mut().as_std_mut());
    command.command_mut().creation_flags(DETACHED | OWN_GROUP);
}

/// Makes a command the leader of its family.
pub fn lead_group(command: &mut Command) {
    command.creation_flags(NO_WINDOW | OWN_GROUP);
}

/// Ends the process and who was started by it if the caller stops waiting.
pub struct Guard(Option<Tree>);

impl Guard {
    /// Of a child that leads its family.
    pub fn of(child: &Child) -> Self {
        // This fails for a child that has exited already.
        Self(Tree::of(child).inspect_err(|error| tracing::debug!(%error, "no job object for a command")).ok())
    }

    /// Kills the whole tree now.
    pub fn kill(&mut self) {
        self.0 = None;
    }

    /// It ended by itself; what it left in the background stays.
    pub fn ended(&mut self) {
        if let Some(Err(error)) = self.0.take().map(|tree| tree.release()) {
            tracing::warn!(%error, "the background processes of a command were killed");
        }
    }
}

pub fn log(path: &str) -> io::Result<File> {
    OpenOptions::new().append(true).create(true).open(path)
}
