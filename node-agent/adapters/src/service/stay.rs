//! A first start that stays in service after its upgrade. No service manager knows of it, so this host keeps a note: a start of the
//! service finds it there, and a stop ends it.

use crate::{
    HostCode,
    spawn::{
        end::{Ended, Family},
        spool::{read_json, write_json},
    },
    steps::Steps,
};
use lockkeeper_agent::host::{Failure, Work};
use lockkeeper_core::{
    plan::{
        StepValue,
        action::{Probe, Until},
    },
    time::Millis,
};
use serde::{Deserialize, Serialize};
use std::{
    io::ErrorKind,
    path::{Path, PathBuf},
};

/// Written before the first start begins, so that none runs without it.
#[derive(Serialize, Deserialize)]
struct StayNote {
    /// The unit that it runs in.
    unit: String,
    /// How long after SIGTERM until SIGKILL.
    stop_wait: Millis,
    /// The file with its login, which it may read again for as long as it runs.
    credential: PathBuf,
}

/// What runs of a first start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FirstStart {
    /// Nothing.
    Gone,
    /// Nothing any more of the one whose login this rollout has kept, and nobody has started the service in its place.
    Died,
    /// The one whose login this rollout has kept.
    Serving,
    /// One that is not to serve: it has lost its login, or failed its proof.
    GivenUp,
}

/// How long beyond its settling a first start gets for its proof. It was ready before, and users are out meanwhile: the proof's own
/// limit is meant for a whole start.
const PROOF_WAIT: Millis = Millis::from_secs(120);

impl FirstStart {
    pub(crate) const fn runs(self) -> bool {
        matches!(self, Self::Serving | Self::GivenUp)
    }

    /// Logs and commands speak of the service, which has not begun while a first start serves in its place. They are asked when it has.
    pub(super) fn asked(self, probes: &[Probe]) -> Vec<Probe> {
        let of_service = |probe: &Probe| matches!(probe, Probe::Log { .. } | Probe::Command { .. });
        let spared = self == Self::Serving && !probes.iter().all(of_service);
        probes.iter().filter(|probe| !(spared && of_service(probe))).cloned().collect()
    }

    /// Why a proof that has missed `what` for `waited` beyond its settling is given up, if it is.
    pub(super) fn unfit(self, waited: Millis, what: &str) -> Option<Failure> {
        let why = match self {
            // The service may have been started by a boot or by a person.
            Self::Died if waited > Millis(0) => "has exited",
            Self::Serving if waited > PROOF_WAIT => "fails the health check",
            Self::Serving | Self::Died | Self::Gone | Self::GivenUp => return None,
        };
        let text = format!("the first start {why}: {what}; lockkeeper retry starts the service in its place");
        Some(HostCode::ProbeFailed.failure(text))
    }
}

impl Steps {
    fn stay_note(&self) -> PathBuf {
        self.settings.of_service("first-start.json")
    }

    /// Notes that this attempt's first start is about to begin, and will stay.
    pub(crate) fn note_stay(&self, work: &Work, until: &Until, credential: PathBuf) -> Result<(), Failure> {
        let note = StayNote { unit: self.attempt(work).name, stop_wait: until.stop_wait, credential };
        Ok(write_json(&self.stay_note(), &note)?)
    }

    fn noted_stay(&self) -> Result<Option<(StayNote, Option<Family>)>, Failure> {
        let Some(note) = read_json::<StayNote>(&self.stay_note())? else { return Ok(None) };
        let family = self.units.family_of(&note.unit)?;
        Ok(Some((note, family)))
    }

    /// Looks at the processes, and at what the log says of them.
    pub(crate) fn first_start(&self, work: &Work) -> Result<FirstStart, Failure> {
        let Some((note, Some(family))) = self.noted_stay()? else { return Ok(FirstStart::Gone) };
        let kept = work.targets.databases.keys().any(|database| {
            let told = |value: StepValue| work.inputs.get(&value.of(database));
            told(StepValue::StayUnit) == Some(&note.unit) && told(StepValue::StayLogin).is_some()
        });
        Ok(match (family.is_gone()?, kept) {
            (true, false) => FirstStart::Gone,
            (true, true) => FirstStart::Died,
            (false, true) => FirstStart::Serving,
            (false, false) => FirstStart::GivenUp,
        })
    }

    /// Stops it as the runner would have, proves it gone, and answers whether anything ran. May be repeated.
    pub(crate) async fn end_first_start(&self) -> Result<bool, Failure> {
        let Some((note, family)) = self.noted_stay()? else { return Ok(false) };
        let ended = match family {
            Some(family) => family.end(note.stop_wait.into()).await?,
            None => Ended::WasGone,
        };
        remove(&note.credential)?;
        remove(&self.stay_note())?;
        Ok(ended != Ended::WasGone)
    }

    /// The same if it is this attempt's, which has failed: nobody is to be served by it.
    pub(crate) async fn end_failed_stay(&self, work: &Work) -> Result<(), Failure> {
        if self.noted_stay()?.is_some_and(|(note, _)| note.unit == self.attempt(work).name) {
            self.end_first_start().await?;
        }
        Ok(())
    }
}

pub(crate) fn remove(path: &Path) -> Result<(), Failure> {
    match std::fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => {
            Err(HostCode::Files.failure(format!("removing {}: {error}", path.display())))
        }
        Ok(()) | Err(_) => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::{FirstStart, Millis, PROOF_WAIT};

    #[test]
    fn only_a_first_start_is_given_up_before_the_step_is() {
        let long = Millis(PROOF_WAIT.0 + 1);
        assert_eq!(FirstStart::Serving.unfit(PROOF_WAIT, "status 404"), None);
        assert!(FirstStart::Serving.unfit(long, "status 404").is_some_and(|f| f.text.contains("status 404")));
        assert_eq!(FirstStart::Gone.unfit(long, "status 404"), None);
    }
}
