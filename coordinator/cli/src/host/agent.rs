//! The host's agent and its group. The installed program speaks to them, because it may be an older release: so only
//! commands of 0.3.0 are relied on.

use super::{
    View, Waiting,
    record::{self, WAITING, about},
};
use lockkeeper_adapters::spawn::Tool;
use lockkeeper_core::time::Millis;
use serde_json::Value;
use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use tokio::time::Instant;

/// For an agent to answer, and for the group to hear all agents.
const ANSWER_WITHIN: Duration = Duration::from_secs(60);
/// A package manager may have to wait for its lock, and fetch what the package recommends.
const COMMAND_WITHIN: Millis = Millis::from_secs(1800);

/// With root's environment, which may name a proxy for the package manager.
pub fn tool(argv: &[&str]) -> Tool {
    let variables = std::env::vars_os()
        .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
    let variables = variables.filter(|(name, _)| !name.starts_with("LOCKKEEPER_") && name != "LC_ALL");
    let tool = variables.fold(Tool::new(argv.iter().copied()), |tool, (name, value)| tool.env(&name, value));
    tool.env("DEBIAN_FRONTEND", "noninteractive").within(COMMAND_WITHIN)
}

/// Runs one whose output is no secret, and may tell why it failed.
pub async fn command(argv: &[&str]) -> Result<(), String> {
    let tool = tool(argv);
    let mut result = tool.result().await?;
    if result.end == lockkeeper_adapters::spawn::End::Exited(0) {
        return Ok(());
    }
    result.stderr.insert_str(0, &result.stdout);
    Err(tool.failure(&result))
}

/// Whether `systemctl` says so of the agent, such as `is-active`.
pub async fn is(question: &str) -> Result<bool, String> {
    tool(&["systemctl", question, "--quiet", "lockkeeper"]).succeeds().await
}

pub fn lockkeeper(arguments: &[&str]) -> Tool {
    tool(&[&["lockkeeper"], arguments].concat())
}

pub async fn run(arguments: &[&str]) -> Result<String, String> {
    Ok(lockkeeper(arguments).printed().await?.trim_end().to_owned())
}

/// Whether a program is installed that has this command.
pub async fn knows(command: &[&str]) -> bool {
    lockkeeper(&[command, &["--help"]].concat()).succeeds().await == Ok(true)
}

/// The JSON of a command whose exit code tells what it has found.
pub async fn findings(command: &str) -> Result<String, String> {
    let tool = lockkeeper(&[command, "--json"]);
    let result = tool.result().await?;
    if result.stdout.is_empty() { Err(tool.failure(&result)) } else { Ok(result.stdout) }
}

/// Waits until the agent answers, and its group has heard so many agents.
pub async fn gathered(agents: usize) -> Result<(), String> {
    let began = Instant::now();
    loop {
        let why = match run(&["members", "--linearizable", "--json"]).await {
            Ok(json) => {
                let view: Value = serde_json::from_slice(json.as_bytes()).unwrap_or_default();
                let members = view["members"].as_array().into_iter().flatten();
                let (heard, silent): (Vec<_>, Vec<_>) =
                    members.partition(|member| member["last_seen"].is_number());
                // A founder answers a moment before it has enrolled itself.
                if heard.len() >= agents && heard.len() + silent.len() > 0 {
                    return Ok(());
                }
                let silent = Vec::from_iter(silent.iter().filter_map(|member| member["name"].as_str()));
                format!("{} of {agents} agents were heard; not {}", heard.len(), silent.join(", "))
            }
            Err(why) => why,
        };
        if began.elapsed() > ANSWER_WITHIN {
            let log = tool(&["journalctl", "-u", "lockkeeper", "-n", "10", "-o", "cat", "--no-pager"])
                .printed()
                .await;
            return Err(format!("{why}\n{}", log.unwrap_or_default()));
        }
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

pub async fn view(view: View) -> Result<String, String> {
    match view {
        View::Status => findings("status").await,
        View::Operators => run(&["operator", "list", "--json"]).await,
        View::ClusterFile => run(&["cluster", "show", "--json"]).await,
        View::Diagnosis(0) => findings("doctor").await,
        View::Diagnosis(agents) => {
            gathered(agents).await?;
            findings("doctor").await
        }
    }
}

impl Waiting {
    pub(super) fn directory(&self) -> PathBuf {
        match self {
            Self::Founding => Path::new(WAITING).join("founding"),
            Self::Person(name) => Path::new(WAITING).join("people").join(name),
        }
    }
}

/// An empty directory that only root can enter. Nobody has used what an earlier try left there.
pub fn fresh(directory: &Path) -> Result<String, String> {
    record::optional(directory, fs::remove_dir_all(directory))?;
    record::directory(directory, 0o700).map(|()| directory.display().to_string())
}

pub fn fetch(waiting: &Waiting) -> Result<Vec<(String, String)>, String> {
    let read = |name: String| {
        let path = waiting.directory().join(&name);
        Ok((name, fs::read_to_string(&path).map_err(about(&path))?))
    };
    record::names(waiting.directory())?.into_iter().map(read).collect()
}

/// Overwrites the files of a directory below [`WAITING`], and removes it.
pub async fn destroy(directory: &Path) -> Result<(), String> {
    for name in record::names(directory)? {
        let _removed_anyway = command(&["shred", &directory.join(name).display().to_string()]).await;
    }
    record::optional(directory, fs::remove_dir_all(directory))?;
    record::remove_empty([Path::new(WAITING).join("people"), WAITING.into()]);
    Ok(())
}
