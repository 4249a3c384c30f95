//! StageRelease and SwitchRelease as steps, for release directories.

use super::site_files::{Findings, as_notes};
use crate::{
    HostCode,
    files::{blocking, on_files},
    release::directories::{
        assembly, carry, link,
        stage::{self, Staged},
    },
    steps::{Steps, reading_back},
};
use lockkeeper_agent::host::{Done, Failure, Postcheck, Precheck, Work};
use lockkeeper_core::plan::action::{StageRelease, SwitchRelease};
use lockkeeper_core::rollout::files::{GOES_BACK, LATER_SWITCH, TRIED_LATER};
use lockkeeper_core::step::release::STAGED_DIGEST;
use std::{
    path::{Path, PathBuf},
    time::Duration,
};

/// How long a rollback checks the old release for changes, before it goes on without the answer.
const LOOK_MAX: Duration = Duration::from_secs(15);

fn later_switch(work: &Work) -> Option<SwitchRelease> {
    serde_json::from_str(work.inputs.get(LATER_SWITCH)?).ok()
}

/// With the hash of a trial that came after the plan, or else of the first member's assembly.
fn as_tried(work: &Work, step: &StageRelease) -> StageRelease {
    let of_first = || work.inputs.get(STAGED_DIGEST).filter(|_| step.assembly.is_some());
    let later = work.inputs.get(TRIED_LATER).or_else(of_first);
    let tree = later.filter(|_| step.tree.is_empty()).unwrap_or(&step.tree).clone();
    StageRelease { tree, ..step.clone() }
}

async fn look(work: &Work, step: &StageRelease) -> Result<Staged, Failure> {
    let step = as_tried(work, step);
    blocking(move || stage::look(&step)).await
}

async fn staged(work: &Work, step: &StageRelease, hash: &str) -> Result<String, Failure> {
    let (owned, switch) = (step.clone(), later_switch(work));
    let left = blocking(move || Ok(Findings::of(&owned, switch.as_ref()).notes())).await?;
    Ok(format!("{}{} holds release {} with tree hash {hash}", as_notes(left), step.directory, step.version))
}

/// Tells the other members what an assembly has to come to.
fn with_digest(mut done: Done, step: &StageRelease, hash: String) -> Done {
    done.outputs.extend(step.assembly.as_ref().map(|_| (STAGED_DIGEST.to_owned(), hash)));
    done
}

fn differs(step: &StageRelease, expected: &str, found: &str) -> Failure {
    let advice = if step.assembly.is_some() {
        "; compare it with the member that built it first (diff -r), and name files that differ on purpose in release.own"
    } else {
        ""
    };
    HostCode::ReleaseDiffers.failure(format!(
        "{} has tree hash {found} after it was staged, expected {expected}{advice}",
        step.directory
    ))
}

pub(crate) async fn look_staged(work: &Work, step: &StageRelease) -> Result<Precheck, Failure> {
    let owned = step.clone();
    if step.assembly.is_some() && blocking(move || assembly::is_outdated(&owned)).await? {
        return Ok(Precheck::Ready { captured: String::new() });
    }
    Ok(match look(work, step).await? {
        // The site's files may have changed since it was staged.
        Staged::Same(_) if later_switch(work).is_some_and(|switch| Path::new(&switch.link).exists()) => {
            Precheck::Ready { captured: String::new() }
        }
        Staged::Same(hash) => {
            let done = Done { evidence: staged(work, step, &hash).await?, ..Done::default() };
            Precheck::AlreadyDone(with_digest(done, step, hash))
        }
        Staged::Different { expected, found } if step.assembly.is_some() => {
            Precheck::Refused(differs(step, &expected, &found))
        }
        Staged::Absent if step.source.is_empty() => Precheck::Mismatch {
            expected: format!("{} staged by the operator", step.directory),
            found: "nothing, or an empty directory".to_owned(),
        },
        Staged::Absent => Precheck::Ready { captured: String::new() },
        Staged::Different { expected, found } => Precheck::Mismatch {
            expected: format!("nothing in {}, or tree hash {expected}", step.directory),
            found: format!("tree hash {found}"),
        },
    })
}

pub(crate) async fn stage(work: &Work, step: &StageRelease) -> Result<String, Failure> {
    let owned = as_tried(work, step);
    blocking(move || stage::stage(&owned)).await?;
    let notes = match later_switch(work) {
        Some(switch) => {
            let (work, step) = (work.clone(), step.clone());
            let carry = move || {
                carry::stage(&step, &switch, |found| Findings::of_directories(&step, found).accepted(&work))
            };
            as_notes(on_files(carry).await??)
        }
        None => String::new(),
    };
    Ok(if step.source.is_empty() {
        notes.trim_end().to_owned()
    } else {
        format!("{notes}{} from {}", if step.assembly.is_some() { "built" } else { "copied" }, step.source)
    })
}

