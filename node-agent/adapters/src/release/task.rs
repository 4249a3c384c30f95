//! What `step-runner --release` is told to do.

use super::{MigrationFiles, about, fail, write_like};
use crate::exec::{
    Job,
    blocking::{replace_process, run},
};
use lockkeeper_core::{
    login::Substitute,
    plan::trial::WrittenFiles,
    step::{action::OnAgentLoss, release::Release},
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::{fs, io, path::Path};

/// Above the deadline of any step that stages or switches, which ends it.
const LIMIT: Millis = Millis::from_secs(24 * 3600);

/// See the module. It is passed as an argument, so it holds no secret.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
    /// Stage a release, unless it is staged with this digest.
    Stage(Box<Release>, String),
    /// Switch to a release.
    Switch(Box<Release>),
    /// Become the migration command.
    Migrate(Box<Migration>),
}

/// See [`Task::Migrate`].
#[derive(Debug, Serialize, Deserialize)]
pub struct Migration {
    /// Switched to first.
    pub installs: Option<Box<Release>>,
    /// Saved next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saves: Option<(MigrationFiles, WrittenFiles)>,
    /// The command sees these files with the login of [`Migration::LOGIN`]. Everybody else sees them as they are.
    pub files: Vec<String>,
    /// The database whose login is replaced.
    pub database: String,
    /// The directory in which those are made.
    pub scratch: String,
    /// The command.
    pub argv: Vec<String>,
    /// Its working directory.
    pub dir: String,
}

impl Task {
    /// The command by which `program` carries it out.
    pub fn argv(&self, program: &Path) -> Vec<String> {
        let (program, task) = (program.to_string_lossy(), serde_json::to_string(self).unwrap_or_default());
        ["/usr/bin/unshare", "--mount", "--propagation=slave", &program, "step-runner", "--release", &task]
            .map(str::to_owned)
            .into()
    }

    /// The same as a job that outlives the agent.
    pub fn job(&self, program: &Path) -> Job {
        Job { on_agent_loss: OnAgentLoss::Finish, ..Job::look(self.argv(program), LIMIT) }
    }

    pub(crate) fn carry_out(json: &str) -> io::Result<()> {
        match serde_json::from_str(json)? {
            Self::Stage(release, expected) => super::stage(&release, &expected),
            Self::Switch(release) => super::switch(&release),
            Self::Migrate(migration) => migration.run(),
        }
    }
}

impl Migration {
    /// The variables that bring the temporary login's user, password and [server](Substitute::server).
    pub const LOGIN: [&str; 3] =
        ["LOCKKEEPER_LOGIN_USER", "LOCKKEEPER_LOGIN_PASSWORD", "LOCKKEEPER_LOGIN_SERVER"];

    fn run(&self) -> io::Result<()> {
        if let Some(release) = &self.installs {
            // Standard error is left to the migration, whose failure quotes it.
            let switch = Task::Switch(release.clone()).argv(&std::env::current_exe()?);
            if run(&super::with(&["sh", "-c", "exec \"$@\" 2>&1", "sh"], &switch)).is_err() {
                return fail(format!(
                    "the migration was not started, because {} could not be installed; the full output says why",
                    release.version
                ));
            }
        }
        if let Some((files, written)) = &self.saves {
            files.save(written, self.installs.as_deref()).or_else(|error| {
                fail(format!("the migration was not started, because the files that it writes could not be saved: {error}"))
            })?;
        }
        let [user, password, server] =
            Self::LOGIN.map(|name| std::env::var_os(name).unwrap_or_default().to_string_lossy().into_owned());
        let login =
            Substitute { database: &self.database, user: &user, password: &password, server: &server };
        if !self.files.is_empty() {
            // In memory, and gone with the command.
            fs::create_dir_all(&self.scratch)?;
            run(&["mount", "-t", "tmpfs", "-o", "mode=0700", "tmpfs", &self.scratch])?;
        }
        for (nth, file) in self.files.iter().enumerate() {
            let Some(text) = login.in_text(&fs::read_to_string(file).map_err(about(file))?) else {
                return fail(format!(
                    "no login for {} was recognised in {file}; pass it with upgrade.environment",
                    self.database
                ));
            };
            let copy = format!("{}/{nth}", self.scratch);
            write_like(file, &copy, text.as_bytes())?;
            run(&["mount", "--bind", &copy, file])?;
        }
        Err(replace_process(&self.argv, &self.dir, &Self::LOGIN))
    }
}
