//! A command that must change nothing and reach nobody but one database: it runs with a network, processes and files of its own.
//!
//! This is the agent's side; [`inside`] is the runner's, which makes that place from the inside.

pub mod examination;
#[cfg_attr(windows, path = "inside/windows.rs")]
pub(crate) mod inside;

use crate::{
    code::HostCode,
    exec::{Job, launch::like_service},
    spawn::{
        RunResult, SEARCH_PATH,
        spool::{Spool, write_json},
        starting::{Guard, lead_group},
    },
};
use lockkeeper_agent::host::Failure;
use lockkeeper_core::{plan::action::SwitchRelease, spec::trial::TrialService};
use lockkeeper_platform::{fs::OpenOptionsExt as _, process};
use serde::{Deserialize, Serialize};
use std::{
    fs::File,
    path::{Path, PathBuf},
    process::Stdio,
};
use tokio::{io::AsyncWriteExt as _, process::Command};

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Apart {
    /// Where the database's server listens, as `host` and `port`. Whatever asks there comes to [`Apart::socket`].
    pub servers: Vec<(String, u16)>,
    /// The same for its Unix sockets.
    #[serde(default)]
    pub sockets: Vec<PathBuf>,
    /// Directories that are to be seen elsewhere: from and to.
    pub seen_at: Vec<(PathBuf, PathBuf)>,
    /// Directories that appear to have been copied, as (from, to). Writes to either reach neither the other nor the host.
    #[serde(default)]
    pub copies: Vec<(PathBuf, PathBuf)>,
    /// Where what is written goes, so that the next command finds it; none: below the job's own directory.
    pub layers: Option<PathBuf>,
    /// Links that are switched inside.
    pub switches: Vec<SwitchRelease>,
    /// Further names that lead here.
    pub hosts: Vec<String>,
    /// Started before the command.
    pub services: Vec<TrialService>,
    /// Ports of the command's own, which refuse its health check until it is ready.
    pub own_ports: Vec<u16>,
    /// The command may end well and leave the application running.
    pub daemon: bool,
    /// The command has the host's network; only its files and processes are its own.
    #[serde(default)]
    pub online: bool,
    /// The command switches releases, and no later one uses its layers. Read-only mounts then stay read-only, and
    /// nothing is flushed to disk.
    #[serde(default)]
    pub tries_switch: bool,
    /// The command installs a release. A file that it renames or links is copied: layers that only record that refuse paths beyond
    /// 256 bytes, which packages have. No command without this may have used its layers before.
    #[serde(default)]
    pub installs: bool,
    /// The release directory that gets links to the site's data inside.
    #[serde(default)]
    pub shares_data: Option<SwitchRelease>,
    /// Files of that release that the site has deleted from the one in use.
    #[serde(default)]
    pub deleted: Vec<PathBuf>,
    /// Process ids begin above this, so that a pid file of an earlier command names no process.
    #[serde(default)]
    pub last_pid: u32,
    /// What to find out about the application that the command starts.
    #[serde(default)]
    pub examination: Option<examination::Examination>,
    /// The certificate of the authority that is trusted inside besides the host's, as PEM.
    #[serde(default)]
    pub authority: Option<String>,
    /// Files of authorities that get it, besides the system's.
    #[serde(default)]
    pub ca_files: Vec<PathBuf>,
}

/// Beside [`PLACE`], a line for each connection or name that the sandbox refused.
pub const REFUSED: &str = "refused";

/// The same, as `:PORT`, for each port that has accepted a connection. Such a port is the command's own, also if it has refused one.
pub const ACCEPTED: &str = "accepted";

/// The same for each mount that it could not show.
pub const HIDDEN: &str = "hidden";

/// In each layer, a link to the directory below it.
pub const LOWER: &str = "lower";

/// The file that describes it to the runner.
pub(crate) const PLACE: &str = "apart.json";

/// Its own network, processes and files; they end with the first of its processes, and that with the program which made them.
const UNSHARE: [&str; 8] =
    ["--net", "--uts", "--mount", "--pid", "--ipc", "--fork", "--kill-child=KILL", "--propagation=private"];

impl Apart {
    /// Where the database's sessions arrive, in a place below `dir`.
    pub fn socket(dir: &Path) -> PathBuf {
        dir.join("database")
    }

    /// What the sandbox has refused to the job that ran in `dir`.
    pub fn refusals(dir: &Path) -> Vec<String> {
        let [refused, accepted] =
            [REFUSED, ACCEPTED].map(|name| std::fs::read_to_string(dir.join(name)).unwrap_or_default());
        let is_foreign = |refusal: &&str| !accepted.lines().any(|port| refusal.ends_with(port));
        refused.lines().filter(is_foreign).map(str::to_owned).collect()
    }

    /// Runs a job to its end, by `program`'s own `step-runner`. `dir` is an empty directory for this job alone; what the command
    /// writes anywhere is below it, and goes with it.
    pub async fn run(&self, program: &Path, dir: &Path, job: &Job) -> Result<RunResult, Failure> {
        let failed = |why: String| HostCode::NotApart.failure(why);
        if cfg!(windows) {
            return Err(failed("the trial sandbox needs Linux".to_owned()));
        }
        if !process::is_root() {
            return Err(failed("the agent is not root, which the trial sandbox needs".to_owned()));
        }
        write_json(&dir.join(PLACE), self)?;
        let job = Job { services: like_service::services_for(job).await?, ..job.clone() };
        let mut line = serde_json::to_vec(&job).map_err(|error| failed(error.to_string()))?;
        line.push(b'\n');
        let log = dir.join("runner.log");
        let said = File::options().write(true).create(true).truncate(true).mode(0o600).open(&log);
        let said = said.map_err(|error| failed(format!("{}: {error}", log.display())))?;
        let not_started = |error: std::io::Error| failed(format!("unshare (package util-linux): {error}"));
        let mut unshare = Command::new("unshare");
        lead_group(&mut unshare);
        let mut child = unshare
            .args(UNSHARE.iter().filter(|option| !(self.online && **option == "--net")))
            .arg(program)
            .args(["step-runner", "--apart"])
            .arg(dir)
            .env_clear()
            .env("PATH", SEARCH_PATH)
            .envs(crate::exec::account::for_runner().await)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(said)
            .spawn()
            .map_err(not_started)?;
        let mut guard = Guard::of(&child);
        // The runner ends its command when this is closed.
        let mut agent = child.stdin.take().ok_or_else(|| failed("no pipe to the step-runner".to_owned()))?;
        let told = agent.write_all(&line).await;
        let ended = child.wait().await.map_err(not_started)?;
        guard.ended();
        drop(agent);
        match Spool::at(dir).result()? {
            Some(result) => Ok(result),
            None => {
                let said = std::fs::read_to_string(&log).unwrap_or_default();
                let told = told.err().map(|error| format!("; {error}")).unwrap_or_default();
                Err(failed(format!("the sandbox could not be created ({ended}{told})")).with_output(&said))
            }
        }
    }
}