/// What the link shall say: the captured target when the step gives it back, else the plan's directory.
fn wanted<'a>(work: &'a Work, step: &'a SwitchRelease) -> &'a str {
    work.captured.as_deref().unwrap_or(&step.directory)
}

/// Whether the link says it. A captured target is compared word for word, a directory by where it leads.
fn is_switched(work: &Work, step: &SwitchRelease) -> Result<bool, Failure> {
    let path = Path::new(&step.link);
    match &work.captured {
        Some(captured) => Ok(link::target(path)?.unwrap_or_default() == *captured),
        None => link::names(path, Path::new(&step.directory)),
    }
}

fn done(work: &Work, step: &SwitchRelease, done: Done) -> Result<Done, Failure> {
    let target = link::target(Path::new(&step.link))?.unwrap_or_default();
    Ok(reading_back(work, done, &target))
}

fn evidence(step: &SwitchRelease) -> Result<String, Failure> {
    let target = link::target(Path::new(&step.link))?;
    Ok(format!("{} -> {}", step.link, target.as_deref().unwrap_or("nothing")))
}

pub(crate) fn look_switched(work: &Work, step: &SwitchRelease) -> Result<Precheck, Failure> {
    let path = Path::new(&step.link);
    let wanted = wanted(work, step);
    let directory = link::place(path, wanted);
    // Also if the link names it already: somebody may have deleted it since.
    if !wanted.is_empty() && !directory.is_dir() {
        return Ok(Precheck::Mismatch {
            expected: format!("release directory {}", directory.display()),
            found: "no such directory".to_owned(),
        });
    }
    if is_switched(work, step)? {
        let found = Done { evidence: evidence(step)?, ..Done::default() };
        return Ok(Precheck::AlreadyDone(done(work, step, found)?));
    }
    Ok(Precheck::Ready { captured: link::target(path)?.unwrap_or_default() })
}

async fn switch(work: &Work, step: &SwitchRelease) -> Result<String, Failure> {
    let mut told = format!("before: {}", evidence(step)?);
    let (path, wanted) = (PathBuf::from(&step.link), wanted(work, step));
    if work.captured.is_some() && !wanted.is_empty() {
        let directory = link::place(&path, wanted);
        let (path, shown) = (path.clone(), directory.display().to_string());
        let look = tokio::time::timeout(LOOK_MAX, blocking(move || link::changed(&path, &directory)));
        let seen = match look.await {
            Ok(Ok(seen)) => seen,
            Ok(Err(failure)) => format!("whether it was changed is not known: {failure}"),
            Err(_) => "it is too large to tell whether it was changed".to_owned(),
        };
        told = format!("{told}\n{shown}: {seen}");
    }
    match wanted {
        "" => link::unlink(&path)?,
        directory => {
            let (step, place) = (step.clone(), link::place(&path, directory));
            told.insert_str(0, &as_notes(on_files(move || carry::bring(&step, &place)).await?));
            link::switch(&path, directory)?;
        }
    }
    Ok(told)
}

impl Steps {
    /// The migration wrote to data directories where the old release has them, so its files are settled while they are there.
    pub(crate) async fn switch_link(&self, work: &Work, step: &SwitchRelease) -> Result<String, Failure> {
        if work.inputs.contains_key(GOES_BACK) {
            let told = switch(work, step).await?;
            return Ok(self.settle_migration_files(work).await? + &told);
        }
        self.settle_migration_files(work).await?;
        Ok(self.receive_migration_files(work).await? + &switch(work, step).await?)
    }

    pub(crate) async fn prove_staged(&self, work: &Work, step: &StageRelease) -> Result<Postcheck, Failure> {
        Ok(match look(work, step).await? {
            Staged::Same(hash) => {
                let done = self.attempt(work).done(staged(work, step, &hash).await?)?;
                Postcheck::Proven(with_digest(done, step, hash))
            }
            Staged::Absent => Postcheck::Refuted(
                HostCode::ReleaseDiffers
                    .failure(format!("{} does not exist after it was staged", step.directory)),
            ),
            Staged::Different { expected, found } => Postcheck::Refuted(differs(step, &expected, &found)),
        })
    }

    pub(crate) fn prove_switched(&self, work: &Work, step: &SwitchRelease) -> Result<Postcheck, Failure> {
        let found = self.attempt(work).done(evidence(step)?)?;
        Ok(if is_switched(work, step)? {
            Postcheck::Proven(done(work, step, found)?)
        } else {
            Postcheck::Refuted(HostCode::ReleaseDiffers.failure(format!(
                "the link was switched, but points to {}; expected {}",
                evidence(step)?,
                wanted(work, step)
            )))
        })
    }
}
