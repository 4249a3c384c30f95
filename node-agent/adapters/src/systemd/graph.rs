//! What belongs to an application by systemd's graph: the units that go down with it, and those that could start it again.

use super::{
    ask::{Properties, show},
    is_guard,
};
use lockkeeper_agent::host::Failure;
pub(super) use lockkeeper_core::step::jobs::is_scheduler;
use std::collections::{BTreeMap, BTreeSet};

/// A unit's stop stops these, and most of them would start it.
const DEPENDENTS: [&str; 5] = ["RequiredBy", "RequisiteOf", "BoundBy", "ConsistsOf", "PropagatesStopTo"];

pub(super) fn is_off(unit: &Properties) -> bool {
    ["inactive", "failed"].contains(&unit.text("ActiveState"))
}

fn is_running_job(unit: &Properties) -> bool {
    unit.text("Type") == "oneshot" && unit.text("ActiveState") == "activating"
}

/// The units around an application's own.
#[derive(Debug, Default)]
pub(super) struct Graph {
    /// The active sockets, timers and paths, also the application's own.
    pub triggers: Vec<String>,
    /// What they start for a while, and may finish.
    pub jobs: Vec<String>,
    /// The triggers and dependents that are active, without the application's own units.
    pub running: BTreeSet<String>,
}

impl Graph {
    pub(super) async fn around(own: &[Properties]) -> Result<Self, Failure> {
        let asked = format!("ActiveState,Type,Triggers,TriggeredBy,WantedBy,{}", DEPENDENTS.join(","));
        let own: BTreeSet<&str> = own.iter().map(|unit| unit.text("Id")).collect();
        let (mut found, mut jobs) = (BTreeMap::<String, Properties>::new(), Vec::new());
        let (mut seen, mut next) =
            (BTreeSet::new(), Vec::from_iter(own.iter().map(|name| (*name).to_owned())));
        while !next.is_empty() {
            seen.extend(next.iter().cloned());
            let units = show(&next, &asked).await?;
            let mut more = BTreeSet::new();
            for unit in &units {
                more.extend(DEPENDENTS.iter().chain(&["TriggeredBy"]).flat_map(|name| unit.list(name)));
            }
            // A service that only wants the application goes on running. But its next start would start the application too.
            let wanting = units.iter().flat_map(|unit| unit.list("WantedBy"));
            let wanting: Vec<String> = wanting.filter(|name| name.ends_with(".service")).collect();
            for service in show(&wanting, "ActiveState,Type,TriggeredBy").await? {
                let is_scheduled = service.list("TriggeredBy").iter().any(|by| is_scheduler(by));
                jobs.extend(
                    (is_scheduled && is_running_job(&service)).then(|| service.text("Id").to_owned()),
                );
                more.extend(
                    service.list("TriggeredBy").into_iter().filter(|by| is_scheduler(by) || is_off(&service)),
                );
            }
            next = more.into_iter().filter(|name| !seen.contains(name) && !is_guard(name)).collect();
            found.extend(units.into_iter().map(|unit| (unit.text("Id").to_owned(), unit)));
        }
        Ok(Self::of(&own, &found, jobs))
    }

    fn of(own: &BTreeSet<&str>, found: &BTreeMap<String, Properties>, jobs: Vec<String>) -> Self {
        let mut graph = Self { jobs, ..Self::default() };
        for (name, unit) in found {
            let is_own = own.contains(name.as_str());
            if is_own && !name.ends_with(".service") {
                graph
                    .jobs
                    .extend(unit.list("Triggers").into_iter().filter(|job| !own.contains(job.as_str())));
            }
            if is_off(unit) {
                continue;
            }
            if is_scheduler(name) || name.ends_with(".socket") {
                graph.triggers.push(name.clone());
            }
            if is_own {
                continue;
            }
            if is_running_job(unit) {
                graph.jobs.push(name.clone());
            } else {
                graph.running.insert(name.clone());
            }
        }
        graph.running.retain(|name| !graph.jobs.contains(name));
        graph
    }
}
