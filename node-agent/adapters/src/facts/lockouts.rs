//! Whether the lockouts of a rollout still hold.

use super::looking::Looking;
use crate::steps::engines::Engines;
use lockkeeper_agent::host::FactsQuery;
use lockkeeper_core::ids::DatabaseName;
use std::collections::BTreeMap;

/// A database that cannot be read is left out.
pub(super) async fn locked(
    engines: &Engines,
    query: &FactsQuery,
    looking: &Looking,
) -> BTreeMap<DatabaseName, bool> {
    let mut all = BTreeMap::new();
    for (name, spec) in &query.lockouts {
        if let Ok(adapter) = engines.open(name, spec)
            && let Some(Ok(locked)) = looking.at(name.as_str(), "the lockout", adapter.is_locked()).await
        {
            all.insert(name.clone(), locked);
        }
    }
    all
}
