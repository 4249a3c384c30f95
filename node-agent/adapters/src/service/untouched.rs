//! Whether the application that runs is still the one this rollout found. A service with commands of its own does not say
//! as which version it runs; one that was to be stopped and never was, because the rollout was aborted first, is nevertheless
//! known.

use crate::{
    spawn::spool::{SpoolError, read_optional, write_json},
    steps::Steps,
};
use lockkeeper_agent::host::Work;
use lockkeeper_core::{ids::RolloutId, plan::action::ServiceSpec};
use serde::{Deserialize, Serialize};

const FOUND: &str = "found.json";

/// What is remembered of the member's service, for one rollout.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Found {
    rollout: RolloutId,
    /// It ran at the first look, and nothing has stopped it since or seen it stopped.
    untouched: bool,
}

impl Steps {
    /// The service runs before it is to be stopped. Counts at the first look of a rollout only.
    pub(super) fn note_running(&self, work: &Work, service: &ServiceSpec) -> Result<(), SpoolError> {
        let known = self.found()?.is_some_and(|found| found.rollout == work.rollout);
        if known { Ok(()) } else { self.note(service, Found { rollout: work.rollout, untouched: true }) }
    }

    /// The service is about to be stopped, or was seen stopped: what runs later was started since.
    pub(super) fn note_stopped(&self, work: &Work, service: &ServiceSpec) -> Result<(), SpoolError> {
        self.note(service, Found { rollout: work.rollout, untouched: false })
    }

    /// The stop never began, so what runs is what ran before.
    pub(super) fn note_left(&self, work: &Work, service: &ServiceSpec) -> Result<(), SpoolError> {
        self.note(service, Found { rollout: work.rollout, untouched: true })
    }

    /// Whether what runs is what ran before this rollout. Without a note, it is not.
    pub(super) fn is_untouched(&self, work: &Work) -> Result<bool, SpoolError> {
        Ok(self.found()? == Some(Found { rollout: work.rollout, untouched: true }))
    }

    /// Without a boot guard the boot has started it, as the same version.
    pub(super) fn note_rebooted(&self, work: &Work) -> Result<(), SpoolError> {
        write_json(&self.settings.of_service(FOUND), &Found { rollout: work.rollout, untouched: true })
    }

    fn found(&self) -> Result<Option<Found>, SpoolError> {
        read_optional(&self.settings.of_service(FOUND))
    }

    fn note(&self, service: &ServiceSpec, now: Found) -> Result<(), SpoolError> {
        // The record of a process has its version.
        if matches!(service, ServiceSpec::Process { .. }) || self.found()?.as_ref() == Some(&now) {
            return Ok(());
        }
        write_json(&self.settings.of_service(FOUND), &now)
    }
}
