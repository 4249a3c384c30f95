//! When a command that would go on serving has done its work: the runner itself looks, so that it ends although the agent is
//! gone.

use crate::{
    probe::{
        Surroundings,
        log::Mark,
        settle::{Finding, SettlePace, SettleProgress, pursue},
    },
    spawn::End,
    template::Values,
};
use lockkeeper_core::plan::action::{Probe, Until};
use std::{collections::BTreeMap, io, path::Path};

/// What is waited for, and where logs stood before the command began.
pub(super) struct Through {
    until: Until,
    marks: BTreeMap<String, Mark>,
}

impl Through {
    /// Marks the logs. Its placeholders are filled already.
    pub(super) fn begin(until: &Until) -> io::Result<Self> {
        let logs = until.probes.iter().filter_map(|probe| match probe {
            Probe::Log { file, .. } => Some(file.clone()),
            _ => None,
        });
        let marks =
            logs.map(|file| Ok((file.clone(), Mark::of(Path::new(&file))?))).collect::<io::Result<_>>()?;
        Ok(Self { until: until.clone(), marks })
    }
}

/// Comes back when the command has done its work, or never can. Without anything to wait for it never does.
pub(super) async fn proven(through: Option<Through>, missing: &mut String) -> End {
    let Some(Through { until, marks }) = through else { return std::future::pending().await };
    let (values, databases) = (Values::default(), BTreeMap::new());
    let around = Surroundings { values: &values, databases: &databases, marks: &marks };
    let pace = SettlePace { settle: until.settle, interval: until.interval };
    let mut progress = SettleProgress::default();
    loop {
        match pursue(&until.probes, pace, &around, &mut progress).await {
            Finding::Settled(evidence) => return End::Through(evidence),
            Finding::Never(failure) => return End::Refuted(failure),
            Finding::NotYet(why) => *missing = why,
        }
    }
}
