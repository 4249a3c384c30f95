//! Has the sandbox run the rollout's switch and its rollback, and reports what of them was not tried.

use super::{
    open,
    run::{Outcome, Run},
};
use crate::{
    HostCode, clock,
    exec::Job,
    files::on_files,
    release::{self, RoundTrip, Task},
    sandbox::Apart,
};
use lockkeeper_core::{
    plan::trial::TrialOrder,
    step::action::{OnAgentLoss, SwitchRelease},
    time::Millis,
};
use lockkeeper_database::shared::durable::remove_dir_if_there;
use std::path::Path;

/// The switches that the plan has for this member.
fn switches(order: &TrialOrder) -> Vec<SwitchRelease> {
    let installs = order.release.iter().filter(|stage| stage.release.is_some()).map(|stage| SwitchRelease {
        link: String::new(),
        directory: stage.directory.clone(),
        version: stage.version.clone(),
        data: Vec::new(),
        release: stage.release.clone(),
    });
    let (setup, mut all) = (&order.setup, Vec::from_iter(installs));
    let before_start = setup.start.iter().flatten().flat_map(|start| &start.switches);
    for switch in setup.directory.iter().chain(&setup.switches).chain(before_start) {
        if !all.contains(switch) {
            all.push(switch.clone());
        }
    }
    all
}

impl Run<'_> {
    /// Call it after the migration, which ran in `migrated`, and before the application is admitted to the copy.
    pub(super) async fn switch_and_back(&self, migrated: &Apart) -> Outcome<()> {
        if self.order.setup.local {
            return Ok(());
        }
        let (way, switches) = (&self.order.way, switches(self.order));
        let title = format!("the switch to {} and back to {}", way.to, way.from);
        let result = match self.obstacle(&switches) {
            Some(why) => format!("was not tried: {why}"),
            None => {
                self.report(|report| report.staging = true);
                self.round_trip(migrated, switches, &title).await?
            }
        };
        self.report(|report| {
            report.staging = false;
            report.notes.insert(0, format!("{title} {result}"));
        });
        Ok(())
    }

    fn obstacle(&self, switches: &[SwitchRelease]) -> Option<String> {
        if switches.is_empty() {
            return Some("the profile installs the release by commands of its own".to_owned());
        }
        let is_supplied = |directory: &String| {
            Path::new(directory).is_dir()
                || self.order.release.as_ref().is_some_and(|stage| stage.directory == *directory)
        };
        let missing = switches.iter().find(|switch| !is_supplied(&switch.directory))?;
        Some(format!("{} does not exist yet", missing.directory))
    }

    /// Returns the end of the report's sentence about it.
    async fn round_trip(
        &self,
        migrated: &Apart,
        switches: Vec<SwitchRelease>,
        title: &str,
    ) -> Outcome<String> {
        let installs = switches.iter().find_map(|switch| switch.release.clone());
        // The site's data cannot move into a release that is only mounted in its place.
        let moves_data = switches.iter().chain(&migrated.shares_data).any(|switch| !switch.data.is_empty());
        let stage = self.order.release.clone().filter(|_| moves_data && installs.is_none());
        let layers = self.tries.place.join("switch-layers");
        let sandbox = Apart {
            tries_switch: true,
            layers: Some(layers.clone()),
            seen_at: if stage.is_some() { Vec::new() } else { migrated.seen_at.clone() },
            switches: Vec::new(),
            shares_data: None,
            ..self.sandbox()
        };
        let written = self.report(|report| report.written.clone()).flatten().unwrap_or_default();
        let trip = RoundTrip {
            data_dir: self.tries.notes.with_file_name(""),
            member: self.tries.member.clone(),
            from: self.order.way.from.clone(),
            stage,
            switches,
            written,
        };
        let job = Task::RoundTrip(Box::new(trip)).job(&self.tries.program);
        let dir = self.directory("switch", title)?;
        let began = clock::boot();
        let result = self.run(sandbox, &dir, &Job { on_agent_loss: OnAgentLoss::Kill, ..job }).await?;
        let each_way = Millis(clock::boot().since(began).0 / 2);
        on_files(move || remove_dir_if_there(&layers)).await.map_err(open)?;
        self.report(|report| report.notes.extend(release::notes_in(&result.stdout)));

        let result = result.without_output().check_exit(title, &[]);
        if result.is_err() && installs.as_ref().is_some_and(|release| release::is_partly_staged(release)) {
            return Ok("could not be tested: it failed without what the install command writes outside the installation".to_owned());
        }
        self.with_verdict(&dir, result.map_err(|failure| HostCode::NotInstalled.failure(failure.message())))?;
        self.report(|report| report.switch_took = installs.map(|_| each_way));
        Ok("passed".to_owned())
    }
}
