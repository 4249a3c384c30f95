//! StageRelease and SwitchRelease as steps, for the kinds of [`crate::release`].

use super::{SystemHost, blocking};
use crate::{
    HostCode,
    exec::RunResult,
    release::{self, Task},
};
use lockkeeper_agent::host::{Failure, Postcheck, Precheck, Unit, Work};
use lockkeeper_core::step::{
    Action,
    release::{Release, STAGED_DIGEST},
};

/// The digest that the trial had, else that of the member which staged first; and whose it is.
fn expected<'a>(work: &'a Work, tried: &'a str) -> Option<(&'a str, &'static str)> {
    match tried {
        "" => work.inputs.get(STAGED_DIGEST).map(|digest| (digest.as_str(), "on the first member")),
        tried => Some((tried, "in the trial")),
    }
}

pub(super) fn staging(work: &Work, release: &Release, tried: &str) -> Task {
    Task::Stage(Box::new(release.clone()), expected(work, tried).unwrap_or_default().0.to_owned())
}

pub(super) fn ended(work: &Work, result: &RunResult) -> Result<String, Failure> {
    let (what, code) = match work.action {
        Action::StageRelease(_) => ("staging", HostCode::NotStaged),
        _ => ("the installation", HostCode::NotInstalled),
    };
    result.judge(what, &[]).map(|()| String::new()).map_err(|failure| code.failure(failure.text))
}

impl SystemHost {
    /// The task itself finds out what is left to do.
    pub(super) fn look_installed(&self, work: &Work) -> Result<Precheck, Failure> {
        Ok(self.unit_of(work)?.unwrap_or(Precheck::Ready { captured: String::new() }))
    }

    pub(super) async fn install(
        &self,
        work: &Work,
        task: Task,
        started: &(dyn Fn(Unit) + Send + Sync),
    ) -> Result<(), Failure> {
        let (attempt, job) = (self.attempt(work), task.job(&self.settings.program));
        attempt.noting(async { ended(work, &self.units.run(&attempt.name, job, started).await?) }).await
    }

    pub(super) fn prove_fetched(
        &self,
        work: &Work,
        release: &Release,
        tried: &str,
    ) -> Result<Postcheck, Failure> {
        let version = &release.version;
        let Some(digest) = release::digest(release) else {
            return Ok(Postcheck::Refuted(
                HostCode::NotStaged.failure(format!("{version} is not in {}", release.store)),
            ));
        };
        let mut done = self.attempt(work).done(format!("release {version} is staged: {digest}"))?;
        if release.kind.is_compared() {
            if let Some((other, whose)) = expected(work, tried).filter(|(other, _)| *other != digest) {
                let text = format!(
                    "release {version} has digest {digest} here, and {other} {whose}; if this one is right, abort and run a new trial"
                );
                return Ok(Postcheck::Refuted(HostCode::ReleaseDiffers.failure(text)));
            }
            done.outputs.insert(STAGED_DIGEST.to_owned(), digest);
        }
        Ok(Postcheck::Proven(done))
    }

    pub(super) async fn prove_installed(&self, work: &Work, release: &Release) -> Result<Postcheck, Failure> {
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
