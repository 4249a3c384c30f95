//! `lockkeeper windows on`: the same commands on another server, through Windows Remote Shell.
//! <https://learn.microsoft.com/windows-server/administration/windows-commands/winrs>

use super::args::Command;
use crate::{error::CliError, exit::Exit, out};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use clap::Parser as _;
use lockkeeper_adapters::{
    HostCode,
    exec::{End, Job, direct},
    windows::installer::LIMIT,
};

/// The exit status of [`Exit::Blocked`], by which `status` reports "stopped".
const BLOCKED: i32 = 3;

#[derive(Debug, clap::Parser)]
#[command(name = "lockkeeper windows", no_binary_name = true)]
struct Nested {
    #[command(subcommand)]
    command: Command,
}

fn invalid(why: impl std::fmt::Display) -> CliError {
    CliError::Host(HostCode::CommandNotStarted.failure(format!("not a command of lockkeeper windows: {why}")))
}

pub(super) fn parse(words: &[String]) -> Result<Command, CliError> {
    Ok(Nested::try_parse_from(words).map_err(invalid)?.command)
}

/// The remote `cmd.exe` would interpret blanks, `|` and `%` in names, so the arguments travel as one harmless word.
fn encode(words: &[String]) -> String {
    URL_SAFE_NO_PAD.encode(words.join("\0"))
}

pub(super) fn decode(word: &str) -> Result<Vec<String>, CliError> {
    let text = String::from_utf8(URL_SAFE_NO_PAD.decode(word).map_err(invalid)?).map_err(invalid)?;
    Ok(text.split('\0').map(str::to_owned).collect())
}

pub(super) async fn run(host: &str, words: &[String]) -> Result<Exit, CliError> {
    let argv = ["winrs.exe", &format!("-r:{host}"), "lockkeeper", "windows", "encoded", &encode(words)];
    let ran = direct::run(&Job::look(argv.map(str::to_owned).into(), LIMIT)).await?;
    let exit = if ran.end == End::Exited(BLOCKED) {
        Exit::Blocked
    } else {
        let verb = words.first().map_or("", String::as_str);
        ran.check_exit(&format!("winrs.exe -r:{host} lockkeeper windows {verb}"), &[])?;
        Exit::Done
    };
    out::exactly(&ran.stdout)?;
    Ok(exit)
}
