//! Pages and writes after the last step of a rollout; see `lockkeeper_core::rollout::usage`.

use super::Inspector;
use crate::probe::page;
use lockkeeper_core::observe::{Usage, UsageQuery};

impl Inspector {
    pub(super) async fn usage(&self, query: &UsageQuery) -> Usage {
        let mut usage = Usage::default();
        for (name, pages) in &query.pages {
            usage.pages.insert(name.clone(), page::revisit(pages).await);
        }
        for (name, writes) in &query.writes {
            let activity = self.tries.live_writes.compare(&self.steps.engines, name, writes).await;
            usage.writes.extend(activity.map(|activity| (name.clone(), activity)));
        }
        usage
    }
}
