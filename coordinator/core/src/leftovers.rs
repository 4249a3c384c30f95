//! Where upgrades leave things, by the cluster file.

use crate::{
    ids::MemberName,
    profile::{
        Profile,
        resolve::{TemplateScope, Versions},
    },
    spec::{ClusterSpec, DatabaseSpec, Engine},
    version::Version,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Places {
    /// Lockkeeper's own directory for staged and replaced releases.
    pub store: Option<String>,
    /// The site's directory of releases, in which Lockkeeper keeps notes.
    pub releases: Option<String>,
    pub backups: BTreeSet<String>,
}

impl Places {
    pub fn of(spec: &ClusterSpec, profile: &Profile, host: &MemberName) -> Self {
        let backups = spec.databases.values().map(|database| database.backups.clone());
        let mut places =
            Self { backups: backups.filter(|path| path.starts_with('/')).collect(), ..Self::default() };
        // No version is part of a store's path.
        if let (true, Ok(any)) = (spec.members.contains_key(host), "1".parse::<Version>()) {
            let scope = TemplateScope::new(profile, spec).of_member(host).with_versions(Versions {
                from: &any,
                to: &any,
                version: &any,
            });
            match scope.release(&any, &any) {
                Ok(Some(release)) => places.store = Some(release.store),
                Ok(None) => {
                    places.releases =
                        scope.text(&profile.release.root).ok().filter(|path| path.starts_with('/'))
                }
                Err(_) => {}
            }
        }
        places
    }
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct FencingServer {
    /// The first of its databases, which says how it is reached.
    pub access: DatabaseSpec,
    /// The names of all of this cluster's databases on it.
    pub databases: BTreeSet<String>,
}

impl FencingServer {
    /// Each server of a cluster, once.
    pub fn all(spec: &ClusterSpec) -> Vec<Self> {
        let mut all: Vec<Self> = Vec::new();
        for database in spec.databases.values().filter(|database| database.engine != Engine::Sqlite) {
            let name = database.name.clone();
            match all
                .iter_mut()
                .find(|known| database.instances.iter().any(|one| known.access.instances.contains(one)))
            {
                Some(known) => drop(known.databases.insert(name)),
                None => all.push(Self { access: database.clone(), databases: [name].into() }),
            }
        }
        all
    }

    pub fn name(&self) -> String {
        self.access.instances.join(", ")
    }
}

/// What a database server says Lockkeeper has left on it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ServerTraces {
    /// The statements that remove it and run in the fencing table's database.
    pub inside: Vec<String>,
    /// Those that run elsewhere.
    pub outside: Vec<String>,
    /// What stays, for people.
    pub kept: Vec<String>,
    /// Other clusters' databases in the fencing table.
    pub shared: Vec<String>,
    /// Databases of this cluster whose lockout has not ended.
    pub locked: Vec<String>,
}
