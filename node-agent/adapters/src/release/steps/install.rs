//! StageRelease and SwitchRelease as steps, for the kinds of [`crate::release`].

use super::site_files::{Findings, as_notes};
use crate::{
    HostCode,
    exec::unit::UnitFacts,
    files::blocking,
    release::{self, MigrationFiles, Task},
    spawn::{End, RunResult},
    steps::Steps,
};
use lockkeeper_agent::host::{BUSY, Failure, Postcheck, Precheck, Unit, Work};
use lockkeeper_core::rollout::files::TRIED_LATER;
use lockkeeper_core::step::{
    Action,
    action::{StageRelease, UpgradeDatabase},
    release::{Release, STAGED_DIGEST},
};

/// The digest that the trial had, else that of the member which staged first; and whose it is.
fn expected<'a>(work: &'a Work, tried: &'a str) -> Option<(&'a str, &'static str)> {
    match work.inputs.get(TRIED_LATER).filter(|_| tried.is_empty()).map_or(tried, String::as_str) {
        "" => work.inputs.get(STAGED_DIGEST).map(|digest| (digest.as_str(), "on the first member")),
        tried => Some((tried, "in the trial")),
    }
}

/// The task of a step; none if it needs none.
pub(crate) fn task(work: &Work) -> Option<Task> {
    match &work.action {
        Action::StageRelease(step) => Some(Task::Stage(
            step.release.clone()?,
            expected(work, &step.tree).unwrap_or_default().0.to_owned(),
        )),
        Action::SwitchRelease(step) => step.release.clone().map(Task::Switch),
        _ => None,
    }
}

/// What a task has printed for people.
pub(crate) fn notes(result: &RunResult) -> String {
    as_notes(release::notes_in(&result.stdout))
}

fn ended(work: &Work, result: &RunResult) -> Result<String, Failure> {
    let (what, code) = match work.action {
        Action::StageRelease(_) => ("staging", HostCode::NotStaged),
        _ => ("the installation", HostCode::NotInstalled),
    };
    result.check_exit(what, &[]).map(|()| notes(result)).map_err(|failure| code.failure(failure.message()))
}

/// Whether a unit was ended from outside, as by a power failure.
fn was_cut_off(ended: &Result<RunResult, Failure>) -> bool {
    match ended {
        Ok(result) => matches!(result.end, End::Signalled(_) | End::Killed),
        Err(failure) => failure.code == HostCode::UnitDied.as_str(),
    }
}

impl Steps {
    /// The task itself finds out what is left to do.
    pub(crate) fn look_installed(&self, work: &Work) -> Result<Precheck, Failure> {
        Ok(self.unit_of(work)?.unwrap_or(Precheck::Ready { captured: String::new() }))
    }

    pub(crate) async fn install(
        &self,
        work: &Work,
        task: Task,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Result<(), Failure> {
        let (attempt, job) = (self.attempt(work), task.job(&self.settings.program));
        let effect = async {
            // They were saved with the new release installed.
            let notes = self.settle_migration_files(work).await?;
            Ok((notes + &ended(work, &self.units.run(&attempt.name, job, started).await?)?)
                .trim_end()
                .to_owned())
        };
        attempt.noting(effect).await
    }

    /// Waits for the task of an agent that has restarted. If it died too, as in a power failure, it runs again.
    pub(crate) async fn resume(&self, work: &Work, task: Task) -> Result<(), Failure> {
        let name = self.attempt(work).name;
        if let UnitFacts::Begun(unit) = self.units.known(&name)?
            && was_cut_off(&self.units.wait(&unit).await)
        {
            self.units.forget(&name)?;
        }
        // The unit keeps its name, by which its processes are found.
        self.install(work, task, &|_| ()).await
    }

    /// How a migration's task has ended, unless it was cut off before the migration command began. Then the installation is made whole,
    /// and the attempt counts as not started: the agent starts it again if the group still wants it.
    pub(crate) async fn unless_cut_off_in_switch(
        &self,
        work: &Work,
        step: &UpgradeDatabase,
        ended: Result<RunResult, Failure>,
    ) -> Result<RunResult, Failure> {
        let (name, files) =
            (self.attempt(work).name, MigrationFiles::new(&self.settings.data_dir, work.rollout, work.step));
        let Some(release) = step.installs.as_ref().filter(|_| files.has_not_begun(&name)) else {
            return ended;
        };
        if !was_cut_off(&ended) && !release::was_interrupted(release) {
            return ended;
        }
        // An earlier one may have been cut off too. If it still runs, this one waits for its lock.
        let (recovery, job) = (
            format!("{name}/recovery-{}", uuid::Uuid::now_v7()),
            Task::Recover(release.clone()).job(&self.settings.program),
        );
        let interrupted =
            format!("the switch to {} was interrupted, and the migration had not begun", release.version);
        self.units.run(&recovery, job, &|_| ()).await?.check_exit("the recovery", &[]).map_err(
            |failure| HostCode::NotInstalled.failure(format!("{interrupted}; {}", failure.message())),
        )?;
        // Only with all its processes gone can the command no longer begin.
        if let Some(family) = self.units.family_of(&name)? {
            family.end(std::time::Duration::ZERO).await?;
        }
        if !files.has_not_begun(&name) {
            return ended;
        }
        self.units.forget(&name)?;
        Err(Failure::new(BUSY, &format!("{interrupted}; the installation is whole again")))
    }

    pub(crate) async fn prove_fetched(
        &self,
        work: &Work,
        step: &StageRelease,
        release: &Release,
    ) -> Result<Postcheck, Failure> {
        let version = &release.version;
        let Some(digest) = release::digest(release) else {
            return Ok(Postcheck::Refuted(
                HostCode::NotStaged.failure(format!("{version} is not in {}", release.store)),
            ));
        };
        let differs = |other: &str| {
            if release.kind.is_compared() { other != digest } else { !release::is_same_build(other, &digest) }
        };
        if let Some((other, whose)) = expected(work, &step.tree).filter(|(other, _)| differs(other)) {
            let text = format!(
                "release {version} has digest {digest} here, and {other} {whose}; if this one is right, abort and run a new trial"
            );
            return Ok(Postcheck::Refuted(HostCode::ReleaseDiffers.failure(text)));
        }
        let step = step.clone();
        let notes = match blocking(move || Ok(Findings::of(&step, None))).await?.accepted(work) {
            Ok(notes) => as_notes(notes),
            Err(conflict) => return Ok(Postcheck::Refuted(conflict)),
        };
        let mut done = self.attempt(work).done(format!("{notes}release {version} is staged: {digest}"))?;
        if release.kind.is_compared() {
            done.outputs.insert(STAGED_DIGEST.to_owned(), digest);
        }
        Ok(Postcheck::Proven(done))
    }

    pub(crate) async fn prove_installed(&self, work: &Work, release: &Release) -> Result<Postcheck, Failure> {
        let asked = release.clone();
        Ok(match blocking(move || release::installed(&asked)).await {
            Ok(found) if found == release.version.as_str() => {
                Postcheck::Proven(self.attempt(work).done(format!("{found} is installed"))?)
            }
            Ok(found) => Postcheck::Refuted(
                HostCode::NotInstalled.failure(format!("{found} is installed, not {}", release.version)),
            ),
            Err(failure) => Postcheck::Refuted(failure),
        })
    }
}
