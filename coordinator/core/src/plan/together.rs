//! Several databases that one run of a tool migrates.
//!
//! The first has the migration's steps. Its temporary login is admitted to the others too, and each is locked, backed up and restored
//! by steps of its own.

use super::{
    Action, Plan, Targets,
    action::{CredentialDelivery, UpgradeDatabase},
};
use crate::{ids::DatabaseName, spec::ClusterSpec};

/// What the agent fills in with the name of the one database that a run is for.
const NAME_SLOT: &str = "{credential.database}";

/// Whether nothing could tell the tool which of the two databases to migrate, and one login can reach both.
pub(super) fn is_one_run(cluster: &ClusterSpec, first: &UpgradeDatabase, other: &UpgradeDatabase) -> bool {
    let (Some(a), Some(b)) = (cluster.databases.get(&first.database), cluster.databases.get(&other.database))
    else {
        return false;
    };
    let variables = match &first.credential {
        CredentialDelivery::Environment { variables } | CredentialDelivery::Application { variables, .. } => {
            variables
        }
        // The template may name the database.
        CredentialDelivery::FileTemplate { .. } | CredentialDelivery::None => return false,
    };
    let mut texts = first.command.argv.iter().chain(first.command.env.values()).chain(variables.values());
    a.engine.capabilities().trial
        && (a.engine, &a.instances, &a.admin) == (b.engine, &b.instances, &b.admin)
        && (&first.command, &first.credential, &first.until)
            == (&other.command, &other.credential, &other.until)
        && first.schema.query == other.schema.query
        && !texts.any(|text| text.contains(NAME_SLOT))
}

impl Targets {
    /// The database whose steps migrate this one: itself, unless it is migrated with another.
    pub fn migration_of<'a>(&'a self, database: &'a DatabaseName) -> &'a DatabaseName {
        self.databases.get(database).and_then(|spec| spec.access.migrated_with.as_ref()).unwrap_or(database)
    }

    /// The other databases that the migration of `first` migrates.
    pub fn migrated_with<'a>(&'a self, first: &'a DatabaseName) -> impl Iterator<Item = &'a DatabaseName> {
        self.databases.keys().filter(move |other| *other != first && self.migration_of(other) == first)
    }

    /// `first`, and then those.
    pub fn migrated_by<'a>(&'a self, first: &'a DatabaseName) -> impl Iterator<Item = &'a DatabaseName> {
        std::iter::once(first).chain(self.migrated_with(first))
    }
}

impl Plan {
    pub fn migrated(&self) -> impl Iterator<Item = &DatabaseName> {
        let firsts = self.steps.iter().filter_map(|step| match &step.action {
            Action::UpgradeDatabase(upgrade) => Some(&upgrade.database),
            _ => None,
        });
        firsts.flat_map(|first| self.targets.migrated_by(first))
    }
}
