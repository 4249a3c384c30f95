//! Notes what users get through a balancer before its first drain. It may deliver scripts itself, which no member's check shows.
//!
//! The address is one that the balancer's configuration names. If that cannot be read here, nothing is noted. It never fails a step.

use super::{named, responses::record};
use crate::{
    balancer::{Balancer, Haproxy, Nginx},
    probe::page,
    spawn::spool::{read_optional, write_json},
    steps::Steps,
};
use lockkeeper_agent::host::{Done, Work};
use lockkeeper_core::{
    observe::PagesQuery,
    plan::action::{BalancerServer, Probe},
    rollout::evidence::{SURVEY_FRONT, front_key},
    step::action::Https,
    time::Millis,
};
use lockkeeper_setup::entrance::Entrance;
use std::time::Duration;

/// In the drain's directory, until it has a result.
const FILE: &str = "front.json";

/// The drain waits at most so long.
const WITHIN: Duration = Duration::from_secs(3);

async fn entrances(balancer: &dyn Balancer) -> Option<Vec<Entrance>> {
    if let Some(nginx) = balancer.as_kind::<Nginx>() {
        return nginx.entrances().await;
    }
    let haproxy = balancer.as_kind::<Haproxy>()?;
    let files = Vec::from_iter(haproxy.files().await?.into_iter().map(|(_, text)| text));
    Some(lockkeeper_setup::haproxy::entrances(&files, haproxy.backend()))
}

/// The pages at the first entrance that delivers a script or a style sheet.
async fn survey(balancer: &dyn Balancer, paths: &[String]) -> Option<PagesQuery> {
    for Entrance { url, name } in entrances(balancer).await? {
        // The certificate is for users, who know the site by another address. Nothing secret is sent.
        let https = Https { server_name: name, unverified: true, ..Https::default() };
        let (contains, headers, json) = Default::default();
        let probes =
            vec![Probe::Http { url, status: 200, contains, headers, json, timeout: Millis(0), https }];
        let mut pages = page::survey(&probes, paths).await;
        pages.retain(|page| page.is_tested() && page.old_detail.as_ref().is_some_and(|old| old.loaded > 0));
        if !pages.is_empty() {
            return Some(PagesQuery { probes, pages, only_assets: true });
        }
    }
    None
}

impl Steps {
    /// Before the drain, while its own server still answers.
    pub(crate) async fn survey_front(&self, work: &Work, at: &BalancerServer) {
        let paths =
            work.inputs.get(SURVEY_FRONT).and_then(|json| serde_json::from_str::<Vec<String>>(json).ok());
        let (Some(paths), Ok(balancer)) = (paths, named(work, &at.balancer)) else { return };
        if let Ok(Some(found)) = tokio::time::timeout(WITHIN, survey(&*balancer, &paths)).await
            && let Err(error) = write_json(&self.attempt(work).file(FILE), &found)
        {
            tracing::warn!(%error, "the pages will not be compared through the balancer");
        }
    }

    pub(super) fn add_front(&self, work: &Work, at: &BalancerServer, done: &mut Done) {
        if let Ok(Some(found)) = read_optional::<PagesQuery>(&self.attempt(work).file(FILE)) {
            record(done, front_key(&at.balancer), &found);
        }
    }
}
