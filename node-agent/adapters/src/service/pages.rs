//! A member's pages in a rollout: staging notes how the running release answers them, and the health check compares the new one.

use crate::{HostCode, probe::page};
use lockkeeper_agent::host::{Done, Failure, Work};
use lockkeeper_core::{
    ids::MemberName,
    plan::{action::Probe, trial::PageStatus},
    rollout::{
        evidence::{PASS_PAGES, PageSurvey, SURVEY_PAGES, pages_key},
        limits::TEXT_MAX,
    },
};

/// Adds the pages to the result of staging. Without a working page it adds nothing, and those of the trial count.
pub(crate) async fn note(work: &Work, member: &MemberName, done: &mut Done) {
    let survey = work.inputs.get(SURVEY_PAGES).and_then(|json| serde_json::from_str::<PageSurvey>(json).ok());
    let Some(survey) = survey else { return };
    let mut pages = page::survey(&survey.probes, &survey.paths).await;
    pages.retain(PageStatus::works_today);
    let json = serde_json::to_string(&pages).ok().filter(|json| !pages.is_empty() && json.len() <= TEXT_MAX);
    done.outputs.extend(json.map(|json| (pages_key(member), json)));
}

/// Lines for the evidence of a health check whose `probes` have passed.
pub(super) async fn pass(work: &Work, probes: &[Probe]) -> Result<Vec<String>, Failure> {
    let json = work.inputs.get(PASS_PAGES).filter(|_| lockkeeper_core::plan::trial::origin(probes).is_some());
    let mut pages: Vec<PageStatus> =
        json.and_then(|json| serde_json::from_str(json).ok()).unwrap_or_default();
    match page::compare(probes, &mut pages).await {
        Some(broken) => Err(HostCode::PageBroken.failure(broken.text())),
        None => Ok(pages.iter().map(PageStatus::text).collect()),
    }
}
