//! `library orphan stay|exit`: leaves a process whose parent has exited and whose environment is empty, as installers' launchers do.

use std::{
    io,
    process::{Command, Stdio},
};

pub fn run() -> io::Result<()> {
    let start = |role| {
        let mut command = Command::new(std::env::current_exe()?);
        command.args(["orphan", role]).env_clear().stdout(Stdio::null()).stderr(Stdio::null()).spawn()
    };
    match std::env::args().nth(2).as_deref() {
        Some("exit") => return start("left").map(drop),
        Some("stay") => drop(start("exit")?.wait()?),
        _ => {}
    }
    loop {
        std::thread::park();
    }
}
