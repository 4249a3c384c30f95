//! What `step-runner --release` is told to do.

use super::{MigrationFiles, Saves, fail, migration_files::FileWatch};
use crate::{
    exec::Job,
    spawn::{
        blocking::{replace_process, run},
        proc::ProcessIdentity,
    },
};
use lockkeeper_core::{
    ids::MemberName,
    plan::trial::WrittenFiles,
    step::{
        action::{OnAgentLoss, StageRelease, SwitchRelease, UpgradeDatabase},
        release::{Release, dbconfig_name},
    },
    time::Millis,
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::{
    io,
    path::{Path, PathBuf},
};

/// Above the deadline of any step that stages or switches, which ends it.
const LIMIT: Millis = Millis::from_secs(24 * 3600);

/// See the module. It is passed as an argument, so it holds no secret.
#[derive(Debug, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Task {
    /// Stage a release, unless it is staged with this digest.
    Stage(Box<Release>, String),
    Switch(Box<Release>),
    /// Make the installation whole if a switch to this release was interrupted. Begins no switch.
    Recover(Box<Release>),
    /// Become the migration command.
    Migrate(Box<Migration>),
    /// Save the files that a migration changes. It is about to be started by this process.
    Watch(Box<(MigrationFiles, FileWatch)>, ProcessIdentity),
    /// Apply the upgrades that the installed release ships for dbconfig-common under this name.
    Dbconfig(Box<Release>, String),
    /// In a trial's sandbox, switch to a release and back.
    RoundTrip(Box<RoundTrip>),
}

#[derive(Debug, Serialize, Deserialize)]
pub struct Migration {
    /// Switched to first.
    pub installs: Option<Box<Release>>,
    /// Saved next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub saves: Option<Saves>,
    pub argv: Vec<String>,
    pub dir: String,
}

#[derive(Debug, Serialize, Deserialize)]
pub struct RoundTrip {
    /// The agent's data directory, as the sandbox shows it.
    pub data_dir: PathBuf,
    pub member: MemberName,
    pub from: Version,
    /// A release directory to copy first.
    pub stage: Option<StageRelease>,
    /// Made in this order, and undone in the opposite one.
    pub switches: Vec<SwitchRelease>,
    /// The files to save for the migration.
    pub written: WrittenFiles,
}

impl Task {
    /// The task that a migration's command stands for, if it names no program.
    pub(crate) fn of_migration(step: &UpgradeDatabase) -> Option<Self> {
        Some(Self::Dbconfig(step.installs.clone()?, dbconfig_name(&step.command.argv)?.to_owned()))
    }

    /// The command by which `program` carries it out.
    pub fn argv(&self, program: &Path) -> Vec<String> {
        let (program, task) = (program.to_string_lossy(), serde_json::to_string(self).unwrap_or_default());
        let own_mounts: &[&str] = match self {
            // The application's unit may forbid new namespaces.
            Self::Dbconfig(..) | Self::Watch(..) => &[],
            Self::Migrate(migration) if migration.installs.is_none() => &[],
            _ => &["/usr/bin/unshare", "--mount", "--propagation=slave"],
        };
        own_mounts
            .iter()
            .chain(&[&program, "step-runner", "--release", &task])
            .map(|word| (*word).to_owned())
            .collect()
    }

    /// The same as a job that outlives the agent.
    pub fn job(&self, program: &Path) -> Job {
        Job {
            on_agent_loss: OnAgentLoss::Finish,
            run_as: crate::exec::account::RunAs::Task,
            ..Job::look(self.argv(program), LIMIT)
        }
    }

    /// `round_trip` is the caller's, because it needs a whole host.
    pub(crate) fn carry_out(json: &str, round_trip: fn(&RoundTrip) -> io::Result<()>) -> io::Result<()> {
        match serde_json::from_str(json)? {
            Self::Stage(release, expected) => super::stage(&release, &expected),
            Self::Switch(release) => super::switch(&release),
            Self::Recover(release) => super::recover(&release),
            Self::Migrate(migration) => migration.run(),
            #[cfg(unix)]
            Self::Watch(watch, starter) => super::migration_files::watch::run(&watch.0, &watch.1, &starter),
            #[cfg(windows)]
            Self::Watch(..) => Err(io::ErrorKind::Unsupported.into()),
            Self::Dbconfig(release, name) => super::packages::dbconfig::migrate(&release, &name),
            Self::RoundTrip(trip) => round_trip(&trip),
        }
    }
}

impl Migration {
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
        if let Some(saves) = &self.saves {
            saves.carry_out(self.installs.as_deref()).or_else(|error| {
                fail(format!("the migration was not started, because the files that it writes could not be saved: {error}"))
            })?;
        }
        Err(replace_process(&self.argv, &self.dir))
    }
}
